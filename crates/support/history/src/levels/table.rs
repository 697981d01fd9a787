//! A history as transactions that read and write keys, with an index of who wrote each value.

use rustc_hash::FxHashMap;

use super::label;
use crate::OperationKind::{Cas, Delete, Get, Put, Read, Txn, Write};
use crate::model::answered;
use crate::steps::{Action, Step};
use crate::value::{NIL, show, show_name, split_items};
use crate::{History, Model, Operation, Outcome};

/// Indices into [`Table::keys`] and [`Table::values`].
pub(super) type KeyId = u32;
pub(super) type ValueId = u32;

pub(super) struct Table<'a> {
    pub(super) is_lists: bool,
    /// In the order of their calls, including those that failed.
    pub(super) transactions: Vec<Transaction<'a>>,
    pub(super) keys: Vec<Key<'a>>,
    pub(super) values: Vec<KeyValue<'a>>,
    pub(super) size: u64,
    key_ids: FxHashMap<&'a [u8], KeyId>,
    value_ids: FxHashMap<(KeyId, &'a [u8]), ValueId>,
}

#[derive(Default)]
pub(super) struct Key<'a> {
    name: &'a [u8],
    /// The writes that haven't failed, in the order of their calls.
    pub(super) writes: Vec<WriteStep>,
    /// The initial value or elements, if the history has any.
    initial: Vec<ValueId>,
    /// What the transaction that is being added has written so far.
    own: Vec<ValueId>,
    /// The encoded elements of the longest list that was read, and for each element, where it ends and its number.
    longest: (&'a [u8], Vec<(usize, ValueId)>),
}

/// A value of one key, or an element of one list.
pub(super) struct KeyValue<'a> {
    bytes: &'a [u8],
    /// A register has this value before any write.
    pub(super) is_initial: bool,
    pub(super) writes: Vec<WriteStep>,
    pub(super) failed_writer: Option<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct WriteStep {
    pub(super) transaction: usize,
    pub(super) value: ValueId,
    /// Its position among the transaction's writes to this key.
    pub(super) index: u32,
    pub(super) is_last: bool,
}

pub(super) struct Transaction<'a> {
    pub(super) operation: &'a Operation,
    /// What it read from other transactions, as far as the client knows.
    pub(super) reads: Vec<(KeyId, Seen)>,
    pub(super) writes: Vec<(KeyId, ValueId)>,
    /// Reads that don't end with the transaction's own writes. Each has its whole result, and the writes that were expected.
    pub(super) inconsistent_reads: Vec<(KeyId, Seen, Vec<ValueId>)>,
}

impl Transaction<'_> {
    pub(super) fn size(&self) -> usize {
        1 + self.reads.iter().map(|(_, seen)| 1 + seen.values().len()).sum::<usize>()
    }
}

pub(super) enum Seen {
    Value(ValueId),
    /// All that a `cas` reveals if it returns false.
    AnythingBut(ValueId),
    /// Without the elements that the reader had appended itself.
    List(Vec<ValueId>),
}

impl Seen {
    pub(super) fn values(&self) -> &[ValueId] {
        match self {
            Seen::Value(value) | Seen::AnythingBut(value) => std::slice::from_ref(value),
            Seen::List(elements) => elements,
        }
    }
}

impl<'a> Table<'a> {
    pub(super) fn new(history: &'a History) -> Table<'a> {
        let mut table = Table {
            is_lists: history.model() == Model::Append,
            transactions: Vec::new(),
            keys: Vec::new(),
            values: Vec::new(),
            size: 0,
            key_ids: FxHashMap::default(),
            value_ids: FxHashMap::default(),
        };
        let (setup, operations) = history.split_setup();
        for operation in setup {
            for (key, value) in table.transaction(operation, history.model()).writes {
                table.keys[key as usize].initial.push(value);
                table.values[value as usize].is_initial = !table.is_lists;
            }
        }
        for operation in operations {
            let transaction = table.transaction(operation, history.model());
            table.index_writes(&transaction);
            table.size += transaction.size() as u64;
            table.transactions.push(transaction);
        }
        table
    }

    fn transaction(&mut self, operation: &'a Operation, model: Model) -> Transaction<'a> {
        let mut transaction =
            Transaction { operation, reads: Vec::new(), writes: Vec::new(), inconsistent_reads: Vec::new() };
        if operation.kind == Txn {
            self.add_steps(&mut transaction);
        } else {
            self.add_single(&mut transaction, model);
        }
        transaction
    }

    fn key_id(&mut self, name: &'a [u8]) -> KeyId {
        *self.key_ids.entry(name).or_insert_with(|| {
            self.keys.push(Key { name, ..Key::default() });
            self.keys.len() as KeyId - 1
        })
    }

    fn value_id(&mut self, key: KeyId, bytes: &'a [u8]) -> ValueId {
        *self.value_ids.entry((key, bytes)).or_insert_with(|| {
            let is_initial = bytes == NIL && self.keys[key as usize].initial.is_empty();
            self.values.push(KeyValue { bytes, is_initial, writes: Vec::new(), failed_writer: None });
            self.values.len() as ValueId - 1
        })
    }

    fn add_single(&mut self, transaction: &mut Transaction<'a>, model: Model) {
        let operation = transaction.operation;
        let (key, arguments) = match model {
            Model::Map => (&operation.arguments[0][..], &operation.arguments[1..]),
            _ => (&b"12:the register"[..], &operation.arguments[..]),
        };
        let key = self.key_id(key);
        let mut id = |value: Option<&'a crate::Value>| self.value_id(key, value.map_or(NIL, |value| value));
        match (operation.kind, &operation.outcome) {
            (Read | Get, Outcome::Ok(results)) => {
                transaction.reads.push((key, Seen::Value(id(results.first()))))
            }
            (Write | Put | Delete, _) => transaction.writes.push((key, id(arguments.first()))),
            (Cas, Outcome::Ok(results)) if !answered(results) => {
                transaction.reads.push((key, Seen::AnythingBut(id(arguments.first()))));
            }
            // If the outcome is unknown, the operation only counts once its write has been seen.
            (Cas, _) => {
                transaction.reads.push((key, Seen::Value(id(arguments.first()))));
                transaction.writes.push((key, id(arguments.last())));
            }
            _ => {}
        }
    }

    fn add_steps(&mut self, transaction: &mut Transaction<'a>) {
        let (steps, has_results) = match &transaction.operation.outcome {
            Outcome::Ok(results) if !results.is_empty() => (results, true),
            _ => (&transaction.operation.arguments, false),
        };
        for step in steps.iter().filter_map(|step| Step::read(step)) {
            let key = self.key_id(step.key);
            if step.action != Action::Read {
                let value = self.value_id(key, step.value.unwrap_or(NIL));
                self.keys[key as usize].own.push(value);
                transaction.writes.push((key, value));
                continue;
            }
            if !has_results {
                continue;
            }
            if self.is_lists {
                let mut list = self.appended_elements(key, step.value.unwrap_or(b"le"));
                let own = &self.keys[key as usize].own;
                if list.ends_with(own) {
                    list.truncate(list.len() - own.len());
                    transaction.reads.push((key, Seen::List(list)));
                } else {
                    transaction.inconsistent_reads.push((key, Seen::List(list), own.clone()));
                }
            } else {
                let value = self.value_id(key, step.value.unwrap_or(NIL));
                match self.keys[key as usize].own.last() {
                    None => transaction.reads.push((key, Seen::Value(value))),
                    Some(last) if *last == value => {}
                    Some(last) => transaction.inconsistent_reads.push((key, Seen::Value(value), vec![*last])),
                }
            }
        }
        for (key, _) in &transaction.writes {
            self.keys[*key as usize].own.clear();
        }
    }

    /// The elements of a list that follow its initial ones. A list that lacks those counts as one value, which nobody wrote.
    fn appended_elements(&mut self, key: KeyId, list: &'a [u8]) -> Vec<ValueId> {
        let bytes = &list[1..list.len() - 1];
        // Most lists are a prefix of the longest one or extend it, so only their new elements need to be looked up.
        let (mut longest, mut known) = std::mem::take(&mut self.keys[key as usize].longest);
        if !longest.starts_with(bytes) {
            if !bytes.starts_with(longest) {
                known.clear();
            }
            let mut end = known.last().map_or(0, |(end, _)| *end);
            for item in split_items(&bytes[end..]) {
                end += item.len();
                known.push((end, self.value_id(key, item)));
            }
            longest = bytes;
        }
        let count = known.partition_point(|(end, _)| *end <= bytes.len());
        let mut elements: Vec<ValueId> = known[..count].iter().map(|(_, element)| *element).collect();
        self.keys[key as usize].longest = (longest, known);
        let initial = &self.keys[key as usize].initial;
        if !elements.starts_with(initial) {
            return vec![self.value_id(key, list)];
        }
        elements.drain(..initial.len());
        elements
    }

    fn index_writes(&mut self, transaction: &Transaction<'a>) {
        let number = self.transactions.len();
        let mut writes = transaction.writes.clone();
        writes.sort_by_key(|(key, _)| *key);
        for of_key in writes.chunk_by(|one, other| one.0 == other.0) {
            for (index, &(key, value)) in of_key.iter().enumerate() {
                if transaction.operation.outcome == Outcome::Failed {
                    self.values[value as usize].failed_writer.get_or_insert(number);
                    continue;
                }
                let is_last = index + 1 == of_key.len();
                let write = WriteStep { transaction: number, value, index: index as u32, is_last };
                self.values[value as usize].writes.push(write);
                self.keys[key as usize].writes.push(write);
            }
        }
    }

    /// Whether some value can't tell a reader who wrote it.
    pub(super) fn has_repeated_value(&self) -> bool {
        self.values.iter().any(|value| value.writes.len() + usize::from(value.is_initial) > 1)
    }

    pub(super) fn everything(&self) -> Vec<usize> {
        (0..self.transactions.len()).collect()
    }

    /// These transactions, and those that wrote what they read, in ascending order.
    pub(super) fn with_writers(&self, transactions: &[usize]) -> Vec<usize> {
        let reads = transactions.iter().flat_map(|&index| {
            let Transaction { reads, inconsistent_reads, .. } = &self.transactions[index];
            reads.iter().map(|read| &read.1).chain(inconsistent_reads.iter().map(|read| &read.1))
        });
        let mut values: Vec<ValueId> = reads.flat_map(Seen::values).copied().collect();
        values.sort_unstable();
        values.dedup();
        let mut all = transactions.to_vec();
        for value in values {
            let KeyValue { writes, failed_writer, .. } = &self.values[value as usize];
            all.extend(writes.iter().map(|write| write.transaction).chain(*failed_writer));
        }
        all.sort_unstable();
        all.dedup();
        all
    }

    pub(super) fn key_name(&self, key: KeyId) -> String {
        show_name(self.keys[key as usize].name)
    }

    /// For example, `T2 read 5 from x`.
    pub(super) fn describe_read(&self, reader: usize, key: KeyId, value: ValueId) -> String {
        format!(
            "{} read {} from {}",
            label(reader),
            show(self.values[value as usize].bytes),
            self.key_name(key)
        )
    }
}
