//! Connects the simulated network to the [model of limited links](splay_tcp_model::links). Packets on a path without such a
//! link never get here, because their arrival is known when they are sent.

use splay_drivers::driver::Owner;
use splay_model::drops::DropCause;
use splay_tcp_model::links::{Exit, Flow, Outcome};
use splay_tcp_model::packet_size::datagram_size;
use splay_tcp_model::tcp::{Luck, Side};

use super::connections::ConnectionEnd;
use super::datagrams::Datagram;
use super::{Event, Fate, Network};
use crate::time::Time;

/// A packet on a path with limited links.
#[derive(Debug, Clone)]
pub(super) struct Parcel {
    pub(super) hosts: (Owner, Owner),
    /// A fault has lost, delayed, duplicated or changed it.
    pub(super) is_faulted: bool,
    pub(super) cargo: Cargo,
}

#[derive(Debug, Clone)]
pub(super) enum Cargo {
    /// A datagram, with the time at which it was sent.
    Datagram(Box<(Time, Datagram)>),
    /// A segment, which its connection knows by a ticket.
    Segment { number: u32, side: Side, ticket: u32, train: Option<Luck> },
}

impl Network {
    pub(super) fn send_over_links(&mut self, hosts @ (here, there): (Owner, Owner), datagram: Datagram) {
        let Some(model) = &mut self.model else { return };
        let (route, bytes) = (model.route(&mut self.links, hosts, 0), datagram_size(datagram.bytes.len()));
        let flow = Flow::of_datagram(here.0, there.0, &datagram.bytes);
        let parcel =
            Parcel { hosts, is_faulted: false, cargo: Cargo::Datagram(Box::new((self.now, datagram))) };
        self.links.send(self.now, route, flow, bytes, parcel);
    }

    /// Moves packets through the links, up to the time `until` or until one of them leaves.
    #[inline(never)]
    pub(super) fn advance_links(&mut self, until: Time) {
        let model = self.model.as_mut().expect("only a model has limited links");
        let mut cross = |Parcel { hosts: (here, there), is_faulted, cargo }: &mut Parcel| {
            let datagram = match cargo {
                Cargo::Datagram(sent) => &mut sent.1,
                Cargo::Segment { train, .. } => return model.cross(*here, *there, None, *train, is_faulted),
            };
            let crossing = model.cross(*here, *there, Some(&datagram.bytes), None, is_faulted)?;
            if model.corrupt(*here, *there, &mut datagram.bytes) {
                (datagram.mark, *is_faulted) = (None, true);
            }
            if crossing.copy.is_some() {
                self.ledger.count_copied();
            }
            Some(crossing)
        };
        let Some(Exit { at, outcome, is_copy, payload }) = self.links.advance(until, &mut cross) else {
            return;
        };
        self.now = at;
        match payload.cargo {
            Cargo::Segment { number, side, ticket, .. } => {
                let from = ConnectionEnd { number, side };
                self.drops.add(DropCause::TcpQueue, u64::from(outcome == Outcome::Overflowed));
                self.take_segment(from, ticket, outcome == Outcome::Arrived, payload.is_faulted);
            }
            Cargo::Datagram(sent) => {
                let (left, datagram) = *sent;
                if !is_copy {
                    let fate = Fate {
                        arrives: (outcome == Outcome::Arrived).then_some(at),
                        faulted: payload.is_faulted,
                    };
                    self.observe_since(left, payload.hosts, fate, None, &datagram.bytes);
                }
                match outcome {
                    Outcome::Arrived => self.handle(Event::Datagram(datagram)),
                    Outcome::Lost => self.count_drop(DropCause::Loss),
                    Outcome::Overflowed => self.count_drop(DropCause::of_full_queue(&datagram.bytes)),
                }
            }
        }
    }

    pub(super) fn datagrams_in_links(&self) -> impl Iterator<Item = &Datagram> {
        self.links.payloads().filter_map(|parcel| match &parcel.cargo {
            Cargo::Datagram(sent) => Some(&sent.1),
            Cargo::Segment { .. } => None,
        })
    }
}
