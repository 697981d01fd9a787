//! Observes a run: the states that it reaches and, on request, its lost packets.

use std::collections::BTreeSet;
use std::time::Duration;

use splay_simulator::coverage::{Coverage, called_function};
use splay_simulator::observer::{Observation, Packet};
use splay_simulator::recording::EntryKind;

use super::outcome::{LostPacket, RunDetail};

const MAX_LOST_PACKETS: usize = 5000;

/// Different lines of a run that are noted at most.
const MAX_LABELS: usize = 300;

/// Longer lines are cut.
const MAX_LABEL_CHARS: usize = 120;

/// The first line of a text, with `#` for each number in it.
fn without_numbers(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    let mut label = String::new();
    for letter in text.lines().next().unwrap_or_default().chars().take(MAX_LABEL_CHARS) {
        match letter {
            '0'..='9' if label.ends_with('#') => {}
            '0'..='9' => label.push('#'),
            other => label.push(other),
        }
    }
    label
}

#[derive(Debug, Default)]
pub struct RunObserver {
    coverage: Coverage,
    /// Messages that faults affected.
    pub affected: u32,
    /// Functions that remote calls named, and those of lost calls.
    calls: BTreeSet<Vec<u8>>,
    lost_calls: BTreeSet<Vec<u8>>,
    /// Lines and ends.
    labels: BTreeSet<String>,
    detail: Option<RunDetail>,
}

impl RunObserver {
    pub fn new(detailed: bool) -> RunObserver {
        RunObserver { detail: detailed.then(RunDetail::default), ..RunObserver::default() }
    }

    pub fn observe(&mut self, observation: &Observation<'_>) {
        self.coverage.observe(observation);
        self.add_label(observation);
        if let Observation::Packet(packet) = observation {
            self.affected += u32::from(packet.faulted);
            self.add_detail(packet);
        }
    }

    /// Notes what happens, for people.
    fn add_label(&mut self, observation: &Observation<'_>) {
        match observation {
            Observation::Packet(packet) => {
                let Some(name) = called_function(packet.bytes) else { return };
                let calls = if packet.arrives.is_some() { &mut self.calls } else { &mut self.lost_calls };
                if !calls.contains(name) {
                    calls.insert(name.to_vec());
                }
            }
            Observation::Entry { kind, parts, .. } => {
                let (kind, text) = match kind {
                    EntryKind::Output => ("line", parts[1]),
                    EntryKind::ThreadDied => ("died", parts[0]),
                    EntryKind::Ended => ("end", parts[0]),
                    _ => return,
                };
                if self.labels.len() < MAX_LABELS {
                    self.labels.insert(format!("{kind} {}", without_numbers(text)));
                }
            }
            _ => {}
        }
    }

    /// Events of the run. Each begins with a word for its kind, such as `call`.
    pub fn take_labels(&mut self) -> Vec<String> {
        let calls = [("call", &self.calls), ("lost", &self.lost_calls)];
        let calls = calls.iter().flat_map(|(kind, names)| {
            names.iter().map(move |name| format!("{kind} {}", String::from_utf8_lossy(name)))
        });
        calls.chain(std::mem::take(&mut self.labels)).collect()
    }

    fn add_detail(&mut self, packet: &Packet<'_>) {
        let Some(detail) = &mut self.detail else { return };
        if packet.arrives.is_none() && detail.lost.len() < MAX_LOST_PACKETS {
            let left = Duration::from_nanos(packet.left);
            detail.lost.push(LostPacket { left, from: packet.from, to: packet.to });
        }
    }

    /// The states, and the lost packets if they were requested.
    pub fn finish(&mut self) -> (Vec<u64>, Option<RunDetail>) {
        (self.coverage.take_states(), self.detail.take())
    }
}
