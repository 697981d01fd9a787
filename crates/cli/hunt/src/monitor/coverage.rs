//! Observes a run: its kinds of messages, its lines and, on request, its lost packets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_runtime::codec::llenc::unframed;
use splay_simulator::observer::{Observation, Packet};
use splay_simulator::recording::EntryKind;

use super::outcome::{Activity, LostPacket, RunDetail};

const MAX_LOST_PACKETS: usize = 5000;

/// Different lines of a run that are noted at most.
const MAX_LABELS: usize = 300;

/// Longer lines are cut.
const MAX_LABEL_CHARS: usize = 120;

/// A call names its function within this number of bytes.
const KIND_PREFIX_BYTES: usize = 40;

/// The function that a remote call names, `d4:calll4:echo...`, or the kind of a message of `splay.messages`. A length may
/// stand before both.
fn called_function(bytes: &[u8]) -> Option<&[u8]> {
    if let Some(kind) = splay_model::message_kind::of(unframed(bytes)) {
        return Some(kind.as_bytes());
    }
    const MARK: &[u8] = b"4:calll";
    let head = &bytes[..bytes.len().min(KIND_PREFIX_BYTES)];
    let at = head.windows(MARK.len()).position(|window| window == MARK)? + MARK.len();
    let rest = &bytes[at..];
    let colon = rest.iter().position(|&byte| byte == b':')?;
    let length: usize = std::str::from_utf8(&rest[..colon]).ok()?.parse().ok()?;
    rest.get(colon + 1..colon + 1 + length)
}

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
    /// Messages that faults affected.
    pub affected: u32,
    /// Each kind with the sender and the receiver of its last packet.
    activity: BTreeMap<Vec<u8>, (Activity, (u32, u32))>,
    /// Lines and ends.
    labels: BTreeSet<String>,
    detail: Option<RunDetail>,
}

impl RunObserver {
    pub fn new(detailed: bool) -> RunObserver {
        RunObserver { detail: detailed.then(RunDetail::default), ..RunObserver::default() }
    }

    pub fn observe(&mut self, observation: &Observation<'_>) {
        self.add_label(observation);
        if let Observation::Packet(packet) = observation {
            self.affected += u32::from(packet.faulted);
            self.add_detail(packet);
        }
    }

    /// Notes what happens, for people.
    fn add_label(&mut self, observation: &Observation<'_>) {
        match observation {
            Observation::Packet(packet) => self.add_activity(packet),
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
        let mut labels = Vec::from_iter(std::mem::take(&mut self.labels));
        for (name, activity) in self.activity().into_iter().filter(|(name, _)| !name.is_empty()) {
            labels.extend(activity.has_arrived.then(|| format!("call {name}")));
            labels.extend(activity.was_lost.then(|| format!("lost {name}")));
        }
        labels
    }

    pub fn activity(&self) -> BTreeMap<String, Activity> {
        self.activity
            .iter()
            .map(|(name, (activity, _))| (String::from_utf8_lossy(name).into_owned(), *activity))
            .collect()
    }

    fn add_activity(&mut self, packet: &Packet<'_>) {
        let (name, at) =
            (called_function(packet.bytes).unwrap_or_default(), Duration::from_nanos(packet.left));
        let (activity, (from, to)) = match self.activity.get_mut(name) {
            Some(known) => known,
            None => self.activity.entry(name.to_vec()).or_insert((
                Activity {
                    first: at,
                    last: at,
                    is_selectable: packet.connection.is_none()
                        && splay_model::message_kind::of(packet.bytes).is_some(),
                    has_arrived: false,
                    is_broadcast: false,
                    was_lost: false,
                },
                (0, 0),
            )),
        };
        activity.is_broadcast |= activity.last == at && *from == packet.from && *to != packet.to;
        (activity.last, *from, *to) = (at, packet.from, packet.to);
        activity.has_arrived |= packet.arrives.is_some();
        activity.was_lost |= packet.arrives.is_none();
    }

    fn add_detail(&mut self, packet: &Packet<'_>) {
        let Some(detail) = &mut self.detail else { return };
        if packet.arrives.is_none() && detail.lost.len() < MAX_LOST_PACKETS {
            let left = Duration::from_nanos(packet.left);
            detail.lost.push(LostPacket { left, from: packet.from, to: packet.to });
        }
    }

    /// The lost packets, if they were requested.
    pub fn take_detail(&mut self) -> Option<RunDetail> {
        self.detail.take()
    }
}
