//! Parses the faults of a script.

use std::collections::BTreeSet;
use std::time::Duration;

use super::cursor::{Cursor, Parsed};
use super::names::is_reserved;
use super::{FaultRule, NodeAmount, NodeGroup, NodeSelector, Repeat, RuleTime, SourceError, SourceSpan};
use crate::faults::{BurstyLoss, CrashMode, Direction, Effect, Fault, LinkRate, LinkSet};
use crate::message_kind;
use crate::quantity::rate;

/// First words of faults, for messages.
const FAULTS: &str = "partition, drop, loss, delay, jitter, duplicate, reorder, corrupt, bandwidth, uplink, \
                      downlink, refuse, reset, full, no, slow, pause, crash, restart, clock, read, write, call, twin";

/// Bound of the repetitions in one period. A rule beyond it has a mistake.
const MAX_REPEATS: u128 = 100_000;

impl Cursor<'_> {
    /// Parses `left = {1..5}`, the part after `group`.
    pub fn group(&mut self) -> Parsed<NodeGroup> {
        self.blanks();
        let from = self.at;
        let name = self.name_of_nodes("the name of the group")?;
        if is_reserved(&self.text[from..self.at]) {
            return Err(self.error(from, format!("`{name}` is a reserved word")));
        }
        self.blanks();
        if !self.take('=') {
            return Err(self.unexpected("`=` and the nodes of the group"));
        }
        let nodes = self.set()?;
        if matches!(nodes, NodeSelector::Rest) {
            return Err(self.error(from, "a group can't be defined as `rest`"));
        }
        Ok(NodeGroup { name, nodes, span: self.span(from) })
    }

    fn span(&self, from: usize) -> SourceSpan {
        SourceSpan { line: self.number, text: self.original.to_owned(), from, to: self.at }
    }

    /// Parses a fault rule after its time; `None`: the rule is about churn.
    pub fn fault_rule(&mut self, when: RuleTime) -> Parsed<Option<FaultRule>> {
        let begin = self.at;
        let repeat = if self.keyword(&["every"]) { Some(self.repeat(when, begin)?) } else { None };
        self.blanks();
        let from = self.at;
        let Some(fault) = self.fault()? else {
            return match repeat {
                Some(_) => Err(self.unexpected(&format!("a fault ({FAULTS})"))),
                None => Ok(None),
            };
        };
        let fault = self.of_kind(fault)?;
        let mut when = when;
        let to = self.at;
        let before_step = self.before_step()?;
        if self.keyword(&["for"]) {
            let length = self.length()?;
            when = match (when, repeat) {
                (RuleTime::At(at), None) => RuleTime::During(at, at + length),
                _ => {
                    return Err(
                        self.error(to, "`for` only works with `at`, and this rule already has a period")
                    );
                }
            };
        }
        let lasts = matches!(when, RuleTime::During(..)) && repeat.is_none();
        if fault.is_momentary() && lasts {
            let message = format!("{} is instantaneous, so it takes `at` and no duration", fault.name());
            return Err(self.error(from, message));
        }
        let span = SourceSpan { to, ..self.span(from) };
        let before_step = if before_step.is_some() { before_step } else { self.before_step()? };
        let rule = FaultRule { when, repeat, fault, before_step, span };
        if let Fault::Twin(nodes, _) = &rule.fault
            && !(when == RuleTime::At(Duration::ZERO) && matches!(nodes, NodeSelector::Numbers(_)))
        {
            return Err(
                self.error(from, "a twin lasts for the whole run, and needs numbers: `at 0s twin {1}`")
            );
        }
        match before_step.and_then(|_| unfit_for_step(&rule)) {
            Some(needed) => Err(self.error(from, format!("`before step` needs {needed}"))),
            None => Ok(Some(rule)),
        }
    }

    /// Parses `only push`, if it is there.
    fn of_kind(&mut self, fault: Fault<NodeSelector>) -> Parsed<Fault<NodeSelector>> {
        let begin = self.at;
        if !self.keyword(&["only"]) {
            return Ok(fault);
        }
        if fault.effect() != Effect::Packets {
            return Err(
                self.error(begin, "`only` needs drop, loss, delay, jitter, duplicate, reorder or corrupt")
            );
        }
        self.blanks();
        let begin = self.at;
        let mut kind = self.name();
        if kind.is_some() && self.rest().starts_with('.') {
            self.at += 1;
            kind = kind.zip(self.name()).map(|(layer, name)| format!("{layer}.{name}"));
        }
        match kind {
            Some(kind) if kind.split('.').any(|part| message_kind::OF_CALLS.contains(&part)) => {
                Err(self.error(begin, "`only` takes a kind of splay.messages, not one of remote calls"))
            }
            Some(kind) if message_kind::is_valid(kind.as_bytes()) => Ok(Fault::OfKind(Box::new(fault), kind)),
            Some(_) => {
                Err(self.error(begin, format!("a kind has at most {} characters", message_kind::MAX_BYTES)))
            }
            None => Err(self.unexpected("a message kind such as `push`")),
        }
    }

    /// Parses `before step 3`, if it is there.
    fn before_step(&mut self) -> Parsed<Option<u32>> {
        if !self.keyword(&["before"]) {
            return Ok(None);
        }
        self.word("step")?;
        self.blanks();
        self.ordinal("a step number (1 or more)").map(Some)
    }

    /// Parses Lua code between backquotes.
    fn code(&mut self) -> Parsed<String> {
        self.blanks();
        let code = self.rest().strip_prefix('`').and_then(|rest| rest.split_once('`'));
        let (code, _) = code.ok_or_else(|| self.unexpected("Lua code between two backquotes"))?;
        self.at += code.len() + 2;
        Ok(code.to_owned())
    }

    fn repeat(&mut self, when: RuleTime, begin: usize) -> Parsed<Repeat> {
        let every = self.length()?;
        let lasts = if self.keyword(&["for"]) { self.length()? } else { every };
        let RuleTime::During(from, to) = when else {
            return Err(self.error(begin, "`every` needs a period (`from ... to ...`)"));
        };
        if lasts > every {
            return Err(self.error(begin, "each repetition would overlap the next"));
        }
        if (to - from).as_nanos() / every.as_nanos() > MAX_REPEATS {
            return Err(self.error(begin, format!("more than {MAX_REPEATS} times in this period")));
        }
        Ok(Repeat { every, lasts })
    }

    /// Parses a time that is longer than zero.
    fn length(&mut self) -> Parsed<Duration> {
        self.blanks();
        let begin = self.at;
        match self.time()? {
            Duration::ZERO => Err(self.error(begin, "this time must be more than zero")),
            time => Ok(time),
        }
    }

    fn fault(&mut self) -> Parsed<Option<Fault<NodeSelector>>> {
        Ok(Some(if self.keyword(&["partition"]) {
            Fault::Partition(self.groups()?)
        } else if self.keyword(&["drop"]) {
            Fault::Drop(self.between()?)
        } else if self.keyword(&["loss", "lose"]) {
            self.loss()?
        } else if self.keyword(&["delay"]) {
            let least = self.time()?;
            let most = if self.keyword(&["to"]) { self.time()? } else { least };
            if most < least {
                return Err(self.error(self.at, "the longest delay is shorter than the shortest"));
            }
            Fault::Delay(self.between()?, least, most)
        } else if self.keyword(&["jitter"]) {
            let deviation = self.length()?;
            Fault::Jitter(self.between()?, deviation)
        } else if self.keyword(&["duplicate"]) {
            let share = self.share()?;
            Fault::Duplicate(self.between()?, share)
        } else if self.keyword(&["reorder"]) {
            let share = self.share()?;
            self.word("by")?;
            let by = self.length()?;
            Fault::Reorder(self.between()?, share, by)
        } else if self.keyword(&["corrupt"]) {
            let share = self.share()?;
            Fault::Corrupt(self.between()?, share)
        } else if self.keyword(&["bandwidth"]) {
            let rate = self.rate()?;
            Fault::Bandwidth(self.between()?, rate)
        } else if self.keyword(&["uplink"]) {
            self.access_link(Direction::Up)?
        } else if self.keyword(&["downlink"]) {
            self.access_link(Direction::Down)?
        } else if self.keyword(&["refuse"]) {
            self.word("connections")?;
            Fault::Refuse(self.between()?)
        } else if self.keyword(&["reset"]) {
            self.word("connections")?;
            Fault::Reset(self.between()?)
        } else if self.keyword(&["pause"]) {
            Fault::Pause(self.set()?)
        } else if self.keyword(&["twin"]) {
            Fault::Twin(self.set()?, Vec::new())
        } else if self.keyword(&["crash"]) {
            let (nodes, mode, keeps_files) = self.crash_target()?;
            Fault::Crash { nodes, mode, keeps_files }
        } else if self.keyword(&["restart"]) {
            let (nodes, mode, keeps_files) = self.crash_target()?;
            Fault::Restart { nodes, mode, keeps_files }
        } else if self.keyword(&["call"]) {
            let code = self.code()?;
            Fault::Call(self.of()?, code)
        } else if self.keyword(&["clock"]) {
            self.clock()?
        } else if self.keyword(&["full"]) {
            match self.one_of(&["backlog", "disk"])? {
                0 => Fault::FullBacklog(self.of()?),
                _ => Fault::FullDisk(self.of()?),
            }
        } else if self.keyword(&["no"]) {
            match self.one_of(&["names", "sockets"])? {
                0 => Fault::NoNames(self.of()?),
                _ => Fault::NoSockets(self.of()?),
            }
        } else if self.keyword(&["read", "write"]) {
            let reads = self.text[..self.at].to_ascii_lowercase().ends_with("read");
            self.word("errors")?;
            let share = self.share()?;
            let nodes = self.of()?;
            if reads { Fault::ReadErrors(nodes, share) } else { Fault::WriteErrors(nodes, share) }
        } else if self.keyword(&["slow"]) {
            self.slow()?
        } else {
            return self.named_churn();
        }))
    }

    /// Parses `5% in bursts of 4 of {1}`, the part after `loss`.
    fn loss(&mut self) -> Parsed<Fault<NodeSelector>> {
        self.blanks();
        let (begin, share) = (self.at, self.share()?);
        if !self.keyword(&["in"]) {
            return Ok(Fault::Loss(self.between()?, share));
        }
        self.word("bursts")?;
        self.word("of")?;
        self.blanks();
        let length = self.number().ok_or_else(|| self.unexpected("the mean number of packets in a burst"))?;
        self.keyword(&["packets"]);
        let loss = BurstyLoss::new(share, length).map_err(|message| self.error(begin, message))?;
        Ok(Fault::BurstyLoss(self.between()?, loss))
    }

    /// Parses `1Mbps of {1}` or `trace lte.down`, the part after `uplink` or `downlink`.
    fn access_link(&mut self, direction: Direction) -> Parsed<Fault<NodeSelector>> {
        let rate = if self.keyword(&["trace"]) {
            LinkRate::Trace(Box::new(self.trace_source()?), None)
        } else {
            let advise = |error: SourceError| SourceError {
                message: format!(
                    "{}; for a file, write `trace FILE`, and for an outage, use `partition`",
                    error.message
                ),
                ..error
            };
            LinkRate::Constant(self.rate().map_err(advise)?)
        };
        let nodes = if self.keyword(&["of", "on", "at"]) { self.set()? } else { NodeSelector::All };
        Ok(Fault::Access(nodes, direction, rate))
    }

    /// Parses `join {5}` or `leave {3}`. With an amount instead of numbers, the same words begin a rule of churn.
    fn named_churn(&mut self) -> Parsed<Option<Fault<NodeSelector>>> {
        let begin = self.at;
        let joins = self.keyword(&["join"]);
        if joins || self.keyword(&["leave"]) {
            self.blanks();
            let nodes = self.at;
            if self.take('{') || self.keyword(&["node"]) {
                self.at = nodes;
                let nodes = self.set()?;
                if joins {
                    return Ok(Some(Fault::Join(nodes)));
                }
                let mode =
                    if self.keyword(&["gracefully"]) { CrashMode::Gracefully } else { CrashMode::Killed };
                return Ok(Some(Fault::Leave(nodes, mode)));
            }
        }
        self.at = begin;
        Ok(None)
    }

    fn slow(&mut self) -> Parsed<Fault<NodeSelector>> {
        let names = self.keyword(&["names"]);
        if names || self.keyword(&["disk", "disks"]) {
            self.word("by")?;
            let by = self.length()?;
            let nodes = self.of()?;
            return Ok(if names { Fault::SlowNames(nodes, by) } else { Fault::SlowDisk(nodes, by) });
        }
        let nodes = self.set()?;
        self.word("by")?;
        self.blanks();
        let begin = self.at;
        let times =
            self.number().ok_or_else(|| self.unexpected("how many times slower, such as `10 times`"))?;
        if !(1.0..=1e6).contains(&times) {
            return Err(self.error(begin, "the factor must be between 1 and 1000000"));
        }
        self.word("times")?;
        Ok(Fault::Slow(nodes, times))
    }

    fn clock(&mut self) -> Parsed<Fault<NodeSelector>> {
        let nodes = self.of()?;
        Ok(match self.one_of(&["ahead", "behind", "fast", "slow"])? {
            way @ (0 | 1) => {
                let by = self.length()?.as_nanos() as i64;
                Fault::Clock(nodes, if way == 0 { by } else { -by })
            }
            way => {
                self.blanks();
                let begin = self.at;
                let by = self.share()?;
                if by >= 1.0 {
                    return Err(self.error(begin, "a clock's drift must be less than 100%"));
                }
                Fault::Drift(nodes, if way == 2 { by } else { -by })
            }
        })
    }

    /// Parses the nodes of a crash or restart, how they stop, and whether they keep their files.
    fn crash_target(&mut self) -> Parsed<(NodeSelector, CrashMode, bool)> {
        let nodes = self.set()?;
        let mode = if self.keyword(&["silently"]) {
            CrashMode::Silently
        } else if self.keyword(&["gracefully"]) {
            CrashMode::Gracefully
        } else {
            CrashMode::Killed
        };
        let keeps_files = !self.keyword(&["without"]);
        if !keeps_files || self.keyword(&["with"]) {
            self.keyword(&["its", "their"]);
            self.word("files")?;
        }
        Ok((nodes, mode, keeps_files))
    }

    fn groups(&mut self) -> Parsed<Vec<NodeSelector>> {
        let mut groups = vec![self.set()?];
        while self.keyword(&["from"]) {
            groups.push(self.set()?);
        }
        if groups.len() == 1 {
            groups.push(NodeSelector::Rest);
        }
        if groups.contains(&NodeSelector::All) {
            return Err(self.error(self.at, "one side of a partition can't be `all`"));
        }
        Ok(groups)
    }

    /// Parses `between A and B [one-way]`, `from A to B` or `of A`. Without any of these, all packets are
    /// meant.
    fn between(&mut self) -> Parsed<LinkSet<NodeSelector>> {
        if self.keyword(&["between"]) {
            let from = self.set()?;
            self.word("and")?;
            let to = self.set()?;
            self.blanks();
            let one_way = ["one-way", "oneway"].into_iter().find(|word| self.rest().starts_with(word));
            self.at += one_way.map_or(0, str::len);
            return Ok(LinkSet { from, to, both_ways: one_way.is_none() });
        }
        if self.keyword(&["from"]) {
            let from = self.set()?;
            self.word("to")?;
            return Ok(LinkSet { from, to: self.set()?, both_ways: false });
        }
        let from = if self.keyword(&["of", "on", "at"]) { self.set()? } else { NodeSelector::All };
        Ok(LinkSet { from, to: NodeSelector::All, both_ways: true })
    }

    fn of(&mut self) -> Parsed<NodeSelector> {
        self.keyword(&["of", "on", "at"]);
        self.set()
    }

    fn set(&mut self) -> Parsed<NodeSelector> {
        let begin = self.at;
        let nodes = self.plain_set()?;
        if !self.keyword(&["where"]) {
            return Ok(nodes);
        }
        if nodes == NodeSelector::Rest {
            return Err(self.error(begin, "`where` can't follow `rest`; use `all` or a group"));
        }
        Ok(NodeSelector::Where(Box::new(nodes), self.code()?))
    }

    fn plain_set(&mut self) -> Parsed<NodeSelector> {
        self.blanks();
        if self.take('{') {
            return self.numbers_set();
        }
        if self.rest().starts_with(|c: char| c.is_ascii_digit() || c == '(') {
            return Ok(NodeSelector::Random(self.amount()?, self.of_group()?));
        }
        if self.keyword(&["node"]) {
            self.blanks();
            let number = self.node()?;
            return Ok(NodeSelector::Numbers(vec![(number, number)]));
        }
        let wanted = "nodes (such as {1..5}, 10%, `rest` or a group)";
        let (begin, name) = (self.at, self.name_of_nodes(wanted)?);
        Ok(match self.text[begin..self.at].to_ascii_lowercase().as_str() {
            "all" | "everyone" => NodeSelector::All,
            "rest" => NodeSelector::Rest,
            _ => NodeSelector::Named(name),
        })
    }

    /// Parses `1..5, 9}`, the part after the first brace.
    fn numbers_set(&mut self) -> Parsed<NodeSelector> {
        let mut ranges = Vec::new();
        // A group of the job can be empty.
        if self.take('}') {
            return Ok(NodeSelector::Numbers(ranges));
        }
        loop {
            self.blanks();
            let begin = self.at;
            let from = self.node()?;
            let to = if self.take('.') {
                if !self.take('.') {
                    return Err(self.unexpected("`..` and the last node"));
                }
                self.node()?
            } else {
                from
            };
            if to < from {
                return Err(self.error(begin, "this range ends before it begins"));
            }
            ranges.push((from, to));
            self.blanks();
            if self.take('}') {
                return Ok(NodeSelector::Numbers(ranges));
            }
            if !self.take(',') {
                return Err(self.unexpected("`,` or `}`"));
            }
        }
    }

    fn node(&mut self) -> Parsed<u32> {
        self.ordinal("a node number (1 or more)")
    }

    /// Parses a whole number from 1.
    fn ordinal(&mut self, wanted: &str) -> Parsed<u32> {
        let rest = self.rest();
        let digits = &rest[..rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len())];
        match digits.parse() {
            Ok(number) if number > 0 => {
                self.at += digits.len();
                Ok(number)
            }
            _ => Err(self.unexpected(wanted)),
        }
    }

    pub(super) fn name(&mut self) -> Option<String> {
        let rest = self.rest();
        if !rest.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
            return None;
        }
        let end = rest.find(|c: char| !(c.is_ascii_alphanumeric() || c == '_')).unwrap_or(rest.len());
        self.at += end;
        Some(rest[..end].to_owned())
    }

    /// Parses `5%` as 0.05.
    fn share(&mut self) -> Parsed<f64> {
        self.blanks();
        let begin = self.at;
        match self.amount()? {
            NodeAmount::Percent(percent) if percent <= 100.0 => Ok(percent / 100.0),
            _ => Err(self.error(begin, "expected a percentage between 0% and 100%")),
        }
    }

    fn rate(&mut self) -> Parsed<u64> {
        self.blanks();
        let begin = self.at;
        let rest = self.rest();
        let number = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        // A blank may separate the number from its unit.
        let unit = rest.len() - rest[number..].trim_start().len();
        self.at += rest[unit..].find(char::is_whitespace).map_or(rest.len(), |end| unit + end);
        rate(&self.text[begin..self.at]).map_err(|message| self.error(begin, message))
    }

    fn word(&mut self, word: &str) -> Parsed<()> {
        if self.keyword(&[word]) { Ok(()) } else { Err(self.unexpected(&format!("`{word}`"))) }
    }

    /// Takes one of these words, and returns its index.
    fn one_of(&mut self, words: &[&str]) -> Parsed<usize> {
        let found = words.iter().position(|word| self.keyword(&[word]));
        found.ok_or_else(|| {
            let quoted: Vec<String> = words.iter().map(|word| format!("`{word}`")).collect();
            self.unexpected(&quoted.join(" or "))
        })
    }
}

/// Returns the property that a rule lacks to begin at a step of a node.
fn unfit_for_step(rule: &FaultRule) -> Option<&'static str> {
    let is_random = rule.fault.targets().iter().any(|set| matches!(set, NodeSelector::Random(..)));
    if !rule.fault.row().interrupts {
        Some("pause, partition, drop, delay, or a crash or restart that is not graceful")
    } else if rule.stepping_node().is_none() || is_random {
        Some("a single node first, such as {3}, and no random nodes")
    } else {
        rule.repeat.map(|_| "a rule without `every`")
    }
}

/// First words of rules, for messages.
pub const EXPECTED: &str = "`set`, `join`, `leave`, `const`, `sessions`, `stop` or a fault such as `crash`";

/// Checks that each group is defined once, and that rules name defined groups.
pub fn check_names(groups: &[NodeGroup], rules: &[FaultRule]) -> Result<(), SourceError> {
    let mut names = BTreeSet::new();
    for group in groups {
        if names.contains(&group.name) {
            return Err(group.span.error(format!("the group `{}` is defined twice", group.name)));
        }
        known(&names, &group.nodes, &group.span)?;
        names.insert(&group.name);
    }
    rules.iter().try_for_each(|rule| {
        let rest_sets = rule.fault.targets().into_iter().filter(|set| **set == NodeSelector::Rest).count();
        if rest_sets > 1 {
            return Err(rule.span.error("only one part of a rule can be the rest"));
        }
        rule.fault.targets().into_iter().try_for_each(|set| known(&names, set, &rule.span))
    })
}

fn known(names: &BTreeSet<&String>, set: &NodeSelector, span: &SourceSpan) -> Result<(), SourceError> {
    match set.group() {
        Some(name) if !names.contains(name) => {
            Err(span
                .error(format!("the script has no group `{name}`; define it with `group {name} = {{1..5}}`")))
        }
        _ => Ok(()),
    }
}
