//! Adds the rows that runs append to the user's tables, exactly once.
//!
//! A run keeps its rows in its results, so an interrupted one leaves no trace. Once it's stored, the sweep appends them, and leaves a
//! receipt in the experiment's folder. The receipt is first written as a pending one, with the place where the rows go, so whoever
//! comes next can finish an append that a kill has cut short. A lock lets one process at a time do this.
//!
//! A run that is repeated would add its rows again, so the sweep refuses that while the earlier ones are there. If the user moves the
//! table away, its receipts are void, and the next sweep writes a new one from the stored runs.
//!
//! Rows that a run has written by itself come with a [note](splay_engines::report::direct_rows). They get a receipt if the run is
//! stored. Otherwise they're taken back, and if that isn't safe, the sweep stops.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_common::opened_files::Inputs;
use splay_engines::report::appended::{self, AppendedRows};
use splay_engines::report::direct_rows::{DirectRows, last_row, open_table, read_note};
use splay_engines::report::loaded_program::sha256;
use splay_model::quantity::counted;
use splay_reporters::results::{self, read_if_present};
use splay_reporters::warnings::warn;

use crate::RunOptions;
use crate::file::design::Combination;
use crate::metrics::row::RunRecord;
use crate::run::loaded::Loaded;
use crate::store::Store;
use crate::store::plan::PlannedRun;
use crate::store::provenance::RELEASE;

/// The folder with the receipts. It only exists if some run has appended rows.
const FOLDER: &str = "appended";

/// The ending of a receipt's name.
const RECEIPT: &str = "receipt";

/// The ending of a note's name, which begins with the token of its session.
const NOTE: &str = "note";

/// The receipt of the append in progress, and its bytes.
const PENDING: &str = "pending";
const PENDING_ROWS: &str = "pending-rows";

const ADVICE: &str = "move or delete it, and the sweep writes it again with the rows of every run";

const ADVICE_IF_DIRECT: &str = "SPLAY has no copy of rows that a run writes directly, so move the table away, and use --refresh if the new one should have the rows of every run";

/// Says that a table has the rows of a run.
#[derive(Serialize, Deserialize)]
struct Receipt {
    /// Its own file name.
    name: String,
    table: OsString,
    /// The length of the table before.
    offset: u64,
    /// A run with the same seed and levels is a repetition, whatever its program.
    seed: u64,
    levels: Combination,
    /// The hash of the last row, by which the rows are recognized even in a sorted table. `None`: they aren't whole lines.
    last_row: Option<String>,
    /// The run has written the rows by itself, and its results lack them.
    is_direct: bool,
}

/// The receipts of an experiment, which no other process touches until this is dropped.
struct Ledger<'a> {
    store: &'a Store,
    folder: PathBuf,
    _lock: File,
}

fn failed(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |source| Failure::Write { path: path.to_owned(), source }
}

/// Up to `length` bytes of a table.
fn bytes_at(mut table: &File, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    table.seek(SeekFrom::Start(offset))?;
    table.take(length as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Gives the table one header, although runs that found it empty have each written one, and the others none.
fn with_one_header(table: &File, appended: &AppendedRows, rows: Vec<u8>) -> io::Result<Vec<u8>> {
    let header = &appended.header[..];
    let start = bytes_at(table, 0, header.len())?;
    Ok(match rows.strip_prefix(header) {
        Some(rest) if appended.has_written_header && start == header => rest.to_vec(),
        _ if !appended.has_written_header && start.is_empty() => [header, &rows[..]].concat(),
        _ => rows,
    })
}

impl<'a> Ledger<'a> {
    /// `None`: no run has appended anything.
    fn open(store: &'a Store) -> Result<Option<Ledger<'a>>, Failure> {
        let folder = store.folder().join(FOLDER);
        if !folder.is_dir() {
            return Ok(None);
        }
        let path = folder.join("lock");
        let lock = File::create(&path).map_err(failed(&path))?;
        lock.lock().map_err(failed(&path))?;
        let ledger = Ledger { store, folder, _lock: lock };
        ledger.finish_pending()?;
        Ok(Some(ledger))
    }

    /// Writes whatever the table still lacks of the append in progress.
    fn finish_pending(&self) -> Result<(), Failure> {
        let (pending, rows_path) = (self.folder.join(PENDING), self.folder.join(PENDING_ROWS));
        let Some(receipt) = read_if_present::<Receipt>(&pending)? else { return Ok(()) };
        let rows =
            fs::read(&rows_path).map_err(|source| Failure::Read { path: rows_path.clone(), source })?;
        let path = Path::new(&receipt.table);
        let mut table = open_table(path).map_err(failed(path))?;
        let written = bytes_at(&table, receipt.offset, rows.len()).map_err(failed(path))?;
        if table.metadata().map_err(failed(path))?.len() < receipt.offset || !rows.starts_with(&written) {
            // Somebody else has changed the table meanwhile, so these rows aren't there.
            return fs::remove_file(&pending).map_err(failed(&pending));
        }
        table.write_all(&rows[written.len()..]).map_err(failed(path))?;
        fs::rename(&pending, self.folder.join(&receipt.name)).map_err(failed(&pending))?;
        fs::remove_file(&rows_path).map_err(failed(&rows_path))
    }

    fn deliver(&self, record: &RunRecord) -> Result<(), Failure> {
        let results = self.store.run(&record.id);
        let tables = appended::read(&results)?;
        for appended in &tables {
            self.refuse_rows_without_receipts(appended.table.as_ref())?;
        }
        for (number, appended) in tables.into_iter().enumerate() {
            let name = format!("{}-{}.{RECEIPT}", record.id, number + 1);
            let (path, rows_path) = (Path::new(&appended.table), results.join(&appended.file));
            // Another program may append to the table between the receipt and the rows, which takes another attempt.
            while !self.folder.join(&name).exists() {
                let rows = fs::read(&rows_path)
                    .map_err(|source| Failure::Read { path: rows_path.clone(), source })?;
                let table = open_table(path).map_err(failed(path))?;
                let rows = with_one_header(&table, &appended, rows).map_err(failed(path))?;
                let receipt = Receipt {
                    name: name.clone(),
                    table: appended.table.clone(),
                    offset: table.metadata().map_err(failed(path))?.len(),
                    seed: record.seed,
                    levels: record.levels.clone(),
                    last_row: last_row(&rows),
                    is_direct: false,
                };
                let text = serde_json::to_vec(&receipt).expect("plain data always has a JSON form");
                self.store.write(&self.folder.join(PENDING_ROWS), &rows)?;
                self.store.write(&self.folder.join(PENDING), &text)?;
                self.finish_pending()?;
            }
        }
        Ok(())
    }

    /// Releases up to 0.8.0 left no receipts for their rows, and their runs are all repeated.
    fn refuse_rows_without_receipts(&self, table: &Path) -> Result<(), Failure> {
        if !fs::metadata(table).is_ok_and(|table| table.len() > 0) || !self.files(RECEIPT)?.is_empty() {
            return Ok(());
        }
        if self.store.all_records().iter().all(|record| record.version == RELEASE) {
            return Ok(());
        }
        Err(Failure::Usage(format!(
            "{} may have the rows of another release's runs; {ADVICE}",
            table.display()
        )))
    }

    fn files(&self, ending: &str) -> Result<Vec<PathBuf>, Failure> {
        let paths = fs::read_dir(&self.folder)
            .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>());
        let mut paths = paths.map_err(|source| Failure::Read { path: self.folder.clone(), source })?;
        paths.retain(|path| path.extension().is_some_and(|own| own == ending));
        Ok(paths)
    }

    /// Deals with the notes of runs that no process is going to store.
    fn undo_abandoned_runs(&self) -> Result<(), Failure> {
        for note in self.files(NOTE)? {
            let name = note.file_name().unwrap_or_default().to_string_lossy();
            if !self.store.session()?.is_other_living(name.split('-').next().unwrap_or_default()) {
                undo(&note)?;
            }
        }
        Ok(())
    }

    /// The receipts of the tables that still have any of their rows. Removes the others.
    fn valid_receipts(&self) -> Result<Vec<Receipt>, Failure> {
        let mut of_tables: BTreeMap<OsString, Vec<Receipt>> = BTreeMap::new();
        for path in self.files(RECEIPT)? {
            let receipt: Receipt = results::read(&path)?;
            of_tables.entry(receipt.table.clone()).or_default().push(receipt);
        }
        let mut valid = Vec::new();
        for (table, receipts) in of_tables {
            if count_present(Path::new(&table), &traces_of(&receipts))? > 0 {
                valid.extend(receipts);
            } else {
                let direct = receipts.iter().filter(|receipt| receipt.is_direct).count();
                if (1..receipts.len()).contains(&direct) {
                    warn(&format!(
                        "the new {} lacks the rows that {} wrote directly; --refresh repeats all runs",
                        table.display(),
                        counted(direct, "run")
                    ));
                }
                receipts.iter().try_for_each(|receipt| self.remove(receipt))?;
            }
        }
        Ok(valid)
    }

    fn remove(&self, receipt: &Receipt) -> Result<(), Failure> {
        let path = self.folder.join(&receipt.name);
        fs::remove_file(&path).map_err(failed(&path))
    }
}

/// What shows that a table has some rows: the hash of one of them, or else any bytes beyond the offset where they began.
type Trace<'a> = (Option<&'a String>, u64);

fn traces_of(receipts: &[Receipt]) -> Vec<Trace<'_>> {
    receipts.iter().map(|receipt| (receipt.last_row.as_ref(), receipt.offset)).collect()
}

/// How many of these a table still has.
fn count_present(table: &Path, traces: &[Trace<'_>]) -> Result<usize, Failure> {
    let unreadable = |source| Failure::Read { path: table.to_owned(), source };
    let file = match File::open(table) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
        file => file.map_err(unreadable)?,
    };
    let length = file.metadata().map_err(unreadable)?.len();
    let mut absent: BTreeSet<&String> = traces.iter().filter_map(|(row, _)| *row).collect();
    for row in BufReader::new(file).split(b'\n') {
        if absent.is_empty() {
            break;
        }
        absent.remove(&sha256(row.map_err(unreadable)?.trim_ascii_end()));
    }
    Ok(traces
        .iter()
        .filter(|(row, offset)| row.map_or(length > *offset, |row| !absent.contains(row)))
        .count())
}

/// Where a run of this process leaves its note.
pub fn note_path(store: &Store, run: &PlannedRun) -> Result<PathBuf, Failure> {
    let name = format!("{}-{}.{NOTE}", store.session()?.token(), run.key());
    let path = store.folder().join(FOLDER).join(name);
    std::path::absolute(&path).map_err(failed(&path))
}

/// Takes back the rows of a note where that's safe, and returns the entries whose rows are still there.
fn take_back(note: &Path) -> Result<Vec<DirectRows>, Failure> {
    let mut left = Vec::new();
    for rows in read_note(note).map_err(|source| Failure::Read { path: note.to_owned(), source })? {
        let table = Path::new(&rows.table);
        if !rows.take_back().map_err(failed(table))?
            && count_present(table, &[(rows.row.as_ref(), rows.offset.unwrap_or(0))])? > 0
        {
            left.push(rows);
        }
    }
    Ok(left)
}

fn remove_note(note: &Path) -> Result<(), Failure> {
    match fs::remove_file(note) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(failed(note)),
    }
}

/// Removes the rows of a run that won't be stored. If some remain, it fails and keeps the note for the next sweep.
pub fn undo(note: &Path) -> Result<(), Failure> {
    let tables = Vec::from_iter(take_back(note)?.into_iter().map(|rows| rows.table));
    if tables.is_empty() {
        return remove_note(note);
    }
    Err(Failure::Usage(format!(
        "{} may have rows of a run that didn't finish, which would appear twice; {ADVICE_IF_DIRECT}",
        listed(&tables)
    )))
}

/// Names the first few files.
fn listed(tables: &[OsString]) -> String {
    const MAX_NAMED: usize = 3;
    let names = Vec::from_iter(tables.iter().take(MAX_NAMED).map(|table| table.to_string_lossy()));
    match tables.len().saturating_sub(MAX_NAMED) {
        0 => names.join(", "),
        others => format!("{} and {}", names.join(", "), counted(others, "other file")),
    }
}

/// Leaves receipts for the rows that a run has written by itself, just before it's stored.
pub fn accept(store: &Store, run: &PlannedRun, note: &Path) -> Result<(), Failure> {
    for (number, rows) in take_back(note)?.into_iter().enumerate() {
        let receipt = Receipt {
            name: format!("{}-direct-{}.{RECEIPT}", run.key(), number + 1),
            table: rows.table,
            offset: rows.offset.unwrap_or(0),
            seed: run.seed,
            levels: run.levels.clone(),
            last_row: rows.row,
            is_direct: true,
        };
        let text = serde_json::to_vec(&receipt).expect("plain data always has a JSON form");
        store.write(&store.folder().join(FOLDER).join(&receipt.name), &text)?;
    }
    remove_note(note)
}

/// Prepares for storing the run with these results. The tables that it has only appended to aren't among its inputs.
pub fn announce(store: &Store, results: &Path, inputs: &mut Inputs) -> Result<(), Failure> {
    let whole_path = |name: &OsString| std::path::absolute(name).ok();
    let tables: Vec<Option<PathBuf>> =
        appended::read(results)?.iter().map(|rows| whole_path(&rows.table)).collect();
    if tables.is_empty() {
        return Ok(());
    }
    inputs.files.retain(|file| !tables.contains(&whole_path(&file.path)));
    inputs.changed.retain(|name| !tables.contains(&whole_path(name)));
    let folder = store.folder().join(FOLDER);
    fs::create_dir_all(&folder).map_err(failed(&folder))
}

/// Appends the rows of a stored run, unless that has been done.
pub fn deliver(store: &Store, record: &RunRecord) -> Result<(), Failure> {
    Ledger::open(store)?.map_or(Ok(()), |ledger| ledger.deliver(record))
}

/// Before a sweep of these runs: fails if it would repeat a run whose rows are there, and appends those that stored runs still owe.
pub fn prepare(loaded: &Loaded, runs: &[&PlannedRun], options: &RunOptions) -> Result<(), Failure> {
    let Some(ledger) = Ledger::open(&loaded.store)? else { return Ok(()) };
    ledger.undo_abandoned_runs()?;
    // Other processes may have stored more runs before this one got the lock.
    let missing = loaded.missing(runs, options);
    let repeated: BTreeSet<(u64, &Combination)> = missing.iter().map(|run| (run.seed, &run.levels)).collect();
    let mut outdated: BTreeMap<OsString, Vec<Receipt>> = BTreeMap::new();
    for receipt in ledger.valid_receipts()? {
        if repeated.contains(&(receipt.seed, &receipt.levels)) {
            outdated.entry(receipt.table.clone()).or_default().push(receipt);
        }
    }
    for (table, receipts) in &outdated {
        let path = Path::new(table);
        let present = count_present(path, &traces_of(receipts))?;
        if present > 0 {
            let advice = if receipts.iter().any(|own| own.is_direct) { ADVICE_IF_DIRECT } else { ADVICE };
            return Err(Failure::Usage(format!(
                "{} already has the rows of {} that would be repeated; {advice}",
                path.display(),
                counted(present, "run")
            )));
        }
    }
    for receipt in outdated.values().flatten() {
        ledger.remove(receipt)?;
    }
    let missing: BTreeSet<String> = missing.iter().map(|run| run.key()).collect();
    for run in runs.iter().filter(|run| !missing.contains(&run.key())) {
        if let Some(record) = loaded.store.find_intact(run) {
            ledger.deliver(&record)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_append_that_was_cut_short_is_finished() {
        for (found, expected, has_receipt) in [
            ("old\n", "old\na\nb\n", true),
            ("old\na", "old\na\nb\n", true),
            ("old\na\nb\nlater\n", "old\na\nb\nlater\n", true),
            ("old\nother\n", "old\nother\n", false),
            ("", "", false),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let (store, table) = (Store::new(folder.path(), "e"), folder.path().join("rows.csv"));
            let receipt = Receipt {
                name: "r".to_owned(),
                table: table.clone().into(),
                offset: 4,
                seed: 1,
                levels: Combination::new(),
                last_row: None,
                is_direct: false,
            };
            let within = |name: &str| store.folder().join(FOLDER).join(name);
            store.write(&within(PENDING_ROWS), b"a\nb\n").unwrap();
            store.write(&within(PENDING), &serde_json::to_vec(&receipt).unwrap()).unwrap();
            fs::write(&table, found).unwrap();
            Ledger::open(&store).unwrap();
            assert_eq!(
                (&fs::read_to_string(&table).unwrap()[..], within("r").exists()),
                (expected, has_receipt)
            );
            assert!(!within(PENDING).exists());
        }
    }
}
