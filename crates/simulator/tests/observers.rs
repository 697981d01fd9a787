//! `splay.observer` sees all instances at one instant, and `events.rounds` lets them act together.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_runtime::host::{Event, EventKind};
use splay_runtime::program::Program;
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::{Simulation, SimulationConfig};

/// Runs a program on some instances. Returns the lines that they print.
fn lines(program: &str, instances: u32) -> Vec<String> {
    let program = format!("require 'splay.base' local observer = require 'splay.observer' {program}");
    let program = Arc::new(Program::from_source("app.lua", program.as_bytes(), None).expect("compiles"));
    let config =
        SimulationConfig { instances, shares_lua_state: instances > 64, ..SimulationConfig::new(program) };
    let lines = Rc::new(RefCell::new(Vec::new()));
    let written = lines.clone();
    let sink = move |report: Event| match report.what {
        EventKind::Output { line, .. } => {
            written.borrow_mut().push(String::from_utf8_lossy(&line).trim_end().to_owned());
        }
        EventKind::ThreadDied { error, .. } => panic!("{error}"),
        _ => {}
    };
    let mut simulation = Simulation::new(config, Recorder::new(), sink).expect("instances");
    simulation.run(Duration::from_secs(60)).expect("runs");
    drop(simulation);
    lines.take()
}

/// With states of their own, and with one that all share.
const SIZES: [u32; 2] = [3, 100];

#[test]
fn an_observer_sees_all_live_instances() {
    for instances in SIZES {
        let seen = lines(
            "local place = job.position
             function twice(x) return place * x end
             links = { { ip = 'a', port = place } }
             events.run(function()
               if place == 2 then os.exit() end
               events.sleep(5)
               if place > 1 then return events.sleep(1) end
               local before = misc.time()
               local answers, links = observer.look { 'twice', 2 }, observer.look 'links'
               print(misc.size(answers), answers[1], answers[2], answers[3], links[3][1].port)
               print(misc.time() - before < 1e-5)
             end)",
            instances,
        );
        assert_eq!(seen, [format!("{}\t2\tnil\t6\t3", instances - 1), "true".to_owned()]);
    }
}

#[test]
fn an_observer_learns_of_errors() {
    let seen = lines(
        "function f() if job.position == 2 then events.sleep(1) end return 7 end
         events.run(function()
           events.sleep(1)
           if job.position > 1 then return events.sleep(1) end
           local answers, reason = observer.look 'f'
           print(answers[1], answers[2], answers[3], reason)
           print(pcall(observer.look))
         end)",
        3,
    );
    assert!(seen[0].starts_with("7\tnil\t7\tinstance 2: "), "{seen:?}");
    assert!(seen[1].starts_with("false"), "{seen:?}");
}

#[test]
fn rounds_begin_together() {
    let seen = lines(
        "events.run(function()
           events.sleep(job.position * 0.7)
           local ticker = events.rounds(2, function(round)
             print(('%d %.6f'):format(round, misc.time() - job.started))
           end)
           events.sleep(4)
           events.kill(ticker)
         end)",
        3,
    );
    assert_eq!(seen, ["1 2.000000", "1 2.000000", "2 4.000000", "2 4.000000", "2 4.000000", "3 6.000000"],);
}

#[test]
fn a_closed_port_is_known_at_once() {
    let seen = lines(
        "local rpc = require 'splay.urpc'
         rpc.settings.detect_closed = true
         function f() return 1 end
         events.run(function()
           assert(rpc.server(job.me))
           events.sleep(1)
           if job.position == 2 then os.exit() end
           if job.position == 3 then return events.sleep(20) end
           events.sleep(1)
           local before = misc.time()
           local function ask(node) print(rpc.acall(node, 'f', 5), misc.time() - before < 0.05) end
           events.thread(function() ask(job.nodes[2]) end)
           ask(job.nodes[2])
           print(rpc.call(job.nodes[3], { 'f' }))
           rpc.settings.detect_closed = false
           print(rpc.acall(job.nodes[2], 'f', 1))
         end)",
        3,
    );
    assert_eq!(seen, ["false\ttrue", "false\ttrue", "1", "false\ttimeout"], "{seen:?}");
}
