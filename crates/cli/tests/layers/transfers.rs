//! Tests the large messages and calls of layers. The reference is the list of what was sent.

use splay_model::seed::SplitMix64;

use super::{says, splay};
use crate::support::{Outcome, Workspace};

const PROGRAM: &str = include_str!("transfers.lua");

fn payloads(outcome: &Outcome, verb: &str) -> Vec<String> {
    let mut found =
        Vec::from_iter(outcome.out.lines().filter_map(|line| Some(line.split_once(verb)?.1.to_owned())));
    found.sort();
    found
}

fn arrives_exactly_once(command: &str, faults: &str) {
    let workspace = Workspace::with(PROGRAM);
    workspace.write("f", faults);
    let command = if faults.is_empty() { command.replace(" --faults=f", "") } else { command.to_owned() };
    let outcome = splay(&workspace, &command).ended(0);
    let (sent, got) = (payloads(&outcome, "sent "), payloads(&outcome, "got "));
    let missing = Vec::from_iter(sent.iter().filter(|payload| !got.contains(payload)));
    assert!(
        sent.len() > 50 && sent == got,
        "{command}, {faults}: {} of {}, without {missing:?}",
        got.len(),
        sent.len()
    );
}

#[test]
#[ignore = "full tier: slow"]
fn every_size_arrives_exactly_once_on_any_network() {
    let networks = [
        ("--latency=1ms", ""),
        ("--loss=1%", ""),
        ("--loss=10% --sandbox", ""),
        ("--loss=10% --latency=500ms", ""),
        // A full queue takes 12 s.
        ("--bandwidth=1Mbps --queueing=fifo -- timeout=30", ""),
        ("--bandwidth=1Mbps --loss=10%", ""),
        ("--latency=uniform(10ms,200ms)", ""),
        ("--loss=3%", "at 0s reorder 30% by 1s"),
        ("--latency=50ms", "from 2s to 4s partition {1} from rest"),
    ];
    for (seed, (options, faults)) in (1..).zip(networks.repeat(3)) {
        arrives_exactly_once(&format!("sim app.lua -n3 --for=2h --seed={seed} --faults=f {options}"), faults);
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn every_size_arrives_on_real_sockets() {
    arrives_exactly_once(
        "run app.lua -n2 --for=8s --seed=1 --faults=f -- pause=0.05 most=5e5",
        "at 0s loss 2%",
    );
}

#[test]
fn faults_select_large_messages_and_calls() {
    let workspace = Workspace::with(PROGRAM);
    for (name, has_calls) in [("bulk.data", true), ("bulk", false)] {
        workspace.write("f", &format!("at 0s loss 100% only {name}"));
        let out = splay(&workspace, "sim app.lua -n2 --for=2m --seed=1 --faults=f").ended(0).out;
        assert_eq!((out.contains("got message"), out.contains("got call")), (false, has_calls), "{out}");
    }
}

/// Node 1 sends 2 MB to each other node, and node 2 prints when they have arrived.
const FAN: &str = "require 'splay.base'
    local self = require('splay.layer').new 'fan'
    function self.on.data(_, last) if last and job.position == 2 then print(misc.time() - job.started) end end
    events.run(function()
      for i = 1, job.position == 1 and arg[1] or 0 do
        self.multicast({ unpack(job.nodes, 2) }, 'data', i == tonumber(arg[1]), ('x'):rep(2e6))
      end
    end)";

#[test]
fn a_transfer_fills_the_link_although_other_receivers_are_dead() {
    let workspace = Workspace::with(FAN);
    workspace.write("f", "at 0s crash {3..6} silently");
    let outcome =
        splay(&workspace, "sim app.lua -n6 --for=1m --bandwidth=8Mbps --latency=5ms --faults=f -- 5");
    let seconds: f64 = outcome.ended(0).lines()[0].parse().expect("a time");
    assert!((10.0..12.5).contains(&seconds), "{seconds}");
}

/// Node 1 sends `arg[2]` messages of `arg[1]` bytes, over links if there's a third argument. Node 2 prints how long they took.
const COPY: &str = "require 'splay.base'
    local self, left = require('splay.layer').new 'copy', tonumber(arg[2])
    local transport = arg[3] and self:links() or self
    function self.on.data()
      left = left - 1
      if left == 0 then print(misc.time() - job.started) end
    end
    events.run(function()
      for i = 1, job.position == 1 and left or 0 do
        transport.send(job.nodes[2], 'data', i, ('x'):rep(tonumber(arg[1])))
      end
    end)";

#[test]
fn large_messages_do_not_flood_an_idle_path() {
    let workspace = Workspace::with(COPY);
    for seed in 1..=6 {
        let mut random = SplitMix64::new(seed);
        let link = ["up", "down", "bandwidth"][seed as usize % 3];
        let (megabits, latency_ms) = (100 << random.below(7), 1 + random.below(60));
        let count = [1, 1, 20][random.below(3) as usize];
        let bytes = (4_000_000 + random.below(8_000_000)) / count;
        let command = format!(
            "sim app.lua --for=1m --groups=all=2:{link}={megabits}Mbps --latency={latency_ms}ms -- {bytes} {count}"
        );
        let seconds = |command: &str| -> f64 {
            splay(&workspace, command).ended(0).lines()[0].parse().expect("a time")
        };
        let (over_tcp, in_parts) = (seconds(&format!("{command} links")), seconds(&command));
        assert!(in_parts < 2.0 * over_tcp, "{command}: {in_parts} s, and {over_tcp} s over TCP");
        // Slow start can overshoot, as it does for TCP.
        let traffic = workspace.result("traffic.csv");
        let repairs = traffic.lines().filter_map(|row| row.split_once("(repair),")?.1.split_once(','));
        let repaired: u32 = repairs.map(|(_, bytes)| bytes.parse::<u32>().expect("bytes")).sum();
        assert!(repaired < bytes * count / 100, "{command}: {traffic}");
    }
}

#[test]
fn large_messages_adapt_to_a_short_queue() {
    let command = "sim app.lua -n2 --for=1m --bandwidth=100Mbps --latency=40ms --queue=20 -- 8e6 1";
    let workspace = Workspace::with(COPY);
    let [over_tcp, in_parts] = [&format!("{command} links"), command]
        .map(|command| splay(&workspace, command).ended(0).lines()[0].parse::<f64>().expect("a time"));
    assert!(workspace.result("traffic.csv").contains("repair"));
    assert!(in_parts < 2.0 * over_tcp, "{in_parts} s, and {over_tcp} s over TCP");
}

#[test]
fn an_overflowing_queue_is_reported() {
    says(&Workspace::with(FAN), "sim app.lua -n2 --for=1s --bandwidth=1Mbps -- 40", 0, "64 MiB were queued");
}

#[test]
fn a_payload_counts_as_one_message_whatever_its_size() {
    let workspace = Workspace::with(
        "require 'splay.base'
        local layer = require('splay.layer').new 'sizes'
        function layer.on.data() end
        events.run(function()
          for _, size in ipairs { 10, 2000, 50000, 300000, 2000 } do
            layer.send(job.nodes[3 - job.position], 'data', ('x'):rep(size))
            events.sleep(20)
          end
        end)",
    );
    for loss in ["0%", "5%"] {
        splay(&workspace, &format!("sim app.lua -n2 --for=2m --seed=1 --loss={loss}")).ended(0);
        let traffic = workspace.result("traffic.csv");
        let rows = traffic.lines().filter_map(|line| line.split_once("(all),")?.1.split_once(','));
        assert_eq!(rows.map(|(messages, _)| messages.parse::<u32>().unwrap()).sum::<u32>(), 10, "{traffic}");
        let counters = workspace.result("counters.csv");
        let counts = counters.lines().filter_map(|line| line.split(',').nth(2)?.parse::<u32>().ok());
        assert_eq!(counts.sum::<u32>(), 10, "{counters}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_private_job_drops_no_message_that_only_its_proof_makes_too_large() {
    let workspace = Workspace::with(
        "require 'splay.base'
        local self = require('splay.layer').new 'bulk'
        function self.on.data(_, bytes) print('got ' .. #bytes) end
        events.run(function()
          events.sleep(0.5)
          self.send(job.nodes[3 - job.position], 'data', ('x'):rep(65480))
          events.sleep(1.5)
          events.exit()
        end)",
    );
    let outcome =
        crate::support::testbed::inside(&workspace, 2, "splay submit app.lua -n 2 --wait 2>&1").ended(0);
    assert_eq!(payloads(&outcome, "got "), ["65480"; 2], "{outcome:#?}");
    assert!(!outcome.out.contains("dropped"), "{outcome:#?}");
}

/// Node 1 sends 100 kB of each of two kinds every half second for a minute. Node 2 prints when each `data` was sent, and its delay.
const STREAMS: &str = "require 'splay.base'
    local self = require('splay.layer').new 'two'
    function self.on.other() end
    function self.on.data(_, at) print(at - job.started, misc.time() - at) end
    events.run(function()
      for _ = 1, job.position == 1 and 120 or 0 do
        for _, kind in ipairs { 'other', 'data' } do self.send(job.nodes[2], kind, misc.time(), ('x'):rep(1e5)) end
        events.sleep(0.5)
      end
    end)";

fn times_and_delays(options: &str, faults: &str) -> Vec<(f64, f64)> {
    let workspace = Workspace::with(STREAMS);
    workspace.write("f", faults);
    let outcome =
        splay(&workspace, &format!("sim app.lua -n2 --for=20m --seed=1 --faults=f {options}")).ended(0);
    let parse =
        |line: &str| line.split_once('\t').and_then(|(at, delay)| at.parse().ok().zip(delay.parse().ok()));
    outcome.lines().iter().map(|line| parse(line).expect("two numbers")).collect()
}

#[test]
fn a_fault_that_drops_one_kind_does_not_hold_up_another() {
    let arrivals = times_and_delays("--latency=20ms --bandwidth=20Mbps", "at 0s loss 100% only two.other");
    assert!(arrivals.len() == 120 && arrivals[10..].iter().all(|(_, delay)| *delay < 0.2), "{arrivals:?}");
}

#[test]
fn messages_sent_into_a_long_partition_are_lost() {
    let arrivals = times_and_delays("--latency=20ms", "from 10s to 30s partition {1} from rest");
    let sent_in = |from: f64, to: f64| arrivals.iter().filter(|(at, _)| (from..to).contains(at)).count();
    assert_eq!([sent_in(0.0, 9.9), sent_in(9.9, 25.0), sent_in(29.9, 60.0)], [20, 0, 60], "{arrivals:?}");
}

#[test]
#[ignore = "full tier: slow"]
fn megabytes_arrive_at_heavy_loss() {
    for fault in ["at 0s loss 10%", "at 0s loss 10% in bursts of 4"] {
        let workspace = Workspace::with(include_str!("like_tcp.lua"));
        workspace.write("f", fault);
        for latency in ["1ms", "20ms", "1.5s"] {
            let command =
                format!("sim app.lua -n40 --for=5h --seed=1 --faults=f --latency={latency} -- bytes=1e6");
            assert_eq!(splay(&workspace, &command).ended(0).lines().len(), 20, "{fault}, {latency}");
        }
    }
}

/// A few messages are lost all the same, because a long burst at their very start looks like an outage.
#[test]
#[ignore = "full tier: slow"]
fn bursts_on_a_long_path_are_not_taken_for_a_dead_receiver() {
    let workspace = Workspace::with(include_str!("like_tcp.lua"));
    workspace.write("f", "at 0s loss 10% in bursts of 4");
    let arrivals = |seed| {
        let command =
            format!("sim app.lua -n40 --for=5h --seed={seed} --faults=f --latency=1.5s -- bytes=1e6");
        splay(&workspace, &command).ended(0).lines().len()
    };
    let arrived: usize = (1..=8).map(arrivals).sum();
    assert!(arrived >= 152, "{arrived} of 160");
}

#[test]
fn a_run_reports_dropped_messages_if_a_large_one_does_not_arrive() {
    let workspace = Workspace::with(include_str!("like_tcp.lua"));
    let mut incomplete = 0;
    for seed in 1..=24 {
        let mut random = SplitMix64::new(seed);
        let fault = match seed % 4 {
            0 => "at 0s loss 1%".to_owned(),
            1 => format!("at 0s loss 30% in bursts of {}", 4 + random.below(12)),
            2 => format!("from 15s to {}s partition {{1}} from rest", 17 + random.below(50)),
            _ => "at 15s crash {1} silently".to_owned(),
        };
        workspace.write("f", &fault);
        let (latency, bytes) = (1 + random.below(1500), 2000 << random.below(6));
        let command = format!(
            "sim app.lua -n10 --for=1h --seed={seed} --faults=f --latency={latency}ms -- bytes={bytes}"
        );
        let is_complete = splay(&workspace, &command).ended(0).lines().len() == 5;
        let summary = workspace.summary();
        let mut departures = summary["departures"].as_array().into_iter().flatten();
        let is_reported = departures.any(|departure| departure["kind"] == "dropped_messages");
        // A message can arrive although its receipts don't.
        assert!(is_complete || is_reported, "{command}, {fault}");
        assert!(seed % 4 != 0 || !is_reported, "{command}, {fault}");
        incomplete += u32::from(!is_complete);
    }
    assert!(incomplete >= 12, "{incomplete}");
}

#[test]
fn traces_show_the_contents_of_a_message_in_parts() {
    let workspace = Workspace::with(COPY);
    splay(&workspace, "sim app.lua -n2 --for=1s --record=r -- 3000 1").ended(0);
    says(&workspace, "replay r --list", 0, "copy.data, part 3 of 3");
    let stepped = Outcome::of(workspace.splay(&[
        "replay",
        "r",
        "--until=0s",
        "--instance=2",
        "-e",
        ":next",
        "-e",
        ":next",
    ]))
    .ended(0)
    .out;
    assert!(stepped.contains("copy.data(1, \"xxx"), "{stepped}");
}

#[test]
fn a_last_message_that_fits_a_datagram_leaves_before_its_sender() {
    for ending in ["events.exit()", "self:stop()"] {
        let workspace = Workspace::with(&format!(
            "require 'splay.base'
            local self = require('splay.layer').new 'last'
            function self.on.words(_, text) print(#text) end
            events.run(function()
              if job.position == 2 then return end
              for _, bytes in ipairs {{ 60000, 70000, 50000 }} do self.send(job.nodes[2], 'words', ('x'):rep(bytes)) end
              {ending}
            end)"
        ));
        let outcome = splay(&workspace, "sim app.lua -n2 --for=1m").ended(0);
        assert!(
            outcome.lines() == ["60000", "50000"] && outcome.err.contains("`last.words` were dropped"),
            "{outcome:#?}"
        );
    }
}
