//! The nodes of a Slurm allocation, with one job step on each.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use crossbeam_channel::RecvTimeoutError;
use rustix::process::{Pid, Signal, kill_process};
use splay_common::failure::{Failure, print_status};

use super::{Allocation, Host, Lease, POLL_INTERVAL, detached, output_of, start_error};
use crate::identity::AllocatedNodes;

/// The command of salloc. It reports the allocation, and keeps it until its input ends.
const HOLDER: &str = r#"echo "allocated $SLURM_JOB_ID $SLURM_JOB_NODELIST $SLURM_JOB_PARTITION $SLURM_WORKING_CLUSTER"
exec cat >/dev/null"#;

/// Work stops this long before the time limit, or after three quarters of a short allocation.
const DELIVERY_TIME: Duration = Duration::from_secs(60);

/// With `--clusters`, salloc sets this variable to `NAME:HOST:PORT:...`, which tells srun where to find the job.
const WORKING_CLUSTER: &str = "SLURM_WORKING_CLUSTER";

/// An allocation, as Slurm describes it to the processes inside it.
pub struct Job {
    id: String,
    nodes: String,
    pub partition: Option<String>,
    working_cluster: Option<String>,
}

impl Job {
    /// The allocation in which this process runs.
    pub fn current() -> Option<Job> {
        let variable = |name| std::env::var(name).ok();
        let (id, nodes) = (variable("SLURM_JOB_ID")?, variable("SLURM_JOB_NODELIST")?);
        let partition = variable("SLURM_JOB_PARTITION");
        Some(Job { id, nodes, partition, working_cluster: variable(WORKING_CLUSTER) })
    }

    /// Reads the output of [`HOLDER`].
    fn parse(line: &str) -> Option<Job> {
        let words = line.strip_prefix("allocated ")?.trim_end().split(' ');
        let mut words = words.map(|word| if word.is_empty() { None } else { Some(word.to_owned()) });
        let mut next = || words.next().flatten();
        Some(Job { id: next()?, nodes: next()?, partition: next(), working_cluster: next() })
    }

    /// Asks scontrol about jobs or nodes. It prints a line for each.
    fn show(&self, kind: &str, names: &str) -> Result<String, Failure> {
        let mut command = Command::new("scontrol");
        output_of(command.args(["show", kind, names, "--oneliner"]).args(cluster_option(self.cluster())))
    }

    /// The features that the allocation was requested with.
    pub fn constraint(&self) -> Option<String> {
        match self.show("job", &self.id) {
            Ok(line) => field(&line, "Features"),
            Err(failure) => {
                print_status(&format!("warning: can't tell which features this allocation has: {failure}"));
                None
            }
        }
    }

    fn allocated_nodes(&self) -> Option<AllocatedNodes> {
        let mut features = BTreeMap::new();
        // Sites can hide their nodes from users (`PrivateData`). The features are only for the record.
        if let Ok(lines) = self.show("node", &self.nodes) {
            for line in lines.lines() {
                features.extend(field(line, "NodeName").zip(field(line, "ActiveFeatures")));
            }
        }
        Some(AllocatedNodes { partition: self.partition.clone()?, features })
    }

    pub fn host_names(&self) -> Result<Vec<String>, Failure> {
        let names = output_of(Command::new("scontrol").args(["show", "hostnames", &self.nodes]))?;
        Ok(names.lines().map(str::to_owned).collect())
    }

    pub fn node_count(&self) -> Option<usize> {
        let count = std::env::var("SLURM_JOB_NUM_NODES").ok().and_then(|count| count.parse().ok());
        count.or_else(|| Some(self.host_names().ok()?.len()))
    }

    pub fn fewest_cores(&self) -> Option<u32> {
        // For example, `72(x2),36`.
        let cores = std::env::var("SLURM_JOB_CPUS_PER_NODE").ok()?;
        cores.split(',').filter_map(|part| part.split('(').next()?.parse().ok()).min()
    }

    pub fn cluster(&self) -> Option<&str> {
        self.working_cluster.as_ref()?.split(':').next()
    }
}

/// Finds `NAME=VALUE` in a line of scontrol.
pub fn field(line: &str, name: &str) -> Option<String> {
    let value = line.split_whitespace().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))?;
    if value == "(null)" { None } else { Some(value.to_owned()) }
}

/// The cluster that Slurm's commands use by default.
pub fn default_cluster() -> Option<&'static str> {
    static NAME: OnceLock<String> = OnceLock::new();
    if let Some(name) = NAME.get() {
        return Some(name);
    }
    let config = output_of(Command::new("scontrol").args(["show", "config"])).ok()?;
    let (_, name) = config
        .lines()
        .filter_map(|line| line.split_once('='))
        .find(|(key, _)| key.trim() == "ClusterName")?;
    Some(NAME.get_or_init(|| name.trim().to_owned()))
}

/// The option that selects a cluster. It's omitted for the default cluster, because it only works on sites that run slurmdbd.
pub fn cluster_option(cluster: Option<&str>) -> Option<String> {
    cluster.filter(|name| Some(*name) != default_cluster()).map(|name| format!("--clusters={name}"))
}

/// Asks squeue about the job that `filter` selects; `None`: the job is neither queued nor running.
pub fn query(cluster: Option<&str>, filter: &str, format: &str) -> Result<Option<String>, Failure> {
    let mut command = Command::new("squeue");
    command
        .args(["--noheader", "--all", filter, &format!("--format=job={format}")])
        .args(cluster_option(cluster));
    // The user's default filters could hide the job.
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"SQUEUE_")) {
        command.env_remove(name);
    }
    Ok(output_of(&mut command)?.lines().find_map(|line| Some(line.strip_prefix("job=")?.trim().to_owned())))
}

/// Keeps a command from passing on what the surrounding allocation has requested. srun reads these variables as its options,
/// and fails if they contradict another allocation's.
pub fn forget_request(command: &mut Command) -> &mut Command {
    const PREFIXES: [&str; 5] =
        ["SLURM_MEM_PER_", "SLURM_CPUS_PER_", "SLURM_TRES_PER_", "SLURM_NTASKS", "SLURM_NPROCS"];
    for (name, _) in std::env::vars_os() {
        if PREFIXES.iter().any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes())) {
            command.env_remove(name);
        }
    }
    command
}

/// Without options, it uses the allocation in which this process runs, if there is one.
pub fn allocate(options: &[String], is_interrupted: &dyn Fn() -> bool) -> Result<Allocation, Failure> {
    let (job, lease) = match Job::current().filter(|_| options.is_empty()) {
        Some(job) => (job, None),
        None => request(options, is_interrupted).map(|(job, lease)| (job, Some(lease)))?,
    };
    // Slurm keeps an allocation whose salloc has vanished with its machine.
    let if_orphaned = if lease.is_some() { r#"scancel "$SLURM_JOB_ID""# } else { ":" };
    let host = |name: &String| {
        // A signal would make srun kill the agent before it has removed its files.
        let mut command = detached("srun", None);
        command.args([format!("--jobid={}", job.id), format!("--nodelist={name}")]);
        command.args(["--nodes=1", "--ntasks=1", "--ntasks-per-node=1", "--overlap", "--whole"]);
        command.args(["--mpi=none", "--cpu-bind=none", "--job-name=splay", "--chdir=/", "/bin/sh"]);
        command.envs(job.working_cluster.iter().map(|cluster| (WORKING_CLUSTER, cluster)));
        // Labels would cut long lines.
        command.env_remove("SLURM_LABELIO");
        if lease.is_some() {
            forget_request(&mut command);
        }
        Host { prologue: "cores=$SLURM_CPUS_ON_NODE".to_owned(), if_orphaned, ..Host::new(name, command) }
    };
    let left = query(job.cluster(), &format!("--jobs={}", job.id), "%L");
    let deadline = left.ok().flatten().and_then(|text| parse_time(&text));
    let deadline = deadline.map(|left| Instant::now() + left - DELIVERY_TIME.min(left / 4));
    let hosts = job.host_names()?.iter().map(host).collect();
    Ok(Allocation { hosts, lease, deadline, allocated: job.allocated_nodes(), ..Allocation::default() })
}

/// Reads `[[DAYS-]HOURS:]MINUTES:SECONDS`; `None`: there is no limit.
fn parse_time(text: &str) -> Option<Duration> {
    let parts = text.rsplit([':', '-']).zip([1, 60, 3600, 86_400]);
    parts.map(|(part, seconds)| Some(Duration::from_secs(part.parse::<u64>().ok()? * seconds))).sum()
}

/// Waits for an allocation. The user sees the messages of salloc.
fn request(options: &[String], is_interrupted: &dyn Fn() -> bool) -> Result<(Job, Lease), Failure> {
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
                if let Some(job) = Job::parse(&line) {
                    return Ok((job, lease));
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
