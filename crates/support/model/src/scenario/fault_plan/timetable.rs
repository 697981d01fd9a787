//! The order in which the faults of a script begin and end.
//!
//! A rule such as `from 0s to 6h every 2s` stands for thousands of occurrences, and a short run only reaches the first few. So the
//! timetable keeps just the next occurrence of each rule in a heap, and numbers it once nothing else is due before it. Its memory
//! grows with the faults that have happened, whatever the script asks for later.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::time::Duration;

use super::OccurrenceId;
use crate::churn::MAX_EVENTS;
use crate::faults::Fault;
use crate::script::{FaultRule, NodeSelector, SourceError};

/// Scripts have times in this unit. A fault `before step N` begins at the end of it at the latest.
const INSTANT: Duration = Duration::from_micros(1);

/// Enough for 100,000 nodes that each sleep every few seconds for an hour, and far from where an [`OccurrenceId`] overflows.
const MAX_OCCURRENCES: u64 = 200_000_000;

/// The rates of access links are scheduled before the run, which takes several hundred bytes for each occurrence.
const MAX_ACCESS_OCCURRENCES: u64 = 1_000_000;

/// Refuses rules that ask for too much, without listing their occurrences.
pub(super) fn check_size(rules: &[FaultRule]) -> Result<(), SourceError> {
    let mut all = 0;
    let mut of_access_links = 0;
    let mut starts_and_stops: u64 = 0;
    for rule in rules {
        all += rule.repetitions();
        match &rule.fault {
            Fault::Access(..) => of_access_links += rule.repetitions(),
            Fault::Join(NodeSelector::Numbers(ranges)) | Fault::Leave(NodeSelector::Numbers(ranges), _) => {
                let nodes: u64 = ranges.iter().map(|(first, last)| u64::from(last - first) + 1).sum();
                starts_and_stops = starts_and_stops.saturating_add(nodes.saturating_mul(rule.repetitions()));
            }
            _ => {}
        }
        for (count, limit, what) in [
            (all, MAX_OCCURRENCES, "faults"),
            (of_access_links, MAX_ACCESS_OCCURRENCES, "changes of uplinks and downlinks"),
            (starts_and_stops, MAX_EVENTS, "starts and stops"),
        ] {
            if count > limit {
                return Err(rule
                    .span
                    .error(format!("this rule brings the total to more than {limit} {what}")));
            }
        }
    }
    Ok(())
}

/// One time that a rule applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Occurrence {
    pub from: Duration,
    /// Index of the rule.
    pub rule: u32,
    pub to: Option<Duration>,
}

impl Occurrence {
    fn new(rules: &[FaultRule], index: u32, from: Duration) -> Occurrence {
        let rule = &rules[index as usize];
        let to = if rule.fault.is_momentary() { None } else { rule.end_of(from) };
        Occurrence { from, rule: index, to }
    }

    /// The time at which it begins, unless its node reaches a step first.
    fn latest_beginning(self, rules: &[FaultRule]) -> Duration {
        if rules[self.rule as usize].before_step.is_some() { self.from + INSTANT } else { self.from }
    }
}

/// The next occurrence of each rule.
#[derive(Debug, Clone, Default)]
struct Upcoming(BinaryHeap<Reverse<Occurrence>>);

impl Upcoming {
    fn new(rules: &[FaultRule], is_wanted: impl Fn(&FaultRule) -> bool) -> Upcoming {
        let wanted = (0..).zip(rules).filter(|(_, rule)| is_wanted(rule));
        Upcoming(
            wanted.map(|(index, rule)| Reverse(Occurrence::new(rules, index, rule.when.start()))).collect(),
        )
    }

    fn next_at(&self) -> Option<Duration> {
        self.0.peek().map(|Reverse(occurrence)| occurrence.from)
    }

    fn take(&mut self, rules: &[FaultRule]) -> Option<Occurrence> {
        let Reverse(occurrence) = self.0.pop()?;
        if let Some(from) = rules[occurrence.rule as usize].beginning_after(occurrence.from) {
            self.0.push(Reverse(Occurrence::new(rules, occurrence.rule, from)));
        }
        Some(occurrence)
    }
}

/// The occurrences of some of the rules, in the order of their beginnings.
pub(super) fn occurrences(
    rules: &[FaultRule],
    is_wanted: fn(&FaultRule) -> bool,
) -> impl Iterator<Item = Occurrence> {
    let mut upcoming = Upcoming::new(rules, is_wanted);
    std::iter::from_fn(move || upcoming.take(rules))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PlanStep {
    // At one instant, ends come before beginnings.
    End(OccurrenceId),
    Begin(OccurrenceId),
}

/// Every method takes the rules from which the timetable was made.
#[derive(Debug, Clone, Default)]
pub(super) struct Timetable {
    /// The occurrences that have a number.
    listed: Vec<Occurrence>,
    upcoming: Upcoming,
    /// The steps of the listed occurrences that are still to come. The first one is earlier than all of `upcoming`.
    pending: BTreeSet<(Duration, PlanStep)>,
    over: BTreeSet<PlanStep>,
}

impl Timetable {
    /// A timetable that continues after the steps that `earlier` has taken.
    pub fn new(rules: &[FaultRule], earlier: Timetable) -> Timetable {
        let upcoming = Upcoming::new(rules, |_| true);
        let mut timetable = Timetable { upcoming, over: earlier.over, ..Timetable::default() };
        // The engine has to know the faults that wait for a step in advance.
        let waiting = rules.iter().filter(|rule| rule.before_step.is_some());
        if let Some(last) = waiting.map(|rule| rule.when.start()).max() {
            timetable.list_until(rules, last);
        }
        timetable.list_next_step(rules);
        timetable
    }

    /// Numbers the next occurrence. Returns false if there is none.
    fn list_one(&mut self, rules: &[FaultRule]) -> bool {
        let Some(occurrence) = self.upcoming.take(rules) else { return false };
        let id = OccurrenceId(self.listed.len() as u32);
        self.listed.push(occurrence);
        let begin = occurrence.latest_beginning(rules);
        let earliest_end = if begin > occurrence.from { begin + INSTANT } else { begin };
        let end = occurrence.to.map(|to| (to.max(earliest_end), PlanStep::End(id)));
        for (at, step) in [(begin, PlanStep::Begin(id))].into_iter().chain(end) {
            if !self.over.contains(&step) {
                self.pending.insert((at, step));
            }
        }
        true
    }

    fn list_until(&mut self, rules: &[FaultRule], last: Duration) {
        while self.upcoming.next_at().is_some_and(|from| from <= last) {
            self.list_one(rules);
        }
    }

    fn list_next_step(&mut self, rules: &[FaultRule]) {
        while let Some(from) = self.upcoming.next_at()
            && self.pending.first().is_none_or(|(at, _)| from <= *at)
        {
            self.list_one(rules);
        }
    }

    pub fn list_through(&mut self, rules: &[FaultRule], id: OccurrenceId) {
        while self.listed.len() <= id.0 as usize && self.list_one(rules) {}
    }

    /// The first occurrence of a rule.
    pub fn first_of(&mut self, rules: &[FaultRule], index: u32) -> OccurrenceId {
        self.list_until(rules, rules[index as usize].when.start());
        let number = self.listed.iter().position(|occurrence| occurrence.rule == index);
        OccurrenceId(number.expect("each rule applies at least once") as u32)
    }

    pub fn occurrence(&self, id: OccurrenceId) -> Occurrence {
        self.listed[id.0 as usize]
    }

    pub fn next(&self) -> Option<(Duration, PlanStep)> {
        self.pending.first().copied()
    }

    /// The steps to come, as far as they're listed.
    pub fn pending(&self) -> impl Iterator<Item = PlanStep> {
        self.pending.iter().map(|(_, step)| *step)
    }

    /// Ends the [next](Timetable::next) step.
    pub fn advance(&mut self, rules: &[FaultRule]) {
        self.over.extend(self.pending.pop_first().map(|(_, step)| step));
        self.list_next_step(rules);
    }

    /// Makes an occurrence begin at once, unless it has begun.
    pub fn bring_forward(&mut self, rules: &[FaultRule], id: OccurrenceId) {
        let step = PlanStep::Begin(id);
        if self.pending.remove(&(self.occurrence(id).latest_beginning(rules), step)) {
            self.pending.insert((Duration::ZERO, step));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::Script;
    use crate::seed::SplitMix64;

    /// Each step with its time and its rule, from a sorted list of all occurrences.
    fn listed_at_once(rules: &[FaultRule]) -> Vec<(Duration, PlanStep, u32)> {
        let mut all = Vec::new();
        for (index, rule) in (0..).zip(rules) {
            assert_eq!(rule.times().count() as u64, rule.repetitions(), "{rule}");
            all.extend(rule.times().map(|(from, to)| (from, index, to)));
        }
        all.sort_unstable();
        let mut steps = Vec::new();
        for (id, (from, index, to)) in (0..).map(OccurrenceId).zip(all) {
            steps.push((from, PlanStep::Begin(id), index));
            if let (Some(to), false) = (to, rules[index as usize].fault.is_momentary()) {
                steps.push((to, PlanStep::End(id), index));
            }
        }
        steps.sort_unstable();
        steps
    }

    #[test]
    fn steps_are_those_of_a_complete_list() {
        for seed in 0..200 {
            let mut random = SplitMix64::new(seed);
            let mut text = String::new();
            for _ in 0..=random.below(6) {
                let from = random.below(10);
                let to = from + 1 + random.below(20);
                let every = 1 + random.below(5);
                let lasts = 1 + random.below(every);
                text += &match random.below(4) {
                    0 => format!("at {from}s crash {{1}}\n"),
                    1 => format!("from {from}s to {to}s drop\n"),
                    2 => format!("from {from}s to {to}s every {every}s restart {{2}}\n"),
                    _ => format!("from {from}s to {to}s every {every}s for {lasts}s pause {{3}}\n"),
                };
            }
            let rules = Script::parse(&text).unwrap().faults;
            let mut timetable = Timetable::new(&rules, Timetable::default());
            let mut steps = Vec::new();
            while let Some((at, step @ (PlanStep::Begin(id) | PlanStep::End(id)))) = timetable.next() {
                steps.push((at, step, timetable.occurrence(id).rule));
                timetable.advance(&rules);
                if random.below(8) == 0 {
                    timetable = Timetable::new(&rules, timetable);
                }
            }
            assert_eq!(steps, listed_at_once(&rules), "seed {seed}:\n{text}");
        }
    }

    #[test]
    fn each_total_is_accepted_up_to_its_limit() {
        for (fault, rules, what) in [
            ("pause {1}", 2000, "200000000 faults"),
            ("uplink 1Mbps", 10, "1000000 changes"),
            ("leave {1..4, 9}", 10, "5000000 starts and stops"),
        ] {
            let text = format!("from 0s to 100000s every 1s {fault}\n").repeat(rules);
            assert_eq!(check_size(&Script::parse(&text).unwrap().faults), Ok(()), "{fault}");
            let error =
                check_size(&Script::parse(&format!("{text}at 0s {fault}")).unwrap().faults).unwrap_err();
            assert!(error.line as usize == rules + 1 && error.message.contains(what), "{error}");
        }
    }
}
