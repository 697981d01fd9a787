//! The starts and stops of a trace as one list of events.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::ChurnTrace;
use crate::script::LeaveMode;

/// A start or a stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeAction {
    /// The node crashes: its instance is stopped at once.
    Stop,
    /// The node leaves gracefully: its instance gets time for `job.on_stop`.
    Leave,
    /// The node goes offline: its instance is suspended and cut off from the network, and keeps its memory.
    Offline,
    /// The node goes offline and never returns, so its instance is stopped. Its peers can't tell the difference.
    Vanish,
    /// The node starts.
    Start,
    /// The node was offline, and its instance continues.
    Online,
}

impl NodeAction {
    /// Whether the node is live afterwards.
    pub fn is_join(self) -> bool {
        matches!(self, NodeAction::Start | NodeAction::Online)
    }

    /// Whether the node has the same instance before and afterwards.
    pub fn keeps_instance(self) -> bool {
        matches!(self, NodeAction::Offline | NodeAction::Online)
    }

    /// Whether it cuts the node off or connects it again. On real sockets, that concerns every worker.
    pub fn changes_network(self) -> bool {
        self.keeps_instance() || self == NodeAction::Vanish
    }
}

/// A start or stop of a node. Written as `{"at_us":1500000,"node":3,"action":"start"}`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChurnEvent {
    /// Time since the start of the run, to the microsecond.
    #[serde(rename = "at_us", with = "microseconds")]
    pub at: Duration,
    /// At one instant, stops come before starts.
    pub action: NodeAction,
    /// Line of the node in the trace, from 1.
    pub node: u32,
}

/// The events of a trace in the order of time; at one instant stops come before starts, then the lower node
/// comes first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChurnSchedule {
    nodes: u32,
    events: Vec<ChurnEvent>,
    /// Every session has an end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    ends_empty: bool,
}

impl ChurnSchedule {
    /// Sorts the events of a trace.
    pub fn of(trace: &ChurnTrace) -> ChurnSchedule {
        let mut events = Vec::new();
        for (node, sessions) in (1..).zip(trace.lines()) {
            let mut join = NodeAction::Start;
            for (number, session) in (1..).zip(sessions) {
                events.push(ChurnEvent { at: session.start, action: join, node });
                if let Some((at, leave)) = session.end {
                    let action = match leave {
                        LeaveMode::Crash => NodeAction::Stop,
                        LeaveMode::Graceful => NodeAction::Leave,
                        LeaveMode::Offline if number == sessions.len() => NodeAction::Vanish,
                        LeaveMode::Offline => NodeAction::Offline,
                    };
                    join = if action == NodeAction::Offline { NodeAction::Online } else { NodeAction::Start };
                    events.push(ChurnEvent { at, action, node });
                }
            }
        }
        ChurnSchedule::of_events(trace.nodes(), events)
    }

    /// Sorts events in which each node starts and stops in turn.
    pub(crate) fn of_events(nodes: u32, mut events: Vec<ChurnEvent>) -> ChurnSchedule {
        events.sort_unstable();
        let starts = events.iter().filter(|event| event.action.is_join()).count();
        ChurnSchedule { nodes, ends_empty: events.len() == 2 * starts, events }
    }

    /// Number of nodes, which is the greatest node number.
    pub fn nodes(&self) -> u32 {
        self.nodes
    }

    /// All events in their order.
    pub fn events(&self) -> &[ChurnEvent] {
        &self.events
    }

    /// Whether an event is one of the last stops, after which no node is left. They end the run, and are no crashes.
    pub fn ends_run(&self, event: &ChurnEvent) -> bool {
        self.ends_empty && event.action == NodeAction::Stop && event.at == self.end()
    }

    /// Whether any node goes offline. Real sockets then need the emulated network.
    pub fn has_offline_nodes(&self) -> bool {
        self.events.iter().any(|event| event.action.changes_network())
    }

    /// Whether no node is left after the last event.
    pub fn ends_empty(&self) -> bool {
        self.ends_empty
    }

    /// Time of the last event.
    pub fn end(&self) -> Duration {
        self.events.last().map_or(Duration::ZERO, |event| event.at)
    }
}

mod microseconds {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(at: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(at.as_micros() as u64)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        u64::deserialize(deserializer).map(Duration::from_micros)
    }
}
