//! The JSON form of a [`RunSpec`]. Users' scripts read it as `options.json`, so times are in seconds and groups are text.

use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use splay_model::groups::{Group, Groups};

use super::RunSpec;

/// The version of the JSON form. Releases up to 0.5.0 wrote none, and their runs are read from their command lines.
const FORMAT: u32 = 1;

#[derive(Serialize)]
struct Written<'a> {
    format: u32,
    #[serde(flatten, with = "RunSpec")]
    spec: &'a RunSpec,
    #[serde(skip_serializing_if = "Option::is_none")]
    twins: Option<usize>,
}

impl Serialize for RunSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let twins = (!self.twins.is_empty()).then_some(self.twins.len());
        Written { format: FORMAT, spec: self, twins }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RunSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RunSpec, D::Error> {
        let json = Value::deserialize(deserializer)?;
        if json["format"] != FORMAT {
            return Err(Error::custom(format!(
                "release {} wrote it in a newer format; upgrade SPLAY",
                json["version"]
            )));
        }
        // This is the derived function, which leaves out the groups: their sizes depend on the number of nodes.
        let mut spec = RunSpec::deserialize(&json).map_err(Error::custom)?;
        if let Some(text) = json["groups"].as_str() {
            let groups: Vec<Group> =
                text.split(',').map(str::parse).collect::<Result<_, _>>().map_err(Error::custom)?;
            spec.groups = Groups::new(&groups, spec.nodes()).map_err(Error::custom)?;
        }
        Ok(spec)
    }
}

pub mod seconds {
    use super::*;

    pub fn serialize<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        // `as_secs_f64` rounds twice, and would write 1.14 s as 1.1400000000000001.
        (time.as_nanos() as f64 / 1e9).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        Duration::try_from_secs_f64(f64::deserialize(deserializer)?).map_err(Error::custom)
    }
}

pub mod optional_seconds {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Seconds(#[serde(with = "seconds")] Duration);

    pub fn serialize<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
        time.map(Seconds).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
        Ok(Option::deserialize(deserializer)?.map(|Seconds(time)| time))
    }
}

pub mod shared_or_separate {
    use super::*;

    pub fn serialize<S: Serializer>(is_shared: &bool, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(if *is_shared { "shared" } else { "separate" })
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
        Ok(String::deserialize(deserializer)? == "shared")
    }
}
