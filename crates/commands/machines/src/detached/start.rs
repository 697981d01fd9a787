//! Hands this command over to its machines.

use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, SystemTime};

use clap::Args;
use splay_common::failure::{Failure, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::temporary::TemporaryFolder;
use splay_model::quantity::{duration, duration_text};

use super::archive;
use super::follow::Ticket;
use crate::detached_plan::{self, Plan, Reach, names};
use crate::machines::{Machines, Servers};
use crate::messages::{FilePart, Order, Report};
use crate::providers::peers::{Credentials, Peer};
use crate::providers::{Provider, output_of};
use crate::splayds::ask_all;
use crate::{NetworkArgs, Target, TestbedMachine, TestbedMachines};

#[derive(Debug, Args)]
pub struct DetachArgs {
    /// Keep running on the machines after this command exits; `splay follow` fetches the results.
    ///
    /// The working folder, without its hidden files, is copied to the first machine.
    #[arg(long, requires = "on", help_heading = "Machines", hide_short_help = true)]
    detach: bool,
    /// Delete a detached command's results from the machines this long after it finishes.
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "72h", requires = "detach")]
    #[arg(help_heading = "Machines", hide_short_help = true)]
    keep: Duration,
}

/// A command to detach.
pub struct Detached<'a> {
    pub target: &'a Target,
    pub network: &'a NetworkArgs,
    pub servers: Servers,
    pub runs: &'a Path,
    /// The folders in `runs` that the command continues.
    pub stored: Vec<PathBuf>,
}

impl DetachArgs {
    /// False on the first machine, which gets the same command line.
    pub fn is_wanted(&self) -> bool {
        self.detach && detached_plan::folder().is_none()
    }

    pub fn start(&self, command: &Detached<'_>) -> Result<ExitCode, Failure> {
        check_paths(command.runs)?;
        let temporary = TemporaryFolder::create("detach")?;
        let inputs = temporary.path().join(names::INPUTS);
        archive::pack_inputs(command.runs, &command.stored, &inputs)
            .map_err(|error| Failure::Usage(format!("--detach: can't copy the working folder: {error}")))?;
        let id = format!("{:08x}", rand::random::<u32>());
        let ticket_path = Ticket::folder()?.join(&id);
        let runs = std::path::absolute(command.runs).map_err(Failure::system("find the working folder"))?;

        let interrupt = Interrupt::listen_with_hangup(|| {})?;
        let is_interrupted = &|| interrupt.is_requested();
        let (mut machines, all) = connect(command, is_interrupted)?;
        FilePart::send_all(&inputs, names::INPUTS.as_ref(), |part| machines.send(0, Order::File(part)))
            .map_err(|source| Failure::Read { path: inputs, source })?;
        // The other machines wait only briefly for the first one, so the copy has to be complete before they begin to.
        ask_all(&mut machines, |_| Order::CatchUp, is_interrupted, Some)?;
        let reach = match &command.target.provider {
            Provider::Slurm(options) => Reach::Slurm(options.clone()),
            _ => admit_first(&mut machines, all, is_interrupted)?,
        };
        let plan = Box::new(Plan {
            id: id.clone(),
            arguments: std::env::args_os().skip(1).collect(),
            runs: command.runs.to_owned(),
            keep: self.keep,
            machines: command.target.identity(&NetworkArgs::default()),
            reach,
        });
        let order = |machine| if machine == 0 { Order::Detach(plan.clone()) } else { Order::CatchUp };
        let Report::Detached(folder) = ask_all(&mut machines, order, &|| false, Some)?.swap_remove(0) else {
            return Err(Failure::Testbed(format!("{} hasn't started the command", machines.name(0))));
        };
        let machine = machines.name(0).to_owned();
        let words: Vec<_> = plan.arguments.iter().map(|word| word.to_string_lossy().into_owned()).collect();
        Ticket {
            words,
            machine: machine.clone(),
            login: machines.sites[0].login.clone(),
            folder,
            runs,
            started: SystemTime::now(),
        }
        .write(&ticket_path)?;
        if let Some(lease) = machines.lease.take() {
            lease.abandon();
        }
        let keep = match self.keep.as_secs() {
            seconds @ 1.. if seconds % 3600 == 0 => format!("{}h", seconds / 3600),
            _ => duration_text(self.keep),
        };
        print_status(&format!("detached; {machine} keeps the results for {keep} after the command finishes"));
        print_status(&format!("to watch it and fetch the results: splay follow {id}"));
        Ok(ExitCode::SUCCESS)
    }
}

fn is_copied(path: &Path) -> bool {
    path.components().all(|part| match part {
        Component::Normal(name) => !name.as_bytes().starts_with(b"."),
        part => part == Component::CurDir,
    })
}

/// Whether this command is detached, and so can't tell if the user's machine has the file.
pub fn is_left_behind(path: &Path) -> bool {
    detached_plan::folder().is_some() && !is_copied(path)
}

/// Refuses the paths on the command line that the copy of the working folder won't have.
fn check_paths(runs: &Path) -> Result<(), Failure> {
    let words: Vec<String> =
        std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let named = words.iter().map(|word| Path::new(word.split_once('=').map_or(&**word, |(_, value)| value)));
    let mut paths = named.filter(|path| path.file_name().is_some() && path.exists()).chain([runs]);
    match paths.find(|path| !is_copied(path)) {
        None => Ok(()),
        Some(path) => Err(Failure::Usage(format!(
            "--detach copies only the visible files in the working folder, so {} has to be a relative path within it",
            path.display()
        ))),
    }
}

fn connect(
    command: &Detached<'_>,
    is_interrupted: &dyn Fn() -> bool,
) -> Result<(Machines, Vec<TestbedMachine>), Failure> {
    let Detached { target, network, servers, .. } = *command;
    if let Provider::Slurm(options) = &target.provider {
        output_of(Command::new("sbatch").arg("--test-only").args(options).arg("--wrap=true"))?;
        let mut login_node = target.clone();
        login_node.provider = Provider::LoginNode;
        return Ok((Machines::connect(&login_node, servers, is_interrupted)?, Vec::new()));
    }
    let TestbedMachines { machines, all } =
        TestbedMachines::connect(target, network, servers, |_| 1, is_interrupted)?;
    Ok((machines, all))
}

/// Lets the first machine log in to all of them.
fn admit_first(
    machines: &mut Machines,
    all: Vec<TestbedMachine>,
    is_interrupted: &dyn Fn() -> bool,
) -> Result<Reach, Failure> {
    let credentials = Credentials::generate().map_err(Failure::system("make a key"))?;
    let admit =
        |machine: usize| Order::AdmitPeer { ports: all[machine].ports, credentials: credentials.clone() };
    let ports = ask_all(machines, admit, is_interrupted, |report| match report {
        Report::Admitting(port) => Some(port),
        _ => None,
    })?;
    let mut peers = Vec::new();
    for (TestbedMachine { name, address, node, .. }, (index, agent)) in all.into_iter().zip(machines.agents())
    {
        peers.push(Peer { name, address: (address, ports[index]).into(), node, cores: agent.hello.cores });
    }
    Ok(Reach::Peers(peers, credentials))
}
