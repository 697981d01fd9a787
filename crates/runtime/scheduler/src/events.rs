//! Named events of one instance: the threads that wait for them, and the events fired since the last pass.
//! Pure data; the caller keeps the Lua values of names and arguments.
//!
//! Delivery follows the original scheduler. A fired event is a one-slot latch that lives until the next pass.
//! The pass resumes every thread that waits for it then, first come first served, and drops events that no
//! thread waits for.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::threads::ThreadId;

/// Identity of an event's name: kind of value and its address or bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct EventKey(pub u8, pub u64);

/// Idle names that are kept, so that reused names are anchored once.
const MAX_IDLE_NAMES: usize = 256;

#[derive(Debug)]
struct Event {
    key: EventKey,
    waiting: VecDeque<ThreadId>,
    /// Arguments of the event, if it was fired since the last pass.
    fired: Option<Arguments>,
    idle: bool,
    /// Its waiters are resumed only while the lock of this name has room.
    is_lock: bool,
}

/// Range of a fired event's arguments in the table of the caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Arguments {
    pub first: u32,
    pub count: u32,
}

/// All events of an instance.
#[derive(Debug, Default)]
pub struct Events {
    by_key: FxHashMap<EventKey, u32>,
    events: Vec<Event>,
    free: Vec<u32>,
    fired: Vec<u32>,
    idle: usize,
    fires: u64,
}

impl Events {
    /// Returns the slot of a name, and whether the name is new: its Lua value must then be anchored.
    pub fn slot(&mut self, key: EventKey) -> (u32, bool) {
        if let Some(&slot) = self.by_key.get(&key) {
            if self.events[slot as usize].idle {
                self.events[slot as usize].idle = false;
                self.idle -= 1;
            }
            return (slot, false);
        }
        let event = Event { key, waiting: VecDeque::new(), fired: None, idle: false, is_lock: false };
        let slot = match self.free.pop() {
            Some(slot) => {
                self.events[slot as usize] = event;
                slot
            }
            None => {
                self.events.push(event);
                (self.events.len() - 1) as u32
            }
        };
        self.by_key.insert(key, slot);
        (slot, true)
    }

    /// Adds a waiter.
    pub fn add_waiter(&mut self, slot: u32, thread: ThreadId) {
        self.events[slot as usize].waiting.push_back(thread);
    }

    /// Removes a waiter (timed out or killed).
    pub fn remove_waiter(&mut self, slot: u32, thread: ThreadId) {
        let event = &mut self.events[slot as usize];
        if let Some(at) = event.waiting.iter().position(|waiter| *waiter == thread) {
            event.waiting.remove(at);
        }
        self.mark_idle(slot);
    }

    /// Whether the event is already fired and not yet delivered.
    pub fn is_fired(&self, slot: u32) -> bool {
        self.events[slot as usize].fired.is_some()
    }

    /// Fires; the caller has checked [`Events::is_fired`].
    pub fn fire(&mut self, slot: u32, arguments: Arguments) {
        self.events[slot as usize].fired = Some(arguments);
        self.fired.push(slot);
        self.fires += 1;
    }

    pub fn mark_as_lock(&mut self, slot: u32) {
        self.events[slot as usize].is_lock = true;
    }

    /// False for a slot whose name has been forgotten.
    pub fn is_lock(&self, slot: u32) -> bool {
        self.events[slot as usize].is_lock
    }

    /// Whether the next pass has events to deliver.
    pub fn pending(&self) -> bool {
        !self.fired.is_empty()
    }

    /// Begins a pass: the events fired so far, in order. Later fires belong to the next pass.
    pub fn take_fired(&mut self) -> Vec<u32> {
        std::mem::take(&mut self.fired)
    }

    /// Gives back the vector of [`Events::take_fired`] for reuse.
    pub fn recycle(&mut self, mut fired: Vec<u32>) {
        if self.fired.is_empty() {
            fired.clear();
            self.fired = fired;
        }
    }

    /// Takes one fired event. Returns its arguments, and how many threads wait for it now.
    pub fn deliver(&mut self, slot: u32) -> (Arguments, usize) {
        let event = &mut self.events[slot as usize];
        let arguments = event.fired.take().unwrap_or_default();
        (arguments, event.waiting.len())
    }

    /// Takes the first waiter.
    pub fn next_waiter(&mut self, slot: u32) -> Option<ThreadId> {
        self.events[slot as usize].waiting.pop_front()
    }

    /// Marks a name as idle if no thread waits for it and it is not fired.
    pub fn mark_idle(&mut self, slot: u32) {
        let event = &mut self.events[slot as usize];
        if !event.idle && event.waiting.is_empty() && event.fired.is_none() {
            event.idle = true;
            self.idle += 1;
        }
    }

    /// Returns the slots of names to forget, if too many are idle. The caller drops their anchors.
    pub fn sweep(&mut self) -> Vec<u32> {
        if self.idle <= MAX_IDLE_NAMES {
            return Vec::new();
        }
        let mut gone = Vec::with_capacity(self.idle);
        for slot in 0..self.events.len() {
            let event = &mut self.events[slot];
            if event.idle {
                event.idle = false;
                event.is_lock = false;
                event.waiting = VecDeque::new();
                gone.push(slot as u32);
                self.by_key.remove(&event.key);
                self.free.push(slot as u32);
            }
        }
        self.idle = 0;
        gone
    }

    /// Numbers of fired events, known names and waiting threads.
    pub fn counts(&self) -> (u64, usize, usize) {
        (self.fires, self.by_key.len(), self.events.iter().map(|event| event.waiting.len()).sum())
    }

    /// Threads that the next pass would resume.
    pub fn deliverable_threads(&self) -> usize {
        self.fired.iter().map(|slot| self.events[*slot as usize].waiting.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::super::threads::Threads;
    use super::*;

    #[test]
    fn idle_names_are_swept_and_slots_reused() {
        let mut events = Events::default();
        let mut threads: Threads<(), (), ()> = Threads::default();
        let thread = threads.add(());
        let (kept, _) = events.slot(EventKey(1, u64::MAX));
        events.add_waiter(kept, thread);
        for n in 0..1000 {
            let (slot, new) = events.slot(EventKey(0, n));
            assert!(new);
            events.fire(slot, Arguments::default());
        }
        for slot in events.take_fired() {
            assert_eq!(events.deliver(slot).1, 0);
            events.mark_idle(slot);
        }
        assert_eq!(events.sweep().len(), 1000);
        assert_eq!(events.slot(EventKey(1, u64::MAX)), (kept, false));
        assert_eq!(events.next_waiter(kept), Some(thread));
        let (slot, new) = events.slot(EventKey(0, 5));
        assert!(new && slot != kept);
    }
}
