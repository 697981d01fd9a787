//! Options of the simulated network, and topologies for simulated and emulated networks.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::{Serialize, Serializer};
use splay_import::latency::LatencyOptions;
use splay_import::text::decode;
use splay_model::groups::Groups;
use splay_model::quantity::{check_delay_unit, duration, rate, share};
use splay_model::seed::Seed;
use splay_model::topology::{Generator, Topology};
use splay_simulator::model::{DelaySource, Latency, ModelConfig};
use splay_simulator::network::LOOPBACK_LATENCY;
use splay_simulator::{NetworkConfig, TcpModel};

use crate::failure::{Failure, print_status};

/// One-way latency without `--latency` and `--topology`.
const DEFAULT_LATENCY: Duration = Duration::from_millis(20);

/// The values of `--tcp`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum Tcp {
    /// Slow start, CUBIC, growing buffers, and headers, as in the kernel
    Linux,
    /// A fair share from the first byte, and a fixed window of 256 KiB
    Ideal,
    /// Repeats releases 0.1.0 and 0.2.0: ideal connections, and a constant latency also for packets within a host
    #[value(hide = true)]
    Earlier,
}

/// A value with its text on the command line, for options.json and the repeated command.
#[derive(Debug, Clone, PartialEq)]
pub struct OptionValue<T> {
    value: T,
    text: String,
}

impl<T> OptionValue<T> {
    fn read(text: &str, read: impl FnOnce(&str) -> Result<T, String>) -> Result<OptionValue<T>, String> {
        read(text).map(|value| OptionValue { value, text: text.to_owned() })
    }
}

impl<T> Serialize for OptionValue<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

#[derive(Debug, Clone, PartialEq, Args, Serialize)]
pub struct NetworkOptions {
    /// Use this topology: a file, or a generated one such as `star:latency=20ms`.
    ///
    /// Files are ModelNet XML, GraphML, GML, BRITE or tables of latencies. See `splay topology --help`.
    #[arg(long, value_name = "FILE|SPEC", conflicts_with = "latency", help_heading = "Network")]
    topology: Option<String>,
    /// Delay each packet by this one-way latency [default: 20ms].
    ///
    /// Give a time with its unit, or a distribution: uniform(10ms,30ms), normal(40ms,10ms), lognormal(40ms,10ms),
    /// exponential(50ms) or pareto(20ms,3).
    #[arg(long, value_name = "TIME", value_parser = latency, help_heading = "Network")]
    latency: Option<OptionValue<Latency>>,
    /// Vary the latency of each packet with this standard deviation.
    #[arg(long, value_name = "TIME", value_parser = |text: &str| OptionValue::read(text, duration))]
    #[arg(help_heading = "Network", hide_short_help = true)]
    jitter: Option<OptionValue<Duration>>,
    /// Drop this fraction of the packets, such as 1% or 0.01.
    ///
    /// TCP retransmits them.
    #[arg(long, value_name = "SHARE", value_parser = |text: &str| OptionValue::read(text, share))]
    #[arg(help_heading = "Network")]
    loss: Option<OptionValue<f64>>,
    /// Duplicate this fraction of the datagrams.
    #[arg(long, value_name = "SHARE", value_parser = |text: &str| OptionValue::read(text, share))]
    #[arg(help_heading = "Network", hide_short_help = true)]
    duplicate: Option<OptionValue<f64>>,
    /// Limit each instance's upload and download to this rate, such as 10Mbps.
    #[arg(long, value_name = "RATE", value_parser = |text: &str| OptionValue::read(text, rate))]
    #[arg(help_heading = "Network")]
    bandwidth: Option<OptionValue<u64>>,
    /// Queue at most this many packets before a link of limited bandwidth [default: 100], for TCP 1000.
    #[arg(long, value_name = "PACKETS", value_parser = clap::value_parser!(u32).range(1..))]
    #[arg(help_heading = "Network", hide_short_help = true)]
    queue: Option<u32>,
    /// Simulate connections with this model [default: linux].
    #[arg(long, value_name = "MODEL", value_enum, help_heading = "Network", hide_short_help = true)]
    tcp: Option<Tcp>,
}

/// Parses a distribution with a positive mean.
fn latency(text: &str) -> Result<OptionValue<Latency>, String> {
    let option = OptionValue::read(text, str::parse::<Latency>)?;
    match option.value.mean() {
        Duration::ZERO => Err(format!("the latency `{text}` must be more than 0")),
        _ => Ok(option),
    }
}

impl NetworkOptions {
    /// Fills in the default latency.
    pub fn with_defaults(&self) -> NetworkOptions {
        let mut options = self.clone();
        if options.topology.is_none() && options.latency.is_none() {
            let value = Latency::Constant(DEFAULT_LATENCY);
            options.latency = Some(OptionValue { value, text: value.to_string() });
        }
        options
    }

    /// The value of `--topology`.
    pub fn topology(&self) -> Option<&str> {
        self.topology.as_deref()
    }

    /// Whether the user has given no option.
    pub fn is_default(&self) -> bool {
        self.command_line().is_empty()
    }

    /// Whether the user has left the latencies to the command.
    pub fn has_default_latency(&self) -> bool {
        self.topology.is_none() && self.latency.is_none() && self.jitter.is_none()
    }

    /// The same network with this latency, in the form of `--latency`.
    pub fn with_latency(&self, text: &str) -> NetworkOptions {
        NetworkOptions { latency: latency(text).ok(), ..self.clone() }
    }

    /// Refuses delays that are whole numbers without a unit. Replays accept them: recordings have some.
    pub fn check_units(&self) -> Result<(), Failure> {
        self.topology.as_deref().map_or(Ok(()), check_generator_units)?;
        for (name, text) in
            self.command_line().into_iter().filter(|(name, _)| ["--latency", "--jitter"].contains(name))
        {
            let is_shape = |index| text.trim_start().starts_with("pareto") && index == 2;
            let values = text.split(['(', ',', ')']).enumerate().filter(|(index, _)| !is_shape(*index));
            for (_, value) in values {
                check_delay_unit(value).map_err(|message| Failure::Usage(format!("{name}: {message}")))?;
            }
        }
        Ok(())
    }

    /// The options with their values, for a command line.
    pub fn command_line(&self) -> Vec<(&'static str, String)> {
        fn text<T>(option: &Option<OptionValue<T>>) -> Option<String> {
            option.as_ref().map(|option| option.text.clone())
        }
        let all = [
            ("--topology", self.topology.clone()),
            ("--latency", text(&self.latency)),
            ("--jitter", text(&self.jitter)),
            ("--loss", text(&self.loss)),
            ("--duplicate", text(&self.duplicate)),
            ("--bandwidth", text(&self.bandwidth)),
            ("--queue", self.queue.map(|packets| packets.to_string())),
            ("--tcp", self.tcp.and_then(|tcp| Some(tcp.to_possible_value()?.get_name().to_owned()))),
        ];
        all.into_iter().filter_map(|(name, text)| Some((name, text?))).collect()
    }

    /// The network for this number of instances. The seed determines a generated topology.
    pub fn config(&self, instances: u32, groups: &Groups, seed: Seed) -> Result<NetworkConfig, Failure> {
        let base = match &self.topology {
            Some(topology) => {
                DelaySource::Topology(Arc::new(read_topology(topology, instances, groups, seed)?.topology))
            }
            None => DelaySource::AllPairs(value(&self.latency).unwrap_or(Latency::Constant(DEFAULT_LATENCY))),
        };
        let (jitter, loss) = (value(&self.jitter), value(&self.loss));
        let (duplicate, bandwidth) = (value(&self.duplicate), value(&self.bandwidth));
        let tcp = match self.tcp {
            None | Some(Tcp::Linux) => TcpModel::Linux,
            Some(Tcp::Ideal | Tcp::Earlier) => TcpModel::Ideal,
        };
        let more = (jitter, loss, duplicate, bandwidth, self.queue);
        if let (DelaySource::AllPairs(Latency::Constant(latency)), (None, None, None, None, None)) =
            (&base, more)
        {
            let loopback = if self.tcp == Some(Tcp::Earlier) { *latency } else { LOOPBACK_LATENCY };
            return Ok(NetworkConfig { latency: *latency, loopback, tcp, ..NetworkConfig::default() });
        }
        if let DelaySource::Topology(topology) = &base {
            check_sites(self.topology.as_deref().unwrap_or_default(), topology, instances)?;
        }
        let model = ModelConfig {
            jitter: jitter.unwrap_or_default(),
            loss: loss.unwrap_or_default(),
            duplicate: duplicate.unwrap_or_default(),
            bandwidth_bps: bandwidth,
            queue_packets: self.queue,
            ..ModelConfig::new(base)
        };
        let latency = LOOPBACK_LATENCY;
        Ok(NetworkConfig { latency, tcp, model: Some(model), ..NetworkConfig::default() })
    }
}

fn value<T: Copy>(option: &Option<OptionValue<T>>) -> Option<T> {
    option.as_ref().map(|option| option.value)
}

/// Rejects a topology with fewer sites than instances.
pub fn check_sites(name: &str, topology: &Topology, instances: u32) -> Result<(), Failure> {
    let sites = topology.sites();
    if sites < instances as usize {
        return Err(Failure::Usage(format!("{name} has sites for {sites} instances, not for {instances}")));
    }
    Ok(())
}

#[derive(Debug)]
pub struct LoadedTopology {
    pub topology: Topology,
    /// The file's text, or that of the generated topology as ModelNet XML.
    pub text: String,
}

/// Refuses latencies in `star:latency=20` that have no unit.
fn check_generator_units(topology: &str) -> Result<(), Failure> {
    let settings = topology.split([':', ',']).filter_map(|setting| setting.split_once('='));
    for (key, value) in settings.filter(|(key, _)| Generator::is_named(topology) && key.ends_with("latency"))
    {
        check_delay_unit(value).map_err(|message| Failure::Usage(format!("{key}: {message}")))?;
    }
    Ok(())
}

/// Does the same as `read_topology` for a topology that the user has just written.
pub fn load_topology(
    topology: &str,
    sites: u32,
    groups: &Groups,
    seed: Seed,
) -> Result<LoadedTopology, Failure> {
    check_generator_units(topology)?;
    read_topology(topology, sites, groups, seed)
}

/// Messages about topologies that were printed; `None`: another process prints them.
static TOLD: Mutex<Option<BTreeSet<String>>> = Mutex::new(Some(BTreeSet::new()));

/// Leaves messages about topologies to the process that started this one.
pub fn be_silent_about_topologies() {
    *TOLD.lock().expect("nothing panics while it is locked") = None;
}

/// Prints a message, unless it was printed before: the runs of a hunt read the same file.
fn tell_once(message: String) {
    let mut told = TOLD.lock().expect("nothing panics while it is locked");
    if let Some(told) = told.as_mut()
        && !told.contains(&message)
    {
        print_status(&message);
        told.insert(message);
    }
}

/// Reads a topology's file, or makes the one that a text like `star:n=5` describes.
fn read_topology(topology: &str, sites: u32, groups: &Groups, seed: Seed) -> Result<LoadedTopology, Failure> {
    if Generator::is_named(topology) {
        let generate = |generator| Generator { groups: groups.clone(), ..generator }.generate(sites, seed);
        let made = topology.parse().and_then(generate);
        let graph = made.map_err(|error| Failure::Usage(error.to_string()))?;
        return Ok(LoadedTopology { text: graph.to_modelnet(), topology: Topology::Graph(graph) });
    }
    read_topology_file(Path::new(topology), &LatencyOptions::default())
}

/// Reads a topology's file, and prints its warnings and how a table was understood.
pub fn read_topology_file(path: &Path, options: &LatencyOptions) -> Result<LoadedTopology, Failure> {
    let (loaded, reading) = parse_topology_file(path, options)?;
    reading.into_iter().for_each(tell_once);
    Ok(loaded)
}

/// Reads a topology's file, and prints its warnings. For a table, it also returns the line that says how it was understood.
pub fn parse_topology_file(
    path: &Path,
    options: &LatencyOptions,
) -> Result<(LoadedTopology, Option<String>), Failure> {
    let text = std::fs::read(path).map_err(|source| Failure::Topology { path: path.into(), source })?;
    let wrong = |problem: String, line: Option<u32>| {
        let line = line.map_or(String::new(), |line| format!(":{line}"));
        Failure::TopologyInvalid { place: format!("{}{line}", path.display()), problem }
    };
    let text = decode(text).map_err(|problem| wrong(problem, None))?;
    let mut warnings = Vec::new();
    let parsed = splay_import::topology::read(&text, &path.to_string_lossy(), options, &mut warnings);
    for warning in warnings {
        tell_once(format!("warning: {}: {warning}", path.display()));
    }
    match parsed {
        Ok((topology, note)) => {
            Ok((LoadedTopology { topology, text }, note.map(|note| format!("{}: {note}", path.display()))))
        }
        Err(error) => Err(wrong(format!("{}: {}", error.element, error.problem), error.line)),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        network: NetworkOptions,
    }

    fn config(options: &[&str]) -> Result<NetworkConfig, String> {
        let line = ["x"].iter().chain(options);
        let line = Line::try_parse_from(line).map_err(|error| error.to_string())?;
        line.network.config(10, &Groups::default(), Seed::new(1)).map_err(|error| error.to_string())
    }

    #[test]
    fn a_constant_latency_needs_no_model() {
        assert!(config(&[]).unwrap().model.is_none());
        let plain = config(&["--latency", "40ms"]).unwrap();
        assert_eq!((plain.latency, plain.model.is_none()), (Duration::from_millis(40), true));
        assert!(config(&["--latency", "normal(40ms,10ms)"]).unwrap().model.is_some());
        assert!(config(&["--loss", "1%"]).unwrap().model.is_some());
        assert!(config(&["--topology", "star"]).unwrap().model.is_some());
    }

    #[test]
    fn delays_need_units() {
        let check = |name: &str, text: &str| {
            let line = Line::try_parse_from(["x", name, text]).unwrap();
            line.network.check_units().map_err(|error| error.to_string())
        };
        for (name, text) in
            [("--latency", "pareto(20ms,3)"), ("--latency", "0.02"), ("--topology", "star:n=9,latency=2ms")]
        {
            assert_eq!(check(name, text), Ok(()), "{text}");
        }
        for (name, text) in [
            ("--latency", "25"),
            ("--latency", "normal(25ms,25)"),
            ("--jitter", "25"),
            ("--topology", "star:latency=25"),
        ] {
            assert!(check(name, text).unwrap_err().contains("`25` has no unit: write 25ms or 25s"), "{text}");
        }
    }

    #[test]
    fn invalid_options_are_rejected() {
        let cases: [(&[&str], &str); 6] = [
            (&["--latency", "0ms"], "must be more than 0"),
            (&["--latency", "soon"], "is not a duration"),
            (&["--loss", "200%"], "is not from 0 to 1"),
            (&["--topology", "star:n=5"], "star:n=5 has sites for 5 instances, not for 10"),
            (&["--topology", "star", "--latency", "1ms"], "cannot be used with"),
            (&["--queue", "0"], "0 is not in 1.."),
        ];
        for (options, expected) in cases {
            let error = config(options).unwrap_err();
            assert!(error.contains(expected), "{options:?}: {error}");
        }
    }
}
