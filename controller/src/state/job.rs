//! Data of one job: its description, its progress, and the splayds that host its instances. The
//! decisions are in `deploy`, `run` and `churn`.
//!
//! From `queued` a job goes to one of `deploying`, `refused`, `queue_timeout`, `killed`. From `deploying` a
//! job goes to one of `loading`, `queued`, `failed`, `killed`. From `loading` a job goes to one of
//! `starting`, `deploying`, `queued`, `failed`, `killed`. From `starting` a job goes to one of `running`,
//! `stopping`. From `running` a job goes to one of `ended`, `failed`, `stopping`. From `stopping` a job goes
//! to one of `killed`, `ended`, `failed`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use splay_model::Node;
use splay_model::churn::{ChurnProgress, ChurnSchedule};
use splay_model::message_kind::CountsByKind;
use splay_model::seed::Seed;
use splay_protocol::api::{FileInfo, InstanceState, JobState, KillCause, LogsInfo};
use splay_protocol::release::RELEASE;
use splay_protocol::session::{Ending, EtcdAccess, UsageTotals};
use splay_protocol::submission::Submission;

use super::spread::DelayHistogram;
use super::{MembershipUpdates, Micros, SharedLinkLoads};
use crate::stored::{
    List, Optional, StoredEnding, StoredEtcdAccess, StoredFile, StoredInstanceState, StoredJobState,
    StoredKillCause, StoredLogsInfo, StoredSubmission, StoredUsage,
};

/// Description of a job. It never changes after the submission.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct JobSpec {
    /// Random identifier, `j` and 12 hexadecimal digits.
    pub id: String,
    /// Name of the user who submitted the job.
    pub owner: String,
    /// Options that the user chose.
    #[serde(with = "StoredSubmission")]
    pub submission: Submission,
    /// Seed of all random choices.
    pub seed: u64,
    /// The job was stored with a seed that stood for other random numbers than it does now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_reseeded: bool,
    /// The churn that such a job has followed, as a trace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub followed_churn: Option<String>,
    /// Path of the program among the files.
    pub app: String,
    /// Files for every splayd.
    #[serde(with = "List::<StoredFile>")]
    pub files: Vec<FileInfo>,
    /// Builds of the native libraries that the job uses. Each splayd gets the builds for its
    /// system.
    pub native: Vec<NativeBuild>,
    /// Time at which the controller accepted the job.
    pub submitted_us: Micros,
    /// Splayd of each position in the job that `same_nodes_as` names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<Option<String>>,
    /// Credentials of its key store, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "Optional::<StoredEtcdAccess>")]
    pub etcd: Option<EtcdAccess>,
    /// The controller ends the job when only idle servers of broken instances are left.
    #[serde(default)]
    pub ends_when_broken: bool,
    /// The last time since the start at which a fault starts an instance again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_restart_us: Option<Micros>,
    /// An administrator has submitted it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_admin: bool,
    /// Secret by which its instances recognise each other.
    pub key: String,
    /// It is private, by its submission or by the testbed's default.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub private: bool,
}

impl JobSpec {
    pub fn seed(&self) -> Seed {
        Seed::new(self.seed)
    }
}

/// A build of a native library.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeBuild {
    /// Name that the program requires.
    pub name: String,
    /// Operating system, for example `linux`.
    pub os: String,
    /// CPU architecture, for example `x86_64`.
    pub architecture: String,
    /// SHA-256 digest, in hexadecimal.
    pub sha256: String,
    /// Size of the file.
    pub bytes: u64,
}

/// Changing part of a job, which the store keeps.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct JobProgress {
    /// State that users see.
    #[serde(with = "StoredJobState")]
    pub state: JobState,
    /// Reason for the state, for people.
    pub why: String,
    #[serde(default, skip_serializing_if = "Option::is_none", with = "Optional::<StoredKillCause>")]
    pub kill_cause: Option<KillCause>,
    /// Time of the last change of state.
    pub since_us: Micros,
    /// End of the state at the latest, if there is a limit.
    pub deadline_us: Option<Micros>,
    /// Time of the start, once it is set.
    pub start_at_us: Option<Micros>,
    /// Time at which the job ended.
    pub ended_us: Option<Micros>,
    /// Time for `job.on_stop` hooks, if the user who ended the job set one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_us: Option<Micros>,
    /// Final state and reason, once they are known.
    pub outcome: Option<Outcome>,
    /// Number of seats requested so far. Seats are numbered in placement order.
    pub seats: u32,
    /// Number of times that splayds were replaced during deployment.
    pub attempts: u32,
    /// Splayds that must not be asked again.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub excluded: BTreeSet<String>,
    /// Number of times per splayd that it ended its part of a job with churn early.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub early_ends: BTreeMap<String, u32>,
    /// Number of job events so far.
    pub events: u64,
    /// Events of the churn schedule that were sent.
    pub churn_sent: usize,
    /// Events of the churn schedule that were executed.
    pub churn_done: u64,
    /// Number of instances that moved to another seat.
    pub moved: u64,
    /// Positions at which a life has failed under churn. Their seats know only the last life.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub failed_positions: BTreeSet<u32>,
    /// Steps for instances that have moved.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repairs: Vec<ExtraStep>,
    /// Lateness of the schedule's events.
    pub lateness: DelayHistogram,
    /// Time until moved instances ran again.
    #[serde(default)]
    pub replacements: DelayHistogram,
    /// Number of membership updates that were sent.
    #[serde(default, rename = "tellings")]
    pub membership_updates: u64,
    /// Threads that died of an error, summed over ended instances.
    #[serde(default)]
    pub thread_errors: u64,
    /// Their messages.
    #[serde(default, skip_serializing_if = "CountsByKind::is_empty")]
    pub messages: CountsByKind,
    /// Numbers of stored and lost log lines.
    #[serde(with = "StoredLogsInfo")]
    pub logs: LogsInfo,
    /// Bytes of its history; `None`: the history is full.
    #[serde(default = "empty_history")]
    pub history_bytes: Option<u64>,
    /// Number of its stored result files.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub result_files: u64,
    /// Bytes of its stored result files, with the parts that have not arrived yet.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub result_bytes: u64,
    /// Number of result files that could not be stored.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub left_out_results: u64,
    /// The splayd's name for each part of the job that has not ended regularly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub interrupted_splayds: Vec<String>,
    /// The release that has started it. A stored job can have none, or several.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub releases: BTreeSet<String>,
    /// Time at which its logs and results were removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_us: Option<Micros>,
    /// Time at which its logs alone were removed. Only releases up to 0.8.0 did that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logs_removed_us: Option<Micros>,
    /// Log lines have arrived since a client last fetched the whole log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unfetched_log: bool,
    /// The same for result files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unfetched_results: bool,
    /// Reports have arrived since a client last showed the verdict. Only the judgement tells whether any were about checks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unfetched_reports: bool,
    /// A splayd was asked to keep a result file. As long as any file is left out, it may have the only copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_turned_away_results: bool,
    /// What its checks have found, once they've been judged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub judgement: Option<super::Judgement>,
}

/// Final state of a job, and the reason.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Outcome(#[serde(with = "StoredJobState")] pub JobState, pub String);

/// A step for an instance that has moved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtraStep {
    /// Number of its step.
    pub number: u64,
    /// Time of the step.
    pub at_us: Micros,
    /// Position of the instance.
    pub position: u32,
    /// Index of the schedule's event that was sent to the old seat; `None`: a start, because the instance should be live.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event: Option<usize>,
}

impl JobProgress {
    /// Creates the progress of a new job.
    pub fn new(now: Micros) -> JobProgress {
        JobProgress {
            state: JobState::Queued,
            why: String::new(),
            kill_cause: None,
            since_us: now,
            deadline_us: None,
            start_at_us: None,
            ended_us: None,
            grace_us: None,
            outcome: None,
            seats: 0,
            attempts: 0,
            excluded: BTreeSet::new(),
            early_ends: BTreeMap::new(),
            events: 0,
            churn_sent: 0,
            churn_done: 0,
            moved: 0,
            failed_positions: BTreeSet::new(),
            repairs: Vec::new(),
            lateness: DelayHistogram::default(),
            replacements: DelayHistogram::default(),
            membership_updates: 0,
            thread_errors: 0,
            messages: CountsByKind::new(),
            logs: LogsInfo::default(),
            history_bytes: empty_history(),
            result_files: 0,
            result_bytes: 0,
            left_out_results: 0,
            interrupted_splayds: Vec::new(),
            releases: BTreeSet::new(),
            removed_us: None,
            logs_removed_us: None,
            has_unfetched_log: false,
            has_unfetched_results: false,
            has_unfetched_reports: false,
            has_turned_away_results: false,
            judgement: None,
        }
    }

    /// Whether the job has data that nobody has fetched or deleted, or may still get some from its splayds.
    pub fn has_unfetched_data(&self) -> bool {
        let is_under_way = self.start_at_us.is_some() && !self.state.is_final();
        let awaits_results = self.has_turned_away_results && self.left_out_results > 0;
        let judgement = self.judgement.as_ref().filter(|judged| judged.log_bytes == self.logs.stored_bytes);
        let has_unseen_checks =
            self.has_unfetched_reports && judgement.is_none_or(|judged| !judged.checks.is_empty());
        let has_unfetched = self.has_unfetched_log || self.has_unfetched_results || has_unseen_checks;
        self.removed_us.is_none() && (has_unfetched || is_under_way || awaits_results)
    }

    /// Compressed log lines that are still stored.
    pub fn kept_log_bytes(&self) -> u64 {
        let removed = self.removed_us.or(self.logs_removed_us);
        if removed.is_some() { 0 } else { self.logs.stored_bytes }
    }
}

/// Phase of a job on one splayd.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostPhase {
    /// Seats were requested.
    Ordered,
    /// The splayd has reserved the seats.
    Deployed,
    /// The splayd has the node list and loads the instances.
    Listed,
    /// All instances are loaded.
    Loaded,
    /// No more reports can follow.
    Done,
    /// The splayd was offline for too long or has restarted, and its instances are lost.
    Lost,
    /// The splayd was ordered to forget the job.
    Released,
}

impl HostPhase {
    /// True if the job holds the seats.
    pub fn holds(self) -> bool {
        self < HostPhase::Done
    }
}

/// A splayd's part of a job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Host {
    /// Progress of the splayd with this job.
    pub phase: HostPhase,
    /// True if jobd has died. The rest of its reports may still arrive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub worker_lost: bool,
    /// Time since which all instances here have lost their first thread and send nothing.
    #[serde(skip)]
    pub broken_since: Option<Micros>,
    /// Positions by seat number when the splayd was lost for being offline. Its instances may still run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lost_positions: BTreeMap<u32, u32>,
    /// Seats by number.
    pub seats: BTreeMap<u32, Seat>,
}

/// A seat and its instance.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Seat {
    /// First port; 0: not known yet.
    pub port: u16,
    /// Position of its instance; 0: a spare seat.
    pub position: u32,
    /// Steps up to this number do not apply, because the instance moved here later.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub after_step: u64,
    /// State that users see.
    #[serde(with = "StoredInstanceState")]
    pub state: InstanceState,
    /// Time of the last start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_us: Option<Micros>,
    /// Delay after the job's start, in microseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_us: Option<i64>,
    /// Time of the last end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_us: Option<Micros>,
    /// Reason of the last end.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "Optional::<StoredEnding>")]
    pub ending: Option<Ending>,
    /// Text for people.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The first error of a thread, in any of the instance's lives on this seat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thread_error: Option<String>,
    /// Resources that the instance used.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "Optional::<StoredUsage>")]
    pub usage: Option<UsageTotals>,
    /// The last report of the resources while it runs.
    #[serde(skip)]
    pub current_usage: Option<UsageTotals>,
}

impl Host {
    /// True if the splayd runs the job, and hasn't yet answered a request for more seats.
    pub fn awaits_more_seats(&self) -> bool {
        self.phase >= HostPhase::Listed && self.seats.values().any(Seat::is_requested)
    }
}

impl Seat {
    /// True if the splayd hasn't reserved it yet.
    pub fn is_requested(&self) -> bool {
        self.port == 0 && self.position == 0
    }

    /// True if its instance has ended and counts as failed: for its end, or because threads of it died of an error.
    pub fn has_failed(&self, job: JobState) -> bool {
        // The controller stops instances only with their job. Otherwise their splayd did, because it ended.
        let stopped_with_job = matches!(job, JobState::Stopping | JobState::Killed | JobState::Failed);
        let lost_threads = self.usage.is_some_and(|usage| usage.thread_errors > 0);
        match self.ending.filter(|_| self.state == InstanceState::Ended) {
            None | Some(Ending::Churn) => false,
            Some(Ending::Finished) => lost_threads,
            Some(Ending::Stopped) if stopped_with_job => lost_threads,
            Some(_) => true,
        }
    }
}

fn empty_history() -> Option<u64> {
    Some(0)
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Default for Seat {
    fn default() -> Self {
        Seat {
            port: 0,
            position: 0,
            after_step: 0,
            state: InstanceState::Waiting,
            started_us: None,
            late_us: None,
            ended_us: None,
            ending: None,
            detail: String::new(),
            thread_error: None,
            usage: None,
            current_usage: None,
        }
    }
}

/// The latest look at what the instances of a job show of themselves.
#[derive(Debug, Clone)]
pub struct Look {
    /// Time at which the splayds were asked.
    pub at: Micros,
    /// Positions whose answers are awaited.
    pub awaited: BTreeSet<u32>,
    /// Positions that did not answer an earlier look: their instances may declare nothing.
    pub silent: BTreeSet<u32>,
}

/// A job in memory.
#[derive(Debug, Clone)]
pub struct Job {
    /// Part that never changes.
    pub spec: JobSpec,
    /// Part that changes, and is stored with each change.
    pub progress: JobProgress,
    /// Splayds that host the job, by identifier.
    pub hosts: BTreeMap<String, Host>,
    /// Splayd and seat number of each position.
    pub seat_index: Vec<Option<(String, u32)>>,
    /// Churn schedule and the position in it.
    pub churn: Option<ChurnProgress>,
    /// Positions whose splayd was lost, with its name, until another splayd hosts them.
    pub displaced: BTreeMap<u32, String>,
    /// Number of vacant positions for which the last search found no seat.
    pub unseated: usize,
    /// State of the membership updates.
    pub updates: MembershipUpdates,
    /// Link loads that the splayds report.
    pub link_loads: SharedLinkLoads,
    /// Equal for jobs that can be placed under the same conditions.
    pub kind: u64,
    /// Time since which a queued job waits for seats that others hold.
    pub waits_since: Option<Micros>,
    /// True if it waits for something else than seats: a limit of its user, or splayds that are away. Later jobs may
    /// overtake it.
    pub overtakable: bool,
    /// True if the history says that only idle servers are left.
    pub broken: bool,
    pub look: Option<Look>,
    /// Whether its history says that views were dropped.
    pub has_lost_views: bool,
    /// Number of reports with bad values.
    pub bad_reports: u64,
    /// Seats and the ports that their splayds were told to give up.
    pub refused_ports: BTreeSet<(u32, u16)>,
}

impl Job {
    /// Creates a job. `churn` is the expanded schedule of its submission.
    pub fn new(
        spec: JobSpec,
        progress: JobProgress,
        hosts: BTreeMap<String, Host>,
        churn: Option<ChurnSchedule>,
    ) -> Job {
        let mut replay = churn.map(ChurnProgress::new);
        if let Some(replay) = &mut replay {
            while replay.processed() < progress.churn_sent {
                let at = replay.next_at().unwrap_or_default();
                if replay.due(at).is_empty() {
                    break;
                }
            }
        }
        let mut job = Job {
            seat_index: Vec::new(),
            spec,
            progress,
            hosts,
            churn: replay,
            displaced: BTreeMap::new(),
            unseated: 0,
            updates: MembershipUpdates::default(),
            link_loads: SharedLinkLoads::default(),
            kind: 0,
            waits_since: None,
            overtakable: false,
            broken: false,
            look: None,
            has_lost_views: false,
            bad_reports: 0,
            refused_ports: BTreeSet::new(),
        };
        job.rebuild_seat_index();
        job.kind = super::queue::kind_of(&job);
        job
    }

    /// Number of positions.
    pub fn instances(&self) -> u32 {
        match &self.churn {
            Some(replay) => replay.schedule().nodes(),
            None => self.spec.submission.instances,
        }
    }

    /// True if it has started, and can still get more seats on a splayd that runs it.
    pub fn takes_more_seats(&self) -> bool {
        self.progress.start_at_us.is_some() && self.churn.is_some()
    }

    /// True if it was started before the controller's upgrade.
    pub fn runs_on_other_release(&self) -> bool {
        self.progress.start_at_us.is_some() && !self.progress.releases.contains(RELEASE)
    }

    /// True if splayds were asked for views that have not come.
    pub fn awaits_views(&self) -> bool {
        self.look.as_ref().is_some_and(|look| !look.awaited.is_empty())
    }

    /// Rebuilds `seat_index` from the positions in the seats.
    pub fn rebuild_seat_index(&mut self) {
        self.seat_index = vec![None; self.instances() as usize];
        for (splayd, host) in &self.hosts {
            for (number, seat) in &host.seats {
                if let Some(place) =
                    (seat.position as usize).checked_sub(1).and_then(|at| self.seat_index.get_mut(at))
                {
                    *place = Some((splayd.clone(), *number));
                }
            }
        }
    }

    /// Returns the splayd of each position.
    pub fn splayds_by_position(&self) -> Vec<Option<String>> {
        self.seat_index.iter().map(|place| place.as_ref().map(|(splayd, _)| splayd.clone())).collect()
    }

    /// Returns splayd, seat number and seat of a position.
    pub fn seat(&self, position: u32) -> Option<(&str, u32, &Seat)> {
        let (splayd, number) = self.seat_index.get((position as usize).checked_sub(1)?)?.as_ref()?;
        Some((splayd, *number, self.hosts.get(splayd)?.seats.get(number)?))
    }

    /// Returns the seat of a position, if it is on this splayd.
    pub fn seat_mut(&mut self, splayd: &str, position: u32) -> Option<&mut Seat> {
        let (owner, number) = self.seat_index.get((position as usize).checked_sub(1)?)?.as_ref()?;
        if owner != splayd {
            return None;
        }
        self.hosts.get_mut(splayd)?.seats.get_mut(number)
    }

    /// Returns the node list. `address` returns the address of a splayd.
    pub fn nodes(&self, address: impl Fn(&str) -> String) -> Vec<Node> {
        let node = |position| match self.seat(position) {
            Some((splayd, _, seat)) => Node { ip: address(splayd), port: seat.port },
            // An address that nothing listens on, for a vacant position.
            None => Node { ip: "0.0.0.0".to_owned(), port: 1 },
        };
        (1..=self.instances()).map(node).collect()
    }

    /// True if every position has a seat, no instance has ended, and some are still loading.
    pub fn only_loads(&self) -> bool {
        let (mut placed, mut loading) = (0, false);
        for host in self.hosts.values() {
            let before = placed;
            for seat in host.seats.values().filter(|seat| seat.position > 0) {
                if seat.state == InstanceState::Ended {
                    return false;
                }
                placed += 1;
            }
            if placed > before {
                if !host.phase.holds() {
                    return false;
                }
                loading |= host.phase < HostPhase::Loaded;
            }
        }
        loading && placed == self.seat_index.len()
    }

    /// Time for `job.on_stop` hooks when the job ends.
    pub fn grace_us(&self) -> Micros {
        self.progress.grace_us.unwrap_or_else(|| super::micros(self.spec.submission.grace_time))
    }

    /// Splayds that still take part in the job.
    pub fn active_hosts(&self) -> impl Iterator<Item = (&String, &Host)> {
        self.hosts.iter().filter(|(_, host)| host.phase.holds())
    }

    /// Seats that the job holds on all splayds.
    pub fn held_seats(&self) -> u32 {
        self.active_hosts().map(|(_, host)| host.seats.len() as u32).sum()
    }
}
