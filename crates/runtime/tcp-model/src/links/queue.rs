//! The queue in front of a link. Flows take turns by deficit round robin (Shreedhar and Varghese, 1995), so each gets the same
//! number of bytes, whatever the size of its packets. A FIFO queue is the case in which all packets belong to one flow.
//!
//! A large run visits thousands of queues in turn, so each visit starts with a cold cache. A queue therefore keeps its flows side
//! by side in one array, with each flow's first fragment inline, and reuses the places of flows that have run empty.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::Fragment;
use crate::packet_size::MTU_BYTES;
use crate::release_if_empty;

/// With more places than this, a table finds a flow faster than a search.
const SEARCHED_PLACES: usize = 16;

/// The key of a free place, and the end of the list of them.
const NO_FLOW: u64 = u64::MAX;
const NO_PLACE: u32 = u32::MAX;

#[derive(Debug)]
#[repr(align(64))]
struct Flow {
    key: u64,
    first: Fragment,
    others: VecDeque<Fragment>,
    /// The flow whose turn follows, or the next free place.
    next: u32,
    /// The number of packets whose last fragment is waiting.
    packets: u32,
    /// The bytes that the flow may still send in its turn.
    allowance: u16,
}

#[derive(Debug)]
pub(super) struct Queue {
    flows: Vec<Flow>,
    /// The places of the waiting flows, once there are many. Never iterated.
    #[allow(
        clippy::box_collection,
        reason = "few queues have one, and a link should fit into few cache lines"
    )]
    places: Option<Box<FxHashMap<u64, u32>>>,
    /// The waiting flows form a ring. These are the one whose turn it is, and the one before it.
    current: u32,
    last: u32,
    free: u32,
}

impl Default for Queue {
    fn default() -> Queue {
        Queue { flows: Vec::new(), places: None, current: NO_PLACE, last: NO_PLACE, free: NO_PLACE }
    }
}

impl Queue {
    /// Adds a fragment, unless its flow already has `limit` packets. Returns whether it did.
    #[inline]
    pub(super) fn push(&mut self, key: u64, fragment: Fragment, limit: u32) -> bool {
        let place = match &self.places {
            _ if self.current == NO_PLACE => None,
            Some(places) => places.get(&key).map(|place| *place as usize),
            None => self.flows.iter().position(|flow| flow.key == key),
        };
        match place.map(|place| &mut self.flows[place]) {
            Some(flow) if flow.packets >= limit => return false,
            Some(flow) => {
                flow.packets += u32::from(fragment.is_last());
                flow.others.push_back(fragment);
            }
            None => self.add_flow(key, fragment),
        }
        true
    }

    #[inline]
    fn add_flow(&mut self, key: u64, first: Fragment) {
        if self.free == NO_PLACE {
            self.add_place(first);
        }
        let (place, flow) = (self.free, &mut self.flows[self.free as usize]);
        self.free = flow.next;
        (flow.key, flow.first, flow.packets, flow.allowance) =
            (key, first, first.is_last().into(), MTU_BYTES as u16);
        if self.current == NO_PLACE {
            (self.current, self.last) = (place, place);
        }
        flow.next = self.current;
        self.flows[self.last as usize].next = place;
        self.last = place;
        if let Some(places) = &mut self.places {
            places.insert(key, place);
        }
    }

    #[cold]
    fn add_place(&mut self, first: Fragment) {
        self.free = self.flows.len() as u32;
        if self.flows.len() == SEARCHED_PLACES {
            self.places = Some(Box::new(self.flows.iter().map(|flow| flow.key).zip(0..).collect()));
        }
        self.flows.push(Flow {
            key: NO_FLOW,
            first,
            others: VecDeque::new(),
            next: NO_PLACE,
            packets: 0,
            allowance: 0,
        });
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<Fragment> {
        let place = self.current;
        let flow = self.flows.get_mut(place as usize)?;
        let fragment = flow.first;
        flow.allowance -= fragment.bytes();
        flow.packets -= u32::from(fragment.is_last());
        if let Some(next) = flow.others.pop_front() {
            flow.first = next;
            if next.bytes() > flow.allowance {
                flow.allowance += MTU_BYTES as u16;
                (self.current, self.last) = (flow.next, place);
            }
            return Some(fragment);
        }
        release_if_empty(&mut flow.others);
        let key = std::mem::replace(&mut flow.key, NO_FLOW);
        let next = std::mem::replace(&mut flow.next, std::mem::replace(&mut self.free, place));
        if next == place {
            self.current = NO_PLACE;
        } else {
            (self.current, self.flows[self.last as usize].next) = (next, next);
        }
        if let Some(places) = &mut self.places {
            places.remove(&key);
        }
        Some(fragment)
    }

    /// The address of the flow whose turn it is, without reading it.
    #[inline]
    pub(super) fn next_address(&self) -> usize {
        self.flows.as_ptr().wrapping_add(self.current as usize).addr()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Fragment> {
        let waiting = self.flows.iter().filter(|flow| flow.key != NO_FLOW);
        waiting.flat_map(|flow| [flow.first].into_iter().chain(flow.others.iter().copied()))
    }

    /// Removes some fragments and returns them. The others keep their order.
    pub(super) fn extract(&mut self, is_chosen: impl Fn(Fragment) -> bool) -> Vec<Fragment> {
        let (mut chosen, mut kept) = (Vec::new(), Vec::new());
        while let Some(key) = self.flows.get(self.current as usize).map(|flow| flow.key) {
            let Some(fragment) = self.pop() else { break };
            if is_chosen(fragment) { chosen.push(fragment) } else { kept.push((key, fragment)) }
        }
        kept.into_iter().for_each(|(key, fragment)| _ = self.push(key, fragment, u32::MAX));
        chosen
    }
}
