//! Parses scripts: a recursive descent over each line. `parse_faults` parses the faults.

use std::collections::BTreeMap;

use super::cursor::{Cursor, Parsed};
use super::parse_faults::EXPECTED;
use super::source::without_comments;
use super::{
    ChurnAction, ChurnRate, ChurnRule, LeaveMode, NodeAmount, RuleTime, Script, SessionModel, SourceError,
    SourceSpan,
};
use crate::distribution::Lengths;

/// Parses a script.
pub(super) fn script(text: &str) -> Result<Script, SourceError> {
    let mut script = Script::default();
    let mut traces = BTreeMap::new();
    let bare = without_comments(text)?;
    for ((number, original), line) in (1..).zip(text.lines()).zip(&bare) {
        let mut cursor = Cursor { number, original, text: line, at: 0, depth: 0 };
        cursor.blanks();
        if cursor.at == line.len() {
            continue;
        }
        if cursor.keyword(&["seed"]) {
            let begin = cursor.at;
            let seed = cursor.seed()?;
            if script.seed.replace(seed).is_some() {
                return Err(cursor.error(begin, "the seed is set a second time"));
            }
        } else if cursor.keyword(&["group"]) {
            script.groups.push(cursor.group()?);
        } else if cursor.keyword(&["trace"]) {
            traces.extend([cursor.trace_definition()?]);
        } else {
            let when = cursor.when()?;
            match cursor.fault_rule(when)? {
                Some(fault) => script.faults.push(fault),
                None => script.churn.push(cursor.rule(when)?),
            }
        }
        cursor.blanks();
        if cursor.at < line.len() {
            return Err(cursor.unexpected("the end of the line"));
        }
    }
    if script.churn.is_empty() && script.faults.is_empty() {
        let last = text.lines().count().max(1) as u32;
        let line = text.lines().last().unwrap_or("");
        return Err(SourceError::at(last, line, line.len(), line.len(), "a script needs at least one rule"));
    }
    script.read_traces(|source| Ok::<_, SourceError>(traces.remove(source)))?;
    Ok(script)
}

impl Cursor<'_> {
    fn seed(&mut self) -> Parsed<u64> {
        self.blanks();
        let rest = self.rest();
        let digits = &rest[..rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len())];
        let seed = digits.parse().map_err(|_| self.unexpected("a whole number below 2^64"))?;
        self.at += digits.len();
        Ok(seed)
    }

    fn when(&mut self) -> Parsed<RuleTime> {
        if self.keyword(&["at"]) {
            Ok(RuleTime::At(self.time()?))
        } else if self.keyword(&["from"]) {
            self.blanks();
            let begin = self.at;
            let from = self.time()?;
            if !self.keyword(&["to"]) {
                return Err(self.unexpected("`to` and the end of the period"));
            }
            let to = self.time()?;
            if to <= from {
                return Err(self.error(begin, "this period ends before it starts"));
            }
            Ok(RuleTime::During(from, to))
        } else {
            Err(self.unexpected("`at TIME`, `from TIME to TIME`, `group NAME = NODES` or `seed NUMBER`"))
        }
    }

    /// Parses a churn rule after its time.
    fn rule(&mut self, when: RuleTime) -> Parsed<ChurnRule> {
        self.blanks();
        let from = self.at;
        let mut group = None;
        let action = self.action(&mut group)?;
        let to = self.at;
        let has_sessions = matches!(action, ChurnAction::Sessions(_));
        if has_sessions && matches!(when, RuleTime::At(_)) {
            return Err(self.error(from, "`sessions` needs a period (`from ... to ...`), not an instant"));
        }
        let churn =
            if !has_sessions && self.keyword(&["churn"]) { Some(self.churn(&mut group)?) } else { None };
        let span = SourceSpan { line: self.number, text: self.original.to_owned(), from, to };
        Ok(ChurnRule { when, action, churn, group, span })
    }

    /// Parses `of clients` after an amount, if it is there.
    pub(super) fn of_group(&mut self) -> Parsed<Option<String>> {
        if !self.keyword(&["of"]) {
            return Ok(None);
        }
        self.name_of_nodes("the name of a group").map(Some)
    }

    /// Parses an amount of a rule, and notes the group that it names.
    fn amount_of(&mut self, group: &mut Option<String>) -> Parsed<NodeAmount> {
        let (amount, begin) = (self.amount()?, self.at);
        match self.of_group()? {
            Some(name) if *group.get_or_insert_with(|| name.clone()) != name => {
                Err(self.error(begin, "a rule can name only one group; write a separate rule for each"))
            }
            _ => Ok(amount),
        }
    }

    fn action(&mut self, group: &mut Option<String>) -> Parsed<ChurnAction> {
        if self.keyword(&["set"]) {
            self.setting()
        } else if self.keyword(&["join", "add", "increase", "inc"]) {
            self.amount_of(group).map(ChurnAction::Join)
        } else if self.keyword(&["leave", "remove", "decrease", "dec"]) {
            let amount = self.amount_of(group)?;
            Ok(ChurnAction::Leave(amount, self.manner()))
        } else if self.keyword(&["const", "keep"]) {
            Ok(ChurnAction::Const)
        } else if self.keyword(&["end", "stop"]) {
            match (self.at, self.manner()) {
                (begin, LeaveMode::Offline) => {
                    Err(self
                        .error(begin, "`stop` ends every node; write `leave 100% offline` if they return"))
                }
                (_, leave) => Ok(ChurnAction::Stop(leave)),
            }
        } else if self.keyword(&["sessions"]) {
            *group = self.of_group()?;
            let sessions = self.lengths()?;
            let downtimes = if self.keyword(&["downtimes"]) { Some(self.lengths()?) } else { None };
            let (begin, leave) = (self.at, self.manner());
            if leave == LeaveMode::Offline && downtimes.is_none() {
                return Err(self.error(begin, "`offline` needs `downtimes`, which say when the nodes return"));
            }
            Ok(ChurnAction::Sessions(Box::new(SessionModel { sessions, downtimes, leave })))
        } else {
            Err(self.unexpected(EXPECTED))
        }
    }

    fn lengths(&mut self) -> Parsed<Lengths> {
        let (begin, rest) = (self.at, self.rest());
        let end =
            rest.find(')').ok_or_else(|| self.unexpected("a distribution such as `exponential(mean 1h)`"))?;
        self.at += end + 1;
        rest[..=end].parse().map_err(|problem: String| self.error(begin, problem))
    }

    fn setting(&mut self) -> Parsed<ChurnAction> {
        if self.keyword(&["maximum", "max"]) {
            if !self.keyword(&["population", "pop"]) {
                return Err(self.unexpected("`population`"));
            }
            self.keyword(&["to"]);
            return self.amount().map(ChurnAction::MaxPopulation);
        }
        let ratio = if self.keyword(&["replacement"]) {
            if !self.keyword(&["ratio"]) {
                return Err(self.unexpected("`ratio`"));
            }
            true
        } else if self.keyword(&["rep"]) {
            if !(self.take('.') && self.keyword(&["ratio"])) {
                return Err(self.unexpected("`.ratio`"));
            }
            true
        } else {
            self.keyword(&["repratio"])
        };
        if !ratio {
            return Err(self.unexpected("`max population` or `replacement ratio`"));
        }
        self.keyword(&["to"]);
        self.blanks();
        let begin = self.at;
        match self.amount()? {
            NodeAmount::Percent(percent) if percent <= 100.0 => Ok(ChurnAction::ReplacementRatio(percent)),
            NodeAmount::Percent(_) => Err(self.error(begin, "a replacement ratio is at most 100%")),
            NodeAmount::Nodes(_) => Err(self.error(begin, "a replacement ratio is in percent, such as 50%")),
        }
    }

    fn churn(&mut self, group: &mut Option<String>) -> Parsed<ChurnRate> {
        let amount = self.amount_of(group)?;
        self.blanks();
        let per = if self.take('/') || self.keyword(&["per", "each"]) {
            self.blanks();
            let begin = self.at;
            let time = self.time()?;
            if time.is_zero() {
                return Err(self.error(begin, "the time after `per` must be more than zero"));
            }
            Some(time)
        } else {
            None
        };
        Ok(ChurnRate { amount, per, leave: self.manner() })
    }

    fn manner(&mut self) -> LeaveMode {
        if self.keyword(&["gracefully", "graceful"]) {
            LeaveMode::Graceful
        } else if self.keyword(&["offline"]) {
            LeaveMode::Offline
        } else {
            LeaveMode::Crash
        }
    }
}
