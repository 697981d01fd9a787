use super::Action::{CheckFirst, Claim, Discard, Fork, NameHolder, Start, Stop, Store};
use super::Event::{Exited, Forked, Held, Interrupted, Stored, Tick};
use super::Process::{Parent, Run};
use super::*;

const LIMITS: Limits = Limits { jobs: 2, memory: 1000, awaits_others: true };
const AT: Duration = Duration::from_secs(5);

fn claimed(run: usize) -> Event {
    Event::Claimed { run, deaths: 0 }
}

/// A scheduler that has checked its first run, and claims the second. All other runs are one family, if `is_family`.
fn after_first_run(total: usize, is_family: bool, limits: Limits) -> Scheduler {
    let family = (1..total).filter(|_| is_family).map(|run| (AT, run)).collect();
    let mut scheduler = Scheduler::new(total, &[family], limits);
    assert_eq!(scheduler.on(Tick), [Claim(0)]);
    assert_eq!(scheduler.on(claimed(0)), [Start(Run(0))], "the first run is alone");
    assert_eq!(scheduler.on(Exited(Run(0))), [Store(0), CheckFirst, Claim(1)]);
    scheduler
}

#[test]
fn an_interrupt_discards_the_runs_in_flight() {
    let mut scheduler = after_first_run(4, false, LIMITS);
    assert_eq!(scheduler.on(claimed(1)), [Start(Run(1)), Claim(2)]);
    assert_eq!(scheduler.on(claimed(2)), [Start(Run(2))], "two jobs");
    assert_eq!(scheduler.on(Interrupted), [Stop(Run(1)), Stop(Run(2))]);
    assert_eq!(scheduler.on(Exited(Run(2))), [Discard(2)]);
    assert!(!scheduler.is_over());
    assert_eq!(scheduler.on(Exited(Run(1))), [Discard(1)]);
    assert!(scheduler.is_over() && scheduler.finished() == 1);
}

#[test]
fn runs_of_other_processes_are_awaited_or_left() {
    let held = || Held { run: 1, holder: "other".to_owned() };
    let mut scheduler = after_first_run(2, false, LIMITS);
    assert_eq!(scheduler.on(held()), [NameHolder("other".to_owned())]);
    assert_eq!(scheduler.on(Tick), [Claim(1)]);
    assert_eq!(scheduler.on(held()), []);
    assert_eq!(scheduler.on(Tick), [Claim(1)]);
    assert!(!scheduler.is_over() && scheduler.on(Stored { run: 1 }).is_empty() && scheduler.is_over());

    let mut scheduler = after_first_run(2, false, Limits { awaits_others: false, ..LIMITS });
    assert!(scheduler.on(held()).is_empty() && scheduler.is_over());
}

#[test]
fn a_run_with_which_processes_have_died_comes_last_and_alone() {
    let mut scheduler = after_first_run(4, false, LIMITS);
    assert_eq!(scheduler.on(Event::Claimed { run: 1, deaths: 9 }), [Claim(2)]);
    assert_eq!(scheduler.on(Event::Claimed { run: 2, deaths: 2 }), [Claim(3)]);
    assert_eq!(scheduler.on(claimed(3)), [Start(Run(3))]);
    assert_eq!(scheduler.on(Exited(Run(3))), [Store(3), Start(Run(2))]);
    assert_eq!(scheduler.on(Tick), []);
    assert_eq!(scheduler.on(Exited(Run(2))), [Store(2), Start(Run(1))]);
    assert_eq!(scheduler.on(Exited(Run(1))), [Store(1)]);
    assert!(scheduler.is_over());
}

#[test]
fn a_parent_process_ends_with_its_last_fork() {
    let mut scheduler = after_first_run(3, true, LIMITS);
    assert_eq!(scheduler.on(claimed(1)), [Start(Parent(0)), Fork { family: 0, run: 1, at: AT }]);
    assert_eq!(scheduler.on(Forked { family: 0, memory: 100 }), [Claim(2)]);
    assert_eq!(scheduler.on(claimed(2)), [Fork { family: 0, run: 2, at: AT }]);
    assert_eq!(scheduler.on(Forked { family: 0, memory: 100 }), [Stop(Parent(0))]);
    assert_eq!(scheduler.prefixes(), [AT, AT]);
}

#[test]
fn runs_that_cannot_be_forked_begin_at_their_start() {
    let mut scheduler = after_first_run(3, true, LIMITS);
    scheduler.on(claimed(1));
    assert_eq!(scheduler.on(Exited(Parent(0))), [Start(Run(1)), Claim(2)]);
    assert_eq!(scheduler.on(claimed(2)), [Start(Run(2))]);
}

#[test]
fn memory_limits_the_forks() {
    let after_fork = |memory| {
        let mut scheduler = after_first_run(3, true, LIMITS);
        scheduler.on(claimed(1));
        scheduler.on(Forked { family: 0, memory })
    };
    // A parent process and two forks of 1.5 times its size, then a parent process and one fork.
    assert_eq!(after_fork(250), [Claim(2)]);
    assert_eq!(after_fork(251), []);
    assert_eq!(after_fork(401), [Stop(Parent(0)), Claim(2)]);
}

#[test]
fn an_interrupt_reaches_a_requested_fork() {
    for (answer, expected) in
        [(Forked { family: 0, memory: 1 }, Stop(Run(1))), (Exited(Parent(0)), Discard(1))]
    {
        let mut scheduler = after_first_run(3, true, LIMITS);
        scheduler.on(claimed(1));
        assert_eq!(scheduler.on(Interrupted), [Stop(Parent(0)), Stop(Run(1))]);
        assert_eq!(scheduler.on(answer), [expected]);
    }
}

#[test]
fn a_family_follows_its_first_member() {
    let family = vec![(AT, 3), (2 * AT, 1)];
    assert!(Scheduler::new(4, &[family], LIMITS).remaining().eq([0, 3, 1, 2]));
}

#[test]
fn the_runs_of_a_lost_machine_wait_for_another() {
    let mut scheduler = after_first_run(4, false, LIMITS);
    scheduler.on(claimed(1));
    scheduler.on(claimed(2));
    assert_eq!(scheduler.on(Event::MachinesChanged { runs: vec![1], jobs: 1 }), [Discard(1)]);
    assert_eq!(scheduler.on(Exited(Run(2))), [Store(2), Claim(1)]);
}
