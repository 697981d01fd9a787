//! The data of a picture, as view.json stores them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splay_model::view::{Peer, View};

/// The exposed views of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Overlay {
    pub app: String,
    /// Number of instances in the run.
    pub instances: u32,
    /// Instances that exposed a view, by number.
    pub nodes: Vec<InstanceView>,
}

/// The view of one instance, and how it ended.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct InstanceView {
    pub instance: u32,
    pub ip: String,
    pub port: u16,
    /// How it ended: `stopped`, `exit 0` ...
    pub ending: String,
    /// It failed, or ended before the others were stopped. Others should not link to it any more.
    pub gone: bool,
    /// Its global `view`.
    #[serde(flatten)]
    pub view: View,
}

impl InstanceView {
    /// `ip:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.ip, self.port)
    }

    /// The label beside its number.
    pub fn label(&self) -> Option<&str> {
        self.view.label.as_deref().filter(|label| !label.is_empty())
    }
}

/// The `ip:port` of a node that another one names.
pub fn address(peer: &Peer) -> String {
    format!("{}:{}", peer.ip, peer.port)
}

impl Overlay {
    /// Instances that ran until the end.
    pub fn living(&self) -> Vec<&InstanceView> {
        self.nodes.iter().filter(|node| !node.gone).collect()
    }

    /// Describes instances that are not in the picture.
    pub fn absent(&self) -> Option<String> {
        let silent = (self.instances as usize).saturating_sub(self.nodes.len());
        let gone = self.nodes.iter().filter(|node| node.gone).count();
        let mut words = Vec::new();
        if gone > 0 {
            words.push(format!("{gone} ended early"));
        }
        if silent > 0 {
            words.push(format!("{silent} showed nothing"));
        }
        (!words.is_empty()).then(|| words.join(", "))
    }
}

/// The index of each address in a list.
pub fn places_of(nodes: &[&InstanceView]) -> BTreeMap<String, usize> {
    nodes.iter().enumerate().map(|(index, node)| (node.address(), index)).collect()
}

/// Formats a number with its noun.
pub fn count(number: usize, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}
