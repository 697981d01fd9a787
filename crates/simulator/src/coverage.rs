//! Hashes the states that a run reaches, by which a hunt tells whether the run was new.
//!
//! A state describes relations between instances, not their data: kinds of messages between roles, the order
//! of kinds at one sender, output lines without their numbers, and the values that instances expose.

use std::collections::{BTreeMap, BTreeSet};

use splay_runtime::codec::llenc::unframed;

use crate::observer::{Observation, Packet};
use crate::recording::{EntryKind, hash};

/// Prefix of a message that identifies its kind if it calls no function.
const KIND_PREFIX_BYTES: usize = 40;

/// The states of a run so far.
#[derive(Debug, Default)]
pub struct Coverage {
    states: BTreeSet<u64>,
    /// Role of each instance: the hash of its exposed values without their numbers.
    roles: BTreeMap<u32, u64>,
    /// Kind of the last message of each sender.
    last: BTreeMap<u32, u64>,
    sent_counts: BTreeMap<u64, u32>,
}

impl Coverage {
    pub fn observe(&mut self, observation: &Observation<'_>) {
        match observation {
            Observation::Packet(packet) => self.packet(packet),
            Observation::Exposed(exposed_views) => self.exposed_views(exposed_views),
            Observation::Entry {
                kind: kind @ (EntryKind::Output | EntryKind::ThreadDied | EntryKind::Ended),
                parts,
                ..
            } => {
                let line: Vec<u8> =
                    parts.concat().into_iter().filter(|byte| !byte.is_ascii_digit()).collect();
                self.add_state(&[*kind as u64, digest(&line)]);
            }
            Observation::Entry { .. } | Observation::Closed { .. } | Observation::Step(_) => {}
        }
    }

    /// Takes the hashes of the states.
    pub fn take_states(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.states).into_iter().collect()
    }

    fn add_state(&mut self, parts: &[u64]) {
        let bytes: Vec<u8> = parts.iter().flat_map(|part| part.to_le_bytes()).collect();
        self.states.insert(digest(&bytes));
    }

    fn packet(&mut self, packet: &Packet<'_>) {
        let kind = message_kind(packet.bytes);
        let role = |node: u32| self.roles.get(&node).copied().unwrap_or_default();
        let (from, to) = (role(packet.from), role(packet.to));
        let before = self.last.insert(packet.from, kind).unwrap_or_default();
        let count = self.sent_counts.entry(kind).or_default();
        *count += 1;
        let magnitude = u64::from(count.ilog2());
        self.add_state(&[100, kind, from, to, packet.arrives.is_some().into()]);
        self.add_state(&[101, before, kind, from]);
        self.add_state(&[102, kind, magnitude]);
    }

    fn exposed_views(&mut self, exposed_views: &[(u32, Option<Vec<u8>>)]) {
        let mut all = Vec::new();
        for (instance, bytes) in exposed_views {
            let (role, size) = bytes.as_deref().map_or((0, 0), digest_without_numbers);
            self.roles.insert(*instance, role);
            self.add_state(&[103, role, size]);
            all.push(role);
        }
        all.sort_unstable();
        all.push(104);
        self.add_state(&all);
    }
}

fn digest(bytes: &[u8]) -> u64 {
    hash(bytes) as u64
}

/// The function that a remote call names, `d4:calll4:echo...`, or the kind of a message of `splay.messages`. A length may
/// stand before both.
pub fn called_function(bytes: &[u8]) -> Option<&[u8]> {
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

/// The kind of a message: the function that it calls, or its first bytes without digits.
fn message_kind(bytes: &[u8]) -> u64 {
    match called_function(bytes) {
        Some(name) => digest(name),
        None => {
            // An answer ends with a key that differs each time.
            let end = bytes.windows(6).take(KIND_PREFIX_BYTES).position(|window| window == b"4:type");
            let head = bytes.iter().take(end.unwrap_or(KIND_PREFIX_BYTES)).copied();
            let head = head.filter(|byte| !byte.is_ascii_digit());
            digest(&head.collect::<Vec<u8>>())
        }
    }
}

/// Hashes bencoded data without its digits, and separately the number of digits of each number.
fn digest_without_numbers(bytes: &[u8]) -> (u64, u64) {
    let (mut words, mut sizes, mut digits) = (Vec::new(), Vec::new(), 0);
    for &byte in bytes {
        if byte.is_ascii_digit() {
            digits += 1;
            continue;
        }
        if digits > 0 {
            sizes.push(digits);
            digits = 0;
        }
        words.push(byte);
    }
    (digest(&words), digest(&sizes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_known_by_what_they_call() {
        assert_eq!(called_function(b"d4:calll4:echoi1ee4:type4:calle"), Some(&b"echo"[..]));
        assert_eq!(called_function(b"31\nd4:calll6:reporte4:type4:calle"), Some(&b"report"[..]));
        assert_eq!(called_function(b"d4:callle5:replyb1e"), None);
        assert_eq!(called_function(b"d4:calll999:x"), None);
        assert_eq!(message_kind(b"GET /1"), message_kind(b"GET /27"));
        assert_ne!(message_kind(b"GET /1"), message_kind(b"PUT /1"));
    }

    #[test]
    fn states_are_those_of_roles_not_of_numbers() {
        let states = |term: &str, role: &str| {
            let mut coverage = Coverage::default();
            let exposed_views = format!("d4:role{}:{role}4:termi{term}ee", role.len());
            coverage.observe(&Observation::Exposed(&[(1, Some(exposed_views.into_bytes())), (2, None)]));
            coverage.packet(&Packet {
                left: 0,
                from: 1,
                to: 2,
                arrives: Some(5),
                faulted: false,
                connection: None,
                bytes: b"d4:calll4:vote",
            });
            coverage.take_states()
        };
        assert_eq!(states("3", "leader"), states("7", "leader"));
        assert_ne!(states("3", "leader"), states("3", "voter"));
    }
}
