//! Compares the times in a run's scripts with the end of the run.
//!
//! A run whose faults are all due after its end looks as if the protocol had survived them, so it's refused. Shortening a run is
//! normal, though: if some rule of a script can take effect, the others only get a warning afterwards.

use std::path::Path;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::quantity::short_duration_text;
use splay_model::script::{ChurnAction, ChurnRule, RuleTime, SourceSpan};

use super::Scenario;

/// A rule that does something to the nodes or the network.
struct TimedRule<'a> {
    when: RuleTime,
    path: &'a Path,
    span: &'a SourceSpan,
}

impl TimedRule<'_> {
    fn refuse(&self, problem: String) -> Failure {
        let rule = self.span.text.trim();
        Failure::Usage(format!("{}:{}: `{rule}`: {problem}", self.path.display(), self.span.line))
    }
}

/// The other rules set a parameter, or stop the nodes as the end of the run does too.
fn changes_nodes(rule: &ChurnRule) -> bool {
    rule.churn.is_some()
        || matches!(rule.action, ChurnAction::Join(_) | ChurnAction::Leave(..) | ChurnAction::Sessions(_))
}

impl Scenario {
    fn churn_rules(&self) -> impl Iterator<Item = TimedRule<'_>> {
        let rules = self.churn.iter().flat_map(|churn| &churn.rules).filter(|rule| changes_nodes(rule));
        rules.map(|rule| TimedRule { when: rule.when, path: &self.churn_path, span: &rule.span })
    }

    fn fault_rules(&self) -> impl Iterator<Item = TimedRule<'_>> {
        self.faults.iter().flat_map(|(path, script)| {
            script.faults.iter().map(move |rule| TimedRule { when: rule.when, path, span: &rule.span })
        })
    }

    /// The time at which the churn ends the run, by stopping the last nodes.
    pub fn stop(&self) -> Option<Duration> {
        self.schedule().filter(|schedule| schedule.ends_empty()).map(|schedule| schedule.end())
    }

    /// The last time that the scripts mention.
    pub fn end(&self) -> Duration {
        let last_event = self.schedule().map(|schedule| schedule.end());
        let rules = self.churn_rules().chain(self.fault_rules()).map(|rule| rule.when.last());
        rules.chain(last_event).max().unwrap_or_default()
    }

    /// The time at which the first node joins or leaves because of a rule.
    pub fn first_churn_rule(&self) -> Option<Duration> {
        self.churn_rules().map(|rule| rule.when.start()).min()
    }

    /// Refuses a script if none of its rules can take effect before the run ends.
    pub fn check_times(&self, time_limit: Duration) -> Result<(), Failure> {
        let (mut churn, mut faults) =
            (Vec::from_iter(self.churn_rules()), Vec::from_iter(self.fault_rules()));
        if self.is_one_script {
            churn.append(&mut faults);
        }
        let check = |rules: &[TimedRule<'_>], end: Duration, advice: &str| {
            let first = rules.iter().min_by_key(|rule| rule.when.start());
            let Some(first) = first.filter(|rule| rule.when.start() >= end) else { return Ok(()) };
            let end = short_duration_text(end);
            Err(first.refuse(format!(
                "the run ends at {end}, before any rule of this script takes effect; {advice}"
            )))
        };
        let advice = "increase --for, or move the rules earlier";
        check(&churn, time_limit, advice)?;
        check(&faults, time_limit, advice)?;
        match self.stop() {
            Some(stop) => check(&faults, stop, "move the rules before the churn's last stop"),
            None => Ok(()),
        }
    }

    /// Refuses a rule that is due just when a run without `--for` would end, because nobody would see its effect.
    pub fn check_last_rule(&self, time_limit: Duration) -> Result<(), Failure> {
        match self.churn_rules().chain(self.fault_rules()).find(|rule| rule.when.start() >= time_limit) {
            Some(rule) => {
                Err(rule.refuse("set --for, to say how long the run continues after this rule".to_owned()))
            }
            None => Ok(()),
        }
    }
}
