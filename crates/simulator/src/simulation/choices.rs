//! Runs in which somebody chooses what happens next: which message arrives, or that time passes before any does.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::str::FromStr;
use std::time::Duration;

use splay_runtime::worker::StepResult;

use super::Simulation;
use crate::network::{MessageId, Network};
use crate::recording::hash;
use crate::time::nanoseconds;

/// Steps at one instant. A program that never reads what has arrived must not stop the clock forever.
const MAX_STEPS_AT_ONCE: u32 = 10_000;

/// Something that can happen next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Move {
    /// A message arrives.
    Deliver(MessageId),
    /// Time passes until the next timer of a program, while the messages wait.
    Wait,
}

impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Move::Deliver(id) => write!(f, "deliver {id}"),
            Move::Wait => f.write_str("wait"),
        }
    }
}

impl FromStr for Move {
    type Err = String;

    fn from_str(text: &str) -> Result<Move, String> {
        let wrong = || format!("`{text}` is neither `wait` nor like `deliver 2 > 1 #3`");
        if text.trim() == "wait" {
            return Ok(Move::Wait);
        }
        let rest = text.trim().strip_prefix("deliver ").ok_or_else(wrong)?;
        let (nodes, number) = rest.split_once('#').ok_or_else(wrong)?;
        let (from, to) = nodes.split_once('>').ok_or_else(wrong)?;
        let read = |word: &str| word.trim().parse::<u32>().map_err(|_| wrong());
        Ok(Move::Deliver(MessageId { from: read(from)?, to: read(to)?, number: read(number)? }))
    }
}

/// A point at which more than one thing can happen.
#[derive(Debug)]
pub struct Moment<'a> {
    /// The messages in the order in which they were sent, then [`Move::Wait`] if a program has a timer.
    pub moves: &'a [Move],
    /// Hash of what the instances expose, the messages in flight and the time to the next timer of each instance;
    /// `None`: no instance exposes anything.
    pub state: Option<u64>,
}

/// Returns the index of the chosen move; `None` ends the run.
pub type Chooser = Box<dyn FnMut(&Moment<'_>) -> Option<usize>>;

pub(super) struct Choices {
    chooser: Chooser,
    /// End of the time that was chosen to pass.
    waits_until: Duration,
    steps_at_once: u32,
}

/// Follows a schedule. From its end on, or from a move that is impossible, messages arrive as they were sent.
fn follow(moves: Vec<Move>) -> Chooser {
    let mut left = VecDeque::from(moves);
    Box::new(move |moment| {
        let chosen = left.pop_front().and_then(|next| moment.moves.iter().position(|one| *one == next));
        if chosen.is_none() {
            left.clear();
        }
        Some(chosen.unwrap_or_default())
    })
}

impl Simulation {
    /// Lets `chooser` decide about the order of messages and timers from now on. The network must have no model.
    pub fn choose(&mut self, chooser: Chooser) {
        self.driver(|driver| driver.network_mut().hold_messages());
        self.worker.collect_exposed_states();
        // A deadline means nothing if messages take as long as they like.
        self.excuses.begin();
        self.choices = Some(Choices { chooser, waits_until: Duration::ZERO, steps_at_once: 0 });
    }

    pub(super) fn follow(&mut self, moves: Vec<Move>) {
        self.choose(follow(moves));
    }

    /// Lets one thing happen. `None`: nobody chooses in this run, or time has to pass as usual.
    pub(super) fn advance_by_choice(&mut self) -> io::Result<Option<StepResult>> {
        let Some(mut choices) = self.choices.take() else { return Ok(None) };
        let result = self.advance_with(&mut choices);
        self.choices = Some(choices);
        result
    }

    fn advance_with(&mut self, choices: &mut Choices) -> io::Result<Option<StepResult>> {
        let now = self.now();
        let timer = self.worker.next_run();
        let event = self.network(Network::next_event).map(Duration::from_nanos);
        let is_due = |at: Option<Duration>| at.is_some_and(|at| at <= now);
        let is_quiet = self.network(|network| network.is_quiet(nanoseconds(now)));
        if (is_due(timer) || !is_quiet) && choices.steps_at_once < MAX_STEPS_AT_ONCE {
            choices.steps_at_once += 1;
            return self.worker.step(Some(now)).map(Some);
        }
        choices.steps_at_once = 0;
        // Connection requests and answers of the name service take their usual time.
        let event_first = event.is_some_and(|event| timer.is_none_or(|timer| event <= timer));
        if event_first || now < choices.waits_until {
            return Ok(None);
        }
        let mut moves: Vec<Move> =
            self.network(Network::deliverable).into_iter().map(Move::Deliver).collect();
        if moves.is_empty() {
            return Ok(None);
        }
        moves.extend(timer.map(|_| Move::Wait));
        let chosen = match moves.len() {
            1 => 0,
            _ => {
                let state = self.state_hash(now);
                if self.violated.get() {
                    // A global check has just failed.
                    return Ok(Some(StepResult::Progress));
                }
                match (choices.chooser)(&Moment { moves: &moves, state }) {
                    Some(chosen) => chosen,
                    None => return Ok(Some(StepResult::Empty)),
                }
            }
        };
        match moves[chosen] {
            Move::Deliver(id) => self.driver(|driver| driver.network_mut().release(id)),
            Move::Wait => choices.waits_until = timer.unwrap_or_default(),
        }
        Ok(Some(StepResult::Progress))
    }

    fn state_hash(&mut self, now: Duration) -> Option<u64> {
        self.worker.run_global_checks();
        let exposed = self.worker.exposed_states();
        // Two histories of operations can lead to the same state, and only one of them be right.
        if self.has_history.get() || exposed.iter().all(|(_, state)| state.is_none()) {
            return None;
        }
        let mut bytes = self.worker.memory_of_checks();
        for (instance, state) in exposed {
            bytes.extend(instance.to_le_bytes());
            bytes.extend(state.unwrap_or_default());
        }
        let mut messages: Vec<(u32, u32, Vec<u8>)> = self.network(|network| {
            network.held_messages().map(|(id, bytes)| (id.from, id.to, without_key(bytes))).collect()
        });
        messages.sort();
        for (from, to, message) in messages {
            bytes.extend([from.to_le_bytes(), to.to_le_bytes()].concat());
            bytes.extend(message);
        }
        for (instance, next) in self.worker.next_runs() {
            // Handling an event takes some microseconds of virtual time.
            let milliseconds =
                next.map_or(u64::MAX, |at| (at.saturating_sub(now).as_micros() as u64 + 500) / 1000);
            bytes.extend(instance.to_le_bytes());
            bytes.extend(milliseconds.to_le_bytes());
        }
        Some(hash(&bytes) as u64)
    }
}

/// A message without the random key of a remote call.
fn without_key(bytes: &[u8]) -> Vec<u8> {
    const KEY: &[u8] = b"3:key";
    let cut = || {
        let start = bytes.windows(KEY.len()).position(|window| window == KEY)? + KEY.len();
        let colon = start + bytes[start..].iter().position(|byte| *byte == b':')?;
        let length: usize = std::str::from_utf8(&bytes[start..colon]).ok()?.parse().ok()?;
        Some([&bytes[..start], bytes.get(colon + 1 + length..)?].concat())
    };
    cut().unwrap_or_else(|| bytes.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moves_read_what_they_write() {
        for one in [Move::Wait, Move::Deliver(MessageId { from: 2, to: 1, number: 30 })] {
            assert_eq!(one.to_string().parse(), Ok(one));
        }
        assert!("deliver 1 > 2".parse::<Move>().unwrap_err().contains("deliver 2 > 1 #3"));
    }

    #[test]
    fn the_key_of_a_call_is_no_part_of_the_state() {
        let call = |key: &str| format!("d4:calll4:votee3:key{}:{key}4:type4:calle", key.len()).into_bytes();
        assert_eq!(without_key(&call("ab12")), without_key(&call("cd345")));
        assert_eq!(without_key(b"l3:keye"), b"l3:keye");
    }
}
