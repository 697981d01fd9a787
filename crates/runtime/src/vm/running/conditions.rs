//! Conditions of an instance's machine, which faults change: a wrong clock, a failing disk.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use splay_model::scenario::MachineConditions;
use splay_model::seed::{Purpose, SplitMix64};
use splay_scheduler::processor::Cost;

use crate::vm::Ctx;

/// Access of a program to a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileAccess {
    Read,
    /// Writing, opening for writing, renaming or removing.
    Write,
    /// Writing beyond the end of the file.
    Grow,
}

pub(in crate::vm) struct MachineState {
    conditions: Cell<MachineConditions>,
    /// Start of the clock's drift, in the driver's time.
    since: Cell<Duration>,
    random: RefCell<SplitMix64>,
}

impl MachineState {
    /// Makes a machine without faults.
    fn new(random: SplitMix64) -> MachineState {
        MachineState {
            conditions: Cell::new(MachineConditions::default()),
            since: Cell::default(),
            random: RefCell::new(random),
        }
    }
}

impl Ctx {
    pub(in crate::vm) fn set_conditions(&self, conditions: MachineConditions) {
        if conditions == self.conditions() {
            return;
        }
        let seed = self.job.as_ref().map(|job| job.lists.seed()).unwrap_or_default();
        let machine = self
            .rare()
            .machine
            .get_or_init(|| MachineState::new(seed.stream(Purpose::DiskErrors(self.seed))));
        if conditions.clock_drift != machine.conditions.get().clock_drift {
            machine.since.set(self.now());
        }
        if conditions.slowness != machine.conditions.get().slowness {
            self.stretch_work(conditions.slowness.max(1.0) / machine.conditions.get().slowness.max(1.0));
        }
        machine.conditions.set(conditions);
        self.note_overheads();
    }

    #[inline]
    fn machine(&self) -> Option<&MachineState> {
        self.rare.get()?.machine.get()
    }

    #[inline]
    pub(in crate::vm) fn conditions(&self) -> MachineConditions {
        self.machine().map(|machine| machine.conditions.get()).unwrap_or_default()
    }

    /// Time since 1970-01-01T00:00:00Z by the clock that programs see. Reports to the host have the driver's time.
    pub fn wall(&self) -> Duration {
        if self.totals.checks.is_judging.get() {
            return self.driver.borrow().wall();
        }
        let wall = self.driver.borrow().wall() + self.lead();
        let corrected_us = self.totals.clock_offset_us.get();
        let MachineConditions { clock_ahead, clock_drift, .. } = self.conditions();
        if clock_ahead == 0 && clock_drift == 0.0 && corrected_us == 0 {
            return wall;
        }
        let since = self.machine().map_or(Duration::ZERO, |machine| machine.since.get());
        let drifted = self.now().saturating_sub(since).as_nanos() as f64 * clock_drift;
        let off =
            clock_ahead.saturating_add(drifted as i64).saturating_add(corrected_us.saturating_mul(1000));
        let by = Duration::from_nanos(off.unsigned_abs());
        if off < 0 { wall.saturating_sub(by) } else { wall.saturating_add(by) }
    }

    /// Charges the time of an access, and returns the operating system's error that a fault gives to it.
    pub fn disk_fault(&self, access: FileAccess) -> Option<std::io::Error> {
        let machine = self.machine()?;
        let conditions = machine.conditions.get();
        self.charge_thread(Cost::DiskAccess, conditions.disk_delay);
        if access == FileAccess::Grow && conditions.disk_full {
            return Some(std::io::Error::from_raw_os_error(libc::ENOSPC));
        }
        let share = if access == FileAccess::Read { conditions.read_errors } else { conditions.write_errors };
        let fails = share > 0.0 && machine.random.borrow_mut().unit() < share;
        fails.then(|| std::io::Error::from_raw_os_error(libc::EIO))
    }
}
