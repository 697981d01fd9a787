//! `splay nodes` and `splay node`: the splayds of a testbed.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use clap::Args;
use splay_common::failure::{Failure, print_status};
use splay_model::node::is_loopback;
use splay_model::quantity::{counted, size_text};
use splay_protocol::api::{ChangeSplayd, Health, MachineStatus, Splayd, SplaydChange, SplaydState};

use crate::testbed::client::{Client, is_temporary, path_segment};
use crate::testbed::table::{Fields, Table, indented};
use crate::testbed::times::{ago, local_time, now, span};
use crate::testbed::{ControllerArgs, STATUSES};

/// Time between two looks at a splayd that is being emptied.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// List a testbed's splayds.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay nodes\n  splay nodes --online --label rack=3\n  splay nodes --json\n\n{STATUSES}"
))]
pub struct NodesArgs {
    /// List only connected splayds.
    #[arg(long)]
    online: bool,
    /// List only splayds with this label (a bare KEY matches any value); repeatable.
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    #[command(flatten)]
    target: ControllerArgs,
}

fn state(splayd: &Splayd) -> String {
    format!("{}{}", word(splayd.state), restrictions(splayd))
}

/// What keeps jobs away from a splayd, with a comma before each item.
fn restrictions(splayd: &Splayd) -> String {
    let full = splayd.status.as_ref().is_some_and(|status| status.disk_full);
    let kept = splayd.exclusive.as_ref().map_or_else(String::new, |job| format!(", kept for {job}"));
    let more = [(splayd.drained, ", drained"), (full, ", disk full")];
    let more = more.into_iter().filter(|(holds, _)| *holds).map(|(_, text)| text);
    more.collect::<String>() + &kept
}

fn word(state: SplaydState) -> &'static str {
    match state {
        SplaydState::Online => "online",
        SplaydState::Offline => "offline",
        SplaydState::Lost => "lost",
        SplaydState::Revoked => "revoked",
    }
}

fn labels(splayd: &Splayd) -> String {
    let label = |(key, value): (&String, &String)| {
        if value.is_empty() { key.clone() } else { format!("{key}={value}") }
    };
    splayd.labels.iter().map(label).collect::<Vec<_>>().join(" ")
}

fn has_label(splayd: &Splayd, label: &str) -> bool {
    match label.split_once('=') {
        Some((key, value)) => splayd.labels.get(key).is_some_and(|has| has == value),
        None => splayd.labels.contains_key(label),
    }
}

/// Names the splayds in use whose version is not the controller's; empty if there are none.
fn other_versions(splayds: &[Splayd], controller: &str) -> String {
    let differs = |splayd: &&Splayd| splayd.state != SplaydState::Revoked && splayd.version != controller;
    let names: Vec<&str> = splayds.iter().filter(differs).map(|splayd| splayd.name.as_str()).collect();
    if names.is_empty() {
        return String::new();
    }
    format!("not the controller's version, {controller}: {}\n", indented(&names.join(", ")))
}

/// `3h00m behind the controller's`
fn clock_text(ahead: f64) -> String {
    let size = ahead.abs();
    let size = if size < 10.0 { format!("{:.2} ms", size * 1e3) } else { span(size) };
    format!("{size} {} the controller's", if ahead < 0.0 { "behind" } else { "ahead of" })
}

/// Names the splayds that cannot share a job with the others.
fn loopback_addresses(splayds: &[Splayd]) -> String {
    let online = splayds.iter().filter(|splayd| splayd.state == SplaydState::Online);
    let (local, others): (Vec<_>, Vec<_>) = online.partition(|splayd| is_loopback(&splayd.address));
    let line = |splayd: &&Splayd| {
        format!(
            "loopback address: {} shares no job with other machines; start it with --address\n",
            indented(&splayd.name)
        )
    };
    local.iter().filter(|_| !others.is_empty()).map(line).collect()
}

/// Names the splayds that are online and have a wrong clock; empty if there are none.
fn wrong_clocks(splayds: &[Splayd]) -> String {
    let mut text = String::new();
    for splayd in splayds.iter().filter(|splayd| splayd.state == SplaydState::Online) {
        if let Some(ahead) = splayd.status.as_ref().and_then(MachineStatus::wrong_clock) {
            let _ = writeln!(text, "wrong clock: {} is {}", indented(&splayd.name), clock_text(ahead));
        }
    }
    text
}

pub fn list(args: NodesArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    let mut splayds: Vec<Splayd> = client.get("/splayds")?;
    let controller = client.get::<Health>("/health")?.version;
    splayds.retain(|splayd| {
        (!args.online || splayd.state == SplaydState::Online)
            && args.label.iter().all(|label| has_label(splayd, label))
    });
    args.target.show(&splayds, |splayds| {
        if splayds.is_empty() {
            return "no splayds\n".to_owned();
        }
        let mut table = Table::new(&[
            "SPLAYD",
            "NAME",
            "STATE",
            "SINCE",
            "ADDRESS",
            ">SEATS",
            ">USED",
            ">LOAD",
            ">FREE MEMORY",
            "VERSION",
            "LABELS",
        ]);
        for splayd in splayds {
            let status = |figure: fn(&MachineStatus) -> String| {
                splayd.status.as_ref().map_or_else(String::new, figure)
            };
            table.row([
                splayd.id.clone(),
                splayd.name.clone(),
                state(splayd),
                ago(splayd.since, now()),
                format!("{}:{}-{}", splayd.address, splayd.ports.0, splayd.ports.1),
                splayd.max_instances.to_string(),
                splayd.used_instances.to_string(),
                status(|status| format!("{:.2}", status.load.1)),
                status(|status| size_text(status.free_memory_bytes)),
                splayd.version.clone(),
                labels(splayd),
            ]);
        }
        format!(
            "{table}{}{}{}",
            other_versions(splayds, &controller),
            wrong_clocks(splayds),
            loopback_addresses(splayds)
        )
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Show, label, drain or revoke a splayd.
#[derive(Debug, Args)]
#[command(after_help = format!(
    "Examples:\n  splay node lab-07\n  splay node lab-07 --set-label rack=3 --set-label gpu\n  \
     splay node lab-07 --drain --wait\n  splay node lab-07 --history\n  splay node lab-07 --revoke\n  \
     splay node lab-07 --forget\n\n{STATUSES}"
))]
pub struct NodeArgs {
    /// The splayd's name or ID.
    #[arg(value_name = "SPLAYD")]
    splayd: String,
    /// Set a label, which overrides the splayd's own; repeatable (administrators).
    #[arg(long, value_name = "KEY=VALUE", conflicts_with = "revoke")]
    set_label: Vec<String>,
    /// Stop placing instances on the splayd; running ones finish, or move if churn allows (administrators).
    #[arg(long, conflicts_with_all = ["revoke", "undrain"])]
    drain: bool,
    /// With --drain, wait until no instances are left.
    #[arg(long, requires = "drain")]
    wait: bool,
    /// Resume placing instances on the splayd (administrators).
    #[arg(long, conflicts_with = "revoke")]
    undrain: bool,
    /// Revoke the splayd's key, so it can't reconnect (administrators).
    #[arg(long)]
    revoke: bool,
    /// Remove a stopped machine from all lists, and revoke its key (administrators).
    #[arg(long, conflicts_with_all = ["revoke", "set_label", "drain", "undrain", "history"])]
    forget: bool,
    /// Print when the splayd connected and disconnected.
    #[arg(long, conflicts_with_all = ["revoke", "set_label", "drain", "undrain"])]
    history: bool,
    #[command(flatten)]
    target: ControllerArgs,
}

pub fn show(args: NodeArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    let mut splayd = find(&client, &args.splayd)?;
    let path = format!("/splayds/{}", path_segment(&splayd.id));
    if args.revoke {
        client.send_empty("POST", &format!("{path}/revoke"), None::<&()>)?;
        args.target.confirm(&format!("{} ({}) is revoked", splayd.name, splayd.id))?;
        return Ok(ExitCode::SUCCESS);
    }
    if args.forget {
        client.send_empty("DELETE", &path, None::<&()>)?;
        args.target.confirm(&format!("{} ({}) is forgotten", splayd.name, splayd.id))?;
        return Ok(ExitCode::SUCCESS);
    }
    if args.history {
        let changes: Vec<SplaydChange> = client.get(&format!("{path}/availability"))?;
        args.target.show(&changes, |changes| {
            let mut table = Table::new(&["TIME", "STATE", ">FOR"]);
            for (index, change) in changes.iter().enumerate() {
                let until = changes.get(index + 1).map_or_else(now, |next| next.at);
                table.row([local_time(change.at), word(change.state).to_owned(), span(until - change.at)]);
            }
            table.to_string()
        })?;
        return Ok(ExitCode::SUCCESS);
    }
    let drained = (args.drain || args.undrain).then_some(args.drain);
    if !args.set_label.is_empty() || drained.is_some() {
        let split = |label: &String| {
            let (key, value) = label.split_once('=').unwrap_or((label, ""));
            (key.to_owned(), value.to_owned())
        };
        let labels: BTreeMap<String, String> = args.set_label.iter().map(split).collect();
        let labels = Some(labels).filter(|labels| !labels.is_empty());
        client.send_empty("PATCH", &path, Some(&ChangeSplayd { labels, drained }))?;
        splayd = client.get(&path)?;
    }
    if args.wait {
        splayd = wait_until_empty(&client, &path, splayd)?;
    }
    args.target.show(&splayd, about)?;
    Ok(ExitCode::SUCCESS)
}

/// Waits until no instance is left on a splayd, also while the controller is away.
fn wait_until_empty(client: &Client, path: &str, mut splayd: Splayd) -> Result<Splayd, Failure> {
    let mut told = 0;
    while splayd.used_instances > 0 {
        if splayd.used_instances != told {
            told = splayd.used_instances;
            print_status(&format!("{} still has {} in use", splayd.name, counted(told, "seat")));
        }
        thread::sleep(CHECK_INTERVAL);
        match client.get(path) {
            Ok(now) => splayd = now,
            Err(failure) if is_temporary(&failure) => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(splayd)
}

/// Finds a splayd by its identifier, or by its name if no other has it.
fn find(client: &Client, wanted: &str) -> Result<Splayd, Failure> {
    let all: Vec<Splayd> = client.get("/splayds")?;
    let mut named: Vec<&Splayd> = all.iter().filter(|splayd| splayd.id == wanted).collect();
    if named.is_empty() {
        named = all.iter().filter(|splayd| splayd.name == wanted).collect();
    }
    // A revoked machine that joins again has a second entry.
    if named.iter().any(|splayd| splayd.state != SplaydState::Revoked) {
        named.retain(|splayd| splayd.state != SplaydState::Revoked);
    }
    match named.as_slice() {
        [one] => Ok((*one).clone()),
        [] => Err(Failure::NotFound(format!("no splayd `{wanted}` (see `splay nodes`)"))),
        several => {
            let ids: Vec<&str> = several.iter().map(|splayd| splayd.id.as_str()).collect();
            Err(Failure::NotFound(format!("several splayds are named `{wanted}`: {}", ids.join(", "))))
        }
    }
}

fn about(splayd: &Splayd) -> String {
    let mut fields = Fields::default();
    let mut field = |name: &str, value: String| fields.add(name, value);
    field("splayd", format!("{} {}", splayd.id, splayd.name));
    field(
        "state",
        format!("{} since {}{}", word(splayd.state), local_time(splayd.since), restrictions(splayd)),
    );
    field("enrolled", local_time(splayd.enrolled_at));
    field("labels", labels(splayd));
    field("address", format!("{}, ports {} to {}", splayd.address, splayd.ports.0, splayd.ports.1));
    field("seats", format!("{} of {} in use", splayd.used_instances, splayd.max_instances));
    field("version", splayd.version.clone());
    field("system", format!("{} {} {}", splayd.os, splayd.architecture, splayd.kernel));
    let place = splayd.place.map_or_else(String::new, |(north, east)| format!(" {north:.4}, {east:.4}"));
    field("place", format!("{}{place}", splayd.country).trim().to_owned());
    let maxima = &splayd.maxima;
    field(
        "maxima",
        format!(
            "{} memory, {} disk, {} files, {} sockets, {} ports an instance",
            size_text(maxima.max_memory_bytes),
            size_text(maxima.max_disk_bytes),
            maxima.max_files,
            maxima.max_sockets,
            maxima.ports
        ),
    );
    field("native", splayd.native.join(", "));
    field("unconfined", splayd.degraded.join("; "));
    if let Some(status) = &splayd.status {
        let (one, five, fifteen) = status.load;
        field("load", format!("{one:.2} {five:.2} {fifteen:.2}"));
        field(
            "memory",
            format!("{} of {} free", size_text(status.free_memory_bytes), size_text(status.memory_bytes)),
        );
        let full = if status.disk_full { ": it gets no new instances" } else { "" };
        field("disk", format!("{} free{full}", size_text(status.free_disk_bytes)));
        field("up", span(status.uptime));
        let off =
            |(ahead, error): (f64, f64)| format!("{}, to within {:.2} ms", clock_text(ahead), error * 1e3);
        field("clock", status.clock.map_or_else(String::new, off));
        if status.spool_bytes > 0 {
            field("waiting", format!("{} of reports", size_text(status.spool_bytes)));
        }
        field("reported", ago(status.at, now()));
    }
    fields.into_text()
}

#[cfg(test)]
mod tests {
    use splay_model::Limits;

    use super::*;

    #[test]
    fn splayds_to_upgrade_are_named() {
        let splayd = |name: &str, version: &str, state: &str| -> Splayd {
            serde_json::from_value(serde_json::json!({
                "id": name, "name": name, "state": state, "since": 0.0, "enrolled_at": 0.0, "labels": {},
                "address": "10.0.0.1", "ports": [20000, 20100], "version": version, "os": "linux",
                "architecture": "x86_64", "kernel": "6.1", "max_instances": 100, "used_instances": 0,
                "maxima": Limits::default(), "country": "", "native": [], "degraded": [],
            }))
            .expect("a splayd")
        };
        let all = [
            splayd("lab-01", "2.0.0", "online"),
            splayd("lab-02", "1.0.0", "online"),
            splayd("lab-03", "1.0.0", "offline"),
            splayd("lab-04", "1.0.0", "revoked"),
        ];
        assert_eq!(other_versions(&all, "2.0.0"), "not the controller's version, 2.0.0: lab-02, lab-03\n");
        assert_eq!(other_versions(&all[..1], "2.0.0"), "");

        let mut all = all;
        for (splayd, ahead) in all.iter_mut().zip([-10_800.0, 0.5, 7200.0, 7200.0]) {
            splayd.status = Some(MachineStatus { clock: Some((ahead, 0.001)), ..MachineStatus::default() });
        }
        all[1].status = Some(MachineStatus { clock: Some((2.5, 0.001)), ..MachineStatus::default() });
        assert_eq!(
            wrong_clocks(&all),
            "wrong clock: lab-01 is 3h00m behind the controller's\n\
             wrong clock: lab-02 is 2500.00 ms ahead of the controller's\n"
        );
    }
}
