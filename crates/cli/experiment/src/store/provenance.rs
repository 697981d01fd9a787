//! Which SPLAY made a run. Every report says when its runs come from another release or build.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use splay_common::shipped;
use splay_engines::report::loaded_program::sha256;
use splay_model::departure::{Cause, Departure};
use splay_runtime::registry;

use crate::metrics::row::RunRecord;

pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The numbers of a release, which sort in the order of publication.
pub fn numbers(release: &str) -> Vec<u32> {
    release.split('.').map_while(|number| number.parse().ok()).collect()
}

/// The SPLAY that is running.
#[derive(Debug, Default)]
pub struct Build {
    /// A hash of its version, its commit and its Lua libraries. A checkout changes these without a new release.
    pub id: String,
    /// The hashes of the shipped files that were asked for.
    shipped: Mutex<BTreeMap<String, Option<String>>>,
}

impl Build {
    /// `version` is what `splay --version` prints.
    pub fn new(version: &str) -> Build {
        let libraries: String = registry::sources().iter().map(|(_, source)| sha256(source)).collect();
        Build { id: sha256(format!("{version} {libraries}"))[..16].to_owned(), shipped: Mutex::default() }
    }

    /// The shipped files that a run has loaded, and that are different now.
    pub fn changed_files<'a>(&self, record: &'a RunRecord) -> Vec<&'a str> {
        let mut known = self.shipped.lock().unwrap_or_else(PoisonError::into_inner);
        let mut changed = Vec::new();
        for (path, hash) in &record.shipped {
            let now = known.entry(path.clone()).or_insert_with(|| shipped::file(path).map(sha256));
            if now.as_ref() != Some(hash) {
                changed.push(path.as_str());
            }
        }
        changed
    }

    /// Whether repeating a run would execute the same code.
    pub fn has_made(&self, record: &RunRecord) -> bool {
        record.build.as_ref() == Some(&self.id) && self.changed_files(record).is_empty()
    }

    /// Names the SPLAY that made a run, in a way that tells it from this one.
    pub fn describe(&self, record: &RunRecord) -> String {
        let (version, changed) = (&record.version, self.changed_files(record).join(", "));
        if version != RELEASE {
            format!("release {version}")
        } else if !changed.is_empty() {
            format!("release {version} with another version of the shipped {changed}")
        } else if record.build.as_ref() != Some(&self.id) {
            format!("another build of release {version}")
        } else {
            format!("this build of release {version}")
        }
    }

    /// Says which runs another SPLAY has made, and whether a table mixes them with others.
    pub fn warnings(&self, records: &[RunRecord]) -> Vec<Departure> {
        let mut others: BTreeMap<String, Vec<&RunRecord>> = BTreeMap::new();
        for record in records.iter().filter(|record| !self.has_made(record)) {
            others.entry(self.describe(record)).or_default().push(record);
        }
        let mut warnings = Vec::new();
        for (maker, runs) in others {
            let count = runs.len();
            let remedy = if runs[0].version == RELEASE {
                "`splay experiment run --refresh` measures them again"
            } else {
                "`splay experiment run` measures them again, and keeps these"
            };
            warnings.push(Departure::note(
                Cause::Request,
                format!("{maker} made {count} of these runs; {remedy}"),
            ));
        }
        let succeeded = || records.iter().filter(|record| record.succeeded());
        if are_mixed(succeeded()) {
            let mut rows: BTreeMap<_, Vec<&RunRecord>> = BTreeMap::new();
            for record in succeeded() {
                rows.entry(&record.levels).or_default().push(record);
            }
            let mixed = rows.values().filter(|runs| are_mixed(runs.iter().copied())).count();
            let averages = match mixed {
                0 => "its rows come from different versions".to_owned(),
                _ => format!("{mixed} of its {} rows average over different versions", rows.len()),
            };
            warnings.push(Departure::warning(Cause::Request, format!(
                "the table mixes versions of SPLAY's code: {averages}; runs.csv lists each run's release and program"
            )));
        }
        warnings
    }
}

/// Whether runs come from different builds, or have loaded different versions of a shipped file.
fn are_mixed<'a>(records: impl Iterator<Item = &'a RunRecord>) -> bool {
    let (mut builds, mut files) = (BTreeSet::new(), BTreeMap::new());
    for record in records {
        builds.insert((&record.version, &record.build));
        if record.shipped.iter().any(|(path, hash)| *files.entry(path).or_insert(hash) != hash) {
            return true;
        }
    }
    builds.len() > 1
}
