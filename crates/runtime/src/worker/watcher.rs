//! Watches the states of simulated instances. Reading a state runs the user's Lua code, which could change variables, draw
//! random numbers or never return. So each look happens in a copy of the process. One look reads all instances that have run,
//! when the first of them is about to run again.
//!
//! A look costs a millisecond or two. The copy first detaches itself from the run's open files
//! (`fork/isolation.rs`).

use std::io;
use std::time::Duration;

use super::Worker;
use crate::codec::benc;
use crate::fork::compute_in_copy;
use crate::host::{ETCD_INSTANCE, InstanceNumber};
use crate::vm::Instance;

/// After some looks without any state, the program is taken to show none, and looks are rare.
const EMPTY_EXACT: u32 = 20;
const EMPTY_DIVISOR: u32 = 4;

/// Large states widen the intervals between looks, but only up to the time so far divided by this number.
const MIN_DIVISOR: u32 = 20;

/// A change of one instance in this number shows in a chart. Up to `MAX_JUMPS` such changes get looks of their own.
const JUMP_ONE_IN: usize = 50;
const MAX_JUMPS: u32 = 20;

/// Reads the states of instances, and receives them.
pub trait StateWatcher {
    /// Reads the state of an instance. Called in a copy of the process, so it changes nothing.
    fn read(&mut self, number: InstanceNumber, instance: &Instance) -> Reading;

    /// Receives the state that an instance has had since a time.
    fn receive(&mut self, at: Duration, number: InstanceNumber, state: &[u8]);

    /// Learns that the states so far are those of all instances until just before `at`. `is_complete`: none was missed since
    /// the look before. Otherwise they are known only for this instant.
    fn end_look(&mut self, _at: Duration, _is_complete: bool) {}

    /// Receives the reason why no more states follow.
    fn fail(&mut self, error: io::Error);
}

/// The state of one instance.
#[derive(Debug, Default)]
pub struct Reading {
    /// Empty: it has none, or nothing new.
    pub state: Vec<u8>,
    /// The amount of the program's data that had to be read for it.
    pub source_bytes: usize,
}

/// Limits the number of looks. All limits count work instead of measuring it, so the same run always has the same looks.
#[derive(Debug, Clone, Copy)]
pub struct LookPlan {
    /// The first looks miss no state, up to this number.
    pub exact: u32,
    /// Later ones are apart by the time so far, divided by this number. They miss shorter states.
    pub divisor: u32,
    /// A look counts as one more for each time it reads this much.
    pub bytes_per_look: usize,
    /// After the exact looks, the next one also waits until instances have run half as often again as so far, or this often.
    pub runs_apart: u64,
    /// A look that takes longer ends the watch.
    pub seconds: u32,
}

pub(super) struct Watch {
    watcher: Box<dyn StateWatcher>,
    /// The only instance to watch; `None`: all.
    only: Option<InstanceNumber>,
    /// Slots that have run since the last look.
    unread: Vec<u32>,
    /// By slot: the time of its last run, if it is unread.
    ran_at: Vec<Option<Duration>>,
    runs: u64,
    /// The next look waits for this number of runs.
    next_runs: u64,
    plan: LookPlan,
    looks: u32,
    jumps: u32,
    /// An instance has run or ended before its state was read.
    has_missed: bool,
    has_states: bool,
    next_look: Duration,
}

impl Worker {
    /// Passes `watcher` the states of all instances, or of `only` one. The driver's time must be virtual.
    pub fn watch_states(
        &mut self,
        watcher: Box<dyn StateWatcher>,
        only: Option<InstanceNumber>,
        plan: LookPlan,
    ) {
        self.watch = Some(Box::new(Watch {
            watcher,
            only,
            unread: Vec::new(),
            ran_at: Vec::new(),
            runs: 0,
            next_runs: 0,
            plan,
            looks: 0,
            jumps: 0,
            has_missed: false,
            has_states: false,
            next_look: Duration::ZERO,
        }));
    }

    /// Notes that an instance is about to run or to end.
    #[cold]
    pub(super) fn watch_slot(&mut self, slot: u32, ends: bool) {
        let number = self.slots[slot as usize].number;
        let Some(watch) = &self.watch else { return };
        if number == ETCD_INSTANCE || watch.only.is_some_and(|only| only != number) {
            return;
        }
        let index = slot as usize;
        let is_due = self.since >= watch.next_look && watch.runs >= watch.next_runs;
        if is_due && watch.ran_at.get(index).copied().flatten().is_some_and(|ran| ends || ran < self.since) {
            self.read_states();
        }
        let Some(watch) = &mut self.watch else { return };
        if watch.ran_at.len() <= index {
            watch.ran_at.resize(index + 1, None);
        }
        let before = watch.ran_at[index].replace(self.since);
        if before.is_none() {
            watch.unread.push(slot);
        }
        watch.runs += u64::from(before != Some(self.since));
        watch.has_missed |= before.is_some_and(|ran| ran < self.since);
    }

    /// Notes that this number of instances is about to start or to stop. If they are many, the watcher gets the states just before
    /// and after.
    pub fn watch_jump(&mut self, instances: usize) {
        let is_jump = instances > 0 && instances * JUMP_ONE_IN >= self.live;
        let now = self.now();
        // An instance that has run at this instant has lost its state of just before.
        let can_look =
            |watch: &Watch| watch.jumps < MAX_JUMPS && watch.ran_at.iter().flatten().all(|&ran| ran < now);
        if !is_jump
            || !self.watch.as_deref().is_some_and(|watch| !watch.next_look.is_zero() && can_look(watch))
        {
            return;
        }
        self.look_at(now);
        if let Some(watch) = &mut self.watch {
            watch.jumps += 1;
            watch.next_look = now;
            watch.next_runs = 0;
        }
    }

    /// Passes the watcher the states that it lacks.
    pub fn read_states(&mut self) {
        self.look_at(self.since);
    }

    fn look_at(&mut self, now: Duration) {
        let Some(mut watch) = self.watch.take() else { return };
        let mut slots = std::mem::take(&mut watch.unread);
        slots.sort_unstable();
        let live = |slot: u32| {
            let at = watch.ran_at[slot as usize].take()?;
            let slot = &self.slots[slot as usize];
            Some((at, slot.number, slot.instance.as_ref().filter(|instance| !instance.is_killed())?))
        };
        let unread: Vec<_> = slots.into_iter().filter_map(live).collect();
        let seconds = watch.plan.seconds;
        let read_all = || {
            let mut all = Vec::new();
            for &(at, number, instance) in &unread {
                self.set_clock_offset(-((now - at).as_micros() as i64));
                instance.prepare_look();
                let Reading { state, source_bytes } = watch.watcher.read(number, instance);
                all.extend(source_bytes.to_ne_bytes());
                all.extend(state.len().to_ne_bytes());
                all.extend(state);
            }
            all
        };
        // SAFETY: an instance and its simulated world belong to this thread. Other threads reach them only under a lock.
        let read = unsafe { compute_in_copy(seconds, read_all) };
        let mut rest = match read {
            Ok(ref all) => &all[..],
            Err(error) => return watch.watcher.fail(error),
        };
        let mut source_bytes = 0;
        for (at, number, _) in unread {
            let (size, behind) = rest.split_first_chunk().expect("each instance has a size");
            source_bytes += usize::from_ne_bytes(*size);
            let (length, behind) = behind.split_first_chunk().expect("each instance has a length");
            let state;
            (state, rest) = behind.split_at(usize::from_ne_bytes(*length));
            watch.has_states |= !state.is_empty();
            watch.watcher.receive(at, number, state);
        }
        let weight = u32::try_from(1 + source_bytes / watch.plan.bytes_per_look).unwrap_or(u32::MAX);
        watch.looks = watch.looks.saturating_add(weight);
        watch.watcher.end_look(now, !std::mem::take(&mut watch.has_missed));
        let LookPlan { mut exact, mut divisor, runs_apart, .. } = watch.plan;
        divisor = (divisor / weight).max(divisor.min(MIN_DIVISOR));
        if !watch.has_states {
            exact = exact.min(EMPTY_EXACT);
            divisor = divisor.min(EMPTY_DIVISOR);
        }
        if watch.looks >= exact {
            watch.next_look = now + Duration::from_micros(1) + now / divisor.max(1);
            watch.next_runs = watch.runs + runs_apart.min(watch.runs / 2);
        }
        self.watch = Some(watch);
    }
}

impl Instance {
    /// Reads the table `view.words`, in bencode.
    pub fn view_words(&self) -> Option<Vec<u8>> {
        self.encoded_view_words(|stack| {
            let mut out = Vec::new();
            benc::encode(stack, stack.top(), &mut out).ok().map(|()| out)
        })
    }
}
