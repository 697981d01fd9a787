//! The parts of an instance's context that exist from their first use on. An instance that only handles messages has neither,
//! so that a simulation has room for a million of them.
//!
//! Size matters for speed too, because in such a simulation every event is a cache miss.

use std::any::{Any, TypeId};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use splay_drivers::driver::Resolved;
use splay_scheduler::events::Events;
use splay_scheduler::threads::{ThreadId, ThreadStatus, Threads};

use crate::host::EndReason;
use crate::vm::ctx::Ctx;
use crate::vm::inspection::evaluate::Evaluation;
use crate::vm::running::conditions::MachineState;
use crate::vm::running::coroutines::Coroutine;
use crate::vm::running::requests::{DeferredAction, Request, ThreadEnd};
use crate::vm::running::schedule::{PassPosition, Postponed};
use crate::vm::running::spending::Spending;
use crate::vm::running::watchers::WatchedSockets;
use crate::vm::sharing::lua_state::InstanceCell;

type ResolveCallback = Box<dyn FnOnce(&Ctx, Result<Resolved, String>)>;

pub(super) type ThreadTable = Threads<Coroutine, Box<dyn Request>, Box<dyn ThreadEnd>>;

/// The thread of the main chunk.
pub(super) const MAIN_THREAD: ThreadId = ThreadId::FIRST;

/// Threads, and the work that native modules do for them.
#[derive(Default)]
pub(crate) struct Tasks {
    pub(super) threads: RefCell<ThreadTable>,
    pub(super) fresh: RefCell<VecDeque<ThreadId>>,
    pub(super) yielded: RefCell<Vec<ThreadId>>,
    pub(super) deferred: RefCell<VecDeque<DeferredAction>>,
    pub(super) native_timers: RefCell<slab::Slab<DeferredAction>>,
    pub(super) watched: RefCell<WatchedSockets>,
    /// State of native modules, by type.
    pub(super) extensions: RefCell<SmallVec<(TypeId, Rc<dyn Any>), 2>>,
    /// The first thread that the main chunk created.
    pub(super) first_created: Cell<Option<ThreadId>>,
    /// The thread that `events.run` was given: the program's main work.
    pub(super) first_thread: Cell<Option<ThreadId>>,
    pub calls_made: Cell<u64>,
    pub calls_served: Cell<u64>,
    /// Threads that died of an error, and that were killed.
    pub(super) thread_errors: Cell<u64>,
    pub(super) killed_threads: Cell<u64>,
}

impl Tasks {
    fn with_main_thread() -> Box<Tasks> {
        let mut tasks = Box::<Tasks>::default();
        let threads = tasks.threads.get_mut();
        threads.add(Coroutine::NONE);
        threads.get_mut(MAIN_THREAD).expect("it is the first").status = ThreadStatus::Sleeping;
        tasks
    }

    /// Whether it equals a new one, if the main chunk has no coroutine.
    pub(super) fn is_unused(&self) -> bool {
        self.threads.borrow().has_only_first()
            && self.deferred.borrow().is_empty()
            && self.native_timers.borrow().is_empty()
            && self.watched.borrow().is_empty()
            && self.extensions.borrow().is_empty()
    }
}

/// Everything that few instances of a large simulation need.
#[derive(Default)]
pub(super) struct Rare {
    pub events: RefCell<Events>,
    pub fire_cursor: Cell<u32>,
    pub event_anchors: Cell<Option<EventAnchors>>,
    /// Registry reference of the function of `splay.events` to call when a lock holder ends; 0: none.
    pub ended_hook: Cell<i32>,
    /// Registry reference of the libraries' `require`, in a state of its own.
    pub require: Cell<i32>,
    /// See [`Ctx::seeder`].
    pub seeder: Cell<i32>,
    /// Digest of the random numbers before the last seed.
    pub drawn: Cell<u64>,
    /// See [`Ctx::plan_release_of_lists`].
    pub releases_lists: Cell<bool>,
    pub exit: RefCell<Option<EndReason>>,
    /// Runs after each pass of the scheduler.
    pub after_pass: Cell<Option<fn(&Ctx)>>,
    pub cpu: Cell<Duration>,
    /// The high halves of `InstanceCounters::sent`.
    pub sent: [Cell<u64>; 2],
    /// The latest time that a charged thread has seen. The instance's clock never falls below it.
    pub clock_floor: Cell<Duration>,
    pub interrupted_pass: Cell<Option<PassPosition>>,
    /// What waits for a core that a charge occupies.
    pub postponed: RefCell<VecDeque<Postponed>>,
    /// `None`: its processor has never had work.
    pub spending: OnceCell<Box<RefCell<Spending>>>,
    /// The thread that runs as soon as the present one waits or ends.
    pub next_thread: Cell<Option<ThreadId>>,
    pub answers: RefCell<FxHashMap<u64, ResolveCallback>>,
    pub works: RefCell<FxHashMap<u64, DeferredAction>>,
    pub last_query: Cell<u64>,
    pub evaluations: RefCell<Vec<Evaluation>>,
    /// Cell by which finalisers find the context.
    pub instance_cell: OnceCell<Rc<InstanceCell>>,
    pub partial_lines: RefCell<[Vec<u8>; 2]>,
    /// Limits that have been reported.
    pub reported_limits: RefCell<Vec<&'static str>>,
    /// `None`: no fault has changed the machine.
    pub machine: OnceCell<MachineState>,
    /// The instance has ended, and only its Lua values are left: see [`crate::vm::Instance::close`].
    pub is_retired: Cell<bool>,
}

/// Registry references of the Lua values of events.
#[derive(Debug, Clone, Copy)]
pub(super) struct EventAnchors {
    /// Names by slot + 1.
    pub names: i32,
    /// Two tables of arguments: being fired, being delivered.
    pub arguments: [i32; 2],
}

impl Ctx {
    #[inline]
    pub(crate) fn tasks(&self) -> &Tasks {
        self.tasks.get_or_init(Tasks::with_main_thread)
    }

    #[inline]
    pub(super) fn threads(&self) -> &RefCell<ThreadTable> {
        &self.tasks().threads
    }

    #[inline]
    pub(super) fn rare(&self) -> &Rare {
        self.rare.get_or_init(Box::default)
    }

    /// Per-instance state of a native module, made at the first use.
    pub fn extension<T: Default + 'static>(&self) -> Rc<T> {
        self.existing_extension().unwrap_or_else(|| {
            let made = Rc::new(T::default());
            self.tasks().extensions.borrow_mut().push((TypeId::of::<T>(), made.clone()));
            made
        })
    }

    /// The same, if it has been used.
    #[inline]
    pub fn existing_extension<T: 'static>(&self) -> Option<Rc<T>> {
        let extensions = self.tasks.get()?.extensions.borrow();
        let (_, found) = extensions.iter().find(|(id, _)| *id == TypeId::of::<T>())?;
        found.clone().downcast().ok()
    }
}
