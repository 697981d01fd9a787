//! Stores result files, in a folder or in the database.

use std::io;
use std::path::{Path, PathBuf};

use splay_model::quantity::size_text;
use splay_protocol::api::ResultFile;
use splay_protocol::session::ResultPart;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _};

use crate::state::Event;
use crate::store::{Commit, Store, StoreError};

/// Size of the parts in which a file is read.
const CHUNK_BYTES: u64 = 64 << 10;

/// Location and size limit of result files.
#[derive(Debug, Clone)]
pub struct ResultStorage {
    /// Folder of result files; absent: the database.
    pub folder: Option<PathBuf>,
    /// Largest size of one file, in bytes.
    pub max_file_bytes: u64,
}

impl ResultStorage {
    fn path(&self, job: &str, position: u32, path: &str) -> Option<PathBuf> {
        Some(self.folder.as_ref()?.join(job).join(position.to_string()).join(path))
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

/// Stores a part of a result file. A part that arrives twice is written twice. A file that cannot be stored is no error of the
/// controller: the returned event says why.
pub(crate) async fn store_result_part(
    storage: &ResultStorage,
    store: &Store,
    part: &ResultPart,
    commit: &mut Commit,
) -> Result<Option<Event>, StoreError> {
    let (job, bytes) = (part.job.clone(), part.data.len() as u64);
    let file = (part.position, part.path.clone());
    let failed = |why: &str| Event::ResultFailed { job: job.clone(), file, bytes, why: why.to_owned() };
    if !is_safe_path(&part.path) {
        return Ok(Some(failed("this is no name for a file")));
    }
    if part.total_bytes > storage.max_file_bytes {
        let why = format!("it has {}, more than `max_result_bytes`", size_text(part.total_bytes));
        return Ok(Some(failed(&why)));
    }
    let same = |(job, known): &&(String, ResultFile)| {
        (job, known.position, &known.path) == (&part.job, part.position, &part.path)
    };
    let known = match commit.results.iter().find(same) {
        Some((_, known)) => Some((known.received_bytes, known.bytes)),
        None => store.received(part).await?,
    };
    let before = known.map_or(0, |(received, _)| received);
    let received = match storage.path(&part.job, part.position, &part.path) {
        Some(path) => {
            let (data, offset, total) = (part.data.to_vec(), part.offset, part.total_bytes);
            let written = tokio::task::spawn_blocking(move || write_part(&path, offset, total, &data)).await;
            match written.unwrap_or(Ok(None)) {
                Ok(received) => received,
                Err(error) => return Ok(Some(failed(&describe(&error)))),
            }
        }
        None => {
            let replaces = part.offset == 0 && known.is_none_or(|(_, total)| total != part.total_bytes);
            let length = if replaces { 0 } else { before };
            let end = new_length(part.offset, part.data.len(), length, part.total_bytes);
            if end.is_some() {
                commit.parts.push((part.clone(), replaces));
            }
            end
        }
    };
    // The state has counted the whole part.
    let added = received.unwrap_or(0).saturating_sub(before);
    let shrunk = (added < bytes).then(|| Event::ResultsShrunk { job: job.clone(), bytes: bytes - added });
    let Some(received_bytes) = received else { return Ok(shrunk) };
    let (position, path, bytes) = (part.position, part.path.clone(), part.total_bytes);
    commit.results.retain(|known| !same(&known));
    commit.results.push((part.job.clone(), ResultFile { position, path, bytes, received_bytes }));
    Ok(shrunk)
}

/// Describes an error of the file system to the user of the job.
fn describe(error: &io::Error) -> String {
    use io::ErrorKind::{AlreadyExists, IsADirectory, NotADirectory, QuotaExceeded, StorageFull};
    match error.kind() {
        AlreadyExists | IsADirectory | NotADirectory => {
            "the instance has left a file and a folder of the same name".to_owned()
        }
        StorageFull | QuotaExceeded => "the controller's disk is full".to_owned(),
        _ => error.to_string(),
    }
}

/// Returns the size of the file with a new part. `None` if the part leaves a gap or exceeds the
/// announced size, which only a faulty splayd sends.
fn new_length(offset: u64, data: usize, length: u64, total: u64) -> Option<u64> {
    let end = offset.checked_add(data as u64)?;
    (offset <= length && end <= total).then_some(length.max(end))
}

fn write_part(path: &Path, offset: u64, total: u64, data: &[u8]) -> io::Result<Option<u64>> {
    use std::os::unix::fs::FileExt as _;
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let file = std::fs::OpenOptions::new().create(true).truncate(false).write(true).open(path)?;
    let mut length = file.metadata()?.len();
    if offset == 0 && length > total {
        // An earlier instance at this position left a longer file.
        file.set_len(0)?;
        length = 0;
    }
    let Some(end) = new_length(offset, data.len(), length, total) else { return Ok(None) };
    file.write_all_at(data, offset)?;
    file.sync_data()?;
    Ok(Some(end))
}

/// True if a path is relative and stays in its folder.
pub fn is_safe_path(path: &str) -> bool {
    let name = |part: &str| !part.is_empty() && part != "." && part != ".." && part.len() <= 255;
    path.len() <= 1024 && !path.contains(['\0', '\\']) && path.split('/').all(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths() {
        for path in ["a", "a/b.txt", "ä b/..c"] {
            assert!(is_safe_path(path), "{path}");
        }
        for path in ["", "/a", "a//b", "../a", "a/..", "a/./b", "a\0", "a\\b", "a/"] {
            assert!(!is_safe_path(path), "{path}");
        }
    }

    #[test]
    fn pieces_make_a_file_whatever_comes_twice() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("j/1/out");
        let write = |offset, data: &[u8]| write_part(&path, offset, 6, data).unwrap();
        assert_eq!(write(0, b"abc"), Some(3));
        assert_eq!(write(4, b"x"), None);
        assert_eq!(write(3, b"def"), Some(6));
        assert_eq!(write(0, b"abc"), Some(6));
        assert_eq!(write(6, b"more"), None);
        assert_eq!(std::fs::read(&path).unwrap(), b"abcdef");
        // A later instance leaves a shorter file.
        assert_eq!(write_part(&path, 0, 2, b"xy").unwrap(), Some(2));
        assert_eq!(std::fs::read(&path).unwrap(), b"xy");
    }
}
