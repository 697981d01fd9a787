//! The jobs on this splayd: executes the controller's orders, handles messages from jobd
//! processes, and reports events. One task owns all jobs and never blocks.

mod conditions;
mod counters;
mod deploy;
mod job;
mod ledger;
mod recovery;
mod results;
mod seats;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use splay_model::host::HostRecord;
use splay_protocol::session::{
    CounterRow, Counters, Event, HostedJob, InstanceView, JobUsage, Phase, Probe, Settings, ShippedFile,
    Status, ToController, ToSplayd, Views, Welcome,
};
use tokio::sync::{mpsc, watch};

use crate::clock::local_us;
use crate::config::Config;
use crate::confine::cgroup::ControlGroups;
use crate::file_cache::FileCache;
use crate::jobd_process::{JobdEvent, JobdEventKind};
use crate::pipe::USAGES_PER_MESSAGE;
use crate::ports::PortAllocator;
use crate::session::{ControllerAddress, SharedState};
use crate::status;
use job::LocalJob;
pub use results::ResultsCollected;

/// A power failure can lose the reports of this time that have not reached the controller.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// While it hosts jobs, a splayd probes the controller this often, to keep its clock close and to notice outages.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// Ends of the channels that connect the host with the other parts.
#[derive(Debug)]
pub struct HostChannels {
    /// Unnumbered messages for the session.
    pub messages: mpsc::Sender<ToController>,
    /// Hosted jobs, for the session's next `Hello`.
    pub hosted: watch::Sender<Vec<HostedJob>>,
    /// Sender for the events of jobd processes.
    pub jobd_events: mpsc::Sender<JobdEvent>,
    /// Sender for the tasks that collect results.
    pub collected: mpsc::Sender<ResultsCollected>,
    /// Controller that serves the key stores of jobs.
    pub controller: Arc<ControllerAddress>,
}

/// All jobs of a splayd.
#[derive(Debug)]
pub struct JobHost {
    config: Arc<Config>,
    shared: Arc<SharedState>,
    channels: HostChannels,
    jobs: BTreeMap<String, LocalJob>,
    ports: PortAllocator,
    files: FileCache,
    settings: Settings,
    folder: PathBuf,
    generation: u64,
    next_status: Instant,
    next_sync: Instant,
    next_probe: Instant,
    /// The correction of the clock that the jobs have.
    correction_us: i64,
    record: HostRecord,
    /// Parent of the jobs' control groups.
    groups: Option<ControlGroups>,
    /// True if splayd ends and accepts no more jobs.
    ending: bool,
}

impl JobHost {
    /// Starts without jobs. [`JobHost::recover`] handles those of an earlier process.
    pub fn new(config: Arc<Config>, shared: Arc<SharedState>, channels: HostChannels) -> io::Result<JobHost> {
        let folder = config.data_directory.join("jobs");
        splay_files::private::create_own_folder(&folder)?;
        let files = FileCache::open(&config.data_directory.join("cache"), config.cache_bytes)?;
        let ports = PortAllocator::new(config.ports.0, config.ports.1)?;
        Ok(JobHost {
            record: splay_drivers::system::host::record(config.name.clone(), &config.data_directory),
            config,
            shared,
            channels,
            jobs: BTreeMap::new(),
            ports,
            files,
            settings: Settings::default(),
            folder,
            generation: 0,
            next_status: Instant::now(),
            next_sync: Instant::now(),
            next_probe: Instant::now(),
            correction_us: 0,
            groups: ControlGroups::open(),
            ending: false,
        })
    }

    /// Reports an event that happened at this local time.
    fn report(&self, local_us: u64, event: Event) {
        let at_us = self.shared.clock().to_controller(event.job(), local_us);
        self.shared.spool().add(at_us, event);
        self.shared.spooled.notify_waiters();
    }

    /// Sends a message that may be lost.
    pub fn send_unnumbered(&self, message: ToController) {
        if self.channels.messages.try_send(message).is_err() {
            tracing::debug!("a message is dropped: the session does not keep up");
        }
    }

    /// Passes the list of hosted jobs to the session.
    fn publish_hosted_jobs(&self) {
        let hosted = |(id, job): (&String, &LocalJob)| HostedJob {
            job: id.clone(),
            phase: job.phase,
            last_step: job.last_step,
        };
        self.channels.hosted.send_replace(self.jobs.iter().map(hosted).collect());
    }

    /// Handles a new session.
    pub fn session_opened(&mut self, welcome: Welcome) {
        self.apply_settings(welcome.settings);
        self.next_status = Instant::now();
        for (id, job) in &self.jobs {
            self.request_files(id, job);
        }
    }

    /// Applies settings of the controller, also to running instances.
    fn apply_settings(&mut self, settings: Settings) {
        let changed = settings.blacklist != self.settings.blacklist;
        self.settings = settings;
        let hosts = self.blacklist();
        for job in self.jobs.values_mut().filter(|_| changed) {
            job.send_blacklist(hosts.clone());
        }
    }

    /// Hosts that no instance may contact, from this splayd's configuration and the controller.
    fn blacklist(&self) -> Vec<String> {
        self.config.blacklist.iter().chain(&self.settings.blacklist).cloned().collect()
    }

    /// Executes an order of the controller.
    pub fn handle_order(&mut self, order: ToSplayd) {
        match order {
            ToSplayd::Deploy(order) => {
                // An idle splayd probes rarely, and either clock may have jumped since.
                self.send_unnumbered(ToController::Probe(Probe { sent_us: local_us() }));
                self.deploy(order);
            }
            ToSplayd::MoveSeats(order) => {
                self.with_job(&order.job, |host, job| host.deploy_elsewhere(job, &order))
            }
            ToSplayd::File(part) => self.add_file_part(&part),
            ToSplayd::Nodes(nodes) => self.with_job(&nodes.job.clone(), |_, job| job.set_nodes(nodes)),
            ToSplayd::Live(live) => self.with_job(&live.job.clone(), |_, job| job.send_live_nodes(live)),
            ToSplayd::Links(sums) => self.with_job(&sums.job.clone(), |_, job| job.send_link_loads(sums)),
            ToSplayd::Look(look) => self.with_job(&look.job, |_, job| job.look()),
            ToSplayd::Load(load) => self.load_job(&load.job),
            ToSplayd::Start(start) => self.with_job(&start.job.clone(), |host, job| {
                host.shared.clock().start_job(&start.job);
                let local = host.shared.clock().to_local(&start.job, start.at_us);
                job.start(start, local);
                host.report_conditions(job);
                // Until the start, the other seats were in reserve.
                for seat in job.unused_seats() {
                    if let Some(port) = job.seats.remove(&seat) {
                        host.ports.release(port);
                    }
                }
            }),
            ToSplayd::Agenda(agenda) => self.with_job(&agenda.job.clone(), |host, job| {
                let clock = host.shared.clock();
                job.add_steps(agenda.steps, |at_us| clock.to_local(&agenda.job, at_us));
            }),
            ToSplayd::Stop(stop) => self.with_job(&stop.job.clone(), |_, job| {
                job.stop(Duration::from_millis(stop.grace_ms), &stop.reason);
            }),
            ToSplayd::Forget(forget) => self.with_job(&forget.job, |_, job| job.forget()),
            ToSplayd::Settings(settings) => self.apply_settings(settings),
            ToSplayd::Challenge(_)
            | ToSplayd::Welcome(_)
            | ToSplayd::Refused(_)
            | ToSplayd::Ack(_)
            | ToSplayd::Notice(_)
            | ToSplayd::NoRoom(_)
            | ToSplayd::ProbeReply(_) => {}
        }
        self.publish_hosted_jobs();
    }

    /// Calls `act` with a job. Ignores a job that was already forgotten.
    fn with_job(&mut self, id: &str, act: impl FnOnce(&mut JobHost, &mut LocalJob)) {
        let Some(mut job) = self.jobs.remove(id) else {
            tracing::debug!(job = id, "an order for a job that is not here");
            return;
        };
        act(self, &mut job);
        self.report_if_done(id, &mut job);
        if job.can_be_removed() {
            self.release_seats(&mut job);
            job.remove_folder();
            if let Some(order) = job.redeploy.take() {
                self.deploy(*order);
            }
        } else {
            self.jobs.insert(id.to_owned(), job);
        }
    }

    /// Handles an event of a jobd process.
    pub fn handle_jobd_event(&mut self, from: JobdEvent) {
        let JobdEvent { job: id, generation, kind } = from;
        self.with_job(&id, |host, job| {
            if job.generation() != Some(generation) {
                return;
            }
            match kind {
                JobdEventKind::Message(message) => host.handle_jobd_message(&id, job, message),
                JobdEventKind::Exited(exit) => host.jobd_exited(&id, job, &exit),
            }
        });
        self.publish_hosted_jobs();
    }

    /// The results of an instance are in the spool.
    pub fn results_collected(&mut self, collected: &ResultsCollected) {
        self.with_job(&collected.job, |_, job| job.results_collected());
        self.publish_hosted_jobs();
    }

    /// Checks deadlines. The daemon calls this several times a second.
    pub fn tick(&mut self) {
        let now = Instant::now();
        self.correct_clocks();
        let ids: Vec<String> = self.jobs.keys().cloned().collect();
        for id in ids {
            self.with_job(&id, |host, job| {
                // One message per tick is enough, however often jobd reports.
                if let Some(loads) = job.link_loads.take() {
                    host.send_unnumbered(ToController::Links(loads));
                }
                let instances: Vec<_> = std::mem::take(&mut job.usage).into_iter().collect();
                for part in instances.chunks(USAGES_PER_MESSAGE) {
                    host.send_unnumbered(ToController::Usage(JobUsage {
                        job: id.clone(),
                        instances: part.to_vec(),
                    }));
                }
                if let Some(reason) = job.timeout(now, |at_us| host.shared.clock().to_local(&id, at_us)) {
                    job.stop(Duration::from_millis(job.order.grace_ms), &reason);
                }
                job.enforce_stop(now);
                host.report_conditions(job);
            });
        }
        self.publish_hosted_jobs();
        if let Some(groups) = &self.groups {
            groups.remove_ended();
        }
        if now >= self.next_status {
            self.send_status(now);
        }
        if now >= self.next_probe && !self.is_idle() {
            self.next_probe = now + PROBE_INTERVAL;
            self.send_unnumbered(ToController::Probe(Probe { sent_us: local_us() }));
        }
        if now >= self.next_sync {
            self.next_sync = now + SYNC_INTERVAL;
            if self.files.is_trim_due() {
                self.trim_cache();
            }
            self.shared.spool().retry_disk();
            let at_us = self.shared.clock().controller_now_us();
            self.shared.spool().resume_if_idle(at_us);
            self.shared.spooled.notify_waiters();
            self.sync_spool();
            results::offer_again(&self.shared);
        }
    }

    /// Gives programs the time of the reference clock.
    fn correct_clocks(&mut self) {
        let mut clock = self.shared.clock();
        clock.retain_jobs(|id| self.jobs.contains_key(id));
        let offset_us = clock.correction_us();
        drop(clock);
        if std::mem::replace(&mut self.correction_us, offset_us) != offset_us {
            self.jobs.values_mut().for_each(|job| job.correct_clock(offset_us));
        }
    }

    /// Synchronises the spool without blocking this task.
    fn sync_spool(&self) {
        match self.shared.spool().take_unsynced() {
            Ok(files) if files.is_empty() => {}
            Ok(files) => drop(tokio::task::spawn_blocking(move || {
                if let Err(error) = files.iter().try_for_each(std::fs::File::sync_data) {
                    tracing::warn!(%error, "the spool is not synchronised");
                }
            })),
            Err(error) => tracing::warn!(%error, "the spool is not synchronised"),
        }
    }

    fn send_status(&mut self, now: Instant) {
        let seconds = match self.settings.status_seconds {
            0 => self.config.status_seconds,
            seconds => seconds,
        };
        self.next_status = now + Duration::from_secs(seconds.into());
        let disk_full = self.is_disk_full().into();
        let status = Status {
            free_instances: self.free_seats(),
            clock: self.shared.clock().best_sample(),
            spool_bytes: self.shared.spool().waiting_bytes(),
            disk_full,
            ..status::read_status(&self.config.data_directory)
        };
        self.send_unnumbered(ToController::Status(status));
    }

    /// True if the disk has no room for another job.
    fn is_disk_full(&self) -> bool {
        self.shared.spool().is_disk_full() || status::is_disk_full(&self.config.data_directory)
    }

    fn free_seats(&self) -> u32 {
        let taken: usize = self.jobs.values().map(|job| job.seats.len()).sum();
        self.config.max_instances.saturating_sub(taken as u32)
    }

    /// A job with these instances gets this fraction of the last room in the spool and on the disk. Spare seats do not count,
    /// because other jobs get them.
    fn seat_fraction(&self, instances: usize) -> f64 {
        instances as f64 / f64::from(self.config.max_instances)
    }

    /// Reports the work of a job's instances.
    fn report_counters(&self, id: &str, rows: Vec<CounterRow>) {
        if !rows.is_empty() {
            self.report(local_us(), Event::Counters(Counters { job: id.to_owned(), rows }));
        }
    }

    /// Reports what instances show of themselves.
    fn report_views(&self, id: &str, mut views: Vec<InstanceView>) {
        let clock = self.shared.clock();
        views.iter_mut().for_each(|shown| shown.at_us = clock.to_controller(id, shown.at_us));
        drop(clock);
        self.report(local_us(), Event::Views(Views { job: id.to_owned(), views }));
    }

    /// Reports a job as done when no more reports can follow, or the controller does not wait for them.
    fn report_if_done(&mut self, id: &str, job: &mut LocalJob) {
        job.finish_if_done();
        let is_uploading = job.collecting > 0 || self.shared.spool().has_backlog(id);
        if job.is_over() && (!is_uploading || job.is_forgotten()) && job.phase != Phase::Ended {
            job.phase = Phase::Ended;
            self.report_counters(id, job.counters.finish());
            let sequence = self.shared.spool().next_number();
            job.ledger.job_done(sequence);
            self.report(local_us(), Event::Done(splay_protocol::session::JobReady { job: id.to_owned() }));
            self.release_seats(job);
        }
    }

    /// Stops all jobs, because splayd ends.
    pub fn stop_all(&mut self) {
        self.ending = true;
        let grace = Duration::from_secs(self.config.grace_seconds.into());
        let ids: Vec<String> = self.jobs.keys().cloned().collect();
        for id in ids {
            self.with_job(&id, |_, job| job.stop(grace, "splayd was stopped"));
        }
        self.publish_hosted_jobs();
    }

    /// True if all jobs have ended, and their reports are in the spool.
    pub fn is_idle(&self) -> bool {
        self.jobs.values().all(|job| job.phase == Phase::Ended && job.is_idle())
    }

    /// Longest time that a stopped job needs to end.
    pub fn max_stop_time(&self) -> Duration {
        Duration::from_secs(2 * u64::from(self.config.grace_seconds) + 2)
    }

    /// Deletes the folders of the jobs whose results are in the spool. The next start sends the others. The daemon calls this last.
    pub fn remove_folders(&mut self) {
        self.sync_spool();
        for job in self.jobs.values_mut().filter(|job| job.is_idle()) {
            job.remove_folder();
        }
    }

    fn trim_cache(&mut self) {
        let needed: BTreeSet<String> =
            awaited_files(&self.jobs).iter().map(|file| file.sha256.clone()).collect();
        if let Err(error) = self.files.trim(&needed, 0) {
            tracing::warn!(%error, "the cache of files cannot be trimmed");
        }
    }
}

/// All files of the jobs that wait for one of them.
fn awaited_files(jobs: &BTreeMap<String, LocalJob>) -> Vec<&ShippedFile> {
    jobs.values().filter(|job| !job.missing.is_empty()).flat_map(|job| &job.order.files).collect()
}
