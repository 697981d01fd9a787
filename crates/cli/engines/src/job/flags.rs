//! The flags of `splay submit` that describe a job, and the words that repeat them.

use std::sync::LazyLock;

use clap::{Arg, Args, Command, FromArgMatches};
use serde::{Deserialize, Serialize};
use splay_model::seed::Seed;

use super::options::JobOptions;
use crate::input::options::{Options, Setting, options};

options! {
    #[derive(Debug, Clone, Default, Args, Serialize, Deserialize)]
    #[serde(try_from = "Vec<String>", into = "Vec<String>")]
    pub struct SubmissionFlags {
        #[command(flatten)]
        pub options: JobOptions,
        /// A sweep has started the testbed with `--on`, so the job gets the defaults of `splay run --on`.
        #[arg(long = "own-testbed", hide = true)]
        pub has_own_testbed: bool,
    }
}

static COMMAND: LazyLock<Command> = LazyLock::new(|| {
    let mut command = SubmissionFlags::augment_args(Command::new("submit").no_binary_name(true));
    command.build();
    command
});

/// The flag of the field with this name.
pub fn flag(id: &str) -> &'static Arg {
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

/// The options that differ from those of a command line without flags.
fn given<T: Options + Default>(options: &T) -> Vec<Setting> {
    let defaults = T::default().settings();
    options.settings().into_iter().filter(|setting| !defaults.contains(setting)).collect()
}

impl SubmissionFlags {
    /// `--for` was given, so reaching the time limit is a normal end.
    pub fn ends_at_limit(&self) -> bool {
        self.options.max_time.is_some()
    }

    pub fn set_seed(&mut self, seed: Seed) {
        self.options.seed = Some(seed.number);
    }

    /// Overrides the options from the job's files.
    pub(super) fn apply(&self, options: &mut JobOptions) {
        for (id, _) in given(&self.options) {
            options.take(id, &self.options);
        }
    }
}

impl From<SubmissionFlags> for Vec<String> {
    fn from(flags: SubmissionFlags) -> Vec<String> {
        given(&flags).iter().flat_map(|(id, texts)| flag_words(id, texts)).collect()
    }
}

impl TryFrom<Vec<String>> for SubmissionFlags {
    type Error = clap::Error;

    fn try_from(words: Vec<String>) -> Result<SubmissionFlags, clap::Error> {
        SubmissionFlags::from_arg_matches(&COMMAND.clone().try_get_matches_from(words)?)
    }
}
