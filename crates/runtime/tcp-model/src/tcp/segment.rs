//! A packet of a connection, without its payload.

use std::ops::Range;

use super::{HEADER_BYTES, Nanos};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// SYN.
    Request,
    /// SYN and ACK.
    Answer,
    /// Bytes of the stream, or its end, or only an acknowledgement.
    Stream,
    /// A request for an acknowledgement, while the peer's window is closed.
    WindowProbe,
    Reset,
}

/// The part of a stream that a segment carries.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Part {
    /// Offset of the first byte.
    pub(super) start: u64,
    pub(super) length: u32,
    /// FIN: the stream ends after these bytes. The end has an offset of its own.
    pub(super) is_last: bool,
    /// Counts the transmissions of a direction from 1, also the repeated ones; 0: the part is empty.
    pub(super) number: u64,
}

impl Part {
    pub(super) fn bytes(&self) -> Range<u64> {
        self.start..self.start + u64::from(self.length)
    }

    /// Offset that acknowledges the part.
    pub(super) fn end(&self) -> u64 {
        self.bytes().end + u64::from(self.is_last)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.number == 0
    }
}

/// The report of a receiver, which every segment carries.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Acknowledgement {
    /// All offsets before this one have arrived.
    pub(super) next: u64,
    /// The sender may send the bytes before this offset.
    pub(super) window_end: u64,
    /// Number of the last part that has arrived. It stands for selective acknowledgements (RFC 2018).
    pub(super) seen: u64,
    /// Time at which that part was sent (RFC 7323).
    pub(super) echo: Nanos,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Segment {
    pub(super) kind: Kind,
    pub(super) part: Part,
    pub(super) acknowledgement: Acknowledgement,
    pub(super) sent_at: Nanos,
    /// The number of its [train](super::wire), which the wire gives it.
    pub(super) train: u32,
}

impl Segment {
    /// Size on a link.
    pub(super) fn size(&self) -> usize {
        HEADER_BYTES + self.part.length as usize
    }
}
