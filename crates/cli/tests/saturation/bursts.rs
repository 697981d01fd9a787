//! Compares random bursts of datagrams with [`textbook`]. Six nodes are at three sites in a row.

use std::ops::Range;

use splay_model::seed::SplitMix64;

use super::textbook::{self, Packet, Step};
use super::*;

const PROGRAM: &str = "
require 'splay.base'
local udp, start = require('splay.socket').udp(), misc.time()
udp:setsockname('*', job.me.port)
for number, burst in ipairs(arg) do
  local at, from, to, count, bytes = unpack(misc.split(burst, ':'))
  events.thread(function()
    if from + 1 ~= job.position then return end
    events.sleep(tonumber(at))
    local peer = job.nodes[to + 1]
    for _ = 1, count do udp:sendto(string.char(number - 1):rep(bytes), peer.ip, peer.port) end
  end)
end
events.run(function()
  while true do print(udp:receivefrom():byte(), misc.time() - start) end
end)";

const NODES: usize = 6;
const BURSTS: usize = 10;
const WITHIN_SITE: f64 = 0.001;

/// The tolerance is this share, plus a few packets.
const TOLERANCE: (f64, f64) = (0.05, 4.0);

/// Returns the number of datagrams that were dropped.
fn compare(seed: u64) -> usize {
    let (workspace, mut random) = (Workspace::with(PROGRAM), SplitMix64::new(seed));
    let mut draw = |range: Range<usize>| range.start + random.below(range.len() as u32) as usize;
    // The uplinks, the downlinks, and both directions between neighbouring sites. Odd rates avoid ties.
    let mut rates = Vec::from_iter((0..2 * NODES + 4).map(|_| draw(4_000_000..20_000_000) as f64));
    rates.iter_mut().filter(|_| draw(0..3) == 0).for_each(|rate| *rate = f64::INFINITY);
    let shared = |from: usize, to: usize| 2 * NODES + from + to - usize::from(from < to);
    let latencies = [0; 2].map(|_| draw(5..100) as f64 / 1e3);
    let (is_fifo, queue) = (draw(0..2) == 0, [20, 1000][draw(0..2)]);
    let (isolated, cut_from, cut_ms) = (draw(0..NODES), draw(1000..1300), draw(10..100));

    let rate = |form: &str, link: usize| {
        if rates[link].is_finite() { form.replace('#', &rates[link].to_string()) } else { String::new() }
    };
    let mut graph = "graph [ directed 1\n".to_owned();
    for site in 0..3 {
        graph += &format!(
            "node [ id {site} label \"s{site}\" ] edge [ source {site} target {site} latency \"{WITHIN_SITE}s\" ]\n"
        );
    }
    for (from, to) in [(0, 1), (1, 0), (1, 2), (2, 1)] {
        let (latency, limit) =
            (latencies[usize::min(from, to)], rate("bandwidth \"#bps\"", shared(from, to)));
        graph += &format!("edge [ source {from} target {to} latency \"{latency}s\" {limit} ]\n");
    }
    workspace.write("net.gml", &(graph + "]"));
    workspace.write(
        "cut.faults",
        &format!("from {cut_from}ms to {}ms partition {{{}}} from rest", cut_from + cut_ms, isolated + 1),
    );
    let group = |node| {
        format!("g{node}=1{}{}@s{}", rate(":up=#bps", node), rate(":down=#bps", NODES + node), node / 2)
    };
    let (groups, queueing) =
        (Vec::from_iter((0..NODES).map(group)).join(","), if is_fifo { "fifo" } else { "fair" });
    let mut command = format!(
        "sim app.lua --for 5s --topology net.gml --faults cut.faults --groups {groups} --queue {queue} --queueing {queueing} --"
    );

    let (mut packets, mut starts) = (Vec::new(), Vec::new());
    for burst in 0..BURSTS {
        let (at, from, count, bytes) =
            (draw(1_000_000..1_200_000) as f64 / 1e6, draw(0..NODES), draw(10..60), draw(700..1400));
        let to = (from + draw(1..NODES)) % NODES;
        command += &format!(" {at}:{from}:{to}:{count}:{bytes}");
        let mut steps = vec![Step::Link(from)];
        let cut = Step::Cut(cut_from as f64 / 1e3, (cut_from + cut_ms) as f64 / 1e3);
        steps.extend([from, to].contains(&isolated).then_some(cut));
        steps.extend((from / 2 == to / 2).then_some(Step::Wait(WITHIN_SITE)));
        let mut site = from / 2;
        while site != to / 2 {
            let next = if site < to / 2 { site + 1 } else { site - 1 };
            steps.extend([Step::Link(shared(site, next)), Step::Wait(latencies[site.min(next)])]);
            site = next;
        }
        steps.push(Step::Link(NODES + to));
        steps.retain(|step| !matches!(step, Step::Link(link) if rates[*link].is_infinite()));
        let packet = || Packet {
            burst,
            flow: (from, to),
            bytes: bytes as f64 + 28.0,
            at,
            steps: steps.clone().into_iter(),
        };
        packets.extend(std::iter::repeat_with(packet).take(count));
        starts.push(at);
    }

    let sent = packets.len();
    let expected = textbook::arrivals(&rates, is_fifo, queue, packets);
    let found = Vec::from_iter(
        printed(&succeeds(&workspace, &command)).iter().map(|line| (line[0] as usize, line[1])),
    );
    let packet_time = 12_000.0 / rates.iter().copied().fold(f64::INFINITY, f64::min);
    for (burst, start) in starts.iter().enumerate() {
        let [expected, found] = [&expected, &found]
            .map(|all| Vec::from_iter(all.iter().filter(|own| own.0 == burst).map(|own| own.1 - start)));
        let is_near = |found: f64, expected: f64, packet: f64| {
            (found - expected).abs() <= TOLERANCE.0 * expected + TOLERANCE.1 * packet
        };
        // A partition can fall between two packets of a burst, and one more may slip through before it.
        let has_partner = |time: &f64| expected.iter().any(|other| is_near(*time, *other, packet_time));
        let are_on_time = if found.len() == expected.len() {
            found
                .last()
                .zip(expected.last())
                .is_none_or(|(found, expected)| is_near(*found, *expected, packet_time))
        } else {
            found.iter().filter(|time| !has_partner(time)).count() <= found.len().abs_diff(expected.len())
        };
        assert!(
            is_near(found.len() as f64, expected.len() as f64, 1.0) && are_on_time,
            "seed {seed}, burst {burst}: {found:.4?} instead of {expected:.4?}\nsplay {command}"
        );
    }
    let drops = workspace.result("drops.csv");
    let counted: usize =
        drops.lines().skip(1).map(|row| row.rsplit(',').next().unwrap().parse::<usize>().unwrap()).sum();
    assert_eq!(counted, sent - found.len(), "seed {seed}: {drops}");
    counted
}

#[test]
#[ignore = "full tier: slow"]
fn bursts_arrive_as_in_the_textbook() {
    let drops = Vec::from_iter((0..20).map(compare));
    assert!(drops.contains(&0) && drops.iter().any(|drops| *drops > 100), "{drops:?}");
}

mod long {
    #[test]
    #[ignore = "long tier"]
    fn many_bursts_arrive_as_in_the_textbook() {
        (20..400).for_each(|seed| _ = super::compare(seed));
    }
}
