//! The processor of an instance, which does one piece of work after another. The worker runs the instance only between two pieces.
//!
//! A thread waits for a piece of `cpu.spend`. A *charge*, such as the cost of a signature, is a piece for which the thread does
//! not wait. The thread goes on with a clock that is ahead, and its packets, lines and samples are held until the piece ends. No
//! other thread runs before that, so a handler stays atomic. Suspending the thread instead would show half of a handler to global
//! checks and observers. An access to a slow disk is a charge too, because it blocks the whole instance.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;

use splay_scheduler::threads::ThreadId;

use crate::host::{OutputStream, Report, Sample};
use crate::vm::ctx::Running;
use crate::vm::{Ctx, Instance};

/// The clock of a charged thread misses a fault by the work that is left at that moment. More than this gets a warning.
const MAX_UNNOTICED_WORK: Duration = Duration::from_millis(10);

/// Output that follows a charge.
pub(in crate::vm) enum HeldOutput {
    Line { stream: OutputStream, level: u8, line: Vec<u8> },
    Sample(Sample),
}

/// Counts the pieces of `cpu.spend` in an instance.
pub(crate) type PieceNumber = u64;

enum Purpose {
    Spend(PieceNumber, ThreadId),
    Charge(Vec<HeldOutput>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Device {
    Cpu,
    /// Its time is no CPU time, and does not depend on the processor's speed.
    Disk,
}

struct Piece {
    device: Device,
    /// The time that it still needs, at the present speed.
    left: Duration,
    purpose: Purpose,
}

#[derive(Default)]
struct Processor {
    /// Charges come first, because their thread has the processor already.
    pieces: VecDeque<Piece>,
    charges: usize,
    /// Time up to which the work is counted.
    counted_until: Duration,
    is_paused: bool,
    last_number: PieceNumber,
}

impl Processor {
    /// Works until `now`, or to the end of a piece. Returns the CPU time of that work, and the piece if it has ended.
    fn advance(&mut self, now: Duration) -> (Duration, Option<Purpose>) {
        let Some(piece) = self.pieces.front_mut().filter(|_| !self.is_paused) else {
            self.counted_until = now;
            return (Duration::ZERO, None);
        };
        let worked = piece.left.min(now.saturating_sub(self.counted_until));
        piece.left -= worked;
        self.counted_until += worked;
        let cpu = if piece.device == Device::Cpu { worked } else { Duration::ZERO };
        let ended = self.pieces.pop_front_if(|piece| piece.left.is_zero());
        self.charges = self.charges.saturating_sub(ended.is_some().into());
        (cpu, ended.map(|piece| piece.purpose))
    }
}

impl Ctx {
    fn processor<T>(&self, change: impl FnOnce(&mut Processor) -> T) -> T {
        change(&mut self.extension::<RefCell<Processor>>().borrow_mut())
    }

    fn has_processor(&self) -> bool {
        self.totals.spends.get() && self.existing_extension::<RefCell<Processor>>().is_some()
    }

    /// Prepares the processor for more work, and returns the time that it takes at the present speed.
    fn begin_work(&self, device: Device, work: Duration) -> Duration {
        self.totals.spends.set(true);
        let now = self.driver.borrow().now();
        self.processor(|processor| {
            if processor.pieces.is_empty() {
                processor.counted_until = now;
            }
        });
        if device == Device::Cpu { work.mul_f64(self.conditions().slowness.max(1.0)) } else { work }
    }

    /// Queues a piece of work. Its end becomes the deadline of a thread.
    pub(crate) fn spend(&self, work: Duration, thread: ThreadId) -> PieceNumber {
        let left = self.begin_work(Device::Cpu, work);
        self.processor(|processor| {
            processor.last_number += 1;
            let purpose = Purpose::Spend(processor.last_number, thread);
            processor.pieces.push_back(Piece { device: Device::Cpu, left, purpose });
            processor.last_number
        })
    }

    /// Removes a piece of [`Ctx::spend`], unless it has ended.
    pub(crate) fn cancel_work(&self, number: PieceNumber) {
        let number_of =
            |piece: &Piece| if let Purpose::Spend(number, _) = piece.purpose { number } else { 0 };
        self.processor(|processor| {
            if let Ok(index) = processor.pieces.binary_search_by_key(&number, number_of) {
                processor.pieces.remove(index);
            }
        });
    }

    /// Charges the running thread for work, in virtual time. Checks and views run in no thread, and cost nothing.
    pub(crate) fn charge(&self, work: Duration) {
        self.charge_for(Device::Cpu, work);
    }

    pub(super) fn charge_for(&self, device: Device, work: Duration) {
        if work.is_zero() || matches!(self.running.get(), Running::Nothing) || !self.driver().is_virtual() {
            return;
        }
        let left = self.begin_work(device, work);
        self.processor(|processor| {
            processor
                .pieces
                .insert(processor.charges, Piece { device, left, purpose: Purpose::Charge(Vec::new()) });
            processor.charges += 1;
        });
        self.rare().clock_floor.set(self.now() + left);
        self.clock.set(self.now());
        self.driver().hold_packets(self.owner);
        self.is_charged.set(true);
        self.interrupt_pass();
    }

    /// Keeps output until the last charge has ended.
    pub(in crate::vm) fn hold(&self, output: HeldOutput) {
        self.processor(|processor| {
            if let Purpose::Charge(held) = &mut processor.pieces[processor.charges - 1].purpose {
                held.push(output);
            }
        });
    }

    fn release(&self, held: Vec<HeldOutput>) {
        let (instance, at) = (self.number, self.driver().wall());
        for output in held {
            match output {
                HeldOutput::Line { stream, level, line } => {
                    self.report(Report::Output { instance, at, stream, level, line });
                }
                HeldOutput::Sample(sample) => self.collect_sample(Sample { at, ..sample }),
            }
        }
    }

    pub(in crate::vm) fn count_cpu(&self, spent: Duration) {
        self.rare().cpu.update(|cpu| cpu + spent);
        self.totals.cpu.update(|cpu| cpu + spent);
    }

    /// Counts the work up to `now`, and ends the pieces that are done.
    fn finish_work(&self, now: Duration) {
        loop {
            let (worked, ended) = self.processor(|processor| processor.advance(now));
            self.count_cpu(worked);
            match ended {
                Some(Purpose::Spend(_, thread)) => {
                    self.set_deadline(thread, Some(self.processor(|processor| processor.counted_until)));
                }
                Some(Purpose::Charge(held)) => {
                    self.is_charged.set(self.processor(|processor| processor.charges > 0));
                    self.driver().release_packets(self.owner);
                    self.release(held);
                }
                None => return,
            }
        }
    }

    /// Changes the processor from this instant on.
    fn change_processor(&self, change: impl FnOnce(&mut Processor)) {
        if self.has_processor() {
            let now = self.driver.borrow().now();
            self.finish_work(now);
            self.warn_of_long_charges();
            self.processor(change);
        }
    }

    fn warn_of_long_charges(&self) {
        let left: Duration = self.processor(|processor| {
            let charges = processor.pieces.iter().take(processor.charges);
            charges.filter(|piece| piece.device == Device::Cpu).map(|piece| piece.left).sum()
        });
        if left > MAX_UNNOTICED_WORK {
            self.warn("long charges", || {
                format!(
                    "a fault changes the speed while a thread has {:.3} s of signatures left, so its clock and timers follow the \
                     earlier speed; call events.yield() between signatures, or use cpu.spend",
                    left.as_secs_f64()
                )
            });
        }
    }

    /// Multiplies the time that the unfinished work needs.
    pub(in crate::vm) fn stretch_work(&self, factor: f64) {
        self.change_processor(|processor| {
            for piece in processor.pieces.iter_mut().filter(|piece| piece.device == Device::Cpu) {
                piece.left = piece.left.mul_f64(factor);
            }
        });
    }

    /// Warns that a crash cannot undo the accesses that follow the one in progress.
    pub(in crate::vm) fn warn_of_early_accesses(&self) {
        let is_access = |piece: &Piece| piece.device == Device::Disk;
        if self.is_charged.get() && self.processor(|processor| processor.pieces.iter().any(is_access)) {
            self.warn("early accesses", || {
                "an instance crashes while it waits for a slow disk, but its files have all that its thread has written since its \
                 last wait; to crash between two writes, use `before step`"
                    .to_owned()
            });
        }
    }

    /// Gives up the charges of an instance that ends. `keeps_lines`: their lines are reported, because they can explain a
    /// violation. Their samples would count work that was not done.
    pub(in crate::vm) fn abandon_charges(&self, keeps_lines: bool) {
        if self.is_charged.take() {
            for piece in self.processor(std::mem::take).pieces {
                if let (Purpose::Charge(mut held), true) = (piece.purpose, keeps_lines) {
                    held.retain(|output| matches!(output, HeldOutput::Line { .. }));
                    self.release(held);
                }
            }
        }
    }
}

impl Instance {
    /// End of the piece of work that the processor is doing.
    pub fn works_until(&self) -> Option<Duration> {
        let processor = self.context().existing_extension::<RefCell<Processor>>()?;
        let processor = processor.borrow();
        processor.pieces.front().map(|piece| processor.counted_until + piece.left)
    }

    /// The CPU time that the present piece has taken, and that isn't counted yet.
    pub fn uncounted_work(&self, now: Duration) -> Option<Duration> {
        let processor = self.context().existing_extension::<RefCell<Processor>>()?;
        let processor = processor.borrow();
        let piece =
            processor.pieces.front().filter(|piece| piece.device == Device::Cpu && !processor.is_paused)?;
        Some(piece.left.min(now.saturating_sub(processor.counted_until)))
    }

    /// Ends the pieces that are done.
    pub fn finish_work(&self, now: Duration) {
        if self.context().has_processor() {
            self.context().finish_work(now);
        }
    }

    /// Stops or continues the work, for a pause.
    pub fn pause_work(&self, is_paused: bool) {
        self.context().change_processor(|processor| processor.is_paused = is_paused);
    }
}
