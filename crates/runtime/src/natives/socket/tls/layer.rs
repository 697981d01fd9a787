//! TLS between a socket object and the driver: encrypts sent bytes and decrypts received ones. It never
//! waits, but returns `WouldBlock`.

use std::cell::RefCell;
use std::io::{self, ErrorKind, Read, Write};

use rustls::Connection;

use super::context::Context;
use crate::natives::socket::object::Sock;
use crate::vm::Ctx;

/// Bytes encrypted at once: the largest record.
const RECORD_BYTES: usize = 16 * 1024;

/// Bytes of unread data dropped at once, and most repetitions, when a connection ends.
const DROP_BYTES: usize = 4096;
const MAX_DROPS: usize = 16;

/// State of a session.
enum LayerState {
    /// The server's name is known when the handshake begins.
    Prepared {
        context: Context,
        name: String,
    },
    Begun(Box<Connection>),
    /// Reason why the session has failed.
    Broken(String),
}

pub(in crate::natives::socket) struct Layer {
    state: RefCell<LayerState>,
    /// Bytes received before the layer existed.
    early: RefCell<Vec<u8>>,
}

/// The driver's socket as rustls sees it.
struct WireSocket<'a> {
    cx: &'a Ctx,
    sock: &'a Sock,
    early: &'a RefCell<Vec<u8>>,
}

impl Read for WireSocket<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut early = self.early.borrow_mut();
        if early.is_empty() {
            return self.sock.receive_raw(self.cx, buffer);
        }
        let count = buffer.len().min(early.len());
        buffer[..count].copy_from_slice(&early[..count]);
        early.drain(..count);
        Ok(count)
    }
}

impl Write for WireSocket<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.sock.send_raw(self.cx, data)
    }

    /// Sends the records of a flight together. Otherwise Nagle's algorithm holds the later ones back for a round trip.
    fn write_vectored(&mut self, records: &[io::IoSlice<'_>]) -> io::Result<usize> {
        match records {
            [record] => self.write(record),
            _ => self.write(&records.iter().map(|record| &**record).collect::<Vec<_>>().concat()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Text of a TLS error, with LuaSec's words for certificates.
fn explain(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(why) => {
            format!("certificate verify failed ({})", splay_certificates::reason(why))
        }
        other => format!("tls: {other}"),
    }
}

fn broken(text: &str) -> io::Error {
    io::Error::other(text.to_owned())
}

impl Layer {
    /// Makes a layer before its handshake; `early` was already received.
    pub(super) fn new(context: Context, name: String, early: Vec<u8>) -> Layer {
        Layer { state: RefCell::new(LayerState::Prepared { context, name }), early: RefCell::new(early) }
    }

    /// Sets the server's name. Returns false after the handshake has begun.
    pub(super) fn set_name(&self, name: &str) -> bool {
        match &mut *self.state.borrow_mut() {
            LayerState::Prepared { name: known, .. } => {
                name.clone_into(known);
                true
            }
            _ => false,
        }
    }

    fn wire<'a>(&'a self, cx: &'a Ctx, sock: &'a Sock) -> WireSocket<'a> {
        WireSocket { cx, sock, early: &self.early }
    }

    /// Calls `use_it` with the session if the handshake is complete.
    fn established<T>(&self, use_it: impl FnOnce(&mut Connection) -> io::Result<T>) -> io::Result<T> {
        match &mut *self.state.borrow_mut() {
            LayerState::Begun(connection) if !connection.is_handshaking() => use_it(connection),
            LayerState::Broken(text) => Err(broken(text)),
            _ => Err(broken("handshake not done")),
        }
    }

    /// Passes received bytes to the session. `Ok(0)` is the end of the connection.
    fn take(connection: &mut Connection, wire: &mut WireSocket<'_>) -> io::Result<usize> {
        let count = connection.read_tls(wire)?;
        if let Err(error) = connection.process_new_packets() {
            // Tells the other side the reason if possible.
            let _ = Layer::flush_session(connection, wire);
            return Err(broken(&explain(&error)));
        }
        Ok(count)
    }

    fn flush_session(connection: &mut Connection, wire: &mut WireSocket<'_>) -> io::Result<()> {
        while connection.wants_write() {
            connection.write_tls(wire)?;
        }
        Ok(())
    }

    /// Continues the handshake. Returns `Ok` when it is complete.
    pub(super) fn handshake(&self, cx: &Ctx, sock: &Sock) -> io::Result<()> {
        let mut state = self.state.borrow_mut();
        if let LayerState::Prepared { context, name } = &*state {
            let session = context.session(name).map_err(|error| broken(&error.to_string()))?;
            *state = LayerState::Begun(Box::new(session));
        }
        let connection = match &mut *state {
            LayerState::Begun(connection) => connection,
            LayerState::Broken(text) => return Err(broken(text)),
            LayerState::Prepared { .. } => unreachable!("the session has begun above"),
        };
        let mut wire = self.wire(cx, sock);
        let result = loop {
            if let Err(error) = Layer::flush_session(connection, &mut wire) {
                break Err(error);
            }
            if !connection.is_handshaking() {
                break Ok(());
            }
            match Layer::take(connection, &mut wire) {
                Ok(0) => break Err(broken("closed")),
                Ok(_) => {}
                Err(error) => break Err(error),
            }
        };
        if let Err(error) = &result
            && error.kind() != ErrorKind::WouldBlock
        {
            *state = LayerState::Broken(crate::natives::socket::object::text(error));
        }
        result
    }

    /// Whether the handshake waits for room to send, not for the other side.
    pub(super) fn wants_write(&self) -> bool {
        matches!(&*self.state.borrow(), LayerState::Begun(connection) if connection.wants_write())
    }

    /// Receives; 0 is the end, whether or not the other side announced it.
    pub(in crate::natives::socket) fn receive(
        &self,
        cx: &Ctx,
        sock: &Sock,
        buffer: &mut [u8],
    ) -> io::Result<usize> {
        let mut wire = self.wire(cx, sock);
        let result = self.established(|connection| {
            loop {
                match connection.reader().read(buffer) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(0),
                    result => return result,
                }
                let taken = Layer::take(connection, &mut wire);
                if connection.wants_write() {
                    // Sends an answer of the protocol. If there is no room now, it goes out with the next
                    // data.
                    let _ = Layer::flush_session(connection, &mut wire);
                }
                taken?;
            }
        });
        if let Err(error) = &result
            && error.kind() == ErrorKind::Other
            && let Ok(mut state) = self.state.try_borrow_mut()
            && matches!(&*state, LayerState::Begun(connection) if !connection.is_handshaking())
        {
            *state = LayerState::Broken(error.to_string());
        }
        result
    }

    /// Sends a part of `data`. A later [`Layer::flush`] may be necessary.
    pub(in crate::natives::socket) fn send(&self, cx: &Ctx, sock: &Sock, data: &[u8]) -> io::Result<usize> {
        let mut wire = self.wire(cx, sock);
        self.established(|connection| {
            Layer::flush_session(connection, &mut wire)?;
            let count = connection.writer().write(&data[..data.len().min(RECORD_BYTES)])?;
            match Layer::flush_session(connection, &mut wire) {
                Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
                _ => Ok(count),
            }
        })
    }

    /// Whether encrypted bytes wait for room to be sent.
    pub(in crate::natives::socket) fn has_unsent(&self) -> bool {
        self.wants_write()
    }

    /// Sends encrypted bytes that wait for room.
    pub(in crate::natives::socket) fn flush(&self, cx: &Ctx, sock: &Sock) -> io::Result<()> {
        let mut wire = self.wire(cx, sock);
        self.established(|connection| Layer::flush_session(connection, &mut wire))
    }

    /// Whether received bytes wait in the layer.
    pub(in crate::natives::socket) fn is_dirty(&self) -> bool {
        if !self.early.borrow().is_empty() {
            return true;
        }
        match &mut *self.state.borrow_mut() {
            LayerState::Begun(connection) => {
                let mut reader = connection.reader();
                matches!(io::BufRead::fill_buf(&mut reader), Ok(bytes) if !bytes.is_empty())
            }
            _ => false,
        }
    }

    /// Announces the end if there is room. Reads and drops unread data such as session tickets: a socket that
    /// is closed over unread data resets the connection, and the other side loses the last bytes.
    pub(in crate::natives::socket) fn finish(&self, cx: &Ctx, sock: &Sock) {
        let mut wire = self.wire(cx, sock);
        let _ = self.established(|connection| {
            connection.send_close_notify();
            Layer::flush_session(connection, &mut wire)?;
            let mut dropped = [0; DROP_BYTES];
            (0..MAX_DROPS).try_for_each(|_| match wire.read(&mut dropped)? {
                0 => Err(broken("closed")),
                _ => Ok(()),
            })
        });
    }

    /// Version, cipher suite and application protocol, once they are agreed on.
    pub(super) fn agreed(&self) -> io::Result<Agreement> {
        self.established(|connection| {
            let version = match connection.protocol_version() {
                Some(rustls::ProtocolVersion::TLSv1_2) => "TLSv1.2",
                _ => "TLSv1.3",
            };
            let suite = connection.negotiated_cipher_suite().and_then(|suite| suite.suite().as_str());
            Ok(Agreement {
                version,
                cipher: suite.unwrap_or_default().trim_start_matches("TLS13_"),
                alpn: connection.alpn_protocol().map(<[u8]>::to_vec),
            })
        })
    }

    /// The other side's certificates in DER form, its own first.
    pub(super) fn peer_certificates(&self) -> io::Result<Vec<Vec<u8>>> {
        self.established(|connection| {
            let chain = connection.peer_certificates().unwrap_or_default();
            Ok(chain.iter().map(|certificate| certificate.to_vec()).collect())
        })
    }
}

/// Result of a handshake.
pub(super) struct Agreement {
    pub(super) version: &'static str,
    pub(super) cipher: &'static str,
    pub(super) alpn: Option<Vec<u8>>,
}
