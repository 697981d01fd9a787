//! How far and how fast each message spread: the measures `NAME.reached` and `NAME.reach95`, which are derived from the samples of
//! `NAME` and have one sample per message.
//!
//! Each node records one sample when it gets a message, with the message as its key. The publisher does so too, so a message's
//! first sample marks its publication, and even a message that reached nobody else leaves a trace. A message's audience is the nodes
//! that were up at that moment and stayed up. If 190 of 200 such nodes recorded it, then `reached` is 0.95, `reach95` is the
//! largest of their values, and `reach99` is infinite. An infinite value stays in every statistic, so no mean looks better because
//! the worst messages are missing.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use splay_chart::one_line;
use splay_reporters::results::ReadError;

use crate::file::engine::Engine;
use crate::file::metric::{ENGINE, LIVE, Reach, seconds_after, split_group};
use crate::file::statistic::{Statistic, rank};
use crate::metrics::parts;
use crate::metrics::row::RunRecord;
use crate::metrics::samples::{Sample, Samples, nanoseconds};
use crate::metrics::sessions::Session;

/// Real instances take up to this many seconds to stop, so one that is stopped this close to the end has stayed up.
const STOP_SECONDS: f64 = 0.1;

/// On real clocks, a publisher measures up to this delay for its own message.
const OWN_DELAY: f64 = 0.001;

/// A message can only be judged if the run continues for this many times the slowest arrival. Once isn't enough, because the end of
/// the run also hides the arrivals that would have been slower.
const SPREADING_MARGIN: i64 = 2;

/// The samples of a derived measure, and the reasons to doubt them.
#[derive(Debug, Default, PartialEq)]
pub struct Derived {
    pub samples: Vec<Sample>,
    pub warnings: Vec<String>,
}

/// What a run has recorded about its messages and its nodes.
pub struct Propagation<'a> {
    record: &'a RunRecord,
    samples: &'a Samples,
    sessions: Option<Vec<Session>>,
    instances: Vec<parts::Instance>,
    /// How long after a publication the nodes must stay up, and arrivals count. `None`: until the end of the run.
    within: Option<Duration>,
    recorded: BTreeSet<&'a str>,
    /// By measure. Each site needs the same ones.
    messages: RefCell<BTreeMap<String, Rc<Messages>>>,
}

/// The samples of a measure, as indices in [`Messages::samples`].
#[derive(Default)]
struct Messages {
    /// In the order of their times.
    samples: Vec<Sample>,
    /// The first sample of each message, in the order of their keys.
    publications: Vec<usize>,
    /// By node: the number of each message that it recorded, with its first sample.
    arrivals: BTreeMap<u32, Vec<(usize, usize)>>,
}

impl<'a> Propagation<'a> {
    pub fn read(
        folder: &Path,
        record: &'a RunRecord,
        samples: &'a Samples,
        within: Option<Duration>,
    ) -> Result<Propagation<'a>, ReadError> {
        let (sessions, instances) = (parts::sessions(folder)?, parts::instances(folder)?);
        let recorded = samples.measures();
        Ok(Propagation {
            record,
            samples,
            sessions,
            instances,
            within,
            recorded,
            messages: RefCell::default(),
        })
    }

    pub fn sites(&self) -> BTreeSet<&str> {
        self.instances.iter().filter_map(|node| node.site.as_deref()).collect()
    }

    /// Whether the evaluation derives this measure, because the program doesn't record one with its name.
    pub fn is_derived(&self, name: &str) -> bool {
        self.record.figures.contains_key(&Statistic::Count.name(name))
            && !self.recorded.contains(name)
            && !self.recorded.contains(split_group(name).1)
    }

    /// The samples of a measure that the evaluation has derived for this run. `None`: it has derived none with this name.
    pub fn evaluated(&self, name: &str, site: Option<&str>, warm_up: Duration) -> Option<Vec<Sample>> {
        if !self.is_derived(name) {
            return None;
        }
        // The evaluation has already rejected samples that make no sense.
        Some(self.derive(name, site, warm_up).ok()?.samples)
    }

    /// Derives a measure for the messages that were published after the warm-up, among the nodes of a site or among all.
    pub fn derive(&self, name: &str, site: Option<&str>, warm_up: Duration) -> Result<Derived, String> {
        let (measure, reach) = Reach::split(name).ok_or("it isn't derived from a measure")?;
        let is_group = |group: &&str| {
            let live = format!("{ENGINE}{group}/{LIVE}");
            self.record.figures.contains_key(&live) || self.record.whole_run.metrics.contains_key(&live)
        };
        let group = split_group(measure).0.filter(is_group);
        let measure = if group.is_some() { split_group(measure).1 } else { measure };
        let sessions = self
            .sessions
            .as_deref()
            .ok_or("it didn't record when its nodes were up; `splay experiment run` measures it again")?;
        let end = nanoseconds(seconds_after(&self.record.figures, Duration::ZERO));
        let within = self.within.map(|time| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX));
        let is_real = self.record.engine != Engine::Sim;
        let stop = end - if is_real { nanoseconds(STOP_SECONDS) } else { 0 };
        let audience = Audience::of(self.members(sessions, group, site)?, stop, within);

        let messages = self.messages(measure, sessions)?;
        let published: Vec<i64> =
            messages.publications.iter().map(|&at| nanoseconds(messages.samples[at].seconds)).collect();
        let deadline = |message: usize| within.map(|within| published[message].saturating_add(within));
        let is_judged = |message: usize| {
            messages.samples[messages.publications[message]].is_after(warm_up)
                && deadline(message).is_none_or(|deadline| deadline <= end)
        };
        let mut values_of: Vec<Vec<f64>> = vec![Vec::new(); published.len()];
        let mut slowest = 0;
        for instance in audience.intervals.keys() {
            for &(message, sample) in messages.arrivals.get(instance).into_iter().flatten() {
                let Sample { seconds, value, .. } = messages.samples[sample];
                if is_judged(message)
                    && audience.includes(*instance, published[message])
                    && deadline(message).is_none_or(|deadline| nanoseconds(seconds) <= deadline)
                {
                    values_of[message].push(value);
                    slowest = slowest.max(nanoseconds(seconds) - published[message]);
                }
            }
        }
        // If the programs have ended or come to rest, nothing is still on its way.
        let was_cut_short = sessions.iter().any(|session| session.end.is_none() && session.exit.is_none());
        let may_be_spreading = |message: &usize| {
            is_judged(*message)
                && values_of[*message].len() < audience.size(published[*message])
                && end - published[*message] <= SPREADING_MARGIN * slowest
        };
        // The later messages go too, or only the fastest of them would count.
        let too_young = match within {
            None if was_cut_short => {
                (0..published.len()).filter(may_be_spreading).map(|at| published[at]).min()
            }
            _ => None,
        };

        let mut derived = Derived::default();
        let (mut lacks_publisher, mut lacks_audience) = (false, false);
        for (message, mut values) in values_of.into_iter().enumerate() {
            if !is_judged(message) || too_young.is_some_and(|from| published[message] >= from) {
                continue;
            }
            let first = &messages.samples[messages.publications[message]];
            lacks_publisher |= first.value > if is_real { OWN_DELAY } else { 0.0 };
            let nodes = audience.size(published[message]);
            if nodes == 0 {
                lacks_audience = true;
                continue;
            }
            values.sort_by(f64::total_cmp);
            let value = match reach {
                Reach::Share => values.len() as f64 / nodes as f64,
                Reach::Time(share) => values.get(rank(nodes, share) - 1).copied().unwrap_or(f64::INFINITY),
            };
            let (seconds, key) = (first.seconds, first.key.clone());
            derived.samples.push(Sample { seconds, value, key, ..Sample::default() });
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

    fn messages(&self, measure: &str, sessions: &[Session]) -> Result<Rc<Messages>, String> {
        if let Some(known) = self.messages.borrow().get(measure) {
            return Ok(known.clone());
        }
        let mut starts: BTreeMap<u32, usize> = BTreeMap::new();
        for session in sessions {
            *starts.entry(session.instance).or_default() += 1;
        }
        let mut samples = Vec::from_iter(self.samples.of_measure(measure).cloned());
        samples.sort_by(|one, other| {
            one.seconds.total_cmp(&other.seconds).then(one.value.total_cmp(&other.value))
        });
        let mut by_key: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let mut counts: BTreeMap<(&str, u32), usize> = BTreeMap::new();
        for (at, sample) in samples.iter().enumerate() {
            let count = counts.entry((&sample.key, sample.instance)).or_default();
            *count += 1;
            if *count == 1 {
                by_key.entry(&sample.key).or_default().push(at);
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
        let mut messages = Messages::default();
        for (number, arrivals) in by_key.into_values().enumerate() {
            messages.publications.push(arrivals[0]);
            for at in arrivals {
                messages.arrivals.entry(samples[at].instance).or_default().push((number, at));
            }
        }
        let messages = Rc::new(Messages { samples, ..messages });
        self.messages.borrow_mut().insert(measure.to_owned(), messages.clone());
        Ok(messages)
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
