//! Finds wrong keys and levels of an experiment's file, with their lines, before anything runs.

use std::collections::BTreeSet;

use splay_common::failure::Failure;
use splay_machines::{Identity, NetworkArgs, Target};
use splay_model::similarity::most_similar;

use crate::file::Experiment;
use crate::file::engine::Engine;
use crate::file::factor::{Factor, Role, Setting};
use crate::file::task::Task;
use crate::store::plan::option_word;

/// The command line of `splay`, against which the keys of an experiment are checked.
pub trait CommandLine {
    /// What `splay --version` prints.
    fn version(&self) -> &'static str;

    /// Names the machines of the testbed that commands use by default. `None`: nobody is logged in.
    fn testbed_identity(&self) -> Option<Identity>;

    /// The long options of a command, without their dashes.
    fn options_of(&self, command: &str) -> Vec<String>;

    /// Parses a command line of `sim`, `run` or `submit` without running it. The error is one line for people.
    fn parse(&self, words: &[String]) -> Result<Task, String>;

    /// Warns about the mistakes in a program.
    fn lint(&self, program: &std::path::Path);

    /// Starts a testbed, as `splay up --on` does.
    fn start_testbed(
        &self,
        target: &Target,
        network: &NetworkArgs,
        seats: u32,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<Box<dyn TemporaryTestbed>, Failure>;
}

/// A testbed that ends when it is dropped.
pub trait TemporaryTestbed {
    /// The environment with which commands reach it.
    fn variables(&self) -> Vec<(&'static str, String)>;

    /// The number of its machines.
    fn size(&self) -> usize;

    /// Describes a machine that it has lost, if any. Fails if even reconnecting wouldn't let the sweep continue.
    fn find_loss(&mut self) -> Result<Option<String>, Failure>;
}

/// Options that the experiment itself gives its runs.
const DECIDED: [&str; 15] = [
    "seed",
    "seeds",
    "results",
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

/// The keys of the file that aren't options of an engine.
const OWN_KEYS: [&str; 15] = [
    "app",
    "arguments",
    "deviations",
    "engine",
    "figures",
    "measures",
    "plot",
    "reach_within",
    "reference",
    "repetitions",
    "seeds",
    "table",
    "title",
    "together",
    "warm_up",
];

pub fn wrong(experiment: &Experiment, factor: &Factor, message: String) -> Failure {
    Failure::Options { path: experiment.path.clone(), line: factor.line, message }
}

/// Options that occur together in some run. One of them is to be checked.
pub struct Example<'a> {
    pub engine: Engine,
    pub options: Vec<(&'a Factor, &'a Setting)>,
    pub checked: usize,
}

impl Example<'_> {
    pub fn factor(&self) -> &Factor {
        self.options[self.checked].0
    }

    /// The words of the command line, without one of the options.
    fn words(&self, left_out: Option<usize>) -> Vec<String> {
        let kept = self.options.iter().enumerate().filter(|(at, _)| Some(*at) != left_out);
        kept.filter_map(|(_, (factor, level))| option_word(factor, level)).collect()
    }
}

/// Each level of each option, beside the first levels of the others, with each engine that it runs on.
pub fn examples(experiment: &Experiment) -> Vec<Example<'_>> {
    let options = || experiment.factors.iter().filter(|factor| factor.role.is_option());
    let first: Vec<(&Factor, &Setting)> = options().map(|factor| (factor, &factor.levels[0])).collect();
    let engines = engines(experiment);
    let mut examples = Vec::new();
    for &engine in &engines {
        for (at, factor) in options().enumerate() {
            if is_replaced(experiment, factor, engine) {
                continue;
            }
            for level in &factor.levels {
                let mut options = first.clone();
                options[at].1 = level;
                options.retain(|(other, _)| !is_replaced(experiment, other, engine));
                let checked =
                    options.iter().position(|(other, _)| other.is_key(factor)).expect("it was kept");
                examples.push(Example { engine, options, checked });
            }
        }
    }
    for level in experiment.factors.iter().flat_map(|factor| &factor.levels) {
        let sets = || level.sets.iter().filter(|set| set.role.is_option());
        for engine in engines_of_level(experiment, level, &engines) {
            let mut options = first.clone();
            options.retain(|(factor, _)| {
                !sets().any(|set| set.is_key(factor)) && !is_replaced(experiment, factor, engine)
            });
            let begin = options.len();
            options.extend(sets().map(|set| (set, &set.levels[0])));
            examples.extend((begin..options.len()).map(|checked| Example {
                engine,
                options: options.clone(),
                checked,
            }));
        }
    }
    examples
}

fn own_engine(level: &Setting) -> Option<Engine> {
    Engine::named(&level.sets.iter().find(|set| set.role == Role::Engine)?.levels[0].value)
}

/// The factor of `together` whose levels choose the engine, if there is one.
fn chooser(experiment: &Experiment) -> Option<&Factor> {
    experiment.factors.iter().find(|factor| factor.levels.iter().any(|level| own_engine(level).is_some()))
}

/// The engines of an experiment's runs.
fn engines(experiment: &Experiment) -> BTreeSet<Engine> {
    if let Some(factor) = chooser(experiment) {
        return factor.levels.iter().map(|level| own_engine(level).unwrap_or(experiment.engine)).collect();
    }
    match experiment.factors.iter().find(|factor| factor.role == Role::Engine) {
        Some(factor) => factor.levels.iter().filter_map(|level| Engine::named(&level.value)).collect(),
        None => [experiment.engine].into(),
    }
}

fn engines_of_level(experiment: &Experiment, level: &Setting, all: &BTreeSet<Engine>) -> BTreeSet<Engine> {
    match chooser(experiment).filter(|factor| factor.levels.contains(level)) {
        Some(_) => [own_engine(level).unwrap_or(experiment.engine)].into(),
        None => all.clone(),
    }
}

/// Whether every level of `together` that runs on an engine replaces a key, so that its own value never meets that engine.
fn is_replaced(experiment: &Experiment, key: &Factor, engine: Engine) -> bool {
    chooser(experiment).is_some_and(|factor| {
        let mut own =
            factor.levels.iter().filter(|level| own_engine(level).unwrap_or(experiment.engine) == engine);
        own.all(|level| level.sets.iter().any(|set| set.is_key(key)))
    })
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
    // `--instance` only filters the output, which an experiment doesn't show.
    let mut factors = examples.iter().map(Example::factor);
    if let Some(factor) = factors.find(|factor| factor.role == Role::Option && factor.name == "instance") {
        return Err(wrong(
            experiment,
            factor,
            "unknown key `instance` (did you mean `instances`?)".to_owned(),
        ));
    }
    for engine in engines(experiment) {
        check_engine(experiment, engine, &examples, cli)?;
    }
    check_unknown_keys(experiment, &examples, cli)?;
    let parse = |example: &Example<'_>, left_out| {
        let start = ["splay", example.engine.command(), "app.lua"].map(str::to_owned);
        cli.parse(&[&start[..], &example.words(left_out)].concat())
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

/// Rejects a key that no engine has. It's either misspelt, or one of the program's parameters.
fn check_unknown_keys(
    experiment: &Experiment,
    examples: &[Example<'_>],
    cli: &dyn CommandLine,
) -> Result<(), Failure> {
    let known: Vec<String> = Engine::ALL.iter().flat_map(|engine| cli.options_of(engine.command())).collect();
    let is_unknown = |example: &&Example<'_>| {
        let (factor, level) = example.options[example.checked];
        let option = factor.option();
        let is_rejected = |word: String| {
            let start = ["splay", example.engine.command(), "app.lua"].map(str::to_owned);
            cli.parse(&[&start[..], &[word]].concat()).is_err()
        };
        !known.iter().any(|name| option[2..] == *name) && option_word(factor, level).is_some_and(is_rejected)
    };
    let Some(example) = examples.iter().find(is_unknown) else { return Ok(()) };
    let factor = example.factor();
    let options = cli.options_of(example.engine.command());
    let mut keys: Vec<String> = options.iter().map(|option| option.replace('-', "_")).collect();
    keys.retain(|key| !DECIDED.contains(&key.as_str()));
    let similar = match factor.name.as_str() {
        "n" | "nodes" | "peers" | "processes" => Some("instances"),
        "duration" | "time" | "time_limit" => Some("for"),
        name => most_similar(name, keys.iter().map(String::as_str).chain(OWN_KEYS)),
    };
    let hint = similar.map_or(String::new(), |key| format!(" (did you mean `{key}`?)"));
    let message = format!(
        "unknown key `{}`{hint}; if it's a parameter of the program, put it under [arguments]",
        factor.name
    );
    Err(wrong(experiment, factor, message))
}

pub fn is_top_level_key(name: &str, engine: Engine, cli: &dyn CommandLine) -> bool {
    OWN_KEYS.contains(&name) || cli.options_of(engine.command()).contains(&name.replace('_', "-"))
}

/// Names all keys that only other engines have.
fn check_engine(
    experiment: &Experiment,
    engine: Engine,
    examples: &[Example<'_>],
    cli: &dyn CommandLine,
) -> Result<(), Failure> {
    let known = Engine::ALL.map(|engine| (engine, cli.options_of(engine.command())));
    let has = |engine: Engine, factor: &Factor| {
        let option = factor.option();
        known.iter().any(|(of, names)| *of == engine && names.iter().any(|name| option[2..] == *name))
    };
    let others = |factor: &Factor| -> Vec<&str> {
        let engines = Engine::ALL.iter().filter(|engine| has(**engine, factor));
        engines.map(|engine| engine.name()).collect()
    };
    let mut strange: Vec<&Factor> = examples
        .iter()
        .filter(|example| {
            example.engine == engine && example.words(None) != example.words(Some(example.checked))
        })
        .map(Example::factor)
        .filter(|factor| !has(engine, factor) && !others(factor).is_empty())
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
    let mut message = format!("not supported with engine = \"{}\": {}", engine.name(), keys.join("; "));
    if engines(experiment).len() > 1 {
        message += "; to give an engine its own keys, put it in a level of [together.NAME]";
    }
    Err(wrong(experiment, first, message))
}
