//! Reads and checks the scripts that `--churn` and `--faults` name.

mod timing;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::churn::{ChurnSchedule, ChurnTrace, ExpandOptions};
use splay_model::faults::Fault;
use splay_model::groups::{Group, Groups};
use splay_model::scenario::{FaultPlan, TestbedFaults};
use splay_model::script::Script;
use splay_model::seed::Seed;
use splay_protocol::submission::Submission;
use splay_report::Engine;
use splay_reporters::script_audit::{AskedChurn, ScriptAudit};
use splay_runtime::vm::compile_in_new_state;

use crate::input::churn::{self, ExpandedChurn};
use crate::input::topology::{SiteSource, warn_of_shared_name};
use crate::input::traces;

/// The files of a scenario, and the values that decide their random choices.
#[derive(Debug, Clone, Default)]
pub struct ScenarioSource<'a> {
    pub churn: Option<&'a Path>,
    pub faults: Option<&'a Path>,
    /// `--churn-seed`. Without it the script's seed counts, and without that the run's.
    pub churn_seed: Option<u64>,
    pub run_seed: Seed,
    /// Nodes that a script finds at its start (`-n` beside `--churn`); `None`: the script starts all nodes.
    pub initial: Option<u32>,
    pub groups: &'a [Group],
    pub sites: SiteSource,
}

/// The parsed files of a scenario.
#[derive(Debug, Clone, Default)]
pub struct Scenario {
    /// Starts and stops of nodes.
    pub churn: Option<ExpandedChurn>,
    /// The name of the churn in messages.
    churn_path: PathBuf,
    /// The churn and the faults are in the same script.
    is_one_script: bool,
    /// The script with rules of faults, and its file.
    faults: Option<(PathBuf, Script)>,
}

/// The initial nodes of a churn script: those of `-n`, unless it has its default.
pub fn initial_instances(churn: Option<&Path>, instances: u32) -> Option<u32> {
    churn.and((instances > 1).then_some(instances))
}

impl Scenario {
    /// Adds churn that has been read from `path`.
    pub fn with_churn(self, path: &Path, churn: Option<ExpandedChurn>) -> Scenario {
        Scenario { churn, churn_path: path.to_owned(), ..self }
    }

    /// Reads the files. Each may have rules of churn and of faults, but only one file may have rules of a kind.
    pub fn load(source: &ScenarioSource<'_>) -> Result<Scenario, Failure> {
        let mut scenario = Scenario::default();
        for path in [source.churn, source.faults].into_iter().flatten() {
            scenario.add(path, source)?;
        }
        Ok(scenario)
    }

    fn add(&mut self, value: &Path, source: &ScenarioSource<'_>) -> Result<(), Failure> {
        let (path, text) = churn::read_script(value)?;
        let wrong = |error| Failure::Source { path: path.to_owned(), error };
        let script = if splay_import::churn::trace::is_trace(&text) {
            None
        } else {
            Some(churn::parse_script(&text).map_err(wrong)?)
        };
        let has_churn = script.as_ref().is_none_or(|script| !script.churn.is_empty());
        if has_churn || Some(value) == source.churn {
            let script_seed = script.as_ref().and_then(|script| script.seed);
            let seed = source.churn_seed.or(script_seed).unwrap_or(source.run_seed.number);
            let settings = ExpandOptions { seed: Some(seed), ..ExpandOptions::default() };
            if script.is_none() && source.initial.is_some() {
                let message = format!("{}: a trace has its own nodes; leave out -n", path.display());
                return Err(Failure::Usage(message));
            }
            let loaded = churn::interpret(&text, source.initial, source.groups, &source.sites, &settings)
                .map_err(wrong)?;
            self.churn_path = path.to_owned();
            if self.churn.replace(loaded).is_some() {
                let message = format!("{}: the --churn file already contains churn rules", path.display());
                return Err(Failure::Usage(message));
            }
        }
        let Some(mut script) = script.filter(|script| !script.faults.is_empty()) else { return Ok(()) };
        traces::read(&mut script, path)?;
        self.is_one_script = has_churn;
        if self.faults.replace((path.to_owned(), script)).is_some() {
            let message = format!("{}: the --churn file already contains faults", path.display());
            return Err(Failure::Usage(message));
        }
        Ok(())
    }

    /// Lets the faults name the groups and sites of a job of `nodes` nodes. These are known only after the churn has been read.
    pub fn with_groups(
        mut self,
        groups: &Groups,
        nodes: u32,
        sites: &SiteSource,
    ) -> Result<Scenario, Failure> {
        let Some((path, script)) = &mut self.faults else { return Ok(self) };
        let mut groups = groups.clone();
        if script.names_of_job().next().is_some() {
            let sites = sites.sites(nodes, &groups)?;
            groups = groups.with_sites(sites);
        }
        script.names_of_job().for_each(|(name, _)| warn_of_shared_name(name, &groups));
        script.define_groups(&groups).map_err(|error| Failure::Source { path: path.clone(), error })?;
        Ok(self)
    }

    /// The script with rules of faults.
    pub fn faults(&self) -> Option<&Script> {
        self.faults.as_ref().map(|(_, script)| script)
    }

    /// The node of each twin that the faults add to a run of `nodes` nodes.
    pub fn twins(&self, nodes: u32) -> Result<Vec<u32>, Failure> {
        let Some((path, script)) = &self.faults else { return Ok(Vec::new()) };
        if self.churn.is_some() && script.twin_count() > 0 {
            return Err(Failure::Usage(format!("{}: twins are not available with churn", path.display())));
        }
        let twins = script.twins(nodes).map_err(|error| Failure::Source { path: path.clone(), error })?;
        Ok(twins.iter().map(|pair| pair.node).collect())
    }

    /// Replaces the faults. Messages name `path` as their file.
    pub fn with_faults(self, path: PathBuf, script: Script) -> Scenario {
        Scenario { faults: Some((path, script)), ..self }
    }

    /// Adds `--loss`, which real sockets emulate as a fault that lasts for the whole run.
    pub fn with_loss(&self, share: Option<f64>) -> Result<Cow<'_, Scenario>, Failure> {
        let Some(share) = share else { return Ok(Cow::Borrowed(self)) };
        let loss = churn::parse_script(&format!("at 0s loss {}%", share * 100.0))
            .map_err(|error| Failure::Usage(format!("--loss: {}", error.message)))?;
        let mut scenario = self.clone();
        match &mut scenario.faults {
            Some((_, script)) => script.faults.extend(loss.faults),
            None => scenario.faults = Some(("--loss".into(), loss)),
        }
        Ok(Cow::Owned(scenario))
    }

    /// Prints the warnings about the file of churn on standard error.
    pub fn warn(&self) {
        if let Some(churn) = &self.churn {
            churn::warn(&self.churn_path, &churn.warnings);
        }
    }

    /// The starts and stops of nodes; `None`: there is no churn.
    pub fn schedule(&self) -> Option<ChurnSchedule> {
        self.churn.as_ref().map(|churn| churn.trace.schedule())
    }

    /// The faults of a run of `instances` nodes. Random choices use the script's seed, or else `seed`.
    pub fn fault_plan(&self, instances: u32, seed: Seed) -> Result<Option<FaultPlan>, Failure> {
        let Some((path, script)) = &self.faults else { return Ok(None) };
        let has_twins = script.twin_count() > 0;
        // A generated script repeats the same code in thousands of rules.
        let (mut calls, mut conditions) = (BTreeSet::new(), BTreeSet::new());
        for rule in &script.faults {
            if rule.fault.is_churn() && (self.churn.is_some() || has_twins) {
                let message =
                    "a join or leave of named nodes can't be combined with other churn, or with twins";
                return Err(Failure::Source { path: path.clone(), error: rule.span.error(message) });
            }
            if let Fault::Call(_, code) = &rule.fault
                && calls.insert(code)
                && let Err(message) = compile_in_new_state("=call", code.as_bytes())
            {
                return Err(Failure::Source { path: path.clone(), error: rule.span.error(message) });
            }
        }
        for (code, span) in script.selectors().filter_map(|(set, span)| Some((set.condition()?, span))) {
            if !conditions.insert(code) {
                continue;
            }
            // The first form rejects `a) or (b`, and the second one a list of expressions.
            for source in [format!("return {code}"), format!("return ({code}\n)")] {
                if let Err(message) = compile_in_new_state("=where", source.as_bytes()) {
                    return Err(Failure::Source { path: path.clone(), error: span.error(message) });
                }
            }
        }
        let plan = FaultPlan::new(script, instances, seed);
        plan.map(Some).map_err(|error| Failure::Source { path: path.clone(), error })
    }

    /// As [`Scenario::fault_plan`], also without faults.
    pub fn plan_or_empty(&self, instances: u32, seed: Seed) -> Result<FaultPlan, Failure> {
        Ok(self.fault_plan(instances, seed)?.unwrap_or_else(|| FaultPlan::empty(instances, seed)))
    }

    /// Prepares to compare the rules with a run that follows `plan`. `None`: there are no rules.
    pub fn audit(&self, plan: FaultPlan, engine: Engine, time_limit: Duration) -> Option<ScriptAudit> {
        let mut asked = Vec::new();
        if let Some(churn) = &self.churn {
            if churn.rules.is_empty() {
                asked.extend(AskedChurn::of_trace(&churn.trace.schedule()));
            }
            for rule in &churn.rules {
                if !churn.warnings.iter().any(|warning| warning.line == rule.span.line) {
                    asked.extend(AskedChurn::of_rule(rule));
                }
            }
        }
        if let Some(script) = self.faults() {
            asked.extend(script.faults.iter().filter_map(AskedChurn::of_fault));
        }
        if asked.is_empty() && plan.rules().is_empty() {
            return None;
        }
        Some(ScriptAudit::new(plan, asked, engine, time_limit))
    }

    /// Like [`Scenario::audit`], with the plan that the splayds make for a job. `churn` is the job's whole
    /// schedule.
    pub fn audit_of_job(
        &self,
        job: &Submission,
        population: u32,
        churn: Option<ChurnSchedule>,
        seed: Seed,
    ) -> Result<Option<ScriptAudit>, Failure> {
        let mut plan = FaultPlan::empty(population, seed);
        let as_trace = Vec::from_iter(churn.as_ref().and_then(AskedChurn::of_trace));
        if let Some(text) = &job.faults {
            let groups = Groups::of_environment(&job.environment, population);
            plan = TestbedFaults::parse(text)
                .and_then(|faults| faults.plan(population, &groups, churn, seed))
                .map_err(|error| Failure::Usage(format!("--faults: {}", error.message)))?;
        }
        let time_limit = Duration::try_from_secs_f64(job.max_time).unwrap_or(Duration::MAX);
        if self.churn.is_none() && self.faults.is_none() {
            // A job that is submitted again has no scripts at hand, only what the controller has stored.
            let has_rules = !as_trace.is_empty() || !plan.rules().is_empty();
            return Ok(has_rules.then(|| ScriptAudit::new(plan, as_trace, Engine::Testbed, time_limit)));
        }
        Ok(self.audit(plan, Engine::Testbed, time_limit))
    }

    /// Adds the faults to a job. A testbed carries out joins and leaves of named nodes as churn.
    pub fn submit_faults(&self, job: &mut Submission, instances: u32, seed: Seed) -> Result<(), Failure> {
        let (Some((path, script)), Some(plan)) = (&self.faults, self.fault_plan(instances, seed)?) else {
            return Ok(());
        };
        self.check_testbed()?;
        if let Some(schedule) = plan.churn() {
            let rule = "on a testbed, some node must be live at some time, and none can leave and join at the same instant";
            let trace = ChurnTrace::of_schedule(schedule)
                .ok_or_else(|| Failure::Usage(format!("{}: {rule}", path.display())))?;
            job.churn = Some(trace.to_string());
        }
        let mut script = Script { churn: Vec::new(), ..script.clone() };
        script.faults.retain(|rule| !rule.fault.is_churn());
        job.faults = (!script.faults.is_empty()).then(|| script.to_string());
        Ok(())
    }

    /// Refuses a churn rule whose amount rounds to no nodes.
    pub fn check_amounts(&self) -> Result<(), Failure> {
        match self.churn.as_ref().and_then(|churn| churn.empty_rule.clone()) {
            Some(error) => Err(Failure::Source { path: self.churn_path.clone(), error }),
            None => Ok(()),
        }
    }

    /// Refuses faults that work on real sockets, but not on several machines.
    pub fn check_testbed(&self) -> Result<(), Failure> {
        let Some((path, script)) = &self.faults else { return Ok(()) };
        TestbedFaults::check_selectors(script).map_err(|error| Failure::Source { path: path.clone(), error })
    }

    /// Refuses faults that only a simulation supports.
    pub fn check_real(&self, sandbox: bool) -> Result<(), Failure> {
        let Some((path, script)) = &self.faults else { return Ok(()) };
        let refused =
            script.faults.iter().find_map(|rule| Some((rule, rule.unsupported_in_real_run(sandbox)?)));
        let Some((rule, why)) = refused else { return Ok(()) };
        let error = rule.span.error(format!("{}: {why}", rule.fault.name()));
        Err(Failure::Source { path: path.clone(), error })
    }
}
