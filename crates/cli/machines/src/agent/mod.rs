//! `splay agent`: executes the orders of a command on another machine. When its input ends or falls silent, it ends its
//! processes and removes its folder.

mod files;
mod network;
mod tasks;

use std::io;
use std::net::TcpStream;
use std::num::NonZeroUsize;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use crossbeam_channel::{Receiver, Sender};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use splay_common::failure::Failure;
use splay_common::pool::cores;
use splay_drivers::system::memory::{available_addresses, available_memory};

use crate::detached;
use crate::link::{Inbox, Outbox, write_message};
use crate::messages::{Hello, Order, Report, STATUS_ORPHANED, Segment, TaskId};
use crate::providers::logout;
use crate::providers::peers::admit_peer;
use crate::tunnel::Tunnel;
use files::Mirror;
use tasks::Tasks;

/// Serve a command with --on.
#[derive(Debug, Args)]
pub struct AgentArgs {
    /// An empty folder, which the agent removes.
    folder: PathBuf,
    /// Use at most N cores.
    #[arg(long, value_name = "N")]
    cores: Option<NonZeroUsize>,
    /// Start this program for a testbed.
    #[arg(long, value_name = "FILE")]
    splayd: Option<PathBuf>,
    /// The controller for a detached command.
    #[arg(long, value_name = "FILE")]
    controller: Option<PathBuf>,
}

enum Input {
    Order(Order),
    /// The connection to the command has ended.
    Orphaned,
    Signal(i32),
    Exited(TaskId),
    /// A task asks for a file.
    Question(UnixStream),
    /// The splayd connects to the controller.
    Connection(TcpStream),
}

struct Agent {
    reports: Outbox<Report>,
    inputs: Sender<Input>,
    tasks: Tasks,
    mirror: Mirror,
    tunnel: Tunnel,
    connections: u64,
}

pub fn execute(args: &AgentArgs) -> Result<ExitCode, Failure> {
    let mut entries = std::fs::read_dir(&args.folder)
        .map_err(|source| Failure::Folder { path: args.folder.clone(), source })?;
    if entries.next().is_some() {
        return Err(Failure::Usage(format!("{} is not empty", args.folder.display())));
    }
    let outcome = Agent::start(args).and_then(|(agent, inputs)| agent.serve(args, &inputs));
    // The agent's shell tries it again.
    let _ = std::fs::remove_dir_all(&args.folder);
    outcome.map_err(|error| Failure::Testbed(error.to_string()))
}

impl Agent {
    fn start(args: &AgentArgs) -> io::Result<(Agent, Receiver<Input>)> {
        splay_drivers::real::raise_descriptor_limit();
        let (inputs, received) = crossbeam_channel::unbounded();
        let (mut signals, sender) = (Signals::new([SIGHUP, SIGINT, SIGTERM])?, inputs.clone());
        std::thread::spawn(move || {
            signals.forever().all(|signal| sender.send(Input::Signal(signal)).is_ok())
        });
        let (mut orders, sender) = (Inbox::new(io::stdin()), inputs.clone());
        std::thread::spawn(move || {
            while orders.receive().is_ok_and(|order| sender.send(Input::Order(order)).is_ok()) {}
            sender.send(Input::Orphaned).is_ok()
        });
        let folder = args.folder.canonicalize()?;
        let cores = args.cores.map_or(usize::MAX, usize::from).min(cores());
        let hello =
            Hello { folder: folder.clone(), cores, memory: available_memory().min(available_addresses()) };
        write_message(&mut io::stdout(), &serde_json::to_vec(&hello)?)?;
        let reports = Outbox::new(io::stdout());
        let agent = Agent {
            tasks: Tasks::new(folder.clone(), args.splayd.clone(), reports.clone(), inputs.clone()),
            mirror: Mirror::open(&folder, reports.clone(), inputs.clone())?,
            tunnel: Tunnel::default(),
            connections: 0,
            reports,
            inputs,
        };
        Ok((agent, received))
    }

    fn serve(mut self, args: &AgentArgs, inputs: &Receiver<Input>) -> io::Result<ExitCode> {
        loop {
            match inputs.recv().expect("the agent has a sender") {
                Input::Order(Order::End) => {
                    self.tasks.end_splayd();
                    return Ok(ExitCode::SUCCESS);
                }
                Input::Order(order) => self.execute(args, order)?,
                Input::Orphaned => return Ok(STATUS_ORPHANED.into()),
                Input::Signal(signal) => {
                    return Err(io::Error::other(format!("signal {signal} has ended the agent")));
                }
                Input::Exited(task) => self.tasks.finish(task)?,
                Input::Question(stream) => self.mirror.handle_question(stream),
                Input::Connection(stream) => {
                    self.connections += 1;
                    let reports = self.reports.clone();
                    reports.send(Report::Tunnel(Segment::Opened(self.connections)));
                    self.tunnel
                        .add(self.connections, stream, move |segment| reports.send(Report::Tunnel(segment)));
                }
            }
        }
    }

    fn execute(&mut self, args: &AgentArgs, order: Order) -> io::Result<()> {
        match order {
            Order::Start { task, working_folder, arguments, returned } => {
                let working_folder = self.mirror.working_folder(working_folder.as_ref())?;
                self.tasks.start_splay(task, working_folder, &arguments, returned)?;
            }
            Order::StartSplayd { task, config, token } => self.tasks.start_splayd(task, &config, &token)?,
            Order::Request(task, line) => self.tasks.send(task, &line),
            Order::Stop(task) => self.tasks.kill(task),
            Order::File(part) => self.mirror.add_file(&part)?,
            Order::Folder(path) => drop(self.mirror.add_folder(path.as_ref())?),
            Order::Located { path, is_mirrored } => self.mirror.located(path, is_mirrored),
            Order::ReturnWritten(task) => self.mirror.return_written(task)?,
            Order::Listen { network, seats, nonce } => {
                let listening = network::listen(network.as_deref(), seats, nonce, self.inputs.clone())?;
                self.reports.send(Report::Listening(listening));
            }
            Order::Probe(addresses) => {
                let reports = self.reports.clone();
                std::thread::spawn(move || reports.send(Report::Probed(network::probe_all(&addresses))));
            }
            Order::Tunnel(segment) => self.tunnel.deliver(segment),
            Order::CatchUp => self.reports.send(Report::CaughtUp),
            Order::AdmitPeer { ports, credentials } => {
                let port = admit_peer(ports, &credentials)?;
                self.reports.send(Report::Admitting { port, is_killed_at_logout: logout::kills_processes() });
            }
            Order::Detach(plan) => {
                let servers = [("splayd", &args.splayd), ("splay-controller", &args.controller)];
                self.reports.send(Report::Detached(detached::launch(&plan, &self.mirror.root, servers)?));
            }
            Order::End => {}
        }
        Ok(())
    }
}
