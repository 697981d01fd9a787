//! Formats chosen messages as columns, which are much smaller in JSON than a list of objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustc_hash::FxHashMap;
use serde::Serialize;

use super::waits::Period;
use super::{Chains, Entry};
use crate::causes::PacketNumber;
use crate::dissect::calls::Calls;
use crate::dissect::payload::whole_payload;

/// Longer arguments and results are cut: they are data, which no one reads.
pub(super) const MAX_TEXT_CHARS: usize = 4_000;

/// Of a call that shares its packet, the list of waits has this much.
pub(super) const MAX_PART_CHARS: usize = 60;

/// The greatest whole number that JavaScript represents exactly.
pub(super) const FOREVER: u64 = (1 << 53) - 1;

/// See `MessageColumns` in the viewer's `data.js`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Columns {
    packet: Vec<i64>,
    pub sent: Vec<u64>,
    took: Vec<i64>,
    waited: Vec<i64>,
    pending: Vec<i64>,
    timeouts: Vec<usize>,
    from: Vec<u32>,
    to: Vec<u32>,
    kind: Vec<u32>,
    title: Vec<u32>,
    call: Vec<i64>,
    cause: Vec<u64>,
    parent: Vec<u64>,
    link: Vec<u8>,
    chain: Vec<i64>,
    kinds: Vec<(String, bool, bool)>,
    titles: Vec<String>,
    waits: Vec<Wait>,
    pub(super) lacks_waits: Option<(u64, u64)>,
    partial: Vec<(u32, u32)>,
    pub whole: Option<(u64, u64)>,
    pub(super) is_complete: bool,
}

/// See `Wait` in the viewer's `data.js`.
#[derive(Debug, Serialize)]
struct Wait(u32, u32, u64, Option<u64>, PacketNumber, Option<String>);

/// Entries with the same payload share it, so its address stands for its text.
fn payload_key(entry: &Entry) -> (usize, u32) {
    (Arc::as_ptr(&entry.payload).addr(), entry.kind)
}

fn shortened(text: String, entry: &Entry) -> String {
    match text.char_indices().nth(MAX_TEXT_CHARS) {
        Some((at, _)) => format!("{}… ({} bytes)", &text[..at], entry.payload.len()),
        None => text,
    }
}

impl Chains {
    /// The kind and content of each call, answer or message in a packet.
    fn parts(&self, entry: &Entry) -> Vec<String> {
        let kind = &self.log.kinds[entry.kind as usize];
        if !kind.is_known {
            return vec![format!("{}({})", kind.name, whole_payload(&entry.payload))];
        }
        let mut first = Calls::details_of(&entry.payload, entry.connection);
        let further = std::mem::take(&mut first.further);
        (first.function, first.is_answer) = (kind.name.clone(), kind.is_answer);
        let mut parts = Vec::new();
        for (place, part) in [first].into_iter().chain(further).enumerate() {
            let text = part.text;
            parts.push(match (part.is_answer, place) {
                (false, _) => format!("{}({text})", part.function),
                (true, 0) => format!("{} → {text}", part.function),
                (true, _) => format!("→ {text}"),
            });
        }
        parts
    }

    fn title(&self, entry: &Entry) -> String {
        shortened(self.parts(entry).join(" and "), entry)
    }

    /// Adds waits to the columns of their messages.
    pub(super) fn add_waits(&self, columns: &mut Columns, waits: &[&Period]) {
        let mut parts = FxHashMap::default();
        for period in waits {
            let (packet, place) = period.request.unwrap_or_default();
            let own = self.log.index_of(packet).and_then(|index| {
                let parts = parts.entry(index).or_insert_with(|| self.parts(&self.log.entries[index]));
                if parts.len() > 1 {
                    Some(parts.get(place)?.chars().take(MAX_PART_CHARS).collect())
                } else {
                    None
                }
            });
            columns.waits.push(Wait(period.caller.0, period.to, period.began, period.ended, packet, own));
        }
    }

    /// Returns a test for messages that contain a text as whole words. `search.js` has the same test.
    pub(super) fn contains(&self, words: &str) -> impl FnMut(&Entry) -> bool {
        let words = words.to_lowercase();
        let is_letter = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        let mut known = FxHashMap::default();
        move |entry| {
            *known.entry(payload_key(entry)).or_insert_with(|| {
                let title = self.title(entry).to_lowercase();
                title.match_indices(&words).any(|(at, _)| {
                    let is_joined_before = words.starts_with(is_letter) && title[..at].ends_with(is_letter);
                    let is_joined_after =
                        words.ends_with(is_letter) && title[at + words.len()..].starts_with(is_letter);
                    !is_joined_before && !is_joined_after
                })
            })
        }
    }

    /// `rescued` entries are older than the log, and in no chain. `whole`: all messages of this period are chosen.
    pub(super) fn columns(
        &self,
        is_chosen: &[bool],
        rescued: &[Entry],
        whole: Option<(u64, u64)>,
    ) -> Columns {
        let log = &self.log;
        let mut chosen: Vec<(&Entry, i64)> = rescued.iter().map(|entry| (entry, -1)).collect();
        let mut counts = vec![0; self.sizes.len()];
        for ((entry, chain), _) in log.entries.iter().zip(&self.chain_of).zip(is_chosen).filter(|all| *all.1)
        {
            chosen.push((entry, (*chain).into()));
            counts[*chain as usize] += u32::from(entry.is_message);
        }
        chosen.sort_by_key(|(entry, _)| entry.sent);

        let mut columns = Columns::default();
        let (mut by_payload, mut by_title) = (FxHashMap::default(), FxHashMap::default());
        let mut kinds = BTreeMap::new();
        let (mut last_packet, mut last_sent) = (0, 0);
        for (index, (entry, chain)) in chosen.into_iter().enumerate() {
            let distance = |earlier: u64| if earlier == 0 { 0 } else { entry.packet - earlier };
            columns
                .packet
                .push(entry.packet as i64 - std::mem::replace(&mut last_packet, entry.packet as i64));
            columns.sent.push(entry.sent - std::mem::replace(&mut last_sent, entry.sent));
            columns.took.push(entry.took);
            columns.waited.push(entry.waited);
            columns.pending.push(entry.pending);
            if entry.has_timed_out {
                columns.timeouts.push(index);
            }
            columns.from.push(entry.from);
            columns.to.push(entry.to);
            columns.call.push(entry.call.map_or(-1, i64::from));
            columns.cause.push(distance(entry.cause));
            columns.parent.push(if entry.parent == entry.cause { 0 } else { distance(entry.parent) });
            columns.link.push(entry.link as u8);
            columns.chain.push(chain);
            columns.kind.push(*kinds.entry(entry.kind).or_insert_with(|| {
                let kind = &log.kinds[entry.kind as usize];
                let rule = log.rules.get(&entry.kind).and_then(Option::as_ref);
                columns.kinds.push((
                    kind.name.clone(),
                    kind.is_answer,
                    rule.is_some_and(|rule| rule.is_forwarded),
                ));
                columns.kinds.len() as u32 - 1
            }));
            columns.title.push(*by_payload.entry(payload_key(entry)).or_insert_with(|| {
                *by_title.entry(self.title(entry)).or_insert_with_key(|title| {
                    columns.titles.push(title.clone());
                    columns.titles.len() as u32 - 1
                })
            }));
        }
        for (chain, (&count, &size)) in (0..).zip(counts.iter().zip(&self.sizes)) {
            if count > 0 && count < size {
                columns.partial.push((chain, size));
            }
        }
        let (first, last) = self.limits().unwrap_or((0, FOREVER));
        let first = if log.has_dropped { first + 1 } else { 0 };
        let last = if log.is_full { last.saturating_sub(1) } else { FOREVER };
        let is_of_chosen = |period: &&Period| {
            period.request.and_then(|(packet, _)| log.index_of(packet)).is_some_and(|index| is_chosen[index])
        };
        self.add_waits(&mut columns, &Vec::from_iter(self.waits.iter().filter(is_of_chosen)));
        columns.whole =
            whole.map(|(from, to)| (from.max(first), to.min(last))).filter(|(from, to)| from <= to);
        columns
    }
}
