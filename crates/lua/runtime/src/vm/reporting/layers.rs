//! What a worker tells the user about protocol layers: their settings, and timeouts that are too short for the network.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use splay_model::layer::{self, LayerSettings};

use super::kinds::Kind;
use crate::host::Report;
use crate::vm::Ctx;

/// A pause or a delay makes a few replies late. A timeout is too short if this many are, and at least one in [`LATE_ONE_IN`].
const MIN_LATE_REPLIES: u64 = 20;
const LATE_ONE_IN: u64 = 10;

/// The texts are outside the instances' memory limits.
const MAX_WARNINGS: usize = 100;

/// The replies to the remote calls of one layer.
#[derive(Debug)]
struct Replies {
    /// The argument that sets the timeout of the calls, such as `chord.timeout`.
    setting: String,
    all: u64,
    late: u64,
}

#[derive(Debug, Default)]
pub(crate) struct LayerTotals {
    recorded: RefCell<Vec<LayerSettings>>,
    warnings: RefCell<BTreeSet<String>>,
    replies: RefCell<BTreeMap<Kind, Replies>>,
    /// The arguments for layers that have been reported, and whether one has read them.
    pub arguments: RefCell<BTreeMap<String, bool>>,
}

impl LayerTotals {
    /// Begins to count how many replies of a kind come after their timeout.
    pub fn watch_replies(&self, kind: Kind, setting: String) {
        self.replies.borrow_mut().entry(kind).or_insert(Replies { setting, all: 0, late: 0 });
    }
}

impl Ctx {
    pub(crate) fn report_layer(&self, layer: LayerSettings) {
        if layer::record(&mut self.totals.layers.recorded.borrow_mut(), &layer) {
            let (instance, at) = (self.number(), self.driver().wall());
            self.report(Report::Layer { instance, at, layer: Box::new(layer) });
        }
    }

    /// Warns the user, once for each text in a worker.
    pub(crate) fn warn_of_layer(&self, text: String) {
        let mut warnings = self.totals.layers.warnings.borrow_mut();
        if warnings.len() < MAX_WARNINGS && warnings.insert(text.clone()) {
            let (instance, at) = (self.number(), self.driver().wall());
            self.report(Report::warning(instance, at, text));
        }
    }

    pub(crate) fn warn_of_short_timeout(&self, setting: &str) {
        self.warn_of_layer(format!(
            "replies keep arriving after their timeout, which distorts the protocol; raise `{setting}` for this network"
        ));
    }

    /// Counts a reply that came in time. A node that is cut off calls only itself, which says nothing about the network.
    #[inline]
    pub(crate) fn count_reply(&self, kind: Kind, from: SocketAddr) {
        self.kinds.count_received(kind);
        if let Some(replies) = self.totals.layers.replies.borrow_mut().get_mut(&kind) {
            let own = self.job.as_ref().and_then(|job| job.lists.address(job.position));
            replies.all += u64::from(own != Some(from));
        }
    }

    /// Counts the first reply to a call that has timed out.
    pub(crate) fn count_late_reply(&self, kind: Kind) {
        self.kinds.count_received(kind);
        if let Some(replies) = self.totals.layers.replies.borrow_mut().get_mut(&kind) {
            replies.all += 1;
            replies.late += 1;
            if replies.late >= MIN_LATE_REPLIES && replies.late * LATE_ONE_IN >= replies.all {
                self.warn_of_short_timeout(&replies.setting);
            }
        }
    }
}
