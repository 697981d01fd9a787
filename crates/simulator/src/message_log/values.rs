//! Finds the value that a message carries.
//!
//! Gossip is forwarded from timers, so no receipt causes it, and only its contents tell that two messages belong to one
//! broadcast. But in `push("m1", 3)`, the 3 may be a part of the identifier or a hop count. Names and types don't say which,
//! whereas the run does: *a value starts at one node, and every other node that sends it has received it before.* For each kind
//! of message, the value is the largest set of fields for which that law holds. A hop count breaks the law, because many nodes
//! send a 3 that they never received.
//!
//! The fields are the arguments, and the entries of an argument that is a small table. A kind whose messages mix several
//! values, such as a digest, has no rule. The viewer's search follows one value through those.
//!
//! A boolean is no field. It identifies nothing, and a flag that one node sets on the way would look like a new value.
//!
//! An iterative lookup forwards nothing, but repeats its key in all calls. That key separates lookups that one thread
//! makes in a row.
//!
//! Programs therefore needn't tag their messages. But the law can only be tested on the whole run, so the
//! simulator keeps a log of up to two million messages for a page.

use rustc_hash::{FxHashMap, FxHashSet};
use smallvec::SmallVec;
use splay_runtime::codec::benc::{self, Items};
use splay_runtime::codec::llenc::unframed;
use splay_runtime::codec::message::{Reader, Token};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Entry, MessageLog};

/// A rule is learned from the first messages of its kind, up to this number.
const SAMPLE: usize = 30_000;

/// A table with more entries is one field.
const MAX_TABLE_FIELDS: usize = 8;

/// A kind with more fields has no fixed layout.
const MAX_FIELDS: usize = 12;

/// With more fields that change at each hop, the remaining ones are more likely constants than a value.
const MAX_CHANGING_FIELDS: usize = 3;

/// A rumor may start at a few nodes, so the law allows one further origin for this many nodes that forward.
const FORWARDS_PER_EXCEPTION: usize = 30;

/// Tables that are nested more deeply don't count.
const MAX_DEPTH: usize = 32;

/// The hashes of a field's place in its message, and of its contents.
type Fields = SmallVec<(u64, u64), MAX_FIELDS>;

/// Says what the value of a kind's messages is.
#[derive(Debug, Clone)]
pub(super) struct Rule {
    places: Vec<u64>,
    /// Nodes pass the value on. Otherwise it is the key of an iterative lookup.
    pub is_forwarded: bool,
    /// They also do so from timers, so the value's origin presumably repeats it as well.
    pub is_periodic: bool,
}

/// How well the values of a sample keep to the law. The first three count pairs of a node and a value that it sends.
#[derive(Default)]
struct Evidence {
    /// The node is the first to send the value.
    origins: usize,
    /// It has received the value before.
    forwards: usize,
    exceptions: usize,
    /// Messages that pass on a received value, although no receipt has caused them. An origin that has heard its own echo
    /// may just be broadcasting again.
    from_timers: usize,
}

/// By kind: the indices of the first messages, unless the kind has its rule already.
pub(super) fn samples(log: &MessageLog) -> Vec<Vec<usize>> {
    let mut samples = vec![Vec::new(); log.kinds.len()];
    let is_open = |(number, kind): (u32, &super::Kind)| !kind.is_answer && !log.rules.contains_key(&number);
    let open: Vec<bool> = (0..).zip(&log.kinds).map(is_open).collect();
    for (index, entry) in log.entries.iter().enumerate() {
        let sample = &mut samples[entry.kind as usize];
        if entry.is_message && open[entry.kind as usize] && sample.len() < SAMPLE {
            sample.push(index);
        }
    }
    samples
}

impl Rule {
    pub fn learn(log: &MessageLog, sample: &[usize]) -> Option<Rule> {
        let is_known = log.kinds[log.entries[*sample.first()?].kind as usize].is_known;
        let mut places = Vec::new();
        let mut messages = Vec::new();
        for entry in sample.iter().map(|&index| &log.entries[index]) {
            let fields = fields(entry, is_known);
            for (place, _) in &fields {
                if !places.contains(place) {
                    places.push(*place);
                }
            }
            if places.len() > MAX_FIELDS {
                return None;
            }
            messages.push((entry, fields));
        }
        Rule::of_forwarded(&messages, &places).or_else(|| Rule::of_lookups(&messages, &places))
    }

    fn of_forwarded(messages: &[(&Entry, Fields)], all: &[u64]) -> Option<Rule> {
        // A part of a value may start at many nodes, like a sequence number, but is mostly passed on too.
        let mut places = all.to_vec();
        places.retain(|place| {
            let evidence = Evidence::of(messages, &[*place]);
            evidence.forwards >= evidence.origins + evidence.exceptions
        });
        let least = all.len().saturating_sub(MAX_CHANGING_FIELDS).max(1);
        let mut subsets: Vec<u32> = (1..1u32 << places.len()).collect();
        subsets.retain(|subset| subset.count_ones() as usize >= least);
        subsets.sort_by_key(|subset| subset.count_zeros());
        for subset in subsets {
            let bits = (0..places.len()).filter(|bit| subset >> bit & 1 == 1);
            let chosen: Vec<u64> = bits.map(|bit| places[bit]).collect();
            let Evidence { origins, forwards, exceptions, from_timers } = Evidence::of(messages, &chosen);
            if forwards >= origins && exceptions * FORWARDS_PER_EXCEPTION <= forwards {
                return Some(Rule { places: chosen, is_forwarded: true, is_periodic: from_timers > 0 });
            }
        }
        None
    }

    /// The key is the field with the most values, if callers often send one value to several nodes.
    fn of_lookups(messages: &[(&Entry, Fields)], places: &[u64]) -> Option<Rule> {
        messages[0].0.call?;
        let mut best: Option<(usize, u64)> = None;
        for &place in places {
            let (mut keys, mut lookups, mut hops) = <(FxHashSet<_>, FxHashSet<_>, FxHashSet<_>)>::default();
            for (entry, fields) in messages {
                let key = value(fields, &[place]);
                keys.insert(key);
                lookups.insert((key, entry.from));
                hops.insert((key, entry.from, entry.to));
            }
            if 4 * hops.len() >= 5 * lookups.len() && best.is_none_or(|(most, _)| keys.len() > most) {
                best = Some((keys.len(), place));
            }
        }
        Some(Rule { places: vec![best?.1], is_forwarded: false, is_periodic: false })
    }

    /// Identifies the value of a message, together with its kind.
    pub fn value_of(&self, entry: &Entry, is_known: bool) -> u64 {
        combine(entry.kind.into(), value(&fields(entry, is_known), &self.places))
    }
}

impl Evidence {
    fn of(messages: &[(&Entry, Fields)], places: &[u64]) -> Evidence {
        let mut evidence = Evidence::default();
        let mut received: FxHashMap<(u64, u32), u64> = FxHashMap::default();
        let (mut origins, mut senders) = (FxHashMap::default(), FxHashSet::default());
        for (entry, fields) in messages {
            let value = value(fields, places);
            let is_received = received.get(&(value, entry.from)).is_some_and(|at| *at <= entry.sent);
            let is_origin = *origins.entry(value).or_insert(entry.from) == entry.from;
            if senders.insert((value, entry.from)) {
                if is_origin {
                    evidence.origins += 1;
                } else if is_received {
                    evidence.forwards += 1;
                } else {
                    evidence.exceptions += 1;
                }
            }
            evidence.from_timers += usize::from(is_received && !is_origin && entry.parent == 0);
            if let Some(at) = entry.handled() {
                let first = received.entry((value, entry.to)).or_insert(at);
                *first = at.min(*first);
            }
        }
        evidence
    }
}

/// The hashes of a message's fields, without their places.
pub(super) type Contents = SmallVec<u64, 4>;

pub(super) fn contents_of(log: &MessageLog, entry: &Entry) -> Contents {
    fields(entry, log.kinds[entry.kind as usize].is_known).iter().map(|(_, contents)| *contents).collect()
}

fn combine(seed: u64, hash: u64) -> u64 {
    xxh3_64_with_seed(&hash.to_le_bytes(), seed)
}

/// A sum, because equal tables may list their entries in different orders.
fn value(fields: &Fields, places: &[u64]) -> u64 {
    let chosen = fields.iter().filter(|(place, _)| places.contains(place));
    chosen.fold(0, |sum, (place, hash)| sum.wrapping_add(combine(*place, *hash)))
}

/// A malformed or cut payload has the fields before the defect.
fn fields(entry: &Entry, is_known: bool) -> Fields {
    let mut fields = Fields::new();
    if !is_known {
        add_bencoded(0, &entry.payload, &mut fields);
    } else if entry.call.is_some() {
        add_call(unframed(&entry.payload), &mut fields);
    } else {
        add_message(unframed(&entry.payload), &mut fields);
    }
    fields
}

fn add_call(bytes: &[u8], fields: &mut Fields) -> Option<()> {
    let mut items = Items::new(benc::Reader::new(bytes).ok()?.find(b"call").ok()??.raw()).ok()?;
    let _function = items.next_item().ok()??;
    for place in 1.. {
        let item = items.next_item().ok()??;
        if !item.is_nil() && item.as_bool().is_none() {
            add_bencoded(place, item.raw(), fields);
        }
    }
    None
}

/// Bytes that are no small dictionary are one field.
fn add_bencoded(place: u64, bytes: &[u8], fields: &mut Fields) {
    let mut entries = Fields::new();
    if let Ok(mut reader) = benc::Reader::new(bytes) {
        while entries.len() <= MAX_TABLE_FIELDS
            && let Ok(Some((name, value))) = reader.next_entry()
        {
            entries.push((xxh3_64_with_seed(name, place), xxh3_64_with_seed(value.raw(), 0)));
        }
    }
    if (1..=MAX_TABLE_FIELDS).contains(&entries.len()) {
        fields.extend(entries);
    } else {
        fields.push((place, xxh3_64_with_seed(bytes, 0)));
    }
}

fn add_message(bytes: &[u8], fields: &mut Fields) -> Option<()> {
    let mut reader = Reader::new(bytes);
    let (_, count) = reader.header().ok()?;
    for place in 1..=count as u64 {
        match reader.token().ok()? {
            Token::Map(entries @ 1..=MAX_TABLE_FIELDS) => {
                for _ in 0..entries {
                    let name = hash_next(&mut reader, 1)?;
                    add_token(combine(place, name), reader.token().ok()?, &mut reader, fields)?;
                }
            }
            token => add_token(place, token, &mut reader, fields)?,
        }
    }
    Some(())
}

fn add_token(place: u64, token: Token<'_>, reader: &mut Reader<'_>, fields: &mut Fields) -> Option<()> {
    if !matches!(token, Token::Nil | Token::Boolean(_)) {
        fields.push((place, hash_token(token, reader, 0)?));
    }
    Some(())
}

fn hash_next(reader: &mut Reader<'_>, depth: usize) -> Option<u64> {
    hash_token(reader.token().ok()?, reader, depth)
}

fn hash_token(token: Token<'_>, reader: &mut Reader<'_>, depth: usize) -> Option<u64> {
    if depth > MAX_DEPTH {
        return None;
    }
    let mut hash = 0u64;
    match token {
        Token::Nil => {}
        Token::Boolean(truth) => hash = 1 + u64::from(truth),
        Token::Number(number) => hash = !number.to_bits(),
        Token::Bytes(bytes) | Token::Vector(_, bytes) | Token::Padded(_, bytes) => {
            hash = xxh3_64_with_seed(bytes, 0);
        }
        Token::Node(address) => hash = crate::addresses::position(address.ip()).into(),
        Token::Array(count) => {
            for _ in 0..count {
                hash = combine(hash, hash_next(reader, depth + 1)?);
            }
        }
        Token::Map(count) => {
            for _ in 0..count {
                let name = hash_next(reader, depth + 1)?;
                hash = hash.wrapping_add(combine(name, hash_next(reader, depth + 1)?));
            }
        }
        // Nodes exchange partial views, but don't pass them on.
        Token::View { .. } => return None,
    }
    Some(hash)
}
