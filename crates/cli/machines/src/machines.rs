//! The agents of a command: connects to all machines at once, delivers their reports, and ends them.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use splay_common::failure::{Failure, print_status};
use splay_model::quantity::size_text;

use crate::args::Target;
use crate::link::Outbox;
use crate::messages::{Hello, Order, Report};
use crate::program::{Program, installed_program};
use crate::providers::kubernetes::ResultsVolume;
use crate::providers::{Allocation, Host, Lease, POLL_INTERVAL, Site};
use crate::shell::{Installation, Shell};

/// Time for the agents to stop their processes and remove their files.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// A slow start reports its progress this often.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The pause before logging in to a lost machine doubles from the first of these times to the second.
const RECONNECT_PAUSES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));

/// What the machines need besides `splay`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Servers {
    None,
    Splayds,
    /// The first machine gets the controller too.
    All,
}

pub struct Agent {
    pub hello: Hello,
    pub orders: Outbox<Order>,
}

enum State {
    Connecting,
    Connected(Agent),
    /// With the reason.
    Failed(String),
    /// With the reason why it was lost.
    Reconnecting(String),
}

enum Input {
    State(State),
    Report(Report),
}

pub enum MachineEvent {
    Report(Report),
    /// With the reason. It's a machine's last event, unless [`Machines::reconnect`] is called.
    Lost(String),
    Connected,
}

/// Machines by their index. Dropping them ends their agents, and releases their allocation.
pub struct Machines {
    all: Vec<(String, State)>,
    inputs: Receiver<(usize, Input)>,
    /// Keeps the channel open after the last connection has ended.
    _sender: Sender<(usize, Input)>,
    /// Each tells the thread of a lost machine to log in again.
    reconnects: Vec<Sender<()>>,
    /// For the machines that have started, which come first.
    pub sites: Vec<Site>,
    /// See [`Allocation::deadline`].
    pub deadline: Option<Instant>,
    pub lease: Option<Lease>,
    /// See [`Allocation::release`].
    pub release: Vec<String>,
    pub volume: Option<ResultsVolume>,
}

impl Machines {
    /// Returns when each machine has an agent, or has failed.
    pub fn connect(
        target: &Target,
        servers: Servers,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<Machines, Failure> {
        let mut programs = vec![Program::read("splay", Path::new("/proc/self/exe"))?];
        if servers >= Servers::Splayds {
            programs.push(Program::read("splayd", &installed_program("splayd")?)?);
        }
        if servers == Servers::All {
            programs.push(Program::read("controller", &installed_program("splay-controller")?)?);
        }
        let installation = Arc::new(Installation::new(programs));
        splay_drivers::real::raise_descriptor_limit();
        let Allocation { hosts, failed, lease, release, deadline, allocated, volume } =
            target.provider().allocate(is_interrupted)?;
        target.note_allocation(allocated);
        let (sender, inputs) = crossbeam_channel::unbounded();
        let sites = hosts.iter().map(|host| host.site.clone()).collect();
        let mut machines = Machines {
            all: Vec::new(),
            inputs,
            _sender: sender.clone(),
            reconnects: Vec::new(),
            sites,
            deadline,
            lease,
            release,
            volume,
        };
        for (index, host) in hosts.into_iter().enumerate() {
            machines.all.push((host.name.clone(), State::Connecting));
            let (sender, installation) = (sender.clone(), installation.clone());
            let (reconnect, requests) = crossbeam_channel::unbounded();
            machines.reconnects.push(reconnect);
            let follow = move || {
                follow(host, &installation, index == 0, &requests, |input| drop(sender.send((index, input))))
            };
            std::thread::Builder::new().spawn(follow).map_err(Failure::system("start a thread"))?;
        }
        machines.all.extend(failed.into_iter().map(|(name, why)| (name, State::Failed(why))));
        machines.await_agents(&installation, is_interrupted)?;
        Ok(machines)
    }

    fn await_agents(
        &mut self,
        installation: &Installation,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<(), Failure> {
        let mut shown = Instant::now();
        while !is_interrupted() {
            let waiting = self.all.iter().filter(|(_, state)| matches!(state, State::Connecting));
            let names: Vec<&str> = waiting.map(|(name, _)| name.as_str()).collect();
            if names.is_empty() {
                return Ok(());
            }
            if shown.elapsed() > PROGRESS_INTERVAL {
                shown = Instant::now();
                let machines = if names.len() > 3 { counted_machines(names.len()) } else { names.join(", ") };
                print_status(&match installation.progress() {
                    [sent, total] if sent < total => {
                        format!("copying to {machines}: {} of {}", size_text(sent), size_text(total))
                    }
                    _ => format!("waiting for {machines}"),
                });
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

    /// Keeps trying to start a new agent on a machine that was lost.
    pub fn reconnect(&mut self, machine: usize) {
        let state = &mut self.all[machine].1;
        if let State::Failed(why) = state
            && self.reconnects[machine].send(()).is_ok()
        {
            *state = State::Reconnecting(std::mem::take(why));
        }
    }

    pub fn is_reconnecting(&self) -> bool {
        self.all.iter().any(|(_, state)| matches!(state, State::Reconnecting(_)))
    }

    /// Names each machine that has failed, with its reason.
    pub fn failures(&self) -> Option<String> {
        let line = |(name, state): &(String, State)| match state {
            State::Failed(why) | State::Reconnecting(why) => Some(format!("\n  {name}: {why}")),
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
                    Some((machine, MachineEvent::Connected))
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
        for (_, state) in self.all.iter_mut().filter(|(_, state)| !matches!(state, State::Connected(_))) {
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

/// Connects to a host, and passes on its reports until the connection ends. Each item in `reconnects` starts this over.
fn follow(
    mut host: Host,
    installation: &Installation,
    is_first: bool,
    reconnects: &Receiver<()>,
    send: impl Fn(Input),
) {
    let mut serve = || {
        let (mut shell, hello, orders) = Shell::connect(&mut host, installation, is_first)?;
        send(Input::State(State::Connected(Agent { hello, orders })));
        let error = loop {
            match shell.receive() {
                Ok(report) => send(Input::Report(report)),
                Err(error) => break error,
            }
        };
        send(Input::State(State::Failed(shell.close(&error))));
        Ok::<(), String>(())
    };
    if let Err(why) = serve() {
        return send(Input::State(State::Failed(why)));
    }
    while reconnects.recv().is_ok() {
        let mut pause = RECONNECT_PAUSES.0;
        while reconnects.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) && serve().is_err() {
            pause = RECONNECT_PAUSES.1.min(2 * pause);
        }
    }
}
