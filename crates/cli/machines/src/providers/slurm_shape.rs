//! Describes a Slurm allocation by what it provides, so that another one of the same shape counts as the same machines.
//!
//! Slurm picks different nodes every time, so their names don't count, and neither does the time for which they're requested. A
//! sweep has to know which runs are missing before it waits in the queue, so a request is described by its options, by the
//! environment variables that stand for options, and by Slurm's defaults.

use std::collections::BTreeMap;
use std::process::Command;

use super::output_of;
use super::slurm::{Job, default_cluster};
use crate::identity::Identity;

/// The options that say nothing about the machines, with their short forms.
const BOOKKEEPING: &str = "--time -t --time-min --begin -b --deadline --job-name -J \
    --account -A --acctg-freq --bell --chdir -D --comment --dependency -d --error -e \
    --export --export-file --get-user-env --hold -H --ignore-pbs --immediate -I --input -i --kill-command -K \
    --kill-on-invalid-dep --mail-type --mail-user --nice --no-bell --no-kill -k --no-requeue --open-mode \
    --output -o --parsable --priority --profile --qos -q --quiet -Q --requeue --signal --verbose -v --wait -W \
    --wait-all-nodes --wckey";

/// The short options in [`BOOKKEEPING`] that take no value, so that others can follow in the same word.
const FLAGS: [char; 4] = ['H', 'Q', 'v', 'W'];

/// Slurm keeps adding variables, so each one with the submitter's prefix counts, and stands for the option of the same name:
/// `SALLOC_MEM_PER_CPU` for `--mem-per-cpu`. These are the ones whose option has another name, or more than one.
const SPELLINGS: [(&str, &[&str]); 12] = [
    ("BURST_BUFFER", &["--bb"]),
    ("CONSTRAINT", &["-C", "--constraint"]),
    ("CORE_SPEC", &["--core-spec", "-S"]),
    ("CPU_FREQ_REQ", &["--cpu-freq"]),
    ("DEBUG", &["--verbose"]),
    ("DISTRIBUTION", &["--distribution", "-m"]),
    ("GPUS", &["--gpus", "-G"]),
    ("KILL_CMD", &["--kill-command"]),
    ("MEM_PER_NODE", &["--mem"]),
    ("OVERCOMMIT", &["--overcommit", "-O"]),
    ("REQ_SWITCH", &["--switches"]),
    ("TIMELIMIT", &["--time"]),
];

/// The variables that both submitters read, with their options.
const COMMON_VARIABLES: [(&str, &[&str]); 2] =
    [("SLURM_HINT", &["--hint"]), ("SLURM_HOSTFILE", &["--nodefile", "-F", "--nodelist", "-w"])];

fn is_bookkeeping(option: &str) -> bool {
    BOOKKEEPING.split_whitespace().any(|known| known == option)
}

/// The command that makes the request. Each only reads the variables with its own prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Submitter {
    Salloc,
    Sbatch,
}

impl Submitter {
    /// Its variables, without their prefix.
    fn variables(self) -> BTreeMap<String, String> {
        let prefix = match self {
            Submitter::Salloc => "SALLOC_",
            Submitter::Sbatch => "SBATCH_",
        };
        let mut variables = BTreeMap::new();
        for (name, value) in std::env::vars_os() {
            if let Some(name) = name.to_string_lossy().strip_prefix(prefix) {
                variables.insert(name.to_owned(), value.to_string_lossy().into_owned());
            }
        }
        variables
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
        // `-QN3` means `-Q -N3`.
        let word = &match word.strip_prefix('-').map(|letters| letters.trim_start_matches(FLAGS)) {
            Some(rest) if !rest.is_empty() => format!("-{rest}"),
            _ => word.clone(),
        };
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
                name if is_bookkeeping(name) => {}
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

    /// Options on the command line win.
    fn add_variables(&mut self, mut variables: BTreeMap<String, String>) {
        self.cluster = self.cluster.take().or(variables.remove("CLUSTERS"));
        self.partition = self.partition.take().or(variables.remove("PARTITION"));
        for (name, value) in variables {
            let regular = format!("--{}", name.to_lowercase().replace('_', "-"));
            let regular = [regular.as_str()];
            let spellings =
                SPELLINGS.iter().find(|(known, _)| *known == name).map_or(&regular[..], |(_, all)| all);
            if !is_bookkeeping(spellings[0]) {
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
        shape.add_variables(submitter.variables());
        for (name, spellings) in COMMON_VARIABLES {
            if let Some(value) = variable(name) {
                shape.add_option(spellings, value);
            }
        }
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
    fn every_variable_counts_unless_it_is_bookkeeping_or_overridden() {
        let name = |options: &str, variables: &[(&str, &str)]| {
            let mut shape = Shape::requested(&shlex::split(options).unwrap());
            shape.add_variables(variables.iter().map(|&(name, value)| (name.into(), value.into())).collect());
            shape.words().join(" ")
        };
        let variables =
            [("CPU_FREQ_REQ", "low"), ("TRES_PER_TASK", "cpu=2"), ("TIMELIMIT", "5"), ("NO_KILL", "")];
        assert_eq!(name("", &variables), "slurm --cpu-freq low --tres-per-task cpu=2");
        assert_eq!(name("--cpu-freq=high", &variables[..1]), "slurm --cpu-freq=high");
        assert_eq!(name("-p big", &[("PARTITION", "small"), ("ACCOUNT", "lab")]), "slurm partition=big");
    }

    #[test]
    fn neither_the_spelling_nor_the_time_limit_changes_the_shape() {
        let name = |options: &str| Shape::requested(&shlex::split(options).unwrap()).words().join(" ");
        for options in [
            "-N 3 -p big",
            "-t10 -pbig -N3",
            "-Q -k -H -vv -pbig -QN3",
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
