//! Jobs that have waited for long, and long queues: neither holds up other jobs.

use super::*;

const DAY: f64 = 86_400.0;

fn job(instances: u32) -> Submission {
    Submission { instances, factor: 1.0, max_time: DAY, queue_timeout: DAY, ..Submission::default() }
}

fn on(splayd: &str, instances: u32) -> Submission {
    Submission { designated: vec![splayd.to_owned()], ..job(instances) }
}

#[test]
fn a_job_that_waits_for_one_machine_blocks_no_job_on_others() {
    let needs_the_first = [
        on("s1", 2),
        Submission { mandatory: vec!["s1".into()], ..job(2) },
        Submission { per_splayd: 1, ..job(3) },
    ];
    for waiting in needs_the_first {
        let mut sim = Simulation::new(3, 4);
        sim.submit_for("bob", "small", on("s1", 2));
        sim.submit_for("bob", "other", on("s1", 2));
        sim.submit_for("bob", "waits", waiting.clone());
        sim.sleep(1900.0);
        sim.submit_for("ann", "elsewhere", on("s2", 3));
        sim.submit_for("ann", "anywhere", job(3));
        let states = ["waits", "elsewhere", "anywhere"].map(|id| sim.job(id).0);
        assert_eq!(states, [JobState::Queued, JobState::Running, JobState::Running], "{waiting:?}");
        // It gets its machine first, although Eve holds fewer seats.
        sim.submit_for("eve", "rival", on("s1", 2));
        assert_eq!(sim.job("rival").1, "job waits has waited for over 30 min and comes first");
        sim.end("small");
        assert_eq!(
            (sim.job("waits").0, sim.job("rival").0),
            (JobState::Running, JobState::Queued),
            "{waiting:?}"
        );
    }
}

#[test]
fn a_claim_ends_with_its_job() {
    let mut sim = Simulation::new(1, 4);
    sim.submit_for("bob", "small", job(1));
    sim.submit_for("bob", "large", job(4));
    sim.sleep(1900.0);
    sim.submit_for("ann", "later", job(1));
    sim.submit_for("ann", "impossible", job(5));
    assert_eq!((sim.job("later").0, sim.job("impossible").0), (JobState::Queued, JobState::Refused));
    sim.end("large");
    assert_eq!(sim.job("later").0, JobState::Running);
}

#[test]
fn jobs_that_come_and_go_store_nothing_about_waiting_ones() {
    let mut sim = Simulation::new(1, 10);
    sim.submit_for("bob", "one", job(1));
    (0..20).for_each(|number| sim.submit_for("bob", &format!("waits-{number}"), job(10)));
    let events = |sim: &Simulation| sim.state.jobs()["waits-19"].progress.events;
    let before = events(&sim);
    sim.submit_for("ann", "a", job(2));
    sim.submit_for("ann", "b", job(3));
    sim.end("a");
    assert_eq!(sim.job("waits-19").1, "1 of 1 splayds match; 6 of their 10 seats are free and 10 are needed");
    assert_eq!(events(&sim), before);
}

#[test]
fn a_job_after_many_kinds_of_waiting_ones_finds_its_seats() {
    let mut sim = Simulation::new(2, 100);
    sim.submit_for("bob", "first", on("s1", 100));
    sim.submit_for("bob", "second", on("s2", 100));
    (1..=50).for_each(|instances| sim.submit_for("bob", &format!("waits-{instances}"), on("s1", instances)));
    sim.submit_for("bob", "last", on("s2", 1));
    // This review is a full one, so the next is not.
    sim.apply(Input::Label("s1".into(), BTreeMap::new()));
    sim.sleep(1.0);
    sim.apply(Input::Kill { job: "second".into(), reason: String::new(), grace_us: None });
    sim.sleep(12.0);
    assert_eq!(sim.job("last").0, JobState::Running);
}

#[test]
fn a_designated_splayd_must_exist() {
    let mut sim = Simulation::new(2, 1);
    sim.submit("j", Submission { designated: vec!["name-s1".into(), "lab-99".into()], ..job(1) });
    assert_eq!(sim.job("j"), (JobState::Refused, "there is no splayd `lab-99`, which is designated"));
}

#[test]
fn a_limit_that_no_splayd_allows_has_its_unit() {
    let mut sim = Simulation::new(1, 1);
    sim.state.splayds.get_mut("s1").unwrap().record.info.maxima.max_memory_bytes = 256 << 20;
    sim.submit(
        "j",
        Submission { limits: Limits { max_memory_bytes: 2_000_000_000, ..Limits::default() }, ..job(1) },
    );
    let why = "0 of 1 splayds match; 1 more needed: 1 allows max_memory_bytes up to 268.4 MB, not 2.0 GB";
    assert_eq!(sim.job("j"), (JobState::Refused, why));
}
