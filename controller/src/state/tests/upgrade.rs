//! A job stays on one release while the controller and the splayds are upgraded.

use super::*;

const OUTDATED: &str = "outdated";

impl Simulation {
    /// Restarts the controller as if it and all splayds had been of another release until now.
    fn upgrade_controller(&mut self) {
        let mut splayds = Vec::new();
        for splayd in self.state.splayds().values() {
            let mut record = splayd.record.clone();
            record.info.version = OUTDATED.to_owned();
            splayds.push(Splayd::new(record, splayd.sequence));
        }
        let mut jobs: Vec<Job> = self.state.jobs().values().cloned().collect();
        for job in &mut jobs {
            job.progress.releases =
                job.progress.start_at_us.map(|_| OUTDATED.to_owned()).into_iter().collect();
        }
        self.state = State::new(Timing::default(), StorageLimits::default(), splayds, jobs, self.now);
        self.messages.clear();
        self.silent.clear();
        self.never_loading.clear();
    }

    fn upgrade_splayd(&mut self, id: &str) {
        self.state.splayds.get_mut(id).unwrap().record.info.version = RELEASE.to_owned();
        self.connect(id, vec![]);
    }

    fn deployments(&self) -> Vec<&str> {
        let deployments = self.messages.iter().filter(|(_, order)| matches!(order, ToSplayd::Deploy(_)));
        deployments.map(|(splayd, _)| splayd.as_str()).collect()
    }
}

fn hosted(phase: Phase) -> Vec<HostedJob> {
    vec![HostedJob { job: "j".into(), phase, last_step: 0 }]
}

#[test]
fn a_job_that_has_not_started_waits_for_upgraded_splayds() {
    for stalled_in in [JobState::Deploying, JobState::Loading] {
        let mut sim = Simulation::new(2, 1);
        let stalled =
            if stalled_in == JobState::Deploying { &mut sim.silent } else { &mut sim.never_loading };
        stalled.push("s2".into());
        sim.submit("j", ask(2));
        sim.sleep(1.0);
        assert_eq!(sim.job("j").0, stalled_in);
        sim.upgrade_controller();
        sim.connect("s2", vec![]);
        sim.connect("s1", hosted(Phase::Deployed));
        sim.upgrade_splayd("s1");
        sim.sleep(100.0);
        let why = "1 of 2 splayds match; 1 more needed: 1 has yet to be upgraded to the controller's release";
        assert_eq!((sim.job("j"), sim.deployments()), ((JobState::Queued, why), vec![]));
        sim.upgrade_splayd("s2");
        sim.sleep(3.0);
        assert_eq!(sim.job("j").0, JobState::Running);
        assert_eq!(Vec::from_iter(&sim.state.jobs()["j"].progress.releases), [RELEASE]);
    }
}

#[test]
fn a_running_job_gets_no_replacement_seats_after_the_upgrade() {
    for is_candidate_upgraded in [false, true] {
        let mut sim = Simulation::new(3, 1);
        sim.submit("j", Submission { churn: Some("0 500\n".repeat(2)), factor: 1.0, ..ask(2) });
        sim.sleep(2.0);
        let hosts: Vec<String> = sim.state.jobs()["j"].hosts.keys().cloned().collect();
        let candidate =
            ["s1", "s2", "s3"].into_iter().find(|id| !hosts.iter().any(|host| host == id)).unwrap();
        sim.silent.push(candidate.into());
        sim.apply(Input::Revoke(hosts[0].clone()));
        sim.sleep(1.0);
        assert_eq!(sim.state.jobs()["j"].hosts[candidate].phase, HostPhase::Ordered);

        sim.upgrade_controller();
        if is_candidate_upgraded {
            sim.upgrade_splayd(candidate);
        } else {
            sim.connect(candidate, vec![]);
        }
        sim.connect(&hosts[1], hosted(Phase::Running));
        sim.sleep(1.0);
        // A restart lets a splayd be asked again.
        sim.state.jobs.get_mut("j").unwrap().progress.excluded.clear();
        sim.sleep(30.0);
        assert_eq!((sim.job("j").0, sim.deployments(), sim.used()), (JobState::Running, vec![], 1));
        assert!(
            sim.notes().iter().any(|text| text.ends_with("upgrade gets no new seats")),
            "{:?}",
            sim.notes()
        );
    }
}
