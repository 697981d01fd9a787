//! Prefetches the sockets of the instances that run next. Nothing here changes a run.

use smallvec::SmallVec;
use splay_runtime::driver::{Coming, Owner};
use splay_runtime::scheduler::calendar::PREFETCH_BATCH;
use splay_runtime::vm::prefetch::{fetch, fetch_bytes};

use super::socket::Socket;
use super::{Event, HostId, Network};

impl Network {
    /// See [`splay_runtime::driver::Driver::prefetch`].
    #[inline]
    pub(crate) fn prefetch(&mut self, coming: &mut Coming) {
        let mut hosts = SmallVec::<[HostId; 2 * PREFETCH_BATCH]>::new();
        self.events.coming(|event| {
            if let Event::Datagram(datagram) = event {
                fetch_bytes(datagram.bytes.as_ptr().addr(), datagram.bytes.len().min(1024));
                hosts.extend(datagram.at);
            }
        });
        if !hosts.is_empty() {
            self.prefetch_sockets(hosts.iter().copied());
            coming.receivers.extend(hosts.iter().filter_map(|host| self.owner_of_sockets(*host)));
        }
        self.prefetch_sockets(coming.timers.iter().map(|owner| self.hosts.host_of(*owner)));
    }

    #[inline]
    fn prefetch_sockets(&self, hosts: impl Iterator<Item = HostId> + Clone) {
        hosts.clone().for_each(|host| self.ports.prefetch(host));
        for id in hosts.flat_map(|host| self.ports.first_sockets(host)) {
            self.sockets.get(id.0 as usize).into_iter().for_each(fetch::<Socket>);
        }
    }

    fn owner_of_sockets(&self, host: HostId) -> Option<Owner> {
        Some(self.sockets.get(self.ports.first_sockets(host).next()?.0 as usize)?.owner)
    }
}
