//! Groups of a job's nodes, such as `replicas=4`, `clients=600@eu-west` and `attackers=20%`. Pure.
//!
//! Each group takes its members from the nodes that the groups before it have left: a number takes the first ones, and a
//! share takes them at equal distances.

mod group;
mod selection;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Serialize, Serializer};

use crate::access::{ACCESS_VARIABLE, Access};
use crate::regions::REGIONS;
use crate::sites::Sites;
pub use group::Group;
use group::Size;

/// The variable of `job.env` that describes the groups.
const VARIABLE: &str = "SPLAY_GROUPS";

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

/// The groups of a job. A node is in at most one. They only know the nodes' sites after [`Groups::with_sites`].
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Groups(Vec<SizedGroup>, Sites);

impl Groups {
    /// The number of nodes of a job for which the user has asked for `instances`. 1 is the default, and stands for as
    /// many nodes as the groups have.
    pub fn instances(groups: &[Group], instances: u32) -> Result<u32, String> {
        let add = |sum: u32, group: &Group| match group.size {
            Size::Count(count) => Ok(sum.saturating_add(count)),
            Size::Share(_) => {
                Err(format!("`{group}` is a percentage, so you need to set the number of instances with -n"))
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
                format!(
                    "`{group}` needs {members} nodes, but only {candidates} of the job's {nodes} are left"
                )
            })?;
        }
        Ok(Groups(sized, Sites::default()))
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

    /// The groups that have a positive share, but no member.
    pub fn rounded_away(&self) -> impl Iterator<Item = &Group> {
        let empty = self.0.iter().filter(|sized| sized.members == 0).map(|sized| &sized.group);
        empty.filter(|group| matches!(group.size, Size::Share(share) if share > 0.0))
    }

    /// The positions of a group's members; `None`: there is no such group.
    pub fn positions(&self, name: &str) -> Option<impl Iterator<Item = u32>> {
        let number = self.0.iter().position(|sized| sized.group.name == name)?;
        Some((1..=self.0[number].members).map(move |count| self.position_in(number, count)))
    }

    /// The position of a group's member, counted from 1.
    pub fn position(&self, name: &str, count: u32) -> Option<u32> {
        let number = self.0.iter().position(|sized| sized.group.name == name)?;
        (1..=self.0[number].members).contains(&count).then(|| self.position_in(number, count))
    }

    /// Each of many clients asks for a few members, so this is a binary search.
    fn position_in(&self, number: usize, count: u32) -> u32 {
        let (own, earlier) = (&self.0[number], &self.0[..number]);
        let members_up_to = |position: u32| {
            own.members_among(earlier.iter().fold(position, |left, sized| left - sized.members_among(left)))
        };
        let (mut low, mut high) = (count, self.0[0].candidates);
        while low < high {
            let middle = low.midpoint(high);
            if members_up_to(middle) < count { low = middle + 1 } else { high = middle }
        }
        low
    }

    /// The index of each node's region, in a topology with the first `count` of [`REGIONS`]. Each group takes its regions in
    /// turn, so the size of one group moves no member of another.
    pub fn regions(&self, nodes: u32, count: usize) -> Result<Vec<usize>, String> {
        let known = &REGIONS.map(|region| region.0)[..count];
        let find = |name: &str| {
            let unknown = || format!("the region `{name}` is not one of {}", known.join(", "));
            known.iter().position(|region| *region == name).ok_or_else(unknown)
        };
        let turns = self.sizes().map(|(group, members)| group.turns(members, find));
        let turns: Vec<Vec<usize>> = turns.collect::<Result<_, _>>()?;
        let region = |position| {
            let (number, index) = self.locate(position);
            let own = turns.get(number).filter(|own| !own.is_empty());
            own.map_or(index as usize % count, |own| own[index as usize % own.len()])
        };
        Ok((1..=nodes).map(region).collect())
    }

    /// The groups that name sites or regions.
    pub fn pinned(&self) -> impl Iterator<Item = &Group> {
        self.0.iter().map(|sized| &sized.group).filter(|group| group.is_pinned())
    }

    /// The access link of a node's group.
    pub fn access(&self, position: u32) -> Access {
        self.find(position).0.map(|group| group.access).unwrap_or_default()
    }

    /// The groups that set their members' cores.
    pub fn cores(&self) -> impl Iterator<Item = (String, u32)> {
        self.0.iter().filter_map(|sized| Some((sized.group.name.clone(), sized.group.cores?)))
    }

    /// Whether any group has an access link of its own.
    pub fn sets_access(&self) -> bool {
        self.0.iter().any(|sized| sized.group.sets_access())
    }

    /// The number of nodes that were divided; 0 if there are no groups.
    pub fn nodes(&self) -> u32 {
        self.0.first().map_or(0, |sized| sized.candidates)
    }

    /// Reads the [environment](Groups::environment) of a job with this number of nodes. The groups then have neither sites nor
    /// access links.
    pub fn of_environment(environment: &BTreeMap<String, String>, nodes: u32) -> Groups {
        Groups::of_variable(environment.get(VARIABLE).map_or("", String::as_str), nodes)
    }

    /// Adds the access links from the same environment.
    pub fn with_access(mut self, environment: &BTreeMap<String, String>) -> Result<Groups, String> {
        for word in environment.get(ACCESS_VARIABLE).into_iter().flat_map(|text| text.split_terminator(',')) {
            let (name, access) = word.split_once(':').unwrap_or((word, ""));
            let sized = self.0.iter_mut().find(|sized| sized.group.name == name);
            let sized = sized.ok_or_else(|| format!("{ACCESS_VARIABLE}: the job has no group `{name}`"))?;
            sized.group.access = access.parse().map_err(|problem| format!("{ACCESS_VARIABLE}: {problem}"))?;
        }
        Ok(self)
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
            let group = Group {
                name: name.to_owned(),
                size,
                cores: None,
                access: Access::default(),
                sites: Vec::new(),
            };
            let mut sized = SizedGroup { group, members: 0, candidates: left, spread };
            sized.members = sized.members_among(left);
            left -= sized.members;
            Some(sized)
        };
        Groups(text.split(',').filter_map(read).collect(), Sites::default())
    }

    /// The variables of `job.env` for `splay.groups`. A number is `replicas=4`, and a share `attackers=20/96`. A second
    /// variable holds the access links, such as `home:up=20Mbps:nat`.
    pub fn environment(&self) -> BTreeMap<String, String> {
        let word = |SizedGroup { group, members, candidates, .. }: &SizedGroup| match group.size {
            Size::Count(_) => format!("{}={members}", group.name),
            Size::Share(_) => format!("{}={members}/{}", group.name, candidates.max(&1)),
        };
        let text = self.0.iter().map(word).collect::<Vec<_>>().join(",");
        let with_access = self.sizes().filter(|(group, _)| group.sets_access());
        let access: Vec<_> =
            with_access.map(|(group, _)| format!("{}:{}", group.name, group.access)).collect();
        let variables = [(VARIABLE.to_owned(), text), (ACCESS_VARIABLE.to_owned(), access.join(","))];
        variables.into_iter().filter(|(_, text)| !text.is_empty()).collect()
    }
}

/// The groups in a job's [environment](Groups::environment) with their sizes and access links, as in `--groups`.
pub fn sizes_in_environment(environment: &BTreeMap<String, String>) -> String {
    let words = environment.get(VARIABLE).into_iter().flat_map(|text| text.split(','));
    let with_access = |sized: &str| {
        let mut all = environment.get(ACCESS_VARIABLE)?.split(',').filter_map(|word| word.split_once(':'));
        let (_, access) = all.find(|(name, _)| sized.split('=').next() == Some(name))?;
        Some(format!("{sized}:{access}"))
    };
    let sizes = words.filter_map(|word| word.split('/').next());
    sizes.map(|sized| with_access(sized).unwrap_or_else(|| sized.to_owned())).collect::<Vec<_>>().join(",")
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
            let regions = made.regions(replicas + 12, 8).unwrap();
            assert_eq!(regions[replicas as usize..], [2, 0, 2, 0, 1, 2, 3, 4, 5, 6, 7, 0]);
        }
    }

    #[test]
    fn errors_name_the_group() {
        for (text, instances, expected) in [
            ("4", 1, "`4` is not a group such as"),
            ("a b=4", 1, "`a b=4` is not a group"),
            ("a=0.2", 9, "the size `0.2` is neither"),
            ("a=120%", 9, "must be between 0 and 1"),
            ("a=1@", 9, "`a=1@` is missing a site name"),
            ("a=1,a=2", 9, "two groups have the name `a`"),
            ("a=20%", 1, "`a=20%` is a percentage, so you need to set the number of instances"),
            ("a=6,b=50%", 10, "`b=50%` needs 5 nodes, but only 4 of the job's 10 are left"),
        ] {
            let error = groups(text, instances).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    proptest! {
        #[test]
        fn groups_have_their_sizes(nodes in 10u32..400, count in 0u32..4, first in 0u32..30, second in 0u32..30) {
            let text = format!("a={first}%@sa-east+us-west,b={count}:up=2Mbps:nat,c={second}%");
            let made = groups(&text, nodes).unwrap();
            let read = Groups::of_environment(&made.environment(), nodes).with_access(&made.environment()).unwrap();
            prop_assert!((1..=nodes).all(|node| read.access(node) == made.access(node)));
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
