//! What a check's "held" rests on. A check can hold simply because it saw very little, so each verdict comes with a few numbers
//! that let the reader tell.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use splay_history::Level;
use splay_model::quantity::counted;

/// The `evidence` of a check in the JSON files. A field is `None` if it doesn't apply to that kind of check.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// The number of runs that the other fields cover.
    pub runs: u64,
    /// A history's successful operations.
    pub reads: Option<u64>,
    pub writes: Option<u64>,
    /// Its other operations.
    pub unsuccessful: Option<u64>,
    /// The reads that could have seen a write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reads_after_writes: Option<u64>,
    /// The level at which a history held, unless it's the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<Level>,
    /// A stronger level that it violates, which shows that the workload was demanding enough to tell the two apart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub breaks: Option<Level>,
    /// The acknowledged updates of a set or counter.
    pub updates: Option<u64>,
    /// The nodes that were compared, on which a local condition held, or whose operations succeeded.
    pub nodes: Option<u32>,
    /// For a comparison or a verdict, the nodes that were live at the time.
    pub live_nodes: Option<u32>,
    /// Otherwise, all the nodes that ever started.
    pub started_nodes: Option<u32>,
    /// For `check.always` in one run, how many of `nodes` a fault or churn has stopped for good.
    pub stopped_nodes: Option<u32>,
    /// When evaluation ended, or when a history's last read succeeded.
    #[serde(rename = "until_seconds", serialize_with = "write_seconds", deserialize_with = "read_seconds")]
    pub until: Option<Duration>,
    /// When a verdict was given.
    #[serde(rename = "given_seconds", serialize_with = "write_seconds", deserialize_with = "read_seconds")]
    pub given: Option<Duration>,
}

fn write_seconds<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(crate::event::rounded_seconds).serialize(serializer)
}

fn read_seconds<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let seconds = Option::<f64>::deserialize(deserializer)?;
    seconds.map(Duration::try_from_secs_f64).transpose().map_err(serde::de::Error::custom)
}

impl Evidence {
    /// Combines the evidence of different runs. Operations add up, and the rest comes from the run that checked the most nodes.
    #[must_use]
    pub fn merged(self, other: Evidence) -> Evidence {
        let sum = |a: Option<u64>, b: Option<u64>| a.into_iter().chain(b).reduce(|a, b| a + b);
        Evidence {
            runs: self.runs + other.runs,
            reads: sum(self.reads, other.reads),
            writes: sum(self.writes, other.writes),
            unsuccessful: sum(self.unsuccessful, other.unsuccessful),
            reads_after_writes: sum(self.reads_after_writes, other.reads_after_writes),
            breaks: self.breaks.into_iter().chain(other.breaks).min(),
            stopped_nodes: None,
            updates: sum(self.updates, other.updates),
            given: self.given.max(other.given),
            ..if (other.nodes, other.until, other.live_nodes) > (self.nodes, self.until, self.live_nodes) {
                other
            } else {
                self
            }
        }
    }

    /// Whether a local condition held on fewer than half of the nodes.
    pub fn is_from_minority(&self) -> bool {
        self.nodes.zip(self.started_nodes).is_some_and(|(nodes, all)| 2 * nodes < all)
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (up_to, until) = if self.runs > 1 { ("up to ", "for up to") } else { ("", "until") };
        let seconds = |time: Duration| (time.as_secs_f64() * 100.0).round() / 100.0;
        let mut parts = Vec::new();
        if let Some((reads, writes)) = self.reads.zip(self.writes) {
            parts.push(format!("{} and {} succeeded", counted(reads, "read"), counted(writes, "write")));
        }
        if let Some(updates) = self.updates {
            parts.push(counted(updates, "acknowledged update"));
        }
        if let Some((nodes, live)) = self.nodes.zip(self.live_nodes) {
            parts.push(format!("on {up_to}{nodes} of {}", counted(live, "live node")));
        }
        if let Some((nodes, started)) = self.nodes.zip(self.started_nodes) {
            parts.push(format!("on {up_to}{nodes} of {}", counted(started, "node")));
        }
        if let Some(time) = self.until {
            parts.push(format!("{until} {} s", seconds(time)));
        }
        if let Some((time, live)) = self.given.zip(self.live_nodes) {
            parts.push(format!(
                "after {up_to}{} s, with {up_to}{}",
                seconds(time),
                counted(live, "live node")
            ));
        }
        if self.runs > 1 {
            write!(f, "{} runs: ", self.runs)?;
        }
        f.write_str(&parts.join(", "))?;
        if let Some(count @ 1..) = self.unsuccessful {
            write!(f, "; {} didn't succeed", counted(count, "operation"))?;
        }
        if let Some(level) = self.level {
            write!(f, "; level `{}`", level.name())?;
        }
        if let Some(stronger) = self.breaks {
            write!(f, ", but not `{}`", stronger.name())?;
        }
        if let Some(count @ 1..) = self.stopped_nodes {
            write!(f, "; {} stopped early", counted(count, "node"))?;
        }
        Ok(())
    }
}
