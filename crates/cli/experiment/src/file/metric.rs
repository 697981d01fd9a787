//! What the name of a metric means. Pure.
//!
//! A name such as `clients/bytes:ping` or `arrival.reach95.median` says where its number comes from, whose it is, and which statistic
//! to take. The names in an experiment's file are parsed when it's read, and those of stored runs when they're loaded. Only the runs
//! can tell whether the program or `figures.lua` has taken a name for itself, and then that meaning wins.

use std::collections::BTreeMap;
use std::time::Duration;

use splay_model::drops::DropCause;
use splay_reporters::counted::WIRE_BYTES;

use crate::file::statistic::{PER_PERCENT, Statistic, percent};

/// Prefix of the engine's metrics and counters. They also have the name without it, unless the program measures that.
pub const ENGINE: &str = "engine.";

/// The only counter that is a state, and no sum over its interval.
pub const LIVE: &str = "live";

/// The metrics of the nodes' processors, which runs only get if the file names them.
pub const CPU_SECONDS: &str = "cpu_seconds";
pub const UTILIZATION: &str = "utilization";

/// The ending of the metric that counts the messages or requests whose time is infinite.
pub const MISSED: &str = ".missed";

/// The metrics of a run by name.
pub type Metrics = BTreeMap<String, f64>;

/// The seconds from the end of the warm-up to the end of the run; negative if the run ends earlier.
pub fn seconds_after(metrics: &Metrics, warm_up: Duration) -> f64 {
    let duration = metrics.get(&format!("{ENGINE}duration"));
    duration.map_or(0.0, |duration| duration - warm_up.as_secs_f64())
}

/// A name in a plot or table.
#[derive(Debug, Clone, PartialEq)]
pub struct Metric {
    pub name: String,
    /// The line of that plot or table.
    pub line: usize,
    pub source: Source,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Source {
    Engine(EngineMetric),
    /// A statistic of a measure that the program records.
    Samples {
        measure: String,
        statistic: Statistic,
    },
    /// The same for a measure such as `arrival.reach95`, which is derived from a `recorded` one.
    Spread {
        measure: String,
        recorded: String,
        statistic: Statistic,
    },
}

impl Metric {
    pub fn parse(name: &str, line: usize) -> Metric {
        let (measure, statistic) = Statistic::split(name).unwrap_or((name, Statistic::Mean));
        let derived = Reach::measure_in(name).and_then(|derived| Some((derived, Reach::split(derived)?.0)));
        let source = if let Some((derived, recorded)) = derived {
            Source::Spread { measure: derived.to_owned(), recorded: recorded.to_owned(), statistic }
        } else if measure == name
            && let Some(of_engine) = EngineMetric::parse(name)
        {
            Source::Engine(of_engine)
        } else {
            Source::Samples { measure: measure.to_owned(), statistic }
        };
        Metric { name: name.to_owned(), line, source }
    }

    /// The measure and the statistic, unless the engine counts it.
    pub fn of_samples(&self) -> Option<(&str, Statistic)> {
        match &self.source {
            Source::Engine(_) => None,
            Source::Samples { measure, statistic } | Source::Spread { measure, statistic, .. } => {
                Some((measure, *statistic))
            }
        }
    }
}

/// Something that the engine counts for all nodes, or for those of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineMetric {
    pub group: Option<String>,
    pub quantity: Quantity,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Quantity {
    Duration,
    Live,
    /// Of one kind, or of all.
    Messages(Option<String>),
    Bytes(Option<String>),
    WireBytes,
    Calls,
    /// The packets of one cause, or the datagrams of all.
    Drops(Option<DropCause>),
    CpuSeconds,
    Utilization,
}

impl EngineMetric {
    /// Accepts a name with or without [`ENGINE`].
    pub fn parse(name: &str) -> Option<EngineMetric> {
        let (group, rest) = split_group(name.strip_prefix(ENGINE).unwrap_or(name));
        let (word, kind) = rest.split_once(':').map_or((rest, None), |(word, kind)| (word, Some(kind)));
        let quantity = match (word, kind) {
            ("messages", _) => Quantity::Messages(kind.map(str::to_owned)),
            ("bytes", _) => Quantity::Bytes(kind.map(str::to_owned)),
            ("duration", None) => Quantity::Duration,
            (LIVE, None) => Quantity::Live,
            (WIRE_BYTES, None) => Quantity::WireBytes,
            ("calls", None) => Quantity::Calls,
            (CPU_SECONDS, None) => Quantity::CpuSeconds,
            (UTILIZATION, None) => Quantity::Utilization,
            ("drops", None) if group.is_none() => Quantity::Drops(None),
            ("drops", Some(_)) if group.is_none() => Quantity::Drops(Some(DropCause::of_metric(rest)?)),
            _ => return None,
        };
        Some(EngineMetric { group: group.map(str::to_owned), quantity })
    }

    /// Whether traffic.csv or wire.csv counts it.
    pub fn is_traffic(&self) -> bool {
        matches!(self.quantity, Quantity::Messages(_) | Quantity::Bytes(_) | Quantity::WireBytes)
    }

    pub fn is_of_kind(&self) -> bool {
        matches!(self.quantity, Quantity::Messages(Some(_)) | Quantity::Bytes(Some(_)))
    }

    pub fn is_bytes(&self) -> bool {
        matches!(self.quantity, Quantity::Bytes(_) | Quantity::WireBytes)
    }

    pub fn is_drops(&self) -> bool {
        matches!(self.quantity, Quantity::Drops(_))
    }

    pub fn is_of_processor(&self) -> bool {
        matches!(self.quantity, Quantity::CpuSeconds | Quantity::Utilization)
    }

    /// Whether it's divided by the live nodes.
    pub fn is_for_each_node(&self) -> bool {
        !matches!(self.quantity, Quantity::Duration | Quantity::Live | Quantity::Utilization)
    }
}

/// Whether a name is that of an engine's metric which passes a test.
pub fn names_engine_metric(name: &str, test: fn(&EngineMetric) -> bool) -> bool {
    EngineMetric::parse(name).is_some_and(|metric| test(&metric))
}

/// Splits `replicas/bytes` into group and metric.
pub fn split_group(name: &str) -> (Option<&str>, &str) {
    name.split_once('/').map_or((None, name), |(group, rest)| (Some(group), rest))
}

/// What is derived for each message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// The share of its audience that it reached.
    Share,
    /// The value by which it had reached this many millionths of its audience.
    Time(u32),
}

impl Reach {
    /// Splits `arrival.reach95` into the recorded measure and what is derived from it. A percentage below 1 is rejected, because
    /// `reach0.95` is almost always meant as 95%.
    pub fn split(name: &str) -> Option<(&str, Reach)> {
        let (measure, ending) = name.rsplit_once(".reach")?;
        if ending == "ed" {
            return Some((measure, Reach::Share));
        }
        let share = percent(ending).filter(|share| *share >= PER_PERCENT)?;
        Some((measure, Reach::Time(share)))
    }

    /// The derived measure that a metric such as `arrival.reach95.median` is about.
    pub fn measure_in(metric: &str) -> Option<&str> {
        let shorter = Statistic::split(metric).map(|(measure, _)| measure).or(metric.strip_suffix(MISSED));
        [metric].into_iter().chain(shorter).find(|name| Reach::split(name).is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_says_where_its_number_comes_from() {
        let of_engine = |group: Option<&str>, quantity| {
            Source::Engine(EngineMetric { group: group.map(str::to_owned), quantity })
        };
        let of_samples =
            |measure: &str, statistic| Source::Samples { measure: measure.to_owned(), statistic };
        let spread = Source::Spread {
            measure: "home/arrival.reach95".to_owned(),
            recorded: "home/arrival".to_owned(),
            statistic: Statistic::Median,
        };
        for (name, source) in [
            ("engine.a/bytes:urpc.call", of_engine(Some("a"), Quantity::Bytes(Some("urpc.call".to_owned())))),
            ("drops:loss", of_engine(None, Quantity::Drops(Some(DropCause::Loss)))),
            ("drops:weather", of_samples("drops:weather", Statistic::Mean)),
            ("messages.count", of_samples("messages", Statistic::Count)),
            ("get.latency.p99.9", of_samples("get.latency", Statistic::Percentile(999_000))),
            ("home/arrival.reach95.median", spread),
        ] {
            assert_eq!(Metric::parse(name, 1).source, source, "{name}");
        }
    }
}
