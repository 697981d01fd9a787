//! Remembers the small calls of urpc that nobody will acknowledge.
//!
//! An acknowledgement costs a third of a simple call, and only lets the server discard an answer. If the request states its
//! timeout, the server can do without: once that time has passed, nobody waits for the answer. The call's key stays for as long as
//! any unacknowledged call's would, so a late duplicate still doesn't run.
//!
//! Keys and answers leave in the order in which they came, so both are queues. Each is limited to what a quick search can cover.
//! A server that reaches a limit asks for acknowledgements, until there's room again.

use std::collections::VecDeque;
use std::time::Duration;

use crate::vm::raw::prefetch::{fetch, fetch_unaligned};

/// The hash of a call's key, by which the call is remembered.
pub(super) type Digest = u64;

const MAX_KEYS: usize = 2048;
const MAX_ANSWER_BYTES: usize = 32 << 10;

/// The queues start with this much room. Growing from nothing would leave small holes all over the heap, which slow down every
/// allocation of a large simulation.
const FIRST_KEYS: usize = 32;
const FIRST_ANSWER_BYTES: usize = 1024;

/// Keys are forgotten a generation at a time. All but the youngest one span the keys' lifetime together.
const GENERATIONS: usize = 5;

/// An answer follows its call's digest, the time of its expiry in nanoseconds, and its length.
const HEADER_BYTES: usize = 8 + 8 + 2;

#[derive(Default)]
pub(super) struct ExpiringCalls {
    /// Oldest first.
    digests: VecDeque<Digest>,
    /// The low bits of each digest. Every new call searches them, and they take a quarter of the cache lines.
    tags: VecDeque<u16>,
    /// The number of keys in each generation, oldest first.
    generations: [u16; GENERATIONS],
    next_generation_at: Duration,
    /// Oldest first, from the offset `first_answer` on.
    answers: Vec<u8>,
    first_answer: usize,
}

struct Answer<'a> {
    call: Digest,
    until: Duration,
    outcome: &'a [u8],
}

impl ExpiringCalls {
    /// Discards the expired answers, and the keys that are older than `lifetime`. Returns whether another call fits.
    pub fn make_room(&mut self, now: Duration, lifetime: Duration, outcome_bytes: usize) -> bool {
        // After a pause, only one generation goes, because the duplicates may still wait in the socket.
        if now >= self.next_generation_at {
            self.next_generation_at = now + lifetime / (GENERATIONS as u32 - 1);
            let oldest = usize::from(std::mem::take(&mut self.generations[0]));
            self.generations.rotate_left(1);
            self.digests.drain(..oldest);
            self.tags.drain(..oldest);
            let room = FIRST_KEYS.max(4 * self.digests.len());
            self.digests.shrink_to(room);
            self.tags.shrink_to(room);
        }
        self.discard_answers(now);
        let answer_bytes = self.answers.len() - self.first_answer + HEADER_BYTES + outcome_bytes;
        self.digests.len() < MAX_KEYS && answer_bytes <= MAX_ANSWER_BYTES
    }

    fn discard_answers(&mut self, now: Duration) {
        while let Some(answer) = self.answer_at(self.first_answer)
            && answer.until <= now
        {
            self.first_answer += HEADER_BYTES + answer.outcome.len();
        }
        if 2 * self.first_answer > self.answers.len() {
            self.answers.drain(..std::mem::take(&mut self.first_answer));
            self.answers.shrink_to(FIRST_ANSWER_BYTES.max(4 * self.answers.len()));
        }
    }

    /// Adds a call for which [`ExpiringCalls::make_room`] has found room.
    pub fn add(&mut self, call: Digest, outcome: &[u8], until: Duration) {
        if self.digests.capacity() == 0 {
            self.digests.reserve(FIRST_KEYS);
            self.tags.reserve(FIRST_KEYS);
            self.answers.reserve(FIRST_ANSWER_BYTES);
        }
        self.digests.push_back(call);
        self.tags.push_back(call as u16);
        self.generations[GENERATIONS - 1] += 1;
        self.answers.reserve(HEADER_BYTES + outcome.len());
        self.answers.extend_from_slice(&call.to_ne_bytes());
        self.answers.extend_from_slice(&(until.as_nanos() as u64).to_ne_bytes());
        self.answers.extend_from_slice(&(outcome.len() as u16).to_ne_bytes());
        self.answers.extend_from_slice(outcome);
    }

    pub fn contains(&self, call: Digest) -> bool {
        self.tags.contains(&(call as u16)) && self.digests.contains(&call)
    }

    /// The outcome of a call whose caller may still be waiting.
    pub fn outcome(&self, call: Digest, now: Duration) -> Option<&[u8]> {
        let mut offset = self.first_answer;
        loop {
            let answer = self.answer_at(offset)?;
            if answer.call == call && now < answer.until {
                return Some(answer.outcome);
            }
            offset += HEADER_BYTES + answer.outcome.len();
        }
    }

    fn answer_at(&self, offset: usize) -> Option<Answer<'_>> {
        let (call, rest) = self.answers[offset..].split_first_chunk()?;
        let (until, rest) = rest.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        Some(Answer {
            call: Digest::from_ne_bytes(*call),
            until: Duration::from_nanos(u64::from_ne_bytes(*until)),
            outcome: &rest[..usize::from(u16::from_ne_bytes(*length))],
        })
    }

    /// Fetches what a new call reads and writes.
    pub fn prefetch(&self) {
        let (older, newer) = self.tags.as_slices();
        fetch(older);
        fetch(newer);
        if let Some(last) = self.digests.back() {
            fetch_unaligned((&raw const *last).addr(), 2 * size_of::<Digest>());
            let answers = self.answers[self.first_answer..].as_ptr_range();
            fetch_unaligned(answers.start.addr(), HEADER_BYTES);
            fetch_unaligned(answers.end.addr(), 2 * HEADER_BYTES);
        }
    }
}

#[cfg(test)]
mod tests {
    use splay_model::seed::SplitMix64;

    use super::*;

    const LIFETIME: Duration = Duration::from_secs(120);

    #[test]
    fn answers_last_for_their_timeouts_and_keys_for_their_lifetime() {
        // Slow and fast callers, and the limit that the fast ones reach.
        for (pause_ms, most_bytes, gets_full) in [(2000, 40, false), (40, 2, true), (400, 1400, true)] {
            let (mut calls, mut random) = (ExpiringCalls::default(), SplitMix64::new(u64::from(pause_ms)));
            let (mut all, mut now, mut refused) = (Vec::new(), Duration::ZERO, 0);
            for _ in 0..20_000 {
                now += Duration::from_millis(random.below(pause_ms).into());
                let call = random.next_u64();
                let outcome = vec![call as u8; random.below(most_bytes) as usize];
                assert!(!calls.contains(call));
                if !calls.make_room(now, LIFETIME, outcome.len()) {
                    refused += 1;
                    continue;
                }
                let until = now + Duration::from_millis(1 + u64::from(random.below(20_000)));
                calls.add(call, &outcome, until);
                all.push((call, outcome, now, until));

                let back = random.below((all.len() as u32).min(800_000 / pause_ms)) as usize;
                let (call, outcome, answered, until) = &all[all.len() - 1 - back];
                assert_eq!(calls.outcome(*call, now), (now < *until).then_some(&outcome[..]));
                let age = now - *answered;
                assert!(age > LIFETIME || calls.contains(*call), "{age:?}");
                assert!(age < LIFETIME * 3 / 2 || !calls.contains(*call), "{age:?}");
                assert!(calls.answers.len() <= 2 * MAX_ANSWER_BYTES && calls.digests.len() <= MAX_KEYS);
            }
            assert_eq!(refused > 0, gets_full, "{pause_ms}");
        }
    }
}
