//! Tells the runtime which memory of an instance to prefetch.

/// The reason why an instance runs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    Timer,
    /// A message, or any other datagram but those of `splay.urpc`.
    Datagram,
    Call,
    Reply,
    /// An acknowledgement or a ping, neither of which runs Lua code.
    Acknowledgement,
}

impl Trigger {
    /// Guesses what a datagram is. A wrong guess only costs time.
    #[inline]
    pub fn of_datagram(bytes: &[u8]) -> Trigger {
        match bytes.first_chunk() {
            Some(b"d4:free" | [b'd', b'3', b':', b'k', b'e', b'y', _]) => Trigger::Acknowledgement,
            Some(b"d4:call" | b"d4:type") if bytes.ends_with(b"5:replyte") => Trigger::Reply,
            Some(b"d4:call") => Trigger::Call,
            _ => Trigger::Datagram,
        }
    }
}
