//! Tests the state machine with simulated splayds that execute their orders at once.

mod bookkeeping;
mod claims;
mod invariants;
mod links;
mod loss;
mod outage;
mod ports;
mod queue;
mod reports;
mod upgrade;

use std::collections::BTreeMap;

use splay_model::Limits;
use splay_protocol::api::{InstanceState, JobState};
use splay_protocol::release::RELEASE;
use splay_protocol::session::{
    Action as StepAction, AgendaStep, DeployRefused, Deployed, Ending, Event, HostedJob, InstanceEnded,
    InstanceStarted, JobReady, JobRef, Phase, Report, SeatPorts, SplaydInfo, ToSplayd, UsageTotals,
    WorkerLost,
};
use splay_protocol::submission::Submission;

use super::{Action, Event as Input, *};

pub(super) fn record(id: &str, seats: u32) -> SplaydRecord {
    SplaydRecord {
        id: id.to_owned(),
        key: format!("key-{id}"),
        info: SplaydInfo {
            name: format!("name-{id}"),
            max_instances: seats,
            version: RELEASE.to_owned(),
            maxima: Limits::default(),
            ports: (22000, 32000),
            ..SplaydInfo::default()
        },
        labels: BTreeMap::new(),
        peer: "127.0.0.1".to_owned(),
        enrolled_us: 0,
        revoked: false,
        incarnation: "a".to_owned(),
        since_us: 0,
        drained: false,
        forgotten: false,
        borrowed_token: None,
    }
}

pub(crate) fn spec(id: &str, submission: Submission) -> JobSpec {
    let (owner, app) = ("ann".to_owned(), "a.lua".to_owned());
    JobSpec {
        ends_when_broken: true,
        by_admin: false,
        last_restart_us: None,
        id: id.to_owned(),
        owner,
        submission,
        // With these numbers, a reserve seat answers before the last chosen one.
        seed: 1579,
        is_reseeded: false,
        followed_churn: None,
        app,
        files: vec![],
        native: vec![],
        submitted_us: 0,
        earlier: vec![],
        etcd: None,
        key: String::new(),
        private: false,
    }
}

/// The state with simulated splayds and a manual clock.
struct Simulation {
    now: Micros,
    state: State,
    /// Number of the last report, by splayd.
    sequences: BTreeMap<String, u64>,
    /// Splayds that do not answer.
    silent: Vec<String>,
    /// Splayds that never load.
    never_loading: Vec<String>,
    messages: Vec<(String, ToSplayd)>,
    encoded: Option<(Arc<[u8]>, ToSplayd)>,
    nodes: Vec<(String, Vec<(u32, u32)>)>,
    events: Vec<JobEventKind>,
}

impl Simulation {
    fn new(splayds: u32, seats: u32) -> Simulation {
        let limits = StorageLimits { job_logs: 1000, ..StorageLimits::default() };
        let all = (1..=splayds).map(|n| Splayd::new(record(&format!("s{n}"), seats), 0)).collect();
        let state = State::new(Timing::default(), limits, all, vec![], 0);
        let mut sim = Simulation {
            now: 1_000_000,
            state,
            sequences: BTreeMap::new(),
            silent: vec![],
            never_loading: vec![],
            messages: vec![],
            encoded: None,
            nodes: vec![],
            events: vec![],
        };
        (1..=splayds).for_each(|n| sim.connect(&format!("s{n}"), vec![]));
        sim
    }

    fn connect(&mut self, id: &str, jobs: Vec<HostedJob>) {
        let info = Box::new(self.state.splayds()[id].record.info.clone());
        let (splayd, peer) = (id.to_owned(), "127.0.0.1".to_owned());
        self.apply(Input::Connected {
            splayd,
            enrolled: None,
            info,
            jobs,
            incarnation: "a".into(),
            reports: (0, 0),
            peer,
        });
    }

    fn apply(&mut self, event: Input) {
        self.state.apply(self.now, event).unwrap();
        self.state.apply(self.now, Input::Tick).unwrap();
        self.settle();
    }

    fn report(&mut self, splayd: &str, at_us: Micros, event: Event) {
        let sequence = self.sequences.entry(splayd.to_owned()).or_default();
        *sequence += 1;
        let report = Report { sequence: *sequence, at_us, event };
        self.apply(Input::Report(splayd.to_owned(), report.into()));
    }

    /// Moves the clock and applies the timers.
    fn sleep(&mut self, seconds: f64) {
        let end = self.now + micros(seconds);
        while let Some(at) = self.state.next_deadline().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.apply(Input::Tick);
        }
        self.now = end;
        self.apply(Input::Tick);
    }

    /// Lets the splayds execute their orders.
    fn settle(&mut self) {
        self.state.take_changes();
        for action in self.state.take_actions() {
            match action {
                Action::Send(splayd, message) => {
                    let message = *message;
                    self.messages.push((splayd.clone(), message.clone()));
                    if !self.silent.contains(&splayd) {
                        self.handle_order(&splayd, message);
                    }
                }
                Action::SendNodes(splayd, _, positions) => self.nodes.push((splayd, positions)),
                Action::SendEncoded(splayd, bytes) => {
                    // All splayds get the same message: it is decoded once.
                    if self.encoded.as_ref().is_none_or(|(read, _)| *read != bytes) {
                        let message = splay_protocol::session::decode(&bytes).unwrap();
                        self.encoded = Some((bytes, message));
                    }
                    let (_, message) = self.encoded.as_ref().unwrap();
                    self.messages.push((splayd, message.clone()));
                }
                Action::Event(_, event) => self.events.push(event.what),
                _ => {}
            }
        }
    }

    fn handle_order(&mut self, splayd: &str, message: ToSplayd) {
        let now = self.now;
        match message {
            ToSplayd::Deploy(order) => {
                let port = |seat: &splay_protocol::session::Seat| SeatPorts {
                    seat: seat.seat,
                    port: 22000 + seat.seat as u16,
                };
                let seats = order.seats.iter().map(port).collect();
                self.report(splayd, now, Event::Deployed(Deployed { job: order.job, seats }));
            }
            ToSplayd::MoveSeats(order) => {
                let free = order.taken.last().map_or(22000, |(_, last)| last + 1);
                let moved =
                    order.seats.iter().zip(free..).map(|(old, port)| SeatPorts { seat: old.seat, port });
                self.report(
                    splayd,
                    now,
                    Event::Deployed(Deployed { job: order.job, seats: moved.collect() }),
                );
            }
            ToSplayd::Load(_) if self.never_loading.iter().any(|never_loading| never_loading == splayd) => {}
            ToSplayd::Load(JobRef { job }) => self.report(splayd, now, Event::Ready(JobReady { job })),
            ToSplayd::Start(order) => {
                let positions = self.positions(splayd);
                for position in positions
                    .into_iter()
                    .filter(|p| order.positions.is_empty() || order.positions.contains(p))
                {
                    let (job, planned_us) = (order.job.clone(), order.at_us);
                    let started = InstanceStarted { job, position, planned_us, step: 0 };
                    self.report(splayd, order.at_us + u64::from(position) * 1000, Event::Started(started));
                }
            }
            ToSplayd::Agenda(agenda) => {
                for step in agenda.steps {
                    let (job, position, planned_us) = (agenda.job.clone(), step.position, step.at_us);
                    let event = match step.action {
                        StepAction::Start => {
                            Event::Started(InstanceStarted { job, position, planned_us, step: step.number })
                        }
                        _ => Event::Ended(ended(&job, position, Ending::Churn, step.number, step.at_us)),
                    };
                    self.report(splayd, step.at_us + 2000, event);
                }
            }
            ToSplayd::Stop(order) => self.report(splayd, now, Event::Done(JobReady { job: order.job })),
            _ => {}
        }
    }

    fn positions(&self, splayd: &str) -> Vec<u32> {
        let last = self.nodes.iter().rev().find(|(receiver, _)| receiver == splayd);
        last.map(|(_, positions)| positions.iter().map(|(_, position)| *position).collect())
            .unwrap_or_default()
    }

    fn submit(&mut self, id: &str, submission: Submission) {
        let spec = JobSpec { submitted_us: self.now, ..spec(id, submission) };
        self.apply(Input::Submit(Box::new(spec), None));
    }

    fn finish(&mut self, id: &str) {
        let hosts: Vec<String> =
            self.state.jobs()[id].active_hosts().map(|(splayd, _)| splayd.clone()).collect();
        for splayd in hosts {
            for position in self.positions(&splayd) {
                self.report(&splayd, self.now, Event::Ended(ended(id, position, Ending::Finished, 0, 0)));
            }
            self.report(&splayd, self.now, Event::Done(JobReady { job: id.to_owned() }));
        }
    }

    fn job(&self, id: &str) -> (JobState, &str) {
        let live = &self.state.jobs()[id].progress;
        (live.state, &live.why)
    }

    /// Live positions in the last update to a splayd.
    fn live(&self, splayd: &str) -> Option<Vec<(u32, u32)>> {
        let live = |(receiver, message): &(String, ToSplayd)| match message {
            ToSplayd::Live(live) if receiver == splayd => Some(live.up.clone()),
            _ => None,
        };
        self.messages.iter().rev().find_map(live)
    }

    fn notes(&self) -> Vec<&str> {
        let notes = self.events.iter().filter_map(|event| match event {
            JobEventKind::Note { text, .. } => Some(text.as_str()),
            _ => None,
        });
        notes.collect()
    }

    fn interrupted_splayds(&self, id: &str) -> Vec<String> {
        self.state.job_view(&self.state.jobs()[id]).missing_results.interrupted_splayds.into_iter().collect()
    }

    fn used(&self) -> u32 {
        self.state.splayds().values().map(|splayd| splayd.used).sum()
    }
}

fn ended(job: &str, position: u32, ending: Ending, step: u64, planned_us: u64) -> InstanceEnded {
    let (job, usage) = (job.to_owned(), UsageTotals::default());
    InstanceEnded {
        job,
        position,
        ending,
        detail: String::new(),
        usage,
        messages: [].into(),
        step,
        planned_us,
        acted_us: 0,
        own_end: None,
    }
}

fn ask(instances: u32) -> Submission {
    Submission { instances, ..Submission::default() }
}

#[test]
fn a_job_runs_from_submission_to_end() {
    let mut sim = Simulation::new(10, 4);
    sim.submit("j", ask(20));
    assert_eq!(sim.job("j").0, JobState::Starting);
    // All splayds answered in placement order, so the extra seats are released.
    assert_eq!((sim.used(), sim.state.jobs()["j"].seat_index.iter().flatten().count()), (20, 20));
    sim.sleep(2.0);
    assert_eq!(sim.job("j").0, JobState::Running);
    let job = sim.state.job_view(&sim.state.jobs()["j"]);
    let skew = job.start_skew.unwrap();
    assert_eq!((skew.count, skew.min_ms, skew.p50_ms, skew.max_ms), (20, 1.0, 10.0, 20.0));
    assert_eq!(job.summary.running, 20);
    sim.finish("j");
    assert_eq!(sim.job("j"), (JobState::Ended, "20 instances: 20 finished"));
    assert_eq!(sim.used(), 0);
    assert!(sim.messages.iter().filter(|(_, message)| matches!(message, ToSplayd::Forget(_))).count() >= 10);
}

#[test]
fn positions_follow_placement_and_not_speed() {
    let mut sim = Simulation::new(4, 1);
    sim.silent = (1..=4).map(|n| format!("s{n}")).collect();
    sim.submit("j", Submission { instances: 2, factor: 2.0, ..Submission::default() });
    let mut order: Vec<(u32, String)> = sim.state.jobs()["j"]
        .hosts
        .iter()
        .map(|(splayd, host)| (*host.seats.keys().next().unwrap(), splayd.clone()))
        .collect();
    order.sort();
    let answer = |sim: &mut Simulation, index: usize| {
        let (seat, splayd) = order[index].clone();
        let seats = vec![SeatPorts { seat, port: 22000 + seat as u16 }];
        let now = sim.now;
        sim.report(&splayd, now, Event::Deployed(Deployed { job: "j".into(), seats }));
    };
    // The last two answer first. They are not chosen while the first two may still answer.
    (2..4).for_each(|index| answer(&mut sim, index));
    assert_eq!(sim.job("j").0, JobState::Deploying);
    answer(&mut sim, 0);
    sim.sleep(31.0);
    assert_eq!(sim.job("j").0, JobState::Loading);
    let splayd_ids: Vec<&str> =
        sim.state.jobs()["j"].seat_index.iter().flatten().map(|(id, _)| id.as_str()).collect();
    assert_eq!(splayd_ids, [order[0].1.as_str(), order[2].1.as_str()]);
}

#[test]
fn refusing_splayds_are_replaced() {
    let mut sim = Simulation::new(4, 1);
    sim.silent = vec!["s1".into(), "s2".into(), "s3".into(), "s4".into()];
    sim.submit("j", Submission { instances: 3, factor: 1.0, ..Submission::default() });
    let asked: Vec<String> = sim.state.jobs()["j"].hosts.keys().cloned().collect();
    let refused = DeployRefused { job: "j".into(), reason: "no ports".into() };
    let now = sim.now;
    sim.report(&asked[0], now, Event::DeployRefused(refused.clone()));
    assert_eq!(sim.state.jobs()["j"].active_hosts().count(), 3);
    sim.report(&asked[1], now, Event::DeployRefused(refused));
    let (state, why) = sim.job("j");
    assert_eq!(state, JobState::Failed);
    assert!(why.contains("1 of 3 instances could not be deployed"), "{why}");
    assert_eq!(sim.used(), 0);
}

#[test]
fn jobs_wait_for_a_full_testbed_unless_they_are_strict() {
    let mut sim = Simulation::new(2, 2);
    sim.submit("first", ask(3));
    sim.submit("second", Submission { queue_timeout: 50.0, ..ask(2) });
    assert_eq!(
        sim.job("second"),
        (JobState::Queued, "2 of 2 splayds match; 1 of their 4 seats are free and 2 are needed")
    );
    sim.submit("strict", Submission { strict: true, ..ask(2) });
    assert_eq!(sim.job("strict").0, JobState::Refused);
    sim.submit("large", ask(5));
    assert_eq!(
        sim.job("large"),
        (JobState::Refused, "2 of 2 splayds match with 4 seats; 1 more seat needed")
    );
    sim.sleep(2.0);
    sim.finish("first");
    sim.sleep(0.5);
    assert_eq!(sim.job("second").0, JobState::Starting);
    sim.submit("third", Submission { queue_timeout: 50.0, ..ask(4) });
    sim.sleep(51.0);
    let (state, why) = sim.job("third");
    assert_eq!((state, why.starts_with("waited for 50 s: ")), (JobState::QueueTimeout, true), "{why}");
}

#[test]
fn scheduled_jobs_start_at_their_time() {
    let mut sim = Simulation::new(2, 2);
    let at = sim.now as f64 / 1e6 + 100.0;
    sim.submit("j", Submission { scheduled_at: Some(at), ..ask(2) });
    assert_eq!(sim.job("j").0, JobState::Queued);
    sim.sleep(90.0);
    assert_eq!(sim.job("j").0, JobState::Starting);
    assert_eq!(sim.state.jobs()["j"].progress.start_at_us, Some(micros(at)));
}

#[test]
fn killed_and_out_of_time() {
    let mut sim = Simulation::new(2, 2);
    sim.submit("a", Submission { max_time: 10.0, ..ask(2) });
    sim.submit("b", ask(2));
    sim.sleep(3.0);
    sim.apply(Input::Kill { job: "b".into(), reason: "killed by ann".into(), grace_us: Some(2_000_000) });
    assert_eq!(sim.job("b"), (JobState::Killed, "killed by ann"));
    let graces: Vec<u64> = sim
        .messages
        .iter()
        .filter_map(
            |(_, message)| if let ToSplayd::Stop(stop) = message { Some(stop.grace_ms) } else { None },
        )
        .collect();
    assert!(!graces.is_empty() && graces.iter().all(|grace| *grace == 2000), "{graces:?}");
    let again =
        sim.state.apply(sim.now, Input::Kill { job: "b".into(), reason: String::new(), grace_us: None });
    assert_eq!(again, Err(Rejected::Over("b".into(), "killed")));
    sim.sleep(9.0);
    assert_eq!(sim.job("a"), (JobState::Killed, "it reached its time limit of 10 s"));
    assert_eq!(sim.used(), 0);
}

#[test]
fn a_lost_splayd_ends_its_instances_and_not_the_job() {
    let mut sim = Simulation::new(3, 1);
    sim.submit("j", ask(3));
    sim.sleep(2.0);
    sim.apply(Input::Disconnected("s1".into()));
    sim.sleep(30.0);
    assert_eq!(sim.state.job_summary(&sim.state.jobs()["j"]).running, 3);
    sim.sleep(31.0);
    let summary = sim.state.job_summary(&sim.state.jobs()["j"]);
    assert_eq!((summary.state, summary.running, summary.failed), (JobState::Running, 2, 1));
    sim.finish("j");
    assert_eq!(sim.job("j"), (JobState::Ended, "3 instances: 2 finished, 1 lost"));
    assert_eq!(sim.interrupted_splayds("j"), ["name-s1"]);
}

#[test]
fn dead_threads_are_reported() {
    let mut sim = Simulation::new(1, 2);
    sim.submit("j", ask(2));
    sim.sleep(2.0);
    for position in [1, 2] {
        let usage = UsageTotals { thread_errors: 2, ..UsageTotals::default() };
        let end = InstanceEnded { usage, ..ended("j", position, Ending::Finished, 0, 0) };
        sim.report("s1", sim.now, Event::Ended(end));
    }
    sim.report("s1", sim.now, Event::Done(JobReady { job: "j".into() }));
    let summary = sim.state.job_summary(&sim.state.jobs()["j"]);
    assert_eq!((summary.thread_errors, summary.failed, summary.finished), (4, 2, 0));
    assert_eq!(sim.job("j"), (JobState::Ended, "2 instances: 2 failed, 4 threads died of errors"));
}

#[test]
fn missed_orders_are_sent_again() {
    let mut sim = Simulation::new(1, 2);
    sim.silent = vec!["s1".into()];
    sim.submit("j", Submission { factor: 1.0, ..ask(2) });
    sim.apply(Input::Disconnected("s1".into()));
    sim.messages.clear();
    sim.connect("s1", vec![]);
    assert!(
        matches!(sim.messages.as_slice(), [(_, ToSplayd::Deploy(order))] if order.seats.len() == 2),
        "{:?}",
        sim.messages
    );
    let seats = [1, 2].map(|seat| SeatPorts { seat, port: 22000 + seat as u16 }).to_vec();
    let now = sim.now;
    sim.report("s1", now, Event::Deployed(Deployed { job: "j".into(), seats }));
    sim.apply(Input::Disconnected("s1".into()));
    sim.messages.clear();
    sim.nodes.clear();
    sim.connect("s1", vec![HostedJob { job: "j".into(), phase: Phase::Deployed, last_step: 0 }]);
    assert_eq!(sim.nodes.len(), 1);
    assert_eq!(sim.messages, [("s1".to_owned(), ToSplayd::Load(JobRef { job: "j".into() }))]);
    // A report that arrives twice counts once.
    let ready = |sequence| -> CheckedReport {
        Report { sequence, at_us: 0, event: Event::Ready(JobReady { job: "j".into() }) }.into()
    };
    sim.apply(Input::Report("s1".into(), ready(2)));
    sim.apply(Input::Report("s1".into(), ready(2)));
    assert_eq!(sim.state.splayds()["s1"].sequence, 2);
}

#[test]
fn churn_is_replayed_by_deadlines() {
    let mut sim = Simulation::new(5, 1);
    let churn = Some("0 10 20\n0\n10 15\n".to_owned());
    sim.submit("j", Submission { churn, factor: 1.5, max_time: 25.0, ..ask(1) });
    assert_eq!(sim.state.jobs()["j"].instances(), 3);
    sim.sleep(2.0);
    let report = |sim: &Simulation| sim.state.job_view(&sim.state.jobs()["j"]).churn.unwrap();
    assert_eq!(sim.state.job_summary(&sim.state.jobs()["j"]).running, 2);
    assert_eq!((report(&sim).spares, report(&sim).steps), (2, 6));
    sim.sleep(8.0);
    let churn = report(&sim);
    assert_eq!((churn.done, churn.lateness.unwrap().max_ms), (4, 2.0));
    let agenda: Vec<&AgendaStep> = sim
        .messages
        .iter()
        .filter_map(
            |(_, message)| if let ToSplayd::Agenda(agenda) = message { Some(&agenda.steps) } else { None },
        )
        .flatten()
        .collect();
    let start = sim.state.jobs()["j"].progress.start_at_us.unwrap();
    let third = agenda.iter().find(|step| step.position == 3).unwrap();
    assert_eq!(
        (third.at_us, third.number, third.live.as_slice()),
        (start + 10_000_000, 4 << 10, &[2, 3][..])
    );
}

#[test]
fn under_churn_a_lost_instance_moves_to_a_spare() {
    let mut sim = Simulation::new(4, 1);
    let churn = Some("0\n0 50\n".to_owned());
    sim.submit("j", Submission { churn, factor: 1.5, ..ask(1) });
    sim.sleep(2.0);
    let host = sim.state.jobs()["j"].seat_index[0].clone().unwrap().0;
    sim.apply(Input::Disconnected(host.clone()));
    sim.sleep(61.0);
    let job = &sim.state.jobs()["j"];
    let moved = job.seat_index[0].clone().unwrap().0;
    assert_ne!(moved, host);
    assert_eq!(sim.state.job_view(job).churn.unwrap().moved, 1);
    let seat = job.seat(1).unwrap().2;
    assert_eq!(seat.state, InstanceState::Running);
    // Without a spare seat, the state requests one on another splayd.
    let other = moved;
    sim.apply(Input::Disconnected(other.clone()));
    sim.sleep(61.0);
    let job = &sim.state.jobs()["j"];
    let (third, _, seat) = job.seat(1).unwrap();
    assert!(third != other && third != host && seat.state == InstanceState::Running);
    assert_eq!(sim.interrupted_splayds("j").len(), 2);
}

/// The planned times, in seconds of the job, of the steps that a splayd has got.
fn steps_of(sim: &Simulation, splayd: &str) -> Vec<(u64, StepAction)> {
    let start = sim.state.jobs()["j"].progress.start_at_us.unwrap();
    let agendas = sim.messages.iter().filter_map(|(receiver, message)| match message {
        ToSplayd::Agenda(agenda) if receiver == splayd => Some(&agenda.steps),
        _ => None,
    });
    agendas.flatten().map(|step| ((step.at_us - start) / 1_000_000, step.action)).collect()
}

#[test]
fn a_moved_instance_gets_the_steps_that_were_sent_ahead() {
    use StepAction::{Start, Stop};
    // The instance moves at about 1.5 s, when the steps of the next 5 s have gone to its old seat.
    for (trace, expected) in [
        ("0 3 4 5 20 21", &[(1, Start), (3, Stop), (4, Start), (5, Stop), (20, Start), (21, Stop)][..]),
        ("0 1 4 5 20 21", &[(4, Start), (5, Stop), (20, Start), (21, Stop)]),
    ] {
        let mut sim = Simulation::new(2, 1);
        sim.submit("j", Submission { churn: Some(trace.to_owned()), factor: 2.0, ..ask(1) });
        sim.sleep(2.5);
        let old = sim.state.jobs()["j"].seat_index[0].clone().unwrap().0;
        sim.apply(Input::Revoke(old));
        let new = sim.state.jobs()["j"].seat_index[0].clone().unwrap().0;
        sim.sleep(17.0);
        assert_eq!(steps_of(&sim, &new), expected, "{trace}");
    }
}

#[test]
fn a_splayd_that_shuts_down_is_not_awaited_for_new_seats() {
    let mut sim = Simulation::new(2, 1);
    sim.apply(Input::Disconnected("s2".into()));
    sim.submit("j", Submission { churn: Some("0 50".to_owned()), factor: 1.0, ..ask(1) });
    sim.sleep(2.0);
    sim.silent.push("s1".into());
    sim.report("s1", sim.now, Event::Done(JobReady { job: "j".into() }));
    sim.sleep(0.5);
    assert_eq!(sim.state.jobs()["j"].hosts["s1"].phase, HostPhase::Ordered);
    sim.connect("s2", Vec::new());
    sim.apply(Input::Disconnected("s1".into()));
    sim.sleep(1.0);
    let (splayd, _, seat) = sim.state.jobs()["j"].seat(1).expect("a new seat");
    assert_eq!((splayd, seat.state), ("s2", InstanceState::Running));
}

#[test]
fn the_history_says_once_that_an_instance_has_no_seat() {
    let mut sim = Simulation::new(2, 1);
    sim.submit("j", Submission { churn: Some("0 50\n0 50".to_owned()), factor: 1.0, ..ask(2) });
    sim.sleep(2.0);
    sim.apply(Input::Revoke("s1".into()));
    sim.sleep(30.0);
    let notes = sim.notes();
    let flaw = "the churn differed from its schedule: no seat for 1 instance:".to_owned();
    assert_eq!(notes.iter().filter(|text| text.starts_with(&flaw)).count(), 1, "{notes:?}");
}
