//! Injection points: the points between two steps of a node. Points are of one kind if their steps are, whatever their nodes
//! and data.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splay_drivers::driver::{FileChange, Step};
use splay_runtime::codec::benc::{Items, Reader};

use crate::dissect::calls::{Call, Calls, Meaning, first_word};
use crate::entry::hash;
use crate::observer::ConnectionId;
use crate::steps::NodeStep;

/// Further kinds of a run are ignored: messages of binary protocols can look all different.
const MAX_KINDS: usize = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PointKind {
    /// Hash of the steps before and after it.
    hash: u64,
    /// The step after it.
    pub next: StepKind,
    /// The node has written data that a power failure can lose.
    pub unsynced: bool,
    /// It has just received an answer that grants something, such as a lock or a lease.
    pub granted: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StepKind {
    /// A timer or a message makes the node run.
    Wake,
    Send,
    File,
    Wait,
}

/// A step in words.
#[derive(Default)]
pub struct StepName {
    pub text: String,
    /// The other node of a message, behind `to` or `from`.
    peer: Option<(&'static str, u32)>,
    /// Hash of the text without digits, and of the truth of an answer.
    hash: u64,
    is_grant: bool,
    /// The other node whose message this node handles, as long as it has sent to no third one.
    asker: Option<u32>,
}

impl std::fmt::Display for StepName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)?;
        self.peer.filter(|(_, node)| *node != 0).map_or(Ok(()), |(way, node)| write!(f, " {way} {node}"))
    }
}

pub struct Point {
    pub kind: PointKind,
    /// Its number among those of its kind, from 1; `None`: the run has too many kinds.
    pub number: Option<u32>,
    pub previous: StepName,
    pub next: StepName,
}

impl Point {
    /// Whether its node has just answered another one.
    pub fn follows_answer(&self) -> bool {
        self.previous.asker.is_some_and(|asker| self.previous.peer == Some(("to", asker)))
    }
}

/// The injection points of one run.
#[derive(Default)]
pub struct Points {
    calls: Calls,
    /// By node: its last step, unless it has waited since.
    previous: BTreeMap<u32, StepName>,
    /// Number of injection points of each kind.
    pub counts: BTreeMap<PointKind, u32>,
    /// The run has more kinds than those.
    pub has_ignored: bool,
}

impl Points {
    /// Counts the point before a step of the protocol. The caller gives it back to [`Points::pass`].
    pub fn before(&mut self, step: &NodeStep<'_>) -> Option<Point> {
        let (next_kind, mut next) = self.name(step)?;
        let previous = self.previous.remove(&step.node).unwrap_or_default();
        next.asker = match step.step {
            Step::Receive(from, _) => Some(from).filter(|from| *from != step.node),
            Step::Send(to, _) => previous.asker.filter(|asker| *asker == to),
            Step::File(..) => previous.asker,
            Step::Timer | Step::Wait => None,
        };
        let kind = PointKind {
            hash: previous.hash.rotate_left(1) ^ next.hash,
            next: next_kind,
            unsynced: step.has_unsynced_data,
            granted: previous.is_grant,
        };
        let number = self.count(kind);
        self.has_ignored |= number.is_none();
        Some(Point { kind, number, previous, next })
    }

    /// Notes that a node takes the step after a point.
    pub fn pass(&mut self, node: u32, point: Point) {
        if point.kind.next != StepKind::Wait {
            self.previous.insert(node, point.next);
        }
    }

    /// Counts an injection point. Returns its number among those of its kind, from 1.
    fn count(&mut self, kind: PointKind) -> Option<u32> {
        let has_room = self.counts.len() < MAX_KINDS;
        let count =
            if has_room { self.counts.entry(kind).or_default() } else { self.counts.get_mut(&kind)? };
        *count += 1;
        Some(*count)
    }

    /// Names a step; `None`: it is no part of the protocol.
    fn name(&mut self, step: &NodeStep<'_>) -> Option<(StepKind, StepName)> {
        let (kind, (text, truth), peer) = match step.step {
            Step::Timer => (StepKind::Wake, ("a timer".to_owned(), None), None),
            Step::Wait => (StepKind::Wait, (String::new(), None), None),
            Step::Receive(from, bytes) => {
                (StepKind::Wake, self.message(from, step.node, step.connection, bytes)?, Some(("from", from)))
            }
            Step::Send(to, bytes) => {
                (StepKind::Send, self.message(step.node, to, step.connection, bytes)?, Some(("to", to)))
            }
            Step::File(change, name) => {
                let verb = match change {
                    FileChange::Create => "emptying",
                    FileChange::Write => "writing",
                    FileChange::Sync => "syncing",
                    FileChange::Rename => "renaming",
                    FileChange::Remove => "removing",
                };
                (StepKind::File, (format!("{verb} `{}`", name.display()), None), None)
            }
        };
        let marks = [kind as u8, truth.map_or(2, u8::from)];
        let essence: Vec<u8> = text.bytes().filter(|byte| !byte.is_ascii_digit()).chain(marks).collect();
        Some((
            kind,
            StepName {
                text,
                peer,
                hash: hash(&essence) as u64,
                is_grant: kind == StepKind::Wake && truth == Some(true),
                asker: None,
            },
        ))
    }

    /// Names a message. For an answer, also returns whether it grants something, such as a vote, a lock or a lease.
    fn message(
        &mut self,
        from: u32,
        to: u32,
        connection: Option<ConnectionId>,
        bytes: &[u8],
    ) -> Option<(String, Option<bool>)> {
        let answer = |call: Option<Call>| {
            call.map_or("an answer".to_owned(), |call| format!("the answer of `{}`", call.function))
        };
        Some(match self.calls.read(from, to, connection, bytes) {
            Some(Meaning::Free | Meaning::LinkEnd(_) | Meaning::Transfer(_)) => return None,
            Some(Meaning::Parts(..)) => ("a part of a large message".to_owned(), None),
            Some(Meaning::Message(message)) => (format!("`{}`", message.kind), None),
            Some(Meaning::Ping) => ("a ping".to_owned(), None),
            Some(Meaning::Call(call, _)) => (format!("`{}`", call.function), None),
            Some(Meaning::Answer(call, results)) => (answer(call), Some(grants(results))),
            Some(Meaning::Error(call, _)) => (answer(call), Some(false)),
            None => (format!("`{}`", first_word(bytes)), None),
        })
    }
}

/// Whether there are results, and none is false. Of a dictionary, which has a nil among them, the first one counts.
fn grants(results: &[u8]) -> bool {
    let Ok(mut items) = Items::new(results) else {
        let first = Reader::new(results).ok().and_then(|mut entries| entries.next_at(1));
        return first.is_some_and(|first| !first.is_nil() && first.as_bool() != Some(false));
    };
    let mut values = std::iter::from_fn(|| items.next_item().ok().flatten()).peekable();
    values.peek().is_some() && values.all(|value| value.as_bool() != Some(false))
}
