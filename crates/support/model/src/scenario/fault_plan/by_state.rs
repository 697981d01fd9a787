//! Faults that select nodes by their state, as in ``crash 1 of replicas where `log:is_leader()` ``.
//!
//! The plan is pure, and can't run Lua. So when such a fault is due, the plan stops and has a [`Question`]. The engine answers
//! with the live nodes in which the expression is true, and the fault then begins as if its rule had listed the chosen ones.
//! Everything after that, from reports to the end of the fault, only sees node numbers.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use super::{FaultPlan, OccurrenceId, PlanStep};
use crate::departure::{Cause, Departure, DepartureKind};
use crate::faults::{Effect, Fault, NodeSet};
use crate::script::{FaultRule, NodeGroup, NodeSelector, RuleTime, SourceError, seconds_text};
use crate::seed::{Purpose, SplitMix64};

/// In which of the live candidates is a Lua expression true?
#[derive(Debug, Clone, PartialEq)]
pub struct Question {
    pub code: String,
    pub candidates: NodeSet,
}

/// What an answer decides.
enum Subject {
    Group(String, u64),
    /// One of the fault's sets of nodes.
    Set(usize),
}

impl FaultPlan {
    pub(super) fn depends_on_state(&self, set: &NodeSelector) -> bool {
        set.condition().is_some() || set.group().is_some_and(|name| self.late_groups.contains_key(name))
    }

    /// Whether a rule has a `where`, or names a group that has one.
    pub fn selects_by_state(&self, rule: &FaultRule) -> bool {
        rule.fault.targets().iter().any(|set| self.depends_on_state(set))
    }

    /// Returns whether the group's members are left open until a fault needs them.
    pub(super) fn define_late_group(&mut self, group: &NodeGroup, index: u64) -> Result<bool, SourceError> {
        if let Some(name) = group.nodes.group().filter(|name| self.late_groups.contains_key(*name)) {
            return Err(group
                .span
                .error(format!("`{name}` has a `where`, so it can't define another group")));
        }
        let is_late = group.nodes.condition().is_some();
        if is_late {
            self.late_groups.insert(group.name.clone(), (index, group.nodes.clone()));
        }
        Ok(is_late)
    }

    /// Rejects `where` in the rules whose nodes must be known before the run.
    pub(super) fn check_conditions(&self, rule: &FaultRule) -> Result<(), SourceError> {
        let name = match rule.fault.effect() {
            _ if !self.selects_by_state(rule) => return Ok(()),
            _ if rule.before_step.is_some() => "before step",
            Effect::AccessLink | Effect::Membership | Effect::Identity => rule.fault.name(),
            _ => return Ok(()),
        };
        Err(rule
            .span
            .error(format!("`{name}` is planned before the run, so it can't select nodes with `where`")))
    }

    /// A node that is down has no state to select it by. So a `restart` with the same `where` as an earlier crash without an end
    /// can only mean the nodes of that crash, and ends it.
    pub(super) fn end_restarted_crashes(&mut self) {
        let mut restarts = Vec::new();
        // By the text of their nodes.
        let mut open_crashes: BTreeMap<String, BTreeSet<(Duration, usize)>> = BTreeMap::new();
        for (index, rule) in self.rules.iter().enumerate() {
            match (rule.when, &rule.fault) {
                (RuleTime::At(at), Fault::Restart { nodes, keeps_files, .. })
                    if self.depends_on_state(nodes) =>
                {
                    restarts.push((at, index, nodes.to_string(), *keeps_files));
                }
                (RuleTime::At(at), Fault::Crash { nodes, .. }) if self.depends_on_state(nodes) => {
                    open_crashes.entry(nodes.to_string()).or_default().insert((at, index));
                }
                _ => {}
            }
        }
        restarts.sort_unstable();
        let mut replaced = BTreeSet::new();
        for (to, restart, nodes, keeps) in restarts {
            let Some(crashes) = open_crashes.get_mut(&nodes) else { continue };
            while let Some(&(from, crash)) = crashes.first()
                && from < to
            {
                crashes.pop_first();
                self.rules[crash].when = RuleTime::During(from, to);
                if let Fault::Crash { keeps_files, .. } = &mut self.rules[crash].fault {
                    *keeps_files &= keeps;
                }
                replaced.insert(restart);
            }
        }
        let rules = std::mem::take(&mut self.rules).into_iter().enumerate();
        self.rules = rules.filter(|(index, _)| !replaced.contains(index)).map(|(_, rule)| rule).collect();
    }

    /// The first `where` that the next fault still waits for.
    fn open_selector(&self) -> Option<(OccurrenceId, Subject, &NodeSelector)> {
        let (_, PlanStep::Begin(id)) = self.timetable.next()? else { return None };
        for (index, set) in self.rule(id).fault.targets().into_iter().enumerate() {
            if let Some(name) = set.group().filter(|name| !self.groups.contains_key(*name))
                && let Some((number, definition)) = self.late_groups.get(name)
            {
                return Some((id, Subject::Group(name.clone(), *number), definition));
            }
            if set.condition().is_some() && !self.selected.contains_key(&index) {
                return Some((id, Subject::Set(index), set));
            }
        }
        None
    }

    /// What the plan has to know before the fault that is due at `now` can begin.
    pub fn question(&self, now: Duration) -> Option<Question> {
        self.next_at().filter(|at| *at <= now)?;
        let (_, _, NodeSelector::Where(nodes, code)) = self.open_selector()? else { return None };
        let candidates = match &**nodes {
            NodeSelector::Random(_, group) => {
                group.as_ref().and_then(|name| self.groups.get(name)).cloned().unwrap_or(NodeSet::All)
            }
            nodes => self.choose(nodes, &[], &mut SplitMix64::new(0)),
        };
        Some(Question { code: code.clone(), candidates })
    }

    /// Takes the nodes that match the question, in ascending order; `None`: the engine has reported an error. Without any, the
    /// fault doesn't happen. The result warns of that, or of a choice that the author may not have expected.
    pub fn answer(&mut self, matches: Option<Vec<u32>>) -> Option<Departure> {
        let (id, subject, selector) = self.open_selector()?;
        let mut nodes = matches.clone().unwrap_or_default();
        // As without `where`, the random sets of one rule have no node in common.
        if matches!((&subject, selector), (Subject::Set(_), NodeSelector::Where(set, _)) if matches!(**set, NodeSelector::Random(..)))
        {
            nodes.retain(|node| !self.selected.values().any(|taken| taken.contains(node)));
        }
        let (from, _) = self.period(id);
        let (at, name) = (seconds_text(from), self.rule(id).fault.name());
        if nodes.is_empty() {
            let warning = format!("at {at}s, no live node matches {selector}, so the {name} doesn't happen");
            self.selected.clear();
            self.timetable.advance(&self.rules);
            return matches
                .map(|_| Departure::warning(Cause::Request, warning).of_kind(DepartureKind::UnusedRule));
        }
        let purpose = match subject {
            Subject::Group(_, number) => Purpose::FaultGroup(number),
            Subject::Set(_) => Purpose::FaultTargets(id.0),
        };
        let chosen = self.choose(selector, &nodes, &mut self.seed.stream(purpose));
        let mut warning = None;
        if chosen.members(self.population).len() < nodes.len()
            && let Some(paused) = nodes.iter().find(|node| self.has_stale_state(**node, from))
        {
            let text = format!(
                "at {at}s, {} nodes match and it chose {chosen}, although the state of node {paused} \
                 dates from before its pause",
                nodes.len()
            );
            let asked = format!("the {name} selects {selector}");
            warning = Some(
                Departure::warning(Cause::Request, text).although(asked).of_kind(DepartureKind::Targets),
            );
        }
        match subject {
            Subject::Group(name, _) => drop(self.groups.insert(name, chosen)),
            Subject::Set(index) => drop(self.selected.insert(index, chosen.members(self.population))),
        }
        warning
    }

    /// Whether a node is paused, or has had no time to run since its pause ended. A former leader still
    /// believes that it leads.
    fn has_stale_state(&self, node: u32, now: Duration) -> bool {
        let just_ended = self.resumed.iter().filter(|(at, _)| *at == now).map(|(_, fault)| fault);
        let mut faults = self.active.of_node(node).map(|(_, fault)| fault).chain(just_ended);
        faults.any(|fault| matches!(fault, Fault::Pause(nodes) if nodes.contains(node)))
    }

    /// Puts the selected nodes in place of each `where`. They leave the other sides of a partition, so that
    /// `partition leader from replicas` cuts the leader off from the other replicas.
    pub(super) fn with_selected_nodes<'a>(
        &self,
        fault: &'a Fault<NodeSelector>,
    ) -> Cow<'a, Fault<NodeSelector>> {
        let is_late: Vec<bool> = fault.targets().into_iter().map(|set| self.depends_on_state(set)).collect();
        if !is_late.contains(&true) {
            return Cow::Borrowed(fault);
        }
        let mut indices = 0..;
        let Ok(mut fault) = fault.try_map(|set| {
            let selected = indices.next().and_then(|index| self.selected.get(&index));
            Ok::<_, Infallible>(selected.map_or_else(|| set.clone(), |nodes| NodeSelector::of_sorted(nodes)))
        });
        if let Fault::Partition(sides) = &mut fault {
            let mut sides: Vec<_> = sides.iter_mut().zip(is_late).collect();
            sides.sort_by_key(|(_, is_late)| !is_late);
            let mut taken = BTreeSet::new();
            for (side, _) in sides {
                if matches!(side, NodeSelector::Numbers(_) | NodeSelector::Named(_)) {
                    let mut nodes = self.choose(side, &[], &mut SplitMix64::new(0)).members(self.population);
                    nodes.retain(|node| taken.insert(*node));
                    *side = NodeSelector::of_sorted(&nodes);
                }
            }
        }
        Cow::Owned(fault)
    }
}
