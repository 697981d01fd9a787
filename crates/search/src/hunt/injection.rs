//! Injection points: the points between two steps of a node. Points are of one kind if their steps are, whatever their nodes
//! and data. This file counts the kinds that a run shows, injects the run's targeted faults, and describes points in words.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splay_engines::report::calls::{Call, Calls, Meaning, first_word};
use splay_model::faults::{CrashMode, Fault};
use splay_model::script::{FaultRule, RuleTime};
use splay_runtime::codec::benc::{Items, Reader};
use splay_runtime::driver::{FileChange, Step};
use splay_simulator::observer::ConnectionId;
use splay_simulator::recording::hash;
use splay_simulator::steps::NodeStep;

use super::generate::FaultGenerator;
use super::targets::TargetedFault;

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
struct StepName {
    text: String,
    /// The other node of a message, behind `to` or `from`.
    peer: Option<(&'static str, u32)>,
    /// Hash of the text without digits, and of the truth of an answer.
    hash: u64,
    is_grant: bool,
}

impl std::fmt::Display for StepName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)?;
        self.peer.filter(|(_, node)| *node != 0).map_or(Ok(()), |(way, node)| write!(f, " {way} {node}"))
    }
}

/// The injection points of one run.
pub struct Injector {
    generator: FaultGenerator,
    calls: Calls,
    /// By node: its last step, unless it has waited since.
    previous: BTreeMap<u32, StepName>,
    /// Number of injection points of each kind, in the time of faults.
    pub counts: BTreeMap<PointKind, u32>,
    targeted: Vec<TargetedFault>,
    /// The rules of the script, and those that targeted faults have added.
    rules: Vec<FaultRule>,
    /// The targeted faults that were injected, and their rules.
    pub injected: Vec<(TargetedFault, String)>,
    /// A sentence for each fault that began at a step.
    pub sentences: Vec<String>,
}

impl Injector {
    pub fn new(generator: FaultGenerator, rules: Vec<FaultRule>, targeted: Vec<TargetedFault>) -> Injector {
        Injector {
            generator,
            calls: Calls::default(),
            previous: BTreeMap::new(),
            counts: BTreeMap::new(),
            targeted,
            rules,
            injected: Vec::new(),
            sentences: Vec::new(),
        }
    }

    /// Handles the injection point before a step. Returns the rule of a fault that begins at it.
    pub fn before(&mut self, step: &NodeStep<'_>) -> Option<FaultRule> {
        if step.at >= self.generator.until {
            return None;
        }
        let (next, name) = self.name(step)?;
        let previous = self.previous.remove(&step.node).unwrap_or_default();
        let kind = PointKind {
            hash: previous.hash.rotate_left(1) ^ name.hash,
            next,
            unsynced: step.has_unsynced_data,
            granted: previous.is_grant,
        };
        let rule = self.count(kind).and_then(|count| self.inject(kind, count, step));
        let begins_here = |rule: &&FaultRule| {
            (rule.when.start(), rule.before_step) == (step.at, Some(step.number))
                && rule.stepping_node() == Some(step.node)
        };
        self.sentences
            .extend(self.rules.iter().filter(begins_here).map(|rule| sentence(rule, step, &previous, &name)));
        if next != StepKind::Wait {
            self.previous.insert(step.node, name);
        }
        rule
    }

    /// Counts an injection point. Returns its number among those of its kind, from 1.
    fn count(&mut self, kind: PointKind) -> Option<u32> {
        let has_room = self.counts.len() < MAX_KINDS;
        let count =
            if has_room { self.counts.entry(kind).or_default() } else { self.counts.get_mut(&kind)? };
        *count += 1;
        Some(*count)
    }

    /// Uses up a targeted fault that is due. A fault that is not allowed at present waits for the next point of its kind.
    fn inject(&mut self, kind: PointKind, count: u32, step: &NodeStep<'_>) -> Option<FaultRule> {
        let index = self.targeted.iter().position(|fault| fault.point == kind && fault.skip < count)?;
        let rule = self.targeted[index].rule(step, self.generator.until)?;
        // Delays do not excuse a missed deadline, so they must not add up.
        let delays = |rule: &FaultRule| {
            matches!((&rule.fault, rule.when), (Fault::Delay(..), RuleTime::During(from, to)) if (from..to).contains(&step.at))
                && rule.stepping_node() == Some(step.node)
        };
        if delays(&rule) && self.rules.iter().any(delays) {
            return None;
        }
        self.rules.push(rule.clone());
        if !self.generator.allows(&self.rules) {
            self.rules.pop();
            return None;
        }
        self.injected.push((self.targeted.remove(index), rule.to_string()));
        Some(rule)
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
            Some(Meaning::Free) => return None,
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

/// Says at which injection point a fault began: "instance 1 crashed between `decide` to 2 and writing `decisions`".
fn sentence(rule: &FaultRule, step: &NodeStep<'_>, previous: &StepName, next: &StepName) -> String {
    let loses_power = matches!(
        rule.fault,
        Fault::Crash { mode: CrashMode::Silently, .. } | Fault::Restart { mode: CrashMode::Silently, .. }
    );
    let happened = match rule.fault {
        _ if loses_power => "lost power",
        Fault::Pause(_) => "was paused",
        Fault::Partition(_) => "was cut off",
        Fault::Drop(_) => "began to lose messages",
        Fault::Delay(..) => "began to send late",
        _ => "crashed",
    };
    let moment = match (previous.text.is_empty(), next.text.is_empty()) {
        (false, false) => format!("between {previous} and {next}"),
        (false, true) => format!("right after {previous}"),
        (true, false) => format!("at {next}"),
        (true, true) => "while it waited".to_owned(),
    };
    let data = if loses_power && step.has_unsynced_data { ", with data that were not synced" } else { "" };
    format!("at {:.3} s, instance {} {happened} {moment}{data}", step.at.as_secs_f64(), step.node)
}
