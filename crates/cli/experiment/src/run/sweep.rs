//! Executes the runs of an experiment that have no result yet: one engine after the other, all with the same Lua files.

use std::collections::BTreeSet;

use splay_common::failure::{Failure, print_status};
use splay_machines::detached::is_detached;
use splay_model::quantity::counted;
use splay_reporters::warnings::warn;

use crate::RunOptions;
use crate::file::engine::Engine;
use crate::file::metric::{EngineMetric, names_engine_metric};
use crate::metrics::row::RunRecord;
use crate::run::loaded::Loaded;
use crate::run::location::Location;
use crate::run::machines::{UNNAMED, describe};
use crate::run::own_testbed::await_machines;
use crate::run::runner::{Executed, Repeats, Runner, Signals};
use crate::run::{appended, clean};
use crate::store::plan::PlannedRun;

/// The runs of one command, which can belong to several experiments.
pub struct Sweep<'a> {
    options: &'a RunOptions,
    signals: &'a Signals,
    /// The machines of the last engine, with the seats of a testbed. They are reached when its first run is missing.
    location: Option<(Engine, u32, Location)>,
    /// Whether the user's tables get the rows that the runs [append](crate::run::appended).
    pub appends_rows: bool,
}

impl RunOptions {
    fn repeats(&self) -> Repeats {
        Repeats { other_builds: self.refresh, other_variables: self.machines.on.is_none() }
    }
}

impl Loaded {
    /// The stored result of a run, unless the run has to be executed again.
    pub fn result_of(&self, run: &PlannedRun, repeats: Repeats) -> Option<RunRecord> {
        let record = self.store.find_intact(run)?;
        let is_out_of_date = has_other_mode(run, &record)
            || repeats.other_builds && !self.store.build.has_made(&record)
            || repeats.other_variables && record.changed_variables().next().is_some();
        (!is_out_of_date).then_some(record)
    }

    /// The runs among `of` that have no result yet.
    pub fn missing<'a>(&self, of: &[&'a PlannedRun], options: &RunOptions) -> Vec<&'a PlannedRun> {
        self.store.refresh();
        let is_missing = |run: &&PlannedRun| {
            self.result_of(run, options.repeats()).is_none_or(|record| options.again && !record.succeeded())
        };
        // Two names of a level can mean the same run.
        let mut seen = BTreeSet::new();
        of.iter().copied().filter(is_missing).filter(|run| seen.insert(run.key())).collect()
    }

    /// Fails if a planned run is damaged, because a table without it would have other numbers than before.
    pub fn refuse_damaged_runs(&self) -> Result<(), Failure> {
        let Some(damage) = self.planned.iter().find_map(|run| self.store.find(run).err()) else {
            return Ok(());
        };
        print_status(
            "a stored run is incomplete; restore its files, or repeat it with `splay experiment run`",
        );
        Err(damage.into())
    }

    /// Says why runs that the store has are executed again, and warns before new runs join those of another build.
    pub fn explain_missing(&self, missing: &[&PlannedRun], options: &RunOptions) {
        self.warn_of_changed_files();
        let mut damages = missing.iter().filter_map(|run| self.store.find(run).err());
        if let Some(first) = damages.next() {
            print_status(&format!(
                "treating {} as missing: {first}",
                counted(1 + damages.count(), "stored run")
            ));
        }
        let stored = Vec::from_iter(missing.iter().filter_map(|run| self.store.find_intact(run)));
        if options.repeats().other_variables {
            for name in BTreeSet::from_iter(stored.iter().flat_map(RunRecord::changed_variables)) {
                print_status(&format!("repeating the runs that saw another value of {name}"));
            }
        }
        let mut in_other_mode = missing
            .iter()
            .filter(|run| self.store.find_intact(run).is_some_and(|record| has_other_mode(run, &record)));
        if let Some(mode) = in_other_mode.next().and_then(|run| run.mode) {
            let runs = 1 + in_other_mode.count();
            print_status(&format!(
                "treating {} as missing: the largest size needs {mode}, and all runs must use the same mode",
                counted(runs, "stored run")
            ));
        }
        for engine in missing.iter().map(|run| run.engine).collect::<BTreeSet<_>>() {
            let Some(machines) = self.machines.get(&engine) else { continue };
            let mut others = self.stored_machines(engine);
            others.retain(|other| other.as_ref() != Some(machines));
            if !others.is_empty() {
                let names: Vec<&str> = others.iter().map(|name| name.as_deref().unwrap_or(UNNAMED)).collect();
                let resolved = self.identities.get(&engine).and_then(|identity| identity.resolved.as_ref());
                let machines = describe(machines, resolved);
                print_status(&format!("the stored runs on {} don't count for {machines}", names.join("; ")));
            }
        }
        if !missing.is_empty() {
            for release in self.other_releases() {
                print_status(&format!("the stored runs of release {release} are kept, but not reused"));
            }
        }
        if !missing.is_empty() && !options.refresh {
            let (build, records) = (&self.store.build, self.records());
            let makers: BTreeSet<String> = records
                .iter()
                .filter(|record| !build.has_made(record))
                .map(|record| build.describe(record))
                .collect();
            for maker in makers {
                warn(&format!("the new runs will join stored runs of {maker}; --refresh repeats those too"));
            }
        }
    }
}

fn has_other_mode(run: &PlannedRun, record: &RunRecord) -> bool {
    matches!((run.mode, &record.mode), (Some(wanted), Some(stored)) if wanted.to_string() != *stored)
}

fn describe_work(planned: usize, missing: usize) -> String {
    // Scripts recognize a complete sweep by "0 of them missing".
    let state = if missing == 0 { "of them missing" } else { "to do" };
    format!("{planned} run{}, {missing} {state}", if planned == 1 { "" } else { "s" })
}

impl<'a> Sweep<'a> {
    pub fn new(options: &'a RunOptions, signals: &'a Signals) -> Sweep<'a> {
        Sweep { options, signals, location: None, appends_rows: true }
    }

    pub fn execute_missing(
        &mut self,
        loaded: &Loaded,
        own: &[&PlannedRun],
        awaits_others: bool,
    ) -> Result<Executed, Failure> {
        let Sweep { options, signals, appends_rows, .. } = *self;
        options.check_network(loaded)?;
        let missing = loaded.missing(own, options);
        print_status(&describe_work(own.len(), missing.len()));
        loaded.explain_missing(&missing, options);
        if appends_rows {
            appended::prepare(loaded, own, options)?;
        }
        if missing.is_empty() {
            return Ok(Executed::default());
        }
        if options.again {
            for record in missing
                .iter()
                .filter_map(|run| loaded.store.find_intact(run))
                .filter(|record| !record.succeeded())
            {
                loaded.store.remove(&record.id)?;
            }
        }
        clean::note_file(loaded)?;
        loaded.read_modules()?;
        let mut executed = Executed::default();
        // Simulations would disturb the measurements of real runs on the same machines.
        for engine in loaded.engines() {
            let runs: Vec<&PlannedRun> = missing.iter().copied().filter(|run| run.engine == engine).collect();
            if runs.is_empty() {
                continue;
            }
            let location = self.location_for(loaded, engine, self.seats_for(&runs))?;
            let runner = Runner {
                loaded,
                target: options.machines.on.as_ref(),
                repeats: options.repeats(),
                jobs: location.pool().map_or_else(|| options.jobs(engine), |pool| pool.slots().max(1)),
                awaits_others,
                appends_rows,
                from_start: options.from_start || location.pool().is_some(),
                show_progress: !options.no_progress,
                signals,
                check_first: if executed.runs == 0 { mistakes } else { |_| Ok(Vec::new()) },
            };
            let Executed { runs, failed, spoiled, was_interrupted } = runner.execute(&runs, location)?;
            location.fetch_written_files(loaded)?;
            executed = Executed {
                runs: executed.runs + runs,
                failed: executed.failed + failed,
                spoiled: executed.spoiled + spoiled,
                was_interrupted,
            };
            if was_interrupted {
                print_status("interrupted; run the same command to resume");
                break;
            }
        }
        loaded.warn_of_edits();
        Ok(executed)
    }

    /// The seats that a temporary testbed needs for these runs. Each takes ports away from other users of the machines.
    fn seats_for(&self, runs: &[&PlannedRun]) -> u32 {
        let mut seen = BTreeSet::new();
        let jobs =
            runs.iter().filter(|run| run.engine == Engine::Testbed && self.options.machines.on.is_some());
        // With a churn script, the size depends on the seed.
        let distinct = jobs.filter(|run| run.sets("churn") || seen.insert((&run.app, &run.spellings)));
        let largest = distinct.filter_map(|run| run.seats()).max();
        largest.unwrap_or_default().saturating_mul(self.options.jobs(Engine::Testbed) as u32)
    }

    fn location_for(
        &mut self,
        loaded: &Loaded,
        engine: Engine,
        seats: u32,
    ) -> Result<&mut Location, Failure> {
        // Once a detached sweep is under way, nobody is there to try again.
        let is_unattended = self.location.is_some() && is_detached();
        // An allocation is released before the next one is requested.
        self.location.take_if(|(last, had, _)| *last != engine || *had < seats);
        if self.location.is_none() {
            let is_interrupted = &|| self.signals.is_interrupted();
            let open = || Location::open(loaded, engine, seats, self.options, is_interrupted);
            let location = if is_unattended { await_machines(open, is_interrupted)? } else { open()? };
            self.location = Some((engine, seats, location));
        }
        Ok(&mut self.location.as_mut().expect("it was just opened").2)
    }
}

/// Finds mistakes in plots and in figures.lua after one run, not after all.
fn mistakes(loaded: &Loaded) -> Result<Vec<String>, Failure> {
    let report = loaded.report()?;
    let mistakes = report.unmeasured("the first run does not measure")?.into_iter();
    // Other levels often send other kinds.
    let mistakes = mistakes.filter(|(_, message)| {
        !message.split('`').nth(1).is_some_and(|name| names_engine_metric(name, EngineMetric::is_traffic))
    });
    let path = loaded.experiment.path.display();
    Ok(mistakes.map(|(line, message)| format!("{path}:{line}: {message}")).collect())
}
