//! The folder of an experiment: a folder for each run, written aside and renamed when whole.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use splay_engines::failure::Failure;

use crate::metrics;
use crate::plan::PlannedRun;
use crate::read_files::{ReadFiles, WorkingFolder};
use crate::session::Session;

/// The row of a run, kept as `run.json` in its folder.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunRecord {
    pub id: String,
    pub seed: u64,
    /// Name of each factor's level.
    pub levels: BTreeMap<String, String>,
    /// Exit status of the run's command.
    pub status: u8,
    /// Reason of a failure.
    pub reason: Option<String>,
    pub real_seconds: f64,
    /// Hash of the program with the files that it requires.
    pub program: String,
    /// Hash of the recording; `None` for a run on real sockets.
    pub recording: Option<String>,
    /// Hash of the samples, and of what `math.random` gave. Earlier versions have none.
    #[serde(default)]
    pub results: Option<String>,
    /// Version of this command.
    pub version: String,
    /// The command that repeats the run.
    pub command: Vec<String>,
    /// Metrics of the run, by name.
    pub figures: BTreeMap<String, f64>,
    /// See [`DEFINITIONS`].
    #[serde(default)]
    pub definitions: u32,
    /// Releases up to 0.3.0 list none.
    #[serde(default, skip_serializing_if = "ReadFiles::is_empty")]
    pub read_files: ReadFiles,
}

/// Version of the definitions of metrics. The store computes the metrics of runs with an earlier version again.
pub const DEFINITIONS: u32 = 4;

impl RunRecord {
    pub fn succeeded(&self) -> bool {
        self.status == 0
    }
}

/// The folder of an experiment.
#[derive(Debug)]
pub struct Store {
    folder: PathBuf,
    session: OnceLock<Session>,
    pub working_folder: WorkingFolder,
}

impl Store {
    /// The folder beside others' results: `RUNS/experiments/NAME`.
    pub fn new(runs: &Path, name: &str) -> Store {
        let folder = runs.join("experiments").join(name);
        Store { folder, session: OnceLock::new(), working_folder: WorkingFolder::default() }
    }

    /// Name of the experiment.
    pub fn name(&self) -> String {
        self.folder.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    pub fn run(&self, id: &str) -> PathBuf {
        self.folder.join("runs").join(id)
    }

    /// Whether it has any run, also of another version of the program or the file.
    pub fn has_runs(&self) -> bool {
        fs::read_dir(self.folder.join("runs")).is_ok_and(|mut runs| runs.next().is_some())
    }

    /// The session of this process, which begins when something is written.
    pub fn session(&self) -> Result<&Session, Failure> {
        if let Some(session) = self.session.get() {
            return Ok(session);
        }
        let session = Session::begin(&self.folder)?;
        Ok(self.session.get_or_init(|| session))
    }

    /// A new folder for something that is in flight. It belongs to this process alone.
    pub fn aside(&self, name: &str) -> Result<PathBuf, Failure> {
        let path = self.session()?.folder().join(name);
        fs::create_dir(&path).map_err(|source| Failure::Write { path: path.clone(), source })?;
        Ok(path)
    }

    /// Puts a whole run in its place, also instead of one that is out of date.
    pub fn keep(&self, run: &PlannedRun, record: &RunRecord, results: &Path) -> Result<(), Failure> {
        let text = serde_json::to_vec_pretty(record).expect("plain data always has a JSON form");
        self.write(&results.join("run.json"), &text)?;
        let place = self.run(&record.id);
        let failed = |source| Failure::Write { path: place.clone(), source };
        fs::create_dir_all(self.folder.join("runs")).map_err(failed)?;
        let Err(error) = fs::rename(results, &place) else { return Ok(()) };
        if self.read(run).is_some() {
            // Another process was faster: its run is whole too.
            return Ok(());
        }
        fs::remove_dir_all(&place).and_then(|()| fs::rename(results, &place)).map_err(|_| failed(error))
    }

    /// Removes a run that is to be repeated.
    pub fn remove(&self, run: &PlannedRun) -> Result<(), Failure> {
        let aside = self.aside(&format!("removed-{}", run.id))?;
        // Another process may have removed it.
        let _ = fs::rename(self.run(&run.id), &aside);
        let _ = fs::remove_dir_all(&aside);
        Ok(())
    }

    /// Makes NFS ask its server which runs there are. It remembers names that did not exist for up to a minute, unless their
    /// folder is opened and has changed.
    pub fn refresh(&self) {
        let runs = self.folder.join("runs");
        let folders: Vec<&Path> = runs.ancestors().take(4).collect();
        for folder in folders.into_iter().rev().filter(|folder| !folder.as_os_str().is_empty()) {
            // A folder that does not exist yet has no runs.
            let _ = File::open(folder);
        }
    }

    fn stored(&self, run: &PlannedRun) -> Option<RunRecord> {
        serde_json::from_slice(&fs::read(self.run(&run.id).join("run.json")).ok()?).ok()
    }

    /// Names the file that has made a stored run out of date.
    pub fn changed_file(&self, run: &PlannedRun) -> Option<String> {
        self.stored(run)?.read_files.first_change(&run.app, &self.working_folder)
    }

    /// The record of a run that is whole, and whose files have not changed. See [`Store::refresh`].
    pub fn read(&self, run: &PlannedRun) -> Option<RunRecord> {
        let folder = self.run(&run.id);
        let path = folder.join("run.json");
        let mut record = self.stored(run)?;
        if record.read_files.first_change(&run.app, &self.working_folder).is_some() {
            return None;
        }
        if record.definitions < DEFINITIONS {
            record.definitions = DEFINITIONS;
            record.figures = metrics::of_run(&folder);
            // Without a place for them, they are computed each time.
            let _ = serde_json::to_vec_pretty(&record).map(|text| self.write(&path, &text));
        }
        // The same run may have got other names since.
        record.levels.clone_from(&run.levels);
        Some(record)
    }

    /// Writes a file in one piece: machines that share the folder may write the same file at the same time.
    pub fn write(&self, path: &Path, text: &[u8]) -> Result<(), Failure> {
        let folder = path.parent().unwrap_or(&self.folder);
        let failed = |source| Failure::Write { path: path.to_owned(), source };
        let aside = path.with_added_extension(format!("{:016x}", rand::random::<u64>()));
        fs::create_dir_all(folder)
            .and_then(|()| fs::write(&aside, text))
            .and_then(|()| fs::rename(&aside, path))
            .map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_whole_run_counts() {
        let folder = tempfile::tempdir().unwrap();
        let stores = [(); 2].map(|()| Store::new(folder.path(), "e"));
        let run = PlannedRun { id: "r".into(), ..PlannedRun::default() };
        for (store, seconds) in stores.iter().zip([1.0, 2.0]) {
            let record = serde_json::json!({ "id": "r", "seed": 1, "levels": {}, "status": 0, "reason": null,
                "real_seconds": seconds, "program": "", "recording": null, "version": "", "command": [],
                "figures": {}, "definitions": DEFINITIONS });
            let aside = store.aside("r").unwrap();
            fs::write(aside.join("samples"), seconds.to_string()).unwrap();
            store.keep(&run, &serde_json::from_value(record).unwrap(), &aside).unwrap();
        }
        assert_eq!(stores[1].read(&run).unwrap().real_seconds, 1.0);
        assert_eq!(fs::read_to_string(stores[0].run("r").join("samples")).unwrap(), "1");
        stores[1].remove(&run).unwrap();
        assert_eq!(stores[0].read(&run), None);
    }
}
