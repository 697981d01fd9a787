//! places.csv: the site of each instance in the topology.

use splay_model::topology::Topology;

use super::options::Options;

/// The text of the file. With groups, it has a column for them.
pub fn places_table(topology: &Topology, sites: &[u32], options: &Options) -> String {
    let group = |name: &str| if options.groups.is_empty() { String::new() } else { format!(",{name}") };
    let run = options.description();
    let mut table = format!("position,place{}\n", group("group"));
    for (position, site) in (1..).zip(sites) {
        let site = topology.site_name(*site as usize).replace('"', "\"\"");
        table += &format!("{position},\"{site}\"{}\n", group(run.group_of(position).unwrap_or_default()));
    }
    table
}
