//! Refuses requests that could run, but whose results wouldn't be the ones that the user has in mind.
//!
//! These checks are separate from resolving a spec, because they only apply when a user asks for a new run. A recording, a stored
//! experiment or a hunt's shortened run may contain any of these requests, and must still open.

use splay_common::failure::Failure;
use splay_model::queues::Queues;
use splay_model::script::Script;

use super::{Common, Engine, RunSpec};
use crate::input::scenario::Scenario;

/// A group with one of these names is probably a setting of the group before it, with a comma in place of the colon.
const SETTINGS_OF_GROUPS: [&str; 2] = ["cores", "bandwidth"];

impl Common {
    /// Refuses a short list whose type nobody has chosen. It takes the options before their defaults are filled in.
    pub fn check_lists(&self) -> Result<(), Failure> {
        match (self.list_size, self.list_type) {
            (Some(size @ 1..), None) => Err(Failure::Usage(format!(
                "--list-size {size} needs --list-type: `random` gives each instance its own sample, and `head` gives all \
                 of them the same first nodes"
            ))),
            _ => Ok(()),
        }
    }
}

impl<E: Engine> RunSpec<E> {
    /// Checks a resolved spec with its scripts. `has_bandwidth` says whether the engine's options or the topology limit any link.
    pub fn check_request(
        &self,
        scenario: &Scenario,
        queues: Queues,
        has_bandwidth: impl FnOnce() -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        self.check_groups().map_err(|problem| Failure::Usage(format!("--groups: {problem}")))?;
        scenario.check_amounts()?;
        if self.has_default_limit {
            scenario.check_last_rule(self.common.deadline())?;
        }
        scenario.check_times(self.common.deadline())?;
        if !queues.is_default() && !self.limits_rates(scenario) && !has_bandwidth()? {
            return Err(Failure::Usage(
                "--queue and --queueing only apply to links with a bandwidth, and this run has none; limit a link, or \
                 leave them out"
                    .to_owned(),
            ));
        }
        Ok(())
    }

    fn check_groups(&self) -> Result<(), String> {
        if let Some(group) = self.groups.rounded_away().next() {
            let nodes = self.groups.nodes();
            return Err(format!(
                "`{group}` of {nodes} nodes rounds to no members; give a number, or use more nodes"
            ));
        }
        match self.common.groups.iter().find(|group| SETTINGS_OF_GROUPS.contains(&group.name())) {
            Some(group) => Err(format!(
                "`{group}` would be a group of its own; put a group's settings after a colon, as in \
                 replicas=5:cores=8, or choose another name"
            )),
            None => Ok(()),
        }
    }

    /// Whether a group or a fault limits a link.
    fn limits_rates(&self, scenario: &Scenario) -> bool {
        self.common.groups.iter().any(|group| group.limits_rates())
            || scenario.faults().is_some_and(Script::limits_rates)
    }
}
