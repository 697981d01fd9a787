//! Makes a job from the options of `splay run --on`, and refuses those that cannot work on other machines.

use std::time::Duration;

use splay_common::failure::Failure;
use splay_common::program_files::read_program;
use splay_engines::input::scenario::Scenario;
use splay_engines::report::options::Options;
use splay_engines::run::{self, args::Jit, args::RunArgs};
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
use crate::testbed::up::{MAX_SLICE, MAX_UPLOAD_BYTES, UNLIMITED_BYTES};

/// The Lua memory of an instance without `--memory`. A testbed needs a limit.
const MEMORY_BYTES: u64 = 256 << 20;

/// The shortest and the longest time that a controller gives a job.
const TIME_LIMITS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(100_000_000));

pub fn prepare(target: &Target, command: &RunCommand) -> Result<(Scenario, Options, Submit), Failure> {
    let (scenario, mut options, _) = run::prepare_for(&command.run, true)?;
    refuse_local_options(&command.run)?;
    scenario.warn();
    Program::load(&options.app)?;
    options.max_memory_bytes.get_or_insert(MEMORY_BYTES);
    let network = command.network.network.map(|network| ("--network", network.to_string()));
    let sent = command.files.iter().map(|path| ("--file", path.display().to_string()));
    options.move_to_machines(target.to_string(), network.into_iter().chain(sent).collect());
    let files = job_files::collect(&options.app, read_program(&options.app)?, &command.files)?;
    if files.bytes > MAX_UPLOAD_BYTES {
        let (size, limit) = (size_text(files.bytes), size_text(MAX_UPLOAD_BYTES));
        return Err(Failure::Usage(format!("--file: the files have {size}, and at most {limit} are sent")));
    }
    let submission = submission(&options, &scenario)?;
    Ok((scenario, options, Submit { submission, app: files.app, files: files.files, native: Vec::new() }))
}

fn refuse_local_options(args: &RunArgs) -> Result<(), Failure> {
    let one_process = "it needs all instances in one process";
    let slices = format!("a slice there lasts at most {}", duration_text(MAX_SLICE));
    let refusals = [
        (args.first_port.is_some(), "--first-port", "each machine chooses free ports"),
        (args.workers.is_some(), "--workers", "each machine uses its cores"),
        (args.jit == Jit::On, "--jit on", "the instances run in the sandbox"),
        (args.slice.0.is_none_or(|slice| slice > MAX_SLICE), "this --slice", &slices),
        (args.time_limit.is_some_and(|limit| limit < TIME_LIMITS.0), "this --for", "a job lasts at least 1s"),
        (args.trace.is_some(), "--trace", one_process),
        (args.attach, "--attach", one_process),
        (args.output.profile, "--profile", one_process),
    ];
    match refusals.iter().find(|(is_given, ..)| *is_given) {
        Some((_, option, why)) => Err(Failure::Usage(format!("{option} does not work with --on: {why}"))),
        None => Ok(()),
    }
}

fn submission(options: &Options, scenario: &Scenario) -> Result<Submission, Failure> {
    let mut environment = options.groups.environment();
    let topology = options.topology.as_deref().map(|name| run::placed_topology(name, options)).transpose()?;
    let topology = topology.map(|placed| placed.submit(&mut environment));
    let schedule = scenario.schedule();
    let events = schedule.as_ref().map(ChurnSchedule::events).unwrap_or_default();
    // A job has one grace time, for leaves and for its end. A local run gives none at its end.
    let mut rules = scenario.faults().into_iter().flat_map(|script| &script.faults);
    let has_leaves = events.iter().any(|event| event.action == NodeAction::Leave)
        || rules.any(|rule| rule.fault.is_graceful());
    if has_leaves && options.time_limit.is_some() {
        note("if the program has job.on_stop, it also runs at the end of --for, unlike in a local run");
    }
    let mut job = Submission {
        name: options.name.clone(),
        instances: options.instances,
        list_type: options.list_type,
        list_size: options.list_size.unwrap_or(0),
        limits: Limits {
            max_memory_bytes: options.max_memory_bytes.unwrap_or(MEMORY_BYTES),
            max_send_bytes: UNLIMITED_BYTES,
            max_receive_bytes: UNLIMITED_BYTES,
            slice_milliseconds: options.slice.unwrap_or(MAX_SLICE).as_millis() as u32,
            ..Limits::default()
        },
        strict: true,
        max_time: options.time_limit.unwrap_or(Duration::MAX).min(TIME_LIMITS.1).as_secs_f64(),
        grace_time: if has_leaves { options.grace.as_secs_f64() } else { 0.0 },
        arguments: options.arguments.clone(),
        environment,
        churn: scenario.churn.as_ref().map(|churn| churn.trace.to_string()),
        topology,
        topology_places: options.topology_places,
        seed: Some(options.seed.number),
        seeding: Some(options.seed.seeding),
        etcd: true,
        ..Submission::default()
    };
    scenario.submit_faults(&mut job, options.instances, options.seed)?;
    // A running job gets no more seats, so it reserves those for the instances of a lost machine.
    job.factor = if job.churn.is_some() { 2.0 } else { 1.0 };
    Ok(job)
}
