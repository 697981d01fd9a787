//! Relations of transactions that append to lists. A read returns the whole list of a key, so reads tell the order of
//! all appends before them.

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};

use super::graph::{Graph, Relation};
use super::{Action, Contradiction, Key, Step, Transactions, Write};
use crate::value::{count_items, show_name as show, split_items};

/// A list that a transaction saw, without what it had appended itself before.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Seen<'a> {
    /// The encodings of its values, one after the other. If a list is the beginning of another one, so are its bytes.
    bytes: &'a [u8],
    length: usize,
}

/// By key: what each transaction saw.
type Reads<'a> = BTreeMap<Key<'a>, Vec<(usize, Seen<'a>)>>;

pub(super) fn relate<'a>(
    transactions: &Transactions<'a>,
    graph: &mut Graph<'a>,
) -> Result<(), Contradiction<'a>> {
    let mut reads = Reads::new();
    for (place, transaction) in transactions.all.iter().enumerate().filter(|(_, one)| one.is_known) {
        read_lists(transactions, place, &transaction.steps, &mut reads)?;
    }
    let mut writes: FxHashMap<Key<'a>, Vec<(&'a [u8], usize)>> = FxHashMap::default();
    for ((key, value), write) in &transactions.writes {
        writes.entry(key).or_default().push((value, write.place));
    }
    for (key, mut reads) in reads {
        reads.sort_by_key(|(_, seen)| seen.length);
        for pair in reads.windows(2) {
            if !pair[1].1.bytes.starts_with(pair[0].1.bytes) {
                let reason = format!("they saw the values of {} in different orders", show(key));
                let places = [pair[0].0, pair[1].0];
                return Err(transactions.contradiction("incompatible orders", &places, reason));
            }
        }
        relate_list(transactions, graph, key, &reads, writes.get(key).map_or(&[], Vec::as_slice))?;
    }
    Ok(())
}

/// Collects the lists that a transaction saw, and checks that they fit its own steps.
fn read_lists<'a>(
    transactions: &Transactions<'a>,
    place: usize,
    steps: &[Step<'a>],
    reads: &mut Reads<'a>,
) -> Result<(), Contradiction<'a>> {
    let internal =
        |reason: String| Err(transactions.contradiction("internal inconsistency", &[place], reason));
    // By key: the encodings of the values that the transaction has appended.
    let mut own: FxHashMap<Key<'a>, Vec<u8>> = FxHashMap::default();
    let mut seen: FxHashMap<Key<'a>, Seen<'a>> = FxHashMap::default();
    for step in steps {
        let own = own.entry(step.key).or_default();
        if step.action != Action::Read {
            own.extend_from_slice(step.value.unwrap_or_default());
            continue;
        }
        let list = step.value.map_or(&b""[..], |list| &list[1..list.len() - 1]);
        let before = list.strip_suffix(&own[..]);
        let Some((bytes, length)) = before.and_then(|bytes| Some((bytes, count_items(bytes)?))) else {
            return internal(format!("it read {} without what it had appended itself", show(step.key)));
        };
        let now = Seen { bytes, length };
        match seen.insert(step.key, now) {
            Some(before) if before != now => {
                return internal(format!("it read {} twice with different results", show(step.key)));
            }
            Some(_) => {}
            None => reads.entry(step.key).or_default().push((place, now)),
        }
    }
    Ok(())
}

/// `reads` are in the order of their length. `written`: all values of the key, each with its transaction.
fn relate_list<'a>(
    transactions: &Transactions<'a>,
    graph: &mut Graph<'a>,
    key: Key<'a>,
    reads: &[(usize, Seen<'a>)],
    written: &[(&'a [u8], usize)],
) -> Result<(), Contradiction<'a>> {
    let Some((longest_reader, longest)) = reads.last() else { return Ok(()) };
    let order = split_items(longest.bytes);
    let mut places: FxHashMap<&[u8], usize> = FxHashMap::default();
    if let Some(twice) = (0..).zip(&order).find_map(|(at, value)| places.insert(value, at).map(|_| value)) {
        let reason = format!("it read {} twice in the list {}", show(twice), show(key));
        return Err(transactions.contradiction("duplicate elements", &[*longest_reader], reason));
    }
    let write = |value: &&'a [u8]| transactions.write(*longest_reader, key, value);
    let writes: Vec<Write> = order.iter().map(write).collect::<Result<_, _>>()?;
    for pair in writes.windows(2) {
        if pair[0].place == pair[1].place && pair[0].index + 1 != pair[1].index {
            let reason = format!("T1 saw the values of {} in another order than T2 appended them", show(key));
            let places = [*longest_reader, pair[0].place];
            return Err(transactions.contradiction("incompatible orders", &places, reason));
        }
        graph.relate(pair[0].place, pair[1].place, Relation::Follows(key));
    }
    // By transaction: the first of its values in the list.
    let mut first: FxHashMap<usize, usize> = FxHashMap::default();
    for (at, write) in writes.iter().enumerate() {
        first.entry(write.place).or_insert(at);
    }
    // What no read returned was appended after all reads.
    let unseen: FxHashSet<usize> =
        written.iter().filter(|(value, _)| !places.contains_key(value)).map(|(_, place)| *place).collect();
    let mut unseen: Vec<usize> = unseen.into_iter().collect();
    unseen.sort_unstable();
    let after = graph.add_node();
    unseen.iter().for_each(|place| graph.relate(after, *place, Relation::Onward));
    for (reader, seen) in reads {
        if let Some(&at) = first.get(reader).filter(|at| **at < seen.length) {
            let reason = format!("it read {} of {} before it appended it", show(order[at]), show(key));
            return Err(transactions.contradiction("internal inconsistency", &[*reader], reason));
        }
        if let Some(last) = seen.length.checked_sub(1) {
            transactions.reject_intermediate(*reader, writes[last], key, order[last])?;
            graph.relate(writes[last].place, *reader, Relation::IsRead(key));
        }
        match writes.get(seen.length) {
            Some(next) => graph.relate(*reader, next.place, Relation::Misses(key)),
            // Its own append comes after its read.
            None if unseen.binary_search(reader).is_ok() => {
                unseen.iter().for_each(|place| graph.relate(*reader, *place, Relation::Misses(key)));
            }
            None => graph.relate(*reader, after, Relation::Misses(key)),
        }
    }
    Ok(())
}
