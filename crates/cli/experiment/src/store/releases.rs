//! Finds the stored runs that other releases have made, for `show` and `pack`.
//!
//! A run's identifier includes its release, so `run` never reuses or replaces another release's runs, and identifiers are free to
//! change. Those runs are recognized by their records instead. Every release has stored a run's seed, levels and command, and the
//! command is compared with a planned run word by word, without being parsed. That works even if it has options that are gone.
//!
//! [`crate::store::upgrade`] then gives their records today's form.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::SystemTime;

use splay_common::shipped;
use splay_engines::report::loaded_program::{program_hash, sha256};
use splay_model::departure::{Cause, Departure};
use splay_reporters::summary::SUMMARY;

use super::Store;
use crate::file::factor::SENT_FILE;
use crate::metrics::row::RunRecord;
use crate::store::plan::{INPUTS, PlannedRun};
use crate::store::program::file_name;
use crate::store::provenance::numbers;

/// Options that are gone. Users have to remove them from the file before `run` accepts it, and the stored runs still match then.
const REMOVED_OPTIONS: [&str; 4] = ["--only", "--seeding", "--tcp", "--vary-addresses"];

/// Options that have another name now, each with the unit that its value implied.
const RENAMED_OPTIONS: [(&str, &str, &str); 5] = [
    ("--grace-time", "--grace", ""),
    ("--max-memory", "--memory", ""),
    ("--max-time", "--for", ""),
    ("--port", "--first-port", ""),
    ("--slice-milliseconds", "--slice", "ms"),
];

/// The option that gives a job an environment variable.
const VARIABLE: &str = "--env";

/// What a stored run must have in common with a planned one.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    command: String,
    /// The program's name, without its folder.
    app: String,
    seed: u64,
    options: BTreeSet<String>,
    arguments: BTreeSet<String>,
}

impl Key {
    /// Also returns the options that are gone, which aren't part of the key.
    fn new<'a>(
        [command, app]: [&str; 2],
        seed: u64,
        options: impl Iterator<Item = &'a str>,
        arguments: &[String],
        levels: &BTreeMap<String, String>,
    ) -> (Key, BTreeSet<String>) {
        let (mut kept, mut removed) = (BTreeSet::new(), BTreeSet::new());
        for word in options {
            let (name, value) = word.split_once('=').unwrap_or((word, ""));
            // Only some releases have listed `jit = false`.
            if ["--seed", "--independent"].contains(&name) || word == "--jit=off" {
                continue;
            }
            if REMOVED_OPTIONS.contains(&name) {
                removed.insert(word.to_owned());
            } else if name == VARIABLE {
                // Only some releases have stored its value.
                kept.insert(format!("{name}={}", value.split('=').next().unwrap_or_default()));
            } else if let Some((_, new, unit)) = RENAMED_OPTIONS.iter().find(|(old, ..)| *old == name) {
                kept.insert(format!("{new}={value}{unit}"));
            } else if let Some(level) = levels.get(SENT_FILE).filter(|_| name == format!("--{SENT_FILE}")) {
                // The command has a path of that time. The record's list of files covers the content.
                kept.insert(format!("{name}={level}"));
            } else if let Some((_, copy)) = value.rsplit_once(&format!("/{INPUTS}")) {
                // The copy of an input is named after its content, but its folder may have moved.
                kept.insert(format!("{name}={INPUTS}{copy}"));
            } else {
                kept.insert(word.to_owned());
            }
        }
        let key = Key {
            command: command.to_owned(),
            app: Path::new(app).file_stem().unwrap_or_default().to_string_lossy().into_owned(),
            seed,
            options: kept,
            arguments: arguments.iter().cloned().collect(),
        };
        (key, removed)
    }
}

#[derive(Debug)]
struct StoredRun {
    record: RunRecord,
    removed_options: BTreeSet<String>,
}

/// The runs of all other releases in an experiment's folder.
#[derive(Debug, Default)]
pub struct OtherReleases {
    runs: BTreeMap<Key, Vec<StoredRun>>,
    /// Releases up to 0.4.0 kept no copies of programs. For each of them and each level of `app`, these are the hashes of the
    /// versions that it ran, with the time of their last run.
    uncopied: BTreeMap<(String, Option<String>), BTreeMap<String, Option<SystemTime>>>,
}

impl OtherReleases {
    pub fn new(store: &Store, records: Vec<RunRecord>) -> OtherReleases {
        let mut all = OtherReleases::default();
        for record in records {
            let [_, command, app, words @ ..] = &record.command[..] else { continue };
            let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
            // The experiment chose the mode, so it isn't one of the file's options.
            let options = words[..end].iter().filter(|word| record.mode.as_ref() != Some(word));
            let arguments = words.get(end + 1..).unwrap_or_default();
            let (key, removed_options) =
                Key::new([command, app], record.seed, options.map(String::as_str), arguments, &record.levels);
            if record.build.is_none() {
                let summary = store.run(&record.id).join(SUMMARY);
                let ended = summary.metadata().and_then(|file| file.modified()).ok();
                let latest =
                    all.uncopied.entry(release_and_app(&record)).or_default().entry(record.program.clone());
                let latest = latest.or_default();
                *latest = ended.max(*latest);
            }
            all.runs.entry(key).or_default().push(StoredRun { record, removed_options });
        }
        all
    }

    /// The records that describe a planned run, on any machines. The best match comes last.
    pub fn matching(&self, store: &Store, run: &PlannedRun) -> Vec<RunRecord> {
        let start = [run.engine.command(), &shipped::argument_of(&run.app)];
        let (key, removed) =
            Key::new(start, run.seed, run.spellings_of(|_| true), &run.arguments, &run.levels);
        let mut found: Vec<&StoredRun> = self.runs.get(&key).into_iter().flatten().collect();
        found.retain(|stored| {
            removed.is_subset(&stored.removed_options)
                && has_variables(run, &stored.record)
                && self.has_program(store, run, &stored.record)
        });
        found.sort_by_key(|StoredRun { record, removed_options }| {
            // Two programs in different folders can have the same name, and then only the levels tell them apart.
            let has_same_app = record.levels.get("app") == run.levels.get("app");
            (
                has_same_app,
                numbers(&record.version),
                Reverse(removed_options.len()),
                record.finished_at as u64,
            )
        });
        let mut records = Vec::new();
        for stored in found {
            let mut record = stored.record.clone();
            for option in stored.removed_options.difference(&removed) {
                let text = format!(
                    "it was measured with {option}, which the experiment's file doesn't set; set it again before you pack these runs"
                );
                record.departures.push(Departure::warning(Cause::Request, text));
            }
            records.push(record);
        }
        records
    }

    /// Whether a stored run had the planned run's main file. [`Store::find`] checks the other files that the record lists.
    fn has_program(&self, store: &Store, run: &PlannedRun, record: &RunRecord) -> bool {
        if record.build.is_some() {
            return store.versions_folder(run).join(&record.program).is_dir();
        }
        // Without a copy, only a program of a single file can be recognized. For any other, the version that ran last counts.
        let versions = &self.uncopied[&release_and_app(record)];
        let single_file = program_hash(&[(file_name(&run.app), sha256(&run.program.source))].into());
        if versions.contains_key(&single_file) {
            return record.program == single_file;
        }
        versions.iter().max_by_key(|(_, ended)| **ended).is_some_and(|(hash, _)| *hash == record.program)
    }
}

fn release_and_app(record: &RunRecord) -> (String, Option<String>) {
    (record.version.clone(), record.levels.get("app").cloned())
}

/// Whether a stored run had the values of the planned run's variables. If its command lacks a value, only the names of its levels tell.
fn has_variables(run: &PlannedRun, record: &RunRecord) -> bool {
    let has_levels =
        record.levels.iter().all(|(factor, level)| run.levels.get(factor).is_none_or(|own| own == level));
    run.spellings_of(|key| key == "env").all(|planned| {
        record.command.iter().any(|stored| {
            stored == planned
                || has_levels
                    && planned.strip_prefix(stored.as_str()).is_some_and(|rest| rest.starts_with('='))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_matches_whether_or_not_its_value_was_stored() {
        let levels = |level: &str| BTreeMap::from([("env".to_owned(), level.to_owned())]);
        let key = |word: &str| Key::new(["submit", "a.lua"], 1, [word].into_iter(), &[], &levels("on")).0;
        assert_eq!(key("--env=KEY"), key("--env=KEY=val"));
        assert_ne!(key("--env=OTHER"), key("--env=KEY=val"));
        let spellings = vec![("env".to_owned(), "--env=KEY=val".to_owned())];
        let run = PlannedRun { spellings, levels: levels("on"), ..PlannedRun::default() };
        for (word, level, matches) in [
            ("--env=KEY", "on", true),
            ("--env=KEY", "off", false),
            ("--env=KEY=val", "renamed", true),
            ("--env=KEY=other", "on", false),
        ] {
            let record =
                RunRecord { command: vec![word.to_owned()], levels: levels(level), ..RunRecord::default() };
            assert_eq!(has_variables(&run, &record), matches, "{word}, {level}");
        }
    }
}
