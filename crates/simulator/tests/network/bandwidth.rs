//! Shares of bandwidth, measured through sockets.

use std::collections::BTreeSet;
use std::sync::Arc;

use splay_model::seed::Seed;
use splay_model::seed::SplitMix64;
use splay_model::topology::{Generator, Topology};

use super::*;

/// Divides a link among flows that can each use at most their demand: the slowest first, and the others share what's left.
fn max_min_shares(capacity: f64, demands: &[f64]) -> Vec<f64> {
    let mut sorted = demands.to_vec();
    sorted.sort_by(f64::total_cmp);
    let (mut left, mut level) = (capacity, 0.0);
    for (served, demand) in sorted.iter().enumerate() {
        level = demand.min(left / (sorted.len() - served) as f64);
        left -= level;
    }
    demands.iter().map(|demand| demand.min(level)).collect()
}

/// Sends `bytes` over each flow at the same time. Returns the rate of each flow in bits per second.
fn transfer(driver: &mut VirtualDriver, flows: &[(u32, u32)], bytes: usize) -> Vec<f64> {
    let mut ends = Vec::new();
    for &(from, to) in flows {
        let port = 6000 + ends.len() as u16;
        let server = driver.open(Owner(to), Transport::Tcp, Family::V4).unwrap();
        driver.bind(server, SocketAddr::new(ip(to), port)).unwrap();
        driver.listen(server, 4).unwrap();
        let client = driver.open(Owner(from), Transport::Tcp, Family::V4).unwrap();
        driver.connect(client, SocketAddr::new(ip(to), port)).unwrap_err();
        outcome(driver, client).0.unwrap();
        let accepted = accept(driver, server);
        driver.watch(client, splay_drivers::driver::WatchMode::Edge).unwrap();
        driver.watch(accepted, splay_drivers::driver::WatchMode::Readable).unwrap();
        ends.push((client, accepted, 0, 0, Duration::ZERO));
    }
    let start = driver.now();
    let (chunk, mut buffer) = (vec![7; 65_536], vec![0; 65_536]);
    while ends.iter().any(|(.., got, _)| *got < bytes) {
        for (client, server, sent, got, end) in &mut ends {
            while *sent < bytes {
                match driver.send(*client, &chunk[..chunk.len().min(bytes - *sent)]) {
                    Ok(count) => *sent += count,
                    Err(_) => break,
                }
            }
            while let Ok(count) = driver.recv(*server, &mut buffer) {
                *got += count;
                if *got == bytes && *end == Duration::ZERO {
                    *end = driver.now();
                }
            }
        }
        let until = driver.now() + ms(1000);
        driver.poll(Some(until), &mut Vec::new()).unwrap();
    }
    ends.iter().map(|(.., end)| bytes as f64 * 8.0 / (*end - start).as_secs_f64()).collect()
}

fn assert_rates(found: &[f64], expected: &[f64]) {
    for (rate, expected) in found.iter().zip(expected) {
        assert!((rate / expected - 1.0).abs() < 0.02, "{found:?}, not {expected:?}");
    }
}

/// What a connection gets from a link of 8 Mbps: 52 of 1500 bytes are headers.
const PAYLOAD_BPS: f64 = 8e6 * 1448.0 / 1500.0;

fn limited() -> ModelConfig {
    ModelConfig { bandwidth_bps: Some(8_000_000), ..plain() }
}

#[test]
fn a_dumbbell_is_shared_in_its_middle() {
    let text = "dumbbell:n=4,bottleneck=8Mbps,latency=1ms,bottleneck-latency=5ms";
    let graph = text.parse::<Generator>().unwrap().generate(4, Seed::new(1)).unwrap();
    let model = ModelConfig::new(DelaySource::Topology(Arc::new(Topology::Graph(graph))));
    let mut driver = world(4, model);
    // Nodes 0 and 1 are on the left, 2 and 3 on the right. Traffic within a side is not limited.
    assert_rates(&transfer(&mut driver, &[(0, 2), (1, 3)], 10_000_000), &[PAYLOAD_BPS / 2.0; 2]);
    let found = transfer(&mut driver, &[(0, 1), (0, 2)], 10_000_000);
    assert_rates(&found[1..], &[PAYLOAD_BPS]);
    assert!(found[0] > 5e7, "{found:?}");
}

#[test]
fn arrivals_keep_the_rate_of_the_link() {
    let model = ModelConfig { bandwidth_bps: Some(2_000_000), ..plain() };
    let arrivals = stream_of_datagrams(&mut world(2, model), 1_000, 500, ms(1));
    let (first, last) = (arrivals.first().unwrap().2, arrivals.last().unwrap().2);
    // With the headers of IPv4 and UDP.
    let rate = (arrivals.len() - 1) as f64 * 528.0 * 8.0 / (last - first).as_secs_f64();
    assert!((rate / 2e6 - 1.0).abs() < 0.02, "{rate}");
}

#[test]
fn datagrams_wait_and_are_dropped_at_the_tail() {
    // 972 bytes and their headers take 8 ms at 1 Mbps. At twice the capacity half are lost, and the others wait for ten.
    // Then they take 8 ms on each of the two links.
    let model = ModelConfig { bandwidth_bps: Some(1_000_000), queue_packets: Some(10), ..plain() };
    let arrivals = stream_of_datagrams(&mut world(2, model), 4_000, 972, ms(4));
    assert!(arrivals.len().abs_diff(2_000) < 20, "{}", arrivals.len());
    let is_late =
        |(_, sent, got): &(u32, Duration, Duration)| (108..=116).contains(&(*got - *sent).as_millis());
    assert!(arrivals[1000..].iter().all(is_late));
}

/// Datagrams don't slow down, so they divide an uplink evenly, whatever happens to them later. Each downlink then gives them their
/// max-min fair shares.
#[test]
fn turns_give_max_min_shares() {
    for seed in 0..20 {
        let mut random = SplitMix64::new(seed);
        let mut flows = BTreeSet::new();
        while flows.len() < 12 {
            flows.extend(Some((random.below(6), random.below(6))).filter(|(from, to)| from != to));
        }
        let mut driver = world(6, limited());
        let sockets: Vec<SocketId> = (0..6).map(|host| udp(&mut driver, host)).collect();
        let mut received: BTreeMap<(IpAddr, u32), f64> = BTreeMap::new();
        for _ in 0..5_000 {
            for &(from, to) in &flows {
                driver.send_to(sockets[from as usize], &[0; 972], at(to)).unwrap();
            }
            pass(&mut driver, ms(1));
            for (to, &socket) in (0..).zip(&sockets) {
                while let Ok((_, from)) = driver.recv_from(socket, &mut [0; 1]) {
                    *received.entry((from.ip(), to)).or_default() += 0.008 / 5.0;
                }
            }
        }
        let uplink_share = |from: &u32| 8.0 / flows.iter().filter(|flow| flow.0 == *from).count() as f64;
        for to in 0..6 {
            let senders = Vec::from_iter(flows.iter().filter(|flow| flow.1 == to).map(|flow| flow.0));
            let demands = Vec::from_iter(senders.iter().map(uplink_share));
            for (from, expected) in senders.into_iter().zip(max_min_shares(8.0, &demands)) {
                let found = received[&(ip(from), to)];
                assert!(
                    (found / expected - 1.0).abs() < 0.1,
                    "seed {seed}, {from} to {to}: {found}, not {expected}"
                );
            }
        }
    }
}

#[test]
fn connections_share_a_link() {
    assert_rates(&transfer(&mut world(2, limited()), &[(0, 1)], 10_000_000), &[PAYLOAD_BPS]);
    assert_rates(&transfer(&mut world(3, limited()), &[(0, 2), (1, 2)], 10_000_000), &[PAYLOAD_BPS / 2.0; 2]);
}
