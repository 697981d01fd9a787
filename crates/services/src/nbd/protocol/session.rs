//! One connection: its phases and its bytes. [`super::options`] handles options, [`super::transmission`]
//! handles requests.

use crate::nbd::protocol::buffer::{Incoming, u32_at, u64_at};
use crate::nbd::protocol::export::{Config, Export, Tls};
use crate::nbd::protocol::options::{Negotiated, OpenRequest};
use crate::nbd::protocol::transmission::Request;
use crate::nbd::protocol::wire::{self, handshake, option};

/// Events that the host must handle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A client opens an export. Answer with [`Session::opened`] or [`Session::refused`]; no other event
    /// comes before.
    Open {
        /// Name of the export.
        name: Vec<u8>,
        /// The client only requests information: [`Event::Close`] follows the answer.
        only_info: bool,
    },
    /// The export that was opened for information is no longer needed.
    Close,
    /// Encryption begins: send [`Session::unsent`], do the TLS handshake, with [`Session::take_rest`] as the
    /// first received bytes, then call [`Session::secured`].
    StartTls,
    /// A request. Answer with one of [`Session`]'s `reply` functions, in any order.
    Request(Request),
    /// The client has finished: finish running requests, send [`Session::unsent`], close the connection.
    End,
}

/// A violation of the protocol. The host sends [`Session::unsent`] and closes the connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProtocolError {
    /// A wrong magic number.
    #[error("the client does not speak NBD: {0}")]
    Magic(&'static str),
    /// A client flag that the server has not offered.
    #[error("the client asks for unknown handshake flags ({0:#x})")]
    Flags(u32),
    /// The export cannot be opened, and the option has no error reply.
    #[error("the client asks for an export that cannot be had")]
    NoExport,
    /// Too many options.
    #[error("the client sends options without end")]
    Options,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Waits for the client flags.
    Flags,
    /// Waits for an option.
    Options,
    /// Waits for the host to open an export.
    Opening,
    /// The export was opened for information, and [`Event::Close`] must follow.
    Closing,
    /// Waits for TLS.
    Securing,
    Transmission,
    /// [`Event::End`] was returned.
    Over,
}

/// The server's end of one connection.
#[derive(Debug)]
pub struct Session {
    pub(crate) config: Config,
    phase: Phase,
    pub(crate) incoming: Incoming,
    pub(crate) outgoing: Vec<u8>,
    sent: usize,
    /// Bytes of a refused payload that are still to come.
    pub(crate) skip: usize,
    pub(crate) negotiated: Negotiated,
    pub(crate) export: Export,
    wanted: OpenRequest,
    options: u32,
}

impl Session {
    /// Begins a connection. The greeting waits in [`Session::unsent`].
    pub fn new(config: Config) -> Session {
        let mut outgoing = Vec::with_capacity(256);
        outgoing.extend(wire::MAGIC.to_be_bytes());
        outgoing.extend(wire::OPTION_MAGIC.to_be_bytes());
        outgoing.extend((handshake::FIXED_NEWSTYLE | handshake::NO_ZEROES).to_be_bytes());
        Session {
            config,
            phase: Phase::Flags,
            incoming: Incoming::default(),
            outgoing,
            sent: 0,
            skip: 0,
            negotiated: Negotiated::default(),
            export: Export::default(),
            wanted: OpenRequest::default(),
            options: 0,
        }
    }

    // ---- bytes ----------------------------------------------------------------------------------

    /// Returns the buffer for received bytes. The host then calls [`Session::received`].
    pub fn room(&mut self) -> &mut [u8] {
        self.incoming.room()
    }

    /// Takes the first `count` bytes of [`Session::room`].
    pub fn received(&mut self, count: usize) {
        self.incoming.received(count);
    }

    /// Takes received bytes from another buffer.
    pub fn feed(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let room = self.incoming.room();
            let count = room.len().min(bytes.len());
            room[..count].copy_from_slice(&bytes[..count]);
            self.incoming.received(count);
            bytes = &bytes[count..];
        }
    }

    /// Number of received bytes that are not handled yet.
    pub fn unused(&self) -> usize {
        self.incoming.len()
    }

    /// Returns the bytes to send. The host then calls [`Session::sent`].
    pub fn unsent(&self) -> &[u8] {
        &self.outgoing[self.sent..]
    }

    /// Removes the first `count` bytes of [`Session::unsent`].
    pub fn sent(&mut self, count: usize) {
        self.sent += count;
        assert!(self.sent <= self.outgoing.len(), "sent what was unsent");
        if self.sent == self.outgoing.len() {
            self.sent = 0;
            self.outgoing.clear();
            // Frees the memory of a large read.
            self.outgoing.shrink_to(1 << 20);
        }
    }

    // ---- phases ---------------------------------------------------------------------------------

    /// Whether an export is in use.
    pub fn is_transmitting(&self) -> bool {
        self.phase == Phase::Transmission
    }

    /// Whether a request has arrived only in part.
    pub fn is_amid_request(&self) -> bool {
        self.is_transmitting() && self.incoming.len() > 0
    }

    /// Returns the next event; `None`: the session needs more bytes or an answer first.
    pub fn next_event(&mut self) -> Result<Option<Event>, ProtocolError> {
        loop {
            match self.phase {
                Phase::Flags => {
                    if self.client_flags()? {
                        self.phase = Phase::Options
                    } else {
                        return Ok(None);
                    }
                }
                Phase::Options => match self.option()? {
                    Step::Again => {}
                    Step::More => return Ok(None),
                    Step::Open { name, only_info } => {
                        self.phase = Phase::Opening;
                        return Ok(Some(Event::Open { name, only_info }));
                    }
                    Step::Secure => {
                        self.phase = Phase::Securing;
                        return Ok(Some(Event::StartTls));
                    }
                    Step::Over => {
                        self.phase = Phase::Over;
                        return Ok(Some(Event::End));
                    }
                },
                Phase::Closing => {
                    self.phase = Phase::Options;
                    return Ok(Some(Event::Close));
                }
                Phase::Opening | Phase::Securing | Phase::Over => return Ok(None),
                Phase::Transmission => {
                    let event = self.transmission()?;
                    if event == Some(Event::End) {
                        self.phase = Phase::Over;
                    }
                    return Ok(event);
                }
            }
        }
    }

    fn client_flags(&mut self) -> Result<bool, ProtocolError> {
        let bytes = self.incoming.bytes();
        if bytes.len() < 4 {
            return Ok(false);
        }
        let flags = u32_at(bytes, 0);
        let known = handshake::FIXED_NEWSTYLE | handshake::NO_ZEROES;
        if flags & !u32::from(known) != 0 {
            return Err(ProtocolError::Flags(flags));
        }
        self.incoming.used(4);
        self.negotiated.fixed = flags & u32::from(handshake::FIXED_NEWSTYLE) != 0;
        self.negotiated.no_zeroes = flags & u32::from(handshake::NO_ZEROES) != 0;
        Ok(true)
    }

    fn option(&mut self) -> Result<Step, ProtocolError> {
        let bytes = self.incoming.bytes();
        if bytes.len() < wire::OPTION_BYTES {
            // A wrong beginning is an error before the rest arrives.
            let magic = wire::OPTION_MAGIC.to_be_bytes();
            let begun = bytes.len().min(8);
            return if bytes[..begun] == magic[..begun] {
                Ok(Step::More)
            } else {
                Err(ProtocolError::Magic("no option's magic"))
            };
        }
        if u64_at(bytes, 0) != wire::OPTION_MAGIC {
            return Err(ProtocolError::Magic("no option's magic"));
        }
        let (kind, length) = (u32_at(bytes, 8), u32_at(bytes, 12));
        if length > wire::MAX_OPTION_BYTES {
            self.option_reply(kind, wire::reply::ERR_TOO_BIG, b"");
            return Err(ProtocolError::Options);
        }
        let length = length as usize;
        if bytes.len() < wire::OPTION_BYTES + length {
            return Ok(Step::More);
        }
        self.options += 1;
        if self.options > wire::MAX_OPTIONS {
            return Err(ProtocolError::Options);
        }
        let data = bytes[wire::OPTION_BYTES..wire::OPTION_BYTES + length].to_vec();
        self.incoming.used(wire::OPTION_BYTES + length);
        let step = self.handle_option(kind, &data)?;
        if let Step::Open { .. } = step {
            self.wanted.option = kind;
        }
        Ok(step)
    }

    pub(crate) fn want(&mut self, name: &[u8], requests: Vec<u16>) {
        self.wanted = OpenRequest { option: 0, name: name.to_vec(), requests };
    }

    /// Answers an [`Event::Open`]. The client gets the properties of the export, and may use it unless it
    /// only requested information.
    pub fn opened(&mut self, export: Export) {
        assert_eq!(self.phase, Phase::Opening, "an export was asked for");
        self.export = export;
        let wanted = std::mem::take(&mut self.wanted);
        self.phase = match wanted.option {
            option::INFO => Phase::Closing,
            _ => Phase::Transmission,
        };
        self.send_export_info(&wanted);
        if self.phase == Phase::Transmission && self.negotiated.contexts_of.as_deref() != Some(&wanted.name) {
            // Contexts belong to the export for which they were requested.
            self.negotiated.contexts_of = None;
        }
    }

    /// Refuses an [`Event::Open`]. The client may open other exports. If it used the old option without an
    /// error reply, the connection must be closed.
    pub fn refused(&mut self, why: &str) -> Result<(), ProtocolError> {
        assert_eq!(self.phase, Phase::Opening, "an export was asked for");
        self.phase = Phase::Options;
        let wanted = std::mem::take(&mut self.wanted);
        if wanted.option == option::EXPORT_NAME {
            self.phase = Phase::Over;
            return Err(ProtocolError::NoExport);
        }
        let why = &why.as_bytes()[..why.len().min(wire::MAX_STRING_BYTES)];
        self.option_reply(wanted.option, wire::reply::ERR_UNKNOWN, why);
        Ok(())
    }

    /// Returns the bytes that arrived behind the client's request for TLS. They are no plain text.
    pub fn take_rest(&mut self) -> Vec<u8> {
        self.incoming.take()
    }

    /// Continues after the TLS handshake. Everything that was negotiated before is void.
    pub fn secured(&mut self) {
        assert_eq!(self.phase, Phase::Securing, "TLS was asked for");
        let fixed = self.negotiated.fixed;
        let no_zeroes = self.negotiated.no_zeroes;
        self.negotiated = Negotiated { fixed, no_zeroes, secure: true, ..Negotiated::default() };
        self.phase = Phase::Options;
    }

    pub(crate) fn needs_tls(&self) -> bool {
        self.config.tls == Tls::Required && !self.negotiated.secure
    }
}

/// The result of an option.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// It was answered.
    Again,
    /// It is incomplete.
    More,
    Open {
        name: Vec<u8>,
        only_info: bool,
    },
    Secure,
    Over,
}
