//! Makes a job from the options of `splay run --on`, and refuses those that cannot work on other machines.

use std::time::Duration;

use splay_common::failure::Failure;
use splay_common::program_files::read_program;
use splay_engines::input::scenario::Scenario;
use splay_engines::run::{self, args::Jit, args::RunArgs};
use splay_engines::spec::RunSpec;
use splay_machines::Target;
use splay_model::Limits;
use splay_model::churn::{ChurnSchedule, NodeAction};
use splay_model::quantity::{duration_text, size_text};
use splay_protocol::api::Submit;
use splay_protocol::submission::Submission;
use splay_reporters::warnings::note;
use splay_runtime::program::Program;

use super::RunCommand;
use crate::testbed::job_files;
use crate::testbed::up::{MAX_SLICE, MAX_UPLOAD_BYTES, job_defaults};

/// The shortest time that a controller gives a job.
const MIN_TIME_LIMIT: Duration = Duration::from_secs(1);

pub fn prepare(target: &Target, command: &RunCommand) -> Result<(Scenario, RunSpec, Submit), Failure> {
    let (scenario, mut spec, _) = run::prepare_for(&command.run, true)?;
    refuse_local_options(&command.run)?;
    scenario.warn();
    Program::load(&spec.app)?;
    spec.max_memory_bytes.get_or_insert(job_defaults().limits.max_memory_bytes);
    let network = command.network.network.map(|network| ("--network", network.to_string()));
    let sent = command.files.iter().map(|path| ("--file", path.display().to_string()));
    spec.move_to_machines(target.to_string(), network.into_iter().chain(sent).collect());
    let files = job_files::collect(&spec.app, read_program(&spec.app)?, &command.files)?;
    if files.bytes > MAX_UPLOAD_BYTES {
        let (size, limit) = (size_text(files.bytes), size_text(MAX_UPLOAD_BYTES));
        return Err(Failure::Usage(format!("--file: the files total {size}, but the limit is {limit}")));
    }
    let submission = submission(&spec, &scenario)?;
    Ok((scenario, spec, Submit { submission, app: files.app, files: files.files, native: Vec::new() }))
}

fn refuse_local_options(args: &RunArgs) -> Result<(), Failure> {
    let one_process = "it needs all instances in one process";
    let slices = format!("a slice there lasts at most {}", duration_text(MAX_SLICE));
    let refusals = [
        (args.first_port.is_some(), "--first-port", "each machine chooses free ports"),
        (args.workers.is_some(), "--workers", "each machine uses its cores"),
        (args.jit == Jit::On, "--jit on", "the instances run in the sandbox"),
        (args.slice.0.is_none_or(|slice| slice > MAX_SLICE), "this --slice", &slices),
        (
            args.time_limit.is_some_and(|limit| limit < MIN_TIME_LIMIT),
            "this --for",
            "a job must last at least 1s",
        ),
        (args.trace.is_some(), "--trace", one_process),
        (args.attach, "--attach", one_process),
        (args.output.profile, "--profile", one_process),
    ];
    match refusals.iter().find(|(is_given, ..)| *is_given) {
        Some((_, option, why)) => Err(Failure::Usage(format!("{option} does not work with --on: {why}"))),
        None => Ok(()),
    }
}

fn submission(spec: &RunSpec, scenario: &Scenario) -> Result<Submission, Failure> {
    let mut environment = spec.groups.environment();
    spec.queues.add_to(&mut environment);
    let topology = spec.topology.as_deref().map(|name| run::placed_topology(name, spec)).transpose()?;
    let topology = topology.map(|placed| placed.submit(&mut environment));
    let schedule = scenario.schedule();
    let events = schedule.as_ref().map(ChurnSchedule::events).unwrap_or_default();
    // A job has one grace time, for leaves and for its end. A local run gives none at its end.
    let mut rules = scenario.faults().into_iter().flat_map(|script| &script.faults);
    let has_leaves = events.iter().any(|event| event.action == NodeAction::Leave)
        || rules.any(|rule| rule.fault.is_graceful());
    if has_leaves && spec.time_limit.is_some() {
        note("if the program has job.on_stop, it also runs at the end of --for, unlike in a local run");
    }
    let defaults = job_defaults();
    let mut job = Submission {
        name: spec.name.clone(),
        instances: spec.instances,
        list_type: spec.list_type,
        list_size: spec.list_size.unwrap_or(0),
        limits: Limits {
            max_memory_bytes: spec.max_memory_bytes.unwrap_or(defaults.limits.max_memory_bytes),
            slice_milliseconds: spec.slice.unwrap_or(MAX_SLICE).as_millis() as u32,
            ..defaults.limits
        },
        strict: true,
        max_time: spec.time_limit.unwrap_or(Duration::MAX).as_secs_f64().min(defaults.max_time),
        grace_time: if has_leaves { spec.grace.as_secs_f64() } else { 0.0 },
        arguments: spec.arguments.clone(),
        environment,
        churn: scenario.churn.as_ref().map(|churn| churn.trace.to_string()),
        topology,
        topology_places: spec.topology_places,
        seed: Some(spec.seed.number),
        seeding: Some(spec.seed.seeding),
        ..defaults
    };
    scenario.submit_faults(&mut job, spec.instances, spec.seed)?;
    // A running job gets no more seats, so it reserves those for the instances of a lost machine.
    job.factor = if job.churn.is_some() { 2.0 } else { 1.0 };
    Ok(job)
}
