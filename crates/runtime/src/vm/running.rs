//! Runs the threads and handlers of an instance. `schedule` decides what runs next, `run` resumes it, `waits` suspends it, and
//! the `watchdog` cuts it if it does not yield.

pub(super) mod blocking;
pub(super) mod conditions;
pub(super) mod coroutines;
pub(super) mod handlers;
pub(super) mod kill;
pub(super) mod lingering;
pub(crate) mod mailbox;
pub(super) mod main_chunk;
pub(super) mod requests;
pub(super) mod run;
pub(super) mod schedule;
pub(super) mod spending;
pub(super) mod steps;
pub(super) mod thread_clock;
pub(super) mod thread_info;
pub(super) mod waits;
pub(super) mod watchdog;
pub(super) mod watchers;
