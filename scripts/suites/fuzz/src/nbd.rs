//! Bytes of an NBD client. No request may leave the disk, and the answer must not depend on the pieces in which they arrive.

use splay_services::nbd::protocol::{
    Abilities, Command, Config, Event, Export, Extent, Request, Session, Tls,
};

const DISK_BYTES: usize = 4096;

/// Structured replies, a context for extents, GO, and a write of two bytes.
pub const EXAMPLE: &[u8] = b"\0\0\0\x03IHAVEOPT\0\0\0\x08\0\0\0\0\
    IHAVEOPT\0\0\0\x0a\0\0\0\x1b\0\0\0\0\0\0\0\x01\0\0\0\x0fbase:allocation\
    IHAVEOPT\0\0\0\x07\0\0\0\x06\0\0\0\0\0\0\
    \x25\x60\x95\x13\0\0\0\x01a cookie\0\0\0\0\0\0\0\x10\0\0\0\x02ab";

pub fn feed(bytes: &[u8]) {
    assert_eq!(answer(bytes, usize::MAX), answer(bytes, 7));
}

fn answer(bytes: &[u8], piece_bytes: usize) -> Vec<u8> {
    let mut session = Session::new(Config { tls: Tls::Allowed, ..Config::default() });
    let mut disk = [0; DISK_BYTES];
    let abilities = Abilities {
        write: true,
        flush: true,
        trim: true,
        cache: true,
        extents: true,
        ..Abilities::default()
    };
    for piece in bytes.chunks(piece_bytes) {
        session.feed(piece);
        while let Some(event) = session.next_event().transpose() {
            match event {
                Ok(Event::Open { .. }) => {
                    session.opened(Export { size: DISK_BYTES as u64, abilities, ..Export::default() })
                }
                Ok(Event::Close) => {}
                Ok(Event::StartTls) => session.secured(),
                Ok(Event::Request(request)) => perform(&mut session, &mut disk, request),
                Ok(Event::End) | Err(_) => return session.unsent().to_vec(),
            }
        }
    }
    session.unsent().to_vec()
}

fn perform(session: &mut Session, disk: &mut [u8], request: Request) {
    let Request { offset, length, ticket, .. } = request;
    let part = &mut disk[offset as usize..][..length as usize];
    match request.command {
        Command::Read => assert!(session.reply_read(ticket, part)),
        Command::Write => {
            part.copy_from_slice(session.payload(&request));
            session.reply_done(ticket);
        }
        Command::Extents { .. } => {
            session.reply_extents(ticket, &[Extent { length: length.into(), hole: false, zero: false }])
        }
        _ => session.reply_done(ticket),
    }
}
