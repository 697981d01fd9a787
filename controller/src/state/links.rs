//! Sums the load on the links of a job's emulated network. Splayds report the load of their
//! instances. Each splayd gets the totals of shared links, so that together they keep to the links'
//! capacities.

use std::collections::BTreeMap;
use std::sync::Arc;

use splay_model::topology::{LinkLoad, shared};
use splay_protocol::session::{LinkLoads, ToSplayd, encode};

use super::*;

/// Totals are sent at most once in this time.
const BATCH_WINDOW: Micros = 200_000;

/// An older report does not count. A splayd that uses links reports several times a second.
const STALE_AFTER: Micros = 2_000_000;

/// Link loads of a job's splayds.
#[derive(Debug, Clone, Default)]
pub struct SharedLinkLoads {
    by_splayd: BTreeMap<String, (Micros, Vec<LinkLoad>)>,
    sent_us: Micros,
    /// True if the last message had loads.
    sent_some: bool,
}

impl State {
    /// Handles a splayd's report about its link loads.
    pub(super) fn link_loads(&mut self, now: Micros, splayd: &str, report: LinkLoads) {
        let LinkLoads { job: id, loads } = report;
        let Some(job) = self.jobs.get_mut(&id) else { return };
        if !job.hosts.get(splayd).is_some_and(|host| host.phase.holds()) {
            return;
        }
        let shared_loads = &mut job.link_loads;
        shared_loads.by_splayd.insert(splayd.to_owned(), (now, loads));
        if now < shared_loads.sent_us + BATCH_WINDOW {
            return;
        }
        shared_loads.by_splayd.retain(|_, (at, _)| *at + STALE_AFTER > now);
        let loads = shared(shared_loads.by_splayd.values().map(|(_, loads)| loads.as_slice()));
        let some = !loads.is_empty();
        if !some && !std::mem::replace(&mut shared_loads.sent_some, some) {
            return;
        }
        (shared_loads.sent_us, shared_loads.sent_some) = (now, some);
        let bytes: Arc<[u8]> = encode(&ToSplayd::Links(LinkLoads { job: id.clone(), loads })).into();
        self.send_to_hosts(&id, None, &bytes);
    }
}
