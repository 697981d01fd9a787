//! The files that one session still has to send. Users take turns, so the large input of one does not hold up the others.
//!
//! Input files: users take turns of 256 KiB, and orders go between them. The jobs of one user get their files
//! in order.

use std::collections::VecDeque;

use serde_bytes::ByteBuf;
use splay_protocol::session::FilePart;

use crate::state::FileRequest;
use crate::store::{Store, StoreError};

/// A user sends this much in one turn, and no part is larger.
const TURN_BYTES: usize = 256 << 10;

/// A smaller file counts with this size, because it costs a query.
const MIN_FILE_BYTES: usize = 4 << 10;

/// A file of a job.
struct WantedFile {
    job: String,
    sha256: String,
}

/// A file that is partly sent.
struct OpenFile {
    file: WantedFile,
    data: Vec<u8>,
    sent: usize,
}

/// The files of a user go one after the other, so that only one is in memory.
struct UserFiles {
    owner: String,
    open: Option<OpenFile>,
    waiting: VecDeque<WantedFile>,
}

impl UserFiles {
    fn has_files(&self) -> bool {
        self.open.is_some() || !self.waiting.is_empty()
    }
}

/// The users with files to send, in the order of their turns.
#[derive(Default)]
pub struct FileTransfers(VecDeque<UserFiles>);

impl FileTransfers {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A request has all files that its job lacks, so it replaces the waiting ones.
    pub fn add(&mut self, FileRequest { owner, job, digests }: FileRequest) {
        let files = digests.into_iter().map(|sha256| WantedFile { job: job.clone(), sha256 });
        match self.0.iter_mut().find(|user| user.owner == owner) {
            Some(user) => {
                user.waiting.retain(|file| file.job != job);
                user.waiting.extend(files);
            }
            None => self.0.push_back(UserFiles { owner, open: None, waiting: files.collect() }),
        }
    }

    pub fn cancel(&mut self, job: &str) {
        for user in &mut self.0 {
            user.open.take_if(|open| open.file.job == job);
            user.waiting.retain(|file| file.job != job);
        }
        self.0.retain(UserFiles::has_files);
    }

    /// Returns the parts of the next user's turn. An empty file has one empty part.
    pub async fn next_turn(&mut self, store: &Store) -> Result<Vec<FilePart>, StoreError> {
        let Some(mut user) = self.0.pop_front() else { return Ok(Vec::new()) };
        let (mut parts, mut bytes) = (Vec::new(), 0);
        while bytes < TURN_BYTES
            && let Some(OpenFile { file, data, sent }) = self.take_file(&mut user, store).await?
        {
            let end = data.len().min(sent + TURN_BYTES);
            let part = ByteBuf::from(&data[sent..end]);
            bytes += part.len().max(MIN_FILE_BYTES);
            parts.push(FilePart { sha256: file.sha256.clone(), offset: sent as u64, data: part });
            user.open = (end < data.len()).then_some(OpenFile { file, data, sent: end });
        }
        self.0.extend(Some(user).filter(UserFiles::has_files));
        Ok(parts)
    }

    async fn take_file(&self, user: &mut UserFiles, store: &Store) -> Result<Option<OpenFile>, StoreError> {
        // A splayd knows a file by its digest, and would begin it again at a second first part.
        let is_free = |file: &mut WantedFile| {
            self.0.iter().flat_map(|other| &other.open).all(|open| open.file.sha256 != file.sha256)
        };
        while user.open.is_none()
            && let Some(file) = user.waiting.pop_front_if(is_free)
        {
            match store.file(&file.sha256).await? {
                Some(data) => user.open = Some(OpenFile { file, data, sent: 0 }),
                None => tracing::error!(sha256 = file.sha256, "a file of a job is missing"),
            }
        }
        Ok(user.open.take())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn users_take_turns_and_one_file_goes_once_at_a_time() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open_file(&folder.path().join("test.db")).await.unwrap();
        let files = [("large", 3 * TURN_BYTES), ("small", 10), ("empty", 0)];
        store.put_files(files.map(|(name, bytes)| (name.to_owned(), vec![1; bytes])).into()).await.unwrap();
        let mut transfers = FileTransfers::default();
        for (owner, digests) in [("ann", "large small"), ("bob", "small empty large")] {
            let digests = digests.split(' ').map(str::to_owned).collect();
            transfers.add(FileRequest { owner: owner.into(), job: format!("of {owner}"), digests });
        }
        let mut sent = Vec::new();
        while !transfers.is_empty() {
            let parts = transfers.next_turn(&store).await.unwrap();
            sent.extend(
                parts.iter().map(|part| format!("{} {}", part.sha256, part.offset as usize / TURN_BYTES)),
            );
            if sent.len() == 4 {
                transfers.cancel("of ann");
            }
        }
        assert_eq!(sent, ["large 0", "small 0", "empty 0", "large 1", "large 0", "large 1", "large 2"]);
    }
}
