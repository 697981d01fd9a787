//! Messages from the controller to a splayd.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use super::{LinkLoads, SeatPorts};
use splay_model::{Limits, ListType, Node};

use crate::submission::Emulation;

/// A message to a splayd.
#[allow(clippy::large_enum_variant)] // one is in memory at a time
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToSplayd {
    /// First message of a session.
    Challenge(Challenge),
    /// The controller knows the splayd; the session is open.
    Welcome(Welcome),
    /// The controller refuses or ends the session, and closes the connection.
    Refused(Refused),
    /// Reserve seats and ports for a job, and fetch its files. The answer is [`super::Event::Deployed`] or
    /// [`super::Event::DeployRefused`]. A later order with more seats adds them.
    Deploy(JobOrder),
    /// Give seats other ports, because another machine with the same address uses theirs. The answers are those of `Deploy`.
    MoveSeats(MoveSeats),
    /// A part of a file that [`super::ToController::NeedFiles`] requested.
    File(FilePart),
    /// The nodes of a job. The controller sends it before `Load`, and again when an instance gets another
    /// splayd or this splayd gets more instances.
    Nodes(JobNodes),
    /// The live nodes of a job, after a change. Running instances see them in `job.get_live_nodes()`.
    Live(LiveNodes),
    /// Start jobd and load the job's instances without running them. The answer is [`super::Event::Ready`].
    Load(JobRef),
    /// Run the loaded instances, all at the same time.
    Start(StartOrder),
    /// Churn steps with their times. The controller sends them seconds ahead. Steps whose time has passed are
    /// carried out at once in their order; a repeated step is known by its number.
    Agenda(Agenda),
    /// Stop the job's instances on this splayd.
    Stop(StopOrder),
    /// Forget a job: stop it if it runs, release seats and ports, remove its files.
    Forget(JobRef),
    /// Changed settings.
    Settings(Settings),
    /// The controller has stored reports up to this number, so the splayd may delete them.
    Ack(Ack),
    /// Answer to [`super::ToController::Probe`].
    ProbeReply(ProbeReply),
    /// Loads of the emulated links that several splayds of a job use. Each message has all of them.
    Links(LinkLoads),
    /// Read the global `view` of the job's instances now. The answers are [`super::Event::Views`].
    Look(JobRef),
    /// Something that the splayd's operator should know; the splayd logs it.
    Notice(Notice),
    /// The controller has no room for a result file at present, so the splayd should offer it again later. It comes before the
    /// acknowledgement of the file's first part.
    NoRoom(ResultRef),
}

/// See [`ToSplayd::MoveSeats`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveSeats {
    pub job: String,
    /// The seats with their present ports. One that has moved since stays where it is.
    pub seats: Vec<SeatPorts>,
    /// The first and last port of each range that other splayds use at this address.
    pub taken: Vec<(u16, u16)>,
}

/// The file of a [`super::ResultPart`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ResultRef {
    pub job: String,
    pub position: u32,
    pub path: String,
}

/// See [`ToSplayd::Notice`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    pub text: String,
}

/// The controller's first message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Challenge {
    /// [`super::VERSION`] of the controller.
    pub version: u32,
    /// 32 random bytes that the splayd signs with its key: see [`super::signed_text`].
    pub nonce: ByteBuf,
    /// The controller's [release](crate::release). One that names none is too old for this splayd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
}

/// The session is open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// Identifier of the splayd, assigned at its enrolment.
    pub splayd: String,
    /// The controller has stored reports up to this number.
    pub acknowledged: u64,
    /// The controller's clock.
    pub time_us: u64,
    /// Present settings.
    pub settings: Settings,
    /// These three are always 1. Without them, a splayd that is waiting for its upgrade would stop reporting its jobs'
    /// counters, views and usage.
    #[serde(default)]
    pub counters: u8,
    #[serde(default)]
    pub views: u8,
    #[serde(default)]
    pub usage: u8,
}

/// Reason for refusing or ending a session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    /// Kind of refusal, for the splayd.
    pub code: RefusedCode,
    /// Text for its log.
    pub reason: String,
}

/// Kinds of refusal. After the first three the splayd does not reconnect by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefusedCode {
    /// The join token is unknown, used up, expired or wrong.
    Token,
    /// The key is unknown or revoked, or the signature is wrong.
    Key,
    /// The versions do not match.
    Version,
    /// Another session of the same splayd is open: a newer one, or that of another machine with the same key.
    Replaced,
    /// The splayd violated the protocol.
    Protocol,
    /// The controller is shutting down or overloaded, or one of the two needs an upgrade; the splayd tries again.
    Busy,
}

/// Settings of a splayd that the controller decides.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct Settings {
    /// Hosts that no instance may contact, besides the splayd's own list; `*` is a wildcard.
    #[serde(default)]
    pub blacklist: Vec<String>,
    /// Seconds between two [`super::ToController::Status`] messages; 0: the splayd decides.
    #[serde(default)]
    pub status_seconds: u32,
    /// Seconds without a message after which a session counts as broken; 0: 60.
    #[serde(default)]
    pub silence_seconds: u32,
}

/// A reference to a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRef {
    /// Identifier, unique on this controller for ever.
    pub job: String,
}

/// The part of a job that one splayd hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobOrder {
    /// Identifier of the job.
    pub job: String,
    /// Name for users, `job.name` in Lua.
    pub name: String,
    /// Seats, one per instance.
    pub seats: Vec<Seat>,
    /// Path of the program among `files`.
    pub app: String,
    /// All files of the job: the program, its modules, data, native libraries.
    pub files: Vec<ShippedFile>,
    /// `arg[1]`, `arg[2]`, ...
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<String>,
    /// `job.env` in Lua.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Emulation::is_default")]
    pub emulation: Emulation,
    /// Limits of each instance.
    pub limits: Limits,
    /// Seed of the job, from which each instance's seed is derived ([`splay_model::seed::Seed::of_instance`]). It is
    /// text because bencode's numbers are signed.
    pub seed: String,
    /// Time limit of the job on this splayd, which holds without a session too.
    pub max_seconds: u64,
    /// Time for `job.on_stop` hooks when a churn step lets an instance leave.
    #[serde(default)]
    pub grace_ms: u64,
    /// 1: the job has churn. Steps start instances again, seats without a position are kept as spares, and
    /// the job ends here when the controller stops or forgets it.
    #[serde(default)]
    pub churn: u8,
    /// 1: the job has the faults in [`crate::submission::FAULTS_FILE`].
    #[serde(default, skip_serializing_if = "is_zero")]
    pub faults: u8,
    /// Emulated network between the instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topology: Option<TopologyOrder>,
    /// Access to the job's key store, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd: Option<EtcdAccess>,
    /// Secret by which the instances recognise each other.
    pub key: JobKey,
    /// 1: only the job's own instances reach it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub private: u8,
}

/// 256 random bits, hexadecimal. Programs and users never see them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct JobKey(pub String);

impl std::fmt::Debug for JobKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JobKey").finish_non_exhaustive()
    }
}

/// Credentials for a job's key store: see [`super::ETCD_PATH`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdAccess {
    /// Identifier of the job.
    pub user: String,
    /// 256 random bits, hexadecimal.
    pub password: String,
}

impl std::fmt::Debug for EtcdAccess {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EtcdAccess").field("user", &self.user).finish_non_exhaustive()
    }
}

impl EtcdAccess {
    /// Value of the HTTP field `Authorization` ("Basic") for every request.
    pub fn authorization(&self) -> String {
        format!("Basic {}", STANDARD.encode(format!("{}:{}", self.user, self.password)))
    }
}

/// An emulated network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopologyOrder {
    /// Path of the topology among the job's files ([`splay_model::topology::Topology::to_text`]).
    pub path: String,
    /// How the nodes get their sites.
    #[serde(default)]
    pub places: splay_model::topology::PlaceOrder,
}

/// Room for one instance. The controller assigns positions later: only seats with a position in [`JobNodes`]
/// run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, PartialOrd, Ord, Hash)]
pub struct Seat {
    /// Number within the job, from 1.
    pub seat: u32,
}

/// A file of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShippedFile {
    /// Relative path in the job's folder, without `..` and leading `/`.
    pub path: String,
    /// SHA-256 digest, hexadecimal. Files with the same digest are fetched and stored once.
    pub sha256: String,
    /// Size in bytes.
    pub bytes: u64,
    /// Name of a native library. The splayd accepts it only if its configuration allows the digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub native: Option<String>,
}

/// A part of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePart {
    /// Digest of the file.
    pub sha256: String,
    /// First byte of the part.
    pub offset: u64,
    /// The bytes. An empty part ends the file.
    pub data: ByteBuf,
}

/// All nodes of a job. Each splayd computes the node lists of its own instances ([`splay_model::NodeLists`]).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobNodes {
    /// Identifier of the job.
    pub job: String,
    /// Addresses in the order of positions.
    pub nodes: Vec<Node>,
    /// The same list in bencode, compressed by zstd, with `nodes` empty. Each of thousands of splayds gets
    /// the whole list.
    #[serde(default, skip_serializing_if = "is_empty")]
    pub packed: ByteBuf,
    /// Position (from 1) of each seat on this splayd. A seat without one is released, or kept as a spare
    /// under churn.
    pub positions: Vec<(u32, u32)>,
    /// How node lists are chosen.
    pub list_type: ListType,
    /// Greatest length of a node list; 0: all nodes.
    pub list_size: u32,
}

/// The live nodes of a job. Each message has all of them and replaces the one before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveNodes {
    /// Identifier of the job.
    pub job: String,
    /// Rises with every change, and changes random node lists.
    pub number: u64,
    /// First and last position of each range of live nodes, in the order of the node list.
    pub up: Vec<(u32, u32)>,
}

impl LiveNodes {
    /// Makes the message from positions in the order of the node list.
    pub fn new(job: String, number: u64, positions: impl IntoIterator<Item = u32>) -> LiveNodes {
        let mut up: Vec<(u32, u32)> = Vec::new();
        for position in positions {
            match up.last_mut() {
                Some((_, last)) if last.checked_add(1) == Some(position) => *last = position,
                _ => up.push((position, position)),
            }
        }
        LiveNodes { job, number, up }
    }

    /// Returns the positions up to `total`.
    pub fn positions(&self, total: u32) -> Vec<u32> {
        self.up.iter().flat_map(|&(first, last)| first.max(1)..=last.min(total)).collect()
    }
}

pub(super) fn is_zero(flag: &u8) -> bool {
    *flag == 0
}

fn is_empty(bytes: &ByteBuf) -> bool {
    bytes.is_empty()
}

/// Starts the loaded instances of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartOrder {
    /// Identifier of the job.
    pub job: String,
    /// Time of the start.
    pub at_us: u64,
    /// Positions to start; empty: all. Under churn these are the initial ones; 0 stands for none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub positions: Vec<u32>,
    /// The end of `max_time`, at which the splayd stops the instances even without a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_at_us: Option<u64>,
}

/// Churn steps of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agenda {
    /// Identifier of the job.
    pub job: String,
    /// Steps in the order of their times.
    pub steps: Vec<AgendaStep>,
}

/// A churn step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgendaStep {
    /// Number within the job, from 1. A repeated step keeps its number.
    pub number: u64,
    /// Time of the step.
    pub at_us: u64,
    /// Position of the instance.
    pub position: u32,
    /// Start or stop.
    pub action: Action,
    /// 1: this stop ends the job, so it is no crash.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub ends_job: u8,
    /// The instance's seat, if it has moved there. Its random numbers depend on it, because the new splayd can't count the
    /// instance's earlier starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_to: Option<u32>,
    /// For a start: positions of the live nodes at that time, for the node list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub live: Vec<u32>,
}

/// Kinds of churn steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// The instance starts, with the files that it has left on this splayd.
    Start,
    /// The instance stops at once: a crash.
    Stop,
    /// The instance runs its `job.on_stop` hook first, for at most the job's grace time.
    Leave,
}

/// Stops the instances of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopOrder {
    /// Identifier of the job.
    pub job: String,
    /// Time for `job.on_stop` hooks, and then for jobd to end after SIGTERM.
    pub grace_ms: u64,
    /// Reason, which the ends of the instances repeat.
    pub reason: String,
}

/// Acknowledges reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack {
    /// Number of the last stored report.
    pub sequence: u64,
}

/// The controller's times for a clock probe (NTP, RFC 5905, section 8).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeReply {
    /// The splayd's clock when it sent the probe.
    pub sent_us: u64,
    /// The controller's clock when the probe arrived.
    pub received_us: u64,
    /// The controller's clock when the answer was sent.
    pub replied_us: u64,
}
