//! The table of an instance's threads (Lua coroutines). Pure data: knows neither Lua nor clocks.

use smallvec::SmallVec;

use super::timers::TimerId;

/// Bits of an id for the slot: 268 million threads in an instance.
const INDEX_BITS: u32 = 28;

/// Set in every id, above the generation's 32 bits.
const NAMED: u64 = 1 << (INDEX_BITS + 32);

/// Id of a thread: its slot in the table, and how often the slot was used before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ThreadId {
    index: u32,
    generation: u32,
}

impl ThreadId {
    /// The first thread of a table.
    pub const FIRST: ThreadId = ThreadId { index: 0, generation: 0 };

    /// The id as one number, which Lua sees as `thread: 0x...`.
    pub fn to_bits(self) -> u64 {
        NAMED | (u64::from(self.generation) << INDEX_BITS) | u64::from(self.index)
    }

    /// Reads a number made by [`ThreadId::to_bits`].
    pub fn from_bits(bits: u64) -> Option<ThreadId> {
        let rest = bits.checked_sub(NAMED).filter(|rest| *rest < NAMED)?;
        let index = (rest & ((1 << INDEX_BITS) - 1)) as u32;
        Some(ThreadId { index, generation: (rest >> INDEX_BITS) as u32 })
    }
}

/// State of a thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ThreadStatus {
    /// Created or woken, and not yet run.
    New,
    /// Running, or waiting for a coroutine or native call it resumed.
    Running,
    /// Will run again in the next pass.
    Yielded,
    /// Waits for a timer only.
    Sleeping,
    /// Waits for an event (and perhaps a timer). The number is the slot of the event.
    Event(u32),
    /// Waits for a native request (and perhaps a timer).
    Request,
}

/// One thread. `C` is the coroutine handle, `R` a pending native request, `E` the action at its end.
#[derive(Debug)]
pub struct Thread<C, R, E> {
    generation: u32,
    used: bool,
    pub status: ThreadStatus,
    /// Valid timer, or [`TimerId::NONE`].
    pub timer: TimerId,
    pub coroutine: C,
    /// Native request for which it waits.
    pub request: Option<R>,
    /// Action to run when it ends.
    pub end: Option<E>,
    /// Lua holds its coroutine object: not recycled.
    pub escaped: bool,
    /// It holds a secure lock, so `splay.events` must learn of its end.
    pub holds_lock: bool,
    /// `wait` had a timeout: results begin with `true`.
    pub timed: bool,
    /// It belongs to a transport that is written in Lua, rather than to the program.
    pub is_transport: bool,
}

impl<C, R, E> Thread<C, R, E> {
    /// False: the slot is free.
    pub fn is_live(&self) -> bool {
        self.used
    }
}

/// All threads of an instance.
#[derive(Debug)]
pub struct Threads<C, R, E> {
    slots: Vec<Thread<C, R, E>>,
    free: SmallVec<u32, 4>,
    live: usize,
}

impl<C, R, E> Default for Threads<C, R, E> {
    fn default() -> Self {
        Threads { slots: Vec::new(), free: SmallVec::new(), live: 0 }
    }
}

impl<C: Copy, R, E> Threads<C, R, E> {
    /// Up to `most` first slots, also free ones.
    pub fn first_slots(&self, most: usize) -> &[Thread<C, R, E>] {
        &self.slots[..self.slots.len().min(most)]
    }

    /// Whether the table has never had a thread but the first.
    pub fn has_only_first(&self) -> bool {
        self.slots.len() <= 1
    }

    /// Adds a thread.
    pub fn add(&mut self, coroutine: C) -> ThreadId {
        self.live += 1;
        if let Some(index) = self.free.pop() {
            let slot = &mut self.slots[index as usize];
            slot.used = true;
            slot.status = ThreadStatus::New;
            slot.coroutine = coroutine;
            slot.escaped = false;
            slot.holds_lock = false;
            slot.timed = false;
            slot.is_transport = false;
            return ThreadId { index, generation: slot.generation };
        }
        let index = self.slots.len() as u32;
        self.slots.push(Thread {
            generation: 0,
            used: true,
            status: ThreadStatus::New,
            timer: TimerId::NONE,
            coroutine,
            request: None,
            end: None,
            escaped: false,
            holds_lock: false,
            timed: false,
            is_transport: false,
        });
        ThreadId { index, generation: 0 }
    }

    /// Frees a slot.
    pub fn remove(&mut self, id: ThreadId) {
        if let Some(slot) = self.get_mut(id) {
            slot.used = false;
            slot.generation = slot.generation.wrapping_add(1);
            slot.request = None;
            slot.end = None;
            slot.timer = TimerId::NONE;
            self.live -= 1;
            self.free.push(id.index);
        }
    }

    /// The thread, unless it is dead.
    #[inline]
    pub fn get(&self, id: ThreadId) -> Option<&Thread<C, R, E>> {
        self.slots.get(id.index as usize).filter(|slot| slot.used && slot.generation == id.generation)
    }

    /// The thread, unless it is dead.
    #[inline]
    pub fn get_mut(&mut self, id: ThreadId) -> Option<&mut Thread<C, R, E>> {
        self.slots.get_mut(id.index as usize).filter(|slot| slot.used && slot.generation == id.generation)
    }

    /// Finds the live thread of a coroutine.
    pub fn find(&self, same: impl Fn(C) -> bool) -> Option<ThreadId> {
        self.slots
            .iter()
            .enumerate()
            .find(|(_, slot)| slot.used && same(slot.coroutine))
            .map(|(index, slot)| ThreadId { index: index as u32, generation: slot.generation })
    }

    /// Live threads.
    pub fn live(&self) -> usize {
        self.live
    }

    /// All live threads with their ids.
    pub fn iter(&self) -> impl Iterator<Item = (ThreadId, &Thread<C, R, E>)> {
        self.slots
            .iter()
            .enumerate()
            .filter(|(_, slot)| slot.used)
            .map(|(index, slot)| (ThreadId { index: index as u32, generation: slot.generation }, slot))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_survive_a_round_trip_and_are_never_reused() {
        let mut threads: Threads<u8, (), ()> = Threads::default();
        let first = threads.add(1);
        assert_eq!(ThreadId::from_bits(first.to_bits()), Some(first));
        threads.remove(first);
        let second = threads.add(1);
        assert_ne!(first, second);
        assert_eq!(ThreadId::from_bits(second.to_bits()), Some(second));
        assert!(threads.get(first).is_none());
        assert!(threads.get(second).is_some());
    }
}
