//! Makes a job from the options of `splay run --on`, and refuses those that cannot work on other machines.

use std::time::Duration;

use splay_common::failure::Failure;
use splay_common::program_files::read_program;
use splay_engines::input::jit::Jit;
use splay_engines::input::scenario::Scenario;
use splay_engines::job::spec::{TestbedSpec, job_defaults};
use splay_engines::run::task::RunTask;
use splay_machines::Target;
use splay_model::churn::{ChurnSchedule, NodeAction};
use splay_model::quantity::{duration_text, size_text};
use splay_protocol::api::Submit;
use splay_protocol::submission::Submission;
use splay_reporters::warnings::note;

use super::RunCommand;
use crate::testbed::job_files;
use crate::testbed::up::{MAX_SLICE, MAX_UPLOAD_BYTES};

/// The shortest time that a controller gives a job.
const MIN_TIME_LIMIT: Duration = Duration::from_secs(1);

pub fn prepare(
    target: &Target,
    command: &RunCommand,
    task: &mut RunTask,
) -> Result<(Scenario, TestbedSpec, Submit), Failure> {
    let (scenario, _) = task.resolve_request(true)?;
    refuse_local_options(task)?;
    scenario.warn();
    task.spec.load_program()?;
    let mut flags = vec!["--on".to_owned(), target.to_string()];
    if let Some(network) = command.network.network {
        flags.extend(["--network".to_owned(), network.to_string()]);
    }
    let spec = TestbedSpec::on_machines(task.spec.clone(), target.to_string(), flags);
    let files =
        job_files::collect(&spec.common.app, read_program(&spec.common.app)?, &spec.common.data_files)?;
    if files.bytes > MAX_UPLOAD_BYTES {
        let (size, limit) = (size_text(files.bytes), size_text(MAX_UPLOAD_BYTES));
        return Err(Failure::Usage(format!("--file: the files total {size}, but the limit is {limit}")));
    }
    let submission = submission(&spec, &scenario)?;
    Ok((scenario, spec, Submit { submission, app: files.app, files: files.files, native: Vec::new() }))
}

fn refuse_local_options(task: &RunTask) -> Result<(), Failure> {
    let local = &task.spec.engine;
    let one_process = "it needs all instances in one process";
    let slices = format!("a slice there lasts at most {}", duration_text(MAX_SLICE));
    let refusals = [
        (local.first_port.is_some(), "--first-port", "each machine chooses free ports"),
        (local.workers.is_some(), "--workers", "each machine uses its cores"),
        (local.jit == Jit::On, "--jit on", "the instances run in the sandbox"),
        (local.real.slice.0.is_none_or(|slice| slice > MAX_SLICE), "this --slice", &slices),
        (
            task.spec.common.time_limit.is_some_and(|limit| limit < MIN_TIME_LIMIT),
            "this --for",
            "a job must last at least 1s",
        ),
        (task.trace.is_some(), "--trace", one_process),
        (task.attach, "--attach", one_process),
        (task.output.profile, "--profile", one_process),
    ];
    match refusals.iter().find(|(is_given, ..)| *is_given) {
        Some((_, option, why)) => Err(Failure::Usage(format!("{option} does not work with --on: {why}"))),
        None => Ok(()),
    }
}

fn submission(spec: &TestbedSpec, scenario: &Scenario) -> Result<Submission, Failure> {
    let schedule = scenario.schedule();
    let events = schedule.as_ref().map(ChurnSchedule::events).unwrap_or_default();
    // A job has one grace time, for leaves and for its end. A local run gives none at its end.
    let mut rules = scenario.faults().into_iter().flat_map(|script| &script.faults);
    let has_leaves = events.iter().any(|event| event.action == NodeAction::Leave)
        || rules.any(|rule| rule.fault.is_graceful());
    if has_leaves && spec.common.time_limit.is_some() {
        note("if the program has job.on_stop, it also runs at the end of --for, unlike in a local run");
    }
    let defaults = job_defaults();
    let longest = defaults.max_time;
    let mut job = spec.submission(scenario, Submission { strict: true, ..defaults })?;
    job.max_time = job.max_time.min(longest);
    if !has_leaves {
        job.grace_time = 0.0;
    }
    // A running job gets no more seats, so it reserves those for the instances of a lost machine.
    job.factor = if job.churn.is_some() { 2.0 } else { 1.0 };
    Ok(job)
}
