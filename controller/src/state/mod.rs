//! The state of the controller: splayds, jobs, and the seats that connect them. It takes events and
//! returns actions, and uses no clock, socket or store. The caller must store
//! [`State::take_changes`] before it executes the actions.

mod checked_report;
mod churn;
mod claims;
mod congestion;
mod deploy;
mod exclusive;
mod extra_steps;
mod finished;
mod group_placement;
mod history;
mod invariants;
mod job;
mod job_data;
mod links;
mod loading;
mod matching;
mod membership;
mod missed_churn;
mod outage;
mod owners;
mod placement;
mod ports;
mod queue;
mod reconcile;
mod record_growth;
mod report;
mod results;
mod run;
mod seat_hours;
mod splayds;
mod spread;
mod storage;
#[cfg(test)]
pub(crate) mod tests;
mod upgrade;
mod verdict;
mod view;
mod views;
mod wording;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use splay_import::churn::expand_schedule;
use splay_model::ListType;
use splay_model::churn::ChurnSchedule;
use splay_protocol::api::{JobEvent, JobEventKind, JobState, MissingResult, SplaydState};
use splay_protocol::session::{
    CounterRow, HostedJob, InstanceView, JobUsage, LinkLoads, LogBatch, RefusedCode, ResultPart, SplaydInfo,
    Status, ToSplayd,
};

pub use checked_report::{CheckedReport, MAX_NUMBER};
pub use finished::FinishedJob;
pub use job::{ExtraStep, Host, HostPhase, Job, JobProgress, JobSpec, NativeBuild, Outcome, Seat};
pub use links::SharedLinkLoads;
pub use membership::MembershipUpdates;
pub use owners::removed_owner;
pub use placement::{PlacementError, PlacementRequest, ReservedSeats, place_seats};
pub use reconcile::FileRequest;
use record_growth::RecordGrowth;
pub use results::{MAX_NAMED_MISSING, ReplacedResult};
use seat_hours::PastUse;
pub use seat_hours::UserLimit;
pub use splayds::{Splayd, SplaydRecord, matches};
pub use spread::{DelayHistogram, spread};
use storage::Storage;
pub use storage::{DiskRoom, StorageLimits, StoredJob};
pub use verdict::Judgement;

/// Microseconds since 1970, or a duration in microseconds.
pub type Micros = u64;

/// Converts seconds. Negative numbers and NaN become 0, large numbers the maximum.
pub fn micros(seconds: f64) -> Micros {
    (seconds * 1e6) as u64
}

/// Timeouts and intervals, in microseconds.
#[derive(Debug, Clone)]
pub struct Timing {
    /// A splayd can be offline for this time before its instances count as lost.
    pub offline_grace: Micros,
    /// The same time while most splayds are offline.
    pub outage: Micros,
    /// Time for splayds to reserve seats and fetch files.
    pub deploy: Micros,
    /// Time for splayds to load a job.
    pub load: Micros,
    /// Time between the start order and the start, so that the order reaches all splayds.
    pub start_margin: Micros,
    /// Time for the last logs and results to arrive after all instances have ended.
    pub drain: Micros,
    /// Churn steps are sent this time ahead.
    pub ahead: Micros,
    /// A scheduled job is deployed this time before its start.
    pub lead: Micros,
    /// Before a job's start, a splayd can be offline for this time before other splayds replace it.
    pub absent: Micros,
    /// A job stays in memory for this time after its end.
    pub keep: Micros,
    /// A job that has waited for seats for this time is not overtaken by later ones.
    pub overtake: Micros,
}

impl Default for Timing {
    fn default() -> Self {
        Timing {
            offline_grace: 60_000_000,
            outage: 3_600_000_000,
            deploy: 30_000_000,
            load: 60_000_000,
            start_margin: 1_000_000,
            drain: 30_000_000,
            ahead: 5_000_000,
            lead: 15_000_000,
            absent: 10_000_000,
            keep: 600_000_000,
            overtake: 1_800_000_000,
        }
    }
}

/// Event that changes the state.
#[derive(Debug, Clone)]
pub enum Event {
    /// A splayd was authenticated.
    Connected {
        /// Identifier from its enrolment.
        splayd: String,
        /// Record of a new splayd, which is already in the store.
        enrolled: Option<Box<SplaydRecord>>,
        /// Description that it sent with its `Hello`.
        info: Box<SplaydInfo>,
        /// Jobs that it hosts.
        jobs: Vec<HostedJob>,
        /// Random identifier of its process.
        incarnation: String,
        /// Numbers of the first report that it still has, and of its last one; 0: unknown.
        reports: (u64, u64),
        /// IP address of its connection.
        peer: String,
    },
    /// The session of a splayd has ended.
    Disconnected(String),
    /// Load and free resources of a splayd's machine.
    Status(String, Status),
    /// Numbered report of a splayd.
    Report(String, CheckedReport),
    /// Load that a job's instances put on the links of their emulated network.
    Links(String, LinkLoads),
    /// Usage of the instances that run on a splayd.
    Usage(String, JobUsage),
    /// An ephemeral splayd ends.
    Left(String),
    /// Files that a splayd is missing: splayd, job, digests.
    NeedFiles(String, String, Vec<String>),
    /// The session of a splayd has sent parts of files, and more wait.
    SendingFiles(String),
    /// A user submits a job. The churn schedule can be expanded in advance, because that takes
    /// time.
    Submit(Box<JobSpec>, Option<ChurnSchedule>),
    /// A user ends a job.
    Kill {
        /// Identifier of the job to end.
        job: String,
        /// Text for people.
        reason: String,
        /// Time for `job.on_stop` hooks; absent: the value of the submission.
        grace_us: Option<Micros>,
    },
    /// A user requests the views of a job's instances.
    Look(String),
    /// The logs and results of a job are no longer needed.
    Remove {
        /// Identifier of the ended job.
        job: String,
        /// Text for people.
        why: String,
    },
    /// An administrator revokes a splayd.
    Revoke(String),
    /// An administrator removes a splayd that does not run any more.
    Forget(String),
    /// An administrator sets the labels of a splayd.
    Label(String, BTreeMap<String, String>),
    /// An administrator decides whether a splayd takes new instances.
    Drain(String, bool),
    /// Limits of users, by name.
    UserLimits(BTreeMap<String, UserLimit>),
    /// There is no user of this name any more.
    UserRemoved(String),
    /// A client has a copy of parts of a finished job.
    Fetched(String, splay_protocol::api::Fetched),
    /// The record of a job whose data were removed makes room for new submissions.
    ForgetJob(String),
    /// A result file of a job has taken the place of an earlier one with its name.
    ResultReplaced(String, ReplacedResult),
    /// A result file of a job had room, and cannot be written.
    ResultFailed(String, MissingResult),
    /// A finished job's checks have been judged.
    Judged(String, Judgement),
    /// Free space of the disk.
    DiskRoom(DiskRoom),
    /// A timer is due, or reports were applied.
    Tick,
}

/// Reason why an event was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejected {
    /// The job is neither in memory nor in the store.
    #[error("there is no job `{0}`")]
    NoJob(String),
    /// The splayd is unknown or was revoked.
    #[error("there is no splayd `{0}`")]
    NoSplayd(String),
    /// The job has ended.
    #[error("job `{0}` is over: {1}")]
    Over(String, &'static str),
    /// The job must have ended first.
    #[error("job `{0}` is {1}: end it first, with `splay kill`")]
    Active(String, &'static str),
    /// The submission is not valid.
    #[error("{0}")]
    Submission(String),
    /// A user has this many queued jobs, and may have no more.
    #[error(
        "{0} has {1} queued jobs, and no more are allowed (the controller's option max_queued_jobs): \
         wait until some have started, or end some with `splay kill`"
    )]
    QueueFull(String, usize),
    /// The splayd has a session.
    #[error("splayd `{0}` is online: end it there first, or revoke it")]
    Online(String),
    /// The state has the change, and the store has no room for it.
    #[error("the controller's disk is full: the change takes effect when there is room")]
    Delayed,
    /// The splayd does not follow the protocol.
    #[error("{0}")]
    Protocol(String),
}

/// Action for the caller. Actions must be executed in order.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Send a message that only this splayd gets.
    Send(String, Box<ToSplayd>),
    /// Send a splayd its node list. All splayds of the job share the encoded list.
    SendNodes(String, Arc<SharedNodeList>, Vec<(u32, u32)>),
    /// Send a splayd a message that other splayds get too. It is already encoded.
    SendEncoded(String, Arc<[u8]>),
    /// Send files to a splayd, by digest.
    SendFiles(String, FileRequest),
    /// Close the session of a splayd.
    Close(String, RefusedCode, String),
    /// Acknowledge the reports of a splayd up to this number.
    Ack(String, u64),
    /// Give a join token one use back.
    ReturnUse(String),
    /// Store and publish an event of a job.
    Event(String, JobEvent),
    /// Store and publish log lines.
    Logs(String, u64, LogBatch),
    /// Store a splayd's change of state.
    Availability(String, Micros, SplaydState),
    /// Store a part of a result file.
    Result(ResultPart),
    /// Remove an earlier version of a result file that is left out, and store the name of the file if `named`.
    LeaveOutResult {
        /// Identifier of the job.
        job: String,
        /// The file.
        file: MissingResult,
        /// False if the job has too many such files.
        named: bool,
    },
    /// Add to what a job's instances did in each second.
    Counters(String, Vec<CounterRow>),
    /// Store what instances of a job show of themselves.
    Views(String, Vec<InstanceView>),
    /// Store the summary of an ended job.
    Finished(Box<FinishedJob>),
    /// Remove the logs and results of a job.
    RemoveJobData(String),
    /// Remove all rows of a job.
    ForgetJob(String),
}

/// Part of a `Nodes` message that is the same for all splayds of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedNodeList {
    /// Identifier of the job.
    pub job: String,
    /// Node list in bencode.
    pub nodes: Vec<u8>,
    /// The same list compressed, if it is long.
    pub packed: Option<Vec<u8>>,
    /// Rule by which each instance's list is chosen.
    pub list_type: ListType,
    /// Nodes in the list of an instance; 0: all.
    pub list_size: u32,
}

/// Changes to store.
#[derive(Debug, Default, PartialEq)]
pub struct Changes {
    /// New jobs.
    pub specs: Vec<JobSpec>,
    /// Jobs with new progress.
    pub progress: Vec<(String, JobProgress)>,
    /// Changed hosts: job, splayd, host.
    pub hosts: Vec<(String, String, Host)>,
    /// Records of new and changed splayds.
    pub splayds: Vec<SplaydRecord>,
    /// Number of the last report, by splayd.
    pub sequences: Vec<(String, u64)>,
}

/// Timer of the state.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Checks the queued jobs.
    Queue,
    /// Checks a job.
    Job(String),
    /// Checks whether a splayd was offline for too long.
    Splayd(String),
}

/// The controller's state.
#[derive(Debug)]
pub struct State {
    timing: Timing,
    splayds: BTreeMap<String, Splayd>,
    /// Offline splayds. They are few, and each job that deploys or loads checks them.
    offline: BTreeSet<String>,
    /// No splayd is lost before this time, because most splayds were offline a moment ago.
    outage_until: Micros,
    jobs: BTreeMap<String, Job>,
    /// Queued jobs by time of submission.
    queue: BTreeSet<(Micros, String)>,
    /// Most queued jobs of one user.
    max_queued_jobs: usize,
    /// Time from which a review of the queue tries every kind of job.
    next_full_review: Micros,
    /// Jobs that each splayd hosts or has to forget.
    hosting: BTreeMap<String, BTreeSet<String>>,
    timers: BTreeSet<(Micros, Timer)>,
    /// Restarted splayds that have lost jobs, and whose earlier reports are still arriving.
    restarted: BTreeMap<String, RestartedSplayd>,
    actions: Vec<Action>,
    changed: ChangedKeys,
    /// Time at which this controller began to lead.
    began: Micros,
    /// Limits of users, by name.
    user_limits: BTreeMap<String, UserLimit>,
    /// Use of the testbed by jobs that have left memory.
    past_use: PastUse,
    storage: Storage,
    records: RecordGrowth,
    /// Fraction of the splayds that exclusive jobs may keep together.
    exclusive_share: f64,
    /// Log lines that splayds have sent since this controller began to lead.
    received_lines: u64,
    last_check: invariants::LastCheck,
}

/// A restarted splayd and the jobs that it has lost. Its earlier reports are handled first.
#[derive(Debug)]
struct RestartedSplayd {
    /// With the reason, for people.
    jobs: BTreeMap<String, &'static str>,
    last_report: u64,
    /// The state does not wait for the reports longer than this.
    until: Micros,
}

#[derive(Debug, Default)]
struct ChangedKeys {
    specs: BTreeSet<String>,
    progress: BTreeSet<String>,
    hosts: BTreeSet<(String, String)>,
    splayds: BTreeSet<String>,
    sequences: BTreeSet<String>,
    /// Jobs that leave memory.
    leaving: Vec<Job>,
}

impl State {
    /// Builds the state from the store. All splayds start as offline.
    pub fn new(
        timing: Timing,
        limits: StorageLimits,
        splayds: Vec<Splayd>,
        jobs: Vec<Job>,
        now: Micros,
    ) -> State {
        let offline = splayds.iter().filter(|splayd| splayd.state == SplaydState::Offline);
        let mut state = State {
            timing,
            offline: offline.map(|splayd| splayd.record.id.clone()).collect(),
            splayds: splayds.into_iter().map(|splayd| (splayd.record.id.clone(), splayd)).collect(),
            outage_until: 0,
            jobs: BTreeMap::new(),
            queue: BTreeSet::new(),
            max_queued_jobs: usize::MAX,
            next_full_review: 0,
            hosting: BTreeMap::new(),
            timers: BTreeSet::new(),
            restarted: BTreeMap::new(),
            actions: Vec::new(),
            changed: ChangedKeys::default(),
            began: now,
            user_limits: BTreeMap::new(),
            past_use: PastUse::default(),
            storage: Storage::new(limits),
            records: RecordGrowth::default(),
            exclusive_share: 1.0,
            received_lines: 0,
            last_check: invariants::LastCheck::default(),
        };
        for job in jobs {
            let id = job.spec.id.clone();
            if job.progress.state == JobState::Queued {
                state.queue.insert((job.spec.submitted_us, id.clone()));
            }
            for (splayd, host) in &job.hosts {
                if let Some(splayd) = state.splayds.get_mut(splayd).filter(|_| host.phase.holds()) {
                    splayd.used += host.seats.len() as u32;
                    splayd.kept_for = job.spec.submission.exclusive.then(|| id.clone());
                }
                state.hosting.entry(splayd.clone()).or_default().insert(id.clone());
            }
            if job.progress.state.is_final() {
                state.timers.insert((now, Timer::Job(id.clone())));
            } else if job.progress.state == JobState::Queued {
                let deadline = job.progress.deadline_us.filter(|at| *at > now);
                state.timers.extend(deadline.map(|at| (at, Timer::Job(id.clone()))));
                state.timers.insert((now, Timer::Queue));
            } else {
                let deadline = job.progress.deadline_us.into_iter();
                let looks = deadline.chain([now, now + state.timing.absent]);
                state.timers.extend(looks.map(|at| (at, Timer::Job(id.clone()))));
            }
            state.add_loaded_job(&job);
            state.jobs.insert(id, job);
        }
        // Splayds get time to reconnect before the state decides without them.
        let lost = now + state.timing.offline_grace;
        for splayd in state.splayds.values().filter(|splayd| splayd.state == SplaydState::Offline) {
            state.timers.insert((lost, Timer::Splayd(splayd.record.id.clone())));
        }
        state
    }

    /// Applies an event. After reports, the caller must also apply an [`Event::Tick`].
    pub fn apply(&mut self, now: Micros, event: Event) -> Result<(), Rejected> {
        let report = matches!(event, Event::Report(..));
        let result = match event {
            Event::Connected { splayd, enrolled, info, jobs, incarnation, reports, peer } => {
                let result = self.splayd_connected(now, &splayd, enrolled, *info, (incarnation, peer));
                if result.is_ok() {
                    self.reconcile(now, &splayd, jobs, reports);
                    self.review_queue_soon(now);
                }
                result
            }
            Event::Disconnected(splayd) => self.splayd_disconnected(now, &splayd),
            Event::Status(splayd, status) => self.set_status(now, &splayd, status),
            Event::Report(splayd, report) => self.report(now, &splayd, report),
            Event::Links(splayd, loads) => {
                self.link_loads(now, &splayd, loads);
                Ok(())
            }
            Event::Usage(splayd, usage) => {
                self.set_current_usage(&splayd, usage);
                Ok(())
            }
            Event::Left(splayd) => {
                self.forget_if_ephemeral(now, &splayd);
                Ok(())
            }
            Event::NeedFiles(splayd, job, digests) => self.need_files(&splayd, &job, digests),
            Event::SendingFiles(splayd) => {
                self.note_congestion(now, &splayd);
                Ok(())
            }
            Event::Submit(spec, churn) => self.submit(now, *spec, churn),
            Event::Kill { job, reason, grace_us } => self.kill(now, &job, &reason, grace_us),
            Event::Look(job) => self.look(now, &job),
            Event::Remove { job, why } => self.remove_job_data(now, &job, &why),
            Event::Revoke(splayd) => self.revoke(now, &splayd),
            Event::Forget(splayd) => self.forget(now, &splayd),
            Event::Label(splayd, labels) => self.set_labels(now, &splayd, labels),
            Event::Drain(splayd, drained) => self.set_drained(now, &splayd, drained),
            Event::UserLimits(limits) => {
                self.set_user_limits(now, limits);
                Ok(())
            }
            Event::UserRemoved(name) => {
                self.remove_user(now, &name);
                Ok(())
            }
            Event::Fetched(job, fetched) => {
                self.note_fetched(&job, fetched);
                Ok(())
            }
            Event::ForgetJob(job) => self.forget_job(now, &job),
            Event::ResultReplaced(job, replaced) => {
                self.release_result(&job, replaced);
                Ok(())
            }
            Event::ResultFailed(job, file) => {
                self.release_result(&job, ReplacedResult::Stored { bytes: file.bytes });
                self.leave_out_result(now, &job, file);
                Ok(())
            }
            Event::Judged(job, judgement) => {
                self.set_judgement(now, &job, judgement);
                Ok(())
            }
            Event::DiskRoom(room) => {
                self.set_disk_room(room);
                Ok(())
            }
            Event::Tick => Ok(()),
        };
        // Thousands of reports can arrive together, and the check of a job takes time in proportion
        // to its hosts. The next tick checks each job once.
        if !report {
            self.run_timers(now);
        }
        if splay_model::invariants::are_checked() {
            self.check_invariants(now);
        }
        result
    }

    /// Time of the next [`Event::Tick`].
    pub fn next_deadline(&self) -> Option<Micros> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Returns the actions. The caller must store the changes first.
    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    /// Returns the changes to store.
    pub fn take_changes(&mut self) -> Changes {
        let changed = std::mem::take(&mut self.changed);
        let leaving: BTreeMap<&str, &Job> =
            changed.leaving.iter().map(|job| (job.spec.id.as_str(), job)).collect();
        let job = |id: &String| self.jobs.get(id).or_else(|| leaving.get(id.as_str()).copied());
        let host = |(id, splayd): (String, String)| {
            let host = job(&id)?.hosts.get(&splayd)?.clone();
            Some((id, splayd, host))
        };
        Changes {
            specs: changed.specs.iter().filter_map(job).map(|job| job.spec.clone()).collect(),
            progress: changed
                .progress
                .into_iter()
                .filter_map(|id| Some((job(&id)?.progress.clone(), id)))
                .map(|(progress, id)| (id, progress))
                .collect(),
            hosts: changed.hosts.into_iter().filter_map(host).collect(),
            splayds: changed
                .splayds
                .iter()
                .filter_map(|id| self.splayds.get(id))
                .map(|splayd| splayd.record.clone())
                .collect(),
            sequences: changed
                .sequences
                .into_iter()
                .filter_map(|id| Some((self.splayds.get(&id)?.sequence, id)))
                .map(|(sequence, id)| (id, sequence))
                .collect(),
        }
    }

    /// Log lines that splayds have sent since this controller began to lead.
    pub fn received_lines(&self) -> u64 {
        self.received_lines
    }

    /// Returns all splayds by identifier, including offline ones.
    pub fn splayds(&self) -> &BTreeMap<String, Splayd> {
        &self.splayds
    }

    /// Returns the jobs in memory by identifier.
    pub fn jobs(&self) -> &BTreeMap<String, Job> {
        &self.jobs
    }

    fn run_timers(&mut self, now: Micros) {
        while let Some((at, timer)) = self.timers.first().cloned().filter(|(at, _)| *at <= now) {
            self.timers.remove(&(at, timer.clone()));
            match timer {
                Timer::Queue => self.review_queue(now),
                Timer::Job(job) => self.review_job(now, &job),
                Timer::Splayd(splayd) => self.offline_too_long(now, &splayd),
            }
        }
    }

    fn set_timer(&mut self, at: Micros, timer: Timer) {
        self.timers.insert((at, timer));
    }

    /// Checks a job at the next event that is not a report.
    fn review_job_soon(&mut self, now: Micros, id: &str) {
        self.set_timer(now, Timer::Job(id.to_owned()));
    }

    fn send(&mut self, splayd: &str, message: ToSplayd) {
        if self.splayds.get(splayd).is_some_and(|splayd| splayd.state == SplaydState::Online) {
            self.actions.push(Action::Send(splayd.to_owned(), Box::new(message)));
        }
    }

    /// Changes the state of a job.
    fn set_job_state(&mut self, now: Micros, id: &str, to: JobState, why: String, deadline: Option<Micros>) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        let queued = (job.spec.submitted_us, id.to_owned());
        if job.progress.state == to && job.progress.why == why {
            // The history needs no second entry, but a new deadline still counts.
            if deadline != job.progress.deadline_us {
                self.extend_deadline(now, id, deadline);
            }
            return;
        }
        if splay_model::invariants::are_checked() {
            invariants::check_transition(id, job.progress.state, to);
        }
        let stopped = if job.progress.state == JobState::Stopping { job.progress.since_us } else { now };
        let kill_cause = job.progress.kill_cause;
        job.progress.state = to;
        job.progress.why.clone_from(&why);
        job.progress.since_us = now;
        job.progress.deadline_us = deadline;
        if to.is_final() {
            job.progress.ended_us = Some(now);
        }
        // Seats that were kept for it are free for later jobs.
        if to != JobState::Queued && job.waits_since.take().is_some() {
            self.review_queue_soon(now);
        }
        if to == JobState::Queued {
            self.queue.insert(queued)
        } else {
            self.queue.remove(&queued)
        };
        if let Some(deadline) = deadline {
            self.set_timer(deadline, Timer::Job(id.to_owned()));
        }
        if to.is_final() {
            self.note_missed_churn(now, id, stopped);
        }
        self.add_event(now, id, JobEventKind::State { state: to, why, kill_cause });
        if to.is_final() {
            self.set_timer(now.saturating_add(self.timing.keep), Timer::Job(id.to_owned()));
            let hosts: Vec<String> = self.jobs[id].hosts.keys().cloned().collect();
            hosts.iter().for_each(|splayd| self.record_interruption(id, splayd));
            hosts.iter().for_each(|splayd| self.release_host(now, id, splayd));
        }
    }

    /// Ends a splayd's part of a job.
    fn release_host(&mut self, now: Micros, id: &str, splayd: &str) {
        let Some(host) = self.jobs.get_mut(id).and_then(|job| job.hosts.get_mut(splayd)) else { return };
        if host.phase == HostPhase::Released {
            return;
        }
        let held = if host.phase.holds() { host.seats.len() as u32 } else { 0 };
        host.phase = HostPhase::Released;
        self.changed.hosts.insert((id.to_owned(), splayd.to_owned()));
        self.free_seats(now, splayd, held);
        self.send(splayd, ToSplayd::Forget(splay_protocol::session::JobRef { job: id.to_owned() }));
    }

    fn free_seats(&mut self, now: Micros, splayd: &str, seats: u32) {
        if let Some(splayd) = self.splayds.get_mut(splayd).filter(|_| seats > 0) {
            splayd.used = splayd.used.saturating_sub(seats);
            // An exclusive job was alone on it.
            splayd.kept_for = splayd.kept_for.take().filter(|_| splayd.used > 0);
            self.review_queue_soon(now);
        }
    }

    /// Checks the queue soon, because seats may be free. Several calls cause one check.
    fn review_queue_soon(&mut self, now: Micros) {
        if !self.queue.is_empty() && self.next_queue_review(now).is_none() {
            self.set_timer(now + SOON, Timer::Queue);
        }
    }

    /// The time of the queue's next review, if that is soon.
    fn next_queue_review(&self, now: Micros) -> Option<Micros> {
        let mut soon = self.timers.iter().take_while(|(at, _)| *at <= now + SOON);
        soon.find(|(_, timer)| *timer == Timer::Queue).map(|(at, _)| *at)
    }
}

/// Each review surveys all splayds, so the events of this period share one.
const SOON: Micros = 100_000;
