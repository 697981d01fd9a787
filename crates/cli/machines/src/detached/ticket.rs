//! What the user's machine remembers about a detached command. Tickets outlive upgrades, so new fields have to be optional.

use std::path::PathBuf;
use std::time::SystemTime;
use std::{fs, io};

use crate::providers::batch::BatchJob;
use crate::providers::kubernetes::ResultsVolume;
use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_common::xdg;
use splay_files::private;

#[derive(Serialize, Deserialize)]
pub struct Ticket {
    #[serde(skip)]
    pub id: String,
    /// The ticket's file, which is named after the ID.
    #[serde(skip)]
    pub path: PathBuf,
    pub words: Vec<String>,
    pub machine: String,
    /// The command that starts a shell there. It may contain credentials.
    pub login: Vec<String>,
    pub folder: String,
    /// The results folder on this machine.
    pub runs: PathBuf,
    pub started: SystemTime,
    /// For a sweep, the working folder in which the same command resumes it.
    pub resumes_in: Option<PathBuf>,
    pub batch_job: Option<BatchJob>,
    /// The results folder there, relative to the copy of the working folder.
    pub runs_there: Option<String>,
    /// The command that releases any pods that are left.
    #[serde(default)]
    pub release: Vec<String>,
    pub volume: Option<ResultsVolume>,
}

impl Ticket {
    pub fn folder() -> Result<PathBuf, Failure> {
        let Some(state) = xdg::state_folder() else {
            return Err(Failure::Usage("detached commands need a home folder, or XDG_STATE_HOME".to_owned()));
        };
        let path = state.join("splay/detached");
        let made = private::create_folder(&path).and_then(|()| private::restrict(&path));
        made.map_err(|source| Failure::Write { path: path.clone(), source })?;
        Ok(path)
    }

    pub fn save(&self) -> Result<(), Failure> {
        let json = serde_json::to_vec_pretty(self).map_err(io::Error::from);
        json.and_then(|json| private::write(&self.path, &json))
            .map_err(|source| Failure::Write { path: self.path.clone(), source })
    }

    /// Oldest first.
    pub fn all() -> Result<Vec<Ticket>, Failure> {
        let mut entries: Vec<_> = fs::read_dir(Ticket::folder()?).into_iter().flatten().flatten().collect();
        entries.sort_by_cached_key(|entry| entry.metadata().and_then(|data| data.modified()).ok());
        let read = |entry: &fs::DirEntry| {
            let ticket: Ticket = serde_json::from_slice(&fs::read(entry.path()).ok()?).ok()?;
            let (id, path) = (entry.file_name().into_string().ok()?, entry.path());
            (!ticket.login.is_empty()).then_some(Ticket { id, path, ..ticket })
        };
        Ok(entries.iter().filter_map(read).collect())
    }
}
