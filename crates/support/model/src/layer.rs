//! The settings with which a protocol layer runs, as the results of a run record them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A run records at most this many different combinations of a layer and its settings.
pub const MAX_RECORDED_LAYERS: usize = 100;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LayerSettings {
    pub name: String,
    /// The module that has made the layer.
    pub protocol: String,
    /// After defaults, the program's settings and its arguments. Callbacks are left out.
    pub settings: BTreeMap<String, Setting>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Setting {
    Flag(bool),
    Integer(i64),
    Number(f64),
    Text(String),
    /// The positions of a list of members.
    Positions(Vec<u32>),
}

/// Adds a layer to a record, and returns whether it was new and has found room.
pub fn record(recorded: &mut Vec<LayerSettings>, layer: &LayerSettings) -> bool {
    let is_new = recorded.len() < MAX_RECORDED_LAYERS && !recorded.contains(layer);
    if is_new {
        recorded.push(layer.clone());
    }
    is_new
}
