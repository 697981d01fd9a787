//! Runs the same random transfers on the simulated network and on the emulated one, in virtual time. The emulation runs both as
//! in `splay run`, and as on a testbed, where each node applies its own access link and connections use tunnels.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use splay_drivers::driver::{
    Driver, Family, Owner, OwnerLimits, SocketId, SocketOption, Transport, WatchMode,
};
use splay_drivers::emulation::{EmulatedDriver, EmulatedNetwork, JobTraffic};
use splay_model::Node;
use splay_model::faults::{Fault, LinkSet};
use splay_model::queues::Queues;
use splay_model::seed::{Seed, SplitMix64};
use splay_model::topology::Topology;
use splay_simulator::model::{DelaySource, ModelConfig};
use splay_simulator::{NetworkConfig, VirtualDriver};

const NODES: u32 = 5;

fn address(node: u32) -> SocketAddr {
    (Ipv4Addr::from(0x0a00_0001 + node), 5000).into()
}

/// A star whose spokes have random latencies and rates.
fn star(random: &mut SplitMix64) -> Arc<Topology> {
    star_of(|| (1_000 + random.below(20_000), 2 + random.below(40)))
}

/// `spoke` returns a rate in kbit/s, or 0 for no limit, and a latency in milliseconds.
fn star_of(mut spoke: impl FnMut() -> (u32, u32)) -> Arc<Topology> {
    let (mut vertices, mut edges) = (r#"<vertex int_idx="0" role="gateway"/>"#.to_owned(), String::new());
    for node in 1..=NODES {
        let (kbps, delay) = spoke();
        vertices += &format!(r#"<vertex int_idx="{node}" role="virtnode" int_vn="{node}"/>"#);
        edges += &format!(
            r#"<edge int_idx="{node}" int_src="{node}" int_dst="0" dbl_kbps="{kbps}" int_delayms="{delay}"/>"#
        );
    }
    Arc::new(
        Topology::parse(&format!(
            "<topology><vertices>{vertices}</vertices><edges>{edges}</edges></topology>"
        ))
        .unwrap(),
    )
}

/// The simulation, the emulation in one process, and that of a testbed.
fn engines(topology: &Arc<Topology>, queues: Queues) -> [Box<dyn Driver>; 3] {
    engines_with(topology, queues, Seed::new(1), None)
}

fn engines_with(
    topology: &Arc<Topology>,
    queues: Queues,
    seed: Seed,
    fault: Option<&Fault>,
) -> [Box<dyn Driver>; 3] {
    let simulated = |model| {
        let config = NetworkConfig { model, latency: Duration::ZERO, ..NetworkConfig::default() };
        let mut driver = VirtualDriver::new(seed, &config);
        (0..=NODES).for_each(|node| driver.set_home(Owner(node), address(node).ip()));
        if let Some(fault) = fault.filter(|_| config.model.is_some()) {
            driver.network_mut().begin_fault(fault.clone()).unwrap();
        }
        Box::new(driver)
    };
    let emulated = |adapt: fn(EmulatedNetwork) -> EmulatedNetwork| {
        let nodes = Vec::from_iter(
            (0..NODES).map(address).map(|at| Node { ip: at.ip().to_string(), port: at.port() }),
        );
        let network = EmulatedNetwork::new(topology.clone(), &nodes, 1, (0..NODES).collect(), seed);
        let traffic = JobTraffic::new(0, 0, Some(adapt(network.with_queues(queues))));
        let mut driver = EmulatedDriver::new(simulated(None), Arc::new(traffic));
        (0..NODES).for_each(|node| {
            driver.register_owner(Owner(node), &OwnerLimits { position: node + 1, ..OwnerLimits::default() })
        });
        fault.into_iter().for_each(|fault| driver.begin_fault(fault));
        Box::new(driver)
    };
    let plain = ModelConfig::new(DelaySource::Topology(topology.clone()));
    let model = ModelConfig { queue_packets: queues.packets, is_fifo: queues.is_fifo, ..plain };
    [simulated(Some(model)), emulated(|network| network), emulated(EmulatedNetwork::with_own_links)]
}

fn pass(driver: &mut dyn Driver, milliseconds: u64) {
    let until = driver.now() + Duration::from_millis(milliseconds);
    assert!(until < Duration::from_secs(200), "a transfer is stuck");
    while driver.now() < until {
        driver.poll(Some(until), &mut Vec::new()).unwrap();
    }
}

fn bound(driver: &mut dyn Driver, node: u32, transport: Transport) -> SocketId {
    let socket = driver.open(Owner(node), transport, Family::V4).unwrap();
    driver.bind(socket, address(node)).unwrap();
    if transport == Transport::Tcp {
        driver.listen(socket, 16).unwrap();
    }
    driver.watch(socket, WatchMode::Edge).unwrap();
    socket
}

fn dial(driver: &mut dyn Driver, from: u32, to: u32) -> SocketId {
    let socket = driver.open(Owner(from), Transport::Tcp, Family::V4).unwrap();
    driver.connect(socket, address(to)).unwrap_err();
    pass(driver, 500);
    socket
}

/// The other nodes connect to node 0. Each sender closes as soon as it has written. Returns the seconds of each transfer.
fn transfer(driver: &mut dyn Driver, data: &[u8], fans_out: bool) -> Vec<f64> {
    let (listener, mut flows) = (bound(driver, 0, Transport::Tcp), Vec::new());
    for node in 1..NODES {
        let (client, server) = (dial(driver, node, 0), driver.accept(listener).unwrap().0);
        flows.push((if fans_out { (server, client) } else { (client, server) }, data, data, None));
    }
    let (start, mut buffer) = (driver.now(), vec![0; 1 << 16]);
    while flows.iter().any(|flow| flow.3.is_none()) {
        for ((from, to), unsent, missing, end) in flows.iter_mut().filter(|flow| flow.3.is_none()) {
            if !unsent.is_empty() {
                *unsent = &unsent[driver.send(*from, unsent).unwrap_or(0)..];
                unsent.is_empty().then(|| driver.close(*from));
            }
            match driver.recv(*to, &mut buffer) {
                Ok(0) => {
                    assert!(missing.is_empty(), "{} bytes are missing", missing.len());
                    *end = Some((driver.now() - start).as_secs_f64());
                    driver.close(*to);
                }
                Ok(count) => {
                    *missing = missing.strip_prefix(&buffer[..count]).expect("the bytes that were sent")
                }
                Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock),
            }
        }
        pass(driver, 1);
    }
    pass(driver, 5_000);
    assert!(!driver.has_unsent_data());
    flows.iter().filter_map(|flow| flow.3).collect()
}

/// Returns the seconds after which each node has its last datagram.
fn burst(driver: &mut dyn Driver, data: &[u8], size: usize, fans_out: bool) -> Vec<f64> {
    let sockets = Vec::from_iter((0..NODES).map(|node| bound(driver, node, Transport::Udp)));
    for node in 1..NODES {
        let (from, to) = if fans_out { (0, node) } else { (node, 0) };
        data.chunks(size)
            .for_each(|chunk| _ = driver.send_to(sockets[from as usize], chunk, address(to)).unwrap());
    }
    let (start, mut ends) = (driver.now(), vec![0.0; sockets.len()]);
    for _ in 0..3_000 {
        pass(driver, 1);
        for (socket, end) in sockets.iter().zip(&mut ends) {
            while driver.recv_from(*socket, &mut [0]).is_ok() {
                *end = (driver.now() - start).as_secs_f64();
            }
        }
    }
    ends
}

#[test]
fn the_engines_agree() {
    let mut misses = Vec::new();
    for seed in 0..40 {
        let mut random = SplitMix64::new(seed);
        let (topology, fans_out) = (star(&mut random), seed % 2 == 0);
        let queues = Queues { packets: None, is_fifo: seed % 4 < 2 };
        let data = Vec::from_iter((0..10_000 << random.below(6)).map(|_| random.below(256) as u8));
        let size = [1_000, 8_000, 60_000][seed as usize % 3];
        let [(simulated, _), emulated @ ..] = engines(&topology, queues).map(|mut driver| {
            let datagrams = burst(&mut *driver, &data[..data.len().min(60_000)], size, fans_out);
            let streams = transfer(&mut *driver, &data, fans_out);
            ([datagrams, streams].concat(), !driver.warnings().is_empty())
        });
        for (engine, (times, has_warned)) in ["run", "testbed"].into_iter().zip(emulated) {
            assert!(!has_warned || (engine == "testbed" && size > 1_472), "seed {seed}");
            // A testbed can't time the fragments of a datagram. If that makes one late, it has to say so.
            let is_wrong = |(index, (time, expected)): (u32, (&f64, &f64))| {
                *time < 0.8 * expected || (*time > 1.2 * expected && !(index < NODES && has_warned))
            };
            if (0..).zip(times.iter().zip(&simulated)).any(is_wrong) {
                misses.push(format!("seed {seed}, {engine}: {times:.3?} instead of {simulated:.3?}"));
            }
        }
    }
    assert!(misses.is_empty(), "{misses:#?}");
}

/// Returns the seconds that a few messages take, each after the answer to the one before. They're written in pieces of 10 kB,
/// and the program needs the time `lag` for each call.
fn converse(driver: &mut dyn Driver, bytes: usize, is_upload: bool, lag: Duration) -> f64 {
    let listener = bound(driver, 0, Transport::Tcp);
    let client = dial(driver, 1, 0);
    let ends = [client, driver.accept(listener).unwrap().0];
    for end in ends {
        driver.set_option(end, &SocketOption::NoDelay(true)).unwrap();
        driver.watch(end, WatchMode::Edge).unwrap();
    }
    let [from, to] = if is_upload { ends } else { [ends[1], ends[0]] };
    let (start, mut buffer) = (driver.now(), vec![0; 1 << 16]);
    for (from, to, bytes) in [(from, to, bytes), (to, from, 1)].repeat(6) {
        let (mut sent, mut received) = (0, 0);
        while received < bytes {
            let before = sent + received;
            sent += driver.send(from, &buffer[..(bytes - sent).min(10_000)]).unwrap_or(0);
            received += driver.recv(to, &mut buffer).unwrap_or(0);
            if sent + received == before {
                driver.poll(Some(driver.now() + Duration::from_millis(1)), &mut Vec::new()).unwrap();
            }
            let until = driver.now() + lag;
            while driver.now() < until {
                driver.poll(Some(until), &mut Vec::new()).unwrap();
            }
        }
    }
    (driver.now() - start).as_secs_f64()
}

/// A simulated program takes no time, and a real one does. Runs differ widely, so this compares the means of many.
#[test]
#[ignore = "full tier: slow"]
fn jitter_slows_large_writes_equally_on_every_engine() {
    let jitter = Fault::Jitter(LinkSet::all(), Duration::from_millis(10));
    let mut misses = Vec::new();
    for kbps in [0, 100_000] {
        let topology = star_of(|| (kbps, 20));
        let mut sums = [0.0; 3];
        for seed in 0..100 {
            let drivers = engines_with(&topology, Queues::default(), Seed::new(seed), Some(&jitter));
            for ((mut driver, sum), lag) in drivers.into_iter().zip(&mut sums).zip([0, 30, 30]) {
                *sum += converse(&mut *driver, 200_000, seed % 2 == 0, Duration::from_micros(lag));
            }
        }
        if sums.iter().any(|sum| (sum / sums[0] - 1.0).abs() > 0.05) {
            misses.push(format!("{kbps} kbit/s: {sums:.1?} s"));
        }
    }
    assert!(misses.is_empty(), "{misses:#?}");
}

#[test]
fn streams_survive_overflows_on_every_engine() {
    for seed in 0..10 {
        let mut random = SplitMix64::new(seed);
        let data = Vec::from_iter((0..200_000).map(|_| random.below(256) as u8));
        for mut driver in engines(&star(&mut random), Queues { packets: Some(5), is_fifo: seed % 4 < 2 }) {
            transfer(&mut *driver, &data, seed % 2 == 0);
            assert_eq!(driver.take_drops().iter().next().map(|(cause, _)| cause.name()), Some("tcp_queue"));
        }
    }
}

#[test]
fn a_port_with_tunnels_serves_itself_and_outsiders_too() {
    let [.., mut driver] = engines(&star(&mut SplitMix64::new(1)), Queues::default());
    let (driver, mut buffer) = (&mut *driver, [0; 100]);
    let refused = dial(driver, 1, 0);
    assert_eq!(driver.connect_result(refused).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    let listener = bound(driver, 0, Transport::Tcp);
    for (node, request, wait) in [
        (0, "", 1),
        (NODES, "hi", 1),
        (NODES, "longer than the greeting of a tunnel", 1),
        (NODES, "", 10_000),
    ] {
        let client = dial(driver, node, 0);
        driver.send(client, request.as_bytes()).unwrap();
        pass(driver, wait);
        let server = driver.accept(listener).unwrap().0;
        let count = driver.recv(server, &mut buffer).unwrap_or(0);
        assert_eq!(&buffer[..count], request.as_bytes());
        driver.send(server, b"hello").unwrap();
        pass(driver, 1);
        assert_eq!(driver.recv(client, &mut buffer).unwrap(), 5);
    }
    let unaccepted = dial(driver, 2, 0);
    driver.close_all(Owner(0));
    pass(driver, 500);
    assert_eq!(driver.recv(unaccepted, &mut buffer).unwrap_err().kind(), ErrorKind::ConnectionReset);
    assert!(!driver.has_unsent_data());
}
