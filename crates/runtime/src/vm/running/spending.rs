//! Connects an instance to its [`Processor`]: turns resumes, messages, signatures and `cpu.spend` into work, and carries out
//! what waits for that work.
//!
//! A charged thread goes on with a clock that is ahead, and the instance's packets, lines and samples are held until the charge
//! ends. Once charges occupy every core, the pass is interrupted, and further threads are postponed.
//!
//! Native code receives a message before any thread runs for it. That cost is *owed* until the thread's turn begins, so that both
//! run on the same core, one after the other.

use std::cell::RefCell;
use std::time::Duration;

use rustc_hash::FxHashMap;
use splay_model::groups::Groups;
use splay_scheduler::processor::{Cost, Done, Processor, SpendNumber};
use splay_scheduler::threads::ThreadId;

use super::steps::Effect;
use crate::host::{Event, EventKind, OutputStream, Sample};
use crate::vm::ctx::Running;
use crate::vm::{Ctx, Instance};

/// The clock of a charged thread misses a fault by the work that is left at that moment. More than this gets a warning.
const MAX_UNNOTICED_WORK: Duration = Duration::from_millis(10);

/// Cost of resuming a thread on a slow machine, before the factor of slowness, if the run has no CPU model.
const SLOWED_RESUME_COST: Duration = Duration::from_micros(10);

/// Output that follows a charge.
pub(in crate::vm) enum HeldOutput {
    Line { stream: OutputStream, level: u8, line: Vec<u8> },
    Sample(Sample),
}

pub(in crate::vm) struct Spending {
    processor: Processor<HeldOutput>,
    /// For the messages that have been received since the last charge.
    owed: Duration,
    /// The same for threads that have to wait for their turn.
    owed_by: FxHashMap<ThreadId, Duration>,
    /// For threads and fired events, the end of the turns on which they depend.
    ready_at: FxHashMap<Effect, Duration>,
}

impl Spending {
    fn delay(&mut self, effect: Effect, until: Duration) {
        let ready_at = self.ready_at.entry(effect).or_default();
        *ready_at = until.max(*ready_at);
    }
}

/// The state of a processor that has work.
#[derive(Clone, Copy)]
pub struct Workload {
    pub next_end: Duration,
    /// No core is free before that.
    pub is_full: bool,
}

impl Ctx {
    fn spending<T>(&self, change: impl FnOnce(&mut Spending) -> T) -> T {
        let spending = self.rare().spending.get_or_init(|| {
            self.totals.spends.set(true);
            let processor = Processor::new(self.cores());
            Box::new(RefCell::new(Spending {
                processor,
                owed: Duration::ZERO,
                owed_by: FxHashMap::default(),
                ready_at: FxHashMap::default(),
            }))
        });
        change(&mut spending.borrow_mut())
    }

    fn processor<T>(&self, change: impl FnOnce(&mut Processor<HeldOutput>) -> T) -> T {
        self.spending(|spending| change(&mut spending.processor))
    }

    fn has_processor(&self) -> bool {
        self.rare.get().is_some_and(|rare| rare.spending.get().is_some())
    }

    fn cores(&self) -> usize {
        let Some(job) = self.job.as_ref().filter(|job| job.cores().are_set()) else { return 1 };
        let groups = Groups::of_environment(job.environment(), job.total());
        job.cores().of_member(groups.member(job.position).map(|(name, _)| name)) as usize
    }

    /// Brings the processor up to the present, and returns the time that more work takes at the present speed.
    fn begin_work(&self, work: Duration) -> Duration {
        let now = self.driver.borrow().now();
        self.finish_work(now);
        work.mul_f64(self.conditions().slowness.max(1.0))
    }

    /// Queues work. Its end becomes the deadline of a thread.
    pub(crate) fn spend(&self, work: Duration, thread: ThreadId) -> SpendNumber {
        let left = self.begin_work(work);
        self.processor(|processor| processor.spend(left, thread))
    }

    /// Removes the work of [`Ctx::spend`], unless it has ended.
    pub(crate) fn cancel_work(&self, number: SpendNumber) {
        self.processor(|processor| processor.cancel(number));
    }

    /// Charges the running thread, in virtual time. Checks and views run in no thread, and cost nothing.
    pub(crate) fn charge_thread(&self, cost: Cost, work: Duration) {
        if !matches!(self.running.get(), Running::Nothing) && self.driver().is_virtual() {
            self.charge(cost, work);
        }
    }

    fn charge(&self, cost: Cost, work: Duration) {
        if work.is_zero() {
            return;
        }
        let slowed = self.begin_work(work);
        let left = if cost == Cost::DiskAccess { work } else { slowed };
        let end = self.processor(|processor| processor.charge(cost, left)) + self.driver.borrow().now();
        self.rare().clock_floor.update(|floor| floor.max(end));
        self.clock.set(self.now());
        self.driver().hold_packets(self.owner);
        self.note_charges();
        if self.is_busy.get() {
            self.interrupt_pass();
        }
    }

    fn note_charges(&self) {
        self.spending(|Spending { processor, ready_at, .. }| {
            self.is_charged.set(processor.holds_output());
            self.is_busy.set(processor.blocks_threads());
            if !processor.holds_output() {
                ready_at.clear();
            }
        });
    }

    /// The time at which the running turn's charges end, if other threads could run before that.
    #[inline]
    pub(super) fn turn_end(&self) -> Option<Duration> {
        if self.is_charged.get() { self.processor(|processor| processor.turn_end()) } else { None }
    }

    /// Notes that a thread or an event depends on the running turn.
    #[inline]
    pub(super) fn follow_turn(&self, effect: Effect) {
        if let Some(end) = self.turn_end() {
            self.spending(|spending| spending.delay(effect, end));
        }
    }

    /// Notes that a thread depends on the turn that has fired an event.
    #[inline]
    pub(super) fn follow_event(&self, slot: u32, thread: ThreadId) {
        if self.is_charged.get() {
            self.spending(|spending| {
                if let Some(&end) = spending.ready_at.get(&Effect::Event(slot)) {
                    spending.delay(Effect::Thread(thread), end);
                }
            });
        }
    }

    /// Charges for work of the CPU model, and for whatever is owed.
    fn charge_overhead(&self, work: Duration) {
        let owed = self.spending(|spending| std::mem::take(&mut spending.owed));
        self.charge(Cost::Overhead, owed + work);
    }

    /// Notes whether resumes or messages cost anything, after a change of the machine's speed.
    pub(super) fn note_overheads(&self) {
        let is_slow = self.conditions().slowness > 1.0 && self.driver().is_virtual();
        self.has_overheads.set(is_slow || !self.totals.cpu_model.get().is_off());
    }

    /// Call this before a thread or a handler runs.
    #[inline]
    pub(super) fn begin_turn(&self, thread: Option<ThreadId>) {
        if self.has_overheads.get() || self.is_charged.get() {
            self.charge_turn(thread);
        }
    }

    #[cold]
    fn charge_turn(&self, thread: Option<ThreadId>) {
        self.spending(|spending| {
            let ready_at = thread.and_then(|id| spending.ready_at.remove(&Effect::Thread(id)));
            spending.processor.begin_turn(ready_at.unwrap_or_default());
            spending.owed += thread.and_then(|id| spending.owed_by.remove(&id)).unwrap_or_default();
        });
        if self.has_overheads.get() {
            let model = self.totals.cpu_model.get();
            let resume = if model.is_off() { SLOWED_RESUME_COST } else { model.resume };
            let is_transport = thread.is_some_and(|id| self.is_transport(id));
            self.charge_overhead(if is_transport { Duration::ZERO } else { resume });
        }
    }

    #[inline]
    pub(crate) fn charges_messages(&self) -> bool {
        self.has_overheads.get() && self.totals.cpu_model.get().charges_messages()
    }

    /// Charges for a message of the program, before it goes to the driver. Acknowledgements and retransmissions are free on
    /// every transport, because TCP's are.
    #[inline]
    pub(crate) fn charge_send(&self, bytes: usize) {
        if self.charges_messages() {
            let model = self.totals.cpu_model.get();
            self.charge_overhead(model.send + model.of_bytes(bytes));
        }
    }

    /// Charges for sent bytes whose number [`Ctx::charge_send`] couldn't know.
    pub(crate) fn charge_bytes(&self, bytes: usize) {
        if self.charges_messages() {
            self.charge_overhead(self.totals.cpu_model.get().of_bytes(bytes));
        }
    }

    /// Notes the cost of a received message, which the next turn pays.
    #[inline]
    pub(crate) fn owe_receive(&self, bytes: usize) {
        if self.charges_messages() {
            let model = self.totals.cpu_model.get();
            self.spending(|spending| spending.owed += model.receive + model.of_bytes(bytes));
        }
    }

    /// Lets a thread that runs later pay what is owed.
    #[inline]
    pub(crate) fn pass_on_owed(&self, thread: ThreadId) {
        if self.charges_messages() {
            self.spending(|spending| {
                *spending.owed_by.entry(thread).or_default() += std::mem::take(&mut spending.owed);
            });
        }
    }

    /// Discards what a killed thread owes, like the rest of its work.
    pub(super) fn forget_owed(&self, thread: ThreadId) {
        if self.charges_messages() {
            self.spending(|spending| spending.owed_by.remove(&thread));
        }
    }

    /// Charges what is owed, because no turn is about to begin.
    #[inline]
    pub(crate) fn pay_owed(&self) {
        if self.charges_messages() {
            self.charge_overhead(Duration::ZERO);
        }
    }

    /// Charges for a read from a socket of the program. If its thread waits, the turn that follows pays.
    #[inline]
    pub(crate) fn charge_read(&self, bytes: usize) {
        self.owe_receive(bytes);
        if !matches!(self.running.get(), Running::Nothing) {
            self.pay_owed();
        }
    }

    /// Keeps output until the last charge has ended.
    pub(in crate::vm) fn hold(&self, output: HeldOutput) {
        self.processor(|processor| processor.hold(output));
    }

    fn release(&self, held: Vec<HeldOutput>) {
        let (instance, at) = (self.number, self.driver().wall());
        for output in held {
            match output {
                HeldOutput::Line { stream, level, line } => {
                    self.report(Event { at, what: EventKind::Output { instance, stream, level, line } });
                }
                HeldOutput::Sample(sample) => self.collect_sample(Sample { at, ..sample }),
            }
        }
    }

    pub(in crate::vm) fn count_cpu(&self, spent: Duration) {
        self.rare().cpu.update(|cpu| cpu + spent);
        self.totals.cpu.update(|cpu| cpu + spent);
    }

    /// Counts the work up to `now`, and carries out what has waited for it.
    fn finish_work(&self, now: Duration) {
        loop {
            let (worked, done) = self.processor(|processor| processor.advance(now));
            self.count_cpu(worked);
            match done {
                Some(Done::Spend(thread, end)) => {
                    self.set_deadline(thread, Some(end));
                    self.extend_pass(end);
                }
                Some(Done::Charge(held)) => {
                    self.driver().release_packets(self.owner);
                    self.release(held);
                }
                None => return self.note_charges(),
            }
        }
    }

    /// Changes the processor from this instant on.
    fn change_processor(&self, change: impl FnOnce(&mut Processor<HeldOutput>)) {
        if self.has_processor() {
            let now = self.driver.borrow().now();
            self.finish_work(now);
            self.warn_of_long_charges();
            self.processor(change);
            // These times were predicted at the earlier speed.
            self.spending(|spending| spending.ready_at.clear());
        }
    }

    fn warn_of_long_charges(&self) {
        let [signatures, overheads] =
            [Cost::Signature, Cost::Overhead].map(|cost| self.processor(|processor| processor.left_of(cost)));
        if signatures + overheads > MAX_UNNOTICED_WORK {
            let (work, advice) = if signatures >= overheads {
                ("signatures", "call events.yield() between signatures, or use cpu.spend")
            } else {
                ("modelled costs", "the error is at most that long")
            };
            self.warn("long charges", || {
                format!(
                    "a fault changes the speed while a thread has {:.3} s of {work} left, so its clock and timers follow the \
                     earlier speed; {advice}",
                    (signatures + overheads).as_secs_f64()
                )
            });
        }
    }

    /// Multiplies the time that the unfinished work needs.
    pub(in crate::vm) fn stretch_work(&self, factor: f64) {
        self.change_processor(|processor| processor.stretch(factor));
    }

    /// Warns that a crash cannot undo the accesses that follow the one in progress.
    pub(in crate::vm) fn warn_of_early_accesses(&self) {
        if self.is_charged.get() && self.processor(|processor| processor.waits_for_disk()) {
            self.warn("early accesses", || {
                "an instance crashes while it waits for a slow disk, but its files have all that its thread has written since its \
                 last wait; to crash between two writes, use `before step`"
                    .to_owned()
            });
        }
    }

    /// Gives up the work of an instance that ends. `keeps_lines`: the lines behind its charges are reported, because they can
    /// explain a violation. Their samples would count work that was not done.
    pub(in crate::vm) fn abandon_work(&self, keeps_lines: bool) {
        self.has_overheads.set(false);
        if self.has_processor() {
            let now = self.driver.borrow().now();
            self.count_cpu(self.processor(|processor| processor.uncounted(now)));
            let mut held = self.processor(Processor::abandon);
            self.note_charges();
            held.retain(|output| keeps_lines && matches!(output, HeldOutput::Line { .. }));
            self.release(held);
        }
    }
}

impl Instance {
    fn read_processor<T>(&self, read: impl FnOnce(&Processor<HeldOutput>) -> T) -> Option<T> {
        Some(read(&self.context().rare.get()?.spending.get()?.borrow().processor))
    }

    /// `None`: its processor is idle.
    pub fn workload(&self) -> Option<Workload> {
        self.read_processor(|processor| {
            Some(Workload { next_end: processor.next_end()?, is_full: processor.is_full() })
        })?
    }

    /// The CPU time that the present work has taken, and that isn't counted yet.
    pub fn uncounted_work(&self, now: Duration) -> Option<Duration> {
        self.read_processor(|processor| processor.uncounted(now))
    }

    /// Carries out what has waited for the work up to `now`.
    pub fn finish_work(&self, now: Duration) {
        if self.context().has_processor() {
            self.context().finish_work(now);
        }
    }

    /// Stops or continues the work, for a pause.
    pub fn pause_work(&self, is_paused: bool) {
        self.context().change_processor(|processor| processor.is_paused = is_paused);
    }

    /// Whether resumes or messages cost it anything.
    pub fn has_overheads(&self) -> bool {
        self.context().has_overheads.get()
    }
}
