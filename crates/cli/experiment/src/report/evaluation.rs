//! Turns the stored metrics of runs into those of a report: without the warm-up, with a count of 0 for what only other runs
//! have, with the user's metrics, and with those that are only computed if the file names them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::departure::{Cause, Departure};
use splay_reporters::counted::KINDS;

use crate::file::Experiment;
use crate::file::engine::Engine;
use crate::file::metric::{ENGINE, EngineMetric, MISSED, Metric, Metrics, Reach, Source, split_group};
use crate::file::plot::Plot;
use crate::file::statistic::Statistic;
use crate::metrics;
use crate::metrics::measures::{Measures, SampleCache};
use crate::metrics::processor;
use crate::metrics::propagation::Propagation;
use crate::metrics::row::RunRecord;
use crate::report::user_metrics;
use crate::store::Store;
use crate::store::plan::PlannedRun;

/// The runs of an experiment, and the warm-up after which they are evaluated.
#[derive(Clone, Copy)]
pub struct Evaluation<'a> {
    pub experiment: &'a Experiment,
    pub store: &'a Store,
    pub samples: &'a SampleCache,
    pub planned: &'a [PlannedRun],
    pub warm_up: Duration,
}

impl Evaluation<'_> {
    /// Evaluates records as the store has them. Returns the names of the user's metrics that are no number in some run.
    pub fn of_stored(self, records: &mut [RunRecord]) -> Result<BTreeSet<String>, Failure> {
        let processor_metrics = self.processor_metrics();
        for record in records.iter_mut() {
            if record.succeeded() && !processor_metrics.is_empty() {
                record.whole_run = processor::metrics(&self.store.run(&record.id))?;
                let is_named = |name: &str| {
                    EngineMetric::parse(name).is_some_and(|one| processor_metrics.contains(&one))
                };
                record.whole_run.metrics.retain(|name, _| is_named(name));
            }
            let stored = record.figures.iter().filter(|(name, _)| metrics::without_prefix(name).is_some());
            record.whole_run.metrics.extend(stored.map(|(name, value)| (name.clone(), *value)));
        }
        // The stored figures are those of a run without a warm-up.
        self.evaluate(records, self.warm_up.is_zero() && processor_metrics.is_empty())
    }

    /// The same for records that have been evaluated with another warm-up.
    pub fn again(self, records: &mut [RunRecord]) -> Result<BTreeSet<String>, Failure> {
        self.evaluate(records, false)
    }

    fn evaluate(self, records: &mut [RunRecord], keeps_figures: bool) -> Result<BTreeSet<String>, Failure> {
        let Evaluation { experiment, store, warm_up, .. } = self;
        let is_not_stored = |metric: &&Metric| matches!(metric.source, Source::Samples { statistic, .. } if !statistic.is_stored());
        let further: Vec<&Metric> = experiment.metrics.iter().filter(is_not_stored).collect();
        let mut further_values = Vec::new();
        for record in records.iter_mut() {
            if keeps_figures && further.is_empty() {
                break;
            }
            let folder = store.run(&record.id);
            let measures = self.samples.of(&folder, record)?.measures(warm_up);
            if !keeps_figures {
                let of_engine = if record.counts_warm_up() && !warm_up.is_zero() {
                    record.note_counted_warm_up();
                    record.whole_run.metrics.clone()
                } else {
                    record.whole_run.after(warm_up, &folder, record.engine == Engine::Sim)?
                };
                record.figures = metrics::with_statistics(&of_engine, &measures, warm_up);
            }
            further_values.push(further_statistics(&measures, &further));
        }
        self.complete(records);
        // A measure keeps its name, even if that looks like a statistic of another.
        let taken = Vec::from_iter(
            further.iter().map(|metric| &metric.name).filter(|name| !is_missing(name, records)),
        );
        for (record, values) in records.iter_mut().zip(further_values) {
            record.figures.extend(values.into_iter().filter(|(name, _)| !taken.contains(&name)));
        }
        let undefined = self.add_user_metrics(records)?;
        // The names of derived measures are free for the user's own metrics, so they come last.
        let is_free =
            |metric: &&Metric| is_missing(&metric.name, records) && !undefined.contains(&metric.name);
        let missing: Vec<&Metric> = experiment.metrics.iter().filter(is_free).collect();
        self.add_propagation(records, &missing)?;
        Ok(undefined)
    }

    /// Each program can have a file of metrics.
    fn add_user_metrics(self, records: &mut [RunRecord]) -> Result<BTreeSet<String>, Failure> {
        let mut undefined = BTreeSet::new();
        for app in self.experiment.apps() {
            let Some(file) = self.experiment.metrics_file(app) else { continue };
            let levels: BTreeSet<_> =
                self.planned.iter().filter(|run| run.app == app).map(|run| &run.levels).collect();
            let own = records.iter_mut().filter(|record| levels.contains(&record.levels));
            undefined.extend(user_metrics::add(&file, self.store, self.samples, own, self.warm_up)?);
        }
        Ok(undefined)
    }

    /// The metrics of the processors that the file names. Over time, `cpu_seconds` is a counter instead.
    fn processor_metrics(self) -> Vec<EngineMetric> {
        let Experiment { tables, plots, metrics, .. } = self.experiment;
        let columns = tables.iter().flat_map(|table| &table.columns).map(String::as_str);
        let of_runs: BTreeSet<&str> = plots.iter().flat_map(Plot::metrics).chain(columns).collect();
        let mut named = Vec::new();
        for metric in metrics.iter().filter(|metric| of_runs.contains(metric.name.as_str())) {
            if let Source::Engine(of_engine) = &metric.source
                && of_engine.is_of_processor()
            {
                named.push(of_engine.clone());
            }
        }
        named
    }

    /// Adds the measures of [`Propagation`] that `missing` metrics need, with their statistics.
    fn add_propagation(self, records: &mut [RunRecord], missing: &[&Metric]) -> Result<(), Failure> {
        let Evaluation { experiment, store, warm_up, .. } = self;
        let names = names_in(records);
        let known: BTreeSet<String> = metrics::measures_in(&names).into_iter().map(str::to_owned).collect();
        let mut wanted: BTreeMap<&str, usize> = BTreeMap::new();
        for metric in missing {
            if let Source::Spread { measure, recorded, .. } = &metric.source
                && !known.contains(measure)
                && (known.contains(recorded) || is_of_group(recorded, &names, &known))
            {
                wanted.entry(measure).or_insert(metric.line);
            }
        }
        for record in records.iter_mut().filter(|record| record.succeeded() && !wanted.is_empty()) {
            let folder = store.run(&record.id);
            let samples = self.samples.of(&folder, record)?;
            let propagation = Propagation::read(&folder, record, &samples.all, experiment.reach_within)?;
            let (mut measures, mut warnings) = (Measures::new(), BTreeSet::new());
            for (&name, &line) in &wanted {
                let derived = propagation.derive(name, None, warm_up).map_err(|why| {
                    let message = format!("`{name}` in run {}: {why}", record.id);
                    Failure::Options { path: experiment.path.clone(), line, message }
                })?;
                measures.insert(name.to_owned(), derived.samples.into());
                warnings.extend(derived.warnings);
            }
            drop(propagation);
            for (name, samples) in &measures {
                metrics::add_statistics(&mut record.figures, name, samples, warm_up);
                if let Some((_, Reach::Time(_))) = Reach::split(name) {
                    let missed = samples.iter().filter(|sample| sample.value.is_infinite()).count();
                    record.figures.entry(format!("{name}{MISSED}")).or_insert(missed as f64);
                }
            }
            record.figures.extend(further_statistics(&measures, missing));
            record
                .departures
                .extend(warnings.into_iter().map(|text| Departure::warning(Cause::Program, text)));
        }
        Ok(())
    }

    /// Gives each name the same meaning in all runs that have succeeded, and gives each a 0 for the kinds and measures that it
    /// would have counted. A measure exists if some run has recorded it, or if the file or `splay.load` declares it.
    fn complete(self, records: &mut [RunRecord]) {
        let mut names = names_in(records);
        names.extend(self.archived_counts());
        let kinds = names
            .iter()
            .filter_map(|name| Some((metrics::without_prefix(name)?, EngineMetric::parse(name)?)));
        let kinds: Vec<(String, Option<String>)> = kinds
            .filter(|(_, metric)| metric.is_of_kind())
            .map(|(name, metric)| (name.to_owned(), metric.group))
            .collect();
        let mut measures: BTreeSet<String> =
            metrics::measures_in(&names).into_iter().map(str::to_owned).collect();
        measures.extend(self.experiment.measures.iter().cloned());
        for metric in self.experiment.metrics.iter().filter(|metric| !names.contains(metric.name.as_str())) {
            if let Source::Samples { measure, statistic } = &metric.source
                && statistic.counts()
            {
                let of_all = split_group(measure).1;
                let has_group = metrics::group_of(measure, &names).is_some();
                if is_of_workload(measure, &measures)
                    || is_of_group(measure, &names, &measures)
                    || has_group && is_of_workload(of_all, &measures)
                {
                    measures.insert(measure.clone());
                }
            }
        }
        let named = self.experiment.metrics.iter().map(|metric| metric.name.as_str());
        let counts_requests = |name: &&str| {
            let Some(latency) = name.strip_suffix(MISSED).filter(|own| own.ends_with("latency")) else {
                return false;
            };
            is_of_workload(split_group(latency).1, &measures) && measures.contains(latency)
        };
        let missed: Vec<String> =
            names.iter().copied().chain(named).filter(counts_requests).map(str::to_owned).collect();
        for RunRecord { figures, counted, .. } in records.iter_mut().filter(|record| record.succeeded()) {
            for (kind, group) in &kinds {
                // Without live nodes there is no value, nor for a group whose messages the engine has not counted.
                let total = group.as_ref().map_or("bytes".to_owned(), |group| format!("{group}/messages"));
                if counted.contains(KINDS) && figures.contains_key(&format!("{ENGINE}{total}")) {
                    figures.entry(format!("{ENGINE}{kind}")).or_default();
                    figures.entry(kind.clone()).or_default();
                }
            }
            for name in &missed {
                figures.entry(name.clone()).or_default();
            }
            for measure in &measures {
                if !figures.contains_key(&Statistic::Count.name(measure)) {
                    metrics::add_statistics(figures, measure, &[], self.warm_up);
                }
            }
        }
    }
}

impl<'a> Evaluation<'a> {
    /// What the runs of an archive have counted, apart from the measures that a repeated run derives again.
    fn archived_counts(self) -> impl Iterator<Item = &'a str> {
        let Experiment { archived_metrics: archived, metrics, .. } = self.experiment;
        let is_derived = move |name: &str| {
            metrics.iter().any(|metric| match &metric.source {
                Source::Spread { measure, recorded, .. } if measure == name => {
                    [recorded.as_str(), split_group(recorded).1]
                        .iter()
                        .any(|one| archived.contains(&Statistic::Count.name(one)))
                }
                _ => false,
            })
        };
        // Only a measure has other statistics beside its count. Other names that end in `.count` are the user's.
        archived.iter().map(String::as_str).filter(move |name| match Statistic::split(name) {
            Some((measure, Statistic::Count)) => {
                !is_derived(measure)
                    && [Statistic::Rate, Statistic::Median]
                        .iter()
                        .any(|other| archived.contains(&other.name(measure)))
            }
            _ => metrics::without_prefix(name).is_some() || name.ends_with(MISSED),
        })
    }
}

fn names_in(records: &[RunRecord]) -> BTreeSet<&str> {
    records.iter().flat_map(|run| run.figures.keys()).map(String::as_str).collect()
}

fn is_missing(name: &str, records: &[RunRecord]) -> bool {
    records.iter().all(|record| !record.figures.contains_key(name))
}

/// The values of those metrics that are a statistic which runs don't store, such as `hops.p90`.
pub fn further_statistics(measures: &Measures, named: &[&Metric]) -> Metrics {
    let mut values = Metrics::new();
    for metric in named {
        if let Some((measure, statistic)) = metric.of_samples()
            && !statistic.is_stored()
            && let Some(samples) = measures.get(measure)
        {
            values.extend(
                metrics::statistic_of(samples, statistic, 0.0).map(|value| (metric.name.clone(), value)),
            );
        }
    }
    values
}

/// Whether a name has a group of the runs, and a measure that other nodes have.
fn is_of_group(name: &str, metrics: &BTreeSet<&str>, measures: &BTreeSet<String>) -> bool {
    measures.contains(split_group(name).1) && metrics::group_of(name, metrics).is_some()
}

/// Whether `splay.load` would give this measure: all its requests can succeed, or fail. It always measures `pending`, but not
/// for each operation.
fn is_of_workload(name: &str, measures: &BTreeSet<String>) -> bool {
    let prefix = name.strip_suffix("failed").or(name.strip_suffix("latency"));
    let has = |prefix: &str, measure: &str| measures.contains(&format!("{prefix}{measure}"));
    prefix.is_some_and(|prefix| {
        let workload = prefix.trim_end_matches('.').trim_end_matches(|c| c != '.');
        has(prefix, "pending")
            || has(workload, "pending") && (has(prefix, "latency") || has(prefix, "failed"))
    })
}
