//! Shared by the testbed commands: sessions with controllers, the HTTP client, formats for people. The
//! commands themselves are in `command/`.

pub mod checks;
pub mod client;
mod connector;
pub mod delivery;
pub mod events;
pub mod fetched;
pub mod follow;
pub mod follower;
pub mod job_files;
pub mod job_names;
pub mod lines;
pub mod missing_results;
pub mod outcome;
pub mod sessions;
pub mod sse;
pub mod table;
pub mod times;
pub mod up;
pub mod watch;

use std::io::{self, IsTerminal as _, Write as _};

use clap::Args;
use serde::Serialize;
use splay_common::failure::Failure;
use splay_machines::Identity;
use splay_protocol::api::{Job, ResultFile};
use splay_report::status::terminal_text;

use self::client::{Client, path_segment};
use self::missing_results::Missing;
use self::sessions::{Sessions, address};

/// With this variable, `splay up --exec` tells experiments what the name in `SPLAY_MACHINES` stands for.
pub const IDENTITY_VARIABLE: &str = "SPLAY_MACHINES_IDENTITY";

/// Exit statuses of commands that use a controller, for `--help`.
pub const STATUSES: &str = "\
Exit status:
  0    success
  1    the command failed, for example because a name wasn't found
  2    usage error
  3    a file is missing or unreadable
  4    a file is invalid (the error shows the line)
  6    a file or output cannot be written
  7    the controller cannot be reached, or is shutting down
  8    not logged in, or permission denied
  9    the controller rejected the request: no such job, a conflict or an invalid value
  130  interrupted";

/// Selects a controller and the output format.
#[derive(Debug, Clone, Args)]
pub struct ControllerArgs {
    /// Controller to use: a name from `splay login`, or an address [default: the last one logged in to].
    #[arg(long, value_name = "NAME", global = true)]
    pub controller: Option<String>,
    /// Print JSON.
    #[arg(long, global = true)]
    pub json: bool,
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

impl ControllerArgs {
    /// A client of the selected controller: `--controller`, else SPLAY_CONTROLLER, else the current session.
    /// SPLAY_TOKEN replaces the token of the session.
    pub fn client(&self) -> Result<Client, Failure> {
        let sessions = Sessions::load(&sessions::path()?)?;
        let token = variable("SPLAY_TOKEN");
        let Some(wanted) = self.wanted(&sessions) else {
            return Err(Failure::NotLoggedIn(
                "no controller: log in to one with `splay login https://HOST:PORT`, or start a testbed on this \
                 machine with `splay up`"
                    .to_owned(),
            ));
        };
        if let Some((_, session)) = sessions.find(&wanted) {
            // Using a login renews it, so only the controller knows whether it has expired.
            let token = token.unwrap_or_else(|| session.token.clone());
            return Client::new(&session.url, &session.fingerprint, Some(token));
        }
        let known: Vec<&str> = sessions.controllers.keys().map(String::as_str).collect();
        let known = if known.is_empty() {
            "none is known".to_owned()
        } else {
            format!("known: {}", known.join(", "))
        };
        let Some(url) = address(&wanted) else {
            let message =
                format!("no controller `{wanted}`: {known}; an address has the form https://HOST:PORT");
            return Err(Failure::NotLoggedIn(message));
        };
        let Some(token) = token else {
            return Err(Failure::NotLoggedIn(format!(
                "not logged in to {url}: `splay login {url}` ({known})"
            )));
        };
        let fingerprint = variable("SPLAY_FINGERPRINT").unwrap_or_default();
        Client::new(&url, &fingerprint, Some(token))
    }

    fn wanted(&self, sessions: &Sessions) -> Option<String> {
        self.controller.clone().or_else(|| variable("SPLAY_CONTROLLER")).or_else(|| sessions.current.clone())
    }

    /// Names the machines of the selected controller: those of `splay up`, whose address changes, or else its address.
    pub fn testbed_identity(&self) -> Option<Identity> {
        if let Some(name) = variable("SPLAY_MACHINES") {
            // The user may have chosen another name.
            let known =
                variable(IDENTITY_VARIABLE).and_then(|json| serde_json::from_str::<Identity>(&json).ok());
            return Some(known.filter(|known| known.name == name).unwrap_or(Identity::named(name)));
        }
        let sessions = Sessions::load(&sessions::path().ok()?).ok()?;
        let wanted = self.wanted(&sessions)?;
        match sessions.find(&wanted) {
            Some((_, session)) => {
                let name = session.machines.as_ref().unwrap_or(&session.url).clone();
                Some(session.identity.clone().unwrap_or(Identity::named(name)))
            }
            None => address(&wanted).map(Identity::named),
        }
    }

    /// Prints an answer as JSON, or as `in_words` formats it.
    pub fn show<T: Serialize>(&self, answer: &T, in_words: impl FnOnce(&T) -> String) -> Result<(), Failure> {
        if self.json {
            let text = serde_json::to_string_pretty(answer).expect("answers are JSON");
            return print(&format!("{text}\n"));
        }
        print(&in_words(answer))
    }

    /// Confirms an action, unless the output is JSON.
    pub fn confirm(&self, text: &str) -> Result<(), Failure> {
        if self.json { Ok(()) } else { print(&format!("{}\n", table::indented(text))) }
    }
}

/// Writes to standard output. Much of the text comes from other users and their machines, so it can't control the terminal.
pub fn print(text: &str) -> Result<(), Failure> {
    print_styled(&terminal_text(text))
}

/// Writes lines of [`lines::LineFormat`], which has escaped their text and added its own colours.
fn print_styled(text: &str) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(Failure::Output)
}

pub fn coloured() -> bool {
    std::env::var_os("NO_COLOR").is_none() && io::stdout().is_terminal()
}

pub fn fetch_job(client: &Client, id: &str) -> Result<Job, Failure> {
    client.get(&format!("/jobs/{}", path_segment(id)))
}

/// Lists the result files of a job that was fetched earlier, and finds the missing ones.
///
/// The list omits the files that the job names as missing, and a file can change sides between two requests: a splayd may deliver
/// it late, or the disk may fill up halfway through it. So the job is consulted both before and after the list.
pub fn fetch_results(client: &Client, job: &Job) -> Result<(Vec<ResultFile>, Missing), Failure> {
    let id = &job.summary.id;
    let files: Vec<ResultFile> = client.get(&format!("/jobs/{}/results", path_segment(id)))?;
    let later = fetch_job(client, id)?;
    if later.removed_at.is_some() {
        return Ok((Vec::new(), Missing { is_removed: true, ..Missing::default() }));
    }
    let [before, after] = [job, &later].map(|job| Missing::find(&files, &job.missing_results));
    Ok((files, before.or_worse(after)))
}
