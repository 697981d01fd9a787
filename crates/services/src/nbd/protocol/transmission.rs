//! Requests and their replies.
//!
//! The requests are READ, WRITE, DISC, FLUSH, TRIM, CACHE, WRITE_ZEROES and BLOCK_STATUS, with the flags FUA,
//! NO_HOLE, DF, REQ_ONE and FAST_ZERO. Reads, and errors of reads and of block status, get a structured reply
//! of one chunk if the client negotiated that. Invalid requests get these errors:
//!
//! * EPERM for a write to a read-only export, whatever else is wrong with it.
//! * EINVAL for a range that is empty or beyond the disk, but ENOSPC if the request writes or zeroes.
//! * EINVAL for an unknown command or flag, FLUSH with a range, or an ability that was not offered.
//! * ENOMEM for a read or write above 64 MiB. The server reads and drops the data of the write.

use crate::nbd::protocol::buffer::{u16_at, u32_at, u64_at};
use crate::nbd::protocol::session::{Event, ProtocolError, Session};
use crate::nbd::protocol::wire::{
    self, CONTEXT_ID, Errno, MAX_PAYLOAD_BYTES, REQUEST_BYTES, chunk, command, flag,
};

/// Kinds of requests. Ranges are within the export and not empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {
    /// Answer with [`Session::reply_read`].
    Read,
    /// [`Session::payload`] has the bytes until the session is used again.
    Write,
    /// Earlier writes must be durable before the reply.
    Flush,
    /// The range may be discarded.
    Trim,
    /// The range will be read soon.
    Cache,
    /// Fill the range with zeroes.
    WriteZeroes {
        /// The range may become a hole.
        may_trim: bool,
        /// Do it only if it is faster than writing; otherwise answer ENOTSUP.
        fast: bool,
    },
    /// Answer with [`Session::reply_extents`].
    Extents {
        /// One extent is enough.
        one: bool,
    },
}

/// Data about the request that its reply needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ticket {
    cookie: u64,
    offset: u64,
    length: u32,
    kind: u16,
    one: bool,
}

/// A request that the export supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request {
    /// Kind of request.
    pub command: Command,
    /// First byte.
    pub offset: u64,
    /// Number of bytes.
    pub length: u32,
    /// The write must be durable before the reply.
    pub fua: bool,
    /// For the reply.
    pub ticket: Ticket,
}

/// A range of bytes in the same state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Extent {
    /// Number of bytes.
    pub length: u64,
    /// The range is not allocated.
    pub hole: bool,
    /// The range reads as zeroes.
    pub zero: bool,
}

impl Extent {
    fn status(self) -> u32 {
        u32::from(self.hole) | u32::from(self.zero) << 1
    }
}

impl Session {
    /// Returns the next request that the host must answer.
    pub(crate) fn transmission(&mut self) -> Result<Option<Event>, ProtocolError> {
        loop {
            if self.skip > 0 {
                let skipped = self.skip.min(self.incoming.len());
                self.incoming.used(skipped);
                self.skip -= skipped;
            }
            let bytes = self.incoming.bytes();
            if self.skip > 0 || bytes.len() < REQUEST_BYTES {
                let magic = wire::REQUEST_MAGIC.to_be_bytes();
                let begun = if self.skip > 0 { 0 } else { bytes.len().min(4) };
                return if bytes[..begun] == magic[..begun] {
                    Ok(None)
                } else {
                    Err(ProtocolError::Magic("no request's magic"))
                };
            }
            if u32_at(bytes, 0) != wire::REQUEST_MAGIC {
                return Err(ProtocolError::Magic("no request's magic"));
            }
            let (flags, kind) = (u16_at(bytes, 4), u16_at(bytes, 6));
            let (cookie, offset, length) = (u64_at(bytes, 8), u64_at(bytes, 16), u32_at(bytes, 24));
            let one = flags & flag::REQ_ONE != 0;
            let ticket = Ticket { cookie, offset, length, kind, one };
            let payload = if kind == command::WRITE { length as usize } else { 0 };
            if kind == command::DISCONNECT {
                self.incoming.used(REQUEST_BYTES);
                return Ok(Some(Event::End));
            }
            match self.check(kind, flags, offset, length) {
                Err(errno) => {
                    self.incoming.used(REQUEST_BYTES);
                    self.skip = payload;
                    self.reply_error(ticket, errno);
                }
                Ok(Some(command)) => {
                    if bytes.len() < REQUEST_BYTES + payload {
                        return Ok(None);
                    }
                    self.incoming.used(REQUEST_BYTES + payload);
                    let fua = flags & flag::FUA != 0 && command != Command::Flush;
                    return Ok(Some(Event::Request(Request { command, offset, length, fua, ticket })));
                }
                // Without knowledge of the allocation, all of it counts as allocated.
                Ok(None) => {
                    self.incoming.used(REQUEST_BYTES);
                    self.reply_extents(ticket, &[Extent { length: length.into(), hole: false, zero: false }]);
                }
            }
        }
    }

    /// Checks a request in nbdkit's order; `None`: it can be answered here.
    fn check(&self, kind: u16, flags: u16, offset: u64, length: u32) -> Result<Option<Command>, Errno> {
        let can = &self.export.abilities;
        let writes = matches!(kind, command::WRITE | command::TRIM | command::WRITE_ZEROES);
        if writes && !can.write {
            return Err(Errno::Eperm);
        }
        match kind {
            command::READ
            | command::WRITE
            | command::TRIM
            | command::CACHE
            | command::WRITE_ZEROES
            | command::BLOCK_STATUS => {
                let within = offset.checked_add(length.into()).is_some_and(|end| end <= self.export.size);
                // As in nbdkit, an empty range is out of range too.
                if !within || length == 0 {
                    let full = matches!(kind, command::WRITE | command::WRITE_ZEROES);
                    return Err(if full { Errno::Enospc } else { Errno::Einval });
                }
            }
            command::FLUSH if offset != 0 || length != 0 => return Err(Errno::Einval),
            command::FLUSH => {}
            _ => return Err(Errno::Einval),
        }
        let allowed = match kind {
            command::WRITE_ZEROES => flag::NO_HOLE | flag::FAST_ZERO,
            command::READ if self.negotiated.structured => flag::DF,
            command::BLOCK_STATUS => flag::REQ_ONE,
            _ => 0,
        };
        // A client may set FUA on any request if the server offers it.
        let fua = if can.write { flag::FUA } else { 0 };
        if flags & !(allowed | fua) != 0 {
            return Err(Errno::Einval);
        }
        if matches!(kind, command::READ | command::WRITE) && length > MAX_PAYLOAD_BYTES {
            return Err(Errno::Enomem);
        }
        let offered = match kind {
            command::FLUSH => can.flush,
            command::TRIM => can.trim,
            command::CACHE => can.cache,
            command::BLOCK_STATUS => self.negotiated.structured && self.negotiated.contexts_of.is_some(),
            _ => true,
        };
        if !offered {
            return Err(Errno::Einval);
        }
        let fast = flags & flag::FAST_ZERO != 0;
        if fast && !can.fast_zero {
            return Err(Errno::Enotsup);
        }
        Ok(Some(match kind {
            command::READ => Command::Read,
            command::WRITE => Command::Write,
            command::FLUSH => Command::Flush,
            command::TRIM => Command::Trim,
            command::CACHE => Command::Cache,
            command::WRITE_ZEROES => Command::WriteZeroes { may_trim: flags & flag::NO_HOLE == 0, fast },
            _ if can.extents => Command::Extents { one: flags & flag::REQ_ONE != 0 },
            _ => return Ok(None),
        }))
    }

    /// Returns the bytes of the write that [`Session::next_event`] returned last.
    pub fn payload(&self, request: &Request) -> &[u8] {
        match request.command {
            Command::Write => self.incoming.behind(request.length as usize),
            _ => &[],
        }
    }

    fn simple(&mut self, cookie: u64, error: u32) {
        let mut reply = [0; 16];
        reply[..4].copy_from_slice(&wire::SIMPLE_REPLY_MAGIC.to_be_bytes());
        reply[4..8].copy_from_slice(&error.to_be_bytes());
        reply[8..].copy_from_slice(&cookie.to_be_bytes());
        self.outgoing.extend_from_slice(&reply);
    }

    fn chunk(&mut self, cookie: u64, kind: u16, length: usize) {
        let mut head = [0; 20];
        head[..4].copy_from_slice(&wire::CHUNK_MAGIC.to_be_bytes());
        head[4..6].copy_from_slice(&chunk::DONE.to_be_bytes());
        head[6..8].copy_from_slice(&kind.to_be_bytes());
        head[8..16].copy_from_slice(&cookie.to_be_bytes());
        head[16..].copy_from_slice(&u32::try_from(length).expect("at most a payload").to_be_bytes());
        self.outgoing.extend_from_slice(&head);
    }

    /// Answers a read. Surplus data are ignored. With too little data the function returns false and answers
    /// nothing.
    #[must_use]
    pub fn reply_read(&mut self, ticket: Ticket, data: &[u8]) -> bool {
        let Some(data) = data.get(..ticket.length as usize) else { return false };
        self.outgoing.reserve(data.len() + 28);
        if self.negotiated.structured {
            self.chunk(ticket.cookie, chunk::OFFSET_DATA, data.len() + 8);
            self.outgoing.extend_from_slice(&ticket.offset.to_be_bytes());
        } else {
            self.simple(ticket.cookie, 0);
        }
        self.outgoing.extend_from_slice(data);
        true
    }

    /// Answers a request other than a read or one for extents.
    pub fn reply_done(&mut self, ticket: Ticket) {
        self.simple(ticket.cookie, 0);
    }

    /// Answers a request with an error.
    pub fn reply_error(&mut self, ticket: Ticket, errno: Errno) {
        let structured = self.negotiated.structured;
        if structured && matches!(ticket.kind, command::READ | command::BLOCK_STATUS) {
            self.chunk(ticket.cookie, chunk::ERROR, 6);
            self.outgoing.extend(errno.number().to_be_bytes());
            self.outgoing.extend([0, 0]); // no text
        } else {
            self.simple(ticket.cookie, errno.number());
        }
    }

    /// Answers with the extents from the request's first byte on. Neighbours in the same state are joined,
    /// and the last one is cut at the end of the request. If the first byte has no extent, the client gets an
    /// error.
    pub fn reply_extents(&mut self, ticket: Ticket, extents: &[Extent]) {
        let mut left = u64::from(ticket.length);
        let mut reported: Vec<(u32, u32)> = Vec::new();
        for extent in extents.iter().filter(|extent| extent.length > 0) {
            if left == 0 {
                break;
            }
            let length = extent.length.min(left);
            left -= length;
            let length = u32::try_from(length).expect("a part of the request");
            match reported.last_mut() {
                Some(last) if last.1 == extent.status() => last.0 += length,
                Some(_) if ticket.one => break,
                _ => reported.push((length, extent.status())),
            }
        }
        if reported.is_empty() {
            return self.reply_error(ticket, Errno::Eio);
        }
        self.chunk(ticket.cookie, chunk::BLOCK_STATUS, 4 + reported.len() * 8);
        self.outgoing.extend(CONTEXT_ID.to_be_bytes());
        for (length, status) in reported {
            self.outgoing.extend(length.to_be_bytes());
            self.outgoing.extend(status.to_be_bytes());
        }
    }
}
