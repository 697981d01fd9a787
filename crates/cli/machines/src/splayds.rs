//! The machines of a temporary testbed: tries their network, starts a splayd on each, and connects it to the controller.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::thread::JoinHandle;
use std::time::Instant;

use crossbeam_channel::{Receiver, Sender, TryRecvError};
use splay_common::failure::Failure;

use crate::args::{NetworkArgs, Target};
use crate::detached_plan;
use crate::machines::{MachineEvent, Machines, Servers};
use crate::messages::{Listening, Order, Report, Segment};
use crate::tunnel::Tunnel;

/// Machines that reach each other.
pub struct TestbedMachines {
    pub(crate) machines: Machines,
    pub all: Vec<TestbedMachine>,
}

pub struct TestbedMachine {
    pub name: String,
    pub address: IpAddr,
    /// The Kubernetes node of a pod.
    pub node: Option<String>,
    /// First and last port. The agent answers probes at the first.
    pub ports: (u16, u16),
    pub seats: u32,
    /// A port of its loopback address that leads to the controller.
    pub controller_port: u16,
}

impl TestbedMachines {
    /// Fails if any machine does, because a measurement depends on all. `seats` gets the number of machines.
    pub fn connect(
        target: &Target,
        network: &NetworkArgs,
        servers: Servers,
        seats: impl FnOnce(u32) -> u32,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<TestbedMachines, Failure> {
        let mut machines = Machines::connect(target, servers, is_interrupted)?;
        let seats = seats(machines.count() as u32);
        let nonces: Vec<u64> = (0..machines.count()).map(|_| rand::random()).collect();
        let network = network.network.map(|network| network.to_string());
        let listen =
            |machine: usize| Order::Listen { network: network.clone(), seats, nonce: nonces[machine] };
        let listening = ask_all(&mut machines, listen, is_interrupted, |report| match report {
            Report::Listening(listening) => Some(listening),
            _ => None,
        })?;
        let describe =
            |(machine, Listening { address, last_port, tunnel_port }): (usize, _)| TestbedMachine {
                name: machines.name(machine).to_owned(),
                address: address.ip(),
                node: machines.sites[machine].node.clone(),
                ports: (address.port(), last_port),
                seats,
                controller_port: tunnel_port,
            };
        let mut all: Vec<_> = listening.into_iter().enumerate().map(describe).collect();
        let mut failures = probe_all(&mut machines, &all, &nonces, is_interrupted)?;
        if !failures.is_empty() && network.is_none() && use_outside_addresses(target, &mut all) {
            let outside = probe_all(&mut machines, &all, &nonces, is_interrupted)?;
            failures = if outside.is_empty() { outside } else { failures + &outside };
        }
        if !failures.is_empty() {
            let advice = "the machines cannot reach each other; open the ports, or choose another --network";
            return Err(Failure::Testbed(format!("{advice}:{failures}")));
        }
        Ok(TestbedMachines { machines, all })
    }

    /// Starts the splayds. `configure` returns the configuration of one, and its join token.
    pub fn start(
        self,
        controller: SocketAddr,
        configure: impl Fn(&[TestbedMachine], usize) -> (String, String),
    ) -> RemoteSplayds {
        let TestbedMachines { machines, all } = self;
        for machine in 0..all.len() {
            let (config, token) = configure(&all, machine);
            machines.send(machine, Order::StartSplayd { task: 0, config, token });
        }
        let deadline = machines.deadline;
        let (lose, losses) = crossbeam_channel::unbounded();
        let (stop, stopped) = crossbeam_channel::bounded(0);
        let thread = std::thread::spawn(move || forward(machines, controller, &lose, &stopped));
        RemoteSplayds { left: all.len(), deadline, losses, forwarding: Some((stop, thread)) }
    }
}

/// Sends an order to each machine, and returns their answers.
pub(crate) fn ask_all<T>(
    machines: &mut Machines,
    order: impl Fn(usize) -> Order,
    is_interrupted: &dyn Fn() -> bool,
    answer: impl Fn(Report) -> Option<T>,
) -> Result<Vec<T>, Failure> {
    machines.agents().for_each(|(machine, agent)| agent.orders.send(order(machine)));
    let mut answers = BTreeMap::new();
    while machines.agents().any(|(machine, _)| !answers.contains_key(&machine)) {
        if is_interrupted() {
            return Err(Failure::Interrupted);
        }
        if let Some((machine, MachineEvent::Report(report))) = machines.next_event() {
            answers.extend(answer(report).map(|answer| (machine, answer)));
        }
    }
    machines
        .failures()
        .map_or(Ok(answers.into_values().collect()), |failures| Err(Failure::Testbed(failures)))
}

/// Switches to the addresses at which the user reaches the machines, as cloud VMs in different networks need. All machines switch
/// together, because a packet's sender has to be the address that the others know. Returns false if that changes nothing.
fn use_outside_addresses(target: &Target, all: &mut [TestbedMachine]) -> bool {
    let mut has_changed = false;
    for (index, machine) in all.iter_mut().enumerate() {
        if let Some(address) = target.provider().outside_address(index) {
            has_changed |= std::mem::replace(&mut machine.address, address) != address;
        }
    }
    has_changed
}

/// Returns a line for each machine that others do not reach.
fn probe_all(
    machines: &mut Machines,
    all: &[TestbedMachine],
    nonces: &[u64],
    is_interrupted: &dyn Fn() -> bool,
) -> Result<String, Failure> {
    let addresses = all.iter().map(|machine| SocketAddr::new(machine.address, machine.ports.0));
    let probe = |_| Order::Probe(addresses.clone().zip(nonces.iter().copied()).collect());
    let failed = ask_all(machines, probe, is_interrupted, |report| match report {
        Report::Probed(failed) => Some(failed),
        _ => None,
    })?;
    let mut lines = String::new();
    for (index, TestbedMachine { name, address, ports, .. }) in all.iter().enumerate() {
        let mut failures = all.iter().zip(&failed).filter_map(|(sender, failed)| {
            failed.iter().find(|(target, _)| *target == index).map(|(_, why)| (&sender.name, why))
        });
        if let Some((sender, why)) = failures.next() {
            let others = match failures.count() {
                0 => String::new(),
                count => format!(" and {count} more"),
            };
            lines += &format!(
                "\n  {name} ({address}, ports {}-{}), from {sender}{others}: {why}",
                ports.0, ports.1
            );
        }
    }
    Ok(lines)
}

/// Running splayds. Dropping them ends them.
#[derive(Debug)]
pub struct RemoteSplayds {
    left: usize,
    /// Jobs have to stop at this time, because the allocation is about to end.
    pub deadline: Option<Instant>,
    losses: Receiver<String>,
    forwarding: Option<(Sender<()>, JoinHandle<()>)>,
}

impl RemoteSplayds {
    /// Describes the next splayd that has been lost.
    pub fn next_loss(&mut self) -> Option<String> {
        self.losses.try_recv().ok().inspect(|_| self.left -= 1)
    }

    pub fn left(&self) -> usize {
        self.left
    }
}

impl Drop for RemoteSplayds {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.forwarding.take() {
            drop(stop);
            // A panic has printed its message.
            let _ = thread.join();
        }
    }
}

/// Passes bytes between the splayds and the controller.
fn forward(mut machines: Machines, controller: SocketAddr, losses: &Sender<String>, stopped: &Receiver<()>) {
    let mut tunnels: BTreeMap<usize, _> = machines
        .agents()
        .map(|(machine, agent)| (machine, (Tunnel::default(), agent.orders.clone())))
        .collect();
    let mut starting: BTreeSet<usize> = tunnels.keys().copied().collect();
    while stopped.try_recv() == Err(TryRecvError::Empty) {
        let Some((machine, event)) = machines.next_event() else { continue };
        let Some((tunnel, orders)) = tunnels.get_mut(&machine) else { continue };
        match event {
            MachineEvent::Report(Report::Tunnel(Segment::Opened(id))) => {
                if starting.remove(&machine) && starting.is_empty() {
                    detached_plan::confirm_start();
                }
                let orders = orders.clone();
                match TcpStream::connect(controller) {
                    Ok(stream) => tunnel.add(id, stream, move |segment| orders.send(Order::Tunnel(segment))),
                    Err(_) => orders.send(Order::Tunnel(Segment::Closed(id))),
                }
            }
            MachineEvent::Report(Report::Tunnel(segment)) => tunnel.deliver(segment),
            MachineEvent::Report(Report::Exited { errors: why, .. }) | MachineEvent::Lost(why) => {
                tunnels.remove(&machine);
                // The receiver outlives this thread.
                let _ = losses.send(format!("{} is lost: {why}", machines.name(machine)));
            }
            MachineEvent::Report(_) | MachineEvent::Connected => {}
        }
    }
}
