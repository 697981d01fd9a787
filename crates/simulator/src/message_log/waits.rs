//! Joins the remote calls that threads wait for with the packets of their requests.
//!
//! When a hop of a lookup times out, the lookup goes on from a timer, which no packet has caused. The caller's events say
//! which call that timer belongs to, so the path stays in one piece.
//!
//! Usually a wait begins with a packet of its own, which is all that the log needs. The other waits are kept as [`Period`]s: a call
//! may wait for its turn or for a connection, and `splay.rpcq` puts several calls into one packet.

use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use splay_drivers::driver::{CallEvent, Cause};

use super::{Link, MAX_ENTRIES};
use crate::addresses::position;
use crate::causes::PacketNumber;

/// A timer's packets leave soon after it, so only about this many timers are remembered.
const KNOWN_TIMERS: usize = 100_000;

/// A node, and the number of its thread.
type Caller = (u32, u64);

struct Wait {
    period: Period,
    /// It waits for its turn.
    is_queued: bool,
    /// Its request tells all about it.
    is_plain: bool,
    /// What the code that made the call follows from.
    before: Option<(PacketNumber, Link)>,
}

/// The time for which a node waits for a call, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Period {
    pub began: u64,
    pub caller: Caller,
    pub to: u32,
    /// `None`: it lasts to the end of the run, or of the node's life.
    pub ended: Option<u64>,
    /// The packet, and the place of this call in it. `None`: it hasn't left.
    pub request: Option<(PacketNumber, usize)>,
}

/// A caller has stopped waiting for the answer to this packet.
pub(super) struct End {
    pub packet: PacketNumber,
    pub has_timed_out: bool,
}

/// None of the maps is iterated in a way that shows its order.
#[derive(Default)]
pub(super) struct Waits {
    open: FxHashMap<Caller, Wait>,
    /// By caller and callee: the threads whose requests haven't left, the oldest first.
    unsent: FxHashMap<(u32, u32), SmallVec<u64, 2>>,
    /// The waits that have ended, except the plain ones.
    ended: Vec<Period>,
    /// From this time on, there was no room for some of them.
    pub lacks_from: Option<u64>,
    timers: FxHashMap<Cause, (PacketNumber, Link)>,
    older_timers: FxHashMap<Cause, (PacketNumber, Link)>,
}

impl Waits {
    /// `step` is running, and has `received` a packet.
    pub fn add_event(
        &mut self,
        (caller, now): (Caller, u64),
        event: CallEvent,
        step: Cause,
        received: Option<PacketNumber>,
    ) -> Option<End> {
        match event {
            CallEvent::Queues(address) | CallEvent::Begins(address) => {
                let to = position(address.to_canonical());
                let queued = self.open.get(&caller).filter(|wait| wait.is_queued && wait.period.to == to);
                let began = queued.map_or(now, |wait| wait.period.began);
                // After a crash, the node's new threads have the numbers of the old ones. A queued call goes on without an end.
                self.remove(caller, began);
                let before =
                    received.map(|packet| (packet, Link::Receipt)).or_else(|| self.continued_by(step));
                let period = Period { began, caller, to, ended: None, request: None };
                let is_queued = matches!(event, CallEvent::Queues(_));
                self.open.insert(caller, Wait { period, is_queued, is_plain: false, before });
                if !is_queued {
                    self.unsent.entry((caller.0, to)).or_default().push(caller.1);
                }
                None
            }
            CallEvent::Repeats => {
                let (request, _) = self.open.get(&caller)?.period.request?;
                self.add_timer(step, (request, Link::Retry));
                None
            }
            CallEvent::TimesOut => {
                let Wait { period, before, .. } = self.remove(caller, now)?;
                self.add_timer(step, period.request.map(|(packet, _)| (packet, Link::Timeout)).or(before)?);
                Some(End { packet: period.request?.0, has_timed_out: true })
            }
            CallEvent::Ends => {
                Some(End { packet: self.remove(caller, now)?.period.request?.0, has_timed_out: false })
            }
        }
    }

    /// Adds a packet with this number of calls. Returns whether a thread waits for it; it doesn't if the packet is a retry.
    pub fn add_request(&mut self, ends: (u32, u32), packet: PacketNumber, sent: u64, calls: usize) -> bool {
        let Some(mut threads) = self.unsent.remove(&ends) else { return false };
        for (place, thread) in threads.drain(..calls.min(threads.len())).enumerate() {
            let wait = self.open.get_mut(&(ends.0, thread)).expect("an unsent call is open");
            wait.period.request = Some((packet, place));
            wait.is_plain = calls == 1 && wait.period.began == sent;
        }
        if !threads.is_empty() {
            self.unsent.insert(ends, threads);
        }
        true
    }

    /// The call whose timer this step is.
    pub fn continued_by(&self, step: Cause) -> Option<(PacketNumber, Link)> {
        self.timers.get(&step).or_else(|| self.older_timers.get(&step)).copied()
    }

    /// Forgets the waits that have ended before a time.
    pub fn drop_before(&mut self, time: u64) {
        self.ended.retain(|period| period.ended.is_none_or(|ended| ended >= time));
    }

    /// All waits except the plain ones, in the order in which they began.
    pub fn take_periods(&mut self) -> Vec<Period> {
        let mut periods = std::mem::take(&mut self.ended);
        periods.extend(self.open.values().filter(|wait| !wait.is_plain).map(|wait| wait.period));
        periods.sort_unstable();
        periods
    }

    fn add_timer(&mut self, step: Cause, call: (PacketNumber, Link)) {
        if self.timers.len() == KNOWN_TIMERS {
            self.older_timers = std::mem::take(&mut self.timers);
        }
        if step != 0 {
            self.timers.insert(step, call);
        }
    }

    fn remove(&mut self, caller: Caller, now: u64) -> Option<Wait> {
        let wait = self.open.remove(&caller)?;
        if !wait.is_plain && wait.period.began < now {
            if self.ended.len() < MAX_ENTRIES {
                self.ended.push(Period { ended: Some(now), ..wait.period });
            } else {
                self.lacks_from = Some(wait.period.began.min(self.lacks_from.unwrap_or(u64::MAX)));
            }
        }
        let ends = (caller.0, wait.period.to);
        if wait.period.request.is_none()
            && let Some(mut threads) = self.unsent.remove(&ends)
        {
            threads.retain(|thread| *thread != caller.1);
            if !threads.is_empty() {
                self.unsent.insert(ends, threads);
            }
        }
        Some(wait)
    }
}
