//! Sets of instances on the command line.

use std::ops::RangeInclusive;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A set of instances: `3,7` or `1-5,9`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstanceSet(Vec<RangeInclusive<u32>>);

impl InstanceSet {
    /// Whether the set has an instance.
    pub fn contains(&self, instance: u32) -> bool {
        self.0.iter().any(|range| range.contains(&instance))
    }

    /// The greatest instance number in the set.
    pub fn last(&self) -> u32 {
        self.0.iter().map(|range| *range.end()).max().unwrap_or(0)
    }
}

impl FromIterator<u32> for InstanceSet {
    /// Joins neighbours into ranges.
    fn from_iter<I: IntoIterator<Item = u32>>(instances: I) -> Self {
        let mut ranges: Vec<RangeInclusive<u32>> = Vec::new();
        for instance in instances {
            match ranges.last_mut() {
                Some(last) if last.end() + 1 == instance => *last = *last.start()..=instance,
                _ => ranges.push(instance..=instance),
            }
        }
        InstanceSet(ranges)
    }
}

impl FromStr for InstanceSet {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let error = || "not a list of instances such as 3,7 or 1-5,9".to_owned();
        let number = |text: &str| match text.trim().parse::<u32>() {
            Ok(0) | Err(_) => Err(error()),
            Ok(number) => Ok(number),
        };
        let part = |part: &str| match part.split_once('-') {
            None => number(part).map(|one| one..=one),
            Some((first, last)) => {
                let range = number(first)?..=number(last)?;
                if range.is_empty() { Err(error()) } else { Ok(range) }
            }
        };
        text.split(',').map(part).collect::<Result<_, _>>().map(InstanceSet)
    }
}

impl std::fmt::Display for InstanceSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (index, range) in self.0.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            match (range.start(), range.end()) {
                (first, last) if first == last => write!(f, "{comma}{first}")?,
                (first, last) => write!(f, "{comma}{first}-{last}")?,
            }
        }
        Ok(())
    }
}

impl<'de> Deserialize<'de> for InstanceSet {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

impl Serialize for InstanceSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets() {
        let set: InstanceSet = "3,7-9".parse().unwrap();
        let inside: Vec<u32> = (1..12).filter(|&number| set.contains(number)).collect();
        assert_eq!(inside, [3, 7, 8, 9]);
        assert_eq!(set.last(), 9);
        assert_eq!(set.to_string(), "3,7-9");
        for bad in ["", "0", "a", "3-", "9-7", "1,,2"] {
            assert!(bad.parse::<InstanceSet>().is_err(), "{bad}");
        }
    }
}
