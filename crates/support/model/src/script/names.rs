//! The names of groups and sites in a script: their syntax, and how the job's names become groups of the script.
//!
//! A site can have any name, so a name may be in double quotes, wholly or in part: `replicas@"New York"`. Each name that the
//! script takes from the job gets a `group` line with its nodes. After that, the script needs neither groups nor a topology.

use std::collections::BTreeSet;

use super::cursor::{Cursor, Parsed};
use super::{FaultRule, NodeGroup, NodeSelector, Script, SourceError, SourceSpan};
use crate::groups::Groups;

/// Words that only name a group if they are in quotes.
const RESERVED: [&str; 6] = ["all", "rest", "node", "and", "to", "from"];

pub(super) fn is_reserved(name: &str) -> bool {
    RESERVED.iter().any(|word| word.eq_ignore_ascii_case(name))
}

fn begins_name(letter: char) -> bool {
    letter.is_alphabetic() || "_@".contains(letter)
}

fn continues_name(letter: char) -> bool {
    letter.is_alphanumeric() || "_@+-.".contains(letter)
}

/// Whether a name needs no quotes. The parser takes `node7` for `node 7`.
fn is_bare(name: &str) -> bool {
    let first_word = name.split(|letter: char| !letter.is_ascii_alphabetic()).next().unwrap_or_default();
    name.starts_with(begins_name)
        && name.chars().all(continues_name)
        && !(is_reserved(name)
            || name.eq_ignore_ascii_case("everyone")
            || first_word.eq_ignore_ascii_case("node"))
}

/// A name as a script spells it.
pub(super) fn quoted(name: &str) -> String {
    if is_bare(name) { name.to_owned() } else { format!("\"{name}\"") }
}

impl Cursor<'_> {
    /// Parses the name of a group or site. `wanted` describes it in an error.
    pub(super) fn name_of_nodes(&mut self, wanted: &str) -> Parsed<String> {
        self.blanks();
        if !self.rest().starts_with(|first| first == '"' || begins_name(first)) {
            return Err(self.unexpected(wanted));
        }
        let mut name = String::new();
        loop {
            let rest = self.rest();
            let bare = rest.find(|letter| !continues_name(letter)).unwrap_or(rest.len());
            name += &rest[..bare];
            self.at += bare;
            if !self.take('"') {
                return Ok(name);
            }
            let Some((text, _)) = self.rest().split_once('"') else {
                return Err(self.error(self.at - 1, "this quote is never closed"));
            };
            name += text;
            self.at += text.len() + 1;
        }
    }
}

impl Script {
    /// Every set of nodes in the groups and faults, with its place.
    pub fn selectors(&self) -> impl Iterator<Item = (&NodeSelector, &SourceSpan)> {
        let in_rules =
            self.faults.iter().flat_map(|rule| rule.fault.targets().into_iter().map(|set| (set, &rule.span)));
        self.groups.iter().map(|group| (&group.nodes, &group.span)).chain(in_rules)
    }

    /// Refuses the number of a node that a run doesn't have.
    pub fn check_node_numbers(&self, population: u32) -> Result<(), SourceError> {
        for (mut selector, span) in self.selectors() {
            if let NodeSelector::Where(nodes, _) = selector {
                selector = nodes;
            }
            if let NodeSelector::Numbers(ranges) = selector
                && let Some((_, node)) = ranges.iter().find(|(_, last)| *last > population)
            {
                return Err(span.error(format!("there is no node {node}: the run has {population}")));
            }
        }
        Ok(())
    }

    /// The names that the faults use without defining them.
    pub fn names_of_job(&self) -> impl Iterator<Item = (&String, &SourceSpan)> {
        let names = self.selectors().filter_map(|(set, span)| Some((set.group()?, span)));
        let defined: BTreeSet<&String> = self.groups.iter().map(|group| &group.name).collect();
        names.filter(move |(name, _)| !defined.contains(name))
    }

    /// Adds the groups and sites of the job that the script uses without defining them.
    pub fn define_groups(&mut self, of_job: &Groups) -> Result<(), SourceError> {
        self.faults.iter().try_for_each(|rule| check_keywords(rule, of_job))?;
        let mut added: Vec<NodeGroup> = Vec::new();
        let mut seen = BTreeSet::new();
        for (name, span) in self.names_of_job() {
            if !seen.insert(name) {
                continue;
            }
            let members = match of_job.members(name) {
                Ok(members) if members.is_empty() && !of_job.has(name) => {
                    return Err(span.error(format!("the job has no nodes in `{name}`")));
                }
                Ok(members) => members,
                Err(problem) if name.contains('@') || !of_job.sites().is_empty() => {
                    return Err(span.error(problem));
                }
                Err(_) => continue,
            };
            let nodes = NodeSelector::of_sorted(&members);
            added.push(NodeGroup { name: name.clone(), nodes, span: SourceSpan::default() });
        }
        self.groups.splice(..0, added);
        self.check_names()
    }
}

/// Rejects `rest` and `all` in a rule if the job also has a group of that name, and the two would select different nodes.
fn check_keywords(rule: &FaultRule, of_job: &Groups) -> Result<(), SourceError> {
    let targets = rule.fault.targets();
    let size_of = |target: &NodeSelector| match target {
        NodeSelector::Rest => Some(0),
        NodeSelector::Named(name) => {
            of_job.sizes().find(|(group, _)| group.name() == name).map(|(_, size)| size)
        }
        _ => None,
    };
    for (group, size) in of_job.sizes() {
        // Beside node numbers or random nodes, `rest` can only be the keyword.
        let (keyword, left_out) = match &group.name().to_ascii_lowercase()[..] {
            "rest" => (NodeSelector::Rest, targets.iter().map(|target| size_of(target)).sum::<Option<u32>>()),
            "all" | "everyone" => (NodeSelector::All, Some(0)),
            _ => continue,
        };
        if targets.contains(&&keyword) && left_out.is_some_and(|others| others + size != of_job.nodes()) {
            let name = group.name();
            return Err(rule
                .span
                .error(format!("`{name}` is both a keyword and a group of the job; rename the group")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_can_be_written_and_read_again() {
        for name in
            ["eu-west", "Zürich", "New York", "a@New York+b", "@3", "3", "rest", "node7", "a # b // c", "`"]
        {
            let spelled = quoted(name);
            let text = format!(
                "group {spelled} = {{1}}\nat 1s crash 1 of {spelled} where `#t > 0`\nat 2s pause {spelled}\n"
            );
            let script = Script::parse(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!((&script.groups[0].name[..], script.to_string()), (name, text));
        }
    }
}
