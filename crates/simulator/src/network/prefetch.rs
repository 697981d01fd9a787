//! Prefetches the sockets of the instances that run next. Nothing here changes a run.

use slab::Slab;
use smallvec::SmallVec;
use splay_drivers::driver::Trigger;
use splay_drivers::driver::{Coming, Owner, SocketId};
use splay_runtime::vm::raw::prefetch::{fetch, fetch_bytes};
use splay_scheduler::calendar::PREFETCH_BATCH;

use super::datagrams::Datagram;
use super::ports::Ports;
use super::socket::Socket;
use super::{Event, HostId, Network};

/// The processor fetches the rest of a longer payload by itself.
const MAX_FETCHED_BYTES: usize = 1024;

impl Network {
    /// See [`splay_drivers::driver::Driver::prefetch`].
    #[inline]
    pub(crate) fn prefetch(&mut self, coming: &mut Coming) {
        if !coming.timers.is_empty() {
            fetch_sockets(
                &self.ports,
                &self.sockets,
                coming.timers.iter().map(|owner| self.hosts.host_of(*owner)),
            );
        }
        if self.events.has_coming() {
            self.add_receivers(&mut coming.receivers);
        }
    }

    #[inline(never)]
    fn add_receivers(&mut self, receivers: &mut Vec<(Owner, Trigger)>) {
        let mut datagrams = SmallVec::<(HostId, &[u8]), { 2 * PREFETCH_BATCH }>::new();
        self.events.coming(|event| {
            if let Event::Datagram(Datagram { at: Some(host), bytes, .. }) = event {
                fetch(&bytes[..bytes.len().min(MAX_FETCHED_BYTES)]);
                datagrams.push((*host, bytes));
            }
        });
        fetch_sockets(&self.ports, &self.sockets, datagrams.iter().map(|(host, _)| *host));
        receivers.extend(datagrams.iter().filter_map(|(host, bytes)| {
            let socket = self.sockets.get(self.ports.first_sockets(*host).next()?.0 as usize)?;
            Some((socket.owner, Trigger::of_datagram(bytes)))
        }));
    }
}

#[inline(never)]
fn fetch_sockets(ports: &Ports, sockets: &Slab<Socket>, hosts: impl Iterator<Item = HostId> + Clone) {
    hosts.clone().for_each(|host| ports.prefetch(host));
    hosts.flat_map(|host| ports.first_sockets(host)).for_each(|id| fetch_socket(sockets, id));
}

/// A look-up in the slab would wait for the socket.
#[inline]
pub(super) fn fetch_socket(sockets: &Slab<Socket>, id: SocketId) {
    if let Some(first) = sockets.get(0) {
        fetch_bytes((&raw const *first).addr() + id.0 as usize * size_of::<Socket>(), size_of::<Socket>());
    }
}
