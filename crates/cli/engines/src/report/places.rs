//! The site of each instance in the topology, for places.csv and the other tables of a run.

use splay_chart::spreadsheet_text;
use splay_model::topology::{SiteNames, Sites, Topology};

use crate::spec::{Engine, RunSpec};

/// The text of places.csv. With groups, it has a column for them.
pub fn places_table(topology: &Topology, sites: &[u32], spec: &RunSpec<impl Engine>) -> String {
    let group = |name: &str| if spec.groups.is_empty() { String::new() } else { format!(",{name}") };
    let run = spec.description();
    let mut table = format!("position,place{}\n", group("group"));
    for (position, site) in (1..).zip(sites) {
        let site = spreadsheet_text(&topology.site_name(*site as usize)).replace('"', "\"\"");
        table += &format!("{position},\"{site}\"{}\n", group(run.group_of(position).unwrap_or_default()));
    }
    table
}

/// The names that programs and result tables give to these sites.
pub fn named_sites(topology: &Topology, sites: &[u32], spec: &RunSpec<impl Engine>) -> Sites {
    Sites::new(SiteNames::of(topology, spec.engine.topology().unwrap_or_default()), topology, sites)
}
