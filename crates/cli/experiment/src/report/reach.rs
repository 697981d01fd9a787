//! Counts which nodes a run's messages reached, for a CDF over nodes, and rejects samples that contradict the plot. Pure.

use std::collections::BTreeMap;

use crate::metrics::samples::Sample;

/// What a plot expects of one run.
pub struct Expected {
    /// How many times each node started. Nodes that never did aren't included.
    pub starts: BTreeMap<u32, u32>,
    pub messages: usize,
    pub includes_publisher: bool,
}

/// The outcome of one run.
#[derive(Debug, PartialEq)]
pub struct Reach {
    /// The first value that each node recorded for each message.
    pub values: Vec<f64>,
    /// The number of values if every message had reached every node.
    pub total: usize,
    /// The number of messages that no node recorded.
    pub lost_messages: usize,
}

impl Expected {
    /// Matches samples to nodes and messages. A sample's key identifies its message.
    pub fn reach(&self, mut samples: Vec<Sample>) -> Result<Reach, String> {
        samples.sort_by(|one, other| one.seconds.total_cmp(&other.seconds));
        // By message and node: the number of samples.
        let mut counts: BTreeMap<&str, BTreeMap<u32, u32>> = BTreeMap::new();
        let mut values = Vec::new();
        for Sample { instance, value, key, .. } in &samples {
            let Some(starts) = self.starts.get(instance) else {
                return Err("not all of its samples come from the nodes that the plot counts".to_owned());
            };
            if key.is_empty() && self.messages > 1 {
                return Err(format!(
                    "a sample of node {instance} has no key; identify its message, as in measure(name, value, number)"
                ));
            }
            let count = counts.entry(key).or_default().entry(*instance).or_default();
            *count += 1;
            if *count == 1 {
                values.push(*value);
            } else if *count > *starts {
                // Only a node that restarted can have forgotten a message. Otherwise these may be different messages.
                return Err(format!(
                    "node {instance} has several samples {}; record one per message, with the message's number as its key",
                    with_key(key)
                ));
            }
        }
        if counts.len() > self.messages {
            return Err(format!(
                "its samples have {} different keys, but `messages` is {}",
                counts.len(),
                self.messages
            ));
        }
        let receivers = self.starts.len().saturating_sub(usize::from(!self.includes_publisher));
        if let Some((key, _)) = counts.iter().find(|(_, nodes)| nodes.len() > receivers) {
            return Err(format!(
                "every node has a sample {}, including the publisher; use over = \"nodes\"",
                with_key(key)
            ));
        }
        let lost_messages = if receivers == 0 { 0 } else { self.messages - counts.len() };
        Ok(Reach { values, total: receivers * self.messages, lost_messages })
    }
}

fn with_key(key: &str) -> String {
    if key.is_empty() {
        "without a key".to_owned()
    } else {
        format!("with the key `{}`", splay_chart::one_line(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three nodes, of which the third has restarted. A sample is a node, a key and a time, which is also its value.
    fn reach(
        messages: usize,
        includes_publisher: bool,
        samples: &[(u32, &str, f64)],
    ) -> Result<Reach, String> {
        let sample = |&(instance, key, value): &(u32, &str, f64)| Sample {
            seconds: value,
            instance,
            value,
            key: key.into(),
            ..Sample::default()
        };
        let expected = Expected { starts: [(1, 1), (2, 1), (3, 2)].into(), messages, includes_publisher };
        expected.reach(samples.iter().map(sample).collect())
    }

    #[test]
    fn lost_messages_and_missed_nodes_count() {
        let samples = [(2, "a", 1.0), (3, "a", 2.0), (1, "b", 3.0)];
        let of = |total| Ok(Reach { values: vec![1.0, 2.0, 3.0], total, lost_messages: 1 });
        assert_eq!([reach(3, true, &samples), reach(3, false, &samples)], [of(9), of(6)]);
        assert_eq!(reach(2, true, &[]), Ok(Reach { values: Vec::new(), total: 6, lost_messages: 2 }));
    }

    #[test]
    fn a_node_that_restarted_counts_with_its_first_sample() {
        assert_eq!(reach(1, true, &[(3, "", 9.0), (3, "", 2.0)]).unwrap().values, [2.0]);
    }

    #[test]
    fn unexpected_samples_are_errors() {
        for (messages, samples, error) in [
            (2, &[(2, "a", 1.0), (2, "a", 2.0)][..], "node 2 has several samples with the key `a`"),
            (1, &[(3, "", 1.0), (3, "", 2.0), (3, "", 3.0)], "node 3 has several samples without a key"),
            (2, &[(2, "", 1.0)], "node 2 has no key"),
            (1, &[(2, "a", 1.0), (3, "b", 2.0)], "2 different keys, but `messages` is 1"),
            (2, &[(1, "a", 0.0), (2, "a", 1.0), (3, "a", 2.0)], "including the publisher"),
            (1, &[(4, "a", 1.0)], "not all of its samples"),
        ] {
            let message = reach(messages, false, samples).unwrap_err();
            assert!(message.contains(error), "{message}");
        }
    }
}
