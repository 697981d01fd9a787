//! Finds wrong keys and levels of an experiment's file, with their lines, before anything runs.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Stdio;

use splay_engines::failure::Failure;
use splay_engines::pool::own_command;
use splay_engines::report::summary::first_error;
use splay_engines::temporary::TemporaryFolder;

use crate::Loaded;
use crate::factor::{Factor, Level, Role};
use crate::file::{Engine, Experiment};
use crate::plan::option_word;
use crate::record::{RESULTS, results_in};

/// The command line of `splay`, against which the keys of an experiment are checked.
pub trait CommandLine {
    /// The long options of a command, without their dashes.
    fn options_of(&self, command: &str) -> Vec<String>;

    /// Parses a command line without running it. The error is one line for people.
    fn check_words(&self, words: &[String]) -> Result<(), String>;

    /// Checks the values of a command line and the files that they name. Accepts words that cannot be parsed.
    fn check_files(&self, words: &[String]) -> Result<(), Failure>;
}

/// Options that the experiment itself gives its runs.
const DECIDED: [&str; 15] = [
    "seed",
    "seeds",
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

const ENGINES: [Engine; 3] = [Engine::Sim, Engine::Run, Engine::Testbed];

fn wrong(experiment: &Experiment, factor: &Factor, message: String) -> Failure {
    Failure::Options { path: experiment.path.clone(), line: factor.line, message }
}

/// Options that occur together in some run. One of them is to be checked.
struct Example<'a> {
    options: Vec<(&'a Factor, &'a Level)>,
    checked: usize,
}

impl Example<'_> {
    fn factor(&self) -> &Factor {
        self.options[self.checked].0
    }

    /// The words of the command line, without one of the options.
    fn words(&self, engine: Engine, left_out: Option<usize>) -> Vec<String> {
        let kept = self.options.iter().enumerate().filter(|(at, _)| Some(*at) != left_out);
        kept.filter_map(|(_, (factor, level))| option_word(engine, factor, level)).collect()
    }
}

/// Each level of each option, beside the first levels of the others.
fn examples(experiment: &Experiment) -> Vec<Example<'_>> {
    let options = || experiment.factors.iter().filter(|factor| factor.role == Role::Option);
    let first: Vec<(&Factor, &Level)> = options().map(|factor| (factor, &factor.levels[0])).collect();
    let mut examples = Vec::new();
    for (at, factor) in options().enumerate() {
        for level in &factor.levels {
            let mut options = first.clone();
            options[at].1 = level;
            examples.push(Example { options, checked: at });
        }
    }
    for level in experiment.factors.iter().flat_map(|factor| &factor.levels) {
        let sets = || level.sets.iter().filter(|set| set.role == Role::Option);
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
    if let Some(factor) = factors.find(|factor| DECIDED.contains(&factor.name.as_str())) {
        let message = format!("`{}` is decided by `splay experiment`: seeds are in `seeds`", factor.name);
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
    let known = ENGINES.map(|engine| (engine, cli.options_of(engine.command())));
    let has = |engine: Engine, factor: &Factor| {
        let option = factor.option(engine);
        known.iter().any(|(of, names)| *of == engine && names.iter().any(|name| option[2..] == *name))
    };
    let others = |factor: &Factor| -> Vec<&str> {
        let engines = ENGINES.iter().filter(|engine| has(**engine, factor));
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

impl Loaded {
    /// Checks each level as the engine's command does, and the files that it names.
    pub fn check_levels(&self) -> Result<(), Failure> {
        let (experiment, engine) = (&self.experiment, self.experiment.engine);
        let examples = examples(experiment);
        let all: Vec<&Level> = examples
            .iter()
            .filter(|example| example.factor().name == "instances")
            .map(|example| example.options[example.checked].1)
            .collect();
        let size = |level: &&&Level| level.value.parse::<u64>().unwrap_or_default();
        let (least, most) = (all.iter().min_by_key(size), all.iter().max_by_key(size));
        for example in &examples {
            let (factor, level) = example.options[example.checked];
            if factor.name == "instances" {
                continue;
            }
            // A script can name an instance that small runs lack, and a topology can have too few places.
            let extreme = if ["churn", "faults"].contains(&factor.name.as_str()) { least } else { most };
            let beside = example.options.iter().find(|(other, _)| other.name == "instances");
            let instances = beside.and_then(|&(instances, own)| {
                // Within levels that change together, the size is that of the level.
                let size = if instances.levels.len() > 1 { extreme.copied().unwrap_or(own) } else { own };
                option_word(engine, instances, size)
            });
            let mut words = ["splay", engine.command(), "app.lua"].map(str::to_owned).to_vec();
            words.extend(instances.into_iter().chain(option_word(engine, factor, level)));
            // A level that needs another key was checked with all of them.
            if let Err(failure) = self.cli.check_files(&self.with_inputs(words)) {
                let message = self.with_names_of_inputs(failure.to_string());
                return Err(wrong(experiment, factor, format!("`{}`: {message}", factor.name)));
            }
        }
        Ok(())
    }

    /// Lets each program read its parameters, for an instant of virtual time: it refuses unknown ones.
    pub fn check_arguments(&self) -> Result<(), Failure> {
        let temporary = TemporaryFolder::create("parameters")?;
        let mut checked = BTreeSet::new();
        for run in &self.planned {
            let new = run.arguments.iter().filter(|argument| checked.insert((&run.app, *argument)));
            if new.count() == 0 {
                continue;
            }
            let app = std::path::absolute(&run.app)
                .map_err(|source| Failure::Read { path: run.app.clone(), source })?;
            let mut command = own_command()?;
            command.arg("sim").arg(app).args([
                "--for=1us",
                "--quiet",
                "--no-progress",
                "--runs",
                RESULTS,
                "--",
            ]);
            // Whatever the program writes is removed with this folder.
            command.args(&run.arguments).current_dir(temporary.path()).stdin(Stdio::null());
            command.output().map_err(Failure::system("start a process"))?;
            let Some(message) = first_error(&results_in(temporary.path(), &run.app)) else { continue };
            // `splay.cli` names a refused parameter. Other errors say nothing: the program may need more instances or time.
            let is_refused = |factor: &&Factor| {
                factor.role == Role::Argument && message.contains(&format!("parameter `{}`", factor.name))
            };
            let factors = &self.experiment.factors;
            let sets = factors.iter().flat_map(|factor| &factor.levels).flat_map(|level| &level.sets);
            if let Some(factor) = factors.iter().chain(sets).find(is_refused) {
                return Err(wrong(&self.experiment, factor, message));
            }
        }
        Ok(())
    }

    /// Names the user's files in a message, instead of their copies.
    fn with_names_of_inputs(&self, message: String) -> String {
        self.inputs.iter().fold(message, |message, input| {
            let copy = self.store.folder().join(&input.name);
            let own = input.file.clone().unwrap_or_else(|| PathBuf::from("script"));
            message.replace(&copy.display().to_string(), &own.display().to_string())
        })
    }
}
