//! `--topology` for all engines: reads or generates it, and places the nodes of a job.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;

use splay_common::failure::Failure;
use splay_files::SizeLimit;
use splay_import::latency::LatencyOptions;
use splay_import::text::decode;
use splay_model::groups::{Group, Groups};
use splay_model::long_lines::abridged;
use splay_model::quantity::{check_delay_unit, check_share_unit};
use splay_model::seed::Seed;
use splay_model::topology::{Generator, Pins, PlaceOrder, Shape, SiteNames, Sites, Topology};
use splay_protocol::submission::Emulation;
use splay_reporters::warnings::{remark, warn};

/// A job's whole environment has at most 64 KiB.
const MAX_NAMES_BYTES: usize = 48 << 10;

/// A topology with the nodes of a job.
#[derive(Debug)]
pub struct PlacedTopology {
    pub loaded: LoadedTopology,
    /// The site of each node.
    pub sites: Vec<u32>,
    /// What makes a splayd place them in the same way.
    pub order: PlaceOrder,
    pins: Pins,
    names: SiteNames,
}

impl PlacedTopology {
    /// The seed determines a generated topology, and the sites that are drawn.
    pub fn new(
        name: &str,
        nodes: u32,
        groups: &Groups,
        source: &SiteSource,
    ) -> Result<PlacedTopology, Failure> {
        let SiteSource { seed, mut order, most_live, .. } = *source;
        let usage = |problem| Failure::Usage(format!("--groups: {problem}"));
        let regions = name.parse::<Generator>().ok().filter(|made| made.shape == Shape::Regions);
        regions.iter().try_for_each(|made| check_regions(groups, made, nodes)).map_err(usage)?;
        let loaded = read_topology(name, nodes, groups, seed)?;
        let topology = &loaded.topology;
        // There each node has a site of its own, within its region.
        let pins =
            if regions.is_some() { Pins::default() } else { Pins::find(groups, topology).map_err(usage)? };
        if regions.is_none() {
            name_numbered_sites(groups, topology);
        }
        // In turn, the few nodes that are live together would sit on neighbouring sites, starting with the file's first.
        let is_sparse = most_live.is_some_and(|live| (live as usize) < topology.sites());
        if order == PlaceOrder::Auto
            && is_sparse
            && nodes as usize >= topology.sites()
            && !topology.names_nodes()
        {
            order = PlaceOrder::Shuffled;
        }
        let sites = pins.place(groups, nodes as usize, topology, order, seed);
        let mut is_taken = vec![false; topology.sites()];
        let mut shared = sites
            .iter()
            .map(|site| *site as usize)
            .filter(|site| std::mem::replace(&mut is_taken[*site], true));
        if let Some(site) = shared.find(|site| topology.latency_within(*site).is_zero()) {
            tell_once(
                warn,
                format!(
                    "{name} has no latency within the site {}, so its nodes are as close as on one machine",
                    topology.site_name(site)
                ),
            );
        }
        Ok(PlacedTopology { names: SiteNames::of(topology, name), loaded, sites, order, pins })
    }

    pub fn named_sites(&self) -> Sites {
        Sites::new(self.names.clone(), &self.loaded.topology, &self.sites)
    }

    /// Returns the text for a testbed, and adds to a job's settings what splayds need to place the nodes.
    pub fn submit(&self, emulation: &mut Emulation) -> String {
        emulation.pins = self.pins.clone();
        if let SiteNames::Listed(names) = &self.names
            && names.iter().map(|name| name.len() + 1).sum::<usize>() > MAX_NAMES_BYTES
        {
            warn("the names of the sites are too long for a testbed, so the program only sees their numbers");
        } else {
            emulation.site_names = Some(self.names.clone());
        }
        self.loaded.topology.to_text()
    }
}

/// The options that decide which node is at which site.
#[derive(Debug, Clone, Default)]
pub struct SiteSource {
    pub topology: Option<String>,
    pub seed: Seed,
    pub order: PlaceOrder,
    /// See [`ExpandedChurn::most_live`](super::churn::ExpandedChurn::most_live).
    pub most_live: Option<u32>,
}

impl SiteSource {
    /// Reads or generates the topology, if there is one, and places the nodes.
    pub fn sites(&self, nodes: u32, groups: &Groups) -> Result<Sites, Failure> {
        let Some(name) = &self.topology else { return Ok(Sites::default()) };
        Ok(PlacedTopology::new(name, nodes, groups, self)?.named_sites())
    }
}

/// Warns if a script's name for a group is also that of a site with other nodes.
pub fn warn_of_shared_name(name: &str, groups: &Groups) {
    if groups.has(name)
        && groups.sites().members(name).is_some_and(|at_site| groups.members(name).as_deref() != Ok(at_site))
    {
        tell_once(
            warn,
            format!("`{name}` is both a group and a site, and means the group; for the site, write @{name}"),
        );
    }
}

fn check_regions(groups: &Groups, generator: &Generator, nodes: u32) -> Result<(), String> {
    groups.regions(0, generator.regions as usize)?;
    match groups.pinned().next().filter(|_| generator.sites.is_some_and(|sites| sites < nodes)) {
        Some(group) => Err(format!("`{group}` needs a site for each node: leave out the topology's `n`")),
        None => Ok(()),
    }
}

/// Says which site a number selects if the site has another name. Files such as Shadow's count their own ids from 0.
fn name_numbered_sites(groups: &Groups, topology: &Topology) {
    for word in groups.pinned().flat_map(Group::sites) {
        let number = word.split('*').next().unwrap_or_default();
        if let Ok(name) = topology.find_site(number).map(|site| topology.site_name(site))
            && name != number
        {
            tell_once(
                remark,
                format!("--groups: site {number} is `{name}`, because sites are counted from 1"),
            );
        }
    }
}

#[derive(Debug)]
pub struct LoadedTopology {
    pub topology: Topology,
    /// The file's text; `None`: the topology is generated.
    pub text: Option<String>,
}

/// Refuses latencies and losses without a unit, as in `star:latency=20`.
pub fn check_generator_units(topology: &str) -> Result<(), Failure> {
    if !Generator::is_named(topology) {
        return Ok(());
    }
    for (key, value) in topology.split([':', ',']).filter_map(|setting| setting.split_once('=')) {
        let checked = match key {
            _ if key.ends_with("latency") => check_delay_unit(value),
            _ if key.ends_with("loss") => check_share_unit(value),
            _ => Ok(()),
        };
        checked.map_err(|message| Failure::Usage(format!("{key}: {message}")))?;
    }
    Ok(())
}

/// Messages about topologies that were printed; `None`: another process prints them.
static TOLD: Mutex<Option<BTreeSet<String>>> = Mutex::new(Some(BTreeSet::new()));

/// Leaves messages about topologies to the process that started this one.
pub fn be_silent_about_topologies() {
    *TOLD.lock().expect("nothing panics while it is locked") = None;
}

/// Prints a message, unless it was printed before: the runs of a hunt read the same file.
pub(super) fn tell_once(tell: fn(&str), message: String) {
    let mut told = TOLD.lock().expect("nothing panics while it is locked");
    if let Some(told) = told.as_mut()
        && !told.contains(&message)
    {
        tell(&abridged(&message));
        told.insert(message);
    }
}

/// Reads a topology's file, or makes the one that a text like `star:n=5` describes.
pub fn read_topology(
    topology: &str,
    sites: u32,
    groups: &Groups,
    seed: Seed,
) -> Result<LoadedTopology, Failure> {
    if Generator::is_named(topology) {
        let generate = |generator| Generator { groups: groups.clone(), ..generator }.generate(sites, seed);
        let made = topology.parse().and_then(generate);
        let graph = made.map_err(|error| Failure::Usage(error.to_string()))?;
        return Ok(LoadedTopology { text: None, topology: Topology::Graph(graph) });
    }
    read_topology_file(Path::new(topology), &LatencyOptions::default())
}

/// Reads a topology's file, and prints its warnings and how it was understood.
pub fn read_topology_file(path: &Path, options: &LatencyOptions) -> Result<LoadedTopology, Failure> {
    let (loaded, reading) = parse_topology_file(path, options)?;
    if let Some(text) = reading {
        tell_once(remark, text);
    }
    Ok(loaded)
}

/// Reads a topology's file, and prints its warnings. It also returns the line, if any, that says how the file was understood.
pub fn parse_topology_file(
    path: &Path,
    options: &LatencyOptions,
) -> Result<(LoadedTopology, Option<String>), Failure> {
    let text = splay_common::snapshot::read_within(path, SizeLimit::TOPOLOGY)
        .map_err(|source| Failure::Topology { path: path.into(), source })?;
    let wrong = |problem: String, line: Option<u32>| {
        let line = line.map_or(String::new(), |line| format!(":{line}"));
        Failure::TopologyInvalid { place: format!("{}{line}", path.display()), problem }
    };
    let text = decode(&text).map_err(|problem| wrong(problem, None))?;
    let mut warnings = Vec::new();
    let parsed = splay_import::topology::read(&text, &path.to_string_lossy(), options, &mut warnings);
    for warning in warnings {
        tell_once(warn, format!("{}: {warning}", path.display()));
    }
    match parsed {
        Ok((topology, note)) => Ok((
            LoadedTopology { topology, text: Some(text) },
            note.map(|note| format!("{}: {note}", path.display())),
        )),
        Err(error) => Err(wrong(format!("{}: {}", error.element, error.problem), error.line)),
    }
}
