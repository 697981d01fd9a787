//! `splay follow`: prints the output of a detached command, and fetches its results. It uses only the machine's shell and the
//! command's own copy of `splay`, so it still works after the user has upgraded.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use splay_common::failure::{Failure, print_status};
use splay_common::shell::shell_line;
use splay_common::temporary::TemporaryFolder;

use super::archive;
use crate::detached_plan::VARIABLE;
use crate::detached_plan::names::{ALIVE, ERRORS, OUTPUT, RESULTS, SPLAY, STATUS, STOP};
use crate::providers::detached;
use crate::shell::Shell;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const PACK_TIMEOUT: Duration = Duration::from_secs(3600);
const PART_BYTES: usize = 1 << 20;

const EXAMPLES: &str = "\
Examples:
  splay follow --list       list the detached commands whose results you haven't fetched

Start a command with `splay run --on ... --detach` or `splay experiment run --on ... --detach`.
Ctrl-C leaves it running. Once it has finished, `splay follow` saves its results where they would
have gone without --detach, and deletes them from the machines.

Exit status: the detached command's status; 2 no such command, 14 the machine can't be reached, the
command has died, or its results have expired.";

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

/// What the user's machine remembers of a detached command, in a file that is named after its ID.
#[derive(Serialize, Deserialize)]
pub(super) struct Ticket {
    pub words: Vec<String>,
    pub machine: String,
    /// The command that starts a shell there.
    pub login: Vec<String>,
    pub folder: String,
    /// The results folder on this machine.
    pub runs: PathBuf,
    pub started: SystemTime,
}

impl Ticket {
    pub fn folder() -> Result<PathBuf, Failure> {
        let in_home = || std::env::home_dir().unwrap_or_default().join(".local/state");
        let state = std::env::var_os("XDG_STATE_HOME")
            .filter(|path| !path.is_empty())
            .map_or_else(in_home, PathBuf::from);
        let path = state.join("splay/detached");
        fs::create_dir_all(&path).map_err(|source| Failure::Write { path: path.clone(), source })?;
        Ok(path)
    }

    pub fn write(&self, path: &Path) -> Result<(), Failure> {
        let written =
            serde_json::to_vec_pretty(self).map_err(io::Error::from).and_then(|json| fs::write(path, json));
        written.map_err(|source| Failure::Write { path: path.to_owned(), source })
    }

    /// The tickets with their IDs, oldest first.
    fn all(folder: &Path) -> Vec<(String, Ticket)> {
        let mut entries: Vec<_> = fs::read_dir(folder).into_iter().flatten().flatten().collect();
        entries.sort_by_cached_key(|entry| entry.metadata().and_then(|data| data.modified()).ok());
        let read = |entry: &fs::DirEntry| {
            let ticket: Ticket = serde_json::from_slice(&fs::read(entry.path()).ok()?).ok()?;
            (!ticket.login.is_empty()).then_some((entry.file_name().into_string().ok()?, ticket))
        };
        entries.iter().filter_map(read).collect()
    }
}

enum Outcome {
    Exited(u8),
    /// The command's processes are gone, and haven't left a status.
    Killed,
    Expired,
}

pub fn follow(args: &FollowArgs) -> Result<ExitCode, Failure> {
    let folder = Ticket::folder()?;
    let mut tickets = Ticket::all(&folder);
    tickets.retain(|(id, _)| args.id.as_ref().is_none_or(|wanted| wanted == id));
    let list: String =
        tickets.iter().map(|(id, ticket)| format!("{id}  splay {}\n", shell_line(&ticket.words))).collect();
    if args.list {
        return io::stdout()
            .write_all(list.as_bytes())
            .map(|()| ExitCode::SUCCESS)
            .map_err(Failure::system("print the list"));
    }
    let (id, ticket) = match &tickets[..] {
        [only] => only,
        [] => {
            return Err(Failure::Usage(
                "no such detached command; `splay follow --list` lists them".to_owned(),
            ));
        }
        _ => return Err(Failure::Usage(format!("name one of the detached commands:\n{}", list.trim_end()))),
    };
    let (machine, path) = (&ticket.machine, folder.join(id));
    let failed = |why| {
        Failure::Testbed(format!("{machine}: {why}; try again, or delete {} to give up", path.display()))
    };
    let mut shell = Shell::open(detached(&ticket.login[0], Some(Signal::TERM)).args(&ticket.login[1..]))
        .map_err(failed)?;
    let outcome = watch(&mut shell, ticket, args.stop).map_err(|error| failed(shell.close(&error)))?;
    let forget = || fs::remove_file(&path).map_err(|source| Failure::Write { path: path.clone(), source });
    match outcome {
        Outcome::Exited(status) => forget().map(|()| status.into()),
        Outcome::Expired => {
            forget().and(Err(Failure::Testbed(format!("the results on {machine} have expired; see --keep"))))
        }
        Outcome::Killed => Err(failed(format!(
            "the command has died, so its results are incomplete; its files stay in {}",
            ticket.folder
        ))),
    }
}

fn watch(shell: &mut Shell, ticket: &Ticket, stops: bool) -> io::Result<Outcome> {
    let folder = shell_line(std::slice::from_ref(&ticket.folder));
    if shell.ask(&format!("cd {folder} 2>/dev/null; answer $?"))? != "0" {
        return Ok(Outcome::Expired);
    }
    if stops {
        shell.ask(&format!("touch {STOP}; answer"))?;
    }
    let (mut output, mut errors, mut state) = (0, 0, String::new());
    while state.is_empty() {
        state =
            shell.ask(&format!(r#"answer "$(cat {STATUS} 2>/dev/null || find {ALIVE} -mmin +2 2>&1)""#))?;
        copy(shell, OUTPUT, &mut output, io::stdout())?;
        copy(shell, ERRORS, &mut errors, io::stderr())?;
        if state.is_empty() {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
    fetch(shell, ticket)?;
    let Ok(status) = state.parse() else { return Ok(Outcome::Killed) };
    // A pod may end before it answers. Otherwise, a folder that stays expires.
    let _ = shell.ask(&format!("cd /; rm -rf {folder}; answer"));
    Ok(Outcome::Exited(status))
}

fn fetch(shell: &mut Shell, ticket: &Ticket) -> io::Result<()> {
    shell.ask(&format!("answer; {VARIABLE}=. {SPLAY} detached pack </dev/null || exit; answer"))?;
    shell.answer(PACK_TIMEOUT)?;
    let temporary = TemporaryFolder::create("follow").map_err(io::Error::other)?;
    let path = temporary.path().join(RESULTS);
    copy(shell, RESULTS, &mut 0, File::create(&path)?)?;
    let unpacked = temporary.path().join("runs");
    archive::unpack(&path, &unpacked)?;
    let unsaved =
        |error| io::Error::other(format!("its results can't be saved in {}: {error}", ticket.runs.display()));
    if let Some(path) = archive::merge(&unpacked, &ticket.runs, ticket.started).map_err(unsaved)? {
        print_status(&format!(
            "warning: this has replaced newer files, such as {}; `splay experiment show` rebuilds the report from all stored runs",
            path.display()
        ));
    }
    print_status(&format!("fetched the results into {}", ticket.runs.display()));
    Ok(())
}

/// Copies what a file has beyond `offset`.
fn copy(shell: &mut Shell, name: &str, offset: &mut usize, mut to: impl Write) -> io::Result<()> {
    loop {
        let read = format!(
            r"tail -c +{} {name} 2>/dev/null | head -c {PART_BYTES} | base64 | tr -d '\n'",
            *offset + 1
        );
        let part =
            STANDARD.decode(shell.ask(&format!(r#"answer "$({read})""#))?).map_err(io::Error::other)?;
        to.write_all(&part)?;
        *offset += part.len();
        if part.len() < PART_BYTES {
            return to.flush();
        }
    }
}
