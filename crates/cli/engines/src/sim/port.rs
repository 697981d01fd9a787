//! The port of a simulation's nodes.
//!
//! Many programs hash `ip:port` to get their identifiers. With one port for all seeds, every run would build the same ring, and a
//! confidence interval would leave out the variation between rings. So the seed chooses the port, unless the user pins it.

use std::str::FromStr;

use serde::{Deserialize, Serialize};
use splay_model::seed::Seed;
use splay_simulator::Simulation;

use crate::input::options::written_as;
use crate::spec::DEFAULT_PORT;

/// They all have five digits, so that messages keep their sizes, and they stay below the ports of outgoing connections.
const SEEDED_PORTS: u64 = 12_000;

/// The value of `--first-port`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    #[serde(rename = "first_port")]
    pub number: u16,
    #[serde(rename = "port_follows_seed", default, skip_serializing_if = "std::ops::Not::not")]
    follows_seed: bool,
}

impl Port {
    /// Consecutive seeds get consecutive ports, because random ones would coincide in a long sweep.
    pub(super) fn choose(&mut self, seed: Seed) {
        if self.follows_seed {
            self.number = DEFAULT_PORT + (seed.number.wrapping_sub(1) % SEEDED_PORTS) as u16;
        }
    }
}

/// A program that has the port of seed 1 in its source works with that seed, and would silently lose its datagrams with all others.
/// `port` is that of the run's nodes.
pub fn check_use(simulation: &Simulation, port: u16) -> Result<(), String> {
    if !simulation.confuses_ports(port, DEFAULT_PORT) {
        return Ok(());
    }
    Err(format!(
        "datagrams were lost because the program uses port {DEFAULT_PORT}, while this run's nodes have {port}; take ports \
         from `job.me` and `job.nodes`, or pass --first-port {DEFAULT_PORT}"
    ))
}

impl FromStr for Port {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Port, Self::Err> {
        match text.parse() {
            Ok(number @ 1..) => Ok(Port { number, follows_seed: false }),
            _ if text == "auto" => Ok(Port { number: DEFAULT_PORT, follows_seed: true }),
            _ => Err("must be `auto` or a port from 1 to 65535"),
        }
    }
}

written_as! {
    Port => |port| if port.follows_seed { "auto".to_owned() } else { port.number.to_string() };
}
