//! `splay topology`: checks, converts, generates, shows and draws network topologies.

use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Serialize;
use splay_common::failure::Failure;
use splay_engines::input::topology::{
    check_generator_units, parse_topology_file, read_topology, read_topology_file,
};
use splay_import::latency::named_csv;
use splay_model::quantity::{counted, rate_text, share_text, short_duration_text};
use splay_model::seed::Seed;
use splay_model::statistics::median;
use splay_model::topology::{Generator, Graph, Matrix, Route, Routes, Topology};
use splay_overlay_svg::topology as topology_picture;

use super::table_options::LatencyArgs;

const EXAMPLES: &str = "\
Examples:
  splay topology generate star:n=50,latency=20ms,bandwidth=10Mbps > star.xml
  splay topology generate scale-free:n=200,m=2 --seed 7 -o web.xml
  splay topology check star.xml        validate a file
  splay topology show web.xml          summarize its vertices, links and latencies
  splay topology show web.xml 3 17     show the path from site 3 to site 17, and back
  splay topology plot transit-stub -n 40 -o world.svg
  splay sim epidemic -n 50 --topology star.xml

A topology file can be ModelNet XML, GraphML, GML, BRITE or a latency table: a square or triangular
matrix, or `from,to,ms` lines of pairs or links (see docs/reference/networks.md for the columns).
To generate a topology, give SHAPE or SHAPE:KEY=VALUE,... Every shape takes n, plus latency,
bandwidth, loss and queue for the links to the sites. The shapes and their extra keys are
  star           one router
  dumbbell       two routers; bottleneck (a rate), bottleneck-latency, bottleneck-queue
  transit-stub   transits, transit-size, stubs, stub-size
  scale-free     m (links per new router)
  regions        regions (how many of the eight world regions to use)";

/// Check, convert, generate, show and draw network topologies.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, subcommand_required = true, arg_required_else_help = true)]
pub struct TopologyArgs {
    #[command(subcommand)]
    command: TopologyCommand,
}

#[derive(Debug, Subcommand)]
enum TopologyCommand {
    /// Check whether a file is a valid topology.
    #[command(
        after_help = "Examples:\n  splay topology generate star:n=50 > star.xml\n  splay topology check star.xml --json"
    )]
    Check {
        #[command(flatten)]
        source: Source,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Convert a table to a matrix of one-way latencies in ms, or a graph or link list to ModelNet XML.
    ///
    /// If the table's layout is unrecognized or ambiguous, use the options to name its columns.
    #[command(
        after_help = "Examples:\n  printf 'a,b,x\\noslo,rome,36000\\n' > pings.csv\n  splay topology convert pings.csv --from a --to b --value x --unit us --round-trip -o net.csv"
    )]
    Convert {
        /// A table or a graph.
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Write the topology to this file [default: standard output].
        #[arg(short, long, value_name = "FILE")]
        output: Option<PathBuf>,
        #[command(flatten)]
        table: LatencyArgs,
    },
    /// Generate a topology and write it as ModelNet XML.
    #[command(
        after_help = "Examples:\n  splay topology generate star:n=50,latency=20ms > star.xml\n  splay topology generate scale-free:n=200 --seed 7 -o web.xml"
    )]
    Generate {
        #[command(flatten)]
        source: Source,
        /// Write the topology to this file [default: standard output].
        #[arg(short, long, value_name = "FILE")]
        output: Option<PathBuf>,
    },
    /// Summarize a topology, or show the path between two sites.
    #[command(
        after_help = "Examples:\n  splay topology show transit-stub\n  splay topology show regions -n 16 1 9 --json"
    )]
    Show {
        #[command(flatten)]
        source: Source,
        /// Two sites, by name or number.
        #[arg(value_name = "A B", num_args = 2)]
        sites: Vec<String>,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Draw a topology as SVG.
    #[command(
        after_help = "Examples:\n  splay topology plot dumbbell -n 10 -o bell.svg\n  splay topology plot regions -n 20 3 17 -o path.svg"
    )]
    Plot {
        #[command(flatten)]
        source: Source,
        /// Highlight the path between these two sites.
        #[arg(value_name = "A B", num_args = 2)]
        sites: Vec<String>,
        /// Write the picture to this file [default: standard output].
        #[arg(short, long, value_name = "FILE.svg")]
        output: Option<PathBuf>,
    },
}

/// Selects a topology.
#[derive(Debug, Args)]
struct Source {
    /// A topology file, or a description of one to generate.
    #[arg(value_name = "FILE|SPEC")]
    topology: String,
    /// Generate N sites, unless the description sets `n=`.
    #[arg(short = 'n', long, value_name = "N", default_value_t = 10)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    instances: u32,
    /// Seed for generating the topology.
    #[arg(long, value_name = "S", default_value_t = 1)]
    seed: u64,
}

impl Source {
    fn load(&self) -> Result<Topology, Failure> {
        check_generator_units(&self.topology)?;
        Ok(read_topology(&self.topology, self.instances, &Default::default(), Seed::new(self.seed))?.topology)
    }

    /// Loads a topology to describe it. The description ends with the returned text, which says how the file was understood.
    fn load_for_description(&self) -> Result<(Topology, String), Failure> {
        if Generator::is_named(&self.topology) {
            return Ok((self.load()?, String::new()));
        }
        let (loaded, reading) = parse_topology_file(self.topology.as_ref(), &Default::default())?;
        Ok((loaded.topology, reading.map_or(String::new(), |line| line + "\n")))
    }

    /// The numbers from 1 of sites. A number in the command is a position, even if a site has it as its name.
    fn positions(&self, topology: &Topology, sites: &[String]) -> Result<Vec<u32>, Failure> {
        let position = |site: &String| match site.parse() {
            Ok(0) => Err(no_site(&self.topology, 0, topology.sites())),
            Ok(position) => {
                if let Some(named) =
                    topology.find_site(site).ok().filter(|named| *named as u32 + 1 != position)
                {
                    splay_reporters::warnings::note(&format!(
                        "sites are counted from 1 here; in --groups, `@{site}` means the site called `{site}`, which is site {}",
                        named + 1
                    ));
                }
                Ok(position)
            }
            Err(_) => topology.find_site(site).map(|site| site as u32 + 1).map_err(Failure::Usage),
        };
        sites.iter().map(position).collect()
    }

    /// Loads a topology that has a graph.
    fn graph(&self) -> Result<Graph, Failure> {
        match self.load()? {
            Topology::Graph(graph) => Ok(graph),
            Topology::Matrix(_) => Err(Failure::Usage(format!(
                "{} is a latency matrix: it has no links to draw or to write",
                self.topology
            ))),
        }
    }
}

pub fn execute(args: TopologyArgs) -> Result<ExitCode, Failure> {
    match args.command {
        TopologyCommand::Check { source, json } => {
            let summary = Summary::of(&source.load()?);
            let text = format!("{}: valid, {}\n", source.topology, summary.in_one_line());
            print(&if json { as_json(&summary) } else { text })?;
        }
        TopologyCommand::Convert { file, output, table } => {
            let text = match read_topology_file(&file, &table.into())?.topology {
                Topology::Graph(graph) => graph.to_modelnet(),
                Topology::Matrix(matrix) => named_csv(&matrix),
            };
            write(output, &text)?;
        }
        TopologyCommand::Generate { source, output } => {
            if !Generator::is_named(&source.topology) {
                let problem = format!("`{}` is not a topology that can be generated", source.topology);
                return Err(Failure::Usage(format!("{problem} (see `splay topology --help`)")));
            }
            write(output, &source.graph()?.to_modelnet())?;
        }
        TopologyCommand::Show { source, sites, json } => {
            let (topology, reading) =
                if json { (source.load()?, String::new()) } else { source.load_for_description()? };
            match source.positions(&topology, &sites)?[..] {
                [from, to] => {
                    let paths = RoutePair::of(topology, &source.topology, from, to)?;
                    print(&if json { as_json(&paths) } else { paths.text() + &reading })?;
                }
                _ => {
                    let summary = Summary::of(&topology);
                    print(&if json { as_json(&summary) } else { summary.text() + &reading })?;
                }
            }
        }
        TopologyCommand::Plot { source, sites, output } => {
            let sites = source.positions(&source.load()?, &sites)?;
            let mut routes = Routes::new(source.graph()?);
            let marked = match sites[..] {
                [from, to] => {
                    let ends = [from, to].map(|position| site(&routes, &source.topology, position));
                    let [from, to] = ends;
                    routes.route(from?, to?).map_or_else(Vec::new, |path| path.links)
                }
                _ => Vec::new(),
            };
            write(output, &topology_picture::draw(routes.graph(), &marked))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn print(text: &str) -> Result<(), Failure> {
    io::stdout().lock().write_all(text.as_bytes()).map_err(Failure::Output)
}

fn write(path: Option<PathBuf>, text: &str) -> Result<(), Failure> {
    match path {
        Some(path) => std::fs::write(&path, text).map_err(|source| Failure::Write { path, source }),
        None => print(text),
    }
}

fn as_json(value: &impl Serialize) -> String {
    let text = serde_json::to_string_pretty(value).expect("numbers and texts can always be written");
    text + "\n"
}

fn no_site(topology: &str, position: u32, sites: usize) -> Failure {
    Failure::Usage(format!("{topology} has sites 1 to {sites}, not {position}"))
}

/// The vertex of a position.
fn site(routes: &Routes, topology: &str, position: u32) -> Result<u32, Failure> {
    let sites = routes.graph().sites();
    let found = sites.get(position as usize - 1).copied();
    found.ok_or_else(|| no_site(topology, position, sites.len()))
}

#[derive(Debug, Serialize)]
struct Summary {
    kind: &'static str,
    #[serde(rename = "places")]
    sites: usize,
    vertices: usize,
    links: usize,
    /// Latencies of links, or between sites of a matrix.
    latency_ms: Spread,
    least_bandwidth_bps: Option<u64>,
    greatest_loss: f64,
    /// Links that have no reverse.
    one_way_links: usize,
    host_uplink_bps: Option<HostRates>,
    host_downlink_bps: Option<HostRates>,
}

/// The range of the sites' host bandwidths in one direction.
#[derive(Debug, Serialize)]
struct HostRates {
    least: u64,
    /// `None`: some sites have no limit.
    greatest: Option<u64>,
}

impl HostRates {
    /// `direction` is 0 for uplinks and 1 for downlinks. Returns `None` if no site has a limit.
    fn of(topology: &Topology, direction: usize) -> Option<HostRates> {
        let rates: Vec<u64> =
            (0..topology.sites()).filter_map(|site| topology.host_bandwidth(site)[direction]).collect();
        let least = rates.iter().copied().min()?;
        let greatest = rates.iter().copied().max().filter(|_| rates.len() == topology.sites());
        Some(HostRates { least, greatest })
    }

    fn text(&self) -> String {
        match self.greatest {
            Some(greatest) if greatest == self.least => rate_text(greatest),
            greatest => format!("{} to {}", rate_text(self.least), host_rate_text(greatest)),
        }
    }
}

fn host_rate_text(bits_per_second: Option<u64>) -> String {
    bits_per_second.map_or("unlimited".to_owned(), rate_text)
}

#[derive(Debug, Serialize)]
struct Spread {
    least: f64,
    median: f64,
    greatest: f64,
}

impl Spread {
    fn of(latencies: impl Iterator<Item = Duration>) -> Spread {
        let mut sorted: Vec<f64> = latencies.map(|latency| latency.as_nanos() as f64 / 1e6).collect();
        sorted.sort_unstable_by(f64::total_cmp);
        let [least, median, greatest] =
            [sorted.first().copied(), median(&sorted), sorted.last().copied()].map(Option::unwrap_or_default);
        Spread { least, median, greatest }
    }
}

impl Summary {
    fn of(topology: &Topology) -> Summary {
        let losses_within = (0..topology.sites()).map(|site| topology.loss_within(site));
        match topology {
            Topology::Graph(graph) => Summary {
                kind: "graph",
                sites: graph.sites().len(),
                vertices: graph.vertices().len(),
                links: graph.links().len(),
                latency_ms: Spread::of(graph.links().iter().map(|link| link.latency)),
                least_bandwidth_bps: graph.links().iter().filter_map(|link| link.bandwidth_bps).min(),
                greatest_loss: graph
                    .links()
                    .iter()
                    .map(|link| link.loss)
                    .chain(losses_within)
                    .fold(0.0, f64::max),
                one_way_links: graph.one_way_links().len(),
                host_uplink_bps: HostRates::of(topology, 0),
                host_downlink_bps: HostRates::of(topology, 1),
            },
            Topology::Matrix(matrix) => Summary {
                kind: "matrix",
                sites: matrix.sites(),
                vertices: matrix.sites(),
                links: 0,
                latency_ms: Spread::of(pairs(matrix)),
                least_bandwidth_bps: None,
                greatest_loss: matrix.greatest_loss(),
                one_way_links: 0,
                host_uplink_bps: None,
                host_downlink_bps: None,
            },
        }
    }

    /// What follows the number of links, if some are one-way.
    fn one_way_text(&self) -> String {
        if self.one_way_links == 0 { String::new() } else { format!(" ({} one-way)", self.one_way_links) }
    }

    /// The names and ranges of the host bandwidths that the topology sets.
    fn host_rates(&self) -> Vec<(&'static str, String)> {
        let both = [("host uplinks", &self.host_uplink_bps), ("host downlinks", &self.host_downlink_bps)];
        both.into_iter().filter_map(|(name, rates)| Some((name, rates.as_ref()?.text()))).collect()
    }

    fn in_one_line(&self) -> String {
        let mut line = counted(self.sites, "site");
        // Writing into memory cannot fail.
        if self.kind == "graph" {
            let _ = write!(
                line,
                ", {} vertices, {}{}",
                self.vertices,
                counted(self.links, "link"),
                self.one_way_text()
            );
        }
        for (name, rates) in self.host_rates() {
            let _ = write!(line, ", {name} {rates}");
        }
        line
    }

    fn text(&self) -> String {
        let Spread { least, median, greatest } = self.latency_ms;
        let hosts: String =
            self.host_rates().iter().map(|(name, rates)| format!("{name:<16}{rates}\n")).collect();
        let unlimited = if hosts.is_empty() { "not limited" } else { "not limited on links" };
        let bandwidth =
            self.least_bandwidth_bps.map_or(unlimited.to_owned(), |rate| rate_text(rate) + " (min)");
        let one_way = self.one_way_text();
        let what = if self.kind == "graph" { "of a link" } else { "between sites" };
        format!(
            "{:<16}{}\n{:<16}{}\n{:<16}{}{one_way}\n{:<16}{:.3} / {:.3} / {:.3} ms {what} (min / median / max)\n\
             {:<16}{bandwidth}\n{hosts}{:<16}{} (max)\n",
            "sites",
            self.sites,
            "vertices",
            self.vertices,
            "links",
            self.links,
            "latency",
            least,
            median,
            greatest,
            "bandwidth",
            "loss",
            share_text(self.greatest_loss),
        )
    }
}

fn pairs(matrix: &Matrix) -> impl Iterator<Item = Duration> + '_ {
    let count = matrix.sites();
    let all = (0..count).flat_map(move |from| (0..count).map(move |to| (from, to)));
    all.filter(|(from, to)| from != to).map(|(from, to)| matrix.latency(from, to))
}

#[derive(Debug, Serialize)]
struct RoutePair {
    from: u32,
    to: u32,
    there: RouteFigures,
    back: RouteFigures,
    round_trip_ms: f64,
    /// The uplink and downlink of each instance at the two sites.
    from_host_bps: [Option<u64>; 2],
    to_host_bps: [Option<u64>; 2],
}

#[derive(Debug, Serialize)]
struct RouteFigures {
    latency_ms: f64,
    bandwidth_bps: Option<u64>,
    loss: f64,
    queue_packets: Option<u32>,
    vertices: Vec<String>,
}

impl RouteFigures {
    fn of(graph: &Graph, from: u32, path: &Route) -> RouteFigures {
        let name = |vertex: u32| graph.vertices()[vertex as usize].name.clone();
        let links = path.links.iter().map(|link| name(graph.links()[*link as usize].to));
        RouteFigures {
            latency_ms: path.latency.as_nanos() as f64 / 1e6,
            bandwidth_bps: path.bandwidth_bps,
            loss: path.loss,
            queue_packets: path.queue_packets,
            vertices: [name(from)].into_iter().chain(links).collect(),
        }
    }

    fn text(&self) -> String {
        let latency = short_duration_text(Duration::from_secs_f64(self.latency_ms / 1e3));
        let bandwidth = self.bandwidth_bps.map_or("not limited".to_owned(), rate_text);
        let queue = self.queue_packets.map_or(String::new(), |packets| format!(", queue {packets}"));
        let loss = share_text(self.loss);
        format!("latency {latency}, bandwidth {bandwidth}, loss {loss}{queue}: {}", self.vertices.join(" > "))
    }
}

impl RoutePair {
    fn of(topology: Topology, name: &str, from: u32, to: u32) -> Result<RoutePair, Failure> {
        if let Some(position) = [from, to].into_iter().find(|position| *position as usize > topology.sites())
        {
            return Err(no_site(name, position, topology.sites()));
        }
        let first = from as usize - 1;
        let (latency, loss) = (topology.latency_within(first), topology.loss_within(first));
        let [from_host_bps, to_host_bps] =
            [from, to].map(|position| topology.host_bandwidth(position as usize - 1));
        let [mut there, mut back] = match topology {
            Topology::Graph(graph) => {
                let mut routes = Routes::new(graph);
                let ends = [site(&routes, name, from)?, site(&routes, name, to)?];
                let mut way = |from: u32, to: u32| {
                    let path = routes.route(from, to);
                    let path = path.ok_or_else(|| Failure::Usage(format!("{name}: no path leads there")))?;
                    let path = if from == to { Route { latency, loss, ..path } } else { path };
                    Ok::<RouteFigures, Failure>(RouteFigures::of(routes.graph(), from, &path))
                };
                [way(ends[0], ends[1])?, way(ends[1], ends[0])?]
            }
            Topology::Matrix(matrix) => [(from, to), (to, from)].map(|(from, to)| RouteFigures {
                latency_ms: matrix.latency(from as usize - 1, to as usize - 1).as_nanos() as f64 / 1e6,
                bandwidth_bps: None,
                loss: matrix.loss(from as usize - 1, to as usize - 1),
                queue_packets: None,
                vertices: vec![from.to_string(), to.to_string()],
            }),
        };
        // A transfer also passes the sender's uplink and the receiver's downlink.
        there.bandwidth_bps =
            [from_host_bps[0], there.bandwidth_bps, to_host_bps[1]].into_iter().flatten().min();
        back.bandwidth_bps =
            [to_host_bps[0], back.bandwidth_bps, from_host_bps[1]].into_iter().flatten().min();
        let round_trip_ms = there.latency_ms + back.latency_ms;
        Ok(RoutePair { from, to, there, back, round_trip_ms, from_host_bps, to_host_bps })
    }

    fn text(&self) -> String {
        let mut text = String::new();
        for (from, to, way) in [(self.from, self.to, &self.there), (self.to, self.from, &self.back)] {
            // Writing into memory cannot fail.
            let _ = writeln!(text, "{from} to {to}: {}", way.text());
        }
        let _ = writeln!(text, "round trip {:.3} ms", self.round_trip_ms);
        let sites = [(self.from, self.from_host_bps), (self.to, self.to_host_bps)];
        for (position, rates) in sites.into_iter().take(if self.from == self.to { 1 } else { 2 }) {
            if rates.iter().any(Option::is_some) {
                let [up, down] = rates.map(host_rate_text);
                let _ = writeln!(text, "each instance at site {position}: {up} up, {down} down");
            }
        }
        text
    }
}
