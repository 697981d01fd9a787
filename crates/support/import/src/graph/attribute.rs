//! Names of edges' attributes: which property of a link they have, and in which unit. Programs have different names for the
//! same property. Capital letters, `_` and `-` in a name have no meaning. Pure.

use std::collections::HashMap;

use super::distance::unit_km;
use crate::table::cell::is_missing;
use crate::table::header::Header;
use splay_model::quantity::rate_unit;

/// Names without `_`, `-` and spaces, and milliseconds of one unit. Of several in an edge the first counts.
const LATENCY: &[(&str, f64)] = &[
    ("latencyms", 1.0),
    ("latency", 1.0),
    ("delay", 1.0),
    ("delayms", 1.0),
    ("intdelayms", 1.0),
    ("linklatency", 1.0),
    ("linkdelay", 1.0),
];

/// Names whose unit is no part of them, and bits per second of one unit; 0: the value needs a unit of its own.
const BANDWIDTH: &[(&str, f64)] = &[
    ("dblkbps", 1e3),
    ("linkspeedraw", 1.0),
    ("bandwidth", 0.0),
    ("bw", 0.0),
    ("capacity", 0.0),
    ("datarate", 0.0),
    ("linkbandwidth", 0.0),
    ("speed", 0.0),
];

/// Words before a unit: `bandwidth_MBps`, `capacity (Gbit/s)`.
const BEFORE_RATES: &[&str] = &[
    "link_bandwidth",
    "linkbandwidth",
    "bandwidth",
    "bw",
    "link_capacity",
    "capacity",
    "data_rate",
    "datarate",
    "bit_rate",
    "bitrate",
    "rate",
    "throughput",
    "link_speed",
    "speed",
];

/// Names of a probability, or of a percentage if they contain `%` or end in one of [`PERCENT`].
const LOSS: &[&str] =
    &["loss", "packetloss", "plr", "dblplr", "lossrate", "lossratio", "lossprobability", "packetlossrate"];

const PERCENT: [&str; 3] = ["percent", "percentage", "pct"];

/// Words before a unit of length. They can follow one of [`BEFORE_LENGTHS`].
const LENGTH: [&str; 4] = ["distance", "dist", "length", "len"];

const BEFORE_LENGTHS: [&str; 5] = ["link", "edge", "cable", "fibre", "fiber"];

const QUEUE: &[&str] =
    &["queue", "queuepackets", "queuelength", "queuesize", "maxqueuesize", "qlen", "intqlen"];

/// Attributes of edges that may be numbers and are no property of a link.
const OTHER: &[&str] = &[
    "key",
    "id",
    "label",
    "linklabel",
    "linkspeed",
    "linknote",
    "linktype",
    "name",
    "description",
    "source",
    "target",
];

/// What an attribute tells about a link. `rank`: of several attributes the one with the least counts.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Property {
    Latency {
        rank: usize,
        milliseconds: f64,
        is_round_trip: bool,
    },
    /// A latency in a unit that is none.
    UnknownUnit(String),
    Bandwidth {
        rank: usize,
        bits: f64,
    },
    Loss(f64),
    Queue,
    /// Kilometres in one unit, if the name has a unit.
    Length(Option<f64>),
    Other,
    Unknown,
}

impl Property {
    /// Whether it's a link's bandwidth, loss, queue or length.
    pub(crate) fn is_besides_latency(&self) -> bool {
        matches!(self, Property::Bandwidth { .. } | Property::Loss(_) | Property::Queue | Property::Length(_))
    }

    pub(crate) fn of(name: &str) -> Property {
        let plain: String =
            name.chars().filter(|c| c.is_alphanumeric()).collect::<String>().to_ascii_lowercase();
        let place = |names: &[(&str, f64)]| {
            names.iter().position(|(known, _)| *known == plain).map(|rank| (rank, names[rank].1))
        };
        if let Some((rank, milliseconds)) = place(LATENCY) {
            return Property::Latency { rank, milliseconds, is_round_trip: false };
        }
        if let Some((rank, bits)) = place(BANDWIDTH) {
            return Property::Bandwidth { rank: rank + 1, bits };
        }
        let percentage = PERCENT.iter().find_map(|word| plain.strip_suffix(word));
        if LOSS.contains(&percentage.unwrap_or(&plain)) {
            return Property::Loss(if percentage.is_some() || name.contains('%') { 0.01 } else { 1.0 });
        }
        if let Some(length) = named_length(&plain) {
            return length;
        }
        if QUEUE.contains(&plain.as_str()) {
            return Property::Queue;
        }
        if OTHER.contains(&plain.as_str()) {
            return Property::Other;
        }
        if let Some(bits) = named_rate(name) {
            return Property::Bandwidth { rank: 0, bits };
        }
        let header = Header::parse(name);
        if !header.is_latency() {
            return Property::Unknown;
        }
        if let Some(unit) = header.unknown_unit {
            return Property::UnknownUnit(unit);
        }
        let milliseconds = header.unit.unwrap_or(1e-3) * 1e3;
        let is_round_trip = header.round_trip() == Some(true);
        let rank = header.statistic() as usize + if is_round_trip { 200 } else { 100 };
        Property::Latency { rank, milliseconds, is_round_trip }
    }
}

/// Recognizes `dist`, `linklengthkm` or `miles`.
fn named_length(plain: &str) -> Option<Property> {
    let rest = BEFORE_LENGTHS.iter().find_map(|word| plain.strip_prefix(word)).unwrap_or(plain);
    let unit = match LENGTH.iter().find_map(|word| rest.strip_prefix(word)) {
        Some("") => return Some(Property::Length(None)),
        Some(unit) => unit.strip_prefix("in").unwrap_or(unit),
        None if ["m", "mi"].contains(&rest) => return None,
        None => rest,
    };
    Some(Property::Length(Some(unit_km(unit)?)))
}

/// The unit in `bandwidth_MBps`, in bits per second.
fn named_rate(name: &str) -> Option<f64> {
    let lower = name.to_ascii_lowercase();
    let start = BEFORE_RATES.iter().find(|word| lower.starts_with(*word)).map_or(0, |word| word.len());
    let unit = name[start..].trim_matches([' ', '_', '-', '.', '(', ')', '[', ']']);
    // If all letters are capital, they do not tell bytes from bits. Names usually mean bits.
    let capital = !name.contains(|c: char| c.is_lowercase());
    rate_unit(if capital { lower[start..].trim_matches([' ', '_', '-']) } else { unit })
}

/// Remembers the meaning of each name: thousands of edges have the same ones.
#[derive(Debug, Default)]
pub(super) struct Meanings(HashMap<String, Property>);

/// The properties of an edge: name, value, and the factor of the name.
#[derive(Debug, Default)]
pub(super) struct Found<'a> {
    pub latency: Option<(&'a str, &'a str, f64)>,
    /// Whether the latency is a round-trip time.
    pub is_round_trip: bool,
    pub bandwidth: Option<(&'a str, &'a str, f64)>,
    pub loss: Option<(&'a str, &'a str, f64)>,
    pub queue: Option<(&'a str, &'a str, f64)>,
    pub length: Option<(&'a str, &'a str, Option<f64>)>,
    /// The name and unit of a latency that cannot be read. It matters if there is no other latency.
    pub unknown_unit: Option<(&'a str, String)>,
}

impl Meanings {
    pub(super) fn of(&mut self, name: &str) -> &Property {
        if !self.0.contains_key(name) {
            self.0.insert(name.to_owned(), Property::of(name));
        }
        &self.0[name]
    }

    pub(super) fn find<'a>(&mut self, attributes: impl Iterator<Item = (&'a str, &'a str)>) -> Found<'a> {
        let mut found = Found::default();
        let (mut latency, mut bandwidth) = (usize::MAX, usize::MAX);
        for (name, value) in attributes.filter(|(_, value)| !is_missing(value)) {
            match self.of(name) {
                Property::Latency { rank, milliseconds, is_round_trip } if *rank < latency => {
                    found.is_round_trip = *is_round_trip;
                    (latency, found.latency) = (*rank, Some((name, value, *milliseconds)));
                }
                Property::Bandwidth { rank, bits } if *rank < bandwidth => {
                    (bandwidth, found.bandwidth) = (*rank, Some((name, value, *bits)));
                }
                Property::Loss(factor) => found.loss = found.loss.or(Some((name, value, *factor))),
                Property::Queue => found.queue = found.queue.or(Some((name, value, 1.0))),
                Property::Length(unit) if found.length.is_none_or(|(.., known)| known.is_none()) => {
                    found.length = Some((name, value, *unit));
                }
                Property::UnknownUnit(unit) => found.unknown_unit = Some((name, unit.clone())),
                _ => {}
            }
        }
        if found.latency.is_some() {
            found.unknown_unit = None;
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_tell_property_and_unit() {
        let latency = |name| match Property::of(name) {
            Property::Latency { milliseconds, is_round_trip: true, .. } => milliseconds / 2.0,
            Property::Latency { milliseconds, .. } => milliseconds,
            other => panic!("{name}: {other:?}"),
        };
        for (name, milliseconds) in [
            ("Latency", 1.0),
            ("latency_s", 1e3),
            ("delay (us)", 1e-3),
            ("avgRtt", 0.5),
            ("rtt_ms", 0.5),
            ("delaysec", 1e3),
        ] {
            assert_eq!(latency(name), milliseconds, "{name}");
        }
        let rate = |name| match Property::of(name) {
            Property::Bandwidth { bits, .. } => bits,
            other => panic!("{name}: {other:?}"),
        };
        for (name, bits) in [
            ("bandwidth_mbps", 1e6),
            ("bandwidth_MBps", 8e6),
            ("capacity (MB/s)", 8e6),
            ("Gbps", 1e9),
            ("BANDWIDTH_KBPS", 1e3),
            ("bandwidthKbps", 1e3),
            ("capacity", 0.0),
        ] {
            assert_eq!(rate(name), bits, "{name}");
        }
        for (name, property) in [
            ("loss", Property::Loss(1.0)),
            ("Loss (%)", Property::Loss(0.01)),
            ("packet_loss_pct", Property::Loss(0.01)),
            ("dist", Property::Length(None)),
            ("Link length in metres", Property::Length(Some(1e-3))),
            ("km", Property::Length(Some(1.0))),
            ("length_bytes", Property::Unknown),
            ("m", Property::Unknown),
        ] {
            assert_eq!(Property::of(name), property, "{name}");
        }
        assert_eq!(Property::of("latency_ticks"), Property::UnknownUnit("ticks".to_owned()));
        assert_eq!([Property::of("jitter"), Property::of("weight")], [Property::Unknown, Property::Unknown]);
    }
}
