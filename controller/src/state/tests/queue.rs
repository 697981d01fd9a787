//! The order in which waiting jobs get seats, and the limits of users.

use super::*;

fn job(instances: u32, max_time: f64) -> Submission {
    Submission { instances, factor: 1.0, max_time, ..Submission::default() }
}

impl Simulation {
    pub(super) fn submit_for(&mut self, owner: &str, id: &str, submission: Submission) {
        let spec = JobSpec { owner: owner.to_owned(), submitted_us: self.now, ..spec(id, submission) };
        self.apply(Input::Submit(Box::new(spec), None));
        self.sleep(2.0);
    }

    fn state_of(&self, id: &str) -> (JobState, &str) {
        let progress = &self.state.jobs()[id].progress;
        (progress.state, &progress.why)
    }

    pub(super) fn end(&mut self, id: &str) {
        self.apply(Input::Kill { job: id.to_owned(), reason: String::new(), grace_us: None });
        self.sleep(60.0);
    }
}

#[test]
fn native_code_is_not_placed_on_a_machine_that_cannot_confine_it() {
    let mut sim = Simulation::new(1, 1);
    let info = &mut sim.state.splayds.get_mut("s1").unwrap().record.info;
    (info.native, info.unconfined) = (vec!["digest".into()], 1);
    let (os, architecture) = (info.os.clone(), info.architecture.clone());
    let native = vec![NativeBuild { name: "m".into(), os, architecture, sha256: "digest".into(), bytes: 1 }];
    sim.apply(Input::Submit(Box::new(JobSpec { native, ..spec("j", ask(1)) }), None));
    let (state, why) = sim.job("j");
    assert_eq!(state, JobState::Refused);
    assert!(why.ends_with("1 lacks Landlock or seccomp, and so can't confine native libraries"), "{why}");
}

#[test]
fn a_user_holds_no_more_seats_than_allowed() {
    let mut sim = Simulation::new(2, 10);
    let limit = UserLimit { seats: Some(8), seat_hours: None };
    sim.apply(Input::UserLimits(BTreeMap::from([("ann".to_owned(), limit)])));
    sim.submit_for("ann", "a", job(5, 600.0));
    sim.submit_for("ann", "b", job(4, 600.0));
    sim.submit_for("ann", "c", job(9, 600.0));
    sim.submit_for("bob", "d", job(9, 600.0));
    assert_eq!(sim.state_of("a").0, JobState::Running);
    let why = "ann holds 5 of 8 allowed seats, and 4 more are needed";
    assert_eq!(sim.state_of("b"), (JobState::Queued, why));
    assert_eq!(sim.state_of("c"), (JobState::Refused, "9 seats are needed, and ann may hold 8 at most"));
    assert_eq!(sim.state_of("d").0, JobState::Running);
    let queue = sim.state.job_view(&sim.state.jobs()["b"]).queue.unwrap();
    let holders: Vec<(&str, u32)> =
        queue.holders.iter().map(|holder| (holder.user.as_str(), holder.seats)).collect();
    assert_eq!((queue.place, holders), (1, vec![("bob", 9), ("ann", 5)]));
    sim.end("a");
    assert_eq!(sim.state_of("b").0, JobState::Running);
}

#[test]
fn who_holds_least_is_served_first_but_nobody_waits_for_ever() {
    let mut sim = Simulation::new(1, 10);
    sim.submit_for("ann", "a1", job(6, 90_000.0));
    sim.submit_for("bob", "b1", job(4, 90_000.0));
    sim.submit_for("ann", "a2", Submission { queue_timeout: 90_000.0, ..job(4, 90_000.0) });
    sim.submit_for("eve", "e1", Submission { queue_timeout: 90_000.0, ..job(4, 90_000.0) });
    // Eve holds nothing, so she comes before the earlier job of Ann.
    sim.end("b1");
    assert_eq!((sim.state_of("e1").0, sim.state_of("a2").0), (JobState::Running, JobState::Queued));
    // After half an hour no later job overtakes it, even if there is room for that one.
    sim.sleep(1900.0);
    sim.submit_for("joe", "j0", Submission { queue_timeout: 90_000.0, ..job(1, 90_000.0) });
    assert_eq!(sim.state_of("j0"), (JobState::Queued, "job a2 has waited for over 30 min and comes first"));
    sim.end("e1");
    assert_eq!((sim.state_of("a2").0, sim.state_of("j0").0), (JobState::Running, JobState::Queued));
}

#[test]
fn a_new_job_does_not_take_seats_that_have_just_become_free() {
    let mut sim = Simulation::new(1, 4);
    sim.submit_for("ann", "running", job(4, 600.0));
    sim.submit_for("ann", "waiting", job(4, 600.0));
    sim.finish("running");
    assert_eq!((sim.state.splayds()["s1"].used, sim.state_of("waiting").0), (0, JobState::Queued));
    sim.submit_for("ann", "new", job(4, 600.0));
    sim.sleep(2.0);
    assert_eq!((sim.state_of("waiting").0, sim.state_of("new").0), (JobState::Running, JobState::Queued));
    assert!(sim.state_of("new").1.contains("0 of their 4 seats are free"));
}

#[test]
fn a_drained_splayd_finishes_what_it_has() {
    let mut sim = Simulation::new(2, 4);
    sim.submit_for("ann", "a", job(4, 600.0));
    sim.apply(Input::Drain("s1".to_owned(), true));
    sim.submit_for("ann", "b", job(2, 600.0));
    assert_eq!((sim.state_of("a").0, sim.state_of("b").0), (JobState::Running, JobState::Running));
    assert!(sim.state.jobs()["b"].hosts.keys().all(|splayd| splayd == "s2"));
    assert!(sim.state.splayd_view(&sim.state.splayds()["s1"]).drained);
    sim.submit_for("ann", "c", job(1, 600.0));
    assert_eq!(sim.state_of("c").0, JobState::Queued);
    sim.apply(Input::Drain("s1".to_owned(), false));
    sim.sleep(3.0);
    assert_eq!(sim.state_of("c").0, JobState::Running);
}

#[test]
fn churn_lets_instances_move_away_from_a_drained_splayd() {
    let mut sim = Simulation::new(2, 1);
    sim.submit("j", Submission { churn: Some("0\n".to_owned()), factor: 1.0, ..ask(1) });
    sim.sleep(2.0);
    let host = |sim: &Simulation| sim.state.jobs()["j"].seat_index[0].clone().unwrap().0;
    let first = host(&sim);
    sim.apply(Input::Drain(first.clone(), true));
    sim.sleep(2.0);
    let second = host(&sim);
    assert_ne!(first, second);
    assert_eq!((sim.state.splayds()[&first].used, sim.job("j").0), (0, JobState::Running));
    // The other has no room elsewhere, so its instance stays.
    sim.apply(Input::Drain(second.clone(), true));
    assert_eq!((host(&sim), sim.job("j").0), (second, JobState::Running));
    assert!(sim.state.jobs()["j"].progress.early_ends.is_empty());
}

#[test]
fn seat_hours_of_30_days_are_limited() {
    let mut sim = Simulation::new(1, 10);
    let limit = UserLimit { seats: None, seat_hours: Some(10.0) };
    sim.apply(Input::UserLimits(BTreeMap::from([("ann".to_owned(), limit)])));
    sim.submit_for("ann", "a", job(10, 90_000.0));
    sim.sleep(3700.0);
    sim.end("a");
    sim.sleep(7200.0);
    assert!(!sim.state.jobs().contains_key("a"), "it has left memory");
    let forever = || Submission { queue_timeout: 1e7, ..job(2, 600.0) };
    sim.submit_for("ann", "b", forever());
    let (state, why) = sim.state_of("b");
    assert_eq!((state, &why[..14]), (JobState::Queued, "ann has used 1"), "{why}");
    // It waits for a limit of her own, and holds up nobody.
    sim.sleep(4000.0);
    sim.submit_for("bob", "c", job(2, 600.0));
    assert_eq!(sim.state_of("c").0, JobState::Running);
    sim.sleep(30.0 * 86_400.0);
    let waits = |job: &Job| job.progress.state == JobState::Queued;
    assert!(!sim.state.jobs().get("b").is_some_and(waits), "30 days later she may use the testbed again");
}

#[test]
fn an_exclusive_job_that_waits_for_long_gets_machines_and_leaves_the_others() {
    let mut sim = Simulation::new(4, 2);
    sim.state.set_exclusive_share(0.5);
    let long = |instances| Submission { queue_timeout: 90_000.0, ..job(instances, 90_000.0) };
    // A job on each machine.
    sim.submit_for("ann", "a", long(4));
    sim.submit_for("bob", "x", Submission { exclusive: true, ..long(2) });
    assert_eq!(sim.state_of("x").0, JobState::Queued);
    sim.submit_for("eve", "small", long(1));
    assert_eq!(sim.state_of("small").0, JobState::Running);
    sim.sleep(1900.0);
    // Now one machine is kept for it, and the other three take jobs.
    sim.submit_for("eve", "b", long(2));
    assert_eq!(sim.state_of("b").0, JobState::Running);
    let (state, why) = sim.state_of("x");
    assert_eq!(state, JobState::Queued, "{why}");
    sim.submit_for("eve", "c", long(1));
    let (state, why) = sim.state_of("c");
    assert!(state == JobState::Queued && why.ends_with("1 of them is kept for an exclusive job"), "{why}");
    sim.end("a");
    assert_eq!((sim.state_of("x").0, sim.state_of("c").0), (JobState::Running, JobState::Running));
    let kept: u32 = sim.state.kept_seats(&sim.state.jobs()["x"]);
    assert!((2..=4).contains(&kept), "{kept}");
    sim.end("x");
    assert!(sim.state.splayds().values().all(|splayd| splayd.kept_for.is_none()));
}

#[test]
fn a_job_whose_machine_restarts_before_the_start_waits_for_it() {
    let mut sim = Simulation::new(2, 1);
    sim.never_loading = vec!["s1".into(), "s2".into()];
    sim.submit("j", Submission { factor: 1.0, ..ask(2) });
    assert_eq!(sim.job("j").0, JobState::Loading);
    sim.apply(Input::Disconnected("s1".into()));
    sim.sleep(11.0);
    let (state, why) = sim.job("j");
    assert!(state == JobState::Queued && why.contains("1 is offline"), "{why}");
    assert_eq!(sim.used(), 0);
    sim.never_loading.clear();
    sim.sleep(100.0);
    sim.connect("s1", vec![]);
    sim.sleep(3.0);
    assert_eq!(sim.job("j").0, JobState::Running);
    // The same for one that must take part.
    let mut sim = Simulation::new(3, 1);
    sim.never_loading = vec!["s1".into(), "s2".into(), "s3".into()];
    sim.submit("j", Submission { factor: 1.0, mandatory: vec!["s2".into()], ..ask(1) });
    sim.apply(Input::Disconnected("s2".into()));
    sim.sleep(11.0);
    let why = "splayd `s2` must take part, and it is offline";
    assert_eq!(sim.job("j"), (JobState::Queued, why));
    sim.never_loading.clear();
    sim.connect("s2", vec![]);
    sim.sleep(3.0);
    assert_eq!(sim.job("j").0, JobState::Running);
}

#[test]
fn a_large_job_that_waits_for_ever_stops_no_others() {
    let mut sim = Simulation::new(2, 5);
    let waits = |instances, max_time| Submission { queue_timeout: 1e7, ..job(instances, max_time) };
    // One seat is taken for a day, so the second job cannot start before.
    sim.submit_for("bob", "a", waits(1, 86_400.0));
    sim.submit_for("bob", "all", waits(10, 600.0));
    sim.sleep(3600.0);
    sim.submit_for("eve", "short", waits(3, 3600.0));
    sim.submit_for("eve", "long", waits(3, 86_400.0));
    assert_eq!((sim.state_of("short").0, sim.state_of("long").0), (JobState::Running, JobState::Queued));
    sim.sleep(83_700.0);
    assert_eq!(sim.state_of("all").0, JobState::Killed, "it has run for its time");
    assert_eq!(sim.state_of("long").0, JobState::Running);
}

#[test]
fn the_only_machine_is_for_all_unless_an_administrator_wants_it() {
    let mut sim = Simulation::new(1, 2);
    sim.state.set_exclusive_share(0.5);
    sim.submit_for("ann", "a", Submission { exclusive: true, ..job(1, 600.0) });
    let why = "exclusive jobs may keep 0 of 1 splayds together, which have no room for 1 instance";
    assert_eq!(sim.state_of("a"), (JobState::Refused, why));
    let submission = Submission { exclusive: true, ..job(1, 600.0) };
    let spec = JobSpec { by_admin: true, submitted_us: sim.now, ..spec("b", submission) };
    sim.apply(Input::Submit(Box::new(spec), None));
    sim.sleep(2.0);
    assert_eq!(sim.state_of("b").0, JobState::Running);
}
