//! `splay run`. With `--on`, the run is the job of a temporary testbed, and its reports go to the same sink as those of a local run.

mod counters;
mod files;
mod follow;
mod job;
mod results;
mod samples;

use std::process::ExitCode;

use clap::Args;
use splay_common::failure::Failure;
use splay_common::interrupt::Interrupt;
use splay_engines::run::{self, args::RunArgs, task::RunTask};
use splay_machines::detached::{DetachArgs, Detached};
use splay_machines::{MachineArgs, NetworkArgs, Servers, Target};
use splay_reporters::warnings::{note, warn};

use crate::testbed::up::{Seats, Testbed, TestbedPlan};
pub use follow::JobRun;
pub use samples::print_samples;

#[derive(Debug, Args)]
pub struct RunCommand {
    #[command(flatten)]
    pub run: RunArgs,
    #[command(flatten)]
    machines: MachineArgs,
    #[command(flatten)]
    network: NetworkArgs,
    #[command(flatten)]
    detach: DetachArgs,
}

pub fn execute(command: RunCommand) -> Result<ExitCode, Failure> {
    let mut task = RunTask::of(&command.run);
    // 32 random bits are enough to differ, and short enough to retype.
    task.spec.common.seed.get_or_insert_with(|| rand::random::<u32>().into());
    match &command.machines.on {
        None => run::execute(task),
        Some(target) => execute_on(target, &command, task),
    }
}

fn execute_on(target: &Target, command: &RunCommand, mut task: RunTask) -> Result<ExitCode, Failure> {
    let (scenario, spec, submit) = job::prepare(target, command, &mut task)?;
    if command.detach.is_wanted() {
        if spec.common.time_limit.is_none() {
            note("without --for, the run continues until its instances exit, or until `splay follow --stop`");
        }
        let (network, runs) = (&command.network, &task.results.runs);
        return command.detach.start(&Detached {
            target,
            network,
            servers: Servers::All,
            runs,
            stored: Vec::new(),
            named: spec.common.data_files.iter().cloned().collect(),
            arguments: Default::default(),
        });
    }
    let interrupt = Interrupt::listen(|| {})?;
    let plan = TestbedPlan::temporary(target, &command.network, Seats::ForJob(spec.instances))?;
    let mut testbed = Testbed::start(plan, || interrupt.is_requested(), |_| {})?;
    if let Some(left) = testbed.time_left().filter(|left| spec.common.time_limit > Some(*left)) {
        warn(&format!(
            "--for doesn't fit into the allocation, so the run will stop after about {} s; raise Slurm's --time",
            left.as_secs()
        ));
    }
    let run = JobRun {
        submit: &submit,
        spec: &spec,
        scenario: &scenario,
        results: &task.results,
        output: &task.output,
        interrupt: &interrupt,
        kill_on_exit: true,
    };
    let status = run.execute(testbed.client()?, Some(&mut testbed))?;
    testbed.end();
    Ok(status.into())
}
