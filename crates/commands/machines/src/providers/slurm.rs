//! The nodes of a Slurm allocation, with one job step on each.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crossbeam_channel::RecvTimeoutError;
use rustix::process::{Pid, Signal, kill_process};
use splay_common::failure::Failure;

use super::{Allocation, Host, Lease, POLL_INTERVAL, detached, output_of, start_error};

/// The command of salloc. It reports the allocation, and keeps it until its input ends.
const HOLDER: &str = r#"echo "allocated $SLURM_JOB_ID $SLURM_JOB_NODELIST"; exec cat >/dev/null"#;

/// Work stops this long before the time limit, or after three quarters of a short allocation.
const DELIVERY_TIME: Duration = Duration::from_secs(60);

/// Without options, it uses the allocation in which this process runs, if there is one.
pub fn allocate(options: &[String], is_interrupted: &dyn Fn() -> bool) -> Result<Allocation, Failure> {
    let variable = |name| std::env::var(name).ok().filter(|_| options.is_empty());
    let (job, nodes, lease) = match (variable("SLURM_JOB_ID"), variable("SLURM_JOB_NODELIST")) {
        (Some(job), Some(nodes)) => (job, nodes, None),
        _ => request(options, is_interrupted).map(|(job, nodes, lease)| (job, nodes, Some(lease)))?,
    };
    // Slurm keeps an allocation whose salloc has vanished with its machine.
    let if_orphaned = if lease.is_some() { r#"scancel "$SLURM_JOB_ID""# } else { ":" };
    let host = |name: &str| {
        // A signal would make srun kill the agent before it has removed its files.
        let mut command = detached("srun", None);
        command.args([format!("--jobid={job}"), format!("--nodelist={name}")]);
        command.args(["--nodes=1", "--ntasks=1", "--ntasks-per-node=1", "--overlap", "--whole"]);
        command.args(["--mpi=none", "--cpu-bind=none", "--job-name=splay", "--chdir=/", "/bin/sh"]);
        // Labels would cut long lines.
        command.env_remove("SLURM_LABELIO");
        Host { prologue: "cores=$SLURM_CPUS_ON_NODE".to_owned(), if_orphaned, ..Host::new(name, command) }
    };
    let names = output_of(Command::new("scontrol").args(["show", "hostnames", &nodes]))?;
    let left = output_of(Command::new("squeue").args(["--noheader", "--format=%L", "--jobs", &job]));
    let deadline = left.ok().and_then(|text| parse_time(text.lines().next()?.trim()));
    let deadline = deadline.map(|left| Instant::now() + left - DELIVERY_TIME.min(left / 4));
    Ok(Allocation { hosts: names.lines().map(host).collect(), failed: Vec::new(), lease, deadline })
}

/// Reads `[[DAYS-]HOURS:]MINUTES:SECONDS`; `None`: there is no limit.
fn parse_time(text: &str) -> Option<Duration> {
    let parts = text.rsplit([':', '-']).zip([1, 60, 3600, 86_400]);
    parts.map(|(part, seconds)| Some(Duration::from_secs(part.parse::<u64>().ok()? * seconds))).sum()
}

/// Waits for an allocation, and returns its job and its nodes. The user sees the messages of salloc.
fn request(
    options: &[String],
    is_interrupted: &dyn Fn() -> bool,
) -> Result<(String, String, Lease), Failure> {
    output_of(Command::new("salloc").arg("--version"))?;
    // A request that still waits in the queue does not notice the end of its input, so it gets a signal. salloc can hang if
    // that comes while it ends. `timeout` has no limit here: it passes the signal on, and kills salloc some time later.
    let mut command = detached("timeout", Some(Signal::INT));
    command.args(["--foreground", "--kill-after=20", "0", "salloc"]);
    command.args(["--job-name=splay", "--no-kill"]).args(options).args(["sh", "-c", HOLDER]);
    let started = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut lease = Lease(started.map_err(|error| Failure::Testbed(start_error(&command, &error)))?);
    let output = BufReader::new(lease.0.stdout.take().expect("it is a pipe"));
    let (sender, lines) = crossbeam_channel::unbounded();
    std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    while !is_interrupted() {
        match lines.recv_timeout(POLL_INTERVAL) {
            Ok(line) => {
                if let Some((job, nodes)) =
                    line.strip_prefix("allocated ").and_then(|rest| rest.split_once(' '))
                {
                    return Ok((job.to_owned(), nodes.to_owned(), lease));
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Failure::Testbed("salloc has ended without an allocation".to_owned()));
            }
        }
    }
    // It fails only if salloc has ended.
    let _ = kill_process(Pid::from_child(&lease.0), Signal::INT);
    Err(Failure::Interrupted)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_remaining_time_has_up_to_four_parts() {
        let seconds =
            ["0:59", "1-02:03:04", "UNLIMITED"].map(|text| Some(super::parse_time(text)?.as_secs()));
        assert_eq!(seconds, [Some(59), Some(93_784), None]);
    }
}
