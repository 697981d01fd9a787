//! Describes a Slurm allocation by what it provides, so that another one of the same shape counts as the same machines.
//!
//! Slurm picks different nodes every time, so their names don't count, and neither does the time for which they're requested. A
//! sweep has to know which runs are missing before it waits in the queue, so a request is described by its options, by the
//! environment variables that stand for options, and by Slurm's defaults.

use std::process::Command;

use super::output_of;
use super::slurm::{Job, default_cluster};
use crate::identity::Identity;

/// The options that say nothing about the machines, with their short forms.
const BOOKKEEPING: &str = "--time -t --time-min --begin -b --deadline --job-name -J \
    --account -A --acctg-freq --bell --chdir -D --comment --dependency -d --error -e \
    --export --hold --immediate -I --input -i --kill-command -K --mail-type --mail-user --nice --no-bell \
    --no-kill --no-requeue --open-mode --output -o --priority --profile --qos -q --quiet --requeue --signal \
    --verbose --wait-all-nodes --wckey";

/// The variables that choose nodes or parts of them, without their prefix, and the spellings of their options. See "Input
/// environment variables" in salloc(1) and sbatch(1).
const VARIABLES: [(&str, &[&str]); 17] = [
    ("CONSTRAINT", &["-C", "--constraint"]),
    ("CONTAINER", &["--container"]),
    ("CORE_SPEC", &["--core-spec", "-S"]),
    ("CPUS_PER_GPU", &["--cpus-per-gpu"]),
    ("EXCLUSIVE", &["--exclusive"]),
    ("GPUS", &["--gpus", "-G"]),
    ("GPUS_PER_NODE", &["--gpus-per-node"]),
    ("GPUS_PER_TASK", &["--gpus-per-task"]),
    ("GRES", &["--gres"]),
    ("HINT", &["--hint"]),
    ("MEM_PER_CPU", &["--mem-per-cpu"]),
    ("MEM_PER_GPU", &["--mem-per-gpu"]),
    ("MEM_PER_NODE", &["--mem"]),
    ("NETWORK", &["--network"]),
    ("REQ_SWITCH", &["--switches"]),
    ("RESERVATION", &["--reservation"]),
    ("THREADS_PER_CORE", &["--threads-per-core"]),
];

/// The command that makes the request. Each only reads the variables with its own prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Submitter {
    Salloc,
    Sbatch,
}

impl Submitter {
    fn variable(self, name: &str) -> Option<String> {
        variable(&match self {
            Submitter::Salloc => format!("SALLOC_{name}"),
            Submitter::Sbatch => format!("SBATCH_{name}"),
        })
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// An option with its value.
#[derive(Debug, Clone)]
struct SlurmOption {
    name: String,
    value: Option<String>,
    /// As the user has spelled them.
    words: Vec<String>,
}

/// There are no operands, so a word without a dash is the value of the option before it.
fn parse_options(words: &[String]) -> Vec<SlurmOption> {
    let mut options: Vec<SlurmOption> = Vec::new();
    for word in words {
        if let Some(last) = options.last_mut()
            && !word.starts_with('-')
        {
            last.value = Some(word.clone());
            last.words.push(word.clone());
            continue;
        }
        let parts = if word.starts_with("--") { word.split_once('=') } else { word.split_at_checked(2) };
        let (name, value) = match parts {
            Some((name, value)) if !value.is_empty() => (name, Some(value.to_owned())),
            _ => (word.as_str(), None),
        };
        options.push(SlurmOption { name: name.to_owned(), value, words: vec![word.clone()] });
    }
    options
}

#[derive(Debug, Clone, Default)]
pub struct Shape {
    cluster: Option<String>,
    partition: Option<String>,
    nodes: Option<String>,
    /// On the smallest node, if there's more than one.
    cores: Option<String>,
    other_options: Vec<SlurmOption>,
}

impl Shape {
    pub fn requested(options: &[String]) -> Shape {
        let mut shape = Shape::default();
        for option in parse_options(options) {
            match option.name.as_str() {
                "--clusters" | "--cluster" | "-M" => shape.cluster = option.value,
                "--partition" | "-p" => shape.partition = option.value,
                "--nodes" | "-N" => shape.nodes = option.value,
                name if BOOKKEEPING.split_whitespace().any(|known| known == name) => {}
                _ => shape.other_options.push(option),
            }
        }
        shape
    }

    fn of_allocation(job: &Job) -> Shape {
        Shape {
            cluster: job.cluster().map(str::to_owned).or_else(|| variable("SLURM_CLUSTER_NAME")),
            partition: job.partition.clone(),
            nodes: job.node_count().map(|count| count.to_string()),
            cores: job.fewest_cores().filter(|cores| *cores > 1).map(|cores| cores.to_string()),
            other_options: Vec::new(),
        }
    }

    /// Adds an option, unless it has been given in any of its spellings.
    fn add_option(&mut self, spellings: &[&str], value: String) {
        if !self.other_options.iter().any(|option| spellings.contains(&option.name.as_str())) {
            self.other_options.extend(parse_options(&[spellings[0].to_owned(), value]));
        }
    }

    fn add_variables(&mut self, submitter: Submitter) {
        self.cluster = self.cluster.take().or_else(|| submitter.variable("CLUSTERS"));
        self.partition = self.partition.take().or_else(|| submitter.variable("PARTITION"));
        for (name, spellings) in VARIABLES {
            if let Some(value) = submitter.variable(name) {
                self.add_option(spellings, value);
            }
        }
    }

    fn name_with_defaults(mut self) -> String {
        self.cluster = self.cluster.or_else(|| variable("SLURM_CLUSTERS"));
        let is_local = self.cluster.is_none() || self.cluster.as_deref() == default_cluster();
        if self.partition.is_none() && is_local {
            self.partition = default_partition();
        }
        self.cluster = self.cluster.or_else(|| default_cluster().map(str::to_owned));
        if self.other_options.is_empty() {
            self.nodes.get_or_insert_with(|| "1".to_owned());
        }
        self.words().join(" ")
    }

    pub fn words(self) -> Vec<String> {
        let Shape { cluster, partition, nodes, cores, other_options } = self;
        let facts = [("cluster", cluster), ("partition", partition), ("nodes", nodes), ("cores", cores)];
        let facts = facts.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?)));
        let other_words = other_options.into_iter().flat_map(|option| option.words);
        std::iter::once("slurm".to_owned()).chain(facts).chain(other_words).collect()
    }
}

/// Without options, it describes the allocation in which this process runs, if there is one.
pub fn identify(options: &[String], submitter: Submitter) -> Identity {
    let job = if options.is_empty() { Job::current() } else { None };
    let mut shape = job.as_ref().map_or_else(|| Shape::requested(options), Shape::of_allocation);
    if let Some(constraint) = job.as_ref().and_then(Job::constraint) {
        shape.add_option(&["-C"], constraint);
    }
    if job.is_none() || submitter == Submitter::Sbatch {
        shape.add_variables(submitter);
    }
    let partition = shape.partition.clone();
    let name = shape.name_with_defaults();
    Identity { resolved: Some(name.clone()), name, partition, allocated: None }
}

fn default_partition() -> Option<String> {
    let all = output_of(Command::new("scontrol").args(["show", "partition", "--oneliner"])).ok()?;
    let line = all.lines().find(|line| line.split_whitespace().any(|field| field == "Default=YES"))?;
    super::slurm::field(line, "PartitionName")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_the_spelling_nor_the_time_limit_changes_the_shape() {
        let name = |options: &str| Shape::requested(&shlex::split(options).unwrap()).words().join(" ");
        for options in [
            "-N 3 -p big",
            "-t10 -pbig -N3",
            "--nodes=3 --time=1:00:00 --partition big -J x",
            "--mail-type END --no-kill -N3 -Alab --comment='a b' -p big",
        ] {
            assert_eq!(name(options), "slurm partition=big nodes=3", "{options}");
        }
        assert_eq!(
            name("--time-min 2 -N 3 --tmp=1 -C gpu -M far"),
            "slurm cluster=far nodes=3 --tmp=1 -C gpu"
        );
    }
}
