//! ModelNet's XML, the format of the original SPLAY.
//!
//! ```xml
//! <topology>
//!   <vertices><vertex int_idx="1" role="virtnode" int_vn="1"/> <vertex int_idx="2" role="gateway"/></vertices>
//!   <edges><edge int_idx="1" int_src="1" int_dst="2" specs="client-stub" int_delayms="5"/></edges>
//!   <specs><client-stub dbl_plr="0" dbl_kbps="1024" int_delayms="50" int_qlen="10"/></specs>
//! </topology>
//! ```
//!
//! The original SPLAY ignored loss (`dbl_plr`) and queue length (`int_qlen`, packets); here they apply.
//!
//! Attributes of an edge override those of its spec. A missing reverse edge is added with the same values.
//! Positions follow the order of `int_vn`, whose numbers can have gaps. Edges to removed vertices have no
//! effect, and 0 kbps means no limit. Every role except `virtnode` is a router. Of two edges in the same
//! direction the last counts. An edge from a vertex to itself sets the latency within that site.
//!
//! SPLAY extends the format with attributes for what ModelNet can't express, and writes them only where they're needed:
//!
//! * `<edge int_oneway="1">` doesn't get a reverse edge.
//! * `<vertex dbl_kbps_up dbl_kbps_down>` are the uplink and downlink of each instance at the site.
//! * `<vertex dbl_plr_within>` is the loss between two instances at the site. `dbl_plr` on a self-loop can't serve for
//!   this, because existing files inherit it from their specs without meaning it.
//! * `<vertices sites="drawn">` lets the seed draw the nodes' sites, whatever their `int_vn`.
//! * `<edges ties="loss">` selects [`TieBreak::LeastLoss`].

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashSet};
use std::fmt::Write;
use std::time::Duration;

use super::xml::{Element, document};
use super::{Graph, Link, Role, SiteProperties, TieBreak, TopologyError, Vertex};

/// Greatest delay of a link: a day. A longer one is a mistake in the file.
const MAX_DELAY_MS: f64 = 86_400_000.0;

/// The attributes of a vertex for its instances' uplinks and downlinks.
const HOST_KBPS: [&str; 2] = ["dbl_kbps_up", "dbl_kbps_down"];

/// The properties in a spec or an edge.
#[derive(Debug, Clone, Copy, Default)]
struct Spec {
    delay_ms: Option<f64>,
    kbps: Option<f64>,
    loss: Option<f64>,
    queue: Option<u32>,
}

impl Spec {
    fn read(element: Element<'_, '_>) -> Result<Spec, TopologyError> {
        let spec = Spec {
            delay_ms: element.amount("int_delayms")?,
            kbps: element.amount("dbl_kbps")?,
            loss: element.amount("dbl_plr")?,
            queue: element.number("int_qlen")?,
        };
        if spec.delay_ms.is_some_and(|delay| delay > MAX_DELAY_MS) {
            return Err(element.wrong("`int_delayms` is more than a day"));
        }
        if spec.loss.is_some_and(|loss| loss > 1.0) {
            return Err(element.wrong("`dbl_plr` is more than 1"));
        }
        Ok(spec)
    }

    fn or(self, other: Spec) -> Spec {
        Spec {
            delay_ms: self.delay_ms.or(other.delay_ms),
            kbps: self.kbps.or(other.kbps),
            loss: self.loss.or(other.loss),
            queue: self.queue.or(other.queue),
        }
    }
}

pub(super) fn parse(text: &str, warnings: &mut Vec<TopologyError>) -> Result<Graph, TopologyError> {
    let document = document(text)?;
    let root = Element(document.root_element());
    if root.0.tag_name().name() != "topology" {
        let problem = format!("is the outermost element, which must be <topology>. {}", super::FORMATS);
        return Err(root.wrong(problem));
    }
    let section = |name: &str| root.child(name).ok_or_else(|| root.wrong(format!("has no <{name}> inside")));
    let mut specs = BTreeMap::new();
    for spec in root.child("specs").into_iter().flat_map(Element::elements) {
        specs.insert(spec.0.tag_name().name().to_owned(), Spec::read(spec)?);
    }
    let (vertices, sites, numbers) = read_vertices(section("vertices")?, warnings)?;
    let mut properties = read_site_properties(section("vertices")?, &vertices)?;
    let listing = section("vertices")?;
    let names_nodes = match listing.text("sites") {
        None => true,
        Some("drawn") => false,
        Some(other) => return Err(listing.wrong(format!("`sites` is `{other}`, but it can only be `drawn`"))),
    };
    let edges = section("edges")?;
    let tie_break = match edges.text("ties") {
        None => TieBreak::FewestLinks,
        Some("loss") => TieBreak::LeastLoss,
        Some(other) => return Err(edges.wrong(format!("`ties` is `{other}`, but it can only be `loss`"))),
    };
    let mut links: Vec<Link> = Vec::new();
    let mut seen = BTreeMap::new();
    let mut removed = Repeated::default();
    let mut replaced = Repeated::default();
    let mut lossy_loops = Repeated::default();
    let mut one_way = HashSet::new();
    for edge in edges.children("edge") {
        let end = |name: &str| -> Result<(u32, Option<u32>), TopologyError> {
            edge.required(name)?;
            let number: u32 = edge.number(name)?.expect("it has just been found");
            Ok((number, numbers.get(&number).copied()))
        };
        let ends = [("int_src", end("int_src")?), ("int_dst", end("int_dst")?)];
        let [(_, (_, Some(from))), (_, (_, Some(to)))] = ends else {
            let missing = ends.iter().find(|(_, (_, vertex))| vertex.is_none());
            removed.add(|| {
                let (name, number) = missing.map_or(("", 0), |(name, (number, _))| (*name, *number));
                edge.wrong(format!("`{name}` is {number}, but no vertex has that int_idx"))
            });
            continue;
        };
        // Measurements of PlanetLab have an edge from each site to itself.
        let named = match edge.text("specs") {
            None => Spec::default(),
            Some(name) => {
                *specs.get(name).ok_or_else(|| edge.wrong(format!("no spec is called `{name}`")))?
            }
        };
        let spec = Spec::read(edge)?.or(named);
        let delay = spec.delay_ms;
        if from == to {
            if let Some(delay) = delay {
                properties.entry(from).or_default().latency_within =
                    Some(Duration::from_secs_f64(delay / 1e3));
            }
            if spec.loss.is_some_and(|loss| loss > 0.0) {
                let problem = "its `dbl_plr` has no effect: set `dbl_plr_within` on the vertex instead";
                lossy_loops.add(|| edge.wrong(problem));
            }
            continue;
        }
        let delay = delay.ok_or_else(|| edge.wrong("neither it nor its spec sets `int_delayms`"))?;
        let link = Link {
            from,
            to,
            latency: Duration::from_secs_f64(delay / 1e3),
            bandwidth_bps: bits_per_second(spec.kbps),
            loss: spec.loss.unwrap_or(0.0),
            queue_packets: spec.queue.filter(|&packets| packets > 0),
        };
        match edge.text("int_oneway").map(str::trim) {
            None | Some("0") => one_way.remove(&(from, to)),
            Some("1") => one_way.insert((from, to)),
            Some(other) => {
                return Err(edge.wrong(format!("`int_oneway` is `{other}`, but it must be 0 or 1")));
            }
        };
        // Of two edges in the same direction the last counts, as in the original SPLAY.
        match seen.entry((from, to)) {
            Entry::Vacant(entry) => {
                entry.insert((links.len(), edge));
                links.push(link);
            }
            Entry::Occupied(mut entry) => {
                let (index, before) = entry.insert((entry.get().0, edge));
                if links[index] != link {
                    replaced.add(|| {
                        let line = before.line();
                        edge.wrong(format!("replaces the edge in line {line} between the same vertices"))
                    });
                }
                links[index] = link;
            }
        }
    }
    let linked: HashSet<u32> = links.iter().flat_map(|link| [link.from, link.to]).collect();
    let graph = Graph::build(vertices, links, sites, |link| !one_way.contains(&(link.from, link.to)))?;
    let graph = graph.with_site_properties(properties).with_tie_break(tie_break).naming_nodes(names_nodes);
    // If a site has lost its links, the edge has a wrong number, and no vertex was removed.
    let is_complete =
        || graph.sites().iter().all(|site| linked.contains(site)) && graph.unreachable().is_none();
    if let Some(error) = removed.first.take_if(|_| !is_complete()) {
        return Err(error);
    }
    warnings.extend(removed.warning("such edges have no effect"));
    warnings.extend(replaced.warning("such edges replace others"));
    warnings.extend(lossy_loops.warning("such edges lead from a vertex to itself"));
    Ok(graph)
}

/// 0 means unlimited, as in the generators for ModelNet.
fn bits_per_second(kbps: Option<f64>) -> Option<u64> {
    kbps.map(|kbps| (kbps * 1e3).round() as u64).filter(|&bits| bits > 0)
}

/// The first of many findings of a kind, which would fill the screen.
#[derive(Default)]
struct Repeated {
    first: Option<TopologyError>,
    count: usize,
}

impl Repeated {
    fn add(&mut self, finding: impl FnOnce() -> TopologyError) {
        self.first.get_or_insert_with(finding);
        self.count += 1;
    }

    fn warning(self, all: &str) -> Option<TopologyError> {
        let mut warning = self.first?;
        if self.count > 1 {
            let _ = write!(warning.problem, " ({} {all})", self.count);
        }
        Some(warning)
    }
}

type Vertices = (Vec<Vertex>, Vec<u32>, BTreeMap<u32, u32>);

fn read_vertices(
    section: Element<'_, '_>,
    warnings: &mut Vec<TopologyError>,
) -> Result<Vertices, TopologyError> {
    let mut vertices = Vec::new();
    let mut numbers = BTreeMap::new();
    let mut virtual_nodes = BTreeMap::new();
    for vertex in section.children("vertex") {
        vertex.required("int_idx")?;
        let number: u32 = vertex.number("int_idx")?.expect("it has just been found");
        let index = vertices.len() as u32;
        if numbers.insert(number, index).is_some() {
            return Err(vertex.wrong("another vertex has the same int_idx"));
        }
        let role = match vertex.required("role")? {
            "virtnode" => Role::Host,
            "gateway" | "transit" | "stub" => Role::Router,
            other => {
                warnings.push(vertex.wrong(format!("its role `{other}` is not virtnode: it is a router")));
                Role::Router
            }
        };
        if role == Role::Host {
            vertex.required("int_vn")?;
            let site: u32 = vertex.number("int_vn")?.expect("it has just been found");
            if virtual_nodes.insert(site, index).is_some() {
                return Err(vertex.wrong("another virtnode has the same int_vn"));
            }
        }
        let at = vertex.number("dbl_x")?.zip(vertex.number("dbl_y")?);
        vertices.push(Vertex { name: number.to_string(), role, at });
    }
    let sites = virtual_nodes.values().copied().collect();
    Ok((vertices, sites, numbers))
}

fn read_site_properties(
    section: Element<'_, '_>,
    vertices: &[Vertex],
) -> Result<BTreeMap<u32, SiteProperties>, TopologyError> {
    let mut properties = BTreeMap::new();
    for (index, vertex) in (0..).zip(section.children("vertex")) {
        let [up, down] = HOST_KBPS.map(|name| vertex.amount(name));
        let site = SiteProperties {
            latency_within: None,
            loss_within: vertex.amount("dbl_plr_within")?.unwrap_or(0.0),
            host_bandwidth_bps: [up?, down?].map(bits_per_second),
        };
        if site == SiteProperties::default() {
            continue;
        }
        if site.loss_within > 1.0 {
            return Err(vertex.wrong("`dbl_plr_within` is more than 1"));
        }
        if vertices[index as usize].role == Role::Router {
            return Err(vertex.wrong("only a virtnode can have host bandwidths or `dbl_plr_within`"));
        }
        properties.insert(index, site);
    }
    Ok(properties)
}

pub(super) fn write(graph: &Graph) -> String {
    let mut text = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<topology>\n");
    text.push_str(if graph.names_nodes { "<vertices>\n" } else { "<vertices sites=\"drawn\">\n" });
    let mut position = vec![0; graph.vertices().len()];
    for (index, &site) in graph.sites().iter().enumerate() {
        position[site as usize] = index + 1;
    }
    // Writing to a string cannot fail.
    for (index, vertex) in graph.vertices().iter().enumerate() {
        let _ = write!(text, "  <vertex int_idx=\"{}\"", index + 1);
        let _ = match position[index] {
            0 => write!(text, " role=\"gateway\""),
            site => write!(text, " role=\"virtnode\" int_vn=\"{site}\""),
        };
        if let Some((x, y)) = vertex.at {
            let _ = write!(text, " dbl_x=\"{x:.3}\" dbl_y=\"{y:.3}\"");
        }
        let site = graph.properties_of(index as u32);
        for (name, bits) in HOST_KBPS.into_iter().zip(site.host_bandwidth_bps) {
            if let Some(bits) = bits {
                let _ = write!(text, " {name}=\"{}\"", bits as f64 / 1e3);
            }
        }
        if site.loss_within > 0.0 {
            let _ = write!(text, " dbl_plr_within=\"{}\"", site.loss_within);
        }
        text.push_str("/>\n");
    }
    text.push_str(match graph.tie_break {
        TieBreak::FewestLinks => "</vertices>\n<edges>\n",
        TieBreak::LeastLoss => "</vertices>\n<edges ties=\"loss\">\n",
    });
    let loops = graph.properties.iter().filter_map(|(&at, site)| {
        let latency = site.latency_within?;
        Some(Link { from: at, to: at, latency, bandwidth_bps: None, loss: 0.0, queue_packets: None })
    });
    for (index, link) in graph.links().iter().cloned().chain(loops).enumerate() {
        let roles = [link.from, link.to].map(|end| position[end as usize] > 0);
        let specs = match roles {
            [true, true] => "client-client",
            [false, false] => "stub-stub",
            _ => "client-stub",
        };
        let (source, target) = (link.from + 1, link.to + 1);
        let delay = link.latency.as_nanos() as f64 / 1e6;
        let _ = write!(text, "  <edge int_idx=\"{}\" int_src=\"{source}\" int_dst=\"{target}\"", index + 1);
        let _ = write!(text, " specs=\"{specs}\" int_delayms=\"{delay}\"");
        if let Some(bits) = link.bandwidth_bps {
            let _ = write!(text, " dbl_kbps=\"{}\"", bits as f64 / 1e3);
        }
        if link.loss > 0.0 {
            let _ = write!(text, " dbl_plr=\"{}\"", link.loss);
        }
        if let Some(packets) = link.queue_packets {
            let _ = write!(text, " int_qlen=\"{packets}\"");
        }
        if graph.is_one_way(index as u32) {
            text.push_str(" int_oneway=\"1\"");
        }
        text.push_str("/>\n");
    }
    text.push_str(
        "</edges>\n<specs>\n  <client-client/>\n  <client-stub/>\n  <stub-stub/>\n</specs>\n</topology>\n",
    );
    text
}
