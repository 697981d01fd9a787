//! Tests what `splay run` says of errors: once, with hints, and complete in the files.

use crate::support::{Outcome, Workspace, without_prefix};

#[test]
fn common_startup_errors_are_printed_once() {
    let workspace = Workspace::with("require('splay.cli').parameters { fanout = 2 }\nprint('never')");
    let outcome = workspace.run(5, &["--", "fanot=1"]).ended(1);
    let lines: Vec<&str> = outcome.err.lines().collect();
    let expected = "splay: unknown parameter `fanot`; did you mean `fanout`? there are: fanout (2)";
    assert_eq!(lines[0], format!("{expected} (reported by all 5 instances)"));
    assert!(
        lines[1].starts_with("splay: 5 instances in ") && lines[1].ends_with(": 5 failed"),
        "{outcome:?}"
    );
    assert!(lines.len() == 3 && lines[2].starts_with("splay: results in "), "{outcome:?}");
    // The files contain everything.
    assert!(workspace.result("instances/5.log").contains("unknown parameter"), "{outcome:?}");
    assert_eq!(workspace.summary()["failed"], 5);
    let alone = workspace.run(1, &["--", "fanot=1"]).ended(1);
    assert_eq!(alone.err.lines().next(), Some(expected));

    // An error in the program is shown with its line.
    workspace.write("app.lua", "local t = nil\nt.x = 1");
    let outcome = workspace.run(3, &[]).ended(1);
    assert!(outcome.err.contains("[1]") && !outcome.err.contains("[2]"), "{outcome:?}");
    assert!(outcome.err.contains("app.lua:2: attempt to index"), "{outcome:?}");
    assert!(outcome.err.contains("\nsplay: reported by all 3 instances\n"), "{outcome:?}");

    // After other output, an error is still shown once, with the number of its repetitions at the end.
    workspace.write("app.lua", "print('x') error('no', 0)");
    let outcome = workspace.run(3, &[]).ended(1);
    let errors = outcome.err.lines().filter(|line| line.starts_with('[') && line.ends_with(" failed: no"));
    assert_eq!(errors.count(), 1, "{outcome:?}");
    assert!(outcome.err.contains(" and 2 more: failed: no\n"), "{outcome:?}");
    let outcome = workspace.run(3, &["--verbose"]).ended(1);
    let errors = outcome.err.lines().filter(|line| line.starts_with('[') && line.ends_with(" failed: no"));
    assert_eq!(errors.count(), 3, "{outcome:?}");
}

#[test]
fn what_many_instances_say_is_shown_once_and_counted() {
    let workspace = Workspace::with("print('ready') io.stderr:write('careful\\n') os.exit(1)");
    for verbosity in ["--no-progress", "--quiet", "--verbose"] {
        let outcome = workspace.run(12, &[verbosity]).ended(1);
        let shown = |text: &str| {
            let ends = |line: &&str| line.starts_with('[') && line.ends_with(text);
            outcome.err.lines().filter(ends).count()
        };
        assert_eq!(shown(" exited with status 1"), 1, "{outcome:?}");
        assert!(outcome.err.contains(" and 11 more: exited with status 1\n"), "{outcome:?}");
        if verbosity == "--quiet" {
            continue;
        }
        assert_eq!(shown(" careful"), 1, "{outcome:?}");
        assert!(outcome.err.contains("splay: 11 times more, in 11 instances: careful\n"), "{outcome:?}");
        // Programs that read standard output get all of it, and so do the files.
        assert_eq!(outcome.lines(), ["ready"; 12]);
        assert!(workspace.result("instances/12.log").contains(" careful\n"));
        assert_eq!(workspace.result("events.jsonl").matches("careful").count(), 12);
        if verbosity == "--verbose" {
            assert_eq!(shown(" started"), 1, "{outcome:?}");
        }
    }
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n", "12"])).ended(1);
    assert_eq!(outcome.err.matches("careful").count(), 2, "{outcome:?}");
}

#[test]
fn a_program_that_does_nothing_is_told_so() {
    let workspace =
        Workspace::with("require 'splay.base'\nevents.run(main)\nfunction main() print('never') end");
    let hint = "\nsplay: no instance wrote or sent anything; ";
    assert!(workspace.run(2, &[]).ended(0).err.contains(hint));
    workspace.write("app.lua", "require 'splay.base'\nfunction main() print('x') end\nevents.run(main)");
    assert!(!workspace.run(2, &[]).ended(0).err.contains(hint));
    for (source, is_told) in [("local unused = 1", true), ("io.open('out.txt', 'w'):write('x')", false)] {
        workspace.write("app.lua", source);
        for line in ["sim app.lua", "sim app.lua --sandbox", "run app.lua", "run app.lua --sandbox"] {
            let said = Outcome::of(workspace.splay(&Vec::from_iter(line.split(' ')))).ended(0).err;
            assert_eq!(said.contains(&hint[1..]), is_told, "{source}: {line}: {said}");
        }
    }
}

#[test]
fn mistakes_get_hints() {
    let workspace = Workspace::with("require 'splay.base'\nevents.slep(1)");
    assert!(workspace.run(1, &[]).ended(1).err.contains("   hint: did you mean `events.sleep`?\n"));
    workspace.write("app.lua", "require 'splay.upc'");
    let outcome = workspace.run(1, &[]).ended(1);
    assert!(
        outcome.err.contains("module 'splay.upc' not found: did you mean 'splay.urpc'?\n"),
        "{outcome:?}"
    );
    let outcome = workspace.run(1, &["--sandbox"]).ended(0);
    assert!(outcome.out.contains("Require of splay.upc refused; did you mean splay.urpc?"), "{outcome:?}");
}

#[test]
fn an_error_that_threads_have_in_common_is_told_once() {
    let workspace = Workspace::with(
        "require 'splay.base'\nevents.run(function()\n  for _ = 1, 3 do\n    \
         events.thread(function() local t = nil t.x = 1 end)\n  end\nend)",
    );
    let outcome = workspace.run(7, &[]).ended(1);
    assert_eq!(outcome.err.matches(" error: app.lua:4:").count(), 1, "{outcome:?}");
    assert!(outcome.err.contains(": 7 failed\n"), "{outcome:?}");
    assert_eq!(outcome.err.matches("stack traceback").count(), 1, "{outcome:?}");
    assert!(
        outcome.err.contains(" and 6 more: threads died (3): app.lua:4: attempt to index"),
        "{outcome:?}"
    );
    assert!(workspace.result("instances/5.log").matches(" DIE (error: app.lua:4:").count() == 3);
}

#[test]
fn an_instance_that_lives_on_without_its_first_thread_is_told() {
    let workspace = Workspace::with(
        "require 'splay.base'\nevents.run(function()\n  assert(require('splay.rpc').server(job.me))\n  \
         events.sleep(0.1)\n  error('gone')\nend)",
    );
    let outcome = workspace.run(2, &["--for", "1s"]).ended(1);
    let expected = "events.run had started this thread; the instance continues, because a server or other threads are still \
                running (exit status 1 at the end)";
    let expected =
        |line: &&str| [1, 2].iter().any(|instance| without_instance(line, *instance) == Some(expected));
    assert_eq!(outcome.err.lines().filter(expected).count(), 1, "{outcome:?}");
    assert!(
        outcome.err.contains("  [1] and 1 more: the main thread died, but the instance kept running: "),
        "{outcome:?}"
    );
    assert!(workspace.result("instances/2.log").contains("! events.run had started this thread"));
    assert!(workspace.result("events.jsonl").contains("\"lives_on\":true"));

    // The same if the main chunk starts the thread and then ends. Periodic calls are not the main work.
    workspace.write(
        "app.lua",
        "require 'splay.base'\nevents.periodic(9, function() end)\nevents.thread(function()\n  \
         assert(require('splay.rpc').server(job.me))\n  events.sleep(0.1)\n  error('gone')\nend)\nevents.run()",
    );
    let outcome = workspace.run(1, &["--for", "1s"]).ended(1);
    assert!(
        outcome.err.contains("  [1] the main thread died, but the instance kept running: "),
        "{outcome:?}"
    );

    // Nothing is left to run: the instance ends without a message.
    workspace.write("app.lua", "require 'splay.base' events.run(function() error('gone') end)");
    let outcome = workspace.run(1, &[]).ended(1);
    assert!(!outcome.err.contains("go on") && outcome.err.contains("a thread died: "), "{outcome:?}");
}

/// The text of a line, if it is one of this instance.
fn without_instance(line: &str, instance: u32) -> Option<&str> {
    line.starts_with(&format!("[{instance}]")).then(|| without_prefix(line).1)
}

#[test]
fn an_error_of_a_native_function_has_its_line() {
    let workspace = Workspace::with("local requests = { { 2 }, { 1 } }\ntable.sort(requests)");
    let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", "-n3"])).ended(1);
    assert!(outcome.err.contains("--> app.lua:2"), "{outcome:?}");
}

#[test]
fn a_wrong_verdict_gives_its_reason_once_at_any_verbosity() {
    let workspace = Workspace::with(
        "require 'splay.base' events.run(function()
          require('splay.proof').judge { what = 'ring', limit = 1, property = function() return false, 'no successor' end }
        end)",
    );
    for option in ["--quiet", "--verbose"] {
        let outcome = Outcome::of(workspace.splay(&["sim", "app.lua", option])).ended(1);
        assert_eq!((outcome.out.clone() + &outcome.err).matches("no successor").count(), 1, "{outcome:?}");
    }
}
