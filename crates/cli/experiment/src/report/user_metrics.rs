//! Metrics that the user defines in `figures.lua` beside the program. They are computed from the files of the runs, so
//! a new metric needs no new run. Each run keeps its metrics until `figures.lua` changes, or a file that it reads.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use splay_common::failure::Failure;
use splay_common::opened_files;
use splay_common::program_files::read_file;
use splay_files::staleness::ReadFiles;
use splay_machines::OPENED_FILES;
use splay_machines::detached::refuse_left_out;

use crate::file::limits;
use crate::metrics::measures::SampleCache;
use crate::metrics::row::{DEFINITIONS, RunRecord};
use crate::metrics::samples::{self, Label, Samples};
use crate::store::Store;

/// The program that calls the user's function.
const RUNNER: &str = include_str!("figures.lua");

/// Argument of the user's function.
#[derive(Serialize)]
struct Run<'a> {
    id: &'a str,
    seed: u64,
    levels: &'a BTreeMap<String, String>,
    figures: &'a BTreeMap<String, f64>,
    samples: BTreeMap<&'a str, Vec<Sample<'a>>>,
    /// Seconds and value of each counter.
    counters: BTreeMap<String, Vec<(f64, f64)>>,
}

#[derive(Serialize)]
struct Sample<'a> {
    seconds: f64,
    instance: u32,
    value: f64,
    key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    site: Option<&'a str>,
}

/// The samples that the program has recorded after the warm-up, by measure.
fn recorded(samples: &Samples, warm_up: Duration) -> BTreeMap<&str, Vec<Sample<'_>>> {
    let mut measures: BTreeMap<&str, Vec<Sample<'_>>> = BTreeMap::new();
    for row in samples.rows.iter().filter(|row| !row.is_unsuccessful && row.is_after(warm_up)) {
        let Label { measure, group, site } = samples.label(row);
        measures.entry(measure).or_default().push(Sample {
            seconds: row.seconds,
            instance: row.instance,
            value: row.value,
            key: &row.key,
            group: group.as_deref(),
            site: site.as_deref(),
        });
    }
    measures
}

/// Metrics of a run as they are kept, with the hash of the file that defined them.
#[derive(Serialize, Deserialize)]
struct Kept {
    definition: String,
    #[serde(default, skip_serializing_if = "ReadFiles::is_empty")]
    read_files: ReadFiles,
    #[serde(flatten)]
    values: Values,
}

impl Kept {
    fn path(store: &Store, record: &RunRecord) -> PathBuf {
        store.run(&record.id).join("figures.json")
    }

    fn read(store: &Store, record: &RunRecord) -> Option<Kept> {
        serde_json::from_slice(&std::fs::read(Kept::path(store, record)).ok()?).ok()
    }
}

/// The files that the user's function has read for a run.
pub fn read_files(store: &Store, record: &RunRecord) -> ReadFiles {
    Kept::read(store, record).map(|kept| kept.read_files).unwrap_or_default()
}

/// What the user's function returned for a run.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Values {
    #[serde(default, deserialize_with = "list_or_empty_object")]
    figures: Vec<(String, f64)>,
    /// Names of those that are no number, such as a share of nothing.
    #[serde(default, deserialize_with = "list_or_empty_object")]
    undefined: Vec<String>,
}

#[derive(Deserialize)]
struct Computed {
    id: String,
    #[serde(flatten)]
    values: Values,
}

/// An empty Lua table is an object in JSON.
fn list_or_empty_object<'de, D: serde::Deserializer<'de>, T: DeserializeOwned>(
    from: D,
) -> Result<Vec<T>, D::Error> {
    let value = serde_json::Value::deserialize(from)?;
    if value.is_object() {
        Ok(Vec::new())
    } else {
        serde_json::from_value(value).map_err(serde::de::Error::custom)
    }
}

/// Adds the user's metrics to the runs that succeeded. Returns the names of those that are no number in some run.
pub fn add<'a>(
    file: &Path,
    store: &Store,
    cache: &SampleCache,
    records: impl Iterator<Item = &'a mut RunRecord>,
    warm_up: Duration,
) -> Result<BTreeSet<String>, Failure> {
    let mut undefined = BTreeSet::new();
    limits::check_size(file, splay_files::SizeLimit::LUA)?;
    let definition = read_file(file)?;
    let definition_for = |record: &RunRecord| {
        // These decide the argument of the function. A sample of another run can add a count of 0 to this one.
        let settings = format!("{DEFINITIONS} {warm_up:?} {:?}", record.figures.keys());
        hex::encode(Sha256::digest([RUNNER.as_bytes(), settings.as_bytes(), &definition].concat()))
    };
    let mut apply = |record: &mut RunRecord, values: Values| {
        // The user's metric replaces one of the same name, also where it has no value.
        record.figures.retain(|name, _| !values.undefined.contains(name));
        record.figures.extend(values.figures);
        undefined.extend(values.undefined);
    };
    let mut missing = Vec::new();
    for record in records.filter(|record| record.succeeded()) {
        let is_current = |kept: &Kept| {
            kept.definition == definition_for(record)
                && kept.read_files.first_change(file, &store.working_folder).is_none()
        };
        match Kept::read(store, record).filter(is_current) {
            Some(known) => apply(record, known.values),
            None => missing.push(record),
        }
    }
    if missing.is_empty() {
        return Ok(undefined);
    }
    let folder = store.aside("figures")?;
    let (runner, input) = (folder.join("runner.lua"), folder.join("runs.jsonl"));
    store.write(&runner, RUNNER.as_bytes())?;
    let mut lines = Vec::new();
    for record in &missing {
        let results = store.run(&record.id);
        let read = cache.of(&results, record)?;
        let samples = recorded(&read.all, warm_up);
        let mut counters = samples::counters(&results)?;
        for rows in counters.values_mut() {
            *rows = samples::rows_from(rows, warm_up.as_secs_f64()).to_vec();
        }
        let RunRecord { id, seed, levels, figures, .. } = &**record;
        let run = Run { id, seed: *seed, levels, figures, samples, counters };
        serde_json::to_writer(&mut lines, &run).expect("plain data always has a JSON form");
        lines.push(b'\n');
    }
    store.write(&input, &lines)?;
    let mut command = store.command(&folder)?;
    splay_common::snapshot::withhold_from(&mut command);
    let output = command.arg("lua").arg(&runner).arg(file).arg(&input).output();
    let output = output.map_err(Failure::system("start a process"))?;
    let opened = opened_files::read(&folder.join(OPENED_FILES));
    let left_out = opened
        .iter()
        .flat_map(|opened| &opened.files)
        .try_for_each(|file| refuse_left_out(file.path.as_ref()));
    let read_files =
        opened.map(|opened| ReadFiles::collect(opened.files, &folder, file, &store.working_folder));
    // Made anew each time.
    let _ = std::fs::remove_dir_all(&folder);
    left_out?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        return Err(Failure::Usage(format!("{}: {message}", file.display())));
    }
    let computed: BTreeMap<String, Values> = String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter_map(|line| serde_json::from_str::<Computed>(line).ok())
        .map(|run| (run.id, run.values))
        .collect();
    if let Some(record) = missing.iter().find(|record| !computed.contains_key(&record.id)) {
        return Err(Failure::Usage(format!("{}: it returned nothing for run {}", file.display(), record.id)));
    }
    let read_files = read_files?;
    for record in missing {
        let values = computed[&record.id].clone();
        let kept = Kept { definition: definition_for(record), read_files: read_files.clone(), values };
        let text = serde_json::to_vec(&kept).expect("plain data always has a JSON form");
        store.write(&Kept::path(store, record), &text)?;
        apply(record, kept.values);
    }
    Ok(undefined)
}
