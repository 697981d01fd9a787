//! Refuses churn that is too large, before its expansion has taken any memory.
//!
//! One line can ask for millions of nodes, and the expansion would take hundreds of megabytes to find that out. The forecast treats
//! the population as a fluid instead. Between two times at which a rule begins or ends, nodes join, leave and are replaced at constant
//! rates, so a few multiplications give the expected numbers of nodes, starts and stops. The expansion still counts exactly.

use std::time::Duration;

use super::MAX_EVENTS;
use super::population::PopulationRules;
use crate::script::{ChurnAction, ChurnRule, NodeAmount, RuleTime, SourceError, SourceSpan};

/// Chance decides how many nodes a script has, so the forecast only refuses one that needs this many times the limit.
const NODES_MARGIN: f64 = 1.1;

pub(super) fn too_many_events(span: &SourceSpan) -> SourceError {
    span.error(format!("this rule brings the total to more than {MAX_EVENTS} starts and stops"))
}

/// What a rule does in each second of its period.
#[derive(Debug, Clone, Copy, Default)]
struct Rates {
    joins: f64,
    leaves: f64,
    replaced_nodes: f64,
    /// As a share of the live nodes.
    replaced_share: f64,
}

impl Rates {
    fn add(&mut self, other: Rates, sign: f64) {
        self.joins += sign * other.joins;
        self.leaves += sign * other.leaves;
        self.replaced_nodes += sign * other.replaced_nodes;
        self.replaced_share += sign * other.replaced_share;
    }
}

struct Forecast {
    bounds: PopulationRules,
    /// The script has set the ratio. Until then, the nodes of a `sessions` rule return after their downtimes.
    has_replacement_ratio: bool,
    now: Duration,
    /// The sum over the rules that are under way.
    rates: Rates,
    live: f64,
    nodes: f64,
    events: f64,
}

/// `rules` are in the order in which they apply.
pub(super) fn check_size(
    rules: &[ChurnRule],
    bounds: &PopulationRules,
    max_nodes: Option<u32>,
) -> Result<(), SourceError> {
    // At one instant, periods end before rules begin.
    let mut edges = Vec::new();
    for (index, rule) in rules.iter().enumerate() {
        edges.push((rule.when.start(), true, index));
        if let RuleTime::During(_, to) = rule.when {
            edges.push((to, false, index));
        }
    }
    edges.sort_unstable();
    let mut forecast = Forecast {
        bounds: bounds.clone(),
        has_replacement_ratio: false,
        now: Duration::ZERO,
        rates: Rates::default(),
        live: 0.0,
        nodes: 0.0,
        events: 0.0,
    };
    let mut rates = vec![Rates::default(); rules.len()];
    // The rules that are under way, in the order of their beginnings. Those that have ended only go once they're last.
    let mut under_way: Vec<&ChurnRule> = Vec::new();
    for (at, begins, index) in edges {
        while under_way.pop_if(|rule| rule.when.last() <= forecast.now).is_some() {}
        forecast.advance(at);
        if let Some(rule) = under_way.last() {
            forecast.check(&rule.span, max_nodes)?;
        }
        let rule = &rules[index];
        if begins {
            rates[index] = forecast.begin(rule);
            forecast.check(&rule.span, max_nodes)?;
            under_way.push(rule);
        }
        forecast.rates.add(rates[index], if begins { 1.0 } else { -1.0 });
    }
    Ok(())
}

impl Forecast {
    fn check(&self, span: &SourceSpan, max_nodes: Option<u32>) -> Result<(), SourceError> {
        let nodes = self.nodes.min(self.bounds.max_population as f64).round();
        if let Some(most) = max_nodes
            && nodes > f64::from(most) * NODES_MARGIN
        {
            return Err(span.error(format!("this rule brings the total to more than {most} nodes")));
        }
        if self.events.round() > MAX_EVENTS as f64 { Err(too_many_events(span)) } else { Ok(()) }
    }

    fn change(&mut self, joins: f64, leaves: f64, new_share: f64) {
        self.events += joins + leaves;
        self.live = (self.live + joins - leaves).max(0.0);
        self.nodes = (self.nodes + joins * new_share).max(self.live);
    }

    fn advance(&mut self, to: Duration) {
        let seconds = (to - self.now).as_secs_f64();
        let Rates { joins, leaves, replaced_nodes, replaced_share } = self.rates;
        let mean_live = (self.live + (joins - leaves) * seconds / 2.0).max(0.0);
        let replaced = (replaced_nodes + replaced_share * mean_live) * seconds;
        self.change(joins * seconds + replaced, leaves * seconds + replaced, self.bounds.replacement_ratio);
        self.now = to;
    }

    fn count(&self, amount: NodeAmount) -> f64 {
        match amount {
            NodeAmount::Nodes(nodes) => nodes,
            NodeAmount::Percent(percent) => (percent / 100.0 * self.live).round(),
        }
    }

    /// Applies what a rule does at once, and returns what it does during its period.
    fn begin(&mut self, rule: &ChurnRule) -> Rates {
        let period = rule.when.last() - rule.when.start();
        let mut rates = Rates::default();
        match &rule.action {
            ChurnAction::MaxPopulation(amount) => self.bounds.max_population = self.count(*amount) as u64,
            ChurnAction::ReplacementRatio(percent) => {
                self.bounds.replacement_ratio = percent / 100.0;
                self.has_replacement_ratio = true;
            }
            ChurnAction::Join(amount) if period.is_zero() => {
                self.change(self.count(*amount), 0.0, self.bounds.replacement_ratio);
            }
            ChurnAction::Leave(amount, _) if period.is_zero() => self.change(0.0, self.count(*amount), 0.0),
            ChurnAction::Join(amount) => rates.joins = self.count(*amount) / period.as_secs_f64(),
            ChurnAction::Leave(amount, _) => rates.leaves = self.count(*amount) / period.as_secs_f64(),
            ChurnAction::Stop(_) => self.change(0.0, self.live, 0.0),
            ChurnAction::Const => {}
            // No other rule acts during its period.
            ChurnAction::Sessions(model) => {
                if self.bounds.is_group {
                    self.live = self.bounds.max_population as f64 * model.availability();
                }
                let new_share = match model.downtimes {
                    None => 1.0,
                    Some(_) if self.has_replacement_ratio => self.bounds.replacement_ratio,
                    Some(_) => 0.0,
                };
                let ended = self.live * period.as_secs_f64() / model.sessions.mean();
                self.change(ended, ended, new_share);
            }
        }
        if let Some(churn) = rule.churn
            && !period.is_zero()
        {
            let seconds = churn.per.unwrap_or(period).as_secs_f64();
            match churn.amount {
                NodeAmount::Nodes(nodes) => rates.replaced_nodes = nodes / seconds,
                NodeAmount::Percent(percent) => rates.replaced_share = percent / 100.0 / seconds,
            }
        }
        rates
    }
}

#[cfg(test)]
mod tests {
    use crate::churn::{ExpandOptions, expand};
    use crate::script::Script;
    use crate::seed::SplitMix64;

    #[test]
    fn the_forecast_is_close_to_the_expansion() {
        for seed in 0..12 {
            let mut random = SplitMix64::new(seed);
            let mut between = |least: u32, most: u32| least + random.below(most - least);
            let text = format!(
                "at 0s join {}\nfrom 1m to {}m join {}% churn {}% per 10m\nfrom 5m to 15m leave {} churn {}\n\
                 at 16m set replacement ratio {}%\nfrom 20m to 30m sessions exponential(mean {}m)",
                between(400, 800),
                between(2, 15),
                between(10, 100),
                between(10, 50),
                between(10, 200),
                between(10, 200),
                between(0, 100),
                between(10, 30),
            );
            let script = Script::parse(&text).unwrap();
            let within =
                |max_nodes| expand(&script, &ExpandOptions { max_nodes, ..ExpandOptions::default() });
            let nodes = within(None).unwrap().trace.nodes();
            assert!(within(Some(nodes)).is_ok(), "{nodes} nodes:\n{text}");
            assert!(within(Some(nodes * 17 / 20)).is_err(), "{nodes} nodes:\n{text}");
        }
    }

    #[test]
    fn the_error_names_the_rule_that_passes_the_limit() {
        for (text, line) in [
            ("at 0s join 3000000\nat 1s join 2000001\nat 2s leave 1", 2),
            ("at 0s join 1000\nfrom 0s to 100d const churn 10% per 1m\nat 1s join 1\nat 99d leave 1", 2),
            ("from 0s to 1h join 9000000\nfrom 1s to 2s join 1", 1),
        ] {
            let error = expand(&Script::parse(text).unwrap(), &ExpandOptions::default()).unwrap_err();
            assert!(error.line == line && error.message.contains("5000000 starts"), "{text}: {error}");
        }
    }
}
