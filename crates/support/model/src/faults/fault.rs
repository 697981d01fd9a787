//! The faults, their checks and their text. `S` is the type of their targets: [`NodeSelector`](crate::script::NodeSelector) in a
//! script, [`NodeSet`] once the nodes are chosen.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use super::{BurstyLoss, Direction, LinkRate, NodeSet};
use crate::quantity::{rate_text, share_text, short_duration_text};

/// Programs have to keep their deadlines if packets are late by up to this time.
pub const TOLERATED_DELAY: Duration = Duration::from_secs(2);

/// Packets between two sets of nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkSet<S = NodeSet> {
    /// Senders.
    pub from: S,
    /// Receivers.
    pub to: S,
    /// Includes packets in the other direction.
    pub both_ways: bool,
}

/// How a node stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CrashMode {
    /// Its process is killed; the system resets its connections.
    #[default]
    Killed,
    /// Its machine loses power: peers get no notice.
    Silently,
    /// `job.on_stop` is called, and may tell peers.
    Gracefully,
}

/// A disturbance of a run. It lasts to the end of its rule's period, unless it is
/// [momentary](Fault::is_momentary).
#[derive(Debug, Clone, PartialEq)]
pub enum Fault<S = NodeSet> {
    /// No packet passes between different groups. Nodes that are in no group form one more.
    Partition(Vec<S>),
    /// All packets are lost.
    Drop(LinkSet<S>),
    /// Packets are lost with this probability.
    Loss(LinkSet<S>, f64),
    /// Packets are lost in bursts.
    BurstyLoss(LinkSet<S>, BurstyLoss),
    /// Packets are delayed further by a uniformly distributed time between these two.
    Delay(LinkSet<S>, Duration, Duration),
    /// Delays vary by a normal distribution with this standard deviation.
    Jitter(LinkSet<S>, Duration),
    /// Datagrams are duplicated with this probability.
    Duplicate(LinkSet<S>, f64),
    /// With this probability a packet is delayed by this time, so that later datagrams overtake it.
    Reorder(LinkSet<S>, f64, Duration),
    /// One byte of a datagram is changed with this probability.
    Corrupt(LinkSet<S>, f64),
    /// Bandwidth from each node to each other one, in bits per second.
    Bandwidth(LinkSet<S>, u64),
    /// The rate of the nodes' uplinks or downlinks.
    Access(S, Direction, LinkRate),
    /// New connections are refused.
    Refuse(LinkSet<S>),
    /// New connections are not accepted, as if the backlog were full.
    FullBacklog(S),
    /// All open connections are reset, once.
    Reset(LinkSet<S>),
    /// Name resolution takes longer by this time.
    SlowNames(S, Duration),
    /// Name resolution fails.
    NoNames(S),
    /// Opening a socket fails with the error for too many open sockets.
    NoSockets(S),
    /// Nodes are paused, as a stopped process is, and then continue.
    Pause(S),
    /// Nodes stop, and start again when the period ends.
    Crash {
        /// Nodes that stop.
        nodes: S,
        /// How they stop.
        mode: CrashMode,
        /// False: they lose their files.
        keeps_files: bool,
    },
    /// Nodes stop and start again at once.
    Restart {
        /// Nodes that restart.
        nodes: S,
        /// How they stop.
        mode: CrashMode,
        /// False: they lose their files.
        keeps_files: bool,
    },
    /// Nodes start, as under churn. A node whose first such rule is a join is absent until then.
    Join(S),
    /// Nodes stop for good, as under churn: they also leave the lists of live nodes.
    Leave(S, CrashMode),
    /// Computing takes this many times as long.
    Slow(S, f64),
    /// Clocks are ahead by this many nanoseconds; negative: behind.
    Clock(S, i64),
    /// Clocks run fast by this share; negative: slow.
    Drift(S, f64),
    /// Files cannot grow.
    FullDisk(S),
    /// Reading a file fails with this probability.
    ReadErrors(S, f64),
    /// Writing a file fails with this probability.
    WriteErrors(S, f64),
    /// Each access to a file takes longer by this time.
    SlowDisk(S, Duration),
    /// Nodes run this Lua code in a new thread.
    Call(S, String),
    /// Each node has a second instance with its identity. A plan adds the numbers of these instances.
    Twin(S, Vec<u32>),
    /// A fault of packets affects only datagrams of `splay.messages` with this kind.
    OfKind(Box<Fault<S>>, String),
}

impl<S> LinkSet<S> {
    /// Converts both sets of nodes.
    pub fn try_map<T, E>(&self, mut map: impl FnMut(&S) -> Result<T, E>) -> Result<LinkSet<T>, E> {
        Ok(LinkSet { from: map(&self.from)?, to: map(&self.to)?, both_ways: self.both_ways })
    }
}

impl LinkSet<NodeSet> {
    /// All packets.
    pub fn all() -> LinkSet {
        LinkSet { from: NodeSet::All, to: NodeSet::All, both_ways: true }
    }

    /// Packets from one set to the other, not back.
    pub fn one_way(from: NodeSet, to: NodeSet) -> LinkSet {
        LinkSet { from, to, both_ways: false }
    }

    /// Packets between the two sets, in both directions.
    pub fn both_ways(from: NodeSet, to: NodeSet) -> LinkSet {
        LinkSet { from, to, both_ways: true }
    }

    /// Whether packets from one node to another belong to the set.
    pub fn covers(&self, from: u32, to: u32) -> bool {
        let ahead = self.from.contains(from) && self.to.contains(to);
        ahead || (self.both_ways && self.from.contains(to) && self.to.contains(from))
    }
}

impl Fault {
    /// The nodes in which the fault is. For one between nodes, its smallest side; none if that is all nodes.
    pub fn affected(&self, population: u32) -> Vec<u32> {
        if let Fault::Twin(nodes, twins) = self {
            return [nodes.members(population), twins.clone()].concat();
        }
        let smallest = self.targets().into_iter().map(|nodes| nodes.members(population)).min_by_key(Vec::len);
        smallest.filter(|nodes| self.is_of_nodes() || nodes.len() < population as usize).unwrap_or_default()
    }

    /// For a fault of twins: each of its nodes, with the number of its second instance.
    pub fn twin_pairs(&self, population: u32) -> Vec<(u32, u32)> {
        let Fault::Twin(nodes, twins) = self else { return Vec::new() };
        nodes.members(population).into_iter().zip(twins.iter().copied()).collect()
    }
}

impl<S> Fault<S> {
    /// Converts all sets of nodes.
    pub fn try_map<T, E>(&self, mut map: impl FnMut(&S) -> Result<T, E>) -> Result<Fault<T>, E> {
        Ok(match self {
            Fault::OfKind(fault, kind) => Fault::OfKind(Box::new(fault.try_map(map)?), kind.clone()),
            Fault::Partition(groups) => Fault::Partition(groups.iter().map(map).collect::<Result<_, E>>()?),
            Fault::Drop(between) => Fault::Drop(between.try_map(map)?),
            Fault::Loss(between, share) => Fault::Loss(between.try_map(map)?, *share),
            Fault::Delay(between, least, most) => Fault::Delay(between.try_map(map)?, *least, *most),
            Fault::Jitter(between, deviation) => Fault::Jitter(between.try_map(map)?, *deviation),
            Fault::Duplicate(between, share) => Fault::Duplicate(between.try_map(map)?, *share),
            Fault::Reorder(between, share, by) => Fault::Reorder(between.try_map(map)?, *share, *by),
            Fault::Corrupt(between, share) => Fault::Corrupt(between.try_map(map)?, *share),
            Fault::Bandwidth(between, rate) => Fault::Bandwidth(between.try_map(map)?, *rate),
            Fault::BurstyLoss(between, loss) => Fault::BurstyLoss(between.try_map(map)?, *loss),
            Fault::Access(nodes, direction, rate) => Fault::Access(map(nodes)?, *direction, rate.clone()),
            Fault::Refuse(between) => Fault::Refuse(between.try_map(map)?),
            Fault::FullBacklog(nodes) => Fault::FullBacklog(map(nodes)?),
            Fault::Reset(between) => Fault::Reset(between.try_map(map)?),
            Fault::SlowNames(nodes, by) => Fault::SlowNames(map(nodes)?, *by),
            Fault::NoNames(nodes) => Fault::NoNames(map(nodes)?),
            Fault::NoSockets(nodes) => Fault::NoSockets(map(nodes)?),
            Fault::Pause(nodes) => Fault::Pause(map(nodes)?),
            Fault::Crash { nodes, mode, keeps_files } => {
                Fault::Crash { nodes: map(nodes)?, mode: *mode, keeps_files: *keeps_files }
            }
            Fault::Restart { nodes, mode, keeps_files } => {
                Fault::Restart { nodes: map(nodes)?, mode: *mode, keeps_files: *keeps_files }
            }
            Fault::Join(nodes) => Fault::Join(map(nodes)?),
            Fault::Leave(nodes, mode) => Fault::Leave(map(nodes)?, *mode),
            Fault::Slow(nodes, times) => Fault::Slow(map(nodes)?, *times),
            Fault::Clock(nodes, ahead) => Fault::Clock(map(nodes)?, *ahead),
            Fault::Drift(nodes, share) => Fault::Drift(map(nodes)?, *share),
            Fault::FullDisk(nodes) => Fault::FullDisk(map(nodes)?),
            Fault::ReadErrors(nodes, share) => Fault::ReadErrors(map(nodes)?, *share),
            Fault::WriteErrors(nodes, share) => Fault::WriteErrors(map(nodes)?, *share),
            Fault::SlowDisk(nodes, by) => Fault::SlowDisk(map(nodes)?, *by),
            Fault::Call(nodes, code) => Fault::Call(map(nodes)?, code.clone()),
            Fault::Twin(nodes, twins) => Fault::Twin(map(nodes)?, twins.clone()),
        })
    }
}

/// A fault that contradicts itself.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum FaultError {
    /// The share is no probability.
    #[error("{fault}: the share {share} must be between 0 and 1")]
    Share {
        /// Name of the fault.
        fault: &'static str,
        /// The share that was given.
        share: f64,
    },
    /// The bandwidth is zero.
    #[error("bandwidth: must be more than 0 bits per second")]
    NoBandwidth,
    /// A node is in two groups of a partition.
    #[error("node {0} is on two sides of this partition")]
    TwoGroups(u32),
}

impl Fault<NodeSet> {
    /// Checks shares, the bandwidth and the groups of a partition.
    pub fn check(&self) -> Result<(), FaultError> {
        match self {
            Fault::Loss(_, share)
            | Fault::Duplicate(_, share)
            | Fault::Corrupt(_, share)
            | Fault::Reorder(_, share, _)
            | Fault::ReadErrors(_, share)
            | Fault::WriteErrors(_, share)
                if !(0.0..=1.0).contains(share) =>
            {
                Err(FaultError::Share { fault: self.name(), share: *share })
            }
            Fault::OfKind(fault, _) => fault.check(),
            Fault::Bandwidth(_, 0) => Err(FaultError::NoBandwidth),
            _ => self.in_two_groups().map_or(Ok(()), |node| Err(FaultError::TwoGroups(node))),
        }
    }

    /// Whether the fault drops all packets from one node to another.
    pub fn cuts(&self, from: u32, to: u32) -> bool {
        match self {
            Fault::Partition(groups) => {
                let group = |node| groups.iter().position(|group| group.contains(node));
                group(from) != group(to)
            }
            Fault::Drop(between) => between.covers(from, to),
            Fault::Crash { nodes, mode: CrashMode::Silently, .. } => {
                nodes.contains(from) || nodes.contains(to)
            }
            _ => false,
        }
    }

    /// Returns a node that is in two groups of a partition.
    fn in_two_groups(&self) -> Option<u32> {
        let Fault::Partition(groups) = self else { return None };
        let mut seen = BTreeSet::new();
        let numbers = groups.iter().filter_map(|group| match group {
            NodeSet::All => None,
            NodeSet::Numbers(nodes) => Some(nodes),
        });
        numbers.flatten().find(|node| !seen.insert(**node)).copied()
    }
}

impl<S: fmt::Display + PartialEq> fmt::Display for LinkSet<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (from, to) = (&self.from, &self.to);
        if self.both_ways { write!(f, "between {from} and {to}") } else { write!(f, "from {from} to {to}") }
    }
}

impl<S: fmt::Display + PartialEq> fmt::Display for Fault<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name();
        match self {
            Fault::Partition(groups) => {
                let groups: Vec<String> = groups.iter().map(S::to_string).collect();
                write!(f, "{name} {}", groups.join(" from "))
            }
            Fault::Drop(between) | Fault::Refuse(between) | Fault::Reset(between) => {
                write!(f, "{name} {between}")
            }
            Fault::Loss(between, share)
            | Fault::Duplicate(between, share)
            | Fault::Corrupt(between, share) => {
                write!(f, "{name} {} {between}", share_text(*share))
            }
            Fault::Delay(between, least, most) if least == most => {
                write!(f, "{name} {} {between}", short_duration_text(*least))
            }
            Fault::Delay(between, least, most) => {
                write!(
                    f,
                    "{name} {} to {} {between}",
                    short_duration_text(*least),
                    short_duration_text(*most)
                )
            }
            Fault::Jitter(between, deviation) => {
                write!(f, "{name} {} {between}", short_duration_text(*deviation))
            }
            Fault::Reorder(between, share, by) => {
                write!(f, "{name} {} by {} {between}", share_text(*share), short_duration_text(*by))
            }
            Fault::Bandwidth(between, rate) => write!(f, "{name} {} {between}", rate_text(*rate)),
            Fault::BurstyLoss(between, loss) => {
                write!(f, "{name} {} in bursts of {} {between}", share_text(loss.share()), loss.length())
            }
            Fault::Access(nodes, _, rate) => write!(f, "{name} {rate} of {nodes}"),
            Fault::SlowNames(nodes, by) | Fault::SlowDisk(nodes, by) => {
                write!(f, "{name} by {} of {nodes}", short_duration_text(*by))
            }
            Fault::FullBacklog(nodes)
            | Fault::NoNames(nodes)
            | Fault::NoSockets(nodes)
            | Fault::FullDisk(nodes) => write!(f, "{name} of {nodes}"),
            Fault::Pause(nodes) | Fault::Join(nodes) => write!(f, "{name} {nodes}"),
            Fault::Leave(nodes, mode) => write!(f, "{name} {nodes}{mode}"),
            Fault::Twin(nodes, twins) if twins.is_empty() => write!(f, "{name} {nodes}"),
            Fault::Twin(nodes, twins) => {
                write!(f, "{name} {nodes} as {}", NodeSet::numbers(twins.iter().copied()))
            }
            Fault::OfKind(fault, kind) => write!(f, "{fault} only {kind}"),
            Fault::Call(nodes, code) => write!(f, "{name} `{code}` on {nodes}"),
            Fault::Crash { nodes, mode, keeps_files } | Fault::Restart { nodes, mode, keeps_files } => {
                let files = if *keeps_files { "" } else { " without files" };
                write!(f, "{name} {nodes}{mode}{files}")
            }
            Fault::Slow(nodes, times) => write!(f, "{name} {nodes} by {times} times"),
            Fault::Clock(nodes, ahead) => {
                let by = short_duration_text(Duration::from_nanos(ahead.unsigned_abs()));
                write!(f, "{name} of {nodes} {} {by}", if *ahead < 0 { "behind" } else { "ahead" })
            }
            Fault::Drift(nodes, share) => {
                let by = share_text(share.abs());
                write!(f, "{name} of {nodes} {} {by}", if *share < 0.0 { "slow" } else { "fast" })
            }
            Fault::ReadErrors(nodes, share) | Fault::WriteErrors(nodes, share) => {
                write!(f, "{name} {} of {nodes}", share_text(*share))
            }
        }
    }
}

impl fmt::Display for CrashMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CrashMode::Killed => "",
            CrashMode::Silently => " silently",
            CrashMode::Gracefully => " gracefully",
        })
    }
}
