//! Makes the script of a failing run shorter.

use std::collections::BTreeSet;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::script::{FaultRule, RuleTime, Script};
use splay_model::seed::{Purpose, SplitMix64};

use super::{BATCH_RUNS, MAX_RUNS, Shrinker, without_nodes_above};
use crate::hunt::TestCase;
use crate::hunt::generate::{is_twin, round_to_millis};

/// Up to this number of rules, fewer fault events count more than fewer rules.
pub const FEW_RULES: usize = 3;

/// A longer script is worth most of the shrinker's runs.
const READABLE_RULES: usize = 8;

/// The run with the rules that `keeps` accepts, given their index.
fn with_rules(case: &TestCase, mut keeps: impl FnMut(usize, &FaultRule) -> bool) -> TestCase {
    let kept = case.script.faults.iter().enumerate().filter(|(index, rule)| keeps(*index, rule));
    let script = Script { faults: kept.map(|(_, rule)| rule.clone()).collect(), ..case.script.clone() };
    // Other rules may name a twin that is gone.
    TestCase { script: without_nodes_above(&script, case.instances + script.twin_count()), ..case.clone() }
}

/// The run without a random stretch of its time, so that later faults come earlier. `None`: no rule is within that stretch.
fn without_stretch(case: &TestCase, random: &mut SplitMix64) -> Option<TestCase> {
    let end = case.script.faults.iter().map(|rule| rule.when.start()).max()?.as_secs_f64();
    // The cause of a violation is mostly just before it.
    let from = round_to_millis(if random.below(2) == 0 { 0.0 } else { random.unit() * end });
    let to = from + round_to_millis(random.unit() * (end - from.as_secs_f64()));
    let is_within =
        |rule: &FaultRule| from <= rule.when.start() && rule.when.last() <= to && !is_twin(&rule.fault);
    let mut other = with_rules(case, |_, rule| !is_within(rule));
    let earlier = |at: Duration| at - (at.clamp(from, to) - from);
    for rule in other.script.faults.iter_mut().filter(|rule| rule.when.last() > from) {
        rule.before_step.take_if(|_| rule.when.start() > from);
        rule.when = match rule.when {
            RuleTime::At(at) => RuleTime::At(earlier(at)),
            RuleTime::During(begin, end) => RuleTime::During(earlier(begin), earlier(end)),
        };
    }
    if from <= Duration::from_millis(1) {
        other.seed = case.seed.plus(random.below(MAX_RUNS).into());
    }
    (other.script.faults.len() < case.script.faults.len()).then_some(other)
}

impl Shrinker<'_> {
    /// Returns the first of these runs with fewer rules that violates the same check, and its index.
    fn try_fewer(
        &mut self,
        case: TestCase,
        candidates: Vec<TestCase>,
    ) -> Result<(TestCase, Option<usize>), Failure> {
        let most = if case.script.faults.len() > FEW_RULES { self.most_events } else { self.events };
        let (case, is_better) = self.try_within(case, candidates.clone(), most)?;
        let index =
            candidates.iter().position(|other| is_better && other.script.faults == case.script.faults);
        Ok((case, index))
    }

    /// Removes the rules that begin after the violation, and then all rules of one kind of fault at a time.
    pub(super) fn remove_patterns(&mut self, mut case: TestCase) -> Result<TestCase, Failure> {
        if case.script.faults.len() <= READABLE_RULES {
            return Ok(case);
        }
        let begun = with_rules(&case, |_, rule| rule.when.start() <= self.found.at);
        case = self.try_fewer(case, vec![begun])?.0;
        for name in BTreeSet::from_iter(case.script.faults.iter().map(|rule| rule.fault.name())) {
            let others = with_rules(&case, |_, rule| rule.fault.name() != name);
            case = self.try_fewer(case, vec![others])?.0;
        }
        Ok(case)
    }

    pub(super) fn remove_rules(&mut self, case: TestCase) -> Result<TestCase, Failure> {
        self.remove_down_to(case, usize::MAX)
    }

    /// Removes rules, in groups first and then one by one. It gives up when more than `most` groups are needed.
    fn remove_down_to(&mut self, mut case: TestCase, most: usize) -> Result<TestCase, Failure> {
        let mut size = case.script.faults.len();
        while size > 0 {
            let (before, mut first) = (case.script.faults.len(), Some(0));
            while let Some(from) = first {
                let without = |start| with_rules(&case, |index, _| !(start..start + size).contains(&index));
                let candidates = (from..case.script.faults.len()).step_by(size).map(without).collect();
                let (fewer, index) = self.try_fewer(case, candidates)?;
                (case, first) = (fewer, index.map(|index| from + index * size));
            }
            let left = case.script.faults.len();
            if size == 1 && left == before || left / size > most.saturating_mul(2) {
                break;
            }
            size = size.div_ceil(2).min(left);
        }
        Ok(case)
    }

    /// Tries a script with more and finer rules. It stays if at most `most` of them are needed.
    pub(super) fn try_expanded(
        &mut self,
        case: TestCase,
        script: Script,
        most: usize,
    ) -> Result<TestCase, Failure> {
        let before = (self.found.clone(), self.events);
        let (expanded, is_same) = self.try_cases(case.clone(), vec![TestCase { script, ..case.clone() }])?;
        let reduced = if is_same { self.remove_down_to(expanded, most)? } else { expanded };
        if reduced.script.faults.len() <= most {
            return Ok(reduced);
        }
        (self.found, self.events) = before;
        Ok(case)
    }

    /// Shortens a script of which no single rule can go. Most rules of such a script only bring the run to the state in which
    /// the last ones act, and another seed gets there sooner.
    pub(super) fn condense(&mut self, mut case: TestCase) -> Result<TestCase, Failure> {
        let mut random = case.seed.stream(Purpose::Shrinking(self.runs));
        for _ in 0..MAX_RUNS / BATCH_RUNS {
            if case.script.faults.len() <= READABLE_RULES {
                break;
            }
            let mut candidates: Vec<TestCase> =
                (0..BATCH_RUNS).filter_map(|_| without_stretch(&case, &mut random)).collect();
            candidates.sort_by_key(|other| other.script.faults.len());
            let index;
            (case, index) = self.try_fewer(case, candidates)?;
            if index.is_some() {
                case = self.shorten_run(case)?;
                case = self.remove_rules(case)?;
            }
        }
        Ok(case)
    }
}
