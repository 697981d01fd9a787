//! Notices when a program hashes the addresses of its nodes.
//!
//! Simulated addresses don't depend on the seed, so such a program builds the same ring in every run, and a
//! confidence interval over seeds leaves out the variation between rings. One run can't know whether that
//! matters. It only records the job's first address, and the commands that try several seeds compare those.

use std::net::SocketAddr;

use splay_model::departure::{Cause, Departure, DepartureKind};

use crate::natives::job::position_at;
use crate::vm::Ctx;

/// The length of `255.255.255.255:65535`.
const MAX_ADDRESS_BYTES: usize = 21;

/// Records a note if the text that the program hashes is the address of one of the job's nodes.
pub(in crate::natives) fn note_if_address(cx: &Ctx, hashed: &[u8]) {
    if hashed.len() > MAX_ADDRESS_BYTES || !hashed.first().is_some_and(u8::is_ascii_digit) {
        return;
    }
    let (Some(job), Ok(text)) = (&cx.job, str::from_utf8(hashed)) else { return };
    let Some(own) = job.lists.address(job.position) else { return };
    // Programs for the original SPLAY often hash `ip .. port`, without a separator.
    let unseparated = || {
        let ip = text.strip_suffix(own.port().to_string().as_str())?;
        Some(SocketAddr::new(ip.parse().ok()?, own.port()))
    };
    if text.parse().ok().or_else(unseparated).and_then(|address| position_at(cx, address)).is_none() {
        return;
    }
    cx.depart("hashed addresses", || {
        let first = job.lists.node(1);
        let text =
            format!("the program hashes its nodes' addresses, starting at {}:{}", first.ip, first.port);
        Departure::note(Cause::Program, text).of_kind(DepartureKind::HashedAddresses)
    });
}
