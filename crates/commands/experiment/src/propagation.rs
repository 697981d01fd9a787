//! How far and how fast each message spread: the measures `NAME.reached` and `NAME.reach95`, which are derived from the samples of
//! `NAME` and have one sample per message.
//!
//! Each node records one sample when it gets a message, with the message as its key. The publisher does so too, so a message's
//! first sample marks its publication, and even a message that reached nobody else leaves a trace. A message's audience is the nodes
//! that were up at that moment and stayed up. If 190 of 200 such nodes recorded it, then `reached` is 0.95, `reach95` is the
//! largest of their values, and `reach99` is infinite. An infinite value stays in every statistic, so no mean looks better because
//! the worst messages are missing.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use splay_chart::one_line;

use crate::engine::Engine;
use crate::metrics::{self, ENGINE, LIVE, Sample, nanoseconds};
use crate::parts;
use crate::row::RunRecord;
use crate::sessions::Session;
use crate::statistic::{PER_PERCENT, Statistic, percent, rank};
use crate::traffic::split_group;

/// The ending of the metric that counts the messages whose time is infinite.
pub const MISSED: &str = ".missed";

/// Real instances take up to this many seconds to stop, so one that is stopped this close to the end has stayed up.
const STOP_SECONDS: f64 = 0.1;

/// On real clocks, a publisher measures up to this delay for its own message.
const OWN_DELAY: f64 = 0.001;

/// A message can only be judged if the run continues for this many times the slowest arrival. Once isn't enough, because the end of
/// the run also hides the arrivals that would have been slower.
const SPREADING_MARGIN: i64 = 2;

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

/// The samples of a derived measure, and the reasons to doubt them.
#[derive(Debug, Default, PartialEq)]
pub struct Derived {
    pub samples: Vec<Sample>,
    pub warnings: Vec<String>,
}

/// What a run has recorded about its messages and its nodes.
pub struct Propagation<'a> {
    record: &'a RunRecord,
    /// In the order of their times.
    samples: Vec<Sample>,
    sessions: Option<Vec<Session>>,
    instances: Vec<parts::Instance>,
    /// How long after a publication the nodes must stay up, and arrivals count. `None`: until the end of the run.
    within: Option<Duration>,
}

impl<'a> Propagation<'a> {
    pub fn read(folder: &Path, record: &'a RunRecord, within: Option<Duration>) -> Propagation<'a> {
        let mut samples = metrics::samples(folder);
        samples.sort_by(|one, other| {
            one.seconds.total_cmp(&other.seconds).then(one.value.total_cmp(&other.value))
        });
        let (sessions, instances) = (parts::sessions(folder), parts::instances(folder));
        Propagation { record, samples, sessions, instances, within }
    }

    /// The samples of a measure that the evaluation has derived for this run. `None`: it has derived none with this name.
    pub fn evaluated(&self, name: &str, site: Option<&str>, warm_up: Duration) -> Option<Vec<Sample>> {
        let count = self.record.figures.get(&Statistic::Count.name(name))?;
        let is_recorded = |sample: &Sample| [name, split_group(name).1].contains(&sample.measure.as_str());
        if *count == 0.0 || self.samples.iter().any(is_recorded) {
            return None;
        }
        // The evaluation has already rejected samples that make no sense.
        Some(self.derive(name, site, warm_up).ok()?.samples)
    }

    /// Derives a measure for the messages that were published after the warm-up, among the nodes of a site or among all.
    pub fn derive(&self, name: &str, site: Option<&str>, warm_up: Duration) -> Result<Derived, String> {
        let (measure, reach) = Reach::split(name).ok_or("it isn't derived from a measure")?;
        let is_group = |group: &&str| self.record.figures.contains_key(&format!("{ENGINE}{group}/{LIVE}"));
        let group = split_group(measure).0.filter(is_group);
        let measure = if group.is_some() { split_group(measure).1 } else { measure };
        let sessions = self
            .sessions
            .as_deref()
            .ok_or("it didn't record when its nodes were up; `splay experiment run` measures it again")?;
        let end = nanoseconds(metrics::seconds_after(&self.record.figures, Duration::ZERO));
        let within = self.within.map(|time| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX));
        let is_real = self.record.engine != Engine::Sim;
        let stop = end - if is_real { nanoseconds(STOP_SECONDS) } else { 0 };
        let audience = Audience::of(self.members(sessions, group, site)?, stop, within);

        let mut derived = Derived::default();
        let (mut lacks_publisher, mut lacks_audience) = (false, false);
        let (mut slowest, mut last_missed) = (0, None);
        for arrivals in self.messages(measure, sessions)? {
            let first = arrivals[0];
            let published = nanoseconds(first.seconds);
            let deadline = within.map(|within| published.saturating_add(within));
            if !first.is_after(warm_up) || deadline.is_some_and(|deadline| deadline > end) {
                continue;
            }
            lacks_publisher |= first.value > if is_real { OWN_DELAY } else { 0.0 };
            let nodes = audience.size(published);
            if nodes == 0 {
                lacks_audience = true;
                continue;
            }
            let counts = |sample: &&&Sample| {
                audience.includes(sample.instance, published)
                    && deadline.is_none_or(|deadline| nanoseconds(sample.seconds) <= deadline)
            };
            let mut values = Vec::new();
            for sample in arrivals.iter().filter(counts) {
                values.push(sample.value);
                slowest = slowest.max(nanoseconds(sample.seconds) - published);
            }
            values.sort_by(f64::total_cmp);
            let value = match reach {
                Reach::Share => values.len() as f64 / nodes as f64,
                Reach::Time(share) => values.get(rank(nodes, share) - 1).copied().unwrap_or(f64::INFINITY),
            };
            if value.is_infinite() || reach == Reach::Share && values.len() < nodes {
                last_missed = last_missed.max(Some(published));
            }
            let (seconds, key) = (first.seconds, first.key.clone());
            derived.samples.push(Sample { seconds, value, key, ..Sample::default() });
        }
        if within.is_none()
            && last_missed.is_some_and(|published| end - published <= SPREADING_MARGIN * slowest)
        {
            derived.warnings.push(format!(
                "some messages in `{measure}` count as missing nodes, but may still have been spreading when the run ended; \
                 set `reach_within` to the time that a message may take, or stop publishing earlier"
            ));
        }
        if lacks_publisher {
            derived.warnings.push(format!(
                "the first sample of a message in `{measure}` is above 0; unless each publisher records 0 for its own message, \
                 it counts as missed, and a message that reached nobody goes unnoticed"
            ));
        }
        if lacks_audience {
            derived.warnings.push(format!(
                "`{name}` leaves out messages for which no node stayed up long enough; `reach_within` sets that time"
            ));
        }
        Ok(derived)
    }

    /// The sessions of the nodes in a group and at a site.
    fn members<'s>(
        &self,
        sessions: &'s [Session],
        group: Option<&str>,
        site: Option<&str>,
    ) -> Result<Vec<&'s Session>, String> {
        if group.is_none() && site.is_none() {
            return Ok(sessions.iter().collect());
        }
        let nodes: BTreeMap<u32, _> = self.instances.iter().map(|node| (node.number, node)).collect();
        let mut members = Vec::new();
        for session in sessions {
            let node = nodes
                .get(&session.instance)
                .ok_or("runs list their nodes' groups and sites only up to 100,000 instances")?;
            if group.is_none_or(|group| node.group == group)
                && (site.is_none() || node.site.as_deref() == site)
            {
                members.push(session);
            }
        }
        Ok(members)
    }

    /// For each message, the first sample of each node that recorded it, in the order of their times.
    fn messages(&self, measure: &str, sessions: &[Session]) -> Result<Vec<Vec<&Sample>>, String> {
        let mut starts: BTreeMap<u32, usize> = BTreeMap::new();
        for session in sessions {
            *starts.entry(session.instance).or_default() += 1;
        }
        let mut messages: BTreeMap<&str, Vec<&Sample>> = BTreeMap::new();
        let mut counts: BTreeMap<(&str, u32), usize> = BTreeMap::new();
        for sample in self.samples.iter().filter(|sample| sample.measure == measure) {
            let count = counts.entry((&sample.key, sample.instance)).or_default();
            *count += 1;
            if *count == 1 {
                messages.entry(&sample.key).or_default().push(sample);
            } else if *count > starts.get(&sample.instance).copied().unwrap_or(1) {
                // Only a node that restarted can have forgotten a message. Otherwise these may be different messages.
                return Err(format!(
                    "node {} has several samples of `{measure}` with the key `{}`; record one per message, with a key that \
                     identifies the message",
                    sample.instance,
                    one_line(&sample.key)
                ));
            }
        }
        Ok(messages.into_values().collect())
    }
}

/// Which nodes count for a message. Each session qualifies for the publications in one interval of time, so two sorted lists of
/// these intervals' ends tell the size of any audience. Times are in nanoseconds.
struct Audience {
    intervals: BTreeMap<u32, Vec<(i64, i64)>>,
    firsts: Vec<i64>,
    lasts: Vec<i64>,
}

impl Audience {
    /// A session that ends at `stop` or later has lasted until the end of the run.
    fn of(sessions: Vec<&Session>, stop: i64, within: Option<i64>) -> Audience {
        let mut audience = Audience { intervals: BTreeMap::new(), firsts: Vec::new(), lasts: Vec::new() };
        for session in sessions {
            let last = match (session.end.map(nanoseconds).filter(|end| *end < stop), within) {
                (None, _) => i64::MAX,
                (Some(end), Some(within)) => end.saturating_sub(within).saturating_sub(1),
                (Some(_), None) => continue,
            };
            let (first, last) =
                (nanoseconds(session.start), session.exit.map_or(last, |exit| last.min(nanoseconds(exit))));
            if first <= last {
                audience.intervals.entry(session.instance).or_default().push((first, last));
                audience.firsts.push(first);
                audience.lasts.push(last);
            }
        }
        audience.firsts.sort_unstable();
        audience.lasts.sort_unstable();
        audience
    }

    fn size(&self, published: i64) -> usize {
        self.firsts.partition_point(|first| *first <= published)
            - self.lasts.partition_point(|last| *last < published)
    }

    fn includes(&self, instance: u32, published: i64) -> bool {
        let mut own = self.intervals.get(&instance).into_iter().flatten();
        own.any(|(first, last)| (*first..=*last).contains(&published))
    }
}
