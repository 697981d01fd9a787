//! Runs random calls and faults against the invariants, in every mode of the network.

use std::net::{Ipv4Addr, Shutdown, SocketAddr};
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};
use splay_drivers::driver::{Family, Owner, SocketId, SocketOption, Transport, WatchMode};
use splay_model::faults::{CrashMode, Fault, LinkSet, NodeSet};
use splay_model::seed::Seed;

use crate::model::{DelaySource, FaultId, Latency, ModelConfig};
use crate::network::{Network, NetworkConfig};

const SEEDS: u64 = 80;
const HOSTS: usize = 3;
const PORT: u16 = 5000;

/// Each host's program has a UDP socket and a listener first, and then its streams.
const FIXED_SOCKETS: usize = 2;

struct Programs {
    network: Network,
    random: Xoshiro256PlusPlus,
    /// By host.
    sockets: [Vec<SocketId>; HOSTS],
    faults: Vec<FaultId>,
}

fn address(host: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, host as u8 + 1], PORT))
}

impl Programs {
    fn below(&mut self, limit: usize) -> usize {
        self.random.next_u32() as usize % limit
    }

    fn open(&mut self, host: usize, transport: Transport) -> SocketId {
        let socket = self.network.open(Owner(host as u32), transport, Family::V4).unwrap();
        let mode = [WatchMode::Edge, WatchMode::Readable][self.below(2)];
        self.network.watch(socket, mode).unwrap();
        self.sockets[host].push(socket);
        socket
    }

    fn restart(&mut self, host: usize) {
        self.network.close_all(Owner(host as u32));
        self.sockets[host].clear();
        for transport in [Transport::Udp, Transport::Tcp] {
            let socket = self.open(host, transport);
            for option in [SocketOption::ReuseAddr(true), SocketOption::Broadcast(true)] {
                self.network.set_option(socket, &option).unwrap();
            }
            self.network.bind(socket, address(host)).unwrap();
        }
        self.network.listen(self.sockets[host][1], 2).unwrap();
    }

    /// Makes one call. Many fail, as those of a careless program would.
    fn call(&mut self) {
        let (host, peer) = (self.below(HOSTS), address(self.below(HOSTS + 1)));
        let (owner, index) = (Owner(host as u32), self.below(self.sockets[host].len()));
        let (socket, udp, listener) =
            (self.sockets[host][index], self.sockets[host][0], self.sockets[host][1]);
        // A held datagram with a key replaces its repetitions.
        let bytes = b"3:key".repeat([1, 300, 4000][self.below(3)]);
        match self.below(20) {
            0..=2 => _ = self.network.send_to(udp, &bytes, peer, None),
            3 => _ = self.network.send_to(udp, &bytes, (Ipv4Addr::BROADCAST, PORT).into(), None),
            4..=5 => {
                let client = self.open(host, Transport::Tcp);
                _ = self.network.connect(client, peer);
            }
            6..=8 => self.sockets[host].extend(self.network.accept(listener).ok().map(|(stream, _)| stream)),
            9..=12 => _ = self.network.send(socket, &bytes),
            13..=14 => _ = self.network.recv(socket, &mut [0; 2000]),
            15 if index >= FIXED_SOCKETS => self.network.close(self.sockets[host].remove(index)),
            16 if index >= FIXED_SOCKETS => _ = self.network.shutdown(socket, Shutdown::Write),
            17 => self.network.hold_packets(owner),
            _ => self.network.release_packets(owner),
        }
    }

    fn change_faults(&mut self) {
        let host = self.below(HOSTS);
        let nodes = NodeSet::numbers([host as u32 + 1]);
        let mode = [CrashMode::Killed, CrashMode::Silently][self.below(2)];
        let fault = match self.below(12) {
            0 => Fault::Pause(nodes),
            1 => Fault::Loss(LinkSet::all(), 0.3),
            2 => Fault::Duplicate(LinkSet::all(), 0.5),
            3 => Fault::Bandwidth(LinkSet::all(), 100_000),
            4 => Fault::Reset(LinkSet::all()),
            5 => Fault::Crash { nodes, mode, keeps_files: false },
            _ => {
                if let Some(id) = self.faults.pop() {
                    self.network.end_fault(id);
                }
                return;
            }
        };
        let is_crash = matches!(fault, Fault::Crash { .. });
        self.faults.push(self.network.begin_fault(fault).unwrap());
        if is_crash {
            self.restart(host);
        }
    }

    fn step(&mut self) {
        self.call();
        if self.network.holds_messages() {
            let messages = self.network.deliverable();
            if let Some(id) = messages.get(self.below(8)) {
                self.network.release(*id);
            }
        } else if self.below(20) == 0 {
            self.change_faults();
        }
        let pause = [0, 100_000, 5_000_000, 300_000_000][self.below(4)];
        self.network.advance(self.network.now + pause);
        self.network.report(&mut Vec::new(), &[]);
        self.network.scan();
    }
}

/// The low bits of the seed choose the mode.
fn network_for(seed: u64) -> Network {
    let plain = ModelConfig::new(DelaySource::AllPairs(Latency::Constant(Duration::from_millis(5))));
    let limited = ModelConfig { bandwidth_bps: Some(200_000), queue_packets: Some(4), ..plain };
    let model = match seed % 4 {
        0 => Some(ModelConfig { is_fifo: true, ..limited }),
        1 => Some(limited),
        _ => None,
    };
    let mut network = Network::new(&NetworkConfig { model, ..NetworkConfig::default() }, Seed::new(seed));
    if seed % 4 == 3 {
        network.hold_messages();
    }
    network
}

#[test]
fn no_sequence_of_calls_and_faults_breaks_an_invariant() {
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let (network, random) = (network_for(seed), Xoshiro256PlusPlus::seed_from_u64(seed));
        let mut programs = Programs { network, random, sockets: Default::default(), faults: Vec::new() };
        for host in 0..HOSTS {
            programs.network.set_home(Owner(host as u32), address(host).ip());
            programs.restart(host);
        }
        for _ in 0..400 {
            programs.step();
        }
        assert!(programs.network.ledger.sent > 0);
    }
}
