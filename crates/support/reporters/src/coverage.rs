//! Works out how much of a run each check has seen.
//!
//! A check that never fails may have seen almost nothing: no read was answered, most nodes never exposed a state, or the node that
//! evaluated it crashed. [`Coverage`] follows the operations, the evaluations and the nodes' lives. At the end it gives each check
//! its [`Evidence`], and adds a gap if a bare "held" would be misleading.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_history::{Phase, Tally};
use splay_model::departure::Departure;
use splay_report::checks::{Check, CheckKind, CheckState, Checks, Gap, Role, Subject};
use splay_report::evidence::Evidence;
use splay_report::{CheckReport, CoverageReport, EndReason, InstanceNumber, ResourceUsage};

use crate::attendance::Attendance;
use crate::participation::Participation;

/// A node's latest instance.
#[derive(Debug, Clone, Copy, Default)]
struct Node {
    starts: u32,
    has_lost_thread: bool,
    has_lost_main_thread: bool,
    /// It has ended because of its own error.
    has_failed: bool,
    has_stopped_early: bool,
    exposes_state: bool,
    ended_at: Option<Duration>,
}

impl Node {
    /// Whether its own error keeps it from playing a role. A server can keep an instance alive after its main thread has died.
    fn has_dropped(self, role: Role) -> bool {
        self.has_failed || role == Role::Replica && self.has_lost_main_thread && !self.exposes_state
    }
}

/// A check that the nodes take part in one by one: `check.always`, `check.eventually`, `check.reachable` or a history.
#[derive(Debug, Default)]
struct LocalCheck {
    nodes: BTreeSet<InstanceNumber>,
    /// The nodes that have invoked one of a history's operations.
    clients: BTreeSet<InstanceNumber>,
    /// When the last instance that kept it going ended, and whether a fault or churn stopped that instance.
    last_end: Option<(Duration, bool)>,
}

/// The periods in which a global condition wasn't evaluated.
#[derive(Debug, Default)]
struct Suspension {
    first_at: Duration,
    /// The number of conditions with this name that are still suspended.
    open: u32,
}

#[derive(Debug, Default)]
pub struct Coverage {
    /// By instance number.
    nodes: Vec<Node>,
    started_nodes: u32,
    live_nodes: u32,
    participation: Participation,
    /// The judge, and the state of the run when it gave its verdict.
    verdict: Option<(InstanceNumber, Evidence)>,
    /// The nodes that have ever had an error.
    troubled: BTreeSet<InstanceNumber>,
    /// The nodes that have taken part in a check in any of their lives.
    members: BTreeSet<(Role, InstanceNumber)>,
    has_recovered: bool,
    has_finished_node: bool,
    last_end: Duration,
    shutdown: Option<Duration>,
    /// Each history's operations, and the time of its last successful read.
    histories: BTreeMap<String, (Tally, Option<Duration>)>,
    local: BTreeMap<(String, CheckKind), LocalCheck>,
    /// The invariants that each live instance evaluates, and the histories that it adds to.
    ongoing: BTreeMap<InstanceNumber, BTreeSet<(String, CheckKind)>>,
    /// Each global check's latest comparison, and whether it left out most nodes.
    compared: BTreeMap<(String, CheckKind), (Evidence, bool)>,
    suspensions: BTreeMap<String, Suspension>,
}

impl Coverage {
    fn node(&mut self, instance: InstanceNumber) -> &mut Node {
        let index = instance as usize;
        self.nodes.resize(self.nodes.len().max(index + 1), Node::default());
        &mut self.nodes[index]
    }

    pub fn start(&mut self, instance: InstanceNumber) {
        let starts = self.node(instance).starts + 1;
        *self.node(instance) = Node { starts, ..Node::default() };
        self.started_nodes += u32::from(starts == 1);
        self.live_nodes += 1;
    }

    pub fn lose_thread(&mut self, instance: InstanceNumber, is_main: bool) {
        self.troubled.insert(instance);
        let node = self.node(instance);
        node.has_lost_thread = true;
        node.has_lost_main_thread |= is_main;
    }

    /// `is_early`: the instance was stopped by something other than the end of the run.
    pub fn end(
        &mut self,
        at: Duration,
        instance: InstanceNumber,
        reason: &EndReason,
        usage: &ResourceUsage,
        is_early: bool,
    ) {
        self.live_nodes = self.live_nodes.saturating_sub(1);
        self.participation.add_usage(instance, usage);
        self.last_end = self.last_end.max(at);
        self.node(instance).has_stopped_early = is_early;
        self.node(instance).ended_at = Some(at);
        let has_failed = match reason {
            EndReason::Finished => self.node(instance).has_lost_thread,
            EndReason::Lost => false,
            other => other.failed(),
        };
        if has_failed && self.shutdown.is_none() {
            self.troubled.insert(instance);
            self.node(instance).has_failed = true;
        }
        self.has_finished_node |= !has_failed && matches!(reason, EndReason::Finished | EndReason::Exit(_));
        for key in self.ongoing.remove(&instance).unwrap_or_default() {
            let check = self.local.entry(key).or_default();
            check.last_end = check.last_end.max(Some((at, is_early)));
        }
    }

    pub(crate) fn apply(&mut self, at: Duration, instance: InstanceNumber, report: &CheckReport) {
        match report {
            CheckReport::Operation { history, model, number, phase, .. } => {
                let (tally, last_read) = self.histories.entry(history.clone()).or_default();
                if tally.add(*model, instance, *number, phase) {
                    *last_read = Some(at).max(*last_read);
                }
                let key = (history.clone(), CheckKind::History);
                if matches!(phase, Phase::Ok(_)) {
                    self.add_participant(instance, key);
                } else {
                    self.local.entry(key).or_default().clients.insert(instance);
                }
            }
            CheckReport::VerdictGiven { .. } if self.live_nodes > 0 => {
                let evidence =
                    Evidence { given: Some(at), live_nodes: Some(self.live_nodes), ..Evidence::default() };
                self.verdict = Some((instance, evidence));
            }
            CheckReport::Coverage(report) => self.add(at, instance, report.clone()),
            _ => {}
        }
    }

    fn add_participant(&mut self, instance: InstanceNumber, key: (String, CheckKind)) {
        let row = key.1.row();
        if row.is_ongoing {
            self.ongoing.entry(instance).or_default().insert(key.clone());
        }
        if row.role == Some(Role::Asserter) {
            self.members.insert((Role::Asserter, instance));
        }
        self.local.entry(key).or_default().nodes.insert(instance);
    }

    fn add(&mut self, at: Duration, instance: InstanceNumber, report: CoverageReport) {
        match report {
            CoverageReport::HeldLocally { name, kind } => self.add_participant(instance, (name, kind)),
            CoverageReport::Exposing => {
                self.node(instance).exposes_state = true;
                self.has_recovered |= self.node(instance).starts > 1;
                self.members.insert((Role::Replica, instance));
            }
            CoverageReport::Withdrawn => _ = self.members.remove(&(Role::Replica, instance)),
            CoverageReport::Compared { name, kind, nodes, live, lacks_most, updates } => {
                let (evidence, is_partial) = self.compared.entry((name, kind)).or_default();
                evidence.updates = updates;
                // When the nodes finish one after another, the last comparison only has a single node. So the
                // evidence keeps the full number, with the time until which that was true.
                if !self.has_finished_node || Some(nodes) >= evidence.nodes {
                    (evidence.nodes, evidence.live_nodes, *is_partial) =
                        (Some(nodes), Some(live), lacks_most);
                    evidence.until = None;
                } else {
                    evidence.until.get_or_insert(at);
                    // A client is only known as one after its first operation, which may come after this point.
                    if Some(2 * live) > evidence.live_nodes {
                        *is_partial &= lacks_most;
                    }
                }
            }
            CoverageReport::Suspended { name } => {
                self.suspensions.entry(name).or_insert(Suspension { first_at: at, open: 0 }).open += 1;
            }
            CoverageReport::Resumed { name } => {
                let Some(suspension) = self.suspensions.get_mut(&name) else { return };
                suspension.open -= 1;
                // A condition misses nothing if its node restarts within the same instant.
                if suspension.open == 0 && suspension.first_at == at {
                    self.suspensions.remove(&name);
                }
            }
            CoverageReport::Called { function, progress } => {
                self.participation.add_call(at, function, progress)
            }
            CoverageReport::Setting { .. } => {}
            CoverageReport::ShuttingDown => self.shutdown = Some(at),
        }
    }

    /// Adds the evidence to a check that has held, along with any gap that the evidence reveals.
    pub(crate) fn qualify(&self, check: Check) -> Check {
        if check.state != CheckState::Held {
            return check;
        }
        let key = (check.name.clone(), check.kind);
        let row = check.kind.row();
        let found = match row.subject {
            Subject::Operations => self.of_history(&key),
            Subject::ExposedStates => self.of_global_check(&key),
            Subject::Answers => self.verdict.map(|(_, evidence)| (evidence, None)),
            // A later failure doesn't change the fact that a point was reached.
            Subject::Instance if row.must_be_reached => {
                self.of_local_check(&key).map(|(evidence, _)| (evidence, None))
            }
            Subject::Instance => self.of_local_check(&key),
        };
        let Some((evidence, gap)) = found else { return check };
        let of_run = || self.absent_nodes(&key).or_else(|| self.unanswered_function());
        let gap = if check.gap.is_none() { gap.or_else(of_run) } else { gap };
        let mut check = match gap {
            Some((gap, reason)) => {
                Check { reason: Some(reason), ..Check::with_gap(&check.name, check.kind, gap) }
            }
            None => check,
        };
        check.evidence = Some(Evidence { runs: 1, ..evidence });
        check
    }

    fn of_history(&self, key: &(String, CheckKind)) -> Option<(Evidence, Option<ExplainedGap>)> {
        let (tally, until) = self.histories.get(&key.0)?;
        let (clients, gap_of_clients) = self.of_local_check(key)?;
        let gap = match tally.never_succeeded() {
            _ if tally.reads == 0 => Some(explained(Gap::NoRead)),
            Some(operation) => Some((Gap::SomeOperations, format!("no `{operation}` ever succeeded"))),
            None if tally.writes == 0 => Some((Gap::SomeOperations, "no write ever succeeded".to_owned())),
            None => gap_of_clients,
        };
        let (reads, writes) = (Some(tally.reads), Some(tally.writes));
        Some((
            Evidence { reads, writes, unsuccessful: Some(tally.unsuccessful), until: *until, ..clients },
            gap,
        ))
    }

    fn of_global_check(&self, key: &(String, CheckKind)) -> Option<(Evidence, Option<ExplainedGap>)> {
        let (evidence, lacks_most) = *self.compared.get(key)?;
        let end = self.shutdown.unwrap_or(self.last_end);
        let until = self.suspensions.get(&key.0).map_or(end, |suspension| suspension.first_at);
        let stuck =
            |node| (Gap::NotRecovered, format!("node {node} never exposed a state again after restarting"));
        let gap = self
            .failure(Role::Replica)
            .or_else(|| self.stuck_replica().map(stuck))
            .or_else(|| (until < end).then(|| explained(Gap::StoppedEarly)))
            .or_else(|| lacks_most.then(|| explained(Gap::FewNodes)));
        Some((Evidence { until: Some(until.min(evidence.until.unwrap_or(until))), ..evidence }, gap))
    }

    fn of_local_check(&self, key: &(String, CheckKind)) -> Option<(Evidence, Option<ExplainedGap>)> {
        let LocalCheck { nodes, last_end, .. } = self.local.get(key)?;
        let has_stopped = last_end.is_some_and(|(at, is_early)| is_early && at < self.last_end);
        let role = key.1.row().role;
        let gap = role
            .and_then(|role| self.failure(role))
            .or_else(|| has_stopped.then(|| explained(Gap::StoppedEarly)));
        let stopped = nodes
            .iter()
            .filter_map(|&node| self.nodes.get(node as usize))
            .filter(|node| node.has_stopped_early);
        let evidence = Evidence {
            nodes: Some(nodes.len() as u32),
            stopped_nodes: (role == Some(Role::Asserter)).then(|| stopped.count() as u32),
            // The stored checks of a job don't say which nodes started.
            started_nodes: (self.started_nodes > 0).then_some(self.started_nodes),
            until: last_end.map(|(at, _)| at),
            ..Evidence::default()
        };
        Some((evidence, gap))
    }

    /// The warnings about remote functions that never worked, except for one that is the gap of a check.
    pub(crate) fn departures_of_calls(&self, checks: &Checks) -> Vec<Departure> {
        let end = self.shutdown.unwrap_or(self.last_end);
        let is_explained = checks.iter().any(|check| check.gap == Some(Gap::Unanswered));
        let explained = if is_explained { self.participation.unanswered_functions(end).next() } else { None };
        self.participation.departures(end, explained)
    }

    fn unanswered_function(&self) -> Option<ExplainedGap> {
        let function =
            self.participation.unanswered_functions(self.shutdown.unwrap_or(self.last_end)).next()?;
        Some((Gap::Unanswered, format!("no call to `{function}` was ever answered")))
    }

    fn absent_nodes(&self, key: &(String, CheckKind)) -> Option<ExplainedGap> {
        let absent = if key.1 == CheckKind::Verdict {
            self.participation.count_absent(&BTreeSet::from([self.verdict?.0]))
        } else if let Some((evidence, _)) = self.compared.get(key) {
            let gone = self.started_nodes.saturating_sub(evidence.live_nodes?);
            self.participation.count_absent(&BTreeSet::new()).min(gone as usize)
        } else {
            let LocalCheck { nodes, clients, .. } = self.local.get(key)?;
            if 2 * nodes.len() < clients.len() {
                let reason = format!(
                    "only {} of its {} clients ever completed an operation",
                    nodes.len(),
                    clients.len()
                );
                return Some((Gap::FewNodes, reason));
            }
            self.participation.count_absent(nodes)
        };
        let all = self.started_nodes as usize;
        let reason = format!(
            "{absent} of the {all} nodes never took part, and never exchanged messages with the others"
        );
        (2 * absent > all).then_some((Gap::FewNodes, reason))
    }

    pub fn attendance(&self) -> Attendance {
        Attendance { stuck: self.stuck_replica(), has_recovered: self.has_recovered }
    }

    /// A node that exposed a state in an earlier life, and runs until the end without doing so again.
    fn stuck_replica(&self) -> Option<InstanceNumber> {
        let end = self.shutdown.unwrap_or(self.last_end);
        let replicas = self.members.iter().filter(|(role, _)| *role == Role::Replica);
        replicas.map(|(_, number)| *number).find(|&number| {
            let node = self.nodes[number as usize];
            !node.exposes_state && !node.has_failed && node.ended_at.is_none_or(|at| at >= end)
        })
    }

    fn dropouts(&self, role: Role) -> impl Iterator<Item = (InstanceNumber, Node)> {
        let nodes = self.troubled.iter().map(|&number| (number, self.nodes[number as usize]));
        nodes.filter(move |(_, node)| node.has_dropped(role))
    }

    /// Names a node that its own error has removed from a check, preferably one that couldn't restart.
    fn failure(&self, role: Role) -> Option<ExplainedGap> {
        let is_member = |number| role == Role::Any || self.members.contains(&(role, number));
        let (number, node) = self
            .dropouts(role)
            .filter(|(number, _)| is_member(*number))
            .min_by_key(|(_, node)| node.starts <= 1)?;
        let (gap, when) =
            if node.starts > 1 { (Gap::RestartFailed, " after restarting") } else { (Gap::NodeFailed, "") };
        Some((gap, format!("node {number} failed{when}, and wasn't checked from then on")))
    }
}

type ExplainedGap = (Gap, String);

fn explained(gap: Gap) -> ExplainedGap {
    (gap, gap.to_string())
}
