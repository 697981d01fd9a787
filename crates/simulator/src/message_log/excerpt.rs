//! Chooses the messages for a page, or for a request to its server.
//!
//! If they don't all fit, a page gets whole chains. Chains are grouped by the kind that starts them, and the group that has
//! had the least room so far goes next. A few broadcasts therefore stay, even among a million heartbeats. Of a chain that is
//! too large, the page gets only the first arrival at each node, which is its tree.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::FxHashMap;
use serde::Deserialize;

use super::columns::{Columns, FOREVER, MAX_PART_CHARS, MAX_TEXT_CHARS};
use super::{Chains, Entry};
use crate::causes::PacketNumber;
use crate::entry::hash;

/// The room for messages in a page. With its states, it then stays under 20 MB and opens in a second or two.
const PAGE_BYTES: usize = 9_000_000;

/// The room in a server's response.
const RESPONSE_BYTES: usize = 4 * PAGE_BYTES;

/// The size of a message's numbers in JSON.
const ENTRY_BYTES: usize = 55;

/// The same for a wait that has an entry of its own.
const WAIT_BYTES: usize = 40;

/// The first or last messages of a run have this much room, so that its diagram has a period without gaps.
const PERIOD_BYTES: usize = PAGE_BYTES / 16;

/// A chain of this size is worth having in part.
const LARGE_CHAIN_BYTES: usize = PAGE_BYTES / 8;

/// A page has this many waits for calls that are in no message.
const MAX_UNSENT_CALLS: usize = 50_000;

/// The part of a call that isn't shown is about this long.
const ENVELOPE_BYTES: usize = 30;

/// What a served page lacks.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Request {
    /// The chain of this packet.
    Chain(PacketNumber),
    /// The messages from and to a node.
    Node(u32),
    /// The messages that contain this text as whole words.
    Words(String),
    /// The messages that are sent in this period, in microseconds.
    Period(u64, u64),
}

fn size(entry: &Entry) -> usize {
    // Text is longer than its encoding, but equal texts are written once, and most of a call's envelope isn't shown.
    let text = match entry.call {
        _ if entry.is_repeated => 0,
        Some(_) => entry.payload.len().saturating_sub(ENVELOPE_BYTES),
        None => entry.payload.len() * 3 / 2,
    };
    let waits = match entry.waits as usize {
        0 | 1 if entry.connection.is_none() => 0,
        count => count * WAIT_BYTES + if count > 1 { text.min(count * MAX_PART_CHARS) } else { 0 },
    };
    ENTRY_BYTES + text.min(MAX_TEXT_CHARS) + waits
}

struct Choice<'a> {
    entries: &'a [Entry],
    is_chosen: Vec<bool>,
    room: usize,
}

impl Choice<'_> {
    fn size_of(&self, indices: &[u32]) -> usize {
        let new = indices.iter().filter(|index| !self.is_chosen[**index as usize]);
        new.map(|index| size(&self.entries[*index as usize])).sum()
    }

    /// Adds messages while they fit into `room`. Returns their number.
    fn add(&mut self, indices: &[u32], room: usize) -> usize {
        let reserved = self.room.saturating_sub(room);
        for (count, index) in indices.iter().enumerate() {
            let size = self.size_of(&[*index]);
            if reserved + size > self.room {
                return count;
            }
            self.room -= size;
            self.is_chosen[*index as usize] = true;
        }
        indices.len()
    }
}

impl Chains {
    /// The messages of a page. `at_end`: the end of the run matters more than its beginning.
    pub fn page(&self, at_end: bool) -> Columns {
        let log = &self.log;
        let mut choice = self.choice(PAGE_BYTES);
        let asked = log.period.clone().unwrap_or(0..=u64::MAX);
        let mut period = self.by_time(|entry| asked.contains(&entry.sent));
        let is_backwards = at_end && log.period.is_none();
        if is_backwards {
            period.reverse();
        }
        let fits = choice.size_of(&period) <= PAGE_BYTES;
        choice.add(&period, if fits { PAGE_BYTES } else { PERIOD_BYTES });
        if !fits || log.period.is_some() {
            self.add_chains(&mut choice, &period);
        }
        let count = choice.add(&period, PAGE_BYTES);
        for index in log.wanted.iter().filter_map(|packet| log.index_of(*packet)) {
            choice.is_chosen[index] = true;
        }
        // Other messages of the first microsecond that doesn't fit may be missing too.
        let whole = match period.get(count).map(|index| log.entries[*index as usize].sent) {
            None => (*asked.start(), *asked.end()),
            Some(missing) if is_backwards => (missing + 1, u64::MAX),
            Some(missing) => (*asked.start(), missing.saturating_sub(1)),
        };
        let mut columns = self.columns(&choice.is_chosen, &log.rescued, Some(whole));
        let unsent = Vec::from_iter(self.waits.iter().filter(|wait| {
            wait.request.is_none()
                && wait.began <= *asked.end()
                && wait.ended.is_none_or(|ended| ended >= *asked.start())
        }));
        let count = unsent.len().min(MAX_UNSENT_CALLS);
        let (kept, left_out) = if is_backwards {
            (&unsent[unsent.len() - count..], &unsent[..unsent.len() - count])
        } else {
            unsent.split_at(count)
        };
        self.add_waits(&mut columns, kept);
        let last_end = left_out.iter().map(|wait| wait.ended.unwrap_or(FOREVER)).max();
        columns.lacks_waits = left_out.first().map(|wait| wait.began).zip(last_end);
        if let Some(from) = log.waits.lacks_from {
            columns.lacks_waits = Some((columns.lacks_waits.map_or(from, |(own, _)| own.min(from)), FOREVER));
        }
        columns
    }

    /// The messages for a request; if they are too many, the first ones.
    pub fn response(&self, request: &Request) -> Columns {
        let log = &self.log;
        let indices = match request {
            Request::Chain(packet) => match log.index_of(*packet).map(|index| self.chain_of[index]) {
                Some(chain) => self.by_time(|entry| self.chain_of[self.index(entry)] == chain),
                None => Vec::new(),
            },
            Request::Node(node) => self.by_time(|entry| entry.from == *node || entry.to == *node),
            Request::Words(words) => self.by_time(self.contains(words)),
            Request::Period(from, to) => self.by_time(|entry| (*from..=*to).contains(&entry.sent)),
        };
        let mut choice = self.choice(RESPONSE_BYTES);
        let is_complete = choice.add(&indices, RESPONSE_BYTES) == indices.len();
        let whole = match *request {
            Request::Period(from, to) if is_complete => Some((from, to)),
            _ => None,
        };
        let mut columns = self.columns(&choice.is_chosen, &[], whole);
        columns.is_complete = is_complete && self.limits().is_none();
        columns
    }

    fn choice(&self, room: usize) -> Choice<'_> {
        Choice { entries: &self.log.entries, is_chosen: vec![false; self.log.entries.len()], room }
    }

    fn index(&self, entry: &Entry) -> usize {
        (entry.packet - self.log.entries[0].packet) as usize
    }

    /// The indices of some messages, in the order of sending. On limited links, that isn't the order of the log.
    fn by_time(&self, mut is_wanted: impl FnMut(&Entry) -> bool) -> Vec<u32> {
        let entries = &self.log.entries;
        let wanted = (0..).zip(entries).filter(|(_, entry)| entry.is_message && is_wanted(entry));
        let mut indices: Vec<u32> = wanted.map(|(index, _)| index).collect();
        indices.sort_by_key(|index| entries[*index as usize].sent);
        indices
    }

    /// By chain: where its messages begin in the second list, which has all messages by chain.
    fn members(&self) -> (Vec<usize>, Vec<u32>) {
        let mut starts = vec![0];
        for size in &self.sizes {
            starts.push(starts[starts.len() - 1] + *size as usize);
        }
        let mut next = starts.clone();
        let mut members = vec![0; starts[self.sizes.len()]];
        for (index, entry) in (0..).zip(&self.log.entries).filter(|(_, entry)| entry.is_message) {
            let place = &mut next[self.chain_of[self.index(entry)] as usize];
            members[*place] = index;
            *place += 1;
        }
        (starts, members)
    }

    /// Adds chains that have a message in the period.
    fn add_chains(&self, choice: &mut Choice<'_>, period: &[u32]) {
        let (starts, members) = self.members();
        let members_of = |chain: u32| &members[starts[chain as usize]..starts[chain as usize + 1]];
        // Group 0 has the chains of which the page has a part already.
        let mut groups = vec![Vec::new(); 1 + self.log.kinds.len()];
        let mut is_listed = vec![false; self.sizes.len()];
        for &index in period {
            let chain = self.chain_of[index as usize];
            if !std::mem::replace(&mut is_listed[chain as usize], true) {
                let kind = self.log.entries[members_of(chain)[0] as usize].kind as usize;
                groups[if choice.is_chosen[index as usize] { 0 } else { 1 + kind }].push(chain);
            }
        }
        for group in &mut groups {
            // This spreads the chosen chains over the whole period.
            group.sort_by_cached_key(|chain| hash(&chain.to_le_bytes()) as u32);
        }
        // A group's first chain counts too, so that a huge one doesn't take the room before the small ones had their turn.
        let first_size = |group: &[u32]| group.last().map_or(0, |chain| members_of(*chain).len());
        let mut turns: BinaryHeap<_> = groups
            .iter()
            .enumerate()
            .map(|(number, group)| Reverse((0, first_size(group), number)))
            .collect();
        while choice.room >= ENTRY_BYTES
            && let Some(Reverse((used, _, number))) = turns.pop()
        {
            let Some(chain) = groups[number].pop() else { continue };
            let (all, before) = (members_of(chain), choice.room);
            let size = choice.size_of(all);
            if size <= before {
                choice.add(all, before);
            } else if size >= LARGE_CHAIN_BYTES {
                let tree = self.tree(all);
                if used == 0 || choice.size_of(&tree) <= before {
                    choice.add(&tree, before);
                }
            }
            turns.push(Reverse((used + before - choice.room, 0, number)));
        }
    }

    /// Of a chain's messages, the first of each kind to reach each node, with those that they follow from.
    fn tree(&self, members: &[u32]) -> Vec<u32> {
        let log = &self.log;
        let mut firsts: FxHashMap<(u32, u32), (u64, u32)> = FxHashMap::default();
        for &index in members {
            let entry = &log.entries[index as usize];
            if let Some(at) = entry.handled() {
                let first = firsts.entry((entry.to, entry.kind)).or_insert((at, index));
                *first = (at, index).min(*first);
            }
        }
        let mut is_kept = vec![false; members.len()];
        // A parent comes before its children.
        for (place, &index) in members.iter().enumerate().rev() {
            let entry = &log.entries[index as usize];
            is_kept[place] |= firsts.get(&(entry.to, entry.kind)).is_some_and(|first| first.1 == index);
            if is_kept[place]
                && let Some(parent) = log.index_of(entry.parent)
                && let Ok(parent) = members.binary_search(&(parent as u32))
            {
                is_kept[parent] = true;
            }
        }
        members.iter().zip(is_kept).filter(|(_, is_kept)| *is_kept).map(|(index, _)| *index).collect()
    }
}
