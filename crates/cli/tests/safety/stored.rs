//! Gives every command that stores something a marked secret, under the usual umask, and looks where the marks end up.
//!
//! The script pauses while the commands run and again after they've finished, because temporary files count too. Each time, the test
//! walks everything that they have written.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::{add_program, can_isolate, isolated};
use crate::support::Workspace;

/// Takes the place of kubectl: the only pod is a shell on this machine.
const KUBECTL: &str = r#"#!/bin/sh
case "$1 $2" in
  "config view") echo '{}' ;;
  create*) for file; do :; done; grep -o 'splay-[0-9a-f]*-1' "$file" | head -n 1 >"$ROOT/job" ;;
  "get pods") echo '{"items": [{"metadata": {"name": "pod", "labels": {"job-name": "'$(cat "$ROOT/job")'"}},
    "spec": {"nodeName": "node"}, "status": {"phase": "Running",
    "containerStatuses": [{"name": "splay", "state": {"running": {}}}]}}]}' ;;
  exec*) exec ssh pod 'SPLAY_CORES=1 exec sh' ;;
esac
"#;

/// The folders that hold jobs: those of the permanent testbed, of `splay up` and of `--on`.
const TESTBEDS: &[&str] = &[
    "controller/",
    "splayd/",
    "backup.tar",
    "restored/",
    "testbed/",
    "tmp/",
    "host/",
    "home/.local/state/splay/",
];

/// Each mark, and the beginnings of the paths at which it may be stored.
fn marks(workspace: &Workspace) -> Vec<(String, Vec<&'static str>)> {
    let mark = |name: &str| format!("mark-{name}-7c41");
    let generated = |file: &str| workspace.read(file).trim().to_owned();
    vec![
        (
            mark("input"),
            [TESTBEDS, &["study/input", "study/a.rec", "study/runs/experiments/e/inputs/"]].concat(),
        ),
        (mark("result"), [TESTBEDS, &["study/runs/"]].concat()),
        (mark("key"), TESTBEDS.to_vec()),
        (mark("variable"), vec!["controller/", "splayd/", "backup.tar", "restored/"]),
        (mark("level"), [TESTBEDS, &["study/e.toml"]].concat()),
        (mark("password"), vec![]),
        (mark("kubectl"), vec!["home/.local/state/splay/detached/"]),
        (mark("etcd"), vec!["study/default.etcd/"]),
        (mark("object"), vec!["study/default.objstore/"]),
        (generated("study/objstore.secret"), vec!["study/objstore.secret"]),
        (generated("api-token.out"), vec![]),
        (generated("join-token.out"), vec![]),
        (generated("up-token.out"), vec!["testbed/", "home/.config/splay/"]),
    ]
}

/// Calls `found` with each file below `path`, and whether another account can read it.
fn walk(path: &Path, is_reachable: bool, found: &mut impl FnMut(&Path, bool)) {
    let metadata = path.symlink_metadata().unwrap();
    let mode = metadata.permissions().mode();
    if metadata.is_file() {
        found(path, is_reachable && mode & 0o044 != 0);
    } else if metadata.is_dir() {
        for entry in std::fs::read_dir(path).unwrap() {
            walk(&entry.unwrap().path(), is_reachable && mode & 0o011 != 0, found);
        }
    }
}

#[test]
#[ignore = "full tier: runs in real time"]
fn secrets_appear_only_where_they_must_and_only_their_owner_can_read_them() {
    if !can_isolate() {
        return;
    }
    let workspace = Workspace::new();
    add_program(&workspace, "kubectl", KUBECTL);
    isolated(&workspace, include_str!("stored.sh"));
    let marks = marks(&workspace);
    let (mut wrong, mut seen) = (BTreeSet::new(), BTreeSet::new());
    for moment in ["running", "finished"] {
        let photo = workspace.path().join("photos").join(moment);
        walk(&photo, true, &mut |path, is_open| {
            let name = path.strip_prefix(&photo).unwrap().display().to_string();
            let content = String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned();
            // Results that the user has fetched follow the umask, like any output.
            let is_own = ["study/runs/", "processes", "job"].iter().any(|own| name.starts_with(own))
                || name.starts_with("study/") && (name.ends_with(".lua") || name.ends_with(".toml"));
            if is_open && !is_own {
                wrong.insert(format!("everybody can read {name}"));
            }
            for (mark, places) in marks.iter().filter(|(mark, _)| content.contains(mark)) {
                seen.insert(mark);
                if !places.iter().any(|place| name.starts_with(place)) {
                    wrong.insert(format!("{mark} is in {name}"));
                }
            }
        });
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    for (mark, places) in marks.iter().filter(|(mark, _)| mark.starts_with("mark-")) {
        assert_eq!(seen.contains(mark), !places.is_empty(), "{mark}");
    }
}
