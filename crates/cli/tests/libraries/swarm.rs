//! Tests `apps/swarm.lua` with the BitTorrent client aria2, each downloading from the other. Without the
//! client (package aria2) the test is skipped, except in CI.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::support::{Outcome, Workspace, eventually, free_ports};
use rustix::process::Signal;

/// Size of the file in bytes: the last piece and its last block are shorter.
const SIZE: u32 = 1_000_003;

/// Data in which all pieces differ.
fn contents() -> Vec<u8> {
    (0..SIZE).map(|n| (n.wrapping_mul(2_654_435_761) >> 13) as u8).collect()
}

/// Starts aria2c in a folder, limited to this machine.
fn client(folder: &Path, words: &[&str]) -> Child {
    Command::new("aria2c")
        .current_dir(folder)
        .args(["--no-conf", "--enable-dht=false", "--enable-dht6=false", "--bt-enable-lpd=false"])
        .args(["--enable-peer-exchange=false", "--summary-interval=0", "--console-log-level=warn"])
        .args(words)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .spawn()
        .expect("aria2c starts")
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_torrent_may_name_no_tracker() {
    let workspace = Workspace::new();
    let info = "infod6:lengthi3e4:name1:x12:piece lengthi16384e6:pieces20:aaaaaaaaaaaaaaaaaaaae";
    workspace.write("none.torrent", &format!("d4:{info}e"));
    workspace.write("udp.torrent", &format!("d8:announce17:udp://127.0.0.1:14:{info}e"));
    workspace.write("text.torrent", "none");
    for (file, reported) in [
        ("none.torrent", "the torrent names no tracker (HTTP): the first node is one"),
        ("udp.torrent", "the torrent names no tracker (HTTP): the first node is one"),
        ("text.torrent", "`text.torrent` is no .torrent file"),
    ] {
        let words = ["sim", "swarm", "-n", "2", "--for", "2s", "--", &format!("torrent={file}")];
        let outcome = Outcome::of(workspace.splay(&words));
        assert!(format!("{}{}", outcome.out, outcome.err).contains(reported), "{file}: {outcome:?}");
    }
}

/// A process that is killed when dropped.
struct Guard(Child);

impl Drop for Guard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_real_client_takes_and_gives() {
    if !crate::support::is_installed("aria2c") {
        return;
    }
    let workspace = Workspace::new();
    let app = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../apps/swarm.lua");
    let app = app.to_str().expect("a path in UTF-8");
    std::fs::write(workspace.path().join("file.bin"), contents()).expect("writable");
    std::fs::create_dir(workspace.path().join("client")).expect("writable");
    let folder = workspace.path().join("client");
    let ports = free_ports(4);
    let first = ports.to_string();
    let listen = format!("--listen-port={}", ports + 3);
    let torrent = format!("http://127.0.0.1:{first}/torrent");

    // The client downloads the file from three nodes that continue to run.
    let words = ["run", app, "-n", "3", "--first-port", &first, "--", "seed=file.bin", "rate=0", "stay"];
    let nodes = workspace.start(&words);
    eventually("the tracker answers", || std::net::TcpStream::connect(("127.0.0.1", ports)).is_ok());
    let taken = client(&folder, &[&listen, "--seed-time=0", "--stop=50", &torrent]).wait();
    nodes.signal(Signal::INT);
    let outcome = nodes.wait();
    assert!(taken.expect("aria2c runs").success(), "{outcome:#?}");
    assert!(std::fs::read(folder.join("file.bin")).expect("downloaded") == contents(), "another file");
    assert!(!outcome.out.contains("wrong"), "{outcome:#?}");

    // Nodes that have only the .torrent file download from the client.
    let listen = [&listen, "--seed-ratio=0.0", "--check-integrity=true", "--stop=100", "torrent"];
    let _seed = Guard(client(&folder, &listen));
    let words = ["run", app, "-n", "3", "--first-port", &first, "--"];
    let torrent = format!("torrent={}", folder.join("torrent").display());
    let outcome = workspace.start(&[&words[..], &[&torrent, "save=got", "rate=0"]].concat()).wait().ended(0);
    assert!(outcome.out.contains("file correct: 3 nodes, 31 pieces"), "{outcome:#?}");
    for port in ports..ports + 3 {
        let got = std::fs::read(workspace.path().join(format!("got-{port}"))).expect("saved");
        assert!(got == contents(), "{port} has another file");
    }
}
