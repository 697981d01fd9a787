//! Notes of a recording's file: the fate and the cause of each packet, and changes of the states that instances show. They follow
//! from the entries, so they are in no hash. In the file they have the form of results.
//!
//! The note of a packet has its receiver, its delay in nanoseconds plus 1 (0: lost), and the number of
//! packets back to its cause (0: none), each as LEB128. `--record` writes no notes, because they take far
//! longer than a small run.

use super::results::Results;
use super::{EntryHead, EntryKind, read_number};
use crate::causes::{Causes, Origin, PacketNumber};
use crate::observer::Observation;
use crate::time::Time;

#[derive(Default)]
pub(super) struct Notes {
    causes: Causes,
    pub unwritten: Results,
}

/// The note about a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PacketNote {
    /// Position of the receiver; 0: no instance.
    pub to: u32,
    /// Time until it reaches the receiver's machine; `None`: it is lost.
    pub delay: Option<Time>,
    /// Its cause is N packets before it; 0: no packet caused it.
    pub cause_distance: PacketNumber,
}

impl PacketNote {
    pub fn decode(mut bytes: &[u8]) -> Option<PacketNote> {
        let mut read = || read_number(&mut bytes);
        Some(PacketNote {
            to: read()?.try_into().ok()?,
            delay: read()?.checked_sub(1),
            cause_distance: read()?,
        })
    }
}

impl Notes {
    pub fn observe(&mut self, observation: &Observation<'_>) {
        match observation {
            Observation::Step(step) => _ = self.causes.step(step),
            Observation::Packet(packet) => {
                let Origin { number, packet: cause, .. } = self.causes.packet(packet);
                let mut note = EntryHead::default();
                note.number(packet.to.into());
                note.number(packet.arrives.map_or(0, |at| (at - packet.left).saturating_add(1)));
                note.number(cause.map_or(0, |cause| number - cause));
                self.unwritten.add(packet.left, EntryKind::Packet, packet.from, &[note.bytes()]);
            }
            _ => {}
        }
    }
}
