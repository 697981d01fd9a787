//! One worker: a driver, the instances that live on it, and the loop that runs them. An instance
//! never leaves its worker.

mod execution;
mod global_checks;
mod instances;
mod judges;
mod lookahead;
mod offline;
mod orders;
mod processor;
mod prompt;
mod queues;
mod rounds;
mod selection;
mod spawn;
mod state_budget;
mod watcher;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rustc_hash::FxHashMap;
use splay_drivers::driver::{Driver, Owner, Wake};
use splay_model::processor::CpuModel;
use splay_scheduler::calendar::Calendar;
use splay_scheduler::share::CpuShare;

use crate::fork::{self, SingleThread};
use crate::host::{EndReason, Event, InstanceNumber, ResourceUsage, WorkerConfig};
pub use crate::vm::{ActivitySnapshot, Halt, Tuning, WorkerActivity, WorkerLoad};
use crate::vm::{Instance, Setup, SharedState, Watchdog, WorkerTotals};
use execution::defer;
use global_checks::ExposedStates;
use lookahead::Lookahead;
use offline::OfflineNode;
pub use orders::{ScenarioEngine, apply};
use processor::UnchargedRuns;
use rounds::Rounds;
pub use selection::{CONDITIONS_CHECK, Selection};
pub use spawn::{NewWorker, SpawnedWorker, spawn};
use watcher::Watch;
pub use watcher::{LookPlan, Reading, StateWatcher};

/// Longest time that samples of `splay.measure` wait for others, to be reported together.
const SAMPLE_DELAY: Duration = Duration::from_millis(100);

/// On real sockets, a report of traffic covers about this time.
const TRAFFIC_PERIOD: Duration = Duration::from_millis(10);

const NO_DEADLINE: u64 = u64::MAX;

/// Result of [`Worker::step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepResult {
    /// Something ran, or the time given has passed.
    Progress,
    /// Another OS thread woke the worker.
    Woken,
    /// Instances wait, but nothing can wake them.
    Idle,
    /// No instance is left.
    Empty,
}

/// Each event reads one, so it lies within a cache line.
#[repr(align(32))]
struct InstanceSlot {
    instance: Option<Instance>,
    number: InstanceNumber,
    queued: bool,
    /// Its start has not been reported yet.
    start_unreported: bool,
    /// Valid entry of the deadlines, in nanoseconds.
    deadline: u64,
    /// The host has suspended it.
    suspended: bool,

    /// A fault has changed its simulated machine.
    is_faulty: bool,
    /// `None`: its processor has never been limited, busy or paused.
    throttle: Option<Box<Throttle>>,
}

#[derive(Default)]
struct Throttle {
    /// Its processor has unfinished work.
    has_work: bool,
    /// The time at which a core becomes free; zero: one is free.
    works_until: Duration,
    /// The wakes that have gone ahead of the next `cpu.spend`.
    wakes_ahead: u32,
    /// CPU share, if it is limited.
    share: Option<CpuShare>,
    /// Wakes that arrived during a pause.
    deferred_wakes: VecDeque<Wake>,
    /// The instance had something to run while it was suspended.
    missed_run: bool,
}

impl InstanceSlot {
    #[inline]
    fn share(&self) -> Option<&CpuShare> {
        self.throttle.as_ref()?.share.as_ref()
    }

    /// Time before which it does not run, because of its work or its CPU share.
    #[inline]
    fn rests_until(&self) -> Option<Duration> {
        let Throttle { works_until, share, .. } = self.throttle.as_deref()?;
        Some(share.as_ref().map_or(*works_until, |share| share.paused_until().max(*works_until)))
    }

    fn is_interrupted(&self) -> bool {
        self.instance.as_ref().is_some_and(|instance| instance.context().is_interrupted())
    }

    fn throttle(&mut self) -> &mut Throttle {
        self.throttle.get_or_insert_default()
    }
}

/// Runs instances over one driver, on one OS thread.
pub struct Worker {
    driver: Rc<RefCell<Box<dyn Driver>>>,
    /// Time is virtual: it moves only while the driver is polled.
    is_virtual: bool,
    sink: Rc<RefCell<dyn FnMut(Event)>>,
    watchdog: Option<Watchdog>,
    slots: Vec<InstanceSlot>,
    by_number: FxHashMap<InstanceNumber, u32>,
    offline: FxHashMap<InstanceNumber, OfflineNode>,
    runnable: VecDeque<u32>,
    rounds: Rounds,
    deadlines: Calendar<u32>,
    wakes: Vec<Wake>,
    live: usize,
    /// Running instance, and the start of its run. The clock is read only when another instance runs.
    running: Option<u32>,
    since: Duration,
    traffic_due: Duration,
    uncharged: UnchargedRuns,
    exposed: ExposedStates,
    lookahead: Box<Lookahead>,
    watch: Option<Box<Watch>>,
    totals: Rc<WorkerTotals>,
    /// Time at which waiting samples are reported; `None`: none was waiting.
    samples_due: Option<Duration>,
    activity: Arc<WorkerActivity>,
    halt: Halt,
    /// `None`: every instance has its own Lua state.
    sharing: Option<Tuning>,
    /// State that instances share, from the first of them on.
    shared: Option<Rc<SharedState>>,
    /// That of the last instance that was opened.
    setup: Option<Rc<Setup>>,
}

impl Worker {
    /// Makes a worker without instances. `sink` receives every [`Event`], on the worker's OS thread.
    pub fn new(driver: Box<dyn Driver>, config: WorkerConfig, sink: Box<dyn FnMut(Event)>) -> Worker {
        Worker::with_activity(driver, config, sink, Arc::default())
    }

    fn with_activity(
        driver: Box<dyn Driver>,
        config: WorkerConfig,
        sink: Box<dyn FnMut(Event)>,
        activity: Arc<WorkerActivity>,
    ) -> Worker {
        let halt = Halt::default();
        let watchdog = config.slice.and_then(|slice| {
            Watchdog::start(slice, activity.clone(), halt.clone())
                .inspect_err(
                    |error| tracing::warn!(%error, "no watchdog: endless loops won't be interrupted"),
                )
                .ok()
        });
        Worker {
            is_virtual: driver.is_virtual(),
            driver: Rc::new(RefCell::new(driver)),
            sink: Rc::new(RefCell::new(sink)),
            watchdog,
            slots: Vec::new(),
            by_number: FxHashMap::default(),
            offline: FxHashMap::default(),
            runnable: VecDeque::new(),
            rounds: Rounds::default(),
            deadlines: Calendar::default(),
            wakes: Vec::new(),
            live: 0,
            running: None,
            since: Duration::ZERO,
            traffic_due: Duration::ZERO,
            uncharged: UnchargedRuns::default(),
            exposed: ExposedStates::default(),
            watch: None,
            lookahead: Box::default(),
            totals: Rc::new(WorkerTotals {
                activity: activity.clone(),
                collects_at_waits: std::env::var_os("SPLAY_COLLECT_AT_WAITS").is_some(),
                ..WorkerTotals::default()
            }),
            samples_due: None,
            activity,
            halt,
            sharing: None,
            shared: None,
            setup: None,
        }
    }

    /// Lets the instances started from now on share one Lua state, except those in the sandbox or with a
    /// memory limit. Many instances then take less time and memory. The driver's time must be virtual.
    pub fn share_lua_state(&mut self, tuning: Tuning) {
        self.sharing = Some(tuning);
    }

    /// Keeps the shared state from compiling by itself, for the sake of tools that look at instructions or local variables.
    pub fn keep_interpreter(&mut self) {
        self.sharing.iter_mut().for_each(|tuning| tuning.automatic_jit = false);
        self.shared.iter().for_each(|shared| shared.keep_interpreter());
    }

    /// Sets what resumes and messages cost the instances that start from now on. The driver's time must be virtual.
    pub fn set_cpu_model(&mut self, model: CpuModel) {
        self.totals.cpu_model.set(model);
    }

    /// Reports the steps of remote calls from now on: [`EventKind::Call`].
    pub fn trace_calls(&mut self) {
        self.totals.traced_calls.set(Some(0));
    }

    /// Lets all instances announce their [steps](splay_drivers::driver::Step) to the driver from now on.
    pub fn follow_steps(&mut self) {
        if !self.totals.follows_steps.replace(true) {
            self.slots.iter().filter_map(|slot| slot.instance.as_ref()).for_each(Instance::follow_steps);
        }
    }

    /// Pauses the watchdog for [`fork::with_single_thread`], whose result is the inner one. The outer one fails if the watchdog
    /// cannot start again.
    pub fn with_single_thread<T>(
        &mut self,
        body: impl FnOnce(&SingleThread) -> io::Result<T>,
    ) -> io::Result<io::Result<T>> {
        let call = || fork::with_single_thread(body);
        match &mut self.watchdog {
            Some(watchdog) => watchdog.pause_for(call),
            None => Ok(call()),
        }
    }

    /// Corrects the clock that programs see by adding microseconds to the machine's.
    pub fn set_clock_offset(&self, offset_us: i64) {
        self.totals.clock_offset_us.set(offset_us);
    }

    /// Reports the traffic since the last call, with this time since 1970. A worker on real sockets does so by itself.
    pub fn report_traffic(&self, at: Duration) {
        self.totals.report_traffic(at, &mut **self.driver.borrow_mut(), &mut *self.sink.borrow_mut());
    }

    /// The CPU time of all instances since the start. In virtual time, only explicit costs count.
    pub fn cpu_time(&self) -> Duration {
        let slots = if self.totals.spends.get() { &self.slots[..] } else { &[] };
        let uncounted = slots.iter().filter_map(|slot| slot.instance.as_ref()?.uncounted_work(self.since));
        self.totals.cpu.get() + uncounted.sum::<Duration>()
    }

    /// Counters of all instances since the start.
    pub fn totals(&self) -> &WorkerTotals {
        &self.totals
    }

    /// Calls `look` with the driver, if it has this type and allows inspection.
    pub fn inspect_driver<D: 'static, T>(&self, look: impl FnOnce(&D) -> T) -> Option<T> {
        self.driver.borrow().inspect().and_then(|driver| driver.downcast_ref()).map(look)
    }

    /// As [`Worker::inspect_driver`], for changes.
    pub fn change_driver<D: 'static, T>(&mut self, change: impl FnOnce(&mut D) -> T) -> Option<T> {
        let mut driver = self.driver.borrow_mut();
        driver.inspect_mut().and_then(|driver| driver.downcast_mut()).map(change)
    }

    /// Owner that the next instance will be for the driver.
    pub fn next_owner(&self) -> Owner {
        Owner(self.slots.len() as u32)
    }

    /// Owner that a live instance is for the driver. It has another one after each start.
    pub fn owner(&self, number: InstanceNumber) -> Option<Owner> {
        self.by_number.get(&number).map(|&slot| Owner(slot))
    }

    /// Activity for other OS threads to watch.
    pub fn activity(&self) -> Arc<WorkerActivity> {
        self.activity.clone()
    }

    /// Ends what the instances run, from any thread. Then [`Worker::step`] does nothing.
    pub fn halt(&self) -> Halt {
        self.halt.clone()
    }

    /// Whether [`Worker::halt`] has been used.
    #[inline]
    pub fn is_halted(&self) -> bool {
        self.halt.is_requested()
    }

    /// Lets time pass until `until` while there is no instance.
    pub fn advance_to(&mut self, until: Duration) -> io::Result<()> {
        while self.live == 0 && self.now() < until {
            self.driver.borrow_mut().poll(Some(until), &mut self.wakes)?;
            self.since = self.driver.borrow().now();
            self.wakes.clear();
        }
        Ok(())
    }

    /// Whether an instance has started and has not ended.
    pub fn is_live(&self, number: InstanceNumber) -> bool {
        self.by_number.contains_key(&number)
    }

    /// The driver's time at which an instance runs next unless something wakes it; `None`: never.
    pub fn next_run(&mut self) -> Option<Duration> {
        if !self.runnable.is_empty() {
            return Some(self.now());
        }
        self.next_deadline()
    }

    /// The same of each live instance, by number.
    pub fn next_runs(&self) -> Vec<(InstanceNumber, Option<Duration>)> {
        let mut next: Vec<_> = self
            .by_number
            .iter()
            .map(|(&number, &slot)| {
                (
                    number,
                    Some(self.slots[slot as usize].deadline)
                        .filter(|at| *at != NO_DEADLINE)
                        .map(Duration::from_nanos),
                )
            })
            .collect();
        next.sort_unstable();
        next
    }

    /// Number of instances that wait for the first run of their main chunk.
    pub fn unbegun(&self) -> usize {
        self.slots.len().saturating_sub(self.totals.begun.get() as usize).min(self.runnable.len())
    }

    /// Instances that have not ended.
    pub fn live(&self) -> usize {
        self.live
    }

    /// Resources that an instance has used so far.
    pub fn usage(&mut self, number: InstanceNumber) -> Option<ResourceUsage> {
        self.charge_runs();
        let slot = *self.by_number.get(&number)?;
        self.slots[slot as usize].instance.as_ref().map(Instance::usage)
    }

    /// Whether only messages can make an instance run again.
    pub fn waits_for_messages_alone(&self, number: InstanceNumber) -> bool {
        let slot = self.by_number.get(&number);
        let instance = slot.and_then(|&slot| self.slots[slot as usize].instance.as_ref());
        instance.is_some_and(Instance::waits_for_messages_alone)
    }

    /// The driver's monotonic time.
    pub fn now(&self) -> Duration {
        if self.is_virtual { self.since } else { self.driver.borrow().now() }
    }

    /// Runs ready instances. If there are none, waits for an event, at most until `until` in the driver's
    /// time.
    pub fn step(&mut self, until: Option<Duration>) -> io::Result<StepResult> {
        self.step_until(|| until)
    }

    /// As [`Worker::step`]. `until` is called after the ready instances have run, because their reports may
    /// give the host a new deadline.
    pub fn step_until(&mut self, until: impl FnOnce() -> Option<Duration>) -> io::Result<StepResult> {
        if self.live == 0 {
            return self.drain(until());
        }
        let yielded = self.run_batch();
        if self.halt.is_requested() {
            return Ok(StepResult::Woken);
        }
        if self.live == 0 {
            return self.drain(until());
        }
        let Some(yielded) = yielded else { return Ok(StepResult::Progress) };
        let wait_until = if self.runnable.is_empty() {
            self.look_ahead();
            match (self.next_deadline(), until()) {
                (Some(next), Some(until)) => Some(next.min(until)),
                (next, until) => next.or(until),
            }
        } else if self.is_virtual {
            Some(self.since + yielded)
        } else {
            Some(Duration::ZERO)
        };
        self.account_cpu(None);
        let next_check = self.check_instant();
        let wait_until = wait_until.into_iter().chain(next_check).chain(self.report_due_samples()).min();
        let mut wakes = std::mem::take(&mut self.wakes);
        // The driver's poll also returns when it has sent its pending data.
        let owed = wait_until.is_none() && self.driver.borrow().has_unsent_data();
        self.driver.borrow_mut().poll(wait_until, &mut wakes)?;
        let last_step = std::mem::replace(&mut self.since, self.driver.borrow().now());
        if !self.is_virtual && self.since >= self.traffic_due {
            self.traffic_due = self.since + TRAFFIC_PERIOD;
            let at = self.driver.borrow().wall().saturating_sub(self.since.saturating_sub(last_step));
            self.report_traffic(at);
        }
        let idle = wait_until.is_none() && wakes.is_empty() && !owed;
        let mut woken = false;
        for wake in wakes.drain(..) {
            match &wake {
                Wake::Socket { owner, .. }
                | Wake::Resolved { owner, .. }
                | Wake::Worked { owner, .. }
                | Wake::Limit { owner, .. } => {
                    let slot = owner.0;
                    if self.can_wake_directly(slot) {
                        self.account_cpu(Some(slot));
                        self.expose_again(slot);
                        let instance = self.slots[slot as usize].instance.as_ref();
                        match instance.and_then(|instance| instance.wake(self.since, wake)) {
                            Some(next) => self.schedule(slot, next),
                            None => self.queue(slot),
                        }
                        continue;
                    }
                    if self.is_paused(slot) {
                        self.mute_sockets(slot);
                        defer(&mut self.slots[slot as usize].throttle().deferred_wakes, wake);
                    } else if self.slots[slot as usize].instance.is_some() {
                        self.account_cpu(Some(slot));
                        if self.watch.is_some() {
                            self.watch_slot(slot, false);
                        }
                        let meter = self.start_metering(slot);
                        if let Some(instance) = &self.slots[slot as usize].instance {
                            if self.totals.spends.get() {
                                instance.finish_work(self.since);
                            }
                            instance.wake(self.since, wake);
                        }
                        self.charge_share(slot, meter);
                    }
                    self.queue(slot);
                }
                Wake::External => woken = true,
            }
        }
        self.wakes = wakes;
        self.queue_due();
        Ok(match (woken, idle) {
            (true, _) => StepResult::Woken,
            (false, true) => StepResult::Idle,
            (false, false) => StepResult::Progress,
        })
    }

    /// Runs the ready threads of one instance, such as that of an evaluation. Its timers and the other instances wait.
    pub fn run_ready_threads(&mut self, number: InstanceNumber) {
        if let Some((slot, instance)) = self.slot_of(number).filter(|(slot, _)| !self.is_paused(*slot)) {
            instance.run_without_timers(self.since);
            self.queue(slot);
        }
    }

    /// Runs an instance that is ready at this instant, without letting time pass. Returns false if none is.
    pub fn run_ready(&mut self) -> bool {
        let Some(slot) = self.runnable.pop_front() else { return false };
        self.run_instance(slot);
        true
    }

    /// Reports samples that have waited for [`SAMPLE_DELAY`]. Returns the time to do so next.
    fn report_due_samples(&mut self) -> Option<Duration> {
        if self.totals.samples.borrow().is_empty() {
            self.samples_due = None;
            return None;
        }
        let due = *self.samples_due.get_or_insert(self.since + SAMPLE_DELAY);
        if !self.is_virtual && self.since < due {
            return Some(due);
        }
        self.samples_due = None;
        self.totals.report_samples(&mut *self.sink.borrow_mut());
        None
    }

    /// Waits for data in flight after the last instance has ended.
    fn drain(&mut self, until: Option<Duration>) -> io::Result<StepResult> {
        self.check_last_states();
        if !self.driver.borrow().has_unsent_data() {
            self.report_last_drops();
            return Ok(StepResult::Empty);
        }
        self.account_cpu(None);
        let mut wakes = Vec::new();
        self.driver.borrow_mut().poll(until, &mut wakes)?;
        self.since = self.driver.borrow().now();
        self.report_last_drops();
        let woken = wakes.iter().any(|wake| matches!(wake, Wake::External));
        Ok(if woken { StepResult::Woken } else { StepResult::Progress })
    }

    /// A real driver still drops packets after their instances have ended.
    fn report_last_drops(&self) {
        if !self.is_virtual {
            let at = self.driver.borrow().wall();
            self.report_traffic(at);
        }
    }

    /// Runs until no instance is left or nothing can happen any more.
    pub fn run(&mut self) -> io::Result<StepResult> {
        loop {
            match self.step(None)? {
                end @ (StepResult::Idle | StepResult::Empty) => return Ok(end),
                StepResult::Progress | StepResult::Woken => {}
            }
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        for slot in 0..self.slots.len() as u32 {
            self.close(slot, EndReason::Stopped);
        }
        // Retired instances need the watchdog and the driver until they are dropped.
        self.exposed = ExposedStates::default();
    }
}
