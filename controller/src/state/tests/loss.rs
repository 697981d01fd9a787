//! Tests the loss of splayds before and after the start, and the updates to the others.

use super::*;

#[test]
fn a_splayd_lost_while_loading_is_replaced() {
    let mut sim = Simulation::new(6, 1);
    sim.never_loading = vec!["s1".into(), "s2".into(), "s3".into(), "s4".into(), "s5".into(), "s6".into()];
    sim.submit("j", Submission { factor: 1.5, ..ask(2) });
    assert_eq!((sim.job("j").0, sim.used()), (JobState::Loading, 3));
    let hosts = || ["s1", "s2", "s3", "s4", "s5", "s6"].map(str::to_owned);
    let splayd_ids = |sim: &Simulation| -> Vec<String> {
        sim.state.jobs()["j"].seat_index.iter().flatten().map(|(splayd, _)| splayd.clone()).collect()
    };
    let first = splayd_ids(&sim);
    sim.never_loading.clear();
    sim.apply(Input::Disconnected(first[0].clone()));
    sim.sleep(9.0);
    assert_eq!((sim.job("j").0, splayd_ids(&sim)), (JobState::Loading, first.clone()));
    // The reserve seat takes the lost position. The other instance keeps its position and loads the
    // new node list.
    sim.messages.clear();
    sim.sleep(1.5);
    let second = splayd_ids(&sim);
    assert!(second[0] != first[0] && second[1] == first[1], "{second:?} {first:?}");
    let loads = sim.messages.iter().filter(|(_, message)| matches!(message, ToSplayd::Load(_))).count();
    assert_eq!((loads, sim.job("j").0), (2, JobState::Starting));
    assert_eq!(sim.used(), 2);
    // Without a reserve, another splayd is asked. A strict job fails instead.
    for (id, strict) in [("k", false), ("l", true)] {
        sim.never_loading = hosts().to_vec();
        sim.submit(id, Submission { factor: 1.0, strict, ..ask(1) });
        let host = sim.state.jobs()[id].seat_index[0].clone().unwrap().0;
        sim.never_loading.clear();
        sim.apply(Input::Disconnected(host.clone()));
        sim.sleep(11.0);
        let (state, why) = sim.job(id);
        if strict {
            assert_eq!(
                (state, why),
                (JobState::Failed, format!("lost before its start: name-{host}").as_str())
            )
        } else {
            assert_eq!(state, JobState::Running, "{why}")
        }
    }
}

#[test]
fn splayds_that_load_too_slowly_are_replaced_and_broken_programs_are_not() {
    let mut sim = Simulation::new(3, 1);
    sim.never_loading = (1..=3).map(|n| format!("s{n}")).collect();
    sim.submit("j", Submission { factor: 1.0, ..ask(2) });
    let splayd_ids = sim.state.jobs()["j"].splayds_by_position();
    let (never, now) = (splayd_ids[0].clone().unwrap(), sim.now);
    sim.report(splayd_ids[1].as_ref().unwrap(), now, Event::Ready(JobReady { job: "j".into() }));
    sim.never_loading = vec![never.clone()];
    sim.sleep(59.0);
    assert_eq!(sim.job("j").0, JobState::Loading);
    sim.sleep(5.0);
    assert_eq!(sim.job("j").0, JobState::Running);
    let after = sim.state.jobs()["j"].splayds_by_position();
    assert!(after[0] != splayd_ids[0] && after[1] == splayd_ids[1], "{after:?}");
    // If no other splayd may replace them, the job names the splayds that did not load.
    for (id, strict) in [("strict", true), ("mandatory", false)] {
        let mut sim = Simulation::new(3, 1);
        sim.never_loading = (1..=3).map(|n| format!("s{n}")).collect();
        let mandatory = if strict { vec![] } else { vec!["name-s2".to_owned()] };
        sim.submit(id, Submission { factor: 1.0, strict, mandatory, ..ask(2) });
        let hosts = sim.state.jobs()[id].splayds_by_position();
        let loads = hosts.iter().flatten().find(|splayd| *splayd != "s2").unwrap().clone();
        let late = hosts.iter().flatten().find(|splayd| **splayd != loads).unwrap().clone();
        let now = sim.now;
        sim.report(&loads, now, Event::Ready(JobReady { job: id.into() }));
        sim.sleep(61.0);
        let why = if strict {
            format!("1 of 2 splayds did not load it within 60 s: name-{late}")
        } else {
            "`name-s2`, which must take part, did not load it within 60 s".to_owned()
        };
        assert_eq!(sim.job(id), (JobState::Failed, why.as_str()));
    }
    let mut sim = Simulation::new(2, 1);
    sim.never_loading = vec!["s1".into(), "s2".into()];
    sim.submit("k", Submission { factor: 1.0, ..ask(1) });
    let host = sim.state.jobs()["k"].seat_index[0].clone().unwrap().0;
    let mut end = ended("k", 1, Ending::Error, 0, 0);
    end.detail = "a.lua:3: unexpected symbol\nmore".to_owned();
    let now = sim.now;
    sim.report(&host, now, Event::Ended(end));
    let why = format!("instance 1 on name-{host} did not load: a.lua:3: unexpected symbol");
    assert_eq!(sim.job("k"), (JobState::Failed, why.as_str()));
}

#[test]
fn simultaneous_changes_cause_one_membership_update() {
    let mut sim = Simulation::new(10, 10);
    sim.submit("j", Submission { factor: 1.0, ..ask(100) });
    sim.sleep(5.0);
    assert_eq!(sim.live("s1"), None, "all instances are live: no update");
    let count = |sim: &Simulation| {
        sim.messages.iter().filter(|(_, message)| matches!(message, ToSplayd::Live(_))).count()
    };
    let at = |sim: &Simulation, position| {
        sim.state.jobs()["j"].seat_index[position as usize - 1].clone().unwrap().0
    };
    for position in (2..=100).step_by(2) {
        let (splayd, now) = (at(&sim, position), sim.now);
        sim.report(&splayd, now, Event::Ended(ended("j", position, Ending::Finished, 0, 0)));
    }
    sim.sleep(1.0);
    let odd: Vec<(u32, u32)> = (1..100).step_by(2).map(|position| (position, position)).collect();
    assert_eq!((count(&sim), sim.live("s3")), (10, Some(odd)), "one message to each of ten splayds");
    // The instances of a lost splayd are no longer live. A splayd that was offline gets an update.
    let (lost, back, other) = (at(&sim, 1), at(&sim, 2), at(&sim, 3));
    sim.apply(Input::Disconnected(lost.clone()));
    sim.apply(Input::Disconnected(back.clone()));
    sim.sleep(30.0);
    sim.messages.clear();
    sim.connect(&back, vec![HostedJob { job: "j".into(), phase: Phase::Running, last_step: 0 }]);
    assert_eq!(count(&sim), 1);
    sim.sleep(32.0);
    let gone: Vec<u32> = (1..=100).filter(|position| at(&sim, *position) == lost).collect();
    let live = sim.live(&other).unwrap();
    assert!(
        gone.iter().all(|gone| live.iter().all(|(first, last)| !(first..=last).contains(&gone))),
        "{live:?}"
    );
    assert!(live.len() > 30);
}

#[test]
fn large_jobs_get_rare_updates() {
    let mut sim = Simulation::new(500, 4);
    sim.submit("j", Submission { factor: 1.0, ..ask(2_000) });
    sim.sleep(5.0);
    let tellings = |sim: &Simulation| sim.state.jobs()["j"].progress.membership_updates;
    // Every other instance ends: the message has 1,000 runs, 12 KB for each of 500 splayds.
    for position in (2..=2_000).step_by(2) {
        let (splayd, now) = (sim.state.jobs()["j"].seat_index[position - 1].clone().unwrap().0, sim.now);
        sim.report(&splayd, now, Event::Ended(ended("j", position as u32, Ending::Finished, 0, 0)));
    }
    sim.sleep(1.0);
    assert_eq!(tellings(&sim), 1);
    for position in (1..=21).step_by(2) {
        let (splayd, now) = (sim.state.jobs()["j"].seat_index[position - 1].clone().unwrap().0, sim.now);
        sim.report(&splayd, now, Event::Ended(ended("j", position as u32, Ending::Finished, 0, 0)));
        sim.sleep(0.3);
    }
    assert!((2..=4).contains(&tellings(&sim)), "{}", tellings(&sim));
    sim.sleep(5.0);
    assert_eq!(sim.live("s1").unwrap()[0], (23, 23));
}

#[test]
fn all_splayds_learn_about_moved_instances() {
    let mut sim = Simulation::new(4, 1);
    let churn = Some("0\n0\n0\n".to_owned());
    sim.submit("j", Submission { churn, factor: 1.3, ..ask(1) });
    sim.sleep(2.0);
    let host = sim.state.jobs()["j"].seat_index[0].clone().unwrap().0;
    sim.nodes.clear();
    sim.apply(Input::Disconnected(host.clone()));
    sim.sleep(62.0);
    let receivers: BTreeSet<&str> = sim.nodes.iter().map(|(splayd, _)| splayd.as_str()).collect();
    assert_eq!(receivers.len(), 3, "{receivers:?}");
    let from = sim.events.iter().find_map(|event| match event {
        JobEventKind::Moved { position: 1, from, .. } => Some(from.clone()),
        _ => None,
    });
    assert_eq!(from, Some(format!("name-{host}")));
    let other = sim.state.jobs()["j"].seat_index[1].clone().unwrap().0;
    assert_eq!(sim.live(&other), Some(vec![(1, 3)]), "it is live again on another splayd");
}

/// Kills the jobd of a job, with all of its running instances.
fn kill_jobd(sim: &mut Simulation, splayd: &str) {
    let (now, job, how) = (sim.now, "j".to_owned(), "killed by signal 9".to_owned());
    let running = |position: &u32| {
        let seat = sim.state.jobs()["j"].seat(*position);
        seat.is_some_and(|(owner, _, seat)| owner == splayd && seat.state == InstanceState::Running)
    };
    let positions: Vec<u32> = (1..=sim.state.jobs()["j"].instances()).filter(running).collect();
    sim.report(splayd, now, Event::WorkerLost(WorkerLost { job: job.clone(), how }));
    for position in positions {
        sim.report(splayd, now, Event::Ended(ended("j", position, Ending::Lost, 0, 0)));
    }
    sim.report(splayd, now, Event::Done(JobReady { job }));
    sim.sleep(0.1);
}

fn running(sim: &Simulation) -> Vec<u32> {
    let state = |position: &u32| sim.state.jobs()["j"].seat(*position).map(|(_, _, seat)| seat.state);
    let all = 1..=sim.state.jobs()["j"].instances();
    all.filter(|position| state(position) == Some(InstanceState::Running)).collect()
}

#[test]
fn the_last_instance_moves_if_its_splayd_stops_after_the_schedule() {
    let mut sim = Simulation::new(2, 1);
    sim.submit("j", Submission { churn: Some("0\n".to_owned()), factor: 2.0, ..ask(1) });
    sim.sleep(20.0);
    let host = sim.state.jobs()["j"].seat_index[0].clone().unwrap().0;
    sim.report(&host, sim.now, Event::Ended(ended("j", 1, Ending::Stopped, 0, 0)));
    // Its results take some time.
    sim.sleep(1.0);
    sim.report(&host, sim.now, Event::Done(JobReady { job: "j".into() }));
    sim.sleep(1.0);
    assert_eq!((sim.job("j").0, running(&sim)), (JobState::Running, vec![1]));
}

#[test]
fn under_churn_the_instances_of_a_lost_jobd_start_again() {
    let mut sim = Simulation::new(1, 4);
    // The third instance is down when the jobd dies.
    let churn = Some("0\n0\n0 5 20\n".to_owned());
    sim.submit("j", Submission { churn, factor: 1.0, ..ask(1) });
    sim.sleep(12.0);
    assert_eq!(running(&sim), [1, 2]);
    sim.messages.clear();
    kill_jobd(&mut sim, "s1");
    assert_eq!((running(&sim), sim.used()), (vec![1, 2], 3));
    // The splayd gets the order to forget the rest, and a request for new seats.
    let order = |message: &ToSplayd| matches!(message, ToSplayd::Forget(_) | ToSplayd::Deploy(_));
    let orders: Vec<&ToSplayd> =
        sim.messages.iter().map(|(_, message)| message).filter(|message| order(message)).collect();
    assert!(matches!(orders[..], [ToSplayd::Forget(_), ToSplayd::Deploy(_)]), "{orders:?}");
    let churn = sim.state.job_view(&sim.state.jobs()["j"]).churn.unwrap();
    assert_eq!((churn.moved, churn.replacements.unwrap().count), (3, 2));
    sim.sleep(12.0);
    assert_eq!(running(&sim), [1, 2, 3], "the schedule goes on");
    // If the jobd dies again and again, the job fails.
    kill_jobd(&mut sim, "s1");
    assert_eq!((sim.job("j").0, running(&sim)), (JobState::Running, vec![1, 2, 3]));
    kill_jobd(&mut sim, "s1");
    let (state, why) = sim.job("j");
    assert_eq!(state, JobState::Failed);
    assert!(why.starts_with("it ended 3 times wherever it ran, and "), "{why}");
}

#[test]
fn splayds_get_the_start_of_a_job_without_initial_instances() {
    let mut sim = Simulation::new(1, 4);
    sim.submit("j", Submission { churn: Some("3 20\n4 5 15 20\n".to_owned()), factor: 1.0, ..ask(1) });
    let starts = |sim: &Simulation| {
        let start = |(_, message): &(String, ToSplayd)| match message {
            ToSplayd::Start(start) => Some(start.positions.clone()),
            _ => None,
        };
        sim.messages.iter().filter_map(start).collect::<Vec<_>>()
    };
    assert_eq!(starts(&sim), [[0]]);
    sim.sleep(8.0);
    assert_eq!(running(&sim), [1]);
    // A replacement jobd gets the same order.
    kill_jobd(&mut sim, "s1");
    assert_eq!((starts(&sim), running(&sim)), (vec![vec![0], vec![0]], vec![1]));
}

#[test]
fn under_churn_an_instance_that_moved_while_it_was_down_does_not_begin_with_the_job() {
    let mut sim = Simulation::new(1, 4);
    sim.submit("j", Submission { churn: Some("0\n0 5 20\n".to_owned()), factor: 1.0, ..ask(1) });
    sim.sleep(12.0);
    kill_jobd(&mut sim, "s1");
    assert_eq!(running(&sim), [1]);
    // The new jobd never got an order for the job's start. Now the session ends.
    sim.apply(Input::Disconnected("s1".into()));
    sim.connect("s1", vec![HostedJob { job: "j".into(), phase: Phase::Loaded, last_step: 1 << 40 }]);
    assert_eq!(running(&sim), [1]);
}

#[test]
fn under_churn_a_splayd_that_ends_gives_its_instances_to_others_and_may_be_asked_again() {
    let mut sim = Simulation::new(2, 1);
    sim.submit("j", Submission { churn: Some("0\n".to_owned()), factor: 1.0, ..ask(1) });
    sim.sleep(2.0);
    let host = |sim: &Simulation| sim.state.jobs()["j"].seat_index[0].clone().unwrap().0;
    let first = host(&sim);
    // The splayd stops: it accepts no jobs, and refuses if it is asked.
    sim.state.apply(sim.now, Input::Disconnected(first.clone())).unwrap();
    sim.report(&first, 0, Event::Done(JobReady { job: "j".into() }));
    sim.sleep(0.1);
    let second = host(&sim);
    assert!(second != first && running(&sim) == [1]);
    sim.state.jobs.get_mut("j").unwrap().progress.excluded.insert(first.clone());
    sim.state.splayds.get_mut(&first).unwrap().record.incarnation = "before".to_owned();
    sim.connect(&first, vec![]);
    kill_jobd(&mut sim, &second);
    sim.apply(Input::Revoke(second));
    sim.sleep(11.0);
    assert_eq!((host(&sim), running(&sim)), (first, vec![1]));
}

/// A job with four instances on two splayds that have four seats each, and no spares. `s2` gives no answers.
fn job_that_loses_s1() -> Simulation {
    let mut sim = Simulation::new(2, 4);
    sim.submit("j", Submission { churn: Some("0 500\n".repeat(4)), factor: 1.0, ..ask(4) });
    sim.sleep(2.0);
    sim.silent.push("s2".into());
    sim.apply(Input::Revoke("s1".into()));
    sim.sleep(1.0);
    sim
}

fn seated(sim: &Simulation) -> (usize, u32) {
    (sim.state.jobs()["j"].seat_index.iter().flatten().count(), sim.used())
}

#[test]
fn a_running_job_takes_free_seats_on_its_own_splayd_even_if_the_request_was_lost() {
    let mut sim = job_that_loses_s1();
    sim.apply(Input::Disconnected("s2".into()));
    sim.silent.clear();
    sim.connect("s2", vec![HostedJob { job: "j".into(), phase: Phase::Running, last_step: 0 }]);
    sim.sleep(1.0);
    assert_eq!(seated(&sim), (4, 4));
    assert!(!sim.notes().iter().any(|text| text.contains("no seat")), "{:?}", sim.notes());
}

#[test]
fn a_splayd_that_refuses_more_seats_keeps_its_instances() {
    let mut sim = job_that_loses_s1();
    for _ in 0..2 {
        let refusal = DeployRefused { job: "j".into(), reason: "no ports".into() };
        sim.report("s2", sim.now, Event::DeployRefused(refusal));
        sim.sleep(1.0);
    }
    assert_eq!((sim.job("j").0, seated(&sim)), (JobState::Running, (2, 2)));
    assert!(sim.notes().iter().any(|text| text.contains("no seat for 2 instances")), "{:?}", sim.notes());
}
