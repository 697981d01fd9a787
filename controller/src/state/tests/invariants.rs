//! Breaks each invariant once, and runs random events against all of them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use proptest::prelude::*;
use serde_bytes::ByteBuf;
use splay_protocol::api::{Fetched, LogShortage};
use splay_protocol::session::{LogBatch, ResultPart};

use super::*;

fn logs(job: &str, bytes: usize) -> Event {
    let data = ByteBuf::from(vec![0; bytes]);
    Event::Logs(LogBatch { job: job.into(), lines: 1, first_us: 0, last_us: 0, data })
}

fn result(job: &str, position: u32, total_bytes: u64) -> Event {
    let (job, path, data) = (job.into(), "file".into(), ByteBuf::new());
    Event::Result(ResultPart { job, position, path, offset: 0, survived: 0, total_bytes, data })
}

/// `runs` fills `s1` and `s2`, `over` has ended there, `waits` is queued, and `s3` is offline.
fn busy_testbed() -> Simulation {
    let mut sim = Simulation::new(3, 1);
    sim.apply(Input::Disconnected("s3".into()));
    for id in ["over", "runs"] {
        sim.submit(id, ask(2));
        sim.sleep(2.0);
        sim.report("s1", sim.now, logs(id, 10));
        if id == "over" {
            sim.finish(id);
        }
    }
    sim.submit("waits", ask(2));
    let states = ["over", "runs", "waits"].map(|id| sim.job(id).0);
    assert_eq!(states, [JobState::Ended, JobState::Running, JobState::Queued]);
    sim
}

fn job<'a>(state: &'a mut State, id: &str) -> &'a mut Job {
    state.jobs.get_mut(id).unwrap()
}

fn splayd<'a>(state: &'a mut State, id: &str) -> &'a mut Splayd {
    state.splayds.get_mut(id).unwrap()
}

/// The part of a job on `s1`.
fn host<'a>(state: &'a mut State, id: &str) -> &'a mut Host {
    job(state, id).hosts.get_mut("s1").unwrap()
}

fn more_data(log_bytes: u64, result_bytes: u64) -> StoredJob {
    let (job, owner) = ("old".into(), "ann".into());
    StoredJob { job, owner, log_bytes, result_bytes, result_files: 0 }
}

/// Each invariant, with a way to break it in [`busy_testbed`].
const CORRUPTIONS: &[(&str, fn(&mut State))] = &[
    ("job transitions", |state| state.set_job_state(0, "runs", JobState::Loading, String::new(), None)),
    ("report numbers grow", |state| splayd(state, "s1").sequence -= 1),
    ("final states", |state| job(state, "over").progress.state = JobState::Killed),
    ("event numbers grow", |state| job(state, "runs").progress.events -= 1),
    ("only active jobs hold seats", |state| host(state, "over").phase = HostPhase::Loaded),
    ("start time", |state| job(state, "runs").progress.start_at_us = None),
    ("only queued jobs wait", |state| job(state, "runs").waits_since = Some(0)),
    ("seat numbers", |state| job(state, "runs").progress.seats = 1),
    ("seat index", |state| job(state, "runs").seat_index[0] = None),
    ("seat index", |state| host(state, "over").seats.clear()),
    ("running instances hold seats", |state| host(state, "runs").phase = HostPhase::Done),
    ("displaced positions", |state| job(state, "runs").displaced = [(1, "s3".into())].into()),
    ("revocation", |state| splayd(state, "s1").record.revoked = true),
    ("lost splayds are empty", |state| splayd(state, "s1").state = SplaydState::Lost),
    ("offline index", |state| state.offline.clear()),
    ("seats in use", |state| splayd(state, "s1").used += 1),
    ("exclusive jobs", |state| splayd(state, "s1").kept_for = Some("runs".into())),
    ("hosting index", |state| state.hosting.clear()),
    ("hosting index", |state| state.hosting.extend([("s3".into(), ["runs".into()].into())])),
    ("queue index", |state| state.queue.clear()),
    ("jobs have timers", |state| state.timers.retain(|(_, timer)| *timer != Timer::Job("over".into()))),
    ("deadlines have timers", |state| job(state, "runs").progress.deadline_us = Some(u64::MAX - 1)),
    ("awaited splayds have timers", |state| {
        state.timers.retain(|(_, timer)| *timer != Timer::Splayd("s3".into()));
    }),
    ("storage sums", |state| state.storage.total.logs -= 1),
    ("storage sums", |state| state.storage.users.clear()),
    ("job accounts", |state| job(state, "runs").progress.result_files += 1),
    ("removed data is free", |state| job(state, "over").progress.logs_removed_us = Some(0)),
    ("quotas", |state| job(state, "over").progress.logs.stored_bytes = 1001),
    ("quotas", |state| {
        state.storage.limits.total_logs = 100;
        state.storage.add(more_data(100, 0));
    }),
    ("quotas", |state| {
        state.storage.limits.total_results = 100;
        state.storage.add(more_data(0, 101));
    }),
    ("record sums", |state| state.records.0.entry("ann".into()).or_default().bytes += 1),
];

#[test]
fn each_invariant_fires_when_it_is_broken() {
    for (name, corrupt) in CORRUPTIONS {
        let Simulation { mut state, now, .. } = busy_testbed();
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            corrupt(&mut state);
            state.apply(now, Input::Tick)
        }));
        let message = outcome.expect_err(name).downcast::<String>().unwrap();
        assert!(message.starts_with(&format!("invariant `{name}`: ")), "{name}: {message}");
    }
}

impl Simulation {
    /// Replaces the controller by one that has only what the store keeps. All splayds are offline then.
    fn restart(&mut self) {
        let old = &self.state;
        let splayds = old.splayds.values().map(|splayd| Splayd::new(splayd.record.clone(), splayd.sequence));
        let jobs = old.jobs.values().map(|job| {
            let schedule = job.churn.as_ref().map(|replay| replay.schedule().clone());
            Job::new(job.spec.clone(), job.progress.clone(), job.hosts.clone(), schedule)
        });
        let (timing, limits) = (old.timing.clone(), old.storage.limits);
        self.state = State::new(timing, limits, splayds.collect(), jobs.collect(), self.now);
    }
}

#[test]
fn each_replacement_of_a_silent_splayd_gets_its_own_deadline() {
    let mut sim = Simulation::new(4, 1);
    sim.silent = (1..=4).map(|n| format!("s{n}")).collect();
    sim.submit("j", Submission { factor: 1.0, ..ask(1) });
    // The reason for the second replacement has the same text as the first.
    sim.sleep(91.0);
    assert_eq!(sim.state.jobs()["j"].progress.excluded.len(), 3);
    sim.sleep(30.0);
    assert_eq!(sim.job("j").0, JobState::Failed);
}

#[test]
fn a_splayd_is_lost_even_if_the_new_controller_has_a_slower_clock() {
    let mut sim = Simulation::new(3, 1);
    sim.sleep(10.0);
    sim.apply(Input::Disconnected("s1".into()));
    sim.now -= micros(2.0);
    sim.restart();
    sim.connect("s2", Vec::new());
    sim.connect("s3", Vec::new());
    sim.sleep(63.0);
    assert_eq!(sim.state.splayds()["s1"].state, SplaydState::Lost);
}

#[test]
fn the_time_limit_holds_after_a_restart_for_a_job_that_was_about_to_end() {
    let mut sim = Simulation::new(2, 1);
    sim.submit("j", Submission { max_time: 300.0, ..ask(2) });
    sim.sleep(2.0);
    sim.apply(Input::Disconnected("s1".into()));
    sim.sleep(61.0);
    let position = sim.positions("s2")[0];
    sim.report("s2", sim.now, Event::Ended(ended("j", position, Ending::Finished, 0, 0)));
    sim.restart();
    for splayd in ["s1", "s2"] {
        sim.connect(splayd, vec![HostedJob { job: "j".into(), phase: Phase::Running, last_step: 0 }]);
    }
    sim.sleep(300.0);
    assert_eq!(sim.job("j"), (JobState::Killed, "it reached its time limit of 300 s"));
}

#[test]
fn a_splayd_that_is_asked_again_loses_its_old_positions() {
    let mut sim = Simulation::new(3, 1);
    sim.never_loading = (1..=3).map(|n| format!("s{n}")).collect();
    sim.submit("j", Submission { factor: 1.0, ..ask(2) });
    let hosts: Vec<String> = sim.state.jobs()["j"].hosts.keys().cloned().collect();
    sim.silent = sim.never_loading.clone();
    sim.apply(Input::Revoke(hosts[0].clone()));
    assert_eq!(sim.job("j").0, JobState::Deploying);
    sim.report(&hosts[1], sim.now, Event::Done(JobReady { job: "j".into() }));
    let job = &sim.state.jobs()["j"];
    assert_eq!(job.hosts[&hosts[1]].phase, HostPhase::Ordered);
    assert_eq!(job.seat_index, [None, None]);
}

#[test]
fn logs_beyond_a_quota_cost_no_other_job_anything() {
    let mut sim = busy_testbed();
    sim.state.storage.limits.user_logs = Some(25);
    sim.report("s1", sim.now, logs("runs", 10));
    let [over, runs] = ["over", "runs"].map(|id| &sim.state.jobs()[id].progress);
    assert_eq!((over.kept_log_bytes(), over.logs.shortage), (10, None));
    assert_eq!(
        (runs.kept_log_bytes(), runs.logs.cut_lines, runs.logs.shortage),
        (10, 1, Some(LogShortage::User))
    );
}

#[test]
fn data_is_unfetched_until_a_client_has_each_part_and_again_when_more_arrives() {
    let mut sim = busy_testbed();
    let is_unfetched = |sim: &Simulation, id: &str| sim.state.jobs()[id].progress.has_unfetched_data();
    let fetch = |sim: &mut Simulation, log, results| {
        sim.apply(Input::Fetched("runs".into(), Fetched { log, results, checks: log }))
    };
    assert!(is_unfetched(&sim, "over") && !is_unfetched(&sim, "waits"));
    sim.report("s1", sim.now, result("runs", sim.positions("s1")[0], 500));
    sim.finish("runs");
    fetch(&mut sim, true, false);
    assert!(is_unfetched(&sim, "runs"));
    fetch(&mut sim, false, true);
    assert!(!is_unfetched(&sim, "runs"));
    sim.report("s1", sim.now, logs("runs", 10));
    assert!(is_unfetched(&sim, "runs"));
    sim.apply(Input::Remove { job: "runs".into(), why: String::new() });
    assert!(!is_unfetched(&sim, "runs"));
}

#[test]
fn a_result_that_waits_on_its_splayd_stays_unfetched() {
    let mut sim = busy_testbed();
    sim.apply(Input::DiskRoom(DiskRoom { database: 1000, results: 0 }));
    sim.report("s1", sim.now, result("runs", sim.positions("s1")[0], 1));
    sim.finish("runs");
    sim.apply(Input::Fetched("runs".into(), Fetched { log: true, results: true, checks: true }));
    let mut progress = sim.state.jobs()["runs"].progress.clone();
    assert!(progress.has_unfetched_data());
    progress.left_out_results = 0;
    assert!(!progress.has_unfetched_data());
}

#[test]
fn reports_are_unfetched_until_their_verdict_is_shown_or_has_no_checks() {
    let mut sim = busy_testbed();
    sim.apply(Input::Fetched("over".into(), Fetched { log: true, results: true, checks: false }));
    let mut progress = sim.state.jobs()["over"].progress.clone();
    assert!(progress.has_unfetched_data());
    let log_bytes = progress.logs.stored_bytes;
    progress.judgement = Some(Judgement { log_bytes, ..Default::default() });
    assert!(!progress.has_unfetched_data());
    sim.apply(Input::Fetched("over".into(), Fetched { checks: true, ..Fetched::default() }));
    assert!(!sim.state.jobs()["over"].progress.has_unfetched_data());
}

#[test]
fn replacing_a_result_that_was_never_counted_frees_no_room_of_other_jobs() {
    let mut sim = busy_testbed();
    sim.report("s1", sim.now, result("runs", sim.positions("s1")[0], 500));
    // A stored record can lack the sizes of its results.
    sim.apply(Input::ResultReplaced("over".into(), ReplacedResult::Stored { bytes: 300 }));
    assert_eq!((sim.state.storage.total.results, sim.state.storage.total.files), (500, 1));
}

#[test]
fn late_logs_of_a_removed_user_are_charged_with_the_rest_of_their_job() {
    let mut sim = busy_testbed();
    let stored = sim.state.jobs()["over"].clone();
    sim.sleep(601.0);
    sim.apply(Input::UserRemoved("ann".into()));
    // The store learns the job's new owner a moment later.
    sim.state.restore_job(sim.now, stored);
    sim.report("s1", sim.now, logs("over", 10));
    assert_eq!(sim.state.storage.users[&removed_owner("ann")].logs, 30);
}

/// Something that a user, a splayd or the controller's machine does, whether or not it makes sense at that point.
#[derive(Debug, Clone)]
enum Step {
    Submit { instances: u32, factor: f64, churn: bool, exclusive: bool },
    Kill,
    Remove,
    Sleep(f64),
    Restart,
    Disconnect,
    Connect(Option<Phase>),
    ToggleSilence,
    ToggleLoading,
    Revoke,
    Drain(bool),
    Report { kind: u8, position: u32 },
}

fn step() -> impl Strategy<Value = Step> {
    use prop::sample::select;
    let phases = vec![Phase::Deployed, Phase::Loaded, Phase::Running, Phase::Running, Phase::Ended];
    let submit = (1..4_u32, select(vec![1.0, 1.5]), any::<bool>(), prop::bool::weighted(0.2));
    prop_oneof![
        6 => submit.prop_map(|(instances, factor, churn, exclusive)| {
            Step::Submit { instances, factor, churn, exclusive }
        }),
        1 => select(vec![Step::Kill, Step::Remove, Step::Revoke, Step::Restart]),
        8 => select(vec![0.3, 2.0, 11.0, 31.0, 61.0]).prop_map(Step::Sleep),
        3 => Just(Step::Disconnect),
        6 => prop::option::of(select(phases)).prop_map(Step::Connect),
        4 => select(vec![Step::ToggleSilence, Step::ToggleLoading]),
        1 => any::<bool>().prop_map(Step::Drain),
        12 => (0..9_u8, 0..4_u32).prop_map(|(kind, position)| Step::Report { kind, position }),
    ]
}

fn report(kind: u8, job: String, position: u32) -> Event {
    match kind {
        0 => Event::Deployed(Deployed { job, seats: vec![SeatPorts { seat: position, port: 22000 }] }),
        1 => Event::DeployRefused(DeployRefused { job, reason: String::new() }),
        2 => Event::Ready(JobReady { job }),
        3 => Event::Started(InstanceStarted { job, position, planned_us: 0, step: 0 }),
        4 => Event::Ended(ended(&job, position, Ending::Finished, 0, 0)),
        5 => Event::WorkerLost(WorkerLost { job, how: String::new() }),
        6 => Event::Done(JobReady { job }),
        7 => logs(&job, 400),
        _ => result(&job, position, 100),
    }
}

fn toggle(splayds: &mut Vec<String>, splayd: String) {
    if splayds.contains(&splayd) {
        splayds.retain(|other| *other != splayd);
    } else {
        splayds.push(splayd);
    }
}

impl Simulation {
    fn take_step(&mut self, step: Step, splayd: String, job: String) {
        let event = match step {
            Step::Submit { .. } if self.state.jobs.contains_key(&job) => return,
            Step::Submit { instances, factor, churn, exclusive } => {
                let churn = churn.then(|| "0 20 40\n".repeat(instances as usize));
                let limits = Submission { max_time: 200.0, queue_timeout: 200.0, ..ask(instances) };
                return self.submit(&job, Submission { factor, churn, exclusive, ..limits });
            }
            Step::Sleep(seconds) => return self.sleep(seconds),
            Step::Restart => return self.restart(),
            Step::Connect(_) if self.state.splayds[&splayd].record.revoked => return,
            Step::Connect(phase) => {
                let hosted = |job: &String| Some(HostedJob { job: job.clone(), phase: phase?, last_step: 0 });
                let jobs = self.state.jobs.keys().filter_map(hosted).collect();
                return self.connect(&splayd, jobs);
            }
            Step::ToggleSilence => return toggle(&mut self.silent, splayd),
            Step::ToggleLoading => return toggle(&mut self.never_loading, splayd),
            Step::Report { kind, position } => {
                return self.report(&splayd, self.now, report(kind, job, position));
            }
            Step::Kill => Input::Kill { job, reason: "killed".into(), grace_us: None },
            Step::Remove => Input::Remove { job, why: "removed".into() },
            Step::Disconnect => Input::Disconnected(splayd),
            Step::Revoke => Input::Revoke(splayd),
            Step::Drain(drained) => Input::Drain(splayd, drained),
        };
        // The state may reject it.
        let _ = self.state.apply(self.now, event);
        self.settle();
    }
}

proptest! {
    #[test]
    fn no_sequence_of_events_breaks_an_invariant(
        steps in prop::collection::vec((step(), 1..=4_u32, 1..=2_u32), 1..50),
    ) {
        let mut sim = Simulation::new(4, 2);
        for (step, splayd, job) in steps {
            sim.take_step(step, format!("s{splayd}"), format!("j{job}"));
        }
        // Whatever has happened, all jobs end and leave memory.
        sim.sleep(5000.0);
        prop_assert_eq!(sim.state.jobs.keys().next(), None);
    }
}
