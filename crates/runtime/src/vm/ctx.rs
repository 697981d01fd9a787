//! Context of one instance, besides its Lua heap: threads, timers, events, watched sockets and counters.
//! Native functions work through it.

use std::any::{Any, TypeId};
use std::cell::{Cell, RefCell, RefMut};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use rustc_hash::FxHashMap;

use super::counters::{InstanceCounters, WorkerTotals, add};
use super::lua_state::{InstanceCell, LuaState};
use super::memory::Heap;
use super::native::{NativeResult, Return};
use super::requests::{DeferredAction, Interest, Request, SocketHandler, ThreadEnd};
use super::shared::SharedInstance;
use super::stack::{Stack, State};
use super::steps::Effect;
use super::watchdog::SliceWatch;
use super::watchers::{WatchedSockets, Watchers};
use crate::core::RandomState;
use crate::disk::SimulatedDisk;
use crate::driver::{Driver, Owner, Query, Resolved, SocketId, WatchMode};
use crate::host::{EndReason, InstanceConfig, InstanceMode, InstanceNumber, Report, ResourceUsage};
use crate::scheduler::events::Events;
use crate::scheduler::threads::{ThreadId, ThreadStatus, Threads};
use crate::scheduler::timers::{TimerId, Timers};

/// Text of Lua's error when a function that waits is called outside a thread (manual, events).
pub const OUTSIDE_THREAD: &str = "attempt to yield across metamethod/C-call boundary";

type ResolveCallback = Box<dyn FnOnce(&Ctx, Result<Resolved, String>)>;

/// Thread or action of a timer.
#[derive(Debug, Clone, Copy)]
pub(super) enum TimerTarget {
    Thread(ThreadId),
    Native(u32),
}

/// Registry references of the scheduler's Lua values.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Anchors {
    /// Coroutines by slot + 1.
    pub threads: i32,
    /// Event names by slot + 1.
    pub events: i32,
    /// Two tables of event arguments: being fired, being delivered.
    pub arguments: [i32; 2],
    /// Function of `splay.events` to call when a lock holder ends; 0: none.
    pub ended: i32,
    /// The `require` of the libraries.
    pub require: i32,
    /// Modules that are loaded.
    pub modules: i32,
    /// Table in which library functions keep values.
    pub own: i32,
}

/// One instance's context. Native functions get it as their first argument.
///
/// The order in memory matters: a simulation changes the instance at every packet. The fields that a packet
/// needs are in few cache lines and end with `received_bytes` of the counters. Those that a pass of the
/// scheduler needs end before `anchors`.
#[repr(C)]
pub struct Ctx {
    pub(super) main: State,
    /// Its part of a shared Lua state.
    pub(super) member: Option<SharedInstance>,
    pub(super) driver: Rc<RefCell<Box<dyn Driver>>>,
    pub(super) watch: Option<std::sync::Arc<SliceWatch>>,
    /// Its own heap. The instance's drop closes it before the rest of the context.
    pub(super) heap: Option<Heap>,
    pub(super) owner: Owner,
    pub(super) current: Cell<Option<ThreadId>>,
    pub(super) main_thread: Cell<Option<ThreadId>>,
    /// The host keeps it alive when nothing is left to run.
    pub(super) kept_alive: Cell<bool>,
    /// A pass of the scheduler may have work: see [`Ctx::mark_runnable`].
    pub(super) maybe_runnable: Cell<bool>,
    /// Its sockets have limits: see [`crate::core::socket::guard`].
    pub limited: Cell<bool>,
    /// It announces its steps to the driver.
    pub(crate) follows_steps: Cell<bool>,
    /// The driver's time when the instance last began to run.
    pub(super) clock: Cell<Duration>,
    /// Requests, servers and timers that keep the program alive.
    pub(super) activities: Cell<usize>,
    /// Native timers that do not keep the program alive.
    pub(super) idle_natives: Cell<usize>,
    pub(super) threads: RefCell<Threads<State, Box<dyn Request>, Box<dyn ThreadEnd>>>,
    pub(super) timers: RefCell<Timers<TimerTarget>>,
    pub(super) watched: RefCell<WatchedSockets>,
    pub counters: InstanceCounters,
    /// Runs after each pass of the scheduler.
    pub(crate) after_pass: Cell<Option<fn(&Ctx)>>,
    pub(super) exit: RefCell<Option<EndReason>>,
    pub(super) fresh: RefCell<VecDeque<ThreadId>>,
    pub(super) yielded: RefCell<Vec<ThreadId>>,
    pub(super) deferred: RefCell<VecDeque<DeferredAction>>,
    pub(super) events: RefCell<Events>,
    pub(super) cpu: Cell<Duration>,
    pub(super) anchors: Cell<Anchors>,
    pub(super) number: InstanceNumber,
    pub(super) mode: InstanceMode,
    pub(super) sink: Rc<RefCell<dyn FnMut(Report)>>,
    pub(super) native_timers: RefCell<slab::Slab<(DeferredAction, bool)>>,
    pub(super) fire_cursor: Cell<u32>,
    pub(super) answers: RefCell<FxHashMap<u64, ResolveCallback>>,
    pub(super) works: RefCell<FxHashMap<u64, DeferredAction>>,
    next_query: Cell<u64>,
    /// The first thread that the main chunk created.
    pub(super) first_created: Cell<Option<ThreadId>>,
    /// The thread that `events.run` was given: the program's main work.
    pub(super) first_thread: Cell<Option<ThreadId>>,
    pub(super) in_run: Cell<bool>,
    /// See [`Ctx::kill_at_step`].
    pub(crate) killed: Cell<bool>,
    pub(super) evaluations: RefCell<Vec<super::evaluate::Evaluation>>,
    /// Cell by which finalisers find the context.
    pub(super) instance_cell: Rc<InstanceCell>,
    /// Keeps garbage low, and collects it when the instance first idles.
    pub(super) compact: bool,
    pub(super) startup_collected: Cell<bool>,
    pub totals: Rc<WorkerTotals>,
    pub(super) partial_lines: RefCell<[Vec<u8>; 2]>,
    /// Level of the `splay.log` message that is being written; 0: none.
    pub level: Cell<u8>,
    /// Limits that have been reported.
    pub(super) reported_limits: RefCell<Vec<&'static str>>,
    pub(super) machine: super::conditions::MachineState,
    /// The program has set a hook, as debuggers do.
    pub(crate) hooked: Cell<bool>,
    /// State of `math.random`, unless the compiler is on.
    pub(crate) generator: Cell<RandomState>,
    /// Digest of the random numbers before the last seed.
    pub(crate) drawn: Cell<u64>,
    /// Registry reference of LuaJIT's `math.randomseed`, which makes such states; 0: the program has it.
    pub(crate) seeder: Cell<i32>,
    /// State of native modules, by type.
    extensions: RefCell<Vec<(TypeId, Rc<dyn Any>)>>,
}

thread_local! {
    static CURRENT: Cell<*const Ctx> = const { Cell::new(std::ptr::null()) };
}

/// Makes an instance the running one until dropped.
pub(crate) struct RunGuard(*const Ctx);

impl Drop for RunGuard {
    #[inline]
    fn drop(&mut self) {
        CURRENT.set(self.0);
        // SAFETY: the instance that ran before this one still runs.
        if let Some(Ctx { member: Some(member), .. }) = unsafe { self.0.as_ref() } {
            member.begin();
        }
    }
}

impl Ctx {
    #[allow(clippy::too_many_arguments)] // one argument for each part of an instance
    pub(super) fn new(
        lua_state: LuaState,
        number: InstanceNumber,
        owner: Owner,
        config: &InstanceConfig,
        driver: Rc<RefCell<Box<dyn Driver>>>,
        sink: Rc<RefCell<dyn FnMut(Report)>>,
        watch: Option<std::sync::Arc<SliceWatch>>,
        totals: Rc<WorkerTotals>,
    ) -> Ctx {
        let (main, heap, member) = match lua_state {
            LuaState::Own(heap) => (heap.state(), Some(heap), None),
            LuaState::Shared(member) => (member.main, None, Some(member)),
        };
        let (mode, compact) = (config.mode.clone(), config.compact);
        let sandboxed = matches!(mode, InstanceMode::Sandboxed(_));
        Ctx {
            main,
            number,
            owner,
            mode,
            driver,
            sink,
            threads: RefCell::default(),
            timers: RefCell::default(),
            native_timers: RefCell::default(),
            idle_natives: Cell::new(0),
            events: RefCell::default(),
            fire_cursor: Cell::new(0),
            fresh: RefCell::default(),
            yielded: RefCell::default(),
            deferred: RefCell::default(),
            watched: RefCell::default(),
            answers: RefCell::default(),
            works: RefCell::default(),
            next_query: Cell::new(1),
            current: Cell::new(None),
            main_thread: Cell::new(None),
            first_created: Cell::new(None),
            first_thread: Cell::new(None),
            in_run: Cell::new(false),
            activities: Cell::new(0),
            exit: RefCell::new(None),
            kept_alive: Cell::new(false),
            evaluations: RefCell::default(),
            anchors: Cell::default(),
            watch,
            heap,
            member,
            instance_cell: Rc::new(InstanceCell(Cell::new(std::ptr::null()))),
            compact,
            startup_collected: Cell::new(false),
            counters: InstanceCounters::default(),
            follows_steps: totals.follows_steps.clone(),
            killed: Cell::new(false),
            totals,
            limited: Cell::new(sandboxed),
            cpu: Cell::default(),
            clock: Cell::default(),
            partial_lines: RefCell::default(),
            level: Cell::new(0),
            reported_limits: RefCell::default(),
            hooked: Cell::new(false),
            generator: Cell::default(),
            drawn: Cell::default(),
            seeder: Cell::new(0),
            machine: super::conditions::MachineState::new(config.seed.unwrap_or_default()),
            after_pass: Cell::new(None),
            maybe_runnable: Cell::new(false),
            extensions: RefCell::default(),
        }
    }

    /// Returns the context of the instance that runs on this worker.
    ///
    /// Panics if there is none: native functions are only called while an instance runs.
    #[inline]
    pub fn current<'a>() -> &'a Ctx {
        Ctx::running().expect("native functions run inside an instance")
    }

    /// As [`Ctx::current`]. Returns `None` if no instance runs: a shared state may call functions of a
    /// program that has ended.
    #[inline]
    pub fn running<'a>() -> Option<&'a Ctx> {
        // SAFETY: set by `enter` for as long as the instance runs; an instance outlives its run.
        unsafe { CURRENT.get().as_ref() }
    }

    pub(crate) fn enter(&self) -> RunGuard {
        super::depth::begin();
        if let Some(member) = &self.member {
            member.begin();
        }
        RunGuard(CURRENT.replace(self))
    }

    /// As [`Ctx::enter`], at a time of the driver.
    pub(crate) fn enter_at(&self, now: Duration) -> RunGuard {
        self.clock.set(now);
        self.enter()
    }

    /// Runs the instance within the present one, for the finaliser of one of its objects.
    pub(super) fn enter_nested(&self) -> RunGuard {
        RunGuard(CURRENT.replace(self))
    }

    /// The instance's main state, for values that belong to no thread.
    pub fn main_stack(&self) -> Stack {
        // SAFETY: the main state lives as long as the instance.
        unsafe { Stack::from_raw(self.main) }
    }

    /// Number the host gave the instance.
    pub fn number(&self) -> InstanceNumber {
        self.number
    }

    pub fn mode(&self) -> &InstanceMode {
        &self.mode
    }

    /// Owner for opening sockets.
    pub fn owner(&self) -> Owner {
        self.owner
    }

    /// The worker's driver. Do not keep the reference while Lua runs.
    #[inline]
    pub fn driver(&self) -> RefMut<'_, Box<dyn Driver>> {
        self.driver.borrow_mut()
    }

    /// The simulated disk of the instance; `None`: its files are those of the machine.
    pub fn disk(&self) -> Option<Rc<SimulatedDisk>> {
        self.driver.borrow().disk(self.owner)
    }

    /// Monotonic time.
    #[inline]
    pub fn now(&self) -> Duration {
        self.driver.borrow().now()
    }

    /// The driver's time when the instance last began to run: at most one slice behind [`Ctx::now`], and
    /// free.
    #[inline]
    pub fn pass_start(&self) -> Duration {
        self.clock.get()
    }

    /// Per-instance state of a native module, made at the first use.
    pub fn extension<T: Default + 'static>(&self) -> Rc<T> {
        let id = TypeId::of::<T>();
        let known =
            self.extensions.borrow().iter().find(|(known, _)| *known == id).map(|(_, any)| any.clone());
        if let Some(found) = known.and_then(|any| any.downcast::<T>().ok()) {
            return found;
        }
        let made = Rc::new(T::default());
        self.extensions.borrow_mut().push((id, made.clone()));
        made
    }

    // ---- waiting ------------------------------------------------------------------------

    /// The running thread. If there is none, the error that Lua programs know.
    pub fn thread(&self) -> Result<ThreadId, super::native::NativeError> {
        match self.current.get() {
            Some(id) if self.main_thread.get() != Some(id) => Ok(id),
            _ => Err(OUTSIDE_THREAD.into()),
        }
    }

    /// The running thread, or the main chunk, which may wait for the network as well, so that plain LuaSocket
    /// scripts work.
    pub fn waiter(&self) -> Result<ThreadId, super::native::NativeError> {
        self.current.get().ok_or_else(|| OUTSIDE_THREAD.into())
    }

    /// Suspends the running thread until `request` has ended.
    pub fn suspend(&self, request: Box<dyn Request>, deadline: Option<Duration>) -> NativeResult {
        let id = self.waiter()?;
        self.keep_cause(Effect::Thread(id));
        let mut timed = deadline.is_some();
        if let Some(thread) = self.threads.borrow_mut().get_mut(id) {
            thread.status = ThreadStatus::Request;
            thread.request = Some(request);
            timed |= thread.timer != TimerId::NONE;
        }
        self.begin_activity();
        if timed {
            self.set_deadline(id, deadline);
        }
        Ok(Return::Suspend)
    }

    /// Replaces the deadline of a thread that waits.
    pub fn set_deadline(&self, id: ThreadId, deadline: Option<Duration>) {
        self.clear_timer(id);
        if let Some(deadline) = deadline {
            let timer = self.timers.borrow_mut().add(deadline, TimerTarget::Thread(id));
            if let Some(thread) = self.threads.borrow_mut().get_mut(id) {
                thread.timer = timer;
            }
        }
    }

    /// Runs `action` at `deadline`. `keeps_alive`: the program does not end before that.
    pub fn run_at(&self, deadline: Duration, keeps_alive: bool, action: DeferredAction) {
        let slot = self.native_timers.borrow_mut().insert((action, keeps_alive)) as u32;
        if keeps_alive {
            self.begin_activity();
        } else {
            self.idle_natives.set(self.idle_natives.get() + 1);
        }
        self.timers.borrow_mut().add(deadline, TimerTarget::Native(slot));
    }

    /// Notes that the next pass of the scheduler has work: a thread that can run, a fired event, a deferred
    /// action, a check, or the end of the main chunk or of the instance. Most packets cause no such work, and
    /// this flag alone shows it.
    pub(crate) fn mark_runnable(&self) {
        self.maybe_runnable.set(true);
    }

    /// Runs `action` soon, outside any running Lua function.
    pub fn defer(&self, action: DeferredAction) {
        self.mark_runnable();
        self.deferred.borrow_mut().push_back(action);
    }

    /// Keeps the program alive, for example for a listening server or a call in progress.
    pub fn begin_activity(&self) {
        self.activities.set(self.activities.get() + 1);
    }

    /// Ends a [`Ctx::begin_activity`].
    pub fn end_activity(&self) {
        self.activities.set(self.activities.get().saturating_sub(1));
    }

    /// Polls the thread's request when the socket becomes ready.
    pub fn watch_thread(&self, socket: SocketId, interest: Interest, id: ThreadId) -> std::io::Result<()> {
        self.driver().watch(socket, WatchMode::Edge)?;
        self.watched.borrow_mut().entry(socket).add(id, interest);
        Ok(())
    }

    /// Ends all of a thread's [`Ctx::watch_thread`] on a socket.
    pub fn unwatch_thread(&self, socket: SocketId, id: ThreadId) {
        if let Some(watchers) = self.watched.borrow_mut().of_mut(socket) {
            watchers.remove(id);
        }
    }

    /// Lets a handler react to the readiness of a socket.
    pub fn watch_handler(
        &self,
        socket: SocketId,
        mode: WatchMode,
        service: Rc<dyn SocketHandler>,
    ) -> std::io::Result<()> {
        self.driver().watch(socket, mode)?;
        self.watched.borrow_mut().entry(socket).service = Some(service);
        Ok(())
    }

    /// Closes a socket and forgets its watchers. Threads that still wait on it are woken, and find it closed.
    pub fn close_socket(&self, socket: SocketId) {
        self.driver().close(socket);
        if let Some(watchers) = self.watched.borrow_mut().remove(socket) {
            for (id, _) in watchers.threads() {
                self.defer(Box::new(move |cx| cx.poll_request(id)));
            }
        }
    }

    /// The thread that watches a socket, if it is the only watcher.
    pub(super) fn only_watcher_of(&self, socket: SocketId) -> Option<(ThreadId, Interest)> {
        self.watched.borrow().of(socket).and_then(Watchers::only)
    }

    /// Watchers of a socket.
    pub(super) fn watchers_of(&self, socket: SocketId) -> Watchers {
        self.watched.borrow().of(socket).cloned().unwrap_or_default()
    }

    /// Asks the name service, and calls `answer` with the result.
    pub fn resolve(&self, question: Query, answer: impl FnOnce(&Ctx, Result<Resolved, String>) + 'static) {
        let query = self.next_query.get();
        self.next_query.set(query + 1);
        self.answers.borrow_mut().insert(query, Box::new(answer));
        self.begin_activity();
        self.driver().resolve(self.owner, query, question);
    }

    /// Runs blocking work on an OS thread of its own, and calls `done` here when it has ended.
    pub fn run_blocking(
        &self,
        work: impl FnOnce() + Send + 'static,
        done: impl FnOnce(&Ctx) + 'static,
    ) -> std::io::Result<()> {
        let query = self.next_query.get();
        self.next_query.set(query + 1);
        self.driver().work(self.owner, query, Box::new(work))?;
        self.works.borrow_mut().insert(query, Box::new(done));
        self.begin_activity();
        Ok(())
    }

    /// Closes all sockets that the instance still has.
    pub(super) fn close_all_sockets(&self) {
        self.driver().close_all(self.owner);
    }

    /// Counts a datagram, or a piece of a stream, that has been sent.
    pub fn count_sent(&self, bytes: usize) {
        add(&self.counters.sent_bytes, bytes as u64);
        self.totals.activity.count_message(bytes);
    }

    /// Resources that the instance has used so far.
    pub fn usage(&self) -> ResourceUsage {
        ResourceUsage {
            cpu: self.cpu.get(),
            memory_bytes: self.memory_bytes() as u64,
            sent_bytes: self.counters.sent_bytes.get(),
            received_bytes: self.counters.received_bytes.get(),
            calls_made: self.counters.calls_made.get(),
            calls_served: self.counters.calls_served.get(),
            thread_errors: self.counters.thread_errors.get(),
        }
    }
}
