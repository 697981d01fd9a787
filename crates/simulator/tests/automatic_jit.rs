//! A large simulation compiles its program while that pays off, and the program can't tell.
#![cfg(target_arch = "x86_64")]

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_runtime::host::{Event, EventKind};
use splay_runtime::program::Program;
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::{Simulation, SimulationConfig};

/// Each instance runs `STEP` 14,000 times, and then `LAST`. The first one ends by printing whether there's compiled code.
const PROGRAM: &str = r#"
require "splay.base"
local ballast = ("x"):rep(BALLAST) .. job.position
local me, total = job.position, 0
function string.mark(text) return #text + me end
events.run(function()
  for round = 1, 14000 do
    events.sleep(0.001)
    for i = 1, 3 do total = total + ("ab"):mark() + (round / 7 + i) ^ 2 end
    STEP
  end
  LAST
  print(("%a"):format(total), #ballast, (jit.status()))
  events.sleep(1)
  if me == 1 then print(require("jit.util").traceinfo(1) ~= nil) end
end)
"#;

const LARGE: &str = "2^21";

/// Returns what the instances print, and whether compiled code remains at the end.
fn simulate(jit: Option<bool>, ballast: &str, step: &str, last: &str) -> (Vec<String>, bool) {
    let source = PROGRAM.replace("BALLAST", ballast).replace("STEP", step).replace("LAST", last);
    let program = Arc::new(Program::from_source("test.lua", source.as_bytes(), None).unwrap());
    let config =
        SimulationConfig { instances: 10, shares_lua_state: true, jit, ..SimulationConfig::new(program) };
    let lines = Rc::new(RefCell::new(Vec::new()));
    let printed = lines.clone();
    let sink = move |report: Event| match report.what {
        EventKind::Output { line, .. } => {
            printed.borrow_mut().push(String::from_utf8_lossy(&line).trim_end().to_owned())
        }
        EventKind::ThreadDied { error, .. } => panic!("{error}"),
        _ => {}
    };
    Simulation::new(config, Recorder::new(), sink).unwrap().run(Duration::from_secs(60)).unwrap();
    let mut lines = lines.take();
    let is_compiled = lines.pop().unwrap().ends_with("true");
    assert_eq!(lines.len(), 10);
    (lines, is_compiled)
}

#[test]
fn a_large_run_is_compiled_and_gives_the_same_results() {
    let (interpreted, automatic) = (simulate(Some(false), LARGE, "", ""), simulate(None, LARGE, "", ""));
    assert_eq!((interpreted.1, automatic.1), (false, true));
    assert_eq!(interpreted.0, automatic.0);
}

#[test]
fn a_small_heap_keeps_the_interpreter() {
    assert!(!simulate(None, "1", "", "").1);
}

#[test]
fn a_program_that_keeps_the_compiler_busy_returns_to_the_interpreter() {
    let new_loop = "if round % 20 == 0 then loadstring 'for i = 1, 200 do end' () end";
    assert!(!simulate(None, LARGE, new_loop, "").1);
}

#[test]
fn whatever_could_notice_compiled_code_gets_the_interpreter() {
    let change_a_constant = "local step = 1
        local function add() for _ = 1, 1000 do total = total + step end end
        add() add() debug.setupvalue(add, 2, 1e9) add()";
    let count_instructions =
        "debug.sethook(function() total = total + 1 end, '', 100) for _ = 1, 1e4 do end debug.sethook()";
    for last in [change_a_constant, count_instructions, "require 'ffi'", "jit.off()"] {
        assert_eq!(simulate(None, LARGE, "", last), simulate(Some(false), LARGE, "", last), "{last}");
    }
}
