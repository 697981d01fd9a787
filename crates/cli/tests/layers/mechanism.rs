//! Tests `splay.layer` with a user's layer.

use crate::support::{Outcome, Workspace};

/// Each node asks its own two layers. It ends only because they stop.
const TWO_LAYERS: &str = r#"require "splay.base"
require("splay.cli").parameters {}
local echo, heard = require "echo", {}
local function note(text) heard[#heard + 1] = text end
local first, second = echo.start { heard = note }, echo.start { name = "second", word = "b" }
second:watch("heard", note)
events.run(function()
  local urpc = require "splay.urpc"
  assert(urpc.server(job.me.port))
  urpc.stop_server(job.me.port)
  assert(first:wait_ready() and second:wait_ready())
  local answers = tostring(first:ask(job.me)) .. " " .. tostring(second:ask(job.me))
  for _ = 1, 200 do events.sleep(#heard < 4 and 0.05 or 0) end
  first:stop()
  assert(not second.ping(job.me) == (answers:sub(-3) == "nil") and not first.ping(job.me))
  second:stop()
  local counts = require("splay.messages").counts()
  assert(counts["urpc.call"].sent == 4 and counts["echo.urpc.call"].sent == 2)
  table.sort(heard)
  print(answers .. "; " .. table.concat(heard, ", "))
end)
"#;

const ALL_HEARD: &str = "a! b!; echo datagram, echo link, second datagram, second link";

fn with_echo(program: &str) -> Workspace {
    let workspace = Workspace::with(program);
    workspace.write("echo.lua", include_str!("echo.lua"));
    workspace
}

fn sim(workspace: &Workspace, words: &[&str]) -> Outcome {
    Outcome::of(workspace.splay(&[&["sim", "app.lua"], words].concat()))
}

#[test]
fn two_layers_of_a_protocol_stay_apart_and_stop() {
    let workspace = with_echo(TWO_LAYERS);
    assert_eq!(workspace.run(3, &[]).ended(0).lines(), [ALL_HEARD; 3]);
    assert_eq!(sim(&workspace, &["-n3", "--sandbox"]).ended(0).lines(), [ALL_HEARD; 3]);
    let workspace = with_echo(TWO_LAYERS);
    assert_eq!(sim(&workspace, &["-n100"]).ended(0).lines(), [ALL_HEARD; 100]);
    for kind in ["echo.say", "second.say", "echo.urpc.call", "second.urpc.call", "second.urpc.reply"] {
        let counts = &workspace.summary()["messages"][kind];
        assert!(counts["sent"] == 200 && counts["received"] == 200, "{kind}: {counts}");
    }
}

#[test]
fn a_fault_selects_a_layer_or_one_of_its_kinds() {
    let program = TWO_LAYERS.replace("(job.me)", "(job.nodes[3 - job.position])");
    let workspace = with_echo(
        &program
            .replace("  first:stop()\n", "  first:stop() events.sleep(1)\n")
            .replace("  second:stop()", "  events.sleep(3) second:stop()"),
    );
    for (selected, answers) in [("second", "a! nil"), ("second.say", "a! b!")] {
        workspace.write("f.faults", &format!("at 0s loss 100% only {selected}\n"));
        let outcome = sim(&workspace, &["-n2", "--faults=f.faults"]).ended(16);
        assert!(outcome.err.contains("took reliable links"), "{outcome:#?}");
        assert_eq!(outcome.lines()[0], format!("{answers}; echo datagram, echo link, second link"));
    }
}

#[test]
fn parameters_reach_their_layer_or_are_refused() {
    let workspace = with_echo(TWO_LAYERS);
    assert!(sim(&workspace, &["--", "echo.word=c"]).ended(0).out.contains("c! c!;"));
    for (word, message) in
        [("echo.wort=c", "did you mean `echo.word`?"), ("eco.word=c", "unknown parameter `eco.word`")]
    {
        let outcome = sim(&workspace, &["--", word]).ended(1);
        assert!((outcome.out + &outcome.err).contains(message), "{word}");
    }
    for (settings, message) in [
        (
            "name = 'b', wort = ''",
            "app.lua:2: echo has no setting `wort`; there are: attack, heard, members, name, word",
        ),
        ("name = 'b', word = 1", "app.lua:2: setting `word` of echo: string expected, got number"),
        ("name = 'a.b'", "app.lua:2: a layer's name has at most 20"),
        ("", "app.lua:2: a layer `echo` is already running"),
    ] {
        workspace
            .write("app.lua", &format!("require('echo').start()\nrequire('echo').start {{ {settings} }}"));
        let outcome = sim(&workspace, &[]).ended(1);
        assert!((outcome.out + &outcome.err).contains(message), "{settings}");
    }
}

#[test]
fn require_finds_shipped_protocols_after_the_files_of_the_user() {
    let workspace = Workspace::with("print(type(require('cyclon').start), (pcall(require, 'vivaldi')))");
    for kind in ["function", "nil"] {
        for options in [&["-n3"][..], &["-n100"], &["-n3", "--sandbox"]] {
            let outcome = sim(&workspace, options).ended(0);
            assert_eq!(outcome.lines().last(), Some(&format!("{kind}\tfalse").as_str()), "{options:?}");
        }
        workspace.write("cyclon.lua", "return {}");
    }
}

#[test]
fn replacing_the_handler_of_another_file_brings_one_warning() {
    let workspace = Workspace::with(
        "require 'splay.base' require 'lower' local messages = require 'splay.messages'
         function messages.on.reply() end
         function messages.on.own() end
         function messages.on.own() end
         for _, kind in ipairs { 'own', 'reply', 'reply' } do messages.send(job.me, kind) end
         events.run()",
    );
    workspace.write("lower.lua", "require('splay.messages').on.reply = function() end");
    for size in ["-n3", "-n100"] {
        let outcome = sim(&workspace, &[size, "--for=1s"]).ended(0);
        let said = outcome.out + &outcome.err;
        assert!(said.contains("app.lua:2 has replaced the handler `reply` of lower.lua"), "{said}");
        assert_eq!(said.matches("has replaced").count(), 1, "{said}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn calls_count_for_their_layer_on_a_testbed() {
    let words = "up -n 1 --exec splay submit app.lua -n 1 --wait";
    let workspace = with_echo(TWO_LAYERS);
    let outcome = Outcome::of(workspace.splay(&words.split(' ').collect::<Vec<_>>())).ended(0);
    assert!(outcome.out.contains(ALL_HEARD), "{outcome:?}");
}

#[test]
fn a_protocol_may_use_the_name_of_any_method() {
    let workspace = Workspace::with(include_str!("own_fields.lua"));
    let all = "after=1 every=3 find_contact=1 find_member=1 link=1 monitor=1 periodic=2 rpc.suspects=1 stop=1 \
               suspects=1 up=1";
    for states in ["--lua-states=separate", "--lua-states=shared"] {
        for shadow in ["shadow=false", "shadow=true"] {
            let outcome = sim(&workspace, &["-n3", states, "--", shadow]).ended(0);
            assert_eq!(outcome.lines(), [all; 3], "{outcome:#?}");
            assert!(outcome.err.contains("swim: too late"), "{outcome:#?}");
        }
    }
}

/// Node 2 is silent for ten minutes, and a probe of it times out after 3 s.
#[test]
fn only_the_method_suspects_backs_off() {
    let workspace = Workspace::with(
        "require 'splay.base'
         local urpc, start = require 'splay.urpc', misc.time()
         local function note(name) return function() print(name, misc.time() - start - 600) end end
         events.run(function()
           if job.position == 2 then events.sleep(600) end
           local swim = require('splay.layer').new 'swim'
           local rpc = swim:rpc(3)
           if job.position == 2 then return end
           require('splay.suspects').watch(urpc, 1, note 'watch')(job.nodes[2])
           rpc.suspects(1, note 'rpc')(job.nodes[2])
           swim:suspects({ period = 1, probe = rpc.ping, recovered = note 'method' }).add(job.nodes[2])
         end)",
    );
    let outcome = sim(&workspace, &["-n2", "--for=800s"]).ended(0);
    let delay = |name| {
        let line = outcome.lines().into_iter().find_map(|line| line.strip_prefix(name));
        line.expect(name).trim().parse::<f64>().unwrap()
    };
    assert!(delay("watch") < 4.1 && delay("rpc") < 4.1 && delay("method") > 4.1, "{outcome:#?}");
}

#[test]
fn stop_all_calls_the_stop_of_a_protocol_without_relying_on_it() {
    let workspace = Workspace::with(
        "local layer = require 'splay.layer'
         local wraps, ignores = layer.new 'wraps', layer.new 'ignores'
         local stop = wraps.stop
         function wraps:stop() print 'wraps' stop(self) end
         function ignores:stop() print 'ignores' end
         layer.stop_all()
         print(wraps.is_stopped and ignores.is_stopped)",
    );
    assert_eq!(sim(&workspace, &["-n1"]).ended(0).lines(), ["ignores", "wraps", "true"]);
}
