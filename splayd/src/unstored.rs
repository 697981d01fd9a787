//! Keeps result files until the controller has stored them. A file whose report is acknowledged can still have been turned away,
//! because the controller's disk was nearly full. It is then offered again, less and less often, for as long as that takes.
//!
//! Each file is a hard link, named after the report with its first part. One that has been turned away also gets a label, from which
//! the next splayd process learns whose it is.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use splay_protocol::session::ResultRef;

/// The pause doubles after each offer, up to about an hour.
const FIRST_PAUSE: Duration = Duration::from_secs(15);
const MAX_DOUBLINGS: u32 = 8;

/// Empty files take memory too.
const MIN_FILE_BYTES: u64 = 4 << 10;

/// A second link to a file.
#[derive(Debug)]
pub struct KeptFile {
    pub link: PathBuf,
    pub offer: Offer,
    /// The report with its first part.
    sequence: u64,
    /// `None`: the controller hasn't turned it away.
    next_offer: Option<Instant>,
}

fn label_of(link: &Path) -> PathBuf {
    link.with_extension("json")
}

impl KeptFile {
    fn write_label(&self, name: &ResultRef) {
        let label = serde_json::to_vec(&(name, self.offer)).expect("plain data always has a JSON form");
        if let Err(error) = fs::write(label_of(&self.link), label) {
            tracing::warn!(job = name.job, %error, "a result that waits for the controller won't survive a restart");
        }
    }

    pub fn remove(self) {
        // The next start removes a link without a label.
        let _ = fs::remove_file(label_of(&self.link));
        let _ = fs::remove_file(&self.link);
    }
}

/// How a result file is sent.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Offer {
    pub bytes: u64,
    /// The job's fraction of the machine's seats.
    pub seat_fraction: f64,
    /// A crash of jobd or splayd has left the file behind.
    pub survived: bool,
    pub earlier_offers: u32,
}

#[derive(Debug)]
pub struct UnstoredResults {
    folder: PathBuf,
    files: BTreeMap<ResultRef, KeptFile>,
    max_bytes: u64,
    /// An upper bound, which [`UnstoredResults::take_due`] makes exact.
    bytes: u64,
}

impl UnstoredResults {
    /// Takes over the files that an earlier process was turned away with. The others are in its spool.
    pub fn open(folder: PathBuf, max_bytes: u64) -> io::Result<UnstoredResults> {
        splay_files::private::create_own_folder(&folder)?;
        let paths: Vec<PathBuf> =
            fs::read_dir(&folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?;
        let mut files = BTreeMap::new();
        for link in paths.iter().filter(|path| path.extension().is_none()) {
            let label = fs::read(label_of(link)).ok().and_then(|label| serde_json::from_slice(&label).ok());
            if let Some((name, offer)) = label {
                let next_offer = Some(Instant::now() + FIRST_PAUSE);
                files.insert(name, KeptFile { link: link.clone(), offer, sequence: 0, next_offer });
            }
        }
        let links = BTreeSet::from_iter(files.values().map(|file: &KeptFile| &file.link));
        for path in paths.iter().filter(|path| !links.contains(&path.with_extension(""))) {
            fs::remove_file(path)?;
        }
        let bytes = total_bytes(&files);
        Ok(UnstoredResults { folder, files, max_bytes, bytes })
    }

    /// Keeps a file in place of its earlier version. `sequence` is the report with its first part. Without room, it's the new file
    /// that isn't kept, and the controller lists it as missing if it turns it away.
    pub fn keep(&mut self, name: &ResultRef, path: &Path, offer: Offer, sequence: u64) {
        if let Some(earlier) = self.files.remove(name) {
            earlier.remove();
        }
        let (link, bytes) =
            (self.folder.join(sequence.to_string()), self.bytes + offer.bytes.max(MIN_FILE_BYTES));
        let was_turned_away = offer.earlier_offers > 0;
        if (was_turned_away || bytes <= self.max_bytes) && fs::hard_link(path, &link).is_ok() {
            let file = KeptFile { link, offer, sequence, next_offer: None };
            if was_turned_away {
                file.write_label(name);
            }
            self.bytes = bytes;
            self.files.insert(name.clone(), file);
        }
    }

    pub fn turn_away(&mut self, name: &ResultRef) {
        if let Some(file) = self.files.get_mut(name) {
            file.next_offer =
                Some(Instant::now() + FIRST_PAUSE * (1 << file.offer.earlier_offers.min(MAX_DOUBLINGS)));
            file.write_label(name);
        }
    }

    /// Lets go of the files that are stored, and returns those to offer again.
    pub fn take_due(&mut self, acknowledged: u64) -> Vec<(ResultRef, KeptFile)> {
        for (_, file) in
            self.files.extract_if(.., |_, file| file.sequence <= acknowledged && file.next_offer.is_none())
        {
            file.remove();
        }
        let now = Instant::now();
        let due = self.files.extract_if(.., |_, file| file.next_offer.is_some_and(|at| at <= now)).collect();
        self.bytes = total_bytes(&self.files);
        due
    }
}

fn total_bytes(files: &BTreeMap<ResultRef, KeptFile>) -> u64 {
    files.values().map(|file| file.offer.bytes.max(MIN_FILE_BYTES)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_was_turned_away_outlasts_newer_files_and_restarts() {
        let folder = tempfile::tempdir().unwrap();
        let (result, kept) = (folder.path().join("result"), folder.path().join("unstored"));
        fs::write(&result, "data").unwrap();
        let name = |path: &str| ResultRef { job: "j".into(), position: 1, path: path.into() };
        let offer = Offer { bytes: 4, seat_fraction: 1.0, survived: false, earlier_offers: 0 };
        let mut unstored = UnstoredResults::open(kept.clone(), 2 * MIN_FILE_BYTES).unwrap();
        for (sequence, path) in (1..).zip(["stored", "refused", "beyond the limit"]) {
            unstored.keep(&name(path), &result, offer, sequence);
        }
        unstored.turn_away(&name("refused"));
        unstored.turn_away(&name("beyond the limit"));
        drop(unstored);
        fs::remove_file(result).unwrap();

        let mut unstored = UnstoredResults::open(kept.clone(), 0).unwrap();
        assert!(unstored.take_due(3).is_empty());
        assert_eq!(Vec::from_iter(unstored.files.keys()), [&name("refused")]);
        assert_eq!(fs::read(&unstored.files[&name("refused")].link).unwrap(), b"data");
        assert_eq!(fs::read_dir(kept).unwrap().count(), 2, "the file and its label");
    }
}
