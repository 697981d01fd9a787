//! Follows the faults of a script while time passes. Pure: the caller passes the time and the live nodes.
//! Random choices depend on the seed and on the live nodes alone.

mod by_state;
mod timetable;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::{Twin, named_churn, rates};
use crate::churn::ChurnSchedule;
use crate::faults::{AccessSchedules, ActiveFaults, Fault, LinkRate, NodeSet, RateRule};
use crate::script::{FaultRule, NodeAmount, NodeSelector, Script, SourceError};
use crate::seed::{Purpose, Seed, SplitMix64};
pub use by_state::Question;
use timetable::{Occurrence, PlanStep, Timetable, occurrences};

/// A run that stops at a time has handled the messages of that instant, and some microseconds more if programs only yield.
const STEP_MARGIN: Duration = Duration::from_millis(1);

/// One occurrence of a fault, numbered from 0 in the order of their beginnings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OccurrenceId(pub u32);

/// The beginning or the end of a fault.
#[derive(Debug, Clone, PartialEq)]
pub enum FaultEvent {
    /// A fault begins. A momentary one has no end.
    Begin(OccurrenceId, Fault),
    /// A fault ends.
    End(OccurrenceId, Fault),
}

impl FaultEvent {
    pub fn occurrence(&self) -> OccurrenceId {
        let (FaultEvent::Begin(id, _) | FaultEvent::End(id, _)) = self;
        *id
    }
}

/// A fault that waits for a step of a node.
#[derive(Debug, Clone, PartialEq)]
pub struct StepFault {
    pub id: OccurrenceId,
    /// Beginning of the microsecond of the step.
    pub at: Duration,
    pub node: u32,
    /// Number of the step within the microsecond, from 1.
    pub step: u32,
    pub fault: Fault,
}

/// The faults of a script, and the state of each.
#[derive(Debug, Clone)]
pub struct FaultPlan {
    rules: Vec<FaultRule>,
    groups: BTreeMap<String, NodeSet>,
    /// The groups with `where`, each with its index in the script. They join `groups` when a fault first needs them.
    late_groups: BTreeMap<String, (u64, NodeSelector)>,
    /// The nodes that `where` has selected for the next fault, by the index of their set.
    selected: BTreeMap<usize, Vec<u32>>,
    twins: Vec<Twin>,
    churn: Option<ChurnSchedule>,
    access: AccessSchedules,
    timetable: Timetable,
    active: ActiveFaults<OccurrenceId>,
    /// The pauses that ended last, with the time of their end.
    resumed: Vec<(Duration, Fault)>,
    /// Occurrences whose targets were chosen before the run.
    pub(super) chosen: Arc<BTreeMap<OccurrenceId, Fault>>,
    population: u32,
    seed: Seed,
}

impl FaultPlan {
    /// A plan without faults.
    pub fn empty(population: u32, seed: Seed) -> FaultPlan {
        FaultPlan {
            rules: Vec::new(),
            groups: BTreeMap::new(),
            late_groups: BTreeMap::new(),
            selected: BTreeMap::new(),
            twins: Vec::new(),
            churn: None,
            access: AccessSchedules::default(),
            timetable: Timetable::default(),
            active: ActiveFaults::default(),
            resumed: Vec::new(),
            chosen: Arc::default(),
            population,
            seed,
        }
    }

    /// Plans the faults of a script for a run of `population` instances, twins included. `seed` replaces the script's seed.
    pub fn new(script: &Script, population: u32, seed: Seed) -> Result<FaultPlan, SourceError> {
        script.check_names()?;
        script.check_traces()?;
        timetable::check_size(&script.faults)?;
        let seed = script.seed.map_or(seed, Seed::new);
        let mut plan = FaultPlan { rules: script.faults.clone(), ..FaultPlan::empty(population, seed) };
        plan.twins = script.twins(population.saturating_sub(script.twin_count()))?;
        script.check_node_numbers(population)?;
        let all: Vec<u32> = (1..=population).collect();
        for (index, group) in script.groups.iter().enumerate() {
            if plan.define_late_group(group, index as u64)? {
                continue;
            }
            // Groups take random streams from the end of the range, occurrences from its beginning.
            let mut random = seed.stream(Purpose::FaultGroup(index as u64));
            let nodes = plan.choose(&group.nodes, &all, &mut random);
            plan.groups.insert(group.name.clone(), nodes);
        }
        for rule in &script.faults {
            plan.check_conditions(rule)?;
            let fixed = rule.fault.try_map(|set| match set {
                set if plan.depends_on_state(set) => Err(()),
                NodeSelector::Random(..) | NodeSelector::Rest => Err(()),
                set => Ok(plan.choose(set, &all, &mut SplitMix64::new(0))),
            });
            // Random nodes need no check: a node is chosen for one part of a partition only.
            if let Some(error) = fixed.ok().and_then(|fault| fault.check().err()) {
                return Err(rule.span.error(error.to_string()));
            }
        }
        plan.churn = named_churn::schedule(&script.faults, population);
        plan.rules.retain(|rule| !rule.fault.is_churn());
        rates::end_replaced_rules(&mut plan.rules);
        plan.end_restarted_crashes();
        plan.timetable = Timetable::new(&plan.rules, Timetable::default());
        plan.access = plan.schedule_access_links();
        Ok(plan)
    }

    fn schedule_access_links(&self) -> AccessSchedules {
        let nanoseconds = |time: Duration| time.as_nanos() as u64;
        let mut rules: Vec<RateRule> = Vec::new();
        for occurrence in occurrences(&self.rules, |rule| matches!(rule.fault, Fault::Access(..))) {
            // Their random nodes don't depend on the number of the occurrence.
            let Fault::Access(nodes, direction, rate) = self.choose_targets_of(occurrence, 0, &[]) else {
                continue;
            };
            let period = (nanoseconds(occurrence.from), occurrence.to.map_or(u64::MAX, nanoseconds));
            match rules
                .last_mut()
                .filter(|last| (&last.nodes, last.direction, &last.rate) == (&nodes, direction, &rate))
            {
                Some(last) => last.periods.push(period),
                None => rules.push(RateRule { nodes, direction, rate, periods: vec![period] }),
            }
        }
        AccessSchedules::new(&rules, self.population)
    }

    /// The timetables of the access links. An engine needs them before the run.
    pub fn access_schedules(&self) -> &AccessSchedules {
        &self.access
    }

    /// Adds a rule whose time is not before that of a fault that has begun. Occurrences after it get other numbers.
    pub fn add(&mut self, rule: FaultRule) -> OccurrenceId {
        let index = self.rules.len() as u32;
        self.rules.push(rule);
        self.timetable = Timetable::new(&self.rules, std::mem::take(&mut self.timetable));
        self.timetable.first_of(&self.rules, index)
    }

    /// Lets a plan answer questions about an occurrence that only a copy of it has reached.
    pub fn list_through(&mut self, id: OccurrenceId) {
        self.timetable.list_through(&self.rules, id);
    }

    /// The time from which runs with the two plans may differ; `None`: they are the same run.
    pub fn first_difference(&self, other: &FaultPlan) -> Option<Duration> {
        if self.churn != other.churn || self.access != other.access {
            return Some(Duration::ZERO);
        }
        let chooses_alike = (self.seed, self.population, &self.groups)
            == (other.seed, other.population, &other.groups)
            && self.late_groups == other.late_groups;
        if chooses_alike && self.rules == other.rules {
            return None;
        }
        let [mut own, mut others] = [self, other].map(|plan| plan.described_occurrences().peekable());
        while chooses_alike && own.peek().is_some() && own.peek() == others.peek() {
            own.next();
            others.next();
        }
        let mut first: Option<Duration> = None;
        for rest in [own, others] {
            for (from, _, before_step, _) in rest {
                if first.is_some_and(|first| first + STEP_MARGIN <= from) {
                    break;
                }
                let at = if before_step.is_some() { from.saturating_sub(STEP_MARGIN) } else { from };
                first = Some(first.map_or(at, |first| first.min(at)));
            }
        }
        first
    }

    /// The beginning, end, step and fault of each occurrence.
    fn described_occurrences(
        &self,
    ) -> impl Iterator<Item = (Duration, Option<Duration>, Option<u32>, &Fault<NodeSelector>)> {
        occurrences(&self.rules, |_| true).map(|Occurrence { from, rule, to }| {
            let rule = &self.rules[rule as usize];
            (from, to, rule.before_step, &rule.fault)
        })
    }

    /// Continues where another plan is. That one has not passed their [first difference](FaultPlan::first_difference).
    pub fn continue_from(&mut self, other: FaultPlan) {
        self.timetable = Timetable::new(&self.rules, other.timetable);
        self.active = other.active;
        self.resumed = other.resumed;
        self.groups.extend(other.groups.into_iter().filter(|(name, _)| self.late_groups.contains_key(name)));
    }

    /// The faults that wait for steps of nodes.
    pub fn step_faults(&self) -> Vec<StepFault> {
        let waiting = |step: PlanStep| {
            let PlanStep::Begin(id) = step else { return None };
            let rule = self.rule(id);
            let (step, node) = (rule.before_step?, rule.stepping_node()?);
            Some(StepFault { id, at: rule.when.start(), node, step, fault: self.choose_targets(id, &[]) })
        };
        self.timetable.pending().filter_map(waiting).collect()
    }

    /// Makes a fault the next one that is due, because its node has reached the step.
    pub fn reach_step(&mut self, id: OccurrenceId) {
        self.timetable.bring_forward(&self.rules, id);
    }

    /// The nodes that have a second instance.
    pub fn twins(&self) -> &[Twin] {
        &self.twins
    }

    /// The starts and stops that the rules `join` and `leave` give; `None`: the script has no such rule.
    pub fn churn(&self) -> Option<&ChurnSchedule> {
        self.churn.as_ref()
    }

    /// Seed of the random choices.
    pub fn seed(&self) -> Seed {
        self.seed
    }

    /// Whether the script has no faults.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty() && self.churn.is_none()
    }

    /// Time of the next beginning or end; `None`: there are no more.
    pub fn next_at(&self) -> Option<Duration> {
        self.timetable.next().map(|(at, _)| at)
    }

    /// The rule of an occurrence.
    pub fn rule(&self, id: OccurrenceId) -> &FaultRule {
        &self.rules[self.rule_index(id)]
    }

    /// All rules except joins and leaves.
    pub fn rules(&self) -> &[FaultRule] {
        &self.rules
    }

    /// The index of an occurrence's rule in [`FaultPlan::rules`].
    pub fn rule_index(&self, id: OccurrenceId) -> usize {
        self.timetable.occurrence(id).rule as usize
    }

    /// When an occurrence begins and ends.
    pub fn period(&self, id: OccurrenceId) -> (Duration, Option<Duration>) {
        let Occurrence { from, to, .. } = self.timetable.occurrence(id);
        (from, to)
    }

    pub fn population(&self) -> u32 {
        self.population
    }

    /// Whether an occurrence ends before the run does.
    pub fn ends(&self, id: OccurrenceId) -> bool {
        self.timetable.occurrence(id).to.is_some()
    }

    /// The faults that last at present.
    pub fn active(&self) -> &ActiveFaults<OccurrenceId> {
        &self.active
    }

    /// Returns the next beginning or end that is due at `now`. `live` lists the live nodes in ascending
    /// order. The caller repeats the call until it returns `None`, so that each fault sees the effect of the
    /// one before. A fault with an open [question](FaultPlan::question) holds the others up.
    pub fn due(&mut self, now: Duration, live: impl FnOnce() -> Vec<u32>) -> Option<FaultEvent> {
        loop {
            let (at, step) = self.timetable.next().filter(|(at, _)| *at <= now)?;
            if self.question(now).is_some() {
                return None;
            }
            self.timetable.advance(&self.rules);
            match step {
                PlanStep::Begin(id) => {
                    let fault = match self.chosen.get(&id) {
                        Some(chosen) => chosen.clone(),
                        None if self.chooses_live_nodes(id) => self.choose_targets(id, &live()),
                        None => self.choose_targets(id, &[]),
                    };
                    self.selected.clear();
                    if !fault.is_momentary() {
                        self.active.insert(id, fault.clone());
                    }
                    return Some(FaultEvent::Begin(id, fault));
                }
                PlanStep::End(id) => {
                    if let Some(fault) = self.active.remove(id) {
                        if matches!(fault, Fault::Pause(_)) {
                            if self.resumed.last().is_some_and(|(earlier, _)| *earlier != at) {
                                self.resumed.clear();
                            }
                            self.resumed.push((at, fault.clone()));
                        }
                        return Some(FaultEvent::End(id, fault));
                    }
                }
            }
        }
    }

    /// Listing the live nodes for every rule would take quadratic time in a script with a rule for each node.
    fn chooses_live_nodes(&self, id: OccurrenceId) -> bool {
        let sets = self.rule(id).fault.targets();
        sets.iter().any(|set| matches!(set, NodeSelector::Random(..) | NodeSelector::Where(..)))
    }

    /// Chooses the nodes of an occurrence.
    fn choose_targets(&self, id: OccurrenceId, live: &[u32]) -> Fault {
        self.choose_targets_of(self.timetable.occurrence(id), id.0, live)
    }

    fn choose_targets_of(&self, occurrence: Occurrence, number: u32, live: &[u32]) -> Fault {
        let fault = &*self.with_selected_nodes(&self.rules[occurrence.rule as usize].fault);
        let (mut purpose, mut live) = (Purpose::FaultTargets(number), Cow::from(live));
        // Access links are scheduled before the run, so neither the live nodes nor faults that are added later may matter.
        if let Fault::Access(NodeSelector::Random(..), _, rate) = fault {
            let from = occurrence.from.as_nanos() as u64;
            let rate = if let LinkRate::Constant(rate) = rate { *rate } else { 0 };
            (purpose, live) = (Purpose::LinkTargets { from, rate }, (1..=self.population).collect());
        }
        let (mut random, live) = (self.seed.stream(purpose), &*live);
        let sets = fault.targets();
        let mut drawn: Vec<Option<NodeSet>> = Vec::new();
        let mut taken = BTreeSet::new();
        let fixed = |set: &NodeSelector| !matches!(set, NodeSelector::Random(..) | NodeSelector::Rest);
        for set in sets.iter().filter(|set| fixed(set)) {
            if let NodeSet::Numbers(nodes) = self.choose(set, live, &mut random) {
                taken.extend(nodes);
            }
        }
        for set in &sets {
            let nodes = match set {
                NodeSelector::Rest => None,
                NodeSelector::Random(..) => {
                    let free: Vec<u32> = live.iter().copied().filter(|node| !taken.contains(node)).collect();
                    Some(self.choose(set, &free, &mut random))
                }
                set => Some(self.choose(set, live, &mut random)),
            };
            if let Some(NodeSet::Numbers(nodes)) = &nodes {
                taken.extend(nodes);
            }
            drawn.push(nodes);
        }
        let rest = || NodeSet::Numbers((1..=self.population).filter(|node| !taken.contains(node)).collect());
        let mut drawn = drawn.into_iter().map(|nodes| nodes.unwrap_or_else(rest));
        let chosen = fault.try_map(|_| drawn.next().ok_or(()));
        let mut chosen = chosen.expect("every set of a fault is mapped in the order of `targets`");
        if let Fault::Twin(nodes, twins) = &mut chosen {
            twins.extend(self.twins.iter().filter(|pair| nodes.contains(pair.node)).map(|pair| pair.twin));
        }
        chosen
    }

    /// Chooses the nodes of a selector other than `rest`. Random nodes come from `from`, which for `where` are those that match.
    fn choose(&self, set: &NodeSelector, from: &[u32], random: &mut SplitMix64) -> NodeSet {
        match set {
            NodeSelector::All | NodeSelector::Rest => NodeSet::All,
            NodeSelector::Numbers(ranges) => {
                NodeSet::Numbers(ranges.iter().flat_map(|&(from, to)| from..=to).collect())
            }
            NodeSelector::Named(name) => self.groups.get(name).cloned().unwrap_or(NodeSet::All),
            NodeSelector::Where(nodes, _) => match **nodes {
                NodeSelector::Random(..) => self.choose(nodes, from, random),
                _ => NodeSet::numbers(from.iter().copied()),
            },
            NodeSelector::Random(quantity, group) => {
                let mut from = from.to_vec();
                if let Some(members) = group.as_ref().and_then(|name| self.groups.get(name)) {
                    from.retain(|node| members.contains(*node));
                }
                let there = from.len();
                let count = match *quantity {
                    NodeAmount::Nodes(count) => count.round(),
                    // A percentage chooses at least one node: a fault of the script always has an effect.
                    NodeAmount::Percent(percent) if percent > 0.0 => {
                        (percent / 100.0 * there as f64).round().max(1.0)
                    }
                    NodeAmount::Percent(_) => 0.0,
                };
                let count = (count as usize).min(there);
                for index in 0..count {
                    let other = index + random.below((there - index) as u32) as usize;
                    from.swap(index, other);
                }
                from.truncate(count);
                NodeSet::Numbers(from.into_iter().collect())
            }
        }
    }
}
