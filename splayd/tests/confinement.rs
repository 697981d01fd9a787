//! Tests the limits of the operating system with a process that is confined like jobd.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::Command;

/// Runs the probe, as a command that `run` makes of its program and arguments.
fn probe(run: impl FnOnce(Vec<OsString>) -> Command) -> BTreeMap<String, String> {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    for name in ["files", "instances"] {
        std::fs::create_dir(folder.path().join(name)).unwrap();
    }
    std::fs::write(folder.path().join("files/a"), "x").unwrap();
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let words = [env!("CARGO_BIN_EXE_splayd").into(), "confine-probe".into(), folder.path().into()];
    let output = run(words.into_iter().chain([port.to_string().into()]).collect()).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text.lines().filter_map(|line| line.split_once(' ')).map(|(a, b)| (a.to_owned(), b.to_owned())).collect()
}

#[test]
fn jobd_can_do_its_work_and_nothing_else() {
    let found = probe(|words| {
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        command
    });
    let answers = |names: &[&str]| -> Vec<String> {
        names
            .iter()
            .map(|name| format!("{name} {}", found.get(*name).map_or("untried", String::as_str)))
            .collect()
    };
    let may = [
        "read-files",
        "make-file",
        "thread",
        "bind-own-port",
        "udp",
        "udp-any-port",
        "resolve",
        "list-libraries",
        "recent-calls-unknown",
    ];
    assert_eq!(answers(&may), may.map(|name| format!("{name} yes")));
    // seccomp and resource limits, which every supported kernel has.
    let always = [
        "large-file",
        "run-program",
        "fork",
        "trace",
        "raw-socket",
        "namespace",
        "much-memory",
        "many-descriptors",
        "change-limits",
        "old-call-unknown",
        "other-unix-socket",
    ];
    assert_eq!(answers(&always), always.map(|name| format!("{name} no")));
    let by_landlock = ["change-files", "make-link", "read-elsewhere", "write-elsewhere", "list-processes"];
    let landlock: u32 = found["landlock"].parse().unwrap();
    if landlock >= 1 {
        assert_eq!(answers(&by_landlock), by_landlock.map(|name| format!("{name} no")));
    }
    for (version, name, answer) in
        [(4, "bind-other-port", "no"), (9, "allowed-unix-socket", "yes"), (10, "udp-other-port", "no")]
    {
        if landlock >= version {
            assert_eq!(found[name], answer, "{name}");
        }
    }
}

/// Gives the probe an `/etc` of its own, in which another file takes the place of `/etc/hosts` a little later.
const REPLACE_HOSTS: &str = r#"
set -e
etc=$(mktemp -d)
cp -r /etc/hosts /etc/host.conf /etc/nsswitch.conf /etc/resolv.conf /etc/passwd /etc/ld.so.cache $etc 2>/dev/null || true
mount --bind $etc /etc
(sleep 1; echo "127.0.0.9 late.example" >/etc/hosts.new; mv /etc/hosts.new /etc/hosts) >/dev/null 2>&1 &
export SPLAY_LATE_NAME=late.example
"$@"
wait
umount -l /etc
rm -r $etc
"#;

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn jobd_finds_names_after_the_files_for_them_were_replaced() {
    let namespaces = ["--mount", "--map-root-user"];
    let works = |command: &mut Command| command.output().is_ok_and(|output| output.status.success());
    if !works(Command::new("unshare").args(namespaces).arg("true")) {
        return splay_testing::skip("needs mount namespaces");
    }
    let found = probe(|words| {
        let mut command = Command::new("unshare");
        command.args(namespaces).args(["sh", "-c", REPLACE_HOSTS, "sh"]).args(words);
        command
    });
    assert_eq!(found.get("resolve-late").map(String::as_str), Some("yes"), "{found:?}");
}
