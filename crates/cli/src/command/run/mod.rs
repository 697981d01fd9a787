//! `splay run`. With `--on`, the run is the job of a temporary testbed, and its events go to the reporters of a local run.

mod events;
mod follow;
mod job;
mod results;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use splay_engines::failure::Failure;
use splay_engines::interrupt::Interrupt;
use splay_engines::report::draw::draw;
use splay_engines::report::run_folder::RunFolder;
use splay_engines::run::{self, args::RunArgs};
use splay_machines::{MachineArgs, NetworkArgs, Target};
use splay_protocol::api::Submitted;

use crate::testbed::up::{Seats, Testbed, TestbedPlan};
use follow::RemoteRun;

#[derive(Debug, Args)]
pub struct RunCommand {
    #[command(flatten)]
    pub run: RunArgs,
    #[command(flatten)]
    machines: MachineArgs,
    #[command(flatten)]
    network: NetworkArgs,
    /// Send this file or folder to the other machines, under its path from the program's folder; repeatable.
    #[arg(
        long = "file",
        value_name = "PATH",
        requires = "on",
        help_heading = "Machines",
        hide_short_help = true
    )]
    files: Vec<PathBuf>,
}

pub fn execute(mut command: RunCommand) -> Result<ExitCode, Failure> {
    command.run.choose_seed();
    match &command.machines.on {
        None => run::execute(command.run),
        Some(target) => execute_on(target, &command),
    }
}

fn execute_on(target: &Target, command: &RunCommand) -> Result<ExitCode, Failure> {
    let args = &command.run;
    let (scenario, options, submit) = job::prepare(target, command)?;
    let interrupt = Interrupt::listen_with_hangup(|| {})?;
    let plan = TestbedPlan::temporary(target, &command.network, Seats::ForJob(options.instances))?;
    let mut testbed = Testbed::start(plan, || interrupt.is_requested(), |_| {})?;
    let client = Arc::new(testbed.client()?);
    let folder = RunFolder::create(&args.results, &options, scenario.churn.as_ref())?;
    if let Some(name) = &options.topology {
        run::place_instances(name, &options, &folder.results)?;
    }
    let Submitted { id, .. } = client.send("POST", "/jobs", &submit)?;
    let sink = folder.sink(&args.results, &args.output, &options)?;
    let mut run = RemoteRun::new(client.clone(), id, scenario.schedule(), sink);
    let job = run.follow(&mut testbed, &interrupt)?;
    let fetched = results::fetch(&client, &job, &options, &folder.results);
    let statuses = [run.finish(&job)?, fetched?, draw(folder.results.folder(), &options.plot)];
    testbed.end();
    Ok(statuses.into_iter().find(|status| *status != 0).unwrap_or(0).into())
}
