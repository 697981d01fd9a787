//! The JSON form of a [`RunSpec`], in `options.json`, in recordings and in the tasks of child processes.
//!
//! Users' scripts read it, so it's one flat object whose keys and types never change, whatever the shape of the structs. Times
//! are in seconds, and groups are text. Most keys are declared with their options. This file adds those that follow from them.

use std::time::Duration;

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use splay_model::groups::{Group, Groups};

use super::{Engine, RunSpec};

/// The version of the JSON form.
const FORMAT: u32 = 1;

#[derive(Serialize)]
#[serde(bound = "")]
struct Written<'a, E: Engine> {
    format: u32,
    command_line: Vec<String>,
    #[serde(flatten, with = "RunSpec")]
    spec: &'a RunSpec<E>,
    #[serde(skip_serializing_if = "Option::is_none")]
    initial_instances: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    twins: Option<usize>,
    #[serde(flatten)]
    fixed_keys: Value,
}

impl<E: Engine> RunSpec<E> {
    /// The JSON form, with the given command in `command_line`.
    pub fn json_with(&self, command_line: Vec<String>) -> impl Serialize {
        Written {
            format: FORMAT,
            command_line,
            spec: self,
            initial_instances: self.common.initial_instances(),
            twins: (!self.twins.is_empty()).then_some(self.twins.len()),
            fixed_keys: E::fixed_keys(),
        }
    }
}

impl<E: Engine> Serialize for RunSpec<E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json_with(self.command_line()).serialize(serializer)
    }
}

impl<'de, E: Engine + DeserializeOwned> Deserialize<'de> for RunSpec<E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RunSpec<E>, D::Error> {
        let json = Value::deserialize(deserializer)?;
        if json["format"] != FORMAT {
            return Err(Error::custom("the options are in another format"));
        }
        // This is the derived function, which leaves out `-n` and the members of the groups.
        let mut spec = RunSpec::<E>::deserialize(&json).map_err(Error::custom)?;
        let initial = Option::deserialize(&json["initial_instances"]).map_err(Error::custom)?;
        spec.common.size = initial.unwrap_or(1);
        let nodes = spec.instances.checked_sub(spec.twins.len() as u32);
        let nodes = nodes.ok_or_else(|| Error::custom("it has more twins than instances"))?;
        spec.set_nodes(nodes, Groups::new(&spec.common.groups, nodes).map_err(Error::custom)?);
        Ok(spec)
    }
}

pub mod groups {
    use super::*;

    pub fn serialize<S: Serializer>(groups: &[Group], serializer: S) -> Result<S::Ok, S::Error> {
        groups.iter().map(Group::to_string).collect::<Vec<_>>().join(",").serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Group>, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.split(',').map(str::parse).collect::<Result<_, _>>().map_err(Error::custom)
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
