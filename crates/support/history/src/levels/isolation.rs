//! Read committed, snapshot isolation and serializability, as cycles in the graph of dependencies (Adya, 1999).
//!
//! Read committed forbids cycles of write and read dependencies, and serializability also counts anti-dependencies. For snapshot
//! isolation, each transaction has two nodes, its start and its commit. A dependency leads from a commit to a start, and an
//! anti-dependency from a start to a commit. So the only cycles that disappear are those with two anti-dependencies in a row, which
//! are the ones that snapshot isolation allows (Cerone and Gotsman, 2016). Strict serializability is serializability with
//! an edge from each transaction to those that begin after it has ended.
//!
//! The edges depend on the order of each key's versions. A list reveals that order, and so does a transaction that reads a
//! register and then writes it. This joins the versions into blocks, and [`version_order`] searches for an order of the blocks.

use std::collections::BTreeMap;

use super::execution::{Execution, Observation};
use super::graph::{Graph, Hop, Relation};
use super::sessions::Sessions;
use super::table::KeyId;
use super::version_order::{self, Block};
use super::{Finding, Steps, Stop, found, label};
use crate::Level;

const LOST_UPDATE: &str = "P4, a lost update";

/// The transactions that used one key.
#[derive(Default)]
struct Accesses<'a> {
    /// In ascending order.
    writers: Vec<usize>,
    reads: Vec<(usize, &'a Observation)>,
}

impl Accesses<'_> {
    /// Numbers the versions. The initial state is 0.
    fn version(&self, writer: Option<usize>) -> usize {
        writer.map_or(0, |writer| 1 + self.writers.partition_point(|other| *other < writer))
    }

    fn writer(&self, version: usize) -> Option<usize> {
        version.checked_sub(1).map(|index| self.writers[index])
    }
}

pub(super) fn check(execution: &Execution<'_>, level: Level, steps: &mut Steps) -> Result<(), Stop> {
    let has_snapshots = !matches!(level, Level::ReadCommitted | Level::StrongSessionReadCommitted);
    let mut graph = match level {
        Level::SnapshotIsolation | Level::StrongSessionSnapshotIsolation => Graph::split(execution.len()),
        _ => Graph::new(execution.len()),
    };
    if has_snapshots {
        execution.require_repeatable_reads()?;
    }
    let mut keys: BTreeMap<KeyId, Accesses<'_>> = BTreeMap::new();
    for transaction in 0..execution.len() {
        for key in &execution.writes[transaction] {
            keys.entry(*key).or_default().writers.push(transaction);
        }
        for read in &execution.reads[transaction] {
            keys.entry(read.key).or_default().reads.push((transaction, read));
        }
    }
    let mut blocks = Vec::new();
    for (&key, accesses) in &keys {
        // For each version, the one that's known to come directly after it.
        let mut next = vec![None; accesses.writers.len() + 1];
        if execution.is_lists {
            add_list_order(execution, &mut graph, key, accesses, &mut next)?;
        }
        for (reader, read) in &accesses.reads {
            if let Some(writer) = read.last_writer() {
                graph.add(graph.commit(writer), *reader, Relation::WriteRead(key));
            }
        }
        if has_snapshots {
            join_updates(execution, key, accesses, &mut next)?;
            blocks.push(add_anti_dependencies(&mut graph, key, accesses, &next));
        }
    }
    if level.uses_sessions() {
        graph.add_sessions(&Sessions::new(&execution.operations, steps)?);
    }
    let has_real_time = level == Level::Linearizable;
    if has_real_time {
        graph.add_real_time(execution.committed());
    }
    if let Some(cycle) = graph.cycle() {
        // A cycle that doesn't need real time is a worse anomaly.
        let worse = if has_real_time { graph.without_real_time().cycle() } else { None };
        return Err(Stop::Found(explain(execution, &worse.unwrap_or(cycle))));
    }
    blocks.retain(|of_key| of_key.len() > 1);
    let Some(involved) = version_order::search(execution, &graph, has_real_time, &mut blocks, steps)? else {
        return Ok(());
    };
    // No order works, so show what's wrong with the most natural one.
    for of_key in &mut blocks {
        of_key.sort_by_key(|block| block.first);
        for pair in of_key.windows(2) {
            for (from, to, relation) in pair[0].edges_to(&pair[1], &graph) {
                graph.add(from, to, relation);
            }
        }
    }
    let mut finding = explain(execution, &graph.cycle().expect("every order of the blocks has a cycle"));
    finding.reasons.push("any other order of the writes leads to a cycle too".to_owned());
    Err(Stop::Found(Finding { involved, ..finding }))
}

/// Every read of a list has to be a prefix of the longest one. Whatever that lacks was appended later.
fn add_list_order(
    execution: &Execution<'_>,
    graph: &mut Graph,
    key: KeyId,
    accesses: &Accesses<'_>,
    next: &mut [Option<usize>],
) -> Result<(), Stop> {
    let Some(&(witness, longest)) = accesses.reads.iter().max_by_key(|(_, read)| read.writers.len()) else {
        return Ok(());
    };
    if let Some((other, _)) =
        accesses.reads.iter().find(|(_, read)| !longest.writers.starts_with(&read.writers))
    {
        let (first, second, key) =
            (label(witness.min(*other)), label(witness.max(*other)), execution.key_name(key));
        let reason =
            format!("{first} and {second} read lists from {key}, and neither list is a prefix of the other");
        return Err(found("incompatible orders", &[witness, *other], reason));
    }
    let relation = Relation::ListOrder { key, reader: witness as u32 };
    let mut previous = None;
    for writer in longest.writers.iter().map(|writer| *writer as usize) {
        next[accesses.version(previous)] = Some(accesses.version(Some(writer)));
        if let Some(previous) = previous.replace(writer) {
            graph.add(graph.commit(previous), writer, relation);
        }
    }
    let Some(last) = previous else { return Ok(()) };
    for (&writer, next) in accesses.writers.iter().zip(&next[1..]) {
        if next.is_none() && writer != last {
            graph.add(graph.commit(last), writer, relation);
        }
    }
    Ok(())
}

/// If a transaction reads a key and writes it, no other version may come between the two.
fn join_updates(
    execution: &Execution<'_>,
    key: KeyId,
    accesses: &Accesses<'_>,
    next: &mut [Option<usize>],
) -> Result<(), Stop> {
    for &(reader, read) in
        accesses.reads.iter().filter(|(reader, _)| accesses.writers.binary_search(reader).is_ok())
    {
        let own = accesses.version(Some(reader));
        let rival = *next[accesses.version(read.last_writer())].get_or_insert(own);
        if let Some(rival) = accesses.writer(rival).filter(|rival| *rival != reader) {
            let (name, other, key) = (label(reader), label(rival), execution.key_name(key));
            let reason = format!("{name} read {key} and updated it, but {other} updated the same version");
            let longest = accesses.reads.iter().max_by_key(|(_, read)| read.writers.len());
            return Err(found(LOST_UPDATE, &[reader, rival, longest.map_or(reader, |read| read.0)], reason));
        }
    }
    Ok(())
}

/// Adds the edges within each block, and puts the block of the initial state first. Returns the other blocks.
fn add_anti_dependencies(
    graph: &mut Graph,
    key: KeyId,
    accesses: &Accesses<'_>,
    next: &[Option<usize>],
) -> Vec<Block> {
    // For the last version of a block, a junction after all its readers.
    let mut after_readers = vec![None; next.len()];
    for &(reader, read) in &accesses.reads {
        let version = accesses.version(read.last_writer());
        let to = match next[version].and_then(|next| accesses.writer(next)) {
            Some(writer) if writer == reader => continue,
            Some(writer) => graph.commit(writer),
            None => *after_readers[version].get_or_insert_with(|| graph.add_junction()),
        };
        graph.add(reader, to, Relation::ReadWrite(key));
    }
    let mut is_first = vec![true; next.len()];
    next.iter().flatten().for_each(|&version| is_first[version] = false);
    let block = |first: usize| {
        let last = std::iter::successors(Some(first), |&version| next[version]).last().unwrap_or(first);
        Block {
            key,
            first: accesses.writer(first),
            last: accesses.writer(last),
            after_readers: after_readers[last],
        }
    };
    let others: Vec<Block> = (1..next.len()).filter(|&version| is_first[version]).map(block).collect();
    let initial = block(0);
    for other in &others {
        for (from, to, relation) in initial.edges_to(other, graph) {
            graph.add(from, to, relation);
        }
    }
    others
}

/// Names a cycle as Adya does, with Elle's additions: `G-nonadjacent`, and `-process` or `-realtime` for a cycle that needs
/// session order or real time.
pub(super) fn explain(execution: &Execution<'_>, cycle: &[Hop]) -> Finding {
    let is_anti = |hop: &Hop| matches!(hop.relation, Relation::ReadWrite(_));
    let has = |test: fn(Relation) -> bool| cycle.iter().any(|hop| test(hop.relation));
    let has_adjacent =
        (0..cycle.len()).any(|at| is_anti(&cycle[at]) && is_anti(&cycle[(at + 1) % cycle.len()]));
    let written_key = |hop: &Hop| match hop.relation {
        Relation::ReadWrite(key) | Relation::WriteWrite(key) | Relation::ListOrder { key, .. } => Some(key),
        _ => None,
    };
    let is_update = cycle.len() == 2 && written_key(&cycle[0]) == written_key(&cycle[1]);
    let [alone, with_session, with_real_time] = match cycle.iter().filter(|hop| is_anti(hop)).count() {
        0 if has(|relation| matches!(relation, Relation::WriteRead(_))) => [
            "G1c, circular information flow",
            "G1c-process, circular information flow",
            "G1c-realtime, circular information flow",
        ],
        0 => ["G0, a write cycle", "G0-process, a write cycle", "G0-realtime, a write cycle"],
        1 if is_update => [LOST_UPDATE; 3],
        1 => ["G-single, a read skew", "G-single-process, a stale read", "G-single-realtime, a stale read"],
        _ if has_adjacent => {
            ["G2-item, a write skew", "G2-item-process, a write skew", "G2-item-realtime, a write skew"]
        }
        _ => [
            "G-nonadjacent, a long fork",
            "G-nonadjacent-process, a long fork",
            "G-nonadjacent-realtime, a long fork",
        ],
    };
    let anomaly = if has(|relation| relation == Relation::RealTime) {
        with_real_time
    } else if has(|relation| relation == Relation::Session) {
        with_session
    } else {
        alone
    };
    Finding {
        anomaly,
        reasons: cycle.iter().map(|hop| hop.describe(execution)).collect(),
        involved: cycle.iter().flat_map(Hop::involved).collect(),
    }
}
