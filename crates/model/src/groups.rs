//! Groups of a job's nodes, such as `replicas=4`, `clients=600@eu-west` and `attackers=20%`. Pure.
//!
//! Each group takes its members from the nodes that the groups before it have left: a number takes the first ones, and a
//! share takes them at equal distances. `splay.groups` applies the same rule to [`Groups::environment`].

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

use crate::quantity::{share, share_text};
use crate::topology::REGIONS;

/// The variable of `job.env` that describes the groups.
const VARIABLE: &str = "SPLAY_GROUPS";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Size {
    Count(u32),
    /// Of all nodes of the job.
    Share(f64),
}

/// A group as the user has written it: `NAME=SIZE[@REGION+REGION...]`.
#[derive(Debug, Clone, PartialEq)]
pub struct Group {
    name: String,
    size: Size,
    /// Indices into [`REGIONS`]; empty: all regions of the topology.
    regions: Vec<usize>,
}

impl FromStr for Group {
    type Err = String;

    fn from_str(text: &str) -> Result<Group, String> {
        let is_name = |name: &str| {
            name.starts_with(|first: char| first.is_ascii_alphabetic())
                && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
        };
        let (name, rest) =
            text.trim().split_once('=').filter(|(name, _)| is_name(name)).ok_or_else(|| {
                format!("`{text}` is not a group such as replicas=4, clients=600@eu-west or attackers=20%")
            })?;
        let (size, regions) = rest.split_once('@').map_or((rest, None), |(size, at)| (size, Some(at)));
        let size = match size.parse() {
            Ok(count) => Size::Count(count),
            Err(_) if size.ends_with('%') => Size::Share(share(size)?),
            Err(_) => {
                return Err(format!("the size `{size}` is neither a whole number nor a share such as 20%"));
            }
        };
        let region = |name: &str| {
            let known = REGIONS.map(|region| region.0);
            let index = known.iter().position(|known| *known == name);
            index.ok_or_else(|| format!("the region `{name}` is not one of {}", known.join(", ")))
        };
        let regions = regions.into_iter().flat_map(|names| names.split('+')).map(region);
        Ok(Group { name: name.to_owned(), size, regions: regions.collect::<Result<_, _>>()? })
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.size {
            Size::Count(count) => write!(f, "{}={count}", self.name)?,
            Size::Share(share) => write!(f, "{}={}", self.name, share_text(share))?,
        }
        for (index, &region) in self.regions.iter().enumerate() {
            write!(f, "{}{}", if index == 0 { '@' } else { '+' }, REGIONS[region].0)?;
        }
        Ok(())
    }
}

/// A group with its size in a job.
#[derive(Debug, Clone, PartialEq)]
struct SizedGroup {
    group: Group,
    members: u32,
    /// The nodes that earlier groups have left.
    candidates: u32,
}

impl SizedGroup {
    /// The number of members among the first `candidates`.
    fn members_among(&self, candidates: u32) -> u32 {
        match self.group.size {
            Size::Count(count) => count.min(candidates),
            Size::Share(_) => {
                (u64::from(candidates) * u64::from(self.members) / u64::from(self.candidates.max(1))) as u32
            }
        }
    }
}

/// The groups of a job. A node is in at most one.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Groups(Vec<SizedGroup>);

impl Groups {
    /// The number of nodes of a job for which the user has asked for `instances`. 1 is the default, and stands for as
    /// many nodes as the groups have.
    pub fn instances(groups: &[Group], instances: u32) -> Result<u32, String> {
        let add = |sum: u32, group: &Group| match group.size {
            Size::Count(count) => Ok(sum.saturating_add(count)),
            Size::Share(_) => {
                Err(format!("`{group}` is a share, so the job needs a number of instances: give -n"))
            }
        };
        if instances > 1 { Ok(instances) } else { Ok(groups.iter().try_fold(0, add)?.max(1)) }
    }

    /// Divides `nodes` nodes. The sum of the shares is rounded, so shares of 100 % together fit.
    pub fn new(groups: &[Group], nodes: u32) -> Result<Groups, String> {
        let mut sized: Vec<SizedGroup> = Vec::new();
        let (mut candidates, mut shares) = (nodes, 0.0);
        let rounded = |shares: f64| (shares * f64::from(nodes)).round() as u32;
        for group in groups {
            if sized.iter().any(|earlier| earlier.group.name == group.name) {
                return Err(format!("two groups have the name `{}`", group.name));
            }
            let members = match group.size {
                Size::Count(count) => count,
                Size::Share(share) => {
                    let before = rounded(shares);
                    shares += share;
                    rounded(shares) - before
                }
            };
            sized.push(SizedGroup { group: group.clone(), members, candidates });
            candidates = candidates.checked_sub(members).ok_or_else(|| {
                format!("`{group}` needs {members} nodes, and {candidates} of the job's {nodes} are left")
            })?;
        }
        Ok(Groups(sized))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The group of a node, and the node's index in it. The nodes without a group have indices too.
    fn find(&self, position: u32) -> (Option<&Group>, u32) {
        let mut before = position - 1;
        for sized in &self.0 {
            let index = sized.members_among(before);
            if sized.members_among(before + 1) > index {
                return (Some(&sized.group), index);
            }
            before -= index;
        }
        (None, before)
    }

    /// The positions of a group's members.
    pub fn members(&self, name: &str) -> Result<Vec<u32>, String> {
        if self.0.iter().all(|sized| sized.group.name != name) {
            return Err(format!("the job has no group `{name}`: see --groups"));
        }
        let is_member = |position: &u32| self.find(*position).0.is_some_and(|group| group.name == name);
        Ok((1..=self.0[0].candidates).filter(is_member).collect())
    }

    /// The index of a node's region, in a topology with the first `count` of [`REGIONS`]. Each group takes its regions in
    /// turn, so the size of one group moves no member of another.
    pub fn region(&self, position: u32, count: usize) -> usize {
        match self.find(position) {
            (Some(Group { regions, .. }), index) if !regions.is_empty() => {
                regions[index as usize % regions.len()]
            }
            (_, index) => index as usize % count,
        }
    }

    /// The first group that is pinned to a region beyond the first `count`.
    pub fn pinned_beyond(&self, count: usize) -> Option<&Group> {
        let mut groups = self.0.iter().map(|sized| &sized.group);
        groups.find(|group| group.regions.iter().any(|&region| region >= count))
    }

    /// The variables of `job.env` for `splay.groups`. A number is `replicas=4`, and a share `attackers=20/96`.
    pub fn environment(&self) -> BTreeMap<String, String> {
        let word = |SizedGroup { group, members, candidates }: &SizedGroup| match group.size {
            Size::Count(_) => format!("{}={members}", group.name),
            Size::Share(_) => format!("{}={members}/{}", group.name, candidates.max(&1)),
        };
        let text = self.0.iter().map(word).collect::<Vec<_>>().join(",");
        (!self.is_empty()).then(|| (VARIABLE.to_owned(), text)).into_iter().collect()
    }
}

/// The groups in a job's [environment](Groups::environment) with their sizes, such as `replicas=4,clients=600`.
pub fn sizes_in_environment(environment: &BTreeMap<String, String>) -> String {
    let words = environment.get(VARIABLE).into_iter().flat_map(|text| text.split(','));
    words.filter_map(|word| word.split('/').next()).collect::<Vec<_>>().join(",")
}

/// The value of `--groups`.
impl fmt::Display for Groups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(|sized| sized.group.to_string()).collect::<Vec<_>>().join(","))
    }
}

impl Serialize for Groups {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn groups(text: &str, instances: u32) -> Result<Groups, String> {
        let groups: Vec<Group> = text.split(',').map(str::parse).collect::<Result<_, _>>()?;
        Groups::new(&groups, Groups::instances(&groups, instances)?)
    }

    #[test]
    fn numbers_take_the_first_nodes_and_shares_spread() {
        let made = groups("seeds=2,attackers=25%,clients=3", 12).unwrap();
        let members = ["seeds", "attackers", "clients"].map(|name| made.members(name).unwrap());
        assert_eq!(members, [vec![1, 2], vec![6, 9, 12], vec![3, 4, 5]]);
        assert_eq!(groups("replicas=2,clients=3", 1).unwrap().members("clients").unwrap(), [3, 4, 5]);
        assert_eq!(groups("a=25%,b=75%", 10).unwrap().members("b").unwrap().len(), 7);
    }

    #[test]
    fn the_size_of_a_group_moves_no_other() {
        for replicas in [4, 7, 64] {
            let made = groups(&format!("replicas={replicas},near=3@eu-west+us-east,far=9"), 1).unwrap();
            let regions: Vec<usize> = (1..=12).map(|index| made.region(replicas + index, 8)).collect();
            assert_eq!(regions, [2, 0, 2, 0, 1, 2, 3, 4, 5, 6, 7, 0]);
        }
    }

    #[test]
    fn errors_name_the_group() {
        for (text, instances, expected) in [
            ("4", 1, "`4` is not a group such as"),
            ("a b=4", 1, "`a b=4` is not a group"),
            ("a=0.2", 9, "the size `0.2` is neither"),
            ("a=120%", 9, "is not from 0 to 1"),
            ("a=1@", 9, "the region `` is not one of us-east, us-west"),
            ("a=1,a=2", 9, "two groups have the name `a`"),
            ("a=20%", 1, "`a=20%` is a share, so the job needs a number of instances"),
            ("a=6,b=50%", 10, "`b=50%` needs 5 nodes, and 4 of the job's 10 are left"),
        ] {
            let error = groups(text, instances).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    proptest! {
        #[test]
        fn groups_have_their_sizes(nodes in 10u32..400, count in 0u32..4, first in 0u32..30, second in 0u32..30) {
            let text = format!("a={first}%@sa-east+us-west,b={count},c={second}%");
            let made = groups(&text, nodes).unwrap();
            prop_assert_eq!(made.to_string(), text);
            prop_assert_eq!(made.members("b").unwrap().len() as u32, count);
            let [a, c] = ["a", "c"].map(|name| 100 * made.members(name).unwrap().len() as u32);
            prop_assert!(a.abs_diff(first * nodes) <= 50 && (a + c).abs_diff((first + second) * nodes) <= 50);
        }
    }
}
