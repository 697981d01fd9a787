//! Turns the stored metrics of runs into those of a report: without the warm-up, with a count of 0 for what only other runs
//! have, with the user's metrics, and with those that are only computed if the file names them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_common::failure::Failure;
use splay_common::program_files::{ProgramFiles, files_below, read_file};
use splay_model::departure::{Cause, Departure};
use splay_reporters::counted::KINDS;

use crate::file::Experiment;
use crate::metrics::{self, ENGINE, Measures, Metrics, is_processor_metric};
use crate::plan::PlannedRun;
use crate::plot::Plot;
use crate::propagation::{MISSED, Propagation, Reach};
use crate::row::RunRecord;
use crate::statistic::Statistic;
use crate::store::Store;
use crate::traffic::{is_traffic, split_group};
use crate::{processor, user_metrics};

/// Evaluates records as the store has them. Returns the names of the user's metrics that are no number in some run.
pub fn evaluate(
    experiment: &Experiment,
    store: &Store,
    planned: &[PlannedRun],
    records: &mut [RunRecord],
) -> Result<BTreeSet<String>, Failure> {
    if !experiment.warm_up.is_zero() {
        return evaluate_again(experiment, store, planned, records, experiment.warm_up);
    }
    add_metrics(experiment, store, planned, records, Duration::ZERO)
}

/// Evaluates records from their samples after a warm-up.
pub fn evaluate_again(
    experiment: &Experiment,
    store: &Store,
    planned: &[PlannedRun],
    records: &mut [RunRecord],
    warm_up: Duration,
) -> Result<BTreeSet<String>, Failure> {
    for record in records.iter_mut() {
        record.figures = metrics::with_measures(&record.figures, &store.run(&record.id), warm_up);
    }
    add_metrics(experiment, store, planned, records, warm_up)
}

fn add_metrics(
    experiment: &Experiment,
    store: &Store,
    planned: &[PlannedRun],
    records: &mut [RunRecord],
    warm_up: Duration,
) -> Result<BTreeSet<String>, Failure> {
    complete(experiment, store, planned, records, warm_up)?;
    add_named_statistics(experiment, store, records, warm_up);
    let undefined = add_user_metrics(experiment, store, planned, records, warm_up)?;
    // The names of the remaining metrics are free for the user's own, so they come last.
    let mut missing: Vec<(usize, &str)> = experiment.named_metrics_with_lines().collect();
    missing.retain(|(_, name)| is_missing(name, records) && !undefined.contains(*name));
    add_processor_metrics(experiment, store, records, &missing)?;
    add_propagation(experiment, store, records, &missing, warm_up)?;
    Ok(undefined)
}

fn is_missing(name: &str, records: &[RunRecord]) -> bool {
    records.iter().all(|record| !record.figures.contains_key(name))
}

/// Adds the statistics that the file names and no record stores. A measure with such a name keeps it.
fn add_named_statistics(
    experiment: &Experiment,
    store: &Store,
    records: &mut [RunRecord],
    warm_up: Duration,
) {
    let is_new = |name: &&str| {
        is_missing(name, records)
            && Statistic::split(name).is_some_and(|(_, statistic)| !statistic.is_stored())
    };
    let wanted: Vec<&str> = experiment.named_metrics().filter(is_new).collect();
    if wanted.is_empty() {
        return;
    }
    for record in records {
        let measures = metrics::measures(&store.run(&record.id), &record.figures, warm_up);
        compute_statistics(&mut record.figures, &measures, &wanted);
    }
}

/// Computes those of the names that are a statistic which runs don't store, such as `hops.p90`.
pub fn compute_statistics(figures: &mut Metrics, measures: &Measures, names: &[&str]) {
    for &name in names {
        let Some((measure, statistic)) = Statistic::split(name).filter(|(_, one)| !one.is_stored()) else {
            continue;
        };
        let own = measures.get(measure).into_iter().flatten();
        if let Some(value) = statistic.of(&mut own.map(|sample| sample.value).collect::<Vec<_>>(), 0.0) {
            figures.entry(name.to_owned()).or_insert(value);
        }
    }
}

/// Adds `cpu_seconds` and `utilization` where they are `missing`. Over time, `cpu_seconds` is a counter instead.
fn add_processor_metrics(
    experiment: &Experiment,
    store: &Store,
    records: &mut [RunRecord],
    missing: &[(usize, &str)],
) -> Result<(), Failure> {
    let columns = experiment.tables.iter().flat_map(|table| &table.columns).map(String::as_str);
    let of_runs: BTreeSet<&str> = experiment.plots.iter().flat_map(Plot::metrics).chain(columns).collect();
    let mut wanted: Vec<&str> = missing.iter().map(|(_, name)| *name).collect();
    wanted.retain(|name| {
        // A measure keeps its name even if it has no sample after the warm-up.
        of_runs.contains(name)
            && is_processor_metric(name.trim_start_matches(ENGINE))
            && is_missing(&Statistic::Count.name(name), records)
    });
    for record in records.iter_mut().filter(|record| record.succeeded() && !wanted.is_empty()) {
        let all = processor::metrics(&store.run(&record.id))?;
        for &name in &wanted {
            let prefixed = format!("{ENGINE}{}", name.trim_start_matches(ENGINE));
            if let Some(&value) = all.get(&prefixed) {
                record.figures.extend([(prefixed, value), (name.to_owned(), value)]);
            }
        }
    }
    Ok(())
}

/// Adds the measures of [`Propagation`] that `missing` names need, with their statistics.
fn add_propagation(
    experiment: &Experiment,
    store: &Store,
    records: &mut [RunRecord],
    missing: &[(usize, &str)],
    warm_up: Duration,
) -> Result<(), Failure> {
    let names: BTreeSet<&str> =
        records.iter().flat_map(|run| run.figures.keys()).map(String::as_str).collect();
    let recorded: BTreeSet<String> = metrics::measures_in(&names).into_iter().map(str::to_owned).collect();
    let mut wanted: BTreeMap<&str, usize> = BTreeMap::new();
    for &(line, name) in missing {
        if let Some(derived) = Reach::measure_in(name).filter(|derived| !recorded.contains(*derived))
            && let Some((measure, _)) = Reach::split(derived)
            && (recorded.contains(measure) || is_of_group(measure, &names, &recorded))
        {
            wanted.entry(derived).or_insert(line);
        }
    }
    let named: Vec<&str> = missing.iter().map(|(_, name)| *name).collect();
    for record in records.iter_mut().filter(|record| record.succeeded() && !wanted.is_empty()) {
        let propagation = Propagation::read(&store.run(&record.id), record, experiment.reach_within);
        let (mut measures, mut warnings) = (Measures::new(), BTreeSet::new());
        for (&name, &line) in &wanted {
            let derived = propagation.derive(name, None, warm_up).map_err(|why| {
                let message = format!("`{name}` in run {}: {why}", record.id);
                Failure::Options { path: experiment.path.clone(), line, message }
            })?;
            measures.insert(name.to_owned(), derived.samples);
            warnings.extend(derived.warnings);
        }
        for (name, samples) in &measures {
            let mut values: Vec<f64> = samples.iter().map(|sample| sample.value).collect();
            metrics::add_statistics(&mut record.figures, name, &mut values, warm_up);
            if let Some((_, Reach::Time(_))) = Reach::split(name) {
                let missed = values.iter().filter(|value| value.is_infinite()).count();
                record.figures.entry(format!("{name}{MISSED}")).or_insert(missed as f64);
            }
        }
        compute_statistics(&mut record.figures, &measures, &named);
        record.departures.extend(warnings.into_iter().map(|text| Departure::warning(Cause::Program, text)));
    }
    Ok(())
}

/// Each program can have a file of metrics.
fn add_user_metrics(
    experiment: &Experiment,
    store: &Store,
    planned: &[PlannedRun],
    records: &mut [RunRecord],
    warm_up: Duration,
) -> Result<BTreeSet<String>, Failure> {
    let mut undefined = BTreeSet::new();
    for app in experiment.apps() {
        let Some(file) = experiment.metrics_file(app) else { continue };
        let levels: BTreeSet<_> =
            planned.iter().filter(|run| run.app == app).map(|run| &run.levels).collect();
        let own = records.iter_mut().filter(|record| levels.contains(&record.levels));
        undefined.extend(user_metrics::add(&file, store, own, warm_up)?);
    }
    Ok(undefined)
}

/// Gives each name the same meaning in all runs that have succeeded, and gives each a 0 for the kinds and measures that it
/// would have counted.
fn complete(
    experiment: &Experiment,
    store: &Store,
    planned: &[PlannedRun],
    records: &mut [RunRecord],
    warm_up: Duration,
) -> Result<(), Failure> {
    let mut names: BTreeSet<&str> =
        records.iter().flat_map(|run| run.figures.keys()).map(String::as_str).collect();
    let archived = &experiment.archived_metrics;
    // Only a measure has other statistics beside its count. Other names that end in `.count` are the user's.
    let is_counted = |name: &&String| match Statistic::split(name) {
        Some((measure, Statistic::Count)) => {
            [Statistic::Rate, Statistic::Median].iter().any(|other| archived.contains(&other.name(measure)))
        }
        _ => metrics::without_prefix(name).is_some(),
    };
    let mut derived = BTreeSet::new();
    for measure in experiment.named_metrics().filter_map(Reach::measure_in).filter(|_| !archived.is_empty()) {
        if !is_in_a_program(store, planned, records, measure)? {
            // The repeated run derives it again.
            derived.insert(Statistic::Count.name(measure));
        }
    }
    names.extend(
        archived.iter().filter(is_counted).filter(|name| !derived.contains(*name)).map(String::as_str),
    );
    let kinds = names
        .iter()
        .filter_map(|name| metrics::without_prefix(name))
        .filter(|name| is_traffic(name) && name.contains(':'));
    let kinds: Vec<String> = kinds.map(str::to_owned).collect();
    let mut measures: BTreeSet<String> =
        metrics::measures_in(&names).into_iter().map(str::to_owned).collect();
    for name in experiment.named_metrics().filter(|name| !names.contains(name)) {
        if let Some((measure, statistic)) = Statistic::split(name)
            && statistic.counts()
            && (is_in_a_program(store, planned, records, measure)?
                || is_of_workload(measure, &measures)
                || is_of_group(measure, &names, &measures))
        {
            measures.insert(measure.to_owned());
        }
    }
    for RunRecord { figures, counted, .. } in records.iter_mut().filter(|record| record.succeeded()) {
        for kind in kinds.iter().filter(|_| counted.contains(KINDS)) {
            // An empty group has no value, and neither has one whose messages the engine has not counted.
            if split_group(kind)
                .0
                .is_some_and(|group| !figures.contains_key(&format!("{ENGINE}{group}/messages")))
            {
                continue;
            }
            figures.entry(format!("{ENGINE}{kind}")).or_default();
            figures.entry(kind.clone()).or_default();
        }
        for measure in &measures {
            if !figures.contains_key(&Statistic::Count.name(measure)) {
                metrics::add_statistics(figures, measure, &mut [], warm_up);
            }
        }
    }
    Ok(())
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

/// Whether a Lua file of the runs has this name as a string. A measure without any sample leaves no other trace, and only this
/// tells it from a misspelt name.
fn is_in_a_program(
    store: &Store,
    planned: &[PlannedRun],
    records: &[RunRecord],
    name: &str,
) -> Result<bool, Failure> {
    let literals = [format!("\"{name}\""), format!("'{name}'")];
    let sources = program_sources(store, planned, records)?;
    Ok(sources
        .iter()
        .any(|source| literals.iter().any(|literal| String::from_utf8_lossy(source).contains(literal))))
}

/// The Lua files that the runs have loaded.
fn program_sources(
    store: &Store,
    planned: &[PlannedRun],
    records: &[RunRecord],
) -> Result<Vec<Vec<u8>>, Failure> {
    let programs: BTreeMap<_, _> = planned.iter().map(|run| (&run.app, run)).collect();
    let hashes: BTreeSet<&str> = records.iter().map(|record| record.program.as_str()).collect();
    let mut sources = Vec::new();
    for (app, run) in programs {
        let known = sources.len();
        for kept in
            hashes.iter().map(|hash| store.versions_folder(run).join(hash)).filter(|kept| kept.is_dir())
        {
            for file in files_below(&kept)? {
                sources.push(read_file(&file)?);
            }
        }
        // Without stored copies, the present files are the best guess.
        if sources.len() == known {
            sources.extend(ProgramFiles::load(app)?.files.into_values());
        }
    }
    Ok(sources)
}
