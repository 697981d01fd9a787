//! Checks the levels and arguments of a loaded experiment as its runs will use them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Stdio;

use splay_engines::failure::Failure;
use splay_engines::pool::own_command;
use splay_engines::report::summary::first_error;
use splay_engines::temporary::TemporaryFolder;

use crate::check::{examples, wrong};
use crate::factor::{Factor, Level, Role};
use crate::loaded::Loaded;
use crate::plan::option_word;
use crate::record::{RESULTS, results_in};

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
