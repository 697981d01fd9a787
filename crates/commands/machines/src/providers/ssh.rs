//! Machines that the user's `ssh` reaches.

use std::collections::BTreeSet;
use std::net::{IpAddr, ToSocketAddrs};
use std::process::Command;

use rustix::process::Signal;

use super::{Host, detached, output_of};

/// The environment variable with a command that replaces `ssh`, such as `oarsh`.
const SHELL_VARIABLE: &str = "SPLAY_SSH";

/// Reads `HOST,HOST` or `@FILE`. A host counts once, because the files of OAR and PBS repeat it for each core.
pub fn parse(text: &str) -> Result<Vec<String>, String> {
    let mut names = match text.strip_prefix('@') {
        Some(path) => {
            let text =
                std::fs::read_to_string(path).map_err(|error| format!("cannot read `{path}`: {error}"))?;
            names_in_file(&text).map_err(|error| format!("{path}:{error}"))?
        }
        None => text
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
            .map(checked)
            .collect::<Result<_, _>>()?,
    };
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    if names.is_empty() {
        Err("it names no host: write ssh:HOST,HOST or ssh:@FILE".to_owned())
    } else {
        Ok(names)
    }
}

fn names_in_file(text: &str) -> Result<Vec<String>, String> {
    let lines = text.trim_start_matches('\u{feff}').lines();
    let names = lines.map(|line| line.split('#').next().unwrap_or_default().trim());
    let numbered = (1..).zip(names).filter(|(_, name)| !name.is_empty());
    numbered.map(|(number, name)| checked(name).map_err(|error| format!("{number}: {error}"))).collect()
}

/// ssh can put a name into the shell command of a proxy.
fn checked(name: &str) -> Result<String, String> {
    let is_allowed = |c: char| c.is_alphanumeric() || "-._@:/%+[]".contains(c);
    if name.chars().all(is_allowed) && !name.starts_with('-') {
        Ok(name.to_owned())
    } else {
        Err(format!("`{name}` is not a host name: write HOST, USER@HOST or ssh://USER@HOST:PORT"))
    }
}

fn remote_shell() -> Command {
    let words = std::env::var(SHELL_VARIABLE)
        .map(|text| shlex::split(&text).unwrap_or(vec![text]))
        .unwrap_or_default();
    let mut command = detached(words.first().map_or("ssh", String::as_str), Some(Signal::TERM));
    match words.get(1..) {
        Some(options) => command.args(options),
        // Many connections cannot ask questions on one terminal.
        None => command.args(["-T", "-o", "BatchMode=yes", "-o", "RemoteCommand=none"]),
    };
    command
}

/// No name looks like an option.
pub fn host(name: &str) -> Host {
    let mut command = remote_shell();
    command.args([name, "exec sh"]);
    Host { is_ssh: true, ..Host::new(name, command) }
}

/// The IPv4 address to which ssh connects for this name.
pub fn address(name: &str) -> Option<IpAddr> {
    let settings = output_of(remote_shell().args(["-G", name])).ok()?;
    let host = settings.lines().find_map(|line| line.strip_prefix("hostname "))?;
    (host, 0).to_socket_addrs().ok()?.map(|found| found.ip()).find(|ip| ip.is_ipv4() && !ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_a_host_on_each_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: &str| {
            std::fs::write(&file, text).unwrap();
            parse(&format!("@{}", file.path().display()))
        };
        assert_eq!(read("\u{feff}# rack 1\r\na\r\na\n\n ann@b # slow\nc").unwrap(), ["a", "ann@b", "c"]);
        assert!(read("a\nb slots=4\n").unwrap_err().contains(":2: `b slots=4` is not a host name"));
    }
}
