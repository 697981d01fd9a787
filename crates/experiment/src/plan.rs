//! All runs of an experiment: every combination of levels with every seed, small sizes first. Divides them among machines.
//! Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;

use sha2::{Digest, Sha256};
use splay_model::seed::{Seed, Seeding};

use crate::design::Combination;
use crate::engine::Engine;
use crate::factor::{Factor, Role, Setting};
use crate::file::Experiment;

/// Hashes of the programs.
pub type Programs = BTreeMap<PathBuf, String>;

/// One run that the experiment asks for.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PlannedRun {
    /// Name of its folder: a hash of the program and everything that decides the run.
    pub id: String,
    pub seed: u64,
    pub seeding: Seeding,
    /// Repeats a run of an earlier release, whose seeds were not independent.
    pub has_plain_seed: bool,
    /// Name of each factor's level. Equal levels have the same name. A key that only other levels set has an empty one.
    pub levels: Combination,
    pub app: PathBuf,
    /// Hash of the program.
    pub program: String,
    /// Words of its command line after the program, without `--seed`.
    pub options: Vec<String>,
    /// Arguments of the program.
    pub arguments: Vec<String>,
}

/// All runs. The first seed of every combination comes first, so that a first answer comes early.
pub fn all_runs(experiment: &Experiment, programs: &Programs, seeding: Seeding) -> Vec<PlannedRun> {
    let mut combinations: Vec<Vec<&Setting>> = vec![Vec::new()];
    for factor in &experiment.factors {
        combinations = combinations
            .into_iter()
            .flat_map(|before| factor.levels.iter().map(move |level| [before.clone(), vec![level]].concat()))
            .collect();
    }
    let planned = |levels: &Vec<&Setting>| planned(experiment, programs, levels);
    let mut combinations: Vec<PlannedRun> = combinations.iter().map(planned).collect();
    combinations.sort_by_key(PlannedRun::instances);
    let with_seed =
        |seed: u64| combinations.iter().map(move |run| run.with_seed(experiment.engine, seeding.seed(seed)));
    experiment.seeds.iter().flat_map(|&seed| with_seed(seed)).collect()
}

/// The word for a level on the command line of the engine. A level without a value leaves the option out.
pub fn option_word(engine: Engine, factor: &Factor, level: &Setting) -> Option<String> {
    let flag = factor.option(engine);
    match level.value.as_str() {
        "" => None,
        size if factor.role == Role::Group => Some(format!("{flag}={}={size}", factor.name)),
        "false" if level.is_boolean => None,
        "true" if level.is_boolean => Some(flag),
        value => Some(format!("{flag}={value}")),
    }
}

fn planned(experiment: &Experiment, programs: &Programs, chosen: &[&Setting]) -> PlannedRun {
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
    for (factor, level) in settings {
        if let Some(level) = experiment.design.levels(&factor.name).and_then(|all| all.find(&level.name)) {
            run.levels.insert(factor.name.clone(), level.to_string());
        }
        match factor.role {
            Role::Argument => run.arguments.push(format!("{}={}", factor.name, level.value)),
            Role::App => run.app = PathBuf::from(&level.value),
            Role::Option | Role::Group => run.options.extend(option_word(experiment.engine, factor, level)),
            Role::Together => unreachable!("its levels have been replaced by what they set"),
        }
    }
    run.program = programs.get(&run.app).cloned().unwrap_or_default();
    run
}

impl PlannedRun {
    /// Number of instances, which decides how long the run takes.
    pub fn instances(&self) -> u64 {
        self.levels.get("instances").and_then(|text| text.parse().ok()).unwrap_or(1)
    }

    /// The options that give the engine its seed.
    pub fn seed_words(&self, engine: Engine) -> Vec<String> {
        let plain = self.seeding.seed(self.seed);
        let seed = if self.has_plain_seed { plain } else { plain.independent() };
        let mut words = if engine == Engine::Sim && seed != plain {
            vec![format!("--seed={plain}"), "--independent".to_owned()]
        } else {
            vec![format!("--seed={seed}")]
        };
        words.extend((self.seeding != Seeding::default()).then(|| format!("--seeding={}", self.seeding)));
        words
    }

    fn with_seed(&self, engine: Engine, seed: Seed) -> PlannedRun {
        let mut decides = [
            &[engine.command().to_owned(), self.program.clone(), seed.to_string()],
            &self.options[..],
            &self.arguments,
        ]
        .concat();
        decides.extend((!seed.seeding.is_unnamed()).then(|| format!("seeding {}", seed.seeding)));
        let id = hex::encode(Sha256::digest(decides.join("\0")))[..16].to_owned();

        PlannedRun { id, seed: seed.number, seeding: seed.seeding, ..self.clone() }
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
    use crate::design::Design;

    fn runs(sizes: &[u64], seeds: u64) -> Vec<PlannedRun> {
        let run = |(seed, size): (u64, &u64)| {
            let levels = [("instances".to_owned(), size.to_string())].into();
            PlannedRun { id: format!("{size}/{seed}"), seed, levels, ..PlannedRun::default() }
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
        let runs = all_runs(&experiment, &Programs::new(), Seeding::default());
        let plain = |run: &PlannedRun| {
            (run.options.join(" "), run.arguments.join(" "), run.levels["instances"].clone())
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
            let mut ids: Vec<_> = dealt.iter().flatten().map(|run| &run.id).collect();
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
