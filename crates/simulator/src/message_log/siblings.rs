//! Finds the broadcast that an announcement belongs to, if one step sends several.
//!
//! An announcement has no value of its own, so it normally joins the chain of its step. If the step sends several values, their order
//! says nothing, because a program may announce a value before or after sending it. The announcement then belongs to the value
//! with which it has the most fields in common, such as an identifier.

use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::values::{Contents, contents_of};
use super::{Entry, MessageLog};

/// The fields of a step's further values aren't compared.
const MAX_COMPARED: usize = 256;

/// By node and step: a message for each value, if there are several.
pub(super) struct Siblings(FxHashMap<(u32, u32), Vec<(usize, Contents)>>);

pub(super) enum Owner {
    /// The step has at most one value.
    Step,
    /// The value of this entry.
    Value(usize),
    /// No value of the step resembles it more than the others.
    Nobody,
}

impl Siblings {
    /// `values` has that of each entry.
    pub fn new(log: &MessageLog, values: &[Option<u64>]) -> Siblings {
        let mut steps: FxHashMap<(u32, u32), SmallVec<u32, 1>> = FxHashMap::default();
        let is_valueless =
            |(entry, value): (&Entry, &Option<u64>)| value.is_none() && may_announce(log, entry);
        if !log.entries.iter().zip(values).any(is_valueless) {
            return Siblings(FxHashMap::default());
        }
        let mut last = None;
        for (index, (entry, value)) in (0..).zip(log.entries.iter().zip(values)) {
            let current = Some((entry.from, entry.step, *value));
            if value.is_some() && entry.call.is_none() && std::mem::replace(&mut last, current) != current {
                let known = steps.entry((entry.from, entry.step)).or_default();
                if known.len() < MAX_COMPARED && known.iter().all(|other| values[*other as usize] != *value) {
                    known.push(index);
                }
            }
        }
        steps.retain(|_, known| known.len() > 1);
        let read = |index: u32| (index as usize, contents_of(log, &log.entries[index as usize]));
        Siblings(
            steps.into_iter().map(|(step, known)| (step, known.into_iter().map(read).collect())).collect(),
        )
    }

    /// Whose a message without a value is.
    pub fn owner_of(&self, log: &MessageLog, entry: &Entry) -> Owner {
        let Some(siblings) = self.0.get(&(entry.from, entry.step)) else { return Owner::Step };
        if !may_announce(log, entry) {
            return Owner::Step;
        }
        let (mut owner, mut most) = (Owner::Nobody, 0);
        let own = contents_of(log, entry);
        for (sibling, contents) in siblings {
            let common = own.iter().filter(|field| contents.contains(field)).count();
            if common > most {
                (owner, most) = (Owner::Value(*sibling), common);
            } else if common == most {
                owner = Owner::Nobody;
            }
        }
        owner
    }
}

fn may_announce(log: &MessageLog, entry: &Entry) -> bool {
    entry.is_message && entry.call.is_none() && !log.kinds[entry.kind as usize].is_answer
}
