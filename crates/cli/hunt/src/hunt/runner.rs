//! A runner of a hunt: executes runs that standard input requests, one after the other. Each run finds memory
//! in the state that the first one found (see the runtime's arena), so it equals the run of `splay sim`.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::{self, BufRead};
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;

use splay_common::failure::{Failure, STATUS_MACHINE};
use splay_common::pool::write_line;
use splay_engines::input::scenario::Scenario;
use splay_engines::input::topology::be_silent_about_topologies;
use splay_engines::sim::folders::InstanceFolders;
use splay_engines::sim::options;
use splay_engines::sim::spec::SimSpec;
use splay_model::script::Script;
use splay_report::Engine;
use splay_runtime::program::Program;

use super::injection::Injector;
use super::messages::{Injections, RunOutcome, RunRequest};
use crate::monitor::{Judgement, observe};

/// Serves requests until standard input ends.
pub fn serve(base: &SimSpec) -> Result<ExitCode, Failure> {
    // A hunt that is killed leaves no process behind.
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
        .map_err(Failure::system("watch the parent process"))?;
    splay_engines::memory_guard::watch(|| std::process::exit(STATUS_MACHINE.into()))?;
    be_silent_about_topologies();
    let program = Arc::new(base.load_program()?);
    // The hunt knows what this process has told it before.
    let mut known = BTreeSet::new();
    for line in io::stdin().lock().lines() {
        let line = line.map_err(Failure::Input)?;
        let request: RunRequest =
            serde_json::from_str(&line).map_err(|error| Failure::Input(io::Error::from(error)))?;
        let mut outcome = run(base, &program, request)?;
        outcome.seen.retain(|label| known.insert(label.clone()));
        write_line(io::stdout(), &outcome).map_err(Failure::Output)?;
    }
    Ok(ExitCode::SUCCESS)
}

fn run(base: &SimSpec, program: &Arc<Program>, request: RunRequest) -> Result<RunOutcome, Failure> {
    let mut spec = base.varied(request.seed, request.instances)?;
    spec.common.time_limit = Some(request.limit);
    spec.engine.rules.judge_after = request.judge_after;
    spec.engine.rules.excuse_deadlines = request.excuse_deadlines;
    if let Some(latency) = &request.latency {
        spec.engine.network = spec.engine.network.with_latency(latency);
    }
    let scenario = with_faults(options::scenario(&spec)?, &request)?;
    spec.twins = scenario.twins(spec.instances)?;
    spec.instances += spec.twins.len() as u32;
    let files = InstanceFolders::temporary("hunt")?;
    let config = options::configuration(&spec, &scenario, program.clone(), options::network(&spec)?, &files)?;
    let verdict_after = request.judge_after.filter(|_| request.needs_verdict);
    let judgement = Judgement { check_time: spec.common.check_time, verdict_after };
    let rules = scenario.faults().map_or(Vec::new(), |script| script.faults.clone());
    let injector =
        Rc::new(RefCell::new(Injector::new(request.generator, rules, request.targeted, &request.ambushes)));
    let hooked = injector.clone();
    let audit = if request.audits {
        scenario.audit(scenario.plan_or_empty(spec.instances, spec.seed())?, Engine::Simulator, request.limit)
    } else {
        None
    };
    let outcome = observe(config, request.limit, judgement, request.detailed, audit, |simulation| {
        simulation.strike(Box::new(move |step| hooked.borrow_mut().before(step)));
    })?;
    let mut injector = injector.borrow_mut();
    let injections = Injections {
        points: std::mem::take(&mut injector.points.counts).into_iter().collect(),
        has_ignored_points: injector.points.has_ignored,
        injected: std::mem::take(&mut injector.injected),
        initiatives: std::mem::take(&mut injector.initiatives),
        sentences: std::mem::take(&mut injector.sentences),
        files: std::mem::take(&mut injector.files),
    };
    Ok(RunOutcome { injections, ..outcome })
}

fn with_faults(scenario: Scenario, request: &RunRequest) -> Result<Scenario, Failure> {
    let path = PathBuf::from("found.faults");
    let script =
        if request.faults.is_empty() { Ok(Script::default()) } else { Script::parse(&request.faults) };
    let script = script.map_err(|error| Failure::Source { path: path.clone(), error })?;
    Ok(scenario.with_faults(path, script))
}
