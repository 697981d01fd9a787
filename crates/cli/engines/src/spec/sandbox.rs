//! The sandbox of a local run, which rehearses a job: it has the limits of the program's header, and the files that `--file` would
//! send to a testbed.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use splay_common::failure::Failure;
use splay_common::program_files::{data_files_below, folder_of, path_in_job};
use splay_model::Limits;
use splay_runtime::host::{FileNotes, SandboxConfig, SentFiles};
use splay_runtime::program::Program;

use super::Common;
use crate::input::header;

/// What the sandboxes of a run's instances have in common.
pub struct Sandboxes {
    limits: Limits,
    ports: u16,
    sent: Arc<SentFiles>,
    notes: Arc<FileNotes>,
}

impl Sandboxes {
    pub fn new(common: &Common, program: &Program) -> Result<Sandboxes, Failure> {
        let folder = folder_of(&common.app);
        let mut sent = SentFiles::default();
        for given in &common.data_files {
            for path in data_files_below(given)? {
                if let Some(name) = path_in_job(&path, folder) {
                    sent.add(&name, path);
                }
            }
        }
        Ok(Sandboxes {
            limits: limits_of(&common.app, &program.text)?,
            ports: common.ports_per_instance(),
            sent: Arc::new(sent),
            notes: Arc::new(FileNotes::with_local_folders(vec![PathBuf::new(), folder.to_owned()])),
        })
    }

    /// Computation takes no time in a simulation, so there is no CPU time to share. Rates would change its timings, but they
    /// belong to real sockets.
    pub fn simulated(mut self) -> Result<Sandboxes, Failure> {
        if self.limits.limits_rates() {
            return Err(Failure::Usage(
                "a simulation can't apply the rates in the program's header; rehearse them with `splay run --sandbox`, or \
                 replace --sandbox with --bandwidth"
                    .into(),
            ));
        }
        self.limits.cpu_permille = 0;
        Ok(self)
    }

    /// The sandbox of the instance that has its files in `directory`.
    pub fn of(&self, directory: PathBuf, first_port: u16) -> SandboxConfig {
        SandboxConfig {
            ports: Some((first_port, first_port.saturating_add(self.ports - 1))),
            sent: self.sent.clone(),
            file_notes: Some(self.notes.clone()),
            ..SandboxConfig::with_limits(directory, &self.limits)
        }
    }
}

/// The limits that a run rehearses; `None`: it has no sandbox.
pub fn rehearsed_limits(common: &Common, program: &Program) -> Result<Option<Limits>, Failure> {
    if common.sandbox { limits_of(&common.app, &program.text).map(Some) } else { Ok(None) }
}

/// The limits of a job, from the source of its program.
pub(super) fn limits_of(app: &Path, source: &[u8]) -> Result<Limits, Failure> {
    header::limits(source).map_err(|(line, message)| Failure::Options { path: app.to_owned(), line, message })
}
