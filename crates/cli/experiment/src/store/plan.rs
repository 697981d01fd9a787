//! All runs of an experiment: every combination of levels with every seed, small sizes first. Divides them among machines.
//! Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use splay_common::failure::Failure;
use splay_engines::report::loaded_program::sha256;

use crate::file::Experiment;
use crate::file::design::Combination;
use crate::file::engine::{Engine, Mode};
use crate::file::factor::{Factor, Role, Setting};
use crate::file::task::Task;
use crate::store::program::{Program, Programs};
use crate::store::provenance::RELEASE;

/// Folder within the store of files that runs read.
pub const INPUTS: &str = "inputs/";

/// Every command holds all planned runs in memory, and each stored run takes a folder. A file that asks for more has a mistake.
const MAX_RUNS: u64 = 250_000;

/// For the engines that measure real machines: the name of these machines.
pub type Machines = BTreeMap<Engine, String>;

/// One run that the experiment asks for.
#[derive(Debug, Clone)]
pub struct PlannedRun {
    pub engine: Engine,
    pub seed: u64,
    /// Name of each factor's level. Equal levels have the same name. A key that only other levels set has an empty one.
    pub levels: Combination,
    pub app: PathBuf,
    pub program: Arc<Program>,
    /// Its options, without a seed or a mode. All seeds of a combination share them.
    pub task: Arc<Task>,
    /// The keys that the file sets, each with the spelling of its level in the run's identifier, such as `--for=1m`.
    pub spellings: Vec<(String, String)>,
    /// Arguments of the program.
    pub arguments: Vec<String>,
    /// See [`Machines`]. `None`: a simulation, or nobody has recorded them.
    pub machines: Option<String>,
    /// The option that [`crate::run::modes`] has chosen.
    pub mode: Option<Mode>,
    /// Whether the run would choose that mode by itself, so that its command needs no option.
    pub implies_mode: bool,
}

/// Reads a run's options with the parser of its engine.
pub type ParseTask<'a> = &'a dyn Fn(&PlannedRun, Vec<String>) -> Task;

/// Refuses an experiment with too many runs, before any of them is planned.
pub fn check_size(experiment: &Experiment) -> Result<(), Failure> {
    let varied = || experiment.factors.iter().filter(|factor| factor.levels.len() > 1);
    let runs =
        varied().map(|factor| factor.levels.len() as f64).product::<f64>() * experiment.seeds.len() as f64;
    if runs <= MAX_RUNS as f64 {
        return Ok(());
    }
    let sizes: Vec<String> =
        varied().map(|factor| format!("{} {}", factor.levels.len(), factor.name)).collect();
    let message = format!(
        "the file asks for {runs:.0} runs ({} × {} seeds), but the limit is {MAX_RUNS}; every level runs with every other, \
         so put keys that change together into [together.NAME], or select some with --only",
        sizes.join(" × "),
        experiment.seeds.len()
    );
    let line = varied().max_by_key(|factor| factor.levels.len()).map_or(1, |factor| factor.line);
    Err(Failure::Options { path: experiment.path.clone(), line, message })
}

/// All runs. The first seed of every combination comes first, so that a first answer comes early.
pub fn all_runs(experiment: &Experiment, programs: &Programs, parse: ParseTask<'_>) -> Vec<PlannedRun> {
    let mut combinations = combinations(experiment, programs, parse);
    combinations.sort_by_key(PlannedRun::instances);
    let with_seed = |seed: u64| {
        combinations
            .iter()
            .map(move |run| PlannedRun { seed: experiment.design.seed(seed, &run.levels), ..run.clone() })
    };
    experiment.seeds.iter().flat_map(|&seed| with_seed(seed)).collect()
}

/// A run without a seed for each combination of levels.
pub fn combinations(experiment: &Experiment, programs: &Programs, parse: ParseTask<'_>) -> Vec<PlannedRun> {
    let mut combinations: Vec<Vec<&Setting>> = vec![Vec::new()];
    for factor in &experiment.factors {
        combinations = combinations
            .into_iter()
            .flat_map(|before| factor.levels.iter().map(move |level| [before.clone(), vec![level]].concat()))
            .collect();
    }
    combinations.iter().map(|levels| planned(experiment, programs, levels, parse)).collect()
}

/// The word for a level on the command line of the engine. A level without a value leaves the option out.
pub fn option_word(factor: &Factor, level: &Setting) -> Option<String> {
    let flag = factor.option();
    match level.value.as_str() {
        "" => None,
        size if factor.role == Role::Group => Some(format!("{flag}={}={size}", factor.name)),
        "false" if level.is_boolean && flag == "--private" => Some("--public".to_owned()),
        "false" if level.is_boolean => None,
        "true" if level.is_boolean => Some(flag),
        value => Some(format!("{flag}={value}")),
    }
}

fn planned(
    experiment: &Experiment,
    programs: &Programs,
    chosen: &[&Setting],
    parse: ParseTask<'_>,
) -> PlannedRun {
    let mut run = PlannedRun::default();
    run.levels.extend(experiment.names().into_iter().map(|name| (name.to_owned(), String::new())));
    // Keys of their own come first. Levels that change several keys replace them, or add to them.
    let factors = || experiment.factors.iter().zip(chosen.iter().copied());
    let mut settings: Vec<(&Factor, &Setting)> =
        factors().filter(|(factor, _)| factor.role != Role::Together).collect();
    for (factor, level) in factors().filter(|(factor, _)| factor.role == Role::Together) {
        run.levels.insert(factor.name.clone(), level.name.clone());
        for set in &level.sets {
            let setting = (set, &set.levels[0]);
            match settings.iter_mut().find(|(factor, _)| factor.is_key(set)) {
                Some(replaced) => *replaced = setting,
                None => settings.push(setting),
            }
        }
    }
    let engine = settings.iter().find(|(factor, _)| factor.role == Role::Engine);
    run.engine = engine.and_then(|(_, level)| Engine::named(&level.value)).unwrap_or(experiment.engine);
    for (factor, level) in settings {
        if let Some(level) = experiment.design.levels(&factor.name).and_then(|all| all.find(&level.name)) {
            run.levels.insert(factor.name.clone(), level.to_string());
        }
        match factor.role {
            Role::Argument => run.arguments.push(format!("{}={}", factor.name, level.value)),
            Role::App => run.app = PathBuf::from(&level.value),
            Role::Option | Role::Group => {
                let key = if factor.role == Role::Group {
                    "groups".to_owned()
                } else {
                    factor.name.replace('-', "_")
                };
                // The simulator's default isn't off, so leaving the option out wouldn't do.
                let is_jit = key == "jit" && level.is_boolean && run.engine == Engine::Sim;
                let word = option_word(factor, level).or_else(|| is_jit.then(|| "--jit=off".to_owned()));
                let further = level.further_values.iter().map(|value| format!("{}={value}", factor.option()));
                run.spellings.extend(word.into_iter().chain(further).map(|word| (key.clone(), word)));
            }
            Role::Engine => {}
            Role::Together => unreachable!("its levels have been replaced by what they set"),
        }
    }
    run.program = programs.get(&run.app).cloned().unwrap_or_default();
    let words = run.spellings_of(|_| true).map(str::to_owned).collect();
    run.task = Arc::new(parse(&run, words));
    run
}

impl Default for PlannedRun {
    fn default() -> PlannedRun {
        PlannedRun {
            engine: Engine::default(),
            seed: 0,
            levels: Combination::default(),
            app: PathBuf::new(),
            program: Arc::default(),
            task: Arc::new(Task::Invalid("the run has no program".to_owned())),
            spellings: Vec::new(),
            arguments: Vec::new(),
            machines: None,
            mode: None,
            implies_mode: false,
        }
    }
}

impl PlannedRun {
    /// Number of instances, which decides how long the run takes.
    pub fn instances(&self) -> u64 {
        self.levels.get("instances").and_then(|text| text.parse().ok()).unwrap_or(1)
    }

    /// Whether the experiment gives this run a value for a key, such as `churn`.
    pub fn sets(&self, key: &str) -> bool {
        self.spellings.iter().any(|(own, _)| own == key)
    }

    /// The spellings of the keys that pass a test.
    pub fn spellings_of(&self, is_wanted: impl Fn(&str) -> bool) -> impl Iterator<Item = &str> {
        self.spellings.iter().filter(move |(key, _)| is_wanted(key)).map(|(_, spelling)| spelling.as_str())
    }

    /// The same run on these machines.
    pub fn on(&self, machines: Option<String>) -> PlannedRun {
        PlannedRun { machines, ..self.clone() }
    }

    /// Names the run before it is known which files it loads. Two names of a level can give the same key.
    pub fn key(&self) -> String {
        self.id(&self.program.main)
    }

    /// The identifier of the run, if the files that it has loaded have this hash. It includes the release, so a run never takes
    /// the place of one that another release has stored.
    pub fn id(&self, program: &str) -> String {
        let mut decides = vec![format!("{RELEASE} {} {program}", self.engine.command())];
        decides.push(format!("copy {} seed {}", self.program.copies, self.seed));
        decides.extend(self.spellings_of(|_| true).map(str::to_owned));
        decides.extend_from_slice(&self.arguments);
        decides.extend(self.machines.as_ref().map(|machines| format!("machines {machines}")));
        sha256(decides.join("\0"))[..16].to_owned()
    }
}

/// Part `number` of `parts`, in the order of `all`. Each part has the same share of the runs of each size, as far as their
/// numbers allow.
pub fn part_of(all: &[PlannedRun], number: usize, parts: usize) -> Vec<&PlannedRun> {
    let mut order: Vec<usize> = (0..all.len()).collect();
    // The seeds of a combination follow each other, and are dealt to different parts.
    order.sort_by_key(|&at| (Reverse(all[at].instances()), &all[at].levels, at));
    let mut own: Vec<usize> = order.into_iter().skip(number - 1).step_by(parts).collect();
    own.sort_unstable();
    own.into_iter().map(|at| &all[at]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file::design::Design;

    fn runs(sizes: &[u64], seeds: u64) -> Vec<PlannedRun> {
        let run = |(seed, size): (u64, &u64)| {
            let levels = [("instances".to_owned(), size.to_string())].into();
            let spellings = vec![("instances".to_owned(), size.to_string())];
            PlannedRun { spellings, seed, levels, ..PlannedRun::default() }
        };
        (1..=seeds).flat_map(|seed| sizes.iter().map(move |size| run((seed, size)))).collect()
    }

    #[test]
    fn levels_that_change_together_replace_single_values() {
        let factor =
            |name: &str, role, levels: Vec<Setting>| Factor { name: name.into(), line: 1, role, levels };
        let level = |name: &str| Setting { name: name.into(), value: name.into(), ..Setting::default() };
        let sets = |sets: Vec<Factor>, name: &str| Setting { name: name.into(), sets, ..Setting::default() };
        let size = |size: &str| factor("instances", Role::Option, vec![level(size)]);
        let rounds = factor("rounds", Role::Argument, vec![level("3")]);
        let mut experiment = Experiment {
            factors: vec![
                factor("app", Role::App, vec![level("a.lua")]),
                factor("for", Role::Option, vec![level("40s")]),
                size("10"),
                factor(
                    "scenario",
                    Role::Together,
                    vec![sets(vec![size("200"), rounds], "large"), sets(Vec::new(), "small")],
                ),
            ],
            seeds: vec![1],
            ..Experiment::default()
        };
        experiment.design = Design::of(&experiment.factors);
        let runs = all_runs(&experiment, &Programs::new(), &|_, _| Task::Invalid(String::new()));
        let plain = |run: &PlannedRun| {
            (
                Vec::from_iter(run.spellings_of(|_| true)).join(" "),
                run.arguments.join(" "),
                run.levels["instances"].clone(),
            )
        };
        let all: Vec<_> = runs.iter().map(plain).collect();
        let small = ("--for=40s --instances=10".to_owned(), String::new(), "10".to_owned());
        let large = ("--for=40s --instances=200".to_owned(), "rounds=3".to_owned(), "200".to_owned());
        assert_eq!(all, [small, large]);
        assert_eq!((&runs[0].levels["rounds"][..], &runs[0].levels["scenario"][..]), ("", "small"));
    }

    #[test]
    fn parts_have_equal_load() {
        for (sizes, seeds, parts) in
            [(&[1, 100][..], 6, 2), (&[10, 100, 1000], 10, 3), (&[16, 64, 256, 1024], 7, 5), (&[5], 3, 4)]
        {
            let all = runs(sizes, seeds);
            let dealt: Vec<_> = (1..=parts).map(|number| part_of(&all, number, parts)).collect();
            let mut ids: Vec<_> = dealt.iter().flatten().map(|run| run.key()).collect();
            ids.sort_unstable();
            ids.dedup();
            assert_eq!(ids.len(), all.len(), "each run is in one part");
            for size in sizes {
                let counts =
                    dealt.iter().map(|part| part.iter().filter(|run| run.instances() == *size).count());
                let (least, most) = (counts.clone().min().unwrap(), counts.max().unwrap());
                assert!(most - least <= 1, "{parts} parts have from {least} to {most} runs of {size}");
            }
        }
    }
}
