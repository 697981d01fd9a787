//! What a worker tells the user about protocol layers: their settings and their warnings.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use splay_model::layer::{self, LayerSettings};

use crate::host::{Event, EventKind};
use crate::vm::Ctx;

/// The texts are outside the instances' memory limits.
const MAX_WARNINGS: usize = 100;

#[derive(Debug, Default)]
pub(crate) struct LayerTotals {
    recorded: RefCell<Vec<LayerSettings>>,
    warnings: RefCell<BTreeSet<String>>,
    /// The arguments for layers that have been reported, and whether one has read them.
    pub arguments: RefCell<BTreeMap<String, bool>>,
}

impl Ctx {
    pub(crate) fn report_layer(&self, layer: LayerSettings) {
        if layer::record(&mut self.totals.layers.recorded.borrow_mut(), &layer) {
            let (instance, at) = (self.number(), self.driver().wall());
            self.report(Event { at, what: EventKind::Layer { instance, layer: Box::new(layer) } });
        }
    }

    /// Warns the user, once for each text in a worker.
    pub(crate) fn warn_of_layer(&self, text: String) {
        let mut warnings = self.totals.layers.warnings.borrow_mut();
        if warnings.len() < MAX_WARNINGS && warnings.insert(text.clone()) {
            let (instance, at) = (self.number(), self.driver().wall());
            self.report(Event::warning(instance, at, text));
        }
    }
}
