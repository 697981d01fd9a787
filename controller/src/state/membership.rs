//! Sends the list of live nodes to the splayds of a job. Changes are batched. The larger the job,
//! the longer the interval, so that the traffic stays limited.
//!
//! Changes within 0.2 s are batched. Every splayd of the job gets the complete list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use splay_model::churn::{ChurnEvent, NodeAction};
use splay_protocol::api::{InstanceState, JobState};
use splay_protocol::session::{Ending, LiveNodes, ToSplayd, encode};

use super::*;

/// Changes within this time go out together.
const BATCH_WINDOW: Micros = 200_000;

/// An instance may seem to start this much earlier than planned, because its machine has another clock.
const CLOCK_SLACK: Micros = 100_000;

/// Shortest time between two updates of a job.
const MIN_UPDATE_INTERVAL: Micros = 1_000_000;

/// Bytes per second that updates of a job may take, over all splayds. Large updates are therefore
/// rarer.
const MAX_UPDATE_BYTES_PER_SECOND: u64 = 4 << 20;

/// State of a job's membership updates.
#[derive(Debug, Clone, Default)]
pub struct MembershipUpdates {
    /// Live positions in the last update; `None`: splayds only know the initial positions.
    last_sent: Option<Vec<(u32, u32)>>,
    /// True if live positions may have changed.
    live_changed: bool,
    /// True if addresses have changed.
    nodes_changed: bool,
    /// Earliest time of the next update.
    next_us: Micros,
}

/// A longer node list is compressed once for all splayds.
const MAX_UNCOMPRESSED_LIST_BYTES: usize = 2048;

impl State {
    /// Schedules an update. With `nodes`, addresses have changed too.
    pub(super) fn membership_changed(&mut self, now: Micros, id: &str, nodes: bool) {
        let Some(job) = self.jobs.get_mut(id).filter(|job| job.progress.start_at_us.is_some()) else {
            return;
        };
        let updates = &mut job.updates;
        if !updates.live_changed {
            updates.live_changed = true;
            updates.next_us = updates.next_us.max(now + BATCH_WINDOW);
        }
        updates.nodes_changed |= nodes;
        let at = updates.next_us;
        self.set_timer(at, Timer::Job(id.to_owned()));
    }

    /// Returns the live positions. Under churn they are in the order of their starts, as in a local run.
    fn live_nodes(job: &Job) -> LiveNodes {
        let initial = job.churn.as_ref().map(|replay| churn::initial_positions(replay.schedule()));
        let is_up = |position: &u32| {
            job.seat(*position).is_some_and(|(_, _, seat)| match seat.state {
                InstanceState::Running => true,
                InstanceState::Ended => false,
                // Instances that start together count as live before their reports arrive.
                InstanceState::Waiting => initial.as_ref().is_none_or(|initial| initial.contains(position)),
            })
        };
        let mut positions: Vec<u32> = (1..=job.instances()).filter(is_up).collect();
        let starts = State::last_starts(job);
        positions.sort_by_key(|position| starts.get(position));
        LiveNodes::new(job.spec.id.clone(), job.progress.membership_updates + 1, positions)
    }

    /// By position: the index of the churn event that has started its present instance. The replay runs ahead of the instances, so
    /// it may already hold their next starts.
    fn last_starts(job: &Job) -> BTreeMap<u32, usize> {
        let (Some(replay), Some(start)) = (&job.churn, job.progress.start_at_us) else {
            return BTreeMap::new();
        };
        let has_happened = |event: &ChurnEvent| {
            let started = job.seat(event.node).and_then(|(_, _, seat)| seat.started_us).unwrap_or(start);
            event.action == NodeAction::Start && churn::step_time(start, event.at) <= started + CLOCK_SLACK
        };
        let events = replay.schedule().events()[..replay.processed()].iter().enumerate();
        events.filter(|(_, event)| has_happened(event)).map(|(index, event)| (event.node, index)).collect()
    }

    /// Returns the positions that are live at the job's start.
    fn initial_runs(job: &Job) -> Vec<(u32, u32)> {
        let positions: BTreeSet<u32> = match &job.churn {
            Some(replay) => churn::initial_positions(replay.schedule()).into_iter().collect(),
            None => (1..=job.instances()).collect(),
        };
        LiveNodes::new(String::new(), 0, positions).up
    }

    /// Sends an update, if something has changed and the time has come.
    pub(super) fn send_membership(&mut self, now: Micros, id: &str) {
        let Some(job) = self.jobs.get_mut(id).filter(|job| job.updates.live_changed) else { return };
        if job.progress.state != JobState::Running || now < job.updates.next_us {
            return;
        }
        let live = State::live_nodes(job);
        let updates = std::mem::take(&mut job.updates);
        let before = updates.last_sent.unwrap_or_else(|| State::initial_runs(job));
        let same = before == live.up && !updates.nodes_changed;
        job.updates.last_sent = Some(live.up.clone());
        if same {
            return;
        }
        if updates.nodes_changed {
            self.send_node_lists(id, None);
        }
        let job = self.jobs.get_mut(id).expect("it was there above");
        job.progress.membership_updates += 1;
        self.changed.progress.insert(id.to_owned());
        let bytes = self.send_live_message(id, live, None)
            + if updates.nodes_changed { 40 * self.jobs[id].seat_index.len() as u64 } else { 0 };
        let hosts = self.jobs[id].active_hosts().count() as u64;
        let pause = hosts.saturating_mul(bytes).saturating_mul(1_000_000) / MAX_UPDATE_BYTES_PER_SECOND;
        if let Some(job) = self.jobs.get_mut(id) {
            job.updates.next_us = now + pause.max(MIN_UPDATE_INTERVAL);
        }
    }

    /// Sends the live nodes to one splayd, which was offline or has a new instance.
    pub(super) fn send_live_nodes(&mut self, id: &str, splayd: &str) {
        let Some(job) = self.jobs.get(id).filter(|job| job.progress.membership_updates > 0) else { return };
        let live = LiveNodes { number: job.progress.membership_updates, ..State::live_nodes(job) };
        self.send_live_message(id, live, Some(splayd));
    }

    /// Returns the size of the message.
    fn send_live_message(&mut self, id: &str, live: LiveNodes, only: Option<&str>) -> u64 {
        let bytes: Arc<[u8]> = encode(&ToSplayd::Live(live)).into();
        self.send_to_hosts(id, only, &bytes);
        bytes.len() as u64
    }

    /// Sends the same message to all online splayds of a job, or to one of them.
    pub(super) fn send_to_hosts(&mut self, id: &str, only: Option<&str>, bytes: &Arc<[u8]>) {
        for (splayd, host) in self.jobs[id].active_hosts() {
            let online = self.splayds.get(splayd).is_some_and(|splayd| splayd.state == SplaydState::Online);
            if online && host.phase >= HostPhase::Listed && only.is_none_or(|only| only == splayd) {
                self.actions.push(Action::SendEncoded(splayd.clone(), bytes.clone()));
            }
        }
    }

    /// Sends the node list to some or all splayds of a job.
    pub(super) fn send_node_lists(&mut self, id: &str, only: Option<&BTreeSet<String>>) {
        let job = &self.jobs[id];
        let address = |splayd: &str| {
            self.splayds.get(splayd).map(|splayd| splayd.address().to_owned()).unwrap_or_default()
        };
        let nodes = encode(&job.nodes(address));
        let long = Some(&nodes).filter(|nodes| nodes.len() > MAX_UNCOMPRESSED_LIST_BYTES);
        let head = Arc::new(SharedNodeList {
            job: id.to_owned(),
            packed: long.and_then(|nodes| zstd::bulk::compress(nodes, 3).ok()),
            nodes,
            list_type: job.spec.submission.list_type,
            list_size: job.spec.submission.list_size,
        });
        let online =
            |splayd: &str| self.splayds.get(splayd).is_some_and(|splayd| splayd.state == SplaydState::Online);
        let receivers = job.active_hosts().filter(|(_, host)| host.phase >= HostPhase::Listed);
        for (splayd, host) in
            receivers.filter(|(splayd, _)| only.is_none_or(|only| only.contains(*splayd)) && online(splayd))
        {
            let positions = host
                .seats
                .iter()
                .filter(|(_, seat)| seat.position > 0)
                .map(|(number, seat)| (*number, seat.position))
                .collect();
            self.actions.push(Action::SendNodes(splayd.clone(), head.clone(), positions));
        }
    }
}

/// True if an instance has ended, though the schedule may say that it is live.
pub(super) fn has_ended(job: &Job, position: u32) -> bool {
    job.seat(position).is_none_or(|(_, _, seat)| {
        seat.state == InstanceState::Ended
            && !matches!(seat.ending, Some(Ending::Churn | Ending::Stopped) | None)
    })
}
