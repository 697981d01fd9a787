//! Runs a detached command on the first machine, and removes its folder when the user has had time to fetch the results.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use crossbeam_channel::RecvTimeoutError;
use rustix::process::{Pid, Signal, kill_process};
use splay_common::failure::Failure;
use splay_common::shell::shell_line;

use super::archive;
use crate::detached_plan::names::{ALIVE, ERRORS, INPUTS, OUTPUT, PLAN, SPLAY, STATUS, STOP, WORK};
use crate::detached_plan::{Plan, Reach, VARIABLE};
use crate::providers::{detached, peers, start_daemon};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

/// Sets up the command's folder in the private cache of the programs, starts the supervisor, and returns the folder.
pub fn launch(plan: &Plan, mirror: &Path, servers: [(&str, &Option<PathBuf>); 2]) -> io::Result<String> {
    let own = std::env::current_exe()?;
    let folder = own.ancestors().nth(2).ok_or(io::ErrorKind::NotFound)?.join(format!("detached-{}", plan.id));
    let splay = folder.join(SPLAY);
    let start = || {
        archive::unpack(&mirror.join(INPUTS), &folder)?;
        fs::create_dir_all(splay.with_file_name(""))?;
        for (name, program) in servers.into_iter().chain([("splay", &Some(own))]) {
            if let Some(program) = program {
                let link = splay.with_file_name(name);
                fs::hard_link(program, &link).or_else(|_| fs::copy(program, &link).map(drop))?;
            }
        }
        fs::write(folder.join(PLAN), serde_json::to_vec(plan)?)?;
        fs::write(folder.join(ALIVE), "")?;
        start_daemon(
            detached(&splay, None)
                .args(["detached", "supervise"])
                .env(VARIABLE, &folder)
                .stdin(Stdio::null()),
        )
    };
    start().inspect_err(|_| drop(fs::remove_dir_all(&folder)))?;
    Ok(folder.to_string_lossy().into_owned())
}

pub fn supervise(folder: &Path, plan: &Plan) -> io::Result<()> {
    let outcome = match &plan.reach {
        Reach::Slurm(options) => submit(folder, plan, options),
        Reach::Peers(all, credentials) => std::thread::scope(|scope| {
            let (_running, ended) = crossbeam_channel::bounded::<()>(0);
            scope.spawn(move || {
                while ended.recv_timeout(HEARTBEAT_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    peers::tell_all(all, credentials, peers::STAY)?;
                }
                peers::tell_all(all, credentials, peers::EXIT)
            });
            execute(folder, plan)
        }),
    };
    if let Err(error) = outcome {
        // On a full disk, the user learns from the age of `ALIVE` that the command has ended.
        let failure = Failure::Testbed(error.to_string());
        let _ = append_to(folder, ERRORS).and_then(|mut errors| writeln!(errors, "splay: {failure}"));
        let _ = fs::write(folder.join(STATUS), failure.status().to_string());
    }
    let ended = Instant::now();
    while folder.join(PLAN).exists() && ended.elapsed() < plan.keep {
        std::thread::sleep(POLL_INTERVAL);
    }
    fs::remove_dir_all(folder)
}

/// Runs the command as a batch job, and waits for it.
fn submit(folder: &Path, plan: &Plan, options: &[String]) -> io::Result<()> {
    let (name, variable) = (format!("splay-{}", plan.id), format!("{VARIABLE}={}", folder.display()));
    let words = ["exec", "env", &variable, &folder.join(SPLAY).to_string_lossy(), "detached", "execute"]
        .map(str::to_owned);
    let mut sbatch = Command::new("sbatch");
    sbatch.args(["--no-kill", "--output=/dev/null"]).args(options).args([
        "--wait",
        "--job-name",
        &name,
        "--wrap",
        &shell_line(&words),
    ]);
    sbatch.stdout(append_to(folder, ERRORS)?).stderr(append_to(folder, ERRORS)?);
    // A job that runs notices the request to stop by itself.
    let cancel =
        |_: &Child| drop(Command::new("scancel").args(["--state=PENDING", "--name", &name]).status());
    wait(folder, sbatch.spawn()?, cancel)?;
    // NFS remembers a missing name until its folder changes.
    fs::write(folder.join(STOP), "")?;
    if folder.join(STATUS).exists() {
        return Ok(());
    }
    let folder = folder.display();
    Err(io::Error::other(format!(
        "the batch job was killed or reached its time limit, or its nodes don't share {folder}"
    )))
}

pub fn execute(folder: &Path, plan: &Plan) -> io::Result<()> {
    let mut command = detached(folder.join(SPLAY), Some(Signal::TERM));
    command.args(&plan.arguments).current_dir(folder.join(WORK));
    command.stdout(append_to(folder, OUTPUT)?).stderr(append_to(folder, ERRORS)?);
    let exit = wait(folder, command.spawn()?, |child| {
        // It fails only if the command has ended.
        let _ = kill_process(Pid::from_child(child), Signal::TERM);
    })?;
    let status = exit.code().ok_or_else(|| {
        io::Error::other(format!("the command was killed ({exit}), so its results are incomplete"))
    })?;
    fs::write(folder.join(STATUS), status.to_string())
}

/// Calls `stop` once if the user asks for that.
fn wait(folder: &Path, mut child: Child, stop: impl Fn(&Child)) -> io::Result<ExitStatus> {
    let mut is_stopped = false;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if !is_stopped && folder.join(STOP).exists() {
            is_stopped = true;
            stop(&child);
        }
        // The command reports a full disk itself.
        let _ = fs::write(folder.join(ALIVE), "\n");
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn append_to(folder: &Path, name: &str) -> io::Result<File> {
    File::options().create(true).append(true).open(folder.join(name))
}
