//! Tests `splay nbd` and the servers of the library with clients of libnbd, qemu and fio. Without them
//! (packages libnbd-bin, nbdfuse, python3-libnbd, qemu-utils, fio) the tests are skipped, except in CI. If
//! nbdkit with its Lua plugin is installed, its output is compared.

mod c_modules;
mod clients;
mod interpreters;
mod rbd;
mod scripts;
mod spellings;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::support::{Outcome, Workspace, certificates, eventually, free_ports};
use clients::{Served, client, has, python, succeed};
use rustix::process::Signal;

/// The first line of a script, with the callbacks that it must have.
const CALLBACKS: &str = "function open() return {} end function get_size() return 4096 end \
                         function pread(_, count) return ('x'):rep(count) end\n";

/// Serves `disk.lua` to some Lua code, which gets its client as `disk`.
fn ask(workspace: &Workspace, options: &[&str], code: &str) -> Outcome {
    let connect = "local disk = assert(require('splay.nbd').connect(arg[1], arg[2]))";
    workspace.write(
        "client.lua",
        &format!("require('splay.events').run(function() {connect} {code} disk:close() end)"),
    );
    let command = format!("'{}' lua client.lua \"$unixsocket\" \"$exportname\"", env!("CARGO_BIN_EXE_splay"));
    Outcome::of(workspace.splay(&[&["nbd", "disk.lua", "--run", &command], options].concat())).ended(0)
}

/// A script of nbdkit with a disk in memory.
fn memory() -> String {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/code/nbd/memory.lua");
    script.canonicalize().expect("the guide's script").display().to_string()
}

/// Data in which all blocks differ, with holes.
fn contents(size: usize) -> Vec<u8> {
    let mut bytes: Vec<u8> = (0..size).map(|n| (n.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
    bytes[size / 4..size / 2].fill(0);
    bytes
}

const SIZE: usize = 4 << 20;

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn nbdinfo_tells_what_there_is() {
    if !has("nbdinfo", "libnbd-bin") {
        return;
    }
    let served = Served::new(&[&memory(), "size=1048576"]);
    let info = succeed(client("nbdinfo").args(["--json", &served.uri()]));
    let info: serde_json::Value = serde_json::from_str(&info).expect("JSON");
    assert_eq!(info["protocol"], "newstyle-fixed");
    assert_eq!(info["structured"], true);
    let export = &info["exports"][0];
    assert_eq!(export["export-size"], 1_048_576);
    assert_eq!(export["contexts"][0], "base:allocation");
    for (ability, expected) in [
        ("is_read_only", false),
        ("is_rotational", false),
        ("can_cache", false),
        ("can_df", true),
        ("can_fast_zero", true),
        ("can_flush", true),
        ("can_fua", true),
        ("can_multi_conn", false),
        ("can_trim", true),
        ("can_zero", true),
    ] {
        assert_eq!(export[ability], expected, "{ability}: {info:#}");
    }
    let listed = succeed(client("nbdinfo").args(["--list", "--json", &served.uri()]));
    let listed: serde_json::Value = serde_json::from_str(&listed).expect("JSON");
    assert_eq!(listed["exports"][0]["export-size"], 1_048_576, "{listed:#}");
    let map = succeed(client("nbdinfo").args(["--map", &served.uri()]));
    assert_eq!(map.split_whitespace().collect::<Vec<_>>(), ["0", "1048576", "0", "data"]);
    served.ended(0);
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn nbdcopy_and_qemu_see_the_same_disk() {
    if !(has("nbdcopy", "libnbd-bin") && has("qemu-img", "qemu-utils")) {
        return;
    }
    let served = Served::new(&[&memory(), &format!("size={SIZE}")]);
    let (uri, folder) = (served.uri(), served.workspace.path().to_owned());
    fs::write(folder.join("image"), contents(SIZE)).expect("writable");
    let copy = |from: &str, to: &str| succeed(client("nbdcopy").current_dir(&folder).args([from, to]));
    copy("image", &uri);
    copy(&uri, "copy");
    assert!(fs::read(folder.join("copy")).expect("copied") == contents(SIZE), "another disk");

    let qemu = |words: &[&str]| succeed(client("qemu-img").current_dir(&folder).args(words));
    let info = qemu(&["info", "--output=json", &uri]);
    let info: serde_json::Value = serde_json::from_str(&info).expect("JSON");
    assert_eq!((&info["virtual-size"], &info["format"]), (&SIZE.into(), &"raw".into()));
    qemu(&["convert", "-f", "raw", "-O", "qcow2", &uri, "disk.qcow2"]);
    qemu(&["compare", "-f", "raw", "-F", "qcow2", &uri, "disk.qcow2"]);
    qemu(&["compare", "-f", "raw", "-F", "raw", &uri, "image"]);
    qemu(&["bench", "-f", "raw", "-c", "200", "-d", "16", "-w", "--flush-interval=50", &uri]);
    fs::write(folder.join("other"), &contents(SIZE + 7)[7..]).expect("writable");
    qemu(&["convert", "-n", "-f", "raw", "-O", "raw", "other", &uri]);
    qemu(&["compare", "-f", "raw", "-F", "raw", "other", &uri]);
    if has("qemu-nbd", "qemu-utils") {
        let listed = succeed(client("qemu-nbd").args(["--list", "-k"]).arg(served.socket()));
        assert!(
            listed.contains("exports available: 1") && listed.contains(&format!("size:  {SIZE}")),
            "{listed}"
        );
        assert!(listed.contains("base:allocation"), "{listed}");
    }
    served.ended(0);
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn fio_reads_what_it_wrote() {
    if !has("fio", "fio") {
        return;
    }
    let served = Served::new(&[&memory(), &format!("size={SIZE}")]);
    let uri = format!("--uri={}", served.uri());
    let job = ["--name=job", "--ioengine=nbd", &uri, "--size=4M", "--bs=4k", "--output-format=json"];
    for (pattern, depth) in [("randwrite", "1"), ("randwrite", "16"), ("randrw", "16"), ("trimwrite", "4")] {
        let mut fio = client("fio");
        fio.current_dir(served.workspace.path()).args(job).args(["--rw", pattern, "--iodepth", depth]);
        if pattern == "randwrite" {
            fio.args(["--verify=crc32c", "--verify_fatal=1"]);
        }
        let report = succeed(&mut fio);
        let report: serde_json::Value =
            serde_json::from_str(&report[report.find('{').expect("JSON")..]).expect("JSON");
        assert_eq!(report["jobs"][0]["error"], 0, "{pattern}: {report:#}");
    }
    served.ended(0);
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_script_is_called_as_by_nbdkit() {
    let Some(python) = python() else { return };
    let workspace = Workspace::new();
    workspace.write("log.lua", include_str!("log.lua"));
    workspace.write("questions.py", include_str!("questions.py"));
    // nbdkit skips `close` if the command exits first.
    let command =
        format!("{python} questions.py \"$uri\" && until rm closed 2>/dev/null; do sleep 0.05; done");
    let words = ["log.lua", "some=thing", "a=b=c"];
    for readonly in [false, true] {
        let mut all = vec!["nbd", "-f"];
        all.extend(readonly.then_some("-r"));
        all.extend(words);
        let ours = Outcome::of(workspace.splay(&[&all[..], &["--run", &command]].concat())).ended(0);
        assert!(
            ours.out.contains("get_size 65536") && ours.out.contains("base:allocation 0 [65536, 0]"),
            "{ours:#?}"
        );
        assert!(ours.err.contains("config some thing\nconfig a b=c\nconfig_complete\n"), "{ours:#?}");
        assert!(ours.err.contains("splay nbd: lua[1]: error: pread: log.lua:"), "{ours:#?}");
        if !has_nbdkit() {
            continue;
        }
        let mut nbdkit = client("nbdkit");
        nbdkit
            .current_dir(workspace.path())
            .args(["-f", "-U", "-"])
            .args(readonly.then_some("-r"))
            .arg("lua");
        let theirs = nbdkit.args(words).args(["--run", &command]).output().expect("nbdkit runs");
        let theirs = Outcome::from(theirs).ended(0);
        // A script of nbdkit cannot choose an error.
        assert_eq!(ours.out.replace("full ENOSPC", "full EIO"), theirs.out);
        let calls = |err: &str| -> Vec<String> {
            err.lines().filter(|line| !line.contains("error: ")).map(str::to_owned).collect()
        };
        assert_eq!(calls(&ours.err), calls(&theirs.err));
    }
}

fn has_nbdkit() -> bool {
    let lua = Command::new("nbdkit").args(["--dump-plugin", "lua"]).output();
    lua.is_ok_and(|output| output.status.success())
}

#[test]
fn errors_are_told_as_nbdkit_tells_them() {
    let workspace = Workspace::new();
    let callbacks = "function open() return 1 end function get_size() return 512 end\n\
                     function pread(h, c) return string.rep('x', c) end\n";
    workspace.write("good.lua", callbacks);
    workspace.write("syntax.lua", "x = = 1\n");
    workspace.write("top.lua", "error('top')\n");
    workspace.write("missing.lua", "function open() end\n");
    workspace.write(
        "config.lua",
        &format!("{callbacks}function config(k, v) error('unknown ' .. k .. '=' .. v) end\n"),
    );
    workspace.write("there", "");
    for (words, status, expected) in [
        (&["gone.lua"][..], 3, "could not parse Lua script cannot open gone.lua: No such file or directory"),
        (&["syntax.lua"], 4, "could not parse Lua script syntax.lua:1: unexpected symbol near '='"),
        (&["top.lua"], 1, "could not run Lua script: top.lua:1: top"),
        (
            &["missing.lua"],
            1,
            "missing.lua: one of the required callbacks 'open', 'get_size' or 'pread' is not defined",
        ),
        (&["good.lua", "a=1"], 1, "good.lua: this plugin does not need command line configuration"),
        (&["config.lua", "a=1"], 1, "config: config.lua:3: unknown a=1"),
        (&["-U", "there", "good.lua"], 5, "address already in use"),
        (&["--tls", "require", "good.lua"], 3, ".pem: No such file or directory"),
        (&["-U", "x", "-p", "1", "good.lua"], 2, "cannot be used with"),
        (&[], 2, "required"),
    ] {
        let outcome = Outcome::of(workspace.splay(&[&["nbd"], words].concat())).ended(status);
        assert!(outcome.err.contains(expected) && outcome.err.lines().count() == 1, "{outcome:#?}");
    }
}

#[test]
fn a_server_stays_until_it_is_stopped() {
    let workspace = Workspace::new();
    let port = free_ports(1);
    let number = port.to_string();
    let script = fs::read_to_string(memory()).expect("there");
    workspace.write("disk.lua", &script.replace("#!/usr/sbin/nbdkit lua", "#!/usr/bin/env -S splay nbd"));
    let running = workspace.start(&["nbd", "-p", &number, "-P", "pid", "disk.lua", "size=512"]);
    eventually("it listens", || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok());
    eventually("it tells its number", || {
        fs::read(workspace.path().join("pid")).is_ok_and(|pid| !pid.is_empty())
    });
    assert_eq!(workspace.read("pid").trim(), running.child.id().to_string());
    running.signal(Signal::TERM);
    let outcome = running.wait().ended(0);
    assert_eq!(outcome.out, format!("disk.lua at nbd://localhost:{port}\n"));
    assert!(!workspace.path().join("pid").exists());
    let outcome =
        Outcome::of(workspace.splay(&["nbd", "lua", "disk.lua", "--run", "echo $uri; exit 7"])).ended(7);
    assert!(outcome.out.starts_with("nbd+unix:///?socket=/"), "{outcome:#?}");
    let outcome = Outcome::of(workspace.splay(&["nbd", "--dump-plugin", "disk.lua"])).ended(0);
    assert!(outcome.out.contains("name=lua\n") && outcome.out.contains("has_pwrite=1\n"), "{outcome:#?}");
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn tls_with_the_clients_of_libnbd() {
    if !has("nbdinfo", "libnbd-bin") {
        return;
    }
    let workspace = Workspace::new();
    let folder = workspace.path();
    certificates::write(&workspace, &["localhost"]);
    let script = memory();
    let command = format!(
        "nbdinfo --size \"$uri&tls-certificates={0}\"; nbdinfo --size \"nbd+unix:///?socket=$unixsocket\"",
        folder.display()
    );
    for (mode, plain) in [("on", "1048576\n"), ("require", "")] {
        let words = ["nbd", "--tls", mode, "--tls-verify-peer", &script, "size=1048576", "--run", &command];
        let outcome = Outcome::of(workspace.splay(&words));
        assert_eq!(outcome.out, format!("1048576\n{plain}"), "{outcome:#?}");
    }
}

/// Creates a file system on the disk through FUSE and a loop device, if the machine allows mounting.
#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_file_system_lives_on_it() {
    if !(has("nbdcopy", "libnbd-bin") && has("mke2fs", "e2fsprogs")) {
        return;
    }
    let served = Served::new(&[&memory(), "size=16777216"]);
    let (uri, folder) = (served.uri(), served.workspace.path().to_owned());
    let run = |program: &str, words: &[&str]| succeed(client(program).current_dir(&folder).args(words));
    fs::create_dir(folder.join("files")).expect("writable");
    fs::write(folder.join("files/numbers"), contents(1 << 20)).expect("writable");
    run("mke2fs", &["-q", "-t", "ext4", "-d", "files", "image", "16384"]);
    run("nbdcopy", &["--flush", "image", &uri]);
    run("nbdcopy", &[&uri, "back"]);
    run("e2fsck", &["-fn", "back"]);
    if mounts(&folder, &uri) {
        run("nbdcopy", &[&uri, "after"]);
        run("e2fsck", &["-fn", "after"]);
        run("debugfs", &["-R", "dump /numbers numbers", "after"]);
        assert!(fs::read(folder.join("numbers")).expect("dumped") == contents(1 << 20), "another file");
        run("debugfs", &["-R", "dump /more more", "after"]);
        assert!(fs::read(folder.join("more")).expect("dumped") == contents(3 << 20), "another file");
    }
    served.ended(0);
}

/// Writes a file into the mounted file system. Returns false, with a notice, if nothing can be mounted.
fn mounts(folder: &Path, uri: &str) -> bool {
    let skip = |why: &str| {
        splay_testing::skip(&format!("mounting ({why})"));
        false
    };
    if !rustix::process::geteuid().is_root() || !Path::new("/dev/fuse").exists() {
        return skip("needs root and /dev/fuse");
    }
    if Command::new("nbdfuse").arg("--version").output().is_err() {
        return skip("nbdfuse is missing (package nbdfuse)");
    }
    fs::write(folder.join("disk"), "").expect("writable");
    fs::create_dir(folder.join("mounted")).expect("writable");
    let mut fuse = client("nbdfuse").current_dir(folder).args(["disk", uri]).spawn().expect("nbdfuse starts");
    let ready = || fs::metadata(folder.join("disk")).is_ok_and(|disk| disk.len() > 0);
    let begin = std::time::Instant::now();
    while !ready() && begin.elapsed() < Duration::from_secs(10) {
        std::thread::sleep(Duration::from_millis(50));
    }
    let mounted = ready() && {
        let mount = client("mount").current_dir(folder).args(["-o", "loop", "disk", "mounted"]).output();
        mount.is_ok_and(|output| output.status.success())
    };
    if mounted {
        fs::write(folder.join("mounted/more"), contents(3 << 20)).expect("room for it");
        let unmounted = client("umount").current_dir(folder).arg("mounted").status();
        assert!(unmounted.is_ok_and(|status| status.success()));
    }
    // Unmounting also ends nbdfuse.
    let _ = client("umount").current_dir(folder).arg("disk").status();
    let _ = fuse.wait();
    if mounted { true } else { skip("FUSE or loop devices are not to be had here") }
}
