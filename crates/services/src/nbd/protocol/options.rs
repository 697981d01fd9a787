//! The options of the handshake and their answers.
//!
//! The server knows EXPORT_NAME, ABORT, LIST, STARTTLS, INFO, GO, STRUCTURED_REPLY, LIST_META_CONTEXT and
//! SET_META_CONTEXT, and answers others with "not supported". A client without fixed newstyle may use only
//! EXPORT_NAME. If an export cannot be opened, INFO and GO get "unknown export", while EXPORT_NAME closes the
//! connection. So do an option above 32 KiB, more than 1,024 options, and bytes that are not NBD. After
//! STARTTLS the server forgets all that was negotiated, and treats all further data as TLS.

use crate::nbd::protocol::buffer::{u16_at, u32_at};
use crate::nbd::protocol::export::{Names, Tls};
use crate::nbd::protocol::session::{ProtocolError, Session, Step};
use crate::nbd::protocol::wire::{self, BASE_ALLOCATION, CONTEXT_ID, info, option, reply};

/// The result of the negotiation.
#[derive(Debug, Default)]
pub(crate) struct Negotiated {
    /// The client understands error replies to options.
    pub fixed: bool,
    /// The client needs no padding after EXPORT_NAME.
    pub no_zeroes: bool,
    pub structured: bool,
    /// The export for which the client requested `base:allocation`.
    pub contexts_of: Option<Vec<u8>>,
    pub secure: bool,
}

/// The option that opens an export.
#[derive(Debug, Default)]
pub(crate) struct OpenRequest {
    pub option: u32,
    pub name: Vec<u8>,
    pub requests: Vec<u16>,
}

/// Returns a name, which its length precedes, and the rest.
fn string(data: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = u32_at(data.get(..4)?, 0) as usize;
    let rest = &data[4..];
    (length <= wire::MAX_STRING_BYTES && length <= rest.len()).then(|| rest.split_at(length))
}

/// Returns the name and the information requests of GO and INFO.
fn information_requests(data: &[u8]) -> Option<(&[u8], Vec<u16>)> {
    let (name, rest) = string(data)?;
    let count = u16_at(rest.get(..2)?, 0) as usize;
    let requests = &rest[2..];
    (requests.len() == count * 2)
        .then(|| (name, requests.as_chunks().0.iter().copied().map(u16::from_be_bytes).collect()))
}

/// Returns the name and the queries of the options about contexts.
fn queries(data: &[u8]) -> Option<(&[u8], Vec<&[u8]>)> {
    let (name, rest) = string(data)?;
    let count = u32_at(rest.get(..4)?, 0);
    let mut rest = &rest[4..];
    let mut queries = Vec::new();
    for _ in 0..count {
        let (query, behind) = string(rest)?;
        queries.push(query);
        rest = behind;
    }
    rest.is_empty().then_some((name, queries))
}

impl Session {
    pub(crate) fn option_reply(&mut self, option: u32, kind: u32, data: &[u8]) {
        self.outgoing.extend(wire::OPTION_REPLY_MAGIC.to_be_bytes());
        self.outgoing.extend(option.to_be_bytes());
        self.outgoing.extend(kind.to_be_bytes());
        self.outgoing.extend(u32::try_from(data.len()).expect("short").to_be_bytes());
        self.outgoing.extend(data);
    }

    fn answer(&mut self, option: u32, kind: u32) -> Result<Step, ProtocolError> {
        self.option_reply(option, kind, b"");
        Ok(Step::Again)
    }

    /// Answers an option, or returns the step that it needs.
    pub(crate) fn handle_option(&mut self, kind: u32, data: &[u8]) -> Result<Step, ProtocolError> {
        if kind == option::EXPORT_NAME {
            if self.needs_tls() || data.len() > wire::MAX_STRING_BYTES || !self.config.names.contains(data) {
                return Err(ProtocolError::NoExport);
            }
            self.want(data, Vec::new());
            return Ok(Step::Open { name: data.to_vec(), only_info: false });
        }
        if !self.negotiated.fixed {
            // The client violates the protocol; nbdkit answers all the same.
            return self.answer(kind, reply::ERR_INVALID);
        }
        if self.needs_tls() && !matches!(kind, option::STARTTLS | option::ABORT) {
            return self.answer(kind, reply::ERR_TLS_REQD);
        }
        match kind {
            option::ABORT => {
                self.option_reply(kind, reply::ACK, b"");
                Ok(Step::Over)
            }
            option::LIST => self.list(data),
            option::STARTTLS => self.start_tls(data),
            option::INFO | option::GO => self.open(kind, data),
            option::STRUCTURED_REPLY => {
                if !data.is_empty() {
                    return self.answer(kind, reply::ERR_INVALID);
                }
                self.negotiated.structured = true;
                self.answer(kind, reply::ACK)
            }
            option::LIST_META_CONTEXT | option::SET_META_CONTEXT => self.contexts(kind, data),
            _ => self.answer(kind, reply::ERR_UNSUP),
        }
    }

    fn list(&mut self, data: &[u8]) -> Result<Step, ProtocolError> {
        if !data.is_empty() {
            return self.answer(option::LIST, reply::ERR_INVALID);
        }
        let entry = |name: &[u8], description: &[u8]| {
            [&u32::try_from(name.len()).expect("short").to_be_bytes()[..], name, description].concat()
        };
        let entries: Vec<Vec<u8>> = match &self.config.names {
            Names::Any => vec![entry(b"", b"")],
            Names::Only(list) => list.iter().map(|one| entry(&one.name, &one.description)).collect(),
        };
        for entry in entries {
            self.option_reply(option::LIST, reply::SERVER, &entry);
        }
        self.answer(option::LIST, reply::ACK)
    }

    fn start_tls(&mut self, data: &[u8]) -> Result<Step, ProtocolError> {
        if !data.is_empty() || self.negotiated.secure {
            return self.answer(option::STARTTLS, reply::ERR_INVALID);
        }
        if self.config.tls == Tls::Off {
            return self.answer(option::STARTTLS, reply::ERR_POLICY);
        }
        self.option_reply(option::STARTTLS, reply::ACK, b"");
        Ok(Step::Secure)
    }

    fn open(&mut self, kind: u32, data: &[u8]) -> Result<Step, ProtocolError> {
        let Some((name, requests)) = information_requests(data) else {
            return self.answer(kind, reply::ERR_INVALID);
        };
        if !self.config.names.contains(name) {
            return self.answer(kind, reply::ERR_UNKNOWN);
        }
        self.want(name, requests);
        Ok(Step::Open { name: name.to_vec(), only_info: kind == option::INFO })
    }

    fn contexts(&mut self, kind: u32, data: &[u8]) -> Result<Step, ProtocolError> {
        let set = kind == option::SET_META_CONTEXT;
        if set {
            // The option replaces all contexts, also if it fails.
            self.negotiated.contexts_of = None;
        }
        if set && !self.negotiated.structured {
            return self.answer(kind, reply::ERR_INVALID);
        }
        let Some((name, queries)) = queries(data) else { return self.answer(kind, reply::ERR_INVALID) };
        if !self.config.names.contains(name) {
            return self.answer(kind, reply::ERR_UNKNOWN);
        }
        let listed = !set && (queries.is_empty() || queries.contains(&&b"base:"[..]));
        let found = listed || queries.contains(&BASE_ALLOCATION);
        if set {
            self.negotiated.contexts_of = found.then(|| name.to_vec());
        }
        if found {
            let id = if set { CONTEXT_ID } else { 0 };
            self.option_reply(kind, reply::META_CONTEXT, &[&id.to_be_bytes()[..], BASE_ALLOCATION].concat());
        }
        self.answer(kind, reply::ACK)
    }

    /// Sends a client the properties of the export that it opened.
    pub(crate) fn send_export_info(&mut self, wanted: &OpenRequest) {
        let size = self.export.size.to_be_bytes();
        let flags = self.export.flags(self.negotiated.structured).to_be_bytes();
        if wanted.option == option::EXPORT_NAME {
            self.outgoing.extend(size);
            self.outgoing.extend(flags);
            if !self.negotiated.no_zeroes {
                self.outgoing.extend([0; 124]);
            }
            return;
        }
        let item = |kind: u16, data: &[u8]| [&kind.to_be_bytes()[..], data].concat();
        let mut items = vec![item(info::EXPORT, &[&size[..], &flags].concat())];
        if wanted.requests.contains(&info::NAME) {
            items.push(item(info::NAME, &wanted.name));
        }
        if let Some(text) = &self.export.description
            && wanted.requests.contains(&info::DESCRIPTION)
        {
            items.push(item(info::DESCRIPTION, &text[..text.len().min(wire::MAX_STRING_BYTES)]));
        }
        if let Some(sizes) = self.export.block_sizes
            && wanted.requests.contains(&info::BLOCK_SIZE)
        {
            let sizes = [sizes.minimum, sizes.preferred, sizes.maximum].map(u32::to_be_bytes);
            items.push(item(info::BLOCK_SIZE, &sizes.concat()));
        }
        for item in items {
            self.option_reply(wanted.option, reply::INFO, &item);
        }
        self.option_reply(wanted.option, reply::ACK, b"");
    }
}
