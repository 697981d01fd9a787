//! Data that a program publishes for plots: its global table `view`, as plain data.
//!
//! ```lua
//! view = {
//!   id = function() return n.id end,       -- position on a ring: a number, or digits as a text
//!   size = 2 ^ m,                          -- identifiers are below it (or `bits = m`)
//!   links = function() return { successor, { to = finger[2], kind = "finger" } } end,
//!   parent = function() return parent end, -- in a tree; nil at the root, false outside
//!   label = function() return state end,   -- a few words
//!   status = function() return role end,   -- one word: the colour of the instance on the page of a run
//!   state = function() return { term = term, leader = leader } end, -- what the page shows of it
//! }
//! ```
//!
//! Each field is a value or a function that returns it. The worker reads the fields when the instance ends, for
//! whatever reason, before it closes the state, and on a testbed whenever somebody looks. So a function may not wait.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};

/// Longest view of an instance on a testbed, in JSON: the controller stores one for each instance.
pub const MAX_VIEW_BYTES: usize = 32 << 10;

/// Position on a ring, as the program gives it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum RingId {
    /// A finite number, not negative.
    Number(f64),
    /// Decimal or hexadecimal digits, perhaps after `0x`.
    Digits(String),
}

/// Another node, as a program names it: a table with `ip` and `port`, or the text `ip:port`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Peer {
    pub ip: String,
    pub port: u16,
    /// Its position on the ring, if the table has an `id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<RingId>,
}

/// A link to another node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Link {
    pub to: Peer,
    /// Text that the program writes on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Name of its kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
}

/// A value of the state that a program shows: plain data, nodes, and lists of them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum StateValue {
    Truth(bool),
    Number(f64),
    Text(String),
    Node(Peer),
    List(Vec<StateValue>),
}

/// A field that could not be read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldError {
    /// `id`, `size`, `bits`, `links`, `parent`, `label`, `status` or `state`.
    pub field: String,
    /// Description of the fault.
    pub message: String,
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "view.{}: {}", self.field, self.message)
    }
}

/// Data that one instance publishes for plots.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct View {
    /// Its position on the ring.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<RingId>,
    /// Identifiers are below this number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<f64>,
    /// Identifiers have N bits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bits: Option<u32>,
    /// Its links; `None`: it declares none, which differs from an empty list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub links: Option<Vec<Link>>,
    /// Its parent; `Some(None)`: it is a root; `None`: it is in no tree.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "declared")]
    pub parent: Option<Option<Peer>>,
    /// A few words about the instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// One word for what the instance is at present, such as `leader`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// Named values of its state.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub state: BTreeMap<String, StateValue>,
    /// Fields that could not be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub troubles: Vec<FieldError>,
}

/// Reads a field that is present, even if it is null.
fn declared<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<Peer>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}
