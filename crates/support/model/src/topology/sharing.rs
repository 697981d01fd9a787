//! How several splayds share the links of an emulated topology. Each splayd reports the load of its instances
//! and limits them to its share of a link that others use too. All splayds compute their shares by the same
//! rule, so the shares add up to the capacity. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The load of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LinkLoad {
    /// Index of the link in the topology's graph.
    pub link: u32,
    /// Flows (from one instance to another) that would use more bandwidth if they could.
    pub greedy: u32,
    /// Bytes per second of the other flows.
    pub modest_bytes_per_second: u64,
}

/// Adds up the loads of several splayds, for the links that more than one of them uses.
pub fn shared<'a>(machines: impl IntoIterator<Item = &'a [LinkLoad]>) -> Vec<LinkLoad> {
    let mut sums: BTreeMap<u32, (u32, LinkLoad)> = BTreeMap::new();
    for load in machines.into_iter().flatten() {
        let (users, sum) =
            sums.entry(load.link).or_insert((0, LinkLoad { link: load.link, ..LinkLoad::default() }));
        *users += 1;
        *sum = sum.and(load);
    }
    sums.into_values().filter(|(users, _)| *users > 1).map(|(_, sum)| sum).collect()
}

impl LinkLoad {
    fn and(&self, other: &LinkLoad) -> LinkLoad {
        LinkLoad {
            link: self.link,
            greedy: self.greedy.saturating_add(other.greedy),
            modest_bytes_per_second: self
                .modest_bytes_per_second
                .saturating_add(other.modest_bytes_per_second),
        }
    }

    /// Whether the link is idle.
    pub fn is_none(&self) -> bool {
        self.greedy == 0 && self.modest_bytes_per_second == 0
    }

    /// Subtracts a part of a sum.
    pub fn without(&self, part: &LinkLoad) -> LinkLoad {
        LinkLoad {
            link: self.link,
            greedy: self.greedy.saturating_sub(part.greedy),
            modest_bytes_per_second: self
                .modest_bytes_per_second
                .saturating_sub(part.modest_bytes_per_second),
        }
    }

    /// Returns the share of a link's capacity for this load next to that of `others`, in bytes per second.
    /// Modest flows get their load, greedy flows share the rest equally. A load without greedy flows gets the
    /// share of one, so that it can grow. A tenth of the link is always left: flows in slow start count as modest
    /// while they exceed the capacity together, and a packet that is sent at a tiny rate would stall its flow.
    pub fn part(&self, capacity: u64, others: &LinkLoad) -> u64 {
        let left = capacity.saturating_sub(others.modest_bytes_per_second).max(capacity / 10);
        let own = u64::from(self.greedy.max(1));
        (left / (own + u64::from(others.greedy)) * own).max(capacity / 1000).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(link: u32, greedy: u32, modest_bytes_per_second: u64) -> LinkLoad {
        LinkLoad { link, greedy, modest_bytes_per_second }
    }

    #[test]
    fn only_links_with_several_users_are_summed() {
        let machines =
            [vec![load(1, 2, 0), load(2, 0, 50)], vec![load(2, 1, 0)], vec![load(2, 0, 7), load(3, 1, 0)]];
        assert_eq!(shared(machines.iter().map(Vec::as_slice)), [load(2, 1, 57)]);
        assert_eq!(shared([]), []);
    }

    #[test]
    fn parts_make_up_the_capacity() {
        let capacity = 1_000_000;
        // Loads while all splayds keep to their shares, and the expected shares.
        for (machines, parts) in [
            (vec![load(1, 1, 0), load(1, 1, 0)], vec![500_000, 500_000]),
            (vec![load(1, 3, 0), load(1, 1, 0)], vec![750_000, 250_000]),
            (vec![load(1, 1, 0), load(1, 0, 200_000)], vec![800_000, 500_000]),
            (vec![load(1, 1, 0), load(1, 1, 0), load(1, 0, 100_000)], vec![450_000, 450_000, 333_333]),
            (vec![load(1, 1, 0), load(1, 0, 0)], vec![1_000_000, 500_000]),
        ] {
            let sum = shared(machines.iter().map(std::slice::from_ref));
            let found: Vec<u64> =
                machines.iter().map(|own| own.part(capacity, &sum[0].without(own))).collect();
            assert_eq!(found, parts);
            let used: u64 = machines
                .iter()
                .zip(&found)
                .map(|(own, part)| if own.greedy > 0 { *part } else { own.modest_bytes_per_second })
                .sum();
            assert!((capacity - 2..=capacity).contains(&used), "{used}");
        }
    }

    #[test]
    fn every_load_gets_a_share() {
        assert_eq!(load(1, 1, 0).part(1_000_000, &load(1, 9, 2_000_000)), 10_000);
        assert_eq!(load(1, 0, 0).part(0, &load(1, 0, 0)), 1);
    }
}
