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
    /// The node starts.
    Start,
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
            for session in sessions {
                events.push(ChurnEvent { at: session.start, action: NodeAction::Start, node });
                if let Some((at, leave)) = session.end {
                    let action = match leave {
                        LeaveMode::Crash => NodeAction::Stop,
                        LeaveMode::Graceful => NodeAction::Leave,
                    };
                    events.push(ChurnEvent { at, action, node });
                }
            }
        }
        ChurnSchedule::of_events(trace.nodes(), events)
    }

    /// Sorts events in which each node starts and stops in turn.
    pub(crate) fn of_events(nodes: u32, mut events: Vec<ChurnEvent>) -> ChurnSchedule {
        events.sort_unstable();
        let starts = events.iter().filter(|event| event.action == NodeAction::Start).count();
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
