//! The kinds of the entries of a recording, and the hash of their bytes.

/// Kinds of entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum EntryKind {
    /// An instance started; no bytes.
    Started = 1,
    /// A line of output; bytes: stream (1 or 2) and the line.
    Output = 2,
    /// A thread died; bytes: the error.
    ThreadDied = 3,
    /// An instance ended; bytes: the reason.
    Ended = 4,
    /// A datagram was sent; bytes: sender, receiver, payload.
    Datagram = 5,
    /// Bytes were written to a stream; bytes: sender, receiver, payload.
    Stream = 6,
    /// A connection was requested (`c`) or ended (`e`); bytes: the letter, sender, receiver.
    Connection = 7,
    /// Random bytes were generated; bytes: the same.
    Random = 8,
    /// A name was looked up; bytes: the name.
    Name = 9,
    /// Churn or a fault; bytes: its text in the script language.
    Fault = 10,
    /// A result (see `results`): a sample of `splay.measure`; bytes: its value (8), name, a zero, key.
    Sample = 11,
    /// A result: what `math.random` gave an instance until its end; bytes: a digest (8).
    Drawn = 12,
    /// A note (see `notes`); bytes: a `PacketNote`.
    Packet = 13,
    /// A note; bytes: the fields of an instance's state that have changed, as JSON.
    State = 14,
}

impl EntryKind {
    /// Returns the kind of a number in a recording; `None`: a later version made it.
    pub fn from_number(number: u8) -> Option<EntryKind> {
        const ALL: [EntryKind; 14] = [
            EntryKind::Started,
            EntryKind::Output,
            EntryKind::ThreadDied,
            EntryKind::Ended,
            EntryKind::Datagram,
            EntryKind::Stream,
            EntryKind::Connection,
            EntryKind::Random,
            EntryKind::Name,
            EntryKind::Fault,
            EntryKind::Sample,
            EntryKind::Drawn,
            EntryKind::Packet,
            EntryKind::State,
        ];
        ALL.into_iter().find(|kind| *kind as u8 == number)
    }
}

/// The hash function of recordings.
pub fn hash(bytes: &[u8]) -> u128 {
    xxhash_rust::xxh3::xxh3_128(bytes)
}
