//! The job table that an instance receives.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};

use crate::processor::Cores;
use crate::{Node, NodeList, NodeLists};

/// How the nodes of a node list are chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "lowercase")]
pub enum ListType {
    /// The first nodes of the job, the same for every instance.
    #[default]
    Head,
    /// Random other nodes, never the instance itself.
    Random,
}

impl ListType {
    /// The value of `job.list_type` in Lua.
    pub fn name(self) -> &'static str {
        match self {
            ListType::Head => "head",
            ListType::Random => "random",
        }
    }
}

/// Data about the job that one instance receives: the global `job` in Lua. It is computed when it is read.
#[derive(Debug, Clone)]
pub struct Job {
    /// The lists of the instance's start.
    pub lists: NodeLists,
    /// Position of this instance, from 1 (`job.position`).
    pub position: u32,
    /// An earlier instance has had this position.
    pub is_restart: bool,
}

impl Job {
    /// Identifier of the job (`job.ref`).
    pub fn reference(&self) -> &str {
        &self.lists.data().reference
    }

    /// Address of this instance (`job.me`).
    pub fn me(&self) -> Cow<'_, Node> {
        self.lists.node(self.position)
    }

    /// Whether this is the instance with which one of the job's [first nodes](NodeLists::first_nodes) began.
    pub fn starts_with_job(&self) -> bool {
        !self.is_restart && self.lists.is_first(self.position)
    }

    /// Number of instances (`job.total`).
    pub fn total(&self) -> u32 {
        self.lists.total()
    }

    /// How the node list is chosen (`job.list_type`).
    pub fn list_type(&self) -> ListType {
        self.lists.data().list_type
    }

    /// The positions in the node list.
    pub fn list(&self) -> NodeList<'_> {
        self.lists.list(self.position)
    }

    /// The node list (`job.nodes`).
    pub fn nodes(&self) -> Vec<Node> {
        self.list().iter().map(|position| self.lists.node(position).into_owned()).collect()
    }

    /// Name of the job, may be empty (`job.name`).
    pub fn name(&self) -> &str {
        &self.lists.data().name
    }

    /// Variables that the user set (`job.env`).
    pub fn environment(&self) -> &BTreeMap<String, String> {
        &self.lists.data().environment
    }

    pub fn cores(&self) -> &Cores {
        &self.lists.data().cores
    }

    /// URL of the key store that the instances share; empty: there is none (`job.etcd`).
    pub fn etcd(&self) -> &str {
        &self.lists.data().etcd
    }

    /// Time when the job began, in microseconds since 1970; 0: not known yet (`job.started`).
    pub fn started_us(&self) -> u64 {
        self.lists.started_us()
    }
}

impl Serialize for Job {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_map(None)?;
        fields.serialize_entry("ref", self.reference())?;
        fields.serialize_entry("me", &self.me())?;
        fields.serialize_entry("position", &self.position)?;
        fields.serialize_entry("total", &self.total())?;
        fields.serialize_entry("list_type", &self.list_type())?;
        fields.serialize_entry("nodes", &self.nodes())?;
        fields.end()
    }
}
