//! The uplink and downlink that Shadow's graphs give each host at a node.

use splay_model::quantity::rate;
use splay_model::topology::TopologyError;

use super::{RawNode, Unread, is_nonzero_amount, warn_once};
use crate::table::cell::{is_missing, number};

/// The names for each direction: today's, that of early versions of Shadow 2, and that of Shadow 1's GraphML.
const NAMES: [[&str; 3]; 2] = [
    ["host_bandwidth_up", "bandwidth_up", "bandwidthup"],
    ["host_bandwidth_down", "bandwidth_down", "bandwidthdown"],
];

/// Shadow 1 writes plain numbers of KiB/s.
const SHADOW_1_UNIT_BITS: f64 = 8192.0;

/// Whether an attribute is a host bandwidth of Shadow's GML.
pub(crate) fn is_gml_bandwidth(name: &str) -> bool {
    NAMES.iter().any(|names| names[..2].contains(&name))
}

/// The name and value of the attributes that give a node's uplink and downlink.
pub(super) fn attributes(node: &RawNode) -> [Option<(&'static str, &str)>; 2] {
    let found = |name| Some((name, node.attributes.get(name).filter(|value| !is_missing(value))?));
    NAMES.map(|names| names.into_iter().find_map(found))
}

/// Parses one of these attributes as bits per second; `None`: it sets no limit.
pub(super) fn read(
    node: &RawNode,
    (name, text): (&str, &str),
    unread: &mut Unread,
) -> Result<Option<u64>, TopologyError> {
    let text = text.trim_start_matches('+');
    let rate = match number(text) {
        _ if text.starts_with('0') && !is_nonzero_amount(text) => {
            warn_once(unread, &node.origin, name, "is 0, which is taken as unlimited");
            return Ok(None);
        }
        Some(number) if !is_gml_bandwidth(name) => rate(&format!("{} bit", number * SHADOW_1_UNIT_BITS)),
        Some(_) => {
            return Err(node
                .origin
                .wrong(format!("its `{name}` has no unit: write a value such as \"10 Mbit\"")));
        }
        // Shadow lets a prefix stand alone, as in `10 M`.
        None => rate(text).or_else(|problem| rate(&format!("{text}bit")).map_err(|_| problem)),
    };
    rate.map(Some).map_err(|problem| node.origin.wrong(format!("its `{name}`: {problem}")))
}
