//! Tests the commands that move the prompt of `splay replay`.

use crate::support::terminal::Terminal;
use crate::support::{Outcome, Workspace, eventually};

/// At second N, node 1 sends N to node 2, which passes the sum on to node 3. A message takes 20 ms.
const RELAY: &str = r#"
require "splay.base"
local messages = require "splay.messages"
local sum, send = 0, (arg or {})[1] and messages.reliable().send or messages.send
function messages.on.add(_, n)
  sum = sum + n
  send(job.nodes[3], "total", sum)
end
function messages.on.total(_, total) sum = total end
events.run(function()
  for n = 1, job.position == 1 and 5 or 0 do
    events.sleep(1)
    send(job.nodes[2], "add", n)
  end
end)"#;

fn recorded(options: &[&str]) -> Workspace {
    let workspace = Workspace::with(RELAY);
    Outcome::of(workspace.splay(&[&["sim", "app.lua", "--for=9s", "--record=a.rec"], options].concat()))
        .ended(0);
    workspace
}

fn replay(workspace: &Workspace, commands: &[&str]) -> Outcome {
    let mut command = workspace.splay(&["replay", "a.rec", "--until=1.5s"]);
    command.write_stdin(commands.join("\n"));
    Outcome::of(command)
}

#[test]
fn the_prompt_steps_in_both_directions() {
    let steps = [
        (":next", "2.000000 s  timer of 1"),
        (":next 3", "2.040000 s  2 > 3  total(3)"),
        (":next add", "3.020000 s  1 > 2  add(3)"),
        (":back", "3.000000 s  timer of 1"),
        (":back 2 add", "2.020000 s  1 > 2  add(2)"),
        (":until sum >= 10", "4.020000 s  1 > 2  add(4)\ntrue"),
        (":watch sum", "5.020000 s  1 > 2  add(5)\n15"),
        (":back 1500ms\nsum", "6"),
        (":time", "3.520001s"),
    ];
    for options in [&["-n3"][..], &["-n70"], &["-n3", "--sandbox"], &["-n3", "--", "reliable"]] {
        let outcome = replay(&recorded(options), &steps.map(|step| step.0)).ended(0);
        assert_eq!(outcome.out.trim_end(), steps.map(|step| step.1).join("\n"), "{options:?}");
    }
}

#[test]
fn a_step_that_finds_nothing_stays() {
    let workspace = recorded(&["-n3"]);
    for (command, error) in [
        (":next ad", "no such event before the run ended at 9s"),
        (":back 1 add", "no such event so far"),
        (":until sum > 99", "the expression never became true"),
        (":watch job.position", "the value never changed"),
        (":until sum.x", "attempt to index"),
        (":until sum = 3", "expected near '='"),
        (":next 4", "not an instance number from 1 to 3"),
        (":watch", "needs a Lua expression"),
    ] {
        let outcome = replay(&workspace, &[command, ":time"]).ended(1);
        assert!(outcome.err.contains(error) && outcome.out == "1.5s\n", "{command}: {outcome:?}");
    }
}

#[test]
fn a_pause_at_the_time_of_an_event_does_not_lose_it() {
    for options in [&["-n3"][..], &["-n70"], &["-n3", "--sandbox"], &["-n3", "--", "reliable"]] {
        let workspace = recorded(options);
        let out = replay(&workspace, &[":go 520ms", ":next", ":next"]).ended(0).out;
        assert_eq!(out, "2.020000 s  1 > 2  add(2)\n2.040000 s  2 > 3  total(3)\n", "{options:?}");
        let sent = "require('splay.messages').counts().add.sent";
        let out = replay(&workspace, &[":go 500ms", sent, sent, ":next", sent, ":next"]).ended(0).out;
        assert_eq!(out, "1\n1\n2.000000 s  timer of 1\n2\n2.020000 s  1 > 2  add(2)\n", "{options:?}");
    }
}

#[test]
fn a_restart_is_an_event() {
    let workspace = recorded(&["-n3", "--faults=at 1.75s restart {2}"]);
    let outcome = replay(&workspace, &[":instance 2", ":watch sum", ":back 2 start"]).ended(0);
    assert_eq!(outcome.out, "1.750000 s  end of 2\n1.750000 s  start of 2\n0\n0.000000 s  start of 2\n");
    let words = ["replay", "a.rec", "--until=1.75s", "-e", ":next", "-e", ":time"];
    let out = Outcome::of(workspace.splay(&words)).ended(0).out;
    assert!(out.ends_with("1.750000 s  start of 2\n1.750001s\n"), "{out}");
    let words = ["replay", "a.rec", "--until=0s", "-e", ":next add"];
    assert_eq!(Outcome::of(workspace.splay(&words)).ended(0).out, "1.020000 s  1 > 2  add(1)\n");
}

#[test]
fn a_run_does_not_differ_beyond_its_recording() {
    let workspace = Workspace::with(RELAY);
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n3", "--for=2.5s", "--record=a.rec"])).ended(0);
    let outcome = replay(&workspace, &[":go 60s", ":time"]).ended(1);
    assert!(outcome.err.contains("the recorded run ends at 2.5s") && outcome.out == "1.5s\n", "{outcome:?}");
    Outcome::of(workspace.splay(&["replay", "a.rec", "--until=60s"])).ended(2);
}

#[test]
#[ignore = "full tier: slow"]
fn ctrl_c_names_the_endless_loop_of_any_instance_and_keeps_the_prompt() {
    let workspace = Workspace::new();
    let (switch, marker) = (workspace.path().join("switch"), workspace.path().join("marker"));
    let source = format!(
        r#"require "splay.base"
        events.run(function()
          events.sleep(job.position)
          if job.position == 2 and os.execute("test -e {}") == 0 then
            io.open("{}", "w"):close()
            while true do end
          end
          events.sleep(9)
        end)"#,
        switch.display(),
        marker.display()
    );
    workspace.write("app.lua", &source);
    Outcome::of(workspace.splay(&["sim", "app.lua", "-n2", "--record=a.rec"])).ended(0);
    workspace.write("switch", "");
    let mut terminal = Terminal::start(workspace.path(), &["replay", "a.rec", "--until=1.5s"]);
    for command in [":next\r", ":go 1s\r", ":until false\r"] {
        terminal.shows("> ");
        terminal.type_keys(command);
        eventually("it loops", || std::fs::remove_file(&marker).is_ok());
        terminal.type_keys("\x03");
        terminal.shows("instance 2 was computing: app.lua:6: interrupted");
        terminal.shows("> ");
        terminal.type_keys(":time\r");
        terminal.shows("1.5s");
    }
}

#[test]
fn equal_messages_keep_their_order_in_a_pause() {
    let workspace = Workspace::with(&RELAY.replace(r#""add", n"#, r#""add", 1"#));
    // Node 2 answers the packets 1 and 2 after a pause, and only the next one after a crash.
    for (fault, wanted) in [("pause", &["1", "2", "5"][..]), ("crash", &["3"])] {
        let faults = format!("--faults=from 0.5s to 2.5s {fault} {{2}}");
        Outcome::of(workspace.splay(&["sim", "app.lua", "-n3", "--for=3.5s", "--record=a.rec", &faults]))
            .ended(0);
        let out = Outcome::of(workspace.splay(&["replay", "a.rec", "--list", "--notes"])).ended(0).out;
        let causes: Vec<&str> = out.split("because of packet ").skip(1).map(|rest| &rest[..1]).collect();
        assert_eq!(causes, wanted, "{out}");
    }
}
