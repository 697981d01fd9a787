//! Changes to a generated network that mustn't matter, and shares that must be fair.

use splay_model::seed::SplitMix64;

use super::*;

/// Every node sends to random peers, and prints the number and the arrival of whatever it receives, in units of `arg[2]` seconds.
const TRAFFIC: &str = "
require 'splay.base'
local messages, unit, start = require 'splay.messages', tonumber(arg[2]), misc.time()
local transport = arg[1] == 'tcp' and messages.reliable() or messages
function transport.on.part(_, number) print(('%d %.6f'):format(number, (misc.time() - start) / unit)) end
events.run(function()
  for round = 1, 30 do
    events.sleep(math.random(100) * 0.001 * unit)
    local peer = (job.position + math.random(job.total - 1) - 1) % job.total + 1
    transport.send(job.nodes[peer], 'part', 100 * job.position + round, ('x'):rep(math.random(tonumber(arg[3]))))
  end
  events.sleep(60 * unit)
end)";

/// Nodes 1 to N upload to the last one, which prints the bytes of each after 60 s.
const UPLOADS: &str = "
require 'splay.base'
local socket, sink, bytes = require 'splay.socket', job.nodes[job.total], {}
events.thread(function()
  if job.position < job.total then
    events.sleep(0.5)
    local connection, block = assert(socket.connect(sink.ip, sink.port)), ('x'):rep(100000)
    while connection:send(block) do end
    return
  end
  local server = assert(socket.bind('0.0.0.0', sink.port))
  for i = 1, job.total - 1 do
    local connection = assert(server:accept())
    bytes[i] = 0
    events.thread(function() while connection:receive(10000) do bytes[i] = bytes[i] + 10000 end end)
  end
end)
events.run(function()
  events.sleep(60)
  for _, own in ipairs(bytes) do print(own) end
  events.exit()
end)";

fn one_of<T: Copy>(random: &mut SplitMix64, choices: &[T]) -> T {
    choices[random.below(choices.len() as u32) as usize]
}

/// Two racks of `hosts` hosts each, joined by equal spines. Hosts have links of 10 µs times `scale`.
fn leaf_spine(hosts: u32, spines: u32, mbps: f64, scale: f64) -> String {
    let node = |id: u32, role: &str| format!("node [ id {id} label \"n{id}\" role \"{role}\" ]\n");
    let edge = |from: u32, to: u32| {
        format!(
            "edge [ source {from} target {to} latency \"{}us\" bandwidth \"{mbps}Mbps\" ]\n",
            10.0 * scale
        )
    };
    let of_hosts = (0..2 * hosts).map(|id| node(id, "virtnode") + &edge(id, 100 + id / hosts));
    let of_spines = (200..200 + spines).map(|id| node(id, "gateway") + &edge(id, 100) + &edge(id, 101));
    let leaves = node(100, "gateway") + &node(101, "gateway");
    format!("graph [\n{}{leaves}{}]", String::from_iter(of_hosts), String::from_iter(of_spines))
}

fn sorted(outcome: &Outcome) -> Vec<Vec<f64>> {
    let mut arrivals = printed(outcome);
    arrivals.sort_by(|one, other| one.partial_cmp(other).unwrap());
    arrivals
}

#[test]
#[ignore = "full tier: slow"]
fn splitting_a_rate_rule_changes_nothing() {
    let (workspace, mut changed) = (Workspace::with(TRAFFIC), 0);
    workspace.write("net.gml", &leaf_spine(2, 3, 2.0, 100.0));
    for seed in 0..16 {
        let random = &mut SplitMix64::new(seed);
        let options = [
            one_of(random, &["--latency 20ms", "--latency uniform(5ms,50ms)", "--topology net.gml"]),
            one_of(random, &["", "--bandwidth 3Mbps", "--loss 3% --loss-burst 3"]),
            one_of(random, &["", "--queueing fifo", "--queueing fifo --queue 20", "--queue 5"]),
            one_of(random, &["", "--cpu-model resume=200us"]),
            one_of(random, &["-- udp 1 9000", "-- tcp 1 30000"]),
        ];
        let other = one_of(
            random,
            &["", "at 700ms pause {2} for 300ms", "at 900ms restart {1} silently", "at 0s duplicate 9%"],
        );
        let fault = one_of(
            random,
            &["bandwidth 700kbps", "uplink 1234567bps", "downlink 900kbps", "bandwidth 300kbps"],
        );
        let nodes = one_of(random, &["", "of {1, 2}"]);
        let cut = 200_000 + random.below(1_500_000);
        let run = |periods: &[(u32, u32)]| {
            let rules = periods.iter().map(|(from, to)| format!("from {from}us to {to}us {fault} {nodes}\n"));
            workspace.write("faults", &format!("{}{other}\nat 50s loss 1%", String::from_iter(rules)));
            sorted(&succeeds(
                &workspace,
                &format!("sim app.lua -n 4 --seed {seed} --faults faults {}", options.join(" ")),
            ))
        };
        let whole = run(&[(100_000, 3_000_000)]);
        assert_eq!(
            run(&[(100_000, cut), (cut, 3_000_000)]),
            whole,
            "seed {seed}: {fault} {options:?} {other}"
        );
        changed += usize::from(run(&[(40_000_000, 41_000_000)]) != whole);
    }
    assert_eq!(changed, 16);
}

#[test]
#[ignore = "full tier: slow"]
fn a_limit_that_is_never_reached_adds_only_its_transmission_time() {
    let workspace = Workspace::with(TRAFFIC);
    for seed in 0..12 {
        let random = &mut SplitMix64::new(seed);
        let latency = one_of(random, &["20ms", "lognormal(4ms,2ms)", "pareto(2ms,2)", "normal(4ms,1ms)"]);
        // TCP may acknowledge spread-out segments once more, which shifts its random numbers. The next test compares means.
        let (latency, traffic) = if seed % 2 == 0 { (latency, "udp 1 9000") } else { ("4ms", "tcp 1 30000") };
        let queueing = one_of(random, &["fair", "fifo"]);
        workspace.write(
            "faults",
            one_of(random, &["at 0s uplink 400Gbps", "at 0s downlink 400Gbps", "at 0s bandwidth 400Gbps"]),
        );
        let run = |limit: &str| {
            sorted(&succeeds(
                &workspace,
                &format!("sim app.lua -n 4 --seed {seed} --latency {latency} {limit} -- {traffic}"),
            ))
        };
        let free = run("");
        for limit in ["--bandwidth 400Gbps", "--faults faults"] {
            let limited = run(&format!("{limit} --queueing {queueing}"));
            assert_eq!((free.len(), limited.len()), (120, 120), "seed {seed}");
            // The largest message takes 0.6 µs on each link, and clocks show whole microseconds.
            for (free, limited) in free.iter().zip(&limited) {
                assert!(
                    (free[1] - limited[1]).abs() < 4e-6,
                    "seed {seed}, {limit}: {limited:?} instead of {free:?}"
                );
            }
        }
    }
}

#[test]
fn jitter_delays_large_transfers_alike_with_and_without_a_limit() {
    let workspace = Workspace::with(
        "require 'splay.base'
        local socket, size = require 'splay.socket', tonumber(arg[1])
        events.run(function()
          if job.position == 2 then
            local client = assert(assert(socket.bind('0.0.0.0', job.me.port)):accept())
            for part = 1, 100 * size / 4000 do
              if client:receive(4000) and part % (size / 4000) == 0 then client:send '.' end
            end
            return
          end
          events.sleep(0.1)
          local server, start = assert(socket.connect(job.nodes[2].ip, job.nodes[2].port)), misc.time()
          server:setoption('tcp-nodelay', true)
          for _ = 1, 100 do server:send(('x'):rep(size)) server:receive(1) end
          print(misc.time() - start)
        end)",
    );
    for size in [12_000, 200_000, 2_000_000] {
        let [free, limited] = ["", "--bandwidth 100Gbps --queue 10000"].map(|limit| {
            printed(&succeeds(
                &workspace,
                &format!("sim app.lua -n 2 --latency normal(40ms,10ms) {limit} -- {size}"),
            ))[0][0]
        });
        assert!((limited / free - 1.0).abs() < 0.06, "{size} bytes: {limited} s instead of {free} s");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_thousand_times_faster_network_gives_a_thousand_times_shorter_times() {
    let workspace = Workspace::with(TRAFFIC);
    for seed in 0..12 {
        let run = |unit: f64, random: &mut SplitMix64| {
            let (ms, mbps) =
                (|ms: f64| format!("{}us", ms * unit * 1e3), |mbps: f64| format!("{}Mbps", mbps / unit));
            workspace.write("net.gml", &leaf_spine(2, 2, 1.0 / unit, 300.0 * unit));
            let networks = [
                format!("--latency={}", ms(7.0)),
                format!("--latency=uniform({},{}) per pair", ms(2.0), ms(30.0)),
                format!("--latency=exponential({})", ms(9.0)),
                "--topology=net.gml".to_owned(),
            ];
            let faults = [
                format!("from {} to {} uplink {}", ms(300.0), ms(900.0), mbps(0.3)),
                format!("from {} to {} bandwidth {} of {{2}}", ms(300.0), ms(900.0), mbps(0.2)),
                format!("at {} loss 10% in bursts of 3", ms(200.0)),
                format!("at {} delay {}", ms(500.0), ms(3.0)),
            ];
            let words = format!(
                "sim app.lua -n 4 --seed {seed} --for {} --bandwidth {} --queue 9 --queueing {}",
                ms(9000.0),
                mbps(0.5 + random.unit()),
                one_of(random, &["fair", "fifo"])
            );
            let (network, fault) = (&networks[seed as usize % 4], &faults[random.below(4) as usize]);
            let unit = unit.to_string();
            let words = words.split(' ').chain([network, "--faults", fault, "--", "udp", &unit, "9000"]);
            sorted(&Outcome::of(workspace.splay(&Vec::from_iter(words))).ended(0))
        };
        let [slow, fast] = [1.0, 0.001].map(|unit| run(unit, &mut SplitMix64::new(seed)));
        assert!(
            slow.len() > 40 && slow.len() == fast.len(),
            "seed {seed}: {} and {} arrive",
            slow.len(),
            fast.len()
        );
        // Clocks show whole microseconds, which are milliseconds of the slow run.
        for (slow, fast) in slow.iter().zip(&fast) {
            assert!(
                slow[0] == fast[0] && (slow[1] - fast[1]).abs() < 1.5e-3,
                "seed {seed}: {fast:?} and {slow:?}"
            );
        }
    }
}

#[test]
fn identical_connections_share_a_link_fairly() {
    let workspace = Workspace::with(UPLOADS);
    for seed in 0..8 {
        let random = &mut SplitMix64::new(seed);
        let (senders, mbps) = (2 + random.below(5), one_of(random, &[5.0, 10.0]));
        let options = format!(
            "-n {} --seed {seed} --latency {}us --bandwidth {mbps}Mbps --queue {} --queueing {}",
            senders + 1,
            5000 + random.below(25_000),
            one_of(random, &[30, 50, 100]),
            if seed == 0 { "fair" } else { "fifo" },
        );
        let shares = printed(&succeeds(&workspace, &format!("sim app.lua --for 61s {options}"))).concat();
        let total: f64 = shares.iter().sum();
        let jain = total.powi(2) / f64::from(senders) / shares.iter().map(|bytes| bytes * bytes).sum::<f64>();
        assert!(jain >= 0.9 && total > 0.9 * mbps * 60e6 / 8.0, "{options}: {shares:?}");
    }
}

#[test]
fn flows_are_spread_over_equal_paths() {
    let workspace = Workspace::with(
        "require 'splay.base'
        local links, start = require('splay.messages').reliable(), misc.time()
        function links.on.part() print(misc.time() - start) end
        if job.position <= 8 then links.send(job.nodes[job.position + 8], 'part', ('x'):rep(1e6)) end
        events.run()",
    );
    workspace.write("net.gml", &leaf_spine(8, 8, 100.0, 1.0));
    // A flow takes 83 ms for each flow on its spine.
    let mut sharers = Vec::new();
    for seed in 1..=12 {
        let times = printed(&succeeds(
            &workspace,
            &format!("sim app.lua -n 16 --topology net.gml --for 2s --seed {seed}"),
        ));
        sharers.extend(times.iter().map(|time| (time[0] / 0.083).round()));
    }
    // Each of the other seven flows takes the same spine with a probability of 1/8.
    let mean = sharers.iter().sum::<f64>() / 96.0;
    assert!(sharers.len() == 96 && (mean - 1.875).abs() < 0.35, "{sharers:?}");
}

#[test]
fn no_built_in_delay_exceeds_the_latency() {
    let workspace = Workspace::with(
        "require 'splay.base'
        local messages, start = require 'splay.messages', misc.time()
        function messages.on.ping() print(('%.0f'):format((misc.time() - start) * 1e6)) end
        if job.position == 1 then messages.send(job.me, 'ping') messages.send(job.nodes[job.total], 'ping') end
        events.run()",
    );
    workspace.write("net.gml", &leaf_spine(2, 2, 1e6, 1.0));
    workspace.write("net.csv", "# unit ms\n0,0.008\n0.008,0\n");
    for (options, expected) in [
        ("-n 2 --latency 5us", [5.0, 5.0]),
        ("-n 2 --latency 5us --loss 0.0001%", [5.0, 5.0]),
        ("-n 2 --latency 1ms", [50.0, 1000.0]),
        ("-n 4 --topology net.gml", [20.0, 40.0]),
        // Nodes 1 and 3 share a site.
        ("-n 3 --topology net.csv", [8.0, 8.0]),
    ] {
        assert_eq!(
            printed(&succeeds(&workspace, &format!("sim app.lua --for 1s {options}"))).concat(),
            expected,
            "{options}"
        );
    }
}
