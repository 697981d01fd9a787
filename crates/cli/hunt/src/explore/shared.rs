//! Memory that all processes of an exploration share: counters, the states that were reached, and the violation.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, AtomicU64, Ordering};

use rustix::mm::{MapFlags, ProtFlags, mmap_anonymous};
use splay_simulator::network::MessageId;
use splay_simulator::simulation::choices::Move;

use super::check_log::CheckLog;

/// Greatest number of decisions that are tried in every way.
pub const MAX_DEPTH: usize = 200;

/// Room for states, a power of two. If it is full, further states count as new.
const STATES: usize = 1 << 22;

/// Places that a state can have in the table.
const PROBES: usize = 16;

/// Zeros are a valid value of each field.
#[repr(C)]
pub struct Shared {
    /// Complete runs, and different states at decisions.
    pub runs: AtomicU64,
    pub states: AtomicU64,
    /// Decisions that were tried in every way at present.
    pub depth: AtomicU32,
    /// The greatest depth that was covered completely.
    pub covered: AtomicU32,
    /// A run had more decisions than the depth.
    pub was_cut: AtomicBool,
    /// No run had more decisions than the depth: everything is covered.
    pub is_whole: AtomicBool,
    pub checks: CheckLog,
    /// Several processes have written to the same files.
    pub has_mixed_files: AtomicBool,
    /// Some complete run has read every setting that the arguments have for a layer.
    pub has_read_settings: AtomicBool,
    /// Every process ends soon.
    pub stop: AtomicBool,
    /// Number of further processes that may simulate at the same time.
    idle: AtomicI32,
    is_found: AtomicBool,
    found_length: AtomicU32,
    found: [AtomicU64; MAX_DEPTH],
    table: [AtomicU64; STATES],
}

/// Bits of a node's number, and of a message's.
const BITS: u32 = 21;

fn encode(one: Move) -> u64 {
    match one {
        Move::Wait => 0,
        Move::Deliver(MessageId { from, to, number }) => {
            u64::from(from) << (2 * BITS) | u64::from(to) << BITS | u64::from(number)
        }
    }
}

fn decode(word: u64) -> Move {
    let part = |index: u32| (word >> (index * BITS) & ((1 << BITS) - 1)) as u32;
    match word {
        0 => Move::Wait,
        _ => Move::Deliver(MessageId { from: part(2), to: part(1), number: part(0) }),
    }
}

impl Shared {
    /// Creates the memory. It exists until the last process ends.
    pub fn create() -> io::Result<&'static Shared> {
        // SAFETY: a new mapping that nothing else uses.
        let memory = unsafe {
            let access = ProtFlags::READ | ProtFlags::WRITE;
            mmap_anonymous(std::ptr::null_mut(), size_of::<Shared>(), access, MapFlags::SHARED)?
        };
        // SAFETY: it is as large, aligned to a page, full of zeros, and never unmapped.
        Ok(unsafe { &*memory.cast::<Shared>() })
    }

    /// Begins with all decisions up to a depth.
    pub fn begin(&self, depth: u32, processes: i32) {
        self.depth.store(depth, Ordering::SeqCst);
        self.was_cut.store(false, Ordering::SeqCst);
        self.idle.store(processes - 1, Ordering::SeqCst);
    }

    /// Notes a state at which `left` more decisions are tried. Returns false if as much was tried from it before.
    pub fn is_new(&self, state: u64, left: u32) -> bool {
        // Each depth begins anew.
        let depth = u64::from(self.depth.load(Ordering::Relaxed));
        let key = (state ^ depth.wrapping_mul(0x9e37_79b9_7f4a_7c15)) | 0xff;
        let entry = key & !0xff | u64::from(left.min(254) + 1);
        let start = (key >> 8) as usize;
        for probe in 0..PROBES {
            let place = &self.table[(start + probe) % STATES];
            let there = place.load(Ordering::Relaxed);
            if there == 0 && place.compare_exchange(0, entry, Ordering::SeqCst, Ordering::SeqCst).is_ok() {
                self.states.fetch_add(1, Ordering::Relaxed);
                return true;
            }
            let there = place.load(Ordering::Relaxed);
            if there | 0xff == key {
                let is_new = there < entry;
                if is_new {
                    place.fetch_max(entry, Ordering::SeqCst);
                }
                return is_new;
            }
        }
        true
    }

    /// Whether another process may simulate beside this one. [`Shared::leave`] ends its time.
    pub fn may_enter(&self) -> bool {
        self.idle.try_update(Ordering::SeqCst, Ordering::SeqCst, |idle| (idle > 0).then(|| idle - 1)).is_ok()
    }

    pub fn leave(&self) {
        self.idle.fetch_add(1, Ordering::SeqCst);
    }

    /// Reports a run that violates a check, by its decisions. The first one counts.
    pub fn report(&self, path: &[Move]) {
        if self.is_found.swap(true, Ordering::SeqCst) {
            return;
        }
        path.iter().zip(&self.found).for_each(|(one, place)| place.store(encode(*one), Ordering::SeqCst));
        self.found_length.store(path.len() as u32, Ordering::SeqCst);
        self.stop.store(true, Ordering::SeqCst);
    }

    /// The decisions of that run.
    pub fn found(&self) -> Option<Vec<Move>> {
        let length = self.found_length.load(Ordering::SeqCst) as usize;
        let moves = self.found[..length].iter().map(|place| decode(place.load(Ordering::SeqCst)));
        self.stop
            .load(Ordering::SeqCst)
            .then(|| moves.collect())
            .filter(|_| self.is_found.load(Ordering::SeqCst))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_known_by_what_is_left_to_try() {
        let shared = Shared::create().unwrap();
        shared.begin(4, 2);
        assert!(shared.is_new(7 << 8, 2) && !shared.is_new(7 << 8, 2) && !shared.is_new(7 << 8, 1));
        assert!(shared.is_new(7 << 8, 3) && shared.is_new(8 << 8, 0) && !shared.is_new(8 << 8, 0));
        shared.begin(6, 2);
        assert!(shared.is_new(7 << 8, 1));
        assert!(shared.may_enter() && !shared.may_enter());
        shared.leave();
        assert!(shared.may_enter());
    }

    #[test]
    fn the_first_violation_stays() {
        let shared = Shared::create().unwrap();
        assert_eq!(shared.found(), None);
        let path = [Move::Wait, Move::Deliver(MessageId { from: 300, to: 2, number: 70_000 })];
        shared.report(&path);
        shared.report(&path[..1]);
        assert_eq!(shared.found(), Some(path.to_vec()));
    }
}
