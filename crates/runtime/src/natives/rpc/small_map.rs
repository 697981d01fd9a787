//! A map for the calls of one instance. In a large simulation it has a few entries, which are in one place that can be prefetched.
//! In a busy server it has thousands.

use std::hash::Hash;

use rustc_hash::FxHashMap;

use crate::vm::raw::prefetch::{fetch, fetch_unaligned};

/// Up to this size in bytes, a search is faster than hashing.
const MAX_LIST_BYTES: usize = 512;

/// The order of its entries is arbitrary.
pub(super) enum SmallMap<K, V> {
    List(Vec<(K, V)>),
    Table(Box<FxHashMap<K, V>>),
}

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        SmallMap::List(Vec::new())
    }
}

impl<K: Copy + Eq + Hash, V> SmallMap<K, V> {
    pub fn len(&self) -> usize {
        match self {
            SmallMap::List(list) => list.len(),
            SmallMap::Table(table) => table.len(),
        }
    }

    pub fn get_mut(&mut self, key: K) -> Option<&mut V> {
        match self {
            SmallMap::List(list) => list.iter_mut().find(|(other, _)| *other == key).map(|(_, value)| value),
            SmallMap::Table(table) => table.get_mut(&key),
        }
    }

    /// Adds an entry whose key is new.
    pub fn add(&mut self, key: K, value: V) {
        match self {
            SmallMap::List(list) if size_of_val(&list[..]) < MAX_LIST_BYTES => {
                list.reserve_exact(if list.len() == list.capacity() { list.len().max(1) } else { 0 });
                list.push((key, value));
            }
            SmallMap::List(list) => {
                *self = SmallMap::Table(Box::new(list.drain(..).chain([(key, value)]).collect()))
            }
            SmallMap::Table(table) => _ = table.insert(key, value),
        }
    }

    pub fn remove(&mut self, key: K) -> Option<V> {
        match self {
            SmallMap::List(list) => {
                Some(list.swap_remove(list.iter().position(|(other, _)| *other == key)?).1)
            }
            SmallMap::Table(table) => table.remove(&key),
        }
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(K, &V) -> bool) {
        match self {
            SmallMap::List(list) => list.retain(|(key, value)| keeps(*key, value)),
            SmallMap::Table(table) => table.retain(|key, value| keeps(*key, value)),
        }
    }

    pub fn prefetch(&self) {
        if let SmallMap::List(list) = self {
            fetch(&list[..]);
            self.prefetch_next_entry();
        }
    }

    /// Fetches the place that [`SmallMap::add`] writes to.
    pub fn prefetch_next_entry(&self) {
        if let SmallMap::List(list) = self
            && list.len() < list.capacity()
        {
            fetch_unaligned(list.as_ptr_range().end.addr(), size_of::<(K, V)>());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use splay_model::seed::SplitMix64;

    use super::*;

    #[test]
    fn behaves_like_a_map_at_both_sizes() {
        for keys in [10, 1000] {
            let (mut small, mut map, mut random) = (SmallMap::default(), BTreeMap::new(), SplitMix64::new(1));
            for step in 0..5000 {
                let key = random.below(keys);
                assert_eq!(small.get_mut(key), map.get_mut(&key));
                if let Some(value) = map.remove(&key) {
                    assert_eq!(small.remove(key), Some(value));
                } else {
                    small.add(key, step);
                    map.insert(key, step);
                }
            }
            small.retain(|key, _| key % 2 == 0);
            assert_eq!(small.len(), map.keys().filter(|key| *key % 2 == 0).count());
            assert_eq!(matches!(small, SmallMap::Table(_)), keys == 1000);
        }
    }
}
