//! Warns of stored runs whose numbers can mislead.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use splay_common::failure::print_status;
use splay_common::shell::shell_line;
use splay_common::shipped;
use splay_common::snapshot::{self, Change};
use splay_model::departure::{Cause, Departure};
use splay_model::message_kind;
use splay_model::quantity::counted;
use splay_reporters::results::ReadError;
use splay_reporters::summary::Summary;
use splay_reporters::warnings::warn;

use crate::file::engine::Engine;
use crate::file::plot::{Plot, PlotKind};
use crate::metrics::row::RunRecord;
use crate::metrics::{self, Series};
pub use crate::report::departures::of_runs;
use crate::run::loaded::Loaded;
use crate::store::plan::PlannedRun;

/// Most changed files that a warning names.
const MAX_NAMED_FILES: usize = 5;

/// Most warnings of runs that the terminal shows. The report has all of them.
const MAX_PRINTED_WARNINGS: usize = 10;

/// Prints warnings, and returns them for the report.
pub fn print(of_sweep: Vec<Departure>, of_runs: Vec<String>) -> Vec<String> {
    let warnings: Vec<String> = of_sweep.iter().map(Departure::labelled).collect();
    for warning in warnings.iter().chain(of_runs.iter().take(MAX_PRINTED_WARNINGS)) {
        print_status(warning);
    }
    if of_runs.len() > MAX_PRINTED_WARNINGS {
        print_status(&format!(
            "the report lists {}",
            counted(of_runs.len() - MAX_PRINTED_WARNINGS, "more warning")
        ));
    }
    [warnings, of_runs].concat()
}

impl Loaded {
    /// Everything that a reader of these runs' results should know, apart from [`of_runs`].
    pub fn warnings(&self, records: &[RunRecord]) -> Result<Vec<Departure>, ReadError> {
        let mut all = self.store.build.warnings(records);
        if records.len() < self.planned.len() {
            all.push(Departure::note(
                Cause::Request,
                format!("the table covers only {} of the {} planned runs", records.len(), self.planned.len()),
            ));
            let mut spoiled: BTreeMap<String, usize> = BTreeMap::new();
            for record in self.store.spoiled(&self.planned) {
                *spoiled.entry(record.reason.unwrap_or_default()).or_default() += 1;
            }
            for (reason, runs) in spoiled {
                all.push(Departure::warning(
                    Cause::Request,
                    format!("the machines left {} without a result: {reason}", counted(runs, "run")),
                ));
            }
        }
        self.note_other_releases(records, &mut all);
        self.note_machines(records, &mut all);
        self.warn_of_processors(records, &mut all)?;
        self.warn_of_modes(records, &mut all)?;
        warn_of_variables(records, &mut all);
        self.warn_of_lost_kinds(records, &mut all)?;
        self.warn_of_other_machines(records, &mut all)?;
        all.extend(crate::report::departures::missed_messages(&self.experiment, records));
        self.warn_of_divided_seconds(records, &mut all);
        self.note_single_instance(records, &mut all);
        warn_of_equal_samples(records, &mut all);
        warn_of_idle_factors(records, &mut all);
        Ok(all)
    }

    fn note_single_instance(&self, records: &[RunRecord], notes: &mut Vec<Departure>) {
        let is_sized = |run: &PlannedRun| ["instances", "groups", "churn"].iter().any(|key| run.sets(key));
        let is_alone =
            |record: &RunRecord| record.figures.get("engine.live").is_some_and(|live| *live <= 1.0);
        if !self.planned.iter().any(is_sized) && records.iter().all(is_alone) && !records.is_empty() {
            notes.push(Departure::note(
                Cause::Request,
                "each run has a single instance, which has no peers; set `instances`",
            ));
        }
    }

    /// Names the releases whose runs these records leave out.
    fn note_other_releases(&self, records: &[RunRecord], notes: &mut Vec<Departure>) {
        for release in self.other_releases() {
            if records.iter().all(|record| record.version != release) {
                notes.push(Departure::note(Cause::Request, format!(
                    "the runs of release {release} are left out; `show` and `pack` use them with --release {release}"
                )));
            }
        }
    }

    /// Names the files that were edited after the sweep had first read them.
    pub fn warn_of_edits(&self) {
        let mut edited = BTreeSet::new();
        for (path, change) in snapshot::changed_files() {
            // In the other cases, the runs that were affected have their own warning or count as missing.
            if matches!(change, Change::Hidden | Change::Withheld) {
                edited.insert(snapshot::shown(&path));
            }
        }
        for input in &self.inputs {
            let Some(path) = input.file.as_ref().map(|file| self.experiment.path.with_file_name(file)) else {
                continue;
            };
            if !path.is_dir()
                && std::fs::read(&path).ok() != std::fs::read(self.store.folder().join(&input.name)).ok()
            {
                edited.insert(path);
            }
        }
        for path in edited {
            warn(&format!(
                "{} changed during the sweep; the table shows the earlier version, and the next `run` will measure the new one",
                path.display()
            ));
        }
    }

    /// Names the files that have made stored runs out of date.
    pub fn warn_of_changed_files(&self) {
        let mut runs: BTreeMap<String, u32> = BTreeMap::new();
        for change in self.planned.iter().filter_map(|run| self.store.changed_file(run)) {
            *runs.entry(change).or_default() += 1;
        }
        for (change, runs) in runs.iter().take(MAX_NAMED_FILES) {
            print_status(&match *runs {
                1 => format!("1 stored run is out of date and counts as missing: {change}"),
                _ => format!("{runs} stored runs are out of date and count as missing: {change}"),
            });
        }
        if runs.len() > MAX_NAMED_FILES {
            print_status(&format!(
                "runs are also out of date because of {}",
                counted(runs.len() - MAX_NAMED_FILES, "more file")
            ));
        }
    }

    /// Names the programs without a figures.lua, if others have one.
    pub fn warn_of_programs_without_metrics(&self) {
        let (with, without): (Vec<&Path>, Vec<&Path>) =
            self.experiment.apps().into_iter().partition(|app| self.experiment.metrics_file(app).is_some());
        for app in without.into_iter().filter(|_| !with.is_empty()) {
            print_status(&format!(
                "{} has no figures.lua beside it; the key `figures` names one file for all programs",
                shipped::argument_of(app)
            ));
        }
    }

    /// Warns of jobs of one size that ran on different numbers of machines, as after a sweep has resumed elsewhere.
    fn warn_of_other_machines(
        &self,
        records: &[RunRecord],
        warnings: &mut Vec<Departure>,
    ) -> Result<(), ReadError> {
        let mut by_size = BTreeMap::new();
        for record in records.iter().filter(|record| record.engine == Engine::Testbed && record.succeeded()) {
            let summary = Summary::read(&self.store.run(&record.id))?;
            let Some(machines) = summary.machines.map(|machines| machines.len()) else { continue };
            let other = *by_size.entry(summary.instances).or_insert(machines);
            if other != machines {
                warnings.push(Departure::warning(Cause::Request, format!(
                    "runs of the same size used {other} and {machines} machines; each run's summary.json lists them"
                )));
                break;
            }
        }
        Ok(())
    }

    /// Warns of plots over time whose intervals would divide the seconds by which their values are counted.
    fn warn_of_divided_seconds(&self, records: &[RunRecord], warnings: &mut Vec<Departure>) {
        let names = records.iter().flat_map(|record| record.figures.keys()).map(String::as_str).collect();
        let measures = metrics::measures_in(&names);
        for plot in self.experiment.plots.iter().flat_map(Plot::parts) {
            let PlotKind::Time { y, every } = &plot.kind else { continue };
            let is_by_second = Series::named(y, &measures).is_some_and(|series| match series {
                Series::Samples(name, _) => name
                    .strip_suffix("throughput")
                    .is_some_and(|workload| measures.contains(format!("{workload}pending").as_str())),
                Series::Counter(_) | Series::Traffic(_) => true,
            });
            if is_by_second && every.subsec_nanos() > 0 {
                let (path, line) = (self.experiment.path.display(), plot.line);
                warnings.push(Departure::warning(Cause::Request, format!(
                    "{path}:{line}: `{y}` is counted in whole seconds, so each point covers the seconds that begin in its interval; \
                     the `.rate` of a measure is exact for any `every`"
                )));
            }
        }
    }

    /// Warns of kinds that never reach a handler, in the runs of the first seed. The user sees no output of a run.
    fn warn_of_lost_kinds(
        &self,
        records: &[RunRecord],
        warnings: &mut Vec<Departure>,
    ) -> Result<(), ReadError> {
        let mut known = BTreeSet::new();
        for record in records.iter().filter(|record| record.seed == records[0].seed) {
            let Some(summary) = Summary::read_if_present(&self.store.run(&record.id))? else { continue };
            for (kind, counts) in summary.messages.iter().flatten() {
                let is_lost = counts.received == 0 && counts.dropped != 0;
                if is_lost && message_kind::is_valid(kind.as_bytes()) && known.insert(kind.clone()) {
                    let command = shell_line(&record.command);
                    warnings.push(Departure::warning(
                        Cause::Request,
                        format!("all `{kind}` messages were dropped; run this to see why: {command}"),
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Warns of combinations of levels whose samples do not depend on the seed. Their confidence intervals say nothing.
fn warn_of_equal_samples(records: &[RunRecord], warnings: &mut Vec<Departure>) {
    let mut by_levels: BTreeMap<_, Vec<Vec<_>>> = BTreeMap::new();
    for record in records.iter().filter(|record| record.succeeded()) {
        let is_measure =
            |name: &str| record.figures.get(&format!("{name}.count")).is_some_and(|count| *count > 0.0);
        // A rate also depends on the duration.
        let is_of_samples = |name: &str| {
            is_measure(name)
                || name.rsplit_once('.').is_some_and(|(measure, kind)| kind != "rate" && is_measure(measure))
        };
        by_levels
            .entry(&record.levels)
            .or_default()
            .push(record.figures.iter().filter(|(name, _)| is_of_samples(name)).collect());
    }
    let are_equal =
        |runs: &&Vec<Vec<_>>| runs.len() > 1 && !runs[0].is_empty() && runs.iter().all(|run| *run == runs[0]);
    let (equal, all) = (by_levels.values().filter(are_equal).count(), by_levels.len());
    if equal > 0 {
        let part =
            if equal < all { format!(" in {equal} of {all} combinations of levels") } else { String::new() };
        warnings.push(Departure::note(
            Cause::Request,
            format!("all seeds gave the same samples{part}, so ± 0 says nothing about precision"),
        ));
    }
}

/// Warns of factors that change no metric of any run, such as an argument whose name the program does not know.
fn warn_of_idle_factors(records: &[RunRecord], warnings: &mut Vec<Departure>) {
    for factor in records.iter().take(1).flat_map(|record| record.levels.keys()) {
        let mut by_other_levels: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for record in records.iter().filter(|record| record.succeeded()) {
            let others: Vec<_> = record.levels.iter().filter(|(name, _)| *name != factor).collect();
            by_other_levels.entry((record.seed, others)).or_default().push(&record.figures);
        }
        let mut pairs = by_other_levels.values().flat_map(|runs| runs.windows(2)).peekable();
        if pairs.peek().is_some() && pairs.all(|pair| pair[0] == pair[1]) {
            warnings.push(Departure::note(
                Cause::Request,
                format!("`{factor}` has no effect on any metric; does the program use it?"),
            ));
        }
    }
}

/// Warns of environment variables that the runs have read, unless all of them saw the value that this command has.
fn warn_of_variables(records: &[RunRecord], warnings: &mut Vec<Departure>) {
    let unsent = splay_machines::detached::unsent_variables();
    let mut differing: BTreeMap<&str, usize> = BTreeMap::new();
    for record in records {
        let changed = BTreeSet::from_iter(record.changed_variables());
        for (name, then) in &record.variables {
            // A detached sweep only knows which variables the user had set.
            let differs = if unsent.is_empty() {
                changed.contains(&**name)
            } else {
                then.is_some() || unsent.contains(name)
            };
            if differs {
                *differing.entry(name).or_default() += 1;
            }
        }
    }
    let problem = if unsent.is_empty() {
        "saw a value other than its current one"
    } else {
        "may have seen a different value than on your machine"
    };
    for (name, runs) in differing {
        warnings.push(Departure::warning(
            Cause::Request,
            format!(
                "{} read the environment variable {name}, and {problem}. Other \
             machines don't get your environment; pass the value in [arguments]",
                counted(runs, "run")
            ),
        ));
    }
}
