//! Options of the network: those of every engine, and those that only a simulation has.

use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use splay_common::failure::Failure;
use splay_model::faults::BurstyLoss;
use splay_model::groups::Groups;
use splay_model::quantity::{check_delay_unit, check_share_unit, duration, rate, share};
use splay_model::queues::Queues;
use splay_model::topology::{Generator, access_links};
use splay_simulator::NetworkConfig;
use splay_simulator::model::{DelaySource, Latency, ModelConfig};

use super::numbers::positive;
use super::options::{FlagValue, Options, choice_name, options, written_as};
use super::topology::{PlacedTopology, SiteSource, check_generator_units};

/// One-way latency without `--latency` and `--topology`.
const DEFAULT_LATENCY: Duration = Duration::from_millis(20);

/// The values of `--queueing`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Queueing {
    /// Each flow has its own queue, and flows take turns
    Fair,
    /// All flows share one queue, so a bulk transfer delays the others
    Fifo,
}

options!(
    // The options that `sim`, `run` and `submit` share.
    #[derive(Debug, Clone, Default, PartialEq, Args, Serialize, Deserialize)]
    pub struct LinkOptions {
        /// Use this topology: a file, or a generated one such as `star:latency=20ms`.
        ///
        /// The file can be ModelNet XML, GraphML, GML, BRITE or a latency table. See `splay topology --help`.
        #[arg(long, value_name = "FILE|SPEC", conflicts_with = "latency", help_heading = "Network")]
        pub topology: Option<String>,
        /// One-way latency of each packet [default: 20ms in a simulation].
        ///
        /// Give a time with its unit. A simulation also takes a distribution: uniform(10ms,30ms),
        /// normal(40ms,10ms), exponential(50ms) or any other in `splay doc faults`. The delay is sampled for each packet. With
        /// 'uniform(40ms,130ms) per pair', it's sampled once for each pair of instances and then stays fixed.
        #[arg(long, value_name = "TIME", value_parser = latency, help_heading = "Network")]
        latency: Option<OptionValue<Delays>>,
        /// Drop this fraction of packets, such as 1% or 0.01.
        ///
        /// TCP retransmits dropped packets.
        #[arg(long, value_name = "SHARE", value_parser = |text: &str| OptionValue::read(text, share))]
        #[arg(help_heading = "Network")]
        loss: Option<OptionValue<f64>>,
        /// Queue length, in packets, at each bandwidth-limited link [default: 100]. TCP and fifo queues default to 1000.
        #[arg(long, value_name = "PACKETS", value_parser = positive::<u32>)]
        #[arg(help_heading = "Network", hide_short_help = true)]
        queue: Option<u32>,
        /// Queueing discipline at bandwidth-limited links [default: fair].
        #[arg(long, value_name = "ORDER", value_enum, help_heading = "Network", hide_short_help = true)]
        #[serde(skip_serializing_if = "Option::is_none")]
        queueing: Option<Queueing>,
    }
);

impl LinkOptions {
    pub fn queues(&self) -> Queues {
        Queues { packets: self.queue, is_fifo: self.queueing == Some(Queueing::Fifo) }
    }

    fn set_queues(&mut self, queues: Queues) {
        self.queue = queues.packets;
        self.queueing = queues.is_fifo.then_some(Queueing::Fifo);
    }

    pub fn loss(&self) -> Option<f64> {
        value(&self.loss)
    }

    /// Real sockets emulate `--latency` with a topology. Resolving the options again changes nothing.
    pub fn resolve_for_sockets(&mut self) -> Result<(), Failure> {
        if let Some(latency) = self.latency.take() {
            let topology = Generator::of_latency(&latency.text);
            self.topology =
                Some(topology.map_err(|problem| Failure::Usage(format!("--latency: {problem}")))?);
        }
        if let Some(loss) = &self.loss {
            check_share_unit(&loss.text).map_err(|problem| Failure::Usage(format!("--loss: {problem}")))?;
        }
        self.set_queues(self.queues());
        Ok(())
    }
}

/// The JSON form of the resolved options of a run over real sockets.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct EmulatedKeys {
    #[serde(skip_serializing_if = "Option::is_none")]
    emulated_topology: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    emulated_loss: Option<OptionValue<f64>>,
    #[serde(skip_serializing_if = "Queues::is_default")]
    emulated_queues: Queues,
}

impl EmulatedKeys {
    pub fn serialize<S: Serializer>(links: &LinkOptions, serializer: S) -> Result<S::Ok, S::Error> {
        let keys = EmulatedKeys {
            emulated_topology: links.topology.clone(),
            emulated_loss: links.loss.clone(),
            emulated_queues: links.queues(),
        };
        Serialize::serialize(&keys, serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<LinkOptions, D::Error> {
        let keys: EmulatedKeys = Deserialize::deserialize(deserializer)?;
        let mut links = LinkOptions {
            topology: keys.emulated_topology,
            loss: keys.emulated_loss,
            ..LinkOptions::default()
        };
        links.set_queues(keys.emulated_queues);
        Ok(links)
    }
}

written_as!(Queueing => choice_name;);

/// The value of `--latency`.
#[derive(Debug, Clone, PartialEq)]
enum Delays {
    PerPacket(Latency),
    PerPair(Latency),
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

impl<T: Clone> FlagValue for OptionValue<T> {
    fn texts(&self) -> Vec<String> {
        vec![self.text.clone()]
    }
}

impl<T> Serialize for OptionValue<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

/// Reads an [`OptionValue`] from its text, with the parser of its flag.
macro_rules! deserialize_with {
    ($value:ty, $parse:expr) => {
        impl<'de> Deserialize<'de> for OptionValue<$value> {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                OptionValue::read(&String::deserialize(deserializer)?, $parse).map_err(Error::custom)
            }
        }
    };
}

deserialize_with!(Delays, |text| Ok(latency(text)?.value));
deserialize_with!(Duration, duration);
deserialize_with!(f64, share);
deserialize_with!(u64, rate);
deserialize_with!(BurstLength, burst);

/// The value of `--loss-burst`.
#[derive(Debug, Clone, Copy, PartialEq)]
struct BurstLength(f64);

fn burst(text: &str) -> Result<BurstLength, String> {
    let length = text.trim().parse().map_err(|_| format!("`{text}` is not a number of packets"))?;
    BurstyLoss::new(0.0, length).map(|_| BurstLength(length))
}

options!(
    #[derive(Debug, Clone, PartialEq, Args, Serialize, Deserialize)]
    pub struct NetworkOptions {
        #[command(flatten)]
        #[serde(flatten)]
        links: LinkOptions,
        /// Standard deviation of each packet's latency.
        #[arg(long, value_name = "TIME", value_parser = |text: &str| OptionValue::read(text, duration))]
        #[arg(help_heading = "Network", hide_short_help = true)]
        jitter: Option<OptionValue<Duration>>,
        /// Make --loss drop packets in bursts of this mean length, such as 4.
        #[arg(long, value_name = "PACKETS", requires = "loss", value_parser = |text: &str| OptionValue::read(text, burst))]
        #[arg(help_heading = "Network", hide_short_help = true)]
        #[serde(default, skip_serializing_if = "Option::is_none")]
        loss_burst: Option<OptionValue<BurstLength>>,
        /// Duplicate this fraction of datagrams.
        #[arg(long, value_name = "SHARE", value_parser = |text: &str| OptionValue::read(text, share))]
        #[arg(help_heading = "Network", hide_short_help = true)]
        duplicate: Option<OptionValue<f64>>,
        /// Limit each instance's upload and download to this rate, such as 10Mbps.
        ///
        /// A group can have its own rates: see --groups.
        #[arg(long, value_name = "RATE", value_parser = |text: &str| OptionValue::read(text, rate))]
        #[arg(help_heading = "Network")]
        bandwidth: Option<OptionValue<u64>>,
    }
);

/// Parses a distribution with a positive mean.
fn latency(text: &str) -> Result<OptionValue<Delays>, String> {
    let of_pairs = text.trim_end().strip_suffix("per pair");
    let distribution: Latency = of_pairs.unwrap_or(text).parse().map_err(|problem| {
        if text.contains("pair") && of_pairs.is_none() {
            format!("`{text}` is not of the form 'uniform(40ms,130ms) per pair'")
        } else {
            problem
        }
    })?;
    if distribution.mean().is_zero() {
        return Err(format!("the latency `{text}` must be more than 0"));
    }
    let value =
        if of_pairs.is_some() { Delays::PerPair(distribution) } else { Delays::PerPacket(distribution) };
    Ok(OptionValue { value, text: text.to_owned() })
}

impl NetworkOptions {
    /// Fills in the default latency.
    pub fn fill_defaults(&mut self) {
        if self.links.topology.is_none() && self.links.latency.is_none() {
            let latency = Latency::Constant(DEFAULT_LATENCY);
            self.links.latency =
                Some(OptionValue { text: latency.to_string(), value: Delays::PerPacket(latency) });
        }
    }

    /// The value of `--topology`.
    pub fn topology(&self) -> Option<&str> {
        self.links.topology.as_deref()
    }

    /// Whether the user has given no option.
    pub fn is_default(&self) -> bool {
        self.settings().iter().all(|(_, texts)| texts.is_empty())
    }

    /// Whether the user has left the latencies to the command.
    pub fn has_default_latency(&self) -> bool {
        self.links.topology.is_none() && self.links.latency.is_none() && self.jitter.is_none()
    }

    /// The same network with this latency, in the form of `--latency`.
    pub fn with_latency(&self, text: &str) -> NetworkOptions {
        NetworkOptions {
            links: LinkOptions { latency: latency(text).ok(), ..self.links.clone() },
            ..self.clone()
        }
    }

    pub fn queues(&self) -> Queues {
        self.links.queues()
    }

    /// Refuses delays and shares that are whole numbers without a unit.
    pub fn check_units(&self) -> Result<(), Failure> {
        self.links.topology.as_deref().map_or(Ok(()), check_generator_units)?;
        for (name, texts) in [("--latency", self.links.latency.texts()), ("--jitter", self.jitter.texts())] {
            let Some(text) = texts.first() else { continue };
            let is_shape = |index| text.trim_start().starts_with("pareto") && index == 2;
            let values = text.trim_end().trim_end_matches("per pair").trim_end().split(['(', ',', ')']);
            for (_, value) in values.enumerate().filter(|(index, _)| !is_shape(*index)) {
                check_delay_unit(value).map_err(|message| Failure::Usage(format!("{name}: {message}")))?;
            }
        }
        for (name, texts) in [("--loss", self.links.loss.texts()), ("--duplicate", self.duplicate.texts())] {
            let Some(text) = texts.first() else { continue };
            check_share_unit(text).map_err(|message| Failure::Usage(format!("{name}: {message}")))?;
        }
        Ok(())
    }

    /// The network for this number of nodes, without their twins.
    pub fn config(&self, nodes: u32, groups: &Groups, source: &SiteSource) -> Result<NetworkConfig, Failure> {
        let (base, sites) = match &self.links.topology {
            Some(name) => {
                let placed = PlacedTopology::new(name, nodes, groups, source)?;
                (DelaySource::Topology(Arc::new(placed.loaded.topology)), placed.sites)
            }
            None => {
                match value(&self.links.latency)
                    .unwrap_or(Delays::PerPacket(Latency::Constant(DEFAULT_LATENCY)))
                {
                    Delays::PerPacket(latency) => (DelaySource::AllPairs(latency), Vec::new()),
                    Delays::PerPair(latency) => (DelaySource::EachPair(latency), Vec::new()),
                }
            }
        };
        let (jitter, loss) = (value(&self.jitter), value(&self.links.loss));
        let (duplicate, bandwidth) = (value(&self.duplicate), value(&self.bandwidth));
        let Queues { packets: queue_packets, is_fifo } = self.links.queues();
        let placed = match &base {
            DelaySource::Topology(topology) => Some((&**topology, &sites[..])),
            _ => None,
        };
        let access = access_links(nodes, groups, placed, bandwidth);
        let bursts =
            value(&self.loss_burst).map(|length| BurstyLoss::new(loss.unwrap_or_default(), length.0));
        let bursts =
            bursts.transpose().map_err(|message| Failure::Usage(format!("--loss-burst: {message}")))?;
        let loopback = base.loopback();
        let more = (jitter, loss, duplicate, bandwidth, queue_packets, is_fifo || !access.is_empty());
        if let (DelaySource::AllPairs(Latency::Constant(latency)), (None, None, None, None, None, false)) =
            (&base, more)
        {
            return Ok(NetworkConfig { latency: *latency, loopback, ..NetworkConfig::default() });
        }
        let model = ModelConfig {
            jitter: jitter.unwrap_or_default(),
            loss: loss.filter(|_| bursts.is_none()).unwrap_or_default(),
            bursts,
            duplicate: duplicate.unwrap_or_default(),
            bandwidth_bps: bandwidth,
            access,
            queue_packets,
            is_fifo,
            sites,
            ..ModelConfig::new(base)
        };
        Ok(NetworkConfig { latency: loopback, loopback, model: Some(model), ..NetworkConfig::default() })
    }
}

fn value<T: Clone>(option: &Option<OptionValue<T>>) -> Option<T> {
    option.as_ref().map(|option| option.value.clone())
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
        line.network.config(10, &Groups::default(), &SiteSource::default()).map_err(|error| error.to_string())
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
            ("--latency", "uniform(5ms,25) per pair"),
            ("--jitter", "25"),
            ("--topology", "star:latency=25"),
        ] {
            assert!(check(name, text).unwrap_err().contains("`25` has no unit: write 25ms or 25s"), "{text}");
        }
    }

    #[test]
    fn invalid_options_are_rejected() {
        let cases: [(&[&str], &str); 5] = [
            (&["--latency", "0ms"], "must be more than 0"),
            (&["--latency", "soon"], "is not a duration"),
            (&["--loss", "200%"], "must be between 0 and 1"),
            (&["--topology", "star", "--latency", "1ms"], "cannot be used with"),
            (&["--queue", "0"], "must be at least 1"),
        ];
        for (options, expected) in cases {
            let error = config(options).unwrap_err();
            assert!(error.contains(expected), "{options:?}: {error}");
        }
    }
}
