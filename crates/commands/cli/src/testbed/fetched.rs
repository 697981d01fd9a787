//! Tells the controller which parts of a finished job are safe with the user, so that `splay up` knows what it may remove.

use splay_protocol::api::Fetched;

use super::client::{Client, path_segment};

/// A command sets this variable for the children that use its own testbed. Nobody could free space there by hand.
pub const DELETE_VARIABLE: &str = "SPLAY_DELETE_FETCHED";

pub const LOG: Fetched = Fetched { log: true, results: false };
pub const RESULTS: Fetched = Fetched { log: false, results: true };

/// The command has done its work even if this fails, which only means that the job's data is kept.
pub fn confirm(client: &Client, id: &str, fetched: Fetched) {
    let _ = client.send_empty("POST", &format!("/jobs/{}/fetched", path_segment(id)), Some(&fetched));
}

/// Confirms that a results folder has all of a job's data.
pub fn confirm_all(client: &Client, id: &str) {
    if std::env::var_os(DELETE_VARIABLE).is_some() {
        let _ = client.send_empty("DELETE", &format!("/jobs/{}/data", path_segment(id)), None::<&()>);
    } else {
        confirm(client, id, Fetched { log: true, results: true });
    }
}
