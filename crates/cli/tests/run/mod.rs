//! Tests `splay run` by its output, results and exit status.

mod attach;
mod early_ends;
mod error_messages;
mod faults;
mod files;
mod groups;
mod plot;
mod private;
mod sandbox;

use std::time::{Duration, Instant};

use crate::support::{Outcome, Workspace, eventually, free_ports, without_prefix};
use rustix::process::Signal;

#[test]
fn hello_world() {
    let workspace = Workspace::with("print('hello', 1, nil)\nio.write('no newline')");
    let outcome = workspace.run(1, &["-q"]).ended(0);
    assert_eq!(outcome.out, "");
    let outcome = workspace.run(1, &[]).ended(0);
    assert_eq!(outcome.lines(), ["hello\t1\tnil", "no newline"]);
    assert!(outcome.out.starts_with("[1] "), "{outcome:?}");
    assert!(
        outcome.err.contains("splay: 1 instance in ") && outcome.err.contains("1 finished"),
        "{outcome:?}"
    );
    assert!(outcome.err.contains("splay: results in runs/app/"), "{outcome:?}");
    assert!(!outcome.out.contains('\x1b') && !outcome.err.contains('\x1b'), "colour in a pipe: {outcome:?}");
}

#[test]
fn instances_know_their_job() {
    let workspace = Workspace::with(
        "local n = job.nodes()\n\
         print(job.position, job.me.ip, job.me.port, #job.nodes, n[1].port, job.list_type, arg[1], #arg)",
    );
    let first = free_ports(12);
    let port = first.to_string();
    let words = [
        "run",
        "app.lua",
        "-n",
        "12",
        "--first-port",
        &port,
        "--list-type=head",
        "--list-size",
        "3",
        "--",
        "one",
        "-q",
    ];
    let outcome = Outcome::of(workspace.splay(&words)).ended(0);
    assert_eq!(outcome.out.lines().count(), 12);
    for line in outcome.out.lines() {
        let (instance, text) = without_prefix(line);
        let own = u32::from(first) + instance - 1;
        assert_eq!(text, format!("{instance}\t127.0.0.1\t{own}\t3\t{first}\thead\tone\t2"));
        assert!(line.starts_with(&format!("[{instance:2}] ")), "not aligned: {line}");
    }
    for instance in 1..=12 {
        let log = workspace.result(&format!("instances/{instance}.log"));
        assert!(log.contains(&format!(" {instance}\t127.0.0.1\t")), "{log}");
        assert!(log.ends_with("= finished\n"), "{log}");
    }
    let options: serde_json::Value = serde_json::from_str(&workspace.result("options.json")).unwrap();
    assert_eq!(options["instances"], 12);
    assert_eq!(options["list_size"], 3);
    assert_eq!(options["arguments"], serde_json::json!(["one", "-q"]));
    let summary = workspace.summary();
    assert_eq!(summary["ended_well"], 12);
    assert_eq!(summary["per_instance"].as_array().unwrap().len(), 12);
}

#[test]
fn random_lists_leave_oneself_out() {
    let workspace = Workspace::with(
        "for _, n in ipairs(job.nodes) do assert(n.port ~= job.me.port) end print(#job.nodes, job.list_type)",
    );
    let outcome = workspace.run(8, &["--list-type", "random"]).ended(0);
    assert_eq!(outcome.lines(), ["7\trandom"; 8]);
}

#[test]
fn the_same_seed_draws_the_same() {
    let workspace = Workspace::with(
        "local n = {} for i, v in ipairs(job.nodes) do n[i] = v.port - job.me.port end\n\
         print(job.position, math.random(1e6), table.concat(n, ' '))",
    );
    let run = |seed| {
        let outcome = workspace.run(4, &["--seed", seed, "--list-type", "random"]).ended(0);
        let mut lines: Vec<String> = outcome.lines().iter().map(|&line| line.to_owned()).collect();
        lines.sort();
        lines
    };
    assert_eq!(run("1"), run("1"));
    assert_ne!(run("1"), run("2"));
}

#[test]
fn only_shows_some_and_keeps_all() {
    let workspace = Workspace::with("print('line of ' .. job.position)");
    let outcome = workspace.run(5, &["--instance", "2,4-5"]).ended(0);
    let mut lines = outcome.lines();
    lines.sort_unstable();
    assert_eq!(lines, ["line of 2", "line of 4", "line of 5"]);
    assert!(workspace.result("instances/3.log").contains("line of 3"));
}

#[test]
fn a_failing_instance_is_told_and_others_go_on() {
    let workspace = Workspace::with(
        "if job.position == 2 then\n  local t = nil\n  print(t.x)\nend\n\
         events = require('splay.events')\nevents.run(function() events.sleep(0.2) print('fine') end)",
    );
    let outcome = workspace.run(3, &[]).ended(1);
    assert_eq!(outcome.lines(), ["fine", "fine"]);
    assert!(outcome.err.contains("app.lua:3:"), "{outcome:?}");
    assert!(outcome.err.contains("2 finished, 1 failed"), "{outcome:?}");
    assert!(workspace.result("instances/2.log").contains("app.lua:3:"));
    assert!(workspace.result("summary.txt").contains("app.lua:3:"));
    assert_eq!(workspace.summary()["failed"], 1);
    assert_eq!(workspace.summary()["per_instance"][1]["ending"]["reason"], "error");
    assert_eq!(workspace.summary()["status"], 1);
}

#[test]
fn exit_statuses_count() {
    let workspace = Workspace::with("os.exit(job.position == 1 and 3 or 0)");
    let outcome = workspace.run(2, &[]).ended(1);
    assert!(outcome.err.contains("[1] exited with status 3"), "{outcome:?}");
    workspace.write("app.lua", "os.exit(0)");
    workspace.run(2, &[]).ended(0);
}

#[test]
fn events_exit_is_a_normal_end() {
    let workspace = Workspace::with(
        "events = require('splay.events')\nevents.run(function() events.sleep(0.05) events.exit() events.sleep(100) end)",
    );
    workspace.run(2, &[]).ended(0);
    assert_eq!(workspace.summary()["ended_well"], 2);
}

#[test]
fn a_thread_that_dies_lets_its_instance_go_on_and_shows_in_the_status() {
    let workspace = Workspace::with(
        "events = require('splay.events')\n\
         events.run(function()\n\
           events.thread(function()\n  error('oops')\n end)\n\
           events.sleep(0.05) print('still here')\n\
         end)",
    );
    let outcome = workspace.run(1, &[]).ended(1);
    assert_eq!(outcome.lines(), ["still here"]);
    assert!(outcome.err.contains(" error: app.lua:4: oops\n"), "{outcome:?}");
    assert_eq!(workspace.summary()["per_instance"][0]["threads_died"], 1);
    assert_eq!((&workspace.summary()["failed"], &workspace.summary()["status"]), (&0.into(), &1.into()));
}

#[test]
fn a_server_that_cannot_start_in_a_thread_shows_in_the_status() {
    let workspace = Workspace::with(
        "require('splay.base')\nlocal rpc = require('splay.rpc')\n\
         events.run(function()\n  assert(rpc.server(job.me))\n\
           events.thread(function() assert(rpc.server(job.me)) end)\n\
           events.sleep(0.05)\n  events.exit()\nend)",
    );
    let outcome = workspace.run(1, &[]).ended(1);
    assert!(outcome.err.contains("address already in use"), "{outcome:?}");
    assert!(outcome.err.contains("1 exited with status 0"), "{outcome:?}");
}

/// Lines of instances on standard error, without their prefixes.
fn instance_errors(outcome: &Outcome) -> Vec<&str> {
    outcome.err.lines().filter(|line| line.starts_with('[')).map(|line| without_prefix(line).1).collect()
}

#[test]
fn errors_point_into_the_program() {
    let workspace = Workspace::with(
        "require 'splay.base'\nlocal lib = require 'lib'\nevents.run(function()\n\
           events.thread(function() lib.need(nil) end)\n\
           events.sleep(0.05)\n  misc.split(nil, 3)\nend)\nerror('at the end')",
    );
    workspace.write(
        "lib.lua",
        "local M = {}\nfunction M.need(x)\n  if not x then error('no x', 2) end\nend\nreturn M\n",
    );
    let outcome = workspace.run(1, &[]).ended(1);
    let errors: Vec<&str> = instance_errors(&outcome).into_iter().map(|line| line.trim_end()).collect();
    assert_eq!(errors[0], "error: app.lua:4: no x");
    assert_eq!(
        errors[1..12],
        [
            " --> app.lua:4",
            "   |",
            " 4 | events.thread(function() lib.need(nil) end)",
            "   |",
            " raised at ./lib.lua:3",
            "   |",
            " 3 |   if not x then error('no x', 2) end",
            "   |",
            "stack traceback:",
            "\t./lib.lua:3: in field 'need'",
            "\tapp.lua:4: in function <app.lua:4>",
        ]
    );
    // Raised inside a library: shows the calling line of the program, and no line of the library.
    assert!(errors[12].starts_with("error: splay/misc.lua:"), "{errors:#?}");
    assert_eq!(
        errors[13..19],
        [
            " --> app.lua:6",
            "   |",
            " 6 |   misc.split(nil, 3)",
            "   |",
            "stack traceback:",
            "\tapp.lua:6: in function <app.lua:3>"
        ]
    );
    // In the main chunk.
    assert_eq!(
        errors[19..],
        [
            "failed: app.lua:8: at the end",
            " --> app.lua:8",
            "   |",
            " 8 | error('at the end')",
            "   |",
            "stack traceback:",
            "\tapp.lua:8: in main chunk"
        ]
    );
    assert!(workspace.result("instances/1.log").contains(" 6 |   misc.split(nil, 3)"));
}

#[test]
fn an_endless_loop_is_cut_and_others_go_on() {
    let workspace = Workspace::with(
        "events = require('splay.events')\n\
         if job.position == 1 then while true do end end\n\
         events.run(function() events.sleep(0.1) print('fine') end)",
    );
    let outcome = workspace.run(4, &["--slice", "300ms", "--workers", "1"]).ended(1);
    assert_eq!(outcome.lines(), ["fine"; 3]);
    assert!(outcome.err.contains("app.lua:2:"), "{outcome:?}");
    assert!(outcome.err.contains(" 2 | if job.position == 1 then while true do end end\n"), "{outcome:?}");
    assert!(workspace.result("instances/1.log").contains("app.lua:2:"));
}

const FOR_EVER: &str =
    "events = require('splay.events')\nprint('up')\nevents.run(function() events.sleep(1000) end)";

#[test]
fn time_limit_ends_well() {
    let workspace = Workspace::with(FOR_EVER);
    let begun = Instant::now();
    let outcome = workspace.run(3, &["--for", "300ms"]).ended(0);
    assert!(begun.elapsed() >= Duration::from_millis(300));
    assert!(outcome.err.contains("time limit reached") && outcome.err.contains("3 stopped"), "{outcome:?}");
    assert_eq!(workspace.summary()["stopped_by"], "time_limit");
}

#[test]
fn interrupt_ends_cleanly() {
    let workspace = Workspace::with(FOR_EVER);
    for signal in [Signal::INT, Signal::TERM] {
        let port = free_ports(2).to_string();
        let running = workspace.start(&[
            "run",
            "app.lua",
            "-n",
            "2",
            "--first-port",
            &port,
            "--results",
            signal_name(signal),
        ]);
        let log = format!("{}/app/latest/instances/2.log", signal_name(signal));
        eventually("both are up", || workspace.path().join(&log).exists());
        running.signal(signal);
        let outcome = running.wait().ended(130);
        assert!(outcome.err.contains("2 stopped"), "{outcome:?}");
        let summary = workspace.read(&format!("{}/app/latest/summary.json", signal_name(signal)));
        assert!(summary.contains("\"stopped_by\": \"interrupted\""), "{summary}");
    }
}

fn signal_name(signal: Signal) -> &'static str {
    if signal == Signal::INT { "int" } else { "term" }
}

#[test]
fn a_second_interrupt_does_not_wait() {
    // The pattern never ends, and no watchdog can interrupt it.
    let workspace = Workspace::with(
        "print('busy') events = require('splay.events') events.run(function() events.sleep(0.1)\n\
         string.find(string.rep('a', 60), string.rep('a*', 60) .. 'b') end)",
    );
    let port = free_ports(1).to_string();
    let running = workspace.start(&["run", "app.lua", "--first-port", &port, "--slice", "off"]);
    eventually("it is busy", || workspace.path().join("runs/app/latest/instances/1.log").exists());
    std::thread::sleep(Duration::from_millis(200));
    running.signal(Signal::INT);
    std::thread::sleep(Duration::from_millis(300));
    running.signal(Signal::INT);
    let outcome = running.wait().ended(130);
    assert!(outcome.err.contains("1 lost"), "{outcome:?}");
    assert_eq!(workspace.summary()["per_instance"][0]["ending"]["reason"], "lost");
}

#[test]
fn events_file_tells_everything() {
    let workspace = Workspace::with("print('one') io.stderr:write('two\\n') error('three', 0)");
    workspace.run(1, &["-q"]).ended(1);
    let text = workspace.result("events.jsonl");
    let events: Vec<serde_json::Value> =
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let kinds: Vec<&str> = events.iter().map(|event| event["event"].as_str().unwrap()).collect();
    assert_eq!(kinds, ["started", "output", "output", "ended"], "{text}");
    assert_eq!((&events[1]["stream"], &events[1]["line"]), (&"out".into(), &"one".into()));
    assert_eq!((&events[2]["stream"], &events[2]["line"]), (&"err".into(), &"two".into()));
    let message = events[3]["ending"]["message"].as_str().unwrap();
    assert!(message.starts_with("three"), "{message}");
    assert!(events.iter().all(|event| event["at"].as_f64().is_some_and(|at| (0.0..60.0).contains(&at))));
}

#[test]
fn verbose_tells_starts_and_ends() {
    let workspace = Workspace::with("");
    let outcome = workspace.run(2, &["-v"]).ended(0);
    assert_eq!(outcome.err.matches(" started\n").count(), 2, "{outcome:?}");
    assert_eq!(outcome.err.matches("] ").count(), 4, "{outcome:?}");
    assert!(outcome.err.contains("seed "), "{outcome:?}");
}

#[test]
fn errors_name_what_is_wrong() {
    let workspace = Workspace::with("local x = 1\nlocal = 2\n");
    let cases: [(&[&str], i32, &str); 9] = [
        (&["run", "missing.lua"], 3, "splay: no such file: missing.lua\n"),
        (&["run", "app"], 3, "splay: no such file: app; did you mean app.lua?\n"),
        (&["run", "."], 3, "splay: . is a folder, not a Lua file\n"),
        (&["run", "app.lua"], 4, "splay: app.lua:2: "),
        (&["run", "app.lua", "--nn", "3"], 2, "splay: unexpected argument '--nn' found"),
        (&["run", "app.lua", "--for", "soon"], 2, "not a duration such as 60"),
        (&["run", "app.lua", "-n", "0"], 2, "splay: invalid value '0' for '--instances <N>'"),
        (&["run", "app.lua", "-n", "3", "--instance", "4"], 2, "splay: --instance names instance 4"),
        (&["walk"], 2, "splay: there is no command `walk`"),
    ];
    for (words, status, text) in cases {
        let outcome = Outcome::of(workspace.splay(words)).ended(status);
        assert!(outcome.err.contains(text), "{words:?}: {outcome:?}");
        assert!(outcome.err.lines().count() == 1 || status == 4, "{words:?}: {outcome:?}");
    }
    let outcome = Outcome::of(workspace.splay(&["run", "app.lua"]));
    assert!(outcome.err.contains("\n 2 | local = 2\n"), "{outcome:?}");
    assert!(!workspace.path().join("runs").exists(), "results of a run that never was");
}

#[test]
fn taken_ports_and_impossible_numbers() {
    let workspace = Workspace::with("print('never')");
    let first = free_ports(3);
    let taken = first + 1;
    let _listener = std::net::TcpListener::bind(("127.0.0.1", taken)).unwrap();
    let words = ["run", "app.lua", "-n", "3", "--first-port", &first.to_string()];
    let outcome = Outcome::of(workspace.splay(&words)).ended(5);
    assert!(
        outcome.err.contains(&format!("port {taken} is taken (tcp, needed by instance 2)")),
        "{outcome:?}"
    );
    let words = ["run", "app.lua", "-n", "3", "--first-port", "65534"];
    let outcome = Outcome::of(workspace.splay(&words)).ended(2);
    assert!(outcome.err.contains("need ports up to 65536"), "{outcome:?}");
}

#[test]
#[ignore = "full tier: slow"]
fn runs_at_the_same_moment_have_ports_of_their_own() {
    let workspace = Workspace::with(
        "require 'splay.base'\nlocal rpc = require 'splay.rpc'\nfunction hello() return job.me.port end\n\
         events.run(function()\n  assert(rpc.server(job.me))\n  events.sleep(0.5)\n  \
         for _, node in ipairs(job.nodes) do print(assert(rpc.call(node, 'hello', 5)) - node.port) end\n  \
         events.sleep(1)\n  os.exit(0)\nend)",
    );
    for round in 1..=3 {
        let runs: Vec<_> = (0..4)
            .map(|run| {
                workspace.start(&["run", "app.lua", "-n", "4", "--results", &format!("runs-{round}-{run}")])
            })
            .collect();
        for run in runs {
            let outcome = run.wait().ended(0);
            assert_eq!(outcome.lines(), ["0"; 16], "{outcome:?}");
        }
    }
}

#[test]
fn ports_of_another_run_are_told() {
    let workspace =
        Workspace::with("require 'splay.base' events.run(function() print('here') events.sleep(60) end)");
    let first = free_ports(4);
    let port = (first + 1).to_string();
    let other = workspace.start(&["run", "app.lua", "-n", "3", "--first-port", &port, "--results", "others"]);
    eventually("the other run is there", || workspace.path().join("others/app/latest").exists());
    let words = ["run", "app.lua", "-n", "2", "--first-port", &first.to_string()];
    let outcome = Outcome::of(workspace.splay(&words)).ended(5);
    let expected =
        format!("needs ports {first} to {}, but {port} to {} are reserved by", first + 1, first + 3);
    assert!(outcome.err.contains(&expected), "{outcome:?}");
    assert!(outcome.err.contains("choose other ports with --first-port"), "{outcome:?}");
    assert!(outcome.err.contains(&format!("process {}", other.child.id())), "{outcome:?}");
    // Its ports are free after any end.
    other.signal(Signal::KILL);
    other.wait();
    Outcome::of(workspace.splay(&[&words[..], &["--for", "100ms"]].concat())).ended(0);
}

#[test]
fn too_few_descriptors() {
    let workspace = Workspace::with("print('never')");
    let splay = assert_cmd::cargo::cargo_bin("splay");
    let line = format!("ulimit -n 100; '{}' run app.lua -n 200", splay.display());
    let output =
        std::process::Command::new("sh").args(["-c", &line]).current_dir(workspace.path()).output().unwrap();
    let outcome = Outcome::from(output).ended(5);
    assert!(
        outcome.err.contains("need at least 264 file descriptors, but the hard limit is 100"),
        "{outcome:?}"
    );
    assert!(outcome.err.contains("ulimit -Hn 264"), "{outcome:?}");
}

#[test]
fn a_closed_output_ends_the_run() {
    let workspace = Workspace::with(
        "events = require('splay.events')\nevents.run(function() while true do print('x') events.sleep(0.01) end end)",
    );
    let port = free_ports(1).to_string();
    let mut running = workspace.start(&["run", "app.lua", "--first-port", &port]);
    drop(running.child.stdout.take());
    let outcome = running.wait().ended(6);
    // Without errors, only the summary is printed.
    assert!(outcome.err.starts_with("splay: 1 instance in "), "{outcome:?}");
    assert!(outcome.err.contains("(output closed): 1 stopped") && outcome.err.lines().count() == 2);
    assert_eq!(workspace.summary()["status"], 6);
}

#[test]
fn a_memory_limit_ends_an_instance() {
    let workspace = Workspace::with("local t = {} for i = 1, 1e8 do t[i] = {i} end");
    let outcome = workspace.run(1, &["--memory", "8MB"]).ended(1);
    assert!(outcome.err.contains("memory"), "{outcome:?}");
}

#[test]
fn options_replay() {
    let workspace = Workspace::with("print(math.random(1e9))");
    let first = workspace.run(1, &[]).ended(0).lines()[0].to_owned();
    let options: serde_json::Value = serde_json::from_str(&workspace.result("options.json")).unwrap();
    let words: Vec<&str> =
        options["command_line"].as_array().unwrap().iter().map(|word| word.as_str().unwrap()).collect();
    let again = Outcome::of(workspace.splay(&words[1..])).ended(0);
    assert_eq!(again.lines(), [first]);
}
