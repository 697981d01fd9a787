//! Describes a submitted job as the options of a run, for its results folder.

use std::path::Path;
use std::time::Duration;

use splay_engines::input::churn::Origin;
use splay_engines::spec::{RELEASE, RunSpec};
use splay_model::queues::Queues;
use splay_model::seed::Seed;
use splay_reporters::check_results::DEFAULT_CHECK_TIME;

use super::submission::JobRequest;

/// `controller` is the controller's address, and `command_line` the command that repeats the run.
pub fn of_job(
    app: &Path,
    request: &JobRequest,
    seed: Seed,
    controller: &str,
    command_line: Vec<String>,
) -> RunSpec {
    let job = &request.submission;
    let churn_seed = match request.churn.as_ref().map(|churn| &churn.origin) {
        Some(Origin::Script { seed, .. }) => Some(*seed),
        Some(Origin::Trace) | None => None,
    };
    RunSpec {
        version: RELEASE.to_owned(),
        files: None,
        command_line,
        working_directory: std::env::current_dir().ok(),
        app: app.to_owned(),
        name: app.file_stem().map_or("app".into(), |stem| stem.to_string_lossy()).into_owned(),
        instances: request.nodes,
        twins: Vec::new(),
        groups: request.groups.clone(),
        list_type: job.list_type,
        list_size: Some(job.list_size).filter(|&size| size > 0),
        seed,
        churn: request.churn_file.clone(),
        initial_instances: request.initial,
        churn_seed,
        faults: request.faults.clone(),
        grace: Duration::try_from_secs_f64(job.grace_time).unwrap_or_default(),
        time_limit: Duration::try_from_secs_f64(job.max_time).ok(),
        check_time: DEFAULT_CHECK_TIME,
        sandbox: true,
        machines: Some(controller.to_owned()),
        topology: request.topology.clone(),
        topology_places: job.topology_places,
        queues: Queues::of_environment(&job.environment).unwrap_or_default(),
        // Each machine chooses its own ports and workers.
        first_port: 0,
        workers: 0,
        jit: false,
        slice: Some(Duration::from_millis(job.limits.slice_milliseconds.into())),
        max_memory_bytes: Some(job.limits.max_memory_bytes),
        plot: Vec::new(),
        arguments: job.arguments.clone(),
        simulation: None,
    }
}
