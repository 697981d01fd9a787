//! Breaks each invariant once, in a network with real traffic.

use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};

use splay_drivers::driver::{Family, Owner, SocketId, Transport, WatchMode};
use splay_model::faults::{Fault, NodeSet};
use splay_model::seed::Seed;

use crate::network::socket::{SocketState, Stream};
use crate::network::{Event, Network, NetworkConfig};

const SENDER: SocketId = SocketId(0);
const RECEIVER: SocketId = SocketId(1);
const LISTENER: SocketId = SocketId(2);
pub(in crate::network) const CLIENT: SocketId = SocketId(3);
pub(in crate::network) const SERVER: SocketId = SocketId(4);

const SECOND: u64 = 1_000_000_000;

/// The name of an invariant, and a way to break it in [`busy_network`].
pub(in crate::network) type Corruption = (&'static str, fn(&mut Network));

fn address(owner: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, owner + 1], 5000))
}

/// Two hosts. The second has an unread datagram and unread bytes of a stream, and another datagram is on its way.
fn busy_network(choose_mode: fn(&mut Network)) -> Network {
    let mut network = Network::new(&NetworkConfig::default(), Seed::new(1));
    choose_mode(&mut network);
    for owner in [0, 1] {
        network.set_home(Owner(owner.into()), address(owner).ip());
    }
    for (owner, transport) in
        [(0, Transport::Udp), (1, Transport::Udp), (1, Transport::Tcp), (0, Transport::Tcp)]
    {
        network.open(Owner(owner), transport, Family::V4).unwrap();
    }
    network.bind(RECEIVER, address(1)).unwrap();
    network.watch(RECEIVER, WatchMode::Readable).unwrap();
    network.bind(LISTENER, address(1)).unwrap();
    network.listen(LISTENER, 1).unwrap();
    network.connect(CLIENT, address(1)).unwrap_err();
    network.advance(SECOND);
    assert_eq!(network.accept(LISTENER).unwrap().0, SERVER);
    network.send(CLIENT, b"bytes").unwrap();
    network.send_to(SENDER, b"first", address(1), None).unwrap();
    release_all(&mut network);
    network.advance(2 * SECOND);
    assert_eq!(network.recv(SERVER, &mut [0; 2]).unwrap(), 2);
    network.send_to(SENDER, b"second", address(1), None).unwrap();
    release_all(&mut network);
    network.scan();
    network
}

fn release_all(network: &mut Network) {
    for message in network.deliverable() {
        network.release(message);
    }
}

pub(in crate::network) fn stream(network: &mut Network, id: SocketId) -> &mut Stream {
    let which = network.reference(id).unwrap();
    network.stream_mut(which).unwrap()
}

/// An event without an effect on the sockets.
fn harmless_event() -> Event {
    Event::Connection(u32::MAX)
}

pub(in crate::network) fn assert_each_fires(choose_mode: fn(&mut Network), corruptions: &[Corruption]) {
    for (name, corrupt) in corruptions {
        let mut network = busy_network(choose_mode);
        let outcome = catch_unwind(AssertUnwindSafe(move || {
            corrupt(&mut network);
            drop(network);
        }));
        let message = outcome.expect_err(name).downcast::<String>().unwrap();
        assert!(message.starts_with(&format!("invariant `{name}`: ")), "{name}: {message}");
    }
}

const CORRUPTIONS: &[Corruption] = &[
    ("time runs forwards", |network| network.advance(SECOND)),
    ("time runs forwards", |network| {
        network.now = SECOND;
        network.advance(3 * SECOND);
    }),
    ("time runs forwards", |network| {
        network.events.schedule(SECOND, harmless_event());
        network.advance(3 * SECOND);
    }),
    ("no event in the past", |network| network.events.schedule(SECOND, harmless_event())),
    ("paused events", |network| network.paused.push((Owner(0), harmless_event()))),
    ("datagrams are conserved", |network| network.events = Default::default()),
    ("datagrams are conserved", |network| network.counters.drops += 1),
    ("fault index", |network| {
        network.begin_fault(Fault::Pause(NodeSet::numbers([3]))).unwrap();
        network.model.as_mut().unwrap().counts.pauses = 0;
    }),
    ("socket owners", |network| network.entry(SENDER).unwrap().owner = Owner(1)),
    ("socket owners", |network| network.owned[0].clear()),
    ("port bindings", |network| network.entry(LISTENER).unwrap().state = SocketState::Fresh),
    ("port bindings", |network| {
        let side = network.side(network.get(RECEIVER).unwrap());
        network.ports.release(side, address(1), RECEIVER);
    }),
    ("readiness reports", |network| network.reports.clear()),
    ("receive buffers", |network| {
        if let SocketState::Datagrams(datagrams) = &mut network.entry(RECEIVER).unwrap().state {
            datagrams.inbox.0.as_mut().unwrap().cost += 1;
        }
    }),
    ("backlogs", |network| {
        let which = network.reference(LISTENER).unwrap();
        network.listener(which).unwrap().waiting.push_back(CLIENT);
    }),
];

const OF_IDEAL_STREAMS: &[Corruption] = &[
    ("unread bytes", |network| stream(network, CLIENT).unread += 1),
    ("stream windows", |network| stream(network, CLIENT).room += 1),
];

#[test]
fn each_invariant_fires_when_it_is_broken() {
    assert_each_fires(|_| (), CORRUPTIONS);
    assert_each_fires(Network::hold_messages, OF_IDEAL_STREAMS);
}

#[test]
fn a_running_network_is_scanned_before_its_end() {
    let mut network = busy_network(|_| ());
    network.counters.drops += 1;
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        for step in 0..100 {
            network.advance(3 * SECOND + step);
        }
    }));
    network.counters.drops -= 1;
    assert!(outcome.is_err());
}
