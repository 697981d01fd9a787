//! Tests the churn report: number of steps, lateness by kind, and skew of the first starts.

use splay_protocol::session::{MAX_MESSAGE_BYTES, encode};

use super::*;

fn started(position: u32, planned_us: Micros, step: u64) -> Event {
    Event::Started(InstanceStarted { job: "j".into(), position, planned_us, step })
}

/// Sends reports with a given delay after the time of a step.
struct ChurnReporter {
    sim: Simulation,
    start: Micros,
}

impl ChurnReporter {
    fn step(&self, index: usize) -> (u64, Micros) {
        let event = self.sim.state.jobs()["j"].churn.as_ref().unwrap().schedule().events()[index];
        ((index as u64 + 1) << 10, self.start + event.at.as_micros() as u64)
    }

    fn starts(&mut self, position: u32, index: usize, late: Micros) {
        let (step, planned) = self.step(index);
        self.report_at(position, planned + late, started(position, planned, step));
    }

    fn ends(&mut self, position: u32, index: usize, acted: Micros, late: Micros) {
        let (step, planned) = self.step(index);
        let mut end = ended("j", position, Ending::Churn, step, planned);
        end.acted_us = if acted > 0 { planned + acted } else { 0 };
        self.report_at(position, planned + late, Event::Ended(end));
    }

    fn report_at(&mut self, position: u32, at: Micros, event: Event) {
        let splayd = self.sim.state.jobs()["j"].seat_index[position as usize - 1].clone().unwrap().0;
        self.sim.report(&splayd, at, event);
    }

    fn report(&self) -> (splay_protocol::api::Job, splay_protocol::api::ChurnReport) {
        let job = self.sim.state.job_view(&self.sim.state.jobs()["j"]);
        let churn = job.churn.clone().unwrap();
        (job, churn)
    }
}

/// Two positions from the start. Events in order: 1 and 2 start, 1 stops at 10 s and starts at 12
/// s, 2 leaves at 14 s and starts at 20 s.
fn reporter() -> ChurnReporter {
    let mut sim = Simulation::new(4, 1);
    let churn = Some("0 10 12\n0 14g 20\n".to_owned());
    sim.submit("j", Submission { churn, factor: 1.5, ..ask(1) });
    sim.silent = (1..=4).map(|n| format!("s{n}")).collect();
    sim.sleep(2.0);
    let start = sim.state.jobs()["j"].progress.start_at_us.unwrap();
    // Both had their start orders before they stopped answering.
    ChurnReporter { sim, start }
}

#[test]
fn each_event_counts_once_and_is_as_late_as_it_was() {
    let mut reporter = reporter();
    let (job, churn) = reporter.report();
    assert_eq!((churn.steps, churn.done, job.start_skew.unwrap().count), (6, 2, 2));
    reporter.sim.sleep(25.0);
    reporter.ends(1, 2, 0, 4000);
    // A restart counts as one start; the end of the old instance is not an event of its own.
    let (step, planned) = reporter.step(3);
    reporter.report_at(1, planned + 500, Event::Ended(ended("j", 1, Ending::Churn, step, planned)));
    reporter.starts(1, 3, 8000);
    // It leaves 3 ms late, and its hook then takes a second.
    reporter.ends(2, 4, 3000, 1_000_000);
    reporter.starts(2, 5, 5000);
    let (job, churn) = reporter.report();
    assert_eq!((churn.steps, churn.sent, churn.done), (6, 6, 6));
    let late = churn.lateness.unwrap();
    assert_eq!((late.count, late.min_ms, late.max_ms), (4, 3.0, 8.0));
    assert_eq!(churn.replacements, None);
    let skew = job.start_skew.unwrap();
    assert_eq!((skew.count, skew.min_ms, skew.max_ms), (2, 1.0, 2.0), "those that started again are in it");
}

#[test]
fn a_replacement_is_no_event_of_the_schedule() {
    let mut reporter = reporter();
    let host = reporter.sim.state.jobs()["j"].seat_index[0].clone().unwrap().0;
    reporter.sim.apply(Input::Revoke(host));
    let repair = reporter.sim.state.jobs()["j"].progress.repairs[0];
    assert_eq!(repair.position, 1);
    reporter.report_at(1, repair.at_us + 70_000, started(1, repair.at_us, repair.number));
    let (job, churn) = reporter.report();
    assert_eq!((churn.done, churn.moved, churn.lateness), (2, 1, None));
    let replacements = churn.replacements.unwrap();
    assert_eq!((replacements.count, replacements.max_ms), (1, 70.0));
    assert_eq!(job.start_skew.unwrap().count, 2, "where it was first is in it");
    // Later steps reach the new seat. Steps before the move are not sent again.
    reporter.sim.sleep(10.0);
    let new = reporter.sim.state.jobs()["j"].seat_index[0].clone().unwrap().0;
    reporter.sim.messages.clear();
    reporter.sim.connect(&new, vec![HostedJob { job: "j".into(), phase: Phase::Running, last_step: 0 }]);
    let numbers: Vec<u64> = reporter
        .sim
        .messages
        .iter()
        .filter_map(|(splayd, message)| match message {
            ToSplayd::Agenda(agenda) if *splayd == new => Some(agenda.steps.iter().map(|step| step.number)),
            _ => None,
        })
        .flatten()
        .collect();
    assert_eq!(numbers.first(), Some(&repair.number), "{numbers:?}");
    reporter.ends(1, 2, 0, 4000);
    // An instance that ends by itself is not a step, so one step is missing.
    reporter.report_at(2, reporter.start + 13_000_000, Event::Ended(ended("j", 2, Ending::Finished, 0, 0)));
    let (_, churn) = reporter.report();
    assert_eq!((churn.done, churn.lateness.unwrap().count), (3, 1));
}

#[test]
#[ignore = "full tier: slow"]
fn many_steps_of_churn_go_in_several_messages() {
    let mut sim = Simulation::new(1, 2000);
    // Each of the thousand late nodes gets a list of two thousand.
    let churn = Some("0\n".repeat(1000) + &"1\n".repeat(1000));
    sim.submit("j", Submission { churn, factor: 1.0, ..ask(1) });
    sim.sleep(3.0);
    let mut steps = 0;
    for (_, message) in &sim.messages {
        assert!(encode(message).len() <= MAX_MESSAGE_BYTES);
        steps += if let ToSplayd::Agenda(agenda) = message { agenda.steps.len() } else { 0 };
    }
    assert_eq!(steps, 1000);
}

#[test]
fn a_later_life_does_not_hide_a_failure() {
    let mut reporter = reporter();
    let at = reporter.start + 1_000_000;
    reporter.report_at(1, at, Event::Ended(ended("j", 1, Ending::ExitCode, 0, 0)));
    assert_eq!(reporter.report().0.summary.failed, 1);
    reporter.sim.sleep(25.0);
    reporter.starts(1, 3, 0);
    reporter.report_at(1, at + 20_000_000, Event::Ended(ended("j", 1, Ending::Finished, 0, 0)));
    let job = reporter.report().0;
    assert_eq!((job.summary.failed, job.summary.finished), (1, 0));
    assert_eq!(job.members.iter().map(|member| member.failed).collect::<Vec<_>>(), [true, false]);
}
