//! The datagrams with which layers transfer messages and calls that don't fit into one packet.
//!
//! The runtime sends them, while faults and traces need to recognise them.
//!
//! Each begins with the byte `0xc1`, a byte for its form, the transfer's 64-bit number, and a 32-bit number.
//! All numbers are big-endian. A payload is cut into parts of 1,380 bytes, numbered from 0. Transfers of one
//! kind to one peer have consecutive numbers, which start at a random one with its highest bit set. The forms
//! are:
//!
//! * 0, a part: the 32-bit number is the part's. The header and the part follow.
//! * 4: the same, for a part that only needs a receipt if a later one has overtaken it.
//! * 1, a probe: the number is the probe's. The header follows.
//! * 3, a receipt: the number is the probe that it answers, or all ones. It's followed by a part number
//!   before which all parts have arrived (32 bits); a byte whose bit *i* says that the transfer *i* + 1
//!   before this one is complete; and a bitmap of the parts from that number on, lowest bit first.
//! * 5, a duplicate: the number is a part that has arrived twice. Nothing follows.
//!
//! The header contains the 64-bit XXH3 hash of the call's key (0 for a message), the payload's length (32
//! bits), a zero byte, and the kind or layer, preceded by one byte for its length.
//!
//! A layer's calls are urpc requests whose `type` is `"long"`, or `"redo"` in a retransmission, which allows
//! a reply in parts. Without `call`, such a request only asks for the reply again. With a measured timeout, a
//! retransmission's type is `"wait"`. If the handler is still working, the server answers it like a ping.

/// Begins neither a MessagePack value nor a bencoded one.
const MARK: u8 = 0xc1;
const PARTS: u8 = 0;
const PROBE: u8 = 1;
const RECEIPT: u8 = 3;
const FOLLOWED_PART: u8 = 4;
const DUPLICATE: u8 = 5;

/// Stands for a probe's number in a receipt that answers none.
const NO_PROBE: u32 = u32::MAX;

/// With its header, a part fits into an Ethernet frame, over IPv6 too.
pub const PART_BYTES: usize = 1380;

/// Describes the payload of a transfer. Every datagram from the sender repeats it, because any of them can be the first to arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header<'a> {
    /// A hash of the call's key, or 0 for a message.
    pub digest: u64,
    pub total_bytes: u32,
    /// The message's kind or the call's layer. It's empty for a reply.
    pub label: &'a str,
}

impl Header<'_> {
    pub fn part_count(&self) -> u32 {
        self.total_bytes.div_ceil(PART_BYTES as u32)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Body<'a> {
    /// Consecutive parts, which are numbered from 0.
    Parts {
        header: Header<'a>,
        first: u32,
        bytes: &'a [u8],
        /// The next part has left too, and they can share a receipt.
        is_followed: bool,
    },
    /// Asks for a receipt.
    Probe {
        header: Header<'a>,
        number: u32,
    },
    Receipt(Receipt<'a>),
    /// This part has arrived twice, so its repair was unnecessary.
    Duplicate {
        part: u32,
    },
}

/// Says which parts of a transfer have arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Receipt<'a> {
    /// The probe that it answers.
    pub probe: Option<u32>,
    /// Bit `i` is set if the transfer `i + 1` before this one has finished, which makes up for lost receipts.
    pub finished: u8,
    /// All parts before this one have arrived.
    pub first_missing: u32,
    /// Bit `i` is set if the part `first_missing + i` has arrived.
    pub arrived: &'a [u8],
}

impl Receipt<'_> {
    /// That of a finished transfer.
    pub const COMPLETE: Receipt<'static> =
        Receipt { probe: None, finished: 0, first_missing: u32::MAX, arrived: &[] };

    #[inline]
    pub fn has(&self, part: u32) -> bool {
        let is_set = |i: u32| self.arrived.get(i as usize / 8).is_some_and(|byte| byte & (1 << (i % 8)) != 0);
        part.checked_sub(self.first_missing).is_none_or(is_set)
    }

    /// The first part that it says nothing about.
    #[inline]
    pub fn end(&self) -> u32 {
        self.first_missing.saturating_add(8 * self.arrived.len() as u32)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Datagram<'a> {
    pub transfer: u64,
    pub body: Body<'a>,
}

/// Whether a datagram belongs to a transfer. The mark isn't enough, because a program's binary data can begin with any byte.
#[inline]
pub fn is_transfer(bytes: &[u8]) -> bool {
    Datagram::read(bytes).is_some()
}

#[inline]
fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

impl<'a> Datagram<'a> {
    /// `None`: the bytes are something else.
    #[inline]
    pub fn read(bytes: &'a [u8]) -> Option<Self> {
        let [MARK, form, rest @ ..] = bytes else { return None };
        Self::read_fields(*form, rest)
    }

    fn read_fields(form: u8, mut rest: &'a [u8]) -> Option<Self> {
        let transfer = u64::from_be_bytes(take(&mut rest)?);
        let number = u32::from_be_bytes(take(&mut rest)?);
        if form == DUPLICATE && rest.is_empty() {
            return Some(Datagram { transfer, body: Body::Duplicate { part: number } });
        }
        if form == RECEIPT {
            let (probe, first_missing) =
                ((number != NO_PROBE).then_some(number), u32::from_be_bytes(take(&mut rest)?));
            let finished = *rest.split_off_first()?;
            let receipt = Receipt { probe, finished, first_missing, arrived: rest };
            return Some(Datagram { transfer, body: Body::Receipt(receipt) });
        }
        let digest = u64::from_be_bytes(take(&mut rest)?);
        let total_bytes = u32::from_be_bytes(take(&mut rest)?);
        let [_reserved, label_bytes] = take(&mut rest)?;
        let label = str::from_utf8(rest.split_off(..usize::from(label_bytes))?).ok()?;
        let header = Header { digest, total_bytes, label };
        let body = match form {
            PARTS | FOLLOWED_PART => {
                Body::Parts { header, first: number, bytes: rest, is_followed: form != PARTS }
            }
            PROBE => Body::Probe { header, number },
            _ => return None,
        };
        Some(Datagram { transfer, body })
    }

    pub fn header(&self) -> Option<Header<'a>> {
        match self.body {
            Body::Parts { header, .. } | Body::Probe { header, .. } => Some(header),
            Body::Receipt(_) | Body::Duplicate { .. } => None,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let (form, number, tail) = match self.body {
            Body::Parts { first, bytes, is_followed, .. } => {
                (if is_followed { FOLLOWED_PART } else { PARTS }, first, bytes)
            }
            Body::Probe { number, .. } => (PROBE, number, &[][..]),
            Body::Receipt(Receipt { probe, arrived, .. }) => (RECEIPT, probe.unwrap_or(NO_PROBE), arrived),
            Body::Duplicate { part } => (DUPLICATE, part, &[][..]),
        };
        let mut out = Vec::with_capacity(64 + tail.len());
        out.extend([MARK, form]);
        out.extend(self.transfer.to_be_bytes());
        out.extend(number.to_be_bytes());
        match self.body {
            Body::Duplicate { .. } => {}
            Body::Receipt(receipt) => {
                out.extend(receipt.first_missing.to_be_bytes());
                out.push(receipt.finished);
            }
            Body::Parts { header, .. } | Body::Probe { header, .. } => {
                out.extend(header.digest.to_be_bytes());
                out.extend(header.total_bytes.to_be_bytes());
                out.extend([0, header.label.len() as u8]);
                out.extend_from_slice(header.label.as_bytes());
            }
        }
        out.extend_from_slice(tail);
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_data_may_begin_with_the_mark() {
        assert!(!is_transfer(&[&[MARK][..], &[b'x'; 200][..]].concat()));
    }

    #[test]
    fn the_layout_is_fixed_and_a_cut_header_is_rejected() {
        let header = Header { digest: 3, total_bytes: 4, label: "k" };
        let golden: [(Body, &[u8], usize); 6] = [
            (Body::Duplicate { part: 2 }, b"\xc1\x05\0\0\0\0\0\0\0\x01\0\0\0\x02", 0),
            (
                Body::Parts { header, first: 2, bytes: b"xy", is_followed: true },
                b"\xc1\x04\0\0\0\0\0\0\0\x01\0\0\0\x02\0\0\0\0\0\0\0\x03\0\0\0\x04\0\x01kxy",
                2,
            ),
            (
                Body::Receipt(Receipt { probe: None, finished: 5, first_missing: 8, arrived: &[] }),
                b"\xc1\x03\0\0\0\0\0\0\0\x01\xff\xff\xff\xff\0\0\0\x08\x05",
                0,
            ),
            (
                Body::Parts { header, first: 2, bytes: b"xy", is_followed: false },
                b"\xc1\0\0\0\0\0\0\0\0\x01\0\0\0\x02\0\0\0\0\0\0\0\x03\0\0\0\x04\0\x01kxy",
                2,
            ),
            (
                Body::Probe { header, number: 2 },
                b"\xc1\x01\0\0\0\0\0\0\0\x01\0\0\0\x02\0\0\0\0\0\0\0\x03\0\0\0\x04\0\x01k",
                0,
            ),
            (
                Body::Receipt(Receipt { probe: Some(2), finished: 0, first_missing: 5, arrived: &[6] }),
                b"\xc1\x03\0\0\0\0\0\0\0\x01\0\0\0\x02\0\0\0\x05\0\x06",
                1,
            ),
        ];
        for (body, bytes, tail) in golden {
            let datagram = Datagram { transfer: 1, body };
            assert_eq!((&datagram.encode()[..], Datagram::read(bytes)), (bytes, Some(datagram)));
            assert!((0..bytes.len() - tail).all(|length| Datagram::read(&bytes[..length]).is_none()));
        }
    }
}
