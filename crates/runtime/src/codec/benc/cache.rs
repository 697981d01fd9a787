//! Re-encodes only the entries of a large table that have changed.
//!
//! Global checks encode a node's exposed state after every step, although a step rarely changes more than a few of a set's
//! thousands of elements. For each large table of numbers, strings and booleans, the cache keeps a copy of LuaJIT's slots next to
//! the encoded bytes. Comparing the slots reveals the entries that have changed, and only those are spliced into the bytes.

use std::cmp::Ordering;

use super::encode::{write_number, write_string};
use crate::vm::raw::layout::{Slot, Table};
use crate::vm::raw::prefetch::fetch_unaligned;

/// Smaller tables are faster to encode than to compare.
const MIN_SLOTS: usize = 32;

/// Each splice moves the rest of the bytes, so beyond this many it's faster to start again.
const MAX_SPLICES: usize = 256;

/// Other nodes have pushed a table out of the CPU's cache since its last step, so the comparison prefetches this far ahead.
const PREFETCH_BYTES: usize = 2048;

/// A key and its value. The value is nil in a free slot.
type Entry = (Slot, Slot);

#[derive(Default)]
pub struct TableCache {
    /// In the order in which the encoder reaches them. Only contents are compared, so a mix-up merely costs time.
    tables: Vec<CachedTable>,
    pub(super) next: usize,
    /// Strings are compared by address, so the owner has to take these and keep them alive for as long as the cache.
    pub(crate) new_strings: Vec<Slot>,
}

impl TableCache {
    pub fn entries(&self) -> usize {
        self.tables.iter().map(|table| table.keys.len()).sum()
    }

    /// Appends a table. Returns false if it isn't the kind of table that is cached.
    ///
    /// # Safety
    /// The table is alive, and so are all the strings that `new_strings` has ever listed.
    pub(super) unsafe fn write(&mut self, table: &Table, out: &mut Vec<u8>) -> bool {
        if (table.array_size as usize + table.hash_mask as usize) < MIN_SLOTS {
            return false;
        }
        if self.next == self.tables.len() {
            self.tables.push(CachedTable::default());
        }
        let cached = &mut self.tables[self.next];
        self.next += 1;
        if cached.update(table, &mut self.new_strings).is_none() {
            *cached = CachedTable::default();
            return false;
        }
        let number = |key: Option<&Key>| key.and_then(|key| key.slot.number());
        let is_list = cached.keys.is_empty()
            || (number(cached.keys.first()), number(cached.keys.last()))
                == (Some(1.0), Some(cached.keys.len() as f64));
        // With room for what follows, or the next byte would move the whole table.
        out.reserve(cached.entries.bytes.len() + 64);
        out.push(if is_list { b'l' } else { b'd' });
        out.extend_from_slice(if is_list { &cached.values.bytes } else { &cached.entries.bytes });
        out.push(b'e');
        true
    }
}

/// Its entries are alive; see [`TableCache::write`]. The key in a free slot may be dead, and is never followed.
#[derive(Default)]
struct CachedTable {
    array_part: Vec<Slot>,
    hash_part: Vec<Entry>,
    /// In the order of the encoding.
    keys: Vec<Key>,
    /// The body of the table as a dictionary.
    entries: Pieces,
    /// The values of the numeric keys, which are the whole body of a list.
    values: Pieces,
}

impl CachedTable {
    /// `None`: the table has an entry that can't be cached.
    fn update(&mut self, table: &Table, new_strings: &mut Vec<Slot>) -> Option<()> {
        let (mut removed, mut added) = self.take_changes(table)?;
        if !self.keys.is_empty() && removed.len() + added.len() > MAX_SPLICES {
            *self = CachedTable::default();
            (removed, added) = self.take_changes(table)?;
        }
        // A collision moves an entry to another slot, which changes nothing.
        removed.retain(|old| {
            added.iter().position(|new| new == old).map(|index| added.swap_remove(index)).is_none()
        });
        for (key, _) in removed {
            let key = Key::of(key);
            let index = self.keys.binary_search_by(|other| other.order(key)).expect("it was added earlier");
            self.keys.remove(index);
            self.entries.remove(index);
            if key.slot.number().is_some() {
                self.values.remove(index);
            }
        }
        let mut added: Vec<(Key, Slot)> =
            added.into_iter().map(|(key, value)| (Key::of(key), value)).collect();
        added.sort_unstable_by(|a, b| a.0.order(b.0));
        let (mut bytes, is_new) = (Vec::new(), self.keys.is_empty());
        for (key, value) in added {
            let index = if is_new {
                self.keys.len()
            } else {
                self.keys.partition_point(|other| other.order(key).is_lt())
            };
            bytes.clear();
            write_scalar(&mut bytes, key.slot, new_strings);
            let key_length = bytes.len();
            write_scalar(&mut bytes, value, new_strings);
            self.keys.insert(index, key);
            self.entries.insert(index, &bytes);
            if key.slot.number().is_some() {
                self.values.insert(index, &bytes[key_length..]);
            }
        }
        Some(())
    }

    /// Copies the slots that have changed, and returns their former and their new entries.
    fn take_changes(&mut self, table: &Table) -> Option<(Vec<Entry>, Vec<Entry>)> {
        // SAFETY: the table is alive.
        let (array, nodes) = unsafe { (table.array_part(), table.nodes()) };
        if (array.len(), nodes.len()) != (self.array_part.len(), self.hash_part.len()) {
            let (array_part, hash_part) =
                (vec![Slot::NIL; array.len()], vec![(Slot::NIL, Slot::NIL); nodes.len()]);
            *self = CachedTable { array_part, hash_part, ..CachedTable::default() };
        }
        let (mut removed, mut added) = (Vec::new(), Vec::new());
        let mut note = |old: Entry, new: Entry| {
            if !old.1.is_nil() {
                removed.push(old);
            }
            if !new.1.is_nil() {
                added.push(Some(new).filter(can_cache)?);
            }
            Some(())
        };
        for (index, (old, new)) in self.array_part.iter_mut().zip(array).enumerate() {
            if old != new {
                let key = Slot::of_index(index as u32);
                note((key, std::mem::replace(old, *new)), (key, *new))?;
            }
        }
        for (old, node) in self.hash_part.iter_mut().zip(nodes) {
            fetch_unaligned(std::ptr::from_ref(node).addr() + PREFETCH_BYTES, 1);
            fetch_unaligned(std::ptr::from_ref(old).addr() + PREFETCH_BYTES, 1);
            let new = (node.key, node.value);
            if *old != new {
                note(std::mem::replace(old, new), new)?;
            }
        }
        Some((removed, added))
    }
}

fn text<'a>(slot: Slot) -> Option<&'a [u8]> {
    // SAFETY: this module only handles slots that are alive.
    unsafe { slot.bytes() }
}

/// Without fractions among the keys, the first and the last key tell whether a table is a list.
fn can_cache(&(key, value): &Entry) -> bool {
    (text(key).is_some() || key.number().is_some_and(|key| key.fract() == 0.0))
        && (text(value).is_some() || value.number().is_some() || value.boolean().is_some())
}

#[derive(Clone, Copy)]
struct Key {
    slot: Slot,
    /// The first bytes of a string, which settle most comparisons without a cache miss. Zero for a number.
    prefix: u64,
}

impl Key {
    fn of(slot: Slot) -> Key {
        let mut prefix = [0; 8];
        for (place, byte) in prefix.iter_mut().zip(text(slot).unwrap_or_default()) {
            *place = *byte;
        }
        Key { slot, prefix: u64::from_be_bytes(prefix) }
    }

    /// Numbers come before strings.
    #[inline]
    fn order(self, other: Key) -> Ordering {
        self.prefix.cmp(&other.prefix).then_with(|| match (self.slot.number(), other.slot.number()) {
            (Some(a), Some(b)) => a.partial_cmp(&b).expect("NaN is never a key"),
            _ => text(self.slot).cmp(&text(other.slot)),
        })
    }
}

fn write_scalar(out: &mut Vec<u8>, slot: Slot, new_strings: &mut Vec<Slot>) {
    if let Some(text) = text(slot) {
        new_strings.push(slot);
        write_string(out, text);
    } else if let Some(number) = slot.number() {
        write_number(out, number);
    } else {
        out.push(if slot.boolean() == Some(true) { b't' } else { b'f' });
    }
}

/// A list of byte strings that are stored back to back.
#[derive(Default)]
struct Pieces {
    bytes: Vec<u8>,
    starts: Vec<usize>,
}

impl Pieces {
    fn start(&self, index: usize) -> usize {
        self.starts.get(index).copied().unwrap_or(self.bytes.len())
    }

    fn insert(&mut self, index: usize, piece: &[u8]) {
        let start = self.start(index);
        self.bytes.splice(start..start, piece.iter().copied());
        self.starts[index..].iter_mut().for_each(|later| *later += piece.len());
        self.starts.insert(index, start);
    }

    fn remove(&mut self, index: usize) {
        let length = self.bytes.drain(self.start(index)..self.start(index + 1)).len();
        self.starts.remove(index);
        self.starts[index..].iter_mut().for_each(|later| *later -= length);
    }
}
