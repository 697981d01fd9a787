//! What the reporters know about a run before it starts.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use splay_model::groups::Groups;
use splay_model::seed::Seed;

use crate::report::InstanceNumber;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Engine {
    Simulator,
    /// Real sockets on this machine.
    Local,
    Testbed,
}

#[derive(Debug, Clone)]
pub struct RunDescription {
    pub engine: Engine,
    pub app: PathBuf,
    /// The program as a reader knows it: its path, or the name of a shipped application.
    pub app_title: String,
    /// The file name of the program without its extension.
    pub name: String,
    /// The shell command that repeats the run.
    pub command: String,
    /// Where and how the instances run, for `--verbose`: `ports 20000-20009, 2 workers, jit on`.
    pub setting: String,
    /// Number of instances, twins included.
    pub instances: u32,
    /// The node of each twin.
    pub twins: Vec<u32>,
    pub groups: Groups,
    /// The name of each instance's site, twins included. Empty if the run has no topology.
    pub sites: Arc<[String]>,
    pub first_port: u16,
    pub seed: Seed,
    /// Time for the check of each history.
    pub check_time: Duration,
    /// A run that ends without the verdict of `proof.judge` is violated.
    pub needs_verdict: bool,
}

impl RunDescription {
    /// The group of an instance. A twin is in its node's group.
    pub fn group_of(&self, instance: InstanceNumber) -> Option<&str> {
        let nodes = self.instances - self.twins.len() as u32;
        let node = instance.checked_sub(nodes + 1).map_or(instance, |twin| self.twins[twin as usize]);
        self.groups.member(node).map(|(name, _)| name)
    }

    /// The site of an instance, if the run has a topology.
    pub fn site_of(&self, instance: InstanceNumber) -> Option<&str> {
        self.sites.get(instance.checked_sub(1)? as usize).map(String::as_str)
    }
}
