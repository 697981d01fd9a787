//! A transaction on one object. It reads its own writes, and others see nothing of it before the commit.
//! Errors are those of RADOS.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use splay_model::Errno;

use crate::objstore::objects::changes::Mutation;
use crate::objstore::objects::object::{Object, entry_bytes};
use crate::objstore::objects::store::{Limits, PreparedTransaction};

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

/// Greatest number of separate writes; more are merged.
const MAX_PATCHES: usize = 16;

/// The data as the transaction sees them.
#[derive(Debug)]
enum Data {
    /// The object's data up to a size, under later writes.
    Patched { kept: usize, patches: Vec<(usize, Vec<u8>)> },
    /// New data.
    Whole(Vec<u8>),
}

/// Changes of a map; `None`: the entry was removed.
#[derive(Debug, Default)]
struct Overlay {
    /// All earlier entries of the map were removed.
    hidden: bool,
    changed: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

impl Overlay {
    fn get<'a>(&'a self, base: Option<&'a Map>, key: &[u8]) -> Option<&'a [u8]> {
        match self.changed.get(key) {
            Some(changed) => changed.as_deref(),
            None if self.hidden => None,
            None => base?.get(key).map(Vec::as_slice),
        }
    }

    fn clear(&mut self) {
        self.hidden = true;
        self.changed.clear();
    }

    /// Visits the entries behind a key, or all, in order, until `visit` returns false.
    fn walk<'a>(
        &'a self,
        base: Option<&'a Map>,
        after: Bound<&[u8]>,
        mut visit: impl FnMut(&'a [u8], &'a [u8]) -> bool,
    ) {
        let range = (after, Bound::Unbounded);
        let mut changed = self.changed.range::<[u8], _>(range).peekable();
        let base = base.filter(|_| !self.hidden);
        let mut old = base.map(|base| base.range::<[u8], _>(range)).into_iter().flatten().peekable();
        loop {
            let take_old = match (old.peek(), changed.peek()) {
                (None, None) => return,
                (Some(_), None) => true,
                (None, Some(_)) => false,
                (Some((key, _)), Some((other, _))) => key < other,
            };
            let (key, value) = if take_old {
                let (key, value) = old.next().expect("peeked");
                (key, Some(value.as_slice()))
            } else {
                let (key, value) = changed.next().expect("peeked");
                old.next_if(|(other, _)| *other == key);
                (key, value.as_deref())
            };
            if let Some(value) = value
                && !visit(key, value)
            {
                return;
            }
        }
    }
}

/// A view of one object with the changes so far.
#[derive(Debug)]
pub struct Transaction<'a> {
    oid: &'a [u8],
    base: Option<&'a Object>,
    version: u64,
    now: Duration,
    limits: Limits,
    /// Free bytes of the store.
    room: u64,
    /// Bytes of the object's slot once it exists.
    slot_bytes: u64,
    /// Bytes that the object counted before, and counts at present.
    base_bytes: u64,
    bytes: u64,
    exists: bool,
    data: Data,
    size: usize,
    xattrs: Overlay,
    omap: Overlay,
    header: Cow<'a, [u8]>,
    mtime: Duration,
    mutations: Vec<Mutation>,
    /// Size of the mutations.
    encoded_bytes: u64,
}

type Outcome<T> = Result<T, Errno>;

impl<'a> Transaction<'a> {
    #[allow(clippy::too_many_arguments)] // what a store knows of an object
    pub(crate) fn new(
        oid: &'a [u8],
        base: Option<&'a Object>,
        base_bytes: u64,
        slot_bytes: u64,
        version: u64,
        now: Duration,
        limits: Limits,
        room: u64,
    ) -> Transaction<'a> {
        let size = base.map_or(0, |base| base.data.len());
        Transaction {
            oid,
            base,
            version,
            // The precision of the encoding.
            now: Duration::from_micros(now.as_micros() as u64),
            limits,
            room,
            slot_bytes,
            base_bytes,
            bytes: if base.is_some() { base_bytes } else { 0 },
            exists: base.is_some(),
            data: Data::Patched { kept: size, patches: Vec::new() },
            size,
            xattrs: Overlay::default(),
            omap: Overlay::default(),
            header: Cow::Borrowed(base.map_or(&[], |base| &base.header)),
            mtime: base.map_or(Duration::ZERO, |base| base.mtime),
            mutations: Vec::new(),
            encoded_bytes: 0,
        }
    }

    /// Version of the object at the beginning; 0: it never existed.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Bytes that the object counts at present.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the result for the commit; `None`: there are no changes.
    pub fn finish(self) -> Option<PreparedTransaction> {
        (!self.mutations.is_empty()).then(|| PreparedTransaction {
            oid: self.oid.to_vec(),
            base: self.version,
            at: self.now,
            bytes: self.bytes,
            mutations: self.mutations,
        })
    }

    // ---- all changes -----------------------------------------------------------------------

    /// Adds a mutation that changes the size of the object by `grown - shrunk` bytes.
    fn admit(&mut self, mutation: Mutation, grown: u64, shrunk: u64) -> Outcome<()> {
        let created = if self.exists { 0 } else { self.slot_bytes };
        let bytes = (self.bytes + grown + created).saturating_sub(shrunk);
        if bytes > self.bytes && bytes.saturating_sub(self.base_bytes) > self.room {
            return Err(Errno::ENOSPC);
        }
        let encoded_bytes = self.encoded_bytes + mutation.encoded_bytes();
        if encoded_bytes > self.limits.max_transaction_bytes {
            return Err(Errno::EFBIG);
        }
        self.encoded_bytes = encoded_bytes;
        self.bytes = bytes;
        self.exists = true;
        self.mtime = self.now;
        self.mutations.push(mutation);
        Ok(())
    }

    fn must_exist(&self) -> Outcome<()> {
        if self.exists { Ok(()) } else { Err(Errno::ENOENT) }
    }

    fn xattr_base(&self) -> Option<&'a Map> {
        self.base.map(|base| &base.xattrs)
    }

    fn omap_base(&self) -> Option<&'a Map> {
        self.base.map(|base| &base.omap)
    }

    // ---- the object ------------------------------------------------------------------------

    /// Creates the object. `EEXIST` if it exists and `exclusive` is set.
    pub fn create(&mut self, exclusive: bool) -> Outcome<()> {
        match (self.exists, exclusive) {
            (true, true) => Err(Errno::EEXIST),
            (true, false) => Ok(()),
            (false, _) => self.admit(Mutation::Create, 0, 0),
        }
    }

    /// Removes the object with its content. `ENOENT` if it does not exist.
    pub fn remove(&mut self) -> Outcome<()> {
        self.must_exist()?;
        // Earlier changes have no effect, in replicas neither.
        self.mutations.clear();
        self.encoded_bytes = Mutation::Remove.encoded_bytes();
        self.bytes = 0;
        self.exists = false;
        self.data = Data::Whole(Vec::new());
        self.size = 0;
        self.xattrs.clear();
        self.omap.clear();
        self.header = Cow::Borrowed(&[]);
        if self.base.is_some() {
            self.mutations.push(Mutation::Remove);
        }
        Ok(())
    }

    /// Size in bytes and time of the last change. `ENOENT` if the object does not exist.
    pub fn stat(&self) -> Outcome<(u64, Duration)> {
        self.must_exist()?;
        Ok((self.size as u64, self.mtime))
    }

    // ---- data ------------------------------------------------------------------------------

    /// Returns bytes from `offset` on, fewer at the end of the data; with `length` 0 all up to the end.
    /// `ENOENT` if the object does not exist (with `length` 0: nothing), `EINVAL` for negative numbers.
    pub fn read(&self, offset: i64, length: i64) -> Outcome<Vec<u8>> {
        let (Ok(offset), Ok(length)) = (usize::try_from(offset), usize::try_from(length)) else {
            return Err(Errno::EINVAL);
        };
        if length > 0 {
            self.must_exist()?;
        }
        let from = offset.min(self.size);
        let to = if length == 0 { self.size } else { offset.saturating_add(length).min(self.size) };
        Ok(self.bytes_between(from, to.max(from)))
    }

    fn bytes_between(&self, from: usize, to: usize) -> Vec<u8> {
        match &self.data {
            Data::Whole(data) => data[from..to].to_vec(),
            Data::Patched { kept, patches } => {
                let own = self.base.map_or(&[][..], |base| &base.data[..*kept]);
                let mut bytes = own[from.min(*kept)..to.min(*kept)].to_vec();
                bytes.resize(to - from, 0);
                for (at, patch) in patches {
                    let (first, last) = ((*at).max(from), (at + patch.len()).min(to));
                    if first < last {
                        bytes[first - from..last - from].copy_from_slice(&patch[first - at..last - at]);
                    }
                }
                bytes
            }
        }
    }

    /// Merges the writes into one array if `always` is set or there are many.
    fn merge(&mut self, always: bool) {
        if let Data::Patched { patches, .. } = &self.data
            && (always || patches.len() >= MAX_PATCHES)
        {
            self.data = Data::Whole(self.bytes_between(0, self.size));
        }
    }

    /// Writes bytes from `offset` on. `EFBIG` for a negative offset and beyond the greatest size.
    pub fn write(&mut self, offset: i64, data: &[u8]) -> Outcome<()> {
        let Ok(at) = usize::try_from(offset) else { return Err(Errno::EFBIG) };
        let end = at.checked_add(data.len()).filter(|end| *end as u64 <= self.limits.max_object_bytes);
        let Some(end) = end else { return Err(Errno::EFBIG) };
        let grown = if data.is_empty() { 0 } else { end.saturating_sub(self.size) };
        self.admit(Mutation::Write { offset: at as u64, data: data.to_vec() }, grown as u64, 0)?;
        if data.is_empty() {
            return Ok(());
        }
        self.merge(false);
        match &mut self.data {
            Data::Whole(whole) => {
                if whole.len() < end {
                    whole.resize(end, 0);
                }
                whole[at..end].copy_from_slice(data);
            }
            Data::Patched { patches, .. } => patches.push((at, data.to_vec())),
        }
        self.size = self.size.max(end);
        Ok(())
    }

    /// Replaces all data. `EFBIG` beyond the greatest size.
    pub fn write_full(&mut self, data: &[u8]) -> Outcome<()> {
        if data.len() as u64 > self.limits.max_object_bytes {
            return Err(Errno::EFBIG);
        }
        self.admit(Mutation::WriteFull { data: data.to_vec() }, data.len() as u64, self.size as u64)?;
        self.data = Data::Whole(data.to_vec());
        self.size = data.len();
        Ok(())
    }

    /// Appends to the data.
    pub fn append(&mut self, data: &[u8]) -> Outcome<()> {
        self.write(self.size as i64, data)
    }

    /// Cuts the data or adds zeroes. `EINVAL` for a negative size, `EFBIG` beyond the greatest one.
    pub fn truncate(&mut self, size: i64) -> Outcome<()> {
        let Ok(size) = usize::try_from(size) else { return Err(Errno::EINVAL) };
        if size as u64 > self.limits.max_object_bytes {
            return Err(Errno::EFBIG);
        }
        self.admit(Mutation::Truncate { size: size as u64 }, size as u64, self.size as u64)?;
        self.merge(true);
        if let Data::Whole(data) = &mut self.data {
            data.resize(size, 0);
        }
        self.size = size;
        Ok(())
    }

    // ---- attributes --------------------------------------------------------------------------

    /// Returns an attribute. `ENOENT` without an object, `ENODATA` without the attribute.
    pub fn xattr(&self, name: &[u8]) -> Outcome<&[u8]> {
        self.must_exist()?;
        self.xattrs.get(self.xattr_base(), name).ok_or(Errno::ENODATA)
    }

    /// Returns all attributes in the order of names. `ENOENT` without an object.
    pub fn xattrs(&self) -> Outcome<Vec<(&[u8], &[u8])>> {
        self.must_exist()?;
        let mut all = Vec::new();
        self.xattrs.walk(self.xattr_base(), Bound::Unbounded, |name, value| {
            all.push((name, value));
            true
        });
        Ok(all)
    }

    /// Whether the object had this attribute when the transaction began.
    pub fn had_xattr(&self, name: &[u8]) -> bool {
        self.xattr_base().is_some_and(|base| base.contains_key(name))
    }

    /// Sets an attribute.
    pub fn set_xattr(&mut self, name: &[u8], value: &[u8]) -> Outcome<()> {
        let old = self.xattrs.get(self.xattr_base(), name).map_or(0, |old| entry_bytes(name, old));
        let mutation = Mutation::SetXattr { name: name.to_vec(), value: value.to_vec() };
        self.admit(mutation, entry_bytes(name, value), old)?;
        self.xattrs.changed.insert(name.to_vec(), Some(value.to_vec()));
        Ok(())
    }

    /// Removes an attribute. `ENOENT` without an object, `ENODATA` without the attribute.
    pub fn remove_xattr(&mut self, name: &[u8]) -> Outcome<()> {
        let old = entry_bytes(name, self.xattr(name)?);
        self.admit(Mutation::RemoveXattr { name: name.to_vec() }, 0, old)?;
        self.xattrs.changed.insert(name.to_vec(), None);
        Ok(())
    }

    // ---- map ---------------------------------------------------------------------------------

    /// Returns a value of the map. `ENOENT` if it does not exist.
    pub fn value(&self, key: &[u8]) -> Outcome<&[u8]> {
        self.omap.get(self.omap_base(), key).ok_or(Errno::ENOENT)
    }

    /// Whether the map had this key when the transaction began.
    pub fn had_value(&self, key: &[u8]) -> bool {
        self.omap_base().is_some_and(|base| base.contains_key(key))
    }

    /// Sets a value of the map.
    pub fn set_value(&mut self, key: &[u8], value: &[u8]) -> Outcome<()> {
        let old = self.omap.get(self.omap_base(), key).map_or(0, |old| entry_bytes(key, old));
        let mutation = Mutation::SetKey { key: key.to_vec(), value: value.to_vec() };
        self.admit(mutation, entry_bytes(key, value), old)?;
        self.omap.changed.insert(key.to_vec(), Some(value.to_vec()));
        Ok(())
    }

    /// Returns up to `max` entries in the order of the keys' bytes. Their keys begin with `prefix` and are
    /// behind `after`. An empty `after` excludes only the empty key.
    pub fn entries(&self, after: &[u8], prefix: &[u8], max: usize) -> Vec<(&[u8], &[u8])> {
        let mut found = Vec::new();
        if max == 0 {
            return found;
        }
        let from = if prefix > after { Bound::Included(prefix) } else { Bound::Excluded(after) };
        self.omap.walk(self.omap_base(), from, |key, value| {
            if !key.starts_with(prefix) {
                return false;
            }
            found.push((key, value));
            found.len() < max
        });
        found
    }

    /// Removes an entry, if it exists. `ENOENT` without an object.
    pub fn remove_key(&mut self, key: &[u8]) -> Outcome<()> {
        self.must_exist()?;
        let old = self.omap.get(self.omap_base(), key).map(|old| entry_bytes(key, old));
        let Some(old) = old else { return Ok(()) };
        self.admit(Mutation::RemoveKey { key: key.to_vec() }, 0, old)?;
        self.omap.changed.insert(key.to_vec(), None);
        Ok(())
    }

    /// Removes all entries; the header stays. `ENOENT` without an object.
    pub fn clear_map(&mut self) -> Outcome<()> {
        self.must_exist()?;
        let mut old = 0;
        self.omap.walk(self.omap_base(), Bound::Unbounded, |key, value| {
            old += entry_bytes(key, value);
            true
        });
        self.admit(Mutation::ClearMap, 0, old)?;
        self.omap.clear();
        Ok(())
    }

    /// Header of the map; empty: there is none.
    pub fn header(&self) -> &[u8] {
        &self.header
    }

    /// Sets the header of the map.
    pub fn set_header(&mut self, header: &[u8]) -> Outcome<()> {
        let old = self.header.len() as u64;
        self.admit(Mutation::SetHeader { header: header.to_vec() }, header.len() as u64, old)?;
        self.header = Cow::Owned(header.to_vec());
        Ok(())
    }

    // ---- other stores ----------------------------------------------------------------------

    /// Applies a change of another store.
    pub(crate) fn repeat(&mut self, mutation: &Mutation) -> Outcome<()> {
        match mutation {
            Mutation::Create => self.create(false),
            Mutation::Remove => self.remove(),
            Mutation::Write { offset, data } => {
                self.write(i64::try_from(*offset).map_err(|_| Errno::EFBIG)?, data)
            }
            Mutation::WriteFull { data } => self.write_full(data),
            Mutation::Truncate { size } => self.truncate(i64::try_from(*size).map_err(|_| Errno::EFBIG)?),
            Mutation::SetXattr { name, value } => self.set_xattr(name, value),
            Mutation::RemoveXattr { name } => self.remove_xattr(name),
            Mutation::SetKey { key, value } => self.set_value(key, value),
            Mutation::RemoveKey { key } => self.remove_key(key),
            Mutation::ClearMap => self.clear_map(),
            Mutation::SetHeader { header } => self.set_header(header),
        }
    }
}
