//! The changes of a transaction as data: mutations in order, with the versions before and after. A store
//! writes them to its directory, and a primary sends them to its replicas.
//!
//! In the encoding, numbers are little-endian, and a string follows its length of 4 bytes. The parts are:
//!
//! 1. the byte 1 (the format); the byte 0, or 1 for a whole object; the name;
//! 2. the versions before and after, and the time in microseconds since 1970, 8 bytes each;
//! 3. the number of mutations, 4 bytes;
//! 4. the mutations, each a byte for its kind and then its fields.
//!
//! The kinds are 1 create, 2 remove, 3 write (offset of 8 bytes, data), 4 replace the data, 5 truncate (size
//! of 8 bytes), 6 set an attribute, 7 remove an attribute, 8 set a key, 9 remove a key, 10 clear the map, and
//! 11 set the header.

use std::time::Duration;

/// A change of an object. Each one but `Remove` creates a missing object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mutation {
    /// Creates the object.
    Create,
    /// Removes the object with all its content.
    Remove,
    /// Writes bytes from an offset on. A gap behind the old end becomes zeroes.
    Write {
        /// Offset in bytes.
        offset: u64,
        /// The bytes.
        data: Vec<u8>,
    },
    /// Replaces the data.
    WriteFull {
        /// The new data.
        data: Vec<u8>,
    },
    /// Changes the size: adds zeroes or cuts the end.
    Truncate {
        /// Size in bytes.
        size: u64,
    },
    /// Sets an attribute.
    SetXattr {
        /// Name.
        name: Vec<u8>,
        /// Value.
        value: Vec<u8>,
    },
    /// Removes an attribute.
    RemoveXattr {
        /// Name.
        name: Vec<u8>,
    },
    /// Sets an entry of the map.
    SetKey {
        /// Key.
        key: Vec<u8>,
        /// Value.
        value: Vec<u8>,
    },
    /// Removes an entry of the map.
    RemoveKey {
        /// Key.
        key: Vec<u8>,
    },
    /// Removes all entries of the map; the header stays.
    ClearMap,
    /// Sets the header of the map.
    SetHeader {
        /// The new header.
        header: Vec<u8>,
    },
}

/// The changes of one transaction on one object, or a whole object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changes {
    /// Identifier of the object.
    pub oid: Vec<u8>,
    /// Version before; 0: the object never existed.
    pub base: u64,
    /// Version after.
    pub version: u64,
    /// Time since 1970.
    pub at: Duration,
    /// The mutations make the object from nothing, instead of changing it at `base`. Without mutations the
    /// object does not exist.
    pub whole: bool,
    /// Mutations in order.
    pub mutations: Vec<Mutation>,
}

/// Bytes that are no changes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("no changes of an object: {0}")]
pub struct DecodeError(&'static str);

/// First byte of the encoding.
const FORMAT: u8 = 1;

const WHOLE: u8 = 1;

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or(DecodeError("too short"))?;
        self.0 = rest;
        Ok(taken)
    }

    fn byte(&mut self) -> Result<u8, DecodeError> {
        Ok(self.take(1)?[0])
    }

    fn u32(&mut self) -> Result<u32, DecodeError> {
        Ok(u32::from_le_bytes(self.take(4)?.try_into().expect("four bytes")))
    }

    fn u64(&mut self) -> Result<u64, DecodeError> {
        Ok(u64::from_le_bytes(self.take(8)?.try_into().expect("eight bytes")))
    }

    fn bytes(&mut self) -> Result<Vec<u8>, DecodeError> {
        let length = self.u32()? as usize;
        Ok(self.take(length)?.to_vec())
    }
}

fn put(out: &mut Vec<u8>, bytes: &[u8]) {
    let length = u32::try_from(bytes.len()).expect("objects are smaller than 4 GiB");
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(bytes);
}

impl Mutation {
    /// Approximate size in bytes.
    pub(crate) fn encoded_bytes(&self) -> u64 {
        let carried = match self {
            Mutation::Create | Mutation::Remove | Mutation::Truncate { .. } | Mutation::ClearMap => 0,
            Mutation::Write { data, .. } | Mutation::WriteFull { data } => data.len(),
            Mutation::SetXattr { name, value } => name.len() + value.len(),
            Mutation::SetKey { key, value } => key.len() + value.len(),
            Mutation::RemoveXattr { name: bytes }
            | Mutation::RemoveKey { key: bytes }
            | Mutation::SetHeader { header: bytes } => bytes.len(),
        };
        carried as u64 + size_of::<Mutation>() as u64
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Mutation::Create => out.push(1),
            Mutation::Remove => out.push(2),
            Mutation::Write { offset, data } => {
                out.push(3);
                out.extend_from_slice(&offset.to_le_bytes());
                put(out, data);
            }
            Mutation::WriteFull { data } => {
                out.push(4);
                put(out, data);
            }
            Mutation::Truncate { size } => {
                out.push(5);
                out.extend_from_slice(&size.to_le_bytes());
            }
            Mutation::SetXattr { name, value } => {
                out.push(6);
                put(out, name);
                put(out, value);
            }
            Mutation::RemoveXattr { name } => {
                out.push(7);
                put(out, name);
            }
            Mutation::SetKey { key, value } => {
                out.push(8);
                put(out, key);
                put(out, value);
            }
            Mutation::RemoveKey { key } => {
                out.push(9);
                put(out, key);
            }
            Mutation::ClearMap => out.push(10),
            Mutation::SetHeader { header } => {
                out.push(11);
                put(out, header);
            }
        }
    }

    fn decode(from: &mut Reader<'_>) -> Result<Mutation, DecodeError> {
        Ok(match from.byte()? {
            1 => Mutation::Create,
            2 => Mutation::Remove,
            3 => Mutation::Write { offset: from.u64()?, data: from.bytes()? },
            4 => Mutation::WriteFull { data: from.bytes()? },
            5 => Mutation::Truncate { size: from.u64()? },
            6 => Mutation::SetXattr { name: from.bytes()?, value: from.bytes()? },
            7 => Mutation::RemoveXattr { name: from.bytes()? },
            8 => Mutation::SetKey { key: from.bytes()?, value: from.bytes()? },
            9 => Mutation::RemoveKey { key: from.bytes()? },
            10 => Mutation::ClearMap,
            11 => Mutation::SetHeader { header: from.bytes()? },
            _ => return Err(DecodeError("an unknown mutation")),
        })
    }
}

impl Changes {
    /// Encodes the changes; see the module's comment.
    pub fn encode(&self) -> Vec<u8> {
        let carried: u64 = self.mutations.iter().map(Mutation::encoded_bytes).sum();
        let mut out = Vec::with_capacity(carried as usize + self.oid.len() + 64);
        out.push(FORMAT);
        out.push(if self.whole { WHOLE } else { 0 });
        put(&mut out, &self.oid);
        out.extend_from_slice(&self.base.to_le_bytes());
        out.extend_from_slice(&self.version.to_le_bytes());
        out.extend_from_slice(&(self.at.as_micros() as u64).to_le_bytes());
        out.extend_from_slice(&(self.mutations.len() as u32).to_le_bytes());
        for mutation in &self.mutations {
            mutation.encode(&mut out);
        }
        out
    }

    /// Decodes the bytes of [`Changes::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Changes, DecodeError> {
        let mut from = Reader(bytes);
        if from.byte()? != FORMAT {
            return Err(DecodeError("an unknown format"));
        }
        let whole = match from.byte()? {
            0 => false,
            WHOLE => true,
            _ => return Err(DecodeError("an unknown kind")),
        };
        let (oid, base, version) = (from.bytes()?, from.u64()?, from.u64()?);
        let at = Duration::from_micros(from.u64()?);
        let count = from.u32()?;
        let mut mutations = Vec::with_capacity((count as usize).min(from.0.len()));
        for _ in 0..count {
            mutations.push(Mutation::decode(&mut from)?);
        }
        if !from.0.is_empty() {
            return Err(DecodeError("bytes after its end"));
        }
        if version <= base {
            return Err(DecodeError("versions that do not grow"));
        }
        Ok(Changes { oid, base, version, at, whole, mutations })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> Changes {
        Changes {
            oid: b"a".to_vec(),
            base: 1,
            version: 2,
            at: Duration::from_micros(3),
            whole: false,
            mutations: vec![
                Mutation::Create,
                Mutation::Remove,
                Mutation::Write { offset: 4, data: b"bc".to_vec() },
                Mutation::WriteFull { data: b"d".to_vec() },
                Mutation::Truncate { size: 5 },
                Mutation::SetXattr { name: b"e".to_vec(), value: b"f".to_vec() },
                Mutation::RemoveXattr { name: b"g".to_vec() },
                Mutation::SetKey { key: b"h".to_vec(), value: Vec::new() },
                Mutation::RemoveKey { key: b"i".to_vec() },
                Mutation::ClearMap,
                Mutation::SetHeader { header: b"j".to_vec() },
            ],
        }
    }

    #[test]
    fn golden_bytes() {
        let expected: &[&[u8]] = &[
            b"\x01\x00\x01\0\0\0a\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x0b\0\0\0",
            b"\x01\x02\x03\x04\0\0\0\0\0\0\0\x02\0\0\0bc\x04\x01\0\0\0d\x05\x05\0\0\0\0\0\0\0",
            b"\x06\x01\0\0\0e\x01\0\0\0f\x07\x01\0\0\0g\x08\x01\0\0\0h\0\0\0\0\x09\x01\0\0\0i\x0a",
            b"\x0b\x01\0\0\0j",
        ];
        assert_eq!(example().encode(), expected.concat());
        assert_eq!(Changes::decode(&expected.concat()), Ok(example()));
    }

    #[test]
    fn damaged_input_is_refused_or_valid() {
        let whole = example().encode();
        for length in 0..whole.len() {
            assert!(Changes::decode(&whole[..length]).is_err(), "{length}");
        }
        for at in 0..whole.len() {
            let mut changed = whole.clone();
            changed[at] ^= 0xff;
            // Any result is fine except a panic or a huge allocation.
            let _ = Changes::decode(&changed);
        }
        let error = Changes::decode(&[&whole[..], b"x"].concat()).unwrap_err();
        assert_eq!(error.to_string(), "no changes of an object: bytes after its end");
    }
}
