//! Loss detection (RFC 9002) for the transfers of one kind to one peer, as a state machine without a clock or a socket.
//!
//! A lane numbers the packets that it sends. A part is lost if a later packet has been acknowledged and its own receipt is overdue.
//! If no receipts come at all, the lane sends a *probe*, whose receipt then reveals the loss.

use std::cell::OnceCell;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::rc::Rc;

use splay_drivers::driver::{Nanos, Window};
use splay_model::transfer::{Body, Datagram, Header, PART_BYTES, Receipt};

use super::{MAX_DATAGRAM_BYTES, Route};
use crate::vm::reporting::kinds::Kind;

const SECOND: Nanos = 1_000_000_000;
/// A transfer is abandoned if its receiver is silent for this long, or if it takes no part in this many rounds of repair.
const MAX_SILENCE: Nanos = 30 * SECOND;
const MAX_FRUITLESS_ROUNDS: u32 = 20;
/// Probes back off to four timeouts, within these bounds, so that a burst of losses can't swallow all of them.
const MAX_PROBE_INTERVAL: (Nanos, Nanos) = (SECOND, 4 * SECOND);
/// An unmeasured path has a timeout of a second, whereas an established connection repairs its first loss after 200 ms and a round
/// trip. So a probe follows its parts this early. It doesn't count as a timeout, because the path may just be long.
const EARLY_PROBE: Nanos = SECOND / 4;
/// Like a datagram, a message is lost if it's sent into an outage, which goes on for this long and drops this many packets.
const OUTAGE: (Nanos, u64) = (4 * SECOND, 12);
/// Once enough of them are in flight that a lost receipt doesn't stall the lane.
const PARTS_PER_RECEIPT: usize = 4;

/// A payload for one receiver.
pub struct Order {
    pub to: SocketAddr,
    pub route: Route,
    pub label: Rc<str>,
    /// Identifies a call or a reply. It's 0 for a message.
    pub digest: u64,
    pub payload: Rc<[u8]>,
    /// Is set once the receiver has confirmed the whole payload.
    pub confirmed_at: Option<Rc<OnceCell<Nanos>>>,
}

pub enum Action {
    /// A part's first copy has no kind, because its payload counts as a whole.
    Send(SocketAddr, Vec<u8>, Option<Kind>),
    /// Each part of a payload of this size has left once.
    Written(usize),
    /// The transfer has ended before that.
    Dropped(usize),
    /// The sender has given up on a message that was written, but not confirmed.
    Abandoned,
}

pub struct Transfer {
    pub id: u64,
    pub order: Order,
    pub is_abandoned: bool,
    /// The time and the lane's next packet number when it was queued.
    queued: (Nanos, u64),
    first_missing: u32,
    /// The latest packet of each part that has been sent, from `first_missing` on. `None`: the part has arrived.
    parts: VecDeque<Option<u64>>,
}

impl Transfer {
    fn next_part(&self) -> u32 {
        self.first_missing + self.parts.len() as u32
    }

    pub fn is_written(&self) -> bool {
        self.next_part() as usize * PART_BYTES >= self.order.payload.len()
    }

    fn is_missing(&self, part: u32) -> bool {
        part.checked_sub(self.first_missing).is_some_and(|index| self.parts[index as usize].is_some())
    }

    fn header(&self) -> Header<'_> {
        let Order { digest, payload, label, .. } = &self.order;
        Header { digest: *digest, total_bytes: payload.len() as u32, label }
    }

    fn action(&self, body: Body, kind: Option<Kind>) -> (Route, Action) {
        (self.order.route, Action::Send(self.order.to, Datagram { transfer: self.id, body }.encode(), kind))
    }
}

struct Packet {
    sent_at: Nanos,
    /// The numbers of its transfer and its part.
    part: (u64, u32),
    /// Zero for a probe, and once the packet is no longer in flight.
    bytes: u16,
    is_repair: bool,
}

#[derive(Default)]
pub struct Lane {
    pub label: Rc<str>,
    next_id: u64,
    /// In the order of their numbers, which is also the order of their first copies.
    transfers: VecDeque<Transfer>,
    /// The transfers that have ended, for the sender to take.
    pub ended: Vec<Transfer>,
    /// The packets from the number `first_packet` on. All earlier ones have arrived or been lost.
    packets: VecDeque<Packet>,
    first_packet: u64,
    newest_acknowledged: u64,
    /// Transfers and their parts.
    lost: VecDeque<(u64, u32)>,
    pub bytes_in_flight: usize,
    pub heard_at: Nanos,
    sent_at: Nanos,
    /// Probe timeouts since the last receipt.
    timeouts: u32,
    fruitless_rounds: u32,
    /// The parts since the last one that asked for a receipt.
    followed: usize,
}

impl Lane {
    /// Receivers tell all senders' transfers apart by their numbers, which therefore start at a random one. It's far
    /// from both ends of the range, so that the numbers before and after it exist.
    pub fn new(label: Rc<str>, random: u64) -> Self {
        Lane { label, next_id: 1 << 63 | random >> 2, ..Lane::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.transfers.is_empty()
    }

    pub fn has_messages(&self) -> bool {
        self.transfers.front().is_some_and(|first| first.order.digest == 0)
    }

    pub fn is_silent(&self) -> bool {
        self.timeouts > 0
    }

    pub fn index(&self, id: u64) -> Option<usize> {
        self.transfers.binary_search_by_key(&id, |transfer| transfer.id).ok()
    }

    fn next_packet(&self) -> u64 {
        self.first_packet + self.packets.len() as u64
    }

    fn packet(&mut self, number: u64) -> Option<&mut Packet> {
        self.packets.get_mut(number.checked_sub(self.first_packet)? as usize)
    }

    /// Queues a payload, and returns its transfer's number.
    pub fn push(&mut self, now: Nanos, order: Order) -> u64 {
        let (id, queued) = (self.next_id, (now, self.next_packet()));
        self.transfers.push_back(Transfer {
            id,
            order,
            is_abandoned: false,
            queued,
            first_missing: 0,
            parts: VecDeque::new(),
        });
        self.next_id += 1;
        id
    }

    /// The index of the transfer and the part to send next. Repairs go first.
    pub fn next_part(&mut self) -> Option<(usize, u32)> {
        while let Some(&(id, part)) = self.lost.front() {
            match self.index(id) {
                Some(index) if self.transfers[index].is_missing(part) => return Some((index, part)),
                _ => self.lost.pop_front(),
            };
        }
        let index = self.transfers.partition_point(Transfer::is_written);
        Some((index, self.transfers.get(index)?.next_part()))
    }

    pub fn part_bytes(&self, (index, part): (usize, u32)) -> usize {
        PART_BYTES.min(self.transfers[index].order.payload.len() - part as usize * PART_BYTES)
    }

    /// Sends the [`Lane::next_part`]. `has_room`: a further part can follow it.
    pub fn send(
        &mut self,
        now: Nanos,
        (index, part): (usize, u32),
        has_room: bool,
        out: &mut Vec<(Route, Action)>,
    ) {
        let (number, is_repair) = (self.next_packet(), self.lost.pop_front().is_some());
        let (length, transfer) = (self.part_bytes((index, part)), &mut self.transfers[index]);
        if is_repair {
            transfer.parts[(part - transfer.first_missing) as usize] = Some(number);
        } else {
            transfer.parts.push_back(Some(number));
        }
        let bytes = &transfer.order.payload[part as usize * PART_BYTES..][..length];
        let may_share = self.bytes_in_flight >= 2 * PARTS_PER_RECEIPT * PART_BYTES
            && self.followed + 1 < PARTS_PER_RECEIPT;
        let is_followed = has_room && may_share && !is_repair && !transfer.is_written();
        self.followed = if is_followed { self.followed + 1 } else { 0 };
        let body = Body::Parts { header: transfer.header(), first: part, bytes, is_followed };
        out.push(transfer.action(body, is_repair.then_some(Kind::REPAIR)));
        if !is_repair && transfer.is_written() {
            out.push((transfer.order.route, Action::Written(transfer.order.payload.len())));
        }
        self.packets.push_back(Packet {
            sent_at: now,
            part: (transfer.id, part),
            bytes: length as u16,
            is_repair,
        });
        (self.bytes_in_flight, self.sent_at) = (self.bytes_in_flight + length, now);
    }

    /// Asks for a transfer's receipt.
    pub fn probe(&mut self, now: Nanos, index: usize, out: &mut Vec<(Route, Action)>) {
        let (transfer, number) = (&self.transfers[index], self.next_packet() as u32);
        out.push(transfer.action(Body::Probe { header: transfer.header(), number }, Some(Kind::RECEIPT)));
        self.packets.push_back(Packet { sent_at: now, part: (transfer.id, 0), bytes: 0, is_repair: false });
    }

    pub fn on_receipt(&mut self, now: Nanos, id: u64, receipt: &Receipt, window: &mut Window) {
        // A probe carries the lower half of its number.
        let number = |low: u32| self.first_packet + u64::from(low.wrapping_sub(self.first_packet as u32));
        let probe = receipt.probe.map(number).and_then(|number| Some((number, self.packet(number)?.sent_at)));
        if let Some((_, sent_at)) = probe {
            if let Some(oldest) = self.packets.iter().find(|packet| packet.bytes > 0) {
                window.end_silence(now, oldest.sent_at, sent_at);
            }
            window.measure(now, sent_at, false);
        }
        for i in (0..8).rev().filter(|i| receipt.finished >> i & 1 == 1) {
            self.confirm(now, id - 1 - i, &Receipt::COMPLETE, false, window);
        }
        self.confirm(now, id, receipt, receipt.probe.is_none(), window);
        if let Some((number, sent_at)) = probe {
            self.newest_acknowledged = self.newest_acknowledged.max(number);
            self.end_messages_of_outage(sent_at, number);
        }
        (self.heard_at, self.timeouts) = (now, 0);
    }

    /// Takes the parts that a receipt lists out of flight. `is_prompt`: they have caused the receipt, so it shows their round trip.
    fn confirm(&mut self, now: Nanos, id: u64, receipt: &Receipt, is_prompt: bool, window: &mut Window) {
        let Some(index) = self.index(id) else { return };
        let transfer = &mut self.transfers[index];
        for (part, state) in (transfer.first_missing..receipt.end()).zip(&mut transfer.parts) {
            let Some(number) = state.take_if(|_| receipt.has(part)) else { continue };
            self.fruitless_rounds = 0;
            let Some(at) = number.checked_sub(self.first_packet) else {
                // It counts as lost, but its repair hasn't left yet.
                window.on_spurious_loss(now, (id, part));
                continue;
            };
            let packet = &mut self.packets[at as usize];
            // The receipt may be for a repair's earlier copy.
            if is_prompt && !packet.is_repair {
                window.measure(now, packet.sent_at, number < self.newest_acknowledged);
            }
            let bytes = std::mem::take(&mut packet.bytes).into();
            window.on_acknowledged(now, packet.sent_at, bytes);
            self.bytes_in_flight -= bytes;
            self.newest_acknowledged = self.newest_acknowledged.max(number);
        }
        while transfer.parts.pop_front_if(|state| state.is_none()).is_some() {
            transfer.first_missing += 1;
        }
        if transfer.parts.is_empty() && transfer.is_written() {
            if let Some(at) = &transfer.order.confirmed_at {
                at.get_or_init(|| now);
            }
            self.end(index);
        }
    }

    /// Takes the first probe that got through. Calls stay, because they have timeouts of their own.
    fn end_messages_of_outage(&mut self, sent_at: Nanos, number: u64) {
        let first = self.transfers.partition_point(|transfer| transfer.queued.0 < self.heard_at);
        let is_lost = |Transfer { queued: (at, packet), order, .. }: &Transfer| {
            order.digest == 0 && at + OUTAGE.0 <= sent_at && packet + OUTAGE.1 <= number
        };
        while self.transfers.get(first).is_some_and(is_lost) {
            self.abandon(first);
        }
    }

    fn abandon(&mut self, index: usize) {
        self.transfers[index].is_abandoned = true;
        self.end(index);
    }

    pub fn end(&mut self, index: usize) {
        let transfer = self.transfers.remove(index).expect("the caller has found it");
        for number in transfer.parts.iter().flatten() {
            let bytes = self.packet(*number).map_or(0, |packet| std::mem::take(&mut packet.bytes));
            self.bytes_in_flight -= usize::from(bytes);
        }
        self.ended.push(transfer);
    }

    /// Ends all transfers, because their socket is about to close. Those that fit into a datagram first leave, as that would have.
    pub fn flush(&mut self, now: Nanos, out: &mut Vec<(Route, Action)>) {
        self.lost.clear();
        while let Some(first) = self.transfers.front() {
            if first.is_written() || first.order.payload.len() > MAX_DATAGRAM_BYTES {
                self.end(0);
            } else {
                self.send(now, (0, first.next_part()), false, out);
            }
        }
    }

    fn loss_deadline(&self, window: &Window) -> Option<Nanos> {
        let oldest = self.packets.front().filter(|_| self.first_packet < self.newest_acknowledged)?;
        Some(oldest.sent_at + if oldest.bytes > 0 { window.loss_delay() } else { 0 })
    }

    fn probe_deadline(&self, window: &Window) -> Option<Nanos> {
        // TCP probes once, for several segments that aren't repairs.
        let is_first = self.timeouts == 0 && self.packets.back().is_some_and(|packet| !packet.is_repair);
        let timeout = window.probe_timeout(is_first && self.bytes_in_flight > PART_BYTES);
        let most = (4 * timeout).clamp(MAX_PROBE_INTERVAL.0, MAX_PROBE_INTERVAL.1);
        let interval = most.min(timeout << self.timeouts.min(3));
        (self.bytes_in_flight > 0).then(|| self.sent_at.max(self.heard_at) + interval)
    }

    fn early_probe_deadline(&self, window: &Window) -> Option<Nanos> {
        let ends_with_part = self.packets.back().is_some_and(|packet| packet.bytes > 0);
        (ends_with_part && !window.is_measured()).then_some(self.sent_at + EARLY_PROBE)
    }

    fn expiry(&self) -> Option<Nanos> {
        Some(self.transfers.front()?.queued.0.max(self.heard_at) + MAX_SILENCE)
    }

    /// When [`Lane::advance`] has something to do.
    pub fn deadline(&self, window: &Window) -> Option<Nanos> {
        let probes = [self.early_probe_deadline(window), self.probe_deadline(window)];
        [self.loss_deadline(window), self.expiry()].into_iter().chain(probes).flatten().min()
    }

    /// Does whatever is due. Returns whether it has found a loss.
    pub fn advance(&mut self, now: Nanos, window: &mut Window, out: &mut Vec<(Route, Action)>) -> bool {
        let lost_before = self.lost.len();
        while self.loss_deadline(window).is_some_and(|due| due <= now)
            && let Some(packet) = self.packets.pop_front()
        {
            self.first_packet += 1;
            if packet.bytes > 0 {
                self.bytes_in_flight -= usize::from(packet.bytes);
                self.lost.push_back(packet.part);
                window.on_lost(
                    now,
                    packet.part,
                    packet.sent_at,
                    packet.bytes.into(),
                    self.newest_acknowledged + 1 - self.first_packet,
                );
            }
        }
        let has_loss = self.lost.len() > lost_before;
        self.fruitless_rounds += u32::from(has_loss && self.bytes_in_flight == 0);
        if self.fruitless_rounds >= MAX_FRUITLESS_ROUNDS && !self.is_empty() {
            self.fruitless_rounds = 0;
            self.abandon(0);
        }
        while self.expiry().is_some_and(|due| due <= now) {
            self.abandon(0);
        }
        if self.probe_deadline(window).is_some_and(|due| due <= now) {
            // After the first, a second copy makes it unlikely that random loss looks like a dead receiver. A burst of losses lasts for
            // a number of packets, so a receiver that has answered gets two for each second of waiting, however long the path is.
            let seconds =
                if self.heard_at > 0 { (now - self.sent_at.max(self.heard_at)) / SECOND } else { 0 };
            let copies =
                if self.timeouts == 0 { 1 } else { 2 * seconds.clamp(1, MAX_PROBE_INTERVAL.1 / SECOND) };
            (self.timeouts, self.sent_at) = (self.timeouts + 1, now);
            for _ in 0..copies {
                self.probe(now, 0, out);
            }
        } else if self.early_probe_deadline(window).is_some_and(|due| due <= now) {
            self.probe(now, 0, out);
        }
        has_loss
    }
}
