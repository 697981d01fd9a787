use clap::{Args, Command, FromArgMatches};

use super::TrialKind::{CleanRestarts, First, WithoutVerdict};
use super::*;
use crate::monitor::FoundViolation;

const SECONDS: fn(u64) -> Duration = Duration::from_secs;

struct Planned {
    result: Result<HuntPlan, Failure>,
    trials: Vec<Trial>,
    remarks: String,
}

impl Planned {
    fn plan(&self) -> &HuntPlan {
        self.result.as_ref().expect("the options are valid")
    }

    fn error(&self) -> String {
        self.result.as_ref().err().expect("the hunt is refused").to_string()
    }

    fn has_kind(&self, kind: FaultKind) -> bool {
        self.plan().settings.generator.kinds.contains(&kind)
    }

    fn trial_kinds(&self) -> Vec<TrialKind> {
        self.trials.iter().map(|trial| trial.kind).collect()
    }
}

/// Plans a hunt of five nodes for 60 s, whose trials have exactly these outcomes.
fn plan(options: &str, faults: Option<&str>, outcomes: &[RunOutcome]) -> Planned {
    let words = ["hunt", "raft", "-n", "5"].into_iter().chain(options.split_whitespace());
    let matches = HuntArgs::augment_args(Command::new("hunt")).try_get_matches_from(words).unwrap();
    let args = HuntArgs::from_arg_matches(&matches).unwrap();
    let spec = args.spec().unwrap();
    let own = faults.map(|text| Script::parse(text).unwrap());
    let mut remarks = Remarks::default();
    let mut trials = Vec::new();
    let result =
        DraftPlan::new(&args, &spec, own, spec.groups.clone(), &mut remarks).and_then(|mut draft| {
            let mut next = Some(draft.first_trial());
            for outcome in outcomes {
                let trial = next.expect("the plan asks for another trial");
                next = draft.learn(&trial, outcome.clone(), &mut remarks)?;
                trials.push(trial);
            }
            assert_eq!(next.map(|trial| trial.kind), None);
            draft.finish(&mut remarks)
        });
    Planned { result, trials, remarks: remarks.0.join("\n") }
}

fn quiet() -> RunOutcome {
    RunOutcome { now: SECONDS(60), ..RunOutcome::default() }
}

fn judged() -> RunOutcome {
    RunOutcome { verdict: VerdictState::Given, ..quiet() }
}

fn waiting(seconds: u64) -> RunOutcome {
    RunOutcome { longest_wait: Some(SECONDS(seconds)), ..quiet() }
}

fn tolerating(faults: &str) -> RunOutcome {
    RunOutcome { tolerated: [faults.to_owned()].into(), ..quiet() }
}

fn writing(has_synced: bool) -> RunOutcome {
    let mut outcome = quiet();
    outcome.injections.files.writes = vec![SECONDS(1)];
    outcome.injections.files.has_synced = has_synced;
    outcome
}

#[test]
fn an_ordinary_program_needs_one_trial_and_gets_the_default_faults() {
    let planned = plan("", None, &[quiet()]);
    let plan = planned.plan();
    assert_eq!(planned.remarks, "");
    assert!(planned.trials[0].settings.audits && !plan.settings.audits);
    assert_eq!(plan.settings.generator.kinds, DEFAULT_KINDS);
    assert_eq!(plan.settings.judge_after, None);
    assert_eq!(plan.verdict_gap(), None);
    assert!(plan.space(&[]).varies_size && plan.blackouts.is_none());
}

#[test]
fn faults_end_early_enough_for_the_longest_deadline() {
    for (wait, end, is_warned) in [(5, 36, false), (30, 29, false), (50, 9, true), (70, 36, true)] {
        let planned = plan("", None, &[waiting(wait)]);
        assert_eq!(planned.plan().early_end, SECONDS(end), "{wait}");
        assert_eq!(planned.remarks.contains("most faults come too late"), is_warned, "{wait}");
    }
}

#[test]
fn a_verdict_counts_after_the_last_fault() {
    for (faults, after) in [(None, 36), (Some("at 40s crash node 2 for 5s"), 45)] {
        let planned = plan("", faults, &[judged()]);
        assert!(planned.plan().settings.needs_verdict);
        assert_eq!(planned.plan().settings.judge_after, Some(SECONDS(after)));
    }
    let late = plan("", Some("at 40s crash node 2 for 30s"), &[judged()]);
    assert_eq!(late.plan().verdict_gap(), Some(Gap::DuringFaults));
    assert!(late.remarks.contains("the verdict is not checked"), "{}", late.remarks);
}

#[test]
fn twins_rule_out_verdicts_and_churn() {
    let planned =
        plan("--twins 1", None, &[RunOutcome { verdict: VerdictState::Given, ..tolerating("join") }]);
    assert_eq!(planned.plan().settings.judge_after, Some(verdict::NEVER));
    assert_eq!(planned.plan().verdict_gap(), Some(Gap::Twins));
    assert!(planned.plan().has_fixed_size && !planned.has_kind(FaultKind::Join));
    assert_eq!(planned.remarks, "note: not tried: join, which the program tolerates");
    assert!(plan("--twins 1 --kinds join", None, &[]).error().contains("can't be combined"));
}

#[test]
fn declarations_change_the_faults_unless_the_user_chose_them() {
    let assumptions = vec![("crash".to_owned(), "no disk".to_owned())];
    let outcomes = [RunOutcome { assumptions, ..tolerating("corrupt") }];
    let declared = plan("", None, &outcomes);
    assert!(declared.has_kind(FaultKind::Corrupt) && !declared.has_kind(FaultKind::Crash));
    let chosen = plan("--kinds crash", None, &outcomes);
    assert_eq!(chosen.plan().settings.generator.kinds, [FaultKind::Crash]);
    let scripted = plan("", Some("at 1s crash node 2 for 1s"), &outcomes);
    assert_eq!(scripted.plan().settings.generator.kinds, REORDERING_KINDS);
}

#[test]
fn tolerated_disk_faults_are_planned() {
    assert!(plan("", None, &[tolerating("wipe")]).has_kind(FaultKind::Wipe));
}

#[test]
fn permanent_faults_take_their_deadlines_from_a_run_without_a_verdict() {
    let planned = plan("--permanent", None, &[judged(), waiting(30)]);
    assert_eq!(planned.trial_kinds(), [First, WithoutVerdict]);
    assert_eq!(planned.trials[1].settings.judge_after, Some(verdict::NEVER));
    assert_eq!(planned.plan().settings.judge_after, Some(SECONDS(36)));
    assert_eq!(planned.plan().early_end, SECONDS(29));
    assert!(planned.plan().awaits_progress && planned.plan().permanent.is_some());
    assert!(plan("--permanent", None, &[quiet()]).remarks.contains("can't check for progress"));
    assert!(plan("--permanent --kinds loss", None, &[quiet()]).error().starts_with("--permanent: requires"));
}

#[test]
fn blackouts_need_a_request_or_a_program_that_recovers_from_disk() {
    let recovering = plan("", None, &[writing(true), quiet()]);
    assert_eq!(recovering.trial_kinds(), [First, CleanRestarts]);
    assert!(recovering.plan().blackouts.is_some() && !recovering.has_kind(FaultKind::Blackout));
    assert!(plan("", None, &[tolerating("blackout")]).plan().blackouts.is_some());

    let violated = RunOutcome { found: Some(FoundViolation::default()), ..quiet() };
    for (planned, reason) in [
        (plan("", None, &[writing(false)]), "never syncs its files"),
        (plan("", None, &[writing(true), violated]), "even when all nodes restart cleanly"),
        (plan("--spare 1-4", None, &[writing(true)]), "too few nodes"),
    ] {
        assert!(planned.plan().blackouts.is_none(), "{reason}");
        assert!(planned.remarks.contains(reason), "{}", planned.remarks);
    }
}
