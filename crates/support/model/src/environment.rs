//! What a program learns about its job besides the nodes: the variables of `job.env`, and the cores.

use std::collections::BTreeMap;

use crate::groups::Groups;
use crate::processor::Cores;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Environment {
    /// The user's variables, and [those of the groups](Groups::environment), which the Lua libraries read from `job.env`.
    pub variables: BTreeMap<String, String>,
    pub cores: Cores,
}

impl Environment {
    pub fn add_groups(&mut self, groups: &Groups) {
        self.variables.extend(groups.environment());
        self.cores.of_groups.extend(groups.cores());
    }
}
