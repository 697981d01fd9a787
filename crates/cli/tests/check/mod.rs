//! Compares the output of `splay check` for the files of `tests/check/` with the text file beside each, and
//! checks that the project's own programs have no findings.

use std::path::{Path, PathBuf};

use crate::support::{Outcome, Workspace};

fn here(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)
}

/// Runs `splay check WORDS` in a folder of the checkout.
fn check(folder: &Path, words: &[&str]) -> Outcome {
    let mut command = Workspace::new().splay(&["check"]);
    command.args(words).current_dir(folder);
    Outcome::of(command)
}

#[test]
#[ignore = "full tier: slow"]
fn every_file_has_the_findings_written_beside_it() {
    let folder = here("tests/check");
    let mut compared = 0;
    for entry in std::fs::read_dir(&folder).unwrap() {
        let expected = entry.unwrap().path();
        if expected.extension().is_some_and(|extension| extension == "txt") {
            let name = expected.with_extension("lua");
            let outcome = check(&folder, &[name.file_name().unwrap().to_str().unwrap()]);
            let text = std::fs::read_to_string(&expected).unwrap();
            assert_eq!(outcome.out, text, "{}: {}", expected.display(), outcome.err);
            let fails = [": error[", ": warning[", ": note["].iter().any(|level| text.contains(level));
            outcome.ended(i32::from(fails));
            compared += 1;
        }
    }
    assert!(compared >= 12, "{compared} files");
}

#[test]
fn every_kind_of_finding_has_a_file() {
    let help = check(&here("."), &["--help"]).ended(0).out;
    let listed = help.split_once("Findings:\n").unwrap().1.split_once("\n\n").unwrap().0;
    let all: String = std::fs::read_dir(here("tests/check"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "txt"))
        .map(|path| std::fs::read_to_string(path).unwrap())
        .collect();
    assert_eq!(listed.lines().count(), 28, "{listed}");
    for line in listed.lines() {
        let code = line.split_whitespace().next().unwrap();
        assert!(all.contains(&format!("[{code}]")), "{code}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn nothing_is_found_in_the_projects_own_programs() {
    let words = ["apps", "lualib", "crates/services", "docs", "crates/cli/templates", "scripts"];
    let outcome = check(&here("../.."), &words);
    assert_eq!(outcome.out.lines().count(), 1, "{}", outcome.out);
    // These get some of their names from code that they load at run time.
    let dynamic = ["/chord_hops.lua:", "/lab.lua:", "/traffic_test.lua:"];
    assert!(
        outcome.err.lines().all(|line| dynamic.iter().any(|file| line.contains(file))),
        "{}",
        outcome.err
    );
    outcome.ended(0);
}

#[test]
fn findings_as_json() {
    let outcome = check(&here("tests/check"), &["--json", "stale_index.lua", "accepted.lua"]).ended(1);
    let found: serde_json::Value = serde_json::from_str(outcome.out.trim_end()).unwrap();
    assert_eq!(
        found,
        serde_json::json!({
            "file": "stale_index.lua", "line": 3, "column": 7, "level": "warning", "code": "stale-index",
            "message": "the index `#queue` is read before `table.remove` makes the table shorter",
            "hint": "write `local value = table.remove(...)` first, then assign it",
            "source": "queue[#queue + 1] = table.remove(queue, 1)",
        })
    );
}

#[test]
fn files_that_run_together_know_each_others_globals() {
    let workspace = Workspace::new();
    workspace.write("app.lua", "require 'splay.base'\nrequire 'part'\nlimit = 3\nevents.run(start)\n");
    workspace.write("part.lua", "function start() print(limit, nothing) end\nreturn true\n");
    let outcome = Outcome::of(workspace.splay(&["check"])).ended(1);
    assert!(outcome.out.contains("part.lua:1:31: warning[undefined-global]"), "{outcome:?}");
    assert!(outcome.out.ends_with("1 finding in 1 of 2 files\n"), "{outcome:?}");
    // Checked alone, the file is not known to belong to `app.lua`.
    let outcome = Outcome::of(workspace.splay(&["check", "part.lua"])).ended(1);
    assert!(outcome.out.ends_with("2 findings in 1 of 1 file\n"), "{outcome:?}");
}

#[test]
fn required_modules_are_checked_once_as_part_of_their_program() {
    let workspace = Workspace::with("limit = 3\nrequire 'lib.outer'\n");
    std::fs::create_dir(workspace.path().join("lib")).unwrap();
    workspace.write("lib/outer.lua", "return require 'inner'\n");
    workspace.write("inner.lua", "return { limit, limti }\n");
    for words in [&["app.lua"][..], &["app.lua", "./inner.lua"], &[]] {
        let out = check(workspace.path(), words).ended(1).out;
        assert!(out.starts_with("inner.lua:1:17: ") && out.ends_with("1 finding in 1 of 3 files\n"), "{out}");
    }
}

#[test]
fn names_that_cannot_be_checked_are_listed() {
    let workspace = Workspace::with("require 'evaluate' 'total = 1'\nprint(total)\n");
    workspace.write("evaluate.lua", "return function(code) loadstring(code)() end\n");
    let outcome = check(workspace.path(), &["app.lua"]).ended(0);
    assert_eq!(outcome.out, "2 files: no findings, but 1 file could only be partly checked\n");
    assert!(
        ["app.lua:2: ", "evaluate.lua", "`total`"].iter().all(|part| outcome.err.contains(part)),
        "{outcome:?}"
    );
    assert!(!Outcome::of(workspace.splay(&["sim", "app.lua"])).ended(0).err.contains("total"));
}

#[test]
fn the_names_of_removed_lints_can_still_be_allowed() {
    let names = "shared-global, nil-hole, fraction, string-order, clock, output, undefined-global";
    let workspace = Workspace::with(&format!("print(x) -- splay: allow({names})\n"));
    assert_eq!(check(workspace.path(), &[]).ended(0).err, "");
}

#[test]
#[ignore = "full tier: needs other programs"]
fn debians_lua_libraries_get_no_false_findings() {
    let folder = Path::new("/usr/share/lua/5.1");
    let libraries = ["argparse.lua", "inspect.lua", "luassert", "luaunit.lua", "MessagePack.lua", "pl"];
    if splay_testing::needs(
        "Penlight and other Lua libraries",
        libraries.iter().all(|name| folder.join(name).exists()),
    ) {
        let out = check(folder, &libraries).out;
        // LuaUnit 3.4 really does leak this variable.
        let mut findings = out.lines().filter(|line| line.contains("]: "));
        assert!(findings.all(|line| line.contains("note[accidental-global]: `testNames`")), "{out}");
        let files = out.split_once(" files").and_then(|(before, _)| before.rsplit([' ', '\n']).next());
        assert!(files.expect(&out).parse::<u32>().unwrap() > 60, "{out}");
    }
}

#[test]
fn many_files_are_checked_together() {
    let workspace = Workspace::new();
    for number in 0..400 {
        let requires: String = (1..6)
            .map(|step| format!("local m{step} = require 'm{}'\n", (number * 7 + step * 31) % 400))
            .collect();
        let text =
            format!("{requires}shared_{number} = m1\nreturn {{ m2, m3, m4, m5, shared_{} }}\n", 399 - number);
        workspace.write(&format!("m{number}.lua"), &text);
    }
    workspace.write("alone.lua", "print(shared_1)\n");
    let outcome = Outcome::of(workspace.splay(&["check"])).ended(1);
    assert!(outcome.out.starts_with("alone.lua:1:7: warning[undefined-global]"), "{outcome:?}");
    assert!(outcome.out.ends_with("1 finding in 1 of 401 files\n"), "{outcome:?}");
}

#[test]
fn no_file_is_run() {
    let workspace = Workspace::with("os.exit(9)\n");
    workspace.write("part.lua", "io.open('made', 'w')\n");
    workspace.write("other.lua", "require 'part'\n");
    Outcome::of(workspace.splay(&["check"])).ended(0);
    assert!(!workspace.path().join("made").exists());
}

#[test]
fn unusual_sources() {
    let workspace = Workspace::new();
    let sum = vec!["1"; 20_000].join(" + ");
    workspace.write("sum.lua", &format!("print({sum})\n"));
    let deep = format!("return {}{}\n", "{".repeat(150), "}".repeat(150));
    workspace.write("deep.lua", &deep);
    std::fs::write(workspace.path().join("latin.lua"), b"-- caf\xe9\nlocal s = \"\xe9\" print(s, slepe)\n")
        .unwrap();
    workspace.write("empty.lua", "");
    workspace.write("jit.lua", "local goto = 1\nprint(goto)\n");
    let outcome = Outcome::of(workspace.splay(&["check"])).ended(1);
    assert!(outcome.out.starts_with("latin.lua:2:24: warning[undefined-global]"), "{outcome:?}");
    assert!(
        outcome.out.ends_with("1 finding in 1 of 5 files; 1 file could only be partly checked\n"),
        "{outcome:?}"
    );
    assert!(outcome.err.starts_with("splay: jit.lua: only its syntax was checked, because "), "{outcome:?}");
    assert_eq!(outcome.err.lines().count(), 1, "{outcome:?}");
}

#[test]
fn wrong_use_is_told() {
    let workspace = Workspace::new();
    let outcome = Outcome::of(workspace.splay(&["check"])).ended(1);
    assert_eq!(outcome.err, "splay: no file named *.lua in this folder or its subfolders\n");
    let outcome = Outcome::of(workspace.splay(&["check", "none.lua"])).ended(3);
    assert_eq!(outcome.err, "splay: no such file: none.lua\n");
    Outcome::of(workspace.splay(&["check", "--jsonn"])).ended(2);
}
