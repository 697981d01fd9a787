//! A node's CPU time equals the sum of its costs, and never exceeds its cores times the elapsed time.
//!
//! Each seed draws a transport, a workload, costs, cores and faults. Set `SPLAY_PROCESSOR_SEED=N` to try other scenarios.

use splay_model::seed::SplitMix64;

use super::{Requests, TRANSPORTS, Tally, cpu_seconds, simulate};

/// The most that a transport adds to a payload.
const MAX_ENVELOPE_BYTES: f64 = 120.0;
/// The summary rounds to microseconds.
const ROUNDING_SECONDS: f64 = 2e-6;

#[derive(Debug)]
struct Scenario {
    requests: Requests,
    /// In microseconds: resume, send, receive and byte.
    costs: [f64; 4],
    /// Of node 1, and of the other two.
    cores: [u32; 2],
    /// The least and the greatest factor by which node 1 is slowed.
    slowness: (f64, f64),
    /// When a fault with a period starts, in seconds.
    fault_start: f64,
    options: Vec<String>,
}

fn pick<T: Copy>(random: &mut SplitMix64, choices: &[T]) -> T {
    choices[random.below(choices.len() as u32) as usize]
}

impl Scenario {
    fn draw(seed: u64) -> Scenario {
        let random = &mut SplitMix64::new(seed);
        let transport = TRANSPORTS[seed as usize % TRANSPORTS.len()];
        let largest = if ["datagrams", "urpc"].contains(&transport) { 1000 } else { 100_000 };
        let requests = Requests {
            transport,
            clients: pick(random, &[1, 5, 12]),
            requests: 8,
            payload_bytes: pick(random, &[0, 500, largest]),
            spend_seconds: pick(random, &[0.0, 0.0003, 0.002]),
            sign_seconds: pick(random, &[0.0, 0.0007]),
            is_symmetric: true,
        };
        let mut costs = [500.0, 300.0, 200.0, 0.02].map(|cost| cost * pick(random, &[0.0, 0.1, 1.0]));
        if costs == [0.0; 4] {
            costs[0] = 100.0;
        }
        let [resume, send, receive, byte] = costs;
        let cores = [pick(random, &[1, 2, 7]), pick(random, &[1, 1, 3])];
        let mut options = vec![
            "-n=3".to_owned(),
            format!("--seed={seed}"),
            format!("--cpu-model=resume={resume}us,send={send}us,receive={receive}us,byte={byte}us"),
            format!("--groups=first=1:cores={}", cores[0]),
            format!("--cores={}", cores[1]),
            format!("--latency={}", pick(random, &["10us", "uniform(10us,2ms)"])),
            format!("--lua-states={}", pick(random, &["shared", "separate"])),
        ];
        let from = 1.0 + f64::from(random.below(20_000)) / 1e6;
        let period = format!("from {from:.6}s to {:.6}s", from + f64::from(1 + random.below(20_000)) / 1e6);
        let (fault, slowness) = match random.below(6) {
            0 => (format!("--faults={period} pause {{1}}"), (1.0, 1.0)),
            1 => (format!("--faults={period} slow {{1}} by 4 times"), (1.0, 4.0)),
            2 => ("--faults=at 0s slow {1} by 3 times".to_owned(), (3.0, 3.0)),
            3 => (format!("--faults={period} partition {{1}} from rest"), (1.0, 1.0)),
            4 => ("--loss=1%".to_owned(), (1.0, 1.0)),
            _ => ("--bandwidth=1Gbps".to_owned(), (1.0, 1.0)),
        };
        options.push(fault);
        Scenario { requests, costs, cores, slowness, fault_start: from, options }
    }

    fn cores_of(&self, index: usize) -> f64 {
        self.cores[index.min(1)].into()
    }

    /// The sum of a node's costs at full speed, in seconds, if each message has this envelope.
    fn price(&self, tally: &Tally, envelope_bytes: f64) -> f64 {
        let [resume, send, receive, byte] = self.costs.map(|cost| cost / 1e6);
        let bytes =
            (tally.sends + tally.receives) * (f64::from(self.requests.payload_bytes) + envelope_bytes);
        tally.resumes * resume + tally.sends * send + tally.receives * receive + bytes * byte + tally.seconds
    }

    fn check(&self) {
        let nodes = self.requests.simulate(&self.options);
        for (index, (tally, cpu)) in nodes.iter().enumerate() {
            let (least, most) = if index == 0 { self.slowness } else { (1.0, 1.0) };
            let sum = least * self.price(tally, 0.0) - ROUNDING_SECONDS
                ..=most * self.price(tally, MAX_ENVELOPE_BYTES) + ROUNDING_SECONDS;
            assert!(tally.receives > 0.0, "{tally:?}: {self:#?}");
            assert!(
                sum.contains(cpu),
                "node {} used {cpu} s, not {sum:?}, for {tally:?}: {self:#?}",
                index + 1
            );
        }

        // A second run stops while the nodes are busy. Until 1 s, they have only paid for starting.
        let busy_seconds = nodes.iter().map(|(tally, _)| tally.last / 2.0).fold(0.05, f64::min);
        let workspace = self.requests.workspace();
        let end = 1.0 + busy_seconds;
        // A run refuses a fault that starts after its end.
        let is_late = |option: &str| option.starts_with("--faults=from") && self.fault_start >= end;
        let options: Vec<_> = self.options.iter().filter(|option| !is_late(option)).collect();
        simulate(&workspace, &format!("{end:.9}s"), &options);
        for (index, cpu) in cpu_seconds(&workspace).into_iter().enumerate() {
            let start_seconds = 2.0 * self.slowness.1 * self.costs[0] / 1e6;
            let most = self.cores_of(index) * busy_seconds + start_seconds + ROUNDING_SECONDS;
            assert!(cpu <= most, "node {} used {cpu} s, but only had {most} s: {self:#?}", index + 1);
        }
    }
}

fn check_scenarios(count: u64) {
    let first: u64 = std::env::var("SPLAY_PROCESSOR_SEED").map_or(0, |seed| seed.parse().expect("a number"));
    for seed in first..first + count {
        Scenario::draw(seed).check();
    }
}

#[test]
#[ignore = "full tier: slow"]
fn cpu_time_is_the_sum_of_the_costs_and_fits_the_cores() {
    check_scenarios(14);
}

#[test]
#[ignore = "full tier: slow"]
fn cpu_time_follows_the_same_law_in_many_scenarios() {
    check_scenarios(210);
}
