//! Counts all messages of a run by kind and time, in a bounded number of intervals.

use serde::Serialize;

/// With more intervals, each two become one.
const MAX_INTERVALS: usize = 512;

/// Further kinds are counted together.
const MAX_KINDS: usize = 24;
const OTHER_KINDS: &str = "(other kinds)";

/// See `Traffic` in the viewer's `data.js`.
#[derive(Debug, Clone, Serialize)]
pub struct Traffic {
    /// Length of an interval in microseconds.
    interval: u64,
    kinds: Vec<Kind>,
}

#[derive(Debug, Clone, Serialize)]
struct Kind {
    name: String,
    /// By interval, with answers and retransmissions.
    sent: Vec<u64>,
    lost: u64,
}

impl Default for Traffic {
    fn default() -> Traffic {
        Traffic { interval: 1_000, kinds: Vec::new() }
    }
}

impl Traffic {
    pub fn add(&mut self, name: &str, sent: u64, is_lost: bool) {
        while sent / self.interval >= MAX_INTERVALS as u64 {
            self.interval *= 2;
            for kind in &mut self.kinds {
                kind.sent = kind.sent.chunks(2).map(|pair| pair.iter().sum()).collect();
            }
        }
        let index =
            self.kinds.iter().position(|kind| kind.name == name).unwrap_or(self.kinds.len().min(MAX_KINDS));
        if index == self.kinds.len() {
            let name = if index == MAX_KINDS { OTHER_KINDS } else { name };
            self.kinds.push(Kind { name: name.to_owned(), sent: Vec::new(), lost: 0 });
        }
        let (kind, interval) = (&mut self.kinds[index], (sent / self.interval) as usize);
        kind.sent.resize(kind.sent.len().max(interval + 1), 0);
        kind.sent[interval] += 1;
        kind.lost += u64::from(is_lost);
    }

    pub fn kinds(&self) -> impl Iterator<Item = &str> {
        self.kinds.iter().map(|kind| &kind.name[..])
    }

    pub fn total(&self) -> u64 {
        self.kinds.iter().flat_map(|kind| &kind.sent).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_message_is_lost_when_intervals_or_kinds_merge() {
        let mut traffic = Traffic::default();
        (0..3_000).for_each(|n| traffic.add(&format!("kind{}", n % 30), n * 1_000, n % 2 == 0));
        assert_eq!((traffic.total(), traffic.interval, traffic.kinds.len()), (3_000, 8_000, MAX_KINDS + 1));
        assert_eq!((traffic.kinds[0].lost, &traffic.kinds[0].sent[..5]), (100, &[1, 0, 0, 1, 0][..]));
    }
}
