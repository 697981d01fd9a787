//! Splayds that the controller cannot reach while their instances run on.

use super::*;

impl Simulation {
    /// Connects a splayd that still runs the job `j`. It has all steps of churn.
    fn come_back(&mut self, splayd: &str) {
        self.messages.clear();
        self.connect(splayd, vec![HostedJob { job: "j".into(), phase: Phase::Running, last_step: 1 << 40 }]);
    }

    fn cut(&mut self, splayds: &[&str]) {
        splayds.iter().for_each(|splayd| self.apply(Input::Disconnected((*splayd).to_owned())));
    }

    /// State of the job `j`, and its running and failed instances.
    fn counts(&self) -> (JobState, u32, u32) {
        let summary = self.state.job_summary(&self.state.jobs()["j"]);
        (summary.state, summary.running, summary.failed)
    }

    /// Reason of the stop that came before the order to forget the job.
    fn dismissal(&self) -> Option<&str> {
        self.messages.windows(2).find_map(|pair| match pair {
            [(_, ToSplayd::Stop(stop)), (_, ToSplayd::Forget(_))] => Some(stop.reason.as_str()),
            _ => None,
        })
    }
}

fn running_job(splayds: u32, submission: Submission) -> Simulation {
    let mut sim = Simulation::new(splayds, 1);
    sim.submit("j", Submission { factor: 1.0, ..submission });
    sim.sleep(2.0);
    sim
}

#[test]
fn a_cut_at_the_controller_loses_no_instance() {
    // The cut ends at every phase of the controller's checks.
    for seconds in (600..660).step_by(7) {
        let mut sim = running_job(5, ask(5));
        // The splayd on the controller's own machine stays.
        sim.cut(&["s2", "s3", "s4", "s5"]);
        sim.sleep(seconds.into());
        assert_eq!((sim.counts(), sim.used()), ((JobState::Running, 5, 0), 5));
        for splayd in ["s2", "s3", "s4", "s5"] {
            sim.come_back(splayd);
            sim.sleep(29.0);
        }
        assert_eq!(sim.state.jobs()["j"].progress.membership_updates, 0, "no node has left a list");
        let note =
            "the controller reaches 1 of 5 splayds, and waits up to 3540 s before instances count as lost";
        assert_eq!(sim.notes(), [note]);
        sim.finish("j");
        assert_eq!(sim.job("j"), (JobState::Ended, "5 instances: 5 finished"));
    }
}

#[test]
fn an_outage_has_an_end() {
    let mut sim = running_job(3, ask(3));
    sim.cut(&["s1", "s2", "s3"]);
    sim.sleep(3599.0);
    assert_eq!(sim.counts(), (JobState::Running, 3, 0));
    sim.sleep(2.0);
    assert_eq!(sim.job("j"), (JobState::Failed, "3 instances: 3 lost"));
    assert_eq!(sim.state.jobs()["j"].seat(1).unwrap().2.detail, "it was offline for more than 3600 s");
    sim.come_back("s1");
    assert_eq!((sim.dismissal(), sim.used()), (Some("the job ended while its splayd was offline"), 0));

    // A splayd that stays away when the others are back is lost.
    let mut sim = running_job(3, ask(3));
    sim.cut(&["s1", "s2", "s3"]);
    sim.sleep(300.0);
    sim.come_back("s1");
    sim.come_back("s2");
    sim.sleep(121.0);
    assert_eq!(sim.counts(), (JobState::Running, 2, 1));
}

#[test]
fn lost_instances_that_still_run_are_taken_back() {
    let mut sim = running_job(3, Submission { exclusive: true, ..ask(3) });
    sim.cut(&["s1"]);
    sim.sleep(65.0);
    assert_eq!((sim.counts(), sim.used()), ((JobState::Running, 2, 1), 2));
    assert_ne!(sim.live("s2"), Some(vec![(1, 3)]));
    // A controller that restarts meanwhile knows them too.
    let host = &mut sim.state.jobs.get_mut("j").unwrap().hosts.get_mut("s1").unwrap();
    **host = serde_json::from_str(&serde_json::to_string(host).unwrap()).unwrap();
    sim.come_back("s1");
    sim.sleep(2.0);
    assert_eq!((sim.counts(), sim.used(), sim.dismissal()), ((JobState::Running, 3, 0), 3, None));
    assert_eq!([sim.live("s1"), sim.live("s2")], [Some(vec![(1, 3)]), Some(vec![(1, 3)])]);
    assert_eq!(sim.state.splayds()["s1"].kept_for.as_deref(), Some("j"));
    assert_eq!(sim.notes().last(), Some(&"name-s1: it is online again; the job takes back 1 instance"));
    sim.finish("j");
    assert_eq!((sim.job("j"), sim.used()), ((JobState::Ended, "3 instances: 3 finished"), 0));
}

#[test]
fn a_job_that_was_about_to_end_waits_for_instances_that_are_back() {
    let mut sim = running_job(2, ask(2));
    sim.cut(&["s1"]);
    sim.sleep(61.0);
    let position = sim.positions("s2")[0];
    sim.report("s2", sim.now, Event::Ended(ended("j", position, Ending::Finished, 0, 0)));
    sim.come_back("s1");
    sim.report("s2", sim.now, Event::Done(JobReady { job: "j".into() }));
    sim.sleep(100.0);
    sim.finish("j");
    assert_eq!(sim.job("j"), (JobState::Ended, "2 instances: 2 finished"));
}

#[test]
fn a_restarted_splayd_has_nothing_to_take_back() {
    let mut sim = running_job(2, ask(2));
    sim.cut(&["s1"]);
    sim.sleep(61.0);
    sim.connect("s1", vec![]);
    assert_eq!((sim.counts(), sim.used()), ((JobState::Running, 1, 1), 1));
    assert_eq!(sim.notes(), ["name-s1: it was offline for more than 60 s"]);
}

#[test]
fn under_churn_only_instances_without_a_replacement_are_taken_back() {
    for (splayds, dismissal, moved) in [(2, None, 0), (3, Some("it was replaced"), 1)] {
        let mut sim = running_job(splayds, Submission { churn: Some("0\n0\n".to_owned()), ..ask(1) });
        let first = sim.state.jobs()["j"].seat_index[0].clone().unwrap().0;
        sim.cut(&[&first]);
        sim.sleep(65.0);
        sim.come_back(&first);
        sim.sleep(20.0);
        let job = &sim.state.jobs()["j"];
        assert_eq!((sim.dismissal(), job.progress.moved), (dismissal, moved));
        assert_eq!(job.seat(1).unwrap().0 == first, moved == 0);
        assert_eq!((sim.counts(), sim.used()), ((JobState::Running, 2, 0), 2));
    }
}

#[test]
fn an_ephemeral_splayd_is_forgotten_when_it_leaves_or_is_lost() {
    let mut sim = Simulation::new(7, 10);
    for id in ["s1", "s2"] {
        sim.state.splayds.get_mut(id).unwrap().record.borrowed_token = Some("t".to_owned());
    }
    let forgotten = |sim: &Simulation| ["s1", "s2", "s3"].map(|id| sim.state.splayds()[id].is_forgotten());
    for id in ["s1", "s1", "s3"] {
        sim.state.apply(sim.now, Input::Left(id.to_owned())).unwrap();
    }
    let actions = sim.state.take_actions();
    assert_eq!(actions.iter().filter(|action| **action == Action::ReturnUse("t".to_owned())).count(), 1);
    sim.cut(&["s2", "s3"]);
    sim.sleep(59.0);
    assert_eq!(forgotten(&sim), [true, false, false]);
    sim.sleep(2.0);
    assert_eq!(forgotten(&sim), [true, true, false]);
}

#[test]
fn churn_that_a_splayd_gets_late_or_never_is_noted() {
    // Instance 1 restarts, 2 leaves, 3 joins, and 5 returns. The event of 4 is too close to the end to count.
    for (is_cut, late_seconds, note) in [
        (false, 0.0, None),
        (true, 0.0, Some("4 instances missed events")),
        (true, 8.0, Some("an event was 8 s late")),
    ] {
        let mut sim = Simulation::new(1, 5);
        let churn = Some("0 15 17\n0 15\n16\n0 29.5\n0 1 28\n".to_owned());
        sim.submit("j", Submission { churn, factor: 1.0, max_time: 30.0, grace_time: 0.0, ..ask(1) });
        let start = sim.state.jobs()["j"].progress.start_at_us.unwrap();
        sim.sleep(3.0);
        sim.silent.extend(is_cut.then(|| "s1".to_owned()));
        sim.sleep(24.0);
        if late_seconds > 0.0 {
            let steps = sim.messages.iter().flat_map(|(_, message)| match message {
                ToSplayd::Agenda(agenda) => agenda.steps.clone(),
                _ => Vec::new(),
            });
            let missed: Vec<_> = steps.filter(|step| step.at_us > start + 1_000_000).collect();
            for AgendaStep { number, at_us, position, action, .. } in missed {
                let started = InstanceStarted { job: "j".into(), position, planned_us: at_us, step: number };
                let event = match action {
                    StepAction::Start => Event::Started(started),
                    _ => Event::Ended(ended("j", position, Ending::Churn, number, at_us)),
                };
                let is_late = at_us < start + 20_000_000;
                sim.report("s1", at_us + if is_late { micros(late_seconds) } else { 0 }, event);
            }
        }
        sim.silent.push("s1".into());
        sim.sleep(6.0);
        let seats = sim.state.jobs()["j"].hosts["s1"].seats.clone();
        for seat in seats.values().filter(|seat| seat.state == InstanceState::Running) {
            sim.report(
                "s1",
                start + 30_000_000,
                Event::Ended(ended("j", seat.position, Ending::Stopped, 0, 0)),
            );
        }
        sim.report("s1", sim.now, Event::Done(JobReady { job: "j".into() }));
        assert_eq!(sim.job("j").0, JobState::Killed);
        let notes = sim.notes();
        assert!(
            notes.len() == note.iter().len() && note.is_none_or(|note| notes[0].contains(note)),
            "{notes:?}"
        );
    }
}
