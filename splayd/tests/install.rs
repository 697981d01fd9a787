//! Tests `scripts/install-splayd` against a host that is a folder.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use assert_cmd::Command;
use predicates::str::contains;

/// Stand-ins for the programs that reach or change a machine. Paths in the host's script move below `$HOST`.
const PROGRAMS: [(&str, &str); 6] = [
    ("ssh", r#"sed -E "s# /(usr|etc|var)/# $HOST/\1/#g; s#^/usr/#$HOST/usr/#" | sh -c "$4""#),
    ("scp", r#"cp "$4" "${5#*:}""#),
    ("id", "echo 0"),
    ("install", r#"case "$*" in *-o\ *) ;; *) command -p install "$@" ;; esac"#),
    ("systemctl", r#"echo "$1" >> "$HOST/systemctl.log""#),
    ("mktemp", r#"command -p mktemp -d "$HOST/install.XXXXXX""#),
];

fn install(host: &Path, config: &str) -> Command {
    fs::write(host.join("new.toml"), config).unwrap();
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/install-splayd"));
    command.args([
        "--join",
        "/dev/null",
        "--binary",
        env!("CARGO_BIN_EXE_splayd"),
        "--config",
        "new.toml",
        "lab-1",
    ]);
    let path = format!("{}/bin:{}", host.display(), std::env::var("PATH").unwrap());
    command.current_dir(host).env("HOST", host).env("PATH", path).write_stdin("");
    command
}

#[test]
fn a_wrong_configuration_leaves_the_host_as_it_was() {
    let folder = tempfile::tempdir().unwrap();
    let host = folder.path();
    for name in ["bin", "usr/local/bin", "etc/systemd/system", "var/lib/splayd"] {
        fs::create_dir_all(host.join(name)).unwrap();
    }
    fs::write(host.join("var/lib/splayd/controller.json"), "").unwrap();
    for (name, text) in PROGRAMS {
        let path = host.join("bin").join(name);
        fs::write(&path, format!("#!/bin/sh\n{text}\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let read = |name: &str| fs::read_to_string(host.join(name)).unwrap();
    install(host, "max_instances = 4\n").assert().success();
    let calls = read("systemctl.log");
    assert!(calls.contains("restart"), "{calls}");
    install(host, "max_instnaces = 5\n").assert().code(1).stderr(contains("unknown field `max_instnaces`"));
    assert_eq!(
        (read("etc/splay/splayd.toml").as_str(), read("systemctl.log")),
        ("max_instances = 4\n", calls)
    );
}
