//! A pool that picks a random node among those that have been in it for long enough.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::seed::SplitMix64;

/// Draws among all members before a draw among the eligible ones. If half are eligible, one choice in 65,536
/// needs that.
const DRAWS: u32 = 16;

/// A pool of nodes, each with the instant at which its waiting time begins. Nodes without one are eligible
/// first.
#[derive(Debug, Default)]
pub struct Pool {
    members: Vec<Member>,
    /// Members that are not eligible yet, the next one first.
    waiting: BTreeSet<(Option<Duration>, u32)>,
    /// Index of each waiting member.
    indices: BTreeMap<u32, usize>,
    eligible: MarkCounts,
}

#[derive(Debug)]
struct Member {
    node: u32,
    since: Option<Duration>,
    eligible: bool,
}

impl Pool {
    pub fn len(&self) -> usize {
        self.members.len()
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub fn into_nodes(self) -> impl Iterator<Item = u32> {
        self.members.into_iter().map(|member| member.node)
    }

    pub fn push(&mut self, node: u32, since: Option<Duration>) {
        self.indices.insert(node, self.members.len());
        self.waiting.insert((since, node));
        self.members.push(Member { node, since, eligible: false });
        self.eligible.push();
    }

    /// Removes the member at an index; the last member moves there.
    pub fn remove(&mut self, index: usize) -> u32 {
        let last = self.members.len() - 1;
        let moved = self.members[last].eligible;
        let member = self.members.swap_remove(index);
        if member.eligible {
            self.eligible.change(index, -1);
        } else {
            self.waiting.remove(&(member.since, member.node));
            self.indices.remove(&member.node);
        }
        if index < last {
            if moved {
                self.eligible.change(last, -1);
                self.eligible.change(index, 1);
            } else {
                self.indices.insert(self.members[index].node, index);
            }
        }
        self.eligible.pop();
        member.node
    }

    /// Returns the index of a random eligible member. An eligible member stays eligible, and so are all that
    /// have waited longer.
    pub fn choose(
        &mut self,
        numbers: &mut SplitMix64,
        eligible: impl Fn(Option<Duration>) -> bool,
    ) -> Option<usize> {
        if self.members.is_empty() {
            return None;
        }
        while let Some(&(since, node)) = self.waiting.first().filter(|(since, _)| eligible(*since)) {
            self.waiting.remove(&(since, node));
            let index = self.indices.remove(&node).expect("it waits, so it has a index");
            self.members[index].eligible = true;
            self.eligible.change(index, 1);
        }
        for _ in 0..DRAWS {
            let index = numbers.below(self.members.len() as u32) as usize;
            if self.members[index].eligible {
                return Some(index);
            }
        }
        match self.eligible.total() {
            0 => None,
            count => Some(self.eligible.find(numbers.below(count))),
        }
    }
}

/// Counts of eligible members as a Fenwick tree: changes and searches take logarithmic time.
#[derive(Debug, Default)]
struct MarkCounts {
    sums: Vec<u32>,
    total: u32,
}

impl MarkCounts {
    fn total(&self) -> u32 {
        self.total
    }

    /// Adds an index that is not marked.
    fn push(&mut self) {
        let number = self.sums.len() + 1;
        let lowest = number.isolate_lowest_one();
        let parts = std::iter::successors(Some(1), |step| Some(step * 2)).take_while(|step| *step < lowest);
        let sum = parts.map(|step| self.sums[number - step - 1]).sum();
        self.sums.push(sum);
    }

    /// Removes the last index, which is not marked.
    fn pop(&mut self) {
        self.sums.pop();
    }

    fn change(&mut self, index: usize, by: i32) {
        self.total = self.total.wrapping_add_signed(by);
        let mut number = index + 1;
        while let Some(sum) = self.sums.get_mut(number - 1) {
            *sum = sum.wrapping_add_signed(by);
            number += number.isolate_lowest_one();
        }
    }

    /// Returns the index of the marked member that has `before` marked ones before it.
    fn find(&self, mut before: u32) -> usize {
        let mut index = 0;
        let mut step = (self.sums.len() + 1).next_power_of_two();
        while step > 0 {
            if let Some(sum) = self.sums.get(index + step - 1).filter(|sum| **sum <= before) {
                before -= sum;
                index += step;
            }
            step /= 2;
        }
        index
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn choices_are_those_of_a_search_through_all() {
        let mut numbers = SplitMix64::new(11);
        let (mut pool, mut plain) = (Pool::default(), Vec::<(u32, Option<Duration>)>::new());
        for round in 0..4000u32 {
            let now = Duration::from_millis(u64::from(round / 3));
            let since = (numbers.below(20) > 0).then_some(now);
            pool.push(round, since);
            plain.push((round, since));
            let rest = Duration::from_millis(200);
            let eligible =
                |since: Option<Duration>| since.is_none_or(|since| since < now && now - since >= rest);
            let mut again = numbers.clone();
            let chosen = pool.choose(&mut numbers, eligible);
            assert_eq!(chosen, search(&mut again, &plain, eligible), "round {round}");
            let index = match chosen {
                Some(index) => index,
                None if round % 7 == 0 => numbers.below(plain.len() as u32) as usize,
                None => continue,
            };
            assert_eq!(pool.remove(index), plain.swap_remove(index).0);
            if round % 5 == 0 && !plain.is_empty() {
                let index = numbers.below(plain.len() as u32) as usize;
                assert_eq!(pool.remove(index), plain.swap_remove(index).0);
            }
        }
    }

    fn search(
        numbers: &mut SplitMix64,
        all: &[(u32, Option<Duration>)],
        eligible: impl Fn(Option<Duration>) -> bool,
    ) -> Option<usize> {
        for _ in 0..DRAWS {
            let index = numbers.below(all.len() as u32) as usize;
            if eligible(all[index].1) {
                return Some(index);
            }
        }
        let indices: Vec<usize> = (0..all.len()).filter(|&index| eligible(all[index].1)).collect();
        match indices.len() {
            0 => None,
            count => Some(indices[numbers.below(count as u32) as usize]),
        }
    }
}
