//! Instances that share one Lua state behave as with one state each, and do not see each other's data.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_model::ListType;
use splay_model::seed::Seed;
use splay_runtime::host::{EndReason, Event, EventKind};
use splay_runtime::program::Program;
use splay_simulator::network::Network;
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::{Progress, Simulation, SimulationConfig};

/// The result of a run: hash of its recording, log lines and ends.
#[derive(Debug, PartialEq, Eq)]
struct Run {
    fingerprint: (u64, u128),
    lines: Vec<String>,
    ends: Vec<(u32, EndReason)>,
}

fn config(program: Program, instances: u32, shared: bool) -> SimulationConfig {
    SimulationConfig {
        instances,
        seed: Seed::new(7),
        shares_lua_state: shared,
        ..SimulationConfig::new(Arc::new(program))
    }
}

fn simulation(config: SimulationConfig) -> (Simulation, Rc<RefCell<Run>>) {
    let run = Rc::new(RefCell::new(Run { fingerprint: (0, 0), lines: Vec::new(), ends: Vec::new() }));
    let heard = run.clone();
    let sink = move |report: Event| match report.what {
        EventKind::Output { instance, line, .. } => {
            let line = String::from_utf8_lossy(&line);
            heard.borrow_mut().lines.push(format!("{instance}: {}", line.trim_end()));
        }
        EventKind::ThreadDied { error, .. } => heard.borrow_mut().lines.push(error),
        EventKind::Ended { instance, ending: reason, .. } => heard.borrow_mut().ends.push((instance, reason)),
        _ => {}
    };
    (Simulation::new(config, Recorder::new(), sink).expect("instances"), run)
}

fn run(program: Program, instances: u32, shared: bool) -> Run {
    run_as(config(program, instances, shared))
}

fn run_as(config: SimulationConfig) -> Run {
    let (mut simulation, run) = simulation(config);
    simulation.run(Duration::from_secs(60)).expect("runs");
    simulation.stop();
    run.borrow_mut().fingerprint = simulation.fingerprint();
    drop(simulation);
    Rc::into_inner(run).expect("the simulation is gone").into_inner()
}

fn program(source: &str) -> Program {
    Program::from_source("test.lua", source.as_bytes(), None).expect("compiles")
}

#[test]
fn applications_do_the_same() {
    let apps = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../apps").canonicalize().expect("apps");
    for app in ["chord", "cyclon", "raft", "swarm"] {
        let load = || Program::load(&apps.join(format!("{app}.lua"))).expect("loads");
        let shared = run(load(), 12, true);
        assert!(shared.fingerprint.0 > 100, "{app}: {shared:?}");
        assert_eq!(shared, run(load(), 12, false), "{app}");
    }
}

/// Changes values that a program may change, and checks that other instances do not see the changes.
const APART: &str = r#"
require "splay.base"
local me = job.position
function string.mark(text) return text .. me end
getmetatable("").__mod = function(text, count) return text:rep(count) .. me end
mine = (mine or 0) + me
table.extra = me
package.loaded.made = package.loaded.made or { of = me }
package.preload.late = function(name) return { name = name, of = me } end
module("declared." .. "here", package.seeall)
owner = me
setfenv(1, _G)
math.randomseed(me)
local drawn = math.random(1000000)
events.run(function()
  events.sleep(1)
  print(("x"):mark() .. "y" % 2, mine, table.extra, require "made".of, require "late".of, declared.here.owner)
  math.randomseed(me)
  print(math.random(1000000) == drawn, loadstring "return mine" () == me, getfenv(0).mine == me)
  local co = coroutine.wrap(function() events.sleep(0.1) return mine end)
  print(co() == me, select(2, pcall(require, "nowhere")):match "^[^\n]*")
  local file = os.tmpname()
  local before = io.output()
  io.output(file)
  events.sleep(1)
  io.write("of ", me)
  io.close()
  io.output(before)
  io.input(file)
  events.sleep(1)
  print(io.read "*a", os.remove(file))
  if me == 2 then error("only here") end
  print(debug.traceback("trace", 1):match "test.lua:%d+", (jit.status()))
end)
"#;

#[test]
fn instances_find_nothing_of_each_other() {
    let shared = run(program(APART), 3, true);
    assert_eq!(shared, run(program(APART), 3, false));
    for me in 1..=3 {
        let line = format!("{me}: x{me}yy{me}\t{me}\t{me}\t{me}\t{me}\t{me}");
        assert!(shared.lines.contains(&line), "{line} in {:#?}", shared.lines);
        assert!(shared.lines.contains(&format!("{me}: true\ttrue\ttrue")), "{:#?}", shared.lines);
        assert!(shared.lines.contains(&format!("{me}: of {me}\ttrue")), "{:#?}", shared.lines);
    }
    assert!(shared.lines.iter().any(|line| line.contains("test.lua:32: only here")), "{:#?}", shared.lines);
}

/// The functions of the libraries belong to no instance, but the tables that contain them do.
#[test]
fn instances_have_the_same_library_functions() {
    let source = r#"
        require "splay.base"
        local dht = require "splay.dht"
        for _, library in ipairs { misc, io, math, string, _G, package, package.loaded } do
          print(rawget(library, "owner"))
          library.owner = job.position
        end
        -- They give a program nothing that it has lost, as it does in the sandbox.
        os, io, require, debug, job = nil
        for _, shared in ipairs { misc.dup, misc.shuffle, dht.closest } do
          local globals = getfenv(shared)
          print(globals.os or globals.io or globals.require or globals.debug or globals.job)
        end"#;
    let run = run(program(source), 2, true);
    assert_eq!(run.lines, [["1: nil"; 10], ["2: nil"; 10]].concat(), "{run:?}");
}

/// Instances get standard globals when they use them. Programs cannot tell.
const STANDARD: &str = r#"
local function names(t)
  local all = {}
  for name in pairs(t) do if not name:find "^splay" then all[#all + 1] = name end end
  table.sort(all)
  return #all .. " " .. table.concat(all, " ")
end
local late = ({
  function()
    print(names(_G))
    print(names(package.loaded))
    print(names(package.preload), #package.loaders)
  end,
  function()
    os = nil
    print(os, type(require "os".time), rawget(_G, "os"))
    print = print
    tostring = nil
    print(tostring, rawget(_G, "tostring"), require "_G" == _G, _G._G == _G)
  end,
  function()
    for i = 1, 3000 do missing = i % 2 == 0 and i or nil end
    print(missing, next({}), rawget(_G, "string") == string, getmetatable("").__index == string)
  end,
  function()
    print(getmetatable("").__index == string, getmetatable(_G), getfenv(1) == _G, getfenv(print) ~= nil)
    getmetatable("").__index = function(text, key) return key .. text end
    print(("x").y)
  end,
  function()
    -- Libraries that are loaded later see the change.
    math.random = function(first, last) return last or first end
    function table.concat() return "mine" end
    print(table.concat(require "splay.misc".random_pick({ 1, 2, 3 }, 2)), require "splay.misc".random_pick_one { 4, 5 })
    print(require "splay.misc".random_pick({ 1, 2, 3 }, 1)[1])
  end,
  function()
    setfenv(1, setmetatable({}, { __index = _G }))
    own = 1
    print(own, _G.own, string.rep("a", 3), require "jit.opt" == jit.opt, require "table" == table)
  end,
  function()
    package.preload.given = function(name) return name .. " given" end
    package.loaders[#package.loaders + 1] = function(name) return function() return name .. " found" end end
    print(require "given", require "anything", package.loaded.given)
    module("mine", package.seeall)
    x = 5
    print(_NAME, _M == package.loaded.mine)
  end,
  function()
    print(pcall(require, "nowhere"))
    print(pcall(string.rep), pcall(coroutine.wrap(error), "failed"), type(debug.traceback()))
    print(io.write "text\n" == io.stdout, io.output() == io.stdout, io.type(io.stdout), tostring(io.stdin))
    io.stdout.mark = job.position
    print(io.stdout.mark, #arg, arg[0])
  end,
})[job.position]
late()
"#;

#[test]
fn standard_globals_are_those_of_lua() {
    let shared = run(program(STANDARD), 8, true);
    assert_eq!(shared, run(program(STANDARD), 8, false));
    assert!(shared.ends.iter().all(|(_, reason)| *reason == EndReason::Finished), "{shared:#?}");
    for line in [
        "2: nil\tfunction\tnil",
        "2: nil\tnil\ttrue\ttrue",
        "3: 3000\tnil\ttrue\ttrue",
        "4: true\tnil\ttrue\ttrue",
        "4: yx",
        "5: mine\t5",
        "5: 3",
        "6: 1\tnil\taaa\ttrue\ttrue",
        "7: given given\tanything found\tgiven given",
        "7: mine\ttrue",
    ] {
        assert!(shared.lines.iter().any(|found| found == line), "{line} in {shared:#?}");
    }
}

/// A file is compiled once for all instances, each of which has a module of its own. A changed file counts.
#[test]
fn required_files_are_those_of_each_instance() {
    let folder = tempfile::tempdir().expect("a folder");
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).expect("written");
    write(
        "part.lua",
        "local n = ... and 0\nlocal M = { of = job.position }\nfunction M.next() n = n + 1 return n end\nfunction M.fail() error 'failed' end\nshared_name = M.of\nreturn M",
    );
    write("broken.lua", "local x =\n= 3");
    write("changing.lua", "return 1");
    let source = r#"
        local part = require "part"
        for _ = 1, job.position do part.next() end
        print(part.of, part.next(), shared_name, require "part" == part)
        print(select(2, pcall(part.fail)):match "[^/]*$")
        print(select(2, pcall(require, "broken")):match "broken.lua:%d+: [^\n]*$")
        local place = package.searchpath("changing", package.path)
        print(require "changing", dofile(place))
        if job.position == 1 then
          local file = io.open(place, "w")
          file:write("return 2")
          file:close()
        end"#;
    let made = || Program::from_source("test.lua", source.as_bytes(), Some(folder.path().to_owned()));
    let shared = run(made().expect("compiles"), 2, true);
    write("changing.lua", "return 1");
    assert_eq!(shared, run(made().expect("compiles"), 2, false));
    let lines = [
        "1: 1\t2\t1\ttrue",
        "1: part.lua:4: failed",
        "1: broken.lua:2: unexpected symbol near '='",
        "1: 1\t1",
        "2: 2\t3\t2\ttrue",
        "2: part.lua:4: failed",
        "2: broken.lua:2: unexpected symbol near '='",
        "2: 2\t2",
    ];
    assert_eq!(shared.lines, lines);
}

#[test]
fn ffi_definitions_of_all_instances_are_made_once() {
    let source = r#"
        local ffi = require "ffi"
        ffi.cdef "struct pair { int a, b; };"
        local pair = ffi.new("struct pair", job.position, 2)
        print(pair.a + pair.b)"#;
    let run = run(program(source), 3, true);
    assert_eq!(run.lines, ["1: 3", "2: 4", "3: 5"]);
}

#[test]
fn finalisers_run_as_their_live_instance() {
    let source = r#"require "splay.base"
local function leave_garbage()
  local position = job.position
  getmetatable(newproxy(true)).__gc = function() print("of " .. position, job.position) end
end
events.run(function()
  if job.position < 3 then leave_garbage() end
  if job.position == 2 then os.exit() end
  events.sleep(1)
  for n = 1, job.position == 3 and 1e6 or 0 do garbage = { n } end
  assert(math.abs(gcinfo() / collectgarbage "count" - 1) < 0.1, "both are the part of the instance")
  events.sleep(1)
end)"#;
    assert_eq!(run(program(source), 3, true).lines, ["2: of 2\t2", "1: of 1\t1"]);
}

#[test]
fn abandoned_sockets_close_when_their_own_instance_collects_or_ends() {
    let source = r#"
        require "splay.base"
        events.run(function()
          local kept = socket.udp()
          kept:setsockname("*", 5000)
          if job.position == 1 then events.sleep(5) collectgarbage() events.sleep(5) return end
          for n = 1, 10 do socket.udp():setsockname("*", 6000 + n) end
          events.sleep(2)
          if job.position == 3 then events.sleep(5) collectgarbage() events.sleep(3) end
          kept:close()
        end)"#;
    let (mut simulation, run) = simulation(config(program(source), 3, true));
    let mut open = |until| {
        while simulation.now() < Duration::from_secs(until) {
            assert_eq!(simulation.step(Duration::from_secs(until)).expect("runs"), Progress::Going);
        }
        simulation.network(Network::socket_count)
    };
    assert_eq!(open(1), 23);
    // The second instance has ended. The first one's collection has found the third one's sockets, but left them open.
    assert_eq!(open(6), 12);
    assert_eq!(open(8), 2);
    drop(simulation);
    assert!(run.borrow().lines.is_empty(), "{:?}", run.borrow().lines);
}

/// In a shared state the receiver gets the string object that was sent.
#[test]
fn datagrams_arrive_as_they_were_sent() {
    let source = r#"
        require "splay.base"
        local socket = require "splay.socket"
        local long = ("0123456789"):rep(900)
        events.run(function()
          local udp = socket.udp()
          udp:setsockname("*", job.me.port)
          local next = job.nodes[job.position % #job.nodes + 1]
          for _, data in ipairs { "", "short", 42, "a\0b", long, long, "cut here", "the end" } do
            udp:sendto(data, next.ip, next.port)
          end
          -- A datagram to a host name arrives, with the address of its sender.
          events.sleep(0.1)
          udp:sendto("to itself", "localhost", job.me.port)
          for _, size in ipairs { false, false, false, false, false, 9000, 3 } do
            local data = size and udp:receive(size) or udp:receive()
            print(type(data), #data, data:sub(1, 9))
          end
          for _ = 1, 2 do print(udp:receivefrom()) end
        end)
    "#;
    let shared = run(program(source), 3, true);
    assert_eq!(shared.lines.len(), 3 * 9, "{:?}", shared.lines);
    assert!(shared.lines.contains(&"2: string\t8192\t012345678".to_owned()), "{:?}", shared.lines);
    assert_eq!(shared, run(program(source), 3, false));
}

/// Only a shared state lends library tables and has common modules.
#[test]
fn gossip_does_the_same() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts/bench/lua/gossip");
    for name in ["avg", "avg_msg", "cyclon", "cyclon_msg", "cyclon_map"] {
        let load = || Program::load(&folder.join(name).with_extension("lua")).expect("loads");
        let run = |shared| {
            run_as(SimulationConfig {
                list_type: ListType::Random,
                list_size: Some(20),
                ..config(load(), 30, shared)
            })
        };
        let shared = run(true);
        assert!(shared.fingerprint.0 > 30 * 60 && shared.lines.len() == 1, "{name}: {shared:?}");
        assert_eq!(shared, run(false), "{name}");
    }
}

/// Each program only reads `math` by itself. Other code of the second instance, which is the first to borrow, changes it.
#[test]
fn lent_libraries_stay_apart() {
    let changes = [
        "loadstring 'math.pi = 3' ()",
        "_G.math.pi = 3",
        "getfenv(1).math.pi = 3",
        "require('math').pi = 3",
        "package.loaded.math.pi = 3",
        "local m = math m.pi = 3",
        "rawset(math, 'pi', 3)",
        "(function() return math end)().pi = 3",
        "debug.getfenv(function() end).math.pi = 3",
    ];
    let folder = tempfile::tempdir().expect("a folder");
    let in_modules = changes.iter().enumerate().map(|(number, change)| {
        std::fs::write(folder.path().join(format!("m{number}.lua")), change).expect("written");
        format!("require 'm{number}'")
    });
    for change in changes.map(str::to_owned).into_iter().chain(in_modules) {
        let source = format!(
            "require 'splay.base' events.run(function() local before = math.pi \
             if job.position == 2 then {change} end events.sleep(1) print(before > 3, math.pi > 3) end)"
        );
        let file = folder.path().join("app.lua");
        std::fs::write(&file, source).expect("written");
        assert_eq!(
            run(Program::load(&file).expect("loads"), 3, true).lines,
            ["1: true\ttrue", "2: true\tfalse", "3: true\ttrue"],
            "{change}"
        );
    }
}
