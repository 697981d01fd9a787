//! Keeps result files until the controller has stored them. A file whose report is acknowledged can still have been turned away,
//! because the controller's disk was nearly full. It is then offered again, less and less often.

use std::collections::BTreeMap;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use splay_protocol::session::ResultRef;

use crate::status::is_disk_full;

/// The pause doubles after each offer, so the last one comes after 17 hours.
const FIRST_PAUSE: Duration = Duration::from_secs(15);
const MAX_OFFERS: u32 = 12;

/// Empty files take memory too.
const MIN_FILE_BYTES: u64 = 4 << 10;

/// A second link to a file, which is removed with this value.
#[derive(Debug)]
pub struct KeptFile {
    pub link: PathBuf,
    pub offer: Offer,
    /// The report with its first part.
    sequence: u64,
    /// `None`: the controller hasn't turned it away.
    next_offer: Option<Instant>,
}

impl Drop for KeptFile {
    fn drop(&mut self) {
        // The next start empties the folder.
        let _ = std::fs::remove_file(&self.link);
    }
}

/// How a result file is sent.
#[derive(Debug, Clone, Copy)]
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
    pub fn new(folder: PathBuf, max_bytes: u64) -> UnstoredResults {
        // Without the folder, no file is kept, and the controller goes on listing those that it lacks.
        let _ = std::fs::remove_dir_all(&folder);
        let _ = std::fs::DirBuilder::new().mode(0o700).create(&folder);
        UnstoredResults { folder, files: BTreeMap::new(), max_bytes, bytes: 0 }
    }

    /// Keeps a file in place of its earlier version, if there is room. `sequence` is the report with its first part.
    pub fn keep(&mut self, name: &ResultRef, path: &Path, offer: Offer, sequence: u64) {
        self.files.remove(name);
        let (link, bytes) =
            (self.folder.join(sequence.to_string()), self.bytes + offer.bytes.max(MIN_FILE_BYTES));
        if offer.earlier_offers < MAX_OFFERS
            && bytes <= self.max_bytes
            && std::fs::hard_link(path, &link).is_ok()
        {
            self.bytes = bytes;
            self.files.insert(name.clone(), KeptFile { link, offer, sequence, next_offer: None });
        }
    }

    pub fn turn_away(&mut self, name: &ResultRef) {
        if let Some(file) = self.files.get_mut(name) {
            file.next_offer = Some(Instant::now() + FIRST_PAUSE * (1 << file.offer.earlier_offers));
        }
    }

    /// Lets go of the files that are stored, and returns those to offer again. Running jobs have the first claim on a full disk.
    pub fn take_due(&mut self, acknowledged: u64) -> Vec<(ResultRef, KeptFile)> {
        let (now, has_room) = (Instant::now(), self.files.is_empty() || !is_disk_full(&self.folder));
        self.files.retain(|_, file| has_room && (file.sequence > acknowledged || file.next_offer.is_some()));
        let due = self.files.extract_if(.., |_, file| file.next_offer.is_some_and(|at| at <= now)).collect();
        self.bytes = self.files.values().map(|file| file.offer.bytes.max(MIN_FILE_BYTES)).sum();
        due
    }
}
