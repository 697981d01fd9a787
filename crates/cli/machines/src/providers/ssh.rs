//! Machines that the user's `ssh` reaches.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs};
use std::process::Command;

use rustix::process::Signal;
use splay_common::failure::print_status;
use xxhash_rust::xxh3::xxh3_64;

use super::{Host, detached, output_of};
use crate::identity::{Identity, is_same_destination};

/// The environment variable with a command that replaces `ssh`, such as `oarsh`.
const SHELL_VARIABLE: &str = "SPLAY_SSH";

/// How many names are looked up at a time. Each takes a process, and may wait for DNS.
const CONCURRENT_LOOKUPS: usize = 16;

/// Jump hosts that name each other would be looked up for ever.
const MAX_JUMPS: u32 = 8;

/// Reads `HOST,HOST` or `@FILE`. A host counts once, because the files of OAR and PBS repeat it for each core.
pub fn parse(text: &str) -> Result<Vec<String>, String> {
    let mut names = match text.strip_prefix('@') {
        Some(path) => {
            let bytes = std::fs::read(path).map_err(|error| format!("cannot read `{path}`: {error}"))?;
            let text = splay_import::text::decode(&bytes).map_err(|problem| format!("`{path}` {problem}"))?;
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
    let names = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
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

/// What ssh's configuration says about a name.
struct Settings(String);

impl Settings {
    /// `None`: the command that replaces ssh doesn't tell.
    fn of(name: &str) -> Option<Settings> {
        output_of(remote_shell().args(["-G", name])).ok().map(Settings)
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '))
    }

    fn addresses(&self) -> Option<impl Iterator<Item = IpAddr>> {
        Some((self.get("hostname")?, 0).to_socket_addrs().ok()?.map(|found| found.ip()))
    }

    fn login(&self, host: &str) -> String {
        let user = self.get("user").map_or_else(String::new, |user| format!("{user}@"));
        match self.get("port") {
            None | Some("22") => format!("{user}{host}"),
            Some(port) => format!("{user}{host}:{port}"),
        }
    }

    /// Everything that decides which machine a login reaches. A gateway can choose the machine by the user's name.
    ///
    /// Returns `LOGIN`, or `LOGIN=LOGIN` with the host's name and then its address if a lookup has found one.
    fn destination(&self, name: &str) -> Option<String> {
        let host = self.get("hostname")?;
        let (mut route, mut address) = (String::new(), None);
        if let Some(jump) = self.get("proxyjump") {
            route = jump_route(jump, MAX_JUMPS, &Settings::of);
        } else if let Some(command) = self.get("proxycommand") {
            // The command can depend on the name, and can contain a secret.
            route = format!("{:08x}/", xxh3_64(format!("{name} {command}").as_bytes()) as u32);
        } else {
            address = self.addresses().and_then(Iterator::min).map(|address| address.to_string());
        }
        let login = |host: &str| format!("{route}{}", self.login(host));
        Some(match address {
            Some(address) if address != host => format!("{}={}", login(host), login(&address)),
            _ => login(host),
        })
    }
}

/// Returns `LOGIN/` for each host in the value of `ProxyJump`. These are aliases too, and the first can have a jump host of its own.
fn jump_route(jumps: &str, depth: u32, settings_of: &dyn Fn(&str) -> Option<Settings>) -> String {
    let mut route = String::new();
    for jump in jumps.split(',') {
        // Only a URI can have a port.
        let name = if jump.contains(':') {
            format!("ssh://{}", jump.trim_start_matches("ssh://"))
        } else {
            jump.to_owned()
        };
        let settings = settings_of(&name).unwrap_or(Settings(String::new()));
        if let Some(further) = settings.get("proxyjump")
            && route.is_empty()
            && depth > 0
        {
            route = jump_route(further, depth - 1, settings_of);
        }
        route += &settings.login(settings.get("hostname").unwrap_or(jump));
        route.push('/');
    }
    route
}

/// The IPv4 address to which ssh connects for this name.
pub fn address(name: &str) -> Option<IpAddr> {
    Settings::of(name)?.addresses()?.find(|ip| ip.is_ipv4() && !ip.is_loopback())
}

fn destinations(names: &[String]) -> Vec<String> {
    let look_up = |name: &String| {
        let destination = Settings::of(name).and_then(|settings| settings.destination(name));
        destination.unwrap_or_else(|| name.clone())
    };
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for part in names.chunks(names.len().div_ceil(CONCURRENT_LOOKUPS)) {
            threads.push(scope.spawn(move || part.iter().map(look_up).collect::<Vec<_>>()));
        }
        threads.into_iter().flat_map(|thread| thread.join().expect("a lookup doesn't panic")).collect()
    })
}

/// The order of the hosts doesn't matter.
pub fn describe(hosts: &[String]) -> String {
    let mut hosts = hosts.to_vec();
    hosts.sort();
    format!("ssh:{}", hosts.join(","))
}

/// Returns the first name of each machine, and what these names stand for.
pub fn identify(names: &[String]) -> (Vec<String>, Identity) {
    let mut distinct = Vec::new();
    let mut first_names: BTreeMap<String, &String> = BTreeMap::new();
    for (name, destination) in names.iter().zip(destinations(names)) {
        let same = first_names.iter().find(|(known, _)| is_same_destination(known, &destination));
        if let Some((_, first)) = same {
            print_status(&format!("note: {name} is the same machine as {first}, so it's left out"));
        } else {
            first_names.insert(destination, name);
            distinct.push(name.clone());
        }
    }
    let identity = Identity {
        resolved: Some(describe(&Vec::from_iter(first_names.into_keys()))),
        ..Identity::named(describe(&distinct))
    };
    (distinct, identity)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stand_in_for_addresses_that_are_unknown() {
        let counts = |stored: &str, now: &str| {
            Identity { resolved: Some(now.to_owned()), ..Identity::default() }.accepts(stored, None)
        };
        let stored = "ssh:me@a=me@192.0.2.1,me@b=me@192.0.2.2";
        for now in ["ssh:me@a,me@b", "ssh:me@192.0.2.2,me@a", "ssh:me@b,me@c=me@192.0.2.1"] {
            assert!(counts(stored, now) && counts(now, stored), "{now}");
        }
        let elsewhere = format!("{stored} in 192.0.2.0/24");
        for now in ["ssh:me@a", "ssh:me@a,me@c", "ssh:me@a=me@192.0.2.3,me@b", "ssh:me@a,you@b", &elsewhere] {
            assert!(!counts(stored, now) && !counts(now, stored), "{now}");
        }
    }

    #[test]
    fn a_destination_keeps_the_name_beside_the_address() {
        let destination =
            |host: &str| Settings(format!("hostname {host}\nuser me")).destination("lab").unwrap();
        assert_eq!(destination("192.0.2.1"), "me@192.0.2.1");
        assert!(destination("localhost").starts_with("me@localhost=me@"));
    }

    #[test]
    fn jump_hosts_that_name_each_other_give_a_finite_route() {
        let settings_of = |name: &str| {
            let other = if name == "a" { "b" } else { "a" };
            Some(Settings(format!("hostname {name}.example\nproxyjump {other}")))
        };
        assert_eq!(jump_route("a", 2, &settings_of), "a.example/b.example/a.example/");
    }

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
