//! Cache of job files, by SHA-256. It checks each file, keeps it between jobs, and limits the total
//! size. It gives way when the disk is short.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Component, Path, PathBuf};
use std::time::SystemTime;

use sha2::{Digest as _, Sha256};
use splay_drivers::disk_share::{BLOCK_BYTES, DiskSpace};
use splay_protocol::session::{FilePart, ShippedFile};

use crate::status::has_room_for;

/// The cache keeps no file while less space is free, or less than this part of a small disk. Instances need the space more.
const AMPLE_FREE_BYTES: (u64, u64) = (1 << 30, 2);

/// Result of adding a part to the cache.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PartResult {
    /// No job waits for the file.
    Unexpected,
    /// More parts must follow.
    Incomplete,
    /// The file is complete and its digest is right.
    Complete,
    /// Size or digest is wrong, and the parts were deleted. The text is for people.
    Damaged(String),
}

#[derive(Debug)]
struct Download {
    bytes: u64,
    file: Option<File>,
    received: u64,
    hasher: Sha256,
}

#[derive(Debug)]
pub struct FileCache {
    folder: PathBuf,
    max_bytes: u64,
    downloads: BTreeMap<String, Download>,
}

impl FileCache {
    /// Opens the cache and deletes incomplete files of an earlier run.
    pub fn open(folder: &Path, max_bytes: u64) -> io::Result<FileCache> {
        splay_files::private::create_own_folder(folder)?;
        for entry in std::fs::read_dir(folder)?.flatten() {
            if entry.file_name().to_string_lossy().ends_with(".part") {
                std::fs::remove_file(entry.path())?;
            }
        }
        Ok(FileCache { folder: folder.to_owned(), max_bytes, downloads: BTreeMap::new() })
    }

    /// Returns the digests of files that are not cached. The cache accepts their parts from then
    /// on.
    pub fn request_missing(&mut self, files: &[ShippedFile]) -> BTreeSet<String> {
        // The controller need not send an empty file.
        let empty = hex::encode(Sha256::digest(b""));
        if files.iter().any(|file| file.sha256 == empty) {
            let _ = File::create(self.path(&empty));
        }
        let missing: Vec<&ShippedFile> =
            files.iter().filter(|file| !self.path(&file.sha256).is_file()).collect();
        for file in &missing {
            let fresh = || Download { bytes: file.bytes, file: None, received: 0, hasher: Sha256::new() };
            self.downloads.entry(file.sha256.clone()).or_insert_with(fresh);
        }
        missing.into_iter().map(|file| file.sha256.clone()).collect()
    }

    pub fn add_part(&mut self, part: &FilePart) -> io::Result<PartResult> {
        let Some(download) = self.downloads.get_mut(&part.sha256) else { return Ok(PartResult::Unexpected) };
        let path = self.folder.join(format!("{}.part", part.sha256));
        if part.offset == 0 {
            let mut options = OpenOptions::new();
            options.create(true).truncate(true).write(true);
            *download = Download {
                bytes: download.bytes,
                file: Some(options.open(&path)?),
                received: 0,
                hasher: Sha256::new(),
            };
        }
        let (Some(file), true) = (&mut download.file, part.offset == download.received) else {
            // The part belongs to a transfer that was interrupted and started again.
            return Ok(PartResult::Incomplete);
        };
        file.write_all(&part.data)?;
        download.hasher.update(&part.data);
        download.received += part.data.len() as u64;
        if download.received < download.bytes {
            return Ok(PartResult::Incomplete);
        }
        let download = self.downloads.remove(&part.sha256).expect("it was found");
        let found = hex::encode(download.hasher.finalize());
        if download.received > download.bytes || found != part.sha256 {
            std::fs::remove_file(&path)?;
            let (received, expected) = (download.received, download.bytes);
            let text =
                format!("file {}: received {received} bytes of {expected} with digest {found}", part.sha256);
            return Ok(PartResult::Damaged(text));
        }
        std::fs::rename(&path, self.path(&part.sha256))?;
        Ok(PartResult::Complete)
    }

    /// Copies files into a job's folder. The cache can delete its own copies afterwards.
    pub fn copy_to(&self, files: &[ShippedFile], folder: &Path) -> io::Result<()> {
        for shipped in files {
            let to = folder.join(&shipped.path);
            if let Some(parent) = to.parent() {
                std::fs::create_dir_all(parent)?;
            }
            let from = self.path(&shipped.sha256);
            // Unlike `fs::copy`, this doesn't keep the mode of a file that an earlier release has cached.
            io::copy(&mut File::open(&from)?, &mut File::create(&to)?)?;
            // The modification time is the time of the last use, for `trim`.
            let _ =
                File::options().write(true).open(&from).and_then(|file| file.set_modified(SystemTime::now()));
        }
        Ok(())
    }

    /// Makes room for the files of a new job; false: the disk has none. The files take space in the cache and in the job's
    /// folder. So when the cache has given way, as much as they take stays free for other jobs.
    pub fn make_room(
        &mut self,
        files: &[ShippedFile],
        waiting: &[&ShippedFile],
        seat_fraction: f64,
    ) -> io::Result<bool> {
        let all = || files.iter().chain(waiting.iter().copied());
        let bytes = disk_bytes(all()).saturating_mul(2);
        self.trim(&all().map(|file| file.sha256.clone()).collect(), bytes)?;
        let cached: BTreeMap<&String, u64> = files
            .iter()
            .filter(|file| self.path(&file.sha256).is_file())
            .map(|file| (&file.sha256, file.bytes))
            .collect();
        let missing = bytes.saturating_sub(cached.values().sum());
        let own = disk_bytes(files);
        let has_room = |disk: DiskSpace| has_room_for(disk, missing) && disk.admits(own, own, seat_fraction);
        Ok(DiskSpace::of(&self.folder).is_none_or(has_room))
    }

    /// True if [`FileCache::trim`] has work although no file has arrived.
    pub fn is_trim_due(&self) -> bool {
        !self.downloads.is_empty() || self.lacking_bytes(0) > 0
    }

    /// Bytes that the disk lacks to have ample space beside `more` bytes.
    fn lacking_bytes(&self, more: u64) -> u64 {
        DiskSpace::of(&self.folder).map_or(0, |disk| {
            let ample = AMPLE_FREE_BYTES.0.min(disk.total / AMPLE_FREE_BYTES.1);
            ample.saturating_add(more).saturating_sub(disk.free)
        })
    }

    /// Deletes the least recently used files until the cache fits its limit, and the disk has ample space beside `more`
    /// bytes. Ends the transfers that no job waits for. Never deletes `needed` files.
    pub fn trim(&mut self, needed: &BTreeSet<String>, more: u64) -> io::Result<()> {
        self.downloads.retain(|sha256, _| needed.contains(sha256));
        let mut unneeded: Vec<(SystemTime, u64, PathBuf)> = Vec::new();
        for entry in std::fs::read_dir(&self.folder)?.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            match name.strip_suffix(".part") {
                Some(sha256) if !needed.contains(sha256) => std::fs::remove_file(entry.path())?,
                None if !needed.contains(&name) => {
                    let metadata = entry.metadata()?;
                    unneeded.push((metadata.modified()?, metadata.len(), entry.path()));
                }
                _ => {}
            }
        }
        unneeded.sort();
        let bytes: u64 = unneeded.iter().map(|(_, bytes, _)| bytes).sum();
        let mut excess = bytes.saturating_sub(self.max_bytes).max(self.lacking_bytes(more));
        for (_, size, path) in unneeded {
            if excess == 0 {
                break;
            }
            std::fs::remove_file(path)?;
            excess = excess.saturating_sub(size);
        }
        Ok(())
    }

    fn path(&self, sha256: &str) -> PathBuf {
        self.folder.join(sha256)
    }
}

/// Space that files take in whole blocks.
pub fn disk_bytes<'a>(files: impl IntoIterator<Item = &'a ShippedFile>) -> u64 {
    let blocks =
        files.into_iter().fold(0_u64, |sum, file| sum.saturating_add(file.bytes.div_ceil(BLOCK_BYTES)));
    blocks.saturating_mul(BLOCK_BYTES)
}

/// Checks that a job's files fit in its folder: relative paths that stay inside, no path twice,
/// valid digests. The error is for people.
pub fn check_files(files: &[ShippedFile]) -> Result<(), String> {
    let mut paths = BTreeSet::new();
    for file in files {
        let plain = Path::new(&file.path).components().all(|part| matches!(part, Component::Normal(_)));
        if file.path.is_empty() || !plain || file.path.contains('\0') {
            return Err(format!("file `{}`: not a path in the job's folder", file.path));
        }
        if !splay_protocol::join::is_fingerprint(&file.sha256)
            || file.sha256.bytes().any(|b| b.is_ascii_uppercase())
        {
            return Err(format!("file `{}`: `{}` is not a SHA-256 digest", file.path, file.sha256));
        }
        if !paths.insert(&file.path) {
            return Err(format!("file `{}` comes twice", file.path));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_bytes::ByteBuf;

    use super::*;

    fn shipped(path: &str, content: &[u8]) -> ShippedFile {
        let sha256 = hex::encode(Sha256::digest(content));
        ShippedFile { path: path.into(), sha256, bytes: content.len() as u64, native: None }
    }

    fn part(file: &ShippedFile, offset: u64, data: &[u8]) -> FilePart {
        FilePart { sha256: file.sha256.clone(), offset, data: ByteBuf::from(data) }
    }

    #[test]
    fn files_come_in_parts_and_are_placed() {
        let folder = tempfile::tempdir().unwrap();
        let mut files = FileCache::open(&folder.path().join("cache"), 1000).unwrap();
        let file = shipped("lib/a.lua", b"hello world");
        assert_eq!(files.request_missing(std::slice::from_ref(&file)).len(), 1);
        assert_eq!(files.add_part(&part(&file, 0, b"hel")).unwrap(), PartResult::Incomplete);
        // The transfer is interrupted and starts again; a late part of the first one is ignored.
        assert_eq!(files.add_part(&part(&file, 0, b"hello ")).unwrap(), PartResult::Incomplete);
        assert_eq!(files.add_part(&part(&file, 3, b"lo ")).unwrap(), PartResult::Incomplete);
        assert_eq!(files.add_part(&part(&file, 6, b"world")).unwrap(), PartResult::Complete);
        assert_eq!(files.add_part(&part(&file, 0, b"x")).unwrap(), PartResult::Unexpected);
        assert!(files.request_missing(std::slice::from_ref(&file)).is_empty());
        files.copy_to(&[file], &folder.path().join("job")).unwrap();
        assert_eq!(std::fs::read(folder.path().join("job/lib/a.lua")).unwrap(), b"hello world");
    }

    #[test]
    fn wrong_content_is_thrown_away() {
        let folder = tempfile::tempdir().unwrap();
        let mut files = FileCache::open(folder.path(), 1000).unwrap();
        let file = shipped("a", b"right");
        files.request_missing(std::slice::from_ref(&file));
        assert!(matches!(files.add_part(&part(&file, 0, b"wrong")).unwrap(), PartResult::Damaged(_)));
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
        assert_eq!(files.request_missing(&[file]).len(), 1);
    }

    #[test]
    fn the_cache_is_bounded() {
        let folder = tempfile::tempdir().unwrap();
        let mut files = FileCache::open(folder.path(), 10).unwrap();
        let all: Vec<ShippedFile> = [b"aaaaaa", b"bbbbbb", b"cccccc"].map(|text| shipped("x", text)).into();
        files.request_missing(&all);
        for (file, text) in all.iter().zip([b"aaaaaa", b"bbbbbb", b"cccccc"]) {
            assert_eq!(files.add_part(&part(file, 0, text)).unwrap(), PartResult::Complete);
        }
        files.trim(&[all[0].sha256.clone()].into(), 0).unwrap();
        let missing = files.request_missing(&all);
        assert!(missing.len() == 1 && !missing.contains(&all[0].sha256));
    }

    #[test]
    fn a_transfer_that_no_job_waits_for_leaves_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let mut files = FileCache::open(folder.path(), 1000).unwrap();
        let file = shipped("a", b"hello");
        let needed = files.request_missing(std::slice::from_ref(&file));
        files.add_part(&part(&file, 0, b"he")).unwrap();
        files.trim(&needed, 0).unwrap();
        assert_eq!(files.add_part(&part(&file, 2, b"l")).unwrap(), PartResult::Incomplete);
        assert!(files.is_trim_due());
        files.trim(&BTreeSet::new(), 0).unwrap();
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
        assert_eq!(files.add_part(&part(&file, 3, b"lo")).unwrap(), PartResult::Unexpected);
    }

    #[test]
    fn paths_stay_in_the_folder() {
        let with = |path: &str| check_files(&[ShippedFile { path: path.into(), ..shipped("a", b"") }]);
        assert!(with("a/b.lua").is_ok());
        for path in ["", "/a", "../a", "a/../../b", ".", "a\0"] {
            assert!(with(path).is_err(), "{path:?}");
        }
        assert!(check_files(&[shipped("a", b"1"), shipped("a", b"2")]).unwrap_err().contains("twice"));
    }
}
