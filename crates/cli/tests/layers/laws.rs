//! Checks that the bundled protocols are fair baselines: their defaults suit a slow network, and their costs grow with the number of
//! nodes as their papers say. `SPLAY_LAWS_SEED=N` tries another seed.
#![expect(clippy::print_stdout, reason = "a line for each run shows how close it came")]

use super::{application_after, splay};
use crate::support::Workspace;

fn seed() -> u64 {
    std::env::var("SPLAY_LAWS_SEED").map_or(1, |seed| seed.parse().expect("a seed"))
}

/// Runs a program whose nodes each print `N` numbers, and returns them by node.
fn numbers<const N: usize>(program: &str, command: &str) -> Vec<[f64; N]> {
    let outcome = splay(&Workspace::with(program), command).ended(0);
    let parse = |line: &str| {
        let numbers = Vec::from_iter(line.split_whitespace().map(|word| word.parse().expect("a number")));
        numbers.try_into().unwrap_or_else(|_| panic!("splay {command}: `{line}`"))
    };
    outcome.lines().iter().map(|line| parse(line)).collect()
}

fn sums<const N: usize>(rows: &[[f64; N]]) -> [f64; N] {
    std::array::from_fn(|column| rows.iter().map(|row| row[column]).sum())
}

/// Compares a steady load on a network with the same load on one that is ten times slower. A node that suspects a live peer shows
/// as a change of neighbours, keys or leader, as a failed request, or as extra messages.
fn suits_a_slower_network(interface: &str, layer: &str, fast_ms: u32) {
    let (total, members) =
        if interface == "log" { (7, "1,2,3,4") } else { (12, "1,2,3,4,5,6,7,8,9,10,11,12") };
    let sandbox = if layer == "raft" { " --sandbox" } else { "" };
    let run = |ms: u32| {
        let command = format!(
            "sim app.lua -n{total} --seed={} --latency={ms}ms{sandbox} -- interface={interface} layer={layer} \
             members={members} survivors={total} from={} drain=90",
            seed(),
            30 + ms / 10,
        );
        (sums::<6>(&numbers(include_str!("recovery.lua"), &command)), command)
    };
    let ([.., usual], _) = run(fast_ms);
    let ([changes, repeated, expected, seen, _, messages], command) = run(10 * fast_ms);
    let report = format!(
        "{changes} changes, {seen} of {expected} results, {messages} messages instead of {usual}, {repeated} retransmissions"
    );
    println!("{layer}, {} ms: {report}", 10 * fast_ms);
    let is_calm = changes == 0.0 && expected > 0.0 && seen == expected;
    assert!(is_calm && messages <= 1.25 * usual && repeated <= 0.05 * messages, "splay {command}: {report}");
}

/// From round trips of 300 ms, which are long for the Internet, to 3 s. The long tier has the other layers.
#[test]
#[ignore = "full tier: slow"]
fn pbft_suits_a_slower_network() {
    suits_a_slower_network("log", "pbft", 150);
}

macro_rules! slow_networks {
    ($($interface:ident: $($layer:ident)*;)*) => {
        mod slow_network {
            mod long {
                $($(#[test]
                #[ignore = "long tier"]
                fn $layer() {
                    for fast_ms in [150, 20] {
                        super::super::suits_a_slower_network(stringify!($interface), stringify!($layer), fast_ms);
                    }
                })*)*
            }
        }
    };
}

slow_networks! {
    membership: cyclon hyparview peersampling;
    broadcast: plumtree rumor gossipsub scribe;
    routing: kademlia chord pastry;
    log: raft pbft hotstuff;
}

/// Checks that a quantity grows at most as a power of log n from 250 to 2,500 nodes. It mustn't shrink either, as it would if the
/// protocol slowed down.
fn grows_as_log_to_the(power: i32, what: &str, measure: impl Fn(u32) -> f64) {
    let (small, large) = (measure(250), measure(2500));
    let most = 1.25 * (2500_f64.ln() / 250_f64.ln()).powi(power);
    let report = format!("{what}, seed {}: {small:.2} with 250 nodes, and {large:.2} with 2,500", seed());
    println!("{report}");
    assert!((0.8..=most).contains(&(large / small)), "{report}");
}

#[test]
#[ignore = "full tier: slow"]
fn an_epidemic_takes_logarithmic_time() {
    grows_as_log_to_the(1, "epidemic", |nodes| {
        let workspace = application_after(
            "local show = print
             function print(text) if text:find '^infected' then show(misc.time() - job.started) end end",
            "epidemic",
        );
        let outcome = splay(&workspace, &format!("sim app.lua -n{nodes} --seed={}", seed())).ended(0);
        outcome.lines().iter().map(|line| line.parse().expect("seconds")).fold(0.0, f64::max)
    });
}

mod long {
    use super::{grows_as_log_to_the, numbers, seed, sums};

    /// Each node prints the messages that it sends in 20 s, once all have joined, and when it gets a value that is broadcast next.
    const PROGRAM: &str = "require 'splay.base'
        local layer, delay = require(arg[1]).start {}, 0
        local function now() return misc.time() - job.started end
        local function sent()
          local sum = 0
          for _, count in pairs(require('splay.messages').counts()) do sum = sum + count.sent end
          return sum
        end
        if layer.broadcast then layer:watch('deliver', function() delay = now() - 50 end) end
        events.run(function()
          events.sleep(30)
          local before = sent()
          events.sleep(20)
          local cost = sent() - before
          if layer.broadcast and job.position == 1 then layer:broadcast 'x' end
          events.sleep(layer.broadcast and 6 or 0)
          print(cost, delay)
          os.exit(0)
        end)";

    fn run(layer: &str, nodes: u32) -> Vec<[f64; 2]> {
        numbers(PROGRAM, &format!("sim app.lua -n{nodes} --seed={} -- {layer}", seed()))
    }

    /// The powers of log n: a round of Chord or Pastry contacts at most O(log n) nodes, and Kademlia refreshes O(log n) buckets with
    /// a lookup each.
    macro_rules! tests {
        (maintenance: $($layer:ident $power:literal)*; broadcast: $($channel:ident)*;) => {
            $(#[test]
            #[ignore = "long tier"]
            fn $layer() {
                let cost = |nodes| sums(&run(stringify!($layer), nodes))[0] / f64::from(nodes);
                grows_as_log_to_the($power, concat!("messages per node of ", stringify!($layer)), cost);
            })*

            $(#[test]
            #[ignore = "long tier"]
            fn $channel() {
                let delay = |nodes| sums(&run(stringify!($channel), nodes))[1] / f64::from(nodes);
                grows_as_log_to_the(1, concat!("mean delay of ", stringify!($channel)), delay);
            })*
        };
    }

    tests! {
        maintenance: cyclon 0 peersampling 0 hyparview 0 chord 1 pastry 1 kademlia 2;
        broadcast: rumor plumtree gossipsub scribe;
    }
}
