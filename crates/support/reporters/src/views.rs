//! Writes view.json: the views that instances exposed when they ended, for pictures.

use std::collections::BTreeMap;

use splay_model::Node;
use splay_overlay_svg::{InstanceView, Overlay};
use splay_report::EndReason;
use splay_report::InstanceNumber;
use splay_report::event::{Event, EventKind};

use crate::reporter::{Reporter, ReporterError};
use crate::results::Results;
use crate::run_state::RunState;

pub const VIEW_FILE: &str = "view.json";

/// Up to this many instances, views are stored without `--plot` too. That takes a second or two. Pictures of
/// more instances show little.
pub const MAX_VIEWS_WITHOUT_PLOT: u32 = 1000;

pub struct ViewFile {
    shown: BTreeMap<InstanceNumber, InstanceView>,
    stopping: bool,
    name: String,
    /// The address of each instance.
    nodes: Vec<Node>,
    results: Results,
}

impl ViewFile {
    pub fn new(name: String, nodes: Vec<Node>, results: Results) -> ViewFile {
        ViewFile { shown: BTreeMap::new(), stopping: false, name, nodes, results }
    }
}

impl Reporter for ViewFile {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        match &event.what {
            EventKind::Started { instance } => {
                self.shown.remove(instance);
            }
            EventKind::Viewed { instance, view } => {
                let shown =
                    InstanceView { instance: *instance, view: (**view).clone(), ..InstanceView::default() };
                self.shown.insert(*instance, shown);
            }
            EventKind::Ended { instance, ending, .. } => {
                if let Some(shown) = self.shown.get_mut(instance) {
                    shown.ending = ending.label();
                    shown.gone = ending.failed() || (*ending == EndReason::Stopped && !self.stopping);
                }
            }
            EventKind::Stopping { .. } => {
                self.stopping = true;
                // Instances that have ended by now ended while others continued.
                self.shown
                    .values_mut()
                    .filter(|shown| !shown.ending.is_empty())
                    .for_each(|shown| shown.gone = true);
            }
            _ => {}
        }
        Ok(())
    }

    fn finish(&mut self, _run_state: &RunState) -> Result<(), ReporterError> {
        if self.shown.is_empty() {
            return Ok(());
        }
        let mut all: Vec<InstanceView> = std::mem::take(&mut self.shown).into_values().collect();
        for shown in &mut all {
            if let Some(node) = self.nodes.get(shown.instance as usize - 1) {
                shown.ip.clone_from(&node.ip);
                shown.port = node.port;
            }
        }
        let overlay = Overlay { app: self.name.clone(), instances: self.nodes.len() as u32, nodes: all };
        let text = serde_json::to_vec(&overlay).expect("plain data always has a JSON form");
        Ok(self.results.write(VIEW_FILE, &text)?)
    }
}
