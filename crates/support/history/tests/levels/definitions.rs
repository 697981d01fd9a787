//! The levels, evaluated straight from their definitions by trying every order of the transactions. This file uses nothing
//! from the checker.

use std::collections::BTreeSet;

/// A register contains at most one number, and a list any number of them.
pub type Contents = Vec<u32>;

#[derive(Debug, Clone, PartialEq)]
pub enum Step {
    Read(usize, Contents),
    /// The comparison of a `cas` that returned true, or may have.
    Matches(usize, Contents),
    /// The comparison of a `cas` that returned false.
    Differs(usize, Contents),
    Write(usize, Contents),
    Append(usize, u32),
}

impl Step {
    pub fn key(&self) -> usize {
        let (Step::Read(key, _)
        | Step::Matches(key, _)
        | Step::Differs(key, _)
        | Step::Write(key, _)
        | Step::Append(key, _)) = self;
        *key
    }

    pub fn is_write(&self) -> bool {
        matches!(self, Step::Write(..) | Step::Append(..))
    }

    pub fn apply(&self, key: usize, contents: &mut Contents) {
        match self {
            Step::Write(own, new) if *own == key => contents.clone_from(new),
            Step::Append(own, element) if *own == key => contents.push(*element),
            _ => {}
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum End {
    Committed,
    Aborted,
    Unknown,
}

#[derive(Debug, Clone)]
pub struct Transaction {
    pub session: u32,
    pub began: usize,
    pub ended: usize,
    pub end: End,
    pub steps: Vec<Step>,
}

impl Transaction {
    fn writes(&self, key: usize) -> bool {
        self.steps.iter().any(|step| step.is_write() && step.key() == key)
    }

    fn is_writer(&self) -> bool {
        self.steps.iter().any(Step::is_write)
    }

    fn is_over_before(&self, other: &Transaction) -> bool {
        self.end == End::Committed && self.ended < other.began
    }

    fn precedes_in_session(&self, other: &Transaction) -> bool {
        self.session == other.session && self.is_over_before(other)
    }

    /// The steps whose results the client knows.
    fn reads(&self) -> impl Iterator<Item = usize> {
        (0..self.steps.len()).filter(|&at| match self.steps[at] {
            Step::Read(..) => self.end == End::Committed,
            _ => !self.steps[at].is_write(),
        })
    }
}

/// Positions in an order, as bits.
type Set = u32;

fn members(set: Set) -> impl Iterator<Item = usize> {
    (0..8).filter(move |at| set >> at & 1 == 1)
}

fn first(count: usize) -> Set {
    (1 << count) - 1
}

/// The committed transactions in one order.
struct Order<'a> {
    all: &'a [&'a Transaction],
    is_lists: bool,
}

/// A read: the position of its transaction, and its step.
type ReadAt = (usize, usize);

impl Order<'_> {
    fn those(&self, test: impl Fn(&Transaction) -> bool) -> Set {
        (0..self.all.len()).filter(|&at| test(self.all[at])).map(|at| 1 << at).sum()
    }

    fn earlier_in_session(&self, at: usize) -> Set {
        self.those(|other| other.precedes_in_session(self.all[at]))
    }

    fn respects(&self, precedes: impl Fn(&Transaction, &Transaction) -> bool) -> bool {
        (0..self.all.len()).all(|at| self.those(|other| precedes(other, self.all[at])) & !first(at) == 0)
    }

    /// Whether a read has the right result if it sees these transactions, and then its own transaction's earlier steps.
    fn fits(&self, (at, step): ReadAt, visible: Set) -> bool {
        let steps = &self.all[at].steps;
        let mut contents = Contents::new();
        for earlier in members(visible).flat_map(|other| &self.all[other].steps).chain(&steps[..step]) {
            earlier.apply(steps[step].key(), &mut contents);
        }
        match &steps[step] {
            Step::Read(_, result) | Step::Matches(_, result) => contents == *result,
            Step::Differs(_, other) => contents != *other,
            _ => unreachable!("not a read"),
        }
    }

    fn all_fit(&self, at: usize, visible: Set) -> bool {
        self.all[at].reads().all(|step| self.fits((at, step), visible))
    }

    fn is_serial(&self) -> bool {
        (0..self.all.len()).all(|at| self.all_fit(at, first(at)))
    }

    /// Each transaction reads one snapshot, and nobody has committed a write to its keys since.
    fn is_snapshot_isolated(&self, has_sessions: bool) -> bool {
        (0..self.all.len()).all(|at| {
            let conflicts = |other: &Transaction| {
                other.steps.iter().any(|step| step.is_write() && self.all[at].writes(step.key()))
            };
            let mut needed = self.those(conflicts) & first(at);
            if has_sessions {
                needed |= self.earlier_in_session(at);
            }
            (0..=at).any(|length| needed & !first(length) == 0 && self.all_fit(at, first(length)))
        })
    }

    /// Each read sees some state that was committed before its transaction.
    fn is_read_committed(&self) -> bool {
        (0..self.all.len()).all(|at| {
            self.all[at].reads().all(|step| (0..=at).any(|length| self.fits((at, step), first(length))))
        })
    }

    /// Visibility is transitive, contains session order, and is contained in the order.
    fn is_causal(&self, visible: &mut Vec<Set>) -> bool {
        let at = visible.len();
        at == self.all.len()
            || (0..=first(at)).any(|set| {
                let is_closed = members(set).all(|other| visible[other] & !set == 0);
                if !is_closed || self.earlier_in_session(at) & !set != 0 || !self.all_fit(at, set) {
                    return false;
                }
                visible.push(set);
                let is_causal = self.is_causal(visible);
                visible.pop();
                is_causal
            })
    }

    fn key(&self, (at, step): ReadAt) -> usize {
        self.all[at].steps[step].key()
    }

    /// The transactions whose writes a read returns if it sees this set.
    fn returned(&self, read: ReadAt, visible: Set) -> Set {
        let writers = visible & self.those(|other| other.writes(self.key(read)));
        if self.is_lists { writers } else { members(writers).last().map_or(0, |last| 1 << last) }
    }

    /// Tries every way in which the reads could have got their results.
    fn gives_guarantee(&self, level: &str, chosen: &mut Vec<(ReadAt, Set)>) -> bool {
        let mut reads = Vec::new();
        for (at, transaction) in self.all.iter().enumerate() {
            for step in transaction.reads() {
                let is_own = |other: &Step| other.is_write() && other.key() == self.key((at, step));
                if self.is_lists || !transaction.steps[..step].iter().any(is_own) {
                    reads.push((at, step));
                } else if !self.fits((at, step), 0) {
                    return false;
                }
            }
        }
        let Some(&read) = reads.get(chosen.len()) else {
            return self.has_no_circular_causality(chosen) && self.is_guaranteed(level, chosen);
        };
        let views = (0..=first(self.all.len())).filter(|set| set >> read.0 & 1 == 0);
        let choices: BTreeSet<Set> = views.map(|set| self.returned(read, set)).collect();
        choices.into_iter().filter(|set| self.fits(read, *set)).any(|set| {
            chosen.push((read, set));
            let is_given = self.gives_guarantee(level, chosen);
            chosen.pop();
            is_given
        })
    }

    fn has_no_circular_causality(&self, chosen: &[(ReadAt, Set)]) -> bool {
        let causes = |at| self.earlier_in_session(at) | union(chosen, |read| read.0 == at);
        (0..self.all.len()).all(|at| closure(causes(at), causes) >> at & 1 == 0)
    }

    fn is_guaranteed(&self, level: &str, chosen: &[(ReadAt, Set)]) -> bool {
        let is_earlier = |one: ReadAt, other: ReadAt| {
            one.0 == other.0 && one.1 <= other.1 || self.all[one.0].precedes_in_session(self.all[other.0])
        };
        // The writes that have to come before a write, both in the order and for every session that sees it.
        let prerequisites = |at: usize| match level {
            _ if !self.all[at].is_writer() => 0,
            "monotonic-writes" => self.earlier_in_session(at) & self.those(Transaction::is_writer),
            "writes-follow-reads" => union(chosen, |read| is_earlier(read, (at, usize::MAX))),
            _ => 0,
        };
        let is_ordered = (0..self.all.len()).all(|at| prerequisites(at) & !first(at) == 0);
        is_ordered
            && chosen.iter().all(|&(read, returned)| {
                let needed = match level {
                    "read-your-writes" => self.earlier_in_session(read.0),
                    "monotonic-reads" => {
                        union(chosen, |other| is_earlier(other, read) && self.key(other) == self.key(read))
                    }
                    _ => {
                        let seen = union(chosen, |other| is_earlier(other, read));
                        closure(members(seen).fold(0, |all, at| all | prerequisites(at)), prerequisites)
                    }
                };
                self.returned(read, returned | needed) == returned
            })
    }

    fn satisfies(&self, level: &str) -> bool {
        let in_session_order = || self.respects(Transaction::precedes_in_session);
        match level {
            "linearizable" => self.respects(Transaction::is_over_before) && self.is_serial(),
            "strong-session-serializable" => in_session_order() && self.is_serial(),
            "serializable" => self.is_serial(),
            "strong-session-snapshot-isolation" => self.is_snapshot_isolated(true),
            "snapshot-isolation" => self.is_snapshot_isolated(false),
            "strong-session-read-committed" => in_session_order() && self.is_read_committed(),
            "read-committed" => self.is_read_committed(),
            "causal" => self.is_causal(&mut Vec::new()),
            "read-your-writes" | "monotonic-reads" => {
                let is_overwritten = |one: &Transaction, other: &Transaction| {
                    one.precedes_in_session(other)
                        && one.steps.iter().any(|step| step.is_write() && other.writes(step.key()))
                };
                (self.is_lists || self.respects(is_overwritten))
                    && self.gives_guarantee(level, &mut Vec::new())
            }
            "monotonic-writes" | "writes-follow-reads" => self.gives_guarantee(level, &mut Vec::new()),
            _ => panic!("no definition of {level}"),
        }
    }
}

fn union(chosen: &[(ReadAt, Set)], test: impl Fn(ReadAt) -> bool) -> Set {
    chosen.iter().filter(|(read, _)| test(*read)).fold(0, |all, (_, set)| all | set)
}

fn closure(mut set: Set, next: impl Fn(usize) -> Set) -> Set {
    loop {
        let larger = members(set).fold(set, |all, at| all | next(at));
        if larger == set {
            return set;
        }
        set = larger;
    }
}

/// Whether the committed transactions, together with any of the unknown ones, satisfy the level in some order.
pub fn holds(level: &str, history: &[Transaction], is_lists: bool) -> bool {
    fn extend<'a>(
        order: &mut Vec<&'a Transaction>,
        left: &[&'a Transaction],
        test: &dyn Fn(&[&Transaction]) -> bool,
    ) -> bool {
        if left.iter().all(|one| one.end == End::Unknown) && test(order) {
            return true;
        }
        (0..left.len()).any(|at| {
            order.push(left[at]);
            let is_found = extend(order, &[&left[..at], &left[at + 1..]].concat(), test);
            order.pop();
            is_found
        })
    }
    let possible: Vec<&Transaction> = history.iter().filter(|one| one.end != End::Aborted).collect();
    extend(&mut Vec::new(), &possible, &|all| Order { all, is_lists }.satisfies(level))
}
