//! The settings of the simulated network between hosts.

use std::sync::Arc;
use std::time::Duration;

use splay_drivers::driver::Owner;
use splay_model::access::Access;
use splay_model::faults::BurstyLoss;
use splay_model::topology::Topology;
use splay_tcp_model::tcp::CONNECTION_TIMEOUT;

use super::{Latency, NO_OWNER};

/// Time that a packet takes within its host, unless the network is [faster](DelaySource::loopback).
pub const LOOPBACK_LATENCY: Duration = Duration::from_micros(50);

/// Source of delays.
#[derive(Debug, Clone)]
pub enum DelaySource {
    /// One distribution for every pair, drawn for each packet.
    AllPairs(Latency),
    /// Each pair draws once from this distribution, and keeps that latency in both directions.
    EachPair(Latency),
    /// Paths through a topology.
    Topology(Arc<Topology>),
}

impl DelaySource {
    /// The time that a packet takes within its host. It's never more than that between two hosts.
    pub fn loopback(&self) -> Duration {
        let least = match self {
            DelaySource::AllPairs(latency) | DelaySource::EachPair(latency) => latency.mean(),
            DelaySource::Topology(topology) => topology.least_latency(LOOPBACK_LATENCY),
        };
        // Without a delay, requests and their answers would stop the clock.
        if least.is_zero() { LOOPBACK_LATENCY } else { least.min(LOOPBACK_LATENCY) }
    }
}

/// Properties of the network.
#[derive(Debug, Clone)]
pub struct ModelConfig {
    /// Source of delays.
    pub base: DelaySource,
    /// By owner: its site in the topology. Without an entry, owner n is at site n.
    pub sites: Vec<u32>,
    /// Standard deviation of a normal distribution that is added to every delay.
    pub jitter: Duration,
    /// Probability that a packet is lost, in addition to the topology's.
    pub loss: f64,
    /// Further losses, which come in bursts.
    pub bursts: Option<BurstyLoss>,
    /// Probability that a datagram is duplicated.
    pub duplicate: f64,
    /// Probability that a packet is delayed further, and the delay.
    pub reorder: (f64, Duration),
    /// Capacity of every host's upload and download in bits per second, in addition to the topology's limits.
    pub bandwidth_bps: Option<u64>,
    /// By owner: its access link, which replaces `bandwidth_bps`. Empty if no host has one of its own.
    pub access: Vec<Access>,
    /// Packets of a flow that a limited link queues, where the topology sets no number; `None`: the default of the
    /// transport.
    pub queue_packets: Option<u32>,
    /// Each limited link has one queue for all flows.
    pub is_fifo: bool,
    /// Time without an acknowledgement after which a stream gives up its connection.
    pub give_up: Duration,
}

impl ModelConfig {
    pub(super) fn site(&self, topology: &Topology, host: Owner) -> usize {
        match self.sites.get(host.0 as usize) {
            Some(site) => *site as usize,
            None if host == NO_OWNER => 0,
            None => host.0 as usize % topology.sites(),
        }
    }

    pub(super) fn access(&self, host: Owner) -> Access {
        let default =
            Access { up_bps: self.bandwidth_bps, down_bps: self.bandwidth_bps, is_behind_nat: false };
        self.access.get(host.0 as usize).copied().unwrap_or(default)
    }

    /// Whether the uplink or downlink of any host is limited.
    pub fn limits_hosts(&self) -> bool {
        self.bandwidth_bps.is_some() || self.access.iter().any(|link| link.up_bps.or(link.down_bps).is_some())
    }

    /// Makes a network with these delays and nothing else.
    pub fn new(base: DelaySource) -> ModelConfig {
        ModelConfig {
            base,
            jitter: Duration::ZERO,
            loss: 0.0,
            bursts: None,
            duplicate: 0.0,
            reorder: (0.0, Duration::ZERO),
            bandwidth_bps: None,
            access: Vec::new(),
            queue_packets: None,
            is_fifo: false,
            sites: Vec::new(),
            give_up: CONNECTION_TIMEOUT,
        }
    }
}
