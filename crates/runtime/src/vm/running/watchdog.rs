//! Cuts threads that run too long without yielding. The watchdog, one OS thread per process, sets a debug
//! hook on a state that has exceeded its slice. Slices are measured in CPU time. Short ones cost only two stores
//! per resume.
//!
//! A permanent hook would slow down every program. No hook can interrupt a single pattern match that never
//! finishes.

use std::ffi::c_int;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

pub use splay_report::WorkerLoad;

use mlua::ffi;

use super::thread_clock::{ThreadClock, ThreadMoment};
use crate::host::{EvaluationNumber, InstanceNumber};
use crate::vm::raw::stack::State;

/// CPU time in which a cut slice ends. A slice that needs longer never ends.
const CUT_TIMEOUT: Duration = Duration::from_secs(1);

/// Instructions between two runs of the hook once it is set. At every instruction the hook also cuts a loop
/// around `pcall`, not only the function that `pcall` protects.
const HOOK_COUNT: c_int = 1;

/// State that the watchdog and one instance share.
#[derive(Debug)]
pub struct SliceWatch {
    /// Odd while Lua code runs; grows with every resume.
    slice: AtomicU64,
    /// Slice to cut; 0: none.
    cut: AtomicU64,
    /// Main state of the instance, while it is open.
    state: Mutex<Option<StatePointer>>,
    /// An [`Interrupter`] asked for the cut.
    asked: AtomicBool,
    /// Evaluation to cut; [`ANY_EVALUATION`]: any running code.
    asked_of: AtomicU64,
    limit: Duration,
    halt: Halt,
}

/// No evaluation has this number.
const ANY_EVALUATION: EvaluationNumber = EvaluationNumber::MAX;

#[derive(Debug, Clone, Copy)]
struct StatePointer(State);

// SAFETY: the pointer is used by the watchdog only to set a hook, under the mutex that closing
// the state also takes; LuaJIT documents `lua_sethook` as callable asynchronously.
unsafe impl Send for StatePointer {}

impl SliceWatch {
    fn new(state: State, limit: Duration, halt: Halt) -> Arc<SliceWatch> {
        Arc::new(SliceWatch {
            slice: AtomicU64::new(0),
            cut: AtomicU64::new(0),
            state: Mutex::new(Some(StatePointer(state))),
            asked: AtomicBool::new(false),
            asked_of: AtomicU64::new(ANY_EVALUATION),
            limit,
            halt,
        })
    }

    /// Whether slices are cut because the whole run ends.
    pub(in crate::vm) fn is_halted(&self) -> bool {
        self.halt.is_requested()
    }

    /// A slice begins.
    #[inline]
    pub(in crate::vm) fn begin(&self) {
        self.slice.store(self.slice.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    }

    /// Ends the slice, and removes the hook. Returns true if the slice was cut.
    #[inline]
    pub(in crate::vm) fn end(&self, main: State) -> bool {
        let slice = self.slice.load(Ordering::Relaxed);
        self.slice.store(slice + 1, Ordering::Relaxed);
        self.cut.load(Ordering::Relaxed) != 0 && self.lift(main, slice)
    }

    #[cold]
    fn lift(&self, main: State, slice: u64) -> bool {
        let guard = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        // SAFETY: called by the instance's own worker between two resumes.
        unsafe { ffi::lua_sethook(main, None, 0, 0) };
        let cut = self.cut.swap(0, Ordering::Relaxed) == slice;
        self.asked.store(false, Ordering::Relaxed);
        drop(guard);
        cut
    }

    /// Withdraws a cut that was meant for a thread other than the running one.
    #[cold]
    fn decline(&self, running: State) {
        let guard = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        // SAFETY: called by the hook, on the instance's own worker.
        unsafe { ffi::lua_sethook(running, None, 0, 0) };
        self.cut.store(0, Ordering::Relaxed);
        self.asked.store(false, Ordering::Relaxed);
        drop(guard);
    }

    /// Detaches the watchdog from the state, which is about to be closed.
    pub(in crate::vm) fn close(&self) {
        *self.state.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Sets a hook for a sample if Lua code runs, and is not about to be cut.
    pub(in crate::vm) fn sample(&self, hook: ffi::lua_Hook) {
        if self.slice.load(Ordering::Relaxed).is_multiple_of(2) || self.cut.load(Ordering::Relaxed) != 0 {
            return;
        }
        let guard = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(StatePointer(state)) = *guard {
            // SAFETY: the state is open (the mutex is held); see `StatePointer`.
            unsafe { ffi::lua_sethook(state, Some(hook), ffi::LUA_MASKCOUNT, HOOK_COUNT) };
        }
    }

    fn interrupt(&self, slice: u64) {
        let guard = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(StatePointer(state)) = *guard
            && self.slice.load(Ordering::Relaxed) == slice
        {
            self.cut.store(slice, Ordering::Relaxed);
            // SAFETY: the state is open (the mutex is held); see `StatePointer`.
            unsafe { ffi::lua_sethook(state, Some(stop_slice), ffi::LUA_MASKCOUNT, HOOK_COUNT) };
        }
    }
}

impl crate::vm::Ctx {
    /// Gives the running code a new slice, unless its present one has been cut.
    pub(crate) fn renew_slice(&self) {
        if let Some(watch) = self.watch.as_ref().filter(|watch| watch.cut.load(Ordering::Relaxed) == 0) {
            watch.slice.fetch_add(2, Ordering::Relaxed);
        }
    }
}

/// Cuts the running code of an instance from any OS thread.
#[derive(Debug, Clone)]
pub struct Interrupter(Weak<SliceWatch>);

impl Interrupter {
    pub(in crate::vm) fn new(watch: &Arc<SliceWatch>) -> Interrupter {
        Interrupter(Arc::downgrade(watch))
    }

    /// Cuts the running thread if it does not yield within `patience`. Blocks the caller for that time.
    pub fn interrupt(&self, patience: Duration) {
        self.cut(ANY_EVALUATION, patience);
    }

    /// As [`Interrupter::interrupt`], but only if the thread of this evaluation runs.
    pub fn interrupt_evaluation(&self, number: EvaluationNumber, patience: Duration) {
        self.cut(number, patience);
    }

    fn cut(&self, number: EvaluationNumber, patience: Duration) {
        let running = || self.0.upgrade().map(|watch| watch.slice.load(Ordering::Relaxed));
        let Some(slice) = running().filter(|slice| slice % 2 == 1) else { return };
        std::thread::sleep(patience);
        if let Some(watch) = self.0.upgrade() {
            watch.asked_of.store(number, Ordering::Relaxed);
            watch.asked.store(watch.slice.load(Ordering::Relaxed) == slice, Ordering::Relaxed);
            watch.interrupt(slice);
        }
    }
}

/// Hook that raises an error in the running code.
unsafe extern "C-unwind" fn stop_slice(state: State, _: *mut ffi::lua_Debug) {
    // SAFETY: called by LuaJIT on the worker's thread, inside the running coroutine.
    unsafe {
        let context = crate::vm::Stack::from_raw(state).context();
        let Some(watch) = &context.watch else { return };
        if watch.cut.load(Ordering::Relaxed) != watch.slice.load(Ordering::Relaxed) {
            ffi::lua_sethook(state, None, 0, 0);
            return;
        }
        let asked_of = watch.asked_of.load(Ordering::Relaxed);
        if watch.asked.load(Ordering::Relaxed) && asked_of != ANY_EVALUATION && !context.evaluates(asked_of) {
            return watch.decline(state);
        }
        let is_asked = watch.asked.load(Ordering::Relaxed) || watch.is_halted();
        raise_overrun(state, (!is_asked).then_some(watch.limit));
    }
}

unsafe fn raise_overrun(state: State, limit: Option<Duration>) {
    // SAFETY: as the caller; the text is dropped before the error is raised.
    unsafe {
        ffi::luaL_where(state, 0);
        {
            let text = match limit {
                Some(limit) => format!("ran longer than {limit:?} without yielding (endless loop?)"),
                None => "interrupted".to_owned(),
            };
            ffi::lua_pushlstring_(state, text.as_ptr().cast(), text.len());
        }
        ffi::lua_concat(state, 2);
        ffi::lua_error(state)
    }
}

/// Activity of a worker, for other OS threads to watch. A worker is stuck if the hook cannot cut its
/// instance: pattern matching and native loops never reach the hook.
#[derive(Debug, Default)]
pub struct WorkerActivity {
    /// Grows when an instance begins or ends a run: odd while one runs.
    turns: AtomicU64,
    /// Instance that runs, or ran last.
    instance: AtomicU32,
    /// The instance is being closed. No slice limits its finalisers.
    closing: AtomicBool,
    /// A slice continues although it was cut.
    stuck: AtomicBool,
    /// See [`WorkerLoad`]. Only the worker's thread changes them.
    messages: AtomicU64,
    sent_bytes: AtomicU64,
    calls: AtomicU64,
}

/// A [`WorkerActivity`] at one instant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActivitySnapshot {
    /// Number of the run.
    pub turn: u64,
    /// Instance that runs, if any.
    pub instance: Option<InstanceNumber>,
    /// The instance is being closed.
    pub closing: bool,
    /// The instance was cut some time ago, and still runs.
    pub stuck: bool,
}

impl WorkerActivity {
    /// Returns the present activity.
    pub fn read(&self) -> ActivitySnapshot {
        let turn = self.turns.load(Ordering::Acquire);
        let instance = (turn % 2 == 1).then(|| self.instance.load(Ordering::Relaxed));
        let closing = self.closing.load(Ordering::Relaxed);
        let stuck = instance.is_some() && self.stuck.load(Ordering::Relaxed);
        ActivitySnapshot { turn, instance, closing, stuck }
    }

    pub fn load(&self) -> WorkerLoad {
        WorkerLoad {
            messages: self.messages.load(Ordering::Relaxed),
            sent_bytes: self.sent_bytes.load(Ordering::Relaxed),
            calls: self.calls.load(Ordering::Relaxed),
        }
    }

    #[inline]
    pub(crate) fn count_messages(&self, messages: u64, bytes: usize) {
        add(&self.messages, messages);
        add(&self.sent_bytes, bytes as u64);
    }

    #[inline]
    pub(crate) fn count_call(&self) {
        add(&self.calls, 1);
    }

    #[inline]
    pub(crate) fn begin(&self, instance: InstanceNumber) {
        self.instance.store(instance, Ordering::Relaxed);
        self.turns.store(self.turns.load(Ordering::Relaxed) + 1, Ordering::Release);
    }

    pub(crate) fn begin_close(&self, instance: InstanceNumber) {
        self.closing.store(true, Ordering::Relaxed);
        self.begin(instance);
    }

    #[inline]
    pub(crate) fn end(&self) {
        self.closing.store(false, Ordering::Relaxed);
        self.turns.store(self.turns.load(Ordering::Relaxed) + 1, Ordering::Release);
    }
}

/// Adds to a counter that only one thread changes.
#[inline]
fn add(counter: &AtomicU64, n: u64) {
    counter.store(counter.load(Ordering::Relaxed).wrapping_add(n), Ordering::Relaxed);
}

/// Ends what a worker runs, from any thread: slices are cut, and no further turn begins.
#[derive(Debug, Clone, Default)]
pub struct Halt(Arc<Alarm>);

/// Wakes the watchdog between two checks.
#[derive(Debug, Default)]
struct Alarm {
    halted: AtomicBool,
    /// The watchdog has to stop.
    dropped: Mutex<bool>,
    changed: Condvar,
}

impl Halt {
    /// Ends the run. Its worker's `step` returns soon, unless it runs native code that takes long.
    pub fn request(&self) {
        let dropped = self.0.dropped.lock().unwrap_or_else(PoisonError::into_inner);
        self.0.halted.store(true, Ordering::Relaxed);
        drop(dropped);
        self.0.changed.notify_all();
    }

    /// Whether the run is to end.
    #[inline]
    pub fn is_requested(&self) -> bool {
        self.0.halted.load(Ordering::Relaxed)
    }

    fn stop_watchdog(&self) {
        *self.0.dropped.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.0.changed.notify_all();
    }

    /// Waits until the next check of the watchdog is due. Returns false if the watchdog has to stop.
    fn wait(&self, pause: Duration) -> bool {
        let dropped = self.0.dropped.lock().unwrap_or_else(PoisonError::into_inner);
        if *dropped {
            return false;
        }
        let pause = if self.is_requested() { HALTED_PAUSE } else { pause };
        let waited = self.0.changed.wait_timeout(dropped, pause);
        !*waited.unwrap_or_else(PoisonError::into_inner).0
    }
}

/// Interval between two checks of the watchdog while the run ends. A slice that both checks find is interrupted: the
/// functions of a `view` take less time.
const HALTED_PAUSE: Duration = Duration::from_millis(2);

struct Seen {
    watch: Weak<SliceWatch>,
    slice: u64,
    since: ThreadMoment,
}

/// The process's watchdog thread; ends when dropped.
#[derive(Debug)]
pub struct Watchdog {
    queue: Arc<Mutex<Vec<Weak<SliceWatch>>>>,
    halt: Halt,
    limit: Duration,
    activity: Arc<WorkerActivity>,
    thread: Option<JoinHandle<()>>,
}

impl Watchdog {
    /// Starts a watchdog for slices of `limit` on the calling thread, which cuts them all once `halt` is asked for.
    pub fn start(limit: Duration, activity: Arc<WorkerActivity>, halt: Halt) -> std::io::Result<Watchdog> {
        let mut watchdog = Watchdog { queue: Arc::default(), halt, limit, activity, thread: None };
        watchdog.start_thread()?;
        Ok(watchdog)
    }

    fn start_thread(&mut self) -> std::io::Result<()> {
        let (added, alarm, activity) = (self.queue.clone(), self.halt.clone(), self.activity.clone());
        let (limit, clock) = (self.limit, ThreadClock::current());
        *self.halt.0.dropped.lock().unwrap_or_else(PoisonError::into_inner) = false;
        let watch = move || watch_slices(&added, &alarm, limit, clock, &activity);
        self.thread = Some(std::thread::Builder::new().name("watchdog".to_owned()).spawn(watch)?);
        Ok(())
    }

    /// Ends the OS thread, calls a function, and starts another thread.
    pub fn pause_for<T>(&mut self, body: impl FnOnce() -> T) -> std::io::Result<T> {
        self.halt.stop_watchdog();
        // A thread that has panicked has ended too.
        let _ = self.thread.take().map(JoinHandle::join);
        let result = body();
        self.start_thread().map(|()| result)
    }

    /// Makes the watch of a new instance.
    pub(in crate::vm) fn watch(&self, state: State) -> Arc<SliceWatch> {
        let watch = SliceWatch::new(state, self.limit, self.halt.clone());
        self.queue.lock().unwrap_or_else(PoisonError::into_inner).push(Arc::downgrade(&watch));
        crate::vm::inspection::profiler::add_instance(&watch);
        watch
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.halt.stop_watchdog();
    }
}

fn watch_slices(
    added: &Mutex<Vec<Weak<SliceWatch>>>,
    halt: &Halt,
    limit: Duration,
    clock: ThreadClock,
    activity: &WorkerActivity,
) {
    let mut seen: Vec<Seen> = Vec::new();
    let pause = (limit / 8).clamp(Duration::from_millis(5), Duration::from_secs(1));
    while halt.wait(pause) {
        let (now, halted) = (clock.read(), halt.is_requested());
        let fresh = std::mem::take(&mut *added.lock().unwrap_or_else(PoisonError::into_inner));
        let mut stuck = false;
        seen.extend(fresh.into_iter().map(|watch| Seen { watch, slice: 0, since: now }));
        seen.retain_mut(|entry| {
            let Some(watch) = entry.watch.upgrade() else { return false };
            let slice = watch.slice.load(Ordering::Relaxed);
            if slice != entry.slice {
                entry.slice = slice;
                entry.since = now;
            } else if slice % 2 == 1 && (halted || now.exceeds(&entry.since, limit)) {
                watch.interrupt(slice);
                stuck |= now.exceeds(&entry.since, limit + CUT_TIMEOUT);
            }
            true
        });
        activity.stuck.store(stuck, Ordering::Relaxed);
    }
    // The next thread takes them over.
    added.lock().unwrap_or_else(PoisonError::into_inner).extend(seen.into_iter().map(|entry| entry.watch));
}
