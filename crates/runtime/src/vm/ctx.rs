//! Context of one instance, besides its Lua heap: threads, timers, events, watched sockets and counters.
//! Native functions work through it.

use std::cell::{Cell, OnceCell, RefCell, RefMut};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_drivers::disk::SimulatedDisk;
use splay_drivers::driver::{Driver, Owner, Query, Resolved, SocketId, WatchMode};
use splay_model::Job;
use splay_scheduler::threads::{ThreadId, ThreadStatus};
use splay_scheduler::timers::{TimerId, Timers};

use crate::host::{InstanceConfig, InstanceMode, InstanceNumber, ResourceUsage};
use crate::vm::parts::{MAIN_THREAD, Rare, Tasks};
use crate::vm::raw::layout::RandomState;
use crate::vm::raw::memory::Heap;
use crate::vm::raw::native::{NativeResult, Return};
use crate::vm::raw::stack::{Stack, State};
use crate::vm::reporting::counters::{InstanceCounters, WorkerTotals, add};
use crate::vm::reporting::kinds::KindCounters;
use crate::vm::running::coroutines::Coroutine;
use crate::vm::running::handlers::Periodic;
use crate::vm::running::mailbox::Mailbox;
use crate::vm::running::requests::{DeferredAction, Interest, Request, SocketHandler};
use crate::vm::running::steps::Effect;
use crate::vm::running::watchdog::SliceWatch;
use crate::vm::setup::Setup;
use crate::vm::sharing::lua_state::LuaState;
use crate::vm::sharing::shared::SharedInstance;

/// Text of Lua's error when a function that waits is called outside a thread (manual, events).
pub const OUTSIDE_THREAD: &str = "attempt to yield across metamethod/C-call boundary";

/// Thread or action of a timer.
#[derive(Debug, Clone, Copy)]
pub(super) enum TimerTarget {
    Thread(ThreadId),
    Native(u32),
    Function(fn(&Ctx)),
    Periodic(Periodic),
}

/// The Lua code that runs.
#[derive(Debug, Clone, Copy)]
pub(super) enum Running {
    Nothing,
    Thread(ThreadId),
    /// A handler that has not needed to become a thread: see [`Ctx::run_handler`].
    Handler(Coroutine),
}

/// Progress of the main chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MainChunk {
    /// It takes no Lua memory until it runs.
    Unloaded,
    Loaded,
    Started,
    /// It waits in `events.run`.
    InRun,
    /// The same without a coroutine, because no code follows that call.
    Detached,
    Ended,
}

/// One instance's context. Native functions get it as their first argument.
///
/// A simulation changes the instance at every packet, and has up to millions. So this part has only what a message or a
/// periodic function needs; `parts.rs` has the rest.
#[repr(align(64))]
pub struct Ctx {
    pub(super) main: State,
    /// Its part of a shared Lua state.
    pub(super) member: Option<SharedInstance>,
    /// Its own heap. The instance's drop closes it before the rest of the context.
    pub(super) heap: Option<Box<Heap>>,
    pub(super) driver: Rc<RefCell<Box<dyn Driver>>>,
    pub(super) watch: Option<Arc<SliceWatch>>,
    pub(super) setup: Rc<Setup>,
    pub totals: Rc<WorkerTotals>,
    pub(super) owner: Owner,
    pub(super) number: InstanceNumber,
    pub(crate) job: Option<Job>,
    pub(super) seed: u64,
    pub(super) running: Cell<Running>,
    pub(super) main_chunk: Cell<MainChunk>,
    /// The host keeps it alive when nothing is left to run.
    pub(super) kept_alive: Cell<bool>,
    /// A pass of the scheduler may have work: see [`Ctx::mark_runnable`].
    pub(super) maybe_runnable: Cell<bool>,
    /// It ends after the running code.
    pub(super) exiting: Cell<bool>,
    /// Its output is held until a charge ends: see [`super::running::spending`].
    pub(crate) is_charged: Cell<bool>,
    /// Charges occupy its cores, so no other thread can run.
    pub(crate) is_busy: Cell<bool>,
    /// Resumes or messages cost CPU time, because of the CPU model or a slow machine.
    pub(super) has_overheads: Cell<bool>,
    /// Its program has ended: see [`Ctx::end_in_order`].
    pub(super) is_lingering: Cell<bool>,
    /// Its sockets have limits: see [`crate::natives::socket::guard`].
    pub limited: Cell<bool>,
    /// It announces its steps to the driver.
    pub(crate) follows_steps: Cell<bool>,
    /// See [`Ctx::kill_at_step`].
    pub(crate) killed: Cell<bool>,
    pub(super) startup_collected: Cell<bool>,
    /// The program has set a hook, as debuggers do.
    pub(crate) hooked: Cell<bool>,
    /// Level of the `splay.log` message that is being written; 0: none.
    pub level: Cell<u8>,
    /// The driver's time when the instance last began to run.
    pub(super) clock: Cell<Duration>,
    /// Requests, servers and timers that keep the program alive.
    pub(super) activities: Cell<u32>,
    /// The number of native timers. They don't keep the program alive.
    pub(super) native_timer_count: Cell<u32>,
    /// Registry references of its loaded modules, and of the table in which library functions keep values; 0: not made yet.
    pub(super) modules: Cell<i32>,
    pub(super) own: Cell<i32>,
    pub(super) timers: RefCell<Timers<TimerTarget>>,
    pub counters: InstanceCounters,
    pub(crate) kinds: KindCounters,
    pub(crate) mailbox: Mailbox,
    /// State of `math.random`, unless that is LuaJIT's function.
    pub(crate) generator: Cell<RandomState>,
    pub(super) tasks: OnceCell<Box<Tasks>>,
    pub(super) rare: OnceCell<Box<Rare>>,
}

const _: () = assert!(size_of::<Ctx>() <= 512);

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
    pub(super) fn new(
        lua_state: LuaState,
        (number, owner): (InstanceNumber, Owner),
        config: &InstanceConfig,
        setup: Rc<Setup>,
        watch: Option<Arc<SliceWatch>>,
    ) -> Ctx {
        let (main, heap, member) = match lua_state {
            LuaState::Own(heap) => (heap.state(), Some(Box::new(heap)), None),
            LuaState::Shared(member) => (member.main(), None, Some(member)),
        };
        Ctx {
            main,
            member,
            heap,
            driver: setup.driver.clone(),
            watch,
            totals: setup.totals.clone(),
            owner,
            number,
            job: config.job.clone(),
            seed: config.seed.unwrap_or_default(),
            running: Cell::new(Running::Nothing),
            main_chunk: Cell::new(MainChunk::Unloaded),
            kept_alive: Cell::new(false),
            maybe_runnable: Cell::new(true),
            exiting: Cell::new(false),
            is_charged: Cell::new(false),
            is_busy: Cell::new(false),
            has_overheads: Cell::new(!setup.totals.cpu_model.get().is_off()),
            is_lingering: Cell::new(false),
            limited: Cell::new(matches!(setup.mode, InstanceMode::Sandboxed(_))),
            follows_steps: setup.totals.follows_steps.clone(),
            killed: Cell::new(false),
            startup_collected: Cell::new(false),
            hooked: Cell::new(false),
            level: Cell::new(0),
            clock: Cell::default(),
            activities: Cell::new(0),
            native_timer_count: Cell::new(0),
            modules: Cell::new(0),
            own: Cell::new(0),
            timers: RefCell::default(),
            counters: InstanceCounters::default(),
            kinds: KindCounters::default(),
            mailbox: Mailbox::default(),
            generator: Cell::default(),
            tasks: OnceCell::new(),
            rare: OnceCell::new(),
            setup,
        }
    }

    /// Calls a function with the instance that runs on this worker, if there is one. Code that has a stack asks that.
    #[inline]
    pub fn with_running<T>(body: impl FnOnce(&Ctx) -> T) -> Option<T> {
        // SAFETY: the instance runs for longer than this call within it.
        unsafe { Ctx::running() }.map(body)
    }

    pub(super) fn is_any_running() -> bool {
        !CURRENT.get().is_null()
    }

    /// # Safety
    /// The reference does not outlast the present run of the instance.
    #[inline]
    pub(super) unsafe fn running<'a>() -> Option<&'a Ctx> {
        // SAFETY: set by `enter` for as long as the instance runs; an instance outlives its run.
        unsafe { CURRENT.get().as_ref() }
    }

    pub(crate) fn enter(&self) -> RunGuard {
        crate::vm::raw::depth::begin();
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
        if let Some(member) = &self.member {
            member.use_own_counters();
        }
        RunGuard(CURRENT.replace(self))
    }

    /// The instance's main state, for values that belong to no thread.
    pub fn main_stack(&self) -> Stack<'_> {
        // SAFETY: the main state lives as long as the instance.
        unsafe { Stack::from_raw(self.main) }
    }

    /// Number the host gave the instance.
    pub fn number(&self) -> InstanceNumber {
        self.number
    }

    /// Whether it's a node of a run, a simulation or a testbed's job, whose engine decides who can reach it.
    pub fn is_in_job(&self) -> bool {
        self.job.is_some()
    }

    /// The seed of this start of the instance.
    pub(crate) fn seed(&self) -> u64 {
        self.seed
    }

    pub fn mode(&self) -> &InstanceMode {
        &self.setup.mode
    }

    pub(crate) fn setup(&self) -> &Setup {
        &self.setup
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
        self.driver.borrow().now() + self.lead()
    }

    /// The time by which charges have put its clock ahead of the driver's.
    #[inline]
    pub(super) fn lead(&self) -> Duration {
        match self.rare.get().map(|rare| rare.clock_floor.get()) {
            None | Some(Duration::ZERO) => Duration::ZERO,
            Some(_) if self.totals.checks.is_judging.get() => Duration::ZERO,
            Some(floor) => floor.saturating_sub(self.driver.borrow().now()),
        }
    }

    /// The driver's time when the instance last began to run: at most one slice behind [`Ctx::now`], and
    /// free.
    #[inline]
    pub fn pass_start(&self) -> Duration {
        self.clock.get()
    }

    // ---- waiting ------------------------------------------------------------------------

    /// The running thread. If there is none, the error that Lua programs know.
    pub fn thread(&self) -> Result<ThreadId, crate::vm::raw::native::NativeError> {
        match self.current_thread() {
            Some(id) if id != MAIN_THREAD => Ok(id),
            _ => Err(OUTSIDE_THREAD.into()),
        }
    }

    /// The running thread, or the main chunk, which may wait for the network as well, so that plain LuaSocket
    /// scripts work.
    pub fn waiter(&self) -> Result<ThreadId, crate::vm::raw::native::NativeError> {
        self.current_thread().ok_or_else(|| OUTSIDE_THREAD.into())
    }

    /// Suspends the running thread until `request` has ended.
    pub fn suspend(&self, request: Box<dyn Request>, deadline: Option<Duration>) -> NativeResult {
        let id = self.waiter()?;
        self.keep_cause(Effect::Thread(id));
        let mut timed = deadline.is_some();
        if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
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
            if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
                thread.timer = timer;
            }
        }
    }

    /// Runs `action` at `deadline`, unless the program has ended by then.
    pub fn run_at(&self, deadline: Duration, action: DeferredAction) {
        let slot = self.tasks().native_timers.borrow_mut().insert(action) as u32;
        self.add_native_timer(deadline, TimerTarget::Native(slot));
    }

    /// Like [`Ctx::run_at`], for a function without state. It needs no memory besides the timer.
    pub(crate) fn call_at(&self, deadline: Duration, function: fn(&Ctx)) {
        self.add_native_timer(deadline, TimerTarget::Function(function));
    }

    fn add_native_timer(&self, deadline: Duration, target: TimerTarget) {
        self.native_timer_count.set(self.native_timer_count.get() + 1);
        self.timers.borrow_mut().add(deadline, target);
    }

    /// Runs `action` after each pass of the scheduler.
    pub(crate) fn run_after_passes(&self, action: fn(&Ctx)) {
        self.rare().after_pass.set(Some(action));
        self.mark_runnable();
    }

    #[inline]
    pub(crate) fn after_pass(&self) -> Option<fn(&Ctx)> {
        self.rare.get()?.after_pass.get()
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
        self.tasks().deferred.borrow_mut().push_back(action);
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
        self.tasks().watched.borrow_mut().entry(socket).add(id, interest);
        Ok(())
    }

    /// Ends all of a thread's [`Ctx::watch_thread`] on a socket.
    pub fn unwatch_thread(&self, socket: SocketId, id: ThreadId) {
        if let Some(watchers) = self.tasks().watched.borrow_mut().of_mut(socket) {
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
        self.tasks().watched.borrow_mut().entry(socket).service = Some(service);
        Ok(())
    }

    /// Closes a socket and forgets its watchers. Threads that still wait on it are woken, and find it closed.
    pub fn close_socket(&self, socket: SocketId) {
        self.driver().close(socket);
        if let Some(watchers) = self.tasks.get().and_then(|tasks| tasks.watched.borrow_mut().remove(socket)) {
            for (id, _) in watchers.threads() {
                self.defer(Box::new(move |cx| cx.poll_request(id)));
            }
        }
    }

    fn next_query(&self) -> u64 {
        add(&self.rare().last_query, 1);
        self.rare().last_query.get()
    }

    /// Asks the name service, and calls `answer` with the result.
    pub fn resolve(&self, question: Query, answer: impl FnOnce(&Ctx, Result<Resolved, String>) + 'static) {
        let query = self.next_query();
        self.rare().answers.borrow_mut().insert(query, Box::new(answer));
        self.begin_activity();
        self.driver().resolve(self.owner, query, question);
    }

    /// Runs blocking work on an OS thread of its own, and calls `done` here when it has ended.
    pub fn run_blocking(
        &self,
        work: impl FnOnce() + Send + 'static,
        done: impl FnOnce(&Ctx) + 'static,
    ) -> std::io::Result<()> {
        let query = self.next_query();
        self.driver().work(self.owner, query, Box::new(work))?;
        self.rare().works.borrow_mut().insert(query, Box::new(done));
        self.begin_activity();
        Ok(())
    }

    /// Closes all sockets that the instance still has.
    pub(super) fn close_all_sockets(&self) {
        self.driver().close_all(self.owner);
    }

    /// Resources that the instance has used so far.
    pub fn usage(&self) -> ResourceUsage {
        let of_tasks =
            |counter: fn(&Tasks) -> &Cell<u64>| self.tasks.get().map_or(0, |tasks| counter(tasks).get());
        let [sent_messages, wire_bytes] = self.sent_totals();
        ResourceUsage {
            sent_messages,
            wire_bytes,
            cpu: self.rare.get().map_or(Duration::ZERO, |rare| rare.cpu.get()),
            memory_bytes: self.memory_bytes() as u64,
            sent_bytes: self.counters.sent_bytes.get(),
            received_bytes: self.counters.received_bytes.get(),
            calls_made: of_tasks(|tasks| &tasks.calls_made),
            calls_served: of_tasks(|tasks| &tasks.calls_served),
            thread_errors: of_tasks(|tasks| &tasks.thread_errors),
        }
    }
}
