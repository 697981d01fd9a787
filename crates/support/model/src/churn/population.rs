//! The nodes of a script while it is expanded: live nodes, earlier nodes, and random choices among them.

mod pool;
mod sessions;

use std::time::Duration;

use pool::Pool;
pub(super) use sessions::SessionPeriod;

use super::NodeSession;
use crate::script::LeaveMode;
use crate::seed::SplitMix64;

/// Bounds of joining and leaving.
#[derive(Debug, Clone)]
pub(super) struct PopulationRules {
    /// Bound of the live nodes at any time, and of all nodes of the trace.
    pub max_population: u64,
    /// Probability that a joining node is new, 0 to 1.
    pub replacement_ratio: f64,
    /// Shortest time between two sessions of a node.
    pub min_offline: Duration,
    /// Let new nodes join where no node has been offline for `min_offline`.
    pub allow_creation: bool,
    /// Shortest session of a node.
    pub min_online: Duration,
    /// The nodes are the `max_population` members of a group.
    pub is_group: bool,
}

/// The reason why no node can join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NoJoin {
    /// The population has reached its maximum.
    Full,
    /// No node has been offline for `min_offline`.
    TooEarly,
}

/// The reason why no node can leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NoLeave {
    /// No node is live.
    Empty,
    /// No node has been live for `min_online`.
    TooEarly,
}

/// The nodes of a script, live and offline.
#[derive(Debug)]
pub(super) struct Population {
    rules: PopulationRules,
    numbers: SplitMix64,
    nodes: Vec<Vec<NodeSession>>,
    live: Pool,
    offline: Pool,
}

impl Population {
    /// Starts with no nodes.
    pub fn new(rules: PopulationRules, numbers: SplitMix64) -> Population {
        Population { rules, numbers, nodes: Vec::new(), live: Pool::default(), offline: Pool::default() }
    }

    /// Number of live nodes.
    pub fn live(&self) -> u64 {
        self.live.len() as u64
    }

    pub fn rules(&mut self) -> &mut PopulationRules {
        &mut self.rules
    }

    /// Returns a random instant of a period, in whole milliseconds if the period is that long.
    pub fn instant(&mut self, from: Duration, to: Duration) -> Duration {
        let length = to.saturating_sub(from);
        match length.as_millis() as u64 {
            0 => from + Duration::from_micros(self.numbers.below_u64((length.as_micros() as u64).max(1))),
            millis => from + Duration::from_millis(self.numbers.below_u64(millis)),
        }
    }

    /// Starts a node: a new one, or one that is offline.
    pub fn join(&mut self, now: Duration) -> Result<(), NoJoin> {
        if self.live() >= self.rules.max_population {
            return Err(NoJoin::Full);
        }
        let room = (self.nodes.len() as u64) < self.rules.max_population;
        let fresh = self.offline.is_empty() || self.numbers.unit() < self.rules.replacement_ratio;
        if !(fresh && room) {
            let min_offline = self.rules.min_offline;
            let rested = |since: Option<Duration>| since.is_none_or(|at| at < now && now - at >= min_offline);
            if let Some(index) = self.offline.choose(&mut self.numbers, rested) {
                let node = self.offline.remove(index);
                self.start(node, now);
                return Ok(());
            }
            if !room {
                return Err(if min_offline.is_zero() { NoJoin::Full } else { NoJoin::TooEarly });
            }
            // Without `min_offline`, the only nodes that cannot join are those that left at this instant.
            if !(min_offline.is_zero() || self.rules.allow_creation) {
                return Err(NoJoin::TooEarly);
            }
        }
        let node = self.nodes.len() as u32;
        self.nodes.push(Vec::new());
        self.start(node, now);
        Ok(())
    }

    fn start(&mut self, node: u32, now: Duration) {
        self.nodes[node as usize].push(NodeSession { start: now, end: None });
        self.live.push(node, Some(now));
    }

    /// Stops a random node.
    pub fn leave(&mut self, now: Duration, leave: LeaveMode) -> Result<(), NoLeave> {
        if self.live.is_empty() {
            return Err(NoLeave::Empty);
        }
        let min_online = self.rules.min_online;
        let settled =
            |since: Option<Duration>| since.is_some_and(|start| start < now && now - start >= min_online);
        let index = match self.live.choose(&mut self.numbers, settled) {
            Some(index) => index,
            // All nodes joined at this instant: one of them is removed from the trace.
            None if min_online.is_zero() => self.numbers.below(self.live.len() as u32) as usize,
            None => return Err(NoLeave::TooEarly),
        };
        let node = self.live.remove(index);
        self.end(node, now, leave);
        Ok(())
    }

    /// Stops all nodes.
    pub fn stop(&mut self, now: Duration, leave: LeaveMode) {
        for node in std::mem::take(&mut self.live).into_nodes() {
            self.end(node, now, leave);
        }
    }

    fn end(&mut self, node: u32, now: Duration, leave: LeaveMode) {
        self.end_session(node, now, leave);
        self.offline.push(node, ended(&self.nodes[node as usize]));
    }

    fn end_session(&mut self, node: u32, now: Duration, leave: LeaveMode) {
        let sessions = &mut self.nodes[node as usize];
        match sessions.last_mut() {
            Some(session) if session.start < now => session.end = Some((now, leave)),
            _ => drop(sessions.pop()),
        }
    }

    /// Returns the sessions of all nodes in the order of first starts. With `keeps_places`, the nodes keep their order, and
    /// include those that are never up.
    pub fn into_lines(self, keeps_places: bool) -> Vec<Vec<NodeSession>> {
        if keeps_places {
            return self.nodes;
        }
        let mut lines: Vec<_> = self.nodes.into_iter().filter(|sessions| !sessions.is_empty()).collect();
        lines.sort_by_key(|sessions| sessions[0].start);
        lines
    }
}

fn ended(sessions: &[NodeSession]) -> Option<Duration> {
    sessions.last().and_then(|session| session.end).map(|(at, _)| at)
}
