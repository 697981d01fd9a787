use std::process::ExitStatus;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use splay_report::checks::CheckKind;

use super::facts::MemoryShortage;
use super::*;

const TESTBED: Alternatives = Alternatives::Testbed { size: Some(3) };

fn exited(status: i32, machine: &str) -> Facts {
    let exit = ExitStatus::from_raw(libc::W_EXITCODE(status, 0));
    Facts { exit, machine: machine.to_owned(), has_summary: true, ..Facts::default() }
}

fn killed(signal: i32, machine: &str) -> Facts {
    Facts { exit: ExitStatus::from_raw(signal), machine: machine.to_owned(), ..Facts::default() }
}

fn job(status: i32, violated: &[CheckKind], mishaps: &[&str]) -> Facts {
    Facts {
        is_job: true,
        has_flaws: !mishaps.is_empty(),
        violations: violated.iter().map(|kind| Check::violated("it", *kind, "no")).collect(),
        departures: mishaps.iter().map(|text| Departure::flaw(Cause::Machine, *text)).collect(),
        ..exited(status, "laptop")
    }
}

/// Repeats a run for as long as it's told to. `attempt` gets the machines that have fallen short of it.
fn outcome(mut attempt: impl FnMut(&BTreeSet<String>) -> (Facts, Alternatives)) -> (Verdict, Vec<Trouble>) {
    let mut earlier = Vec::new();
    loop {
        let (facts, alternatives) = attempt(&tried_machines(&earlier));
        match judge(&facts, &earlier, alternatives) {
            Verdict::Repeat(trouble) => earlier.push(trouble),
            verdict => return (verdict, earlier),
        }
        assert!(earlier.len() <= MAX_REPEATS);
    }
}

#[test]
fn an_outage_excuses_a_deadline_but_no_invariant() {
    use CheckKind::{Always, Converges, Eventually, History, Other, Reachable, Unreachable};
    for kind in [Eventually, Converges, Reachable, CheckKind::Verdict] {
        let (verdict, earlier) = outcome(|_| (job(1, &[kind], &["a couldn't reach b"]), TESTBED));
        assert!(matches!(verdict, Verdict::Spoiled(_)), "{kind:?}: {verdict:?}");
        assert_eq!(earlier[0].text, "a couldn't reach b, which excuses `it`");
        assert_eq!(judge(&job(1, &[kind], &[]), &[], TESTBED), Verdict::Program(None));
    }
    for kind in [Always, History, Unreachable, Other] {
        let facts = job(1, &[Eventually, kind], &["a couldn't reach b"]);
        let verdict = judge(&facts, &[], TESTBED);
        assert!(
            matches!(&verdict, Verdict::Program(Some(trouble)) if trouble.text == "a couldn't reach b"),
            "{verdict:?}"
        );
        let lost = Facts { loss: Some("b is lost".to_owned()), ..facts };
        assert!(matches!(judge(&lost, &[], TESTBED), Verdict::Program(Some(_))));
    }
}

#[test]
fn the_programs_own_failures_are_never_repeated() {
    let pool = Alternatives::Pool { size: 3, has_untried: true };
    let crashed = [libc::SIGSEGV, libc::SIGABRT, libc::SIGBUS].map(|signal| killed(signal, "a"));
    for facts in [1, 4, 15, 70].map(|status| exited(status, "a")).into_iter().chain(crashed) {
        assert_eq!(judge(&facts, &[], pool), Verdict::Program(None), "{facts:?}");
    }
    let flooded_its_log = Facts { has_flaws: true, ..job(16, &[], &[]) };
    assert_eq!(judge(&flooded_its_log, &[], TESTBED), Verdict::Program(None));
}

#[test]
fn a_run_has_a_result_exactly_if_some_machine_is_large_enough() {
    let mut seen = BTreeSet::new();
    for seed in 0..500 {
        let mut random = StdRng::seed_from_u64(seed);
        let sizes: Vec<u32> = (0..random.random_range(1..9)).map(|_| random.random_range(0..9)).collect();
        let (needed, first) = (random.random_range(0..10), random.random_range(0..sizes.len()));
        let (verdict, _) = outcome(|tried| {
            let untried = (0..sizes.len()).filter(|machine| !tried.contains(&machine.to_string()));
            let machine =
                if tried.is_empty() { first } else { untried.max_by_key(|machine| sizes[*machine]).unwrap() };
            let facts = exited(if sizes[machine] >= needed { 0 } else { 5 }, &machine.to_string());
            (facts, Alternatives::Pool { size: sizes.len(), has_untried: tried.len() + 1 < sizes.len() })
        });
        let fits = sizes.iter().any(|size| *size >= needed);
        let is_right =
            if fits { verdict == Verdict::Result } else { matches!(verdict, Verdict::Program(Some(_))) };
        assert!(is_right, "seed {seed}: {verdict:?}");
        seen.insert(fits);
    }
    assert_eq!(seen.len(), 2);
}

#[test]
fn a_shortage_proves_nothing_while_other_machines_are_untried() {
    let others_are_down = Alternatives::Pool { size: 3, has_untried: false };
    assert!(matches!(judge(&exited(5, "a"), &[], others_are_down), Verdict::Spoiled(_)));
    let loses = |names: &[&str]| {
        let lost_on: BTreeSet<String> = names.iter().map(|name| (*name).to_owned()).collect();
        outcome(|_| (Facts { lost_on: lost_on.clone(), ..job(1, &[], &[]) }, TESTBED)).0
    };
    assert!(matches!(loses(&["a"]), Verdict::Spoiled(_)));
    assert!(matches!(loses(&["a", "b", "c"]), Verdict::Program(Some(_))));
}

#[test]
fn a_full_disk_or_a_lost_login_is_never_stored() {
    let full = Facts { has_summary: false, ..exited(6, "a") };
    assert!(matches!(
        judge(&full, &[], Alternatives::Pool { size: 2, has_untried: true }),
        Verdict::Repeat(_)
    ));
    assert!(matches!(judge(&full, &[], Alternatives::None), Verdict::Stop(6, _)));
    for status in [6, 7, 8] {
        let verdict = judge(&job(status, &[], &[]), &[], TESTBED);
        assert!(matches!(verdict, Verdict::Stop(own, _) if i32::from(own) == status), "{verdict:?}");
    }
}

#[test]
fn a_machine_is_dismissed_for_failing_twice_in_a_row() {
    let on_c = [Trouble { kind: TroubleKind::Shortage(["c".to_owned()].into()), text: String::new() }];
    let mut strikes = Strikes::default();
    assert!(strikes.add_result("a", &on_c).is_empty());
    assert!(strikes.add_result("c", &[]).is_empty());
    assert!(strikes.add_result("b", &on_c).is_empty());
    assert_eq!(strikes.add_result("a", &on_c), ["c"]);
}

#[test]
fn a_crash_on_a_testbed_counts_although_it_looks_like_a_lost_machine() {
    let mut facts = Facts { lost_on: ["a".to_owned()].into(), ..job(1, &[], &["a lost its instances"]) };
    assert!(matches!(judge(&facts, &[], TESTBED), Verdict::Repeat(_)));
    facts.departures.push(Departure::flaw(Cause::Program, "signal 6").of_kind(DepartureKind::Crash));
    assert_eq!(judge(&facts, &[], TESTBED), Verdict::Program(None));
}

#[test]
fn a_request_to_end_is_never_the_programs_failure() {
    for facts in [exited(130, "a"), killed(libc::SIGTERM, "a"), killed(libc::SIGHUP, "a")] {
        for alternatives in [Alternatives::None, Alternatives::Pool { size: 1, has_untried: false }] {
            let (verdict, _) = outcome(|_| (facts.clone(), alternatives));
            assert!(matches!(verdict, Verdict::Spoiled(_)), "{facts:?}: {verdict:?}");
        }
    }
}

#[test]
fn a_killed_run_is_repeated_unless_memory_was_short() {
    let facts = killed(libc::SIGKILL, "a");
    let (verdict, earlier) = outcome(|_| (facts.clone(), Alternatives::None));
    assert!(matches!(verdict, Verdict::Program(Some(_))) && earlier.len() == MAX_REPEATS, "{verdict:?}");
    let only_machine = Alternatives::Pool { size: 1, has_untried: false };
    assert!(matches!(judge(&facts, &[], only_machine), Verdict::Spoiled(_)));
    let short = Facts { memory_shortage: Some(MemoryShortage::default()), ..facts };
    assert!(matches!(judge(&short, &[], Alternatives::None), Verdict::Program(Some(_))));
}

#[test]
fn only_a_departure_that_spoils_the_run_is_the_machines_trouble() {
    let verdict = |departure: Departure| {
        let has_flaws = departure.severity == Severity::Flaw;
        let facts =
            Facts { has_flaws, departures: vec![departure], ..exited(16 * i32::from(has_flaws), "a") };
        judge(&facts, &[], Alternatives::None)
    };
    let of_machine = Departure::warning(Cause::Machine, "it");
    assert_eq!(verdict(of_machine.clone()), Verdict::Result);
    assert_eq!(verdict(Departure::flaw(Cause::Request, "it")), Verdict::Program(None));
    assert!(matches!(verdict(of_machine.of_kind(DepartureKind::Disturbance)), Verdict::Repeat(_)));
    let refusal = Departure::flaw(Cause::Machine, "it").of_kind(DepartureKind::RefusedWrites);
    assert!(matches!(verdict(refusal), Verdict::Stop(6, _)));
}

#[test]
fn a_runaway_counts_on_identical_machines_even_if_it_has_stalled_one() {
    let too_small = ["a", "b"].map(str::to_owned).into();
    let facts = Facts {
        memory_shortage: Some(MemoryShortage { reachable_bytes: None, too_small }),
        departures: vec![Departure::flaw(Cause::Machine, "it stalled")],
        ..exited(5, "a")
    };
    let verdict = judge(&facts, &[], Alternatives::Pool { size: 2, has_untried: false });
    assert!(matches!(verdict, Verdict::Program(Some(_))), "{verdict:?}");
}
