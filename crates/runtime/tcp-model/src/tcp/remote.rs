//! Splits a connection between two processes, so that each of them can apply its own node's links.
//!
//! Each process has a [`Connection`] in which one end is *remote*. A segment that arrives at the remote end is encoded as a frame
//! instead of being handled. The other process decodes it, and sends it through the rest of its path. The caller carries the
//! frames over a reliable byte stream.
//!
//! A frame has ten big-endian 64-bit numbers, followed by the stream's bytes up to the end of its segment, unless earlier frames
//! have carried them. The numbers are the kind, the four fields of [`Part`], the four of [`Acknowledgement`], and the time of
//! sending. A frame of the kind [`DROPPED`] tells the sender's scoreboard that the receiver's downlink has dropped a part.
//!
//! If its second number isn't zero, that frame instead announces the [train](super::wire) of the segments that follow, so that
//! their acknowledgements share one delay.

use super::connection::Connection;
use super::segment::{Acknowledgement, Kind, Part, Segment};
use super::{Nanos, Path, SEGMENT_BYTES, Side};
use crate::byte_queue::ByteQueue;

const KINDS: [Kind; 5] = [Kind::Request, Kind::Answer, Kind::Stream, Kind::WindowProbe, Kind::Reset];

const DROPPED: u64 = KINDS.len() as u64;

type Header = [u64; 10];

/// The other process has sent something that no connection would.
#[derive(Debug)]
pub struct MalformedFrame;

#[derive(Debug)]
pub(super) struct RemoteEnd {
    pub(super) side: Side,
    output: Vec<u8>,
    /// The beginning of an incomplete frame.
    input: Vec<u8>,
    /// The bytes of each stream that frames have carried.
    exported: u64,
    imported: u64,
    /// The last offset that the remote end has acknowledged.
    acknowledged: u64,
    has_ended: bool,
    /// The last train that each process has announced.
    exported_train: Option<u32>,
    imported_train: Option<u32>,
}

impl RemoteEnd {
    /// Encodes a segment. `unsent` has the bytes of the stream that no frame has carried yet.
    pub(super) fn export(&mut self, segment: &Segment, unsent: &mut ByteQueue) {
        if self.exported_train.replace(segment.train) != Some(segment.train) {
            self.write([DROPPED, u64::from(segment.train) + 1, 0, 0, 0, 0, 0, 0, 0, 0]);
        }
        let kind = KINDS.iter().position(|kind| *kind == segment.kind).expect("all kinds are listed") as u64;
        let Part { start, length, is_last, number } = segment.part;
        let Acknowledgement { next, window_end, seen, echo } = segment.acknowledgement;
        self.write([
            kind,
            start,
            length.into(),
            is_last.into(),
            number,
            next,
            window_end,
            seen,
            echo,
            segment.sent_at,
        ]);
        let (begin, count) = (self.output.len(), segment.part.bytes().end.saturating_sub(self.exported));
        self.output.resize(begin + count as usize, 0);
        self.exported += unsent.read(&mut self.output[begin..]) as u64;
    }

    pub(super) fn report_dropped(&mut self, number: u64) {
        self.write([DROPPED, 0, 0, 0, number, 0, 0, 0, 0, 0]);
    }

    fn write(&mut self, header: Header) {
        self.output.extend_from_slice(header.map(u64::to_be_bytes).as_flattened());
    }
}

impl Connection {
    /// Leaves one end of a new connection to another process.
    pub fn make_remote(&mut self, side: Side) {
        let (output, input) = (Vec::new(), Vec::new());
        let end = RemoteEnd {
            side,
            output,
            input,
            exported: 0,
            imported: 0,
            acknowledged: 0,
            has_ended: false,
            exported_train: None,
            imported_train: None,
        };
        self.remote = Some(Box::new(end));
    }

    /// The frames that wait for the other process.
    pub fn exports(&self) -> &[u8] {
        self.remote.as_ref().map_or(&[], |remote| &remote.output)
    }

    /// Removes the first bytes of [`Connection::exports`].
    pub fn consume_exports(&mut self, count: usize) {
        if let Some(remote) = &mut self.remote {
            remote.output = remote.output.split_off(count);
        }
    }

    /// Takes bytes from the other process.
    pub fn import(&mut self, now: Nanos, bytes: &[u8], path: &mut impl Path) -> Result<(), MalformedFrame> {
        let Some(remote) = &mut self.remote else { return Ok(()) };
        let [far, near] = self
            .halves
            .get_disjoint_mut([remote.side as usize, remote.side.peer() as usize])
            .expect("two sides");
        remote.input.extend_from_slice(bytes);
        let mut rest = &remote.input[..];
        while let Some((header, body)) = rest.split_at_checked(size_of::<Header>()) {
            let [kind, start, length, is_last, number, next, window_end, seen, echo, sent_at]: Header =
                std::array::from_fn(|index| u64::from_be_bytes(header.as_chunks().0[index]));
            if kind == DROPPED {
                match start.checked_sub(1) {
                    Some(train) => remote.imported_train = Some(train as u32),
                    None => near.end.sender.scoreboard.mark_dropped(number),
                }
                rest = body;
                continue;
            }
            let (end, is_last) = (start.saturating_add(length), is_last != 0);
            let is_possible = length <= SEGMENT_BYTES as u64
                && end <= near.end.receiver.window_end()
                && (!is_last || end >= remote.imported)
                && (remote.acknowledged..=near.end.sender.sent()).contains(&next)
                && echo <= self.now;
            let kind = *KINDS.get(kind as usize).filter(|_| is_possible).ok_or(MalformedFrame)?;
            let Some((new, after)) = body.split_at_checked(end.saturating_sub(remote.imported) as usize)
            else {
                break;
            };
            far.bytes.push(new.into());
            (rest, remote.imported, remote.acknowledged) = (after, remote.imported.max(end), next);
            remote.has_ended |= is_last;
            let part = Part { start, length: length as u32, is_last, number };
            let acknowledgement = Acknowledgement { next, window_end, seen, echo };
            let segment = Segment { kind, part, acknowledgement, sent_at, train: 0 };
            match remote.imported_train {
                Some(train) => far.wire.forward(now, Segment { train, ..segment }, path),
                None => far.wire.send(now, segment, path),
            }
        }
        remote.input = rest.to_vec();
        Ok(())
    }

    /// Takes the place of a remote end that is gone, as its machine would: further segments get a reset, and so does a stream
    /// that hasn't ended.
    pub fn replace_remote_end(&mut self) {
        let Some(remote) = self.remote.take() else { return };
        if !remote.has_ended {
            self.end_mut(remote.side).refuse();
        }
        self.forget(remote.side);
    }

    /// Whether a closed end has nothing more to tell its remote peer.
    pub fn has_said_all(&self, side: Side) -> bool {
        (self.end(side).sender.is_done() || self.is_over(side))
            && self.wire(side).is_empty()
            && self.exports().is_empty()
    }

    /// Whether an end has bytes to send, but its peer's window is closed.
    pub fn is_blocked(&self, side: Side) -> bool {
        self.end(side).sender.blocked_since().is_some()
    }
}
