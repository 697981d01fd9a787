//! What the model says about one direction of a connection. A long transfer would otherwise look this up for every segment.

use splay_drivers::driver::Owner;
use splay_tcp_model::links::Route;

use super::NetworkModel;
use crate::time::Time;

/// The properties of a path. They hold until a fault begins or ends.
#[derive(Debug, Default)]
pub(crate) struct KnownPath {
    /// The model's version when they were looked up.
    version: u32,
    pub(crate) is_limited: bool,
    /// Its limited links, once a segment has needed them.
    pub(crate) route: Option<Route>,
    /// The probability that a segment is lost.
    pub(crate) loss: f64,
    pub(crate) has_bursts: bool,
    /// `None` if each segment draws its own.
    pub(crate) delay: Option<Time>,
}

impl NetworkModel {
    /// Brings a path up to date.
    #[inline]
    pub(crate) fn refresh(&mut self, path: &mut KnownPath, from: Owner, to: Owner) {
        if path.version != self.version {
            *path = self.look_up(from, to);
        }
    }

    fn look_up(&mut self, from: Owner, to: Owner) -> KnownPath {
        let latency = self.way(from, to).latency;
        KnownPath {
            version: self.version,
            is_limited: self.is_limited(from, to),
            route: None,
            loss: self.loss(from, to, &[]),
            has_bursts: self.has_bursts(from, to),
            delay: self.constant_delay(&latency),
        }
    }
}
