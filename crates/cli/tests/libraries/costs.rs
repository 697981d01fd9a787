//! Tests `splay.cpu`, `splay.signatures` and `splay.load` in simulations and on real sockets.

use crate::support::{Outcome, Workspace, without_prefix};

fn simulate(source: &str, words: &[&str]) -> (Workspace, Vec<String>) {
    let workspace = Workspace::with(source);
    let outcome = Outcome::of(workspace.splay(&[&["sim", "app.lua"], words].concat())).ended(0);
    let lines = outcome.lines().iter().map(|line| (*line).to_owned()).collect();
    (workspace, lines)
}

const WORK: &str = r#"
require "splay.base"
local cpu, messages = require "splay.cpu", require "splay.messages"
local began = misc.time()
local function tell(what) print(("%s %.2f"):format(what, misc.time() - began)) end
function messages.on.ping() tell("message") end
events.run(function()
  if job.position == 2 then messages.send(job.nodes[1], "ping") return events.exit() end
  for piece = 1, 2 do events.thread(function() cpu.spend(0.1) tell("piece" .. piece) end) end
  events.sleep(0.15)
  tell("timer")
  events.sleep(1)
  events.exit()
end)"#;

#[test]
fn timers_and_messages_wait_for_the_processor() {
    let (workspace, mut lines) = simulate(WORK, &["-n", "2"]);
    lines.sort();
    assert_eq!(lines, ["message 0.10", "piece1 0.10", "piece2 0.20", "timer 0.20"]);
    assert_eq!(workspace.summary()["usage"]["cpu_seconds"], 0.2);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn work_on_real_sockets_holds_up_its_own_instance_alone() {
    let source = r#"
        require "splay.base"
        events.run(function()
          events.sleep(0.2)
          local began = misc.time()
          if job.position == 1 then events.thread(function() require "splay.cpu".spend(3) end) end
          events.sleep(0.05)
          print(misc.time() - began > 2.9)
        end)"#;
    let outcome = Workspace::with(source).run(2, &["--workers", "1"]).ended(0);
    let lines: Vec<_> = outcome.out.lines().map(without_prefix).collect();
    assert_eq!(lines, [(2, "false"), (1, "true")]);
}

/// A queue with Poisson arrivals and a constant time of service, M/D/1. Its mean latency is s (1 + u / (2 (1 - u))).
#[test]
fn an_open_loop_has_the_latency_of_queueing_theory() {
    let source = r#"
        require "splay.base"
        local cpu, load = require "splay.cpu", require "splay.load"
        events.run(function()
          load.open { rate = 700, warm_up = 5, request = function() cpu.spend(0.001) end }
        end)"#;
    let (workspace, _) = simulate(source, &["--for", "65s"]);
    let (latencies, rates) = (samples(&workspace, "latency"), samples(&workspace, "throughput"));
    let expected = 0.001 * (1.0 + 0.7 / (2.0 * 0.3));
    // The means of 42,000 correlated samples spread by about 2 %.
    assert!((mean(&latencies) / expected - 1.0).abs() < 0.06, "{}", mean(&latencies));
    assert!((latencies.len() as f64 / 42_000.0 - 1.0).abs() < 0.02, "{}", latencies.len());
    assert!((mean(&rates) / 700.0 - 1.0).abs() < 0.02, "{rates:?}");
}

#[test]
fn a_closed_loop_follows_littles_law() {
    let source = r#"
        require "splay.base"
        local cpu, load = require "splay.cpu", require "splay.load"
        events.run(function()
          load.closed { clients = 8, think = 0.003, warm_up = 1, request = function(_, number)
            cpu.spend(0.001)
            if number % 10 == 0 then return nil, "timeout" end
            if number % 5 == 0 then return false end
          end }
        end)"#;
    let (workspace, _) = simulate(source, &["--for", "11s"]);
    let (latencies, failed) = (samples(&workspace, "latency"), samples(&workspace, "failed"));
    // The processor is saturated: 8 clients / 1,000 requests a second, less the time to think.
    assert!((mean(&latencies) - 0.005).abs() < 1e-5, "{}", mean(&latencies));
    assert!(latencies.len().abs_diff(8000) <= 8 && failed.len().abs_diff(2000) <= 8, "{}", failed.len());
}

/// 200 requests a second arrive at a processor that can do 100, and the instance is paused for two seconds.
#[test]
fn an_overloaded_service_has_pending_requests() {
    let workspace = Workspace::with(
        r#"
        require "splay.base"
        local cpu, load = require "splay.cpu", require "splay.load"
        events.run(function() load.open { rate = 200, request = function() cpu.spend(0.01) end } end)"#,
    );
    workspace.write("pause.faults", "from 0.5s to 2.5s pause {1}\n");
    Outcome::of(workspace.splay(&["sim", "app.lua", "--for", "10.5s", "--faults", "pause.faults"])).ended(0);
    let (rates, pending) = (samples(&workspace, "throughput"), samples(&workspace, "pending"));
    assert!(
        rates.len() == 10 && rates[1] == 0.0 && rates[5..].iter().all(|rate| *rate == 100.0),
        "{rates:?}"
    );
    // Three standard deviations of 2,000 arrivals.
    assert!((pending[9] + rates.iter().sum::<f64>() - 2000.0).abs() < 135.0, "{pending:?}");
    assert!(workspace.summary()["usage"]["cpu_seconds"].as_f64().unwrap() <= 10.5);
}

#[test]
fn a_request_whose_thread_has_ended_is_not_pending() {
    for (ending, status) in [("error 'refused'", 1), ("events.kill(tostring(coroutine.running()))", 0)] {
        for clients in ["open { rate = 10,", "closed { clients = 20,"] {
            let workspace = Workspace::with(&format!(
                r#"require "splay.base"
                local function request() events.sleep(0.001) {ending} end
                events.run(function() require("splay.load").{clients} request = request }} end)"#
            ));
            Outcome::of(workspace.splay(&["sim", "app.lua", "--for", "5.5s"])).ended(status);
            assert_eq!(samples(&workspace, "pending"), [0.0; 5], "{clients} {ending}");
        }
    }
}

#[test]
fn samples_keep_their_keys() {
    let workspace = Workspace::with(
        r#"local measure, messages = require "splay.measure", require "splay.messages"
        local keys = { messages.node { ip = "10.1.2.3", port = 4 }, { ip = "10.1.2.3", port = 4 },
          { ip = "::1", port = 4 }, { ip = "host", port = 4 }, false, 2 ^ 53 - 1, 0.5, "\255a\254" }
        for _, key in ipairs(keys) do measure("x", 1, key) end"#,
    );
    for engine in ["sim", "run"] {
        Outcome::of(workspace.splay(&[engine, "app.lua"])).ended(0);
        let table = workspace.result("samples.csv");
        let keys: Vec<&str> = table.lines().skip(1).map(|row| row.split(',').nth(4).unwrap()).collect();
        assert_eq!(
            keys,
            [
                "10.1.2.3:4",
                "10.1.2.3:4",
                "[::1]:4",
                "host:4",
                "false",
                "9007199254740991",
                "0.5",
                r"\xffa\xfe"
            ],
            "{engine}"
        );
    }
}

fn samples(workspace: &Workspace, name: &str) -> Vec<f64> {
    let table = workspace.result("samples.csv");
    let mut rows = table.lines().map(|row| row.split(',').collect::<Vec<_>>());
    let header = rows.next().unwrap();
    let column = header.iter().position(|title| *title == "value").unwrap();
    rows.filter(|row| row.contains(&name)).map(|row| row[column].parse().unwrap()).collect()
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

const SIGNED: &str = r#"
require "splay.base"
local messages, signatures = require "splay.messages", require "splay.signatures"
function messages.on.signed(sender, value, signature)
  local function verify(node, other) return tostring(signatures.verify(node, other or value, signature)) end
  print(#signature, verify(sender), verify(2), verify(job.nodes[2]), "/", verify(1), verify(3), verify(2, { 8 }))
  events.exit()
end
events.run(function()
  if job.position == 1 then return end
  events.sleep(0.5)
  local value = { 7, digest = "d", leader = messages.me() }
  messages.send(job.nodes[1], "signed", value, signatures.sign(value))
  events.exit()
end)"#;

#[test]
fn a_signature_fits_only_its_node_and_value() {
    let expected = ["64\ttrue\ttrue\ttrue\t/\tfalse\tfalse\tfalse"];
    assert_eq!(simulate(SIGNED, &["-n", "2"]).1, expected);
    assert_eq!(Workspace::with(SIGNED).run(2, &["--sandbox"]).ended(0).lines(), expected);
}

#[test]
fn a_simulation_charges_for_signatures() {
    let source = r#"
        require "splay.base"
        local signatures = require "splay.signatures"
        local began = misc.time()
        signatures.set_costs { sign = 0.25, verify = 0.5 }
        signatures.verify(1, "x", signatures.sign("x"))
        print(misc.time() - began)"#;
    assert_eq!(simulate(source, &[]).1, ["0.75"]);
}

/// A client makes a request every 5 s, and a writer every 2 s.
#[test]
fn workloads_count_by_name_and_are_not_in_step() {
    let source = r#"
        require "splay.base"
        local load = require "splay.load"
        local function request() end
        events.run(function()
          load.closed { clients = 200, think = 5, request = request }
          load.closed { clients = 50, think = 5, request = request }
          load.closed { name = "writes", clients = 6, think = function() return 2 end, request = request }
        end)"#;
    let (workspace, _) = simulate(source, &["--for", "10.5s", "--seed", "1"]);
    assert_eq!(samples(&workspace, "throughput"), [50.0; 10]);
    assert_eq!(samples(&workspace, "writes.throughput"), [3.0; 10]);
    for (column, status) in [("failed", 0), ("writes.failed", 0), ("reads.failed", 4)] {
        workspace.write(
            "e.toml",
            &format!("app = 'app.lua'\nfor = '3s'\n[[table]]\ncolumns = ['{column}.count']"),
        );
        Outcome::of(workspace.splay(&["experiment", "run", "e.toml"])).ended(status);
    }
}
