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
pub mod prefix;
pub(crate) mod recording;
pub mod release;
pub mod run;
mod run_reporter;
pub(crate) mod seeds;

use std::process::ExitCode;

use splay_common::failure::Failure;

use crate::report::options::Options;
use args::SimArgs;
pub use compare::command;

/// Checks the options and the files that they name. Runs nothing.
pub fn check(args: &SimArgs) -> Result<(), Failure> {
    args.world.network.check_units()?;
    let options = Options::simulated(args)?;
    options::warn_of_unused_queues(&options::network(&options)?, &options::scenario(&options)?);
    Ok(())
}

/// Runs one simulation, one for each seed, or two to compare.
pub fn execute(mut args: SimArgs) -> Result<ExitCode, Failure> {
    args.world.network.check_units()?;
    release::follow_earlier_hunt(&mut args);
    if let Some(list) = args.seeds.clone() {
        return seeds::run(&args, &list);
    }
    if args.verify {
        return compare::verify(&args);
    }
    if args.trunk { prefix::serve(&args) } else { run::run(&args, None) }
}
