//! The modelled processors of a job's nodes: their cores, and what `--cpu-model` charges. Pure.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::quantity::{check_delay_unit, duration, duration_text, seconds};

/// Each event of a processor takes time in proportion to its busy cores.
pub const MAX_CORES: u32 = 1024;

/// Parses a number of cores.
pub fn cores(text: &str) -> Result<u32, String> {
    let count = text.trim().parse().ok().filter(|count| (1..=MAX_CORES).contains(count));
    count.ok_or_else(|| format!("`{text}` is not a number of cores from 1 to {MAX_CORES}"))
}

/// The cores that a job gives to its nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cores {
    /// Of every node whose group sets none.
    pub of_all: Option<u32>,
    pub of_groups: Vec<(String, u32)>,
}

impl Cores {
    pub fn are_set(&self) -> bool {
        *self != Cores::default()
    }

    /// The cores of a node in this group, or in none.
    pub fn of_member(&self, group: Option<&str>) -> u32 {
        let own = self.of_groups.iter().find(|(name, _)| Some(name.as_str()) == group);
        own.map(|(_, count)| *count).or(self.of_all).unwrap_or(1)
    }
}

/// The value of `--cpu-model`: `off`, or costs such as `resume=20us,send=2us,receive=3us,byte=0.5ns`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CpuModel {
    pub resume: Duration,
    pub send: Duration,
    pub receive: Duration,
    /// For each byte that is sent or received. Copying a byte takes much less than a nanosecond.
    pub byte_ps: u64,
}

/// A greater cost is likely to be in another unit, and the sum for a large message could overflow.
const MAX_BYTE_SECONDS: f64 = 0.01;

impl CpuModel {
    pub fn is_off(&self) -> bool {
        *self == CpuModel::default()
    }

    pub fn charges_messages(&self) -> bool {
        !CpuModel { resume: Duration::ZERO, ..*self }.is_off()
    }

    /// The cost of a message's bytes.
    pub fn of_bytes(&self, bytes: usize) -> Duration {
        Duration::from_nanos(self.byte_ps.saturating_mul(bytes as u64).saturating_add(500) / 1000)
    }
}

fn picoseconds(text: &str) -> Result<u64, String> {
    match seconds(text)? {
        0.0 => Ok(0),
        time @ 0.999e-12..=MAX_BYTE_SECONDS => Ok((time * 1e12).round() as u64),
        _ => Err(format!("`{text}` is not between 0.001ns and 10ms")),
    }
}

impl FromStr for CpuModel {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut model = CpuModel::default();
        if text == "off" {
            return Ok(model);
        }
        let message_cost = |time| check_delay_unit(time).and_then(|()| duration(time));
        let mut names = Vec::new();
        for word in text.split(',').map(str::trim) {
            let (name, time) = word.split_once('=').unwrap_or((word, ""));
            let read = match name {
                "resume" => duration(time).map(|cost| model.resume = cost),
                "send" => message_cost(time).map(|cost| model.send = cost),
                "receive" => message_cost(time).map(|cost| model.receive = cost),
                "byte" => picoseconds(time).map(|cost| model.byte_ps = cost),
                _ => {
                    return Err(format!(
                        "`{word}` is not one of resume=TIME, send=TIME, receive=TIME and byte=TIME; \
                         write `off`, or costs such as resume=20us,send=2us"
                    ));
                }
            };
            read.map_err(|problem| format!("{name}: {problem}"))?;
            if names.contains(&name) {
                return Err(format!("`{name}` is given twice"));
            }
            names.push(name);
        }
        if model.is_off() {
            return Err("at least one cost must be more than 0; otherwise, write `off`".to_owned());
        }
        Ok(model)
    }
}

impl fmt::Display for CpuModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let times = [("resume", self.resume), ("send", self.send), ("receive", self.receive)];
        let times = times.into_iter().filter(|(_, cost)| !cost.is_zero());
        let mut words: Vec<_> = times.map(|(name, cost)| format!("{name}={}", duration_text(cost))).collect();
        words.extend((self.byte_ps > 0).then(|| format!("byte={}ns", self.byte_ps as f64 / 1e3)));
        if words.is_empty() { f.write_str("off") } else { f.write_str(&words.join(",")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_models_survive_a_round_trip() {
        let model: CpuModel = "byte=0.25ns, resume=1.5ms,send=0,receive=3us".parse().unwrap();
        assert_eq!((model.resume.as_micros(), model.receive.as_micros()), (1500, 3));
        assert_eq!(model.of_bytes(1000), Duration::from_nanos(250));
        for model in [model, CpuModel::default(), CpuModel { byte_ps: 1, ..CpuModel::default() }] {
            assert_eq!(model.to_string().parse(), Ok(model));
        }
    }

    #[test]
    fn mistakes_in_a_cpu_model_are_named() {
        for (text, expected) in [
            ("", "is not one of"),
            ("20us", "`20us` is not one of"),
            ("resume=1us,pass=1us", "`pass=1us` is not one of"),
            ("resume=", "resume: `` is not a duration"),
            ("resume=0", "write `off`"),
            ("send=2", "send: `2` has no unit"),
            ("send=1us,send=2us", "`send` is given twice"),
            ("byte=1", "byte: `1` is not between"),
            ("byte=0.0001ns", "is not between"),
        ] {
            let error = text.parse::<CpuModel>().unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
