//! Counts the datagrams that the kernel has dropped because a socket's receive buffer was full.

use std::os::fd::AsRawFd;

use splay_model::drops::DropCause;

use super::RealDriver;
use crate::driver::SocketId;

/// A buffer only overflows when it's full, so the kernel is asked once this much has been read from it, and when it's closed.
const CHECK_BYTES: u32 = 128 << 10;

/// About what the kernel charges for a datagram besides its payload.
const OVERHEAD_BYTES: u32 = 768;

/// `SO_MEMINFO` returns an array of counters, of which the drops are the ninth.
const SO_MEMINFO: libc::c_int = 55;
type MemoryInfo = [u32; 9];

#[derive(Debug, Default)]
pub(super) struct Overflows {
    counted: u32,
    read_bytes: u32,
}

impl RealDriver {
    #[inline]
    pub(super) fn note_received(&mut self, socket: SocketId, bytes: usize) {
        let overflows = self.sockets[socket.0 as usize].overflows.get_or_insert_default();
        overflows.read_bytes += bytes as u32 + OVERHEAD_BYTES;
        if overflows.read_bytes >= CHECK_BYTES {
            self.count_overflows(socket);
        }
    }

    pub(super) fn count_overflows(&mut self, socket: SocketId) {
        let Some(super::Socket { descriptor, overflows: Some(overflows), .. }) =
            self.sockets.get_mut(socket.0 as usize)
        else {
            return;
        };
        let (mut info, mut length) = (MemoryInfo::default(), size_of::<MemoryInfo>() as libc::socklen_t);
        // SAFETY: the descriptor is open, and the pointer and the length describe `info`.
        let status = unsafe {
            libc::getsockopt(
                descriptor.as_raw_fd(),
                libc::SOL_SOCKET,
                SO_MEMINFO,
                info.as_mut_ptr().cast(),
                &raw mut length,
            )
        };
        overflows.read_bytes = 0;
        if let (0, [.., dropped]) = (status, info) {
            self.drops.add(DropCause::ReceiveBuffer, dropped.wrapping_sub(overflows.counted).into());
            overflows.counted = dropped;
        }
    }
}
