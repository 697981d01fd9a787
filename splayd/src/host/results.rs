//! Sends the files that instances leave under `results/`. The files are read after an instance has
//! ended, and then deleted. They stay on disk while the spool has no room for them.
//!
//! Each start of an instance has the folder `POSITION.NUMBER`, with the index of its results. If churn or faults can restart the
//! instance, its files are in the folder `POSITION` instead, which stays until the job is removed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde_bytes::ByteBuf;
use splay_model::quantity::size_text;
use splay_protocol::session::{Event, ResultDropped, ResultPart, ResultRef};

use crate::session::SharedState;
use crate::unstored::Offer;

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
    /// Limit for the files together; further files are reported as missing.
    pub max_bytes: u64,
    /// The job's fraction of the machine's seats.
    pub seat_fraction: f64,
    /// A crash of jobd or splayd has left the folder behind.
    pub survived: bool,
}

impl EndedInstance {
    fn result(&self, path: &str) -> ResultRef {
        ResultRef { job: self.job.clone(), position: self.position, path: path.to_owned() }
    }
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
    if instance.max_bytes > 0
        && let Err(error) = spool_results(instance, shared).await
    {
        report_dropped(
            shared,
            instance.result("*"),
            0,
            format!("its splayd can't list the results: {error}"),
        );
    }
    if let Err(error) = std::fs::remove_dir_all(&instance.folder)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "an instance's folder is not removed");
    }
}

/// Makes the job's outcome list a file as missing.
fn report_dropped(shared: &SharedState, name: ResultRef, bytes: u64, why: String) {
    let ResultRef { job, position, path } = name;
    let at_us = shared.clock().controller_now_us();
    shared.spool().add(at_us, Event::ResultDropped(ResultDropped { job, position, path, bytes, why }));
    shared.spooled.notify_waiters();
}

async fn spool_results(instance: &EndedInstance, shared: &SharedState) -> io::Result<()> {
    let mut budget = instance.max_bytes;
    let kept = instance.folder.with_extension("");
    let folder =
        if kept.symlink_metadata().is_ok_and(|found| found.is_dir()) { &kept } else { &instance.folder };
    for (name, hash) in result_names(&instance.folder)? {
        let path = folder.join(format!("pfs_{hash}"));
        let name = instance.result(&name);
        let unreadable = |error| format!("its splayd can't read it: {error}");
        let (bytes, file) = match open_regular_file(&path).and_then(|file| Ok((file.metadata()?.len(), file)))
        {
            Ok(opened) => opened,
            // The program has deleted it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => {
                report_dropped(shared, name, 0, unreadable(error));
                continue;
            }
        };
        if bytes > budget {
            let why =
                format!("the instance's results exceed `max_disk_bytes`, {}", size_text(instance.max_bytes));
            report_dropped(shared, name, bytes, why);
            continue;
        }
        budget -= bytes;
        let offer = Offer {
            bytes,
            seat_fraction: instance.seat_fraction,
            survived: instance.survived,
            earlier_offers: 0,
        };
        if let Err(error) = spool_file(shared, &name, (&file, &path), offer).await {
            report_dropped(shared, name, bytes, unreadable(error));
        }
    }
    Ok(())
}

/// Sends the files again for which the controller had no room, if their pause is over.
pub fn offer_again(shared: &Arc<SharedState>) {
    let acknowledged = shared.spool().acknowledged();
    let (due, shared) = (shared.unstored().take_due(acknowledged), shared.clone());
    tokio::spawn(async move {
        for (name, kept) in due {
            let send = async {
                let file = open_regular_file(&kept.link)?;
                let offer =
                    Offer { earlier_offers: kept.offer.earlier_offers.saturating_add(1), ..kept.offer };
                spool_file(&shared, &name, (&file, &kept.link), offer).await
            };
            match send.await {
                Ok(()) => kept.remove(),
                Err(error) => tracing::warn!(job = name.job, %error, "a result waits for the next start"),
            }
        }
    });
}

async fn spool_file(
    shared: &SharedState,
    name: &ResultRef,
    (file, path): (&File, &Path),
    offer: Offer,
) -> io::Result<()> {
    for offset in (0..offer.bytes.max(1)).step_by(PART_BYTES) {
        await_room(shared, &name.job, offer.seat_fraction).await;
        let mut data = vec![0; PART_BYTES.min((offer.bytes - offset) as usize)];
        match file.read_exact_at(&mut data, offset) {
            // The restarted instance is rewriting the file, which is sent again when that instance ends.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
            read => read?,
        }
        if offset == 0 {
            let sequence = shared.spool().next_number();
            shared.unstored().keep(name, path, offer, sequence);
        }
        let ResultRef { job, position, path } = name.clone();
        let (data, survived) = (ByteBuf::from(data), offer.survived.into());
        let part = ResultPart { job, position, path, offset, total_bytes: offer.bytes, data, survived };
        let at_us = shared.clock().controller_now_us();
        shared.spool().add(at_us, Event::Result(part));
        shared.spooled.notify_waiters();
        // Lets other tasks run between two parts.
        tokio::task::yield_now().await;
    }
    Ok(())
}

async fn await_room(shared: &SharedState, job: &str, seat_fraction: f64) {
    loop {
        let acknowledged = shared.acknowledged.notified();
        if shared.spool().has_room_for_results(job, seat_fraction) {
            return;
        }
        let _ = tokio::time::timeout(Duration::from_secs(5), acknowledged).await;
    }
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
