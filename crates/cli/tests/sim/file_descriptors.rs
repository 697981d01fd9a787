//! The limit on open files never changes a simulation: it either doesn't matter, or ends the command.

use assert_cmd::Command;

use crate::support::{Outcome, Workspace};

/// Each instance holds as many files as its argument says, or 100, and carries on if one doesn't open.
const HOLDER: &str = r#"
require "splay.base"
local check, measure = require "splay.check", require "splay.measure"
local held, wanted = {}, tonumber(arg[1] or 100)
for i = 1, wanted do held[#held + 1] = io.open("file" .. i, "a+") end
events.run(function()
  events.sleep(1)
  local intact = 0
  for i, file in ipairs(held) do
    file:write(i)
    file:seek("set")
    if file:read("*a"):find(i .. "$") then intact = intact + 1 end
  end
  measure("intact", intact)
  check.always("all files open", function() return intact == wanted end)
  print("intact " .. intact)
end)
"#;

const HOLDER_TEST: &str = r#"
local test = require "splay.test"
test.it("opens files", function()
  local held = {}
  for i = 1, 300 do held[#held + 1] = io.tmpfile() end
  test.expect(#held).equal(300)
end)
test.run()
"#;

/// The two runs share their first half second.
const EXPERIMENT: &str = r#"
app = "app.lua"
instances = 3
seeds = 1
for = ["2s", "3s"]
"#;

/// Each of them needs 300 descriptors.
const COMMANDS: [&str; 6] = [
    "sim app.lua -n 3 --record app.rec",
    "replay app.rec",
    "hunt app.lua -n 3 --count 2 --for 2s",
    "explore app.lua -n 3 --for 2s",
    "experiment run files.toml",
    "test files_test.lua",
];

fn with_limit(workspace: &Workspace, limit: &str, words: &str) -> Outcome {
    let mut command = Command::new("sh");
    command.current_dir(workspace.path()).args(["-c", &format!("ulimit {limit} && exec \"$0\" {words}")]);
    command.arg(assert_cmd::cargo::cargo_bin("splay"));
    Outcome::of(command)
}

fn workspace() -> Workspace {
    let workspace = Workspace::with(HOLDER);
    workspace.write("files_test.lua", HOLDER_TEST);
    workspace.write("files.toml", EXPERIMENT);
    workspace
}

#[test]
#[ignore = "full tier: takes a second"]
fn no_command_depends_on_the_soft_limit() {
    let workspace = workspace();
    for words in COMMANDS {
        with_limit(&workspace, "-Sn 200", words).ended(0);
    }
}

#[test]
#[ignore = "full tier: takes a second"]
fn every_command_stops_at_the_hard_limit() {
    let workspace = workspace();
    with_limit(&workspace, "-Sn 200", COMMANDS[0]).ended(0);
    // The replay comes before the run that overwrites its recording.
    for words in COMMANDS.into_iter().rev() {
        let status = if words.starts_with("experiment") { 1 } else { 5 };
        let outcome = with_limit(&workspace, "-n 200", words).ended(status);
        assert!(outcome.err.contains("more files open than the limit of 200"), "{outcome:?}");
        assert!(!outcome.out.contains("intact "), "{outcome:?}");
    }
}

#[test]
fn files_work_on_both_sides_of_the_spare_descriptors() {
    let outcome = with_limit(&workspace(), "-Sn 1024", "sim app.lua -n 2 -- 600").ended(0);
    assert_eq!(outcome.lines(), ["intact 600"; 2]);
}

#[test]
fn a_shell_command_has_descriptors_that_select_accepts() {
    let workspace = Workspace::with(
        r#"
        local held = {}
        for i = 1, 1200 do held[i] = assert(io.open(arg[0])) end
        print(io.popen("test -e /proc/self/fd/1200 && test ! -e /proc/self/fd/1023 && ulimit -Sn"):read("*n"))
        "#,
    );
    let seen = |limit| with_limit(&workspace, limit, "sim app.lua -n 1").ended(0).lines().concat();
    assert_eq!([seen("-n 2000"), seen("-n 2000 && ulimit -Sn 256")], ["2000", "2000"]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn the_users_commands_get_the_users_limit() {
    let workspace = Workspace::with("print(io.popen('ulimit -Sn'):read('*n'))");
    for words in ["lua app.lua", "sim app.lua -n 1", "up -n 0 --exec 'echo limit $(ulimit -Sn)'"] {
        let outcome = with_limit(&workspace, "-n 2000 && ulimit -Sn 256", words).ended(0);
        assert!(outcome.out.lines().any(|line| line.ends_with("256")), "{outcome:?}");
    }
}

/// However close the instances come to the limit, the run either ends or can still start a shell.
#[test]
#[ignore = "full tier: takes a second"]
fn a_shell_command_never_fails_for_lack_of_descriptors() {
    let workspace = Workspace::with(
        r#"
        local held = {}
        for i = 1, 200 do
          held[i] = io.open(arg[0])
          if i > 140 and os.execute("true | env true") ~= 0 then os.exit(1) end
        end
        "#,
    );
    with_limit(&workspace, "-n 200", "sim app.lua -n 1").ended(5);
}
