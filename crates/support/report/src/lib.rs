//! What instances report, as plain data: output, samples, checks and how they ended. The VM produces these values, and
//! `splay-reporters` prints and stores them. The two are separate crates so that the VM doesn't depend on any output format.

#![forbid(unsafe_code)]

pub mod checks;
mod description;
mod end_reason;
pub mod event;
pub mod evidence;
mod report;
pub mod sample_line;
pub mod status;

pub use description::{Engine, RunDescription};
pub use end_reason::EndReason;
pub use event::{Event, EventKind};
pub use report::{
    CallProgress, CallStep, CheckReport, CoverageReport, Difference, INSTANCE_CONTINUES, InstanceNumber,
    MessageCounts, NO_FAILURE, OutputStream, ProgramSeed, ResourceUsage, Sample, SentTraffic, Session,
    VERDICT, WorkerLoad,
};
