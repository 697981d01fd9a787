//! The thread that stores changes in a folder: it takes all that have arrived, writes them at once, and then
//! has them applied.

use std::thread::JoinHandle;

use super::changes::Changes;
use crate::disk::{Disk, DiskError};

/// Starts the thread. It ends when there are no more changes, or after passing `fail` the error that stops
/// it.
pub fn start(
    changes: Changes,
    disk: Disk,
    fail: impl Fn(DiskError) + Send + 'static,
) -> std::io::Result<JoinHandle<()>> {
    let work = move || {
        if let Err(error) = work(changes, disk) {
            fail(error);
        }
    };
    std::thread::Builder::new().name("etcd log".to_owned()).spawn(work)
}

fn work(mut changes: Changes, mut disk: Disk) -> Result<(), DiskError> {
    let mut snapshot: Option<JoinHandle<Result<(), DiskError>>> = None;
    while let Some(entries) = changes.next_blocking() {
        if let Err(error) = disk.append(entries) {
            changes.refuse(&error.to_string());
            return Err(error);
        }
        changes.apply();
        // One snapshot at a time.
        if disk.wants_snapshot() && snapshot.as_ref().is_none_or(JoinHandle::is_finished) {
            let begun = disk.begin_snapshot(changes.save())?;
            let thread =
                std::thread::Builder::new().name("etcd snapshot".to_owned()).spawn(move || begun.store());
            // Without a thread at present, a later batch tries again.
            if let Ok(thread) = thread
                && let Some(Ok(stored)) = snapshot.replace(thread).map(JoinHandle::join)
            {
                stored?;
            }
        }
    }
    match snapshot.map(JoinHandle::join) {
        Some(Ok(stored)) => stored,
        _ => Ok(()),
    }
}
