//! Changes that wait to be written to the disk: they are taken in batches, and applied and answered when they
//! are stored.

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

use super::site::Site;
use crate::error::{Code, KeyError};
use crate::reply::Reply;
use crate::service::{Entry, State};

/// Greatest number of changes in a batch, so that one write does not delay all later ones.
const MAX_BATCH: usize = 4096;

pub(super) struct PendingChange {
    pub entry: Entry,
    pub brief: bool,
    pub answer: oneshot::Sender<Reply>,
}

pub(super) fn failed(reason: &str) -> Reply {
    KeyError::request(Code::RaftInternal, reason.to_owned()).into()
}

/// The changes of a [`Site`], in the order in which they are applied.
pub struct Changes {
    received: mpsc::UnboundedReceiver<PendingChange>,
    site: Arc<Site>,
    taken: Vec<PendingChange>,
    entries: Vec<Entry>,
    askers: Vec<(bool, oneshot::Sender<Reply>)>,
}

impl Changes {
    pub(super) fn new(received: mpsc::UnboundedReceiver<PendingChange>, site: Arc<Site>) -> Changes {
        Changes { received, site, taken: Vec::new(), entries: Vec::new(), askers: Vec::new() }
    }

    /// Waits for changes and takes all that have arrived; `None`: there will be no more. The caller stores
    /// them and then calls [`Changes::apply`] or [`Changes::refuse`].
    pub async fn next(&mut self) -> Option<&[Entry]> {
        while self.entries.is_empty() {
            if self.received.recv_many(&mut self.taken, MAX_BATCH).await == 0 {
                return None;
            }
            self.refuse_excess();
        }
        Some(&self.entries)
    }

    /// Like [`Changes::next`], for a thread of its own.
    pub fn next_blocking(&mut self) -> Option<&[Entry]> {
        while self.entries.is_empty() {
            if self.received.blocking_recv_many(&mut self.taken, MAX_BATCH) == 0 {
                return None;
            }
            self.refuse_excess();
        }
        Some(&self.entries)
    }

    /// Refuses the changes for which there is no room.
    fn refuse_excess(&mut self) {
        let state = self.site.state();
        let mut bytes = 0;
        for PendingChange { entry, brief, answer } in self.taken.drain(..) {
            match state.service.refusal(&entry.write, bytes) {
                Some(refused) => drop(answer.send(refused)),
                None => {
                    bytes += entry.write.bytes();
                    self.entries.push(entry);
                    self.askers.push((brief, answer));
                }
            }
        }
    }

    /// Applies the stored changes of the last batch, answers the requests and notifies watchers.
    pub fn apply(&mut self) {
        let mut state = self.site.state();
        for (entry, (brief, answer)) in self.entries.drain(..).zip(self.askers.drain(..)) {
            let reply = state.service.apply(entry, brief);
            let _ = answer.send(reply);
        }
        state.notify();
    }

    /// Refuses the changes of the last batch, which could not be stored.
    pub fn refuse(&mut self, reason: &str) {
        self.entries.clear();
        for (_, answer) in self.askers.drain(..) {
            let _ = answer.send(failed(reason));
        }
    }

    /// Returns the whole state, with all applied changes.
    pub fn save(&self) -> State {
        self.site.with_service(crate::service::Service::save)
    }
}
