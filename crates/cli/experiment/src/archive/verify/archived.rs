//! Reads an archive of any release: its index, its rows and its files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Component, Path, PathBuf};

use flate2::read::{GzDecoder, MultiGzDecoder};
use splay_chart::original_text;
use splay_common::failure::Failure;
use splay_common::program_files::read_file;
use splay_engines::report::loaded_program::sha256;
use splay_reporters::results::read_if_present;

use crate::archive::{INDEX, Index, RESULTS, expansion, shipped_file};
use crate::metrics::parts;
use crate::report::{FIXED_COLUMNS, LAST_COLUMNS, columns};
use crate::run::loaded::Loaded;
use crate::store::Store;
use crate::store::plan::PlannedRun;
use crate::store::provenance::{Build, RELEASE};
use crate::store::tables;

/// The results in an archive.
pub struct Archived {
    pub folder: PathBuf,
    pub index: Index,
    /// Names the releases that made the runs and packed them. `None`: this build did all of that.
    pub other_maker: Option<String>,
    columns: Vec<String>,
    /// Rows of runs.csv by run.
    pub rows: BTreeMap<String, Vec<String>>,
}

impl Archived {
    pub fn open(folder: &Path, build: &Build) -> Result<Archived, Failure> {
        let mut index = match read_if_present::<Index>(&folder.join(INDEX))? {
            Some(index) => index,
            // Release 0.1.0 wrote no index.
            None => Index {
                experiment: experiment_in(folder)?,
                packed_by: "0.1.0".to_owned(),
                ..Index::default()
            },
        };
        // Release 0.2.0 didn't put its number into the index.
        if index.packed_by.is_empty() {
            "0.2.0".clone_into(&mut index.packed_by);
        }
        let path = folder.join(RESULTS).join("runs.csv");
        let failed = |error: csv::Error| Failure::Read { path: path.clone(), source: error.into() };
        let mut reader = csv::Reader::from_path(&path).map_err(failed)?;
        let texts =
            |row: &csv::StringRecord| row.iter().map(original_text).map(str::to_owned).collect::<Vec<_>>();
        let columns = texts(reader.headers().map_err(failed)?);
        let rows = reader.records().map(|row| row.map(|row| (row[0].to_owned(), texts(&row))));
        let rows = rows.collect::<Result<_, _>>().map_err(failed)?;
        let other_maker = other_maker(&index, build);
        Ok(Archived { folder: folder.to_owned(), index, other_maker, columns, rows })
    }

    /// The folder in which programs find the files of the archive, as their processes will see it.
    pub fn working_folder(&self) -> Result<Option<PathBuf>, Failure> {
        let Some(within) = &self.index.working_folder else {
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

    /// The path under which a run's program saw itself. `None`: it's a bundled application, or the archive doesn't say.
    pub fn program_path(&self, run: &str) -> Option<&Path> {
        self.index.program_names.get(run).map(Path::new)
    }

    /// The identifier that each planned run has in the archive.
    pub fn ids_of(&self, loaded: &Loaded) -> Vec<Option<String>> {
        if self.other_maker.is_none() {
            let programs: BTreeSet<&str> =
                self.rows.keys().filter_map(|run| self.cell(run, "program")).collect();
            let id_of = |run: &PlannedRun| {
                // Two programs can run with the same options.
                let equal_levels = |id: &String| {
                    run.levels.iter().filter(|(name, level)| self.cell(id, name) == Some(level)).count()
                };
                let ids = programs.iter().map(|program| run.id(program));
                ids.filter(|id| self.rows.contains_key(id)).max_by_key(equal_levels)
            };
            return loaded.planned.iter().map(id_of).collect();
        }
        // Identifiers change with the release, but each row also has its run's seed and levels.
        let factors = loaded.experiment.names();
        let columns = &columns(&factors, &BTreeSet::new())[FIXED_COLUMNS.len()..];
        let mut ids = BTreeMap::new();
        for id in self.rows.keys() {
            let levels: Vec<_> = columns.iter().map(|column| self.cell(id, column)).collect();
            ids.insert((self.cell(id, "seed").map(str::to_owned), levels), id);
        }
        let id_of = |run: &PlannedRun| {
            let levels = factors.iter().map(|name| Some(run.levels[*name].as_str())).collect();
            ids.get(&(Some(run.seed.to_string()), levels)).map(|id| (*id).clone())
        };
        loaded.planned.iter().map(id_of).collect()
    }

    /// The files that are missing or different from when the archive was packed.
    pub fn altered_files(&self) -> Vec<&str> {
        let altered = self
            .index
            .checksums
            .iter()
            .filter(|(path, hash)| self.read(Path::new(path)).map(sha256).ok().as_ref() != Some(hash));
        altered.map(|(path, _)| path.as_str()).collect()
    }

    /// The shipped files that the runs of a program have loaded, by their path in apps/.
    pub fn shipped_files(&self, program: &str) -> Result<Vec<(String, Vec<u8>)>, Failure> {
        let paths = self.index.shipped.get(program).into_iter().flatten();
        paths.map(|path| Ok((path.clone(), self.read(&shipped_file(program, path))?))).collect()
    }

    fn read(&self, path: &Path) -> Result<Vec<u8>, Failure> {
        if !path.components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(Failure::Usage(format!("{INDEX}: `{}` leads out of the archive", path.display())));
        }
        read_file(&self.folder.join(path))
    }

    pub fn cell(&self, run: &str, column: &str) -> Option<&str> {
        let at = self.columns.iter().position(|name| name == column)?;
        self.rows.get(run)?.get(at).map(String::as_str)
    }

    /// The metrics of a run by their names.
    pub fn figures(&self, run: &str) -> BTreeMap<&str, f64> {
        // Metrics are the last columns, apart from those that say where a run comes from.
        let last = self.columns.iter().rev().take_while(|name| LAST_COLUMNS.contains(&name.as_str())).count();
        let first = self.columns.len().saturating_sub(self.index.figures.len() + last);
        let names = self.index.figures.iter().map(String::as_str);
        let cells = self.rows.get(run).into_iter().flat_map(|row| row.iter().skip(first));
        names.zip(cells).filter_map(|(name, cell)| Some((name, cell.parse().ok()?))).collect()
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

fn other_maker(index: &Index, build: &Build) -> Option<String> {
    let mut releases = BTreeSet::new();
    if index.packed_by_build.as_ref() != Some(&build.id) {
        releases.insert(&index.packed_by);
    }
    for (id, release) in &index.releases {
        if index.runs.get(id).is_none_or(|run| run.build != build.id) {
            releases.insert(release);
        }
    }
    let describe = |release: &String| {
        let maker = if release == RELEASE { "another build of release" } else { "release" };
        format!("{maker} {release}")
    };
    (!releases.is_empty()).then(|| Vec::from_iter(releases.into_iter().map(describe)).join(" and "))
}

/// Unpacks an archive and returns the folder that it holds.
pub fn unpack(archive: &Path, into: &Path) -> Result<PathBuf, Failure> {
    let failed = |source| Failure::Read { path: archive.to_owned(), source };
    let target = into.join("archive");
    let (mut readable, copy) = (archive, into.join("archive.tar.gz"));
    if archive.metadata().map_err(failed)?.file_type().is_fifo() {
        // A pipe can be read only once.
        File::open(archive)
            .and_then(|mut pipe| io::copy(&mut pipe, &mut File::create(&copy)?))
            .map_err(failed)?;
        readable = &copy;
    }
    expansion::check(readable).map_err(failed)?;
    let file = File::open(readable).map_err(failed)?;
    tar::Archive::new(GzDecoder::new(file)).unpack(&target).map_err(failed)?;
    let mut folders = fs::read_dir(&target).map_err(failed)?.flatten().map(|entry| entry.path());
    folders.next().ok_or_else(|| Failure::NotFound(format!("{}: an empty archive", archive.display())))
}

/// The experiment's file in an archive without an index, relative to its folder.
fn experiment_in(folder: &Path) -> Result<String, Failure> {
    let entries =
        fs::read_dir(folder).map_err(|source| Failure::Folder { path: folder.to_owned(), source })?;
    let mut files = entries
        .flatten()
        .map(|entry| PathBuf::from(entry.file_name()))
        .filter(|path| path.extension().is_some_and(|ending| ending == "toml"));
    files
        .next()
        .map(|path| path.to_string_lossy().into_owned())
        .ok_or_else(|| Failure::NotFound(format!("{}: no experiment file (*.toml)", folder.display())))
}
