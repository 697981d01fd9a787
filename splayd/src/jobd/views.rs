//! Reads the global `view` of instances on request, and collects views until they are sent.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use serde_bytes::ByteBuf;
use splay_model::view::{FieldError, MAX_VIEW_BYTES, View};
use splay_protocol::session::InstanceView;
use splay_runtime::worker::Worker;

use super::reports::ReportWriter;
use crate::clock::local_us;

/// Views are sent when they reach this size.
const BATCH_BYTES: usize = 256 << 10;

/// Views are sent when the first one reaches this age.
const MAX_AGE: Duration = Duration::from_millis(100);

/// Time for reading views at once: meanwhile no instance of the worker runs.
const SLICE: Duration = Duration::from_millis(5);

/// An instance whose fields take longer is only read again when it ends.
const SLOW: Duration = Duration::from_millis(50);

/// Views that wait to be sent.
#[derive(Debug, Default)]
pub struct ViewBuffer {
    views: Vec<InstanceView>,
    bytes: usize,
    since: Option<Instant>,
    /// Positions and fields whose troubles were returned.
    told: BTreeSet<(u32, String)>,
}

impl ViewBuffer {
    /// Adds a view. Returns its troubles that are new.
    pub fn add(&mut self, position: u32, at_us: u64, mut view: View) -> Vec<FieldError> {
        let mut text = json(&view);
        if text.len() > MAX_VIEW_BYTES {
            let message = format!("{} bytes as JSON; on a testbed {MAX_VIEW_BYTES} are allowed", text.len());
            view = View { id: view.id, size: view.size, bits: view.bits, ..View::default() };
            view.troubles.push(FieldError { field: "links".to_owned(), message });
            text = json(&view);
        }
        if text.len() <= MAX_VIEW_BYTES {
            self.since = self.since.or_else(|| Some(Instant::now()));
            self.bytes += text.len();
            self.views.push(InstanceView { position, at_us, view: ByteBuf::from(text) });
        }
        view.troubles.retain(|trouble| self.told.insert((position, trouble.field.clone())));
        view.troubles
    }

    /// Time at which the views must be sent.
    pub fn flush_at(&self) -> Option<Instant> {
        self.since.map(|since| since + MAX_AGE)
    }

    /// Returns the views if it is time to send them.
    pub fn take_due(&mut self) -> Option<Vec<InstanceView>> {
        let due = self.flush_at().is_some_and(|at| at <= Instant::now()) || self.bytes >= BATCH_BYTES;
        if due { self.take() } else { None }
    }

    /// Returns all views, or `None` if there are none.
    pub fn take(&mut self) -> Option<Vec<InstanceView>> {
        (self.since, self.bytes) = (None, 0);
        let views = std::mem::take(&mut self.views);
        (!views.is_empty()).then_some(views)
    }
}

fn json(view: &View) -> Vec<u8> {
    serde_json::to_vec(view).expect("plain data always has a JSON form")
}

/// Reads the views of running instances, some at a time.
#[derive(Debug, Default)]
pub struct Look {
    /// Positions to read.
    ahead: VecDeque<u32>,
    /// Numbers of instances that are too slow.
    slow: BTreeSet<u64>,
}

impl Look {
    /// Reads all running instances from now on.
    pub fn begin(&mut self, reports: &ReportWriter) {
        let running = reports.instances.iter().filter(|(_, instance)| instance.started);
        self.ahead = running.map(|(position, _)| *position).collect();
    }

    pub fn is_over(&self) -> bool {
        self.ahead.is_empty()
    }

    /// Reads the next instances.
    pub fn go_on(&mut self, worker: &Worker, reports: &std::cell::RefCell<ReportWriter>) {
        let began = Instant::now();
        while began.elapsed() < SLICE {
            let Some(position) = self.ahead.pop_front() else { break };
            let number = reports.borrow().instances.get(&position).map(|instance| instance.number);
            let Some(number) = number.filter(|number| !self.slow.contains(number)) else { continue };
            let before = Instant::now();
            let view = worker.view(position);
            if before.elapsed() > SLOW {
                self.slow.insert(number);
            }
            if let Some(view) = view {
                reports.borrow_mut().add_view(position, local_us(), view);
            }
        }
        if self.ahead.is_empty() {
            reports.borrow_mut().flush_views();
        }
    }
}

#[cfg(test)]
mod tests {
    use splay_model::view::{Link, Peer, RingId};

    use super::*;

    fn linked(links: usize) -> View {
        let link =
            |port| Link { to: Peer { ip: "10.0.0.1".into(), port, id: None }, label: None, kind: None };
        View {
            id: Some(RingId::Number(7.0)),
            links: Some((0..links).map(|port| link(port as u16)).collect()),
            ..View::default()
        }
    }

    #[test]
    fn views_go_out_together() {
        let mut buffer = ViewBuffer::default();
        assert!(buffer.flush_at().is_none() && buffer.take().is_none());
        assert!(buffer.add(3, 5, linked(1)).is_empty());
        assert!(buffer.add(4, 6, linked(2)).is_empty());
        assert!(buffer.take_due().is_none(), "they wait for others");
        let views = buffer.take().expect("two views");
        assert_eq!(
            views.iter().map(|view| (view.position, view.at_us)).collect::<Vec<_>>(),
            [(3, 5), (4, 6)]
        );
        assert_eq!(serde_json::from_slice::<View>(&views[1].view).expect("a view"), linked(2));
        assert!(buffer.flush_at().is_none());
    }

    #[test]
    fn long_views_lose_their_links_and_troubles_are_told_once() {
        let mut buffer = ViewBuffer::default();
        let troubles = buffer.add(3, 5, linked(2000));
        assert_eq!(troubles.len(), 1);
        assert!(troubles[0].to_string().starts_with("view.links: "), "{}", troubles[0]);
        assert!(buffer.add(3, 6, linked(2000)).is_empty());
        assert_eq!(buffer.add(4, 6, linked(2000)).len(), 1);
        let views = buffer.take().expect("views");
        let view: View = serde_json::from_slice(&views[0].view).expect("a view");
        assert_eq!((view.id, view.links), (Some(RingId::Number(7.0)), None));
    }
}
