//! Counters of an instance, and of all instances of a worker.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustc_hash::FxHashSet;
use splay_drivers::driver::Driver;
use splay_model::NodeLists;
use splay_model::departure::{Cause, Departure};
use splay_model::processor::CpuModel;

use super::checks::CheckTotals;
use super::layers::LayerTotals;
use super::traffic::TrafficTable;
use crate::host::{Event, EventKind, Sample, SentTraffic};
use crate::vm::WorkerActivity;
use crate::vm::inspection::observation::Observation;
use crate::vm::raw::node_value::HostTable;
use crate::vm::reporting::kinds::KindTable;

const IGNORED_OUTSIDERS: &str =
    "the instances ignored traffic from another program; --public would let it in";

#[derive(Debug, Default)]
pub struct InstanceCounters {
    /// Payload bytes sent on all sockets.
    pub sent_bytes: Cell<u64>,
    /// Payload bytes received.
    pub received_bytes: Cell<u64>,
    /// The low halves of the counts of sent messages and of bytes on the wire. An instance's context has no room for the high
    /// halves, which are in its rare part.
    pub(super) sent: [Cell<u32>; 2],
    /// Open TCP sockets, also those of libraries.
    pub tcp_sockets: Cell<u32>,
    /// Open UDP sockets.
    pub udp_sockets: Cell<u32>,
    /// Threads that have returned.
    pub ended: Cell<u64>,
    /// Passes of the scheduler.
    pub passes: Cell<u64>,
}

/// Counters, flags and data that all instances of a worker share.
#[derive(Debug, Default)]
pub struct WorkerTotals {
    /// Each wait of a thread brings a full collection. Tests find objects that nothing keeps alive in this way.
    pub collects_at_waits: bool,
    /// This is a copy of the process that only looks at the instances, and whose collectors are stopped.
    pub(crate) is_in_copy: Cell<bool>,
    /// In a simulation, the seed that decides the order of `pairs`.
    pub table_seed: Cell<u64>,
    /// Instances that a simulation has opened so far, including restarts.
    pub(crate) simulated_instances: Cell<u32>,
    /// In a simulation, the nodes that have ended and haven't started again.
    pub(crate) stopped: RefCell<FxHashSet<u32>>,
    /// How often each node has come back after being offline.
    pub(crate) returns: RefCell<BTreeMap<u32, u32>>,
    /// Tables that the instances have for the entries of their node lists.
    pub listed_nodes: Cell<u64>,
    pub(crate) layers: LayerTotals,
    /// Topics of the warnings so far.
    pub warned: RefCell<Vec<String>>,
    /// The worker collects the states that instances expose, for global checks or for an exploration.
    pub collects_states: Cell<bool>,
    /// The host stores no views, so their links need not be read.
    pub discards_views: Cell<bool>,
    pub(crate) checks: CheckTotals,
    /// Driver's time from which verdicts count; `None`: they count at once.
    pub judge_after: Cell<Option<Duration>>,
    /// The probabilities that `--loss` drops a packet, and one that follows a dropped one.
    pub configured_loss: Cell<[f64; 2]>,
    /// `None`: all nodes have to keep their deadlines.
    pub core: RefCell<Option<splay_model::script::Core>>,
    pub(crate) cpu_model: Cell<CpuModel>,
    /// Some instance has had work for its processor.
    pub spends: Cell<bool>,
    /// The CPU time that all instances have been charged.
    pub(crate) cpu: Cell<Duration>,
    /// Instances announce their steps to the driver.
    pub follows_steps: Cell<bool>,
    /// Traffic and calls, which other OS threads read.
    pub activity: Arc<WorkerActivity>,
    /// Main chunks that have begun.
    pub begun: Cell<u64>,
    /// Samples of `splay.measure` that have not been reported.
    pub samples: RefCell<Vec<Sample>>,
    /// Ends of calls that were traced; `None`: calls are not traced.
    pub traced_calls: Cell<Option<u64>>,
    /// Lists with the nodes of the job that are live according to the churn schedule; `None`: there is no churn.
    pub live_lists: RefCell<Option<NodeLists>>,
    /// Calls of observers (`splay.observer`) that the worker has not made.
    pub observations: RefCell<Vec<Observation>>,
    /// The kinds of messages, with the counts of the instances that have ended.
    pub(crate) kinds: RefCell<KindTable>,
    pub(crate) traffic: RefCell<TrafficTable>,
    /// The hosts of node values.
    pub(crate) hosts: RefCell<HostTable>,
    /// Microseconds to add to the machine's clock for programs.
    pub clock_offset_us: Cell<i64>,
    /// The start of the job, for instances that were loaded before it was known.
    pub(crate) job_start_us: Cell<u64>,
    /// The instance whose program read a clock last, and when that turn began.
    pub(crate) clock_reader: Cell<Option<(crate::host::InstanceNumber, Duration)>>,
    /// The same for a simulation's `os.clock`.
    pub(crate) timer_reader: Cell<Option<(crate::host::InstanceNumber, Duration)>>,
    /// In a simulation, when each workload of `splay.load` ends its warm-up, by its name and the length of the warm-up.
    pub(crate) warm_ups: Mutex<BTreeMap<(String, Duration), Duration>>,
    /// On real sockets, the folder in which each instance has a folder for its journals; `None`: they're in the current one.
    pub journal_folders: RefCell<Option<PathBuf>>,
    /// The running instance is inside a set-up function.
    pub(crate) is_setting_up: Cell<bool>,
    /// See [`WorkerTotals::extension`].
    pub(crate) extensions: RefCell<Vec<Rc<dyn Any>>>,
}

impl WorkerTotals {
    /// The state that a native module keeps for all instances of the worker, made at the first use.
    #[inline]
    pub(crate) fn extension<T: Default + 'static>(&self) -> Rc<T> {
        let found = self.extensions.borrow().iter().find_map(|known| known.clone().downcast().ok());
        found.unwrap_or_else(|| {
            let made = Rc::new(T::default());
            self.extensions.borrow_mut().push(made.clone());
            made
        })
    }

    /// Reports the messages of the instances that have ended since the last call.
    pub(in crate::vm) fn report_counts(
        &self,
        at: Duration,
        driver: &mut dyn Driver,
        sink: &mut dyn FnMut(Event),
    ) {
        self.report_traffic(at, driver, sink);
        let kinds = self.kinds.borrow_mut().take_counts();
        if !kinds.is_empty() {
            sink(Event { at, what: EventKind::Counted { kinds } });
        }
    }

    /// Returns whether this is the first warning about a topic.
    pub(crate) fn is_new_topic(&self, topic: &str) -> bool {
        let mut warned = self.warned.borrow_mut();
        let is_new = warned.iter().all(|known| known != topic);
        warned.extend(is_new.then(|| topic.to_owned()));
        is_new
    }

    /// Reports what the instances have sent, and what the driver has dropped.
    pub(crate) fn report_traffic(&self, at: Duration, driver: &mut dyn Driver, sink: &mut dyn FnMut(Event)) {
        let (mut rows, drops) = (self.traffic.borrow_mut().take(&self.kinds.borrow()), driver.take_drops());
        for (cause, packets) in drops.iter() {
            rows.push(SentTraffic {
                group: String::new(),
                kind: cause.metric(),
                messages: packets as i64,
                bytes: 0,
            });
        }
        for text in drops.iter().filter_map(|(cause, _)| cause.warning()).chain(driver.warnings()) {
            if self.is_new_topic(text) {
                sink(Event::warning(0, at, text.to_owned()));
            }
        }
        if driver.has_ignored_outsiders() && self.is_new_topic(IGNORED_OUTSIDERS) {
            let departure = Box::new(Departure::note(Cause::Request, IGNORED_OUTSIDERS));
            sink(Event { at, what: EventKind::Departure { instance: 0, departure } });
        }
        if !rows.is_empty() {
            sink(Event { at, what: EventKind::Sent { rows } });
        }
    }

    pub fn report_samples(&self, sink: &mut dyn FnMut(Event)) {
        let samples = self.samples.take();
        if let Some(&Sample { at, .. }) = samples.last() {
            sink(Event { at, what: EventKind::Measured { samples } });
        }
    }
}

/// Adds to a counter.
pub fn add(counter: &Cell<u64>, n: u64) {
    counter.set(counter.get().wrapping_add(n));
}
