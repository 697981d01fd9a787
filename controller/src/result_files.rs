//! Stores result files, in a folder or in the database.

use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;
use splay_protocol::api::{LogShortage, MissingResult};
use splay_protocol::session::ResultPart;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _};

use crate::safe_path::{MAX_PATH_BYTES, is_safe_path};
use crate::state::{Event, ReplacedResult};
use crate::store::{Commit, ResultKey, ResultRow, Store, StoreError};

/// Size of the parts in which a file is read.
const CHUNK_BYTES: u64 = 64 << 10;

/// Location of result files.
#[derive(Debug, Clone)]
pub struct ResultStorage {
    /// Folder of result files; absent: the database.
    pub folder: Option<PathBuf>,
}

impl ResultStorage {
    fn path(&self, job: &str, position: u32, path: &str) -> Option<PathBuf> {
        Some(self.folder.as_ref()?.join(job).join(position.to_string()).join(path))
    }

    async fn remove_file(&self, key: &ResultKey) {
        if let Some(path) = self.path(&key.job, key.position, &key.path) {
            let _ = tokio::fs::remove_file(path).await;
        }
    }

    /// Deletes the files of a job.
    pub async fn remove(&self, job: &str) {
        let Some(folder) = self.folder.as_ref().filter(|_| is_safe_path(job)) else { return };
        match tokio::fs::remove_dir_all(folder.join(job)).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(job, "results are not removed: {error}");
            }
            _ => {}
        }
    }

    /// Reads a part of a result file from `offset` on. The part is empty at the end of the file.
    pub async fn read(
        &self,
        store: &Store,
        job: &str,
        position: u32,
        path: &str,
        offset: u64,
    ) -> io::Result<Vec<u8>> {
        let Some(file) = self.path(job, position, path) else {
            let bytes = store.result_bytes(job, position, path, offset).await;
            return bytes.map(Option::unwrap_or_default).map_err(io::Error::other);
        };
        let mut file = tokio::fs::File::open(file).await?;
        file.seek(io::SeekFrom::Start(offset)).await?;
        let mut bytes = Vec::new();
        file.take(CHUNK_BYTES).read_to_end(&mut bytes).await?;
        Ok(bytes)
    }
}

/// Returns the row of a file as it will be after the commit.
async fn row(store: &Store, commit: &Commit, key: &ResultKey) -> Result<Option<ResultRow>, StoreError> {
    match commit.results.get(key) {
        Some(row) => Ok(row.clone()),
        None => store.result_row(key).await,
    }
}

/// Tells the state that a row has given way to another one.
fn replaced(key: &ResultKey, earlier: &ResultRow) -> Event {
    let file = match earlier {
        ResultRow::Stored { bytes, .. } => ReplacedResult::Stored { bytes: *bytes },
        ResultRow::Missing { .. } => ReplacedResult::Missing,
    };
    Event::ResultReplaced(key.job.clone(), file)
}

/// Stores a part of a result file. The first part replaces an earlier file. A file that cannot be stored is no error of
/// the controller: one of the returned events says why.
pub(crate) async fn store_result_part(
    storage: &ResultStorage,
    store: &Store,
    part: &ResultPart,
    commit: &mut Commit,
) -> Result<Vec<Event>, StoreError> {
    if !is_safe_path(&part.path) {
        return Ok(Vec::new());
    }
    let key = ResultKey { job: part.job.clone(), position: part.position, path: part.path.clone() };
    let (bytes, mut events) = (part.total_bytes, Vec::new());
    let before = match row(store, commit, &key).await? {
        earlier if part.offset == 0 => {
            events.extend(earlier.map(|earlier| replaced(&key, &earlier)));
            0
        }
        Some(ResultRow::Stored { bytes: total, received }) if total == bytes => received,
        // The file is left out.
        _ => return Ok(events),
    };
    let written = match new_length(part.offset, part.data.len(), before, bytes) {
        Some(received) => write(storage, part, commit).await.map(|()| received),
        None => Err("its parts do not fit together".to_owned()),
    };
    match written {
        Ok(received) => drop(commit.results.insert(key, Some(ResultRow::Stored { bytes, received }))),
        Err(why) => {
            storage.remove_file(&key).await;
            let file = MissingResult { position: part.position, path: part.path.clone(), bytes, why };
            events.push(Event::ResultFailed(part.job.clone(), file));
            commit.results.insert(key, None);
        }
    }
    Ok(events)
}

/// Writes a part into its file, or adds it to the commit. The error is for the user of the job.
async fn write(storage: &ResultStorage, part: &ResultPart, commit: &mut Commit) -> Result<(), String> {
    let Some(path) = storage.path(&part.job, part.position, &part.path) else {
        commit.parts.push(part.clone());
        return Ok(());
    };
    let (data, offset, total) = (part.data.to_vec(), part.offset, part.total_bytes);
    let written = tokio::task::spawn_blocking(move || write_part(&path, offset, total, &data)).await;
    written.unwrap_or_else(|error| Err(io::Error::other(error))).map_err(|error| describe(&error))
}

/// Records a file that is not stored. An earlier version is removed, because users would take it for the last one.
pub(crate) async fn leave_out_result(
    storage: &ResultStorage,
    store: &Store,
    (job, file, named): (&str, &MissingResult, bool),
    commit: &mut Commit,
) -> Result<Vec<Event>, StoreError> {
    // A name that no file can have is still reported, if it fits a key of the database and a line of text.
    let is_readable = file.path.len() <= MAX_PATH_BYTES && !file.path.contains(char::is_control);
    if !is_readable && !is_safe_path(&file.path) {
        return Ok(Vec::new());
    }
    let key = ResultKey { job: job.to_owned(), position: file.position, path: file.path.clone() };
    let earlier = row(store, commit, &key).await?;
    if earlier.is_some() && is_safe_path(&key.path) {
        storage.remove_file(&key).await;
    }
    let events = earlier.iter().map(|earlier| replaced(&key, earlier)).collect();
    if named || earlier.is_some() {
        let row = named.then(|| ResultRow::Missing { bytes: file.bytes, why: file.why.clone() });
        commit.results.insert(key, row);
    }
    Ok(events)
}

/// Describes an error of the file system to the user of the job.
fn describe(error: &io::Error) -> String {
    use io::ErrorKind::{AlreadyExists, IsADirectory, NotADirectory, QuotaExceeded, StorageFull};
    match error.kind() {
        AlreadyExists | IsADirectory | NotADirectory => {
            "the instance has left a file and a folder of the same name".to_owned()
        }
        StorageFull | QuotaExceeded => LogShortage::Disk.reason().to_owned(),
        _ => error.to_string(),
    }
}

/// Returns the size of the file with a new part. `None` if the part leaves a gap or exceeds the
/// announced size, which only a faulty splayd sends.
fn new_length(offset: u64, data: usize, length: u64, total: u64) -> Option<u64> {
    let end = offset.checked_add(data as u64)?;
    (offset <= length && end <= total).then_some(length.max(end))
}

fn write_part(path: &Path, offset: u64, total: u64, data: &[u8]) -> io::Result<()> {
    use std::os::unix::fs::FileExt as _;
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let first = offset == 0;
    let file = std::fs::OpenOptions::new().create(true).truncate(first).write(true).open(path)?;
    if first && total > data.len() as u64 {
        // No other file or program can take the space of the later parts.
        match fallocate(&file, FallocateFlags::KEEP_SIZE, 0, total) {
            Ok(()) | Err(Errno::OPNOTSUPP) => {}
            Err(error) => return Err(error.into()),
        }
    }
    file.write_all_at(data, offset)?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_leaves_no_gap_and_stays_within_the_file() {
        assert_eq!(new_length(0, 3, 0, 6), Some(3));
        assert_eq!(new_length(4, 1, 3, 6), None);
        assert_eq!(new_length(3, 3, 3, 6), Some(6));
        assert_eq!(new_length(1, 3, 6, 6), Some(6));
        assert_eq!(new_length(6, 4, 6, 6), None);
    }

    #[test]
    fn the_first_part_replaces_the_file_and_takes_its_space() {
        use std::os::unix::fs::MetadataExt as _;
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("j/1/out");
        write_part(&path, 0, 6, b"abc").unwrap();
        write_part(&path, 3, 6, b"def").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"abcdef");
        write_part(&path, 0, 1 << 20, b"xy").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"xy");
        assert!(std::fs::metadata(&path).unwrap().blocks() * 512 >= 1 << 20);
    }
}
