//! Gives the rate of an access link at any time of a run.
//!
//! If an engine changed a link whenever it applied a rule, a real run would leave the link unlimited for a moment between one
//! rule and the next, and the whole queue would escape. So all rules are combined into a timetable before the run, and each link
//! follows its own. Times are nanoseconds since the start of the script.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Direction, LinkRate, NodeSet};
use crate::access::Access;

/// The periods in which a rule gives some links a rate.
#[derive(Debug)]
pub struct RateRule {
    pub nodes: NodeSet,
    pub direction: Direction,
    pub rate: LinkRate,
    pub periods: Vec<(u64, u64)>,
}

/// The timetable of one link. Where rules overlap, the lowest rate applies. A rule without an end lasts until the next such
/// rule, which could otherwise never raise the rate.
#[derive(Debug, PartialEq, Eq)]
pub struct RateSchedule {
    /// Each time at which a rule begins or ends, with the rates that apply from then on and the times at which they began.
    changes: Vec<(u64, Vec<(u64, LinkRate)>)>,
}

impl RateSchedule {
    fn new<'a>(rules: impl Iterator<Item = &'a RateRule>) -> RateSchedule {
        let mut periods: Vec<_> =
            rules.flat_map(|rule| rule.periods.iter().map(|&(from, to)| (from, to, &rule.rate))).collect();
        let open: BTreeSet<u64> =
            periods.iter().filter(|(_, to, _)| *to == u64::MAX).map(|(from, ..)| *from).collect();
        for (from, to, _) in periods.iter_mut().filter(|(_, to, _)| *to == u64::MAX) {
            *to = open.range(*from + 1..).next().map_or(u64::MAX, |next| *next);
        }
        let mut edges: BTreeMap<u64, Vec<usize>> = BTreeMap::from([(0, Vec::new())]);
        for (index, &(from, to, _)) in periods.iter().enumerate() {
            [from, to].into_iter().for_each(|time| edges.entry(time).or_default().push(index));
        }
        let mut active = BTreeSet::new();
        let change = |(time, indices): (u64, Vec<usize>)| {
            for index in indices {
                if !active.remove(&index) {
                    active.insert(index);
                }
            }
            (time, active.iter().map(|&index| (periods[index].0, periods[index].2.clone())).collect())
        };
        RateSchedule { changes: edges.into_iter().map(change).collect() }
    }

    /// The rate at a time, and the time until which it holds. The rate is `None` while no rule applies.
    pub fn at(&self, time: u64) -> (Option<u64>, u64) {
        let next = self.changes.partition_point(|(from, _)| *from <= time);
        let (mut lowest, mut until) = (None, self.changes.get(next).map_or(u64::MAX, |(from, _)| *from));
        let active = &self.changes[next - 1].1;
        for (began, rate) in active {
            let (rate, holds) = rate.at(time - began, active.len() > 1);
            lowest = Some(lowest.map_or(rate, |lowest: u64| lowest.min(rate)));
            until = until.min(holds.saturating_add(*began));
        }
        (lowest, until)
    }
}

/// The timetables of all access links that rules name. Links with the same rules share one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessSchedules(Arc<BTreeMap<(u32, Direction), Arc<RateSchedule>>>);

impl AccessSchedules {
    pub fn new(rules: &[RateRule], population: u32) -> AccessSchedules {
        // A long script usually names few different sets of nodes.
        let mut sets: BTreeMap<(Direction, &NodeSet), Vec<&RateRule>> = BTreeMap::new();
        rules.iter().for_each(|rule| sets.entry((rule.direction, &rule.nodes)).or_default().push(rule));
        let sets = Vec::from_iter(sets);
        let mut memberships: BTreeMap<(u32, Direction), Vec<usize>> = BTreeMap::new();
        for (index, ((direction, nodes), _)) in sets.iter().enumerate() {
            for node in nodes.members(population) {
                memberships.entry((node, *direction)).or_default().push(index);
            }
        }
        let mut made: BTreeMap<Vec<usize>, Arc<RateSchedule>> = BTreeMap::new();
        let schedule = |(link, indices): (_, Vec<usize>)| {
            let make = |indices: &Vec<usize>| {
                Arc::new(RateSchedule::new(indices.iter().flat_map(|&index| sets[index].1.iter().copied())))
            };
            (link, made.entry(indices).or_insert_with_key(make).clone())
        };
        AccessSchedules(Arc::new(memberships.into_iter().map(schedule).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, node: u32, direction: Direction) -> Option<&Arc<RateSchedule>> {
        self.0.get(&(node, direction))
    }

    /// Gives a node every link that has a timetable. Outside its rules, a link that it didn't have is [`Access::UNLIMITED`].
    pub fn complete(&self, node: u32, access: Access) -> Access {
        let or_open =
            |rate: Option<u64>, direction| rate.or(self.get(node, direction).map(|_| Access::UNLIMITED));
        Access {
            up_bps: or_open(access.up_bps, Direction::Up),
            down_bps: or_open(access.down_bps, Direction::Down),
            ..access
        }
    }
}
