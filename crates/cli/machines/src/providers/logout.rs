//! Keeps a detached command's processes alive after the user logs out.
//!
//! With `KillUserProcesses=yes`, systemd-logind kills everything in a session's scope at logout, and `setsid` doesn't leave that
//! scope. `systemd-run --user --scope` moves a process to the user's service manager. That manager also stops at logout unless
//! the user has enabled lingering, so without lingering, a process is safer where it is. See logind.conf(5).

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::{detached, output_of};

const IN_OWN_SCOPE: [&str; 3] = ["--user", "--scope", "--quiet"];

/// A command for a process that should outlive this login. Its process ID is the program's.
pub fn surviving(program: &Path) -> Command {
    if !is_in_session() || !can_leave_session() {
        return detached(program, None);
    }
    let mut command = detached("systemd-run", None);
    command.args(IN_OWN_SCOPE).arg(program);
    command
}

/// Whether logind will kill even a [`surviving`] process when this login ends.
pub fn kills_processes() -> bool {
    is_in_session() && kills_sessions() == Some(true) && !can_leave_session()
}

fn is_in_session() -> bool {
    std::env::var_os("XDG_SESSION_ID").is_some()
}

fn can_leave_session() -> bool {
    user_property("Linger").is_some_and(|lingers| lingers == true)
        && output_of(Command::new("systemd-run").args(IN_OWN_SCOPE).arg("true")).is_ok()
}

fn kills_sessions() -> Option<bool> {
    let setting = |name| property("", "Manager", name);
    let (user, excluded, only) =
        (user_property("Name")?, setting("KillExcludeUsers")?, setting("KillOnlyUsers")?);
    let (excluded, only) = (excluded.as_array()?, only.as_array()?);
    if excluded.contains(&user) || excluded.is_empty() && user == "root" {
        return Some(false);
    }
    if only.is_empty() { setting("KillUserProcesses")?.as_bool() } else { Some(only.contains(&user)) }
}

fn user_property(name: &str) -> Option<Value> {
    property("/user/self", "User", name)
}

/// See org.freedesktop.login1(5).
fn property(object: &str, interface: &str, name: &str) -> Option<Value> {
    let mut command = Command::new("busctl");
    command.args(["--json=short", "get-property", "org.freedesktop.login1"]);
    command.args([format!("/org/freedesktop/login1{object}"), format!("org.freedesktop.login1.{interface}")]);
    serde_json::from_str::<Value>(&output_of(command.arg(name)).ok()?).ok()?.get("data").cloned()
}
