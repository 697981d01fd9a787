//! The queue in front of a link. Flows take turns by deficit round robin (Shreedhar and Varghese, 1995), so each gets the same
//! number of bytes, whatever the size of its packets. A FIFO queue is the case in which all packets belong to one flow.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::Fragment;
use crate::packet_size::MTU_BYTES;

#[derive(Debug, Default)]
struct Flow {
    fragments: VecDeque<Fragment>,
    /// The number of packets whose last fragment is waiting.
    packets: u32,
    /// The bytes that the flow may still send in its turn.
    allowance: usize,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Only flows with waiting fragments. Never iterated.
    flows: FxHashMap<u64, Flow>,
    turns: VecDeque<u64>,
}

impl Queue {
    #[inline]
    pub(super) fn packets_of(&self, flow: u64) -> u32 {
        self.flows.get(&flow).map_or(0, |flow| flow.packets)
    }

    #[inline]
    pub(super) fn push(&mut self, key: u64, fragment: Fragment) {
        let flow = self.flows.entry(key).or_insert_with(|| {
            self.turns.push_back(key);
            Flow { allowance: MTU_BYTES, ..Flow::default() }
        });
        flow.packets += u32::from(fragment.is_last);
        flow.fragments.push_back(fragment);
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<Fragment> {
        let key = *self.turns.front()?;
        let flow = self.flows.get_mut(&key).expect("a flow has turns while it has fragments");
        let fragment = flow.fragments.pop_front()?;
        flow.allowance -= usize::from(fragment.bytes);
        flow.packets -= u32::from(fragment.is_last);
        match flow.fragments.front() {
            Some(next) if usize::from(next.bytes) <= flow.allowance => {}
            Some(_) => {
                flow.allowance += MTU_BYTES;
                self.turns.pop_front();
                self.turns.push_back(key);
            }
            None => {
                self.flows.remove(&key);
                self.turns.pop_front();
            }
        }
        Some(fragment)
    }
}
