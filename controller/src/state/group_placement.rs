//! Spreads each group of a job over its machines, so that replicas neither talk over loopback nor fail together.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use splay_model::groups::Groups;

/// Gives the positions to the first seats. Without groups, both keep their order.
pub(super) fn spread_groups<S>(
    seats: Vec<S>,
    positions: BTreeSet<u32>,
    groups: &Groups,
    machine_of: impl Fn(&S) -> String,
) -> Vec<(S, u32)> {
    if groups.is_empty() {
        return seats.into_iter().zip(positions).collect();
    }
    let mut machines: BTreeMap<String, VecDeque<S>> = BTreeMap::new();
    for seat in seats.into_iter().take(positions.len()) {
        machines.entry(machine_of(&seat)).or_default().push_back(seat);
    }
    // Small groups come first, while every machine still has seats. Nodes without a group take what is left.
    let sizes: Vec<u32> = groups.sizes().map(|(_, members)| members).chain([u32::MAX]).collect();
    let mut positions = Vec::from_iter(positions);
    positions.sort_by_cached_key(|position| (sizes[groups.number(*position)], groups.number(*position)));
    let mut turns: VecDeque<_> = machines.into_values().collect();
    let in_turn = std::iter::from_fn(|| {
        let mut seats = turns.pop_front()?;
        let seat = seats.pop_front();
        turns.extend((!seats.is_empty()).then_some(seats));
        seat
    });
    in_turn.zip(positions).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn four_replicas_get_four_machines() {
        let groups = Groups::new(&["replicas=25%".parse().unwrap()], 16).unwrap();
        for seats in ["abcdabcdabcdabcd", "aaaaaaaaaaaaabcd"] {
            let placed = spread_groups(seats.chars().collect(), (1..=16).collect(), &groups, char::to_string);
            let replicas = placed.iter().filter(|(_, position)| groups.member(*position).is_some());
            assert_eq!(replicas.map(|(machine, _)| machine).collect::<String>(), "abcd");
            assert_eq!(placed.len(), 16);
        }
    }
}
