//! Compares the rules of a run's churn and fault scripts with what the run did. Pure.
//!
//! A run whose crash was due after its end, or hit a node that had already exited, looks as if the protocol
//! had survived that crash. No engine notices, because from its point of view nothing happened. So the audit
//! knows the rules, follows the events to learn which faults began and when each node was running, and at the
//! end names the rules that had no effect.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::time::Duration;

use splay_model::churn::{ChurnSchedule, NodeAction};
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
    /// The time by which a gradual join or leave has reached its number of nodes.
    complete_at: Option<Duration>,
}

impl AskedChurn {
    /// `None`: the rule only sets a parameter or the initial nodes, or stops the nodes as the end of the run
    /// does too. Or it asks for no nodes, like the control level of an experiment.
    pub fn of_rule(rule: &ChurnRule) -> Option<AskedChurn> {
        if rule.when == RuleTime::At(Duration::ZERO) {
            return None;
        }
        let joins = match rule.action {
            ChurnAction::Join(amount) if !is_zero(amount) => Some(true),
            ChurnAction::Leave(amount, _) if !is_zero(amount) => Some(false),
            _ => None,
        };
        let replaces = matches!(rule.action, ChurnAction::Sessions(_))
            || rule.churn.is_some_and(|rate| !is_zero(rate.amount));
        if joins.is_none() && !replaces {
            return None;
        }
        Some(AskedChurn {
            asked: asked_by(rule),
            periods: vec![(rule.when.start(), rule.when.last())],
            joins: if replaces { None } else { joins },
            nodes: NodeSet::All,
            complete_at: joins.is_some().then_some(rule.when.last()),
        })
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
            complete_at: None,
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
            complete_at: None,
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
    /// The crashes that have an end, by node.
    temporary_crashes: BTreeSet<(u32, OccurrenceId)>,
    /// The joins (true) and leaves that took effect after the start. Each is listed under its node, and under
    /// `None`.
    changes: BTreeSet<(Option<u32>, bool, Duration)>,
}

impl ScriptAudit {
    /// The plan for a testbed must have chosen its targets.
    pub fn new(plan: FaultPlan, churn: Vec<AskedChurn>, engine: Engine, time_limit: Duration) -> ScriptAudit {
        let uses = vec![RuleUse::default(); plan.rules().len()];
        let (lives, temporary_crashes, changes) = Default::default();
        ScriptAudit { plan, churn, engine, time_limit, uses, lives, temporary_crashes, changes }
    }

    pub fn apply(&mut self, event: &Event) {
        match &event.what {
            EventKind::Started { instance } => self.begin_life(*instance, event.at),
            EventKind::Ended { instance, .. } => self.end_life(*instance, event.at),
            &EventKind::Churn { instance, action, due, applied, .. } => {
                if applied && !self.churn.is_empty() && !due.is_zero() && due < self.time_limit {
                    let joins = action.is_join();
                    self.changes.extend([(Some(instance), joins, due), (None, joins, due)]);
                }
                // A node that joins during its crash never reports a start or an end, although the crash
                // affects it.
                if action == NodeAction::Start {
                    self.begin_life(instance, due);
                } else if !applied && !action.keeps_instance() {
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
        self.plan.list_through(id);
        if self.plan.period(id).0 >= self.time_limit {
            return;
        }
        let index = self.plan.rule_index(id);
        self.uses[index].has_begun = true;
        if let Fault::Crash { nodes, .. } = fault
            && self.plan.ends(id)
        {
            for node in nodes.members(self.plan.population()) {
                self.temporary_crashes.insert((node, id));
            }
        }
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
        let (from, to) = self.plan.period(id);
        let to = if fault.is_momentary() { from } else { to.unwrap_or(Duration::MAX) };
        let is_hit = |node: u32| {
            self.was_running(node, from, to)
                || matches!(fault, Fault::Crash { .. }) && self.awaits_recovery(node, id)
        };
        let has_running = |nodes: &NodeSet| match nodes {
            NodeSet::All => (1..=self.plan.population()).any(is_hit),
            NodeSet::Numbers(nodes) => nodes.iter().copied().any(is_hit),
        };
        let Fault::Partition(sides) = fault else { return fault.targets().into_iter().all(has_running) };
        match sides.iter().filter(|side| has_running(side)).count() {
            0 => false,
            1 => {
                let unlisted = unlisted_nodes(sides, self.plan.population());
                unlisted.into_iter().flat_map(|(first, last)| first..=last).any(is_hit)
            }
            _ => true,
        }
    }

    fn was_running(&self, node: u32, mut from: Duration, mut to: Duration) -> bool {
        if self.engine != Engine::Simulator {
            from = from.saturating_sub(CLOCK_ERROR);
            to = to.saturating_add(START_DELAY);
        }
        self.lives.range((node, Duration::ZERO)..=(node, to)).any(|(_, end)| *end >= from)
    }

    /// Whether earlier crashes still keep a node down when another begins. That one can then delay the
    /// recovery, because a node stays down until the last of its crashes ends.
    fn awaits_recovery(&self, node: u32, crash: OccurrenceId) -> bool {
        let mut recovery = Duration::ZERO;
        for &(_, earlier) in self.temporary_crashes.range((node, OccurrenceId(0))..(node, crash)) {
            if let (from, Some(to)) = self.plan.period(earlier)
                && (from < recovery || self.was_running(node, from, to))
            {
                recovery = recovery.max(to);
            }
        }
        self.plan.period(crash).0 < recovery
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
        let mut departures = Vec::new();
        for (rule, used) in self.plan.rules().iter().zip(&self.uses) {
            if asks_for_no_nodes(rule) {
                continue;
            }
            if let Some(why) = self.why_fault_is_unused(rule, used, end) {
                departures.push(unused(asked_by(rule), why));
            } else if used.has_begun {
                departures.extend(used.surprise.clone());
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

    /// Whether a node, or any node for `None`, joined or left as asked in one of the periods.
    fn has_change(&self, churn: &AskedChurn, node: Option<u32>) -> bool {
        for &(from, to) in &churn.periods {
            let (from, to) = (from.saturating_sub(ROUNDING), to.saturating_add(ROUNDING));
            for joins in [false, true] {
                if churn.joins.is_none_or(|asked| asked == joins)
                    && self.changes.range((node, joins, from)..=(node, joins, to)).next().is_some()
                {
                    return true;
                }
            }
        }
        false
    }

    fn why_churn_is_unused(&self, churn: &AskedChurn, end: Duration) -> Option<String> {
        let has_begun = match &churn.nodes {
            NodeSet::All => self.has_change(churn, None),
            NodeSet::Numbers(nodes) => nodes.iter().any(|node| self.has_change(churn, Some(*node))),
        };
        if has_begun {
            let is_cut_short = churn.complete_at.is_some_and(|at| at > self.time_limit);
            is_cut_short
                .then(|| format!("the run ended at {}, partway through that", short_duration_text(end)))
        } else if churn.periods.last().is_some_and(|(_, to)| *to >= end) {
            Some(ended_at(end))
        } else {
            Some("it made no node join or leave".to_owned())
        }
    }
}

/// The rules that are due after the time limit of a run whose events nobody will see.
pub fn unreached(rules: &[FaultRule], time_limit: Duration) -> Vec<Departure> {
    let mut departures = Vec::new();
    for rule in rules {
        if rule.when.start() >= time_limit && !asks_for_no_nodes(rule) {
            let why = format!("the time limit is {}", short_duration_text(time_limit));
            departures.push(unused(asked_by(rule), why));
        }
    }
    abridged(departures)
}

fn is_zero(amount: NodeAmount) -> bool {
    let (NodeAmount::Nodes(number) | NodeAmount::Percent(number)) = amount;
    number == 0.0
}

/// Such a rule is meant to do nothing, like the control level of an experiment.
fn asks_for_no_nodes(rule: &FaultRule) -> bool {
    let is_empty = |selector: &&NodeSelector| match without_condition(selector) {
        NodeSelector::Random(amount, _) => is_zero(*amount),
        _ => false,
    };
    rule.fault.targets().iter().any(is_empty)
}

fn without_condition(selector: &NodeSelector) -> &NodeSelector {
    match selector {
        NodeSelector::Where(inner, _) => inner,
        _ => selector,
    }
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

/// Returns ranges, so that the cost doesn't depend on the population. A script can have a rule for each node.
fn unlisted_nodes(sides: &[NodeSet], population: u32) -> Vec<(u32, u32)> {
    let mut listed: BTreeSet<u32> = BTreeSet::new();
    for side in sides {
        let NodeSet::Numbers(nodes) = side else { return Vec::new() };
        listed.extend(nodes.range(..=population));
    }
    let (mut ranges, mut next) = (Vec::new(), 1);
    for node in listed.into_iter().chain([population + 1]) {
        if next < node {
            ranges.push((next, node - 1));
        }
        next = node + 1;
    }
    ranges
}

/// Finds fewer nodes than the rule asks for, or a side of a partition that it doesn't list.
fn surprise(rule: &FaultRule, fault: &Fault, population: u32) -> Option<Departure> {
    let of_rule =
        |departure: Departure| Some(departure.although(asked_by(rule)).of_kind(DepartureKind::Targets));
    for (selector, chosen) in rule.fault.targets().into_iter().zip(fault.targets()) {
        if let (NodeSelector::Random(NodeAmount::Nodes(asked), _), NodeSet::Numbers(nodes)) =
            (without_condition(selector), chosen)
            && (1..asked.round() as usize).contains(&nodes.len())
        {
            let text = format!("it found only {} to choose from", counted(nodes.len(), "live node"));
            return of_rule(Departure::warning(Cause::Request, text));
        }
    }
    // A rule with one side obviously means it to be cut off from the rest.
    let Fault::Partition(sides) = fault else { return None };
    let unlisted = unlisted_nodes(sides, population);
    if sides.len() < 2 || unlisted.is_empty() {
        return None;
    }
    let nodes = shortened(&NodeSelector::Numbers(unlisted).to_string(), MAX_RULE_CHARACTERS);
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
