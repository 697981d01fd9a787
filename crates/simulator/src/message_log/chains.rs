//! Divides the messages of a run into chains: everything that belongs to one broadcast, one lookup or one exchange.
//!
//! A message joins the chain of the message that caused it, and the messages of one timer start a chain together. Values
//! (`values.rs`) correct this in both directions. A message that passes on a value joins that value's chain, as a child of the
//! first message that brought the value to its sender. A message with another value than the earlier ones of its kind leaves
//! their chain.

use std::sync::Arc;

use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::siblings::{Owner, Siblings};
use super::values::Rule;
use super::waits::Period;
use super::{Link, MessageLog, Traffic};

/// The messages of a run that has ended.
pub struct Chains {
    pub(super) log: MessageLog,
    /// By entry: the number of its chain.
    pub(super) chain_of: Vec<u32>,
    /// By chain: the number of its messages.
    pub(super) sizes: Vec<u32>,
    pub(super) waits: Vec<Period>,
}

impl std::fmt::Debug for Chains {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} packets in {} chains", self.chain_of.len(), self.sizes.len())
    }
}

/// The chains that a node's latest step has started, each under a value or a kind.
#[derive(Clone, Default)]
struct Started {
    step: u32,
    chains: SmallVec<(u64, u32), 2>,
}

/// Stands for all kinds of one-way messages, because a broadcast may announce its value as well as send it.
const ONE_WAY: u64 = u64::MAX;

/// The chain of an entry that has none yet.
const UNPLACED: u32 = u32::MAX;

/// By entry: its value, if its kind has a rule.
fn values_of(log: &MessageLog, rules: &[Option<Rule>]) -> Vec<Option<u64>> {
    let mut values = Vec::with_capacity(log.entries.len());
    let mut last = (std::ptr::null(), 0);
    for entry in &log.entries {
        values.push(match &rules[entry.kind as usize] {
            Some(rule) if entry.is_message => {
                // A node often sends one payload to several others.
                let payload = Arc::as_ptr(&entry.payload).cast::<u8>();
                if last.0 != payload {
                    last = (payload, rule.value_of(entry, log.kinds[entry.kind as usize].is_known));
                }
                Some(last.1)
            }
            _ => None,
        });
    }
    values
}

/// None of the maps is iterated.
#[derive(Default)]
struct Divider {
    count: u32,
    /// By chain and kind.
    values: FxHashMap<(u32, u32), u64>,
    /// By value.
    chains: FxHashMap<u64, u32>,
    /// By value and node: the time and the entry of its first receipt.
    receipts: FxHashMap<(u64, u32), (u64, u32)>,
    /// By node.
    started: Vec<Started>,
}

impl Chains {
    pub fn new(mut log: MessageLog) -> Chains {
        log.learn_rules();
        let rules: Vec<Option<Rule>> =
            (0..log.kinds.len() as u32).map(|kind| log.rules.get(&kind).cloned().flatten()).collect();
        let values = values_of(&log, &rules);
        let siblings = Siblings::new(&log, &values);
        let mut divider = Divider::default();
        let mut chain_of = vec![UNPLACED; log.entries.len()];
        let mut waiting = Vec::new();
        for index in 0..log.entries.len() {
            // An announcement may come before the message that has its value.
            waiting.push(index);
            while let Some(index) = waiting.pop() {
                if chain_of[index] != UNPLACED {
                    continue;
                }
                let entry = &log.entries[index];
                let inherited = log.index_of(entry.parent).map(|parent| chain_of[parent]);
                let inherited = inherited.filter(|chain| *chain != UNPLACED);
                if let (Some(rule), Some(value)) = (&rules[entry.kind as usize], values[index]) {
                    chain_of[index] =
                        divider.place_value(&mut log, index, (rule, value), inherited, &chain_of);
                    continue;
                }
                chain_of[index] = match (siblings.owner_of(&log, entry), inherited) {
                    (Owner::Value(owner), _) if chain_of[owner] == UNPLACED => {
                        waiting.extend([index, owner]);
                        continue;
                    }
                    (Owner::Value(owner), _) => chain_of[owner],
                    (_, Some(chain)) => chain,
                    (Owner::Step, None) if entry.pending == 0 => {
                        divider.start(entry.from, entry.step, ONE_WAY)
                    }
                    (_, None) => divider.start(entry.from, entry.step, entry.kind.into()),
                };
            }
        }
        let mut sizes = vec![0; divider.count as usize];
        for (entry, chain) in log.entries.iter().zip(&chain_of) {
            sizes[*chain as usize] += u32::from(entry.is_message);
        }
        Chains { waits: log.waits.take_periods(), log, chain_of, sizes }
    }

    /// The counts of all messages of the run.
    pub fn traffic(&self) -> &Traffic {
        &self.log.traffic
    }

    /// The number of messages from or to a node in the whole run.
    pub fn total_of(&self, node: u32) -> u64 {
        self.log.totals.get(node as usize).copied().unwrap_or(0)
    }

    /// If the run had too many messages, the period that the log covers, in microseconds.
    pub fn limits(&self) -> Option<(u64, u64)> {
        let log = &self.log;
        let period = (log.entries.first()?.sent, log.entries.last()?.sent);
        (log.has_dropped || log.is_full).then_some(period)
    }
}

impl Divider {
    fn started_by(&mut self, node: u32, step: u32) -> &mut SmallVec<(u64, u32), 2> {
        if self.started.len() <= node as usize {
            self.started.resize(node as usize + 1, Started::default());
        }
        let started = &mut self.started[node as usize];
        if std::mem::replace(&mut started.step, step) != step {
            started.chains.clear();
        }
        &mut started.chains
    }

    /// The chain that a step starts for a group of its messages.
    fn start(&mut self, node: u32, step: u32, group: u64) -> u32 {
        let new = self.count;
        let chains = self.started_by(node, step);
        if let Some((_, chain)) = chains.iter().rev().find(|(other, _)| *other == group) {
            return *chain;
        }
        chains.push((group, new));
        self.count += 1;
        new
    }

    /// Returns the chain of an entry with a value, and corrects its parent. Its present parent is in the `inherited` chain.
    fn place_value(
        &mut self,
        log: &mut MessageLog,
        index: usize,
        (rule, value): (&Rule, u64),
        inherited: Option<u32>,
        chain_of: &[u32],
    ) -> u32 {
        let first_packet = log.entries[0].packet;
        let entry = &mut log.entries[index];
        let before = inherited.map(|chain| (chain, self.values.get(&(chain, entry.kind)).copied()));
        let chain = if let Some((chain, Some(known))) = before
            && known == value
        {
            chain
        } else if let Some(&(at, receipt)) = self.receipts.get(&(value, entry.from))
            && at <= entry.sent
            && (rule.is_periodic || entry.parent != 0)
        {
            entry.parent = first_packet + u64::from(receipt);
            entry.link = Link::Value;
            chain_of[receipt as usize]
        } else if let Some(&chain) = self.chains.get(&value) {
            chain
        } else {
            let chain = match before {
                Some((chain, None)) => chain,
                _ => self.start_value((entry.from, entry.step), (entry.kind, value), entry.pending == 0),
            };
            self.values.insert((chain, entry.kind), value);
            if rule.is_periodic {
                self.chains.insert(value, chain);
            }
            chain
        };
        if rule.is_forwarded
            && let Some(at) = entry.handled()
        {
            let first = self.receipts.entry((value, entry.to)).or_insert((at, index as u32));
            *first = (at, index as u32).min(*first);
        }
        chain
    }

    /// A step's other one-way messages are in the chain of its value.
    fn start_value(&mut self, (node, step): (u32, u32), (kind, value): (u32, u64), is_one_way: bool) -> u32 {
        if is_one_way {
            let shared = self.start(node, step, ONE_WAY);
            if self.values.get(&(shared, kind)).is_none_or(|known| *known == value) {
                self.started_by(node, step).push((value, shared));
                return shared;
            }
        }
        self.start(node, step, value)
    }
}
