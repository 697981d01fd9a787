//! `splay hunt`: runs many simulations with different seeds and faults until one violates a check, then
//! shrinks that run. `planner.rs` chooses the runs, with faults from `generate.rs`, `targets.rs`, `dense.rs`,
//! `combined.rs`, `recovery.rs`, `churn.rs`, `blackout.rs`, `sites.rs` and `permanent.rs`.
//! `runner.rs` executes them in processes of their own, and `shrink/` shrinks the failing one.

mod ambush;
pub mod args;
mod assumptions;
mod blackout;
mod churn;
mod combined;
mod corpus;
mod coverage_page;
mod dense;
mod draw;
mod evidence;
mod generate;
mod injection;
mod kind;
mod limits;
mod messages;
mod permanent;
mod planner;
mod pool;
mod quorums;
mod recovery;
mod report;
mod runner;
mod runners;
mod search;
mod shrink;
mod sites;
mod targets;
mod twins;
mod untried;
mod verdict;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use indicatif::ProgressBar;
use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED, STATUS_INTERRUPTED, print_status};
use splay_common::interrupt::Interrupt;
use splay_engines::input::scenario::{Scenario, ScenarioSource};
use splay_engines::sim;
use splay_model::departure::DepartureKind;
use splay_model::quantity::duration_text;
use splay_model::script::Script;
use splay_model::seed::Seed;
use splay_report::checks::Gap;
use splay_reporters::check_results::VerdictState;
use splay_reporters::progress;
use splay_reporters::results::Results;
use splay_runtime::program::Program;

use ambush::Ambush;
use args::{DEFAULT_RUNS, HuntArgs};
use blackout::Blackouts;
use corpus::Corpus;
use generate::FaultGenerator;
use kind::{DEFAULT_KINDS, FaultKind, REORDERING_KINDS};
use limits::{FaultLimits, spared_nodes};
use messages::RunOutcome;
use permanent::PermanentFaults;
use planner::{Planner, RunSpace, counts_as_violation};
use pool::RunnerPool;
use quorums::ReplicatedGroup;
use report::HuntReport;
use runners::Runners;
use search::{Search, SearchStats};
use shrink::Shrinker;
use sites::SiteFaults;
use splay_engines::sim::spec::SimSpec;
use targets::TargetedFault;
use twins::TwinChoice;

use crate::unchecked::STATUS_UNCHECKED;

/// Everything that determines a run.
#[derive(Debug, Clone, PartialEq)]
pub struct TestCase {
    pub seed: Seed,
    pub instances: u32,
    /// Virtual time at which the run stops.
    pub limit: Duration,
    /// Faults of the run.
    pub script: Script,
    /// Latency of its network, as `--latency` takes it; `None`: that of the command line.
    pub latency: Option<&'static str>,
    /// More faults, whose times the run finds.
    pub targeted: Vec<TargetedFault>,
    pub ambushes: Vec<Ambush>,
}

impl TestCase {
    /// A run on the command line's network, with only the faults of a script.
    fn plain(seed: Seed, instances: u32, limit: Duration, script: Script) -> TestCase {
        TestCase { seed, instances, limit, script, latency: None, targeted: Vec::new(), ambushes: Vec::new() }
    }
}

/// Shared by search and shrinking: the progress line, and whether the user pressed Ctrl-C.
pub struct SearchControl<'a> {
    interrupt: &'a Interrupt,
    bar: Option<&'a ProgressBar>,
}

impl SearchControl<'_> {
    fn is_interrupted(&self) -> bool {
        self.interrupt.is_requested()
    }

    fn show_progress(&self, line: impl FnOnce() -> String) {
        if let Some(bar) = self.bar {
            bar.set_message(line());
            bar.tick();
        }
    }
}

/// Searches, or serves as a runner of another hunt.
pub fn execute(args: &HuntArgs) -> Result<ExitCode, Failure> {
    match &args.runner {
        Some(spec) => runner::serve(spec),
        None => run(args),
    }
}

/// Searches for a violation, shrinks it and reports it.
fn run(args: &HuntArgs) -> Result<ExitCode, Failure> {
    args.world.engine.network.check_units()?;
    let own = script(args)?;
    let spec = args.spec()?;
    // Errors of the application and the network are reported once, before any runner starts.
    Program::load(&spec.common.app)?;
    let groups = spec.groups.clone().with_sites(sim::options::sites(&spec, &sim::options::network(&spec)?));
    if let (Some(path), Some(_)) = (&spec.common.churn, sim::options::scenario(&spec)?.faults()) {
        return Err(Failure::Usage(format!(
            "{}: the --churn script of a hunt can't contain faults; pass them with --faults",
            path.display()
        )));
    }
    splay_engines::spec::viewer_words(&spec.common.app)?;
    let results = Results::begin(&args.world.results.runs, &spec.name)?;
    let interrupt = Interrupt::listen(|| {})?;
    let user_faults = own.is_some();
    let kinds = match (&args.kinds[..], user_faults) {
        ([], true) => REORDERING_KINDS.to_vec(),
        ([], false) => [&DEFAULT_KINDS[..], &[FaultKind::Blackout]].concat(),
        (kinds, _) => kinds.to_vec(),
    };
    let has_disk_kind = kinds.iter().any(|kind| kind.needs_sandbox());
    sim::options::warn_of_disk_faults(&spec, own.as_ref(), has_disk_kind);
    let spared =
        spared_nodes(&args.spare, &groups).map_err(|error| Failure::Usage(format!("--spare: {error}")))?;
    let limits = FaultLimits {
        spared,
        at_most: args.at_most.clone(),
        replicated: ReplicatedGroup::of_job(&spec.groups),
        has_short_delays: user_faults,
    };
    let twins = TwinChoice::new(args.twins.unwrap_or(0), spec.instances, &limits).map_err(Failure::Usage)?;
    let script = twins.first(&own.unwrap_or_default());
    let has_twins = script.twin_count() > 0;
    let has_fixed_size = spec.common.churn.is_some() || !spec.groups.is_empty() || has_twins;
    if args.twins.is_some_and(|count| count > 0 && count + 1 == spec.instances) {
        note("only one node has no twin, so checks can't compare nodes");
    }
    let takes_churn = spec.common.churn.is_none() && !has_twins;
    if !takes_churn && kinds.iter().any(|kind| kind.is_churn()) {
        return Err(Failure::Usage(
            "--kinds: joins and leaves can't be combined with --churn or twins".into(),
        ));
    }
    warn_of_single_node(&spec);
    if let Some(count) = args.world.results.runs.to_str().and_then(|name| name.parse::<u64>().ok()) {
        print_status(&format!(
            "warning: --runs names the folder for the results; for {count} runs, use --seeds {count}"
        ));
    }
    let until = spec.common.deadline() * 3 / 5;
    let generator = FaultGenerator { nodes: spec.instances, twins: Vec::new(), until, kinds, limits };
    let start = TestCase::plain(spec.seed(), spec.instances, spec.common.deadline(), script);
    let corpus = args.corpus.as_deref().map(|folder| Corpus::open(folder, &start)).transpose()?;
    let mut stats = SearchStats::default();
    let mut pool = RunnerPool::new(Runners::start(args, &spec, &interrupt)?, generator);
    let judge_after = if has_twins {
        start.limit.max(verdict::NEVER)
    } else {
        verdict::judge_after(&start, pool.generator.until)
    };
    (pool.judge_after, pool.own_faults) = (Some(judge_after), user_faults.then(|| start.script.clone()));
    pool.failures = args.failures;
    pool.with_churn = spec.common.churn.is_some().then(|| spec.clone());
    // Only this run has no faults of the hunt's own, so its departures are the user's doing.
    pool.audits = true;
    let mut first = run_once(&start, &mut pool, &interrupt)?;
    pool.audits = false;
    for departure in first.departures.iter().filter(|one| one.kind != DepartureKind::HashedAddresses) {
        print_status(&departure.labelled());
    }
    // The search makes this run again, and a runner tells things once.
    stats.add_seen(1, &first.seen);
    stats.usual_ends = first.finished;
    // Runs with permanent faults have no verdict, and a program may have other deadlines then.
    let deadlines = if args.permanent && first.verdict != VerdictState::Absent {
        pool.judge_after = Some(start.limit.max(verdict::NEVER));
        run_once(&start, &mut pool, &interrupt)?
    } else {
        first.clone()
    };
    let early_end = latest_fault(start.limit, until, deadlines.longest_wait);
    pool.needs_verdict = !has_twins && verdict::is_judged(&first, judge_after, start.limit);
    pool.judge_after = (pool.needs_verdict || has_twins).then_some(judge_after);
    if !pool.failures
        && first.found.is_none()
        && let Some(error) = error_without_faults(&start, &first, &mut pool, &interrupt)?
    {
        note(&format!("the program fails even without faults: {error}"));
        // Nodes fail when they wait for a verdict in vain, and the missing verdict is the better report.
        let lacks_verdict = pool.needs_verdict && first.verdict != VerdictState::Given;
        pool.failures = !lacks_verdict;
    }
    assumptions::take_groups(&mut first.tolerated, &groups, &mut pool.generator)?;
    let may_crash_for_good = pool.generator.kinds.contains(&FaultKind::Crash);
    if args.kinds.is_empty() {
        if !user_faults {
            assumptions::add_tolerated(&first.tolerated, &mut pool.generator)?;
        }
        assumptions::apply(&first.assumptions, &groups, args.permanent, &mut pool.generator)?;
        pool.generator.kinds.retain(|kind| takes_churn || !kind.is_churn());
    }
    if !spec.common.sandbox {
        assumptions::refuse_disk_faults(&first.tolerated, &pool.generator)?;
    }
    assumptions::note_untried(&first.tolerated, &pool.generator);
    if pool.needs_verdict {
        // The first instance is the judge.
        pool.generator.limits.spare_from_churn(1);
    }
    let is_requested = !args.kinds.is_empty() || first.tolerated.contains(&FaultKind::Blackout.name());
    let blackouts = plan_blackouts(is_requested, &start, &first, early_end, &mut pool, &interrupt)?;
    let generator = pool.generator.clone();
    let permanent = args
        .permanent
        .then(|| PermanentFaults::new(&generator, &groups, &deadlines.waiting_nodes, may_crash_for_good))
        .transpose();
    let permanent = permanent.map_err(|error| Failure::Usage(format!("--permanent: {error}")))?;
    if args.permanent && deadlines.longest_wait.is_none() {
        note(
            "--permanent can't check for progress, because the program calls neither check.eventually nor check.converges",
        );
    }
    let bar = if args.world.results.no_progress || args.json { None } else { progress::bar() };
    let control = SearchControl { interrupt: &interrupt, bar: bar.as_ref() };
    let runs = args.seeds.unwrap_or(if args.budget.is_some() { u64::MAX } else { DEFAULT_RUNS });
    let space = RunSpace {
        start,
        user_faults,
        generator: &generator,
        early_end,
        twins,
        permanent,
        blackouts,
        sites: SiteFaults::new(groups.sites()),
        varies_latency: args.world.engine.network.has_default_latency(),
        varies_size: !user_faults && !has_fixed_size,
        kept: corpus.as_ref().map_or(&[], |corpus| &corpus.cases),
    };
    let search = Search { planner: Planner::new(space, &first), runs, budget: args.budget };
    let failing = search.run(&mut pool, &mut stats, &control);
    let missing_verdict = if has_twins { Gap::Twins } else { Gap::DuringFaults };
    let is_ignored = first.verdict != VerdictState::Absent && !pool.needs_verdict;
    stats.conclude(&first.checks, is_ignored.then_some(missing_verdict));
    results.write(coverage_page::FILE, coverage_page::page(&spec.name, &stats).as_bytes())?;
    if let Some(corpus) = &corpus {
        stats.productive.iter().try_for_each(|case| corpus.keep(case))?;
    }
    stats.awaits_progress = deadlines.longest_wait.is_some();
    let mut report = HuntReport::new(args, &spec, &results, stats);
    if let Some(failing) = failing? {
        report.save_original(&failing, &pool)?;
        let mut shrinker = Shrinker {
            pool: &mut pool,
            control: &control,
            found: failing.found.clone(),
            events: u32::MAX,
            most_events: u32::MAX,
            longest: Duration::MAX,
            generator: &generator,
            user_faults,
            may_reduce_instances: !has_fixed_size && failing.case.script.core().is_none(),
            most_rules: failing.case.script.faults.len(),
            runs: 0,
            passing_sizes: BTreeMap::new(),
        };
        let before = shrinker.run_detailed(&failing.case)?;
        if let Some(before) = &before {
            (shrinker.events, shrinker.most_events) = (before.events.all(), before.events.all());
            shrinker.longest = before.now;
        }
        let smallest = shrinker.shrink(failing.case.clone(), &failing.targeted)?;
        let after = shrinker.run_detailed(&smallest)?;
        let runs = shrinker.runs;
        if let Some(corpus) = &corpus {
            corpus.keep(&smallest)?;
        }
        report.add_violation(failing, smallest, &pool, [before, after], runs, &interrupt)?;
    }
    if let Some(bar) = &bar {
        bar.finish_and_clear();
    }
    drop(pool);
    report.print(control.is_interrupted())?;
    Ok(ExitCode::from(match () {
        () if report.is_violated() => STATUS_INSTANCE_FAILED,
        () if control.is_interrupted() => STATUS_INTERRUPTED,
        () if report.unchecked().is_some() => STATUS_UNCHECKED,
        () => 0,
    }))
}

/// Decides whether the hunt has [blackouts](blackout). They have runs of their own, so they leave the generator's kinds.
fn plan_blackouts(
    is_requested: bool,
    start: &TestCase,
    first: &RunOutcome,
    until: Duration,
    pool: &mut RunnerPool,
    interrupt: &Interrupt,
) -> Result<Option<Blackouts>, Failure> {
    let (files, kinds) = (&first.injections.files, &mut pool.generator.kinds);
    let may_recover =
        kinds.contains(&FaultKind::Restart) && !files.writes.is_empty() && first.found.is_none();
    if kinds.extract_if(.., |kind| *kind == FaultKind::Blackout).count() == 0
        || !(is_requested || may_recover)
    {
        return Ok(None);
    }
    let Some(blackouts) = Blackouts::new(&pool.generator, &files.writes) else {
        note("skipping blackout faults, because too few nodes are allowed to restart");
        return Ok(None);
    };
    let reason = if is_requested {
        None
    } else if files.has_synced {
        let clean = blackouts.clean_restarts(start, until);
        let found = run_once(&clean, pool, interrupt)?.found;
        let found =
            found.filter(|found| counts_as_violation(found, &clean.script, None, &pool.generator.limits));
        found.map(|found| format!("`{}` is violated even when all nodes restart cleanly", found.name))
    } else {
        Some("the program never syncs its files".to_owned())
    };
    let Some(reason) = reason else { return Ok(Some(blackouts)) };
    note(&format!(
        "skipping blackout faults, because {reason}; if the program should survive a power failure of all nodes, add \
        `check.tolerates \"blackout\"`"
    ));
    Ok(None)
}

/// `-n` has the default 1, with which no fault of the network has any effect.
pub(crate) fn warn_of_single_node(spec: &SimSpec) {
    if spec.instances == 1 {
        print_status(
            "warning: the runs have only one node, so no communication is tested; use -n to add more",
        );
    }
}

/// The error with which an instance or a thread fails even without the faults of `--faults`.
fn error_without_faults(
    start: &TestCase,
    first: &RunOutcome,
    pool: &mut RunnerPool,
    interrupt: &Interrupt,
) -> Result<Option<String>, Failure> {
    let mut failure = first.failure.clone();
    if failure.is_some() && !start.script.faults.is_empty() {
        let calm = TestCase { script: Script::default(), ..start.clone() };
        failure = run_once(&calm, pool, interrupt)?.failure;
    }
    Ok(failure.map(|(_, error)| error))
}

/// Executes one run, and waits for it. The one without generated faults shows the application's injection points, deadlines and
/// assumptions.
fn run_once(start: &TestCase, pool: &mut RunnerPool, interrupt: &Interrupt) -> Result<RunOutcome, Failure> {
    pool.submit(start.clone(), false);
    while !interrupt.is_requested() {
        if let Some(run) = pool.next_outcome()? {
            return Ok(run.outcome);
        }
    }
    Ok(RunOutcome::default())
}

/// The latest end of faults that leaves time for the program's deadlines, which count only without faults.
fn latest_fault(run_time: Duration, fault_phase: Duration, longest_wait: Option<Duration>) -> Duration {
    let Some(wait) = longest_wait else { return fault_phase };
    let latest = run_time.saturating_sub(wait + QUIET_MARGIN);
    if latest < fault_phase / 2 {
        let (limit, needed) = (duration_text(run_time), duration_text(2 * (wait + QUIET_MARGIN)));
        print_status(&format!(
            "warning: a condition has {} to become true, but runs last only {limit}, so most faults come too late \
            to test it; try --for {needed}",
            duration_text(wait)
        ));
    }
    if latest.is_zero() { fault_phase } else { latest.min(fault_phase) }
}

/// Time after the last fault before a condition has its own time.
const QUIET_MARGIN: Duration = Duration::from_secs(1);

/// The faults of `--faults`.
fn script(args: &HuntArgs) -> Result<Option<Script>, Failure> {
    let Some(path) = &args.world.common.faults else { return Ok(None) };
    let loaded = Scenario::load(&ScenarioSource {
        faults: Some(path),
        run_seed: args.world.common.seed(),
        ..ScenarioSource::default()
    })?;
    if loaded.churn.is_some() {
        let message = format!(
            "{}: the --faults script of a hunt can't contain churn; pass it with --churn",
            path.display()
        );
        return Err(Failure::Usage(message));
    }
    let spec = args.spec()?;
    let nodes = spec.instances;
    let loaded = loaded.with_groups(&spec.groups, nodes, &spec.site_source())?;
    let twins = loaded.twins(nodes)?.len() as u32;
    if twins > 0 && (args.twins.is_some() || args.world.common.churn.is_some()) {
        return Err(Failure::Usage(format!(
            "{}: a script with twins can't be combined with --twins or --churn",
            path.display()
        )));
    }
    loaded.fault_plan(nodes + twins, args.world.common.seed())?;
    Ok(loaded.faults().cloned())
}

fn note(message: &str) {
    print_status(&format!("note: {message}"));
}
