//! Follows a schedule while time passes, and assigns its nodes to hosts. Pure: the caller passes the time.
//! Deadlines are absolute, so a late event does not delay the next ones.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::LiveSet;
use super::schedule::{ChurnEvent, ChurnSchedule, NodeAction};

/// The position in a schedule, and the nodes that are live there.
#[derive(Debug, Clone)]
pub struct ChurnProgress {
    schedule: Arc<ChurnSchedule>,
    /// Index of the next event.
    next: usize,
    /// Number of different times among the earlier events.
    instants: u64,
    /// By node: index of the event that started it; `None`: it is not live.
    started_by: Vec<Option<usize>>,
    live: LiveSet,
    /// The nodes that are offline and will return.
    offline: BTreeSet<u32>,
}

impl ChurnProgress {
    /// Starts before the first event.
    pub fn new(schedule: impl Into<Arc<ChurnSchedule>>) -> ChurnProgress {
        let schedule = schedule.into();
        let started_by = vec![None; schedule.nodes() as usize];
        let (live, offline) = Default::default();
        ChurnProgress { schedule, next: 0, instants: 0, started_by, live, offline }
    }

    /// The schedule.
    pub fn schedule(&self) -> &ChurnSchedule {
        &self.schedule
    }

    /// Number of events that [`ChurnProgress::due`] has returned.
    pub fn processed(&self) -> usize {
        self.next
    }

    /// The number of the last instant that [`ChurnProgress::due`] has returned, from 0. It seeds random node lists.
    pub fn instant(&self) -> Option<u64> {
        self.instants.checked_sub(1)
    }

    /// The time of the next event; `None`: there are no more.
    pub fn next_at(&self) -> Option<Duration> {
        self.schedule.events().get(self.next).map(|event| event.at)
    }

    /// Returns the events of the next instant that is due at `now`, stops before starts. A late caller gets one
    /// instant per call, and nothing when all due events are done.
    pub fn due(&mut self, now: Duration) -> &[ChurnEvent] {
        let first = self.next;
        let Some(at) = self.next_at().filter(|&at| at <= now) else { return &[] };
        let rest = &self.schedule.events()[first..];
        self.next += rest.partition_point(|event| event.at == at);
        self.instants += 1;
        for index in first..self.next {
            let event = self.schedule.events()[index];
            match event.action {
                NodeAction::Offline => _ = self.offline.insert(event.node),
                NodeAction::Online => _ = self.offline.remove(&event.node),
                _ => {}
            }
            let started_by = event.action.is_join().then_some(index);
            let before = std::mem::replace(&mut self.started_by[event.node as usize - 1], started_by);
            if let Some(before) = before {
                self.live.remove(before, event.node);
            }
            if started_by.is_some() {
                self.live.add(index, event.node);
            }
        }
        &self.schedule.events()[first..self.next]
    }

    /// Whether a node is live.
    pub fn is_live(&self, node: u32) -> bool {
        self.started_by.get((node as usize).wrapping_sub(1)).is_some_and(Option::is_some)
    }

    /// Whether a node is offline and will return.
    pub fn is_offline(&self, node: u32) -> bool {
        self.offline.contains(&node)
    }

    /// Whether a node is meant to have an instance, running or suspended.
    pub fn has_instance(&self, node: u32) -> bool {
        self.is_live(node) || self.is_offline(node)
    }

    /// The live nodes in the order of their starts, so that the first one of a node list knows others.
    pub fn live(&self) -> &LiveSet {
        &self.live
    }

    /// The same as a list.
    pub fn live_nodes(&self) -> Vec<u32> {
        self.live.iter().collect()
    }
}

/// Assigns the nodes of a trace to hosts and keeps the other hosts in reserve. A host with several seats is
/// listed several times.
#[derive(Debug, Clone)]
pub struct SeatAssignment<H> {
    seats: Vec<Option<H>>,
    spares: VecDeque<H>,
}

/// The move of a node to another host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Migration<H> {
    /// Line of the node in the trace, from 1.
    pub node: u32,
    /// The host that it leaves; `None`: it had no host.
    pub from: Option<H>,
    /// The host that it gets; `None`: it waits for a host to be added.
    pub to: Option<H>,
}

/// A trace has more nodes than the hosts have seats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a trace of {nodes} nodes needs as many places on hosts, and there are {hosts}")]
pub struct TooFewHosts {
    /// Nodes of the trace.
    pub nodes: u32,
    /// Seats of all hosts.
    pub hosts: u32,
}

impl<H: Clone + PartialEq> SeatAssignment<H> {
    /// Assigns the nodes to the first hosts in their order; the other hosts are in reserve.
    pub fn new(nodes: u32, hosts: impl IntoIterator<Item = H>) -> Result<SeatAssignment<H>, TooFewHosts> {
        let mut hosts: VecDeque<H> = hosts.into_iter().collect();
        if hosts.len() < nodes as usize {
            return Err(TooFewHosts { nodes, hosts: hosts.len() as u32 });
        }
        let spares = hosts.split_off(nodes as usize);
        Ok(SeatAssignment { seats: hosts.into_iter().map(Some).collect(), spares })
    }

    /// The host of a node.
    pub fn host(&self, node: u32) -> Option<&H> {
        self.seats.get((node as usize).wrapping_sub(1))?.as_ref()
    }

    /// Number of seats in reserve.
    pub fn spares(&self) -> usize {
        self.spares.len()
    }

    /// Removes a lost host and moves its nodes to hosts in reserve.
    pub fn remove_host(&mut self, host: &H) -> Vec<Migration<H>> {
        self.spares.retain(|spare| spare != host);
        let mut moved = Vec::new();
        for (node, seat) in (1..).zip(&mut self.seats) {
            if seat.as_ref() == Some(host) {
                let to = self.spares.pop_front();
                moved.push(Migration { node, from: seat.take(), to: to.clone() });
                *seat = to;
            }
        }
        moved
    }

    /// Adds one seat of a host: for a node without a host if there is one, else in reserve.
    pub fn add_seat(&mut self, host: H) -> Option<Migration<H>> {
        match (1..).zip(&mut self.seats).find(|(_, seat)| seat.is_none()) {
            Some((node, seat)) => {
                *seat = Some(host.clone());
                Some(Migration { node, from: None, to: Some(host) })
            }
            None => {
                self.spares.push_back(host);
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::ChurnTrace;
    use super::*;

    const S: fn(u64) -> Duration = Duration::from_secs;

    #[test]
    fn instants_come_one_by_one() {
        let mut progress = ChurnProgress::new(ChurnTrace::parse("0 10 20\n0\n10 20\n").unwrap().schedule());
        let due = |progress: &mut ChurnProgress, now| -> Vec<(NodeAction, u32)> {
            progress.due(S(now)).iter().map(|event| (event.action, event.node)).collect()
        };
        assert_eq!(due(&mut progress, 0), [(NodeAction::Start, 1), (NodeAction::Start, 2)]);
        assert_eq!(due(&mut progress, 9), []);
        assert_eq!((progress.next_at(), progress.live_nodes()), (Some(S(10)), vec![1, 2]));
        // Late: both instants are due, one after the other.
        assert_eq!(due(&mut progress, 30), [(NodeAction::Stop, 1), (NodeAction::Start, 3)]);
        assert_eq!(progress.live_nodes(), [2, 3]);
        assert!(progress.is_live(3) && !progress.is_live(1) && !progress.is_live(0) && !progress.is_live(4));
        assert_eq!(due(&mut progress, 30), [(NodeAction::Stop, 3), (NodeAction::Start, 1)]);
        assert_eq!((progress.live_nodes(), progress.next_at()), (vec![2, 1], None));
        assert_eq!(due(&mut progress, 99), []);
    }

    #[test]
    fn nodes_of_a_lost_host_move_to_spares() {
        let mut seats = SeatAssignment::new(3, ["a", "b", "a", "c", "b"]).unwrap();
        assert_eq!((seats.host(1), seats.host(3), seats.spares()), (Some(&"a"), Some(&"a"), 2));
        let moved = seats.remove_host(&"a");
        assert_eq!(
            moved,
            [
                Migration { node: 1, from: Some("a"), to: Some("c") },
                Migration { node: 3, from: Some("a"), to: Some("b") }
            ]
        );
        // Both places of b go; nothing is in reserve.
        let moved = seats.remove_host(&"b");
        assert_eq!(moved.iter().map(|one| (one.node, one.to)).collect::<Vec<_>>(), [(2, None), (3, None)]);
        assert_eq!(seats.add_seat("d"), Some(Migration { node: 2, from: None, to: Some("d") }));
        assert_eq!(seats.add_seat("d"), Some(Migration { node: 3, from: None, to: Some("d") }));
        assert_eq!(
            (seats.add_seat("e"), seats.spares(), seats.host(0), seats.host(9)),
            (None, 1, None, None)
        );
        assert_eq!(
            SeatAssignment::new(2, ["a"]).unwrap_err().to_string(),
            "a trace of 2 nodes needs as many places on hosts, and there are 1"
        );
    }
}
