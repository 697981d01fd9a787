//! Takes every shipped layer through the conditions of real papers, so that each pair of conditions occurs in some run. The programs
//! in `grid/` check safety, progress, stability and cost.
#![expect(clippy::print_stdout, reason = "the long tests print a line for each run")]

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use splay_model::seed::SplitMix64;

use crate::support::{Outcome, Workspace};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/layers/grid");

/// The cheaper values of each condition come first. The last one is the number of nodes.
const CONDITIONS: [(&str, &[&str]); 6] = [
    ("latency", &["1ms", "regions", "500ms", "1.5s"]),
    ("bandwidth", &["unlimited", "1Mbps", "unequal"]),
    ("bytes", &["10", "10000", "1000000"]),
    ("load", &["one", "sustained", "writers", "few"]),
    ("members", &["stable", "late", "dead", "rolling", "quick", "churn", "partition"]),
    ("nodes", &["4", "50", "1000"]),
];

/// Further values of the conditions, which are combined with the first two sizes. `pairs` draws a latency for each pair of nodes,
/// and with `home` most nodes have a slow uplink. With `nat`, a third of the nodes can't be dialled.
const INTERNET: [&[&str]; 6] = [&["pairs"], &["home"], &[], &[], &["nat"], &[]];

/// The same for packet loss, which is a property of the links like their bandwidth.
const LOSSY: [&[&str]; 6] = [&[], &["1%", "10%"], &[], &[], &[], &[]];

/// The layers that reach nodes behind NAT.
const THROUGH_NAT: [&str; 3] = ["hyparview", "plumtree", "gossipsub"];

/// A value for each condition.
type Row = [&'static str; 6];
type Pair = [(usize, &'static str); 2];

fn pairs_of(row: Row) -> impl Iterator<Item = Pair> {
    (0..row.len()).flat_map(move |i| (0..i).map(move |j| [(j, row[j]), (i, row[i])]))
}

/// Adds rows until every pair of values that some allowed row has is covered. Chooses greedily.
fn cover(chosen: &mut Vec<Row>, further: [&[&'static str]; 6], is_allowed: impl Fn(&Row) -> bool) {
    let mut all = vec![[""; 6]];
    for (index, (_, values)) in CONDITIONS.iter().enumerate() {
        let with = |value, mut row: Row| {
            row[index] = value;
            row
        };
        let values = values.iter().chain(further[index]);
        all = values.flat_map(|value| all.iter().map(move |row| with(value, *row))).collect();
    }
    all.retain(is_allowed);
    let mut missing: BTreeSet<Pair> = all.iter().copied().flat_map(pairs_of).collect();
    let mut covered = 0;
    loop {
        for pair in chosen[covered..].iter().copied().flat_map(pairs_of) {
            missing.remove(&pair);
        }
        if missing.is_empty() {
            return;
        }
        covered = chosen.len();
        let gain = |row: &&Row| pairs_of(**row).filter(|pair| missing.contains(pair)).count();
        chosen.push(*all.iter().rev().max_by_key(gain).expect("there are rows"));
    }
}

/// The rows of a layer. No log is meant for 1,000 replicas.
fn rows(interface: &str, layer: &str) -> Vec<Row> {
    let mut chosen = Vec::new();
    cover(&mut chosen, [&[]; 6], |row| interface != "log" || row[5] != "1000");
    cover(&mut chosen, INTERNET, |row| row[5] != "1000" && (row[4] != "nat" || THROUGH_NAT.contains(&layer)));
    cover(&mut chosen, LOSSY, |row| row[5] != "1000");
    chosen
}

/// The options for the network of a row.
fn network(&[latency, bandwidth, _, _, members, _]: &Row) -> impl Iterator<Item = String> {
    let latency = match latency {
        "regions" => "--topology=regions".to_owned(),
        "pairs" => "--latency=uniform(40ms,130ms) per pair".to_owned(),
        _ => format!("--latency={latency}"),
    };
    let options = match (bandwidth, members) {
        ("home", "nat") => "--groups=hidden=30%:up=1Mbps:down=10Mbps:nat,home=40%:up=1Mbps:down=10Mbps",
        ("home", _) => "--groups=home=70%:up=1Mbps:down=10Mbps",
        (_, "nat") => "--groups=hidden=30%:nat",
        _ => "",
    };
    let rate = match bandwidth {
        "1Mbps" => "--bandwidth=1Mbps",
        "1%" => "--loss=1%",
        "10%" => "--loss=10%",
        "unequal" | "home" => "--bandwidth=100Mbps",
        _ => "",
    };
    [latency, options.to_owned(), rate.to_owned()].into_iter().filter(|word| !word.is_empty())
}

/// All trouble is over after 40 units of time, which are longer on a slower network.
fn faults(&[latency, bandwidth, _, _, members, nodes]: &Row, layer: &str) -> (u32, String) {
    let unit = match latency {
        "500ms" => 2,
        "1.5s" => 5,
        _ => 1,
    };
    let count: u32 = nodes.parse().expect("a number");
    // A replica of these logs counts as faulty once it has restarted, and a log needs a quorum.
    let may_fail = if ["pbft", "hotstuff"].contains(&layer) { (count.min(10) - 1) / 3 } else { count };
    let each =
        |nodes: u32, rule: &dyn Fn(u32) -> String| (1..=nodes).map(rule).collect::<Vec<_>>().join("\n");
    let mut script = match members {
        "late" => format!("at 0s crash {{1}} for {}s", 25 * unit),
        "dead" => "at 0s crash {1} silently".to_owned(),
        "rolling" => each(may_fail.min(4), &|node| {
            format!("at {}s crash {{{node}}} for {}s", (12 + 6 * node) * unit, 3 * unit)
        }),
        "quick" => format!("at {}s restart {{1}}", 30 * unit),
        "churn" => {
            let changes = (count / 8).max(1).min(may_fail);
            each(changes, &|node| {
                let at = f64::from(unit) * (20.0 + 20.0 * f64::from(node) / f64::from(changes));
                format!("at {:.2}s join {{{}}}\nat {at:.2}s leave {{{node}}}", at - 5.0, count + 1 - node)
            })
        }
        "partition" => {
            format!("from {}s to {}s partition {{1..{}}} from rest", 25 * unit, 40 * unit, count / 2)
        }
        _ => String::new(),
    };
    if bandwidth == "unequal" {
        let slow: Vec<String> = (3..=count).step_by(3).map(|node| node.to_string()).collect();
        script += &format!("\nat 0s bandwidth 1Mbps of {{{}}}", slow.join(", "));
    }
    (unit, script)
}

/// Returns what went wrong, with the command that repeats it.
fn run(interface: &str, layer: &str, row: &Row, seed: usize) -> Option<String> {
    let workspace = Workspace::new();
    let (unit, script) = faults(row, layer);
    let mut words = vec!["sim".to_owned(), format!("{PROGRAMS}/{interface}.lua"), format!("-n{}", row[5])];
    words.extend(network(row));
    words.extend((!script.is_empty()).then(|| format!("--faults={script}\n")));
    words.extend((layer == "raft").then(|| "--sandbox".to_owned()));
    words.extend([format!("--seed={seed}"), "--for=10h".to_owned(), "--".to_owned()]);
    words.extend([format!("layer={layer}"), format!("unit={unit}")]);
    words.extend(CONDITIONS.iter().zip(row).take(4).map(|((name, _), value)| format!("{name}={value}")));
    let mut command = workspace.splay(&words.iter().map(String::as_str).collect::<Vec<_>>());
    command.timeout(Duration::from_secs(1800));
    let (begun, outcome) = (Instant::now(), Outcome::of(command));
    // Faults make some replies late, but a healthy network has to suit the settings.
    let is_troubled = outcome.err.contains("threads died")
        || outcome.err.contains("a thread died")
        || row[4] == "stable" && outcome.err.contains("raise `");
    let has_passed = outcome.status == Some(0) && outcome.err.contains("`the grid`") && !is_troubled;
    let has_passed = has_passed && !outcome.err.contains("not checked");
    let verdict = if has_passed { "ok" } else { "FAILED" };
    println!("{layer} {}: {verdict}, {:.1} s", row.join(" "), begun.elapsed().as_secs_f64());
    (!has_passed).then(|| format!("splay '{}'\n{}", words.join("' '"), outcome.err))
}

/// `SPLAY_GRID_ROWS="1.5s 50"` runs only the rows with these values. The rows with 1,000 nodes take up to six minutes each, so they
/// run only if it names that size, as `scripts/check grid` does.
fn qualify(interface: &str, layer: &str, is_chosen: impl Fn(&Row) -> bool) {
    let wanted = std::env::var("SPLAY_GRID_ROWS").unwrap_or_default();
    for word in wanted.split_whitespace() {
        let mut known = CONDITIONS.iter().map(|(_, values)| values).chain(&INTERNET).chain(&LOSSY);
        assert!(
            known.any(|values| values.contains(&word)),
            "SPLAY_GRID_ROWS: no condition has the value `{word}`"
        );
    }
    let is_affordable =
        |row: &Row| row[5] != "1000" || wanted.split_whitespace().any(|value| value == "1000");
    let rows = rows(interface, layer);
    let is_wanted = |row: &Row| wanted.split_whitespace().all(|value| row.contains(&value));
    let applies = wanted.split_whitespace().all(|value| rows.iter().any(|row| row.contains(&value)));
    assert!(
        !applies || rows.iter().any(is_wanted),
        "SPLAY_GRID_ROWS: no row of {layer} has all of `{wanted}`"
    );
    let rows = rows
        .into_iter()
        .enumerate()
        .filter(|(_, row)| is_affordable(row) && is_chosen(row) && is_wanted(row));
    let failures: Vec<String> =
        rows.filter_map(|(index, row)| run(interface, layer, &row, index + 1)).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// One of the cheap rows, which differs from layer to layer. The recovery test covers faults in the full tier.
fn sample(interface: &str, layer: &str) {
    let mut cheap = rows(interface, layer);
    cheap.retain(|row| row[5] == "4" && LOSSY[1].contains(&row[1]));
    let mut random = SplitMix64::keyed(1, layer.bytes().map(u64::from).sum());
    let chosen = cheap[random.next_u64() as usize % cheap.len()];
    qualify(interface, layer, |row| *row == chosen);
}

/// The full tier samples the first layer of each interface.
macro_rules! layers {
    ($($interface:ident: $($layer:ident)*;)*) => {
        $(#[test]
        #[ignore = "full tier: slow"]
        fn $interface() {
            sample(stringify!($interface), [$(stringify!($layer)),*][0]);
        })*

        mod long {
            $($(#[test]
            #[ignore = "long tier"]
            fn $layer() {
                super::qualify(stringify!($interface), stringify!($layer), |_| true);
            })*)*
        }
    };
}

layers! {
    membership: cyclon hyparview peersampling;
    broadcast: plumtree rumor gossipsub scribe;
    routing: kademlia chord pastry;
    log: raft pbft hotstuff;
}
