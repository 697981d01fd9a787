//! Steps of an instance: everything that begins a run of it or reaches its world. A simulated fault can begin between any two.

use std::net::IpAddr;
use std::path::Path;

/// One step of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step<'a> {
    /// It handles a timer that has expired.
    Timer,
    /// It handles bytes from the node at a position; 0: from no node.
    Receive(u32, &'a [u8]),
    /// It sends bytes to the node at a position.
    Send(u32, &'a [u8]),
    /// It changes the file with this name.
    File(FileChange, &'a Path),
    /// It has nothing more to do at this instant.
    Wait,
}

/// What happens to a remote call at its caller. Packets alone don't tell how long it waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallEvent {
    /// The call to this address waits for its turn, because too many others are under way.
    Queues(IpAddr),
    /// The request is about to be sent to this address.
    Begins(IpAddr),
    /// It is about to be sent again.
    Repeats,
    TimesOut,
    /// The caller has stopped waiting, for whatever reason.
    Ends,
}

/// A change of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileChange {
    /// Opens it for writing, which empties it.
    Create,
    /// Passes bytes to the operating system.
    Write,
    Sync,
    Rename,
    Remove,
}

/// The step that made an instance run: a [`Step::Receive`] or a [`Step::Timer`], numbered from 1 in the run. 0: none did.
pub type Cause = u64;
