//! The controller's HTTP API: types of requests and responses, shared by the controller and the command line.
//! Everything is JSON below [`BASE`]. Times are seconds since 1970 with a fraction.
//!
//! A request carries `Authorization: Bearer TOKEN`, with the token of a login (`POST /login`) or an API
//! token. An error response has a status of 400 or more and an [`ErrorBody`]. Lists are complete, the newest
//! entry last.

mod accounts;
mod jobs;
mod outcome;
mod refusal;
mod splayds;
mod submit;
mod verdict;

pub use accounts::{
    AuditEntry, ChangeUser, CreatedJoinToken, CreatedToken, JoinTokenInfo, LoggedIn, Login, NewJoinToken,
    NewToken, NewUser, Role, Token, User,
};
pub use jobs::{
    ChurnReport, EXTRA_STEP_BITS, FileInfo, Instance, InstanceState, Job, JobCounters, JobKey, JobState,
    JobSummary, KillCause, QueuePlace, SeatHolder, Spread, scheduled_event, thread_deaths,
};
pub use outcome::{
    ChurnFlaw, Fetched, JobEvent, JobEventKind, LogLine, LogShortage, LogsInfo, MissingResult,
    MissingResults, ResultFile,
};
pub use refusal::{ErrorBody, ErrorCode, ErrorDetail};
pub use splayds::{
    Blacklist, ChangeSplayd, Health, MachineStatus, NativeLib, NewNativeLib, Splayd, SplaydChange,
    SplaydState,
};
pub use submit::{Kill, Submit, SubmitFile, Submitted};
pub use verdict::{JobCheck, Verdict};

/// Beginning of every path.
pub const BASE: &str = "/api/v1";
