//! The settings of a testbed that this command starts.

use std::net::{Ipv4Addr, SocketAddr};

use splay_common::failure::Failure;
use splay_drivers::real::machine::LocalService;
use splay_machines::{NetworkArgs, Target};

use super::folder::Folder;

/// As many as fit into the smallest block of ports that a testbed takes.
const MIN_SWEEP_SEATS: u32 = 250;

/// A job of up to this many instances fits on any one machine of a sweep.
const MAX_PINNED_SEATS: u32 = 2000;

#[derive(Debug)]
pub struct TestbedPlan {
    pub splayds: Splayds,
    /// Address of the controller.
    pub listen: SocketAddr,
    /// Folder of all data and logs.
    pub folder: Folder,
    /// SHA-256 digests of the C modules that the splayds allow.
    pub native_libraries: Vec<String>,
    pub local_services: Vec<LocalService>,
}

#[derive(Debug)]
pub enum Splayds {
    Local(LocalSplayds),
    /// One on each machine.
    Remote {
        target: Target,
        network: NetworkArgs,
        seats: Seats,
    },
}

#[derive(Debug)]
pub struct LocalSplayds {
    pub splayds: u32,
    /// Greatest number of instances on each splayd.
    pub seats: u32,
    /// First port of the first splayd's instances.
    pub first_port: u16,
}

#[derive(Debug, Clone, Copy)]
pub enum Seats {
    Each(u32),
    /// Enough for a job of this many instances.
    ForJob(u32),
    /// Enough for jobs of this many instances, which may also choose their machines.
    ForSweep(u32),
}

impl Seats {
    pub fn on_each_of(self, machines: u32) -> u32 {
        match self {
            Seats::Each(seats) => seats,
            // Under churn, the instances of a lost machine move to the others.
            Seats::ForJob(instances) => instances.min(2 * instances.div_ceil(machines)),
            Seats::ForSweep(instances) => instances
                .div_ceil(machines)
                .saturating_mul(2)
                .max(instances.clamp(MIN_SWEEP_SEATS, MAX_PINNED_SEATS)),
        }
    }
}

impl TestbedPlan {
    /// A testbed on other machines that only this command uses.
    pub fn temporary(target: &Target, network: &NetworkArgs, seats: Seats) -> Result<TestbedPlan, Failure> {
        let splayds = Splayds::Remote { target: target.clone(), network: network.clone(), seats };
        Ok(TestbedPlan {
            splayds,
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            folder: Folder::scratch()?,
            native_libraries: Vec::new(),
            local_services: network.local_services.clone(),
        })
    }
}
