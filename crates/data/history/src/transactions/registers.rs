//! Relations of transactions on registers. A read tells who wrote the value, but not which value came next. That follows
//! from transactions that read a value and replaced it, and from time.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::graph::{Graph, Relation};
use super::{Action, Contradiction, Key, Transactions};
use crate::blocks::{Access, Conflict, blocks};
use crate::value::show_name as show;

/// The values of all registers, as far as their order is known.
pub(super) struct Orders<'a> {
    pub(super) keys: Vec<Vec<Values>>,
    numbers: FxHashMap<Key<'a>, usize>,
    /// By transaction: the registers that it used, each with the index of its values.
    pub(super) uses: Vec<Vec<(usize, usize)>>,
}

/// Values of a register without another one between.
pub(super) struct Values {
    /// The transaction that wrote the first one; `None`: the one before all writes.
    pub(super) first: Option<usize>,
    /// A node of the graph after all transactions that used them.
    pub(super) after: usize,
    pub(super) users: Vec<usize>,
    /// The first answer of these transactions; 0: before all others.
    answered: (u64, usize),
    /// Their last call.
    called: (u64, usize),
}

impl<'a> Orders<'a> {
    /// Transactions that prove by their times that the second one wrote a later value: the first had ended when the
    /// second began.
    pub(super) fn evidence(&self, relation: Relation<'a>, before: usize, after: usize) -> Option<[usize; 2]> {
        let (Relation::Precedes(key) | Relation::MissesLater(key)) = relation else { return None };
        let number = self.numbers.get(key)?;
        let values = |place: usize| {
            let (_, block) = self.uses[place].iter().find(|(key, _)| key == number)?;
            Some(&self.keys[*number][*block])
        };
        let (earlier, later) = (values(before)?, values(after)?);
        let is_evident = !std::ptr::eq(earlier, later) && (1..later.called.0).contains(&earlier.answered.0);
        is_evident.then_some([earlier.answered.1, later.called.1])
    }
}

pub(super) fn relate<'a>(
    transactions: &Transactions<'a>,
    graph: &mut Graph<'a>,
) -> Result<Orders<'a>, Contradiction<'a>> {
    let mut accesses: BTreeMap<Key<'a>, Vec<Access>> = BTreeMap::new();
    // By key: its values with their numbers.
    let mut values: FxHashMap<Key<'a>, FxHashMap<&'a [u8], usize>> = FxHashMap::default();
    for place in 0..transactions.all.len() {
        let operation = transactions.all[place].operation;
        for (key, Use { read, written }) in uses(transactions, place)? {
            let values = values.entry(key).or_default();
            let mut number = |value: &'a [u8]| {
                let next = values.len() + 1;
                *values.entry(value).or_insert(next)
            };
            accesses.entry(key).or_default().push(Access {
                place,
                called: operation.called,
                answered: operation.answered.unwrap_or(u64::MAX),
                read: read.map(|value| value.map_or(0, &mut number)),
                written: written.map(&mut number),
            });
        }
    }
    let mut orders = Orders {
        keys: Vec::new(),
        numbers: FxHashMap::default(),
        uses: vec![Vec::new(); transactions.all.len()],
    };
    for (key, accesses) in accesses {
        let count = values.get(key).map_or(0, FxHashMap::len) + 1;
        let blocks = blocks(&accesses, count).map_err(|conflict| {
            let places: Vec<usize> = conflict.accesses().iter().map(|access| access.place).collect();
            let key = show(key);
            let (anomaly, reason) = match (&conflict, places.len()) {
                (Conflict::LostUpdate(_), 3) => (
                    "a lost update",
                    format!("T2 and T3 both replaced the value of {key} that T1 had written"),
                ),
                (Conflict::LostUpdate(_), _) => {
                    ("a lost update", format!("both read {key} without a value, and wrote one"))
                }
                (Conflict::Cycle(_), _) => (
                    "G1c, circular information flow",
                    format!("each replaced a value of {key} that another one of them wrote"),
                ),
            };
            transactions.contradiction(anomaly, &places, reason)
        })?;
        let mut all: Vec<Values> = Vec::new();
        for block in &blocks {
            let after = graph.add_node();
            let mut before: Vec<Access> = Vec::new();
            for (writer, readers) in &block.values {
                if let Some(writer) = writer {
                    before
                        .iter()
                        .for_each(|reader| graph.relate(reader.place, writer.place, Relation::Misses(key)));
                    let readers = readers.iter();
                    readers
                        .for_each(|reader| graph.relate(writer.place, reader.place, Relation::IsRead(key)));
                }
                before.clone_from(readers);
            }
            // A transaction that replaced a value has read it.
            let writers: Vec<usize> =
                block.values.iter().filter_map(|(writer, _)| Some(writer.as_ref()?.place)).collect();
            writers.windows(2).for_each(|pair| graph.relate(pair[0], pair[1], Relation::IsRead(key)));
            // The value before all writes is the first one at any time.
            let misses = if block.answered.answered == 0 { Relation::Misses } else { Relation::MissesLater };
            before.iter().for_each(|reader| graph.relate(reader.place, after, misses(key)));
            writers
                .last()
                .into_iter()
                .for_each(|writer| graph.relate(*writer, after, Relation::Precedes(key)));
            let users: Vec<usize> = block.accesses().map(|access| access.place).collect();
            users.iter().for_each(|&place| orders.uses[place].push((orders.keys.len(), all.len())));
            all.push(Values {
                first: block.first.map(|access| access.place),
                after,
                users,
                answered: (block.answered.answered, block.answered.place),
                called: (block.called.called, block.called.place),
            });
        }
        relate_by_time(graph, &all);
        orders.numbers.insert(key, orders.keys.len());
        orders.keys.push(all);
    }
    Ok(orders)
}

/// What a transaction read of a register before it wrote it, and what it left there.
#[derive(Default)]
struct Use<'a> {
    read: Option<Option<&'a [u8]>>,
    written: Option<&'a [u8]>,
}

/// The registers that a transaction used. Checks that its reads fit its own steps.
fn uses<'a>(
    transactions: &Transactions<'a>,
    place: usize,
) -> Result<BTreeMap<Key<'a>, Use<'a>>, Contradiction<'a>> {
    let transaction = &transactions.all[place];
    let internal =
        |reason: String| Err(transactions.contradiction("internal inconsistency", &[place], reason));
    let mut uses: BTreeMap<Key<'a>, Use<'a>> = BTreeMap::new();
    for step in &transaction.steps {
        if step.action != Action::Read {
            uses.entry(step.key).or_default().written = step.value;
            continue;
        }
        if !transaction.is_known {
            continue;
        }
        let used = uses.entry(step.key).or_default();
        match (used.written, used.read) {
            (Some(written), _) if step.value != Some(written) => {
                return internal(format!("it read {} without what it had written itself", show(step.key)));
            }
            (None, Some(before)) if step.value != before => {
                return internal(format!("it read {} twice with different results", show(step.key)));
            }
            (None, None) => {
                used.read = Some(step.value);
                let Some(value) = step.value else { continue };
                let write = transactions.write(place, step.key, value)?;
                if write.place == place {
                    let (value, key) = (show(value), show(step.key));
                    return internal(format!("it read {value} of {key} before it wrote it"));
                }
                transactions.reject_intermediate(place, write, step.key, value)?;
            }
            _ => {}
        }
    }
    Ok(uses)
}

/// Values of which some transaction had ended when one of others began come before those.
fn relate_by_time(graph: &mut Graph<'_>, all: &[Values]) {
    let mut by_call: Vec<&Values> = all.iter().filter(|values| values.first.is_some()).collect();
    by_call.sort_unstable_by_key(|values| values.called);
    // Each of these nodes leads to one of the values, and to the next node.
    let nodes: Vec<usize> = by_call.iter().map(|_| graph.add_node()).collect();
    for (index, values) in by_call.iter().enumerate() {
        values.first.into_iter().for_each(|first| graph.relate(nodes[index], first, Relation::Onward));
        nodes.get(index + 1).into_iter().for_each(|next| graph.relate(nodes[index], *next, Relation::Onward));
    }
    for values in all {
        let later = by_call.partition_point(|other| other.called.0 <= values.answered.0);
        let own = by_call.iter().position(|other| std::ptr::eq(*other, values));
        let Some(own) = own.filter(|own| *own >= later) else {
            nodes.get(later).into_iter().for_each(|node| graph.relate(values.after, *node, Relation::Onward));
            continue;
        };
        nodes.get(own + 1).into_iter().for_each(|node| graph.relate(values.after, *node, Relation::Onward));
        for other in &by_call[later..own] {
            other.first.into_iter().for_each(|first| graph.relate(values.after, first, Relation::Onward));
            if other.answered.0 < values.called.0 {
                // Both would have to come first: that is a cycle already.
                break;
            }
        }
    }
}
