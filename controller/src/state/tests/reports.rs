//! Reports that are missing, and reports with values that no splayd should send.

use proptest::prelude::*;
use serde_bytes::ByteBuf;
use splay_model::message_kind::MessageCounts;
use splay_protocol::session::{
    CounterRow, Counters, InstanceView, LimitHit, LogBatch, LogsDropped, ResultPart, ThreadDied, Views,
};

use super::*;

/// A job that runs on `s1`.
fn running() -> Simulation {
    let mut sim = Simulation::new(1, 2);
    sim.submit("j", Submission { factor: 1.0, ..ask(2) });
    sim.sleep(2.0);
    assert_eq!(sim.job("j").0, JobState::Running);
    sim
}

fn connect(sim: &mut Simulation, jobs: Vec<HostedJob>, reports: (u64, u64)) {
    let info = Box::new(sim.state.splayds()["s1"].record.info.clone());
    let (splayd, incarnation, peer) = ("s1".to_owned(), "a".to_owned(), "127.0.0.1".to_owned());
    sim.apply(Input::Connected { splayd, enrolled: None, info, jobs, incarnation, reports, peer });
}

#[test]
fn missing_reports_are_told_and_the_next_ones_count() {
    let mut sim = running();
    let last = sim.state.splayds()["s1"].sequence;
    sim.sequences.insert("s1".into(), last + 1200);
    sim.report("s1", sim.now, Event::Ended(ended("j", 1, Ending::Finished, 0, 0)));
    assert_eq!(sim.state.splayds()["s1"].sequence, last + 1201);
    assert!(sim.notes().iter().any(|note| note.starts_with("name-s1: 1200 reports are missing")));
    assert_eq!(sim.state.jobs()["j"].seat(1).unwrap().2.ending, Some(Ending::Finished));
}

#[test]
fn the_first_error_of_a_thread_shows_at_once_and_outlives_its_instance() {
    let mut sim = running();
    let shown = |sim: &Simulation| {
        let job = sim.state.job_view(&sim.state.jobs()["j"]);
        (job.summary.thread_errors, job.members.into_iter().map(|member| member.thread_error).collect())
    };
    let died = |message: &str| {
        Event::ThreadDied(ThreadDied { job: "j".into(), position: 2, message: message.into() })
    };
    assert_eq!(shown(&sim), (0, vec![None, None]));
    sim.report("s1", sim.now, died("first"));
    assert_eq!(shown(&sim), (1, vec![None, Some("first".to_owned())]));

    let usage = UsageTotals { thread_errors: 3, ..UsageTotals::default() };
    sim.report("s1", sim.now, Event::Ended(InstanceEnded { usage, ..ended("j", 2, Ending::Churn, 0, 0) }));
    let again = InstanceStarted { job: "j".into(), position: 2, planned_us: sim.now, step: 0 };
    sim.report("s1", sim.now, Event::Started(again));
    sim.report("s1", sim.now, died("second"));
    assert_eq!(shown(&sim), (3, vec![None, Some("first".to_owned())]));
}

#[test]
fn a_job_that_is_killed_before_its_start_has_no_failed_instances() {
    for (seconds, failed) in [(0.0, 0), (2.0, 2)] {
        let mut sim = Simulation::new(1, 2);
        sim.never_loading.extend(["s1".to_owned()]);
        sim.submit("j", Submission { factor: 1.0, ..ask(2) });
        sim.silent.extend(["s1".to_owned()]);
        sim.report("s1", sim.now, Event::Ready(JobReady { job: "j".into() }));
        assert_eq!(sim.job("j").0, JobState::Starting);
        sim.sleep(seconds);
        sim.apply(Input::Kill { job: "j".into(), reason: "killed by ann".into(), grace_us: None });
        sim.report("s1", sim.now, Event::Done(JobReady { job: "j".into() }));
        let summary = sim.state.job_summary(&sim.state.jobs()["j"]);
        assert_eq!((summary.state, summary.failed), (JobState::Killed, failed));
    }
}

#[test]
fn a_job_counts_a_bounded_number_of_kinds_and_loses_no_message() {
    let mut sim = running();
    for position in [1, 2] {
        let counts = MessageCounts { sent: 1, ..MessageCounts::default() };
        let messages = (0..300).map(|kind| (format!("kind{kind}"), counts)).collect();
        let event = InstanceEnded { messages, ..ended("j", position, Ending::Finished, 0, 0) };
        sim.report("s1", sim.now, Event::Ended(event));
    }
    let messages = &sim.state.jobs()["j"].progress.messages;
    assert_eq!((messages.len(), messages["kind0"].sent, messages["(unknown)"].sent), (257, 2, 88));
}

#[test]
fn a_job_whose_end_is_among_the_missing_reports_ends() {
    let mut sim = running();
    let last = sim.state.splayds()["s1"].sequence;
    // The splayd has delivered everything and deleted it, and the controller's data are older.
    let over = HostedJob { job: "j".into(), phase: Phase::Ended, last_step: 0 };
    connect(&mut sim, vec![over], (last + 50, last + 49));
    assert_eq!(sim.job("j"), (JobState::Failed, "2 instances: 2 lost"));
    assert!(sim.notes().iter().any(|note| note.contains("49 reports are missing")), "{:?}", sim.notes());
    assert_eq!(sim.used(), 0);
}

#[test]
fn a_splayd_from_another_controller_starts_where_it_is() {
    let mut sim = Simulation::new(1, 2);
    connect(&mut sim, vec![], (1240, 1239));
    assert_eq!(sim.state.splayds()["s1"].sequence, 1239);
    sim.sequences.insert("s1".into(), 1239);
    sim.submit("j", Submission { factor: 1.0, ..ask(2) });
    sim.sleep(2.0);
    sim.finish("j");
    assert_eq!(sim.job("j"), (JobState::Ended, "2 instances: 2 finished"));
    assert!(sim.notes().is_empty());
}

#[test]
fn result_files_without_room_are_left_out_and_told() {
    let mut sim = running();
    let part = |position, path: &str, offset, total_bytes, length| {
        let (job, path, data) = ("j".into(), path.into(), ByteBuf::from(vec![0; length]));
        Event::Result(ResultPart { job, position, path, offset, survived: 0, total_bytes, data })
    };
    let room = |results| Input::DiskRoom(DiskRoom { database: 1000, results });
    sim.apply(room(1000));
    let now = sim.now;
    sim.report("s1", now, part(1, "whole", 0, 300, 300));
    assert_eq!(sim.state.jobs()["j"].progress.result_bytes, 300);
    // There is room for its first part, and not for all of it.
    sim.report("s1", now, part(1, "large", 0, 900, 100));
    sim.apply(room(1_000_000));
    sim.report("s1", now, part(1, "large", 100, 900, 100));
    assert_eq!(sim.state.jobs()["j"].progress.result_bytes, 300, "later parts are useless");
    sim.apply(room(0));
    (0..10).for_each(|n| sim.report("s1", now, part(2, &format!("{n}"), 0, 1, 1)));
    assert_eq!(sim.state.jobs()["j"].progress.left_out_results, 11);
    let notes = sim.notes();
    assert_eq!(
        notes,
        [
            "result file `large` of instance 1 is not stored: the controller's disk is full; `splay delete JOB` makes room (its splayd was asked to offer it again)",
            "result file `8` of instance 2 is not stored: the controller's disk is full; `splay delete JOB` makes room (its splayd was asked to offer it again); 10 files are left out so far"
        ]
    );
}

#[test]
fn a_job_has_a_bounded_number_of_result_files_and_of_missing_ones_by_name() {
    let mut sim = running();
    sim.apply(Input::DiskRoom(DiskRoom { database: u64::MAX, results: 40 << 10 }));
    let mut named = 0;
    for number in 0..1020 {
        let (job, path, data) = ("j".into(), number.to_string(), ByteBuf::new());
        let event = Event::Result(ResultPart {
            job,
            position: 1,
            path,
            offset: 0,
            survived: 0,
            total_bytes: 0,
            data,
        });
        let report = Report { sequence: sim.state.splayds()["s1"].sequence + 1, at_us: sim.now, event };
        sim.state.apply(sim.now, Input::Report("s1".into(), report.into())).unwrap();
        let is_named = |action: &&Action| matches!(action, Action::LeaveOutResult { named: true, .. });
        named += sim.state.take_actions().iter().filter(is_named).count();
    }
    let progress = &sim.state.jobs()["j"].progress;
    assert_eq!((progress.result_files, progress.left_out_results, named), (11, 1009, 1000));
}

#[test]
fn a_full_history_keeps_only_changes_of_state() {
    let mut sim = running();
    sim.apply(Input::DiskRoom(DiskRoom { database: 0, results: 0 }));
    for _ in 0..2000 {
        let dropped = LogsDropped { job: "j".into(), lines: 1, bytes: 1, disk_full: 1 };
        sim.report("s1", sim.now, Event::LogsDropped(dropped));
    }
    sim.finish("j");
    assert!((500..1000).contains(&sim.events.len()), "{}", sim.events.len());
    assert!(sim.notes().last().unwrap().starts_with("the history is full"));
    assert!(matches!(sim.events.last(), Some(JobEventKind::State { state: JobState::Ended, .. })));
    assert_eq!(sim.state.jobs()["j"].progress.logs.dropped_lines, 2000);
}

#[test]
fn data_of_a_running_job_are_not_removed() {
    let mut sim = running();
    let now = sim.now;
    let remove = || Input::Remove { job: "j".into(), why: "x".into() };
    assert!(matches!(sim.state.apply(now, remove()), Err(Rejected::Active(..))));
    sim.finish("j");
    sim.apply(remove());
    assert!(sim.state.jobs()["j"].progress.removed_us.is_some());
}

#[test]
fn a_machine_with_a_full_disk_gets_no_job_and_the_user_sees_why() {
    let mut sim = Simulation::new(2, 2);
    let full = Status { disk_full: 1, ..Status::default() };
    sim.apply(Input::Status("s1".into(), full));
    sim.submit("j", Submission { factor: 1.0, ..ask(2) });
    let hosts: Vec<&String> = sim.state.jobs()["j"].hosts.keys().collect();
    assert_eq!(hosts, ["s2"]);
    sim.submit("k", Submission { factor: 1.0, ..ask(3) });
    assert!(sim.job("k").1.contains("1 has a full disk"), "{:?}", sim.job("k"));
    assert!(sim.state.splayd_view(&sim.state.splayds()["s1"]).status.unwrap().disk_full);
}

fn number() -> impl Strategy<Value = u64> {
    prop_oneof![Just(0), Just(1), 0..100_000_000_u64, Just(i64::MAX as u64), Just(u64::MAX), any::<u64>()]
}

fn small() -> impl Strategy<Value = u32> {
    prop_oneof![0..4_u32, Just(u32::MAX)]
}

fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        Just(String::new()),
        Just("a\0b".to_owned()),
        Just("ä".repeat(20_000)),
        Just("x/y".to_owned())
    ]
}

fn job() -> impl Strategy<Value = String> {
    prop_oneof![8 => Just("j".to_owned()), 1 => text()]
}

/// Any event, about the running job or not.
fn event() -> impl Strategy<Value = Event> {
    let numbers = || proptest::array::uniform8(number());
    let data = || prop::collection::vec(any::<u8>(), 0..50).prop_map(ByteBuf::from);
    prop_oneof![
        (job(), small(), any::<u16>()).prop_map(|(job, seat, port)| Event::Deployed(Deployed {
            job,
            seats: vec![SeatPorts { seat, port }]
        })),
        (job(), text()).prop_map(|(job, reason)| Event::DeployRefused(DeployRefused { job, reason })),
        job().prop_map(|job| Event::Ready(JobReady { job })),
        job().prop_map(|job| Event::Done(JobReady { job })),
        (job(), text()).prop_map(|(job, how)| Event::WorkerLost(WorkerLost { job, how })),
        (job(), small(), number(), number()).prop_map(|(job, position, planned_us, step)| {
            Event::Started(InstanceStarted { job, position, planned_us, step })
        }),
        (job(), small(), text(), numbers(), number(), number()).prop_map(
            |(job, position, detail, [a, b, c, d, e, f, g, step], planned_us, acted_us)| {
                let usage = UsageTotals {
                    cpu_us: a,
                    memory_bytes: b,
                    sent_bytes: c,
                    received_bytes: d,
                    calls_made: e,
                    calls_served: f,
                    thread_errors: g,
                    sent_messages: Some(a),
                    wire_bytes: Some(b),
                };
                let ending = Ending::Error;
                let counts =
                    MessageCounts { sent: a, received: b, bytes: c, dropped: d, ..Default::default() };
                let messages = [(detail.clone(), counts), ("push".to_owned(), counts)].into();
                Event::Ended(InstanceEnded {
                    job,
                    position,
                    ending,
                    detail,
                    usage,
                    messages,
                    step,
                    planned_us,
                    acted_us,
                    own_end: None,
                })
            }
        ),
        (job(), small(), text()).prop_map(|(job, position, message)| Event::ThreadDied(ThreadDied {
            job,
            position,
            message
        })),
        (job(), small(), text(), number(), number()).prop_map(|(job, position, limit, allowed, reached)| {
            Event::Limit(LimitHit { job, position, limit, allowed, reached, ended: 1 })
        }),
        (job(), small(), number(), number(), data()).prop_map(|(job, lines, first_us, last_us, data)| {
            Event::Logs(LogBatch { job, lines, first_us, last_us, data })
        }),
        (job(), number(), number()).prop_map(|(job, lines, bytes)| {
            Event::LogsDropped(LogsDropped { job, lines, bytes, disk_full: 1 })
        }),
        (job(), small(), text(), number(), number(), data()).prop_map(
            |(job, position, path, offset, total_bytes, data)| {
                Event::Result(ResultPart { job, position, path, offset, survived: 0, total_bytes, data })
            }
        ),
        (job(), small(), small(), numbers()).prop_map(
            |(job, seconds, live, [messages, sent, calls, cpu, ..])| {
                let row = CounterRow {
                    seconds,
                    live,
                    idle_broken: live,
                    messages,
                    sent_bytes: sent,
                    calls,
                    cpu_us: cpu,
                };
                Event::Counters(Counters { job, rows: vec![row, row] })
            }
        ),
        (job(), small(), number(), data()).prop_map(|(job, position, at_us, view)| {
            Event::Views(Views { job, views: vec![InstanceView { position, at_us, view }] })
        }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// The tests have overflow checks, so each sum is checked too.
    #[test]
    #[ignore = "full tier: slow"]
    fn no_report_stops_the_state(reports in prop::collection::vec((number(), event()), 1..30)) {
        let mut sim = running();
        for (at_us, event) in reports {
            sim.report("s1", at_us, event);
            for job in sim.state.jobs().values() {
                prop_assert!(serde_json::to_string(&sim.state.job_view(job)).is_ok());
            }
        }
        sim.sleep(100.0);
    }
}

#[test]
fn a_job_that_a_full_disk_has_refused_starts_when_there_is_room() {
    let mut sim = Simulation::new(1, 2);
    sim.silent.push("s1".into());
    sim.submit("j", ask(1));
    sim.apply(Input::Status("s1".into(), Status { disk_full: 1, ..Status::default() }));
    let refusal = DeployRefused { job: "j".into(), reason: "its disk is full".into() };
    sim.report("s1", sim.now, Event::DeployRefused(refusal));
    sim.sleep(30.0);
    assert_eq!(sim.job("j").0, JobState::Queued);
    sim.silent.clear();
    sim.apply(Input::Status("s1".into(), Status::default()));
    sim.sleep(15.0);
    assert_eq!(sim.job("j").0, JobState::Running, "{}", sim.job("j").1);
}

#[test]
fn a_refusal_after_the_start_counts_the_instances_as_lost() {
    let mut sim = running();
    sim.report("s1", sim.now, Event::DeployRefused(DeployRefused { job: "j".into(), reason: "no".into() }));
    let endings =
        [1, 2].map(|position| sim.state.jobs()["j"].seat(position).and_then(|(_, _, seat)| seat.ending));
    assert_eq!(endings, [Some(Ending::Lost); 2]);
}

#[test]
fn a_job_waits_for_its_results_while_its_splayd_delivers() {
    let mut sim = running();
    for position in [1, 2] {
        sim.report("s1", sim.now, Event::Ended(ended("j", position, Ending::Finished, 0, 0)));
    }
    // `timing.drain` has 30 s.
    for _ in 0..5 {
        sim.sleep(20.0);
        assert_eq!(sim.job("j").0, JobState::Running);
        let dropped = LogsDropped { job: "other".into(), lines: 1, bytes: 1, disk_full: 0 };
        sim.report("s1", sim.now, Event::LogsDropped(dropped));
    }
    sim.sleep(31.0);
    assert_eq!(sim.job("j").0, JobState::Ended);
    assert!(sim.notes().last().unwrap().ends_with("lines and results may be missing"));
    assert_eq!(sim.interrupted_splayds("j"), ["name-s1"]);
}

#[test]
fn neither_a_kill_nor_the_time_limit_cuts_off_results() {
    let kill: fn(&mut Simulation) =
        |sim| sim.apply(Input::Kill { job: "j".into(), reason: String::new(), grace_us: None });
    let finish: fn(&mut Simulation) = |sim| {
        for position in [1, 2] {
            sim.report("s1", sim.now, Event::Ended(ended("j", position, Ending::Finished, 0, 0)));
        }
    };
    for (act, state) in [(kill, JobState::Killed), (|_| {}, JobState::Killed), (finish, JobState::Ended)] {
        let mut sim = running();
        sim.sleep(sim.state.jobs()["j"].spec.submission.max_time - 10.0);
        sim.silent.push("s1".into());
        act(&mut sim);
        for _ in 0..10 {
            sim.sleep(20.0);
            assert!(!sim.job("j").0.is_final() && !sim.state.is_idle(sim.now));
            let dropped = LogsDropped { job: "j".into(), lines: 1, bytes: 1, disk_full: 0 };
            sim.report("s1", sim.now, Event::LogsDropped(dropped));
        }
        sim.sleep(31.0);
        assert_eq!(sim.job("j").0, state);
        assert!(!sim.state.is_idle(sim.now) && sim.state.is_idle(sim.now + micros(60.0)));
    }
}

#[test]
fn a_splayd_can_reach_the_time_limit_before_the_controller() {
    let mut sim = running();
    sim.silent.push("s1".into());
    let limit = micros(sim.state.jobs()["j"].spec.submission.max_time);
    sim.report("s1", sim.now + limit, Event::Ended(ended("j", 1, Ending::Stopped, 0, 0)));
    assert_eq!(sim.job("j").0, JobState::Stopping);
}

#[test]
fn a_new_job_waits_only_while_the_link_of_its_splayd_is_full() {
    fn report_of_age(sim: &mut Simulation, seconds: f64) {
        let dropped = LogsDropped { job: "other".into(), lines: 1, bytes: 1, disk_full: 0 };
        sim.report("s1", sim.now - micros(seconds), Event::LogsDropped(dropped));
    }
    let signs: [fn(&mut Simulation); 2] =
        [|sim| sim.apply(Input::SendingFiles("s1".into())), |sim| report_of_age(sim, 15.0)];
    for (sign, state) in signs.into_iter().zip([JobState::Deploying, JobState::Loading]) {
        let mut sim = Simulation::new(1, 2);
        let slow = if state == JobState::Loading { &mut sim.never_loading } else { &mut sim.silent };
        slow.push("s1".into());
        sim.submit("j", ask(1));
        for _ in 0..10 {
            sim.sleep(20.0);
            sign(&mut sim);
        }
        assert_eq!(sim.job("j").0, state);
        for _ in 0..2 {
            sim.sleep(20.0);
            report_of_age(&mut sim, 1.0);
        }
        assert_eq!(sim.job("j").0, JobState::Failed);
    }
}

#[test]
fn a_job_says_once_that_its_views_have_no_room() {
    let mut sim = Simulation::new(1, 1);
    sim.submit("j", ask(1));
    sim.sleep(2.0);
    sim.apply(Input::DiskRoom(DiskRoom { database: 0, results: 0 }));
    for _ in 0..2 {
        let view = InstanceView { position: 1, at_us: 0, view: ByteBuf::from(vec![1; 20_000]) };
        sim.state.add_views(sim.now, "s1", "j", vec![view]);
    }
    sim.settle();
    assert_eq!(
        sim.notes().iter().filter(|note| note.contains("no room for the instances' views")).count(),
        1
    );
}

#[test]
fn the_histories_and_views_of_a_user_share_half_of_the_room() {
    let mut sim = Simulation::new(1, 40);
    let jobs: Vec<String> = (0..10).map(|number| format!("j{number}")).collect();
    jobs.iter().for_each(|job| sim.submit(job, ask(1)));
    sim.apply(Input::Submit(Box::new(JobSpec { owner: "bob".into(), ..spec("bobs", ask(1)) }), None));
    sim.sleep(2.0);
    sim.apply(Input::DiskRoom(DiskRoom { database: 4_000_000, results: 0 }));
    // Returns how many of 100 notes of 10 kB are kept.
    let write = |sim: &mut Simulation, job: &str| {
        sim.events.clear();
        for _ in 0..100 {
            sim.state.add_event(sim.now, job, JobEventKind::note("x".repeat(10_000)));
        }
        sim.settle();
        sim.notes().iter().filter(|note| note.starts_with('x')).count()
    };
    let kept: usize = jobs.iter().map(|job| write(&mut sim, job)).sum();
    assert!((190..=200).contains(&kept), "{kept}");
    assert_eq!(write(&mut sim, "bobs"), 100);
    for (job, is_kept) in [("j0", false), ("bobs", true)] {
        assert_eq!(sim.job(job).0, JobState::Running);
        let view = InstanceView { position: 1, at_us: 0, view: ByteBuf::from(vec![0; 20_000]) };
        sim.state.add_views(sim.now, "s1", job, vec![view]);
        let has_view = |action: &Action| matches!(action, Action::Views(_, views) if !views.is_empty());
        assert_eq!(sim.state.take_actions().iter().any(has_view), is_kept, "{job}");
    }
    // The quota of a later submission counts the jobs that have left memory.
    jobs.iter().for_each(|job| sim.finish(job));
    sim.sleep(700.0);
    sim.submit("later", ask(1));
    assert_eq!(write(&mut sim, "later"), 100);
}
