//! Tests `splay lua` by its output and exit status.

mod repl;

use crate::support::{Outcome, Workspace, eventually, free_ports};

#[test]
fn arguments_are_set() {
    let workspace = Workspace::with("print(arg[0], arg[1], arg[2], #arg, ...)");
    let outcome = workspace.lua(&["app.lua", "3", "-x"], "").ended(0);
    assert_eq!(outcome.out, "app.lua\t3\t-x\t2\t3\t-x\n");
    assert_eq!(outcome.err, "");
}

#[test]
fn code_on_the_command_line() {
    let workspace = Workspace::with("#!/usr/bin/env lua\nprint(x, arg[1])\nerror('here')");
    assert_eq!(workspace.lua(&["-e", "print(2^10, 10/2)"], "").ended(0).out, "1024\t5\n");
    assert_eq!(workspace.lua(&["-e", "x = 1", "-e", "print(x)"], "").ended(0).out, "1\n");
    let outcome = workspace.lua(&["-e", "x = 'set' -- note", "app.lua", "a"], "").ended(1);
    assert_eq!(outcome.out, "set\ta\n");
    assert!(outcome.err.contains("app.lua:3: here"), "{outcome:?}");
}

#[test]
fn program_on_standard_input() {
    let workspace = Workspace::new();
    assert_eq!(workspace.lua(&["-", "a"], "print(arg[1], ...)").ended(0).out, "a\ta\n");
    assert_eq!(workspace.lua(&[], "print('piped')").ended(0).out, "piped\n");
}

#[test]
fn whole_io_and_os() {
    let workspace = Workspace::with(
        "local f = assert(io.open('x.txt', 'w')) f:write('data') f:close()\n\
         print(io.open('x.txt'):read('*a'), os.getenv('SPLAY_TEST'), job)\n\
         io.stderr:write('to stderr\\n') io.write('no newline')",
    );
    let mut command = workspace.splay(&["lua", "app.lua"]);
    command.env("SPLAY_TEST", "yes");
    let outcome = Outcome::of(command).ended(0);
    assert_eq!(outcome.out, "data\tyes\tnil\nno newline");
    assert_eq!(outcome.err, "to stderr\n");
}

#[test]
fn reads_its_standard_input() {
    let workspace = Workspace::with("print(io.read('*l') .. '!')");
    assert_eq!(workspace.lua(&["app.lua"], "typed\n").ended(0).out, "typed!\n");
}

#[test]
fn exit_statuses() {
    let workspace = Workspace::with("print('before') os.exit(7)");
    let outcome = workspace.lua(&["app.lua"], "").ended(7);
    assert_eq!(outcome.out, "before\n");
    let outcome = workspace.lua(&["-e", "error('oops')"], "").ended(1);
    assert!(outcome.err.contains("oops") && outcome.err.contains("stack traceback"), "{outcome:?}");
    let outcome = workspace.lua(&["none.lua"], "").ended(3);
    assert_eq!(outcome.err, "splay: no such file: none.lua\n");
    let outcome = workspace.lua(&["-e", "x ="], "").ended(4);
    assert!(outcome.err.starts_with("splay: (command line):1: "), "{outcome:?}");
}

#[test]
fn finds_modules_beside_the_file() {
    let workspace = Workspace::with("print(require('beside').name)");
    workspace.write("beside.lua", "return {name = 'found'}");
    assert_eq!(workspace.lua(&["app.lua"], "").ended(0).out, "found\n");
}

#[test]
fn waits_inside_files_that_others_load() {
    let place = Workspace::with("dofile 'program.lua' print(require 'module', pcall(dofile, 'none.lua'))");
    place.write(
        "program.lua",
        "require 'splay.base'\nevents.run(function() events.sleep(0.01) print('slept') end)\nprint('after')",
    );
    place.write("module.lua", "require('socket').sleep(0.01)\nreturn 'loaded'");
    let expected = "slept\nafter\nloaded\tfalse\tcannot open none.lua: No such file or directory\n";
    assert_eq!(place.lua(&["app.lua"], "").ended(0).out, expected);
    let outcome = place.lua(&["-e", "require 'none'"], "").ended(1);
    assert!(outcome.err.contains("(command line):1: module 'none' not found:"), "{outcome:?}");
}

/// A debugger's coroutine waits for a command, and a hook resumes it.
#[test]
fn waits_inside_hooks_and_native_functions() {
    let place = Workspace::with(
        "local socket = require 'socket'\n\
         local debugger = coroutine.create(function() while true do socket.sleep(0.01) coroutine.yield('go') end end)\n\
         local stops = {}\n\
         debug.sethook(function(_, line) stops[#stops + 1] = line .. select(2, coroutine.resume(debugger)) end, 'l')\n\
         local x = 1\n\
         x = x + 1\n\
         debug.sethook()\n\
         print(table.concat(stops, ' '), x)\n\
         print((('a b'):gsub('%a', function(c) socket.sleep(0.01) return c .. c end)))",
    );
    assert_eq!(place.lua(&["app.lua"], "").ended(0).out, "5go 6go 7go\t2\naa bb\n");
}

/// Programs tell TCP from UDP by a socket's text, and start others by `arg[-1]`.
#[test]
fn programs_for_plain_lua_find_what_they_expect() {
    let place = Workspace::with(
        "local socket = require 'socket'\n\
         print(tostring(socket.tcp()):match('^%w+{%w+}: 0x'), tostring(socket.udp()):sub(1, 3))\n\
         print(package.path:find('/usr/share/lua/5.1/?.lua', 1, true) ~= nil)\n\
         io.stdout:flush()\n\
         if not arg[1] then os.execute(arg[-1] .. ' app.lua again') end",
    );
    let lines = "tcp{master}: 0x\tudp\ntrue\n";
    let mut command = place.splay(&["lua", "app.lua"]);
    command.env_remove("LUA_PATH");
    assert_eq!(Outcome::of(command).ended(0).out, lines.repeat(2));
}

#[test]
fn runs_events() {
    let workspace = Workspace::with(
        "events = require('splay.events')\n\
         events.run(function() events.sleep(0.05) print('slept') os.exit(4) end)",
    );
    assert_eq!(workspace.lua(&["app.lua"], "").ended(4).out, "slept\n");
}

#[test]
fn a_thread_that_dies_is_told() {
    let workspace = Workspace::with(
        "events = require('splay.events')\n\
         events.thread(function() error('in a thread') end)\n\
         events.run(function() events.sleep(0.05) print('on') end)",
    );
    let outcome = workspace.lua(&["app.lua"], "").ended(1);
    assert_eq!(outcome.out, "on\n");
    assert_eq!(outcome.err.matches("app.lua:2: in a thread").count(), 1, "{outcome:?}");
    assert!(
        outcome.err.contains("\n 2 | events.thread(function() error('in a thread') end)\n"),
        "{outcome:?}"
    );
    // The exit status that a program chooses takes precedence.
    workspace.write(
        "app.lua",
        "events = require('splay.events') events.thread(error)\n\
        events.run(function() events.sleep(0.05) os.exit(0) end)",
    );
    workspace.lua(&["app.lua"], "").ended(0);
    workspace.write("app.lua", "local t\n\nprint(t.x)\n");
    let outcome = workspace.lua(&["app.lua"], "").ended(1);
    assert!(outcome.err.contains(" --> app.lua:3\n   |\n 3 | print(t.x)\n   |\n"), "{outcome:?}");
}

#[test]
fn interrupt_ends_it_also_while_it_computes() {
    let workspace = Workspace::new();
    workspace.write("wait.lua", "print('ready') io.stdout:flush() events = require('splay.events') events.run(function() events.sleep(1000) end)");
    workspace.write("busy.lua", "print('ready') io.stdout:flush() while true do end");
    for script in ["wait.lua", "busy.lua"] {
        let mut running = workspace.start(&["lua", script]);
        let mut first = [0; 6];
        let out = running.child.stdout.as_mut().expect("piped");
        std::io::Read::read_exact(out, &mut first).expect("it says ready");
        running.signal(rustix::process::Signal::INT);
        running.wait().ended(130);
    }
}

#[test]
fn the_manuals_way_of_running_many() {
    let workspace = Workspace::with(
        "require('splay.base')\n\
         local utils = require('splay.utils')\n\
         job = utils.generate_job(tonumber(arg[1]), tonumber(arg[2]), tonumber(arg[3]))\n\
         local rpc = require('splay.rpc')\n\
         function whoami() return job.position end\n\
         events.run(function()\n\
           rpc.server(job.me.port)\n\
           local next_one = job.nodes[job.position % #job.nodes + 1]\n\
           local answer\n\
           for try = 1, 100 do\n\
             answer = rpc.call(next_one, 'whoami')\n\
             if answer then break end\n\
             events.sleep(0.1)\n\
           end\n\
           print(answer)\n\
           events.sleep(1.5)\n\
           os.exit(0)\n\
         end)",
    );
    let first = free_ports(4).to_string();
    let running: Vec<_> =
        (1..=4).map(|n| workspace.start(&["lua", "app.lua", &n.to_string(), "4", &first])).collect();
    for (index, one) in running.into_iter().enumerate() {
        let outcome = one.wait().ended(0);
        assert_eq!(outcome.out, format!("{}\n", (index + 1) % 4 + 1), "{outcome:?}");
    }
    eventually("ports are free again", || free_ports(1) > 0);
}

#[test]
#[ignore = "full tier: slow"]
fn a_chord_ring_of_processes() {
    let workspace = Workspace::new();
    let first = free_ports(8);
    workspace.write("chord.lua", include_str!("../../../../apps/chord.lua"));
    std::fs::create_dir(workspace.path().join("chord")).unwrap();
    let demo = include_str!("../../../../apps/chord/demo.lua");
    workspace.write("chord/demo.lua", &demo.replace("20001", &first.to_string()));
    let mut running: Vec<_> =
        (1..=6).map(|n| workspace.start(&["lua", "chord.lua", &n.to_string(), "6"])).collect();
    let outcome = running.remove(0).wait().ended(0);
    assert!(outcome.out.contains("ring correct: 6 nodes"), "{outcome:?}");
    for one in running {
        one.wait().ended(0);
    }
}
