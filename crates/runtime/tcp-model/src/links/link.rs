//! One direction of a limited link: its rate, and the fragment that it's sending.
//!
//! *Work* is measured in bits times nanoseconds per second, so that a rate times a duration is an exact amount of it. Times are
//! rounded down to whole nanoseconds, and the work that this leaves over is added to the next fragment. So a fast link never
//! gains on its rate, and it makes no difference how often the rate is set.

use std::sync::Arc;

use splay_model::access::Access;
use splay_model::faults::RateSchedule;

use super::Fragment;
use super::queue::Queue;
use crate::Nanos;

const WORK_PER_BYTE: u64 = 8_000_000_000;

#[derive(Debug)]
#[repr(C, align(128))]
pub(super) struct Link {
    /// Its rate whenever its schedule gives none.
    pub(super) bits_per_second: u64,
    /// When it has sent, or will have sent, its latest fragment.
    pub(super) busy_until: Nanos,
    /// The work that is left at that time.
    carry: u64,
    pub(super) sending: Option<Fragment>,
    pub(super) queue_packets: Option<u32>,
    /// The bytes in the queue, and those of the fragment that it's sending.
    pub(super) backlog: u64,
    pub(super) sent_bytes: u64,
    pub(super) schedule: Option<Arc<RateSchedule>>,
    pub(super) queue: Queue,
}

impl Link {
    pub(super) fn new(
        bits_per_second: u64,
        queue_packets: Option<u32>,
        schedule: Option<Arc<RateSchedule>>,
    ) -> Link {
        Link {
            bits_per_second: bits_per_second.max(1),
            busy_until: 0,
            carry: 0,
            sending: None,
            queue_packets,
            backlog: 0,
            sent_bytes: 0,
            schedule,
            queue: Queue::default(),
        }
    }

    /// Starts to send a fragment, and returns when it will be done. `script_lead` is how far the schedule's clock is ahead.
    #[inline]
    pub(super) fn start(&mut self, now: Nanos, fragment: Fragment, script_lead: i64) -> Nanos {
        let carry = if now == self.busy_until { self.carry } else { 0 };
        let work = u64::from(fragment.bytes()) * WORK_PER_BYTE + carry;
        self.sending = Some(fragment);
        (self.busy_until, self.carry) = match &self.schedule {
            None => finish(now, work, self.bits_per_second),
            Some(schedule) => {
                let begin = now.saturating_add_signed(script_lead);
                let (end, carry) = follow(schedule, begin, work, self.bits_per_second);
                (if end == Nanos::MAX { end } else { now.saturating_add(end - begin) }, carry)
            }
        };
        self.busy_until
    }

    /// Forgets the work that an unlimited link has left over, which is all of it.
    #[inline]
    pub(super) fn end_fragment(&mut self) {
        if self.bits_per_second == Access::UNLIMITED && self.schedule.is_none() {
            self.carry = 0;
        }
    }

    /// Changes the rate, even for the rest of the fragment that it's sending.
    pub(super) fn change_rate(&mut self, now: Nanos, bits_per_second: u64) {
        let earlier = std::mem::replace(&mut self.bits_per_second, bits_per_second);
        if self.sending.is_some() {
            let work = self.busy_until.saturating_sub(now).saturating_mul(earlier).saturating_add(self.carry);
            (self.busy_until, self.carry) = finish(now, work, bits_per_second);
        }
    }

    /// How long a full-size packet takes at the present rate. While that's 0, there is no such time.
    pub(super) fn packet_time(&self, now: Nanos, script_lead: i64) -> Option<Nanos> {
        let scheduled =
            self.schedule.as_ref().and_then(|schedule| schedule.at(now.saturating_add_signed(script_lead)).0);
        (crate::packet_size::MTU_BYTES as u64 * WORK_PER_BYTE)
            .checked_div(scheduled.unwrap_or(self.bits_per_second))
    }
}

/// Returns when some work is done at a constant rate, and what rounding leaves of it.
#[inline]
fn finish(begin: Nanos, work: u64, bits_per_second: u64) -> (Nanos, u64) {
    (begin.saturating_add(work / bits_per_second), work % bits_per_second)
}

/// The same at the rates of a schedule. If they stay at 0, the time is [`Nanos::MAX`].
fn follow(schedule: &RateSchedule, mut time: Nanos, mut work: u64, default_bps: u64) -> (Nanos, u64) {
    while time < Nanos::MAX {
        let (rate, until) = schedule.at(time);
        let rate = rate.unwrap_or(default_bps);
        let possible = rate.saturating_mul(until - time);
        if rate == Access::UNLIMITED {
            return (time, 0);
        } else if work <= possible {
            return finish(time, work, rate);
        }
        (time, work) = (until, work - possible);
    }
    (Nanos::MAX, 0)
}
