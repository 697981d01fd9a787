//! Finds out what state a detached command is in.
//!
//! A command that exits leaves its status in a file, but one that is killed leaves nothing. Under Slurm, the queue shows whether
//! the command still exists. Elsewhere, its supervisor touches a file every second. A clock step can make that file look old, so
//! the command only counts as dead once the file has also stopped changing.

use std::io;
use std::time::{Duration, Instant};

use splay_common::failure::print_status;
use splay_common::shell::shell_line;

use super::ticket::Ticket;
use crate::detached_plan::expiry_marker;
use crate::detached_plan::names::{ALIVE, PLAN, STATUS};
use crate::providers::batch::BatchJob;
use crate::shell::Shell;

/// NFS can report a file's old time for a minute.
const SILENCE_MINUTES: u64 = 2;

/// How long to watch a heartbeat that already looks too old.
const CONFIRMATION_TIME: Duration = Duration::from_secs(5);

/// Slurm's controller serves the whole cluster, so it shouldn't be asked every second.
const QUEUE_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq)]
pub enum Ending {
    Exited(u8),
    /// The batch job has finished without leaving a status.
    LeftQueue,
    /// The heartbeat has stopped.
    Silent,
    Expired,
}

pub struct Watch<'a> {
    ticket: &'a Ticket,
    /// The heartbeat's time on the other machine, and when this machine first saw it.
    heartbeat: (String, Instant),
    has_mentioned_silence: bool,
    next_query: Instant,
    queue_message: String,
}

impl Watch<'_> {
    pub fn new(ticket: &Ticket) -> Watch<'_> {
        let now = Instant::now();
        Watch {
            ticket,
            heartbeat: (String::new(), now),
            has_mentioned_silence: false,
            next_query: now,
            queue_message: String::new(),
        }
    }

    /// Returns `None` while the command is queued or running. Unless the results have expired, the shell ends up in their folder.
    pub fn poll(&mut self, shell: &mut Shell) -> io::Result<Option<Ending>> {
        let Ticket { id, folder, batch_job, .. } = self.ticket;
        let marker = shell_line(&[expiry_marker(folder.as_ref(), id).display().to_string()]);
        let folder = shell_line(std::slice::from_ref(folder));
        // The status has to be read after this, or a job that finishes in between would seem to have left none.
        let has_left_queue = batch_job.as_ref().is_some_and(|job| self.has_left_queue(job));
        // NFS remembers a missing name until its folder changes.
        let refresh = if has_left_queue { "touch ." } else { ":" };
        let status = shell.ask(&format!(
            r#"if [ -e {marker} ]; then answer expired
            elif cd {folder} && [ -e {PLAN} ]; then {refresh}; answer "$(cat {STATUS})"
            else answer unavailable; fi 2>/dev/null"#
        ))?;
        match (status.as_str(), status.parse()) {
            (_, Ok(status)) => Ok(Some(Ending::Exited(status))),
            ("expired", _) => Ok(Some(Ending::Expired)),
            ("unavailable", _) => {
                Err(io::Error::other(format!("{folder} is unavailable or has been deleted")))
            }
            _ if batch_job.is_some() => Ok(has_left_queue.then_some(Ending::LeftQueue)),
            _ => Ok(self.is_silent(shell)?.then_some(Ending::Silent)),
        }
    }

    fn has_left_queue(&mut self, job: &BatchJob) -> bool {
        if Instant::now() < self.next_query {
            return false;
        }
        self.next_query = Instant::now() + QUEUE_INTERVAL;
        let message = match job.state() {
            Ok(None) => return true,
            Ok(Some(state)) => format!("the Slurm job is {}", state.to_lowercase()),
            Err(failure) => format!("warning: can't tell whether the Slurm job still exists: {failure}"),
        };
        if message != self.queue_message {
            print_status(&message);
            self.queue_message = message;
        }
        false
    }

    fn is_silent(&mut self, shell: &mut Shell) -> io::Result<bool> {
        let answer = shell.ask(&format!(
            r#"answer "$(stat -c %Y {ALIVE}),$(find {ALIVE} -mmin +{SILENCE_MINUTES} 2>&1)""#
        ))?;
        let (time, old) = answer.split_once(',').unwrap_or_default();
        if time != self.heartbeat.0 {
            self.heartbeat = (time.to_owned(), Instant::now());
            self.has_mentioned_silence = false;
        }
        if old.is_empty() && self.heartbeat.1.elapsed() > CONFIRMATION_TIME && !self.has_mentioned_silence {
            self.has_mentioned_silence = true;
            print_status(&format!(
                "the command has stopped responding, as after a reboot of {}; waiting up to {SILENCE_MINUTES} minutes",
                self.ticket.machine
            ));
        }
        let patience =
            if old.is_empty() { Duration::from_secs(60 * SILENCE_MINUTES) } else { CONFIRMATION_TIME };
        Ok(self.heartbeat.1.elapsed() > patience)
    }
}
