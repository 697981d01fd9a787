//! Brings churn rules into the order of time, and refuses or corrects contradictory ones.

use std::time::Duration;

use super::ExpandOptions;
use crate::script::{ChurnAction, ChurnRule, NodeAmount, RuleTime, Script, SourceError};

/// Churn rules in the order in which they apply.
#[derive(Debug, Clone, PartialEq)]
pub struct OrderedRules {
    /// The rules. Churn next to another action has become a rule of its own.
    pub rules: Vec<ChurnRule>,
    /// Corrections that were made.
    pub warnings: Vec<SourceError>,
}

/// Orders the rules by time. Contradictory rules are an error, or a warning with `repair`.
pub fn order_rules(script: &Script, options: &ExpandOptions) -> Result<OrderedRules, SourceError> {
    let mut warnings = Vec::new();
    let mut wrong = |rule: &ChurnRule, what: &str, corrected: &str| {
        if options.repair {
            warnings.push(rule.span.error(format!("{what}: {corrected}")));
            Ok(())
        } else {
            Err(rule.span.error(what))
        }
    };
    let mut rules = Vec::new();
    for rule in &script.churn {
        let mut rule = rule.clone();
        let alone = matches!(
            rule.action,
            ChurnAction::MaxPopulation(_) | ChurnAction::ReplacementRatio(_) | ChurnAction::Stop(_)
        );
        if rule.churn.is_some() && alone {
            wrong(&rule, "churn needs `const`, `join` or `leave`", "ignored")?;
            rule.churn = None;
        }
        if let RuleTime::During(from, to) = rule.when
            && alone
        {
            if matches!(rule.action, ChurnAction::Stop(_)) {
                wrong(&rule, "`stop` takes a single time (`at`), not a period", "it is at the end")?;
                rule.when = RuleTime::At(to);
            } else {
                wrong(&rule, "`set` takes a single time (`at`), not a period", "it is at the beginning")?;
                rule.when = RuleTime::At(from);
            }
        }
        if matches!(rule.when, RuleTime::At(_)) && rule.churn.is_some() {
            wrong(&rule, "churn needs a period (`from ... to ...`), not an instant", "ignored")?;
            rule.churn = None;
        }
        if rule.churn.is_some() && rule.action != ChurnAction::Const {
            let churn = rule.churn.take();
            let extra = ChurnRule { action: ChurnAction::Const, churn, ..rule.clone() };
            rules.push(rule);
            rules.push(extra);
        } else {
            rules.push(rule);
        }
    }
    rules.sort_by_key(|rule| (rule.when.start(), priority(&rule.action)));
    if let Some(stop_index) = rules.iter().position(|rule| matches!(rule.action, ChurnAction::Stop(_))) {
        let stop = rules[stop_index].when.start();
        if let Some(late) = rules.get(stop_index + 1) {
            wrong(late, "this comes after the stop", "ignored")?;
            for late in &rules[stop_index + 2..] {
                wrong(late, "this comes after the stop", "ignored")?;
            }
            rules.truncate(stop_index + 1);
        }
        for rule in &mut rules[..stop_index] {
            if let RuleTime::During(from, to) = rule.when
                && to > stop
            {
                wrong(rule, "this period extends past the stop", "it ends there")?;
                shorten(rule, from, to, from, stop);
            }
        }
    }
    if options.latest_wins {
        rules = latest_wins(rules);
    }
    check_sessions_are_alone(&rules)?;
    Ok(OrderedRules { rules, warnings })
}

/// A rule that added or removed nodes during a `sessions` rule would change the lengths that the script asks for.
fn check_sessions_are_alone(rules: &[ChurnRule]) -> Result<(), SourceError> {
    for sessions in rules.iter().filter(|rule| matches!(rule.action, ChurnAction::Sessions(_))) {
        let overlaps = |other: &&ChurnRule| {
            let is_during =
                other.when.start() < sessions.when.last() && other.when.last() > sessions.when.start();
            is_during && other.group == sessions.group && !std::ptr::eq(*other, sessions)
        };
        if let Some(other) = rules.iter().find(overlaps) {
            return Err(other.span.error(format!(
                "this overlaps the sessions in line {}; end them before this rule, or start them after it",
                sessions.span.line
            )));
        }
    }
    Ok(())
}

/// Order of the actions at one instant, lowest first.
pub(super) fn priority(action: &ChurnAction) -> u8 {
    match action {
        ChurnAction::MaxPopulation(_) | ChurnAction::ReplacementRatio(_) => 0,
        ChurnAction::Join(_) | ChurnAction::Leave(..) => 1,
        ChurnAction::Const | ChurnAction::Sessions(_) => 2,
        ChurnAction::Stop(_) => 3,
    }
}

/// Cuts a rule for `from..to` to a part of that period, with the same share of its amounts.
fn shorten(rule: &mut ChurnRule, from: Duration, to: Duration, part_from: Duration, part_to: Duration) {
    let share = (part_to - part_from).as_secs_f64() / (to - from).as_secs_f64();
    let part = |amount: NodeAmount| match amount {
        NodeAmount::Nodes(nodes) => NodeAmount::Nodes(nodes * share),
        NodeAmount::Percent(percent) => NodeAmount::Percent(percent * share),
    };
    rule.when = RuleTime::During(part_from, part_to);
    match &mut rule.action {
        ChurnAction::Join(amount) => *amount = whole(part(*amount)),
        ChurnAction::Leave(amount, _) => *amount = whole(part(*amount)),
        _ => {}
    }
    if let Some(churn) = &mut rule.churn
        && churn.per.is_none()
    {
        churn.amount = part(churn.amount);
    }
}

/// Rounds a number of nodes that join or leave.
fn whole(amount: NodeAmount) -> NodeAmount {
    match amount {
        NodeAmount::Nodes(nodes) => NodeAmount::Nodes(nodes.round()),
        percent => percent,
    }
}

/// Removes churn from the periods in which a later rule has churn.
fn latest_wins(rules: Vec<ChurnRule>) -> Vec<ChurnRule> {
    let period = |rule: &ChurnRule| match rule.when {
        RuleTime::During(from, to) if rule.churn.is_some() => Some((from, to)),
        _ => None,
    };
    let later: Vec<Option<(Duration, Duration)>> = rules.iter().map(period).collect();
    let mut parts = Vec::new();
    for (index, rule) in rules.into_iter().enumerate() {
        let Some((from, to)) = period(&rule) else {
            parts.push(rule);
            continue;
        };
        let mut free = vec![(from, to)];
        for &(begin, end) in later[index + 1..].iter().flatten() {
            let without = |(from, to): (Duration, Duration)| {
                [(from, to.min(begin)), (from.max(end), to)].into_iter().filter(|(from, to)| from < to)
            };
            free = free.into_iter().flat_map(without).collect();
        }
        for (part_from, part_to) in free {
            let mut part = rule.clone();
            shorten(&mut part, from, to, part_from, part_to);
            parts.push(part);
        }
    }
    parts.sort_by_key(|rule| (rule.when.start(), priority(&rule.action)));
    parts
}
