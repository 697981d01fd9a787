//! With default settings, nobody else can change a run, read its files or lose its results.

mod detached;
mod listeners;
mod stored;

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::support::Workspace;
use crate::support::testbed::programs;

/// Takes the place of ssh: every host is this machine, with the home `host`.
const SSH: &str = r#"#!/bin/sh
while [ $# -gt 0 ]; do
  case $1 in -G) exit 1 ;; -o) shift 2 ;; -*) shift ;; *) break ;; esac
done
shift
mkdir -p "$ROOT/host/tmp" && cd "$ROOT/host" || exit 255
exec env -i HOME="$PWD" TMPDIR="$PWD/tmp" PATH=/usr/bin:/bin sh -c "$*"
"#;

/// `await CONDITION` waits for a shell command to succeed.
const PRELUDE: &str = r#"umask 022
await() {
  for _ in $(seq 600); do eval "$1" >/dev/null 2>&1 && return; sleep 0.1; done
  echo "never happened: $1" >&2; tail -n 20 "$ROOT"/*.out >&2; exit 1
}
"#;

fn add_program(workspace: &Workspace, name: &str, script: &str) {
    let path = workspace.path().join("bin").join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(&path, script).unwrap();
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// A bash script whose home and temporary folder are in the workspace, `$ROOT`. Its processes end with it.
fn script(workspace: &Workspace, namespaces: &[&str], text: &str) -> Command {
    let root = workspace.path();
    std::fs::set_permissions(root, std::fs::Permissions::from_mode(0o755)).unwrap();
    add_program(workspace, "ssh", SSH);
    let programs = programs().parent().unwrap().display().to_string();
    let mut command = Command::new("unshare");
    command.args(namespaces).args(["--pid", "--fork", "--mount-proc", "--kill-child", "bash", "-euc"]);
    command.arg(format!("{PRELUDE}mkdir -p home tmp\n{text}")).current_dir(root);
    command.env("PATH", format!("{}/bin:{programs}:/usr/sbin:/usr/bin:/bin", root.display()));
    command.env("ROOT", root).env("HOME", root.join("home")).env("TMPDIR", root.join("tmp"));
    command
}

/// Runs a [`script`] on a network of its own that has only loopback, and returns its output.
fn isolated(workspace: &Workspace, text: &str) -> String {
    let mut command = script(workspace, &["--map-root-user", "--net"], &format!("ip link set lo up\n{text}"));
    crate::support::Outcome::from(command.output().unwrap()).ended(0).out
}

fn can_isolate() -> bool {
    splay_testing::needs("namespaces", crate::support::has_namespaces())
}
