//! Shows that a job's result files are still arriving. On a slow link that can take longer than the job itself, and the command
//! would seem to hang. So once instances begin to end, it asks the controller every few seconds how much has arrived.

use std::time::{Duration, Instant};

use splay_model::quantity::size_text;
use splay_protocol::api::{JobEventKind, ResultFile};
use splay_protocol::session::Ending;

use super::client::{Client, path_segment};

const INTERVAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Delivery {
    next_look: Option<Instant>,
    shown_bytes: u64,
}

impl Delivery {
    pub fn add(&mut self, event: &JobEventKind) {
        if matches!(event, JobEventKind::InstanceEnded { ending, .. } if *ending != Ending::Churn) {
            self.next_look.get_or_insert_with(|| Instant::now() + INTERVAL);
        }
    }

    /// A line for the user, if one is due and more has arrived.
    pub fn progress(&mut self, client: &Client, id: &str) -> Option<String> {
        self.next_look.filter(|at| *at <= Instant::now())?;
        let files = client.get::<Vec<ResultFile>>(&format!("/jobs/{}/results", path_segment(id)));
        self.next_look = Some(Instant::now() + INTERVAL);
        let bytes = files.ok()?.iter().map(|file| file.received_bytes).sum();
        (std::mem::replace(&mut self.shown_bytes, bytes) < bytes)
            .then(|| format!("fetching result files: {} so far", size_text(bytes)))
    }
}
