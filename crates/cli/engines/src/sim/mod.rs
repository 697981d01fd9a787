//! `splay sim`: runs an application in virtual time on a simulated network. `splay replay` and `splay hunt`
//! use the same parts.

pub mod args;
pub(crate) mod capture;
pub(crate) mod compare;
pub mod folders;
pub mod fork;
pub(crate) mod listing;
mod memory;
mod notable;
pub mod options;
pub mod port;
pub mod prefix;
pub(crate) mod recording;
mod run;
pub(crate) mod run_reporter;
pub mod saved_failure;
pub(crate) mod seeds;
pub mod spec;
pub mod task;

pub use self::run_reporter::{SIMULATION, SimulationFile};
use std::ops::RangeInclusive;
use std::process::ExitCode;
use std::time::Duration;

use splay_common::failure::Failure;

use args::SimArgs;
use task::SimTask;

/// Checks the options and the files that they name. Runs nothing.
pub fn check(task: SimTask) -> Result<(), Failure> {
    task.spec.engine.network.check_units()?;
    let spec = task.resolve()?.spec;
    options::network(&spec)?;
    Ok(())
}

/// Runs one simulation, one for each seed, or two to compare.
pub fn execute(args: SimArgs) -> Result<ExitCode, Failure> {
    if let Some(mut task) = args.task {
        // An archive's runs are repeated in another folder than their parent's.
        task.spec.working_directory = std::env::current_dir().ok();
        return if task.is_prefix { prefix::serve(&task) } else { run::run(&task, None) };
    }
    SimTask::of(&args).spec.check()?;
    if let Some(list) = args.seeds.clone() {
        list.check().map_err(|problem| Failure::Usage(format!("--seeds: {problem}")))?;
        return seeds::run(&args, &list);
    }
    if args.verify {
        return compare::verify(&args);
    }
    run::run(&SimTask::of(&args).resolve()?, None)
}

/// The period that `--from` and `--to` choose for a page.
pub(crate) fn page_period(
    from: Option<Duration>,
    to: Option<Duration>,
) -> Result<Option<RangeInclusive<Duration>>, Failure> {
    if from.is_none() && to.is_none() {
        return Ok(None);
    }
    let period = from.unwrap_or(Duration::ZERO)..=to.unwrap_or(Duration::MAX);
    if period.is_empty() {
        return Err(Failure::Usage("--from is later than --to".to_owned()));
    }
    Ok(Some(period))
}
