//! Divides the path between two instances among the processes that emulate it.
//!
//! A link can only be shared correctly by a process that sees all of its packets. So on a testbed, the sender's splayd applies
//! everything up to the receiver's downlink, and the receiver's splayd applies that downlink. A datagram to a port that the system
//! chose doesn't reveal its receiver, so the sender only applies its uplink, and leaves the rest to the receiver.

use std::time::Duration;

use splay_model::topology::NetworkPath;
use splay_tcp_model::links::Stage;

use super::traffic::EmulatedNetwork;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Portion {
    Whole,
    BeforeDownlink,
    Downlink,
    Uplink,
    AfterUplink,
}

/// The part of a path that this process emulates.
#[derive(Debug, Clone)]
pub(super) struct Way {
    /// The positions of the sender and the receiver; 0: unknown.
    pub(super) ends: (u32, u32),
    /// `None`: this part has no crossing, so latency and faults don't apply to it.
    pub(super) latency: Option<Duration>,
    pub(super) loss: f64,
    pub(super) stages: Vec<Stage>,
    /// The slowest link that packets have already passed in another process.
    pub(super) upstream_bps: Option<u64>,
    /// Other flows between the same instances may take other links.
    pub(super) is_multipath: bool,
}

impl Way {
    /// `flow` tells the connections between two instances apart. Their datagrams are flow 0.
    pub(super) fn new(
        network: &EmulatedNetwork,
        ends @ (from, to): (u32, u32),
        portion: Portion,
        flow: u64,
    ) -> Way {
        let idle = Way {
            ends,
            latency: None,
            loss: 0.0,
            stages: Vec::new(),
            upstream_bps: None,
            is_multipath: false,
        };
        if from == to {
            return idle;
        }
        let ([uplinks, _], [_, downlinks]) = (network.own_links(from), network.own_links(to));
        let path =
            if from == 0 || to == 0 { NetworkPath::DIRECT } else { network.path_of_flow(from, to, flow) };
        let all_except = |others: &[Stage]| -> Vec<Stage> {
            let stages = Stage::between((from, network.access(from)), &path, (to, network.access(to)));
            stages.filter(|stage| others.iter().all(|other| other.id != stage.id)).collect()
        };
        let slowest = |stages: &[Stage]| stages.iter().map(|stage| stage.bits_per_second).min();
        let crossing = Way {
            latency: Some(path.latency),
            loss: path.loss,
            is_multipath: path.is_multipath,
            ..idle.clone()
        };
        match portion {
            Portion::Whole => Way { stages: all_except(&[]), ..crossing },
            Portion::BeforeDownlink => Way { stages: all_except(&downlinks), ..crossing },
            Portion::Downlink => {
                Way { upstream_bps: slowest(&all_except(&downlinks)), stages: downlinks, ..idle }
            }
            Portion::Uplink => Way { stages: uplinks, ..idle },
            Portion::AfterUplink => {
                Way { stages: all_except(&uplinks), upstream_bps: slowest(&uplinks), ..crossing }
            }
        }
    }

    /// Whether packets pass without delay, loss or limit.
    pub(super) fn is_direct(&self) -> bool {
        self.latency.is_none_or(|latency| latency.is_zero()) && self.loss <= 0.0 && self.stages.is_empty()
    }
}
