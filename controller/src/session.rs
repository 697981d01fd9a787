//! Sessions of splayds. One task per session authenticates the splayd and then exchanges messages.
//! It checks everything that a splayd sends before the state sees it.
//!
//! The controller closes the session of a splayd that sends malformed or oversized messages, or nothing for
//! `silence_seconds`, and sends it the reason. A report with a value out of range counts, and the history of
//! its job says so.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::extract::ws::{Message, WebSocket};
use bytes::Bytes;
use ring::signature::{ED25519, UnparsedPublicKey};
use serde::Deserialize;
use serde_bytes::ByteBuf;
use splay_protocol::release::{RELEASE, check_session};
use splay_protocol::session::{
    Challenge, DecodeError, Enrol, Hello, MAX_MESSAGE_BYTES, Notice, ProbeReply, RefusedCode, ToController,
    ToSplayd, VERSION, decode, encode, signed_text,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use crate::clock::now_us;
use crate::connections::Connection;
use crate::file_transfers::FileTransfers;
use crate::hub::{Hub, SESSION_QUEUE, SessionMessage, refused_message};
use crate::secrets::random_id;
use crate::state::{CheckedReport, Event, Rejected, SharedNodeList, SplaydRecord};
use crate::store::{JoinTokenError, Store, StoreError};
use crate::tls::ServerCertificate;

/// Pings that the controller sends within the silence timeout.
const PINGS_PER_TIMEOUT: u32 = 3;

/// A splayd must accept a message within this time.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// The first message must arrive within this time.
const HELLO_TIMEOUT: Duration = Duration::from_secs(15);

/// A splayd whose key another machine shows must answer within this time to keep its session.
const RIVAL_TIMEOUT: Duration = Duration::from_secs(3);

/// Content of the ping that asks whether a splayd is still there.
const ASK: &[u8] = b"there?";

/// After a turn of files, other messages have this part of its time for themselves. The kernel's buffer keeps the link busy.
const FILE_PAUSE_PART: u32 = 8;

/// Dependencies and settings of all sessions.
#[derive(Clone)]
pub struct Sessions {
    /// Receiver of the splayds' events.
    pub hub: Hub,
    /// Store with the splayds' keys, join tokens and files.
    pub store: Store,
    /// Certificate of the controller. Splayds sign its fingerprint.
    pub certificate: Arc<ServerCertificate>,
    /// True if splayds may trust the system's root certificates. They then sign without a
    /// fingerprint.
    pub trust_system_roots: bool,
    /// A splayd without any message or pong for this time is disconnected.
    pub silence: Duration,
    /// Number of sessions that ended by an error.
    pub cut: Arc<AtomicU64>,
}

/// Reason for the end of a session.
#[derive(Debug, thiserror::Error)]
enum SessionError {
    #[error("{1}")]
    Refused(RefusedCode, String),
    #[error("the connection is gone")]
    Gone,
    #[error(transparent)]
    Store(#[from] StoreError),
}

fn refused(code: RefusedCode, reason: impl Into<String>) -> SessionError {
    SessionError::Refused(code, reason.into())
}

impl From<crate::hub::HubStopped> for SessionError {
    fn from(ended: crate::hub::HubStopped) -> Self {
        refused(RefusedCode::Busy, ended.to_string())
    }
}

impl From<DecodeError> for SessionError {
    fn from(error: DecodeError) -> Self {
        refused(RefusedCode::Protocol, error.to_string())
    }
}

impl From<Rejected> for SessionError {
    fn from(rejected: Rejected) -> Self {
        let code =
            if matches!(rejected, Rejected::NoSplayd(_)) { RefusedCode::Key } else { RefusedCode::Protocol };
        refused(code, rejected.to_string())
    }
}

impl Sessions {
    /// Serves one connection until it ends. `seen` is the fingerprint of another controller's
    /// certificate, if that controller forwards the connection.
    pub async fn serve(
        self,
        mut socket: WebSocket,
        peer: IpAddr,
        connection: Arc<Connection>,
        seen: Option<Vec<u8>>,
    ) {
        let result = match self.authenticate(&mut socket, peer, connection, seen.as_deref()).await {
            Ok((splayd, number, queue)) => {
                let result = self.exchange_messages(&mut socket, &splayd, queue).await;
                self.hub.session_closed(splayd.clone(), number).await;
                self.cut.fetch_add(u64::from(result.is_err()), Ordering::Relaxed);
                tracing::info!(splayd, %peer, "session ended: {}", result.as_ref().err().map_or("closed".to_owned(), ToString::to_string));
                result
            }
            Err(fault) => {
                tracing::info!(%peer, "splayd refused: {fault}");
                Err(fault)
            }
        };
        let last = match result {
            Err(SessionError::Refused(code, reason)) => Some(refused_message(code, reason)),
            Err(SessionError::Store(error)) => {
                tracing::error!("session: {error}");
                Some(refused_message(RefusedCode::Busy, "the controller cannot reach its database"))
            }
            Err(SessionError::Gone) | Ok(()) => None,
        };
        if let Some(last) = last {
            let _ = send(&mut socket, encode(&last)).await;
        }
        let _ = timeout(Duration::from_secs(1), socket.send(Message::Close(None))).await;
    }

    /// The connection counts for its address until this returns. After that, a machine has one session.
    async fn authenticate(
        &self,
        socket: &mut WebSocket,
        peer: IpAddr,
        connection: Arc<Connection>,
        seen: Option<&[u8]>,
    ) -> Result<(String, u64, mpsc::Receiver<SessionMessage>), SessionError> {
        let nonce: [u8; 32] = rand::random();
        let challenge = Challenge {
            version: VERSION,
            nonce: ByteBuf::from(nonce.to_vec()),
            release: Some(RELEASE.to_owned()),
        };
        send(socket, encode(&ToSplayd::Challenge(challenge))).await?;
        let first = tokio::select! {
            first = timeout(HELLO_TIMEOUT, receive(socket)) => first,
            () = connection.displaced() => {
                return Err(refused(RefusedCode::Busy, "this address has too many connections; raise the controller's `max_address_connections`"));
            }
        };
        let first = first.map_err(|_| refused(RefusedCode::Protocol, "no hello within 15 s"))??;
        let (token, hello) = match decode(&first)? {
            ToController::Hello(hello) => (None, hello),
            ToController::Enrol(Enrol { token, secret, hello }) => (Some((token, secret)), hello),
            _ => return Err(refused(RefusedCode::Protocol, "the first message must be enrol or hello")),
        };
        if hello.version != VERSION {
            let text = format!("the splayd speaks version {}, this controller {VERSION}", hello.version);
            return Err(refused(RefusedCode::Version, text));
        }
        self.check_signature(&nonce, &hello, seen)?;
        check_info(&hello)?;
        // With any code that is final, the splayd would exit and take its instances with it.
        check_session(&hello.info.version, RELEASE).map_err(|reason| refused(RefusedCode::Busy, reason))?;
        let key = hex::encode(&*hello.key);
        let known = self.store.splayd_by_key(&key).await?;
        if known.as_ref().is_some_and(|record| record.revoked) {
            return Err(refused(RefusedCode::Key, "this splayd was revoked"));
        }
        let peer = peer.to_string();
        if let Some(record) = &known {
            self.refuse_clone(record, &hello.incarnation, &peer).await?;
        }
        let (splayd, enrolled) = match (known, token) {
            (Some(record), _) => (record.id, None),
            (None, None) => {
                return Err(refused(RefusedCode::Key, "the key is not known here: enrol with a join token"));
            }
            (None, Some((token, secret))) => {
                let record = self.enrol(&token, &secret, &hello, key, peer.clone()).await?;
                (record.id.clone(), Some(Box::new(record)))
            }
        };
        let (queue, outgoing) = mpsc::channel(SESSION_QUEUE);
        let Hello { info, jobs, incarnation, first_report, reports, .. } = hello;
        let event = Event::Connected {
            splayd: splayd.clone(),
            enrolled,
            info: Box::new(info),
            jobs,
            incarnation,
            reports: (first_report, reports),
            peer,
        };
        let number = self.hub.open_session(splayd.clone(), event, queue).await??;
        Ok((splayd, number, outgoing))
    }

    /// Refuses a second machine with the key of a splayd that is connected. Its machine was probably copied after it had
    /// joined. If both were let in, they would replace each other's sessions forever.
    async fn refuse_clone(
        &self,
        known: &SplaydRecord,
        incarnation: &str,
        peer: &str,
    ) -> Result<(), SessionError> {
        let Some(open) = self.hub.session(known.id.clone()).await? else { return Ok(()) };
        if open.incarnation == incarnation && open.peer == peer {
            // A splayd that lost its connection returns before the controller has noticed.
            return Ok(());
        }
        let (ask, answer) = oneshot::channel();
        let asked = open.queue.try_send(SessionMessage::Ask(ask)).is_ok();
        // No answer: the splayd was restarted, or has another address.
        if !asked || !matches!(timeout(RIVAL_TIMEOUT, answer).await, Ok(Ok(()))) {
            return Ok(());
        }
        let name = &known.info.name;
        let text = format!(
            "two machines have the key of splayd `{name}`: {} is connected, {peer} is refused. If one is a copy of the \
             other, stop splayd on the copy, remove its data folder, and join again with a new token",
            open.peer
        );
        tracing::warn!(splayd = known.id, "{text}");
        let notice = ToSplayd::Notice(Notice { text: text.clone() });
        let _ = open.queue.try_send(SessionMessage::Message(Box::new(notice)));
        Err(refused(RefusedCode::Replaced, text))
    }

    fn check_signature(&self, nonce: &[u8], hello: &Hello, seen: Option<&[u8]>) -> Result<(), SessionError> {
        let key = UnparsedPublicKey::new(&ED25519, &*hello.key);
        let fits =
            |certificate: &[u8]| key.verify(&signed_text(nonce, certificate), &hello.signature).is_ok();
        if fits(seen.unwrap_or(&self.certificate.current().fingerprint))
            || (self.trust_system_roots && fits(&[]))
        {
            return Ok(());
        }
        Err(refused(
            RefusedCode::Key,
            "the signature does not fit: another key, or a third party between splayd and controller",
        ))
    }

    async fn enrol(
        &self,
        token: &str,
        secret: &str,
        hello: &Hello,
        key: String,
        peer: String,
    ) -> Result<SplaydRecord, SessionError> {
        let now = now_us();
        let record = SplaydRecord {
            id: random_id("s"),
            key,
            info: hello.info.clone(),
            labels: Default::default(),
            peer,
            enrolled_us: now,
            revoked: false,
            incarnation: hello.incarnation.clone(),
            since_us: now,
            drained: false,
            forgotten: false,
            borrowed_token: (hello.info.ephemeral == 1).then(|| token.to_owned()),
        };
        let result: Result<(), JoinTokenError> = self.store.enrol(token, secret, &record, now).await?;
        result.map_err(|fault| {
            // A pod can start before the one that it replaces has given its use back.
            let may_wait = record.borrowed_token.is_some() && matches!(fault, JoinTokenError::UsedUp);
            refused(if may_wait { RefusedCode::Busy } else { RefusedCode::Token }, fault.to_string())
        })?;
        tracing::info!(splayd = record.id, name = record.info.name, "enrolled");
        Ok(record)
    }

    async fn exchange_messages(
        &self,
        socket: &mut WebSocket,
        splayd: &str,
        mut queue: mpsc::Receiver<SessionMessage>,
    ) -> Result<(), SessionError> {
        let mut last_heard = Instant::now();
        let mut ping = tokio::time::interval(self.silence / PINGS_PER_TIMEOUT);
        let mut asked: Option<oneshot::Sender<()>> = None;
        // Receives errors of the state about this splayd's reports.
        let (fault, mut faults) = mpsc::channel::<Rejected>(1);
        let (mut files, mut next_turn) = (FileTransfers::default(), Instant::now());
        loop {
            tokio::select! {
                message = socket.recv() => {
                    last_heard = Instant::now();
                    match message {
                        Some(Ok(Message::Binary(bytes))) => {
                            let answer = self.handle_message(splayd, &bytes, &fault).await?;
                            if let Some(answer) = answer {
                                send(socket, encode(&answer)).await?;
                            }
                        }
                        Some(Ok(Message::Pong(content))) if content == ASK => {
                            asked.take().map(|answer| answer.send(()));
                        }
                        Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                        Some(Ok(Message::Text(_))) => return Err(refused(RefusedCode::Protocol, "a message is text")),
                        Some(Ok(Message::Close(_))) | None => return Ok(()),
                        Some(Err(error)) => return Err(broken(&error)),
                    }
                }
                outgoing = queue.recv() => match outgoing {
                    None => return Err(refused(RefusedCode::Busy, "the queue of the session is full")),
                    Some(SessionMessage::Message(message)) => {
                        if let ToSplayd::Forget(order) = &*message {
                            files.cancel(&order.job);
                        }
                        send(socket, encode(&*message)).await?;
                    }
                    Some(SessionMessage::Nodes(head, positions)) => send(socket, encode_nodes(&head, &positions)).await?,
                    Some(SessionMessage::Encoded(bytes)) => send(socket, bytes.to_vec()).await?,
                    Some(SessionMessage::Files(request)) => files.add(request),
                    Some(SessionMessage::Ask(answer)) => {
                        asked = Some(answer);
                        let sent = timeout(SEND_TIMEOUT, socket.send(Message::Ping(Bytes::from_static(ASK)))).await;
                        sent.map_err(|_| SessionError::Gone)?.map_err(|_| SessionError::Gone)?;
                    }
                    Some(SessionMessage::Close(code, reason)) => return Err(refused(code, reason)),
                },
                () = tokio::time::sleep_until(next_turn), if !files.is_empty() => {
                    next_turn = self.send_files(socket, splayd, &mut files).await?;
                }
                Some(rejected) = faults.recv() => return Err(rejected.into()),
                _ = ping.tick() => {
                    if last_heard.elapsed() > self.silence {
                        let text = format!("no message for {} s", self.silence.as_secs());
                        return Err(refused(RefusedCode::Protocol, text));
                    }
                    let sent = timeout(SEND_TIMEOUT, socket.send(Message::Ping(Bytes::new()))).await;
                    sent.map_err(|_| SessionError::Gone)?.map_err(|_| SessionError::Gone)?;
                }
            }
        }
    }

    /// Handles a message. Returns a direct answer, if there is one.
    async fn handle_message(
        &self,
        splayd: &str,
        bytes: &[u8],
        fault: &mpsc::Sender<Rejected>,
    ) -> Result<Option<ToSplayd>, SessionError> {
        let received_us = now_us();
        let message = match decode(bytes) {
            Ok(message) => message,
            Err(DecodeError::Message(error)) => {
                // The splayd would retransmit a rejected report forever.
                if let Ok(AnyReport { report }) = decode(bytes) {
                    tracing::warn!(splayd, "a report is not understood: {error}");
                    let job = report.event.into_values().next().unwrap_or_default().job;
                    let report = CheckedReport::unreadable(report.sequence, job, &error.to_string());
                    return self.send_event(Event::Report(splayd.to_owned(), report), fault).await;
                }
                // Unknown messages are ignored, so that the protocol can grow.
                if error.to_string().contains("Unknown Variant") {
                    tracing::warn!(splayd, "unknown message ignored: {error}");
                    return Ok(None);
                }
                return Err(DecodeError::Message(error).into());
            }
            Err(error) => return Err(error.into()),
        };
        let event = match message {
            ToController::Probe(probe) => {
                let reply = ProbeReply { sent_us: probe.sent_us, received_us, replied_us: now_us() };
                return Ok(Some(ToSplayd::ProbeReply(reply)));
            }
            ToController::Report(report) => Event::Report(splayd.to_owned(), report.into()),
            ToController::Status(status) => Event::Status(splayd.to_owned(), status),
            ToController::Links(loads) => Event::Links(splayd.to_owned(), loads),
            ToController::Usage(usage) => Event::Usage(splayd.to_owned(), usage),
            ToController::Leave(_) => Event::Left(splayd.to_owned()),
            ToController::NeedFiles(need) => Event::NeedFiles(splayd.to_owned(), need.job, need.sha256),
            ToController::Hello(_) | ToController::Enrol(_) => {
                return Err(refused(RefusedCode::Protocol, "a second hello or enrol"));
            }
        };
        self.send_event(event, fault).await
    }

    /// Sends an event of a splayd to the hub. If the state rejects it, the reason goes to `fault`.
    async fn send_event(
        &self,
        event: Event,
        fault: &mpsc::Sender<Rejected>,
    ) -> Result<Option<ToSplayd>, SessionError> {
        let (answer, answered) = oneshot::channel();
        self.hub.send_event(event, Some(answer)).await?;
        let fault = fault.clone();
        tokio::spawn(async move {
            if let Ok(Err(rejected)) = answered.await {
                let _ = fault.try_send(rejected);
            }
        });
        Ok(None)
    }

    /// Sends the parts of one turn, and returns the time of the next one.
    async fn send_files(
        &self,
        socket: &mut WebSocket,
        splayd: &str,
        files: &mut FileTransfers,
    ) -> Result<Instant, SessionError> {
        let begun = Instant::now();
        for part in files.next_turn(&self.store).await? {
            send(socket, encode(&ToSplayd::File(part))).await?;
        }
        if !files.is_empty() {
            self.hub.send_event(Event::SendingFiles(splayd.to_owned()), None).await?;
        }
        Ok(Instant::now() + begun.elapsed() / FILE_PAUSE_PART)
    }
}

/// Fields that every report has, also of an unknown kind.
#[derive(Deserialize)]
struct AnyReport {
    report: ReportNumber,
}

#[derive(Deserialize)]
struct ReportNumber {
    sequence: u64,
    /// The event under its name.
    #[serde(default)]
    event: BTreeMap<String, AnyEvent>,
}

#[derive(Deserialize, Default)]
struct AnyEvent {
    #[serde(default)]
    job: String,
}

/// Limits the size of the data that a splayd sends about itself.
fn check_info(hello: &Hello) -> Result<(), SessionError> {
    const MAX_FIELD_BYTES: usize = 255;
    let info = &hello.info;
    let words = [&info.name, &info.address, &info.version, &info.os, &info.architecture, &info.kernel];
    let mut short = words.into_iter().chain([&info.country, &hello.incarnation]).chain(&info.native);
    let names = !info.name.is_empty() && short.all(|word| word.len() <= MAX_FIELD_BYTES);
    let lists = info.labels.len() <= 100 && info.native.len() <= 1000 && info.degraded.len() <= 100;
    let labels =
        info.labels.iter().all(|(key, value)| key.len() <= MAX_FIELD_BYTES && value.len() <= MAX_FIELD_BYTES);
    let notes = info.degraded.iter().all(|note| note.len() <= 4 * MAX_FIELD_BYTES);
    let ports = info.ports.0 > 0 && info.ports.0 <= info.ports.1;
    if names && lists && labels && notes && ports && info.max_instances <= 65_535 {
        return Ok(());
    }
    let text = "name, labels, ports, seats or another field of the splayd is out of range";
    Err(refused(RefusedCode::Protocol, text))
}

async fn send(socket: &mut WebSocket, bytes: Vec<u8>) -> Result<(), SessionError> {
    if bytes.len() > MAX_MESSAGE_BYTES {
        // The splayd would close the session, and with it that of all other jobs. The message's own job runs into a timeout.
        tracing::error!(bytes = bytes.len(), "a message is too long for a splayd, and is not sent");
        return Ok(());
    }
    let sent = timeout(SEND_TIMEOUT, socket.send(Message::Binary(bytes.into()))).await;
    sent.map_err(|_| SessionError::Gone)?.map_err(|_| SessionError::Gone)
}

async fn receive(socket: &mut WebSocket) -> Result<Bytes, SessionError> {
    loop {
        match socket.recv().await {
            Some(Ok(Message::Binary(bytes))) => return Ok(bytes),
            Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
            Some(Ok(_)) => return Err(refused(RefusedCode::Protocol, "a message is not binary")),
            Some(Err(error)) => return Err(broken(&error)),
            None => return Err(SessionError::Gone),
        }
    }
}

fn broken(error: &axum::Error) -> SessionError {
    let text = error.to_string();
    if text.contains("too long") || text.contains("too big") || text.contains("Space limit") {
        refused(RefusedCode::Protocol, "a message is longer than allowed")
    } else {
        SessionError::Gone
    }
}

/// Encodes a `Nodes` message around a list that is already encoded.
fn encode_nodes(head: &SharedNodeList, positions: &[(u32, u32)]) -> Vec<u8> {
    let list_type = head.list_type.name();
    let mut bytes =
        Vec::with_capacity(head.packed.as_ref().unwrap_or(&head.nodes).len() + positions.len() * 16 + 100);
    let prefix = format!(
        "d5:nodesd3:job{}:{}9:list_sizei{}e9:list_type{}:{list_type}5:nodes",
        head.job.len(),
        head.job,
        head.list_size,
        list_type.len()
    );
    bytes.extend_from_slice(prefix.as_bytes());
    match &head.packed {
        None => bytes.extend_from_slice(&head.nodes),
        Some(packed) => {
            bytes.extend_from_slice(format!("le6:packed{}:", packed.len()).as_bytes());
            bytes.extend_from_slice(packed);
        }
    }
    bytes.extend_from_slice(b"9:positionsl");
    for (seat, position) in positions {
        bytes.extend_from_slice(format!("li{seat}ei{position}ee").as_bytes());
    }
    bytes.extend_from_slice(b"eee");
    bytes
}

#[cfg(test)]
mod tests {
    use splay_model::{ListType, Node};
    use splay_protocol::session::JobNodes;

    use super::*;

    #[test]
    fn lists_are_encoded_as_the_message() {
        let some = vec![Node { ip: "10.0.0.1".into(), port: 22000 }, Node { ip: "::1".into(), port: 1 }];
        for (nodes, packed) in [(vec![], None), (some.clone(), None), (some, Some(b"zstd".to_vec()))] {
            let head = SharedNodeList {
                job: "j12".into(),
                nodes: encode(&nodes),
                packed: packed.clone(),
                list_type: ListType::Random,
                list_size: 7,
            };
            let positions = vec![(4, 1), (10, 2)];
            let whole = JobNodes {
                job: "j12".into(),
                nodes: if packed.is_some() { vec![] } else { nodes },
                packed: packed.map(ByteBuf::from).unwrap_or_default(),
                positions: positions.clone(),
                list_type: ListType::Random,
                list_size: 7,
            };
            assert_eq!(encode_nodes(&head, &positions), encode(&ToSplayd::Nodes(whole)));
        }
    }
}
