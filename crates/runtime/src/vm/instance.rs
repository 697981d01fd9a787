//! Opens and closes one instance's Lua state.

use std::rc::Rc;
use std::time::Duration;

use mlua::ffi;
use splay_drivers::driver::{Owner, Wake};
use splay_scheduler::threads::Thread;

use splay_model::scenario::MachineConditions;
use splay_model::view::View;

use crate::BUILTINS;
use crate::host::{EndReason, Event, EventKind, InstanceConfig, InstanceMode, InstanceNumber, ResourceUsage};
use crate::program::Program;
use crate::vm::ctx::{Ctx, MainChunk};
use crate::vm::loading::libraries::{self, ChunkKind};
use crate::vm::loading::package;
use crate::vm::raw::depth;
use crate::vm::raw::memory::Heap;
use crate::vm::raw::node_value;
use crate::vm::raw::stack::{Stack, State};
use crate::vm::raw::templates;
use crate::vm::running::run::NextRun;
use crate::vm::running::watchdog;
use crate::vm::setup::Setup;
use crate::vm::sharing::lua_state::LuaState;
use crate::vm::sharing::shared::{SharedInstance, SharedState};

unsafe extern "C" {
    /// LuaJIT's switch for its compiler (luajit.h).
    fn luaJIT_setmode(state: State, index: std::ffi::c_int, mode: std::ffi::c_int) -> std::ffi::c_int;
}

/// LUAJIT_MODE_ENGINE with LUAJIT_MODE_OFF, LUAJIT_MODE_ON or LUAJIT_MODE_FLUSH.
const ENGINE_OFF: std::ffi::c_int = 0;
const ENGINE_ON: std::ffi::c_int = 0x0100;
const ENGINE_FLUSH: std::ffi::c_int = 0x0200;

/// The standard libraries. ffi is opened when a program requires it: its tables are large.
const STANDARD_LIBRARIES: [(&std::ffi::CStr, ffi::lua_CFunction); 10] = [
    (c"", ffi::luaopen_base),
    (c"table", ffi::luaopen_table),
    (c"io", ffi::luaopen_io),
    (c"os", ffi::luaopen_os),
    (c"string", ffi::luaopen_string),
    (c"math", ffi::luaopen_math),
    (c"package", ffi::luaopen_package),
    (c"bit", ffi::luaopen_bit),
    (c"jit", ffi::luaopen_jit),
    (c"debug", ffi::luaopen_debug),
];

/// A running copy of a program: its Lua state and context.
pub struct Instance {
    context: Box<Ctx>,
}

pub(super) unsafe extern "C-unwind" fn open_standard(state: State) -> std::ffi::c_int {
    // SAFETY: called protected when an instance is opened; each opener takes the module's name.
    let stack = unsafe { Stack::from_raw(state) };
    let _library = stack.setting_up_library();
    node_value::register_upper_bits(stack);
    for (name, open) in STANDARD_LIBRARIES {
        stack.push_native(open);
        stack.push_str(&name.to_string_lossy());
        stack.call(1, 0);
    }
    stack.global(c"package");
    stack.field(-1, c"preload");
    stack.push_native(ffi::luaopen_ffi);
    stack.set_field(-2, c"ffi");
    stack.global(c"io");
    for file in [c"stdin", c"stdout", c"stderr"] {
        stack.field(-1, file);
        stack.mark_as_shared();
        stack.pop(1);
    }
    0
}

/// Opens a state with the standard libraries. See [`Heap::open`] for the seed.
pub(crate) fn open_heap(jit: bool, seed: Option<u64>) -> Result<Heap, String> {
    let heap = Heap::open(seed).ok_or("no memory for another Lua state")?;
    // SAFETY: the state is open and belongs to this OS thread.
    let stack = unsafe { Stack::from_raw(heap.state()) };
    stack.push_native(open_standard);
    if !stack.protected_call(0, 0, 0) {
        return Err(stack.text(-1).unwrap_or_default());
    }
    set_compiler(heap.state(), jit);
    Ok(heap)
}

/// Turns LuaJIT's compiler on or off; opening its library `jit` turns it on.
pub(super) fn set_compiler(state: State, on: bool) {
    // SAFETY: the state is open.
    unsafe { luaJIT_setmode(state, 0, if on { ENGINE_ON } else { ENGINE_OFF }) };
}

/// Code that has been compiled keeps running after the compiler is turned off, until it's discarded.
pub(super) fn discard_compiled_code(state: State) {
    // SAFETY: the state is open.
    unsafe { luaJIT_setmode(state, 0, ENGINE_FLUSH) };
}

impl Instance {
    /// Opens an instance, in the shared state if there is one. Its first pass runs the main chunk.
    pub fn open(
        identity: (InstanceNumber, Owner),
        config: &InstanceConfig,
        setup: Rc<Setup>,
        watchdog: Option<&watchdog::Watchdog>,
        shared: Option<&Rc<SharedState>>,
    ) -> Result<Instance, String> {
        let is_virtual = setup.driver.borrow().is_virtual();
        let lua_state = match shared {
            Some(vm) => LuaState::Shared(vm.prepare_instance(&config.program)),
            None if is_virtual => LuaState::Own(open_heap(false, Some(setup.totals.table_seed.get()))?),
            None => LuaState::Own(open_heap(config.jit, None)?),
        };
        let watch = watchdog.map(|watchdog| lua_state.watch(watchdog));
        let instance = Instance { context: Box::new(Ctx::new(lua_state, identity, config, setup, watch)) };
        instance.prepare(config, is_virtual)?;
        if let (Some(limit), Some(heap)) = (config.max_memory_bytes, &instance.context.heap) {
            heap.limit(limit);
        }
        if let (true, Some(heap)) = (config.compact, &instance.context.heap) {
            heap.collect_eagerly();
        }
        Ok(instance)
    }

    fn prepare(&self, config: &InstanceConfig, is_virtual: bool) -> Result<(), String> {
        let cx = &*self.context;
        let _entered = cx.enter();
        let stack = cx.main_stack();
        if matches!(config.mode, InstanceMode::Sandboxed(_)) && config.program.precompiled {
            return Err(format!("{}: bytecode cannot be run in the sandbox", config.program.name));
        }
        if cx.member.as_ref().and_then(SharedInstance::standard).is_none() {
            let _library = stack.setting_up_library();
            cx.modules.set(libraries::store_modules(stack));
            stack.new_table(0, 0);
            cx.own.set(stack.store());
            Instance::prepare_globals(cx, stack, config)?;
            // The libraries of a simulation are those of the interpreter, so that programs draw the same random numbers.
            if is_virtual && config.jit {
                set_compiler(cx.main, true);
            }
        }
        if let Some(member) = &cx.member {
            let _library = stack.setting_up_library();
            member.take_globals(cx, stack)?;
        }
        let seed = config.seed.unwrap_or_else(|| {
            let mut bytes = [0; 8];
            cx.driver().fill_random(&mut bytes);
            u64::from_le_bytes(bytes)
        });
        (BUILTINS.seed_random)(cx, stack, seed);
        stack.set_top(0);
        if is_virtual {
            cx.totals.simulated_instances.update(|count| count + 1);
            stack.counters().instance.set(cx.totals.simulated_instances.get());
        }
        if cx.member.is_some() { Ok(()) } else { cx.load_main_chunk() }
    }

    /// Sets all globals but those of a program's run. The first instance of a shared state does it for the others.
    fn prepare_globals(cx: &Ctx, stack: Stack, config: &InstanceConfig) -> Result<(), String> {
        let sandboxed = matches!(config.mode, InstanceMode::Sandboxed(_));
        package::install(cx, stack, config.program.directory.as_deref(), sandboxed);
        if !matches!(config.mode, InstanceMode::Interpreter) {
            depth::install(stack, config.jit && !cx.driver().is_virtual());
        }
        (BUILTINS.install)(cx, stack, config);
        if cx.member.is_none() {
            (BUILTINS.install_own)(cx, stack);
        }
        // Before the other libraries, which keep the standard functions that they find.
        if cx.has_partial_job() {
            libraries::run_library(stack, "splay.boot.partial_job")?;
            super::partial_job::declare_next_wrapper(stack);
        }
        if cx.member.is_some() {
            libraries::run_library(stack, "splay.boot.shared_state")?;
        }
        if cx.driver().is_virtual() {
            libraries::run_library(stack, "splay.boot.virtual")?;
        }
        if cx.disk().is_some() {
            libraries::run_library(stack, "splay.boot.simulated_io")?;
        }
        // The prelude completes the globals in Lua.
        libraries::run_library(stack, "splay.boot.prelude")?;
        if cx.member.is_some() {
            libraries::run_library(stack, "splay.boot.shared_loading")?;
        }
        if sandboxed {
            libraries::run_library(stack, "splay.boot.sandbox")?;
        }
        libraries::share_functions(stack);
        Ok(())
    }

    /// Loads libraries and collects garbage before the start, so that little work is left when many instances
    /// start at one instant.
    pub fn preload(&self, program: &Program) -> Result<(), String> {
        let cx = &*self.context;
        let _entered = cx.enter();
        libraries::preload_libraries(cx.main_stack(), &program.requires)?;
        if let Some(heap) = cx.heap.as_ref().filter(|_| cx.setup.compact) {
            heap.collect_with_room();
            cx.startup_collected.set(true);
        }
        Ok(())
    }

    pub(crate) fn context(&self) -> &Ctx {
        &self.context
    }

    /// Runs one pass of the scheduler at `now`.
    pub fn run_pass(&mut self, now: Duration) -> NextRun {
        let cx = &*self.context;
        let (starts, running) = (cx.is_unstarted(), cx.enter_at(now));
        cx.member.iter().for_each(SharedInstance::before_run);
        let next = cx.run_pass(cx.clock.get());
        drop(running);
        if starts && cx.main_chunk.get() == MainChunk::Detached && cx.tasks().is_unused() {
            self.context.tasks.take();
        }
        next
    }

    /// Runs a pass that leaves the due timers to the next [`Instance::run_pass`], if the instance has started.
    pub(crate) fn run_without_timers(&self, now: Duration) {
        if !self.context.is_unstarted() {
            let _running = self.context.enter_at(now);
            self.context.run_pass(Duration::ZERO);
        }
    }

    /// Delivers a wake. Returns when the instance has to run again; `None`: call [`Instance::run_pass`].
    pub fn wake(&self, now: Duration, wake: Wake) -> Option<NextRun> {
        let _running = self.context.enter_at(now);
        self.context.member.iter().for_each(SharedInstance::before_run);
        self.context.wake(wake);
        self.context.pay_owed();
        self.context.next_if_idle()
    }

    /// Reports that a limit has refused something, the first time.
    pub fn limit_met(&self, limit: &'static str, allowed: u64, reached: u64) {
        self.context.limit_met(limit, allowed, reached);
    }

    /// Adds to the CPU time that the instance has used.
    pub fn charge(&self, spent: Duration) {
        self.context.count_cpu(spent);
    }

    /// Whether nothing runs or waits for a time: only messages can make the instance run again.
    pub fn waits_for_messages_alone(&self) -> bool {
        self.context.waits_for_messages_alone()
    }

    /// See [`crate::worker::Worker::set_conditions`].
    pub fn set_conditions(&self, conditions: MachineConditions) {
        self.context.set_conditions(conditions);
    }

    pub fn usage(&self) -> ResourceUsage {
        self.context.usage()
    }

    /// Prepares a look in a copy of the process: no finaliser runs, and writes to open files are dropped instead of failing.
    pub(crate) fn prepare_look(&self) {
        if let Some(disk) = self.context.disk() {
            disk.kill_program();
        }
        self.context.totals.is_in_copy.set(true);
        // SAFETY: the state is open and between two resumes.
        unsafe { ffi::lua_gc(self.context.main, ffi::LUA_GCSTOP, 0) };
    }

    /// Reads the program's global `view`.
    pub fn view(&self) -> Option<View> {
        let _entered = self.context.enter();
        self.context.view()
    }

    /// Reads the table `view.words`. `encode` finds it on top of the stack.
    pub(crate) fn encoded_view_words(&self, encode: fn(Stack) -> Option<Vec<u8>>) -> Option<Vec<u8>> {
        let _entered = self.context.enter();
        self.context.view_words(encode)
    }

    /// Closes the instance and reports its end. The counts of its messages come before that; a simulation reports
    /// the sums with its last instance. With `keeps_values`, it returns the instance, which then has no files, sockets or
    /// threads that run, but whose functions can still be called.
    pub fn close(self, reason: EndReason, is_last: bool, keeps_values: bool) -> Option<Instance> {
        let cx = &*self.context;
        cx.abandon_work(true);
        if matches!(reason, EndReason::Finished | EndReason::Exit(_)) {
            (BUILTINS.close_marks)(cx);
            (BUILTINS.flush_transfers)(cx);
        }
        (BUILTINS.report_seed)(cx);
        cx.drop_queued();
        let view = self.view();
        cx.end_evaluations();
        let usage = cx.usage();
        cx.flush();
        let at = cx.driver().wall();
        if let Some(view) = view {
            cx.report(Event { at, what: EventKind::Viewed { instance: cx.number, view: Box::new(view) } });
        }
        if let (true, InstanceMode::Sandboxed(sandbox)) = (is_last, cx.mode())
            && let Some(flaw) = sandbox.file_notes.as_ref().and_then(|notes| notes.find_unsent())
        {
            (cx.setup.sink.borrow_mut())(Event {
                at,
                what: EventKind::Departure { instance: cx.number, departure: Box::new(flaw) },
            });
        }
        cx.totals.kinds.borrow_mut().collect(&cx.kinds);
        if is_last || !cx.driver().is_virtual() {
            cx.totals.report_counts(at, &mut **cx.driver(), &mut *cx.setup.sink.borrow_mut());
        }
        let report = Event {
            at,
            what: EventKind::Ended {
                instance: cx.number,
                ending: reason,
                usage,
                drawn: (BUILTINS.drawn_numbers)(cx),
            },
        };
        let (sink, totals) = (cx.setup.sink.clone(), cx.totals.clone());
        let kept = keeps_values.then_some(self).map(Instance::retire);
        // The finalisers may have measured something.
        totals.report_samples(&mut *sink.borrow_mut());
        (sink.borrow_mut())(report);
        kept
    }

    /// Has all effects that a drop has on the world, but leaves the Lua state open.
    fn retire(self) -> Instance {
        let (cx, entered) = (&*self.context, self.context.enter());
        cx.finalise_proxies();
        cx.cancel_finalisers_of_proxies();
        if let Some(heap) = &cx.heap {
            // SAFETY: the state is open, and no Lua code runs.
            unsafe { heap.finalise_userdata() };
        }
        cx.release_files_and_sockets();
        cx.rare().is_retired.set(true);
        drop(entered);
        self
    }
}

impl Ctx {
    fn release_files_and_sockets(&self) {
        let disk = self.driver().used_disk(self.owner);
        if let Some(disk) = disk {
            disk.finish_program();
        }
        (BUILTINS.close_sockets)(self);
        self.close_all_sockets();
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        let _entered = self.context.enter();
        if let (Some(watch), Some(_)) = (&self.context.watch, &self.context.heap) {
            watch.close();
        }
        // Finalisers need the rest of the context.
        self.context.finalise_proxies();
        let heap = self.context.heap.take();
        drop(heap);
        if let Some(tasks) = self.context.tasks.get().filter(|_| self.context.member.is_some()) {
            let release =
                |(_, thread): (_, &Thread<_, _, _>)| self.context.release_coroutine(thread.coroutine, false);
            tasks.threads.borrow().iter().for_each(release);
        }
        // The disk of a retired instance belongs to its successor.
        if self.context.rare.get().is_none_or(|rare| !rare.is_retired.get()) {
            self.context.release_files_and_sockets();
        }
        self.context.unregister();
    }
}

/// Compiles a chunk on a state of its own.
pub fn compile_in_new_state(name: &str, source: &[u8]) -> Result<Vec<u8>, String> {
    compile_as(ChunkKind::Module, name, source)
}

pub(in crate::vm) fn compile_as(kind: ChunkKind, name: &str, source: &[u8]) -> Result<Vec<u8>, String> {
    let heap = Heap::open(None).ok_or("no memory for another Lua state")?;
    // SAFETY: the state lives until the end of this function.
    let stack = unsafe { Stack::from_raw(heap.state()) };
    let bytecode = libraries::compile(stack, name, source, kind)?;
    Ok(templates::with_room(&bytecode).unwrap_or(bytecode))
}
