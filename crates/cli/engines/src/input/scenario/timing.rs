//! Compares the times in a run's scripts with the end of the run.

use std::path::Path;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::script::{RuleTime, SourceError, SourceSpan, check_some_rule_is_due};

use super::Scenario;

/// A rule that does something to the nodes or the network.
struct TimedRule<'a> {
    when: RuleTime,
    path: &'a Path,
    span: &'a SourceSpan,
}

fn refusal(path: &Path, error: &SourceError, advice: &str) -> Failure {
    let SourceError { line, text, message, .. } = error;
    Failure::Usage(format!("{}:{line}: `{}`: {message}{advice}", path.display(), text.trim()))
}

impl Scenario {
    fn churn_rules(&self) -> impl Iterator<Item = TimedRule<'_>> {
        let rules = self.churn.iter().flat_map(|churn| &churn.rules).filter(|rule| rule.changes_nodes());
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
            let times = Vec::from_iter(rules.iter().map(|rule| (rule.when, rule.span)));
            check_some_rule_is_due(&times, end).map_err(|error| refusal(rules[0].path, &error, advice))
        };
        let advice = "; increase --for, or move the rules earlier";
        check(&churn, time_limit, advice)?;
        check(&faults, time_limit, advice)?;
        match self.stop() {
            Some(stop) => check(&faults, stop, "; move the rules before the churn's last stop"),
            None => Ok(()),
        }
    }

    /// Refuses a rule that is due just when a run without `--for` would end, because nobody would see its effect.
    pub fn check_last_rule(&self, time_limit: Duration) -> Result<(), Failure> {
        match self.churn_rules().chain(self.fault_rules()).find(|rule| rule.when.start() >= time_limit) {
            Some(rule) => {
                let error = rule.span.error("set --for, to say how long the run continues after this rule");
                Err(refusal(rule.path, &error, ""))
            }
            None => Ok(()),
        }
    }
}
