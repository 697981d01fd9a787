//! Servers for tests, and an HTTP client that shows the bytes of answers.
#![allow(dead_code)] // each test uses a part of it

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use splay_etcd::Member;
use splay_etcd::server::{self, Running};
use splay_etcd::service::Service;

/// A server of this crate in this process. It stores nothing on disk.
pub struct Ours {
    pub address: String,
    pub _running: Running,
}

pub fn ours() -> Ours {
    let listener = server::listen("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let url = format!("http://{address}");
    let member = Member::new("default", vec![url.clone()], vec![url]);
    let running = server::start(vec![listener], Service::new(member, server::now()), None, None, 2).unwrap();
    Ours { address, _running: running }
}

/// Debian's etcd, if it is installed.
pub struct Real {
    pub address: String,
    child: Child,
    _folder: tempfile::TempDir,
}

impl Drop for Real {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts Debian's etcd. Returns `None` where it is not installed.
pub fn real() -> Option<Real> {
    let program = ["/usr/bin/etcd", "/usr/local/bin/etcd"].into_iter().find(|path| Path::new(path).exists());
    let Some(program) = program else {
        splay_testing::skip("needs etcd-server");
        return None;
    };
    // Another test can take a port before etcd listens on it.
    let started = (1..START_ATTEMPTS).fold(start(program), |started, _| started.or_else(|_| start(program)));
    Some(started.unwrap_or_else(|log| panic!("etcd does not start:\n{log}")))
}

const START_ATTEMPTS: u32 = 4;

/// Starts etcd on free ports. The error is its log.
fn start(program: &str) -> Result<Real, String> {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    // Both are open at the same time, so the ports differ.
    let listeners = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let [client, peer] = listeners.map(|listener| listener.local_addr().unwrap());
    let [client_url, peer_url] = [client, peer].map(|address| format!("http://{address}"));
    let child = Command::new(program)
        .args(["--enable-v2", "--data-dir"])
        .arg(folder.path().join("data"))
        .args(["--listen-client-urls", &client_url, "--advertise-client-urls", &client_url])
        .args(["--listen-peer-urls", &peer_url, "--initial-advertise-peer-urls", &peer_url])
        .args(["--initial-cluster", &format!("default={peer_url}")])
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log).unwrap())
        .spawn()
        .unwrap();
    let mut real = Real { address: client.to_string(), child, _folder: folder };
    let deadline = Instant::now() + Duration::from_secs(45);
    while Instant::now() < deadline && real.child.try_wait().unwrap().is_none() {
        if is_ready(&real.address, &peer_url) {
            return Ok(real);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Err(std::fs::read_to_string(log).unwrap())
}

/// Whether the etcd with this peer address answers, and has written its version, which is a change.
fn is_ready(address: &str, peer_url: &str) -> bool {
    // A server that starts or fails may refuse, reset or ignore the connection.
    let get = |target: &str| {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(Duration::from_secs(2)))?;
        let request = format!("GET {target} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes())?;
        std::io::read_to_string(stream)
    };
    [
        ("/version", "\"etcdcluster\":\"3.4.0\""),
        ("/v2/members", peer_url),
        ("/v2/keys", "X-Etcd-Index: 3\r\n"),
    ]
    .iter()
    .all(|(target, expected)| get(target).is_ok_and(|answer| answer.contains(expected)))
}

/// A complete answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    pub status: u16,
    /// Header fields, with names in lower case.
    pub fields: BTreeMap<String, String>,
    pub body: String,
}

/// An answer whose header has been read.
pub struct Pending {
    pub status: u16,
    pub fields: BTreeMap<String, String>,
    reader: BufReader<TcpStream>,
}

impl Pending {
    fn line(&mut self) -> String {
        let mut line = String::new();
        self.reader.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    }

    /// The next chunk of the body, or `None` at its end.
    pub fn chunk(&mut self) -> Option<String> {
        let size = usize::from_str_radix(&self.line(), 16).expect("a chunk's size");
        let mut bytes = vec![0; size];
        self.reader.read_exact(&mut bytes).unwrap();
        self.line();
        (size > 0).then(|| String::from_utf8(bytes).unwrap())
    }

    /// Whether no bytes arrive for a while.
    pub fn is_silent(&mut self) -> bool {
        self.reader.get_ref().set_read_timeout(Some(Duration::from_millis(300))).unwrap();
        let silent = self.reader.fill_buf().is_err();
        self.reader.get_ref().set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        silent
    }

    pub fn finish(mut self, head_only: bool) -> Reply {
        let mut body = String::new();
        if self.fields.get("transfer-encoding").is_some_and(|encoding| encoding == "chunked") {
            while let Some(chunk) = self.chunk() {
                body.push_str(&chunk);
            }
        } else if !head_only {
            self.reader.read_to_string(&mut body).unwrap();
        }
        Reply { status: self.status, fields: self.fields, body }
    }
}

/// Sends a request and reads the header of the answer. A body is a form unless it names its type before a
/// bar: `application/json|{}`.
pub fn begin(address: &str, method: &str, target: &str, body: Option<&str>) -> Pending {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let mut head = format!("{method} {target} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n");
    let (kind, body) = match body.map(|body| body.split_once('|')) {
        Some(Some((kind, body))) => (kind, body),
        _ => ("application/x-www-form-urlencoded", body.unwrap_or_default()),
    };
    if !body.is_empty() {
        head += &format!("Content-Type: {kind}\r\nContent-Length: {}\r\n", body.len());
    }
    (&stream).write_all((head + "\r\n" + body).as_bytes()).unwrap();
    let mut pending = Pending { status: 0, fields: BTreeMap::new(), reader: BufReader::new(stream) };
    let status = pending.line();
    pending.status = status.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status line");
    loop {
        let line = pending.line();
        let Some((name, value)) = line.split_once(':') else { break };
        pending.fields.insert(name.to_ascii_lowercase(), value.trim().to_owned());
    }
    pending
}

pub fn ask(address: &str, method: &str, target: &str, body: Option<&str>) -> Reply {
    begin(address, method, target, body).finish(method == "HEAD")
}
