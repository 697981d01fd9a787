//! Refuses a run whose nodes disagree about the members of a layer. Layers find each other by name, so two that share a name and a node
//! exchange messages, and their overlays merge.

use std::collections::BTreeSet;

use splay_model::departure::{Cause, Departure};
use splay_model::groups::Groups;
use splay_model::layer::{self, LayerSettings, Setting};
use splay_report::InstanceNumber;
use splay_report::event::{Event, EventKind};
use splay_reporters::reporter::Watcher;

pub struct OverlapCheck {
    groups: Groups,
    instances: u32,
    seen: Vec<LayerSettings>,
    refused: BTreeSet<String>,
}

impl OverlapCheck {
    pub fn new(groups: Groups, instances: u32) -> OverlapCheck {
        OverlapCheck { groups, instances, seen: Vec::new(), refused: BTreeSet::new() }
    }

    fn positions(&self, members: Option<&Setting>) -> BTreeSet<InstanceNumber> {
        let all = 1..=self.instances;
        match members {
            Some(Setting::Positions(positions)) => positions.iter().copied().collect(),
            Some(Setting::Text(name)) => all
                .filter(|node| self.groups.member(*node).is_some_and(|(group, _)| group == name.as_str()))
                .collect(),
            _ => all.collect(),
        }
    }

    /// A node that is a member of both layers, if they have the same name but not the same members.
    fn disputed_node(&self, one: &LayerSettings, other: &LayerSettings) -> Option<InstanceNumber> {
        let members = [one, other].map(|layer| layer.settings.get("members"));
        if one.name != other.name || members[0] == members[1] {
            return None;
        }
        let [one, other] = members.map(|members| self.positions(members));
        one.intersection(&other).next().copied().filter(|_| one != other)
    }

    /// Returns a flaw once for each name.
    pub fn add(&mut self, layer: &LayerSettings) -> Option<Departure> {
        if !layer::record(&mut self.seen, layer) {
            return None;
        }
        let node = self.seen.iter().find_map(|other| self.disputed_node(layer, other))?;
        let text = format!(
            "two layers named `{}` have different `members` but share node {node}, so their messages would get mixed up; \
             give one of them another `name` on all of its members",
            layer.name
        );
        self.refused.insert(layer.name.clone()).then(|| Departure::flaw(Cause::Request, text))
    }
}

impl Watcher for OverlapCheck {
    fn watch(&mut self, event: &Event) -> Vec<Departure> {
        match &event.what {
            EventKind::Layer { layer, .. } => Vec::from_iter(self.add(layer)),
            _ => Vec::new(),
        }
    }
}
