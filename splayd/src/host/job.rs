//! One job on this splayd: its phase, its seats, its jobd, and how it is stopped.
//!
//! Seats and ports are reserved from the deployment on, spare ones too; a running job keeps spare seats only
//! for churn. splayd reports `Deployed` when it has the files, and removes them when it forgets the job. A
//! loaded instance has an open Lua state and a compiled program, and nothing runs.
//!
//! If another splayd is lost before the start, the node list changes, and splayd loads all instances again
//! with the new list. While the job runs, the controller sends the live instances (`Live`) and changed
//! addresses (`Nodes`). Programs see both in `job.get_live_nodes()`, but only the addresses in `job.nodes()`.
//!
//! The start is an instant on the controller's clock. splayd measures the offset of that clock as NTP does,
//! and corrects steps of its own clock at once. Reports carry the time of the controller, and the time at
//! which an instance really started.
//!
//! An instance ends in three steps. Its `job.on_stop` hook gets the grace time of the job, then jobd gets
//! SIGTERM, and after another grace time SIGKILL. splayd also ends a job by itself after `max_seconds`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use splay_model::view::MAX_VIEW_BYTES;
use splay_protocol::session::{
    Action, AgendaStep, JobNodes, JobOrder, LinkLoads, LiveNodes, Phase, StartOrder, ThreadDied, UsageTotals,
};
use tokio::task::JoinHandle;

use super::conditions::Conditions;
use super::counters::JobCounters;
use super::ledger::Ledger;
use crate::clock::local_us;
use crate::gateway::EtcdGateway;
use crate::jobd_process::JobdProcess;
use crate::pipe::{self, FromJobd, StartInstance, StopInstance, ToJobd};

/// A jobd gets at least this time between SIGTERM and SIGKILL.
const MIN_GRACE: Duration = Duration::from_secs(1);

/// The controller's own order to stop a job at its time limit normally arrives within this time.
const STOP_ORDER_US: u64 = 20_000;

/// Limit reports that an instance may cause. An instance has fewer limits, but each slice that is
/// cut causes a report.
const MAX_LIMIT_REPORTS: u64 = 1000;

/// Progress of a stop.
#[derive(Debug)]
struct StopProgress {
    reason: String,
    terminate_at: Instant,
    kill_at: Instant,
}

#[derive(Debug)]
pub struct LocalJob {
    pub order: JobOrder,
    pub phase: Phase,
    pub last_step: u64,
    /// First port of each seat.
    pub seats: BTreeMap<u32, u16>,
    /// First ports for the seats that it may take while it runs.
    pub standby_ports: Vec<u16>,
    pub nodes: Option<JobNodes>,
    /// Digests of files that are not cached yet.
    pub missing: BTreeSet<String>,
    /// True if its files are in its folder.
    pub has_files: bool,
    /// Number of damaged file transfers.
    pub damaged_transfers: u32,
    pub ledger: Ledger,
    pub folder: PathBuf,
    /// Folder below which the instances of its jobd have their folders.
    pub instances_folder: PathBuf,
    pub jobd: Option<JobdProcess>,
    /// Connection to the job's key store.
    pub gateway: Option<EtcdGateway>,
    /// Positions whose instances run.
    pub live: BTreeSet<u32>,
    /// Per position, the instances that jobd was ordered to load and has not reported as ended.
    pub expected: BTreeMap<u32, u32>,
    /// Instances whose results are being read.
    pub collecting: u32,
    /// Per position, the task that reads the results of its last instance.
    pub collectors: BTreeMap<u32, JoinHandle<()>>,
    limit_reports: u64,
    /// Positions at which jobd has reported a dead thread.
    with_dead_threads: BTreeSet<u32>,
    pub counters: JobCounters,
    /// `None`: the job has no start yet.
    pub conditions: Option<Conditions>,
    /// Newest link loads of its jobd that were not sent yet.
    pub link_loads: Option<LinkLoads>,
    /// By position: usage that the controller does not have yet.
    pub usage: BTreeMap<u32, UsageTotals>,
    start: Option<pipe::StartInstances>,
    churn: bool,
    deadline: Option<Instant>,
    /// See [`StartOrder`].
    ends_at_us: Option<u64>,
    stopping: Option<StopProgress>,
    /// True if splayd closed jobd's standard input.
    input_closed: bool,
    /// True if no instance will run again.
    over: bool,
    forgotten: bool,
    /// Order to deploy the job again. It came after the job was forgotten, and before its jobd had
    /// ended.
    pub redeploy: Option<Box<JobOrder>>,
}

impl LocalJob {
    /// Creates a job whose seats are reserved.
    pub fn new(order: JobOrder, folder: PathBuf, ledger: Ledger) -> LocalJob {
        let churn = order.churn == 1;
        LocalJob {
            order,
            phase: Phase::Deployed,
            last_step: 0,
            seats: BTreeMap::new(),
            standby_ports: Vec::new(),
            nodes: None,
            missing: BTreeSet::new(),
            has_files: false,
            damaged_transfers: 0,
            ledger,
            instances_folder: folder.join("instances"),
            folder,
            jobd: None,
            gateway: None,
            live: BTreeSet::new(),
            expected: BTreeMap::new(),
            collecting: 0,
            collectors: BTreeMap::new(),
            limit_reports: 0,
            with_dead_threads: BTreeSet::new(),
            counters: JobCounters::default(),
            link_loads: None,
            conditions: None,
            usage: BTreeMap::new(),
            start: None,
            churn,
            deadline: None,
            ends_at_us: None,
            stopping: None,
            input_closed: false,
            over: false,
            forgotten: false,
            redeploy: None,
        }
    }

    /// Number of its jobd process.
    pub fn generation(&self) -> Option<u64> {
        self.jobd.as_ref().map(|jobd| jobd.generation)
    }

    /// Seats without an instance, once the positions are known. With churn they stay in reserve.
    pub fn unused_seats(&self) -> Vec<u32> {
        let Some(nodes) = self.nodes.as_ref().filter(|_| !self.churn) else { return Vec::new() };
        let used = |seat: &u32| nodes.positions.iter().any(|(used, _)| used == seat);
        self.seats.keys().copied().filter(|seat| !used(seat)).collect()
    }

    /// Reason of the stop in progress.
    pub fn stop_reason(&self) -> Option<&str> {
        self.stopping.as_ref().map(|stopping| stopping.reason.as_str())
    }

    /// True if jobd may end without being reported as lost.
    pub fn expects_end(&self) -> bool {
        self.input_closed || self.stopping.is_some() || self.forgotten
    }

    /// Takes a new node list. Before the start, all instances are loaded again, because a program
    /// may keep the list that it finds. After the start, jobd gets the new list.
    pub fn set_nodes(&mut self, mut nodes: JobNodes) {
        if self.phase == Phase::Ended || self.stopping.is_some() {
            return;
        }
        nodes.positions.retain(|(seat, _)| self.seats.contains_key(seat));
        if self.nodes.as_ref() == Some(&nodes) {
            return;
        }
        if self.phase < Phase::Running {
            self.discard_jobd(Phase::Listed);
        } else {
            self.send(ToJobd::Nodes(nodes.clone()));
        }
        self.nodes = Some(nodes);
    }

    /// Kills a jobd that has not started any instance, and goes back to an earlier phase.
    pub fn discard_jobd(&mut self, phase: Phase) {
        if let Some(jobd) = self.jobd.take() {
            jobd.kill();
        }
        self.expected.clear();
        self.phase = phase;
    }

    /// Sends the list of live nodes.
    pub fn send_live_nodes(&mut self, live: LiveNodes) {
        self.send(ToJobd::Live(live));
    }

    /// Sends the load that all splayds put on shared links.
    pub fn send_link_loads(&mut self, sums: LinkLoads) {
        self.send(ToJobd::Links(sums));
    }

    /// Reads what the instances show of themselves.
    pub fn look(&mut self) {
        if self.phase == Phase::Running {
            self.send(ToJobd::Look);
        }
    }

    /// Sends the list of hosts that instances may not contact.
    pub fn send_blacklist(&mut self, hosts: Vec<String>) {
        self.send(ToJobd::Blacklist(pipe::Blacklist { hosts }));
    }

    /// Corrects the clock that programs see.
    pub fn correct_clock(&mut self, offset_us: i64) {
        self.send(ToJobd::Clock(pipe::ClockCorrection { offset_us }));
    }

    /// Jobd has loaded all instances. Sends a start order that came earlier.
    pub fn jobd_ready(&mut self) {
        self.phase = self.phase.max(Phase::Loaded);
        if let Some(start) = self.start.take() {
            self.send(ToJobd::Start(start));
        }
    }

    /// Starts the instances at local time `at_us`.
    pub fn start(&mut self, start: StartOrder, at_us: u64) {
        if self.phase >= Phase::Running || self.jobd.is_none() || self.stopping.is_some() {
            return;
        }
        let loaded = self.phase >= Phase::Loaded;
        self.phase = Phase::Running;
        self.churn |= !start.positions.is_empty();
        let now_us = local_us();
        let starts = Instant::now().checked_add(Duration::from_micros(at_us.saturating_sub(now_us)));
        let late = Duration::from_micros(now_us.saturating_sub(at_us));
        self.conditions = starts.map(|at| Conditions::new(at.checked_sub(late).unwrap_or(at)));
        self.counters.start(starts, late);
        self.deadline = starts.and_then(|at| at.checked_add(Duration::from_secs(self.order.max_seconds)));
        self.ends_at_us = start.ends_at_us;
        let start = pipe::StartInstances { at_us, positions: start.positions };
        if loaded {
            self.send(ToJobd::Start(start));
        } else {
            self.start = Some(start);
        }
    }

    /// Sends new steps of the churn schedule to jobd.
    pub fn add_steps(&mut self, steps: Vec<AgendaStep>, to_local: impl Fn(u64) -> u64) {
        let here: BTreeSet<u32> = self.positions().collect();
        for step in steps {
            if step.number <= self.last_step {
                continue;
            }
            self.last_step = step.number;
            self.churn = true;
            if !here.contains(&step.position) || self.jobd.is_none() || self.stopping.is_some() {
                continue;
            }
            let (position, at_us) = (step.position, to_local(step.at_us));
            let end = |grace_ms| {
                ToJobd::StopInstance(StopInstance {
                    position,
                    step: step.number,
                    at_us,
                    grace_ms,
                    ends_job: step.ends_job,
                })
            };
            match step.action {
                Action::Start => {
                    *self.expected.entry(position).or_default() += 1;
                    let begin = StartInstance {
                        position,
                        step: step.number,
                        at_us,
                        moved_to: step.moved_to,
                        live: step.live,
                    };
                    self.send(ToJobd::StartInstance(begin));
                }
                Action::Stop => self.send(end(0)),
                // Also without a grace time, a leave is no crash.
                Action::Leave => self.send(end(self.order.grace_ms.max(1))),
            }
        }
    }

    /// Positions that have a seat here.
    pub fn positions(&self) -> impl Iterator<Item = u32> + '_ {
        self.nodes.iter().flat_map(|nodes| nodes.positions.iter().map(|(_, position)| *position))
    }

    /// Stops all instances.
    pub fn stop(&mut self, grace: Duration, reason: &str) {
        let terminate_at = Instant::now() + grace + Duration::from_millis(500);
        let stopping = StopProgress {
            reason: reason.to_owned(),
            terminate_at,
            kill_at: terminate_at + grace.max(MIN_GRACE),
        };
        if self.jobd.is_none() {
            self.over = true;
        } else if self.stopping.is_none() {
            let grace_ms = grace.as_millis() as u64;
            self.send(ToJobd::Stop(pipe::StopInstances { grace_ms, reason: reason.to_owned() }));
        }
        // A later stop can shorten the time, but not extend it.
        match &mut self.stopping {
            Some(before) if before.terminate_at <= terminate_at => {}
            slot => *slot = Some(stopping),
        }
    }

    /// Kills the job's jobd, so that the job can be removed.
    pub fn forget(&mut self) {
        self.forgotten = true;
        self.over |= self.jobd.is_none();
        if let Some(jobd) = &self.jobd {
            jobd.kill();
        }
    }

    /// Sends SIGTERM, then SIGKILL, to a jobd that does not end in time.
    pub fn enforce_stop(&mut self, now: Instant) {
        let (Some(stopping), Some(jobd)) = (&mut self.stopping, &self.jobd) else { return };
        if now >= stopping.kill_at {
            jobd.kill();
        } else if now >= stopping.terminate_at {
            jobd.terminate();
            // One SIGTERM is enough.
            stopping.terminate_at = stopping.kill_at;
        }
    }

    /// The reason to stop a job that has used up its time. `to_local` converts a time of the controller.
    pub fn timeout(&self, now: Instant, to_local: impl Fn(u64) -> u64) -> Option<String> {
        if self.jobd.is_none() || self.stopping.is_some() {
            return None;
        }
        if self.ends_at_us.is_some_and(|end| local_us() >= to_local(end).saturating_add(STOP_ORDER_US)) {
            return Some("it reached its time limit".to_owned());
        }
        self.deadline
            .filter(|deadline| now >= *deadline)
            .map(|_| format!("ran for max_seconds {}", self.order.max_seconds))
    }

    /// True if a jobd that was not taken over can send this message.
    pub fn is_plausible(&mut self, message: &FromJobd) -> bool {
        match message {
            FromJobd::Ready(_) => self.phase < Phase::Loaded || self.start.is_some(),
            FromJobd::Started(started) => {
                self.expected.contains_key(&started.position) && !self.live.contains(&started.position)
            }
            FromJobd::Ended(ended) => self.expected.contains_key(&ended.position),
            FromJobd::Returns(position) => self.order.faults == 1 && self.expected.contains_key(position),
            FromJobd::ThreadDied((position, message)) => {
                message.len() <= ThreadDied::MAX_MESSAGE_BYTES
                    && self.expected.contains_key(position)
                    && self.with_dead_threads.insert(*position)
            }
            FromJobd::Limit(limit) => {
                let most =
                    MAX_LIMIT_REPORTS.saturating_mul(self.last_step + self.order.seats.len() as u64 + 1);
                self.limit_reports += 1;
                limit.limit.len() < 64 && self.limit_reports <= most
            }
            FromJobd::Failed(_) => !self.expected.is_empty(),
            FromJobd::Lines(_) | FromJobd::Work(_) | FromJobd::Usage(_) => true,
            FromJobd::Views(views) => views.iter().all(|shown| shown.view.len() <= MAX_VIEW_BYTES),
            FromJobd::Links(_) => self.order.topology.is_some(),
        }
    }

    /// An instance has ended.
    pub fn instance_ended(&mut self, position: u32) {
        self.live.remove(&position);
        if let Some(count) = self.expected.get_mut(&position) {
            *count -= 1;
            if *count == 0 {
                self.expected.remove(&position);
            }
        }
    }

    /// Closes jobd's input if no instance is left to run.
    pub fn finish_if_done(&mut self) {
        let done = self.expected.is_empty()
            && (self.stopping.is_some() || self.phase == Phase::Running && !self.churn);
        if done && let Some(jobd) = &mut self.jobd {
            jobd.finish();
            self.input_closed = true;
        }
    }

    /// Gives up all instances and closes jobd's input.
    pub fn abandon_instances(&mut self) {
        self.expected.clear();
        self.input_closed = true;
        if let Some(jobd) = &mut self.jobd {
            jobd.finish();
        }
    }

    /// The jobd process has ended.
    pub fn jobd_exited(&mut self) {
        self.jobd = None;
        self.gateway = None;
        self.expected.clear();
        self.live.clear();
        self.over = true;
    }

    /// The results of one instance are in the spool.
    pub fn results_collected(&mut self) {
        self.collecting = self.collecting.saturating_sub(1);
    }

    /// True if no instance runs or will run again.
    pub fn is_over(&self) -> bool {
        self.over && self.jobd.is_none()
    }

    /// True if the job has no jobd and all results are in the spool.
    pub fn is_idle(&self) -> bool {
        self.jobd.is_none() && self.collecting == 0
    }

    /// True if the controller has ordered splayd to forget the job.
    pub fn is_forgotten(&self) -> bool {
        self.forgotten
    }

    /// True if the job can be removed. Until then, its folder has the results that wait for the spool.
    pub fn can_be_removed(&self) -> bool {
        self.forgotten && self.is_idle()
    }

    pub fn remove_folder(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.folder) {
            tracing::warn!(folder = %self.folder.display(), %error, "a job's folder is not removed");
        }
    }

    fn send(&mut self, order: ToJobd) {
        // After its last order, jobd may still deliver data of the emulated network.
        let Some(jobd) = self.jobd.as_ref().filter(|_| !self.input_closed) else { return };
        if !jobd.send(order) {
            // `jobd_exited` reports its end.
            tracing::warn!(job = self.order.job, "jobd does not read its orders, and is killed");
            jobd.kill();
        }
    }
}
