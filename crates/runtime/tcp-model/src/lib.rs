//! The timing of connections and of limited links. The simulator and the emulation on real sockets share this crate, so
//! that both follow one model. It has no clock, socket or random generator.

#![forbid(unsafe_code)]

pub mod byte_queue;
pub mod event_queue;
pub mod links;
pub mod packet_size;
pub mod shared_bytes;
pub mod tcp;

/// A time or a duration in nanoseconds.
pub type Nanos = u64;

/// Frees the memory of an empty queue that a long transfer has grown. A run has thousands of idle connections.
#[inline]
fn release_if_empty<T>(queue: &mut std::collections::VecDeque<T>) {
    const KEPT_ENTRIES: usize = 8;
    if queue.is_empty() && queue.capacity() > KEPT_ENTRIES {
        *queue = std::collections::VecDeque::new();
    }
}

/// The addresses of a queue's first entry, and of the place after its last.
#[inline]
fn ends_of<T>(queue: &std::collections::VecDeque<T>) -> [usize; 2] {
    let (front, back) = queue.as_slices();
    [front.as_ptr().addr(), if back.is_empty() { front } else { back }.as_ptr_range().end.addr()]
}
