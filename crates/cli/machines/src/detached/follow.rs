//! `splay follow`: prints the output of a detached command, and fetches its results. It uses only the machine's shell and the
//! command's own copy of `splay`, so it still works after the user has upgraded.

use std::fs::{self, File};
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use rustix::fs::{FlockOperation, flock};
use rustix::process::Signal;
use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED, STATUS_UNWRITTEN, print_status};
use splay_common::shell::shell_line;

use super::fetch::fetch;
use super::ticket::Ticket;
use super::watch::{Ending, Watch};
use crate::detached_plan::folder_in_state;
use crate::detached_plan::names::{ERRORS, OUTPUT, STARTED, STOP};
use crate::providers::{detached, kubernetes, output_of};
use crate::shell::Shell;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const START_POLL_INTERVAL: Duration = Duration::from_millis(200);

const EXAMPLES: &str = "\
Examples:
  splay follow --list       list the detached commands whose results you haven't fetched

Start a command with `splay run --on ... --detach` or `splay experiment run --on ... --detach`.
Ctrl-C leaves it running. Once it has finished, `splay follow` saves its results where they would
have gone without --detach, and deletes them from the machines.

Exit status: the detached command's status; 2 no such command, 14 the machine can't be reached, the
command has died, or --keep has expired.";

/// Watch a detached run or sweep, and fetch its results.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct FollowArgs {
    /// The ID that --detach printed [default: the only detached command].
    #[arg(value_name = "ID")]
    id: Option<String>,
    /// Interrupt the command, and fetch the results it has so far.
    #[arg(long)]
    stop: bool,
    /// List the detached commands.
    #[arg(long, conflicts_with_all = ["id", "stop"])]
    list: bool,
}

pub fn follow(args: &FollowArgs) -> Result<ExitCode, Failure> {
    let mut tickets = Ticket::all()?;
    tickets.retain(|ticket| args.id.as_ref().is_none_or(|wanted| *wanted == ticket.id));
    let list: String = tickets
        .iter()
        .map(|ticket| format!("{}  splay {}\n", ticket.id, shell_line(&ticket.words)))
        .collect();
    if args.list {
        return io::stdout()
            .write_all(list.as_bytes())
            .map(|()| ExitCode::SUCCESS)
            .map_err(Failure::system("print the list"));
    }
    let ticket = match &tickets[..] {
        [only] => only,
        [] => {
            return Err(Failure::Usage(
                "no such detached command; `splay follow --list` lists them".to_owned(),
            ));
        }
        _ => return Err(Failure::Usage(format!("name one of the detached commands:\n{}", list.trim_end()))),
    };
    if let Some(job) = ticket.batch_job.as_ref().filter(|_| args.stop)
        && let Err(failure) = job.cancel_if_queued()
    {
        print_status(&format!("warning: {failure}"));
    }
    let ending = with_shell(ticket, |shell| collect(shell, ticket, &mut Watch::new(ticket), args.stop))?;
    conclude(ticket, ending)
}

/// Waits until a command that was just launched is running. If it fails first, prints its output and returns its status.
pub(super) fn await_start(
    ticket: &Ticket,
    is_interrupted: &dyn Fn() -> bool,
) -> Result<Option<ExitCode>, Failure> {
    let mut watch = Watch::new(ticket);
    let failure = with_shell(ticket, |shell| {
        while !is_interrupted() {
            let ending = watch.poll(shell)?;
            let has_run =
                matches!(ending, Some(Ending::Exited(0 | STATUS_INSTANCE_FAILED) | Ending::Expired));
            if has_run || shell.ask(&format!("[ -e {STARTED} ]; answer $?"))? == "0" {
                break;
            }
            if ending.is_some() {
                return collect(shell, ticket, &mut watch, false).map(Some);
            }
            std::thread::sleep(START_POLL_INTERVAL);
        }
        Ok(None)
    })?;
    if failure.is_none() && is_interrupted() {
        print_status(&format!(
            "the command is already detached; to stop it: splay follow --stop {}",
            ticket.id
        ));
        return Err(Failure::Interrupted);
    }
    failure.map(|ending| conclude(ticket, ending)).transpose()
}

fn with_shell<T>(ticket: &Ticket, work: impl FnOnce(&mut Shell) -> io::Result<T>) -> Result<T, Failure> {
    let mut shell = log_in(ticket).map_err(|why| unfetched(ticket, &why))?;
    work(&mut shell).map_err(|error| unfetched(ticket, &shell.close(&error)))
}

/// If the results are on a volume whose pod has been deleted with its Job, this starts another pod.
fn log_in(ticket: &Ticket) -> Result<Shell, String> {
    let open = || {
        let mut shell = Shell::open(detached(&ticket.login[0], Some(Signal::TERM)).args(&ticket.login[1..]))?;
        match shell.ask("answer") {
            Ok(_) => Ok(shell),
            Err(error) => Err(shell.close(&error)),
        }
    };
    let mut shell = open();
    if let (Err(_), Some(volume)) = (&shell, &ticket.volume)
        && volume.recreate_job().is_ok()
    {
        print_status(&format!("the command's pod is gone; starting another to read {}", volume.claim));
        let begun = Instant::now();
        while shell.is_err() && begun.elapsed() < kubernetes::START_TIMEOUT {
            std::thread::sleep(POLL_INTERVAL);
            shell = open();
        }
    }
    shell
}

fn unfetched(Ticket { id, path, machine, volume, .. }: &Ticket, why: &str) -> Failure {
    if !path.exists() {
        return Failure::Testbed("another `splay follow` has fetched the results".to_owned());
    }
    let mut text = format!("{machine}: {why}; ");
    if let Some(volume) = volume {
        let folder = folder_in_state("".as_ref(), id);
        text += &format!("the results are kept in {} on the volume {}; ", folder.display(), volume.claim);
    }
    Failure::Testbed(format!(
        "{text}try again with `splay follow {id}`, or delete {} to give up",
        path.display()
    ))
}

/// Prints the command's output until it ends, and fetches its results. Deletes the ticket only if there's nothing left to fetch.
fn collect(shell: &mut Shell, ticket: &Ticket, watch: &mut Watch<'_>, stops: bool) -> io::Result<Ending> {
    let (mut output_bytes, mut error_bytes) = (0, 0);
    let ending = loop {
        let ending = watch.poll(shell)?;
        if ending == Some(Ending::Expired) {
            return fs::remove_file(&ticket.path).map(|()| Ending::Expired);
        }
        output_bytes += print_from(shell, OUTPUT, output_bytes, io::stdout())?;
        error_bytes += print_from(shell, ERRORS, error_bytes, io::stderr())?;
        if let Some(ending) = ending {
            break ending;
        }
        if stops {
            shell.ask(&format!("touch {STOP} || exit; answer"))?;
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    // Two terminals may be following the same command. Some NFS mounts have no locks, which mustn't prevent fetching.
    let lock = File::options().write(true).open(&ticket.path)?;
    let _ = flock(&lock, FlockOperation::LockExclusive);
    if !ticket.path.exists() {
        return Ok(ending);
    }
    fetch(shell, ticket)?;
    if ending != Ending::Silent {
        fs::remove_file(&ticket.path)?;
        // A pod may end before it answers.
        let _ =
            shell.ask(&format!("cd /; rm -rf {}; answer", shell_line(std::slice::from_ref(&ticket.folder))));
    }
    Ok(ending)
}

/// Prints what a file has beyond `offset`, and returns the number of bytes.
fn print_from(shell: &mut Shell, name: &str, offset: u64, mut to: impl Write) -> io::Result<u64> {
    let bytes = io::copy(
        &mut shell.download(&format!("[ ! -e {name} ] || tail -c +{} {name}", offset + 1))?,
        &mut to,
    )?;
    to.flush().map(|()| bytes)
}

fn conclude(ticket: &Ticket, ending: Ending) -> Result<ExitCode, Failure> {
    let Ticket { machine, folder, .. } = ticket;
    if let [program, arguments @ ..] = &ticket.release[..]
        && ending != Ending::Silent
    {
        // If the command was killed, its other pods still wait for it. They give up by themselves, but much later.
        let _ = output_of(detached(program, Some(Signal::TERM)).args(arguments));
    }
    let status = match ending {
        Ending::Expired => {
            return Err(Failure::Testbed(format!("the results on {machine} have expired; see --keep")));
        }
        Ending::Exited(status @ (0 | STATUS_INSTANCE_FAILED)) => return Ok(status.into()),
        Ending::Exited(STATUS_UNWRITTEN) => {
            // The command's own message may not have fitted on the disk either.
            print_status(&format!(
                "the command couldn't write its results on {machine}; check the free space there"
            ));
            STATUS_UNWRITTEN.into()
        }
        Ending::Exited(status) => status.into(),
        Ending::LeftQueue => Failure::Testbed(format!(
            "the batch job was cancelled, killed or reached its time limit, or its nodes don't share {folder}"
        ))
        .report(),
        Ending::Silent => {
            let why =
                format!("the command has died, so its results are incomplete; its files stay in {folder}");
            unfetched(ticket, &why).report()
        }
    };
    if let Some(working_folder) = &ticket.resumes_in {
        let working_folder = shell_line(&[working_folder.display().to_string()]);
        print_status(&format!(
            "to resume the sweep: cd {working_folder} && splay {}",
            shell_line(&ticket.words)
        ));
    }
    Ok(status)
}
