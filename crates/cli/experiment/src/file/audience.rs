//! The keys `over` and `messages` of a plot: who should have recorded a sample, for a CDF over nodes. Pure.
//!
//! The samples can't tell. A node that wasn't reached records nothing, and a message that reached nobody leaves no trace at all.

use crate::file::design::{Combination, Design};

/// The values of `over`. The first is the default.
pub const OVER: [&str; 3] = ["samples", "nodes", "receivers"];

/// Each node is expected to record one sample for each message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audience {
    /// False if each message's publisher records nothing for it.
    pub includes_publisher: bool,
    /// The number of messages in each run, or the name of the factor that sets it.
    messages: String,
}

impl Audience {
    /// Combines the two keys. `None`: the plot is over samples.
    pub fn of(over: &str, messages: Option<String>) -> Result<Option<Audience>, String> {
        match (over, messages) {
            ("nodes" | "receivers", Some(messages)) => {
                Ok(Some(Audience { includes_publisher: over == "nodes", messages }))
            }
            ("nodes" | "receivers", None) => Err(format!(
                "over = \"{over}\" needs `messages`: the number of messages that each run publishes, or the factor that sets it"
            )),
            (_, Some(_)) => Err("`messages` needs over = \"nodes\" or \"receivers\"".to_owned()),
            (_, None) => Ok(None),
        }
    }

    /// Checks the keys against the factors of the file and the measures of the plot.
    pub fn check(&self, design: &Design, measures: &[&str]) -> Result<(), String> {
        if let Some(measure) = measures.iter().find(|name| name.contains('/') && !self.includes_publisher) {
            return Err(format!(
                "over = \"receivers\" can't tell whether a publisher is in the group of `{measure}`: use over = \"nodes\", \
                 and let each publisher record 0"
            ));
        }
        if self.messages.parse::<f64>().is_ok() {
            return count(&self.messages).map(drop);
        }
        let levels = design.require(&self.messages).map_err(|why| format!("`messages`: {why}"))?;
        levels.iter().try_for_each(|level| count(level.text()).map(drop))
    }

    /// The number of messages in a run with these levels.
    pub fn messages(&self, levels: &Combination) -> Result<usize, String> {
        count(levels.get(&self.messages).unwrap_or(&self.messages))
    }

    /// The default label of the y axis.
    pub fn label(&self) -> &'static str {
        if self.includes_publisher { "fraction of nodes" } else { "fraction of receivers" }
    }
}

fn count(text: &str) -> Result<usize, String> {
    let count = text.parse::<u32>().ok().filter(|count| *count > 0).map(|count| count as usize);
    count.ok_or_else(|| format!("`messages` must be a whole number above 0, not `{text}`"))
}
