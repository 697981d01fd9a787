//! `splay hunt`: runs many simulations with different seeds and faults until one violates a check, then
//! shrinks that run. `plan/` decides what the hunt may try. `planner.rs` chooses the runs, with faults from `generate.rs`,
//! `targets.rs`, `dense.rs`, `combined.rs`, `recovery.rs`, `churn.rs`, `blackout.rs`, `sites.rs` and `permanent.rs`.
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
mod plan;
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
use splay_engines::input::topology::SiteSource;
use splay_engines::sim;
use splay_engines::sim::spec::SimSpec;
use splay_model::groups::Groups;
use splay_model::script::Script;
use splay_model::seed::Seed;
use splay_reporters::progress;
use splay_reporters::results::Results;
use splay_runtime::program::Program;

use ambush::Ambush;
use args::HuntArgs;
use corpus::Corpus;
use messages::RunOutcome;
use plan::{DraftPlan, HuntPlan, Remarks};
use planner::Planner;
use pool::RunnerPool;
use report::HuntReport;
use runners::Runners;
use search::{FailingRun, Search, SearchStats};
use shrink::Shrinker;
use targets::TargetedFault;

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
        None => run(&args.clone().resolve_seeds()?),
    }
}

/// With this many seeds, it is very unlikely that all draw the same nodes for a site.
const COMPARED_PLACEMENTS: u64 = 16;

/// Searches for a violation, shrinks it and reports it.
fn run(args: &HuntArgs) -> Result<ExitCode, Failure> {
    let own = script(args)?;
    args.world.spec().check()?;
    let spec = args.spec()?;
    let groups = check_inputs(&spec)?;
    check_site_names(&spec, args.spare.iter().filter_map(limits::Spare::name))?;
    let results = Results::begin(&args.world.results.runs, &spec.name)?;
    let interrupt = Interrupt::listen(|| {})?;

    let draft = printing_remarks(|remarks| DraftPlan::new(args, &spec, own, groups, remarks))?;
    warn_of_single_node(&spec);
    let first = draft.first_trial();
    let corpus = args.corpus.as_deref().map(|folder| Corpus::open(folder, &first.case)).transpose()?;
    let mut pool = RunnerPool::new(Runners::start(args, &spec, &interrupt)?, &spec, first.settings);
    let plan = complete_plan(draft, &mut pool, &interrupt)?;

    let bar = if args.world.results.no_progress || args.json { None } else { progress::bar() };
    let control = SearchControl { interrupt: &interrupt, bar: bar.as_ref() };
    let runs = args.max_runs();
    let space = plan.space(corpus.as_ref().map_or(&[], |corpus| &corpus.cases));
    let search = Search { planner: Planner::new(space, &plan.first), runs, budget: args.budget };
    let mut stats = SearchStats::new(&plan);
    let failing = search.run(&mut pool, &mut stats, &control);
    stats.conclude(&plan.first.checks, plan.verdict_gap());
    let untried = untried::Untried::of(&stats, &spec).text();
    results.write(coverage_page::FILE, coverage_page::page(&spec.name, &stats, &untried).as_bytes())?;
    if let Some(corpus) = &corpus {
        stats.productive.iter().try_for_each(|case| corpus.keep(case))?;
    }

    let mut report = HuntReport::new(args, &spec, &results, stats);
    if let Some(failing) = failing? {
        shrink_violation(failing, &plan, &mut pool, &control, corpus.as_ref(), &mut report)?;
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

/// Reports errors in the application and the network once, before any runner starts. Returns the groups, with their sites.
fn check_inputs(spec: &SimSpec) -> Result<Groups, Failure> {
    Program::load(&spec.common.app)?;
    let groups = spec.groups.clone().with_sites(sim::options::sites(spec, &sim::options::network(spec)?));
    if let (Some(path), Some(_)) = (&spec.common.churn, sim::options::scenario(spec)?.faults()) {
        return Err(Failure::Usage(format!(
            "{}: the --churn script of a hunt can't contain faults; pass them with --faults",
            path.display()
        )));
    }
    splay_engines::spec::viewer_words(&spec.common.app)?;
    Ok(groups)
}

/// A hunt looks a name up once, but each of its seeds may draw other sites.
fn check_site_names<'a>(spec: &SimSpec, names: impl Iterator<Item = &'a str>) -> Result<(), Failure> {
    let names = Vec::from_iter(names.filter(|name| !spec.groups.has(name)));
    if names.is_empty() {
        return Ok(());
    }
    let placed = |offset| {
        let source = SiteSource { seed: spec.seed().plus(offset), ..spec.site_source() };
        source.sites(spec.nodes(), &spec.groups).map(|sites| spec.groups.clone().with_sites(sites))
    };
    let first = placed(0)?;
    for offset in 1..COMPARED_PLACEMENTS {
        let other = placed(offset)?;
        if let Some(name) = names.iter().find(|name| first.members(name) != other.members(name)) {
            return Err(Failure::Usage(format!(
                "`{name}` has other nodes in each run of the hunt, because the seed draws the sites; pin a group there, as \
                 in --groups NAME=1@SITE, and name that group"
            )));
        }
    }
    Ok(())
}

/// Executes the trial runs that the plan asks for, and leaves the pool with the settings for the search.
fn complete_plan(
    mut draft: DraftPlan<'_>,
    pool: &mut RunnerPool,
    interrupt: &Interrupt,
) -> Result<HuntPlan, Failure> {
    let mut next = Some(draft.first_trial());
    while let Some(trial) = next {
        pool.settings = trial.settings.clone();
        let outcome = run_once(&trial.case, pool, interrupt)?;
        next = printing_remarks(|remarks| draft.learn(&trial, outcome, remarks))?;
    }
    let plan = printing_remarks(|remarks| draft.finish(remarks))?;
    pool.settings = plan.settings.clone();
    Ok(plan)
}

/// Takes a step of planning and prints its remarks, even if it fails.
fn printing_remarks<T>(step: impl FnOnce(&mut Remarks) -> T) -> T {
    let mut remarks = Remarks::default();
    let result = step(&mut remarks);
    for line in &remarks.0 {
        print_status(line);
    }
    result
}

/// Shrinks a failing run, and adds it to the report and the corpus.
fn shrink_violation(
    failing: FailingRun,
    plan: &HuntPlan,
    pool: &mut RunnerPool,
    control: &SearchControl<'_>,
    corpus: Option<&Corpus>,
    report: &mut HuntReport<'_>,
) -> Result<(), Failure> {
    report.save_original(&failing, pool)?;
    let mut shrinker = Shrinker {
        pool,
        control,
        found: failing.found.clone(),
        events: u32::MAX,
        most_events: u32::MAX,
        longest: Duration::MAX,
        generator: &plan.settings.generator,
        user_faults: plan.has_user_faults(),
        may_reduce_instances: !plan.has_fixed_size && failing.case.script.core().is_none(),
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
    if let Some(corpus) = corpus {
        corpus.keep(&smallest)?;
    }
    report.add_violation(failing, smallest, pool, [before, after], runs, control.interrupt)
}

/// `-n` has the default 1, with which no fault of the network has any effect.
pub(crate) fn warn_of_single_node(spec: &SimSpec) {
    if spec.instances == 1 {
        print_status(
            "warning: the runs have only one node, so no communication is tested; use -n to add more",
        );
    }
}

/// Executes one run, and waits for it.
fn run_once(case: &TestCase, pool: &mut RunnerPool, interrupt: &Interrupt) -> Result<RunOutcome, Failure> {
    pool.submit(case.clone(), false);
    while !interrupt.is_requested() {
        if let Some(run) = pool.next_outcome()? {
            return Ok(run.outcome);
        }
    }
    Ok(RunOutcome::default())
}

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
    if let Some(script) = loaded.faults() {
        check_site_names(&spec, script.names_of_job().map(|(name, _)| name.as_str()))?;
    }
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
