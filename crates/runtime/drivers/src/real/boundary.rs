//! Who belongs to a job on a testbed or to a local run, in the terms that one socket needs.
//!
//! Members recognize each other by a proof, which the driver adds to what a program sends and removes from what it receives.
//! `streams.rs` does that for TCP, and `datagrams.rs` for UDP. Programs and the emulated network never see a proof.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use super::local_run::LocalRun;
use super::perimeter::{Perimeter, Proof};
use crate::driver::{SocketId, Transport};

/// What the instances of a worker belong to.
#[derive(Debug, Clone)]
pub enum Boundary {
    Job(Arc<Perimeter>),
    /// A private run. A public one has no boundary.
    Run(Arc<LocalRun>),
}

impl Boundary {
    /// Makes the boundary of a new local run, with a new key.
    pub fn of_local_run() -> Boundary {
        Boundary::Run(Arc::new(LocalRun::new()))
    }

    /// A datagram to a group would leave without a proof.
    pub(super) fn check_recipient(&self, to: SocketAddr) -> io::Result<()> {
        if to.ip().to_canonical().is_multicast() && self.is_private() {
            return Err(needs_public("multicast"));
        }
        Ok(())
    }

    pub(super) fn is_private(&self) -> bool {
        match self {
            Boundary::Job(perimeter) => perimeter.is_private(),
            Boundary::Run(_) => true,
        }
    }

    /// Returns the proof that an address expects. Other addresses must never get one.
    pub(super) fn proof_for(&self, transport: Transport, to: SocketAddr) -> Option<Proof> {
        match self {
            Boundary::Job(perimeter) => perimeter.proof_for_node(to),
            Boundary::Run(run) => run.proof_for(transport, to),
        }
    }

    /// Whether `proof` is a member's proof for a port of this machine.
    pub(super) fn is_proof(&self, proof: &[u8], port: u16) -> bool {
        match self {
            Boundary::Job(perimeter) => perimeter.is_proof(proof, port),
            Boundary::Run(run) => is_same(proof, run.key()),
        }
    }
}

/// The state that all sockets of a worker share.
pub(super) struct Admission {
    pub boundary: Boundary,
    /// Holds a datagram together with its header. Copying a small datagram costs less than `sendmsg` and `recvmsg` do.
    pub scratch: Box<[u8]>,
    /// Connections that were established since the last poll, and may still owe their proofs.
    pub connected: Vec<SocketId>,
    pub has_ignored_outsiders: bool,
}

impl Admission {
    pub fn new(boundary: Boundary) -> Admission {
        let scratch = vec![0; usize::from(u16::MAX)].into();
        Admission { boundary, scratch, connected: Vec::new(), has_ignored_outsiders: false }
    }
}

/// Compares secrets in a time that doesn't depend on their bytes.
pub(super) fn is_same(one: &[u8], other: &[u8]) -> bool {
    let difference = one.iter().zip(other).fold(0, |difference, (a, b)| difference | (a ^ b));
    one.len() == other.len() && std::hint::black_box(difference) == 0
}

/// The error for something that only a public run or job can do.
pub(super) fn needs_public(what: &str) -> io::Error {
    io::Error::other(format!("{what} needs --public"))
}
