//! The sender's side of transfers, as a state machine without a clock or a socket.
//!
//! Each peer has one congestion window, in which the kinds of payloads take turns, each in its own [`Lane`]. So a small message
//! doesn't wait for megabytes of another kind, and a fault that drops one kind doesn't hold up the others.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;

use rustc_hash::FxHashMap;
use splay_drivers::driver::{Nanos, Window};
use splay_model::seed::SplitMix64;
use splay_model::transfer::{PART_BYTES, Receipt};

use super::Route;
use super::lane::{Action, Lane, Order};

/// An idle peer is forgotten after this long, and so is a loss.
const MEMORY: Nanos = 60_000_000_000;

struct Peer {
    window: Window,
    /// The first one has the next turn. None is empty.
    lanes: VecDeque<Lane>,
    /// Of the transfers that haven't ended.
    queued_bytes: usize,
    /// It has sent a receipt. Until then, every part asks for its own.
    has_answered: bool,
    /// When a transfer last ended.
    ended_at: Nanos,
    /// Its entry in `Sender::timers`, which may be earlier than needed.
    due: Nanos,
}

impl Peer {
    fn find(&mut self, id: u64) -> Option<(&mut Lane, usize, &mut Window)> {
        let (index, lane) = self.lanes.iter_mut().find_map(|lane| Some((lane.index(id)?, lane)))?;
        Some((lane, index, &mut self.window))
    }

    /// Fills the window.
    fn transmit(&mut self, now: Nanos, out: &mut Vec<(Route, Action)>) {
        // What a silent lane has in flight is probably lost, so it only counts against that lane.
        let answering = self.lanes.iter().filter(|lane| !lane.is_silent());
        let mut in_flight: usize = answering.map(|lane| lane.bytes_in_flight).sum();
        let (mut has_sent, mut passes, mut is_full) = (false, 0, false);
        let shares_receipts = self.has_answered && self.lanes.len() == 1;
        while passes < self.lanes.len() {
            let lane = &mut self.lanes[0];
            passes += 1;
            if let Some(part) = lane.next_part() {
                if in_flight == 0 && !lane.is_silent() {
                    self.window.resume(now);
                }
                let (own, bytes) =
                    (if lane.is_silent() { lane.bytes_in_flight } else { 0 }, lane.part_bytes(part));
                let room = self.window.room(in_flight + own);
                if bytes <= room {
                    lane.send(now, part, shares_receipts && bytes + PART_BYTES <= room, out);
                    self.window.on_sent(now, bytes);
                    (has_sent, passes) = (true, 0);
                    in_flight += if lane.is_silent() { 0 } else { bytes };
                } else {
                    is_full |= !lane.is_silent();
                }
            }
            self.lanes.rotate_left(1);
        }
        if has_sent || is_full {
            self.window.on_burst(now, in_flight, is_full);
        }
    }
}

/// The order of the hash maps has no effect.
pub struct Sender {
    /// For the caller to carry out.
    pub actions: Vec<(Route, Action)>,
    /// Gossip rarely uses a path twice, so a loss on one counts for all.
    pub lossy_until: Nanos,
    peers: FxHashMap<SocketAddr, Box<Peer>>,
    receivers: FxHashMap<u64, SocketAddr>,
    /// The transfers of calls and replies.
    by_digest: FxHashMap<(SocketAddr, u64), u64>,
    timers: BTreeSet<(Nanos, SocketAddr)>,
    random: SplitMix64,
}

impl Sender {
    pub fn new(seed: u64) -> Self {
        Sender {
            actions: Vec::new(),
            lossy_until: 0,
            peers: FxHashMap::default(),
            receivers: FxHashMap::default(),
            by_digest: FxHashMap::default(),
            timers: BTreeSet::new(),
            random: SplitMix64::new(seed),
        }
    }

    pub fn start(&mut self, now: Nanos, order: Order) {
        let (to, digest) = (order.to, order.digest);
        let peer = self.peers.entry(to).or_insert_with(|| {
            let (window, lanes) = (Window::default(), VecDeque::new());
            Box::new(Peer {
                window,
                lanes,
                queued_bytes: 0,
                has_answered: false,
                ended_at: now,
                due: Nanos::MAX,
            })
        });
        peer.queued_bytes += order.payload.len();
        let at = peer.lanes.iter().position(|lane| lane.label == order.label).unwrap_or_else(|| {
            peer.lanes.reserve_exact(1);
            peer.lanes.push_front(Lane::new(order.label.clone(), self.random.next_u64()));
            0
        });
        let lane = &mut peer.lanes[at];
        let id = lane.push(now, order);
        self.receivers.insert(id, to);
        self.by_digest.extend((digest != 0).then_some(((to, digest), id)));
        // The receiver may be back, long before the next probe is due.
        if lane.is_silent() {
            lane.probe(now, 0, &mut self.actions);
        }
        self.advance(now, to);
    }

    /// The bytes that wait for a peer, and whether any of them are getting through.
    pub fn backlog(&self, to: SocketAddr) -> (usize, bool) {
        let backlog = |peer: &Peer| (peer.queued_bytes, !peer.lanes.iter().all(Lane::is_silent));
        self.peers.get(&to).map_or((0, true), |peer| backlog(peer))
    }

    /// The latest transfer of a payload, unless it has ended.
    pub fn find(&self, to: SocketAddr, digest: u64) -> Option<u64> {
        self.by_digest.get(&(to, digest)).copied()
    }

    /// When the lane of a payload last got a receipt, unless its transfer has ended.
    pub fn heard_at(&self, to: SocketAddr, digest: u64) -> Option<Nanos> {
        let id = self.find(to, digest)?;
        Some(self.peers.get(&to)?.lanes.iter().find(|lane| lane.index(id).is_some())?.heard_at)
    }

    pub fn next_timer(&self) -> Option<Nanos> {
        self.timers.first().map(|(due, _)| *due)
    }

    /// Also tells the receiver that the transfer is still to come.
    pub fn probe(&mut self, now: Nanos, id: u64) {
        let found = self.receivers.get(&id).and_then(|to| self.peers.get_mut(to)?.find(id));
        if let Some((lane, index, _)) = found {
            lane.probe(now, index, &mut self.actions);
        }
    }

    pub fn cancel(&mut self, now: Nanos, id: u64) {
        let Some(&to) = self.receivers.get(&id) else { return };
        if let Some((lane, index, _)) = self.peers.get_mut(&to).and_then(|peer| peer.find(id)) {
            lane.end(index);
        }
        self.advance(now, to);
    }

    /// See [`Lane::flush`].
    pub fn flush(&mut self, now: Nanos, is_chosen: fn(&Lane) -> bool) {
        for (_, to) in self.timers.clone() {
            let lanes = self.peers.get_mut(&to).into_iter().flat_map(|peer| &mut peer.lanes);
            lanes.filter(|lane| is_chosen(lane)).for_each(|lane| lane.flush(now, &mut self.actions));
            self.advance(now, to);
        }
    }

    pub fn on_receipt(&mut self, now: Nanos, id: u64, receipt: &Receipt) {
        let Some(&to) = self.receivers.get(&id) else { return };
        let peer = self.peers.get_mut(&to).expect("a peer outlives its transfers");
        peer.has_answered = true;
        let (lane, _, window) = peer.find(id).expect("the transfer hasn't ended");
        lane.on_receipt(now, id, receipt, window);
        self.advance(now, to);
    }

    /// The transfer may have ended, because both copies of the part have arrived.
    pub fn on_duplicate(&mut self, now: Nanos, from: SocketAddr, part: (u64, u32)) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.window.on_spurious_loss(now, part);
            self.advance(now, from);
        }
    }

    pub fn on_timer(&mut self, now: Nanos) {
        while self.next_timer().is_some_and(|due| due <= now)
            && let Some((_, to)) = self.timers.pop_first()
        {
            let peer = self.peers.get_mut(&to).expect("a peer outlives its timer");
            peer.due = Nanos::MAX;
            if peer.lanes.is_empty() && peer.ended_at + MEMORY <= now {
                self.peers.remove(&to);
            } else {
                self.advance(now, to);
            }
        }
    }

    /// Detects losses, forgets the transfers that have ended, sends what the window allows, and sets the peer's timer.
    fn advance(&mut self, now: Nanos, to: SocketAddr) {
        let peer = self.peers.get_mut(&to).expect("the caller has found it");
        for lane in &mut peer.lanes {
            if lane.advance(now, &mut peer.window, &mut self.actions) {
                self.lossy_until = now + MEMORY;
            }
            for transfer in lane.ended.drain(..) {
                let Order { digest, route, ref payload, .. } = transfer.order;
                (peer.queued_bytes, peer.ended_at) = (peer.queued_bytes - payload.len(), now);
                self.receivers.remove(&transfer.id);
                if self.by_digest.get(&(to, digest)) == Some(&transfer.id) {
                    self.by_digest.remove(&(to, digest));
                }
                if !transfer.is_written() {
                    self.actions.push((route, Action::Dropped(payload.len())));
                } else if transfer.is_abandoned && digest == 0 {
                    self.actions.push((route, Action::Abandoned));
                }
            }
        }
        peer.lanes.retain(|lane| !lane.is_empty());
        if peer.lanes.is_empty() {
            peer.lanes.shrink_to_fit();
        }
        peer.transmit(now, &mut self.actions);
        let deadlines = peer.lanes.iter().filter_map(|lane| lane.deadline(&peer.window));
        let due = deadlines.min().unwrap_or(peer.ended_at + MEMORY);
        if due < peer.due {
            self.timers.remove(&(std::mem::replace(&mut peer.due, due), to));
            self.timers.insert((due, to));
        }
    }
}

#[cfg(test)]
mod tests;
