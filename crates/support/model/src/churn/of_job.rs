//! Expands a script for a job with initial nodes or groups. A group keeps its members: they leave and return, and no new node
//! joins it. So its size, from which programs compute quorums, is the one that the user has written.

use std::collections::BTreeSet;

use super::expand::{DEFAULT_SEED, ExpandedPopulation, expand_population, trace_of};
use super::rule_order::priority;
use super::{ExpandOptions, ExpandedScript, expand};
use crate::groups::{Group, Groups};
use crate::script::{ChurnAction, ChurnRule, NodeAmount, Script, SourceError};
use crate::seed::{Purpose, Seed};
use crate::topology::Sites;

/// Expands a script that has rules of churn. `initial` is the value of `-n`. `sites` places a number of nodes with their groups.
pub fn expand_for_job(
    script: &Script,
    initial: Option<u32>,
    groups: &[Group],
    sites: impl FnOnce(u32, &Groups) -> Result<Sites, String>,
    options: &ExpandOptions,
) -> Result<ExpandedScript, SourceError> {
    let names_groups = script.churn.iter().any(|rule| rule.group.is_some());
    let has_members = !groups.is_empty() || names_groups && initial.is_some();
    if !has_members || !names_groups && (initial.is_some() || starts_nodes(&script.churn)) {
        return expand_open(script, initial, groups, options);
    }
    let wrong = |problem: String| script.churn[0].span.error(problem);
    let nodes = Groups::instances(groups, initial.unwrap_or(1)).map_err(wrong)?;
    let mut groups = Groups::new(groups, nodes).map_err(wrong)?;
    if script.churn.iter().filter_map(|rule| rule.group.as_ref()).any(|name| !groups.has(name)) {
        let sites = sites(nodes, &groups).map_err(wrong)?;
        groups = groups.with_sites(sites);
    }
    script.churn.iter().try_for_each(|rule| check_rule(rule, names_groups))?;

    let seed = options.seed.or(script.seed).unwrap_or(DEFAULT_SEED);
    let mut seeds = Seed::new(seed).stream(Purpose::Churn);
    let (mut lines, mut warnings, mut empty_rule) = (vec![Vec::new(); nodes as usize], Vec::new(), None);
    let named = named_nodes(&script.churn, &groups, nodes)?;
    let group_of = |position: u32| {
        named[position as usize - 1]
            .or(groups.member(position).map(|(name, _)| name).filter(|_| names_groups))
    };
    let of_sites: BTreeSet<Option<&str>> =
        named.iter().copied().filter(|name| name.is_some_and(|name| !groups.has(name))).collect();
    for name in groups.sizes().map(|(group, _)| Some(group.name())).chain([None]).chain(of_sites) {
        let seed = seeds.below_u64(u64::MAX);
        let members: Vec<u32> = (1..=nodes).filter(|position| group_of(*position) == name).collect();
        if members.is_empty() {
            continue;
        }
        let own = script.churn.iter().filter(|rule| rule.group.is_none() || rule.group.as_deref() == name);
        let rules: Vec<ChurnRule> = own.map(|rule| ChurnRule { group: None, ..rule.clone() }).collect();
        let part = expand_members(&rules, members.len(), options, seed)?;
        warnings.extend(part.warnings);
        empty_rule = empty_rule.or(part.empty_rule);
        for (position, sessions) in members.iter().zip(part.lines) {
            lines[*position as usize - 1] = sessions;
        }
    }
    Ok(ExpandedScript { trace: trace_of(lines, script)?, seed, warnings, empty_rule })
}

/// The name by which the rules select each node. The rules of each name are expanded separately, so no node can have two.
fn named_nodes<'a>(
    rules: &'a [ChurnRule],
    groups: &Groups,
    nodes: u32,
) -> Result<Vec<Option<&'a str>>, SourceError> {
    let (mut named, mut seen) = (vec![None; nodes as usize], BTreeSet::new());
    for rule in rules {
        let Some(name) = rule.group.as_deref().filter(|name| seen.insert(*name)) else { continue };
        let members = groups.members(name).map_err(|problem| rule.span.error(problem))?;
        if members.is_empty() && !groups.has(name) {
            return Err(rule.span.error(format!("the job has no nodes in `{name}`")));
        }
        for position in members {
            if let Some(other) = named[position as usize - 1].replace(name) {
                let problem = format!(
                    "node {position} is in both `{other}` and `{name}`, but can only follow the churn of one"
                );
                return Err(rule.span.error(problem));
            }
        }
    }
    Ok(named)
}

/// Whether rules begin without nodes: a number of them joins before any leaves.
fn starts_nodes(rules: &[ChurnRule]) -> bool {
    let changes = rules.iter().filter(|rule| {
        matches!(rule.action, ChurnAction::Join(_) | ChurnAction::Leave(..) | ChurnAction::Sessions(_))
    });
    let first = changes.min_by_key(|rule| (rule.when.start(), priority(&rule.action)));
    first.is_some_and(|rule| matches!(rule.action, ChurnAction::Join(NodeAmount::Nodes(_))))
}

fn check_rule(rule: &ChurnRule, names_groups: bool) -> Result<(), SourceError> {
    let problem = match (&rule.group, &rule.action) {
        (_, ChurnAction::MaxPopulation(_) | ChurnAction::ReplacementRatio(_)) => {
            "groups keep their members, so no new node joins, and this setting does not apply"
        }
        (Some(_), _) => return Ok(()),
        (None, action) if !names_groups || matches!(action, ChurnAction::Stop(_)) => return Ok(()),
        (None, ChurnAction::Sessions(_)) => {
            "another rule names a group, so this one needs `sessions of GROUP`"
        }
        (None, _) => "another rule names a group, so this one needs `of GROUP` after its amount",
    };
    Err(rule.span.error(problem))
}

/// Expands rules for exactly `count` nodes.
fn expand_members(
    rules: &[ChurnRule],
    count: usize,
    options: &ExpandOptions,
    seed: u64,
) -> Result<ExpandedPopulation, SourceError> {
    let all = NodeAmount::Nodes(count as f64);
    let settings = [ChurnAction::MaxPopulation(all)];
    let start = settings.into_iter().chain((!starts_nodes(rules)).then_some(ChurnAction::Join(all)));
    let churn = start.map(ChurnRule::at_start).chain(rules.iter().cloned()).collect();
    let expanded = expand_population(&Script { churn, ..Script::default() }, options, seed, true)?;
    match expanded.lines.len() {
        started if started == count => Ok(expanded),
        started => Err(rules[0].span.error(format!("only {started} of the {count} members are ever up"))),
    }
}

/// Expands a script in which new nodes can join. The groups divide its nodes afterwards.
fn expand_open(
    script: &Script,
    initial: Option<u32>,
    groups: &[Group],
    options: &ExpandOptions,
) -> Result<ExpandedScript, SourceError> {
    let start = initial.map(|nodes| ChurnRule::at_start(ChurnAction::Join(NodeAmount::Nodes(nodes.into()))));
    let churn = start.into_iter().chain(script.churn.iter().cloned()).collect();
    let mut expanded = expand(&Script { churn, ..script.clone() }, options)?;
    if let Some(nodes) = initial.filter(|nodes| Groups::instances(groups, 1) == Ok(*nodes))
        && expanded.trace.nodes() > nodes
    {
        let text = "the new nodes that join are in no group; without -n, only members leave and return";
        expanded.warnings.push(script.churn[0].span.error(text));
    }
    Ok(expanded)
}
