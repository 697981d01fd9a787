//! A runner of a hunt: executes runs that standard input requests, one after the other. Each run finds memory
//! in the state that the first one found (see the runtime's arena), so it equals the run of `splay sim`.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::{self, BufRead};
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_engines::failure::Failure;
use splay_engines::input::network_options::be_silent_about_topologies;
use splay_engines::input::scenario::Scenario;
use splay_engines::report::options::Options;
use splay_engines::sim::folders::InstanceFolders;
use splay_engines::sim::fork::{available_memory, leave, own_memory};
use splay_engines::sim::options;
use splay_model::script::{FaultRule, Script};
use splay_runtime::program::Program;
use splay_runtime::real::thread_time;

use super::args::HuntArgs;
use super::checkpoint::{Checkpoint, Created, collect_ended_children};
use super::messages::{RunOutcome, RunRequest, write_line};
use super::moments::Moments;
use super::monitor::{Judgement, ObservedRun};

/// Least processor time between two checkpoints of a run. A checkpoint takes some milliseconds ...
const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(40);

/// ... and the run then copies the pages that it changes.
const CHECKPOINT_INTERVAL_PER_MB: Duration = Duration::from_millis(2);

/// Checkpoints of a run, at most.
const MAX_CHECKPOINTS: u32 = 6;

/// Serves requests until standard input ends.
pub fn serve(args: &HuntArgs) -> Result<ExitCode, Failure> {
    // A hunt that is killed leaves no process behind.
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
        .map_err(|error| Failure::Worker(error.into()))?;
    be_silent_about_topologies();
    let program = Arc::new(Program::load(&args.world.app)?);
    // The hunt knows what this process has told it before.
    let mut known = BTreeSet::new();
    for line in io::stdin().lock().lines() {
        let line = line.map_err(Failure::Input)?;
        let request: RunRequest =
            serde_json::from_str(&line).map_err(|error| Failure::Input(io::Error::from(error)))?;
        let resumed = request.resume.as_ref().and_then(|checkpoint| checkpoint.resume(&request));
        let mut outcome = resumed.map_or_else(|| run(args, &program, request), Ok)?;
        outcome.seen.retain(|label| known.insert(label.clone()));
        write_line(io::stdout(), &outcome).map_err(Failure::Output)?;
        collect_ended_children();
    }
    Ok(ExitCode::SUCCESS)
}

/// Makes a run from its start. Forks of its checkpoints continue here as other runs, and do not return.
fn run(args: &HuntArgs, program: &Arc<Program>, mut request: RunRequest) -> Result<RunOutcome, Failure> {
    let mut sim = args.simulation();
    (sim.world.seed, sim.world.instances, sim.time_limit) = (request.seed, request.instances, request.limit);
    sim.judge_after = request.judge_after;
    if let Some(latency) = &request.latency {
        sim.world.network = sim.world.network.with_latency(latency);
    }
    let options = Options::simulated(&sim)?;
    let scenario = with_faults(options::scenario(&options)?, &request)?;
    let mut files = InstanceFolders::temporary("hunt", true)?;
    let config =
        options::configuration(&options, &scenario, program.clone(), options::network(&options)?, &files)?;
    let verdict_after = request.judge_after.filter(|_| request.needs_verdict);
    let judgement = Judgement { failures: args.failures, check_time: options.check_time, verdict_after };
    let mut run = ObservedRun::new(config, judgement, request.detailed)?;
    let moments = Rc::new(RefCell::new(Moments::new(
        request.generator.clone(),
        rules(&scenario),
        request.aims.clone(),
    )));
    let striker = moments.clone();
    run.simulation.strike(Box::new(move |step| striker.borrow_mut().before(step)));

    let (mut checkpoints, mut caller, mut shared) = (Vec::new(), None, Duration::ZERO);
    let mut last = (Duration::ZERO, thread_time());
    while run.advance(request.limit)? {
        let now = run.simulation.now();
        if !(is_checkpoint_due(&request, now, last.0)
            && run.simulation.can_branch(&files.path())
            && is_affordable(last.1))
        {
            continue;
        }
        match Checkpoint::create(&mut run.simulation, &mut files, &mut caller) {
            Some(Created::Kept(checkpoint)) => checkpoints.push(checkpoint),
            Some(Created::Resumed(other, connection)) => {
                (request, caller, shared, checkpoints) = (*other, Some(connection), now, Vec::new());
                let scenario = with_faults(Scenario::default(), &request)?;
                run.simulation.change_faults(scenario.plan_or_empty(options.instances, options.seed)?);
                moments.borrow_mut().continue_with(rules(&scenario));
            }
            None => {}
        }
        last = (now, thread_time());
    }
    // The end of the run has no moments.
    run.simulation.strike(Box::new(|_| None));
    let mut moments = moments.borrow_mut();
    let outcome = RunOutcome {
        moments: std::mem::take(&mut moments.counts).into_iter().collect(),
        strikes: std::mem::take(&mut moments.strikes),
        struck_moments: std::mem::take(&mut moments.sentences),
        checkpoints,
        shared,
        ..run.finish()
    };
    let Some(caller) = caller else { return Ok(outcome) };
    drop(files);
    leave(write_line(caller, &outcome).is_err().into())
}

/// Whether a checkpoint at virtual time `now` is of use. `last`: the time of the one before.
fn is_checkpoint_due(request: &RunRequest, now: Duration, last: Duration) -> bool {
    // Other runs differ before the last fault ends.
    let until = request.generator.until.min(request.limit);
    request.keeps_checkpoints && now <= until && now >= last + until / MAX_CHECKPOINTS
}

/// Whether a checkpoint costs little beside the processor time `since` the one before, and fits into memory.
fn is_affordable(since: Duration) -> bool {
    let Some(spare) = thread_time().checked_sub(since + CHECKPOINT_INTERVAL) else { return false };
    let memory = own_memory();
    spare >= CHECKPOINT_INTERVAL_PER_MB * (memory >> 20) as u32 && available_memory() / 8 > memory
}

fn with_faults(scenario: Scenario, request: &RunRequest) -> Result<Scenario, Failure> {
    let path = PathBuf::from("found.faults");
    let script =
        if request.faults.is_empty() { Ok(Script::default()) } else { Script::parse(&request.faults) };
    let script = script.map_err(|error| Failure::Source { path: path.clone(), error })?;
    Ok(scenario.with_faults(path, script))
}

fn rules(scenario: &Scenario) -> Vec<FaultRule> {
    scenario.faults().map_or(Vec::new(), |script| script.faults.clone())
}
