//! Works out which transactions committed, and whose writes each read returned. On the way, it finds the anomalies that every
//! level forbids, such as aborted and intermediate reads.
//!
//! A transaction with an unknown outcome counts as committed if its write was read. Otherwise we leave it out, because that
//! only removes constraints. For the same reason, it's safe to check a subset of the transactions, and to ignore what they read
//! from the rest.

use rustc_hash::{FxHashMap, FxHashSet};

use super::table::{KeyId, Seen, Table, ValueId, WriteStep};
use super::{Stop, found, label};
use crate::{Operation, Outcome};

/// A value that a read returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Slot {
    pub(super) transaction: usize,
    read: usize,
    element: usize,
}

/// The write that a value came from; `None` stands for the initial state.
pub(super) type Source = Option<WriteStep>;

pub(super) type Choices = FxHashMap<Slot, Source>;

pub(super) struct Execution<'a> {
    table: &'a Table<'a>,
    pub(super) is_lists: bool,
    /// `None` for those that didn't commit.
    pub(super) operations: Vec<Option<&'a Operation>>,
    /// Each transaction's reads, in the order of its steps.
    pub(super) reads: Vec<Vec<Observation>>,
    /// The keys that each transaction wrote.
    pub(super) writes: Vec<Vec<KeyId>>,
}

pub(super) struct Observation {
    pub(super) key: KeyId,
    /// A list's writers in order, or a register's only one. The initial state has none.
    pub(super) writers: Vec<u32>,
}

impl Observation {
    pub(super) fn last_writer(&self) -> Option<usize> {
        self.writers.last().map(|writer| *writer as usize)
    }
}

impl Execution<'_> {
    pub(super) fn len(&self) -> usize {
        self.operations.len()
    }

    pub(super) fn committed(&self) -> impl Iterator<Item = (usize, &Operation)> {
        self.operations.iter().enumerate().filter_map(|(index, operation)| Some((index, (*operation)?)))
    }

    pub(super) fn key_name(&self, key: KeyId) -> String {
        self.table.key_name(key)
    }

    /// For the levels at which a transaction reads from a single snapshot.
    pub(super) fn require_repeatable_reads(&self) -> Result<(), Stop> {
        for (reader, reads) in self.reads.iter().enumerate().filter(|(_, reads)| reads.len() > 1) {
            let mut first: FxHashMap<KeyId, &[u32]> = FxHashMap::default();
            for read in reads {
                if *first.entry(read.key).or_insert(&read.writers) != read.writers {
                    let reason = format!(
                        "{} read {} twice, and saw different writes",
                        label(reader),
                        self.key_name(read.key)
                    );
                    return Err(found("G-single, a non-repeatable read", &[reader], reason));
                }
            }
        }
        Ok(())
    }
}

pub(super) struct Resolver<'a> {
    table: &'a Table<'a>,
    /// Indices into the table, in ascending order. Everything else is numbered by its position here.
    kept: &'a [usize],
    /// How many writes to each key, and of each value, are kept; `None` if all are.
    kept_writes: Option<(FxHashMap<KeyId, usize>, FxHashMap<ValueId, usize>)>,
    pub(super) size: usize,
}

/// How much of the evidence about a value is in the subset.
#[derive(PartialEq)]
enum KeptWriters {
    All,
    Some,
    None,
}

impl<'a> Resolver<'a> {
    pub(super) fn new(table: &'a Table<'a>, kept: &'a [usize]) -> Resolver<'a> {
        let transactions = || kept.iter().map(|&index| &table.transactions[index]);
        let kept_writes = (kept.len() < table.transactions.len()).then(|| {
            let (mut keys, mut values) = (FxHashMap::default(), FxHashMap::default());
            let possible = transactions().filter(|one| one.operation.outcome != Outcome::Failed);
            for &(key, value) in possible.flat_map(|one| &one.writes) {
                *keys.entry(key).or_default() += 1;
                *values.entry(value).or_default() += 1;
            }
            (keys, values)
        });
        Resolver { table, kept, kept_writes, size: transactions().map(|one| one.size()).sum() }
    }

    fn position(&self, index: usize) -> Option<usize> {
        if self.kept_writes.is_none() { Some(index) } else { self.kept.binary_search(&index).ok() }
    }

    fn writer(&self, write: WriteStep) -> usize {
        self.position(write.transaction).expect("a read is ignored unless all its possible writers are kept")
    }

    fn writers(&self, key: KeyId, seen: &Seen, value: ValueId) -> KeptWriters {
        let Some((keys, values)) = &self.kept_writes else { return KeptWriters::All };
        let entry = &self.table.values[value as usize];
        let (kept, all) = match (seen, entry.failed_writer) {
            (Seen::AnythingBut(_), _) => {
                (keys.get(&key).copied(), self.table.keys[key as usize].writes.len())
            }
            (_, Some(failed)) if entry.writes.is_empty() && !entry.is_initial => {
                (self.position(failed).map(|_| 1), 1)
            }
            _ => (values.get(&value).copied(), entry.writes.len()),
        };
        match kept.unwrap_or(0) {
            kept if kept == all => KeptWriters::All,
            0 => KeptWriters::None,
            _ => KeptWriters::Some,
        }
    }

    /// The possible sources of a value, starting with the most likely: the latest write that began before the read ended.
    fn candidates(&self, slot: Slot) -> impl Iterator<Item = Source> {
        let reader = &self.table.transactions[self.kept[slot.transaction]];
        let (key, seen) = &reader.reads[slot.read];
        let value = seen.values()[slot.element];
        let entry = &self.table.values[value as usize];
        let (writes, may_be_initial, excluded) = match seen {
            Seen::AnythingBut(_) => (&self.table.keys[*key as usize].writes, !entry.is_initial, Some(value)),
            _ => (&entry.writes, entry.is_initial, None),
        };
        let end = reader.operation.answered.unwrap_or(reader.operation.called);
        let begun = |write: &WriteStep| self.table.transactions[write.transaction].operation.called < end;
        let (before, after) =
            writes.split_at(if writes.len() > 1 { writes.partition_point(begun) } else { writes.len() });
        let initial = may_be_initial.then_some(None);
        let all =
            before.iter().rev().copied().map(Some).chain(initial).chain(after.iter().copied().map(Some));
        all.filter(move |source| source.is_none_or(|write| Some(write.value) != excluded))
    }

    /// All the candidates, with the most likely one last.
    pub(super) fn sources(&self, slot: Slot) -> Vec<Source> {
        let mut sources: Vec<Source> = self.candidates(slot).collect();
        sources.reverse();
        sources
    }

    /// If a value has several possible sources and none is chosen, this guesses one and adds the slot to `guessed`. Without
    /// `guessed`, it ignores the read.
    pub(super) fn resolve(
        &self,
        choices: &Choices,
        mut guessed: Option<&mut Vec<Slot>>,
    ) -> Result<Execution<'a>, Stop> {
        let count = self.kept.len();
        let transaction = |position: usize| &self.table.transactions[self.kept[position]];
        let is_ok = |position: &usize| matches!(transaction(*position).operation.outcome, Outcome::Ok(_));
        let mut execution = Execution {
            table: self.table,
            is_lists: self.table.is_lists,
            operations: vec![None; count],
            reads: (0..count).map(|_| Vec::new()).collect(),
            writes: vec![Vec::new(); count],
        };
        let mut pending: Vec<usize> = (0..count).rev().filter(is_ok).collect();
        for &position in &pending {
            execution.operations[position] = Some(transaction(position).operation);
        }
        // For each transaction, the last read in which it was found.
        let (mut found_in, mut read_number) = (vec![0_u32; count], 0);
        while let Some(reader) = pending.pop() {
            self.require_own_writes(reader)?;
            for (read, (key, _)) in transaction(reader).reads.iter().enumerate() {
                let Some(writes) = self.writes_seen(reader, read, choices, guessed.as_deref_mut())? else {
                    continue;
                };
                read_number += 1;
                let mut writers = Vec::with_capacity(writes.len());
                for run in writes.chunk_by(|one, next| one.transaction == next.transaction) {
                    let writer = self.writer(run[0]);
                    if std::mem::replace(&mut found_in[writer], read_number) == read_number
                        || writer == reader
                        || !self.is_whole(run)
                    {
                        return Err(self.explain_bad_read(reader, *key, &writes, run[0].transaction));
                    }
                    if execution.operations[writer].is_none() {
                        execution.operations[writer] = Some(transaction(writer).operation);
                        pending.push(writer);
                    }
                    writers.push(writer as u32);
                }
                execution.reads[reader].push(Observation { key: *key, writers });
            }
            let keys = &mut execution.writes[reader];
            keys.extend(transaction(reader).writes.iter().map(|(key, _)| *key));
            keys.sort_unstable();
            keys.dedup();
        }
        Ok(execution)
    }

    fn require_own_writes(&self, reader: usize) -> Result<(), Stop> {
        let transaction = &self.table.transactions[self.kept[reader]];
        for (key, seen, own) in &transaction.inconsistent_reads {
            let kept =
                seen.values().iter().filter(|value| self.writers(*key, seen, **value) != KeptWriters::None);
            let kept: Vec<ValueId> = kept.copied().collect();
            // Another transaction's value may be all that's wrong with the read, and then the subset has to include it.
            if !kept.ends_with(own) && (self.table.is_lists || !kept.is_empty()) {
                let reason = format!(
                    "{} read {}, and the result doesn't end with its own writes",
                    label(reader),
                    self.table.key_name(*key)
                );
                return Err(found("internal inconsistency", &[reader], reason));
            }
        }
        Ok(())
    }

    /// The writes that a read returned, or `None` if the read is ignored.
    fn writes_seen(
        &self,
        reader: usize,
        read: usize,
        choices: &Choices,
        mut guessed: Option<&mut Vec<Slot>>,
    ) -> Result<Option<Vec<WriteStep>>, Stop> {
        let (key, seen) = &self.table.transactions[self.kept[reader]].reads[read];
        let mut writes = Vec::with_capacity(seen.values().len());
        for (element, &value) in seen.values().iter().enumerate() {
            // Nearly all the time of a long list's check goes here.
            if let (Seen::List(_), None, [only]) =
                (seen, &self.kept_writes, &self.table.values[value as usize].writes[..])
            {
                writes.push(*only);
                continue;
            }
            match self.writers(*key, seen, value) {
                KeptWriters::All => {}
                KeptWriters::None if self.table.is_lists => continue,
                _ => return Ok(None),
            }
            let slot = Slot { transaction: reader, read, element };
            let mut candidates = self.candidates(slot);
            let source = match (candidates.next(), candidates.next(), &mut guessed) {
                (None, ..) => return Err(self.explain_unwritten(reader, *key, seen, value)),
                (Some(only), None, _) => only,
                _ if choices.contains_key(&slot) => choices[&slot],
                (Some(likeliest), _, Some(guessed)) => {
                    guessed.push(slot);
                    likeliest
                }
                (.., None) if choices.is_empty() || can_begin_list(&writes) => return Ok(None),
                (.., None) => {
                    let reason = format!("{} read a list that can't have been written", label(reader));
                    return Err(found("incompatible orders", &[reader], reason));
                }
            };
            writes.extend(source);
        }
        Ok(Some(writes))
    }

    /// Whether these writes are a transaction's final effect on a key.
    fn is_whole(&self, run: &[WriteStep]) -> bool {
        let is_in_order = || (0..).zip(run).all(|(index, write)| write.index == index);
        run[run.len() - 1].is_last && (!self.table.is_lists || is_in_order())
    }

    fn explain_unwritten(&self, reader: usize, key: KeyId, seen: &Seen, value: ValueId) -> Stop {
        let read = self.table.describe_read(reader, key, value);
        let failed = self.table.values[value as usize].failed_writer.and_then(|index| self.position(index));
        match (seen, failed) {
            (Seen::AnythingBut(_), _) => {
                let reason = format!(
                    "{} found a value in {}, which nobody wrote",
                    label(reader),
                    self.table.key_name(key)
                );
                found("a value from nowhere", &[reader], reason)
            }
            (_, Some(failed)) => found(
                "G1a, an aborted read",
                &[reader, failed],
                format!("{read}, but {} failed", label(failed)),
            ),
            (_, None) => found("a value from nowhere", &[reader], format!("{read}, which nobody wrote")),
        }
    }

    /// Says what's wrong with the writes of the table's transaction `culprit` in a read's result.
    fn explain_bad_read(&self, reader: usize, key: KeyId, writes: &[WriteStep], culprit: usize) -> Stop {
        let own: Vec<WriteStep> =
            writes.iter().copied().filter(|write| write.transaction == culprit).collect();
        let writer = self.writer(own[0]);
        let (read, name) = (self.table.describe_read(reader, key, own[0].value), label(writer));
        let mut sorted = own.clone();
        sorted.sort_by_key(|write| write.index);
        let (anomaly, reason) = if writer == reader {
            ("G1c, a read from the future", format!("{read} before writing it"))
        } else if let Some(twice) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
            (
                "duplicate elements",
                format!("{} twice in one list", self.table.describe_read(reader, key, twice[0].value)),
            )
        } else if !self.is_whole(&sorted) {
            ("G1b, an intermediate read", format!("{read}, but missed another write of {name} to that key"))
        } else if sorted != own {
            ("incompatible orders", format!("{read}, but {name} appended its elements in another order"))
        } else {
            (
                "G0, a write cycle",
                format!("{read}, and other elements lie between those that {name} appended"),
            )
        };
        found(anomaly, &[reader, writer], reason)
    }
}

/// Whether each transaction's appends come once, together and in order, as far as these writes go. This cuts short the search for
/// the writers of a list.
fn can_begin_list(writes: &[WriteStep]) -> bool {
    let (mut writers, mut unfinished) = (FxHashSet::default(), None);
    writes.iter().all(|write| {
        let fits = match unfinished {
            Some(next) => next == (write.transaction, write.index),
            None => write.index == 0 && writers.insert(write.transaction),
        };
        unfinished = (!write.is_last).then_some((write.transaction, write.index + 1));
        fits
    })
}
