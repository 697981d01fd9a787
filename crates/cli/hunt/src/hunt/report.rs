//! Reports the result of a hunt and stores it: the script of faults, the command that repeats the violation,
//! its explanation.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use splay_common::failure::{Failure, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::shell::shell_line;
use splay_common::temporary::TemporaryFolder;
use splay_engines::replay::repeat_run;
use splay_engines::sim::options;
use splay_engines::sim::saved_failure::{self, ORIGINAL_SCRIPT, RECORDING, SCRIPT};
use splay_engines::sim::spec::SimSpec;
use splay_model::quantity::counted;
use splay_model::seed::Seed;
use splay_report::NO_FAILURE;
use splay_report::event::rounded_seconds;
use splay_reporters::results::Results;
use splay_simulator::recording::Recorder;
use splay_viewer::explanation::Explanation;
use splay_viewer::{PageHead, write_page};

use super::args::HuntArgs;
use super::messages::RunOutcome;
use super::pool::RunnerPool;
use super::search::{FailingRun, SearchStats};
use super::untried::Untried;
use super::{TestCase, coverage_page, note};
use crate::explain::{self, explain};
use crate::monitor::{FaultEvents, FoundViolation, Judgement};
use crate::unchecked;

const PICTURE: &str = "found.svg";
const PAGE: &str = "found.html";

pub struct HuntReport<'a> {
    args: &'a HuntArgs,
    spec: &'a SimSpec,
    results: &'a Results,
    pub stats: SearchStats,
    violation: Option<ViolationReport>,
    /// The command that repeats the first failing run.
    original: Vec<String>,
}

/// What `splay sim` needs in order to judge a run as the hunt did.
struct RunRules {
    judge_after: Option<Duration>,
    needs_excuse: bool,
    violated_at: Duration,
}

/// Size of a run, before and after shrinking.
#[derive(Debug, Clone, Serialize)]
struct RunSize {
    seed: Seed,
    instances: u32,
    virtual_seconds: f64,
    events: FaultEvents,
    rules: usize,
    /// The injection points at which faults began.
    moments: Vec<String>,
    /// Hash of the recording.
    recording: Option<String>,
}

#[derive(Debug, Serialize)]
struct ViolationReport {
    name: String,
    message: String,
    instance: Option<u32>,
    at_seconds: f64,
    /// Number of the first run that violated the check.
    run: u64,
    before: RunSize,
    after: RunSize,
    runs_to_shrink: u32,
    /// The lines of the explanation, as the terminal shows them.
    messages: Vec<String>,
    /// `None`: the run did not repeat the violation, or the user has interrupted the hunt.
    explanation: Option<Explanation>,
    faults: String,
    command_line: Vec<String>,
    /// The reason that the check gave in the run that first showed the violation.
    original_message: String,
    /// Repeats the run that first showed the violation.
    original_command_line: Vec<String>,
    /// Whether `command_line` repeated the violation.
    confirmed: bool,
    /// The user has interrupted the hunt before that command ended.
    #[serde(skip)]
    unconfirmed: bool,
}

impl RunSize {
    fn of(case: &TestCase, outcome: Option<&RunOutcome>) -> RunSize {
        RunSize {
            seed: case.seed,
            instances: case.instances,
            rules: case.script.faults.len(),
            virtual_seconds: rounded_seconds(outcome.map_or(case.limit, |outcome| outcome.now)),
            events: outcome.map_or(FaultEvents::default(), |outcome| outcome.events),
            moments: outcome.map_or(Vec::new(), |outcome| outcome.injections.sentences.clone()),
            recording: outcome.map(|outcome| outcome.recording.clone()),
        }
    }

    /// Lists what shrinking has changed.
    fn changes_to(&self, after: &RunSize) -> String {
        let [before, after] = [self, after].map(|size| {
            let length = format!("{:.1} s", size.virtual_seconds);
            [size.instances.to_string(), size.rules.to_string(), size.events.all().to_string(), length]
        });
        let sizes = ["instances", "rules", "fault events", "length"].iter().zip(before.iter().zip(&after));
        let changed = sizes.filter(|(_, (before, after))| before != after);
        let changes: Vec<String> =
            changed.map(|(what, (before, after))| format!("{what} {before} -> {after}")).collect();
        if changes.is_empty() { "no smaller run fails".to_owned() } else { changes.join(", ") }
    }
}

impl<'a> HuntReport<'a> {
    /// A report without a violation.
    pub fn new(
        args: &'a HuntArgs,
        spec: &'a SimSpec,
        results: &'a Results,
        stats: SearchStats,
    ) -> HuntReport<'a> {
        HuntReport { args, spec, results, stats, violation: None, original: Vec::new() }
    }

    /// Whether one run violated a check, or no run reached a declared state.
    pub fn is_violated(&self) -> bool {
        self.violation.is_some() || self.stats.unreached().next().is_some()
    }

    /// Why the absence of violations says nothing.
    pub fn unchecked(&self) -> Option<String> {
        if self.stats.runs == 0 || self.is_violated() {
            return None;
        }
        if let Some(doubt) = self.stats.evidence.doubt(&self.stats.checks) {
            return Some(format!("the hunt is inconclusive: {doubt}"));
        }
        let SearchStats { checks, permanent, permanent_progress, awaits_progress, .. } = &self.stats;
        let is_unproven = *awaits_progress && *permanent > 0 && *permanent_progress == 0;
        let unproven =
            "the hunt is inconclusive: no run with permanent faults reached a deadline; try a longer --for";
        unchecked::reason(checks).or(is_unproven.then(|| unproven.to_owned()))
    }

    /// The spec of a run whose faults are in a file of the results.
    fn spec_of(&self, case: &TestCase, file: &str, rules: &RunRules) -> Result<SimSpec, Failure> {
        let mut spec = self.spec.clone();
        // The run may have waited for its verdict.
        let is_late = rules.violated_at > case.limit;
        spec.common.time_limit =
            Some(if is_late { Duration::from_secs(rules.violated_at.as_secs() + 1) } else { case.limit });
        spec.engine.rules.judge_after = rules.judge_after;
        spec.engine.rules.excuse_deadlines =
            self.args.world.common.faults.is_none() && (rules.needs_excuse || case.script.core().is_some());
        if let Some(latency) = case.latency {
            spec.engine.network = spec.engine.network.with_latency(latency);
        }
        let faults = case.script.to_string();
        self.results.write(file, faults.as_bytes())?;
        if !faults.is_empty() {
            spec.common.faults = Some(self.results.folder().join(file));
        } else if let Some(first) = options::scenario(&spec)?.first_churn_rule() {
            // Without a saved script, `splay sim` takes this for a new run, and refuses churn that can't take effect.
            spec.common.time_limit = spec.common.time_limit.max(Some(first + Duration::from_millis(1)));
        }
        spec.varied(case.seed, case.instances)
    }

    /// Saves the run that first showed the violation, before shrinking begins. Its script starts with the command that repeats it.
    pub fn save_original(&mut self, failing: &FailingRun, pool: &RunnerPool) -> Result<(), Failure> {
        let judge_after = pool.judge_after_in(&failing.case);
        let rules = RunRules { judge_after, needs_excuse: true, violated_at: failing.found.at };
        self.original = self.spec_of(&failing.case, ORIGINAL_SCRIPT, &rules)?.command_line();
        let command = shell_line(&self.original).replace('\n', "\n# ");
        Ok(self.results.write(ORIGINAL_SCRIPT, format!("# {command}\n{}", failing.case.script).as_bytes())?)
    }

    /// Adds a violation: writes the script, repeats the run as the user will, and explains it.
    pub fn add_violation(
        &mut self,
        failing: FailingRun,
        small: TestCase,
        pool: &RunnerPool,
        outcomes: [Option<RunOutcome>; 2],
        runs: u32,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let [before, after] = outcomes;
        let (faults, original_message) = (format!("{:#}", small.script), failing.found.message.clone());
        let found: FoundViolation =
            after.as_ref().and_then(|outcome| outcome.found.clone()).unwrap_or(failing.found);
        // An interrupted hunt has not measured its last run.
        let needs_excuse = after.as_ref().is_none_or(|outcome| outcome.excused.is_some());
        let judge_after = pool.judge_after_in(&small);
        let again =
            self.spec_of(&small, SCRIPT, &RunRules { judge_after, needs_excuse, violated_at: found.at })?;
        let program = Arc::new(again.load_program()?);
        let judgement = Judgement { check_time: again.common.check_time, verdict_after: judge_after };
        let explained = if interrupt.is_requested() { None } else { explain(&again, &program, judgement)? };
        if let Some(explained) = &explained {
            self.results.write(PICTURE, explained.picture.as_bytes())?;
        }
        let explanation = explained.map(|explained| explained.explanation);
        let head = PageHead { explanation: explanation.as_ref(), ..again.page_head()? };
        let page = repeat_run(&again, &head, &program, Recorder::new())?;
        write_page(&self.results.folder().join(PAGE), &again.name, &page.data)?;
        self.violation = Some(ViolationReport {
            confirmed: !interrupt.is_requested()
                && repeats_violation(&again, self.results, &found, interrupt)?,
            unconfirmed: interrupt.is_requested(),
            name: found.name,
            message: found.message,
            instance: found.instance,
            at_seconds: rounded_seconds(found.at),
            run: failing.run,
            before: RunSize::of(&failing.case, before.as_ref()),
            after: RunSize::of(&small, after.as_ref()),
            runs_to_shrink: runs,
            messages: explanation.as_ref().map_or(Vec::new(), Explanation::texts),
            explanation,
            faults,
            command_line: again.command_line(),
            original_message,
            original_command_line: self.original.clone(),
        });
        Ok(())
    }

    /// Prints the report and writes hunt.json.
    pub fn print(&self, is_interrupted: bool) -> Result<(), Failure> {
        let unreached: Vec<&String> = self.stats.unreached().collect();
        let all = json!({
            "version": self.spec.version,
            "runs": self.stats.runs,
            "virtual_seconds": rounded_seconds(self.stats.virtual_time),
            // Runs share no prefix, but readers of the file expect the field.
            "states": self.stats.states.len(),
            "verdicts": self.stats.verdicts,
            "excused_runs": self.stats.excused,
            "unagreed_runs": self.stats.unagreed,
            "deserted_runs": self.stats.deserted,
            "failed_runs": self.stats.failed,
            "permanent": self.args.permanent,
            "permanent_progress": self.stats.permanent_progress,
            "never_reached": unreached,
            "not_tried": Untried::of(&self.stats, self.spec).names(),
            "checks": self.stats.checks,
            "weakest": self.stats.evidence.weakest().collect::<Vec<_>>(),
            "violation": self.violation,
        });
        self.results.write_json("hunt.json", &all)?;
        let text = if self.args.json {
            format!("{}\n", serde_json::to_string_pretty(&all).expect("plain data has a JSON form"))
        } else {
            self.violation.as_ref().map_or(String::new(), |violation| violation.faults.clone())
        };
        if self.args.json {
            self.stats.checks.warnings().iter().for_each(|line| print_status(line));
        } else {
            self.print_summary(&unreached, is_interrupted);
        }
        if let Some(reason) = self.unchecked() {
            note(&reason);
        }
        io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)
    }

    fn print_summary(&self, unreached: &[&String], is_interrupted: bool) {
        let SearchStats { runs, virtual_time, verdicts, .. } = &self.stats;
        let seconds = virtual_time.as_secs_f64();
        let verdicts = if *verdicts > 0 { format!(" ({verdicts} with a verdict)") } else { String::new() };
        let runs = if *runs == 1 { "1 run".to_owned() } else { format!("{runs} runs") };
        let done = format!("{runs}{verdicts}, {seconds:.0} s of virtual time");
        for name in unreached {
            print_status(&format!("violated: {name}: never reached in any run"));
        }
        let Some(violation) = &self.violation else {
            let none = if unreached.is_empty() { ": no violation" } else { "" };
            print_status(&format!("{done}{none}{}", if is_interrupted { " (interrupted)" } else { "" }));
            unchecked::lines(&self.stats.checks).iter().for_each(|line| print_status(line));
            self.stats.evidence.lines(&self.stats.checks).iter().for_each(|line| print_status(line));
            print_status(&format!("covered: {}", coverage_page::summary(&self.stats)));
            if self.stats.excused > 0 {
                print_status(&format!(
                    "not counted: {} of the runs missed a deadline during a fault; call check.eventually repeatedly to require recovery",
                    self.stats.excused
                ));
            }
            if self.stats.unagreed > 0 {
                print_status(&format!(
                    "not counted: {} of the runs ended before the nodes had to agree; increase --for, or stop the updates earlier",
                    self.stats.unagreed
                ));
            }
            if self.stats.deserted > 0 {
                print_status(&format!(
                    "warning: an instance exited after a fault in {} of the runs, and convergence checks ignored it from then on",
                    self.stats.deserted
                ));
            }
            for ((name, gap), runs) in &self.stats.weakened {
                print_status(&format!("warning: `{name}` in {runs} of the runs: {gap}"));
            }
            if let Some(error) = &self.stats.first_error {
                print_status(&format!(
                    "not counted: a node failed after its disk did in {} of the runs; first error: {error}",
                    self.stats.failed
                ));
            }
            if self.args.permanent {
                let SearchStats { permanent, permanent_progress, .. } = self.stats;
                print_status(&format!(
                    "covered: permanent faults in {permanent} of the runs, and a deadline or convergence check held in {permanent_progress} of those"
                ));
            }
            let scope =
                if self.args.world.common.faults.is_some() { "; except as scripted in --faults" } else { "" };
            print_status(&format!("not tried: {}{scope}", Untried::of(&self.stats, self.spec).text()));
            return print_status(&format!(
                "coverage: {}",
                self.results.folder().join(coverage_page::FILE).display()
            ));
        };
        let ViolationReport { name, message, before, after, .. } = violation;
        print_status(&done);
        print_status(&format!("violated: {name}: {message}"));
        after.moments.iter().for_each(|moment| print_status(moment));
        violation.explanation.iter().for_each(explain::print);
        let sizes = before.changes_to(after);
        // An interrupted hunt has not measured its last run.
        let result = if after.recording.is_some() { &sizes } else { "interrupted" };
        print_status(&format!(
            "shrank run {} in {}: {result}",
            violation.run,
            counted(violation.runs_to_shrink, "attempt")
        ));
        print_status(&format!("before shrinking: {}", self.results.folder().join(ORIGINAL_SCRIPT).display()));
        if violation.original_message != *message && !violation.original_message.contains('\n') {
            print_status(&format!("original violation: {}", violation.original_message));
        }
        print_status(&format!("watch it: {}", self.results.folder().join(PAGE).display()));
        if violation.explanation.is_some() {
            print_status(&format!("picture: {}", self.results.folder().join(PICTURE).display()));
        }
        if !violation.confirmed && !violation.unconfirmed {
            print_status(
                "warning: the violation could not be reproduced, because the run depends on something outside the simulation; try `splay sim --verify`",
            );
        }
        if violation.confirmed {
            print_status(&format!("recording: {}", self.results.folder().join(RECORDING).display()));
        }
        print_status(&format!("to see it again: {}", shell_line(&violation.command_line)));
        if !violation.faults.is_empty() {
            print_status(&format!(
                "injected faults (saved in {}):",
                self.results.folder().join(SCRIPT).display()
            ));
        }
    }
}

/// Records the run that the user will execute; returns whether it violates the same check.
fn repeats_violation(
    spec: &SimSpec,
    results: &Results,
    found: &FoundViolation,
    interrupt: &Interrupt,
) -> Result<bool, Failure> {
    let temporary = TemporaryFolder::create("hunt")?;
    let has_failed = saved_failure::record(spec, results, temporary.path(), interrupt)?;
    if !has_failed || found.name == NO_FAILURE {
        return Ok(has_failed);
    }
    let events = temporary.path().join(&spec.name).join("latest/events.jsonl");
    let events = std::fs::read_to_string(events).unwrap_or_default();
    let is_it = |line: &str| {
        let event: Value = serde_json::from_str(line).unwrap_or_default();
        event["event"] == "violated" && event["name"] == found.name.as_str()
    };
    Ok(events.lines().any(is_it))
}
