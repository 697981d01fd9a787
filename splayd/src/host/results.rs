//! Sends the files that instances leave under `results/`. The files are read after an instance has
//! ended, and then deleted. They stay on disk while the spool has no room for them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_bytes::ByteBuf;
use splay_protocol::session::{Event, ResultPart};

use crate::clock::local_us;
use crate::session::SharedState;

const PART_BYTES: usize = 256 << 10;

/// A name of 255 bytes, each with an escape.
const MAX_NAME_BYTES: usize = 1024;

/// Message: the results of an instance are in the spool.
#[derive(Debug)]
pub struct ResultsCollected {
    pub job: String,
}

/// An instance that has ended.
#[derive(Debug)]
pub struct EndedInstance {
    pub job: String,
    pub position: u32,
    /// Folder of the instance, deleted at the end.
    pub folder: PathBuf,
    /// Limit for the files together; larger files are skipped.
    pub max_bytes: u64,
    /// The job's fraction of the machine's seats.
    pub seat_fraction: f64,
    /// A crash of jobd or splayd has left the folder behind.
    pub survived: bool,
}

/// Returns the folders of instances that one jobd has left, each after its position, in the order of their starts.
pub fn instance_folders(of_jobd: &Path) -> Vec<(u32, PathBuf)> {
    let instance = |entry: std::fs::DirEntry| {
        // A program may have taken over its jobd, and made a link.
        let name = entry.file_type().ok()?.is_dir().then(|| entry.file_name())?;
        let (position, number) = name.to_str()?.split_once('.')?;
        Some((number.parse::<u64>().ok()?, (position.parse().ok()?, entry.path())))
    };
    let all: BTreeMap<_, _> =
        std::fs::read_dir(of_jobd).into_iter().flatten().flatten().filter_map(instance).collect();
    all.into_values().collect()
}

/// Puts an instance's results into the spool, and deletes its folder.
pub async fn collect_results(instance: &EndedInstance, shared: &SharedState) {
    if let Err(error) = spool_results(instance, shared).await {
        tracing::warn!(job = instance.job, position = instance.position, %error, "results are not sent");
    }
    if let Err(error) = std::fs::remove_dir_all(&instance.folder)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "an instance's folder is not removed");
    }
}

async fn spool_results(instance: &EndedInstance, shared: &SharedState) -> io::Result<()> {
    let mut budget = instance.max_bytes;
    for (name, hash) in result_names(&instance.folder)? {
        let file = match open_regular_file(&instance.folder.join(format!("pfs_{hash}"))) {
            Ok(file) => file,
            // The program has deleted it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        let size = file.metadata()?.len();
        if size > budget {
            tracing::warn!(
                job = instance.job,
                position = instance.position,
                name,
                size,
                "a result is too large"
            );
            continue;
        }
        budget -= size;
        let mut offset = 0;
        loop {
            let mut data = vec![0; PART_BYTES.min((size - offset) as usize)];
            file.read_exact_at(&mut data, offset)?;
            let length = data.len() as u64;
            let part = ResultPart {
                job: instance.job.clone(),
                position: instance.position,
                path: name.clone(),
                offset,
                total_bytes: size,
                data: ByteBuf::from(data),
                survived: instance.survived.into(),
            };
            spool_part(shared, part, instance.seat_fraction).await?;
            offset += length;
            if offset >= size {
                break;
            }
        }
    }
    Ok(())
}

async fn spool_part(shared: &SharedState, part: ResultPart, seat_fraction: f64) -> io::Result<()> {
    loop {
        let acknowledged = shared.acknowledged.notified();
        if shared.spool().has_room_for_results(&part.job, seat_fraction) {
            break;
        }
        let _ = tokio::time::timeout(Duration::from_secs(5), acknowledged).await;
    }
    let at_us = shared.clock().to_controller(local_us());
    shared.spool().add(at_us, Event::Result(part));
    shared.spooled.notify_waiters();
    // Lets other tasks run between two parts.
    tokio::task::yield_now().await;
    Ok(())
}

/// Reads the names below `results/` and their hashes from the sandbox's index.
fn result_names(folder: &Path) -> io::Result<BTreeSet<(String, String)>> {
    let file = match open_regular_file(&folder.join("results_index")) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        Err(error) => return Err(error),
    };
    const MAX_INDEX_BYTES: u64 = 64 << 20;
    let mut text = Vec::new();
    io::Read::read_to_end(&mut io::Read::take(file, MAX_INDEX_BYTES), &mut text)?;
    let lines = text.split(|&byte| byte == b'\n').filter_map(|line| std::str::from_utf8(line).ok());
    Ok(lines.filter_map(parse_index_line).collect())
}

/// A program may have taken over its jobd, so the hash must name a file in the folder. A name that is no plain relative path
/// gets backslashes, for which the controller reports the file as missing.
fn parse_index_line(line: &str) -> Option<(String, String)> {
    let (hash, name) = line.split_once(' ')?;
    let is_hash = hash.len() == 32 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_text = name.len() <= MAX_NAME_BYTES && !name.chars().any(char::is_control);
    let is_plain = name.split('/').all(|part| !matches!(part, "" | "." | ".."));
    let name = if is_plain { name.to_owned() } else { format!("results/{name}").replace('/', "\\") };
    (is_hash && is_text).then(|| (name, hash.to_owned()))
}

/// Opens a regular file. Fails for links, devices and folders.
fn open_regular_file(path: &Path) -> io::Result<File> {
    let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
    let file = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    if file.metadata()?.is_file() {
        return Ok(file);
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, format!("{} is not a regular file", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forged_lines_of_the_index_are_ignored() {
        let hash = "0".repeat(32);
        assert_eq!(parse_index_line(&format!("{hash} a/b c")), Some(("a/b c".to_owned(), hash.clone())));
        let forged =
            [format!("/../{} a", &hash[4..]), format!("{hash} a\tb"), format!("{hash} {}", "a".repeat(2000))];
        assert!(forged.iter().all(|line| parse_index_line(line).is_none()));
    }

    #[test]
    fn a_link_is_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/etc/passwd", folder.path().join("x")).unwrap();
        assert!(open_regular_file(&folder.path().join("x")).is_err());
        assert!(open_regular_file(folder.path()).is_err());
    }
}
