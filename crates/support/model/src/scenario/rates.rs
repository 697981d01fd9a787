//! Lets one `bandwidth` rule change the rate that another has set.
//!
//! Where rules overlap, the lowest rate applies. But a rule without an end would then keep any later one from raising the rate,
//! although that's the only reason to write one. So it ends when the next such rule for the same links begins.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::faults::Fault;
use crate::script::{FaultRule, NodeSelector, RuleTime};

pub(super) fn end_replaced_rules(rules: &mut [FaultRule]) {
    let mut open: BTreeMap<String, Vec<(Duration, usize)>> = BTreeMap::new();
    for (index, rule) in rules.iter().enumerate() {
        let Fault::Bandwidth(links, _) = &rule.fault else { continue };
        let is_random = rule
            .fault
            .targets()
            .iter()
            .any(|nodes| matches!(nodes, NodeSelector::Random(..) | NodeSelector::Where(..)));
        if let (RuleTime::At(at), false) = (rule.when, is_random) {
            open.entry(links.to_string()).or_default().push((at, index));
        }
    }
    for mut starts in open.into_values() {
        starts.sort_unstable();
        for &(from, index) in &starts {
            if let Some((to, _)) = starts.get(starts.partition_point(|(at, _)| *at <= from)) {
                rules[index].when = RuleTime::During(from, *to);
            }
        }
    }
}
