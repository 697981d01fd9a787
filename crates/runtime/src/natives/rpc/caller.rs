//! Tells calls within a public job from those of outsiders. A caller adds the field `job` with a proof of the job's [`Perimeter`],
//! and the server checks it. Everywhere else, all callers are members: in a private job or run, the driver keeps the others out.

use std::net::SocketAddr;

use splay_drivers::driver::SocketId;
use splay_drivers::real::perimeter::Perimeter;

use crate::codec::{benc, llenc};
use crate::host::InstanceMode;
use crate::vm::Ctx;

/// Name of the field with the proof.
pub(super) const PROOF_FIELD: &[u8] = b"job";

/// Origin of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Origin {
    /// An instance of the same job.
    Member,
    #[default]
    Outsider,
}

#[inline]
fn public_perimeter(cx: &Ctx) -> Option<&Perimeter> {
    match cx.limited.get().then(|| cx.mode())? {
        InstanceMode::Sandboxed(sandbox) => sandbox.perimeter.as_deref().filter(|job| !job.is_private()),
        _ => None,
    }
}

impl Origin {
    /// Judges a call that has arrived at a socket.
    #[inline]
    pub fn of(cx: &Ctx, socket: SocketId, proof: Option<&[u8]>) -> Origin {
        let Some(perimeter) = public_perimeter(cx) else { return Origin::Member };
        let port = || cx.driver().local_address(socket).map(|address| address.port());
        let is_proven = proof.is_some_and(|proof| port().is_ok_and(|port| perimeter.is_proof(proof, port)));
        if is_proven { Origin::Member } else { Origin::Outsider }
    }
}

/// Adds the proof to an encoded dictionary, with or without a frame, if it goes to a machine of the job.
#[inline]
pub(super) fn add_proof(cx: &Ctx, to: SocketAddr, message: &mut Vec<u8>) {
    let Some(proof) = public_perimeter(cx).and_then(|perimeter| perimeter.proof_for_host(to)) else { return };
    let payload_bytes = llenc::unframed(message).len();
    let header_bytes = message.len() - payload_bytes;
    let mut field = Vec::new();
    benc::write_string(&mut field, PROOF_FIELD);
    benc::write_string(&mut field, &proof);
    let header = if header_bytes == 0 { String::new() } else { format!("{}\n", payload_bytes + field.len()) };
    message.splice(..=header_bytes, [header.as_bytes(), b"d", &field].concat());
}
