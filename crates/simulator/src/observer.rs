//! Observers of a running simulation. An observer gets the entries of the recording and data that the
//! recording leaves out, such as the fate of each packet. It cannot change the run.

use std::net::SocketAddr;

use splay_drivers::disk::FileLoss;
use splay_drivers::driver::{CallEvent, Cause};

use crate::entry::EntryKind;
pub use crate::steps::ConnectionId;
use crate::steps::NodeStep;
use crate::time::Time;

/// One observation.
#[derive(Debug, Clone, Copy)]
pub enum Observation<'a> {
    /// An entry of the recording. Its bytes are the concatenation of these parts. For packets the parts are:
    /// the change of a connection, if the entry is about one; both addresses; the payload.
    Entry {
        /// Virtual time.
        at: Time,
        /// Kind of the entry.
        kind: EntryKind,
        /// Position of the instance; 0: none.
        instance: u32,
        /// See [`EntryKind`].
        parts: &'a [&'a [u8]],
    },
    /// A packet between two nodes, and its fate.
    Packet(Packet<'a>),
    /// An instance closes its end of a connection. The recording leaves this out because it follows from the
    /// program.
    Closed {
        /// Virtual time.
        at: Time,
        /// Address of this end.
        from: SocketAddr,
        /// Address of the other end.
        to: SocketAddr,
        /// The other end sees a reset, because bytes were not read or the program asked for it.
        broken: bool,
    },
    /// A step of a node, if the simulation [follows them](crate::Simulation::follow_steps).
    Step(&'a NodeStep<'a>),
    /// An event of the remote call that a node's thread waits for, if the simulation follows steps.
    Call { at: Time, node: u32, thread: u64, event: CallEvent, cause: Cause },
    /// A crash or a power failure has undone a change to one of a node's files.
    FileLoss { at: Time, node: u32, loss: &'a FileLoss },
}

/// A datagram, or bytes of a stream.
#[derive(Debug, Clone, Copy)]
pub struct Packet<'a> {
    /// Time at which it is sent.
    pub left: Time,
    /// Position of the sender.
    pub from: u32,
    /// Position of the receiver; 0: no instance.
    pub to: u32,
    /// Time of arrival; `None`: it is lost. A retransmission of a stream is a packet of its own.
    pub arrives: Option<Time>,
    /// A fault lost, delayed, duplicated or changed it.
    pub faulted: bool,
    /// `None`: it is a datagram.
    pub connection: Option<ConnectionId>,
    /// Payload.
    pub bytes: &'a [u8],
}

/// Gets all observations in their order.
pub type Observer = Box<dyn FnMut(Observation<'_>)>;
