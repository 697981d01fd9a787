//! Tests `splay etcd`: output, exit status, data after a kill, and the patterns of `splay.etcd` with it.

mod cluster;
mod hunts;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::support::{Outcome, Workspace};
use rustix::process::{Pid, Signal, kill_process};

/// A server that is killed when dropped.
struct Server {
    child: Child,
    address: String,
    out: BufReader<ChildStdout>,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Server {
    fn start(workspace: &Workspace, words: &[&str]) -> Server {
        let mut child = Command::new(assert_cmd::cargo::cargo_bin("splay"))
            .current_dir(workspace.path())
            .args(["etcd", "--listen", "127.0.0.1:0"])
            .args(words)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("built by cargo");
        let mut out = BufReader::new(child.stdout.take().expect("piped"));
        let mut line = String::new();
        out.read_line(&mut line).expect("the ready line");
        let address = line.trim().strip_prefix("http://").expect("a URL").to_owned();
        Server { child, address, out }
    }

    fn signal(&mut self, signal: Signal) -> Option<i32> {
        kill_process(Pid::from_child(&self.child), signal).expect("it is alive");
        self.child.wait().expect("it ends").code()
    }
}

/// A persistent connection; `None` after the server has ended.
struct Client(BufReader<TcpStream>);

impl Client {
    fn connect(address: &str) -> Client {
        let stream = TcpStream::connect(address).expect("it listens");
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a socket");
        Client(BufReader::new(stream))
    }

    fn ask(&mut self, method: &str, target: &str, form: &str) -> Option<(u16, String)> {
        let head = format!(
            "{method} {target} HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\n\
             Content-Length: {}\r\n\r\n{form}",
            form.len()
        );
        self.0.get_ref().write_all(head.as_bytes()).ok()?;
        let mut line = String::new();
        self.0.read_line(&mut line).ok().filter(|&length| length > 0)?;
        let status = line.split(' ').nth(1)?.parse().ok()?;
        let mut length = 0;
        loop {
            line.clear();
            self.0.read_line(&mut line).ok().filter(|&length| length > 0)?;
            if line == "\r\n" {
                break;
            }
            if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse().ok()?;
            }
        }
        let mut body = vec![0; length];
        self.0.read_exact(&mut body).ok()?;
        Some((status, String::from_utf8(body).ok()?))
    }
}

fn get(address: &str, target: &str) -> (u16, String) {
    Client::connect(address).ask("GET", target, "").expect("an answer")
}

#[test]
fn it_says_where_it_is_and_ends_when_told() {
    let workspace = Workspace::new();
    let mut server = Server::start(&workspace, &["--memory", "--name", "a", "--peer", "127.0.0.1:0"]);
    let (status, body) = get(&server.address, "/v2/members");
    assert_eq!(status, 200);
    assert!(body.contains("\"name\":\"a\",\"peerURLs\":[\"http://127.0.0.1:"), "{body}");
    assert!(body.contains(&format!("\"clientURLs\":[\"http://{}\"]", server.address)), "{body}");
    assert_eq!(server.signal(Signal::INT), Some(0));
    let mut rest = String::new();
    server.out.read_to_string(&mut rest).expect("a pipe");
    assert_eq!(rest, "");
    assert!(!workspace.path().join("a.etcd").exists());
}

#[test]
fn errors_have_a_line_and_a_status() {
    let workspace = Workspace::new();
    let server = Server::start(&workspace, &["--data-dir", "data"]);
    let fails = |words: &[&str], status: i32, text: &str| {
        let words = [&["etcd"], words].concat();
        let outcome = Outcome::of(workspace.splay(&words)).ended(status);
        let last = outcome.err.lines().last().unwrap_or_default();
        assert!(last.starts_with("splay: ") && last.contains(text), "{outcome:?}");
    };
    fails(&["--listen", "127.0.0.1:0", "--data-dir", "data"], 5, "`data` is used by another process");
    fails(&["--listen", &server.address, "--memory"], 5, &format!("listen on {}: ", server.address));
    fails(&["--listen", "nowhere"], 2, "--listen");
    fails(&["--advertise", "x"], 2, "it must begin with http://");
    fails(&["--memory", "--data-dir", "data"], 2, "cannot be used with");
    workspace.write("file", "");
    fails(&["--listen", "127.0.0.1:0", "--data-dir", "file/below"], 6, "make the folder `file/below`");
    drop(server);
    let log = std::fs::read_dir(workspace.path().join("data"))
        .expect("a folder")
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .find(|name| name.starts_with("log-"))
        .expect("a log");
    workspace.write(&format!("data/{log}"), "something else altogether");
    fails(&["--listen", "127.0.0.1:0", "--data-dir", "data"], 4, "is damaged at byte 0: it does not begin");
}

/// Several writers note acknowledged changes while the server is killed repeatedly at random times and writes
/// snapshots all the time.
#[test]
#[ignore = "full tier: slow"]
fn killed_it_loses_nothing_it_acknowledged() {
    const WRITERS: usize = 8;
    const ROUNDS: usize = 4;
    let workspace = Workspace::new();
    let acknowledged = Arc::new(Mutex::new(BTreeMap::<String, u64>::new()));
    let mut total = 0;
    for round in 0..ROUNDS {
        let mut server = Server::start(&workspace, &["--data-dir", "data", "--snapshot-count", "200"]);
        check(&server.address, &acknowledged.lock().expect("no panic"));
        let over = Arc::new(AtomicBool::new(false));
        let writers: Vec<_> = (0..WRITERS)
            .map(|writer| {
                let (acknowledged, over) = (acknowledged.clone(), over.clone());
                let mut client = Client::connect(&server.address);
                std::thread::spawn(move || {
                    for n in 0u64.. {
                        if over.load(Ordering::SeqCst) {
                            return n;
                        }
                        let value = round as u64 * 1_000_000 + n;
                        let key = format!("/w{writer}/k{}", n % 50);
                        let reply = client.ask("PUT", &format!("/v2/keys{key}"), &format!("value={value}"));
                        match reply {
                            Some((200 | 201, _)) => {
                                acknowledged.lock().expect("no panic").insert(key, value);
                            }
                            None => return n,
                            Some(other) => panic!("{other:?}"),
                        }
                    }
                    0
                })
            })
            .collect();
        std::thread::sleep(Duration::from_millis(700 + 130 * round as u64));
        assert_eq!(server.signal(Signal::KILL), None);
        over.store(true, Ordering::SeqCst);
        total += writers.into_iter().map(|writer| writer.join().expect("no panic")).sum::<u64>();
    }
    let server = Server::start(&workspace, &["--data-dir", "data"]);
    check(&server.address, &acknowledged.lock().expect("no panic"));
    assert!(total > 200, "{total} writes");
    let names: Vec<String> = std::fs::read_dir(workspace.path().join("data"))
        .expect("a folder")
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .collect();
    assert!(names.iter().any(|name| name.starts_with("snapshot-")), "{names:?}");
}

/// Checks that every key has the last acknowledged value, or a later one that was under way.
fn check(address: &str, acknowledged: &BTreeMap<String, u64>) {
    let mut client = Client::connect(address);
    for (key, value) in acknowledged {
        let (status, body) = client.ask("GET", &format!("/v2/keys{key}"), "").expect("an answer");
        assert_eq!(status, 200, "{key} = {value}: {body}");
        let json: serde_json::Value = serde_json::from_str(&body).expect("JSON");
        let have: u64 =
            json["node"]["value"].as_str().and_then(|value| value.parse().ok()).expect("a number");
        assert!(have >= *value, "{key} = {value}: {body}");
    }
}

/// Runs the tests of the patterns with a server outside of the program.
fn patterns_work(address: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../services/tests/etcd/etcd_patterns_test.lua");
    let mut command = Workspace::new().splay(&["lua", file.to_str().expect("a path")]);
    let outcome = Outcome::of({
        command.env("ETCD", format!("http://{address}")).current_dir(file.parent().expect("a folder"));
        command.timeout(Duration::from_secs(120));
        command
    });
    assert!(outcome.out.ends_with("19 passed, 0 failed\n"), "{outcome:?}");
    outcome.ended(0);
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn the_patterns_work_with_it() {
    let workspace = Workspace::new();
    let server = Server::start(&workspace, &[]);
    patterns_work(&server.address);
}
