//! `splay login` and `splay logout`: sessions with controllers.

use std::io::{BufRead as _, IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use serde::Serialize;
use splay_common::failure::{Failure, print_status};
use splay_engines::input::password::read_password;
use splay_protocol::api::{Health, LoggedIn, Login};

use crate::testbed::client::Client;
use crate::testbed::sessions::{self, Session, Sessions, address};
use crate::testbed::table::Table;
use crate::testbed::{print, times};

const EXAMPLES: &str = "\
Examples:
  splay login https://splay.example.org:8443 -u ann
      confirm the certificate's fingerprint, and enter the password
  splay login lab.example.org:8443 -u ann --name lab --fingerprint \"$DIGEST\" --password-stdin
      log in from a script, without any prompts
  splay login
      list your sessions
  splay login lab
      log in again, and make `lab` the default controller

The fingerprint is the hexadecimal SHA-256 digest of the controller's certificate authority, which
the controller prints at startup. Sessions are stored in $XDG_CONFIG_HOME/splay/controllers.json (or
under ~/.config), readable only by you. Without a session, programs use SPLAY_CONTROLLER (a name or
address), SPLAY_TOKEN (from `splay tokens add`) and SPLAY_FINGERPRINT.
";

/// Log in to a controller, or list your sessions.
#[derive(Debug, Args)]
#[command(after_help = format!("{EXAMPLES}\n{}", crate::testbed::STATUSES))]
pub struct LoginArgs {
    /// The controller's address (https://HOST:PORT), or the name of a known controller.
    #[arg(value_name = "CONTROLLER")]
    controller: Option<String>,
    /// Log in as this user [default: the last session's user, or your local user name].
    #[arg(short, long, value_name = "NAME")]
    user: Option<String>,
    /// Name to use for this controller in later commands [default: its host].
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Accept only the certificate with this SHA-256 digest (64 hex digits).
    #[arg(long, value_name = "HEX", conflicts_with = "system_roots")]
    fingerprint: Option<String>,
    /// Accept only a certificate signed by one of the system's certificate authorities.
    #[arg(long)]
    system_roots: bool,
    /// Read the password from standard input, even if it's a terminal.
    #[arg(long)]
    password_stdin: bool,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

/// A session without its token.
#[derive(Debug, Serialize)]
struct ListedSession<'a> {
    name: &'a str,
    url: &'a str,
    user: &'a str,
    fingerprint: &'a str,
    expires_at: f64,
    current: bool,
}

pub fn execute(args: LoginArgs) -> Result<ExitCode, Failure> {
    let path = sessions::path()?;
    let mut sessions = Sessions::load(&path)?;
    let Some(wanted) = &args.controller else {
        list(&sessions, args.json)?;
        return Ok(ExitCode::SUCCESS);
    };
    let known = sessions.find(wanted).map(|(name, session)| (name.to_owned(), session.clone()));
    let url = match &known {
        Some((_, session)) => session.url.clone(),
        None => address(wanted).ok_or_else(|| {
            Failure::Usage(format!(
                "`{wanted}` is neither a known controller nor an address such as https://host:8443"
            ))
        })?,
    };
    let fingerprint = match (&args.fingerprint, args.system_roots, &known) {
        (Some(text), ..) => parse_fingerprint(text)?,
        (None, true, _) => String::new(),
        (None, false, Some((_, session))) => session.fingerprint.clone(),
        (None, false, None) => decide_trust(&url)?,
    };
    let client = Client::new(&url, &fingerprint, None)?;
    // Check address and certificate before asking for a password.
    client.get::<Health>("/health")?;
    let user = args.user.clone().or(known.as_ref().map(|(_, session)| session.user.clone()));
    let user = user.or_else(|| std::env::var("USER").ok()).filter(|user| !user.is_empty());
    let user = user.ok_or_else(|| Failure::Usage("no user name: give one with -u".to_owned()))?;
    let password = read_password(&format!("Password for {user} at {url}: "), args.password_stdin)?;
    let logged_in: LoggedIn = client.send("POST", "/login", &Login { user, password })?;
    let host =
        splay_protocol::join::controller_address(&url).map_or(url.as_str(), |(host, _)| host).to_owned();
    let name =
        args.name.or(known.map(|(name, _)| name)).unwrap_or_else(|| unused_name(&sessions, &host, &url));
    let user = logged_in.user.name;
    let session = Session {
        url,
        fingerprint,
        token: logged_in.token,
        user,
        expires_at: logged_in.expires_at,
        machines: None,
        identity: None,
    };
    let until = times::local_time(session.expires_at);
    let message = format!(
        "logged in to {name} ({}) as {} until {until}, or longer while you use it",
        session.url, session.user
    );
    sessions.add(&name, session);
    sessions.save(&path)?;
    if args.json {
        list(&sessions, true)?
    } else {
        print_status(&message)
    }
    Ok(ExitCode::SUCCESS)
}

/// The host; with its port if another controller has the name already.
fn unused_name(sessions: &Sessions, host: &str, url: &str) -> String {
    match sessions.controllers.get(host) {
        Some(other) if other.url != url => url.trim_start_matches("https://").to_owned(),
        _ => host.to_owned(),
    }
}

fn list(sessions: &Sessions, json: bool) -> Result<(), Failure> {
    let known = |(name, session): (&'_ String, &'_ Session)| {
        let current = sessions.current.as_ref() == Some(name);
        (name.clone(), session.clone(), current)
    };
    let all: Vec<_> = sessions.controllers.iter().map(known).collect();
    if json {
        let rows: Vec<ListedSession<'_>> = all
            .iter()
            .map(|(name, session, current)| ListedSession {
                name,
                url: &session.url,
                user: &session.user,
                fingerprint: &session.fingerprint,
                expires_at: session.expires_at,
                current: *current,
            })
            .collect();
        return print(&(serde_json::to_string_pretty(&rows).expect("rows are JSON") + "\n"));
    }
    if all.is_empty() {
        print_status(
            "no controllers: `splay login https://HOST:PORT -u USER`, or `splay up` for one on this machine",
        );
        return Ok(());
    }
    let mut table = Table::new(&["", "NAME", "CONTROLLER", "USER", "SESSION"]);
    let now = times::now();
    for (name, session, current) in all {
        let ends = if session.expires_at > now {
            format!("ends {} unless used", times::ago(session.expires_at, now))
        } else {
            format!("ended {} unless used", times::ago(session.expires_at, now))
        };
        table.row([if current { "*" } else { "" }.to_owned(), name, session.url, session.user, ends]);
    }
    print(&table.to_string())
}

/// Parses a fingerprint: upper or lower case, with or without colons and blanks.
fn parse_fingerprint(text: &str) -> Result<String, Failure> {
    let plain: String = text.chars().filter(|c| *c != ':' && !c.is_whitespace()).collect();
    if splay_protocol::join::is_fingerprint(&plain) {
        Ok(plain.to_lowercase())
    } else {
        Err(Failure::Usage(format!("--fingerprint: `{text}` is not 64 hexadecimal digits")))
    }
}

/// Decides whether to trust a new address: the system's certificate authorities decide, else the user at the
/// terminal.
fn decide_trust(url: &str) -> Result<String, Failure> {
    if let Ok(client) = Client::new(url, "", None)
        && client.get::<Health>("/health").is_ok()
    {
        return Ok(String::new());
    }
    let (tls, shown) = splay_certificates::unverified_config();
    Client::with_tls(url, Arc::new(tls), None).get::<Health>("/health")?;
    let shown = shown.get().cloned().unwrap_or_default();
    if !std::io::stdin().is_terminal() {
        let message = format!(
            "its certificate (sha256 {shown}) is not known here: if that is what the controller printed when it \
             started, pass --fingerprint {shown}"
        );
        return Err(Failure::Controller { url: url.to_owned(), message });
    }
    let mut err = std::io::stderr();
    let _ = write!(
        err,
        "The controller at {url} shows a certificate that is not known here. Its SHA-256 fingerprint is\n  \
         {shown}\nCompare it with what the controller printed when it started. Is it the right one? [y/N] "
    );
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer).map_err(Failure::Input)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(shown),
        _ => Err(Failure::NotLoggedIn(format!("not logged in to {url}: its certificate was not accepted"))),
    }
}

/// Log out of a controller.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  splay logout\n  splay logout lab")]
pub struct LogoutArgs {
    /// Name or address of the controller [default: the current one].
    #[arg(value_name = "CONTROLLER")]
    controller: Option<String>,
}

/// Ends the session at the controller and removes it from the file.
pub fn log_out(args: LogoutArgs) -> Result<ExitCode, Failure> {
    let path = sessions::path()?;
    let mut sessions = Sessions::load(&path)?;
    let wanted = args.controller.or_else(|| sessions.current.clone());
    let wanted = wanted.ok_or_else(|| Failure::NotLoggedIn("not logged in to any controller".to_owned()))?;
    let Some((name, session)) =
        sessions.find(&wanted).map(|(name, session)| (name.to_owned(), session.clone()))
    else {
        return Err(Failure::NotLoggedIn(format!("not logged in to `{wanted}`")));
    };
    sessions.remove(&name);
    sessions.save(&path)?;
    let ended = Client::new(&session.url, &session.fingerprint, Some(session.token))
        .and_then(|client| client.send_empty("POST", "/logout", None::<&()>));
    match ended {
        Ok(()) => print_status(&format!("logged out of {name}")),
        // The session is removed from the file; at the controller it expires.
        Err(error) => print_status(&format!(
            "removed {name} from this machine, but the session stays valid until it expires: {error}"
        )),
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprints_as_people_write_them() {
        let text = "AB:".repeat(31) + "ab";
        assert_eq!(parse_fingerprint(&text).unwrap(), "ab".repeat(32));
        assert_eq!(parse_fingerprint("12").unwrap_err().status(), 2);
    }
}
