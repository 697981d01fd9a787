//! States of the instances of a run over time, for its page. A state has what the program exposes to global checks and
//! in its global `view`, as named plain values.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde::Serialize;
use serde_json::Value as Json;
use splay_model::view::{Peer, StateValue, View};
use splay_runtime::codec::benc::{Items, Reader, Value};
use splay_simulator::dissect::payload::{payload, whole_payload};
use splay_simulator::simulation::position;

/// The states of all nodes of a page should fit into this size.
const MAX_BYTES: usize = 5_000_000;

/// Punctuation and a short number.
const FIELD_BYTES: usize = 10;

/// Otherwise the run is divided into parts, with one change of a node in each: first into many, and then into fewer.
const MAX_PARTS: u64 = 4_096;
const MIN_PARTS: u64 = 1;

/// Of an exposed table, a state has this many entries, as it has of a table in `view.state`.
const MAX_ENTRIES: usize = 256;

/// The text of such a table is cut, like that of a payload.
const MAX_TABLE_CHARS: usize = 300;

/// Named values. A list is a text with its values, separated by spaces.
pub type State = BTreeMap<String, Json>;

/// The states of one instance: a time, and the fields that changed. `null`: the field has gone.
#[derive(Debug, Default, Serialize)]
#[serde(transparent)]
pub struct States {
    changes: Vec<(u64, State)>,
}

/// The fields in which a state differs from the one before.
pub fn difference(before: &State, state: &State) -> State {
    let changed = state.iter().filter(|(name, value)| before.get(*name) != Some(value));
    let gone = before.keys().filter(|name| !state.contains_key(*name)).map(|name| (name, &Json::Null));
    changed.chain(gone).map(|(name, value)| (name.clone(), value.clone())).collect()
}

impl States {
    /// Adds a [`difference`].
    pub fn add(&mut self, at: u64, change: State) {
        if change.is_empty() {
            return;
        }
        match self.changes.last_mut() {
            Some((time, before)) if *time == at => before.extend(change),
            _ => self.changes.push((at, change)),
        }
    }

    /// The whole state after the last change.
    pub fn last(&self) -> State {
        let mut state: State = self.changes.iter().flat_map(|(_, change)| change.clone()).collect();
        state.retain(|_, value| !value.is_null());
        state
    }

    /// About the size of its JSON.
    fn bytes(&self) -> usize {
        let fields = self.changes.iter().flat_map(|(_, change)| change);
        let field =
            |(name, value): (&String, &Json)| name.len() + value.as_str().map_or(0, str::len) + FIELD_BYTES;
        self.changes.len() * FIELD_BYTES + fields.map(field).sum::<usize>()
    }

    /// Joins each change with the next one in its interval, so that each remaining state is one that the node had at that
    /// time. Changes of the field `keep` stay.
    fn merge(&mut self, interval: u64, keep: Option<&str>) {
        self.changes.dedup_by(|(at, later), (before, earlier)| {
            let joins =
                *at / interval == *before / interval && keep.is_none_or(|keep| !earlier.contains_key(keep));
            if joins {
                *before = *at;
                earlier.append(later);
            }
            joins
        });
    }
}

/// Makes the states of a page small enough. Returns the interval within which changes have become one; `None`: all have stayed.
pub fn merge(mut all: Vec<&mut States>, status: &str, end: u64) -> Option<u64> {
    let mut merged = None;
    // The status stays exact, unless its changes alone are too many.
    for keep in [Some(status), None] {
        for parts in (MIN_PARTS.ilog2()..=MAX_PARTS.ilog2()).rev().map(|power| 1 << power) {
            if all.iter().map(|states| states.bytes()).sum::<usize>() <= MAX_BYTES {
                return merged;
            }
            let interval = end / parts + 1;
            all.iter_mut().for_each(|states| states.merge(interval, keep));
            merged = merged.max(Some(interval));
        }
    }
    merged
}

/// Collects the state of an instance from its `view` and from what it exposes to global checks.
pub fn state_of(view: Option<&View>, exposed: Option<&[u8]>) -> State {
    let mut state = exposed.map(exposed_fields).unwrap_or_default();
    let Some(view) = view else { return state };
    state.extend(view.state.iter().map(|(name, value)| (name.clone(), json(value))));
    if let Some(label) = &view.label {
        state.insert("label".to_owned(), label.as_str().into());
    }
    if let Some(Some(parent)) = &view.parent {
        state.insert("parent".to_owned(), node(parent));
    }
    let mut links: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
    for link in view.links.iter().flatten() {
        let to = node_position(&link.to);
        if to != 0 {
            links.entry(link.kind.as_deref().unwrap_or("links")).or_default().push(to);
        }
    }
    for (kind, mut positions) in links {
        positions.sort_unstable();
        positions.dedup();
        let text = positions.iter().map(u32::to_string).collect::<Vec<_>>().join(" ");
        state.insert(kind.to_owned(), text.into());
    }
    if let Some(status) = &view.status {
        state.insert("status".to_owned(), status.as_str().into());
    }
    state
}

/// The fields of a view whose numbers stand for nodes, apart from its links.
pub fn node_fields(view: &View) -> impl Iterator<Item = &String> {
    fn is_node(value: &StateValue) -> bool {
        match value {
            StateValue::Node(_) => true,
            StateValue::Text(text) => instance_at(text).is_some(),
            StateValue::List(list) => !list.is_empty() && list.iter().all(is_node),
            StateValue::Truth(_) | StateValue::Number(_) => false,
        }
    }
    view.state.iter().filter(|(_, value)| is_node(value)).map(|(name, _)| name)
}

/// Position of the instance at the address of a node; 0: none.
fn node_position(peer: &Peer) -> u32 {
    peer.ip.parse::<IpAddr>().map_or(0, position)
}

/// A node is the number of its instance.
fn node(peer: &Peer) -> Json {
    match node_position(peer) {
        0 => format!("{}:{}", peer.ip, peer.port).into(),
        position => position.into(),
    }
}

fn json(value: &StateValue) -> Json {
    match value {
        StateValue::Truth(truth) => (*truth).into(),
        StateValue::Number(value) => number(*value),
        StateValue::Text(text) => match instance_at(text) {
            Some(position) => position.into(),
            None => with_instance_numbers(text).into(),
        },
        StateValue::Node(peer) => node(peer),
        StateValue::List(list) => joined(list.iter().map(json)),
    }
}

fn instance_at(address: &str) -> Option<u32> {
    Some(position(address.parse::<SocketAddr>().ok()?.ip())).filter(|position| *position != 0)
}

/// Replaces the addresses of instances in a written-out table, so that `{[10.0.0.3:20000] = true}` reads `{[node 3] = true}`.
fn with_instance_numbers(text: &str) -> String {
    let is_delimiter = |c: char| !c.is_ascii_digit() && c != '.' && c != ':';
    let replaced = |piece: &str| {
        let address = piece.trim_end_matches(is_delimiter);
        instance_at(address).map_or_else(
            || piece.to_owned(),
            |position| format!("node {position}{}", &piece[address.len()..]),
        )
    };
    text.split_inclusive(is_delimiter).map(replaced).collect()
}

/// Whole numbers without a fraction, others with four digits.
fn number(value: f64) -> Json {
    if value.fract() == 0.0 && value.abs() < 9e15 {
        (value as i64).into()
    } else {
        ((value * 1e4).round() / 1e4).into()
    }
}

fn joined(values: impl Iterator<Item = Json>) -> Json {
    let text = |value: Json| match value {
        Json::String(text) => text,
        other => other.to_string(),
    };
    values.map(text).collect::<Vec<_>>().join(" ").into()
}

/// The fields of an exposed table, or the value itself as `state`.
fn exposed_fields(bytes: &[u8]) -> State {
    let whole = || State::from([("state".to_owned(), table_text(bytes).into())]);
    let Ok(mut fields) = Reader::new(bytes) else { return whole() };
    let mut state = State::new();
    while state.len() < MAX_ENTRIES
        && let Ok(Some((name, value))) = fields.next_entry()
    {
        state.insert(String::from_utf8_lossy(name).into_owned(), exposed_value(value));
    }
    state
}

fn exposed_value(value: Value<'_>) -> Json {
    if let Some(truth) = value.as_bool() {
        truth.into()
    } else if let Some(value) = value.as_number() {
        number(value)
    } else if let Some(text) = value.as_bytes() {
        String::from_utf8_lossy(text).into_owned().into()
    } else if value.is_nil() {
        Json::Null
    } else if let Ok(mut items) = Items::new(value.raw()) {
        let mut items = std::iter::from_fn(|| items.next_item().ok().flatten());
        let mut values: Vec<Json> = items.by_ref().take(MAX_ENTRIES).map(exposed_value).collect();
        let more = items.count();
        if more > 0 {
            values.push(format!("… and {more} more").into());
        }
        joined(values.into_iter())
    } else {
        table_text(value.raw()).into()
    }
}

/// Writes out the beginning of an encoded value. Formatting all of a growing table at each snapshot would take quadratic time.
fn table_text(bytes: &[u8]) -> String {
    let Some((&first @ (b'd' | b'l'), rest)) = bytes.split_first() else { return payload(bytes) };
    // As a list, a dictionary has keys and values in turn.
    let list = [b"l", rest].concat();
    let Ok(mut items) = Items::new(&list) else { return payload(bytes) };
    let mut beginning = vec![first];
    for item in std::iter::from_fn(|| items.next_item().ok().flatten()).take(MAX_ENTRIES) {
        beginning.extend(item.raw());
    }
    beginning.push(b'e');
    if beginning.len() == bytes.len() {
        return payload(bytes);
    }
    format!(
        "{} … ({} bytes in all)",
        whole_payload(&beginning).chars().take(MAX_TABLE_CHARS).collect::<String>(),
        bytes.len()
    )
}

/// Converts plain data in bencode to JSON. Keys that are no texts are left out.
pub fn plain_json(bytes: &[u8]) -> Json {
    if let Ok(mut items) = Items::new(bytes) {
        return std::iter::from_fn(|| items.next_item().ok().flatten()).map(item_json).collect();
    }
    let Ok(mut fields) = Reader::new(bytes) else { return Json::Null };
    let entries = std::iter::from_fn(|| fields.next_entry().ok().flatten());
    entries.map(|(name, value)| (String::from_utf8_lossy(name).into_owned(), item_json(value))).collect()
}

fn item_json(value: Value<'_>) -> Json {
    if value.is_table() { plain_json(value.raw()) } else { exposed_value(value) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_are_kept() {
        let state = |role: &str, term: u32| {
            state_of(None, Some(format!("d4:role1:{role}4:termi{term}ee").as_bytes()))
        };
        let mut states = States::default();
        let (mut before, last) = (State::new(), State::from([("role".to_owned(), "l".into())]));
        for (at, state) in
            [(0, state("f", 1)), (5, state("f", 1)), (9, state("c", 2)), (9, state("l", 2)), (12, last)]
        {
            states.add(at, difference(&before, &state));
            before = state;
        }
        let all = serde_json::to_string(&states).unwrap();
        assert_eq!(all, r#"[[0,{"role":"f","term":1}],[9,{"role":"l","term":2}],[12,{"term":null}]]"#);
        states.merge(20, Some("role"));
        assert_eq!(serde_json::to_string(&states).unwrap(), all);
        states.merge(10, None);
        let merged = serde_json::to_string(&states).unwrap();
        assert_eq!(merged, r#"[[9,{"role":"l","term":2}],[12,{"term":null}]]"#);
    }

    #[test]
    fn nodes_are_numbers_of_instances() {
        let peer = |ip: &str| Peer { ip: ip.to_owned(), port: 20_000, id: None };
        let list = vec![StateValue::Node(peer("10.0.0.3")), StateValue::Number(2.0), StateValue::Truth(true)];
        let view = View {
            parent: Some(Some(peer("10.0.1.1"))),
            status: Some("leader".to_owned()),
            state: BTreeMap::from([("known".to_owned(), StateValue::List(list))]),
            ..View::default()
        };
        let state = serde_json::to_string(&state_of(Some(&view), None)).unwrap();
        assert_eq!(state, r#"{"known":"3 2 true","parent":257,"status":"leader"}"#);
        let table = StateValue::Text("{[10.0.0.3:20000] = 1.5, other = 192.0.2.1:7}".to_owned());
        assert_eq!(json(&table), "{[node 3] = 1.5, other = 192.0.2.1:7}");
    }
}
