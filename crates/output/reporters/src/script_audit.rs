//! Compares the rules of a run's churn and fault scripts with what the run did. Pure.
//!
//! A run whose crash was due after its end, or hit a node that had already exited, looks as if the protocol
//! had survived that crash. No engine notices, because from its point of view nothing happened. So the audit
//! knows the rules, follows the events to learn which faults began and when each node was running, and at the
//! end names the rules that had no effect.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use splay_model::churn::{ChurnEvent, ChurnSchedule, NodeAction};
use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_model::faults::{Fault, LinkRate, NodeSet};
use splay_model::quantity::{counted, short_duration_text};
use splay_model::scenario::{FaultEvent, FaultPlan, OccurrenceId};
use splay_model::script::{ChurnAction, ChurnRule, FaultRule, NodeAmount, NodeSelector, RuleTime};
use splay_overlay_svg::svg::shortened;
use splay_report::Engine;
use splay_report::event::{Event, EventKind};

/// A generated script can have thousands of rules. Beyond this number, departures of one severity are only
/// counted.
const MAX_NAMED_RULES: usize = 10;

const MAX_RULE_CHARACTERS: usize = 200;

/// Each fault lists its nodes. A rule that seems to miss more often than this gets the benefit of the doubt,
/// to save memory.
const MAX_MISSES: usize = 100;

/// Churn traces round their times to this.
const ROUNDING: Duration = Duration::from_millis(1);

/// On real machines, an instance can seem to end this long before the fault that stops it, because clocks
/// differ.
const CLOCK_ERROR: Duration = Duration::from_millis(50);

/// And it can take this long to start.
const START_DELAY: Duration = Duration::from_secs(1);

/// A rule or a trace that should make some node join or leave.
#[derive(Debug, Clone)]
pub struct AskedChurn {
    asked: String,
    /// In ascending order, each with both of its ends.
    periods: Vec<(Duration, Duration)>,
    /// `None`: joins and leaves both count.
    joins: Option<bool>,
    nodes: NodeSet,
}

impl AskedChurn {
    /// `None`: the rule only sets a parameter or the initial nodes, or stops the nodes as the end of the run
    /// does too.
    pub fn of_rule(rule: &ChurnRule) -> Option<AskedChurn> {
        let joins = match rule.action {
            _ if rule.when == RuleTime::At(Duration::ZERO) => return None,
            _ if rule.churn.is_some() => None,
            ChurnAction::Join(_) => Some(true),
            ChurnAction::Leave(..) => Some(false),
            ChurnAction::MaxPopulation(_)
            | ChurnAction::ReplacementRatio(_)
            | ChurnAction::Const
            | ChurnAction::Stop(_) => return None,
        };
        let period = match rule.when {
            RuleTime::At(at) => (at, at),
            RuleTime::During(from, to) => (from, to),
        };
        Some(AskedChurn { asked: asked_by(rule), periods: vec![period], joins, nodes: NodeSet::All })
    }

    /// `None`: the rule is no join or leave of named nodes, or only sets the initial nodes.
    pub fn of_fault(rule: &FaultRule) -> Option<AskedChurn> {
        let (ranges, joins) = match &rule.fault {
            _ if rule.when == RuleTime::At(Duration::ZERO) => return None,
            Fault::Join(NodeSelector::Numbers(ranges)) => (ranges, true),
            Fault::Leave(NodeSelector::Numbers(ranges), _) => (ranges, false),
            _ => return None,
        };
        Some(AskedChurn {
            asked: asked_by(rule),
            periods: rule.times().map(|(at, _)| (at, at)).collect(),
            joins: Some(joins),
            nodes: NodeSet::numbers(ranges.iter().flat_map(|&(first, last)| first..=last)),
        })
    }

    /// `None`: the same nodes are live throughout the trace.
    pub fn of_trace(schedule: &ChurnSchedule) -> Option<AskedChurn> {
        let first =
            schedule.events().iter().find(|event| !event.at.is_zero() && !schedule.ends_run(event))?;
        Some(AskedChurn {
            asked: format!("the churn trace first changes the nodes at {}", short_duration_text(first.at)),
            periods: vec![(first.at, Duration::MAX)],
            joins: None,
            nodes: NodeSet::All,
        })
    }
}

/// What has become of a rule of faults so far.
#[derive(Debug, Clone, Default)]
struct RuleUse {
    has_begun: bool,
    has_hit: bool,
    /// Faults whose nodes didn't seem to be running. Their starts may not have been reported yet.
    misses: Vec<(OccurrenceId, Fault)>,
    /// The first way in which its nodes differed from what the rule says.
    surprise: Option<Departure>,
}

#[derive(Debug)]
pub struct ScriptAudit {
    plan: FaultPlan,
    churn: Vec<AskedChurn>,
    engine: Engine,
    time_limit: Duration,
    /// By the index of the rule in the plan.
    uses: Vec<RuleUse>,
    /// The end of each period in which a node was running, by its number and the period's start.
    lives: BTreeMap<(u32, Duration), Duration>,
    /// The joins and leaves that took effect.
    changes: Vec<ChurnEvent>,
}

impl ScriptAudit {
    /// The plan for a testbed must have chosen its targets.
    pub fn new(plan: FaultPlan, churn: Vec<AskedChurn>, engine: Engine, time_limit: Duration) -> ScriptAudit {
        let uses = vec![RuleUse::default(); plan.rules().len()];
        ScriptAudit { plan, churn, engine, time_limit, uses, lives: BTreeMap::new(), changes: Vec::new() }
    }

    pub fn apply(&mut self, event: &Event) {
        match &event.what {
            EventKind::Started { instance } => self.begin_life(*instance, event.at),
            EventKind::Ended { instance, .. } => self.end_life(*instance, event.at),
            &EventKind::Churn { instance, action, due, applied, .. } => {
                if applied && !self.churn.is_empty() {
                    self.changes.push(ChurnEvent { at: due, action, node: instance });
                }
                // A node that joins during its crash never reports a start or an end, although the crash
                // affects it.
                if action == NodeAction::Start {
                    self.begin_life(instance, due);
                } else if !applied {
                    self.end_life(instance, due);
                }
            }
            EventKind::Fault { parsed: Some(fault), occurrence: Some(id), over: false, .. } => {
                self.begin_fault(*id, fault);
            }
            _ => {}
        }
    }

    fn open_life(&mut self, node: u32) -> Option<&mut Duration> {
        let (_, end) = self.lives.range_mut((node, Duration::ZERO)..=(node, Duration::MAX)).next_back()?;
        if *end == Duration::MAX { Some(end) } else { None }
    }

    fn begin_life(&mut self, node: u32, at: Duration) {
        if !self.uses.is_empty() && self.open_life(node).is_none() {
            self.lives.insert((node, at), Duration::MAX);
        }
    }

    fn end_life(&mut self, node: u32, at: Duration) {
        if let Some(end) = self.open_life(node) {
            *end = at;
        }
    }

    fn begin_fault(&mut self, id: OccurrenceId, fault: &Fault) {
        if self.plan.period(id).0 >= self.time_limit {
            return;
        }
        let index = self.plan.rule_index(id);
        self.uses[index].has_begun = true;
        if self.uses[index].surprise.is_none() {
            self.uses[index].surprise = surprise(self.plan.rule(id), fault, self.plan.population());
        }
        if self.uses[index].has_hit || self.hits(id, fault) || self.uses[index].misses.len() == MAX_MISSES {
            self.uses[index].has_hit = true;
        } else {
            self.uses[index].misses.push((id, fault.clone()));
        }
    }

    /// Whether enough of a fault's nodes were running for it to have an effect.
    fn hits(&self, id: OccurrenceId, fault: &Fault) -> bool {
        let (mut from, to) = self.plan.period(id);
        let mut to = if fault.is_momentary() { from } else { to.unwrap_or(Duration::MAX) };
        if self.engine != Engine::Simulator {
            from = from.saturating_sub(CLOCK_ERROR);
            to = to.saturating_add(START_DELAY);
        }
        let is_running =
            |node: u32| self.lives.range((node, Duration::ZERO)..=(node, to)).any(|(_, end)| *end >= from);
        let has_running = |nodes: &NodeSet| match nodes {
            NodeSet::All => (1..=self.plan.population()).any(is_running),
            NodeSet::Numbers(nodes) => nodes.iter().copied().any(is_running),
        };
        match fault {
            Fault::Partition(sides) => {
                let unlisted = unlisted_nodes(sides, self.plan.population());
                sides.iter().chain([&unlisted]).filter(|side| has_running(side)).count() >= 2
            }
            Fault::Crash { nodes, .. } => has_running(nodes) || self.may_prolong_crash(id),
            _ => fault.targets().into_iter().all(has_running),
        }
    }

    /// A node stays down until the last of its crashes ends.
    fn may_prolong_crash(&self, id: OccurrenceId) -> bool {
        let (at, _) = self.plan.period(id);
        let mut others = self.plan.rules().iter().enumerate();
        others.any(|(index, rule)| {
            index != self.plan.rule_index(id)
                && matches!(rule.fault, Fault::Crash { .. })
                && rule.times().any(|(from, to)| from <= at && to.is_some_and(|to| at < to))
        })
    }

    /// Returns the departures of a run whose last event was at `end`.
    pub fn conclude(mut self, end: Duration) -> Vec<Departure> {
        let end = end.min(self.time_limit);
        if self.engine == Engine::Testbed {
            // Machines report their faults only as text, and stop when they have no instances left. They all
            // follow this plan.
            let mut plan = self.plan.clone();
            while let Some(event) = plan.due(end + CLOCK_ERROR, Vec::new) {
                if let FaultEvent::Begin(id, fault) = event {
                    self.begin_fault(id, &fault);
                }
            }
        }
        self.changes.sort_unstable();
        let mut departures = Vec::new();
        for (rule, used) in self.plan.rules().iter().zip(&self.uses) {
            match self.why_fault_is_unused(rule, used, end) {
                Some(why) => departures.push(unused(asked_by(rule), why)),
                None => departures.extend(used.surprise.clone()),
            }
        }
        for churn in &self.churn {
            if let Some(why) = self.why_churn_is_unused(churn, end) {
                departures.push(unused(churn.asked.clone(), why));
            }
        }
        abridged(departures)
    }

    fn why_fault_is_unused(&self, rule: &FaultRule, used: &RuleUse, end: Duration) -> Option<String> {
        let (from, to) = rule.times().next().expect("each rule applies at least once");
        if !used.has_begun {
            // The engine has already said why a `where` selected no node.
            let was_skipped = from < end && self.plan.selects_by_state(rule);
            return if was_skipped { None } else { Some(ended_at(end)) };
        }
        if !used.has_hit && !used.misses.iter().any(|(id, fault)| self.hits(*id, fault)) {
            return Some(match rule.fault {
                Fault::Partition(_) => "all running nodes were on the same side".to_owned(),
                Fault::Restart { .. } => {
                    "none of its nodes was running; to bring crashed nodes back, give the crash a \
                     duration, such as `for 5s`"
                        .to_owned()
                }
                _ if rule.fault.is_of_nodes() => "none of its nodes was running".to_owned(),
                _ => "no node was running at one of its ends".to_owned(),
            });
        }
        let Fault::Access(_, _, LinkRate::Trace(_, Some(trace))) = &rule.fault else { return None };
        let (change, length) = (trace.first_change()?, to.unwrap_or(end).min(end).saturating_sub(from));
        if change < length {
            return None;
        }
        Some(format!(
            "the link's rate never changed: the trace first changes it after {}, and only applied for {}",
            short_duration_text(change),
            short_duration_text(length)
        ))
    }

    fn why_churn_is_unused(&self, churn: &AskedChurn, end: Duration) -> Option<String> {
        let is_asked = |change: &ChurnEvent| {
            change.at < self.time_limit
                && churn.nodes.contains(change.node)
                && churn.joins.is_none_or(|joins| joins == (change.action == NodeAction::Start))
        };
        for &(from, to) in &churn.periods {
            let first =
                self.changes.partition_point(|change| change.at + ROUNDING < from || change.at.is_zero());
            let mut within =
                self.changes[first..].iter().take_while(|change| change.at.saturating_sub(ROUNDING) <= to);
            if within.any(is_asked) {
                return None;
            }
        }
        if churn.periods.last().is_some_and(|(_, to)| *to >= end) {
            Some(ended_at(end))
        } else {
            Some("it made no node join or leave".to_owned())
        }
    }
}

/// The rules that a run is too short for, if it has no events to audit. `end` is `None` if it hasn't run yet.
pub fn unreached(rules: &[FaultRule], end: Option<Duration>, time_limit: Duration) -> Vec<Departure> {
    let mut departures = Vec::new();
    for rule in rules {
        let start = rule.when.start();
        if start >= time_limit {
            let why = format!("the time limit is {}", short_duration_text(time_limit));
            departures.push(unused(asked_by(rule), why));
        } else if let Some(end) = end.filter(|end| start > *end) {
            departures.push(unused(asked_by(rule), ended_at(end)));
        }
    }
    abridged(departures)
}

fn asked_by(rule: &impl Display) -> String {
    format!("the script has `{}`", shortened(&rule.to_string(), MAX_RULE_CHARACTERS))
}

fn ended_at(end: Duration) -> String {
    format!("the run ended at {}, before that took effect", short_duration_text(end))
}

fn unused(asked: String, why: String) -> Departure {
    Departure::warning(Cause::Request, why).although(asked).of_kind(DepartureKind::UnusedRule)
}

fn unlisted_nodes(sides: &[NodeSet], population: u32) -> NodeSet {
    NodeSet::numbers((1..=population).filter(|node| !sides.iter().any(|side| side.contains(*node))))
}

/// Finds fewer nodes than the rule asks for, or a side of a partition that it doesn't list.
fn surprise(rule: &FaultRule, fault: &Fault, population: u32) -> Option<Departure> {
    let of_rule =
        |departure: Departure| Some(departure.although(asked_by(rule)).of_kind(DepartureKind::Targets));
    for (selector, chosen) in rule.fault.targets().into_iter().zip(fault.targets()) {
        let selector = match selector {
            NodeSelector::Where(inner, _) => inner,
            _ => selector,
        };
        if let (NodeSelector::Random(NodeAmount::Nodes(asked), _), NodeSet::Numbers(nodes)) =
            (selector, chosen)
            && (1..asked.round() as usize).contains(&nodes.len())
        {
            let text = format!("it found only {} to choose from", counted(nodes.len(), "live node"));
            return of_rule(Departure::warning(Cause::Request, text));
        }
    }
    // A rule with one side obviously means it to be cut off from the rest.
    let Fault::Partition(sides) = fault else { return None };
    let unlisted = unlisted_nodes(sides, population);
    if sides.len() < 2 || unlisted == NodeSet::numbers([]) {
        return None;
    }
    let nodes = shortened(&unlisted.to_string(), MAX_RULE_CHARACTERS);
    let text =
        format!("the other nodes, {nodes}, form a further side; to cut only some links, use `drop between`");
    of_rule(Departure::note(Cause::Request, text))
}

/// Keeps the first departures of each severity, and counts the others in one more.
fn abridged(departures: Vec<Departure>) -> Vec<Departure> {
    let mut by_severity: BTreeMap<_, Vec<Departure>> = BTreeMap::new();
    for departure in departures {
        by_severity.entry(departure.severity).or_default().push(departure);
    }
    let mut kept = Vec::new();
    for (severity, mut all) in by_severity {
        if all.len() > MAX_NAMED_RULES {
            let others = all.split_off(MAX_NAMED_RULES);
            let text =
                format!("{} of the script didn't go as written either", counted(others.len(), "more rule"));
            all.push(Departure::new(severity, Cause::Request, text).of_kind(others[0].kind));
        }
        kept.extend(all);
    }
    kept
}
