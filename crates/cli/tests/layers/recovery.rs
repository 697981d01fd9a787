//! Checks that every layer returns to normal after a fault. The reference is a run without the fault, on the surviving nodes.
#![expect(clippy::print_stdout, reason = "a line for each run shows how close it came")]

use splay_model::seed::SplitMix64;

use crate::support::{Outcome, Workspace};

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/layers/recovery.lua");
const MANUAL: &str = include_str!("../../../../docs/reference/layers.md");

const TOLERANCE: f64 = 0.25;
const METRICS: [&str; 3] = ["latency", "success rate", "messages per node"];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    Crash,
    SilentCrash,
    Partition,
    Loss,
    Pause,
    FullDisk,
}

/// Only Raft has a disk.
fn faults_of(layer: &str) -> &'static [Fault] {
    const ALL: [Fault; 6] =
        [Fault::Crash, Fault::SilentCrash, Fault::Partition, Fault::Loss, Fault::Pause, Fault::FullDisk];
    if layer == "raft" { &ALL } else { &ALL[..5] }
}

/// The time that the manual promises.
fn recovery_seconds(layer: &str) -> u32 {
    let (_, section) = MANUAL.split_once("### Recovery").expect("the manual has that section");
    let mut rows = section.lines().map(|line| Vec::from_iter(line.split('|')));
    let row = rows.find(|cells| cells.len() > 2 && cells[1].contains(&format!("`{layer}`"))).expect("a row");
    row[2].trim().trim_end_matches(" s").parse().expect("seconds")
}

fn listed(positions: &[u32]) -> String {
    Vec::from_iter(positions.iter().map(u32::to_string)).join(",")
}

/// Returns the [`METRICS`] of these nodes, and the command.
fn measure(options: &str, faults: &str, parameters: &str, nodes: &[u32]) -> ([f64; 3], String) {
    let (workspace, script) =
        (Workspace::new(), (!faults.is_empty()).then(|| format!("--faults={faults}\n")));
    let words = ["sim", PROGRAM].into_iter().chain(script.as_deref()).chain(options.split(' ')).chain(["--"]);
    let words = Vec::from_iter(words.chain(parameters.split(' ')));
    let (outcome, command) = (Outcome::of(workspace.splay(&words)), format!("splay '{}'", words.join("' '")));
    assert_eq!(outcome.status, Some(i32::from(faults.contains("full disk"))), "{command}\n{}", outcome.err);
    let mut sums = [0.0; 4];
    for node in nodes {
        let own =
            |line: &&str| line.split(['[', ']']).nth(1).is_some_and(|at| at.trim().parse() == Ok(*node));
        let line =
            outcome.out.lines().rfind(own).unwrap_or_else(|| panic!("{command}: node {node} is silent"));
        for (sum, word) in sums.iter_mut().rev().zip(line.split_whitespace().rev()) {
            *sum += word.parse::<f64>().expect("a number");
        }
    }
    let [expected, seen, seconds, messages] = sums;
    ([seconds / seen, seen / expected, messages / nodes.len() as f64], command)
}

/// Returns what went wrong. Consecutive seeds take turns with the kinds of faults.
fn compare(interface: &str, layer: &str, seed: u64) -> Option<String> {
    let mut random = SplitMix64::keyed(seed, layer.bytes().map(u64::from).sum());
    let fault = faults_of(layer)[seed as usize % faults_of(layer).len()];
    let is_log = interface == "log";
    let (total, members) = if is_log { (10, 7) } else { (40, 40) };
    // Seven Byzantine replicas tolerate two faults.
    let hit_count = if is_log { 1 + random.below(2) } else { 8 + random.below(13) };
    let mut spared = Vec::from_iter(1..=total);
    let hit = Vec::from_iter((0..hit_count).map(|done| spared.remove(random.below(members - done) as usize)));
    let (hit, begin) = (listed(&hit), 30 + random.below(10));
    let end =
        begin + if matches!(fault, Fault::Crash | Fault::SilentCrash) { 0 } else { 5 + random.below(70) };
    let script = match fault {
        Fault::Crash => format!("at {begin}s crash {{{hit}}}"),
        Fault::SilentCrash => format!("at {begin}s crash {{{hit}}} silently"),
        Fault::Partition => format!("from {begin}s to {end}s partition {{{hit}}} from rest"),
        Fault::Loss => format!("from {begin}s to {end}s loss {}%", 10 + random.below(30)),
        Fault::Pause => format!("from {begin}s to {end}s pause {{{hit}}}"),
        Fault::FullDisk => format!("from {begin}s to {end}s full disk of {{{hit}}}"),
    };
    let is_lasting = matches!(fault, Fault::Crash | Fault::SilentCrash | Fault::FullDisk);
    let survivors = if is_lasting { spared } else { Vec::from_iter(1..=total) };

    let options =
        format!("-n{total} --seed={seed} --latency=20ms{}", if layer == "raft" { " --sandbox" } else { "" });
    let run = |faults: &str, members: &str| {
        let (from, count) = (end + recovery_seconds(layer), survivors.len());
        let parameters =
            format!("interface={interface} layer={layer} from={from} survivors={count} members={members}");
        measure(&options, faults, &parameters, &survivors)
    };
    let members = listed(&Vec::from_iter(1..=members));
    let (after, command) = run(&script, &members);
    // A log's configuration is fixed, so its lost replicas stay members.
    let (fresh, _) = match (is_lasting, is_log) {
        (false, _) => run("", &members),
        (true, true) => run(&format!("at 0s crash {{{hit}}} silently"), &members),
        (true, false) => run("", &listed(&survivors)),
    };
    assert!(fresh[1] > 0.99, "{layer}, seed {seed}: the reference itself fails: {fresh:?}");
    let ratios = [0, 1, 2].map(|index| after[index] / fresh[index]);
    println!("{layer}, seed {seed}, {fault:?}: {ratios:.2?}");
    let is_normal = ratios.iter().all(|ratio| (ratio - 1.0).abs() <= TOLERANCE);
    (!is_normal)
        .then(|| format!("seed {seed}: {METRICS:?} are {after:.3?} instead of {fresh:.3?}\n{command}"))
}

/// `SPLAY_RECOVERY_SEED=N` starts from another seed.
fn recovers(interface: &str, layer: &str, first_seed: u64, count: u64) {
    let first = std::env::var("SPLAY_RECOVERY_SEED").map_or(first_seed, |seed| seed.parse().expect("a seed"));
    let failures = Vec::from_iter((first..first + count).filter_map(|seed| compare(interface, layer, seed)));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// The full tier tries one fault for each layer, and the long tier each fault at least twice.
macro_rules! layers {
    ($($interface:ident: $($layer:ident $seed:literal)*;)*) => {
        $($(#[test]
        #[ignore = "full tier: slow"]
        fn $layer() {
            recovers(stringify!($interface), stringify!($layer), $seed, 1);
        })*)*

        mod long {
            $($(#[test]
            #[ignore = "long tier"]
            fn $layer() {
                super::recovers(stringify!($interface), stringify!($layer), 1, 12);
            })*)*
        }
    };
}

layers! {
    membership: cyclon 5 hyparview 2 peersampling 1;
    broadcast: plumtree 4 rumor 3 gossipsub 1 scribe 1;
    routing: kademlia 5 chord 1 pastry 2;
    log: raft 5 pbft 2 hotstuff 3;
}
