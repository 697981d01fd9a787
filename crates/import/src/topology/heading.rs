//! Words in the heading of a column, in the name of an edge's attribute and in a comment: a latency or not, one way or a
//! round trip, the average or another statistic, the unit. `columns` compares the columns of a table. Pure.

use crate::words::{is_digits, split_words};
use splay_model::quantity::unit_seconds;

/// What the numbers under a heading are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quantity {
    RoundTrip,
    OneWay,
    /// One way, unless something else says that the values are round trips.
    Latency,
    /// A latency, or the time of the measurement.
    Time,
    /// `value`, `weight` or `lat`.
    Value,
    /// The heading has a statistic or a unit alone.
    Unnamed,
}

/// Statistics, those that describe a pair of places best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Statistic {
    Median,
    Mean,
    /// The heading names no statistic.
    Plain,
    Least,
    Greatest,
}

/// The end of a path that a column names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    From,
    To,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Word {
    End(End),
    Place,
    Quantity(Quantity),
    Statistic(Statistic),
    Unit(f64),
    /// Counts, deviations, losses, time stamps and other figures that are no latency.
    Other,
    /// Changes nothing.
    Filler,
}

const WORDS: &[(Word, &str)] = &[
    (Word::End(End::From), "from src source origin client sender probe prb local caller von quelle"),
    (Word::End(End::To), "to dst dest destination target receiver remote callee nach ziel"),
    (
        Word::Place,
        "node nodes host hostname name site city region datacenter dc location country machine peer server router ip \
         address addr asn as vertex pop station place vm zone instance endpoint neighbor neighbour anchor id \
         knoten rechner ort stadt standort",
    ),
    (
        Word::Quantity(Quantity::RoundTrip),
        "rtt rtts roundtrip roundtrips round trip trips ping pings umlaufzeit",
    ),
    (Word::Quantity(Quantity::OneWay), "oneway owd half one way"),
    (
        Word::Quantity(Quantity::Latency),
        "latency latencies delay delays lag latenz latenzen verzögerung laufzeit",
    ),
    (Word::Quantity(Quantity::Time), "time times duration elapsed zeit"),
    (Word::Quantity(Quantity::Value), "value values weight cost result measurement wert lat"),
    (Word::Statistic(Statistic::Median), "median med p50 q50 p500"),
    (Word::Statistic(Statistic::Mean), "mean avg average mittelwert mittel"),
    (Word::Statistic(Statistic::Least), "min minimum best least lowest"),
    (
        Word::Statistic(Statistic::Greatest),
        "max maximum worst greatest highest p1 p5 p10 p25 p75 p90 p95 p98 p99 p999 q1 q3 quantile percentile",
    ),
    (
        Word::Other,
        "count cnt n num number samples sent rcvd received recv xmt rcv packets pkts probes tries trials hops hop ttl \
         dup dups size length bytes seq sequence run iteration std stddev stdev sd sdev mdev var variance variation jitter \
         dev deviation mad iqr ci err error errors sem stderr loss lost plr rate ratio share percent pct port lon lng long \
         longitude latitude distance dist km miles timestamp stamp ts date datetime day when epoch unixtime clock utc \
         datum zeitstempel uhrzeit anzahl row index idx nr status state type kind proto protocol af msm bandwidth \
         throughput capacity bps kbps mbps gbps queue qlen",
    ),
    (
        Word::Filler,
        "in are is all the of unit units matrix link network net path measured observed estimated total overall raw actual \
         tcp udp icmp http https quic ipv4 ipv6 v4 v6 response reply packet int dbl between and per pair pairs at by \
         end e2e sample first last base static propagation",
    ),
    (Word::Unit(1.0), "sekunde sekunden"),
    (Word::Unit(1e-3), "millis millisekunden"),
    (Word::Unit(1e-6), "micros mus mikrosekunden"),
    (Word::Unit(1e-9), "nanos nanosekunden"),
];

/// `min` is the minimum and `m` a letter, except in brackets.
fn unit_word(word: &str) -> Option<f64> {
    let ambiguous = ["m", "min", "mins", "h", "d", "w", "day", "days"].contains(&word);
    unit_seconds(word).filter(|_| !ambiguous)
}

fn meaning(word: &str) -> Option<Word> {
    let listed = WORDS.iter().find(|(_, words)| words.split_whitespace().any(|known| known == word));
    listed.map(|(meaning, _)| *meaning).or_else(|| unit_word(word).map(Word::Unit))
}

/// Splits a text into words in lower case: `avgRtt_ms` is avg, rtt, ms.
pub(super) fn words(text: &str) -> Vec<String> {
    split_words(text, &|word| meaning(word).is_some())
}

/// The meaning of a heading.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Heading {
    /// All words, those in brackets too.
    pub words: Vec<String>,
    pub end: Option<End>,
    /// It names places, perhaps without telling which end.
    pub is_place: bool,
    /// It has numbers that are no latency.
    pub is_other: bool,
    pub quantity: Option<Quantity>,
    pub statistic: Statistic,
    /// Seconds of one unit.
    pub unit: Option<f64>,
    /// A word in the place of a unit that is none.
    pub unknown_unit: Option<String>,
    /// Words that have no meaning here.
    pub unknown: usize,
}

impl Heading {
    pub fn parse(text: &str) -> Heading {
        let (mut outside, mut inside, mut depth) = (String::new(), String::new(), 0u32);
        for c in text.chars() {
            match c {
                '(' | '[' | '{' => depth += 1,
                ')' | ']' | '}' => depth = depth.saturating_sub(1),
                _ if depth > 0 => inside.push(c),
                _ => outside.push(c),
            }
            if "()[]{}".contains(c) {
                inside.push(' ');
                outside.push(' ');
            }
        }
        // `ms/ping` has a unit, and `rtt/2` is one way.
        let halved = outside.replace(' ', "").ends_with("/2");
        let bracketed = inside.trim().to_lowercase();
        let (before, within) = (words(&outside), words(&inside));
        let mut heading = Heading {
            words: before.iter().chain(&within).cloned().collect(),
            end: None,
            is_place: false,
            is_other: false,
            quantity: None,
            statistic: Statistic::Plain,
            unit: unit_seconds(&bracketed),
            unknown_unit: None,
            unknown: 0,
        };
        // A unit comes behind the quantity: an unknown word before it only describes it.
        let mut named = false;
        let within = if heading.unit.is_some() { &[][..] } else { &within[..] };
        for (word, in_brackets) in
            before.iter().map(|word| (word, false)).chain(within.iter().map(|word| (word, true)))
        {
            match meaning(word) {
                Some(Word::End(end)) => heading.end = heading.end.or(Some(end)),
                Some(Word::Place) => heading.is_place = true,
                Some(Word::Quantity(quantity)) => {
                    heading.add_quantity(quantity);
                    named = true;
                }
                Some(Word::Statistic(statistic)) => {
                    heading.statistic = statistic;
                    named = true;
                }
                Some(Word::Unit(seconds)) => match heading.unit {
                    Some(other) if other != seconds => heading.unknown_unit = Some(word.clone()),
                    _ => heading.unit = Some(seconds),
                },
                Some(Word::Other) => heading.is_other = true,
                Some(Word::Filler) => {}
                None if is_digits(word) && !in_brackets => {}
                None => {
                    heading.unknown += 1;
                    if in_brackets || named {
                        heading.unknown_unit = Some(word.clone());
                    }
                }
            }
        }
        if halved && heading.quantity == Some(Quantity::RoundTrip) {
            heading.quantity = Some(Quantity::OneWay);
        }
        // An unknown word beside a unit describes something else. `10 ms` is no unit.
        let described = |word: &String| meaning(word).is_none() && !is_digits(word);
        if heading.unit.is_some() && heading.unknown_unit.as_ref().is_some_and(described) {
            heading.unknown_unit = None;
        }
        let has_figure = heading.unit.is_some() || heading.statistic != Statistic::Plain;
        if heading.quantity.is_none() && has_figure {
            heading.quantity = Some(Quantity::Unnamed);
        }
        // `lat` with a unit is no latitude.
        if heading.quantity == Some(Quantity::Value)
            && has_figure
            && heading.words.iter().any(|word| word == "lat")
        {
            heading.quantity = Some(Quantity::Latency);
        }
        heading
    }

    fn add_quantity(&mut self, quantity: Quantity) {
        let strength = |quantity| match quantity {
            Quantity::OneWay => 5,
            Quantity::RoundTrip => 4,
            Quantity::Latency => 3,
            Quantity::Time => 2,
            Quantity::Value | Quantity::Unnamed => 1,
        };
        if self.quantity.is_none_or(|known| strength(known) < strength(quantity)) {
            self.quantity = Some(quantity);
        }
    }

    /// Whether the heading surely has latencies, not only perhaps.
    pub fn is_latency(&self) -> bool {
        !self.is_other
            && matches!(self.quantity, Some(Quantity::RoundTrip | Quantity::OneWay | Quantity::Latency))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headings_are_understood() {
        use Quantity::{Latency, OneWay, RoundTrip, Time, Unnamed};
        use Statistic::{Least, Mean, Median, Plain};
        for (text, quantity, statistic, unit) in [
            ("rtt_avg", RoundTrip, Mean, None),
            ("avgRtt", RoundTrip, Mean, None),
            ("RTTavg", RoundTrip, Mean, None),
            ("average_rtt_ms", RoundTrip, Mean, Some(1e-3)),
            ("rtt_p50", RoundTrip, Median, None),
            ("Median RTT [µs]", RoundTrip, Median, Some(1e-6)),
            ("pingTimeMs", RoundTrip, Plain, Some(1e-3)),
            ("Round-trip time in seconds", RoundTrip, Plain, Some(1.0)),
            ("rtt/2 (ms)", OneWay, Plain, Some(1e-3)),
            ("one-way delay", OneWay, Plain, None),
            ("latency (s)", Latency, Plain, Some(1.0)),
            ("latency_s", Latency, Plain, Some(1.0)),
            ("latency (min)", Latency, Plain, Some(60.0)),
            ("LinkDelayUs", Latency, Plain, Some(1e-6)),
            ("Latenz (ms)", Latency, Plain, Some(1e-3)),
            ("min_latency", Latency, Least, None),
            ("lat_ms", Latency, Plain, Some(1e-3)),
            ("measured delay", Latency, Plain, None),
            ("avg", Unnamed, Mean, None),
            ("ms", Unnamed, Plain, Some(1e-3)),
            ("time (ms)", Time, Plain, Some(1e-3)),
        ] {
            let found = Heading::parse(text);
            assert_eq!((found.quantity, found.statistic), (Some(quantity), statistic), "{text}");
            assert_eq!((found.unit, found.is_other), (unit, false), "{text}");
            assert_eq!(found.unknown_unit, None, "{text}");
        }
    }

    #[test]
    fn other_figures_are_no_latencies() {
        for text in [
            "rtt_cnt",
            "rtt_std",
            "mdev",
            "packet loss",
            "latencyJitter",
            "timestamp_ms",
            "lon",
            "ping_count",
        ] {
            let found = Heading::parse(text);
            assert!(found.is_other && !found.is_latency(), "{text}");
        }
        for text in ["latency (parsec)", "latency_ticks", "rtt [jiffies]", "rtt_ms (s)", "delay (10 ms)"] {
            assert!(Heading::parse(text).unknown_unit.is_some(), "{text}");
        }
        for (text, end) in
            [("src_ip", End::From), ("fromNode", End::From), ("Destination", End::To), ("Ziel", End::To)]
        {
            assert_eq!(Heading::parse(text).end, Some(end), "{text}");
        }
    }
}
