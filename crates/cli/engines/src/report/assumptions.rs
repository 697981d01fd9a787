//! Warns when a run restarts an instance whose program has declared, with `check.assume_no`, that it can't survive that.

use std::collections::{BTreeMap, BTreeSet};

use splay_model::departure::{Cause, Departure};
use splay_model::groups::Groups;
use splay_report::event::{Event, EventKind};
use splay_report::{CheckReport, InstanceNumber};
use splay_reporters::instance_set::InstanceSet;
use splay_reporters::reporter::Watcher;

pub struct RestartWarning {
    groups: Groups,
    /// By reason, the instances that must not restart. `None`: the user has been warned.
    fragile: BTreeMap<String, Option<BTreeSet<InstanceNumber>>>,
}

impl RestartWarning {
    pub fn new(groups: Groups) -> RestartWarning {
        RestartWarning { groups, fragile: BTreeMap::new() }
    }

    /// `fault` is a word of `check.assume_no`, such as `restart:1-3`.
    fn rules_out_restart(&self, fault: &str, instance: InstanceNumber) -> bool {
        let Some(nodes) = fault.strip_prefix("restart:") else { return fault == "restart" };
        nodes.parse::<InstanceSet>().is_ok_and(|nodes| nodes.contains(instance))
            || self.groups.includes(nodes, instance) == Ok(true)
    }
}

impl Watcher for RestartWarning {
    fn watch(&mut self, event: &Event) -> Vec<Departure> {
        let mut found = Vec::new();
        match &event.what {
            EventKind::Checked { instance, check } => {
                if let CheckReport::Assumed { faults, reason } = &**check
                    && faults.split_whitespace().any(|fault| self.rules_out_restart(fault, *instance))
                    && let Some(instances) =
                        self.fragile.entry(reason.clone()).or_insert(Some(BTreeSet::new()))
                {
                    instances.insert(*instance);
                }
            }
            EventKind::Started { instance } => {
                for (reason, instances) in &mut self.fragile {
                    if instances.take_if(|instances| instances.contains(instance)).is_some() {
                        let text = format!(
                            "instance {instance} restarted, which the program doesn't tolerate: {reason}"
                        );
                        found.push(Departure::warning(Cause::Request, text));
                    }
                }
            }
            _ => {}
        }
        found
    }
}
