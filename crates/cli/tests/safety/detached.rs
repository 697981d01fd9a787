//! `--detach` sends what a command needs and nothing that may be secret.

use super::{add_program, can_isolate, isolated};
use crate::support::Workspace;

const STUDY: &str = r#"mkdir -p study/lib; cd study
echo 'return 42' >lib/answer.lua; echo 7 >named; echo unnamed-5d1e >unnamed
echo 'local answer = require "lib.answer"
local file = io.open(arg[1]:sub(6))
require "splay.measure"("sum", answer + (file and file:read("*n") or 0))' >app.lua
"#;

#[test]
#[ignore = "full tier: runs in real time"]
fn under_a_strict_umask_a_run_gets_what_it_names_and_fails_on_anything_else() {
    if !can_isolate() {
        return;
    }
    let workspace = Workspace::new();
    let out = isolated(
        &workspace,
        &format!(
            "umask 077; {STUDY}
            splay run app.lua -n 1 --on ssh:a --detach --file named -- file=named 2>&1
            if grep -r unnamed-5d1e ../host; then exit 1; fi
            splay follow; cut -d, -f3,4 runs/app/latest/samples.csv
            splay run app.lua -n 1 --on ssh:a --detach -- file=unnamed 2>&1 && splay follow 2>&1 || echo status $?"
        ),
    );
    for text in [
        "leaves out unnamed (readable only by its owner)",
        "until you fetch them",
        "sum,49",
        "the program uses unnamed, but --detach left out unnamed",
        "status 16",
    ] {
        assert!(out.contains(text), "{text}: {out}");
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn a_sweep_gets_what_it_declares_and_fails_on_anything_else() {
    if !can_isolate() {
        return;
    }
    let workspace = Workspace::new();
    let out = isolated(
        &workspace,
        &format!(
            r#"umask 077; {STUDY}
            echo 'at 0s loss 1%' >late.faults
            printf 'app = "app.lua"\nseeds = "1-2"\nfaults = "late.faults"\narguments.file = "named"\n' >e.toml
            splay experiment run e.toml --on ssh:a --detach
            if grep -r unnamed-5d1e ../host; then exit 1; fi
            splay follow; splay experiment run e.toml --dry-run 2>&1
            echo 'io.open("unnamed")' >>app.lua
            splay experiment run e.toml --on ssh:a --detach 2>&1 && splay follow 2>&1 || echo status $?"#
        ),
    );
    for text in ["49", "0 runs are missing", "--detach left out unnamed", "status 2"] {
        assert!(out.contains(text), "{text}: {out}");
    }
}

#[test]
fn pods_need_a_volume_or_a_limit() {
    let workspace = Workspace::with("");
    add_program(&workspace, "kubectl", "#!/bin/sh\n[ $1 = config ] || touch called");
    let mut command = workspace.splay(&["run", "app.lua", "--on", "kubernetes", "--detach"]);
    command.env("PATH", format!("{}/bin:/usr/bin:/bin", workspace.path().display()));
    let outcome = crate::support::Outcome::of(command).ended(2);
    assert!(outcome.err.contains("--volume") && outcome.err.contains("--keep"), "{outcome:#?}");
    assert!(!workspace.path().join("called").exists());
}
