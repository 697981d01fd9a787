//! Tests the processes of `splay experiment`: they end with it, and it reports their progress and their errors.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::support::{Outcome, Running, Workspace, eventually};

/// After a delay it creates a file with the number of its process, and computes forever.
const ENDLESS: &str = r#"require "splay.base"
events.run(function()
  events.sleep(tonumber(arg[1]:match "%d+"))
  os.execute("touch process-" .. io.open("/proc/self/stat"):read "*n")
  while true do
    for _ = 1, 1e5 do end
    events.sleep(0.001)
  end
end)
"#;

fn workspace(keys: &str, delay: u32) -> Workspace {
    let workspace = Workspace::with(ENDLESS);
    workspace.write(
        "e.toml",
        &format!("app = 'app.lua'\ninstances = 1\nfor = '9999s'\n{keys}\narguments.delay = {delay}\n"),
    );
    workspace
}

/// Waits until a run computes, and returns its process.
fn computing(workspace: &Workspace) -> String {
    let process = || {
        let mut names = std::fs::read_dir(workspace.path()).unwrap().map(|entry| entry.unwrap().file_name());
        names.find_map(|name| Some(name.to_str()?.strip_prefix("process-")?.to_owned()))
    };
    eventually("a run computes", || process().is_some());
    process().unwrap()
}

fn is_alive(process: &str) -> bool {
    let stat = std::fs::read_to_string(Path::new("/proc").join(process).join("stat"));
    stat.is_ok_and(|stat| !stat.contains(") Z "))
}

#[test]
fn runs_end_with_their_experiment() {
    let forks = "faults = { none = '', late = 'at 8s loss 1%' }";
    for (keys, delay) in [("", 0), ("engine = 'run'", 0), (forks, 10)] {
        for signal in [Signal::HUP, Signal::KILL] {
            let workspace = workspace(keys, delay);
            let running = workspace.start(&["experiment", "run", "e.toml"]);
            let process = computing(&workspace);
            let command = std::fs::read_to_string(format!("/proc/{process}/cmdline")).unwrap();
            assert_eq!(command.contains(r#""is_prefix":true"#), keys == forks);
            running.signal(signal);
            let outcome = running.wait();
            eventually("the run ends", || !is_alive(&process));
            // A closed terminal does not count as a death of the runs.
            assert_eq!(outcome.status, (signal == Signal::HUP).then_some(130), "{outcome:#?}");
        }
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn under_nohup_an_experiment_continues_and_logs_its_progress() {
    let workspace = workspace("", 0);
    let mut command = Command::new("nohup");
    command.args([env!("CARGO_BIN_EXE_splay"), "experiment", "run", "e.toml"]).current_dir(workspace.path());
    let log = std::fs::File::create(workspace.path().join("log")).unwrap();
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).process_group(0);
    let running = Running::new(command.spawn().unwrap());
    let process = computing(&workspace);
    running.signal(Signal::HUP);
    eventually("two lines of progress", || workspace.read("log").matches(" s: 0 of 1 runs\n").count() >= 2);
    assert!(is_alive(&process));
    assert!(!workspace.read("log").contains(['\r', '\x1b']));
    running.signal(Signal::TERM);
    running.wait().ended(130);
}

#[test]
fn only_a_refusal_of_cli_blames_a_parameter() {
    let program = |body: &str| format!("require 'splay.base'\nlocal cli = require 'splay.cli'\n{body}\n");
    for (body, status, message) in [
        (
            "events.run(function() cli.parameters { size = true } end)",
            4,
            "e.toml:3: parameter `size`: `7` is not a boolean",
        ),
        ("require('part')", 4, "e.toml:3: unknown parameter `size`"),
        ("assert(pcall(cli.parameters, {}) == false)", 0, ", 1 to do"),
        (
            "cli.parameters { size = 1 } assert(job.total == 3, 'parameter `size` needs 3 instances')",
            0,
            ", 1 to do",
        ),
    ] {
        let workspace = Workspace::with(&program(body));
        workspace.write("part.lua", "require('splay.cli').parameters { side = 1 }");
        workspace.write("e.toml", "app = 'app.lua'\ninstances = 3\narguments.size = 7\n");
        let outcome = Outcome::of(workspace.splay(&["experiment", "run", "e.toml"])).ended(status);
        assert!(outcome.err.contains(message), "{outcome:#?}");
    }
}

#[test]
fn the_reason_of_a_failure_is_the_first_line_of_its_error() {
    let workspace =
        Workspace::with("require 'splay.base'\nevents.run(function() error('no (quorum)\\nof 3', 0) end)");
    workspace.write("e.toml", "app = 'app.lua'\ninstances = 1\n");
    let failed = Outcome::of(workspace.splay(&["experiment", "run", "e.toml"])).ended(1);
    assert!(failed.err.contains("failed: exit status 1: no (quorum)\n"), "{failed:#?}");
}
