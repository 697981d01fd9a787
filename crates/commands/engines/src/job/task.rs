//! What `splay submit` has been asked to do. An experiment passes this value to its children in `--task`.
//!
//! A job also takes options from the program's header and from `--config`, so it gets its spec only when
//! [`collect_options`](super::request::collect_options) has read those.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_common::shipped::argument_of;
use splay_model::quantity::duration_text;

use super::flags::SubmissionFlags;
use crate::input::task;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct JobTask {
    pub app: PathBuf,
    pub flags: SubmissionFlags,
    pub config: Option<PathBuf>,
    /// The files and folders to send with the program.
    pub files: Vec<PathBuf>,
    pub check_time: Option<Duration>,
    pub controller: Option<String>,
    /// Follow the job, and keep its results below this folder.
    pub runs: Option<PathBuf>,
    pub arguments: Vec<String>,
    /// The values of `--env` are an experiment's levels. Otherwise they may be secrets, which results must not contain.
    pub records_variables: bool,
}

impl JobTask {
    /// The arguments with which `splay` executes this task. The child prints little, and kills the job if it's interrupted.
    pub fn arguments(&self) -> Vec<OsString> {
        let mut words = task::arguments("submit", &self.app, self);
        words.extend(["--quiet", "--no-progress", "--kill-on-exit"].map(OsString::from));
        words
    }

    /// The command that submits the job again.
    pub(super) fn command_line(&self) -> Vec<String> {
        let JobTask { app, flags, config, files, check_time, controller, runs, arguments, records_variables } =
            self;
        let mut flags = flags.clone();
        if !records_variables {
            // A name alone is refused, so nobody repeats the job with a wrong value.
            for variable in &mut flags.options.environment {
                variable.truncate(variable.find('=').unwrap_or(variable.len()));
            }
        }
        let mut words = vec!["splay".to_owned(), "submit".to_owned(), argument_of(app)];
        words.extend(Vec::from(flags));
        words.extend(config.iter().map(|path| format!("--config={}", path.display())));
        words.extend(files.iter().map(|path| format!("--file={}", path.display())));
        words.extend(check_time.map(|time| format!("--check-time={}", duration_text(time))));
        words.extend(controller.iter().map(|name| format!("--controller={name}")));
        if let Some(runs) = runs {
            words.extend(["--wait".to_owned(), format!("--results={}", runs.display())]);
        }
        if !arguments.is_empty() {
            words.push("--".to_owned());
            words.extend_from_slice(arguments);
        }
        words
    }
}
