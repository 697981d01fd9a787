//! A small controller that commands one splayd over real sockets, and a handle for the splayd.
#![allow(dead_code)] // each test binary uses its part

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::{SinkExt as _, StreamExt as _};
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use serde_bytes::ByteBuf;
use sha2::{Digest as _, Sha256};
use splay_model::{Limits, ListType, Node};
use splay_protocol::join::JoinToken;
use splay_protocol::log_lines::{self, LineKind};
use splay_protocol::release::RELEASE;
use splay_protocol::session::*;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

/// Timeout for every step of a test.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(60);

pub fn now_us() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_micros() as u64
}

/// A listening controller with its own certificate.
pub struct FakeController {
    listener: TcpListener,
    acceptor: TlsAcceptor,
    fingerprint: [u8; 32],
    /// Stored reports, in order and without duplicates.
    pub reports: Vec<Report>,
    /// Time by which its clock is ahead.
    pub ahead_us: i64,
    /// Address of the nodes in its lists.
    pub address: &'static str,
    /// True if it acknowledges reports.
    pub acknowledges: bool,
    /// Files of jobs besides their programs, each as one part.
    pub more_files: Vec<FilePart>,
}

impl FakeController {
    pub async fn new() -> FakeController {
        FakeController::with_validity(-1, 1).await
    }

    /// Creates a controller whose certificate is valid in this range of days from now.
    pub async fn with_validity(from: i64, until: i64) -> FakeController {
        let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        let days = |days: i64| SystemTime::now() + Duration::from_secs(86_400 * days.unsigned_abs());
        let back = |days: i64| SystemTime::now() - Duration::from_secs(86_400 * days.unsigned_abs());
        let at = |n: i64| if n < 0 { back(n) } else { days(n) };
        params.not_before = at(from).into();
        params.not_after = at(until).into();
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        let der = certificate.der().clone();
        let fingerprint = Sha256::digest(&der).into();
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
        let provider = Arc::new(splay_certificates::crypto_provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![der], key)
            .unwrap();
        FakeController {
            listener: TcpListener::bind("127.0.0.1:0").await.unwrap(),
            acceptor: TlsAcceptor::from(Arc::new(config)),
            fingerprint,
            reports: Vec::new(),
            ahead_us: 0,
            address: "127.0.0.1",
            acknowledges: true,
            more_files: Vec::new(),
        }
    }

    pub fn token(&self) -> JoinToken {
        JoinToken {
            url: format!("https://127.0.0.1:{}", self.listener.local_addr().unwrap().port()),
            token: "t1".into(),
            secret: "open-sesame".into(),
            fingerprint: hex::encode(self.fingerprint),
        }
    }

    fn time_us(&self) -> u64 {
        now_us().saturating_add_signed(self.ahead_us)
    }

    /// Waits for the splayd to connect, and checks its first message.
    pub async fn accept(&self) -> Session {
        let (stream, _) = timeout(STEP_TIMEOUT, self.listener.accept()).await.expect("a connection").unwrap();
        let stream = self.acceptor.accept(stream).await.expect("TLS");
        let mut socket = tokio_tungstenite::accept_async(stream).await.expect("a WebSocket");
        let nonce = vec![7; 32];
        let challenge = ToSplayd::Challenge(Challenge {
            version: VERSION,
            nonce: ByteBuf::from(nonce.clone()),
            release: Some(RELEASE.into()),
        });
        socket.send(Message::Binary(encode(&challenge).into())).await.unwrap();
        let mut session = Session { socket, hello: None, token: None, closed_properly: false };
        let (hello, token) = match session.receive().await.expect("a first message") {
            ToController::Enrol(enrol) => (enrol.hello, Some((enrol.token, enrol.secret))),
            ToController::Hello(hello) => (hello, None),
            other => panic!("{other:?}"),
        };
        let key = ring::signature::UnparsedPublicKey::new(&ring::signature::ED25519, hello.key.to_vec());
        key.verify(&signed_text(&nonce, &self.fingerprint), &hello.signature).expect("a good signature");
        session.hello = Some(hello);
        session.token = token;
        session
    }

    /// Accepts a connection as a controller of another release. Returns whether the splayd introduces itself.
    pub async fn is_greeted_as(&self, release: Option<&str>) -> bool {
        let (stream, _) = timeout(STEP_TIMEOUT, self.listener.accept()).await.expect("a connection").unwrap();
        let stream = self.acceptor.accept(stream).await.expect("TLS");
        let mut socket = tokio_tungstenite::accept_async(stream).await.expect("a WebSocket");
        let (nonce, release) = (ByteBuf::from(vec![1; 32]), release.map(str::to_owned));
        let challenge = ToSplayd::Challenge(Challenge { version: VERSION, nonce, release });
        socket.send(Message::Binary(encode(&challenge).into())).await.unwrap();
        matches!(socket.next().await, Some(Ok(Message::Binary(_))))
    }

    /// Accepts a connection and refuses the splayd. A splayd that does not trust this controller
    /// may disconnect first.
    pub async fn refuse(&self, code: RefusedCode, reason: &str) {
        let (stream, _) = self.listener.accept().await.unwrap();
        let Ok(stream) = self.acceptor.accept(stream).await else { return };
        let Ok(mut socket) = tokio_tungstenite::accept_async(stream).await else { return };
        let challenge =
            Challenge { version: VERSION, nonce: ByteBuf::from(vec![1; 32]), release: Some(RELEASE.into()) };
        let refused = Refused { code, reason: reason.into() };
        for message in [ToSplayd::Challenge(challenge), ToSplayd::Refused(refused)] {
            let _ = socket.send(Message::Binary(encode(&message).into())).await;
        }
        while let Some(Ok(_)) = socket.next().await {}
    }

    pub async fn welcome(&mut self) -> Session {
        self.welcome_as("s1").await
    }

    /// Welcomes a splayd by this identifier.
    pub async fn welcome_as(&self, splayd: &str) -> Session {
        let mut session = self.accept().await;
        let welcome = Welcome {
            splayd: splayd.into(),
            acknowledged: self.reports.last().map_or(0, |report| report.sequence),
            time_us: self.time_us(),
            settings: Settings::default(),
            counters: 1,
            views: 1,
            usage: 1,
        };
        session.send(ToSplayd::Welcome(welcome)).await;
        session
    }

    async fn answer_probe(&self, session: &mut Session, sent_us: u64) {
        let now = self.time_us();
        session.send(ToSplayd::ProbeReply(ProbeReply { sent_us, received_us: now, replied_us: now })).await;
    }

    /// Answers the eight first probes of a new session. Each can change the splayd's estimate of our clock.
    pub async fn settle_clock(&self, session: &mut Session) {
        let mut answered = 0;
        while answered < 8 {
            if let ToController::Probe(probe) = session.receive().await.expect("the session goes on") {
                self.answer_probe(session, probe.sent_us).await;
                answered += 1;
            }
        }
    }

    /// Returns the next message. Answers probes, stores reports and skips duplicates.
    pub async fn next_message(&mut self, session: &mut Session) -> ToController {
        loop {
            let message = session.receive().await.expect("the session goes on");
            match message {
                ToController::Probe(probe) => self.answer_probe(session, probe.sent_us).await,
                ToController::Report(report) => {
                    let stored = self.reports.last().map_or(0, |last| last.sequence);
                    if report.sequence <= stored {
                        continue;
                    }
                    // A splayd that had another controller before starts with any number.
                    assert!(stored == 0 || report.sequence == stored + 1, "no report is left out");
                    if self.acknowledges {
                        session.send(ToSplayd::Ack(Ack { sequence: report.sequence })).await;
                    }
                    self.reports.push(report.clone());
                    return ToController::Report(report);
                }
                other => return other,
            }
        }
    }

    /// Reads until an event that `wanted` accepts.
    pub async fn event<T>(&mut self, session: &mut Session, wanted: impl Fn(&Event) -> Option<T>) -> T {
        let look = async {
            loop {
                if let ToController::Report(report) = self.next_message(session).await
                    && let Some(found) = wanted(&report.event)
                {
                    return found;
                }
            }
        };
        let found = timeout(STEP_TIMEOUT, look).await;
        found.unwrap_or_else(|_| panic!("no such event arrived; reports: {:#?}", self.reports))
    }

    /// Deploys a job whose program is `source`, and returns its seats.
    pub async fn deploy(&mut self, session: &mut Session, job: &JobOrder, source: &str) -> Vec<SeatPorts> {
        session.send(ToSplayd::Deploy(job.clone())).await;
        let need = loop {
            match self.next_message(session).await {
                ToController::NeedFiles(need) => break need,
                ToController::Report(Report { event: Event::Deployed(deployed), .. }) => {
                    return deployed.seats;
                }
                ToController::Report(report) if report.event.job() == job.job => panic!("{report:?}"),
                _ => {}
            }
        };
        let mut expected = vec![digest(source)];
        expected.extend(self.more_files.iter().map(|part| part.sha256.clone()));
        expected.sort();
        assert_eq!((need.job, need.sha256), (job.job.clone(), expected));
        for part in &self.more_files {
            session.send(ToSplayd::File(part.clone())).await;
        }
        for (n, piece) in source.as_bytes().chunks(20).enumerate() {
            let data = ByteBuf::from(piece);
            let part = FilePart { sha256: digest(source), offset: 20 * n as u64, data };
            session.send(ToSplayd::File(part)).await;
        }
        let deployed = |event: &Event| match event {
            Event::Deployed(deployed) => Some(deployed.seats.clone()),
            Event::DeployRefused(refused) => panic!("{refused:?}"),
            _ => None,
        };
        self.event(session, deployed).await
    }

    /// Deploys, loads and starts a job after `ahead`. Returns the start time.
    pub async fn start(
        &mut self,
        session: &mut Session,
        job: &JobOrder,
        source: &str,
        ahead: Duration,
    ) -> u64 {
        self.load(session, job, source).await;
        let at_us = self.time_us() + ahead.as_micros() as u64;
        session
            .send(ToSplayd::Start(StartOrder {
                job: job.job.clone(),
                at_us,
                positions: vec![],
                ends_at_us: None,
            }))
            .await;
        at_us
    }

    /// Deploys and loads a job.
    pub async fn load(&mut self, session: &mut Session, job: &JobOrder, source: &str) {
        let seats = self.deploy(session, job, source).await;
        let node = |seat: &SeatPorts| Node { ip: self.address.into(), port: seat.port };
        let list: Vec<Node> = seats.iter().map(node).collect();
        // Compressed, as a controller sends long lists.
        let nodes = JobNodes {
            job: job.job.clone(),
            nodes: Vec::new(),
            packed: ByteBuf::from(zstd::bulk::compress(&encode(&list), 3).unwrap()),
            positions: seats.iter().zip(1..).map(|(seat, position)| (seat.seat, position)).collect(),
            list_type: ListType::Head,
            list_size: 0,
        };
        session.send(ToSplayd::Nodes(nodes)).await;
        session.send(ToSplayd::Load(JobRef { job: job.job.clone() })).await;
        let ready = |event: &Event| match event {
            Event::Ready(_) => Some(()),
            Event::Ended(ended) => panic!("{ended:?}"),
            _ => None,
        };
        self.event(session, ready).await;
    }

    pub async fn done(&mut self, session: &mut Session, job: &str) {
        let done = |event: &Event| matches!(event, Event::Done(done) if done.job == job).then_some(());
        self.event(session, done).await;
    }

    /// Stored lines: position, kind, text.
    pub fn lines(&self) -> Vec<(u32, LineKind, String)> {
        let mut all = Vec::new();
        for report in &self.reports {
            let Event::Logs(batch) = &report.event else { continue };
            let block = zstd::decode_all(&batch.data[..]).unwrap();
            let before = all.len();
            for line in log_lines::read_lines(&block) {
                let line = line.unwrap();
                assert!((batch.first_us..=batch.last_us.max(batch.first_us)).contains(&line.at_us));
                all.push((line.position, line.kind, String::from_utf8_lossy(line.text).into_owned()));
            }
            assert_eq!(all.len() - before, batch.lines as usize);
        }
        all
    }

    /// Ended instances by position.
    pub fn ends(&self) -> BTreeMap<u32, InstanceEnded> {
        let ended = |report: &Report| match &report.event {
            Event::Ended(ended) => Some((ended.position, ended.clone())),
            _ => None,
        };
        let all: Vec<_> = self.reports.iter().filter_map(ended).collect();
        let ends: BTreeMap<_, _> = all.iter().cloned().collect();
        assert_eq!(ends.len(), all.len(), "an instance ends once: {all:#?}");
        ends
    }
}

pub fn digest(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}

/// A job with a number of seats whose program is `source`.
pub fn job(id: &str, seats: u32, source: &str) -> JobOrder {
    let app = ShippedFile {
        path: "app.lua".into(),
        sha256: digest(source),
        bytes: source.len() as u64,
        native: None,
    };
    JobOrder {
        job: id.into(),
        name: "test".into(),
        seats: (1..=seats).map(|seat| Seat { seat }).collect(),
        app: "app.lua".into(),
        files: vec![app],
        arguments: vec![],
        environment: Default::default(),
        emulation: Default::default(),
        limits: Limits::default(),
        seed: "1".into(),
        max_seconds: 600,
        grace_ms: 5000,
        churn: 0,
        faults: 0,
        topology: None,
        etcd: None,
        key: JobKey(format!("key of {id}")),
        private: 0,
    }
}

/// A session, seen from the controller.
pub struct Session {
    socket: WebSocketStream<TlsStream<TcpStream>>,
    hello: Option<Hello>,
    /// Identifier and secret of the join token, if the splayd enrolled.
    pub token: Option<(String, String)>,
    /// True if the splayd closed the session with a close message.
    pub closed_properly: bool,
}

impl Session {
    pub fn hello(&self) -> &Hello {
        self.hello.as_ref().expect("a hello was received")
    }

    pub async fn send(&mut self, message: ToSplayd) {
        // A missing splayd is noticed at the next `receive`.
        let _ = self.socket.send(Message::Binary(encode(&message).into())).await;
    }

    /// Returns the next message; `None` at the end of the session.
    pub async fn receive(&mut self) -> Option<ToController> {
        loop {
            match timeout(STEP_TIMEOUT, self.socket.next()).await.expect("a message in time") {
                Some(Ok(Message::Binary(bytes))) => return Some(decode(&bytes).expect("a message")),
                Some(Ok(Message::Close(_))) => {
                    self.closed_properly = true;
                    return None;
                }
                Some(Err(_)) | None => return None,
                Some(Ok(_)) => {}
            }
        }
    }
}

/// A running splayd, killed when dropped.
pub struct SplaydProcess {
    child: Child,
    pub folder: PathBuf,
}

impl SplaydProcess {
    pub fn start(folder: &Path, config: &str, token: Option<&JoinToken>) -> SplaydProcess {
        let file = folder.join("splayd.toml");
        std::fs::write(&file, config).unwrap();
        let mut command = command(&file, folder);
        if let Some(token) = token {
            command.args(["--join", &token.to_string()]);
        }
        SplaydProcess { child: command.spawn().unwrap(), folder: folder.to_owned() }
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Process identifiers of its jobd processes.
    pub fn jobd_pids(&self) -> Vec<u32> {
        children(self.pid())
    }

    pub fn signal(&self, number: i32) {
        signal(self.pid(), number);
    }

    pub async fn wait(&mut self) -> std::process::ExitStatus {
        let end = async {
            loop {
                if let Some(status) = self.child.try_wait().unwrap() {
                    return status;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(STEP_TIMEOUT, end).await.expect("splayd ends")
    }
}

impl Drop for SplaydProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub fn command(config: &Path, folder: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splayd"));
    command.arg("run").arg("--config").arg(config);
    command.arg("--data-directory").arg(folder.join("data"));
    command.stdin(Stdio::null()).env("SPLAY_LOG", "debug,mio=info,rustls=info,tungstenite=info");
    command
}

/// Returns the processes whose parent is `pid`.
pub fn children(pid: u32) -> Vec<u32> {
    let parent = |entry: std::fs::DirEntry| {
        let child: u32 = entry.file_name().to_str()?.parse().ok()?;
        let stat = std::fs::read_to_string(entry.path().join("stat")).ok()?;
        let rest = stat.rsplit_once(')')?.1;
        let mut words = rest.split_whitespace();
        let (state, parent) = (words.next()?, words.next()?);
        (parent == pid.to_string() && state != "Z").then_some(child)
    };
    std::fs::read_dir("/proc").unwrap().flatten().filter_map(parent).collect()
}

pub fn is_alive(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(')').is_some_and(|(_, rest)| !rest.trim_start().starts_with(['Z', 'X']))
}

pub fn signal(pid: u32, number: i32) {
    // SAFETY: `kill` takes no pointer.
    assert_eq!(unsafe { libc::kill(pid as i32, number) }, 0);
}
