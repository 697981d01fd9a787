//! The words in the header of a column, the name of an edge's attribute or a comment. This is the only dictionary.

use std::collections::HashMap;
use std::sync::LazyLock;

use splay_model::quantity::unit_seconds;

/// A meaning of a word. A word can have several: `from` is an end of a path, and the start of a period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Word {
    From,
    To,
    Node,
    Site,
    Name,
    Id,
    RoundTrip,
    OneWay,
    Latency,
    Value,
    Median,
    Mean,
    /// A minimum, a maximum or a percentile.
    Extreme,
    /// A latency, or the time of a measurement.
    Time,
    Timestamp,
    Date,
    Start,
    End,
    Repair,
    Duration,
    Up,
    Down,
    State,
    Reason,
    Remark,
    Loss,
    /// A count, a deviation or another number that no reader needs.
    Other,
    /// Changes nothing.
    Filler,
}

const WORDS: &[(Word, &str)] = &[
    (Word::From, "from src source origin client sender probe prb local caller von quelle"),
    (Word::To, "to dst dest destination target receiver remote callee nach ziel"),
    (
        Word::Node,
        "node nodes nodename host hosts hostname machine peer server client instance pod device computer vm \
         container ip address addr user knoten rechner",
    ),
    (
        Word::Site,
        "site city region datacenter dc location country router asn as vertex pop station place zone endpoint \
         neighbor neighbour anchor var1 var2 ort stadt standort",
    ),
    (Word::Name, "name"),
    (Word::Id, "id index idx row nr no"),
    (Word::RoundTrip, "rtt rtts roundtrip roundtrips twoway ping pings umlaufzeit"),
    (Word::OneWay, "oneway owd half"),
    (Word::Latency, "latency latencies delay delays lag latenz latenzen verzögerung laufzeit"),
    (Word::Value, "value values weight cost result measurement wert lat"),
    (Word::Median, "median med p50 q50 p500"),
    (Word::Mean, "mean avg average mittelwert mittel"),
    (
        Word::Extreme,
        "min minimum best least lowest max maximum worst greatest highest p1 p5 p10 p25 p75 p90 p95 p98 p99 \
         p999 q1 q3 quantile percentile",
    ),
    (Word::Time, "time times zeit"),
    (
        Word::Timestamp,
        "timestamp stamp ts at when seen epoch unixtime clock utc zeitpunkt zeitstempel uhrzeit",
    ),
    (Word::Date, "date datetime day datum"),
    (
        Word::Start,
        "start starts started starting begin begins began beginning from since first login boot booted join \
         joined joining connect connected born birth arrival arrive arrived add added enter entered anfang \
         beginn von",
    ),
    (
        Word::End,
        "end ends ended to until till last stop stops stopped stopping finish finished logout leave left leaving \
         disconnect disconnected depart departure departed death died shutdown remove removed terminated killed \
         exit exited deleted destroyed ende bis",
    ),
    (Word::Repair, "repair repaired recovery recovered restored"),
    (Word::Duration, "duration length uptime downtime session lifetime elapsed dauer"),
    (
        Word::Up,
        "up on online available availability alive live reachable ready nodeready healthy active running present \
         open ok success connected responding responsive ein",
    ),
    (
        Word::Down,
        "down downtime off offline unavailable dead unreachable notready nodenotready unhealthy inactive absent \
         closed fail failed failure outage outages crash crashed error lost aus ausfall",
    ),
    (Word::State, "state status event action type zustand"),
    (Word::Reason, "reason cause"),
    (
        Word::Remark,
        "remark remarks note notes comment comments description bemerkung bemerkungen kommentar notiz",
    ),
    (Word::Loss, "loss lost plr rcvd received recv rcv"),
    (
        Word::Other,
        "count cnt n num number samples sent xmt packets pkts probes tries trials hops hop ttl dup dups size \
         length bytes seq sequence run round iteration std stddev stdev sd sdev mdev var variance variation \
         jitter dev deviation mad iqr ci err error errors sem stderr rate ratio share percent pct port lon lng \
         long longitude latitude distance dist km miles anzahl kind proto protocol af msm bandwidth throughput \
         capacity bps kbps mbps gbps queue qlen",
    ),
    (
        Word::Filler,
        "in are is all the of unit units matrix link network net path measured observed estimated total overall \
         raw actual tcp udp icmp http https quic ipv4 ipv6 v4 v6 response reply packet int dbl between and per \
         pair pairs by e2e sample base static propagation",
    ),
];

/// Words that have their meaning only together.
const PHRASES: [[&str; 2]; 4] = [["round", "trip"], ["round", "trips"], ["one", "way"], ["two", "way"]];

/// The meanings of a word in lower case.
pub(crate) fn meanings(word: &str) -> &'static [Word] {
    static DICTIONARY: LazyLock<HashMap<&str, Vec<Word>>> = LazyLock::new(|| {
        let mut dictionary: HashMap<&str, Vec<Word>> = HashMap::new();
        for (meaning, words) in WORDS {
            words.split_whitespace().for_each(|word| dictionary.entry(word).or_default().push(*meaning));
        }
        dictionary
    });
    DICTIONARY.get(word).map_or(&[], Vec::as_slice)
}

/// Seconds of a unit outside of brackets, where `min` is the minimum and `m` a letter.
fn unit_word(word: &str) -> Option<f64> {
    match word {
        "min" | "m" | "d" | "w" => None,
        "sekunde" | "sekunden" => Some(1.0),
        "millis" | "millisekunden" => Some(1e-3),
        "micros" | "mus" | "mikrosekunden" => Some(1e-6),
        "nanos" | "nanosekunden" => Some(1e-9),
        _ => unit_seconds(word),
    }
}

fn is_digits(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_known(word: &str) -> bool {
    !meanings(word).is_empty() || unit_word(word).is_some()
}

/// Splits `avgrtt` into words that are all known.
fn known_parts(word: &str) -> Option<Vec<String>> {
    /// Longer words would take long to split, and are no names.
    const MAX_BYTES: usize = 40;
    if is_known(word) || is_digits(word) {
        return Some(vec![word.to_owned()]);
    }
    // Single letters would turn every word into known ones.
    let ends = (2..word.len()).rev().filter(|&end| word.len() <= MAX_BYTES && word.is_char_boundary(end));
    let mut splits = ends
        .map(|end| word.split_at(end))
        .filter(|(start, rest)| is_known(start) && (rest.len() > 1 || is_digits(rest)));
    splits.find_map(|(start, rest)| Some([vec![start.to_owned()], known_parts(rest)?].concat()))
}

/// Splits `someThing2` where a capital letter or a number begins.
fn marked_parts(word: &str) -> Vec<String> {
    let letters: Vec<char> = word.chars().collect();
    let is_one_part = |a: &char, b: &char| {
        !(a.is_lowercase() && b.is_uppercase()) && a.is_ascii_digit() == b.is_ascii_digit()
    };
    letters.chunk_by(is_one_part).map(|part| String::from_iter(part).to_lowercase()).collect()
}

/// Splits a text into words in lower case: `avgRtt_ms` is avg, rtt, ms.
fn words(text: &str) -> Vec<String> {
    let tokens = text.split(|c: char| !c.is_alphanumeric()).filter(|token| !token.is_empty());
    let mut words: Vec<String> = Vec::new();
    for word in
        tokens.flat_map(|token| known_parts(&token.to_lowercase()).unwrap_or_else(|| marked_parts(token)))
    {
        match words.last_mut() {
            Some(last) if PHRASES.contains(&[last, &word]) => last.push_str(&word),
            _ => words.push(word),
        }
    }
    words
}

/// The meaning of a header.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Header {
    pub words: Vec<String>,
    meanings: Vec<Word>,
    /// Seconds of one unit.
    pub unit: Option<f64>,
    /// A word that stands where a unit belongs, and is none.
    pub unknown_unit: Option<String>,
    /// A word is neither in the dictionary nor a number.
    pub has_unknown: bool,
}

impl Header {
    pub fn parse(text: &str) -> Header {
        let (outside, inside) = text.split_once(['(', '[', '{']).unwrap_or((text, ""));
        let bracketed_unit = unit_seconds(inside.trim_matches([')', ']', '}', ' ']));
        let inside = if bracketed_unit.is_some() { Vec::new() } else { words(inside) };
        let mut header = Header { unit: bracketed_unit, ..Header::default() };
        let mut stray = None;
        let outside_words = words(outside).into_iter().map(|word| (word, false));
        for (word, in_brackets) in outside_words.chain(inside.into_iter().map(|word| (word, true))) {
            header.meanings.extend(meanings(&word));
            if let Some(unit) = unit_word(&word) {
                if *header.unit.get_or_insert(unit) != unit {
                    header.unknown_unit = Some(word.clone());
                }
            } else if is_digits(&word) && in_brackets {
                header.unknown_unit = Some(word.clone());
            } else if !is_digits(&word) && !is_known(&word) {
                header.has_unknown = true;
                // A unit follows the quantity. An unknown word before it only describes it.
                if in_brackets || header.has(&LATENCIES) || header.has(&STATISTICS) {
                    stray = Some(word.clone());
                }
            }
            header.words.push(word);
        }
        if header.unit.is_none() {
            header.unknown_unit = header.unknown_unit.or(stray);
        }
        if outside.replace(' ', "").ends_with("/2") {
            header.meanings.push(Word::OneWay);
        }
        header
    }

    /// Whether it has one of these meanings.
    pub fn has(&self, meanings: &[Word]) -> bool {
        meanings.iter().any(|meaning| self.meanings.contains(meaning))
    }

    pub fn has_word(&self, word: &str) -> bool {
        self.words.iter().any(|own| own == word)
    }

    /// The unit after `in` or `unit` in a sentence.
    pub fn introduced_unit(&self) -> Option<f64> {
        let mut introduced =
            self.words.windows(2).filter(|pair| ["in", "unit", "units"].contains(&&*pair[0]));
        introduced.find_map(|pair| unit_seconds(&pair[1]))
    }

    /// Whether it says anything about its column.
    pub fn is_meaningful(&self) -> bool {
        self.unit.is_some() || self.meanings.iter().any(|meaning| *meaning != Word::Filler)
    }

    /// Whether it names numbers that are no latencies, such as `rtt_count`.
    pub fn is_other_number(&self) -> bool {
        self.has(&[Word::Other, Word::Loss, Word::Timestamp, Word::Date, Word::State])
    }

    /// Whether it names latencies. `lat` without a unit can be a latitude.
    pub fn is_latency(&self) -> bool {
        (self.has(&LATENCIES) || self.has_word("lat") && self.unit.is_some()) && !self.is_other_number()
    }

    /// Whether its values are round trips; `None`: it does not say.
    pub fn round_trip(&self) -> Option<bool> {
        if self.has(&[Word::OneWay]) { Some(false) } else { self.has(&[Word::RoundTrip]).then_some(true) }
    }

    /// Its statistic. The order is that in which statistics describe a path best.
    pub fn statistic(&self) -> Statistic {
        match STATISTICS.into_iter().find(|word| self.has(&[*word])) {
            Some(Word::Median) => Statistic::Median,
            Some(Word::Mean) => Statistic::Mean,
            Some(_) => Statistic::Extreme,
            None => Statistic::Unnamed,
        }
    }
}

const LATENCIES: [Word; 3] = [Word::RoundTrip, Word::OneWay, Word::Latency];
const STATISTICS: [Word; 3] = [Word::Extreme, Word::Median, Word::Mean];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Statistic {
    Median,
    Mean,
    Unnamed,
    Extreme,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_split_into_words() {
        for (text, expected) in [
            ("avgRtt_ms", "avg rtt ms"),
            ("RTTavg (ms)", "rtt avg ms"),
            ("node12", "node 12"),
            ("someThing2", "some thing 2"),
            ("Round-trip Latenz µs", "roundtrip latenz µs"),
        ] {
            assert_eq!(words(text).join(" "), expected, "{text}");
        }
    }

    #[test]
    fn headers_name_latencies_and_their_units() {
        use Statistic::{Extreme, Mean, Median, Unnamed};
        for (text, round_trip, statistic, unit) in [
            ("rtt_avg", Some(true), Mean, None),
            ("avgRtt", Some(true), Mean, None),
            ("average_rtt_ms", Some(true), Mean, Some(1e-3)),
            ("rtt_p50", Some(true), Median, None),
            ("Median RTT [µs]", Some(true), Median, Some(1e-6)),
            ("pingTimeMs", Some(true), Unnamed, Some(1e-3)),
            ("Round-trip time in seconds", Some(true), Unnamed, Some(1.0)),
            ("rtt/2 (ms)", Some(false), Unnamed, Some(1e-3)),
            ("one-way delay", Some(false), Unnamed, None),
            ("latency_s", None, Unnamed, Some(1.0)),
            ("latency (min)", None, Unnamed, Some(60.0)),
            ("LinkDelayUs", None, Unnamed, Some(1e-6)),
            ("Latenz (ms)", None, Unnamed, Some(1e-3)),
            ("min_latency", None, Extreme, None),
            ("lat_ms", None, Unnamed, Some(1e-3)),
            ("measured delay", None, Unnamed, None),
        ] {
            let found = Header::parse(text);
            assert!(found.is_latency() && found.unknown_unit.is_none(), "{text}");
            assert_eq!(
                (found.round_trip(), found.statistic(), found.unit),
                (round_trip, statistic, unit),
                "{text}"
            );
        }
    }

    #[test]
    fn other_numbers_are_no_latencies() {
        for text in
            ["rtt_cnt", "rtt_std", "packet loss", "latencyJitter", "timestamp_ms", "round", "latency_round_1"]
        {
            let found = Header::parse(text);
            assert!(found.is_other_number() && !found.is_latency(), "{text}");
        }
        for text in ["latency (parsec)", "latency_ticks", "rtt [jiffies]", "rtt_ms (s)", "delay (10 ms)"] {
            assert!(Header::parse(text).unknown_unit.is_some(), "{text}");
        }
    }
}
