//! Links whose rate varies, bursty loss, and the queues of nodes that are paused or lose power.

use super::*;
use crate::support::experiment::{column, experiment};
use crate::support::testbed::inside;

/// Node 1 sends as fast as it can. Node 2 prints the kilobytes that it has received in each second.
const DOWNLOAD: &str = "
require 'splay.base'
local socket, measure, received = require 'splay.socket', require 'splay.measure', {}
events.thread(function()
  if job.position == 1 then
    events.sleep(0.2)
    local connection, block = assert(socket.connect(job.nodes[2].ip, job.nodes[2].port)), ('x'):rep(10000)
    while connection:send(block) do end
    return
  end
  local connection = assert(assert(socket.bind('0.0.0.0', job.me.port)):accept())
  while connection:receive(1000) do
    local second = math.floor(misc.time() - job.started)
    received[second] = (received[second] or 0) + 1
  end
end)
events.run(function()
  events.sleep(job.started + 5.2 - misc.time())
  for second = 1, job.position == 2 and 4 or 0 do print(received[second] or 0) measure('kB', received[second] or 0) end
  events.exit()
end)";

/// Node 1 sends `arg[1]` numbered messages of 1,200 bytes, one every `arg[2]` seconds. Node 2 prints their numbers and times.
const FEED: &str = "
require 'splay.base'
local udp = require('splay.socket').udp()
assert(udp:setsockname('0.0.0.0', job.me.port))
events.run(function()
  if misc.time() > job.started + 0.9 then return end
  events.sleep(1)
  for number = 1, job.position == 1 and tonumber(arg[1]) or 0 do
    udp:sendto(('%-10d'):format(number) .. (' '):rep(1190), job.nodes[2].ip, job.nodes[2].port)
    if arg[2] ~= '0' then events.sleep(tonumber(arg[2])) end
  end
  while job.position == 2 do
    print(tonumber((udp:receive())), misc.time() - job.started)
    if arg[3] then events.sleep(tonumber(arg[3])) end
  end
end)";

/// Three ways to say the same: 2.4, 1.2, 4.8 and 1.2 Mbit/s in the seconds 1 to 4.
fn with_schedules() -> Workspace {
    let (workspace, mbps) = (Workspace::with(DOWNLOAD), [2.4, 2.4, 1.2, 4.8, 1.2, 1.2]);
    let seconds = || mbps.iter().enumerate();
    let rules = seconds().map(|(second, rate)| format!("at {second}s downlink {rate}Mbps of {{2}}\n"));
    workspace.write("rules.faults", &String::from_iter(rules));
    let rows = seconds().map(|(second, rate)| format!("{second};{}\r\n", rate.to_string().replace('.', ",")));
    std::fs::create_dir(workspace.path().join("net")).unwrap();
    workspace.write("net/drive test.csv", &format!("Time (s);Rate (Mbit/s)\r\n{}", String::from_iter(rows)));
    workspace.write("net/table.faults", "at 0s uplink trace \"drive test.csv\" of {1}");
    let packets = |(second, rate): (usize, &f64)| {
        let count = (rate * 1e6 / 12e3).round() as usize;
        (1..=count).map(move |packet| format!("{}\n", 1000 * second + 1000 * packet / count))
    };
    workspace.write("lte.down", &String::from_iter(seconds().flat_map(packets)));
    workspace.write("mahimahi.faults", "at 0s downlink trace lte.down of {2}");
    workspace
}

const SCRIPTS: [&str; 3] = ["rules.faults", "net/table.faults", "mahimahi.faults"];

#[track_caller]
fn assert_follows_the_schedule(outcome: &Outcome, tolerance: f64) {
    let expected = [2.4, 1.2, 4.8, 1.2].map(|mbps| mbps * 125.0 * 1448.0 / 1500.0);
    let found = printed(outcome).concat();
    let is_near = |(found, expected): (&f64, f64)| (found / expected - 1.0).abs() < tolerance;
    assert!(
        found.len() == 4 && found.iter().zip(expected).all(is_near),
        "{found:?}, not {expected:?}: {}",
        outcome.err
    );
}

#[test]
fn a_connection_follows_rules_and_traces() {
    let workspace = with_schedules();
    for script in SCRIPTS {
        // A rule can also raise the rate of a link that the node already has.
        for options in ["", "--groups a=1:down=1Mbps,b=1:up=1Mbps", "--queueing fifo"] {
            let command =
                format!("sim app.lua -n 2 --latency 1ms --faults {script} {options} --record run.rec");
            assert_follows_the_schedule(&succeeds(&workspace, &command), 0.025);
        }
    }
    workspace.write(
        "rules.faults",
        "at 0s downlink 2.4Mbps\nat 2s downlink 1.2Mbps\nfrom 0s to 9s uplink 9Mbps\n",
    );
    let raised =
        succeeds(&workspace, "sim app.lua -n 2 --latency 1ms --bandwidth 100kbps --faults rules.faults");
    assert!((280.0..295.0).contains(&printed(&raised)[0][0]), "{}", raised.out);
    std::fs::remove_file(workspace.path().join("lte.down")).unwrap();
    succeeds(&workspace, "replay run.rec");
    let missing = Outcome::of(workspace.splay(&["sim", "app.lua", "--faults", "mahimahi.faults"])).ended(3);
    assert!(missing.err.contains("lte.down"), "{}", missing.err);
}

#[test]
fn rules_combine_for_each_link() {
    let workspace = with_schedules();
    // The second script raises the rate of one node, which an earlier rule has set for all.
    for script in [
        "at 0s downlink trace lte.down of {2}\nat 0s downlink 100Mbps",
        "at 0s downlink 2.4Mbps\nat 2s downlink 1.2Mbps of {2}\nat 3s downlink 4.8Mbps of {1, 2}\nat 4s downlink 1.2Mbps",
        "at 0s downlink trace lte.down\nat 0s downlink trace fast.down\nfrom 2s to 3s downlink 1.2Mbps",
    ] {
        workspace.write("fast.down", "1\n");
        workspace.write("faults", script);
        assert_follows_the_schedule(
            &succeeds(&workspace, "sim app.lua -n 2 --latency 1ms --faults faults"),
            0.025,
        );
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn real_engines_follow_them_too() {
    let workspace = with_schedules();
    for script in SCRIPTS {
        let options = format!("app.lua -n 2 --faults {script} --for 9s");
        assert_follows_the_schedule(&succeeds(&workspace, &format!("run {options}")), 0.25);
    }
    for script in &SCRIPTS[1..] {
        let command = format!("splay submit app.lua -n 2 --faults {script} --for 9s --wait --results runs");
        assert_follows_the_schedule(&inside(&workspace, 2, &command).ended(0), 0.25);
    }
}

#[test]
fn traces_and_bursts_are_factors_of_experiments() {
    let workspace = with_schedules();
    let file =
        "app = 'app.lua'\ninstances = 2\nlatency = '1ms'\nfaults = ['mahimahi.faults', 'rules.faults']\n";
    workspace.write("e.toml", &format!("{file}loss = '0.5%'\nloss_burst = [1, 4]\n"));
    let means = || {
        experiment(&workspace, &["run", "e.toml"]).ended(0);
        Vec::from_iter(column(&workspace, "kB").iter().map(|mean| mean.parse::<f64>().unwrap()))
    };
    let before = means();
    assert!(before.len() == 4 && before.iter().all(|mean| (240.0..300.0).contains(mean)), "{before:?}");
    experiment(&workspace, &["pack", "e.toml", "-o", "e.tar.gz"]).ended(0);
    // One packet every 100 ms.
    workspace.write("lte.down", "100\n");
    assert_eq!(means().iter().filter(|mean| **mean < 20.0).count(), 2);
    experiment(&workspace, &["verify", "e.tar.gz"]).ended(0);
}

#[test]
#[ignore = "full tier: slow"]
fn a_hunt_saves_the_trace_with_its_faults() {
    let workspace = Workspace::with(&format!(
        "events = require 'splay.events' events.thread(function() events.sleep(4) require('splay.check').always('early', function() return false end) end) {DOWNLOAD}"
    ));
    workspace.write("lte.down", "5\n10\n");
    workspace.write("lte.faults", "at 0s downlink trace lte.down");
    Outcome::of(workspace.splay(&[
        "hunt",
        "app.lua",
        "-n",
        "2",
        "--for",
        "6s",
        "--count",
        "2",
        "--faults",
        "lte.faults",
    ]))
    .ended(1);
    assert!(workspace.result("original.faults").contains("trace \"lte.down\" = packets 5 5\n"));
}

#[test]
#[ignore = "full tier: slow"]
fn losses_come_in_bursts_of_the_given_length() {
    let workspace = Workspace::with(FEED);
    workspace.write("faults", "at 0s loss 10% in bursts of 5 from {1} to {2}");
    for options in ["--loss 10% --loss-burst 5", "--faults faults", "--faults faults --bandwidth 1Gbps"] {
        let arrived =
            printed(&succeeds(&workspace, &format!("sim app.lua -n 2 --for 9s {options} -- 30000 0.0001")));
        let gaps = arrived.windows(2).map(|pair| pair[1][0] - pair[0][0] - 1.0);
        let gaps: Vec<f64> = gaps.filter(|gap| *gap > 0.0).collect();
        let lost: f64 = gaps.iter().sum();
        assert!((2550.0..3450.0).contains(&lost), "{options}: {lost}");
        assert!(
            (4.4..5.6).contains(&(lost / gaps.len() as f64)),
            "{options}: {lost} in {} bursts",
            gaps.len()
        );
    }
    let refused =
        Outcome::of(workspace.splay(&["sim", "app.lua", "--loss", "80%", "--loss-burst", "2"])).ended(2);
    assert!(refused.err.contains("--loss-burst: bursts of 2 can lose at most 66.6%"), "{}", refused.err);
}

/// Two losses of 30% leave 49% of the packets. With a shared state, about 66% arrived.
#[test]
#[ignore = "full tier: runs in real time"]
fn equal_bursty_losses_add_up() {
    let workspace = Workspace::with(FEED);
    let rule = |node| format!("at 0s loss 30% in bursts of 4 of {{{node}}}\n");
    workspace.write("one", &rule(1));
    workspace.write("two", &(rule(1) + &rule(2)));
    for options in ["sim --faults two", "sim --faults one --loss 30% --loss-burst 4", "run --faults two"] {
        let arrived =
            succeeds(&workspace, &format!("{options} app.lua -n 2 --for 9s -- 2000 0.0002")).lines().len();
        assert!((820..1140).contains(&arrived), "{options}: {arrived}");
    }
}

#[test]
fn a_power_failure_empties_the_uplink() {
    let workspace = Workspace::with(FEED);
    // A datagram takes 0.1 s.
    for (fault, count) in
        [("crash {1} silently for 1s", 10), ("restart {1} silently", 10), ("restart {1}", 50)]
    {
        workspace.write("faults", &format!("at 2.05s {fault}"));
        let command = "sim app.lua --groups a=1:up=98240bps,b=1 --faults faults --for 9s -- 50 0";
        assert_eq!(succeeds(&workspace, command).lines().len(), count, "{fault}");
    }
}

#[test]
fn a_paused_node_keeps_what_fits_into_its_buffer() {
    let workspace = Workspace::with(FEED);
    workspace.write("faults", "from 0.5s to 3s pause {2}");
    let arrived = printed(&succeeds(&workspace, "sim app.lua -n 2 --faults faults --for 4s -- 1000 0.001"));
    assert_eq!(Vec::from_iter(arrived.iter().map(|line| line[0] as u32)), Vec::from_iter(1..=90));
    assert_eq!(
        workspace.result("drops.csv"),
        "seconds,cause,packets\n2,receive_buffer,891\n3,receive_buffer,19\n"
    );
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_emulation_drops_what_the_simulation_does() {
    let workspace = Workspace::with(FEED);
    workspace.write("faults", "at 0s loss 20% in bursts of 5");
    for (options, range) in
        [("--latency 20ms -- 400 0.002 0.02", 110..220), ("--faults faults -- 400 0.002", 250..375)]
    {
        for engine in ["sim", "run"] {
            let count =
                succeeds(&workspace, &format!("{engine} app.lua -n 2 --for 6s {options}")).lines().len();
            assert!(range.contains(&count), "{engine} {options}: {count}");
        }
    }
}
