//! Finds wrong keys and levels of an experiment's file, with their lines, before anything runs.

use splay_engines::failure::Failure;
use splay_machines::{NetworkArgs, Target};

use crate::engine::Engine;
use crate::factor::{Factor, Role, Setting};
use crate::file::Experiment;
use crate::plan::option_word;

/// The command line of `splay`, against which the keys of an experiment are checked.
pub trait CommandLine {
    /// The long options of a command, without their dashes.
    fn options_of(&self, command: &str) -> Vec<String>;

    /// Parses a command line without running it. The error is one line for people.
    fn check_words(&self, words: &[String]) -> Result<(), String>;

    /// Checks the values of a command line and the files that they name. Accepts words that cannot be parsed.
    fn check_files(&self, words: &[String]) -> Result<(), Failure>;

    /// Starts a testbed, as `splay up --on` does.
    fn start_testbed(
        &self,
        target: &Target,
        network: &NetworkArgs,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<Box<dyn TemporaryTestbed>, Failure>;
}

/// A testbed that ends when it is dropped.
pub trait TemporaryTestbed {
    /// The environment with which commands reach it.
    fn variables(&self) -> Vec<(&'static str, String)>;

    /// Fails if it has lost a machine: later runs would measure another testbed.
    fn check(&mut self) -> Result<(), Failure>;
}

/// Options that the experiment itself gives its runs.
const DECIDED: [&str; 17] = [
    "seed",
    "seeds",
    "seeding",
    "independent",
    "runs",
    "churn_seed",
    "quiet",
    "verbose",
    "no_progress",
    "verify",
    "record",
    "trace",
    "pcap",
    "wait",
    "detach",
    "json",
    "kill_on_exit",
];

pub fn wrong(experiment: &Experiment, factor: &Factor, message: String) -> Failure {
    Failure::Options { path: experiment.path.clone(), line: factor.line, message }
}

/// Options that occur together in some run. One of them is to be checked.
pub struct Example<'a> {
    pub options: Vec<(&'a Factor, &'a Setting)>,
    pub checked: usize,
}

impl Example<'_> {
    pub fn factor(&self) -> &Factor {
        self.options[self.checked].0
    }

    /// The words of the command line, without one of the options.
    fn words(&self, engine: Engine, left_out: Option<usize>) -> Vec<String> {
        let kept = self.options.iter().enumerate().filter(|(at, _)| Some(*at) != left_out);
        kept.filter_map(|(_, (factor, level))| option_word(engine, factor, level)).collect()
    }
}

/// Each level of each option, beside the first levels of the others.
pub fn examples(experiment: &Experiment) -> Vec<Example<'_>> {
    let options = || experiment.factors.iter().filter(|factor| factor.role.is_option());
    let first: Vec<(&Factor, &Setting)> = options().map(|factor| (factor, &factor.levels[0])).collect();
    let mut examples = Vec::new();
    for (at, factor) in options().enumerate() {
        for level in &factor.levels {
            let mut options = first.clone();
            options[at].1 = level;
            examples.push(Example { options, checked: at });
        }
    }
    for level in experiment.factors.iter().flat_map(|factor| &factor.levels) {
        let sets = || level.sets.iter().filter(|set| set.role.is_option());
        let mut options = first.clone();
        options.retain(|(factor, _)| !sets().any(|set| set.is_key(factor)));
        let begin = options.len();
        options.extend(sets().map(|set| (set, &set.levels[0])));
        examples.extend((begin..options.len()).map(|checked| Example { options: options.clone(), checked }));
    }
    examples
}

/// Checks that the engine has each key, and that its command line can be parsed with each level.
pub fn check_keys(experiment: &Experiment, cli: &dyn CommandLine) -> Result<(), Failure> {
    let examples = examples(experiment);
    let mut factors = examples.iter().map(Example::factor);
    if let Some(factor) =
        factors.find(|factor| factor.role == Role::Option && DECIDED.contains(&factor.name.as_str()))
    {
        let message =
            format!("`{}` is set by `splay experiment` itself: write seeds in `seeds`", factor.name);
        return Err(wrong(experiment, factor, message));
    }
    check_engine(experiment, &examples, cli)?;
    let start = ["splay", experiment.engine.command(), "app.lua"].map(str::to_owned);
    let parse = |example: &Example<'_>, left_out| {
        cli.check_words(&[&start[..], &example.words(experiment.engine, left_out)].concat())
    };
    for example in &examples {
        let Err(message) = parse(example, None) else { continue };
        // Another key may be the reason. It gets its turn.
        if parse(example, Some(example.checked)).is_ok() {
            let factor = example.factor();
            return Err(wrong(experiment, factor, format!("`{}`: {message}", factor.name)));
        }
    }
    Ok(())
}

/// Names all keys that only other engines have.
fn check_engine(
    experiment: &Experiment,
    examples: &[Example<'_>],
    cli: &dyn CommandLine,
) -> Result<(), Failure> {
    let known = Engine::ALL.map(|engine| (engine, cli.options_of(engine.command())));
    let has = |engine: Engine, factor: &Factor| {
        let option = factor.option(engine);
        known.iter().any(|(of, names)| *of == engine && names.iter().any(|name| option[2..] == *name))
    };
    let others = |factor: &Factor| -> Vec<&str> {
        let engines = Engine::ALL.iter().filter(|engine| has(**engine, factor));
        engines.map(|engine| engine.name()).collect()
    };
    let mut strange: Vec<&Factor> = examples
        .iter()
        .map(Example::factor)
        .filter(|factor| !has(experiment.engine, factor) && !others(factor).is_empty())
        .collect();
    strange.dedup_by_key(|factor| factor.line);
    let Some(first) = strange.first() else { return Ok(()) };
    let keys: Vec<String> = strange
        .iter()
        .map(|factor| {
            let engines = others(factor).join("\" and \"");
            format!("`{}` (line {}) needs engine = \"{engines}\"", factor.name, factor.line)
        })
        .collect();
    let message = format!("not with engine = \"{}\": {}", experiment.engine.name(), keys.join("; "));
    Err(wrong(experiment, first, message))
}
