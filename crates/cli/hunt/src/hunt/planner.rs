//! Chooses each run of a hunt. Simple runs come first, because their violations are the easiest to understand. Pure.
//!
//! * Run 1 has only the faults of `--faults`. It shows the program's messages, steps and deadlines.
//! * Runs 2 to 40 have one to eight faults at random times.
//! * Of runs 41 to 200, three quarters have faults at injection points, and the others dense faults.
//! * From run 201, four fifths have dense faults, and the others random or targeted ones.
//! * From run 41, every eighth run has faults that hit one node together instead, and every eighth has a second
//!   fault during a recovery. If the program tolerates joins and leaves, every eighth has bursts of those.
//! * From run 201, every sixteenth run also sets two leaders against each other.
//! * From run 10, every eighth run also has a blackout, if the program recovers from disk.
//! * From run 6, every eighth run has the outage of a whole site, if the topology has a few.
//! * The first run has the default latency of 20 ms. Of the others a quarter has it too. The rest draw the
//!   latency of each message from 5 to 60 ms or from 1 to 300 ms, so that messages overtake each other.
//!   `--latency`, `--jitter` or `--topology` fixes the network of all runs. Shrinking returns to the default
//!   latency if the violation stays.
//! * A quarter of the runs have fewer instances than `-n`, but a majority of them and at least three, unless
//!   `--churn`, `--groups` or `--faults` is given.
//! * If a run misses a deadline while faults disturb it, the hunt repeats it without those faults.
//! * Run N depends only on its number and on runs up to N-64, so the results are the same for any number of
//!   cores.

use std::time::Duration;

use splay_model::script::{FaultRule, Script};
use splay_model::seed::{Purpose, SplitMix64};

use super::blackout::Blackouts;
use super::dense::DenseFaults;
use super::draw::one_of;
use super::generate::{FaultGenerator, active_periods};
use super::limits::FaultLimits;
use super::messages::RunOutcome;
use super::permanent::PermanentFaults;
use super::recovery::{PLOTS, Plot, Recoveries};
use super::sites::SiteFaults;
use super::targets::Targets;
use super::twins::TwinChoice;
use super::{TestCase, churn, combined};
use crate::monitor::FoundViolation;

/// The first runs have only a few faults at random times, which suffice for plain mistakes.
const SPARSE_RUNS: u64 = 40;

/// Up to this run, most have targeted faults, which by then have tried each injection point of a small program. Of the later
/// ones, four of five have dense faults.
const TARGETED_RUNS: u64 = 200;

/// One in this many runs has combined faults, one disturbs a recovery, one has bursts of churn, and one has a blackout.
const SPECIAL_RUNS: u64 = 8;

/// Runs with nothing but churn have few bursts, so that a later one doesn't repair the damage.
const MAX_CHURN_BURSTS: u32 = 2;

/// Protocols that agree need three nodes.
const SMALLEST_CLUSTER: u32 = 3;

/// Latencies of runs. A constant one delivers packets in the order in which they were sent, and most faults of
/// protocols need another order.
pub const LATENCIES: [Option<&str>; 4] =
    [None, Some("uniform(5ms,60ms)"), Some("uniform(5ms,60ms)"), Some("uniform(1ms,300ms)")];

/// The runs that a hunt may make.
pub struct RunSpace<'a> {
    /// The run without generated faults; its seed is the first one.
    pub start: TestCase,
    /// Whether the user gave the faults with `--faults`.
    pub user_faults: bool,
    pub generator: &'a FaultGenerator,
    /// Every second new script ends its faults by this time, so that the longest deadline is judged. The others use the whole
    /// time of faults, so that a deadline hides no later violation.
    pub early_end: Duration,
    pub twins: TwinChoice,
    /// Whether runs get other latencies than the first one.
    pub varies_latency: bool,
    /// Whether runs may have fewer instances than the first one.
    pub varies_size: bool,
    /// Runs of earlier hunts, which come first.
    pub kept: &'a [TestCase],
    pub permanent: Option<&'a PermanentFaults>,
    pub blackouts: Option<&'a Blackouts>,
    pub sites: Option<SiteFaults>,
}

impl RunSpace<'_> {
    /// A run with its own seed, latency, size and twins, and the generator for its faults.
    fn bare_case(&self, number: u64, random: &mut SplitMix64) -> (TestCase, FaultGenerator) {
        let latency = if self.varies_latency { one_of(&LATENCIES, random) } else { None };
        let instances = self.cluster_size(random);
        let script = self.twins.vary(&self.start.script, random);
        let mut generator = self.generator.for_run(instances, &script);
        if number % 2 == 1 {
            generator.until = self.early_end;
        }
        (
            TestCase { seed: self.start.seed.plus(number), instances, script, latency, ..self.start.clone() },
            generator,
        )
    }

    /// Number of instances of a run: a quarter of the runs may have fewer than the user asks for, but a majority of them.
    fn cluster_size(&self, random: &mut SplitMix64) -> u32 {
        let most = self.start.instances;
        let least = smallest_cluster(most);
        if self.varies_size && least < most && random.below(4) == 0 {
            least + random.below(most - least)
        } else {
            most
        }
    }

    /// A run in which a site fails, if its number calls for one. Half of them also have a few other faults.
    fn site_case(&self, number: u64, bare: &TestCase, random: &mut SplitMix64) -> Option<TestCase> {
        let sites = self.sites.as_ref().filter(|_| number % SPECIAL_RUNS == 5)?;
        // The sites are only known for the full number of nodes.
        let mut case = TestCase { instances: self.start.instances, ..bare.clone() };
        let generator =
            FaultGenerator { until: self.early_end, ..self.generator.for_run(case.instances, &case.script) };
        if !sites.add_to(&mut case.script, number / SPECIAL_RUNS, &generator, random) {
            return None;
        }
        if random.below(2) == 0 {
            case.script = generator.add_rules(&case.script, random);
        }
        Some(case)
    }

    /// A missed deadline does not count if faults began while it ran. Returns the run without them.
    fn without_excuse(&self, case: &TestCase, found: &FoundViolation) -> Option<TestCase> {
        let since = found.at.saturating_sub(found.within?);
        let mut calm = case.clone();
        calm.script.faults.retain(|rule| rule.when.start() < since);
        let limits = &self.generator.limits;
        let has_cause = calm.script.faults.iter().any(|rule| excuses(rule, found, limits));
        (has_cause
            && calm != *case
            && counts_as_violation(
                found,
                &calm.script,
                self.user_faults.then_some(&self.start.script),
                limits,
            ))
        .then_some(calm)
    }
}

pub struct Planner<'a> {
    space: RunSpace<'a>,
    targets: Targets<'a>,
    dense: DenseFaults,
    recoveries: Recoveries,
    /// Runs that repeat a missed deadline without its excuse.
    follow_ups: Vec<TestCase>,
}

impl<'a> Planner<'a> {
    /// `first`: the outcome of the run without generated faults.
    pub fn new(space: RunSpace<'a>, first: &RunOutcome) -> Planner<'a> {
        let targets = Targets::new(space.generator, &space.start, &first.injections.points);
        let dense = DenseFaults::new(&first.activity);
        let recoveries = Recoveries::new(
            &space.start,
            &first.injections.initiatives,
            !first.injections.files.writes.is_empty(),
        );
        Planner { space, targets, dense, recoveries, follow_ups: Vec::new() }
    }

    pub fn learn(&mut self, case: &TestCase, outcome: &RunOutcome) {
        self.dense.learn(&outcome.activity);
        self.recoveries.learn(case, &outcome.injections.initiatives, self.space.generator.until);
        // The deadlines of a core count from the last rule of its script, so the run must not add any.
        if !self.space.user_faults && case.script.core().is_some() {
            return;
        }
        self.targets.learn(case, &outcome.injections.points);
        let missed = outcome.excused.as_ref().or(outcome.found.as_ref());
        self.follow_ups.extend(missed.and_then(|found| self.space.without_excuse(case, found)));
    }

    /// The run with a number, from 0.
    pub fn case(&mut self, number: u64) -> TestCase {
        let space = &self.space;
        let known = std::iter::once(&space.start).chain(space.kept).nth(number as usize).cloned();
        if let Some(case) = known.or_else(|| self.follow_ups.pop()) {
            return case;
        }
        let random = &mut space.start.seed.stream(Purpose::HuntRun(number));
        let (bare, generator) = space.bare_case(number, random);
        if let Some(permanent) = space.permanent.filter(|_| random.below(2) == 0) {
            return self.permanent_case(permanent, bare, random);
        }
        if let Some(case) = space.site_case(number, &bare, random) {
            return case;
        }
        let mut case = self.temporary_case(number, bare, &generator, random);
        // A blackout is drawn last, so the other runs are the same with and without blackouts.
        let is_due = number > SPECIAL_RUNS && number % SPECIAL_RUNS == 1 || generator.kinds.is_empty();
        if let Some(blackouts) = self.space.blackouts.filter(|_| is_due) {
            blackouts.add_to(&mut case, &self.space.start, &generator, random);
        }
        case
    }

    fn temporary_case(
        &mut self,
        number: u64,
        bare: TestCase,
        generator: &FaultGenerator,
        random: &mut SplitMix64,
    ) -> TestCase {
        let sparse = TestCase { script: generator.add_rules(&bare.script, random), ..bare.clone() };
        if number < SPARSE_RUNS {
            return sparse;
        }
        if let Some(case) = special_case(number, &bare, generator, random) {
            return case;
        }
        if let Some(plots) = plots_of(number)
            && let Some(case) = self.recoveries.case(plots, &bare, generator, random)
        {
            return case;
        }
        let choice = random.below(8);
        let is_dense = if number < TARGETED_RUNS { choice >= 6 } else { random.below(5) > 0 };
        if is_dense {
            let mut dense = bare.clone();
            self.dense.add_to(&mut dense, generator, &self.targets, random);
            // The kinds of the hunt may allow none of its patterns.
            if dense != bare {
                return dense;
            }
        }
        let targeted = match choice {
            0..4 => Some(TestCase {
                script: self.space.start.script.clone(),
                targeted: self.targets.usual_faults(random),
                ..bare
            }),
            4 => Some(TestCase { targeted: self.targets.usual_faults(random), ..sparse.clone() }),
            5 => self.targets.rare_case(random),
            _ => None,
        };
        targeted.filter(|case| !case.targeted.is_empty()).unwrap_or(sparse)
    }

    /// Half of these runs also have faults that end, so that nodes of the core can be behind.
    fn permanent_case(
        &self,
        permanent: &PermanentFaults,
        mut case: TestCase,
        random: &mut SplitMix64,
    ) -> TestCase {
        let mut generator = FaultGenerator { until: self.space.early_end, ..self.space.generator.clone() };
        // The nodes of the core stay.
        generator.kinds.retain(|kind| !kind.is_churn());
        case.instances = generator.nodes;
        let period = self.dense.period(generator.until.as_secs_f64(), random);
        permanent.add_to(&mut case.script, &generator, period, random);
        if random.below(2) == 0 {
            case.script = generator.add_rules(&case.script, random);
        }
        case
    }
}

/// The ways in which a run may disturb a recovery. A rivalry leaves the most to chance, so it gets extra runs.
fn plots_of(number: u64) -> Option<&'static [Plot]> {
    if number % SPECIAL_RUNS == 6 {
        return Some(&PLOTS);
    }
    (number >= TARGETED_RUNS && number % (2 * SPECIAL_RUNS) == 10).then_some(&[Plot::Rivalry])
}

/// A run with combined faults or with churn, if its number calls for one and the kinds of the hunt allow it.
fn special_case(
    number: u64,
    bare: &TestCase,
    generator: &FaultGenerator,
    random: &mut SplitMix64,
) -> Option<TestCase> {
    let mut case = bare.clone();
    // These runs have odd numbers, so their faults end early enough for the longest deadline.
    match number % SPECIAL_RUNS {
        3 => combined::add_to(&mut case.script, generator, random),
        7 if generator.has_churn() && random.below(4) > 0 => {
            let period = (0.0, generator.until.as_secs_f64());
            churn::add_bursts(&mut case.script, generator, period, MAX_CHURN_BURSTS, random);
        }
        7 if generator.has_churn() => {
            let kinds = generator.kinds.iter().copied().filter(|kind| kind.is_churn()).collect();
            case.script = FaultGenerator { kinds, ..generator.clone() }.add_rules(&case.script, random);
        }
        _ => {}
    }
    (case != *bare).then_some(case)
}

/// A majority of the instances that the user asks for, and at least three.
pub fn smallest_cluster(instances: u32) -> u32 {
    (instances / 2 + 1).max(SMALLEST_CLUSTER)
}

fn excuses(rule: &FaultRule, found: &FoundViolation, limits: &FaultLimits) -> bool {
    if found.kind.awaits_convergence() {
        return rule.fault.restarts_convergence();
    }
    rule.fault.excuses_deadlines() || limits.replicated.iter().any(|group| group.is_slowed_by(&rule.fault))
}

/// Whether a violation counts: a state that must be reached within a time needs that time without faults.
/// `own` is the script of `--faults`. The program has to keep its deadlines under those faults, but a delay that the hunt has
/// added to them still restarts a convergence check.
pub fn counts_as_violation(
    found: &FoundViolation,
    script: &Script,
    own: Option<&Script>,
    limits: &FaultLimits,
) -> bool {
    let Some(within) = found.within.filter(|_| script.core().is_none()) else { return true };
    let since = found.at.saturating_sub(within);
    let can_excuse = |rule: &FaultRule| {
        own.is_none_or(|own| !rule.fault.excuses_deadlines() && !own.faults.contains(rule))
    };
    let faults = script.faults.iter().filter(|rule| can_excuse(rule) && excuses(rule, found, limits));
    let mut times = faults.flat_map(active_periods);
    !times.any(|(from, to)| from <= found.at && to.is_none_or(|to| to > since))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_needs_time_without_faults() {
        let script = Script::parse("from 10s to 20s partition {1}\nfrom 0s to 60s delay 5ms\n").unwrap();
        let limits = FaultLimits::default();
        let found = |at: u64, within: Option<u64>| FoundViolation {
            at: Duration::from_secs(at),
            instance: Some(1),
            name: "joined".to_owned(),
            message: String::new(),
            within: within.map(Duration::from_secs),
            ..FoundViolation::default()
        };
        assert!(counts_as_violation(&found(15, None), &script, None, &limits));
        assert!(counts_as_violation(&found(9, Some(9)), &script, None, &limits));
        assert!(!counts_as_violation(&found(25, Some(9)), &script, None, &limits));
        assert!(counts_as_violation(&found(30, Some(9)), &script, None, &limits));
        assert!(counts_as_violation(&found(25, Some(9)), &script, Some(&script), &limits));
    }
}
