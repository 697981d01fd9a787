//! The Slurm batch job that runs a detached command.
//!
//! Login nodes kill long-lived processes, so nothing depends on a process that waits for the job. Whoever needs its state asks
//! Slurm. The job is selected by its unique name, because squeue treats the ID of a forgotten job as an error.

use std::process::Command;

use serde::{Deserialize, Serialize};
use splay_common::failure::{Failure, print_status};
use splay_common::shell::shell_line;

use super::output_of;
use super::slurm::{Job, cluster_option, default_cluster, forget_request, query};

#[derive(Debug, Serialize, Deserialize)]
pub struct BatchJob {
    name: String,
    cluster: Option<String>,
}

/// The options for sbatch. Inside an allocation, `--on slurm` means that allocation's machines, but a detached command has to
/// outlive the allocation, so it requests an equivalent one.
pub fn options(given: &[String]) -> Result<Vec<String>, Failure> {
    let Some(job) = Job::current().filter(|_| given.is_empty()) else { return Ok(given.to_vec()) };
    let mut options = vec![format!("--nodes={}", job.host_names()?.len())];
    options.extend(job.fewest_cores().map(|cores| format!("--mincpus={cores}")));
    options.extend(job.constraint().map(|features| format!("--constraint={features}")));
    for (option, variable) in [
        ("partition", "SLURM_JOB_PARTITION"),
        ("account", "SLURM_JOB_ACCOUNT"),
        ("qos", "SLURM_JOB_QOS"),
        ("mem", "SLURM_MEM_PER_NODE"),
        ("mem-per-cpu", "SLURM_MEM_PER_CPU"),
    ] {
        options.extend(std::env::var(variable).map(|value| format!("--{option}={value}")));
    }
    options.extend(cluster_option(job.cluster()));
    print_status(&format!(
        "note: requesting a new allocation like this one, with the default time limit: {}",
        shell_line(&options)
    ));
    Ok(options)
}

impl BatchJob {
    pub fn submit(name: String, options: &[String], command: &[String]) -> Result<BatchJob, Failure> {
        let mut sbatch = splay_drivers::system::descriptors::command("sbatch");
        forget_request(&mut sbatch).current_dir("/").args(["--no-kill", "--output=/dev/null"]).args(options);
        let answer =
            output_of(sbatch.args(["--parsable", "--job-name", &name, "--wrap", &shell_line(command)]))?;
        // The answer is `ID` or `ID;CLUSTER`.
        let cluster = match answer.lines().last().and_then(|line| line.split_once(';')) {
            Some((_, cluster)) => Some(cluster),
            None => default_cluster(),
        };
        Ok(BatchJob { name, cluster: cluster.map(str::to_owned) })
    }

    /// Slurm's name for the job's state; `None`: the job has finished.
    pub fn state(&self) -> Result<Option<String>, Failure> {
        query(self.cluster.as_deref(), &format!("--name={}", self.name), "%T")
    }

    /// A running job is left alone, so that its command can stop gracefully.
    pub fn cancel_if_queued(&self) -> Result<(), Failure> {
        let mut scancel = Command::new("scancel");
        scancel.args(["--state=PENDING", "--name", &self.name]).args(cluster_option(self.cluster.as_deref()));
        output_of(&mut scancel).map(drop)
    }
}
