//! The connection to the controller. It dials, proves the identity of this splayd, exchanges
//! messages, and reconnects after a failure. It sends reports in order from the spool, which keeps
//! them until the controller acknowledges them. It makes no decisions about jobs.
//!
//! splayd reconnects with exponential backoff from 0.2 s to 30 s, with jitter.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use rand::RngExt as _;
use rustls::pki_types::ServerName;
use serde_bytes::ByteBuf;
use splay_protocol::join::JoinToken;
use splay_protocol::release::{RELEASE, check_session};
use splay_protocol::session::{
    Challenge, Enrol, Hello, HostedJob, JobNodes, MAX_MESSAGE_BYTES, PATH, Probe, Refused, RefusedCode,
    SplaydInfo, ToController, ToSplayd, VERSION, Welcome, decode, encode, signed_text,
};
use tokio::net::TcpStream;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, interval, sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{self, Message};

use crate::clock::{MachineClock, SharedClock, local_us};
use crate::identity::SplaydKey;
use crate::spool::{Spool, SpoolCursor};
use crate::unstored::UnstoredResults;

/// Timeout for the connection and for each answer during the handshake.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

/// First and longest pause between two attempts.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(30));

/// Default: a session without any message for this time is broken. The controller can set another
/// value.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// Pings that splayd sends within the silence timeout, to keep a quiet session open.
const PINGS_PER_TIMEOUT: u32 = 4;

/// Number of quick clock probes at the start of a session, their interval, and the interval of the
/// later ones.
const PROBE_INTERVALS: (u32, Duration, Duration) = (8, Duration::from_millis(250), Duration::from_secs(15));

/// Most messages are short.
const READ_BUFFER_BYTES: usize = 16 << 10;

/// Bytes of reports that go to the socket at a time.
const REPORT_BATCH_BYTES: usize = 512 << 10;

type Socket = WebSocketStream<TlsStream<TcpStream>>;

/// State that the session and the rest of the daemon share.
#[derive(Debug)]
pub struct SharedState {
    /// Reports that the controller has not acknowledged.
    pub spool: Mutex<Spool>,
    /// Notified when a report is added.
    pub spooled: Notify,
    /// Notified when the controller acknowledges reports.
    pub acknowledged: Notify,
    pub unstored: Mutex<UnstoredResults>,
    pub clock: SharedClock,
    /// Address of the controller in the last session.
    pub controller: Mutex<Option<SocketAddr>>,
}

impl SharedState {
    pub fn spool(&self) -> MutexGuard<'_, Spool> {
        self.spool.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// See [`Spool::set_paced`].
    pub fn set_paced(&self, is_paced: bool) {
        self.spool().set_paced(is_paced);
        self.acknowledged.notify_waiters();
    }

    /// See [`Spool::move_backlog`].
    pub fn move_backlog(&self) {
        self.spool().move_backlog();
        self.spooled.notify_waiters();
    }

    /// Address of the controller in the last session.
    pub fn controller(&self) -> Option<SocketAddr> {
        *self.controller.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn unstored(&self) -> MutexGuard<'_, UnstoredResults> {
        self.unstored.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn clock(&self) -> MutexGuard<'_, MachineClock> {
        self.clock.lock()
    }
}

/// URL and certificate of a controller.
#[derive(Debug, Clone)]
pub struct ControllerAddress {
    /// `https://host:port`.
    pub url: String,
    /// SHA-256 of its certificate; empty: trust the system's root certificates.
    pub fingerprint: String,
}

/// Controller to dial, and the identity to show.
#[derive(Debug)]
pub struct SessionConfig {
    pub address: ControllerAddress,
    pub key: SplaydKey,
    /// Join token, until the first session is open.
    pub token: Option<JoinToken>,
    /// Description of this splayd.
    pub info: SplaydInfo,
    /// Random identifier of this process.
    pub incarnation: String,
}

/// Message from the session to the daemon.
#[derive(Debug)]
pub enum SessionEvent {
    Opened(Box<Welcome>),
    Closed,
    Order(Box<ToSplayd>),
}

#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    #[error("connect to {url}: {message}")]
    Connect { url: String, message: String },
    #[error("the controller refuses this splayd: {0}")]
    Refused(String, RefusedCode),
    /// The controller speaks another version of the protocol.
    #[error("the controller speaks version {0} of the session protocol, this splayd version {VERSION}")]
    Version(u32),
    /// The connection broke, or the controller did not follow the protocol.
    #[error("session with {url}: {message}")]
    Broken { url: String, message: String },
}

impl SessionError {
    /// True if another attempt cannot succeed.
    pub fn is_final(&self) -> bool {
        use RefusedCode::{Key, Token, Version};
        matches!(self, SessionError::Version(_) | SessionError::Refused(_, Token | Key | Version))
    }
}

/// Connects and waits for the controller's welcome. `reports` are the numbers of the first and the last report.
pub async fn open(
    config: &SessionConfig,
    jobs: Vec<HostedJob>,
    (first_report, reports): (u64, u64),
) -> Result<(Socket, Welcome), SessionError> {
    let broken = |message: String| SessionError::Broken { url: config.address.url.clone(), message };
    let mut socket = open_socket(config).await?;
    let Challenge { version, nonce, release } = match receive(&mut socket).await.map_err(broken)? {
        ToSplayd::Challenge(challenge) => challenge,
        ToSplayd::Refused(Refused { code, reason }) => return Err(SessionError::Refused(reason, code)),
        _ => return Err(broken("the first message was not a challenge".to_owned())),
    };
    if version != VERSION {
        return Err(SessionError::Version(version));
    }
    let outdated =
        || format!("the controller is older than this splayd's release, {RELEASE}; upgrade the controller");
    check_session(RELEASE, &release.ok_or_else(|| broken(outdated()))?).map_err(broken)?;
    // The signature covers the pinned certificate, or nothing if the system's root certificates are
    // trusted.
    let pinned =
        hex::decode(&config.address.fingerprint).map_err(|error| broken(format!("fingerprint: {error}")))?;
    let hello = Hello {
        version: VERSION,
        key: ByteBuf::from(config.key.public()),
        signature: ByteBuf::from(config.key.sign(&signed_text(&nonce, &pinned))),
        info: config.info.clone(),
        jobs,
        incarnation: config.incarnation.clone(),
        reports,
        first_report,
    };
    let message = match &config.token {
        Some(token) => {
            let (token, secret) = (token.token.clone(), token.secret.clone());
            ToController::Enrol(Enrol { token, secret, hello })
        }
        None => ToController::Hello(hello),
    };
    socket.send(binary(encode(&message))).await.map_err(|error| broken(error.to_string()))?;
    match receive(&mut socket).await.map_err(broken)? {
        ToSplayd::Welcome(welcome) => Ok((socket, welcome)),
        ToSplayd::Refused(Refused { code, reason }) => Err(SessionError::Refused(reason, code)),
        _ => Err(broken("the controller did not send a welcome".to_owned())),
    }
}

fn split_url(address: &ControllerAddress) -> Result<(&str, u16), String> {
    let split = splay_protocol::join::controller_address(&address.url);
    split.ok_or_else(|| "not a controller's address".to_owned())
}

/// Opens a TLS connection and checks the controller's certificate.
pub async fn connect_tls(address: &ControllerAddress) -> Result<TlsStream<TcpStream>, String> {
    let (host, port) = split_url(address)?;
    let config = splay_certificates::client_config(&address.fingerprint).map_err(|why| why.to_string())?;
    let name = ServerName::try_from(host.to_owned()).map_err(|error| error.to_string())?;
    let stream = TcpStream::connect((host, port)).await.map_err(|error| error.to_string())?;
    let _ = stream.set_nodelay(true);
    let connected = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    connected.map_err(|error| splay_certificates::explain(&error))
}

/// Opens the WebSocket.
async fn open_socket(config: &SessionConfig) -> Result<Socket, SessionError> {
    let failed = |message: String| SessionError::Connect { url: config.address.url.clone(), message };
    let (host, port) = split_url(&config.address).map_err(failed)?;
    let connect = async {
        let stream = connect_tls(&config.address).await?;
        let bracketed = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        let limits = WebSocketConfig::default()
            .max_message_size(Some(MAX_MESSAGE_BYTES))
            .max_frame_size(Some(MAX_MESSAGE_BYTES))
            .read_buffer_size(READ_BUFFER_BYTES)
            .max_write_buffer_size(4 * MAX_MESSAGE_BYTES);
        let request = format!("wss://{bracketed}:{port}{PATH}");
        let (socket, _) = tokio_tungstenite::client_async_with_config(request, stream, Some(limits))
            .await
            .map_err(|error| format!("no session is served there: {error}"))?;
        Ok(socket)
    };
    match timeout(ANSWER_TIMEOUT, connect).await {
        Ok(outcome) => outcome.map_err(failed),
        Err(_) => Err(failed(format!("no answer within {} s", ANSWER_TIMEOUT.as_secs()))),
    }
}

fn binary(bytes: Vec<u8>) -> Message {
    Message::Binary(bytes.into())
}

async fn receive(socket: &mut Socket) -> Result<ToSplayd, String> {
    let next = async {
        loop {
            match socket.next().await {
                Some(Ok(Message::Binary(bytes))) => {
                    return decode(&bytes).map_err(|error| error.to_string());
                }
                Some(Ok(Message::Close(_))) | None => return Err("closed by the controller".to_owned()),
                Some(Ok(_)) => {}
                Some(Err(error)) => return Err(error.to_string()),
            }
        }
    };
    timeout(ANSWER_TIMEOUT, next)
        .await
        .unwrap_or_else(|_| Err(format!("silent for {} s", ANSWER_TIMEOUT.as_secs())))
}

/// Task that keeps a session open.
#[derive(Debug)]
pub struct SessionTask {
    pub config: SessionConfig,
    pub shared: Arc<SharedState>,
    /// Jobs on this splayd.
    pub hosted: watch::Receiver<Vec<HostedJob>>,
    /// Unnumbered messages; lost while there is no session.
    pub messages: mpsc::Receiver<ToController>,
    pub events: mpsc::Sender<SessionEvent>,
}

impl SessionTask {
    /// Reconnects forever. Returns only an error that another attempt cannot fix.
    pub async fn run(mut self) -> SessionError {
        let mut pause = BACKOFF.0;
        loop {
            let error = match self.run_session(&mut pause).await {
                Err(error) if error.is_final() => return error,
                Err(error) => {
                    // Another machine has this splayd's key: the two must not replace each other's sessions in turn.
                    if matches!(error, SessionError::Refused(_, RefusedCode::Replaced)) {
                        pause = BACKOFF.1;
                    }
                    error
                }
                Ok(()) if self.messages.is_closed() => {
                    let message = "closed by splayd".to_owned();
                    return SessionError::Broken { url: self.config.address.url.clone(), message };
                }
                Ok(()) => SessionError::Broken {
                    url: self.config.address.url.clone(),
                    message: "closed".to_owned(),
                },
            };
            // A random part of the pause, so that splayds that lost their sessions together do not
            // reconnect together.
            let wait = pause.mul_f64(rand::rng().random_range(0.5..1.0));
            tracing::warn!(%error, "no session; trying again in {:.1} s", wait.as_secs_f64());
            sleep(wait).await;
            pause = (pause * 2).min(BACKOFF.1);
        }
    }

    async fn run_session(&mut self, pause: &mut Duration) -> Result<(), SessionError> {
        let jobs = self.hosted.borrow_and_update().clone();
        let reports = self.shared.spool().numbers();
        let (socket, welcome) = open(&self.config, jobs, reports).await?;
        *self.shared.controller.lock().unwrap_or_else(PoisonError::into_inner) =
            socket.get_ref().get_ref().0.peer_addr().ok();
        self.config.token = None;
        *pause = BACKOFF.0;
        tracing::info!(url = self.config.address.url, splayd = welcome.splayd, "session open");
        let broken = |message: String| SessionError::Broken { url: self.config.address.url.clone(), message };
        self.shared.clock().set_from_welcome(welcome.time_us);
        self.shared
            .spool()
            .continue_after(welcome.acknowledged)
            .map_err(|error| broken(error.to_string()))?;
        let cursor = SpoolCursor::at(welcome.acknowledged + 1);
        let silence = match welcome.settings.silence_seconds {
            0 => SILENCE_TIMEOUT,
            seconds => Duration::from_secs(seconds.into()),
        };
        // Older messages belong to an earlier session.
        while self.messages.try_recv().is_ok() {}
        let _ = self.events.send(SessionEvent::Opened(Box::new(welcome))).await;
        let (sink, stream) = socket.split();
        let outcome = tokio::select! {
            outcome = read_messages(stream, silence, &self.shared, &self.events) => outcome,
            outcome = write_messages(sink, cursor, silence / PINGS_PER_TIMEOUT, &self.shared, &mut self.messages) => outcome.map_err(SessionEnd::Broken),
        };
        let _ = self.events.send(SessionEvent::Closed).await;
        match outcome {
            Ok(()) => Ok(()),
            Err(SessionEnd::Broken(message)) => Err(broken(message)),
            Err(SessionEnd::Refused(Refused { code, reason })) => Err(SessionError::Refused(reason, code)),
        }
    }
}

/// Replaces a compressed node list by the list itself.
fn uncompress_nodes(nodes: &mut JobNodes) -> Result<(), String> {
    if !nodes.packed.is_empty() {
        let bytes =
            zstd::bulk::decompress(&nodes.packed, MAX_MESSAGE_BYTES).map_err(|error| error.to_string())?;
        nodes.nodes = decode(&bytes).map_err(|error| error.to_string())?;
        nodes.packed.clear();
    }
    Ok(())
}

enum SessionEnd {
    Broken(String),
    Refused(Refused),
}

async fn read_messages(
    mut stream: SplitStream<Socket>,
    silence: Duration,
    shared: &SharedState,
    events: &mpsc::Sender<SessionEvent>,
) -> Result<(), SessionEnd> {
    loop {
        let next = timeout(silence, stream.next()).await;
        if let Ok(Some(Ok(_))) = next {
            shared.clock().hear_controller();
        }
        let bytes = match next {
            Err(_) => return Err(SessionEnd::Broken(format!("silent for {} s", silence.as_secs()))),
            Ok(None | Some(Ok(Message::Close(_)))) => return Ok(()),
            Ok(Some(Ok(Message::Binary(bytes)))) => bytes,
            Ok(Some(Ok(_))) => continue,
            Ok(Some(Err(error))) => return Err(SessionEnd::Broken(error.to_string())),
        };
        match decode(&bytes) {
            Ok(ToSplayd::Ack(ack)) => {
                let stored = shared.spool().acknowledge(ack.sequence);
                stored.map_err(|error| SessionEnd::Broken(format!("spool: {error}")))?;
                shared.move_backlog();
                shared.acknowledged.notify_waiters();
            }
            Ok(ToSplayd::NoRoom(file)) => shared.unstored().turn_away(&file),
            Ok(ToSplayd::ProbeReply(reply)) => shared.clock().add_sample(reply, local_us()),
            Ok(ToSplayd::Refused(refused)) => return Err(SessionEnd::Refused(refused)),
            Ok(ToSplayd::Notice(notice)) => {
                tracing::warn!("the controller says: {}", notice.text.escape_debug())
            }
            Ok(mut order) => {
                if let ToSplayd::Nodes(nodes) = &mut order
                    && let Err(error) = uncompress_nodes(nodes)
                {
                    tracing::warn!(%error, "an invalid node list of the controller is ignored");
                    continue;
                }
                if events.send(SessionEvent::Order(Box::new(order))).await.is_err() {
                    return Ok(());
                }
            }
            Err(error) => tracing::warn!(%error, "an invalid message of the controller is ignored"),
        }
    }
}

async fn write_messages(
    mut sink: SplitSink<Socket, Message>,
    mut cursor: SpoolCursor,
    ping: Duration,
    shared: &SharedState,
    messages: &mut mpsc::Receiver<ToController>,
) -> Result<(), String> {
    let text = |error: tungstenite::Error| error.to_string();
    let mut pings = interval(ping);
    let mut probes = 0;
    let mut next_probe = Instant::now();
    loop {
        // The waiter is created before the spool is read, so that no new report is missed.
        let spooled = shared.spooled.notified();
        let reports =
            shared.spool().read(&mut cursor, REPORT_BATCH_BYTES).map_err(|error| error.to_string())?;
        if !reports.is_empty() {
            for report in reports {
                sink.feed(binary(report)).await.map_err(text)?;
            }
            sink.flush().await.map_err(text)?;
        }
        let more = shared.spool().next_number() > cursor.next_number();
        tokio::select! {
            biased;
            message = messages.recv() => match message {
                Some(message) => sink.send(binary(encode(&message))).await.map_err(text)?,
                None => {
                    // The daemon has dropped its sender, because it ends.
                    let _ = sink.close().await;
                    return Ok(());
                }
            },
            () = tokio::time::sleep_until(next_probe) => {
                probes += 1;
                next_probe = Instant::now() + if probes < PROBE_INTERVALS.0 { PROBE_INTERVALS.1 } else { PROBE_INTERVALS.2 };
                let probe = ToController::Probe(Probe { sent_us: local_us() });
                sink.send(binary(encode(&probe))).await.map_err(text)?;
            }
            _ = pings.tick() => sink.send(Message::Ping(Vec::new().into())).await.map_err(text)?,
            () = async {}, if more => {}
            () = spooled => {}
        }
    }
}
