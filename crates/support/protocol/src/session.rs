//! The session protocol between a splayd and the controller.
//!
//! A splayd dials the controller's HTTPS port and opens a WebSocket at [`PATH`]. Each message is one binary frame in
//! bencode ([`decode`] checks it). The controller sends the first message:
//!
//! ```text
//! controller  Challenge
//! splayd      Enrol (first time: a join token becomes a stored key) or Hello
//! controller  Welcome, or Refused and the end
//! controller  Deploy, Nodes, Load, Start, Agenda, Stop, Forget ...   in any order, at any time
//! splayd      Report, Status, NeedFiles ...
//! ```
//!
//! Reports must not be lost: they are numbered, kept on the splayd's disk until the controller has stored and
//! acknowledged them, and sent again after a broken session. The controller's orders need no numbers: each is
//! idempotent, `Hello` lists the jobs on the splayd, and the controller sends the missing orders again.
//!
//! A later version may add a field with a default or a variant, and changes none: receivers skip a message with an
//! unknown variant, which [`DecodeError`] names. Times are microseconds since 1970 on the controller's clock, unless a
//! field says otherwise. Bencode has no fractions and no booleans.

mod orders;
mod reports;
mod wire;

pub use orders::{
    Ack, Action, Agenda, AgendaStep, Challenge, EtcdAccess, FilePart, JobKey, JobNodes, JobOrder, JobRef,
    LiveNodes, MoveSeats, Notice, ProbeReply, Refused, RefusedCode, ResultRef, Seat, Settings, ShippedFile,
    StartOrder, StopOrder, ToSplayd, TopologyOrder, Welcome,
};
pub use reports::{
    Clock, CounterRow, Counters, DeployRefused, Deployed, Ending, Enrol, Event, Hello, HostedJob,
    InstanceEnded, InstanceStarted, InstanceView, JobReady, JobUsage, Leave, LimitHit, LinkLoads, LogBatch,
    LogsDropped, NeedFiles, OwnEnd, Phase, Probe, Report, ResultDropped, ResultPart, SeatPorts, SplaydInfo,
    Status, ThreadDied, ToController, UsageTotals, Views, WorkerLost,
};
pub use wire::{DecodeError, MAX_DEPTH, MAX_MESSAGE_BYTES, decode, encode, signed_text};

/// Version of the session protocol. A splayd gives up for good if the controller has another one, and its jobs end with it. So
/// an upgrade relies on [releases](crate::release) instead.
pub const VERSION: u32 = 1;

/// Path of the controller's WebSocket for sessions.
pub const PATH: &str = "/session/v1";

/// Path that, followed by `/JOB`, opens a job's key store: a request for an upgrade to `etcd` with the job's
/// [`EtcdAccess`]. The connection then speaks etcd's v2 API over HTTP/1.1, and reaches nothing else of the
/// controller.
pub const ETCD_PATH: &str = "/etcd/v1";
