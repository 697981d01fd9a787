//! The agents of a command: connects to all machines at once, delivers their reports, and ends them.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender};
use splay_engines::failure::{Failure, print_status};

use crate::args::Target;
use crate::link::Outbox;
use crate::messages::{Hello, Order, Report};
use crate::program::Program;
use crate::providers::{Allocation, Host, Lease, POLL_INTERVAL};
use crate::shell::{COPY_TIMEOUT, Installation, Shell};

/// Time for the agents to stop their processes and remove their files.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// A start that takes longer names the machines for which it waits.
const SLOW_START: Duration = Duration::from_secs(10);

pub struct Agent {
    pub hello: Hello,
    pub orders: Outbox<Order>,
}

enum State {
    Connecting,
    Connected(Agent),
    /// With the reason.
    Failed(String),
}

enum Input {
    State(State),
    Report(Report),
}

pub enum MachineEvent {
    Report(Report),
    /// The last event of a machine, with the reason.
    Lost(String),
}

/// Machines by their index. Dropping them ends their agents, and releases their allocation.
pub struct Machines {
    all: Vec<(String, State)>,
    inputs: Receiver<(usize, Input)>,
    /// Keeps the channel open after the last connection has ended.
    _sender: Sender<(usize, Input)>,
    _lease: Option<Lease>,
}

impl Machines {
    /// Returns when each machine has an agent, or has failed. `splayd` is copied too, if it is given.
    pub fn connect(
        target: &Target,
        splayd: Option<&Path>,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<Machines, Failure> {
        let mut programs = vec![Program::read("splay", Path::new("/proc/self/exe"))?];
        programs.extend(splayd.map(|path| Program::read("splayd", path)).transpose()?);
        let installation = Arc::new(Installation::new(programs));
        splay_drivers::real::raise_descriptor_limit();
        let Allocation { hosts, failed, lease } = target.provider.allocate(is_interrupted)?;
        let (sender, inputs) = crossbeam_channel::unbounded();
        let mut machines = Machines { all: Vec::new(), inputs, _sender: sender.clone(), _lease: lease };
        for (index, host) in hosts.into_iter().enumerate() {
            machines.all.push((host.name.clone(), State::Connecting));
            let (sender, installation) = (sender.clone(), installation.clone());
            let follow = move || follow(host, installation, |input| drop(sender.send((index, input))));
            std::thread::Builder::new().spawn(follow).map_err(Failure::system("start a thread"))?;
        }
        machines.all.extend(failed.into_iter().map(|(name, why)| (name, State::Failed(why))));
        machines.await_agents(is_interrupted)?;
        Ok(machines)
    }

    fn await_agents(&mut self, is_interrupted: &dyn Fn() -> bool) -> Result<(), Failure> {
        let (begun, mut is_slow) = (Instant::now(), false);
        while !is_interrupted() {
            let waiting = self.all.iter_mut().filter(|(_, state)| matches!(state, State::Connecting));
            if begun.elapsed() > COPY_TIMEOUT {
                let why = format!("the programs were not copied within {} s", COPY_TIMEOUT.as_secs());
                waiting.for_each(|(_, state)| *state = State::Failed(why.clone()));
                return Ok(());
            }
            let names: Vec<&str> = waiting.map(|(name, _)| name.as_str()).collect();
            if names.is_empty() {
                return Ok(());
            }
            if begun.elapsed() > SLOW_START && !std::mem::replace(&mut is_slow, true) {
                print_status(&format!("still connecting or copying to {}", names.join(", ")));
            }
            self.next_event();
        }
        Err(Failure::Interrupted)
    }

    /// Number of all machines, also of those that have failed.
    pub fn count(&self) -> usize {
        self.all.len()
    }

    pub fn name(&self, machine: usize) -> &str {
        &self.all[machine].0
    }

    pub fn agent(&self, machine: usize) -> Option<&Agent> {
        if let State::Connected(agent) = &self.all[machine].1 { Some(agent) } else { None }
    }

    pub fn agents(&self) -> impl Iterator<Item = (usize, &Agent)> {
        (0..self.count()).filter_map(|machine| Some((machine, self.agent(machine)?)))
    }

    /// Has no effect on a machine that is lost.
    pub fn send(&self, machine: usize, order: Order) {
        if let Some(agent) = self.agent(machine) {
            agent.orders.send(order);
        }
    }

    /// Names each machine that has failed, with its reason.
    pub fn failures(&self) -> Option<String> {
        let line = |(name, state): &(String, State)| match state {
            State::Failed(why) => Some(format!("\n  {name}: {why}")),
            State::Connecting | State::Connected(_) => None,
        };
        let lines: Vec<String> = self.all.iter().filter_map(line).collect();
        let all = counted_machines(self.count());
        (!lines.is_empty()).then(|| format!("{} of {all} failed:{}", lines.len(), lines.concat()))
    }

    /// Waits a short time for the next event.
    pub fn next_event(&mut self) -> Option<(usize, MachineEvent)> {
        let (machine, input) = self.inputs.recv_timeout(POLL_INTERVAL).ok()?;
        let state = &mut self.all[machine].1;
        match input {
            _ if matches!(state, State::Failed(_)) => None,
            Input::Report(report) => Some((machine, MachineEvent::Report(report))),
            Input::State(new) => {
                *state = new;
                if let State::Failed(why) = state {
                    Some((machine, MachineEvent::Lost(why.clone())))
                } else {
                    None
                }
            }
        }
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        let begun = Instant::now();
        self.agents().for_each(|(_, agent)| agent.orders.send(Order::End));
        // A machine that connects later finds its input closed.
        for (_, state) in self.all.iter_mut().filter(|(_, state)| matches!(state, State::Connecting)) {
            *state = State::Failed(String::new());
        }
        while self.agents().next().is_some() && begun.elapsed() < END_TIMEOUT {
            self.next_event();
        }
    }
}

pub fn counted_machines(count: usize) -> String {
    format!("{count} machine{}", if count == 1 { "" } else { "s" })
}

/// Connects to a host, and passes on its reports until the connection ends.
fn follow(mut host: Host, installation: Arc<Installation>, send: impl Fn(Input)) {
    let (mut shell, hello, orders) = match Shell::connect(&mut host, &installation) {
        Ok(connected) => connected,
        Err(why) => return send(Input::State(State::Failed(why))),
    };
    drop(installation);
    send(Input::State(State::Connected(Agent { hello, orders })));
    loop {
        match shell.receive() {
            Ok(report) => send(Input::Report(report)),
            Err(error) => return send(Input::State(State::Failed(shell.close(&error)))),
        }
    }
}
