//! Reads an archive of any release: its index, its rows and its files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Component, Path, PathBuf};

use flate2::read::{GzDecoder, MultiGzDecoder};
use splay_common::failure::Failure;
use splay_common::program_files::read_file;
use splay_engines::report::loaded_program::sha256;
use splay_engines::sim::release;
use splay_reporters::results::read_if_present;

use crate::archive::{ArchivedRun, INDEX, Index, RESULTS, shipped_file};
use crate::loaded::Loaded;
use crate::plan::PlannedRun;
use crate::report::LAST_COLUMNS;
use crate::row::DEFINITIONS;
use crate::store::Store;
use crate::{parts, tables};

/// Columns before the factors in the runs.csv of release 0.1.0.
const FIRST_RELEASE_COLUMNS: usize = 7;

/// Later versions of the definitions only changed which counts a run has, so tables follow from them in the same way.
const FIRST_COMPARABLE_DEFINITIONS: u32 = 4;

/// The results in an archive.
pub struct Archived {
    pub folder: PathBuf,
    /// The experiment's file, relative to the folder.
    pub experiment: PathBuf,
    /// `None`: release 0.1.0 has made it.
    pub index: Option<Index>,
    columns: Vec<String>,
    /// The hashes of the runs' programs.
    programs: Vec<String>,
    /// Rows of runs.csv by run.
    pub rows: BTreeMap<String, Vec<String>>,
}

impl Archived {
    pub fn open(folder: &Path) -> Result<Archived, Failure> {
        let index: Option<Index> = read_if_present(&folder.join(INDEX))?;
        if index.as_ref().is_some_and(|index| index.definitions > DEFINITIONS) {
            let message = format!("{}: this archive was made by a newer version of splay", folder.display());
            return Err(Failure::Usage(message));
        }
        let experiment = match &index {
            Some(index) => PathBuf::from(&index.experiment),
            None => experiment_in(folder)?,
        };
        let path = folder.join(RESULTS).join("runs.csv");
        let failed = |error: csv::Error| Failure::Read { path: path.clone(), source: error.into() };
        let mut reader = csv::Reader::from_path(&path).map_err(failed)?;
        let texts = |row: &csv::StringRecord| row.iter().map(str::to_owned).collect::<Vec<_>>();
        let columns = texts(reader.headers().map_err(failed)?);
        let rows = reader.records().map(|row| row.map(|row| (row[0].to_owned(), texts(&row))));
        let rows = rows.collect::<Result<_, _>>().map_err(failed)?;
        let mut archived =
            Archived { folder: folder.to_owned(), experiment, index, columns, programs: Vec::new(), rows };
        let programs: BTreeSet<&str> =
            archived.rows.keys().filter_map(|run| archived.cell(run, "program")).collect();
        archived.programs = programs.into_iter().map(str::to_owned).collect();
        Ok(archived)
    }

    /// The folder in which programs find the files of the archive, as their processes will see it.
    pub fn working_folder(&self) -> Result<Option<PathBuf>, Failure> {
        let Some(within) = self.index.as_ref().and_then(|index| index.working_folder.as_ref()) else {
            return Ok(None);
        };
        if !within.components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(Failure::Usage(format!("{INDEX}: `working_folder` leads out of the archive")));
        }
        let path = self.folder.join(within);
        // An archive has no empty folders.
        let created = fs::create_dir_all(&path).and_then(|()| path.canonicalize());
        created.map(Some).map_err(|source| Failure::Write { path, source })
    }

    /// The release that made a run.
    pub fn release(&self, run: &str) -> &str {
        match &self.index {
            Some(index) => index.releases.get(run).map_or("0.2.0", String::as_str),
            None => "0.1.0",
        }
    }

    /// The path under which a run's program saw itself. `None`: it's a bundled application, or the archive doesn't say.
    pub fn program_path(&self, run: &str) -> Option<&Path> {
        self.index.as_ref()?.program_names.get(run).map(Path::new)
    }

    pub fn has_earlier_model(&self, run: &str) -> bool {
        release::has_earlier_model(self.release(run))
    }

    /// Whether a run counts messages, rather than writes, and has those counts for each instance.
    pub fn has_present_counts(&self, run: &str) -> bool {
        !release::counts_writes(self.release(run))
    }

    pub fn details(&self, run: &str) -> Option<&ArchivedRun> {
        self.index.as_ref()?.runs.get(run)
    }

    /// The identifier that a planned run has in the archive.
    pub fn id_of(&self, run: &PlannedRun) -> Option<String> {
        // Without checksums, only the hash of the program's files shows that they are those of the runs.
        let has_checksums = self.index.as_ref().is_some_and(|index| !index.checksums.is_empty());
        let versions = if has_checksums { &self.programs[..] } else { &[] };
        let ids = run.candidates(versions).into_iter().map(|candidate| candidate.id);
        // Two programs can run with the same options.
        let equal_levels = |id: &String| {
            run.levels.iter().filter(|(name, level)| self.cell(id, name) == Some(level)).count()
        };
        ids.filter(|id| self.rows.contains_key(id)).max_by_key(equal_levels)
    }

    /// The files that are missing or different from when the archive was packed.
    pub fn altered_files(&self) -> Vec<&str> {
        let checksums = self.index.iter().flat_map(|index| &index.checksums);
        let altered = checksums
            .filter(|(path, hash)| self.read(Path::new(path)).map(sha256).ok().as_ref() != Some(hash));
        altered.map(|(path, _)| path.as_str()).collect()
    }

    /// The shipped files that the runs of a program have loaded, by their path in apps/.
    pub fn shipped_files(&self, program: &str) -> Result<Vec<(String, Vec<u8>)>, Failure> {
        let paths = self.index.iter().filter_map(|index| index.shipped.get(program)).flatten();
        paths.map(|path| Ok((path.clone(), self.read(&shipped_file(program, path))?))).collect()
    }

    fn read(&self, path: &Path) -> Result<Vec<u8>, Failure> {
        if !path.components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(Failure::Usage(format!("{INDEX}: `{}` leads out of the archive", path.display())));
        }
        read_file(&self.folder.join(path))
    }

    /// Whether its metrics, tables and plots are those that this version computes, apart from what its runs have counted.
    pub fn has_present_definitions(&self) -> bool {
        self.index.as_ref().is_some_and(|index| index.definitions >= FIRST_COMPARABLE_DEFINITIONS)
    }

    pub fn cell(&self, run: &str, column: &str) -> Option<&str> {
        let at = self.columns.iter().position(|name| name == column)?;
        self.rows.get(run)?.get(at).map(String::as_str)
    }

    /// The metrics of a run by their names.
    pub fn figures(&self, loaded: &Loaded, run: &str) -> BTreeMap<&str, f64> {
        // Metrics are the last columns, apart from those that say where a run comes from.
        let last = self.columns.iter().rev().take_while(|name| LAST_COLUMNS.contains(&name.as_str())).count();
        let first = match &self.index {
            Some(index) => self.columns.len().saturating_sub(index.figures.len() + last),
            None => FIRST_RELEASE_COLUMNS + loaded.experiment.names().len(),
        };
        let names: Vec<&str> = match &self.index {
            Some(index) => index.figures.iter().map(String::as_str).collect(),
            None => self.columns.iter().skip(first).map(String::as_str).collect(),
        };
        let cells = self.rows.get(run).into_iter().flat_map(|row| row.iter().skip(first));
        names.into_iter().zip(cells).filter_map(|(name, cell)| Some((name, cell.parse().ok()?))).collect()
    }

    /// Puts the tables of each run into a folder of its own, as they were when it had ended.
    pub fn store(&self, folder: &Path) -> Result<Store, Failure> {
        let store = Store::new(folder, "archived");
        for (name, _) in parts::TABLES {
            let path = self.folder.join(RESULTS).join(format!("{name}.gz"));
            if let Ok(file) = File::open(&path) {
                tables::divide(MultiGzDecoder::new(file), name, &store)
                    .map_err(|source| Failure::Read { path, source })?;
            }
        }
        Ok(store)
    }
}

/// Unpacks an archive and returns the folder that it holds.
pub fn unpack(archive: &Path, into: &Path) -> Result<PathBuf, Failure> {
    let failed = |source| Failure::Read { path: archive.to_owned(), source };
    let target = into.join("archive");
    let file = File::open(archive).map_err(failed)?;
    tar::Archive::new(GzDecoder::new(file)).unpack(&target).map_err(failed)?;
    let mut folders = fs::read_dir(&target).map_err(failed)?.flatten().map(|entry| entry.path());
    folders.next().ok_or_else(|| Failure::NotFound(format!("{}: an empty archive", archive.display())))
}

/// The experiment's file in an archive without an index, relative to its folder.
fn experiment_in(folder: &Path) -> Result<PathBuf, Failure> {
    let entries =
        fs::read_dir(folder).map_err(|source| Failure::Folder { path: folder.to_owned(), source })?;
    let mut files = entries
        .flatten()
        .map(|entry| PathBuf::from(entry.file_name()))
        .filter(|path| path.extension().is_some_and(|ending| ending == "toml"));
    files
        .next()
        .ok_or_else(|| Failure::NotFound(format!("{}: no experiment file (*.toml)", folder.display())))
}
