//! Causal consistency with convergence (Bouajjani et al., 2017; Biswas and Enea, 2019), and the session guarantees (Bailis et
//! al., 2013).
//!
//! Each of these levels says which writes a read has to see, and all replicas have to settle conflicts by the same order of writes.
//! So if a read has to see one write and returns another, the first comes before the second in that order. The level holds if these
//! constraints have no cycle. A list has to contain every write that its reader has to see, in the common order.
//!
//! Vector clocks say what a read has to see. They have an entry for each [chain](Sessions) of operations. The entries don't depend
//! on each other, so we handle a few chains at a time, and memory doesn't grow with the number of sessions.

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};

use super::execution::{Execution, Observation};
use super::graph::{Graph, Hop, Relation};
use super::sessions::Sessions;
use super::table::{KeyId, Table};
use super::{Finding, Steps, Stop, isolation};
use crate::Level::{self, Causal, MonotonicReads, MonotonicWrites, ReadYourWrites, WritesFollowReads};

/// The number of chains that are handled together.
const LANES: usize = 16;

/// Merging two clocks or looking up one chain takes much less time than a step of the budget.
const LOOKUPS_PER_STEP: usize = 8;

/// For each chain, a number of operations from its beginning.
type Clock = [u32; LANES];

fn merge(clock: &mut Clock, other: &Clock) {
    clock.iter_mut().zip(other).for_each(|(own, other)| *own = (*own).max(*other));
}

/// A write that a read has to see, once the read's clock has reached `position` in a chain.
struct Demand {
    position: u32,
    writer: usize,
    /// A node that comes no earlier than this write and the chain's previous ones for the key.
    node: usize,
}

/// For each key, the demands of each lane that has any.
type Demands = FxHashMap<KeyId, Vec<(usize, Vec<Demand>)>>;

struct Checker<'a> {
    execution: &'a Execution<'a>,
    level: Level,
    sessions: Sessions,
    /// Session order and reads-from, which together make up the causal order.
    causality: Graph,
    /// The constraints on the common order of writes.
    arbitration: Graph,
}

pub(super) fn check(execution: &Execution<'_>, level: Level, steps: &mut Steps) -> Result<(), Stop> {
    if level == Causal {
        execution.require_repeatable_reads()?;
    }
    let sessions = Sessions::new(&execution.operations, steps)?;
    let mut causality = Graph::new(execution.len());
    causality.add_sessions(&sessions);
    for (reader, reads) in execution.reads.iter().enumerate() {
        for read in reads {
            read.writers
                .iter()
                .for_each(|&writer| causality.add(writer as usize, reader, Relation::WriteRead(read.key)));
        }
    }
    let order = causality.sorted(|_| 0);
    if order.len() < execution.len() {
        let finding = isolation::explain(execution, &causality.cycle().expect("it can't be sorted"));
        let anomaly = if level == Causal { "CyclicCO, a causal cycle" } else { finding.anomaly };
        return Err(Stop::Found(Finding { anomaly, ..finding }));
    }
    let arbitration = if level == Causal { causality.clone() } else { Graph::new(execution.len()) };
    let mut checker = Checker { execution, level, sessions, causality, arbitration };
    checker.order_writes();
    if matches!(level, ReadYourWrites | MonotonicReads) && !execution.is_lists {
        checker.order_overwrites_within_sessions(steps)?;
    }
    if level == MonotonicReads {
        checker.compare_reads_within_transactions()?;
    }
    let mut chains = std::mem::take(&mut checker.sessions.chains);
    chains.retain(|chain| chain.iter().any(|&member| !checker.demands_of(member).is_empty()));
    for chains in chains.chunks(LANES) {
        checker.check_reads(chains, &order, steps)?;
    }
    checker.arbitration.cycle().map_or(Ok(()), |cycle| Err(checker.explain_cycle(&cycle)))
}

/// Terry et al. (1994) first defined the session guarantees, in terms of each server's contents and its order of writes. A
/// client's history shows neither, so our levels assume more. Says what, if it may be why these transactions are a violation.
pub(super) fn caveat(level: Level, table: &Table<'_>, kept: &[usize]) -> Option<&'static str> {
    let mut written = FxHashSet::default();
    let mut has_overwrite = false;
    for transaction in kept.iter().map(|&index| &table.transactions[index]) {
        for (key, _) in &transaction.writes {
            has_overwrite |= !written.insert((transaction.operation.session, *key));
        }
    }
    match level {
        MonotonicWrites | WritesFollowReads => Some(
            "this level follows Bailis et al., and is stricter than Terry et al.'s, which lets a session miss an earlier \
             write if it has moved to another server since it saw the later one",
        ),
        ReadYourWrites | MonotonicReads if has_overwrite && !table.is_lists => Some(
            "this level takes a session's later write to be the newer one, so it's stricter than Terry et al.'s, which lets \
             the servers order the two either way",
        ),
        _ => None,
    }
}

impl Checker<'_> {
    /// Adds the constraints that don't depend on what a read has to see.
    fn order_writes(&mut self) {
        let (execution, graph) = (self.execution, &mut self.arbitration);
        let mut known = FxHashSet::default();
        for (reader, reads) in (0..).zip(&execution.reads) {
            for read in reads {
                for pair in read.writers.windows(2).filter(|pair| known.insert((pair[0], pair[1]))) {
                    graph.add(
                        pair[0] as usize,
                        pair[1] as usize,
                        Relation::ListOrder { key: read.key, reader },
                    );
                }
            }
        }
        if self.level == MonotonicWrites {
            graph.add_sessions(&self.sessions);
        }
        if self.level == WritesFollowReads {
            // Each of these junctions comes after everything that a session has read so far.
            let junctions: Vec<usize> = (0..execution.len()).map(|_| graph.add_junction()).collect();
            for (transaction, &junction) in junctions.iter().enumerate() {
                let writers = execution.reads[transaction].iter().flat_map(|read| &read.writers);
                writers.for_each(|&writer| graph.add(writer as usize, junction, Relation::Dependency));
                for &previous in &self.sessions.previous[transaction] {
                    graph.add(junctions[previous], junction, Relation::Onward);
                }
                if !execution.writes[transaction].is_empty() {
                    graph.add(junction, transaction, Relation::Onward);
                }
            }
        }
    }

    /// Of one session's writes to a register, the later is the newer. Otherwise a read of the overwritten value could always be
    /// explained by the opposite order. A list shows its order itself.
    fn order_overwrites_within_sessions(&mut self, steps: &mut Steps) -> Result<(), Stop> {
        let mut writers: BTreeMap<KeyId, Vec<usize>> = BTreeMap::new();
        for (writer, keys) in self.execution.writes.iter().enumerate() {
            keys.iter().for_each(|&key| writers.entry(key).or_default().push(writer));
        }
        for writers in writers.values_mut() {
            writers.dedup();
            let operations: Vec<_> =
                writers.iter().map(|&writer| self.execution.operations[writer]).collect();
            for (next, previous) in Sessions::new(&operations, steps)?.previous.iter().enumerate() {
                previous
                    .iter()
                    .for_each(|&one| self.arbitration.add(writers[one], writers[next], Relation::Session));
            }
        }
        Ok(())
    }

    fn compare_reads_within_transactions(&mut self) -> Result<(), Stop> {
        for (reader, reads) in self.execution.reads.iter().enumerate() {
            let mut latest: FxHashMap<KeyId, &Observation> = FxHashMap::default();
            for read in reads {
                let Some(earlier) = latest.insert(read.key, read) else { continue };
                let returned: FxHashSet<u32> = read.writers.iter().copied().collect();
                for &writer in earlier.writers.iter().filter(|writer| !returned.contains(writer)) {
                    let Some(source) = read.last_writer().filter(|_| !self.execution.is_lists) else {
                        return Err(self.explain_miss(reader, read.key, writer as usize));
                    };
                    let relation = Relation::Overwritten { key: read.key, reader: reader as u32 };
                    self.arbitration.add(writer as usize, source, relation);
                }
            }
        }
        Ok(())
    }

    /// The writes that a read has to see, each with its key, if the read's clock includes this transaction.
    fn demands_of(&self, transaction: usize) -> Vec<(KeyId, usize)> {
        let writes_of = |writer: usize| self.execution.writes[writer].iter().map(move |&key| (key, writer));
        let reads = self.execution.reads[transaction].iter();
        let seen = reads.flat_map(|read| read.writers.iter().map(|&writer| (read.key, writer as usize)));
        match self.level {
            MonotonicReads => seen.collect(),
            WritesFollowReads => seen.flat_map(|(_, writer)| writes_of(writer)).collect(),
            _ => writes_of(transaction).collect(),
        }
    }

    fn collect_demands(&mut self, chains: &[Vec<usize>], steps: &mut Steps) -> Result<Demands, Stop> {
        // At these levels, a chain's writes are already in order.
        let needs_junctions = !self.execution.is_lists && !matches!(self.level, Causal | MonotonicWrites);
        let mut demands = Demands::default();
        for (lane, chain) in chains.iter().enumerate() {
            let mut known = FxHashSet::default();
            for (position, &member) in (1..).zip(chain) {
                let of_member = self.demands_of(member);
                steps.spend(of_member.len())?;
                for (key, writer) in of_member.into_iter().filter(|demand| known.insert(*demand)) {
                    let lanes = demands.entry(key).or_default();
                    if lanes.last().is_none_or(|(last, _)| *last != lane) {
                        lanes.push((lane, Vec::new()));
                    }
                    let (_, list) = lanes.last_mut().expect("it was added above");
                    let mut node = writer;
                    if let Some(previous) = list.last().filter(|_| needs_junctions) {
                        node = self.arbitration.add_junction();
                        self.arbitration.add(previous.node, node, Relation::Onward);
                        self.arbitration.add(writer, node, Relation::Onward);
                    }
                    list.push(Demand { position, writer, node });
                }
            }
        }
        Ok(demands)
    }

    /// Checks every read against the demands of these chains. `order` respects causality.
    fn check_reads(&mut self, chains: &[Vec<usize>], order: &[usize], steps: &mut Steps) -> Result<(), Stop> {
        let (execution, level) = (self.execution, self.level);
        let demands = self.collect_demands(chains, steps)?;
        // What a transaction passes on to the rest of its session, and to those who read its writes.
        let mut to_session = vec![[0; LANES]; execution.len()];
        let mut to_readers = vec![[0; LANES]; execution.len()];
        // Each transaction and everything before it in its session.
        let mut session_so_far = vec![[0; LANES]; execution.len()];
        for (lane, chain) in chains.iter().enumerate() {
            (1..).zip(chain).for_each(|(position, &member)| session_so_far[member][lane] = position);
        }
        // For each writer, the position of the latest demand that it's known to overwrite. This saves most edges.
        let mut overwrites: FxHashMap<(usize, KeyId), Clock> = FxHashMap::default();
        let mut last_returned_by = vec![None; execution.len()];
        for &reader in order {
            let (mut earlier, mut clock) = ([0; LANES], [0; LANES]);
            for &previous in &self.sessions.previous[reader] {
                merge(&mut earlier, &session_so_far[previous]);
                merge(&mut clock, &to_session[previous]);
            }
            merge(&mut session_so_far[reader], &earlier);
            let reads = &execution.reads[reader];
            let observe = |clock: &mut Clock, read: &Observation| {
                read.writers.iter().for_each(|&writer| merge(clock, &to_readers[writer as usize]));
            };
            if matches!(level, Causal | ReadYourWrites | MonotonicReads) {
                merge(&mut clock, &earlier);
            }
            if level == Causal {
                // All of a transaction's reads see the same snapshot.
                reads.iter().for_each(|read| observe(&mut clock, read));
            }
            let mut lookups = self.sessions.previous[reader].len();
            for (step, read) in reads.iter().enumerate() {
                if matches!(level, MonotonicWrites | WritesFollowReads) {
                    observe(&mut clock, read);
                }
                lookups += read.writers.len();
                let Some(lanes) = demands.get(&read.key) else { continue };
                lookups += lanes.len();
                let due = lanes.iter().map(|(lane, list)| {
                    (*lane, &list[..list.partition_point(|demand| demand.position <= clock[*lane])])
                });
                let Some(source) = read.last_writer().filter(|_| !execution.is_lists) else {
                    read.writers
                        .iter()
                        .for_each(|&writer| last_returned_by[writer as usize] = Some((reader, step)));
                    let mut due = due.flat_map(|(_, list)| list.iter().rev());
                    match due.find(|demand| last_returned_by[demand.writer] != Some((reader, step))) {
                        Some(missed) => return Err(self.explain_miss(reader, read.key, missed.writer)),
                        None => continue,
                    }
                };
                let implied = if level == Causal { to_readers[source] } else { [0; LANES] };
                let known = overwrites.entry((source, read.key)).or_insert(implied);
                for (lane, list) in due {
                    if let Some(last) = list.last().filter(|last| last.position > known[lane]) {
                        known[lane] = last.position;
                        lookups += 1;
                        let relation = Relation::Overwritten { key: read.key, reader: reader as u32 };
                        if last.node != source {
                            self.arbitration.add(last.node, source, relation);
                        }
                    }
                }
            }
            steps.spend(1 + lookups / LOOKUPS_PER_STEP)?;
            to_session[reader] = clock;
            if level == MonotonicWrites {
                to_readers[reader] = earlier;
            } else {
                merge(&mut clock, &session_so_far[reader]);
                to_readers[reader] = clock;
            }
        }
        Ok(())
    }

    /// The anomaly's name. Only causal consistency has several.
    fn anomaly(&self, if_causal: &'static str) -> &'static str {
        match self.level {
            ReadYourWrites => "a session missed its own write",
            MonotonicReads => "a non-monotonic read",
            MonotonicWrites => "non-monotonic writes",
            WritesFollowReads => "a write overtook what its session had read",
            _ => if_causal,
        }
    }

    fn finding(&self, if_causal: &'static str, hops: &[Hop]) -> Stop {
        let mut reasons: Vec<String> = Vec::new();
        let mut known = FxHashSet::default();
        reasons.extend(
            hops.iter().map(|hop| hop.describe(self.execution)).filter(|reason| known.insert(reason.clone())),
        );
        let involved = hops.iter().flat_map(Hop::involved).collect();
        Stop::Found(Finding { anomaly: self.anomaly(if_causal), reasons, involved })
    }

    /// A read lacks a write, and has nothing that could have overwritten it.
    fn explain_miss(&self, reader: usize, key: KeyId, writer: usize) -> Stop {
        let mut hops = self.causality.path(writer, reader);
        let is_fractured = matches!(hops[..], [Hop { relation: Relation::WriteRead(_), .. }]);
        hops.push(Hop { from: reader, to: writer, relation: Relation::ReadWrite(key) });
        self.finding(
            if is_fractured { "a fractured read" } else { "WriteCOInitRead, a read that misses a cause" },
            &hops,
        )
    }

    fn explain_cycle(&self, cycle: &[Hop]) -> Stop {
        let (mut hops, mut conflicts) = (Vec::new(), 0);
        for hop in cycle {
            match hop.relation {
                Relation::Overwritten { reader, .. } => {
                    hops.extend(self.causality.path(hop.from, reader as usize))
                }
                Relation::Dependency => hops.extend(self.causality.path(hop.from, hop.to)),
                _ => {}
            }
            conflicts += usize::from(matches!(
                hop.relation,
                Relation::Overwritten { .. } | Relation::ListOrder { .. }
            ));
            hops.push(*hop);
        }
        let name = match conflicts {
            1 if !self.execution.is_lists => "WriteCORead, a read of an overwritten value",
            _ => "CyclicCF, no common order of the writes",
        };
        self.finding(name, &hops)
    }
}
