//! The flags of `splay submit` that describe a job, and the words that repeat them.
//!
//! A flag overrides the job's files even if it has its default value, so the flags remember which of them were given.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use serde::{Deserialize, Serialize};
use splay_model::seed::Seed;

use super::options::JobOptions;
use crate::input::options::{Options, options};

options! {
    #[derive(Debug, Clone, Args)]
    pub struct FlagValues {
        #[command(flatten)]
        pub job: JobOptions,
        /// A sweep has started the testbed with `--on`, so the job gets the defaults of `splay run --on`.
        #[arg(long = "own-testbed", hide = true)]
        pub has_own_testbed: bool,
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "Vec<String>", into = "Vec<String>")]
pub struct SubmissionFlags {
    pub values: FlagValues,
    given: BTreeSet<&'static str>,
}

/// The fields that a [task](super::task::JobTask) holds by itself, or that mean nothing for a job.
const NO_OPTIONS: [&str; 5] = ["app", "arguments", "data_files", "plot", "sandbox"];

static COMMAND: LazyLock<Command> = LazyLock::new(|| {
    let mut command = FlagValues::augment_args(Command::new("submit").no_binary_name(true));
    command.build();
    command
});

/// The names of the fields that a job's sources can set.
pub(super) fn ids(options: &impl Options) -> impl Iterator<Item = &'static str> {
    options.settings().into_iter().map(|(id, _)| id).filter(|id| !NO_OPTIONS.contains(id))
}

/// The flag of the field with this name.
pub(super) fn flag(id: &str) -> &'static Arg {
    COMMAND.get_arguments().find(|flag| flag.get_id() == id).expect("every field has a flag")
}

/// The words that give an option these values. A switch has one value if it's on.
pub(super) fn flag_words(id: &str, texts: &[String]) -> Vec<String> {
    let flag = flag(id);
    let long = flag.get_long().expect("every flag has a long name");
    let takes_values = flag.get_action().takes_values();
    texts
        .iter()
        .map(|text| if takes_values { format!("--{long}={text}") } else { format!("--{long}") })
        .collect()
}

impl SubmissionFlags {
    /// `--for` was given, so reaching the time limit is a normal end.
    pub fn ends_at_limit(&self) -> bool {
        self.has("time_limit")
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.given.contains(id)
    }

    pub fn set_seed(&mut self, seed: Seed) {
        self.values.job.common.set_seed(seed);
        self.given.insert("seed");
    }

    pub(super) fn set_environment(&mut self, variables: Vec<String>) {
        self.values.job.environment = variables;
        self.given.insert("environment");
    }

    pub fn use_own_testbed(&mut self) {
        self.values.has_own_testbed = true;
        self.given.insert("has_own_testbed");
    }

    /// Overrides the options from the job's files.
    pub(super) fn apply(&self, options: &mut JobOptions) {
        for id in &self.given {
            options.take(id, &self.values.job);
        }
    }
}

impl Default for SubmissionFlags {
    fn default() -> SubmissionFlags {
        SubmissionFlags::try_from(Vec::new()).expect("no flag is required")
    }
}

impl FromArgMatches for SubmissionFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<SubmissionFlags, clap::Error> {
        let values = FlagValues::from_arg_matches(matches)?;
        let given =
            ids(&values).filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine)).collect();
        Ok(SubmissionFlags { values, given })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = SubmissionFlags::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for SubmissionFlags {
    fn augment_args(command: Command) -> Command {
        FlagValues::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        FlagValues::augment_args_for_update(command)
    }
}

impl From<SubmissionFlags> for Vec<String> {
    fn from(flags: SubmissionFlags) -> Vec<String> {
        let settings = flags.values.settings();
        settings
            .iter()
            .filter(|(id, _)| flags.has(id))
            .flat_map(|(id, texts)| flag_words(id, texts))
            .collect()
    }
}

impl TryFrom<Vec<String>> for SubmissionFlags {
    type Error = clap::Error;

    fn try_from(words: Vec<String>) -> Result<SubmissionFlags, clap::Error> {
        // The parser requires a program.
        let words = [".".to_owned()].into_iter().chain(words);
        SubmissionFlags::from_arg_matches(&COMMAND.clone().try_get_matches_from(words)?)
    }
}
