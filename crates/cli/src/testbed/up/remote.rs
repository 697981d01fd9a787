//! The configuration of a testbed whose splayds are on other machines. It has one user, so its limits are wide.

use std::net::SocketAddr;
use std::time::Duration;

use splay_engines::job::spec::UNLIMITED_BYTES;
use splay_machines::TestbedMachine;
use splay_protocol::join::JoinToken;
use splay_protocol::submission::HOST_LABEL;
use splay_reporters::warnings::warn;

use super::toml_string;

pub const MAX_SLICE: Duration = Duration::from_secs(3600);

/// Size of the files of a job.
pub const MAX_UPLOAD_BYTES: u64 = 256 << 20;

/// A lost machine never returns, so the controller waits only for a splayd that reconnects.
pub fn controller_config() -> String {
    format!("max_upload_bytes = {MAX_UPLOAD_BYTES}\n[timing]\noffline_grace = 10\noutage = 0\n")
}

/// Each machine watches at most this many others for outages.
const MAX_PEERS: usize = 64;

pub fn warn_of_unwatched_pairs(machines: usize) {
    let limit = 2 * MAX_PEERS + 1;
    if machines > limit {
        warn(&format!(
            "with more than {limit} machines, an outage between just two of them can go unnoticed"
        ));
    }
}

/// The address at which a machine answers the probes of the others.
fn clock_address(machine: &TestbedMachine) -> SocketAddr {
    SocketAddr::new(machine.address, machine.ports.0 + 1)
}

fn splayd_name(TestbedMachine { name, node, .. }: &TestbedMachine) -> String {
    node.as_ref().map_or_else(|| name.clone(), |node| format!("{name}@{node}"))
}

/// Returns the configuration of a machine's splayd, and its join token. The first machine has the reference clock.
pub fn configure_splayd(
    all: &[TestbedMachine],
    index: usize,
    token: &JoinToken,
    common_config: &str,
) -> (String, String) {
    let machine @ TestbedMachine { address, node, ports: (_, last), seats, controller_port, .. } =
        &all[index];
    let (name, clock_port) = (toml_string(&splayd_name(machine)), clock_address(machine).port());
    let first = clock_port + 1;
    let mut site = format!("{common_config}clock_port = {clock_port}\n");
    if index > 0 {
        site += &format!("clock_reference = \"{}\"\n", clock_address(&all[0]));
    }
    for peer in all[index + 1..].iter().chain(&all[..index]).take(MAX_PEERS) {
        site += &format!("peers.{} = \"{}\"\n", toml_string(&splayd_name(peer)), clock_address(peer));
    }
    if let Some(node) = node {
        site += &format!("labels.{HOST_LABEL} = {}\n", toml_string(node));
    }
    let config = format!(
        "name = {name}\naddress = \"{address}\"\nports = \"{first}-{last}\"\nmax_instances = {seats}\n\
         {site}grace_seconds = 1\n[maxima]\nmax_memory_bytes = {UNLIMITED_BYTES}\nmax_send_bytes = {UNLIMITED_BYTES}\n\
         max_receive_bytes = {UNLIMITED_BYTES}\nslice_milliseconds = {}\n",
        MAX_SLICE.as_millis()
    );
    (config, JoinToken { url: format!("https://127.0.0.1:{controller_port}"), ..token.clone() }.to_string())
}
