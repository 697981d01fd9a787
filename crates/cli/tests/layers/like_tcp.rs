//! Compares a layer's large messages with the same messages over its reliable links, which the TCP model carries.
#![expect(clippy::print_stdout, reason = "the comparisons print a line for each scenario")]

use std::ops::Range;

use splay_model::seed::SplitMix64;

use super::splay;
use crate::support::{Outcome, Workspace};

const PROGRAM: &str = include_str!("like_tcp.lua");

/// The mean delay in seconds, over all receivers.
fn mean_delay(command: &str, receivers: usize) -> f64 {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("lossy.txt", "at 0s loss 1%");
    // Underscores stand for the spaces in a rule.
    let words = Vec::from_iter(command.split_whitespace().map(|word| word.replace('_', " ")));
    let outcome = Outcome::of(workspace.splay(&Vec::from_iter(words.iter().map(String::as_str)))).ended(0);
    let delays = Vec::from_iter(
        outcome.out.lines().filter_map(|line| line.split_once("delay ")?.1.parse::<f64>().ok()),
    );
    assert_eq!(delays.len(), receivers, "{command}: some messages never arrived");
    delays.iter().sum::<f64>() / receivers as f64
}

/// The layer's mean delay over some seeds, relative to that of reliable links.
fn compare(command: &str, receivers: usize, seeds: Range<u64>) -> f64 {
    let [layer, links] = ["layer", "links"].map(|over| {
        let commands =
            seeds.clone().map(|seed| command.replace(" -- ", &format!(" --seed={seed} -- over={over} ")));
        commands.map(|command| mean_delay(&command, receivers)).sum::<f64>() / seeds.clone().count() as f64
    });
    println!("{:.2}: {layer:.5} s against {links:.5} s for {command}, seeds {seeds:?}", layer / links);
    layer / links
}

/// Draws a network and a load that TCP sustains on it. Returns the command and its number of receivers.
fn scenario(seed: u64, max_bytes: f64) -> (String, usize) {
    let mut random = SplitMix64::keyed(1, seed);
    let [senders, kind_of_loss, is_stream, is_fifo] =
        [4, 3, 2, 3].map(|choices| random.below(choices) as usize);
    let senders = [1.0, 1.0, 4.0, 20.0][senders];
    let load = 0.05 + 0.65 * random.unit();
    let mut between = |least: f64, most: f64| least * (most / least).powf(random.unit());
    let (bits_per_second, latency) = (between(1e6, 1e10).round(), between(1e-4, 0.15));
    let (loss, bytes) =
        ([0.0, between(0.001, 0.02), 0.02][kind_of_loss], between(1500.0, 4e6 / senders).round());
    let count = if is_stream == 1 { (4e6 / senders / bytes).clamp(1.0, 200.0).floor() } else { 1.0 };

    // The link, the send buffer, and the formula of Mathis et al. with an allowance for timeouts.
    let limits =
        [bits_per_second / 8.0 / senders, 1e6 / latency, 1448.0 / (2.0 * latency + 0.2 * loss) / loss.sqrt()];
    let gap = (bytes / limits.into_iter().fold(f64::MAX, f64::min) / load).min(10.0);
    // Rare timeouts dominate the mean, so each team is one more draw.
    let messages = senders * count;
    let teams =
        if loss == 0.0 { 1.0 } else { (100.0 / loss).min(max_bytes / bytes.max(20_000.0)) / messages };
    let (teams, queueing) = (teams.ceil() as usize, if is_fifo == 0 { "fifo" } else { "fair" });
    let command = format!(
        "sim app.lua -n{} --for=1h --bandwidth={bits_per_second}bps --latency={:.3}ms --loss={:.3}% \
         --queueing={queueing} -- senders={senders} bytes={bytes} count={count} gap={gap:.6}",
        teams * (senders as usize + 1),
        latency * 1e3,
        loss * 100.0,
    );
    (command, teams)
}

/// Adds jitter, reordering or an outage, as an option. The messages start after 16 s.
fn disturbed(seed: u64, (command, teams): (String, usize)) -> (String, usize) {
    let mut random = SplitMix64::keyed(2, seed);
    let kind = random.below(3);
    let mut between = |least: f64, most: f64| least * (most / least).powf(random.unit());
    let option = match kind {
        0 => format!("--jitter={:.3}ms", between(0.1, 10.0)),
        1 => format!("--faults=at_0s_reorder_{:.1}%_by_{:.3}ms", between(1.0, 25.0), between(0.1, 10.0)),
        _ => {
            format!("--faults=at_{:.3}s_loss_100%_for_{:.3}s", 16.0 + between(0.001, 1.0), between(0.05, 3.0))
        }
    };
    (command.replace(" -- ", &format!(" {option} -- ")), teams)
}

fn delays_agree(seeds: Range<u64>, draw: impl Fn(u64) -> (String, usize)) {
    let mut factors = Vec::new();
    for seed in seeds {
        let (command, teams) = draw(seed);
        let factor = |seeds| compare(&command, teams, seeds).ln().abs().exp();
        // On a fast network, one timeout takes as long as hundreds of messages, so a larger sample has to decide.
        let first = factor(seed..seed + 1);
        factors.push((if first > 1.5 { factor(1000..1020) } else { first }, command));
    }
    factors.sort_by(|one, other| one.0.total_cmp(&other.0));
    let (median, (worst, command)) = (factors[factors.len() / 2].0, &factors[factors.len() - 1]);
    println!("the median factor is {median:.2}, and the worst {worst:.2}");
    assert!(median <= 1.6 && *worst <= 2.0, "median {median}, and {worst} for {command}");
}

#[test]
#[ignore = "full tier: slow"]
fn delays_agree_on_some_networks() {
    delays_agree(0..8, |seed| scenario(seed, 2e7));
}

#[test]
#[ignore = "full tier: slow"]
fn a_little_jitter_or_reordering_slows_nothing_down() {
    for network in [
        "--latency=50ms --jitter=1ms",
        "--latency=normal(50ms,0.1ms)",
        "--latency=50ms --bandwidth=100Mbps --faults=at_0s_reorder_5%_by_2ms",
        "--latency=0.2ms --bandwidth=1Gbps --faults=at_0s_reorder_5%_by_2ms",
    ] {
        let ratio = compare(&format!("sim app.lua -n8 --for=1m {network} -- bytes=1e6"), 4, 1..2);
        assert!((0.5..2.0).contains(&ratio), "{network}: {ratio}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn jitter_is_not_taken_for_loss() {
    for latency in ["uniform(10ms,90ms)", "normal(40ms,5ms)"] {
        let ratio = compare(
            &format!("sim app.lua -n16 --for=1h --bandwidth=50Mbps --latency={latency} -- bytes=2e6"),
            8,
            1..2,
        );
        assert!((0.5..2.0).contains(&ratio), "{latency}: {ratio}");
    }
}

/// The first flights have several spurious losses in a row.
#[test]
#[ignore = "full tier: slow"]
fn jitter_above_the_latency_does_not_end_slow_start() {
    let network = "--latency=0.66ms --bandwidth=6Gbps --jitter=2.8ms";
    let ratio = compare(&format!("sim app.lua -n100 --for=1m {network} -- bytes=9e5"), 50, 1..2);
    assert!((0.5..2.0).contains(&ratio), "{ratio}");
}

/// The layer hasn't measured the path yet, whereas the link has had its handshake.
#[test]
fn a_short_outage_delays_the_first_message_as_on_a_link() {
    let outage = "--faults=at_16s_loss_100%_for_0.1s";
    let ratio =
        compare(&format!("sim app.lua -n2 --for=1m --latency=3ms {outage} -- bytes=5e3 gap=0.05"), 1, 1..2);
    assert!((0.5..2.0).contains(&ratio), "{ratio}");
}

/// In these runs, two repairs are lost while nothing else is in flight. Losing the next repair too would cost a timeout.
#[test]
#[ignore = "full tier: slow"]
fn the_next_message_reveals_a_lost_repair() {
    let network = "--bandwidth=5167510875bps --latency=0.392ms --loss=0.368% --queueing=fair";
    let command = format!("sim app.lua -n52 --for=1h {network} -- bytes=42094 count=95 gap=0.007157");
    let ratio = compare(&command, 26, 1000..1002);
    assert!((0.8..1.25).contains(&ratio), "{ratio}");
}

#[test]
fn there_is_no_cliff_at_the_largest_datagram() {
    let [below, above] = [60_000, 70_000].map(|bytes| {
        mean_delay(&format!("sim app.lua -n2 --for=1m --bandwidth=20Mbps --latency=50ms -- bytes={bytes}"), 1)
    });
    assert!((1.0..1.1).contains(&(above / below)), "{below} s and {above} s");
}

/// Nodes 2 and 3 keep node 1's downlink busy, one over a link and one with the layer. Node 1 prints the layer's share.
const SHARE: &str = "require 'splay.base'
    local self, got = require('splay.layer').new 'share', { 0, 0, 0 }
    local transports = { self:links(), self:links(), self }
    function self.on.data(_, sender) got[sender] = got[sender] + 1 end
    events.run(function()
      if job.position == 1 then
        events.sleep(60)
        return print(got[3] / (got[2] + got[3]))
      end
      for _ = 1, 600 do
        transports[job.position].send(job.nodes[1], 'data', job.position, ('x'):rep(1e5))
        events.sleep(0.1)
      end
    end)";

#[test]
#[ignore = "full tier: slow"]
fn a_layer_and_a_connection_share_a_link() {
    let workspace = Workspace::with(SHARE);
    for queue in [
        "--queueing=fair",
        "--queueing=fifo",
        "--queueing=fifo --queue=100",
        "--queueing=fifo --queue=20",
        "--loss=1%",
    ] {
        for latency in ["2ms", "40ms"] {
            let command = format!(
                "sim app.lua --groups=a=1:down=5Mbps,b=2 --for=61s --seed=1 --latency={latency} {queue}"
            );
            let share: f64 = splay(&workspace, &command).ended(0).lines()[0].parse().expect("a share");
            println!("{share:.2} for {command}");
            assert!((1.0 / 3.0..2.0 / 3.0).contains(&share), "{command}: {share}");
        }
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn delays_agree_on_all_networks() {
        delays_agree(0..150, |seed| scenario(seed, 1e8));
    }

    #[test]
    #[ignore = "long tier"]
    fn delays_agree_on_disturbed_networks() {
        delays_agree(0..60, |seed| disturbed(seed, scenario(seed, 2e7)));
    }

    #[test]
    #[ignore = "long tier"]
    fn delays_agree_on_real_sockets() {
        for (network, load, teams) in [
            ("--groups=all=2:bandwidth=20Mbps --latency=100ms", "bytes=1e5 count=50 gap=0.1", 1),
            ("--groups=all=2:bandwidth=1Gbps --latency=50ms", "bytes=1e5 count=200 gap=0.016", 1),
            ("--groups=all=9:bandwidth=50Mbps --latency=5ms", "senders=8 bytes=1e6", 1),
            ("--groups=all=60:bandwidth=50Mbps --latency=20ms --faults=lossy.txt", "bytes=5e5", 30),
        ] {
            let ratio = compare(&format!("run app.lua --for=10s {network} -- start=2 {load}"), teams, 1..2);
            assert!((0.5..2.0).contains(&ratio), "{network}, {load}: {ratio}");
        }
    }
}
