//! The data that many instances of a worker have in common: their program, and the connections to their worker.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use splay_drivers::driver::Driver;

use crate::host::{Event, InstanceConfig, InstanceMode};
use crate::program::Program;
use crate::vm::loading::package::KnownModules;
use crate::vm::raw::layout::FileUpvalue;
use crate::vm::reporting::counters::WorkerTotals;
use crate::vm::sharing::loans::Loans;

/// The parts of an [`InstanceConfig`] that do not depend on the position, and those of the worker.
pub struct Setup {
    pub(crate) program: Arc<Program>,
    pub(crate) arguments: Vec<String>,
    pub(super) mode: InstanceMode,
    /// Keeps garbage low, and collects it when the instance first idles.
    pub(super) compact: bool,
    pub(super) driver: Rc<RefCell<Box<dyn Driver>>>,
    pub(super) sink: Rc<RefCell<dyn FnMut(Event)>>,
    pub(super) totals: Rc<WorkerTotals>,
    /// The libraries that instances in a shared state need no copies of.
    pub(super) loans: Loans,
    pub(super) modules: KnownModules,
    /// The upvalues of the program's functions that are locals of its file, once somebody has asked.
    pub(super) file_upvalues: OnceCell<Vec<FileUpvalue>>,
}

impl Setup {
    pub fn new(
        config: &InstanceConfig,
        driver: Rc<RefCell<Box<dyn Driver>>>,
        sink: Rc<RefCell<dyn FnMut(Event)>>,
        totals: Rc<WorkerTotals>,
    ) -> Setup {
        splay_files::caller::identify_with(super::Ctx::is_any_running);
        let InstanceConfig { program, arguments, mode, compact, .. } = config.clone();
        Setup {
            program,
            arguments,
            mode,
            compact,
            driver,
            sink,
            totals,
            loans: Loans::default(),
            modules: KnownModules::default(),
            file_upvalues: OnceCell::new(),
        }
    }

    /// Whether another instance can have this setup too.
    pub fn fits(&self, config: &InstanceConfig) -> bool {
        matches!((&self.mode, &config.mode), (InstanceMode::Hosted, InstanceMode::Hosted))
            && Arc::ptr_eq(&self.program, &config.program)
            && (&self.arguments, self.compact) == (&config.arguments, config.compact)
    }
}
