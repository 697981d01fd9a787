//! Reports the result of a hunt and stores it: the script of faults, the command that repeats the violation,
//! its explanation.

use std::io::{self, Write};
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use splay_engines::failure::{Failure, STATUS_INSTANCE_FAILED, print_status};
use splay_engines::interrupt::Interrupt;
use splay_engines::pool::execute_all;
use splay_engines::replay::repeat_run;
use splay_engines::report::options::{Options, shell_line};
use splay_engines::sim::command;
use splay_engines::sim::options::lua_states;
use splay_engines::temporary::TemporaryFolder;
use splay_model::seed::Seed;
use splay_report::event::rounded_seconds;
use splay_report::results::Results;
use splay_runtime::program::Program;
use splay_simulator::recording::Recorder;
use splay_viewer::explanation::Explanation;
use splay_viewer::{PageHead, write_page};

use super::args::HuntArgs;
use super::messages::RunOutcome;
use super::search::{FailingRun, SearchStats};
use super::{TestCase, coverage_page, note};
use crate::explain::{self, explain};
use crate::monitor::{FaultEvents, FoundViolation, Judgement};

const SCRIPT: &str = "found.faults";
const PICTURE: &str = "found.svg";
const PAGE: &str = "found.html";

pub struct HuntReport<'a> {
    args: &'a HuntArgs,
    results: &'a Results,
    pub stats: SearchStats,
    violation: Option<ViolationReport>,
}

/// Size of a run, before and after shrinking.
#[derive(Debug, Clone, Serialize)]
struct RunSize {
    #[serde(flatten)]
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
}

impl<'a> HuntReport<'a> {
    /// A report without a violation.
    pub fn new(args: &'a HuntArgs, results: &'a Results, stats: SearchStats) -> HuntReport<'a> {
        HuntReport { args, results, stats, violation: None }
    }

    /// Whether one run violated a check, or no run reached a declared state.
    pub fn is_violated(&self) -> bool {
        self.violation.is_some() || self.stats.unreached().next().is_some()
    }

    /// Why the absence of violations says nothing.
    pub fn unchecked(&self) -> Option<String> {
        let SearchStats { runs, checks, histories, .. } = &self.stats;
        if *runs == 0 || self.args.failures || self.violation.is_some() {
            return None;
        }
        if !checks && self.stats.ends_too_early {
            return Some(
                "nothing was checked: each run ends before a check is due; try a longer --for".to_owned(),
            );
        }
        if !checks {
            let help = "see `splay doc splay.check` and `splay doc proof.judge`, or count failures too with --failures";
            return Some(format!("nothing was checked: {help}"));
        }
        if self.stats.undecided == *runs {
            return Some("nothing was checked: in every run a history was too long".to_owned());
        }
        let idle = histories.iter().find(|(_, succeeded)| !**succeeded)?;
        Some(format!(
            "nothing was checked in the history `{}`: none of its operations succeeded in any run",
            idle.0
        ))
    }

    /// Adds a violation: writes the script, repeats the run as the user will, and explains it.
    pub fn add_violation(
        &mut self,
        failing: FailingRun,
        small: TestCase,
        judge_after: Option<Duration>,
        outcomes: [Option<RunOutcome>; 2],
        runs: u32,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let [before, after] = outcomes;
        let faults = small.script.to_string();
        self.results.write(SCRIPT, faults.as_bytes())?;
        let found: FoundViolation =
            after.as_ref().and_then(|outcome| outcome.found.clone()).unwrap_or(failing.found);
        let mut sim = self.args.simulation();
        // The runners keep the hunt's Lua states when they try fewer instances.
        sim.world.lua_states = lua_states(&Options::simulated(&sim)?);
        sim.world.set_seed(small.seed);
        (sim.world.instances, sim.time_limit) = (small.instances, small.limit);
        sim.judge_after = judge_after;
        // An interrupted hunt has not measured its last run.
        let needs_excuse = after.as_ref().is_none_or(|outcome| outcome.excused.is_some());
        sim.excuse_deadlines =
            self.args.world.scenario.faults.is_none() && (needs_excuse || small.script.core().is_some());
        // The run may have waited for its verdict.
        if found.at > small.limit {
            sim.time_limit = Duration::from_secs(found.at.as_secs() + 1);
        }
        if let Some(latency) = small.latency {
            sim.world.network = sim.world.network.with_latency(latency);
        }
        if !faults.is_empty() {
            sim.world.scenario.faults = Some(self.results.folder().join(SCRIPT));
        }
        let again = Options::simulated(&sim)?;
        let program = Arc::new(Program::load(&again.app)?);
        let judgement = Judgement {
            failures: self.args.failures,
            check_time: again.check_time,
            verdict_after: judge_after,
        };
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
                && repeats_violation(&again, &found, self.args.failures, interrupt)?,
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
            command_line: again.command_line,
        });
        Ok(())
    }

    /// Prints the report and writes hunt.json.
    pub fn print(&self, is_interrupted: bool) -> Result<(), Failure> {
        let unreached: Vec<&String> = self.stats.unreached().collect();
        let all = json!({
            "runs": self.stats.runs,
            "virtual_seconds": rounded_seconds(self.stats.virtual_time),
            // Runs share no prefix, but readers of the file expect the field.
            "shared_virtual_seconds": 0.0,
            "states": self.stats.states.len(),
            "verdicts": self.stats.verdicts,
            "excused_runs": self.stats.excused,
            "unagreed_runs": self.stats.unagreed,
            "failed_runs": self.stats.failed,
            "permanent": self.args.permanent,
            "never_reached": unreached,
            "violation": self.violation,
        });
        self.results.write_json("hunt.json", &all)?;
        if let Some(reason) = self.unchecked() {
            note(&reason);
        }
        let text = if self.args.json {
            format!("{}\n", serde_json::to_string_pretty(&all).expect("plain data has a JSON form"))
        } else {
            self.violation.as_ref().map_or(String::new(), |violation| violation.faults.clone())
        };
        if !self.args.json {
            self.print_summary(&unreached, is_interrupted);
        }
        io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)
    }

    fn print_summary(&self, unreached: &[&String], is_interrupted: bool) {
        let SearchStats { runs, virtual_time, states, verdicts, .. } = &self.stats;
        let seconds = virtual_time.as_secs_f64();
        let verdicts = if *verdicts > 0 { format!(", {verdicts} verdicts") } else { String::new() };
        let runs = if *runs == 1 { "1 run".to_owned() } else { format!("{runs} runs") };
        let done = format!("{runs}, {seconds:.0} s of virtual time, {} states{verdicts}", states.len());
        for name in unreached {
            print_status(&format!("violated by all runs together: {name}: no instance reached it"));
        }
        let Some(violation) = &self.violation else {
            let none = if unreached.is_empty() { ": no violation" } else { "" };
            print_status(&format!("{done}{none}{}", if is_interrupted { " (interrupted)" } else { "" }));
            print_status(&format!("covered: {}", coverage_page::summary(&self.stats)));
            if self.stats.excused > 0 {
                print_status(&format!(
                    "not counted: faults excuse a missed deadline in {} of the runs; to demand recovery, call check.eventually again",
                    self.stats.excused
                ));
            }
            if self.stats.unagreed > 0 {
                print_status(&format!(
                    "not counted: {} of the runs end before the nodes have to agree; raise --for, or end the updates earlier",
                    self.stats.unagreed
                ));
            }
            if let Some(error) = &self.stats.first_error {
                print_status(&format!(
                    "not counted: an instance or a thread fails in {} of the runs (--failures), first with: {error}",
                    self.stats.failed
                ));
            }
            if self.args.permanent {
                print_status(&format!("covered: permanent faults in {} of the runs", self.stats.permanent));
            } else {
                let has_script = self.args.world.scenario.faults.is_some();
                let scope = if has_script { ", beyond those of --faults" } else { " (--permanent)" };
                print_status(&format!("not tried: crashes and cuts that never end{scope}"));
            }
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
        let sizes = format!(
            "{} to {} instances, {} to {} rules, {} to {} fault events, {} s to {} s",
            before.instances,
            after.instances,
            before.rules,
            after.rules,
            before.events.all(),
            after.events.all(),
            before.virtual_seconds,
            after.virtual_seconds,
        );
        // An interrupted hunt has not measured its last run.
        let result = if after.recording.is_some() { &sizes } else { "interrupted" };
        print_status(&format!(
            "shrank run {} in {} attempts: {result}",
            violation.run, violation.runs_to_shrink
        ));
        print_status(&format!("watch it: {}", self.results.folder().join(PAGE).display()));
        if violation.explanation.is_some() {
            print_status(&format!("picture: {}", self.results.folder().join(PICTURE).display()));
        }
        if !violation.confirmed && !violation.unconfirmed {
            print_status(
                "it could not be reproduced: the run depends on something outside the simulation (splay sim --verify)",
            );
        }
        print_status(&format!("to see it again: {}", shell_line(&violation.command_line)));
        if !violation.faults.is_empty() {
            print_status(&format!("injected faults, {}:", self.results.folder().join(SCRIPT).display()));
        }
    }
}

/// Executes the command that the user will execute; returns whether it violates the same check.
fn repeats_violation(
    options: &Options,
    found: &FoundViolation,
    failures: bool,
    interrupt: &Interrupt,
) -> Result<bool, Failure> {
    let temporary = TemporaryFolder::create("hunt")?;
    let command = command(options, temporary.path(), &["--own-files".as_ref()]);
    let exits = execute_all([command].into_iter(), 1, interrupt, None)?;
    let has_failed = exits.first().and_then(ExitStatus::code) == Some(STATUS_INSTANCE_FAILED.into());
    if !has_failed || failures {
        return Ok(has_failed);
    }
    let events = temporary.path().join(&options.name).join("latest/events.jsonl");
    let events = std::fs::read_to_string(events).unwrap_or_default();
    let is_it = |line: &str| {
        let event: Value = serde_json::from_str(line).unwrap_or_default();
        event["event"] == "violated" && event["name"] == found.name.as_str()
    };
    Ok(events.lines().any(is_it))
}
