//! Hands this command over to its machines.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use clap::Args;
use splay_common::failure::{Failure, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::temporary::TemporaryFolder;
use splay_files::paths::plain;
use splay_model::quantity::{duration, duration_text};

use super::ticket::Ticket;
use super::{archive, follow, inputs, selection};
use crate::detached_plan::{self, CHECK_VARIABLE, Launch, LeftOut, Plan, Reach, Reason, names};
use crate::machines::{MachineEvent, Machines, Servers};
use crate::messages::{FilePart, Order, Report};
use crate::providers::peers::{Credentials, Peer};
use crate::providers::{Provider, batch, kubernetes};
use crate::splayds::ask_all;
use crate::{NetworkArgs, Target, TestbedMachine, TestbedMachines};

/// The note on what was left out names at most this many paths.
const NAMED_PATHS: usize = 10;

#[derive(Debug, Args)]
pub struct DetachArgs {
    /// Keep running on the machines after this command exits; `splay follow` fetches the results.
    ///
    /// The working folder is copied to the first machine, without the files that may be secret.
    #[arg(long, requires = "on", help_heading = "Machines", hide_short_help = true)]
    detach: bool,
    /// Delete a detached command's results from the machines this long after it finishes, even if you haven't
    /// fetched them.
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "detach")]
    #[arg(help_heading = "Machines", hide_short_help = true)]
    keep: Option<Duration>,
}

/// A command to detach.
pub struct Detached<'a> {
    pub target: &'a Target,
    pub network: &'a NetworkArgs,
    pub servers: Servers,
    pub runs: &'a Path,
    /// The folders in `runs` that the command continues.
    pub stored: Vec<PathBuf>,
    /// The files and folders that it names. What the command has read through its snapshot needn't be among them.
    pub named: BTreeSet<PathBuf>,
    /// The values of the program's arguments. Any word can match a folder by coincidence, so only files count as named.
    pub arguments: BTreeSet<PathBuf>,
}

impl DetachArgs {
    /// The first machine runs the same command line twice: up to [`DetachArgs::start`] as a check, and then for real, when this
    /// returns false.
    pub fn is_wanted(&self) -> bool {
        self.detach && (detached_plan::folder().is_none() || std::env::var_os(CHECK_VARIABLE).is_some())
    }

    pub fn start(&self, command: &Detached<'_>) -> Result<ExitCode, Failure> {
        if let Some(folder) = detached_plan::folder() {
            let plan = Plan::read(&folder).map_err(|source| Failure::Read { path: folder, source })?;
            return inputs::compare(&plan.inputs).map(|()| ExitCode::SUCCESS);
        }
        inputs::check_paths(command.runs)?;
        let interrupt = Interrupt::listen(|| {})?;
        let is_interrupted = &|| interrupt.is_requested();
        let ticket = self.hand_over(command, is_interrupted)?;
        // A batch job can be queued for hours.
        if ticket.batch_job.is_none()
            && let Some(status) = follow::await_start(&ticket, is_interrupted)?
        {
            return Ok(status);
        }
        let Ticket { id, machine, .. } = ticket;
        let keep = match self.keep {
            Some(keep) => format!("for {} after the command finishes", duration_text(keep)),
            None => "until you fetch them".to_owned(),
        };
        print_status(&format!("detached; {machine} keeps the results {keep}"));
        print_status(&format!("to watch it and fetch the results: splay follow {id}"));
        Ok(ExitCode::SUCCESS)
    }

    /// Launches the command on the first machine, saves its ticket, and logs out of all machines.
    fn hand_over(
        &self,
        command: &Detached<'_>,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<Ticket, Failure> {
        let working_folder = std::env::current_dir().map_err(Failure::system("find the working folder"))?;
        let temporary = TemporaryFolder::create("detach")?;
        let packed = temporary.path().join(names::INPUTS);
        let inputs = inputs::describe_all(&(&command.named | &command.arguments));
        let left_out = pack(command, &working_folder, &packed)
            .map_err(|error| Failure::Usage(format!("--detach: can't copy the working folder: {error}")))?;
        let id = format!("{:08x}", rand::random::<u32>());
        let path = Ticket::folder()?.join(&id);

        let (mut machines, all) = connect(command, (&id, self.keep), is_interrupted)?;
        FilePart::send_all(&packed, names::INPUTS.as_ref(), |part| machines.send(0, Order::File(part)))
            .map_err(|source| Failure::Read { path: packed, source })?;
        // The other machines wait only briefly for the first one, so the copy has to be complete before they begin to.
        ask_all(&mut machines, |_| Order::CatchUp, is_interrupted, Some)?;
        let (reach, unsent_variables) = match command.target.provider() {
            Provider::Slurm(options) => (Reach::Slurm(batch::options(options)?), BTreeSet::new()),
            _ => {
                let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
                (admit_first(&mut machines, all, is_interrupted)?, variables.collect())
            }
        };
        let plan = Box::new(Plan {
            id: id.clone(),
            arguments: command.target.public_arguments(),
            runs: command.runs.to_owned(),
            keep: self.keep,
            machines: command.target.identity(&NetworkArgs::default()),
            reach,
            inputs,
            left_out,
            unsent_variables,
        });
        let (folder, batch_job) = launch(&mut machines, plan.clone())?;
        let ticket = Ticket {
            id,
            path,
            words: plan.arguments.iter().map(|word| word.to_string_lossy().into_owned()).collect(),
            machine: machines.name(0).to_owned(),
            login: machines.sites[0].login.clone(),
            folder,
            runs: working_folder.join(command.runs),
            started: SystemTime::now(),
            resumes_in: (!command.stored.is_empty()).then_some(working_folder),
            batch_job,
            runs_there: command.runs.to_str().map(str::to_owned),
            release: std::mem::take(&mut machines.release),
            volume: machines.volume.take(),
        };
        ticket.save()?;
        if let Some(lease) = machines.lease.take() {
            lease.abandon();
        }
        Ok(ticket)
    }
}

/// Packs the working folder, and says what may be secret and stays here.
fn pack(command: &Detached<'_>, working_folder: &Path, packed: &Path) -> std::io::Result<Vec<LeftOut>> {
    let needed = inputs::needed(&command.named, &command.arguments, working_folder);
    let selection = selection::select(working_folder, plain(command.runs), &needed)?;
    archive::pack_inputs(&selection.sent, &command.stored, packed)?;
    let mut left_out: Vec<&LeftOut> = selection.left_out.iter().collect();
    // Nearly every folder has some of these, so they come last.
    left_out.sort_by_key(|left| matches!(left.reason, Reason::Hidden | Reason::Cache));
    let mut names: Vec<String> =
        left_out.iter().map(|left| format!("{} ({})", left.path.display(), left.reason)).collect();
    if names.len() > NAMED_PATHS {
        let others = names.split_off(NAMED_PATHS).len();
        names.push(format!("and {others} more"));
    }
    if !names.is_empty() {
        print_status(&format!("note: --detach leaves out {}", names.join(", ")));
    }
    Ok(selection.left_out)
}

/// Returns the command's folder on the first machine, and its job under Slurm.
fn launch(machines: &mut Machines, plan: Box<Plan>) -> Result<(String, Option<batch::BatchJob>), Failure> {
    let machine = machines.name(0).to_owned();
    machines.send(0, Order::Detach(plan));
    loop {
        match machines.next_event() {
            Some((
                0,
                MachineEvent::Report(Report::Detached(Launch::Started { folder, batch_job, risk })),
            )) => {
                if let Some(risk) = risk {
                    print_status(&format!("warning: {machine}: {risk}"));
                }
                return Ok((folder, batch_job));
            }
            Some((0, MachineEvent::Report(Report::Detached(Launch::Rejected { errors })))) => {
                return Err(Failure::Usage(format!(
                    "--detach: the command fails in the copy of the working folder on {machine}:\n  {}",
                    errors.trim_end().replace('\n', "\n  ")
                )));
            }
            Some((0, MachineEvent::Lost(why))) => return Err(Failure::Testbed(format!("{machine}: {why}"))),
            _ => {}
        }
    }
}

fn connect(
    command: &Detached<'_>,
    (id, keep): (&str, Option<Duration>),
    is_interrupted: &dyn Fn() -> bool,
) -> Result<(Machines, Vec<TestbedMachine>), Failure> {
    let Detached { target, network, servers, .. } = *command;
    let mut provider = target.provider().clone();
    match &mut provider {
        Provider::Slurm(_) => {
            let login_node = target.through(Provider::LoginNode);
            return Ok((Machines::connect(&login_node, servers, is_interrupted)?, Vec::new()));
        }
        Provider::Kubernetes(pods) => {
            if pods.volume.is_none() && keep.is_none() {
                return Err(Failure::Usage(
                    "--detach: a pod can't wait for you for ever; add `--volume CLAIM` to --on, which keeps the results on a \
                     PersistentVolumeClaim, or set a limit such as `--keep 72h`"
                        .to_owned(),
                ));
            }
            let folder = detached_plan::folder_in_state(kubernetes::STATE_HOME.as_ref(), id);
            pods.holds = Some((folder.display().to_string(), keep));
        }
        _ => {}
    }
    let target = &target.through(provider);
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
    let answers = ask_all(machines, admit, is_interrupted, |report| match report {
        Report::Admitting { port, is_killed_at_logout } => Some((port, is_killed_at_logout)),
        _ => None,
    })?;
    let mut peers = Vec::new();
    for (TestbedMachine { name, address, node, .. }, (index, agent)) in all.into_iter().zip(machines.agents())
    {
        let (port, is_killed_at_logout) = answers[index];
        if is_killed_at_logout {
            print_status(&format!(
                "warning: {name} will kill the command as soon as your SSH connection closes; run `loginctl enable-linger` there first"
            ));
        }
        peers.push(Peer { name, address: (address, port).into(), node, cores: agent.hello.cores });
    }
    Ok(Reach::Peers(peers, credentials))
}
