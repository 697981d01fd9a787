//! The calls of `splay.observer`, which a worker makes in all of its instances at one instant.

use splay_scheduler::threads::ThreadId;

use crate::host::InstanceNumber;
use crate::vm::{Ctx, Stack};

/// A call that waits for the worker.
#[derive(Debug)]
pub struct Observation {
    /// The instance that observes.
    pub observer: InstanceNumber,
    pub thread: ThreadId,
    /// As for a remote call.
    pub call: Vec<u8>,
    pub encode: EncodeAnswer,
}

/// Encoded answer of an instance, or its error.
pub type Observed = Result<Vec<u8>, String>;

/// Encodes the value that the call gave in an instance. It is on top of the stack.
pub type EncodeAnswer = fn(&Ctx, Stack) -> Observed;
