//! The folder of an experiment: a folder for each run, written aside and renamed when whole.

pub mod integrity;
pub mod plan;
pub mod program;
pub mod provenance;
mod releases;
pub mod session;
pub mod tables;
pub mod upgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, OnceLock, PoisonError};

use splay_common::failure::{Failure, print_status};
use splay_common::opened_files;
use splay_common::pool::own_command;
use splay_files::staleness::WorkingFolder;
use splay_machines::OPENED_FILES;
use splay_reporters::results::{self, ReadError};

use crate::metrics::row::RunRecord;
use plan::PlannedRun;
use provenance::{Build, RELEASE, numbers};
use releases::OtherReleases;
use session::Session;
use upgrade::upgrade;

/// The folder of an experiment.
#[derive(Debug)]
pub struct Store {
    folder: PathBuf,
    session: OnceLock<Session>,
    pub working_folder: WorkingFolder,
    pub build: Build,
    /// By main file: the names in [`Store::versions_folder`].
    versions: Mutex<BTreeMap<String, Vec<String>>>,
    /// `None`: the store hands out this release's runs. Otherwise it hands out the sweep as the named release left it, which
    /// includes any runs that it reused from earlier ones.
    pub release: Option<String>,
    other_releases: OnceLock<OtherReleases>,
    /// The runs whose files this process has already checked.
    intact: Mutex<BTreeSet<String>>,
    /// The runs of other releases that this process has already upgraded.
    upgraded: Mutex<BTreeMap<String, RunRecord>>,
}

impl Store {
    /// The folder beside others' results: `RUNS/experiments/NAME`.
    pub fn new(runs: &Path, name: &str) -> Store {
        let folder = runs.join("experiments").join(name);
        let (session, working_folder, build, versions, intact) = Default::default();
        let (release, other_releases, upgraded) = Default::default();
        Store { folder, session, working_folder, build, versions, release, other_releases, intact, upgraded }
    }

    /// The command of a process that runs in the working folder, and leaves the list of its inputs in `folder`.
    pub fn command(&self, folder: &Path) -> Result<Command, Failure> {
        let mut command = own_command()?;
        opened_files::request(&mut command, &folder.join(OPENED_FILES));
        if let Some(path) = &self.working_folder.path {
            command.current_dir(path);
        }
        Ok(command)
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

    /// Contains a copy of each version of a program that runs have loaded, under its hash.
    pub fn versions_folder(&self, run: &PlannedRun) -> PathBuf {
        self.folder.join("programs").join(&run.program.main)
    }

    /// Keeps the Lua files of a run, unless another run has loaded the same.
    pub fn keep_version(
        &self,
        run: &PlannedRun,
        hash: &str,
        files: &[(String, Vec<u8>)],
    ) -> Result<(), Failure> {
        let place = self.versions_folder(run).join(hash);
        if !place.exists() {
            let aside = self.aside(&format!("program-{hash}"))?;
            for (name, source) in files {
                self.write(&aside.join(name), source)?;
            }
            let moved =
                fs::create_dir_all(self.versions_folder(run)).and_then(|()| fs::rename(&aside, &place));
            // Another process may have been faster.
            let _ = fs::remove_dir_all(&aside);
            moved.or_else(|source| {
                if place.exists() { Ok(()) } else { Err(Failure::Write { path: place, source }) }
            })?;
        }
        self.versions.lock().unwrap_or_else(PoisonError::into_inner).clear();
        Ok(())
    }

    /// The identifiers that a run can have here.
    fn possible_ids(&self, run: &PlannedRun) -> Vec<String> {
        let mut versions = self.versions.lock().unwrap_or_else(PoisonError::into_inner);
        let hashes =
            versions.entry(run.program.main.clone()).or_insert_with(|| names_in(&self.versions_folder(run)));
        hashes.iter().map(|hash| run.id(hash)).collect()
    }

    /// Puts a whole run in its place. It replaces a run that is there, unless that one `counts`.
    pub fn keep(&self, record: &RunRecord, results: &Path, counts: impl Fn() -> bool) -> Result<(), Failure> {
        let checksums = serde_json::json!(integrity::checksums(results)?).to_string();
        self.write(&results.join(integrity::CHECKSUMS), checksums.as_bytes())?;
        let text = serde_json::to_vec_pretty(record).expect("plain data always has a JSON form");
        self.write(&results.join("run.json"), &text)?;
        let place = self.run(&record.id);
        let failed = |source| Failure::Write { path: place.clone(), source };
        fs::create_dir_all(self.folder.join("runs")).map_err(failed)?;
        let Err(error) = fs::rename(results, &place) else { return Ok(()) };
        if counts() {
            // Another process was faster: its run is whole too.
            return Ok(());
        }
        fs::remove_dir_all(&place).and_then(|()| fs::rename(results, &place)).map_err(|_| failed(error))
    }

    /// Removes a run that is to be repeated.
    pub fn remove(&self, id: &str) -> Result<(), Failure> {
        let aside = self.aside(&format!("removed-{id}"))?;
        // Another process may have removed it.
        let _ = fs::rename(self.run(id), &aside);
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
        let _ = File::open(self.folder.join("programs"));
        self.versions.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// The records of all runs, without the damaged ones. See [`Store::refuse_damaged_records`].
    pub fn all_records(&self) -> Vec<RunRecord> {
        self.ids().iter().filter_map(|id| self.read_record(id).ok()).collect()
    }

    /// The same, for the selected [release](Store::release) only.
    pub fn readable_records(&self) -> Vec<RunRecord> {
        self.all_records().into_iter().filter(|record| self.is_selected(record)).collect()
    }

    fn is_selected(&self, record: &RunRecord) -> bool {
        match &self.release {
            None => record.version == RELEASE,
            Some(release) => record.version != RELEASE && numbers(&record.version) <= numbers(release),
        }
    }

    /// The records that other releases have for a run, on any machines. The best match comes last.
    pub fn of_other_releases(&self, run: &PlannedRun) -> Vec<RunRecord> {
        let read = || {
            let mut records = self.all_records();
            records.retain(|record| record.version != RELEASE);
            OtherReleases::new(self, records)
        };
        self.other_releases.get_or_init(read).matching(self, run)
    }

    /// Fails if any run has lost its record, which alone says what the run belongs to.
    pub fn refuse_damaged_records(&self) -> Result<(), Failure> {
        for id in self.ids() {
            if let Err(damage) = self.check_record(&id) {
                print_status("a stored run is incomplete; restore its run.json, or delete its folder");
                return Err(damage.into());
            }
        }
        Ok(())
    }

    /// A folder only gets its name once it has a record.
    fn check_record(&self, id: &str) -> Result<(), ReadError> {
        match self.read_record(id) {
            Err(damage) if self.run(id).is_dir() => Err(damage),
            _ => Ok(()),
        }
    }

    fn read_record(&self, id: &str) -> Result<RunRecord, ReadError> {
        results::read(&self.run(id).join("run.json"))
    }

    /// The names of all runs, whatever they belong to.
    pub fn ids(&self) -> Vec<String> {
        names_in(&self.folder.join("runs"))
    }

    /// The readable records of a run with any version of its modules and files. The best one comes last: one that saw today's
    /// environment, then this build's, then the latest.
    pub fn stored(&self, run: &PlannedRun) -> Vec<RunRecord> {
        if self.release.is_some() {
            let mut records = self.of_other_releases(run);
            records.retain(|record| self.is_selected(record) && record.machines == run.machines);
            return records;
        }
        let mut records: Vec<RunRecord> =
            self.possible_ids(run).iter().filter_map(|id| self.read_record(id).ok()).collect();
        records.sort_by_key(|record| {
            let has_same_variables = record.changed_variables().next().is_none();
            (has_same_variables, self.build.has_made(record), record.finished_at as u64)
        });
        records
    }

    /// Names the file that has made a stored run out of date.
    pub fn changed_file(&self, run: &PlannedRun) -> Option<String> {
        let mut records = self.stored(run);
        records.sort_by(|one, other| one.finished_at.total_cmp(&other.finished_at));
        let changes =
            records.iter().map(|record| record.read_files.first_change(&run.app, &self.working_folder));
        changes.collect::<Option<Vec<String>>>()?.pop()
    }

    /// Whether [`Store::find`] has the run, intact or damaged. Damage must never change which runs a
    /// report selects.
    pub fn contains(&self, run: &PlannedRun) -> bool {
        !matches!(self.find(run), Ok(None))
    }

    /// Like [`Store::find`], but a damaged run counts as missing.
    pub fn find_intact(&self, run: &PlannedRun) -> Option<RunRecord> {
        self.find(run).ok()?
    }

    /// The best record of a run whose input files have not changed. The error names a file of the run that is missing or damaged.
    /// See [`Store::refresh`].
    pub fn find(&self, run: &PlannedRun) -> Result<Option<RunRecord>, ReadError> {
        let mut records = self.stored(run);
        records.retain(|record| {
            !record.is_spoiled && record.read_files.first_change(&run.app, &self.working_folder).is_none()
        });
        let best = records.pop();
        if self.release.is_none() && !best.as_ref().is_some_and(|record| self.build.has_made(record)) {
            // A damaged record may have been the better one.
            for id in self.possible_ids(run) {
                self.check_record(&id)?;
            }
        }
        let Some(mut record) = best else { return Ok(None) };
        let folder = self.run(&record.id);
        let intact = || self.intact.lock().unwrap_or_else(PoisonError::into_inner);
        if !intact().contains(&record.id) {
            integrity::check(&folder, &record)?;
            intact().insert(record.id.clone());
        }
        record.engine = run.engine;
        if self.release.is_some() {
            let mut upgraded = self.upgraded.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(known) = upgraded.get(&record.id) {
                record = known.clone();
            } else {
                upgrade(&mut record, &folder)?;
                upgraded.insert(record.id.clone(), record.clone());
            }
        }
        // The same run may have got other names since.
        record.levels.clone_from(&run.levels);
        Ok(Some(record))
    }

    /// The latest attempts at those runs that their machines have left without a result.
    pub fn spoiled(&self, runs: &[PlannedRun]) -> Vec<RunRecord> {
        let latest = |run: &PlannedRun| {
            let attempts = self.stored(run).into_iter().filter(|record| record.is_spoiled);
            let record = attempts.max_by_key(|record| record.finished_at as u64)?;
            let (levels, engine, figures) = (run.levels.clone(), run.engine, BTreeMap::new());
            self.find_intact(run).is_none().then_some(RunRecord { levels, engine, figures, ..record })
        };
        runs.iter().filter_map(latest).collect()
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

fn names_in(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::row::DEFINITIONS;

    #[test]
    fn the_first_whole_run_counts() {
        let folder = tempfile::tempdir().unwrap();
        let stores = [(); 2].map(|()| Store::new(folder.path(), "e"));
        let run = PlannedRun::default();
        let id = run.id("hash");
        for (store, real_seconds) in stores.iter().zip([1.0, 2.0]) {
            let (build, definitions) = (Some(String::new()), DEFINITIONS);
            let record =
                RunRecord { id: id.clone(), real_seconds, build, definitions, ..RunRecord::default() };
            let aside = store.aside("r").unwrap();
            fs::write(aside.join("samples"), real_seconds.to_string()).unwrap();
            store.keep_version(&run, "hash", &[("a.lua".into(), Vec::new())]).unwrap();
            store.keep(&record, &aside, || store.find_intact(&run).is_some()).unwrap();
        }
        assert_eq!(stores[1].find_intact(&run).unwrap().real_seconds, 1.0);
        assert_eq!(fs::read_to_string(stores[0].run(&id).join("samples")).unwrap(), "1");
        stores[1].remove(&id).unwrap();
        assert_eq!(stores[0].find_intact(&run), None);
    }

    #[test]
    fn a_run_of_another_build_does_not_stand_in_for_a_damaged_one() {
        let folder = tempfile::tempdir().unwrap();
        let (store, run) = (Store::new(folder.path(), "e"), PlannedRun::default());
        for hash in ["older", "newer"] {
            let (build, definitions) = (Some("another".to_owned()), DEFINITIONS);
            let record = RunRecord { id: run.id(hash), build, definitions, ..RunRecord::default() };
            store.keep_version(&run, hash, &[("a.lua".into(), Vec::new())]).unwrap();
            store.keep(&record, &store.aside(hash).unwrap(), || false).unwrap();
        }
        let path = store.run(&run.id("newer")).join("run.json");
        fs::write(&path, "").unwrap();
        assert_eq!(store.find(&run).unwrap_err().path, path);
        assert!(store.contains(&run));
    }
}
