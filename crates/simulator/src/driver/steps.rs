//! The driver's part in following steps: turns calls of sockets into steps, and begins faults between them.
//!
//! A write is a step when bytes leave the buffer of its file. If a node takes fewer steps than a rule names,
//! the fault begins after that microsecond. A node that is paused at a step computes until it waits, and the
//! pause holds back the messages that it sends meanwhile.

use std::io;
use std::net::SocketAddr;

use splay_drivers::driver::{CallEvent, KnownMarks, LocalNetwork, Mark, Owner, SocketId, Step};
use splay_runtime::vm::Ctx;

use super::VirtualDriver;
use crate::addresses::position;
use crate::observer::{ConnectionId, Observation};
use crate::steps::streams::Direction;
use crate::steps::{NodeStep, ReachedFault, StepTracker};

impl VirtualDriver {
    /// Follows the steps of the nodes from this time on.
    pub(crate) fn step_tracker(&mut self) -> &mut StepTracker {
        self.steps.get_or_insert_default()
    }

    /// Handles a step that an instance is about to take. Returns it, if it counts.
    pub(super) fn begin_step<'a>(
        &mut self,
        owner: Owner,
        step: Step<'a>,
        connection: Option<ConnectionId>,
    ) -> Option<NodeStep<'a>> {
        // The key store has no disk, and is no node.
        let position = self.disk_position(owner)?;
        let has_unsynced_data =
            self.disks.borrow().get(position).is_some_and(|disk| disk.has_unsynced_data());
        let steps = self.steps.as_mut().filter(|steps| !steps.killed.contains(&owner))?;
        if step != Step::Wait {
            steps.running.insert(owner);
        }
        let step = steps.count(self.now, self.network.position(owner), step, connection, has_unsynced_data);
        if let Some(recorder) = &self.recorder {
            recorder.borrow_mut().observe(Observation::Step(&step));
        }
        for (rule, fault) in steps.faults_before(&step) {
            // The fault comes after the earlier steps, so their packets leave first.
            while self.network.holds_packets(owner) {
                self.network.release_packets(owner);
            }
            let provisional = if fault.kills() {
                steps.killed.insert(owner);
                Ctx::with_running(Ctx::kill_at_step);
                None
            } else {
                self.network.begin_fault(fault).ok()
            };
            steps.reached.push(ReachedFault { rule, provisional });
            self.reached_fault.set(true);
        }
        Some(step)
    }

    pub(super) fn observe_call(&self, owner: Owner, thread: u64, event: CallEvent) {
        let (Some(steps), Some(recorder)) = (&self.steps, &self.recorder) else { return };
        let node = self.network.position(owner);
        let call = Observation::Call { at: self.now, node, thread, event, cause: steps.cause };
        recorder.borrow_mut().observe(call);
    }

    /// Handles a step on a socket, given the position of its peer. `peer`: its address, unless the socket is connected.
    #[cold]
    pub(super) fn begin_socket_step<'a>(
        &mut self,
        socket: SocketId,
        peer: Option<SocketAddr>,
        step: impl FnOnce(u32) -> Step<'a>,
    ) -> Option<NodeStep<'a>> {
        let peer = peer.or_else(|| self.network.peer_address(socket).ok());
        let step = step(peer.map_or(0, |peer| position(peer.ip().to_canonical())));
        self.begin_step(self.network.owner_of(socket)?, step, self.network.connection_of(socket))
    }

    /// The direction in which a connection reads; `None`: the socket is none, or the driver follows no steps.
    #[inline]
    pub(super) fn incoming(&self, socket: SocketId) -> Option<Direction> {
        self.steps.as_ref()?;
        let canonical = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
        self.network.ends_of_connection(socket).map(|(local, peer)| (canonical(peer), canonical(local)))
    }

    /// Handles the step of reading from a connection. Observers see a receipt for each write in it. These share their number,
    /// because no fault can begin between them.
    #[cold]
    pub(super) fn begin_read(&mut self, socket: SocketId, direction: Direction, bytes: &[u8]) {
        let parts = self.step_tracker().streams.read(direction, bytes.len());
        let (first, mut rest) = bytes.split_at(parts[0]);
        let step = self.begin_socket_step(socket, Some(direction.0), |from| Step::Receive(from, first));
        let Some(step @ NodeStep { step: Step::Receive(from, _), .. }) = step else { return };
        let mut causes = vec![(rest.len(), step.cause)];
        for &length in &parts[1..] {
            let cause = self.step_tracker().begin_cause();
            let receipt = NodeStep { step: Step::Receive(from, &rest[..length]), cause, ..step };
            self.recorder
                .iter()
                .for_each(|recorder| recorder.borrow_mut().observe(Observation::Step(&receipt)));
            rest = &rest[length..];
            causes.push((rest.len(), cause));
        }
        self.step_tracker().streams.set_causes(direction, causes);
    }

    /// Handles the step of sending. Returns false if the instance is killed before it.
    #[inline]
    pub(super) fn may_send(&mut self, socket: SocketId, peer: Option<SocketAddr>, bytes: &[u8]) -> bool {
        self.steps.is_none() || {
            self.begin_socket_step(socket, peer, |to| Step::Send(to, bytes));
            !self.is_killed(socket)
        }
    }

    /// Whether a socket belongs to an instance that was killed at a step. Its calls have no effect.
    pub(super) fn is_killed(&self, socket: SocketId) -> bool {
        let Some(steps) = &self.steps else { return false };
        self.network.owner_of(socket).is_some_and(|owner| steps.killed.contains(&owner))
    }

    /// Handles the last step of all instances that have run.
    #[cold]
    pub(super) fn end_steps(&mut self) {
        let steps = self.step_tracker();
        steps.cause = 0;
        // Taking the set would allocate a new one at every instant.
        while let Some(owner) = self.step_tracker().running.pop_first() {
            self.begin_step(owner, Step::Wait, None);
        }
    }
}

impl LocalNetwork for VirtualDriver {
    fn send_marked(
        &mut self,
        socket: SocketId,
        data: &[u8],
        address: SocketAddr,
        mark: Mark,
    ) -> io::Result<usize> {
        if !self.may_send(socket, Some(address), data) {
            return Ok(data.len());
        }
        self.network.send_marked(socket, data, address, mark)
    }

    fn recv_marked(
        &mut self,
        socket: SocketId,
        known: KnownMarks,
        most: usize,
    ) -> Option<(Mark, usize, SocketAddr)> {
        let bytes = self.network.next_datagram(socket)?.1.to_vec();
        let received @ (_, _, peer) = self.network.recv_marked(socket, known, most)?;
        self.begin_socket_step(socket, Some(peer), |from| Step::Receive(from, &bytes));
        Some(received)
    }

    fn is_drained(&self, socket: SocketId) -> bool {
        self.network.is_drained(socket)
    }
}
