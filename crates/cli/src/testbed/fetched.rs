//! Tells the controller which parts of a finished job are safe with the user, so that `splay up` knows what it may remove.

use std::io::ErrorKind;
use std::path::Path;

use splay_common::failure::Failure;
use splay_protocol::api::Fetched;

use super::client::{Client, path_segment};

/// A command sets this variable to the folder of its own testbed, for the children that use it. Nobody could free space there by
/// hand.
pub const SCRATCH_VARIABLE: &str = "SPLAY_SCRATCH_TESTBED";

/// A testbed's folder with this file is removed without a question. Deleting the file works even on a full disk.
pub const DISPOSABLE_FILE: &str = "disposable";

pub const LOG: Fetched = Fetched { log: true, results: false, checks: false };
pub const RESULTS: Fetched = Fetched { log: false, results: true, checks: false };
pub const CHECKS: Fetched = Fetched { log: false, results: false, checks: true };

/// The command has done its work even if this fails, which only means that the job's data is kept.
pub fn confirm(client: &Client, id: &str, fetched: Fetched) {
    let _ = client.send_empty("POST", &format!("/jobs/{}/fetched", path_segment(id)), Some(&fetched));
}

/// Confirms that a results folder has all of a job's data.
pub fn confirm_all(client: &Client, id: &str) {
    if std::env::var_os(SCRATCH_VARIABLE).is_some() {
        let _ = client.send_empty("DELETE", &format!("/jobs/{}/data", path_segment(id)), None::<&()>);
    } else {
        confirm(client, id, Fetched { log: true, results: true, checks: true });
    }
}

/// Has the folder of a command's own testbed kept if a job's results couldn't be written, because it has the only complete copy.
pub fn keep_if_unsaved(scratch: Option<&Path>, failure: &Failure) {
    // Whoever has deleted the results folder doesn't want the results.
    let is_unsaved = matches!(failure, Failure::Write { source, .. } if source.kind() != ErrorKind::NotFound);
    if is_unsaved && let Some(folder) = scratch {
        let _ = std::fs::remove_file(folder.join(DISPOSABLE_FILE));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_to_save_keeps_a_testbed() {
        let unwritten = |kind: ErrorKind| Failure::Write { path: "samples.csv".into(), source: kind.into() };
        for (failure, is_kept) in [
            (unwritten(ErrorKind::StorageFull), true),
            (unwritten(ErrorKind::NotFound), false),
            (Failure::Testbed("a machine was lost".to_owned()), false),
            (Failure::Interrupted, false),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let mark = folder.path().join(DISPOSABLE_FILE);
            std::fs::write(&mark, "").unwrap();
            keep_if_unsaved(Some(folder.path()), &failure);
            assert_eq!(!mark.exists(), is_kept, "{failure}");
        }
    }
}
