//! Consistent hashing: names at several points of a ring each. Instances of a process that place the
//! same names share one ring.

use std::fmt::NumBuffer;
use std::sync::{Arc, LazyLock, Mutex, PoisonError, Weak};

use rustc_hash::FxHashMap;
use sha1::{Digest as _, Sha1};

/// First 64 bits of a SHA-1 digest.
pub(super) fn digest(bytes: &[u8]) -> u64 {
    let digest = Sha1::digest(bytes);
    u64::from_be_bytes(digest[..8].try_into().expect("a digest has 20 bytes"))
}

/// Points in their order, each with the index of its name.
pub(super) struct Ring {
    points: Vec<(u64, u32)>,
    names: usize,
}

/// Digest of the names and the number of points of each, and their ring.
type Rings = FxHashMap<[u8; 20], Weak<Ring>>;

static RINGS: LazyLock<Mutex<Rings>> = LazyLock::new(Mutex::default);

impl Ring {
    /// The ring of these names, with `points` points each.
    pub(super) fn of(names: &[Vec<u8>], points: u32) -> Arc<Ring> {
        let mut all = Sha1::new();
        all.update(points.to_be_bytes());
        for name in names {
            all.update(name.len().to_be_bytes());
            all.update(name);
        }
        let key = all.finalize().into();
        let mut rings = RINGS.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(ring) = rings.get(&key).and_then(Weak::upgrade) {
            return ring;
        }
        rings.retain(|_, ring| ring.strong_count() > 0);
        let ring = Arc::new(Ring::new(names, points));
        rings.insert(key, Arc::downgrade(&ring));
        ring
    }

    fn new(names: &[Vec<u8>], points: u32) -> Ring {
        let mut all = Vec::with_capacity(names.len() * points as usize);
        let mut text = Vec::new();
        for (index, name) in names.iter().enumerate() {
            for point in 1..=points {
                text.clear();
                text.extend_from_slice(name);
                text.push(b'/');
                text.extend_from_slice(point.format_into(&mut NumBuffer::new()).as_bytes());
                all.push((digest(&text), index as u32));
            }
        }
        all.sort_unstable();
        Ring { points: all, names: names.len() }
    }

    /// Indexes of the first `count` names met from a key upwards, each once.
    pub(super) fn from(&self, key: &[u8], count: usize) -> Vec<usize> {
        let start = self.points.partition_point(|point| point.0 < digest(key));
        let (before, after) = self.points.split_at(start);
        let mut met = vec![false; self.names];
        let first_met = after.iter().chain(before).map(|point| point.1 as usize);
        first_met.filter(|name| !std::mem::replace(&mut met[*name], true)).take(count).collect()
    }
}
