//! Observes a run: the states that it reaches and, on request, its packets.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use splay_engines::report::payload::{call, payload};
use splay_engines::sim::notable::{Message, notable};
use splay_simulator::coverage::{Coverage, called_function};
use splay_simulator::observer::{Observation, Packet};
use splay_simulator::recording::{EntryKind, hash};

use super::messages::{LostPacket, RunDetail, SentPacket};

/// Packets for the diagram.
const MAX_PACKETS: usize = 32;

/// Last packets from which they are chosen.
const MAX_RECENT_PACKETS: usize = 4096;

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
    recent: VecDeque<RecentPacket>,
}

#[derive(Debug)]
struct RecentPacket {
    left: Duration,
    arrives: Option<Duration>,
    from: u32,
    to: u32,
    bytes: Vec<u8>,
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
        if packet.from != packet.to {
            self.recent.push_back(RecentPacket {
                left: Duration::from_nanos(packet.left),
                arrives: packet.arrives.map(Duration::from_nanos),
                from: packet.from,
                to: packet.to,
                bytes: packet.bytes.to_vec(),
            });
            if self.recent.len() > MAX_RECENT_PACKETS {
                self.recent.pop_front();
            }
        }
    }

    /// The states, and the packets if they were requested. `concerned` lists the instances of the violation.
    pub fn finish(&mut self, concerned: &[u32]) -> (Vec<u64>, Option<RunDetail>) {
        let mut detail = self.detail.take();
        if let Some(detail) = &mut detail {
            let message = |packet: &RecentPacket| Message {
                from: packet.from,
                to: packet.to,
                call: call(&packet.bytes),
                payload: hash(&packet.bytes),
            };
            let messages: Vec<Message> = self.recent.iter().map(message).collect();
            let chosen = notable(&messages, concerned, MAX_PACKETS).into_iter();
            detail.packets =
                chosen.map(|index| sent_packet(&self.recent[index], messages[index].call.clone())).collect();
        }
        (self.coverage.take_states(), detail)
    }
}

fn sent_packet(packet: &RecentPacket, call: Option<String>) -> SentPacket {
    let name = called_function(&packet.bytes)
        .map_or(String::new(), |name| String::from_utf8_lossy(name).into_owned());
    let &RecentPacket { left, arrives, from, to, ref bytes } = packet;
    SentPacket { left, arrives, from, to, name, call, text: payload(bytes) }
}
