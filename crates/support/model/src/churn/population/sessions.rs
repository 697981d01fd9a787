//! Plays a `sessions` rule: each node alternates between sessions and downtimes of random lengths, independently of the others.
//!
//! If every node began a fresh session with the rule, a heavy-tailed distribution would give a burst of departures that fades
//! for hours. So the nodes start in the steady state of this renewal process: the right share of them is down, and each is
//! [partway through](crate::distribution::Lengths::remaining) its session or downtime.
//!
//! No other rule acts during the period, so each node is played from the beginning to the end, without a queue of events.

use std::time::Duration;

use super::{Population, ended};
use crate::churn::NodeSession;
use crate::distribution::Lengths;
use crate::script::{SessionModel, seconds_text};

/// A trace has no shorter session or downtime.
const SHORTEST: Duration = Duration::from_micros(1);

/// A `sessions` rule, and the settings that apply to it.
pub(in crate::churn) struct SessionPeriod<'a> {
    pub model: &'a SessionModel,
    pub from: Duration,
    pub to: Duration,
    /// Probability that a new node takes the place of one whose downtime ends.
    pub new_share: f64,
    /// Playing ends early once there are more starts and stops than this.
    pub max_events: u64,
}

impl SessionPeriod<'_> {
    /// The time that many seconds after `now`; `None`: the period is over by then.
    fn after(&self, now: Duration, seconds: f64) -> Option<Duration> {
        let length = Duration::from_micros((seconds * 1e6).round() as u64).max(SHORTEST);
        Some(now + length).filter(|at| *at < self.to)
    }

    /// The end of a session or downtime that is under way when the period begins.
    fn first_change(&self, lengths: &Lengths, share: f64) -> Option<Duration> {
        self.after(self.from, lengths.remaining(share, (self.to - self.from).as_secs_f64())?)
    }
}

impl Population {
    /// Plays the whole period, and returns the number of starts and stops.
    pub fn play_sessions(&mut self, period: &SessionPeriod<'_>) -> Result<u64, String> {
        let mut up: Vec<u32> = std::mem::take(&mut self.live).into_nodes().collect();
        let mut offline: Vec<u32> = std::mem::take(&mut self.offline).into_nodes().collect();
        let down = if self.rules.is_group {
            self.divide_members(period, &mut up, &mut offline)?;
            offline.len() as u64
        } else if up.is_empty() {
            let at = seconds_text(period.from);
            return Err(format!("no node is live at {at}s: pass -n, or let nodes join before this rule"));
        } else {
            // The live nodes keep their number on average, so others have to be down.
            self.round(up.len() as f64 * (1.0 / period.model.availability() - 1.0))
        };
        if down > period.max_events {
            return Ok(down);
        }
        let mut events = 0;
        let mut places = Vec::from_iter(up.into_iter().map(|node| (Some(node), true)));
        places.extend((0..down).map(|_| (self.take_random(&mut offline), false)));
        for node in offline {
            self.offline.push(node, ended(&self.nodes[node as usize]));
        }
        for (node, is_up) in places {
            self.play_place(period, node, is_up, &mut events)?;
        }
        Ok(events)
    }

    /// Rounds up or down at random, so that the mean is exact.
    fn round(&mut self, number: f64) -> u64 {
        (number + self.numbers.unit()) as u64
    }

    fn take_random(&mut self, nodes: &mut Vec<u32>) -> Option<u32> {
        (!nodes.is_empty()).then(|| nodes.swap_remove(self.numbers.below(nodes.len() as u32) as usize))
    }

    /// Stops or starts random members of a group until the steady state's share of them is up.
    fn divide_members(
        &mut self,
        period: &SessionPeriod<'_>,
        up: &mut Vec<u32>,
        down: &mut Vec<u32>,
    ) -> Result<(), String> {
        if period.model.downtimes.is_none() {
            return Err("a group keeps its members, so add `downtimes` to say when they return".into());
        }
        while let Ok(node) = self.add_node() {
            down.push(node);
        }
        let wanted = self.round(self.nodes.len() as f64 * period.model.availability()) as usize;
        while up.len() > wanted {
            let node = self.take_random(up).expect("too many are up");
            self.end_session(node, period.from, period.model.leave);
            down.push(node);
        }
        while up.len() < wanted
            && let Some(node) = self.take_random(down)
        {
            let sessions = &mut self.nodes[node as usize];
            if ended(sessions) == Some(period.from) {
                sessions.last_mut().expect("one has ended").end = None;
            } else {
                sessions.push(NodeSession { start: period.from, end: None });
            }
            up.push(node);
        }
        Ok(())
    }

    fn add_node(&mut self) -> Result<u32, String> {
        let most = self.rules.max_population;
        if self.nodes.len() as u64 >= most {
            return Err(format!("these sessions need more than {most} nodes, the maximum"));
        }
        self.nodes.push(Vec::new());
        Ok(self.nodes.len() as u32 - 1)
    }

    /// Plays a node, and the new nodes that take its place. `node` is `None` if the first one has never been up.
    fn play_place(
        &mut self,
        period: &SessionPeriod<'_>,
        mut node: Option<u32>,
        mut is_up: bool,
        events: &mut u64,
    ) -> Result<(), String> {
        let SessionModel { sessions, downtimes, leave } = period.model;
        let first = downtimes.as_ref().filter(|_| !is_up).unwrap_or(sessions);
        let mut next = period.first_change(first, self.numbers.unit());
        while let Some(now) = next.filter(|_| *events <= period.max_events) {
            *events += 1;
            if let Some(node) = node.filter(|_| is_up) {
                self.end_session(node, now, *leave);
                next = match downtimes {
                    Some(lengths) => period.after(now, lengths.quantile(self.numbers.unit())),
                    None => Some(now),
                };
            } else {
                let is_new = downtimes.is_none() || self.numbers.unit() < period.new_share;
                if let Some(replaced) = node.take_if(|_| is_new) {
                    self.offline.push(replaced, ended(&self.nodes[replaced as usize]));
                }
                let joining = node.map_or_else(|| self.add_node(), Ok)?;
                self.nodes[joining as usize].push(NodeSession { start: now, end: None });
                node = Some(joining);
                next = period.after(now, sessions.quantile(self.numbers.unit()));
            }
            is_up = !is_up;
        }
        if let Some(node) = node {
            let own = &self.nodes[node as usize];
            match own.last().filter(|_| is_up) {
                Some(session) => self.live.push(node, Some(session.start)),
                None => self.offline.push(node, ended(own)),
            }
        }
        Ok(())
    }
}
