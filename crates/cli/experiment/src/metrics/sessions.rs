//! sessions.csv: when each node of a run was up. A successful run doesn't keep its events, so this table is made from them when
//! the run is stored.
//!
//! The sessions follow the definition of a live node: churn, faults and `cli.crash` end them, whereas a program that exits by itself only
//! leaves a mark in the column `exit`.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_report::EndReason;
use splay_reporters::measures::CRASHED;
use splay_reporters::results::ReadError;
use splay_reporters::summary::Summary;

use crate::metrics::events;

pub const NAME: &str = "sessions.csv";

pub const COLUMNS: &str = "instance,start,end,exit";

/// A row of the table. Times are in seconds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Session {
    pub instance: u32,
    pub start: f64,
    /// `None`: it lasted until the end of the run.
    pub end: Option<f64>,
    /// When the program exited by itself.
    pub exit: Option<f64>,
}

/// The lines of events.jsonl that matter here.
#[derive(Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
enum Event {
    Started { at: f64, instance: u32 },
    Ended { at: f64, instance: u32, ending: Ending },
    Churn { at: f64, instance: u32, action: String },
    Stopping {},
}

#[derive(Deserialize)]
struct Ending {
    reason: String,
}

/// A sample, which may mark the time at which `cli.crash` ended an instance.
#[derive(Deserialize)]
pub struct Mark {
    seconds: f64,
    instance: u32,
    measure: String,
}

/// Writes the table of a run that has just ended.
pub fn write(
    results: &Path,
    summary: Option<&Summary>,
    samples: impl Fn() -> Result<Vec<Mark>, ReadError>,
) -> Result<(), Failure> {
    let (mut sessions, changes) =
        match (events::read(results, &["started", "ended", "churn", "stopping"])?, summary) {
            (Some(events), _) => sessions(events),
            // Other machines don't send the events of a run without a script, in which no node goes down.
            (None, Some(summary)) => (whole_sessions(summary), Vec::new()),
            (None, None) => return Ok(()),
        };
    if sessions.iter().any(|session| session.exit.is_some()) {
        for crash in samples()?.iter().filter(|sample| sample.measure == CRASHED) {
            // They are sorted by instance and start.
            let begun =
                sessions.partition_point(|one| (one.instance, one.start) <= (crash.instance, crash.seconds));
            if let Some(session) = sessions[..begun].last_mut().filter(|one| one.instance == crash.instance) {
                (session.end, session.exit) = (Some(crash.seconds), None);
            }
        }
    }
    events::write_rows(&results.join(NAME), while_online(sessions, changes))
}

fn whole_sessions(summary: &Summary) -> Vec<Session> {
    let whole = |instance| Session { instance, start: 0.0, end: None, exit: None };
    let mut sessions: BTreeMap<u32, Session> = (1..=summary.instances).map(|one| (one, whole(one))).collect();
    for node in &summary.per_instance {
        let Some(start) = node.started_at else {
            sessions.remove(&node.instance);
            continue;
        };
        let (end, exit) = match node.ending {
            Some(EndReason::Stopped | EndReason::Lost) if summary.stopped_by.is_some() => (None, None),
            Some(EndReason::Stopped | EndReason::Lost) => (node.ended_at, None),
            _ => (None, node.ended_at),
        };
        sessions.insert(node.instance, Session { instance: node.instance, start, end, exit });
    }
    sessions.into_values().collect()
}

/// An instance, a time, and whether the instance then comes online or goes offline.
type Connectivity = (u32, f64, bool);

/// The events of each instance are in order, although those of different machines need not be.
fn sessions(events: Vec<Event>) -> (Vec<Session>, Vec<Connectivity>) {
    let mut nodes: BTreeMap<u32, Vec<Session>> = BTreeMap::new();
    // A testbed reports these apart from the other events, so they are applied last.
    let mut connectivity = Vec::new();
    let mut is_stopping = false;
    for event in events {
        let (at, instance, is_exit) = match event {
            Event::Started { at, instance } => {
                let own = nodes.entry(instance).or_default();
                if let Some(earlier) = own.last_mut() {
                    earlier.end.get_or_insert(at);
                }
                own.push(Session { instance, start: at, end: None, exit: None });
                continue;
            }
            Event::Stopping {} => {
                is_stopping = true;
                continue;
            }
            Event::Ended { .. } if is_stopping => continue,
            Event::Churn { action, .. } if action == "start" => continue,
            Event::Churn { at, instance, action } if action == "offline" || action == "online" => {
                connectivity.push((instance, at, action == "online"));
                continue;
            }
            Event::Churn { at, instance, .. } => (at, instance, false),
            Event::Ended { at, instance, ending } => {
                (at, instance, !["stopped", "lost"].contains(&ending.reason.as_str()))
            }
        };
        let latest = nodes.get_mut(&instance).and_then(|own| own.last_mut());
        match latest.filter(|session| session.end.is_none() && session.start <= at) {
            Some(session) if is_exit => session.exit = Some(at),
            Some(session) => session.end = Some(at),
            None => {}
        }
    }
    (nodes.into_values().flatten().collect(), connectivity)
}

fn while_online(sessions: Vec<Session>, connectivity: Vec<Connectivity>) -> Vec<Session> {
    let mut nodes: BTreeMap<u32, Vec<Session>> = BTreeMap::new();
    for session in sessions {
        nodes.entry(session.instance).or_default().push(session);
    }
    let mut offline_since = BTreeMap::new();
    for (instance, at, is_online) in connectivity {
        if !is_online {
            offline_since.entry(instance).or_insert(at);
        } else if let Some(since) = offline_since.remove(&instance) {
            leave_out(nodes.entry(instance).or_default(), since, Some(at));
        }
    }
    for (instance, since) in offline_since {
        leave_out(nodes.entry(instance).or_default(), since, None);
    }
    nodes.into_values().flatten().collect()
}

/// Cuts a period out of a node's sessions. Without an end, the period lasts for the rest of the run.
fn leave_out(sessions: &mut Vec<Session>, from: f64, to: Option<f64>) {
    let first = sessions.partition_point(|session| session.end.is_some_and(|end| end <= from));
    for session in sessions.split_off(first) {
        if session.start < from {
            sessions.push(Session {
                end: Some(from),
                exit: session.exit.filter(|at| *at <= from),
                ..session
            });
        }
        if let Some(to) = to.filter(|to| session.end.is_none_or(|end| end > *to)) {
            let start = session.start.max(to);
            sessions.push(Session { start, exit: session.exit.map(|at| at.max(start)), ..session });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offline_node_is_between_sessions() {
        let churn = |at, action: &str| Event::Churn { at, instance: 1, action: action.to_owned() };
        let started = |at| Event::Started { at, instance: 1 };
        let crash = Event::Ended { at: 5.0, instance: 1, ending: Ending { reason: "stopped".to_owned() } };
        let mut events = vec![started(0.0), crash, started(6.0)];
        for (from, to) in [(1.0, 2.0), (4.0, 7.0)] {
            events.extend([churn(from, "offline"), churn(to, "online")]);
        }
        events.push(churn(9.0, "offline"));
        let (whole, connectivity) = sessions(events);
        let periods = Vec::from_iter(
            while_online(whole, connectivity).iter().map(|session| (session.start, session.end)),
        );
        assert_eq!(periods, [(0.0, Some(1.0)), (2.0, Some(4.0)), (7.0, Some(9.0))]);
    }
}
