//! Each metric against a computation by hand, with churn, groups and a warm-up.

use super::*;

/// A second after its start, a client sends ten messages, makes one call, and measures ten values.
const BURST: &str = r#"
require "splay.base"
local groups, measure = require "splay.groups", require "splay.measure"
local messages, rpc = require "splay.messages", require "splay.rpc"
function messages.on.tick(from) end
events.run(function()
  if groups.is("servers") then return rpc.server(job.me) end
  events.sleep(1)
  for value = 1, 10 do
    messages.send(groups.members("servers")[1], "tick")
    measure("size", value * job.position)
  end
  rpc.ping(groups.members("servers")[1])
end)"#;

/// Of 8 s, the server is up for all, client 2 twice for 3 s, and client 3 for 4 s. Two bursts come after the warm-up.
const TRACE: &str = "0 8\n0 3 5 8\n4 8\n";

/// MessagePack: the head of an array, that of a string, and four letters.
const TICK_BYTES: f64 = 6.0;

fn check_engine(engine: &str, tolerance: f64) {
    let workspace = Workspace::with(BURST);
    workspace.write("nodes.trace", TRACE);
    let write = |warm_up: &str| {
        let keys = "app = 'app.lua'\nchurn = 'nodes.trace'\ngroups = { servers = 1, clients = 2 }";
        let table = "[[table]]\ncolumns = ['clients/size.p90', 'servers/size.count']";
        workspace.write("e.toml", &format!("engine = '{engine}'\nwarm_up = '{warm_up}'\n{keys}\n{table}"));
    };
    let read = || rows(&workspace.read("runs/experiments/e/runs.csv")).remove(0);
    write("0s");
    match engine {
        "testbed" => inside(&workspace, 2, "splay experiment run e.toml").ended(0),
        _ => splay_with(&workspace, "experiment run e.toml", &[]).ended(0),
    };
    let whole = read();
    write("3.5s");
    splay_with(&workspace, "experiment show e.toml", &[]).ended(0);
    let warmed = read();
    let mut unpack = Command::new("gzip");
    unpack.arg("-dc").arg(workspace.path().join("runs/experiments/e/counters.csv.gz"));
    let last = rows(&Outcome::of(unpack).out).pop().expect("a row");
    assert!((number(&last, "seconds") - number(&whole, "duration")).abs() < 1e-3, "{last:?}");

    // The engine's metrics start at 4 s, after which the clients are up for 3 s and 4 s.
    for (run, is_whole, bursts, live_clients) in [(&whole, true, 3.0, 1.25), (&warmed, false, 2.0, 1.75)] {
        let metric = |name: &str| number(run, name);
        for (name, expected) in [
            ("duration", 8.0),
            ("live", 1.0 + live_clients),
            ("servers/live", 1.0),
            ("clients/live", live_clients),
        ] {
            assert!((metric(name) / expected - 1.0).abs() <= tolerance, "{name}: {}", metric(name));
        }
        // Real times vary, so the other metrics are compared with the measured denominators.
        let (live, clients, ticks) = (metric("live"), metric("clients/live"), 10.0 * bursts);
        let (calls, replies) = (metric("bytes:rpc.call") * live, metric("bytes:rpc.reply") * live);
        let mut expected = vec![
            ("messages", (ticks + 2.0 * bursts) / live),
            ("messages:tick", ticks / live),
            ("bytes:tick", ticks * TICK_BYTES / live),
            ("bytes", (ticks * TICK_BYTES + calls + replies) / live),
            ("calls", bursts / live),
        ];
        if is_whole {
            expected.extend([
                ("clients/calls", bursts / clients),
                ("clients/bytes", (ticks * TICK_BYTES + calls) / clients),
                ("servers/calls", 0.0),
            ]);
        } else {
            expected.extend([
                ("size", 13.75),
                ("size.count", 20.0),
                ("size.rate", 20.0 / (metric("duration") - 3.5)),
                ("size.median", 13.0),
                ("size.p99", 30.0),
                ("clients/size.p90", 24.0),
                ("servers/size.count", 0.0),
            ]);
        }
        if engine != "testbed" {
            expected.extend([
                ("clients/messages", (ticks + bursts) / clients),
                ("clients/messages:tick", ticks / clients),
                ("servers/messages:tick", 0.0),
            ]);
        }
        expected.retain(|(name, value)| (metric(name) - value).abs() > 1e-9);
        assert!(expected.is_empty(), "{expected:?} in {run:?}");
    }
}

#[test]
fn in_a_simulation() {
    check_engine("sim", 1e-9);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn on_real_sockets() {
    check_engine("run", 0.1);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn on_a_testbed() {
    check_engine("testbed", 0.1);
}

/// Four clients with eight requests a second each, for 10 of 18 s.
#[test]
fn the_throughput_is_that_of_the_service_while_it_has_load() {
    let workspace = Workspace::with(
        r#"
        require "splay.base"
        events.run(function()
          local function request() events.sleep(0.125) end
          local clients = require("splay.load").closed { clients = 1, warm_up = 0.05, request = request }
          events.sleep(10.1)
          clients.stop()
          events.sleep(8)
        end)"#,
    );
    workspace.write("e.toml", "app = 'app.lua'\nwarm_up = '2s'\ngroups = { near = 1, far = 3 }");
    splay_with(&workspace, "experiment run e.toml", &[]).ended(0);
    let run = &rows(&workspace.read("runs/experiments/e/runs.csv"))[0];
    assert_eq!(
        ["throughput", "far/throughput", "throughput.count"].map(|name| number(run, name)),
        [32.0, 24.0, 8.0]
    );
    let printed = splay_with(&workspace, "sim app.lua -n 4", &[]).ended(0).err;
    let printed = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        printed.contains("throughput 9 32 32 32 32") && printed.contains("latency 320 0.125"),
        "{printed}"
    );
}

/// Each of two clients ends eight requests a second, of 0.125 s each. Both warm up for a second, in a run of 11 s.
#[test]
fn a_workload_ends_only_by_its_program() {
    for (before, after, faults, throughput, seconds) in [
        ("", "", "at 3s clock of all ahead 2s", 16.0, 10.0),
        ("", "", "at 3s clock of all behind 2s", 16.0, 10.0),
        ("", "", "at 5.95s pause all", 8.0, 10.0),
        ("", "", "from 5.95s to 10.95s crash all", 8.0, 10.0),
        ("", "events.sleep(6) clients.stop() events.sleep(9)", "at 1s loss 1%", 16.0, 5.0),
        ("", "events.sleep(6) events.exit()", "at 1s loss 1%", 16.0, 5.0),
        ("events.sleep((job.position - 1) * 5.875)", "", "at 1s loss 1%", 12.0, 10.0),
    ] {
        let workspace = Workspace::with(&format!(
            r#"
            require "splay.base"
            local load = require "splay.load"
            events.run(function()
              if job.position == 3 then return events.sleep(99) end
              {before}
              local clients = load.closed {{ clients = 1, warm_up = 1, request = function() events.sleep(0.125) end }}
              {after}
            end)"#
        ));
        workspace.write("faults", faults);
        workspace.write("e.toml", "app = 'app.lua'\ninstances = 3\nfor = '11s'\nfaults = 'faults'");
        splay_with(&workspace, "experiment run e.toml", &[]).ended(0);
        let table = workspace.read("runs/experiments/e/runs.csv");
        let values = ["throughput", "throughput.count", "latency"].map(|name| number(&rows(&table)[0], name));
        assert_eq!(values[..2], [throughput, seconds], "{before}{after} {faults}");
        assert!((values[2] - 0.125).abs() < 1e-5, "{faults}: {values:?}");
        assert!(!table.contains("load_active"), "{table}");
        assert!(!table.contains("warming_up"), "{before}{after} {faults}");
    }
}

/// The link carries 1 of 10 MB before the crash. The sockets count what the kernel has taken.
#[test]
fn messages_in_the_queue_of_a_crashed_sender_are_no_traffic() {
    let workspace = Workspace::with(
        r#"
        require "splay.base"
        local links = require("splay.messages").reliable()
        function links.on.part() end
        events.run(function()
          for _ = 1, job.position == 1 and 1000 or 0 do links.send(job.nodes[2], "part", ("x"):rep(10000)) end
        end)"#,
    );
    workspace.write("faults", "at 1s crash {1}");
    workspace.write(
        "e.toml",
        "app = 'app.lua'\ninstances = 2\nfor = '2s'\nfaults = 'faults'\nbandwidth = '8Mbps'",
    );
    splay_with(&workspace, "experiment run e.toml", &[]).ended(0);
    let run = &rows(&workspace.read("runs/experiments/e/runs.csv"))[0];
    let [of_kind, of_sockets] = ["bytes:part", "bytes"].map(|name| number(run, name));
    assert!((of_kind - of_sockets).abs() < 10_000.0, "{of_kind} of {of_sockets}");
}

/// Each client has eight requests a second. One restarts, and the other is down for the last four of eight seconds.
#[test]
fn throughputs_add_up_under_crashes() {
    let load = "require('splay.load').closed { clients = 1, warm_up = 2, request = function() events.sleep(0.125) end }";
    let workspace = Workspace::with(&format!("require 'splay.base' events.run(function() {load} end)"));
    workspace.write("crashes", "at 5.01s restart a\nat 6s crash b");
    let keys = "for = '10s'\nfaults = 'crashes'\ngroups = { a = 1, b = 1 }";
    workspace
        .write("e.toml", &format!("app = 'app.lua'\n{keys}\n[[plot]]\ncdf = ['a/latency', 'b/latency']"));
    splay_with(&workspace, "experiment run e.toml", &[]).ended(0);
    let run = &rows(&workspace.read("runs/experiments/e/runs.csv"))[0];
    assert_eq!(
        ["a/throughput", "b/throughput", "throughput"].map(|name| number(run, name)),
        [8.0, 4.0, 12.0]
    );
    assert!(workspace.read("runs/experiments/e/plot-1.csv").contains("b/latency,0.125,"));
}

#[test]
fn a_message_that_never_leaves_is_no_traffic() {
    let send = "events.sleep(0.99) require('splay.messages').reliable().send(job.nodes[2], 'snap')";
    let workspace = Workspace::with(&format!(
        "require 'splay.base' if job.position == 1 then events.run(function() {send} end) end"
    ));
    workspace.write(
        "e.toml",
        "app = 'app.lua'\ninstances = 2\nfor = '3s'\n[[plot]]\nx = 'time'\ny = 'bytes:snap'",
    );
    assert!(
        splay_with(&workspace, "experiment run e.toml", &[])
            .ended(0)
            .err
            .contains("all `snap` messages were dropped")
    );
    let points = rows(&workspace.read("runs/experiments/e/plot-1.csv"));
    assert_eq!(points.iter().map(|point| number(point, "bytes:snap")).collect::<Vec<_>>(), [0.0; 3]);
}

#[test]
fn a_queue_needs_a_bandwidth() {
    let workspace = Workspace::with("");
    workspace.write("e.toml", "app = 'app.lua'\nqueueing = 'fifo'");
    workspace.write("limited.toml", "app = 'app.lua'\nqueueing = 'fifo'\nbandwidth = '1Mbps'");
    for (command, is_refused) in [
        ("experiment run limited.toml", false),
        ("sim app.lua --queueing fifo", true),
        ("experiment run e.toml", true),
        ("sim app.lua --queueing fifo --bandwidth 1Mbps", false),
    ] {
        let outcome = splay_with(&workspace, command, &[]);
        assert_eq!(outcome.err.contains("only apply to links with a bandwidth"), is_refused, "{outcome:#?}");
        assert_eq!(outcome.status != Some(0), is_refused, "{outcome:#?}");
    }
}

/// One request of 0.125 s at a time, and a message with each.
#[test]
fn values_of_whole_seconds_fill_whole_intervals() {
    let workspace = Workspace::with(
        r#"
        require "splay.base"
        local messages = require "splay.messages"
        function messages.on.put() end
        local function request()
          messages.send(job.me, "put")
          events.sleep(0.125)
        end
        events.run(function() require("splay.load").closed { clients = 1, request = request } end)"#,
    );
    let run = |plot: &str, status| {
        let table = "[[table]]\ncolumns = ['latency.p95', 'latency.p99']";
        workspace.write(
            "e.toml",
            &format!(
                "app = 'app.lua'\ninstances = 1\nfor = '10s'\nwarm_up = '3s'\n{table}\n[[plot]]\n{plot}"
            ),
        );
        splay_with(&workspace, "experiment run e.toml", &[]).ended(status)
    };
    run("x = 'time'\ny = 'messages:putt'", 4);
    let points =
        std::fs::read_to_string(workspace.path().join("runs/experiments/e/plot-1.csv")).unwrap_or_default();
    assert!(points.lines().skip(1).all(|row| row.starts_with(",,,,")), "{points}");
    for name in ["throughput", "messages:put", "messages"] {
        assert!(
            run(&format!("x = 'time'\ny = '{name}'\nevery = '2500ms'"), 0)
                .err
                .contains("counted in whole seconds"),
            "{name}"
        );
        assert!(
            !run(&format!("x = 'time'\ny = '{name}'\nevery = '2s'"), 0)
                .err
                .contains("counted in whole seconds"),
            "{name}"
        );
    }
    for plot in [
        "x = 'time'\ny = 'latency.p95'\ny_unit = 'ms'",
        "x = 'instances'\ny = 'latency.p95'\ny_label = 'time (ms)'",
    ] {
        let table = run(&format!("{plot}\ny_times = 1000"), 0).out;
        assert!(!table.contains("(ms)") && table.matches("0.125").count() == 2, "{table}");
    }
}
