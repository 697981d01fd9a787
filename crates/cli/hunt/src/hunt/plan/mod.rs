//! Decides what a hunt may try, and how it judges its runs. Pure.
//!
//! The options only tell part of that. The program declares the rest while it runs: its deadlines, its judge, and the faults
//! that it tolerates or rules out. So a [`DraftPlan`] starts from the options, and asks its caller for up to three trial runs:
//!
//! 1. The run without generated faults, which shows those declarations.
//! 2. With `--permanent` and a judge, the same run without a verdict, in which the program may have other deadlines.
//! 3. If it syncs files, a run in which all nodes restart cleanly, which shows whether it can survive a blackout.
//!
//! The result is a [`HuntPlan`], within which the [planner](super::planner) chooses each run.

#[cfg(test)]
mod tests;

use std::time::Duration;

use splay_common::failure::Failure;
use splay_engines::sim::spec::SimSpec;
use splay_model::departure::DepartureKind;
use splay_model::groups::Groups;
use splay_model::quantity::duration_text;
use splay_model::script::Script;
use splay_report::checks::Gap;
use splay_reporters::check_results::VerdictState;

use super::args::HuntArgs;
use super::blackout::Blackouts;
use super::generate::FaultGenerator;
use super::kind::{DEFAULT_KINDS, FaultKind, REORDERING_KINDS};
use super::limits::{FaultLimits, spared_nodes};
use super::messages::RunOutcome;
use super::permanent::PermanentFaults;
use super::planner::{RunSpace, counts_as_violation};
use super::quorums::ReplicatedGroup;
use super::sites::SiteFaults;
use super::twins::TwinChoice;
use super::{TestCase, assumptions, verdict};

/// Time after the last fault before a condition has its own time.
const QUIET_MARGIN: Duration = Duration::from_secs(1);

/// The lines that the user should see, in order. They also apply if planning ends with an error.
#[derive(Debug, Default)]
pub struct Remarks(pub Vec<String>);

impl Remarks {
    pub fn note(&mut self, message: &str) {
        self.0.push(format!("note: {message}"));
    }
}

/// How the runners execute and judge a run.
#[derive(Debug, Clone)]
pub struct RunSettings {
    /// Decides which faults are allowed.
    pub generator: FaultGenerator,
    /// See `splay sim --judge-after`.
    pub judge_after: Option<Duration>,
    /// The program is known to have a judge.
    pub needs_verdict: bool,
    /// The script of `--faults`. Without one, faults excuse missed deadlines, as with `splay sim --excuse-deadlines`.
    pub own_faults: Option<Script>,
    /// Whether the outcome names the rules that had no effect.
    pub audits: bool,
}

/// Everything that a hunt knows before its search begins.
pub struct HuntPlan {
    pub settings: RunSettings,
    /// The run without generated faults, and its outcome.
    pub start: TestCase,
    pub first: RunOutcome,
    /// Churn, groups and twins fix the number of instances.
    pub has_fixed_size: bool,
    /// Whether the program has a check with a deadline.
    pub awaits_progress: bool,
    /// The groups of nodes, and their sites.
    groups: Groups,
    twins: TwinChoice,
    varies_latency: bool,
    /// See [`RunSpace::early_end`].
    early_end: Duration,
    blackouts: Option<Blackouts>,
    permanent: Option<PermanentFaults>,
}

impl HuntPlan {
    pub fn has_user_faults(&self) -> bool {
        self.settings.own_faults.is_some()
    }

    fn has_twins(&self) -> bool {
        self.start.script.twin_count() > 0
    }

    /// Why the hunt takes no verdict from a program that has a judge.
    pub fn verdict_gap(&self) -> Option<Gap> {
        if self.first.verdict == VerdictState::Absent || self.settings.needs_verdict {
            return None;
        }
        Some(if self.has_twins() { Gap::Twins } else { Gap::DuringFaults })
    }

    /// The runs that the search may make. `kept` are those of earlier hunts.
    pub fn space<'a>(&'a self, kept: &'a [TestCase]) -> RunSpace<'a> {
        RunSpace {
            start: self.start.clone(),
            user_faults: self.has_user_faults(),
            generator: &self.settings.generator,
            early_end: self.early_end,
            twins: self.twins.clone(),
            permanent: self.permanent.as_ref(),
            blackouts: self.blackouts.as_ref(),
            sites: SiteFaults::new(self.groups.sites()),
            varies_latency: self.varies_latency,
            varies_size: !self.has_user_faults() && !self.has_fixed_size,
            kept,
        }
    }
}

/// The trial runs, in the order of the list above.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TrialKind {
    First,
    WithoutVerdict,
    CleanRestarts,
}

/// A run whose outcome the plan needs.
pub struct Trial {
    kind: TrialKind,
    pub case: TestCase,
    pub settings: RunSettings,
}

/// The next trial; `None`: the plan is complete.
type Next = Result<Option<Trial>, Failure>;

/// A plan that still needs the outcomes of trial runs.
pub struct DraftPlan<'a> {
    args: &'a HuntArgs,
    spec: &'a SimSpec,
    plan: HuntPlan,
    /// The run that shows the program's deadlines.
    deadlines: RunOutcome,
    /// Whether the hunt had crashes before the program ruled any faults out.
    may_crash_for_good: bool,
}

impl<'a> DraftPlan<'a> {
    /// `own` is the script of `--faults`, and `groups` includes the sites.
    pub fn new(
        args: &'a HuntArgs,
        spec: &'a SimSpec,
        own: Option<Script>,
        groups: Groups,
        remarks: &mut Remarks,
    ) -> Result<DraftPlan<'a>, Failure> {
        let user_faults = own.is_some();
        let kinds = match (&args.kinds[..], user_faults) {
            ([], true) => REORDERING_KINDS.to_vec(),
            ([], false) => [&DEFAULT_KINDS[..], &[FaultKind::Blackout]].concat(),
            (kinds, _) => kinds.to_vec(),
        };
        let spared = spared_nodes(&args.spare, &groups)
            .map_err(|error| Failure::Usage(format!("--spare: {error}")))?;
        let limits = FaultLimits {
            spared,
            at_most: args.at_most.clone(),
            replicated: ReplicatedGroup::of_job(&spec.groups),
            has_short_delays: user_faults,
        };
        let twins =
            TwinChoice::new(args.twins.unwrap_or(0), spec.instances, &limits).map_err(Failure::Usage)?;
        let script = twins.first(&own.unwrap_or_default());
        let has_twins = script.twin_count() > 0;
        if args.twins.is_some_and(|count| count > 0 && count + 1 == spec.instances) {
            remarks.note("only one node has no twin, so checks can't compare nodes");
        }
        if !takes_churn(spec, &script) && kinds.iter().any(|kind| kind.is_churn()) {
            return Err(Failure::Usage(
                "--kinds: joins and leaves can't be combined with --churn or twins".into(),
            ));
        }
        let until = spec.common.deadline() * 3 / 5;
        let start = TestCase::plain(spec.seed(), spec.instances, spec.common.deadline(), script);
        let judge_after =
            if has_twins { start.limit.max(verdict::NEVER) } else { verdict::judge_after(&start, until) };
        let settings = RunSettings {
            generator: FaultGenerator { nodes: spec.instances, twins: Vec::new(), until, kinds, limits },
            judge_after: Some(judge_after),
            needs_verdict: false,
            own_faults: user_faults.then(|| start.script.clone()),
            audits: false,
        };
        let plan = HuntPlan {
            settings,
            start,
            first: RunOutcome::default(),
            has_fixed_size: spec.common.churn.is_some() || !spec.groups.is_empty() || has_twins,
            awaits_progress: false,
            groups,
            twins,
            varies_latency: args.world.engine.network.has_default_latency(),
            early_end: until,
            blackouts: None,
            permanent: None,
        };
        Ok(DraftPlan { args, spec, plan, deadlines: RunOutcome::default(), may_crash_for_good: false })
    }

    pub fn first_trial(&self) -> Trial {
        let mut trial = self.trial(TrialKind::First, self.plan.start.clone());
        // Only this run has no faults of the hunt's own, so its departures are the user's doing.
        trial.settings.audits = true;
        trial
    }

    /// Takes the outcome of the last trial, and returns the next one.
    pub fn learn(&mut self, trial: &Trial, outcome: RunOutcome, remarks: &mut Remarks) -> Next {
        match trial.kind {
            TrialKind::First => self.learn_first(outcome, remarks),
            TrialKind::WithoutVerdict => self.learn_deadlines(outcome, remarks),
            TrialKind::CleanRestarts => {
                let limits = &self.plan.settings.generator.limits;
                if let Some(found) = outcome.found
                    && counts_as_violation(&found, &trial.case.script, None, limits)
                {
                    let reason = format!("`{}` is violated even when all nodes restart cleanly", found.name);
                    self.skip_blackouts(&reason, remarks);
                }
                Ok(None)
            }
        }
    }

    /// Returns the plan, once no trial is left.
    pub fn finish(self, remarks: &mut Remarks) -> Result<HuntPlan, Failure> {
        let DraftPlan { args, mut plan, deadlines, may_crash_for_good, .. } = self;
        plan.awaits_progress = deadlines.longest_wait.is_some();
        if args.permanent {
            let generator = &plan.settings.generator;
            let permanent =
                PermanentFaults::new(generator, &plan.groups, &deadlines.waiting_nodes, may_crash_for_good)
                    .map_err(|error| Failure::Usage(format!("--permanent: {error}")))?;
            plan.permanent = Some(permanent);
            if !plan.awaits_progress {
                remarks.note(
                    "--permanent can't check for progress, because the program calls neither check.eventually nor \
                    check.converges",
                );
            }
        }
        Ok(plan)
    }

    fn trial(&self, kind: TrialKind, case: TestCase) -> Trial {
        Trial { kind, case, settings: self.plan.settings.clone() }
    }

    fn learn_first(&mut self, first: RunOutcome, remarks: &mut Remarks) -> Next {
        for departure in &first.departures {
            if departure.kind == DepartureKind::UnreadSetting {
                return Err(Failure::Usage(departure.to_string()));
            }
            remarks.0.push(departure.labelled());
        }
        self.plan.first = first;
        // Runs with permanent faults have no verdict, and a program may have other deadlines then.
        if self.args.permanent && self.plan.first.verdict != VerdictState::Absent {
            let mut trial = self.trial(TrialKind::WithoutVerdict, self.plan.start.clone());
            trial.settings.judge_after = Some(self.plan.start.limit.max(verdict::NEVER));
            return Ok(Some(trial));
        }
        self.learn_deadlines(self.plan.first.clone(), remarks)
    }

    /// Decides when the faults end, and whether every run has to give a verdict.
    fn learn_deadlines(&mut self, deadlines: RunOutcome, remarks: &mut Remarks) -> Next {
        let has_twins = self.plan.has_twins();
        let HuntPlan { settings, start, first, early_end, .. } = &mut self.plan;
        *early_end = latest_fault(start.limit, settings.generator.until, deadlines.longest_wait, remarks);
        self.deadlines = deadlines;
        if !has_twins {
            let judge_after = settings.judge_after.expect("the first run has a time for its verdict");
            settings.needs_verdict = verdict::is_judged(first, judge_after, start.limit, remarks);
            if !settings.needs_verdict {
                settings.judge_after = None;
            }
        }
        self.apply_declarations(remarks)?;
        Ok(self.plan_blackouts(remarks))
    }

    /// Adapts the faults to `check.tolerates` and `check.assume_no`.
    fn apply_declarations(&mut self, remarks: &mut Remarks) -> Result<(), Failure> {
        let HuntPlan { settings, start, first, groups, .. } = &mut self.plan;
        let generator = &mut settings.generator;
        assumptions::take_groups(&mut first.tolerated, groups, generator)?;
        self.may_crash_for_good = generator.kinds.contains(&FaultKind::Crash);
        if self.args.kinds.is_empty() {
            if settings.own_faults.is_none() {
                assumptions::add_tolerated(&first.tolerated, generator)?;
            }
            assumptions::apply(&first.assumptions, groups, self.args.permanent, generator, remarks)?;
            if !takes_churn(self.spec, &start.script) {
                generator.kinds.retain(|kind| !kind.is_churn());
            }
        }
        assumptions::note_untried(&first.tolerated, generator, remarks);
        if settings.needs_verdict {
            // The first instance is the judge.
            generator.limits.spare_from_churn(1);
        }
        Ok(())
    }

    /// Decides whether the hunt has [blackouts](super::blackout). They have their own runs, so they leave the generator's kinds.
    fn plan_blackouts(&mut self, remarks: &mut Remarks) -> Option<Trial> {
        let HuntPlan { settings, start, first, early_end, blackouts, .. } = &mut self.plan;
        let files = &first.injections.files;
        let kinds = &mut settings.generator.kinds;
        let is_requested =
            !self.args.kinds.is_empty() || first.tolerated.contains(&FaultKind::Blackout.name());
        let may_recover =
            kinds.contains(&FaultKind::Restart) && !files.writes.is_empty() && first.found.is_none();
        let is_allowed = kinds.contains(&FaultKind::Blackout);
        kinds.retain(|kind| *kind != FaultKind::Blackout);
        if !is_allowed || !(is_requested || may_recover) {
            return None;
        }
        *blackouts = Blackouts::new(&settings.generator, &files.writes);
        let Some(blackouts) = blackouts else {
            remarks.note("skipping blackout faults, because too few nodes are allowed to restart");
            return None;
        };
        if is_requested {
            return None;
        }
        if !files.has_synced {
            self.skip_blackouts("the program never syncs its files", remarks);
            return None;
        }
        let clean = blackouts.clean_restarts(start, *early_end);
        Some(self.trial(TrialKind::CleanRestarts, clean))
    }

    fn skip_blackouts(&mut self, reason: &str, remarks: &mut Remarks) {
        self.plan.blackouts = None;
        remarks.note(&format!(
            "skipping blackout faults, because {reason}; if the program should survive a power failure of all nodes, add \
            `check.tolerates \"blackout\"`"
        ));
    }
}

/// Whether the hunt may generate joins and leaves.
fn takes_churn(spec: &SimSpec, script: &Script) -> bool {
    spec.common.churn.is_none() && script.twin_count() == 0
}

/// The latest end of faults that leaves time for the program's deadlines, which count only without faults.
fn latest_fault(
    run_time: Duration,
    fault_phase: Duration,
    longest_wait: Option<Duration>,
    remarks: &mut Remarks,
) -> Duration {
    let Some(wait) = longest_wait else { return fault_phase };
    let latest = run_time.saturating_sub(wait + QUIET_MARGIN);
    if latest < fault_phase / 2 {
        let (limit, needed) = (duration_text(run_time), duration_text(2 * (wait + QUIET_MARGIN)));
        remarks.0.push(format!(
            "warning: a condition has {} to become true, but runs last only {limit}, so most faults come too late \
            to test it; try --for {needed}",
            duration_text(wait)
        ));
    }
    if latest.is_zero() { fault_phase } else { latest.min(fault_phase) }
}
