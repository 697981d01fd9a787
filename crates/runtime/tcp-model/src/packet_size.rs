//! The size of packets on links and in buffers, and the fragments of a large datagram.

/// Greatest packet on a link, with its headers: that of Ethernet.
pub const MTU_BYTES: usize = 1500;

const IP_HEADER_BYTES: usize = 20;

const UDP_HEADER_BYTES: usize = 8;

/// The size of a UDP socket's receive buffer, unless the program sets one.
pub const DEFAULT_BUFFER_BYTES: u32 = 128 * 1024;

/// Bytes that a datagram with this payload takes in a receive buffer.
#[inline]
pub fn buffered_size(payload_bytes: usize) -> usize {
    payload_bytes + 256
}

/// Number of IP fragments of a datagram with this payload.
pub fn fragments(payload_bytes: usize) -> usize {
    (payload_bytes + UDP_HEADER_BYTES).div_ceil(MTU_BYTES - IP_HEADER_BYTES)
}

/// Bytes that a datagram with this payload takes on a link.
pub fn datagram_size(payload_bytes: usize) -> usize {
    payload_bytes + UDP_HEADER_BYTES + fragments(payload_bytes) * IP_HEADER_BYTES
}

/// Probability that a datagram is lost, if each of its fragments is lost with probability `loss`.
pub fn datagram_loss(loss: f64, payload_bytes: usize) -> f64 {
    match fragments(payload_bytes) {
        // The formula would round `loss`.
        1 => loss,
        fragments => 1.0 - (1.0 - loss).powi(fragments as i32),
    }
}
