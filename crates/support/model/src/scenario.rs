//! The churn and faults of a run together. Pure: an engine passes the time and its live instances, and gets
//! [`Order`]s. `splay sim` carries them out in virtual time, `splay run` on real sockets.

mod conditions;
mod fault_plan;
mod named_churn;
mod on_testbed;
mod rates;
#[cfg(test)]
mod tests;
mod twins;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub use conditions::MachineConditions;
pub use fault_plan::{FaultEvent, FaultPlan, OccurrenceId, Question, StepFault};
pub use on_testbed::TestbedFaults;
pub use twins::Twin;

use crate::churn::{ChurnEvent, ChurnProgress, ChurnSchedule, LiveSet, NodeAction};
use crate::departure::Departure;
use crate::faults::{CrashMode, Effect, Fault, Targets};

/// The churn and faults of a run.
#[derive(Debug, Clone, Default)]
pub struct ScenarioConfig {
    /// Starts and stops of nodes; `None`: all nodes start with the run and stay.
    pub churn: Option<ChurnSchedule>,
    /// Faults.
    pub faults: Option<FaultPlan>,
    /// Time that `job.on_stop` may take when an instance leaves gracefully.
    pub grace: Duration,
}

impl ScenarioConfig {
    /// The starts and stops, which may come from the fault script.
    pub fn schedule(&self) -> Option<&ChurnSchedule> {
        self.churn.as_ref().or_else(|| self.faults.as_ref()?.churn())
    }
}

/// A change that an engine has executed, for reports.
#[derive(Debug, Clone, PartialEq)]
pub struct ScenarioReport {
    /// Time since the start of the run.
    pub at: Duration,
    /// The change.
    pub change: ScenarioChange,
    /// For a fault, its place in the plan.
    pub occurrence: Option<OccurrenceId>,
}

/// A change that a scenario makes to a run.
#[derive(Debug, Clone, PartialEq)]
pub enum ScenarioChange {
    /// A node starts or stops.
    Churn {
        /// The event of the schedule.
        event: ChurnEvent,
        /// False if the instance to stop had ended by itself.
        applied: bool,
    },
    /// A fault begins.
    FaultBegan(Fault),
    /// A fault ends.
    FaultEnded(Fault),
}

impl From<&FaultEvent> for ScenarioChange {
    fn from(event: &FaultEvent) -> Self {
        match event {
            FaultEvent::Begin(_, fault) => ScenarioChange::FaultBegan(fault.clone()),
            FaultEvent::End(_, fault) => ScenarioChange::FaultEnded(fault.clone()),
        }
    }
}

/// The part of a scenario that is due next.
#[derive(Debug)]
pub enum Due {
    /// Churn events of one instant.
    Churn {
        /// The events, stops before starts.
        events: Vec<ChurnEvent>,
        /// The live nodes after the events, in the order of their starts.
        live: LiveSet,
        /// Number of the instant, from 0.
        instant: u64,
    },
    /// The beginning or the end of a fault.
    Fault(FaultEvent),
    /// A fault selects nodes by their state. This stays due until [`Scenario::answer`].
    Question(Question),
}

/// A step that an engine executes to follow the scenario.
#[derive(Debug, Clone, PartialEq)]
pub enum Order {
    /// Apply a fault to the network. A crash breaks the connections of its nodes.
    BeginFault(OccurrenceId, Fault),
    /// Remove a fault from the network.
    EndFault(OccurrenceId, Fault),
    /// Change the condition of a node's machine.
    SetConditions(u32, MachineConditions),
    /// Run Lua code in a new thread of an instance.
    Call(u32, String),
    /// Pause an instance.
    Suspend(u32),
    /// Continue a paused instance.
    Resume(u32),
    /// Stop an instance at once, if it is live.
    Stop(u32),
    /// Stop an instance as the end of a run does: the buffers of its files are written.
    End(u32),
    /// Let an instance leave: call its `job.on_stop`, and stop it after this time at the latest.
    Leave(u32, Duration),
    /// Start an instance. If one is live at its position, stop that first.
    Start(StartOrder),
    /// Cut a node off from the network, and suspend its instance. One that starts meanwhile is suspended too.
    Offline(u32),
    /// Connect an offline node again, and continue its instance.
    Online(u32),
    /// Cut a node off for good, and then stop its instance.
    Vanish(u32),
}

/// How an instance starts.
#[derive(Debug, Clone, PartialEq)]
pub struct StartOrder {
    /// Position of the instance.
    pub node: u32,
    /// False: the files of its earlier runs are removed first.
    pub keeps_files: bool,
    /// Condition of its machine.
    pub conditions: MachineConditions,
    /// A fault pauses the node at present.
    pub suspended: bool,
}

/// A node that is to restart once it has left is looked for this often.
pub const RESTART_INTERVAL: Duration = Duration::from_millis(1);

/// The state of a scenario while a run follows it.
#[derive(Debug)]
pub struct Scenario {
    churn: Option<ChurnProgress>,
    starts_left: usize,
    faults: Option<FaultPlan>,
    grace: Duration,
    /// Nodes that a crash has stopped, which start again when it ends.
    crashed: BTreeMap<OccurrenceId, Vec<u32>>,
    /// Nodes that start again as soon as they have left, and whether they keep their files.
    restarting: BTreeMap<u32, bool>,
}

impl Scenario {
    /// Starts a scenario at time 0.
    pub fn new(config: ScenarioConfig) -> Scenario {
        let starts = |schedule: &ChurnSchedule| {
            schedule.events().iter().filter(|event| event.action == NodeAction::Start).count()
        };
        let churn = config.churn.or_else(|| config.faults.as_ref()?.churn().cloned());
        Scenario {
            starts_left: churn.as_ref().map_or(0, starts),
            churn: churn.map(ChurnProgress::new),
            faults: config.faults,
            grace: config.grace,
            crashed: BTreeMap::new(),
            restarting: BTreeMap::new(),
        }
    }

    /// The faults, for an engine that changes them while it runs.
    pub fn faults_mut(&mut self) -> &mut Option<FaultPlan> {
        &mut self.faults
    }

    /// Whether a schedule decides which nodes are live. Without one, all nodes start with the run.
    pub fn has_churn(&self) -> bool {
        self.churn.is_some()
    }

    /// The time of the next change; `None`: there are no more.
    pub fn next_at(&self) -> Option<Duration> {
        let churn = self.churn.as_ref().and_then(ChurnProgress::next_at);
        let fault = self.faults.as_ref().and_then(FaultPlan::next_at);
        match (churn, fault) {
            (Some(churn), Some(fault)) => Some(churn.min(fault)),
            (churn, fault) => churn.or(fault),
        }
    }

    /// Whether some node is still to start, so that a run without live instances goes on.
    pub fn will_start(&self) -> bool {
        self.starts_left > 0 || !self.crashed.values().all(Vec::is_empty) || !self.restarting.is_empty()
    }

    /// Returns the next change that is due at `now`, churn before faults. The engine calls it until it returns
    /// `None`. `live` lists the nodes that have an instance, in ascending order.
    pub fn due(&mut self, now: Duration, live: impl FnOnce() -> Vec<u32>) -> Option<Due> {
        if let Some(churn) = &mut self.churn {
            let events = churn.due(now).to_vec();
            if !events.is_empty() {
                self.starts_left -= events.iter().filter(|event| event.action == NodeAction::Start).count();
                return Some(Due::Churn { events, live: churn.live().clone(), instant: churn.instant()? });
            }
        }
        let plan = self.faults.as_mut()?;
        let online = || {
            let mut nodes = live();
            if let Some(churn) = &self.churn {
                nodes.retain(|&node| !churn.is_offline(node));
            }
            nodes
        };
        plan.due(now, online).map(Due::Fault).or_else(|| plan.question(now).map(Due::Question))
    }

    /// See [`FaultPlan::answer`].
    pub fn answer(&mut self, matches: Option<Vec<u32>>) -> Option<Departure> {
        self.faults.as_mut()?.answer(matches)
    }

    /// The faults that last at present in a node.
    fn faults_in(&self, node: u32) -> impl Iterator<Item = (OccurrenceId, &Fault)> {
        let candidates = self.faults.iter().flat_map(move |plan| plan.active().of_node(node));
        candidates.filter(
            move |(_, fault)| matches!(fault.row().targets, Targets::Nodes(nodes) if nodes.contains(node)),
        )
    }

    fn is_paused(&self, node: u32) -> bool {
        self.faults_in(node).any(|(_, fault)| matches!(fault, Fault::Pause(_)))
    }

    /// Whether a crash that lasts keeps a node down.
    fn is_crashed(&self, node: u32) -> bool {
        self.faults_in(node).any(|(_, fault)| matches!(fault, Fault::Crash { .. }))
    }

    /// Whether a crash or restart has stopped a node, and is to start it again.
    pub fn awaits_start(&self, node: u32) -> bool {
        let has_stopped = |id| self.crashed.get(&id).is_some_and(|nodes| nodes.contains(&node));
        self.restarting.contains_key(&node) || self.faults_in(node).any(|(id, _)| has_stopped(id))
    }

    /// Orders the start of a node. Where the schedule or a crash keeps the node down, the order only stops it.
    pub fn start(&self, node: u32, keeps_files: bool) -> Order {
        let is_up = self.churn.as_ref().is_none_or(|churn| churn.has_instance(node));
        if !is_up || self.is_crashed(node) {
            return Order::Stop(node);
        }
        let (conditions, suspended) = (self.conditions(node), self.is_paused(node));
        Order::Start(StartOrder { node, keeps_files, conditions, suspended })
    }

    /// Returns the order for an event of churn.
    pub fn apply_churn(&mut self, event: ChurnEvent) -> Order {
        match event.action {
            _ if self.churn.as_ref().is_some_and(|churn| churn.schedule().ends_run(&event)) => {
                Order::End(event.node)
            }
            NodeAction::Stop => Order::Stop(event.node),
            NodeAction::Leave => Order::Leave(event.node, self.grace),
            NodeAction::Offline => Order::Offline(event.node),
            NodeAction::Online => Order::Online(event.node),
            NodeAction::Vanish => Order::Vanish(event.node),
            NodeAction::Start => {
                // A node that joins during its crash starts when that ends.
                let faults: Vec<OccurrenceId> = self.faults_in(event.node).map(|(id, _)| id).collect();
                for id in faults {
                    if let Some(waiting) = self.crashed.get_mut(&id)
                        && !waiting.contains(&event.node)
                    {
                        waiting.push(event.node);
                    }
                }
                self.start(event.node, true)
            }
        }
    }

    /// Returns the orders for the beginning or the end of a fault in a run of `population` nodes. `is_live`
    /// tells which nodes are live; an engine that hosts some of the nodes gets orders for those.
    pub fn apply_fault(
        &mut self,
        event: FaultEvent,
        population: u32,
        is_live: impl Fn(u32) -> bool,
    ) -> Vec<Order> {
        let (FaultEvent::Begin(id, fault) | FaultEvent::End(id, fault)) = &event;
        let (id, effect) = (*id, fault.effect());
        let mut nodes = BTreeSet::new();
        // The network carries out the faults between nodes by itself.
        if let Targets::Nodes(set) = fault.row().targets {
            nodes.extend(set.members(population));
        }
        if let Fault::Call(_, code) = fault {
            return nodes.into_iter().map(|node| Order::Call(node, code.clone())).collect();
        }
        let keeps_files = !matches!(
            fault,
            Fault::Crash { keeps_files: false, .. } | Fault::Restart { keeps_files: false, .. }
        );
        let mut orders = Vec::new();
        let begins = matches!(event, FaultEvent::Begin(..));
        let restarts = matches!(fault, Fault::Restart { .. });
        match event {
            _ if matches!(effect, Effect::Machine | Effect::AccessLink) => {}
            FaultEvent::Begin(id, fault) => orders.push(Order::BeginFault(id, fault)),
            FaultEvent::End(id, fault) => orders.push(Order::EndFault(id, fault)),
        }
        match effect {
            Effect::Packets
            | Effect::Paths
            | Effect::Sockets
            | Effect::AccessLink
            | Effect::Membership
            | Effect::Code
            | Effect::Identity => {}
            Effect::Machine => {
                orders
                    .extend(nodes.into_iter().map(|node| Order::SetConditions(node, self.conditions(node))));
            }
            Effect::Pause if begins => orders.extend(nodes.into_iter().map(Order::Suspend)),
            Effect::Pause => {
                nodes.retain(|&node| !self.is_paused(node));
                orders.extend(nodes.into_iter().map(Order::Resume));
            }
            Effect::Down(mode) if begins => {
                // A node that waits for its start is down until the last of its crashes ends.
                let waiting: Vec<u32> =
                    nodes.iter().copied().filter(|&node| self.awaits_start(node)).collect();
                nodes.retain(|&node| is_live(node));
                orders.extend(nodes.iter().map(|&node| match mode {
                    CrashMode::Gracefully => Order::Leave(node, self.grace),
                    CrashMode::Killed | CrashMode::Silently => Order::Stop(node),
                }));
                if restarts {
                    self.restarting.extend(nodes.into_iter().map(|node| (node, keeps_files)));
                } else if self.faults.as_ref().is_some_and(|plan| plan.ends(id)) {
                    nodes.extend(waiting);
                    self.crashed.insert(id, nodes.into_iter().collect());
                }
            }
            Effect::Down(_) => {
                let crashed = self.crashed.remove(&id).unwrap_or_default();
                orders.extend(crashed.into_iter().map(|node| self.start(node, keeps_files)));
            }
        }
        orders
    }

    /// Whether a node has not left yet that is to start again. [`Scenario::restart_pending`] starts it.
    pub fn has_pending_restarts(&self) -> bool {
        !self.restarting.is_empty()
    }

    /// Orders the start of each node that was to restart and has left.
    pub fn restart_pending(&mut self, is_live: impl Fn(u32) -> bool) -> Vec<Order> {
        let left: Vec<(u32, bool)> = self.restarting.extract_if(.., |node, _| !is_live(*node)).collect();
        left.into_iter().map(|(node, keeps_files)| self.start(node, keeps_files)).collect()
    }

    /// Combines the active faults of a node's machine.
    fn conditions(&self, node: u32) -> MachineConditions {
        let mut conditions = MachineConditions::default();
        for (_, fault) in self.faults_in(node) {
            conditions.add(fault);
        }
        conditions
    }
}
