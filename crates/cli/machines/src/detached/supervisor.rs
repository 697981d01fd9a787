//! Runs a detached command on the first machine, and removes its folder if `--keep` expires.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crossbeam_channel::RecvTimeoutError;
use rustix::process::{Pid, Signal, kill_process};
use splay_common::failure::Failure;

use super::archive;
use super::home::{self, Home, Programs};
use crate::detached_plan::names::{
    ALIVE, BATCH_JOB, ERRORS, INPUTS, OUTPUT, PLAN, RESERVED_STATUS, SPLAY, STATUS, STOP, WORK,
};
use crate::detached_plan::{CHECK_VARIABLE, Launch, Plan, Reach, VARIABLE, expiry_marker};
use crate::providers::batch::BatchJob;
use crate::providers::{detached, logout, peers, start_daemon};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

/// Only the expiry of the results depends on the supervisor's questions to Slurm, so they can be rare.
const QUEUE_INTERVAL: Duration = Duration::from_secs(300);

type ServerPrograms<'a> = [(&'a str, &'a Option<PathBuf>); 2];

/// Sets up the command's folder, checks the command there, and starts it.
pub fn launch(plan: &Plan, mirror: &Path, servers: ServerPrograms<'_>) -> io::Result<Launch> {
    let mut programs = vec![("splay", std::env::current_exe()?)];
    programs.extend(servers.into_iter().filter_map(|(name, program)| Some((name, program.clone()?))));
    let launch = home::create(plan, &programs).and_then(|Home { folder, risk }| {
        let launch =
            set_up(&folder, plan, mirror, &programs).and_then(|()| check_and_start(&folder, plan, risk));
        if !matches!(launch, Ok(Launch::Started { .. })) {
            // The user needs the reason for the failed launch more than an error from cleaning up.
            let _ = fs::remove_dir_all(&folder);
        }
        launch
    });
    if let (Err(_) | Ok(Launch::Rejected { .. }), Reach::Peers(all, credentials)) = (&launch, &plan.reach) {
        let _ = peers::tell_all(all, credentials, peers::EXIT);
    }
    launch
}

fn set_up(folder: &Path, plan: &Plan, mirror: &Path, programs: &Programs<'_>) -> io::Result<()> {
    archive::unpack(File::open(mirror.join(INPUTS))?, folder)?;
    fs::create_dir_all(folder.join(WORK).join(&plan.runs))?;
    home::add_programs(folder, plan, programs)?;
    fs::write(folder.join(PLAN), serde_json::to_vec(plan)?)?;
    fs::write(folder.join(RESERVED_STATUS), "\n")?;
    [ALIVE, OUTPUT, ERRORS].iter().try_for_each(|name| fs::write(folder.join(name), ""))
}

fn check_and_start(folder: &Path, plan: &Plan, risk: Option<String>) -> io::Result<Launch> {
    let checked = command(folder, plan).env(CHECK_VARIABLE, "1").output()?;
    if !checked.status.success() {
        return Ok(Launch::Rejected { errors: String::from_utf8_lossy(&checked.stderr).into_owned() });
    }
    let splay = folder.join(SPLAY);
    let mut batch_job = None;
    if let Reach::Slurm(options) = &plan.reach {
        let variable = format!("{VARIABLE}={}", folder.display());
        let words =
            ["exec", "env", &variable, &splay.to_string_lossy(), "detached", "execute"].map(str::to_owned);
        let job =
            BatchJob::submit(format!("splay-{}", plan.id), options, &words).map_err(io::Error::other)?;
        fs::write(folder.join(BATCH_JOB), serde_json::to_vec(&job)?)?;
        batch_job = Some(job);
    }
    // A batch job only needs a supervisor for `--keep`.
    if batch_job.is_none() || plan.keep.is_some() {
        let mut supervisor = logout::surviving(&splay);
        start_daemon(supervisor.args(["detached", "supervise"]).env(VARIABLE, folder).stdin(Stdio::null()))?;
    }
    Ok(Launch::Started { folder: folder.to_string_lossy().into_owned(), batch_job, risk })
}

fn command(folder: &Path, plan: &Plan) -> Command {
    let mut command = detached(folder.join(SPLAY), Some(Signal::TERM));
    command.args(&plan.arguments).current_dir(folder.join(WORK)).env(VARIABLE, folder);
    command
}

pub fn supervise(folder: &Path, plan: &Plan) -> io::Result<()> {
    let outcome = match &plan.reach {
        Reach::Slurm(_) => return await_batch_job(folder).and_then(|()| expire(folder, plan)),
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
        // If these writes fail, the user learns from the age of `ALIVE` that the command has ended.
        let failure = Failure::Testbed(error.to_string());
        let _ = append_to(folder, ERRORS).and_then(|mut errors| writeln!(errors, "splay: {failure}"));
        let _ = write_status(folder, failure.status().into());
    }
    expire(folder, plan)
}

/// Removes the results after `--keep`, unless `splay follow` does so first.
fn expire(folder: &Path, plan: &Plan) -> io::Result<()> {
    let Some(keep) = plan.keep else { return Ok(()) };
    let ended = Instant::now();
    while folder.join(PLAN).exists() {
        if ended.elapsed() >= keep {
            // Renaming needs no free space. Without the marker, the user just has to delete the ticket.
            let _ = fs::rename(folder.join(ALIVE), expiry_marker(folder, &plan.id));
            return fs::remove_dir_all(folder);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn await_batch_job(folder: &Path) -> io::Result<()> {
    let job: BatchJob = serde_json::from_slice(&fs::read(folder.join(BATCH_JOB))?)?;
    let mut asked = Instant::now();
    while folder.join(PLAN).exists() && !folder.join(STATUS).exists() {
        if asked.elapsed() > QUEUE_INTERVAL {
            asked = Instant::now();
            if matches!(job.state(), Ok(None)) {
                break;
            }
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

pub fn execute(folder: &Path, plan: &Plan) -> io::Result<()> {
    let mut child = command(folder, plan)
        .stdout(append_to(folder, OUTPUT)?)
        .stderr(append_to(folder, ERRORS)?)
        .spawn()?;
    let mut is_stopped = false;
    while child.try_wait()?.is_none() {
        if !is_stopped && folder.join(STOP).exists() {
            is_stopped = true;
            // It fails only if the command has ended.
            let _ = kill_process(Pid::from_child(&child), Signal::TERM);
        }
        // Truncating updates the file's time even on a full disk.
        let _ = fs::write(folder.join(ALIVE), "\n");
        std::thread::sleep(POLL_INTERVAL);
    }
    let exit = child.wait()?;
    let status = exit.code().ok_or_else(|| {
        io::Error::other(format!("the command was killed ({exit}), so its results are incomplete"))
    })?;
    write_status(folder, status)
}

fn write_status(folder: &Path, status: i32) -> io::Result<()> {
    let reserved = folder.join(RESERVED_STATUS);
    write!(File::options().write(true).open(&reserved)?, "{status}")?;
    fs::rename(reserved, folder.join(STATUS))
}

fn append_to(folder: &Path, name: &str) -> io::Result<File> {
    File::options().create(true).append(true).open(folder.join(name))
}
