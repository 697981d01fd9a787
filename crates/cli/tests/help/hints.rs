//! Makes the mistakes that a newcomer from Python makes, and checks that a plain run names their causes.
//!
//! In the files in `hints/`, each case is a line `== TEXT` followed by a program. TEXT has to appear in a warning or a
//! hint.

use std::path::Path;

use crate::support::{Outcome, Workspace, splay};

/// Precedes each case, on the same line as its first statement.
const PRELUDE: &str =
    "require 'splay.base' local messages, rpc = require 'splay.messages', require 'splay.urpc' ";

const COUNTS_A_SET: &str = "local voted = { ann = true }\nprint(#voted)\n";
const WARNING: &str =
    "splay: warning: app.lua:2: `voted` is a dict or set, but `#` only works on lists [not-a-list]\n";

fn read_cases(file: &str) -> Vec<(String, String)> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/help/hints").join(file);
    let text = std::fs::read_to_string(path).unwrap();
    let cases = text.split("\n== ").skip(1).map(|case| case.split_once('\n').unwrap());
    let cases: Vec<_> = cases.map(|(title, program)| (title.to_owned(), program.to_owned())).collect();
    assert!(cases.len() >= 10, "{} cases in {file}", cases.len());
    cases
}

fn assert_causes_are_named(file: &str) {
    let mut unexplained = String::new();
    for (cause, program) in read_cases(file) {
        let workspace = Workspace::with(&format!("{PRELUDE}\n{program}"));
        let err = splay(&workspace, "sim app.lua -n 3 --for 5s").err;
        let is_explanation = |line: &&str| line.contains("warning: ") || line.contains("hint: ");
        if !err.lines().filter(is_explanation).any(|line| line.contains(&cause)) {
            unexplained += &format!("== {cause}\n{program}\n{err}\n");
        }
    }
    assert!(unexplained.is_empty(), "{unexplained}");
}

#[test]
fn syntax_errors_are_explained() {
    assert_causes_are_named("syntax.txt");
}

#[test]
#[ignore = "full tier: slow"]
fn errors_in_a_run_are_explained() {
    assert_causes_are_named("errors.txt");
}

#[test]
#[ignore = "full tier: slow"]
fn silent_mistakes_get_a_warning() {
    assert_causes_are_named("silent.txt");
}

#[test]
fn a_syntax_error_in_a_module_gets_a_hint() {
    let workspace = Workspace::with("require 'part'\n");
    workspace.write("part.lua", "local queue = []\n");
    let outcome = splay(&workspace, "sim app.lua").ended(1);
    assert!(outcome.err.contains("hint: lists use braces"), "{outcome:?}");
}

#[test]
fn commands_warn_once_and_carry_on() {
    let workspace = Workspace::with(COUNTS_A_SET);
    let run = workspace.run(1, &[]).ended(0);
    assert_eq!(run.lines(), ["0"]);
    assert!(workspace.summary()["warnings"][0].as_str().unwrap().contains("[not-a-list]"));
    let seeds = splay(&workspace, "sim app.lua --seeds 3-3").ended(0);
    let hunt = splay(&workspace, "hunt app.lua -n 2 --count 2");
    workspace.write("e.toml", "app = 'app.lua'\nseeds = [1, 2]\ninstances = [1, 2]\n");
    let experiment = splay(&workspace, "experiment run e.toml").ended(0);
    for outcome in [run, seeds, hunt, experiment] {
        assert!(
            outcome.err.starts_with(WARNING) && outcome.err.matches("not-a-list").count() == 1,
            "{outcome:?}"
        );
    }
}

#[test]
fn submit_warns_too_but_not_about_modules_that_the_testbed_may_have() {
    let workspace = Workspace::with(&format!("{COUNTS_A_SET}if job.position > 1 then require 'remote' end"));
    let outcome = Outcome::of(workspace.splay(&[
        "up",
        "-n",
        "1",
        "--exec",
        env!("CARGO_BIN_EXE_splay"),
        "submit",
        "app.lua",
        "-n1",
        "--wait",
    ]));
    let err = outcome.ended(0).err;
    assert!(err.contains(WARNING) && !err.contains("unknown-module"), "{err}");
}

#[test]
fn a_misplaced_not_is_reported_instead_of_its_symptom() {
    let workspace = Workspace::with("print(not job.position == _G.refuser)");
    let err = splay(&workspace, "sim app.lua").ended(0).err;
    assert!(err.contains("warning: app.lua:1: `not` only applies") && !err.contains("always-true"), "{err}");
}

#[test]
fn linting_changes_nothing_in_a_simulation() {
    let workspace =
        Workspace::with(&format!("{COUNTS_A_SET}require 'splay.base' print({{}}, math.random())\n"));
    let simulate = |is_linted: bool| {
        let mut command = workspace.splay(&["sim", "app.lua", "-n", "2"]);
        command.envs((!is_linted).then_some((splay_common::pool::CHILD_VARIABLE, "1")));
        let outcome = Outcome::of(command).ended(0);
        assert_eq!(outcome.err.contains(WARNING), is_linted, "{outcome:?}");
        let recording =
            outcome.err.lines().find(|line| line.starts_with("splay: recording ")).unwrap().to_owned();
        (outcome.out, recording, workspace.result("program.sha256"))
    };
    assert_eq!(simulate(true), simulate(false));
}

#[test]
fn a_run_is_quiet_about_what_may_be_intended() {
    let workspace = Workspace::with(
        "local function later() local later = 2 leaked = 1 end\nlocal t = { a = 1 }\nprint(#t) -- splay: allow(not-a-list)\n",
    );
    splay(&workspace, "check").ended(1);
    let outcome = splay(&workspace, "sim app.lua").ended(0);
    assert!(!outcome.err.contains("warning"), "{outcome:?}");
}

#[test]
fn a_program_from_a_pipe_still_runs() {
    let workspace = Workspace::new();
    let mut command = workspace.splay(&["sim", "/dev/stdin"]);
    command.write_stdin("print('piped')");
    assert_eq!(Outcome::of(command).ended(0).lines(), ["piped"]);
}

#[test]
fn a_missing_remote_function_is_named_but_a_variable_that_is_still_nil_is_not() {
    let program = |name: &str| {
        format!(
            "{PRELUDE} leader = nil events.run(function()
               rpc.server(job.me) for node = 1, 2 do rpc.call(job.me, {{ {name} }}) leader = node end os.exit()
             end)"
        )
    };
    let stderr =
        |name: &str| Outcome::of(Workspace::with(&program(name)).splay(&["sim", "app.lua"])).ended(0).err;
    for call in ["'get_' .. 'total'", "'get_' .. 'total', 7"] {
        assert!(
            stderr(call).contains("warning: no call to `get_total` was ever answered by a function"),
            "{call}"
        );
    }
    assert!(!stderr("'leader'").contains("warning"));
}

#[test]
fn an_inline_fault_without_a_time_is_explained() {
    let outcome =
        Outcome::of(Workspace::with("print 'x'").splay(&["sim", "app.lua", "--faults", "crash node 2"]))
            .ended(3);
    assert!(outcome.err.contains("starts with a time"), "{outcome:?}");
}

#[test]
fn correct_programs_that_resemble_mistakes_get_no_warning() {
    for program in [
        "local votes = {} function messages.on.vote(from)
           votes[from.position] = 1
           if misc.size(votes) == job.total then for _, vote in ipairs(votes) do print(vote) end end
         end",
        "local store = require('splay.layer').new('store'):rpc(1) function store.serve.get() end
         events.thread(function() rpc.call(job.me, 'store.get') end)",
        "for _ = 0, job.total - 1 do print 'x' end",
        "local log, n = {}, 0 for _ = 1, 3 do n = n + 1 log[n] = n end print(#log)",
        "local log, n = {}, 1 for _ = 1, 3 do log[n] = n n = n + 1 end print(#log)",
        "local log, n = {}, 0 local function add() log[n] = n end n = n + 1 add() print(#log)",
        "local digit = tostring(job.position) print(digit >= '0' and digit <= '9')",
        "local names = { 'b' .. job.position, 'a' .. job.position } table.sort(names)",
        "function put() end events.thread(function() rpc.server(job.me) if rpc.acall(job.me, 'put') then print 'ok' end end)",
        "local n = 0 local function step() n = n + 1 return n end while step() < 3 do end",
    ] {
        let outcome = Outcome::of(
            Workspace::with(&format!("{PRELUDE} {program} events.run()")).splay(&["check", "app.lua"]),
        );
        assert_eq!(outcome.ended(0).out, "1 file: nothing found\n", "{program}");
    }
}

/// A program in `lookalikes.txt` proves itself correct by running to its end.
#[test]
#[ignore = "full tier: slow"]
fn a_correct_program_gets_no_finding() {
    for (name, program) in read_cases("lookalikes.txt") {
        let workspace = Workspace::with(&format!("{PRELUDE}\n{program}"));
        let err = splay(&workspace, "sim app.lua -n 3 --for 5s").ended(0).err;
        assert!(!err.contains("warning") && !err.contains("note:"), "{name}: {err}");
        assert_eq!(splay(&workspace, "check app.lua").out, "1 file: nothing found\n", "{name}");
    }
}

#[test]
fn a_command_line_that_does_not_fit_is_explained() {
    for (options, text, is_expected) in [
        ("--loss 1", "write 1% or 100%", true),
        ("--loss 100%", "write 1% or 100%", false),
        ("--faults at 0s crash node 1", "in quotes", true),
    ] {
        let workspace = Workspace::with(&format!("{PRELUDE} events.run(events.exit)"));
        let command = format!("sim app.lua -n2 {options}");
        let err = splay(&workspace, &command).err;
        assert_eq!(err.contains(text), is_expected, "{options}: {err}");
    }
}

#[test]
fn a_forgotten_size_gets_a_note() {
    let workspace = Workspace::with(&format!("{PRELUDE}\nevents.run(function() events.sleep(2000) end)"));
    for (command, is_alone) in [
        ("sim app.lua", true),
        ("sim app.lua -n1 --for=5s", false),
        ("sim app.lua --groups=a=2 --for=2001s", false),
        ("run app.lua --for=10ms", true),
    ] {
        let err = splay(&workspace, command).ended(0).err;
        assert_eq!(err.contains("set the number with -n"), is_alone, "{command}: {err}");
    }
}
