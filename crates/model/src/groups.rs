//! Groups of a job's nodes, such as `replicas=4`, `clients=600@eu-west` and `attackers=20%`. Pure.
//!
//! Each group takes its members from the nodes that the groups before it have left: a number takes the first ones, and a
//! share takes them at equal distances.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

use crate::quantity::{share, share_text};
use crate::regions::REGIONS;

/// The variable of `job.env` that describes the groups.
const VARIABLE: &str = "SPLAY_GROUPS";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Size {
    Count(u32),
    /// Of all nodes of the job.
    Share(f64),
}

/// A group as the user has written it: `NAME=SIZE[@SITE+SITE...]`.
#[derive(Debug, Clone, PartialEq)]
pub struct Group {
    name: String,
    size: Size,
    sites: Vec<String>,
}

impl Group {
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The sites or regions to which it is pinned.
    pub fn sites(&self) -> &[String] {
        &self.sites
    }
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
        let (size, sites) = rest.split_once('@').map_or((rest, None), |(size, at)| (size, Some(at)));
        let size = match size.parse() {
            Ok(count) => Size::Count(count),
            Err(_) if size.ends_with('%') => Size::Share(share(size)?),
            Err(_) => {
                return Err(format!("the size `{size}` is neither a whole number nor a share such as 20%"));
            }
        };
        let sites: Vec<String> =
            sites.into_iter().flat_map(|names| names.split('+')).map(str::to_owned).collect();
        if sites.iter().any(String::is_empty) {
            return Err(format!("`{text}` lacks the name of a site"));
        }
        Ok(Group { name: name.to_owned(), size, sites })
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.size {
            Size::Count(count) => write!(f, "{}={count}", self.name)?,
            Size::Share(share) => write!(f, "{}={}", self.name, share_text(share))?,
        }
        for (index, site) in self.sites.iter().enumerate() {
            write!(f, "{}{site}", if index == 0 { '@' } else { '+' })?;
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
    /// A share has the first number of members among the second number of candidates.
    spread: (u32, u32),
}

impl SizedGroup {
    /// The number of members among the first `candidates`.
    fn members_among(&self, candidates: u32) -> u32 {
        match self.group.size {
            Size::Count(count) => count.min(candidates),
            Size::Share(_) => {
                (u64::from(candidates) * u64::from(self.spread.0) / u64::from(self.spread.1.max(1))) as u32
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
            sized.push(SizedGroup {
                group: group.clone(),
                members,
                candidates,
                spread: (members, candidates),
            });
            candidates = candidates.checked_sub(members).ok_or_else(|| {
                format!("`{group}` needs {members} nodes, and {candidates} of the job's {nodes} are left")
            })?;
        }
        Ok(Groups(sized))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of a node's group, and the node's index in it. The nodes without a group count as a last one.
    #[inline]
    fn locate(&self, position: u32) -> (usize, u32) {
        let mut before = position - 1;
        for (number, sized) in self.0.iter().enumerate() {
            let index = sized.members_among(before);
            if sized.members_among(before + 1) > index {
                return (number, index);
            }
            before -= index;
        }
        (self.0.len(), before)
    }

    fn find(&self, position: u32) -> (Option<&Group>, u32) {
        let (number, index) = self.locate(position);
        (self.0.get(number).map(|sized| &sized.group), index)
    }

    /// The place of a node's group in [`Groups::sizes`]; without a group, the place after the last.
    #[inline]
    pub fn number(&self, position: u32) -> usize {
        self.locate(position).0
    }

    /// The name of a node's group, and the node's index in it, from 0.
    pub fn member(&self, position: u32) -> Option<(&str, u32)> {
        let (group, index) = self.find(position);
        Some((&group?.name, index))
    }

    /// Each group with its number of members.
    pub fn sizes(&self) -> impl Iterator<Item = (&Group, u32)> {
        self.0.iter().map(|sized| (&sized.group, sized.members))
    }

    /// The positions of a group's members.
    pub fn members(&self, name: &str) -> Result<Vec<u32>, String> {
        self.positions(name)
            .map(Vec::from_iter)
            .ok_or_else(|| format!("the job has no group `{name}`: see --groups"))
    }

    /// The same, one by one; `None`: there is no such group.
    pub fn positions(&self, name: &str) -> Option<impl Iterator<Item = u32>> {
        let number = self.0.iter().position(|sized| sized.group.name == name)?;
        let (own, earlier) = (&self.0[number], &self.0[..number]);
        let members_up_to = move |position: u32| {
            own.members_among(earlier.iter().fold(position, |left, sized| left - sized.members_among(left)))
        };
        // Each of many clients asks for a few replicas, so the time must not grow with the job.
        let position = move |count: u32| {
            let (mut low, mut high) = (count, self.0[0].candidates);
            while low < high {
                let middle = low.midpoint(high);
                if members_up_to(middle) < count { low = middle + 1 } else { high = middle }
            }
            low
        };
        Some((1..=own.members).map(position))
    }

    /// The index of a node's region, in a topology with the first `count` of [`REGIONS`]. Each group takes its regions in
    /// turn, so the size of one group moves no member of another.
    pub fn region(&self, position: u32, count: usize) -> usize {
        match self.find(position) {
            (Some(Group { sites, .. }), index) if !sites.is_empty() => {
                let name = &sites[index as usize % sites.len()];
                REGIONS.iter().position(|region| region.0 == name).expect("the regions were checked")
            }
            (_, index) => index as usize % count,
        }
    }

    /// The groups that name sites or regions.
    pub fn pinned(&self) -> impl Iterator<Item = &Group> {
        self.0.iter().map(|sized| &sized.group).filter(|group| !group.sites.is_empty())
    }

    /// Reads the [environment](Groups::environment) of a job with this number of nodes. The groups have no sites then.
    pub fn of_environment(environment: &BTreeMap<String, String>, nodes: u32) -> Groups {
        Groups::of_variable(environment.get(VARIABLE).map_or("", String::as_str), nodes)
    }

    /// The same for the text of the variable. A job that is not strict can have fewer nodes than it has asked for.
    pub fn of_variable(text: &str, nodes: u32) -> Groups {
        let mut left = nodes;
        let read = |word: &str| {
            let (name, size) = word.split_once('=')?;
            let (size, spread) = match size.split_once('/') {
                Some((members, among)) => {
                    let (members, among): (u32, u32) = (members.parse().ok()?, among.parse().ok()?);
                    (Size::Share(f64::from(members) / f64::from(nodes)), (members.min(among), among))
                }
                None => (Size::Count(size.parse().ok()?), (0, 0)),
            };
            let group = Group { name: name.to_owned(), size, sites: Vec::new() };
            let mut sized = SizedGroup { group, members: 0, candidates: left, spread };
            sized.members = sized.members_among(left);
            left -= sized.members;
            Some(sized)
        };
        Groups(text.split(',').filter_map(read).collect())
    }

    /// The variables of `job.env` for `splay.groups`. A number is `replicas=4`, and a share `attackers=20/96`.
    pub fn environment(&self) -> BTreeMap<String, String> {
        let word = |SizedGroup { group, members, candidates, .. }: &SizedGroup| match group.size {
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
            ("a=1@", 9, "`a=1@` lacks the name of a site"),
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
            let read = Groups::of_environment(&made.environment(), nodes);
            for name in ["a", "b", "c"] {
                let scanned: Vec<u32> = (1..=nodes).filter(|&node| read.member(node).is_some_and(|member| member.0 == name)).collect();
                prop_assert_eq!(made.members(name).unwrap(), scanned);
            }
            prop_assert_eq!(made.to_string(), text);
            prop_assert_eq!(made.members("b").unwrap().len() as u32, count);
            let [a, c] = ["a", "c"].map(|name| 100 * made.members(name).unwrap().len() as u32);
            prop_assert!(a.abs_diff(first * nodes) <= 50 && (a + c).abs_diff((first + second) * nodes) <= 50);
        }
    }
}
