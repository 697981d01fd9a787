//! The metrics of a run. Reads what the engine has written; runs nothing.

pub mod counted;
pub mod events;
pub mod faults;
pub mod interval;
pub mod measures;
pub mod parts;
pub mod processor;
pub mod propagation;
pub mod requests;
pub mod row;
pub mod samples;
pub mod sessions;
pub mod traffic;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use splay_reporters::counters::COLUMNS;
use splay_reporters::results::ReadError;
use splay_reporters::summary::Summary;

use crate::file::engine::Engine;
use crate::file::metric::{
    ENGINE, EngineMetric, LIVE, MISSED, Metrics, Quantity, names_engine_metric, seconds_after, split_group,
};
use crate::file::statistic::Statistic;
use measures::{Measures, RunSamples};
use samples::Sample;

/// Computes the metrics of a run from its files: the engine's counters for each node, and the statistics of each measure.
pub fn of_run(folder: &Path, summary: Option<&Summary>, engine: Engine) -> Result<Metrics, ReadError> {
    let of_engine = match summary {
        Some(summary) => traffic::metrics(folder, summary)?,
        None => Metrics::new(),
    };
    let measures = RunSamples::read(folder, &of_engine, engine)?.measures(Duration::ZERO);
    Ok(with_statistics(&of_engine, &measures, Duration::ZERO))
}

/// The engine's among these metrics, with the statistics of these measures.
pub fn with_statistics(of_run: &Metrics, measures: &Measures, warm_up: Duration) -> Metrics {
    let mut metrics = Metrics::new();
    for (name, value) in of_run {
        if let Some(bare) = without_prefix(name) {
            metrics.extend([(name.clone(), *value), (bare.to_owned(), *value)]);
        }
    }
    for (measure, samples) in measures {
        add_statistics(&mut metrics, measure, samples, warm_up);
    }
    metrics
}

/// Adds the statistics of a measure. The mean has the measure's name; if another metric has that too, also `NAME.mean`.
pub fn add_statistics(metrics: &mut Metrics, measure: &str, samples: &[Sample], warm_up: Duration) {
    let seconds = seconds_after(metrics, warm_up);
    let is_shared = metrics.contains_key(measure);
    // The program's name wins over the engine's, and over the rate of another measure.
    let is_rate = matches!(Statistic::split(measure), Some((_, Statistic::Rate)));
    if is_rate || metrics.contains_key(&format!("{ENGINE}{measure}")) {
        metrics.remove(measure);
    }
    let mut successes = Vec::with_capacity(samples.len());
    for sample in samples {
        if !sample.is_unsuccessful {
            successes.push(sample.value);
        }
    }
    let missed = samples.len() - successes.len();
    // The first percentile sorts them for the next.
    let mut all = [&successes[..], &vec![f64::INFINITY; missed]].concat();
    if missed > 0 {
        metrics.entry(format!("{measure}{MISSED}")).or_insert(missed as f64);
    }
    for statistic in Statistic::STORED {
        let values = if statistic.is_of_successes() { &mut successes } else { &mut all };
        let Some(value) = statistic.of(values, seconds) else { continue };
        if statistic == Statistic::Mean {
            metrics.entry(measure.to_owned()).or_insert(value);
        }
        if statistic != Statistic::Mean || is_shared {
            metrics.entry(statistic.name(measure)).or_insert(value);
        }
    }
}

/// A statistic of the samples of a time of this length.
pub fn statistic_of(samples: &[Sample], statistic: Statistic, seconds: f64) -> Option<f64> {
    let counted = samples.iter().filter(|sample| sample.counts_for(statistic));
    statistic.of(&mut counted.map(|sample| sample.value).collect::<Vec<f64>>(), seconds)
}

/// `messages` for `engine.messages`. `None`: that is no name of the engine's.
pub fn without_prefix(name: &str) -> Option<&str> {
    EngineMetric::parse(name)?;
    name.strip_prefix(ENGINE)
}

/// Whether a name means a metric of the engine, given the names of all metrics.
pub fn is_of_engine(name: &str, names: &BTreeSet<&str>) -> bool {
    without_prefix(name).is_some()
        || names.contains(format!("{ENGINE}{name}").as_str()) && !is_measure(name, names)
}

/// The unit of a metric, if it is one of the engine's counts of bytes. Only the user knows the unit of a measure.
pub fn unit_of(name: &str, names: &BTreeSet<&str>) -> Option<&'static str> {
    (is_of_engine(name, names) && names_engine_metric(name, EngineMetric::is_bytes)).then_some("B")
}

/// The group of a name such as `clients/latency`, if some run has that group.
pub fn group_of<'a>(name: &'a str, names: &BTreeSet<&str>) -> Option<&'a str> {
    split_group(name).0.filter(|group| names.contains(format!("{ENGINE}{group}/{LIVE}").as_str()))
}

/// The measures whose statistics are among these metrics.
pub fn measures_in<'a>(names: &BTreeSet<&'a str>) -> BTreeSet<&'a str> {
    let counted = names.iter().filter_map(|name| Statistic::split(name));
    counted.map(|(measure, _)| measure).filter(|measure| is_measure(measure, names)).collect()
}

fn is_measure(name: &str, names: &BTreeSet<&str>) -> bool {
    // `retry.count` can be the mean of a measure with that whole name.
    let count = Statistic::Count.name(name);
    names.contains(count.as_str())
        && (!is_measure(&count, names) || names.contains(Statistic::Mean.name(&count).as_str()))
}

/// Whether a table without chosen columns has a metric. It has the mean of each measure, the engine's metrics and the
/// user's, each under one name. It leaves out those of groups, the drops, the bytes on the wire and the live nodes.
pub fn is_in_summary(name: &str, names: &BTreeSet<&str>) -> bool {
    let (group, _) = split_group(name.strip_prefix(ENGINE).unwrap_or(name));
    let is_minor = |metric: &EngineMetric| {
        matches!(metric.quantity, Quantity::Live | Quantity::WireBytes | Quantity::Drops(_))
    };
    let is_group = |group: &str| names.contains(format!("{ENGINE}{group}/{LIVE}").as_str());
    if group.is_some_and(is_group) || names_engine_metric(name, is_minor) && is_of_engine(name, names) {
        return false;
    }
    if let Some(bare) = without_prefix(name) {
        return is_measure(bare, names);
    }
    match Statistic::split(name).filter(|(measure, _)| is_measure(measure, names)) {
        Some((measure, Statistic::Mean)) => !is_in_summary(measure, names),
        Some((_, Statistic::Rate)) => is_measure(name, names),
        Some((_, statistic)) => !statistic.is_stored(),
        None => true,
    }
}

/// Data that vary within a run.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Series<'a> {
    /// A statistic of the samples of a measure.
    Samples(&'a str, Statistic),
    /// A column of counters.csv.
    Counter(&'a str),
    /// The messages or bytes of a group or a kind, or the drops of a cause.
    Traffic(&'a str),
}

impl<'a> Series<'a> {
    /// The meaning of a name. The program's measures come before the engine's counters.
    pub fn named(name: &'a str, measures: &BTreeSet<&str>) -> Option<Series<'a>> {
        let mut readings = std::iter::once((name, Statistic::Mean)).chain(Statistic::split(name));
        if let Some((measure, statistic)) = readings.find(|(measure, _)| measures.contains(measure)) {
            return Some(Series::Samples(measure, statistic));
        }
        let counter = name.strip_prefix(ENGINE).unwrap_or(name);
        let is_column = COLUMNS.split(',').skip(1).any(|column| column == counter);
        if is_column {
            Some(Series::Counter(counter))
        } else {
            names_engine_metric(counter, |metric| metric.is_traffic() || metric.is_drops())
                .then_some(Series::Traffic(counter))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::samples::{Samples, counters};

    #[test]
    fn each_metric_has_a_name_of_its_own() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        let summary = Summary { instances: 1, duration_seconds: 2.5, ..Summary::default() };
        let samples =
            ["duration,10", "duration,20", "hops,1", "hops.count,7", "hops.rate,9", "retry.count,3"]
                .map(|sample| format!("1,1,{sample},\n"));
        write("samples.csv", &format!("seconds,instance,measure,value,key\n{}", samples.concat()));
        parts::keep_parts(folder.path(), "r1", Some(&summary)).unwrap();
        let figures = of_run(folder.path(), Some(&summary), Engine::Sim).unwrap();
        let value = |name: &str| figures[name];
        assert_eq!([value("engine.duration"), value("duration"), value("duration.mean")], [2.5, 15.0, 15.0]);
        assert_eq!([value("duration.rate"), value("hops.rate")], [0.8, 9.0]);
        assert_eq!([value("hops"), value("hops.count"), value("hops.count.mean")], [1.0, 1.0, 7.0]);
        let names: BTreeSet<&str> = figures.keys().map(String::as_str).collect();
        let summary: Vec<&str> = names.iter().copied().filter(|name| is_in_summary(name, &names)).collect();
        assert_eq!(
            summary,
            [
                "bytes",
                "calls",
                "duration",
                "engine.duration",
                "hops",
                "hops.count.mean",
                "hops.rate",
                "retry.count"
            ]
        );
        assert_eq!(
            measures_in(&names),
            ["duration", "hops", "hops.count", "hops.rate", "retry.count"].into()
        );
    }

    #[test]
    fn files_of_a_run_become_metrics() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        let mut summary = Summary { instances: 4, duration_seconds: 2.5, ..Summary::default() };
        summary.usage.fields.sent_bytes = 400;
        write(
            "samples.csv",
            "seconds,instance,measure,value,key\n1,1,hops,3,\"two\nlines\"\n1,2,hops,1,a\n2,1,hops,2,\n",
        );
        write(
            "counters.csv",
            "seconds,live,messages,bytes,calls,drops,cpu_seconds\n0,4,10,0,0,,0.1\n1,4,20,0,0,,0.1\n",
        );
        parts::keep_parts(folder.path(), "r1", Some(&summary)).unwrap();
        assert_eq!(&*Samples::read(folder.path()).unwrap().rows[0].key, "two\nlines");
        let figures = of_run(folder.path(), Some(&summary), Engine::Sim).unwrap();
        assert_eq!(figures["bytes"], 100.0);
        assert_eq!(
            (figures["hops"], figures["hops.count"], figures["hops.median"], figures["hops.p99"]),
            (2.0, 3.0, 2.0, 3.0)
        );
        assert_eq!(figures["messages"], 7.5);
        assert_eq!(counters(folder.path()).unwrap()["messages"], [(0.0, 10.0), (1.0, 20.0)]);
        assert!(!counters(folder.path()).unwrap().contains_key("drops"));
    }

    #[test]
    fn a_row_that_does_not_parse_is_an_error() {
        let summary = Summary { instances: 1, duration_seconds: 2.5, ..Summary::default() };
        for (name, row) in [
            ("samples.csv", "1,1,hops,many,"),
            ("counters.csv", "1,1,ten,0,0,0,0"),
            ("traffic.csv", "1,,ping,1"),
            ("drops.csv", "soon,loss,1"),
        ] {
            let folder = tempfile::tempdir().unwrap();
            std::fs::write(folder.path().join(name), format!("header\n{row}\n")).unwrap();
            parts::keep_parts(folder.path(), "r1", Some(&summary)).unwrap();
            let error = of_run(folder.path(), Some(&summary), Engine::Sim).unwrap_err();
            assert_eq!(error.path, folder.path().join(format!("{name}.gz")));
        }
    }
}
