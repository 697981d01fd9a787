//! The configuration of a testbed whose splayds are on other machines. It has one user, so its limits are wide.

use std::net::SocketAddr;
use std::time::Duration;

use splay_machines::TestbedMachine;
use splay_protocol::join::JoinToken;
use splay_protocol::submission::HOST_LABEL;

/// A limit that no instance reaches.
pub const UNLIMITED_BYTES: u64 = 1 << 50;

pub const MAX_SLICE: Duration = Duration::from_secs(3600);

/// Size of the files of a job.
pub const MAX_UPLOAD_BYTES: u64 = 256 << 20;

/// Jobs are private, because other people may use the machines. A lost machine never returns, so the controller waits only for
/// a splayd that reconnects.
pub fn controller_config() -> String {
    format!(
        "private_jobs = true\nmax_upload_bytes = {MAX_UPLOAD_BYTES}\n[timing]\noffline_grace = 10\noutage = 0\n"
    )
}

/// The address at which a machine can serve its clock.
pub fn clock_address(machine: &TestbedMachine) -> SocketAddr {
    SocketAddr::new(machine.address, machine.ports.0 + 1)
}

/// Returns the configuration of a machine's splayd, and its join token.
pub fn configure_splayd(
    machine: &TestbedMachine,
    reference: SocketAddr,
    token: &JoinToken,
) -> (String, String) {
    let TestbedMachine { name, address, node, ports: (_, last), seats, controller_port } = machine;
    let own = clock_address(machine);
    let first = own.port() + 1;
    let clock = if own == reference {
        format!("clock_port = {}", own.port())
    } else {
        format!("clock_reference = \"{reference}\"")
    };
    let (name, labels) = match node {
        Some(node) => (format!("{name}@{node}"), format!("labels = {{ {HOST_LABEL} = {node:?} }}")),
        None => (name.clone(), String::new()),
    };
    let config = format!(
        "name = {name:?}\naddress = \"{address}\"\nports = \"{first}-{last}\"\nmax_instances = {seats}\n\
         {clock}\n{labels}\ngrace_seconds = 1\n[maxima]\nmax_memory_bytes = {UNLIMITED_BYTES}\nmax_send_bytes = {UNLIMITED_BYTES}\n\
         max_receive_bytes = {UNLIMITED_BYTES}\nslice_milliseconds = {}\n",
        MAX_SLICE.as_millis()
    );
    (config, JoinToken { url: format!("https://127.0.0.1:{controller_port}"), ..token.clone() }.to_string())
}
