//! The metrics of a run. Reads what the engine has written; runs nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_chart::original_text;
use splay_reporters::counted::WIRE_BYTES;
use splay_reporters::counters::COLUMNS;
use splay_reporters::measures::{ACTIVE, Timed, is_auxiliary, service_throughput, workload_seconds};
use splay_reporters::summary::Summary;

use crate::drops::is_drops;
use crate::parts;
use crate::statistic::Statistic;
use crate::traffic::{self, is_traffic, split_group};

/// The metrics of a run by name.
pub type Metrics = BTreeMap<String, f64>;

/// Prefix of the engine's metrics and counters. They also have the name without it, unless the program measures that.
pub const ENGINE: &str = "engine.";

/// Metrics that every run has, beside those of the kinds of messages.
pub const OF_ENGINE: [&str; 5] = ["duration", LIVE, "messages", "bytes", "calls"];

/// The only counter that is a state, and no sum over its interval.
pub const LIVE: &str = "live";

/// The metrics of the nodes' processors, which runs only get if the file names them.
pub const CPU_SECONDS: &str = "cpu_seconds";
pub const UTILIZATION: &str = "utilization";

/// Nanoseconds to which the tables of a run truncate times.
pub const CLOCK_TICK: i64 = 1000;

/// A time in a table of a run.
pub fn nanoseconds(seconds: f64) -> i64 {
    (seconds * 1e6).round() as i64 * CLOCK_TICK
}

/// A row of samples.csv.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, Serialize)]
pub struct Sample {
    pub seconds: f64,
    pub instance: u32,
    #[serde(skip_serializing)]
    pub measure: String,
    pub value: f64,
    pub key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
}

impl Sample {
    /// Nanoseconds since the start of the run, rounded up: a timer for 0.3 s can have the row 0.299999.
    pub fn time(&self) -> i64 {
        nanoseconds(self.seconds) + CLOCK_TICK
    }

    /// Without a warm-up all samples count, also those before 0 from a splayd whose clock is late.
    pub fn is_after(&self, warm_up: Duration) -> bool {
        warm_up.is_zero() || u128::try_from(self.time()).is_ok_and(|time| time >= warm_up.as_nanos())
    }
}

/// The samples of a run.
pub fn samples(folder: &Path) -> Vec<Sample> {
    let mut samples: Vec<Sample> =
        parts::read_part(folder, "samples.csv").into_deserialize().flatten().collect();
    for Sample { measure, key, site, .. } in &mut samples {
        for cell in [measure, key].into_iter().chain(site) {
            let quote_length = cell.len() - original_text(cell).len();
            cell.drain(..quote_length);
        }
    }
    samples
}

/// Samples by the name of their measure.
pub type Measures = BTreeMap<String, Vec<Sample>>;

/// The samples of a run after a warm-up, by measure. Those of a group's members are also the measure `GROUP/NAME`, unless the
/// program has that name. The throughput of a workload is that of all its instances together.
pub fn measures(folder: &Path, of_run: &Metrics, warm_up: Duration) -> Measures {
    let samples = samples(folder);
    Workloads::of(&samples, of_run).measures(samples, warm_up)
}

/// The same for each site that has samples and `is_wanted`.
pub fn measures_by_site(
    folder: &Path,
    of_run: &Metrics,
    warm_up: Duration,
    is_wanted: impl Fn(&str) -> bool,
) -> BTreeMap<String, Measures> {
    let samples = samples(folder);
    let workloads = Workloads::of(&samples, of_run);
    let mut sites: BTreeMap<String, Vec<Sample>> = BTreeMap::new();
    for mut sample in samples {
        if let Some(site) = sample.site.take().filter(|site| is_wanted(site)) {
            sites.entry(site).or_default().push(sample);
        }
    }
    sites.into_iter().map(|(site, samples)| (site, workloads.measures(samples, warm_up))).collect()
}

/// What the whole run says about the workloads of `splay.load`. All groups and sites share it, so that their throughputs add up.
struct Workloads {
    /// The seconds that each covers, by the name of its throughput.
    seconds: BTreeMap<String, Range<i64>>,
    /// The measures that only serve to compute throughputs.
    auxiliary: Vec<String>,
}

fn timed(sample: &Sample) -> Timed {
    (nanoseconds(sample.seconds) / CLOCK_TICK, sample.value)
}

impl Workloads {
    fn of(samples: &[Sample], of_run: &Metrics) -> Workloads {
        let mut names: BTreeSet<&String> = BTreeSet::new();
        names.extend(samples.iter().map(|sample| &sample.measure));
        let run_end = nanoseconds(seconds_after(of_run, Duration::ZERO)) / CLOCK_TICK;
        let samples_of = |name: &str| -> Vec<Timed> {
            samples.iter().filter(|sample| sample.measure == name).map(timed).collect()
        };
        let seconds = names
            .iter()
            .filter_map(|&name| Some((name.clone(), workload_seconds(name, run_end, samples_of)?)));
        let auxiliary = names.iter().copied().filter(|name| is_auxiliary(name, samples_of));
        Workloads { seconds: seconds.collect(), auxiliary: auxiliary.cloned().collect() }
    }

    /// The measures of all samples of the run, or of those of a site.
    fn measures(&self, samples: Vec<Sample>, warm_up: Duration) -> Measures {
        let [mut measures, mut own]: [Measures; 2] = Default::default();
        let mut prefixes = BTreeSet::from([String::new()]);
        for mut sample in samples {
            let name = std::mem::take(&mut sample.measure);
            if let Some(group) = sample.group.take() {
                prefixes.insert(format!("{group}/"));
                measures.entry(format!("{group}/{name}")).or_default().push(sample.clone());
            }
            own.entry(name).or_default().push(sample);
        }
        measures.append(&mut own);
        let samples_of = |name: &str| measures.get(name).into_iter().flatten().map(timed).collect();
        let mut throughputs = BTreeMap::new();
        for (name, seconds) in &self.seconds {
            // A site without clients has no throughput, rather than one of 0.
            let workload = name.strip_suffix("throughput").unwrap_or(name);
            if !["throughput", "pending", "latency", ACTIVE]
                .iter()
                .any(|part| measures.contains_key(&format!("{workload}{part}")))
            {
                continue;
            }
            for name in prefixes.iter().map(|prefix| format!("{prefix}{name}")) {
                let counts = service_throughput(&name, seconds.clone(), samples_of).into_iter();
                let sample = |(at, value)| Sample { seconds: at as f64 / 1e6, value, ..Sample::default() };
                throughputs.insert(name, counts.map(sample).collect());
            }
        }
        measures.append(&mut throughputs);
        for name in &self.auxiliary {
            for prefix in &prefixes {
                measures.remove(&format!("{prefix}{name}"));
            }
        }
        measures.values_mut().for_each(|samples| samples.retain(|sample| sample.is_after(warm_up)));
        measures
    }
}

/// Counters of the engine over time: name, then seconds and value of each row.
pub fn counters(folder: &Path) -> BTreeMap<String, Vec<(f64, f64)>> {
    let mut counters: BTreeMap<String, Vec<(f64, f64)>> = BTreeMap::new();
    let mut reader = parts::read_part(folder, "counters.csv");
    let names: Vec<String> =
        reader.headers().map(|row| row.iter().map(str::to_owned).collect()).unwrap_or_default();
    for row in reader.records().flatten() {
        // The first column is the run, the second the time.
        let Some(Ok(at)) = row.get(1).map(str::parse) else { continue };
        for (name, value) in names.iter().zip(&row).skip(2) {
            // The value is empty if the engine cannot count it.
            if let Ok(value) = value.parse() {
                counters.entry(name.clone()).or_default().push((at, value));
            }
        }
    }
    counters
}

/// Computes the metrics of a run from its files: the engine's counters for each node, and the statistics of each measure.
pub fn of_run(folder: &Path, summary: Option<&Summary>) -> Metrics {
    let messages = counters(folder).get("messages").map(|rows| rows.iter().map(|row| row.1).sum());
    let of_engine = summary.into_iter().flat_map(|summary| traffic::metrics(folder, summary, messages));
    let metrics = of_engine.map(|(name, value)| (format!("{ENGINE}{name}"), value)).collect();
    with_measures(&metrics, folder, Duration::ZERO)
}

/// The engine's among these metrics, with the statistics of the run's samples after a warm-up.
pub fn with_measures(of_run: &Metrics, folder: &Path, warm_up: Duration) -> Metrics {
    with_statistics(of_run, &measures(folder, of_run, warm_up), warm_up)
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
        let mut values: Vec<f64> = samples.iter().map(|sample| sample.value).collect();
        add_statistics(&mut metrics, measure, &mut values, warm_up);
    }
    metrics
}

/// Adds the statistics of a measure. The mean has the measure's name; if another metric has that too, also `NAME.mean`.
pub fn add_statistics(metrics: &mut Metrics, measure: &str, values: &mut [f64], warm_up: Duration) {
    let seconds = seconds_after(metrics, warm_up);
    let is_shared = metrics.contains_key(measure);
    // The program's name wins over the engine's, and over the rate of another measure.
    let is_rate = matches!(Statistic::split(measure), Some((_, Statistic::Rate)));
    if is_rate || metrics.contains_key(&format!("{ENGINE}{measure}")) {
        metrics.remove(measure);
    }
    for statistic in Statistic::STORED {
        let Some(value) = statistic.of(values, seconds) else { continue };
        if statistic == Statistic::Mean {
            metrics.entry(measure.to_owned()).or_insert(value);
        }
        if statistic != Statistic::Mean || is_shared {
            metrics.entry(statistic.name(measure)).or_insert(value);
        }
    }
}

/// The seconds from the end of the warm-up to the end of the run; negative if the run ends earlier.
pub fn seconds_after(metrics: &Metrics, warm_up: Duration) -> f64 {
    let duration = metrics.get(&format!("{ENGINE}duration"));
    duration.map_or(0.0, |duration| duration - warm_up.as_secs_f64())
}

/// `messages` for `engine.messages`. `None`: that is no name of the engine's.
pub fn without_prefix(name: &str) -> Option<&str> {
    name.strip_prefix(ENGINE).filter(|bare| {
        OF_ENGINE.contains(&split_group(bare).1)
            || is_traffic(bare)
            || is_drops(bare)
            || is_processor_metric(bare)
    })
}

/// Whether a name is [`CPU_SECONDS`] or [`UTILIZATION`], perhaps with a group.
pub fn is_processor_metric(name: &str) -> bool {
    [CPU_SECONDS, UTILIZATION].contains(&split_group(name).1)
}

/// Whether a name, with or without the prefix, is one of those that the engine divides by the live nodes.
pub fn is_for_each_node(name: &str) -> bool {
    let bare = name.strip_prefix(ENGINE).unwrap_or(name);
    is_traffic(bare) || is_drops(bare) || ["calls", CPU_SECONDS].contains(&bare)
}

/// Whether a name means a metric of the engine, given the names of all metrics.
pub fn is_of_engine(name: &str, names: &BTreeSet<&str>) -> bool {
    without_prefix(name).is_some()
        || names.contains(format!("{ENGINE}{name}").as_str()) && !is_measure(name, names)
}

/// The unit of a metric, if it is one of the engine's counts of bytes. Only the user knows the unit of a measure.
pub fn unit_of(name: &str, names: &BTreeSet<&str>) -> Option<&'static str> {
    (is_of_engine(name, names) && traffic::is_bytes(without_prefix(name).unwrap_or(name))).then_some("B")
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
    let (group, rest) = split_group(name.strip_prefix(ENGINE).unwrap_or(name));
    let is_group = |group: &str| names.contains(format!("{ENGINE}{group}/{LIVE}").as_str());
    if group.is_some_and(is_group)
        || (rest == LIVE || rest == WIRE_BYTES || is_drops(rest)) && is_of_engine(name, names)
    {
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
            (is_traffic(counter) || is_drops(counter)).then_some(Series::Traffic(counter))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let figures = of_run(folder.path(), Some(&summary));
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
        assert_eq!(samples(folder.path())[0].key, "two\nlines");
        let figures = of_run(folder.path(), Some(&summary));
        assert_eq!(figures["bytes"], 100.0);
        assert_eq!(
            (figures["hops"], figures["hops.count"], figures["hops.median"], figures["hops.p99"]),
            (2.0, 3.0, 2.0, 3.0)
        );
        assert_eq!(figures["messages"], 7.5);
        assert_eq!(counters(folder.path())["messages"], [(0.0, 10.0), (1.0, 20.0)]);
        assert!(!counters(folder.path()).contains_key("drops"));
    }
}
