//! What `splay submit` has been asked to do. An experiment passes this value to its children in `--task`.
//!
//! A job also takes options from the program's header and from `--config`, so it gets its spec only when
//! [`collect_options`](super::request::collect_options) has read those.

use std::ffi::OsString;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use splay_common::shipped::argument_of;

use super::flags::SubmissionFlags;
use crate::input::task;

/// Carries the values of `--env` to a child. They may be secrets, and other accounts can read its arguments.
const VARIABLES: &str = "SPLAY_TASK_VARIABLES";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct JobTask {
    pub app: PathBuf,
    pub flags: SubmissionFlags,
    pub config: Option<PathBuf>,
    /// The files and folders to send with the program.
    pub files: Vec<PathBuf>,
    pub controller: Option<String>,
    /// Follow the job, and keep its results below this folder.
    pub runs: Option<PathBuf>,
    pub arguments: Vec<String>,
}

impl JobTask {
    /// The arguments with which `splay` executes this task. The child prints little, and kills the job if it's interrupted. It
    /// also needs [`JobTask::variable`] in its environment.
    pub fn arguments(&self) -> Vec<OsString> {
        let mut public = self.clone();
        public.flags.values.job.environment.clear();
        let mut words = task::arguments("submit", &self.app, &public);
        words.extend(["--quiet", "--no-progress", "--kill-on-exit"].map(OsString::from));
        words
    }

    /// The name and value of the environment variable that completes [`JobTask::arguments`].
    pub fn variable(&self) -> (&'static str, String) {
        (VARIABLES, serde_json::json!(self.flags.values.job.environment).to_string())
    }

    /// Parses the value of `--task`, and completes it from the environment.
    pub fn of_parent(text: &str) -> Result<JobTask, String> {
        let mut task: JobTask = task::parse(text).map_err(|error| error.to_string())?;
        let variables = std::env::var(VARIABLES).map_err(|error| format!("{VARIABLES}: {error}"))?;
        task.flags.set_environment(task::parse(&variables).map_err(|error| format!("{VARIABLES}: {error}"))?);
        Ok(task)
    }

    /// The command that submits the job again.
    pub(super) fn command_line(&self) -> Vec<String> {
        let JobTask { app, flags, config, files, controller, runs, arguments } = self;
        let mut flags = flags.clone();
        // The values may be secrets. A name alone is refused, so nobody repeats the job with a wrong value.
        for variable in &mut flags.values.job.environment {
            variable.truncate(variable.find('=').unwrap_or(variable.len()));
        }
        let mut words = vec!["splay".to_owned(), "submit".to_owned(), argument_of(app)];
        words.extend(Vec::from(flags));
        words.extend(config.iter().map(|path| format!("--config={}", path.display())));
        words.extend(files.iter().map(|path| format!("--file={}", path.display())));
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
