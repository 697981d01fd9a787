//! The script language of churn and faults: one rule a line, one home for `splay run`, `splay sim` and
//! the controller. This module reads and writes rules. [`crate::churn::expand()`] turns rules of churn into
//! starts and stops, [`crate::scenario::FaultPlan`] turns rules of faults into events.

mod churn_rule;
mod core;
mod cursor;
mod fault_rule;
mod names;
mod parse;
mod parse_faults;
mod selector;
mod source;
mod traces;

use std::fmt;
use std::time::Duration;

pub use self::core::Core;
use crate::faults::Fault;
use crate::quantity::short_duration_text;
pub use churn_rule::{ChurnAction, ChurnRate, ChurnRule, LeaveMode, SessionModel};
pub use fault_rule::{FaultRule, NodeGroup, Repeat};
pub use selector::{NodeAmount, NodeSelector};
pub use source::{SourceError, SourceSpan, lines_without_comments, without_comments};

/// The latest time of a trace or script, about 31 years: far beyond any run, and far from where
/// clocks overflow.
pub const MAX_TIME: Duration = Duration::from_secs(1_000_000_000);

/// Whether the value of an option is a script itself, and not the name of a file.
pub fn is_script_text(value: &str) -> bool {
    let value = split_rules(value);
    value.contains('\n') || starts_with_keyword(&value, &["at", "from"])
}

/// Puts each rule of an inline script on its own line: `at 1s crash node 1; at 2s restart node 1`.
///
/// A semicolon only counts if another rule or the end of the line follows it, and if it isn't in a comment or in quotes.
pub fn split_rules(text: &str) -> String {
    // The parser reports a comment that is never closed.
    let Ok(bare) = without_comments(text) else { return text.to_owned() };
    let mut result = String::new();
    for (line, bare) in text.split_inclusive('\n').zip(&bare) {
        let (mut start, mut quote) = (0, None);
        for (at, character) in bare.char_indices() {
            match (character, quote) {
                ('`' | '"', None) => quote = Some(character),
                (';', None) => {
                    let next = &bare[at + 1..];
                    if next.trim().is_empty() || starts_with_keyword(next, &["at", "from", "group", "seed"]) {
                        result.extend([&line[start..at], "\n"]);
                        start = line.len()
                            - line[at + 1..]
                                .trim_start_matches(|c: char| c.is_whitespace() && c != '\n')
                                .len();
                    }
                }
                _ if quote == Some(character) => quote = None,
                _ => {}
            }
        }
        result.push_str(&line[start..]);
    }
    result
}

fn starts_with_keyword(text: &str, keywords: &[&str]) -> bool {
    let is_keyword = |word: &str| keywords.iter().any(|known| known.eq_ignore_ascii_case(word));
    text.trim().split_once(char::is_whitespace).is_some_and(|(word, _)| is_keyword(word))
}

/// A parsed script.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Script {
    /// Rules of churn, in the order of the file.
    pub churn: Vec<ChurnRule>,
    /// Rules of faults, in the order of the file.
    pub faults: Vec<FaultRule>,
    /// Groups of nodes that faults may name.
    pub groups: Vec<NodeGroup>,
    /// `seed 42`: seed of the random choices, unless an option sets another.
    pub seed: Option<u64>,
}

impl Script {
    /// Parses a script. It has at least one rule.
    pub fn parse(text: &str) -> Result<Script, SourceError> {
        let script = parse::script(text)?;
        script.check_names().and(script.check_traces()).map(|()| script)
    }

    /// Parses a script that may name traces and the groups of a job. [`Script::read_traces`] and [`Script::define_groups`]
    /// complete it.
    pub fn parse_for_job(text: &str) -> Result<Script, SourceError> {
        parse::script(text)
    }

    /// Whether a fault limits the bandwidth of a link.
    pub fn limits_rates(&self) -> bool {
        self.faults.iter().any(|rule| matches!(rule.fault, Fault::Bandwidth(..) | Fault::Access(..)))
    }

    pub(crate) fn check_names(&self) -> Result<(), SourceError> {
        parse_faults::check_names(&self.groups, &self.faults)
    }
}

/// The alternate form, `{:#}`, is for people, and leaves out the contents of traces.
impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(seed) = self.seed {
            writeln!(f, "seed {seed}")?;
        }
        self.groups.iter().try_for_each(|group| writeln!(f, "{group}"))?;
        self.churn.iter().try_for_each(|rule| writeln!(f, "{rule}"))?;
        self.faults.iter().try_for_each(|rule| writeln!(f, "{rule}"))?;
        if f.alternate() { Ok(()) } else { f.write_str(&self.trace_lines()) }
    }
}

/// When a rule applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuleTime {
    /// `at 30s`: at an instant.
    At(Duration),
    /// `from 5m to 10m`: during a period, which is longer than zero.
    During(Duration, Duration),
}

impl RuleTime {
    /// The instant, or the end of the period.
    pub fn last(self) -> Duration {
        let (RuleTime::At(last) | RuleTime::During(_, last)) = self;
        last
    }

    /// The instant, or the beginning of the period.
    pub fn start(self) -> Duration {
        match self {
            RuleTime::At(at) | RuleTime::During(at, _) => at,
        }
    }
}

/// Refuses the rules of a script if none of them can take effect before `end`, because the run would look as if the protocol had
/// survived them. Shortening a run is normal, though, so one rule that is in time is enough.
pub fn check_some_rule_is_due(rules: &[(RuleTime, &SourceSpan)], end: Duration) -> Result<(), SourceError> {
    match rules.iter().min_by_key(|(when, _)| when.start()) {
        Some((when, span)) if when.start() >= end => {
            let end = short_duration_text(end);
            Err(span.error(format!("the run ends at {end}, before any rule of this script takes effect")))
        }
        _ => Ok(()),
    }
}

impl fmt::Display for RuleTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            RuleTime::At(at) => write!(f, "at {}s", seconds_text(at)),
            RuleTime::During(from, to) => write!(f, "from {}s to {}s", seconds_text(from), seconds_text(to)),
        }
    }
}

/// Formats seconds as a trace has them: to the microsecond, without trailing zeros.
pub fn seconds_text(at: Duration) -> String {
    match at.subsec_micros() {
        0 => at.as_secs().to_string(),
        micros => format!("{}.{micros:06}", at.as_secs()).trim_end_matches('0').to_owned(),
    }
}
