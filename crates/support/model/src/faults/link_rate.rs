//! The rate that a rule gives an access link: a constant, or a trace of a real link.
//!
//! A script names a trace by its file. Scripts also travel to other folders and machines, so when SPLAY writes one, it appends
//! each trace as a line of text. Times in this module are nanoseconds since the rule began.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use crate::quantity::exact_rate_text;

const MILLISECOND: u64 = 1_000_000;

/// Mahimahi delivers a packet in an instant. Here it takes this long, which makes the trace a rate like any other.
const DELIVERY_NANOS: u64 = 1_000;
const DELIVERY_BPS: u64 = 1500 * 8 * 1_000_000_000 / DELIVERY_NANOS;

/// One half of an access link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    Up,
    Down,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkRate {
    /// Bits per second.
    Constant(u64),
    /// A file, and its contents once they have been read.
    Trace(Box<TraceSource>, Option<Arc<RateTrace>>),
}

/// `bus.log time 1 rate 2 in Mbps`: the file of a trace, and what the rule says about its columns.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TraceSource {
    pub file: String,
    pub time: TraceColumn,
    pub rate: TraceColumn,
}

/// The parts that the rule leaves out come from the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TraceColumn {
    /// Its header, or its number from 1.
    pub name: Option<String>,
    /// A valid unit of time or rate, or [`TraceColumn::BYTES`].
    pub unit: Option<String>,
}

impl TraceColumn {
    /// Instead of a rate, each row has the bytes that have arrived since the row before.
    pub const BYTES: &str = "bytes";
}

impl fmt::Display for TraceSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.file)?;
        for (role, column) in [("time", &self.time), ("rate", &self.rate)] {
            if *column != TraceColumn::default() {
                write!(f, " {role}")?;
            }
            column.name.iter().try_for_each(|name| write!(f, " \"{name}\""))?;
            column.unit.iter().try_for_each(|unit| write!(f, " in {unit}"))?;
        }
        Ok(())
    }
}

impl LinkRate {
    /// The rate at a time, and the time until which it holds. `is_compared` says that another rate applies too.
    pub(super) fn at(&self, time: u64, is_compared: bool) -> (u64, u64) {
        let trace = match self {
            LinkRate::Constant(rate) => return (*rate, u64::MAX),
            LinkRate::Trace(_, trace) => trace.as_ref().expect("a plan has checked its traces"),
        };
        if is_compared { trace.smoothed_at(time) } else { trace.at(time) }
    }
}

impl fmt::Display for LinkRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LinkRate::Constant(rate) => f.write_str(&exact_rate_text(*rate)),
            LinkRate::Trace(source, _) => write!(f, "trace {source}"),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct RateTrace(Steps);

#[derive(Debug, PartialEq, Eq)]
enum Steps {
    /// Milliseconds, each with the number of full-size packets that may pass then. After the last one, they repeat.
    Deliveries(Vec<(u64, u64)>),
    /// Nanoseconds, each with the rate from then on. The first rate also holds before its time.
    Rates(Vec<(u64, u64)>),
}

fn is_ascending(steps: &[(u64, u64)]) -> bool {
    steps.is_sorted_by(|one, next| one.0 < next.0)
}

impl RateTrace {
    /// Makes a trace of Mahimahi's kind from ascending milliseconds, each with its number of packets.
    pub fn of_deliveries(steps: Vec<(u64, u64)>) -> Result<RateTrace, &'static str> {
        let is_valid = is_ascending(&steps) && steps.iter().all(|(_, count)| (1..1 << 30).contains(count));
        match steps.last() {
            Some((1..=1_000_000_000_000, _)) if is_valid => Ok(RateTrace(Steps::Deliveries(steps))),
            _ => Err("the last time must be between 1 ms and 30 years, and the others before it"),
        }
    }

    /// Makes a trace from ascending nanoseconds, each with its rate in bits per second.
    pub fn of_rates(steps: Vec<(u64, u64)>) -> Result<RateTrace, &'static str> {
        match () {
            () if !is_ascending(&steps) => Err("the times must ascend"),
            () if steps.iter().all(|(_, rate)| *rate == 0) => Err("no rate is more than 0"),
            () => Ok(RateTrace(Steps::Rates(steps))),
        }
    }

    /// The time until the rate first differs from the one at the start; `None`: it never does.
    pub fn first_change(&self) -> Option<Duration> {
        match &self.0 {
            Steps::Deliveries(steps) => Some(Duration::from_millis(steps[0].0)),
            Steps::Rates(steps) => {
                steps.iter().find(|(_, rate)| *rate != steps[0].1).map(|(at, _)| Duration::from_nanos(*at))
            }
        }
    }

    /// Spreads each delivery over the time since the last one. Any other rate would be lower than that of an instant delivery,
    /// and would cut off nearly all of it.
    fn smoothed_at(&self, time: u64) -> (u64, u64) {
        let Steps::Deliveries(steps) = &self.0 else { return self.at(time) };
        let (millisecond, period) = (time / MILLISECOND, steps[steps.len() - 1].0);
        let offset = millisecond % period;
        let next = steps.partition_point(|(at, _)| *at <= offset);
        let (from, (to, mut count)) = (steps[..next].last().map_or(0, |(at, _)| *at), steps[next]);
        if let (true, (0, of_start)) = (to == period, steps[0]) {
            count += of_start;
        }
        (count * 1500 * 8 * 1000 / (to - from), (millisecond - offset + to).saturating_mul(MILLISECOND))
    }

    fn at(&self, time: u64) -> (u64, u64) {
        match &self.0 {
            Steps::Rates(steps) => {
                let next = steps.partition_point(|(from, _)| *from <= time).max(1);
                (steps[next - 1].1, steps.get(next).map_or(u64::MAX, |(from, _)| *from))
            }
            Steps::Deliveries(steps) => {
                let (millisecond, period) = (time / MILLISECOND, steps[steps.len() - 1].0);
                let offset = millisecond % period;
                let next = steps.partition_point(|(at, _)| *at <= offset);
                let mut count = steps[..next].last().filter(|(at, _)| *at == offset).map_or(0, |step| step.1);
                // The end of one repetition is the start of the next.
                if offset == 0 && millisecond > 0 {
                    count += steps[steps.len() - 1].1;
                }
                if count > 0 && time % MILLISECOND < DELIVERY_NANOS {
                    (count.saturating_mul(DELIVERY_BPS), millisecond * MILLISECOND + DELIVERY_NANOS)
                } else {
                    (0, (millisecond - offset + steps[next].0).saturating_mul(MILLISECOND))
                }
            }
        }
    }
}

/// Writes `packets` or `rates`, then each step as the time since the last one and its value. A value of 1 is left out.
impl fmt::Display for RateTrace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, steps) = match &self.0 {
            Steps::Deliveries(steps) => ("packets", steps),
            Steps::Rates(steps) => ("rates", steps),
        };
        f.write_str(kind)?;
        let mut last = 0;
        for &(time, value) in steps {
            let gap = time - std::mem::replace(&mut last, time);
            if value == 1 { write!(f, " {gap}")? } else { write!(f, " {gap}:{value}")? }
        }
        Ok(())
    }
}

impl FromStr for RateTrace {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<RateTrace, &'static str> {
        const WRONG: &str =
            "this is not a trace as SPLAY writes it; remove the line to read the file instead";
        let (mut words, mut time) = (text.split_whitespace(), 0_u64);
        let kind = words.next();
        let step = |word: &str| {
            let (gap, value) = word.split_once(':').unwrap_or((word, "1"));
            time = time.checked_add(gap.parse().ok()?)?;
            Some((time, value.parse().ok()?))
        };
        match (kind, words.map(step).collect()) {
            (Some("packets"), Some(steps)) => RateTrace::of_deliveries(steps),
            (Some("rates"), Some(steps)) => RateTrace::of_rates(steps),
            _ => Err(WRONG),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deliveries_repeat() {
        let trace: RateTrace = "packets 0 2:3 3".parse().unwrap();
        let (mut time, mut deliveries) = (0, Vec::new());
        while time < 11 * MILLISECOND {
            let (rate, until) = trace.at(time);
            if rate > 0 {
                deliveries.push((time / MILLISECOND, rate * (until - time) / 12_000_000_000_000));
            }
            time = until;
        }
        assert_eq!(deliveries, [(0, 1), (2, 3), (5, 2), (7, 3), (10, 2)]);
    }

    #[test]
    fn rates_hold_until_the_next_one() {
        let trace: RateTrace = "rates 5:100 5:0 10:7".parse().unwrap();
        assert_eq!([0, 9, 10, 20].map(|time| trace.at(time)), [(100, 10), (100, 10), (0, 20), (7, u64::MAX)]);
    }

    #[test]
    fn text_survives_a_round_trip() {
        for text in ["packets 0 2:3 3", "rates 5:100 5:0 10"] {
            assert_eq!(text.parse::<RateTrace>().unwrap().to_string(), text);
        }
        for text in
            ["", "packets", "packets 0", "packets 1 0", "packets 1:0", "rates 1:0", "rates x", "speeds 1"]
        {
            assert!(text.parse::<RateTrace>().is_err(), "{text}");
        }
    }
}
