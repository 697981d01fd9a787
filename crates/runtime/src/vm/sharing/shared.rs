//! One LuaJIT state for many instances. A large simulation changes the instance at every message. All
//! instances have the same bytecode, strings and library functions, which then take up the processor's cache
//! only once. Each instance has globals and loaded modules of its own. It gets its standard libraries when it uses them
//! ([`super::standard_globals`]), and borrows those that its program only reads ([`super::loans`]).
//!
//! The instances have the heap, the debug hook, the registry, the types of `ffi` and the metatables of standard files and plain
//! types in common. `splay.boot.shared_state` warns a program that asks for something that depends on them.
//!
//! They also share library functions without state ([`super::common_functions`]).
//!
//! Sharing saves most of an idle instance's memory, so it's the default above 64 instances, unless the run
//! uses `--sandbox` or `--memory`. A test checks that runs have the same hashes as with separate states.

use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::{CStr, c_int};
use std::fmt::Display;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::sync::Arc;

use mlua::ffi;
use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::automatic_jit::AutomaticJit;
use super::common_functions::CommonFunctions;
use super::long_strings::{self, LongStrings};
use super::lua_state::InstanceCell;
use super::record_shapes::RecordShapes;
use super::standard_globals::{GivenGlobals, StandardGlobals};
use super::string_cache::{Sent, ShortTexts};
use crate::native;
use crate::program::Program;
use crate::text::ipv4;
use crate::vm::ctx::Ctx;
use crate::vm::inspection::backtrace::SavedBacktraces;
use crate::vm::inspection::functions::FunctionIndex;
use crate::vm::instance::{compile_in_new_state, open_heap};
use crate::vm::loading::libraries::chunk_name;
use crate::vm::raw::collector::Collector;
use crate::vm::raw::factory;
use crate::vm::raw::keys::{Counters, Keys};
use crate::vm::raw::layout::{Slot, Table, Thread, state_of};
use crate::vm::raw::memory::Heap;
use crate::vm::raw::native::Return;
use crate::vm::raw::stack::{Stack, State};
use crate::vm::running::watchdog::{SliceWatch, Watchdog};

/// Registry field in which LuaJIT keeps loaded modules.
pub(in crate::vm) const LOADED: &CStr = c"_LOADED";

/// Bounds on the garbage that starts a collection, in percent of the live data.
const GARBAGE_PERCENT: u32 = 500;
pub const LOW_GARBAGE_PERCENT: u32 = 40;
/// The garbage in between. Collections then take a tenth of a busy run's time, and its memory stays below twice that with the lower
/// bound.
const USUAL_GARBAGE_PERCENT: usize = 220;
/// A small heap is quick to collect, but shouldn't be collected all the time. A large one must still fit into the machine.
const LEAST_GARBAGE_BYTES: usize = 8 << 20;
const MOST_GARBAGE_BYTES: usize = 128 << 20;

/// Less live data never needs more memory.
fn default_garbage_percent(live_bytes: usize) -> u32 {
    let bytes = (live_bytes / 100 * USUAL_GARBAGE_PERCENT).clamp(LEAST_GARBAGE_BYTES, MOST_GARBAGE_BYTES);
    (100 * bytes / live_bytes.max(1)).clamp(LOW_GARBAGE_PERCENT as usize, GARBAGE_PERCENT as usize) as u32
}

/// Choices that change only the speed and size of a shared state.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tuning {
    /// The garbage that starts a collection, relative to the live data; `None`: by the size of that data.
    pub garbage_percent: Option<u32>,
    /// Whether the state may turn the compiler on by itself.
    pub automatic_jit: bool,
}

/// The state and its caches.
#[derive(Debug)]
pub struct SharedState {
    heap: Heap,
    /// The coroutine that serves each running instance as its main state.
    main: State,
    seeder: Cell<c_int>,
    /// Instances so far.
    opened: Cell<usize>,
    collector: Collector,
    automatic_jit: AutomaticJit,
    /// Functions that make a chunk's function anew, by the address of the chunk's bytecode.
    factories: RefCell<FxHashMap<usize, c_int>>,
    /// Programs whose bytecode has those addresses.
    programs: RefCell<Vec<Arc<Program>>>,
    /// Files that programs have required: their chunk names, texts and bytecode.
    modules: RefCell<Vec<Module>>,
    /// Cells of instances, also of ended ones: the objects that they left may still be collected.
    instance_cells: RefCell<Vec<Rc<InstanceCell>>>,
    strings: StringMetatable,
    /// The part of the state that points to the running instance's [`Counters`].
    keys: *const Keys,
    /// The state's own metatable of strings.
    own_strings: u64,
    /// Values that all instances use: functions by their address, others by name.
    natives: RefCell<FxHashMap<usize, c_int>>,
    common: RefCell<FxHashMap<&'static str, c_int>>,
    functions: CommonFunctions,
    /// Set by the first instance.
    standard: OnceCell<StandardGlobals>,
    /// Address that all coroutines of the state share, which identifies the state.
    state: *const u8,
    live: Cell<usize>,
    most_live: Cell<usize>,
    /// Bytes in use after the last collection that a program requested.
    collected: Cell<usize>,
    watch: OnceCell<Arc<SliceWatch>>,
    /// Registry reference of the texts of the instances' addresses, by number; 0: none yet.
    addresses: Cell<c_int>,
    sent: Sent,
    short_texts: ShortTexts,
    record_shapes: RecordShapes,
    long_strings: LongStrings,
    backtraces: SavedBacktraces,
    function_index: FunctionIndex,
}

/// A Lua file that is compiled once for all instances.
#[derive(Debug)]
struct Module {
    name: String,
    source: Vec<u8>,
    bytecode: Rc<[u8]>,
}

impl Drop for SharedState {
    fn drop(&mut self) {
        if let Some(watch) = self.watch.get() {
            watch.close();
        }
    }
}

/// An instance's part of a shared state.
#[derive(Debug)]
pub(crate) struct SharedInstance {
    vm: Rc<SharedState>,
    /// The table of its globals.
    table: Cell<*const Table>,
    /// Its values in the registry.
    references: RefCell<SmallVec<c_int, 6>>,
    /// Address of its metatable of strings.
    strings: Cell<u64>,
    counters: Counters,
    /// The registry reference of the variables of a main chunk that has returned early.
    pub(in crate::vm) main_variables: Cell<c_int>,
    pub(in crate::vm) globals: GivenGlobals,
}

/// Memory in which a state keeps the metatable of strings.
///
/// Each instance has a metatable of its own, because it may change the table `string` and the metatable
/// itself. It is installed whenever the instance begins to run, a million times a second. The write goes
/// directly to memory: Lua's interface would look for compiled code to discard each time.
#[derive(Debug)]
struct StringMetatable(*mut u64);

/// Offset of the pointer to the shared state, in a coroutine of LuaJIT with 64-bit pointers.
const GLOBAL_STATE: usize = 16;

/// Words of the shared state that contain the metatables of plain types. The block is longer.
const GLOBAL_WORDS: usize = 256;

impl StringMetatable {
    /// Finds the memory. Returns `None` if LuaJIT keeps its metatables in another way.
    fn find(stack: Stack) -> Option<StringMetatable> {
        let top = stack.top();
        stack.push_str("");
        if !stack.metatable(-1) {
            return None;
        }
        stack.new_table(0, 0);
        let (text, own, other) = (top + 1, top + 2, top + 3);
        let put = |metatable| {
            stack.push_value(metatable);
            stack.set_metatable(text);
            stack.pointer(metatable) as u64
        };
        // SAFETY: the words belong to the state's first block. An address is accepted only if its content
        // follows changes by Lua's interface.
        let address = unsafe {
            let global = *stack.raw().cast::<u8>().add(GLOBAL_STATE).cast::<*mut u64>();
            let follows = |word: &*mut u64| {
                word.read() == stack.pointer(own) as u64
                    && [other, own].into_iter().all(|metatable| put(metatable) == word.read())
            };
            (0..GLOBAL_WORDS).map(|word| global.add(word)).find(follows)
        };
        put(own);
        stack.set_top(top);
        address.map(StringMetatable)
    }

    #[inline]
    fn get(&self) -> u64 {
        // SAFETY: see `find`.
        unsafe { self.0.read() }
    }

    /// Installs a metatable, which its owner keeps alive.
    #[inline]
    fn set(&self, metatable: u64) {
        // SAFETY: see `find`. The collector begins at this address, so it needs no write barrier.
        unsafe { self.0.write(metatable) };
    }
}

impl SharedState {
    /// Opens a state for the instances of a worker in virtual time.
    pub fn open(seed: u64, tuning: Tuning) -> Result<Rc<SharedState>, String> {
        let Tuning { garbage_percent, automatic_jit } = tuning;
        let heap = open_heap(false, Some(seed))?;
        // SAFETY: the state is open and belongs to this thread.
        let stack = unsafe { Stack::from_raw(heap.state()) };
        let strings = StringMetatable::find(stack).ok_or("this LuaJIT keeps metatables in another way")?;
        let own_strings = strings.get();
        // SAFETY: the shared state has both.
        let collector = unsafe { Collector::new(heap.state(), garbage_percent.unwrap_or(GARBAGE_PERCENT)) };
        if garbage_percent.is_none() {
            collector.set_rule(default_garbage_percent);
        }
        // SAFETY: pushes the new coroutine, which the registry keeps.
        let main = unsafe { ffi::lua_newthread(stack.raw()) };
        stack.store_for_all();
        Ok(Rc::new(SharedState {
            heap,
            main,
            seeder: Cell::new(0),
            opened: Cell::new(0),
            collector,
            automatic_jit: AutomaticJit::new(automatic_jit),
            factories: RefCell::default(),
            programs: RefCell::default(),
            modules: RefCell::default(),
            instance_cells: RefCell::default(),
            strings,
            keys: stack.keys(),
            own_strings,
            natives: RefCell::default(),
            common: RefCell::default(),
            functions: CommonFunctions::new(stack),
            standard: OnceCell::new(),
            // SAFETY: the state is open.
            state: unsafe { state_of(stack.raw()) },
            live: Cell::new(0),
            most_live: Cell::new(0),
            collected: Cell::new(0),
            watch: OnceCell::new(),
            addresses: Cell::new(0),
            sent: Sent::new(stack),
            short_texts: ShortTexts::new(stack),
            record_shapes: RecordShapes::new(stack),
            long_strings: LongStrings::default(),
            backtraces: SavedBacktraces::default(),
            function_index: FunctionIndex::default(),
        }))
    }

    fn stack(&self) -> Stack<'_> {
        // SAFETY: the state is open as long as `self` is.
        unsafe { Stack::from_raw(self.heap.state()) }
    }

    /// See [`AutomaticJit::stop`].
    pub(crate) fn keep_interpreter(&self) {
        self.automatic_jit.stop(&self.heap);
    }

    /// Adds an instance, which has the globals of the state until it [takes its own](SharedInstance::take_globals).
    pub(in crate::vm) fn prepare_instance(self: &Rc<Self>, program: &Arc<Program>) -> SharedInstance {
        if !self.programs.borrow().iter().any(|known| Arc::ptr_eq(known, program)) {
            self.programs.borrow_mut().push(program.clone());
        }
        self.opened.set(self.opened.get() + 1);
        self.live.set(self.live.get() + 1);
        self.most_live.set(self.most_live.get().max(self.live.get()));
        SharedInstance {
            vm: self.clone(),
            // SAFETY: the state is open.
            table: Cell::new(unsafe { Thread::globals(self.heap.state()) }),
            references: RefCell::default(),
            strings: Cell::new(self.own_strings),
            counters: Counters::default(),
            main_variables: Cell::new(0),
            globals: GivenGlobals::default(),
        }
    }
}

native! {
    /// `own_modules()` shows LuaJIT the modules of the instance. A state has one place for them.
    pub(crate) fn own_modules(cx, stack) {
        cx.push_modules(stack);
        stack.set_field(ffi::LUA_REGISTRYINDEX, LOADED);
        Ok(Return::Values(0))
    }
}

native! {
    /// `keep_interpreter()`: the program is about to do something that could notice compiled code.
    pub(crate) fn keep_interpreter(cx, _stack) {
        cx.member.iter().for_each(|member| member.vm.keep_interpreter());
        Ok(Return::Values(0))
    }

    /// `compiles_automatically() -> boolean`
    pub(crate) fn compiles_automatically(cx, stack) {
        stack.push_bool(cx.member.as_ref().is_some_and(|member| member.vm.automatic_jit.is_compiling()));
        Ok(Return::Values(1))
    }
}

/// Pushes a string. Most messages name instances by their addresses. A shared state finds those texts by
/// number, and other short ones in a small cache, instead of among the strings of all instances, which lie far apart.
#[inline]
pub(crate) fn push_text(stack: Stack, text: &[u8]) {
    let known = Ctx::shared_instance_of(stack).is_some_and(|member| {
        let address = text.starts_with(b"10.")
            && ipv4::read(text).is_some_and(|address| member.push_address(stack, address));
        address || member.vm.short_texts.push(stack, text)
    });
    if !known {
        match long_strings::contents(stack, text) {
            Some(contents) => long_strings::push(stack, contents),
            None => stack.push_bytes(text),
        }
    }
}

/// Pushes an address as text.
pub(crate) fn push_ipv4(stack: Stack, address: Ipv4Addr) {
    let member = Ctx::shared_instance_of(stack);
    if member.is_none_or(|member| !member.push_address(stack, address)) {
        write_ipv4(stack, address);
    }
}

fn write_ipv4(stack: Stack, address: Ipv4Addr) {
    let mut text = [0; ipv4::MAX_BYTES + 1];
    let length = ipv4::write(&mut text, address);
    stack.push_bytes(&text[..length]);
}

impl SharedInstance {
    pub(super) fn long_strings(&self) -> &LongStrings {
        &self.vm.long_strings
    }

    pub(in crate::vm) fn backtraces(&self) -> &SavedBacktraces {
        &self.vm.backtraces
    }

    pub(in crate::vm) fn function_index(&self) -> &FunctionIndex {
        &self.vm.function_index
    }

    /// Prepares the state for this instance, which begins to run.
    #[inline]
    pub fn begin(&self) {
        self.vm.strings.set(self.strings.get());
        self.use_own_counters();
        // SAFETY: the registry keeps both.
        unsafe { Thread::set_globals(self.vm.main, self.table.get()) };
        if let Some(standard) = self.vm.standard.get() {
            standard.connect_libraries(self, self.vm.stack());
        }
    }

    /// Charges the objects that become keys, or are printed, to this instance. It must not move afterwards.
    #[inline]
    pub fn use_own_counters(&self) {
        // SAFETY: the state is open, and dropping the instance removes the pointer.
        unsafe { (*self.vm.keys).counters.set(&self.counters) };
    }

    /// Call this before each run of the instance, outside any Lua code.
    #[inline]
    pub fn before_run(&self) {
        self.vm.automatic_jit.count_run(&self.vm.heap);
        self.vm.collector.collect_if_due();
    }

    /// Replaces the metatable of strings, which the registry keeps.
    pub fn set_strings(&self, metatable: u64) {
        self.strings.set(metatable);
        self.begin();
    }

    /// Replaces the globals by the table on top, which is popped.
    pub fn set_globals(&self, stack: Stack) {
        self.table.set(stack.pointer(-1).cast());
        stack.store();
        self.begin();
    }

    #[inline]
    pub(in crate::vm) fn globals_table(&self) -> Slot {
        Slot::of_table(self.table.get())
    }

    /// The main state of all instances.
    pub fn main(&self) -> State {
        self.vm.main
    }

    #[inline]
    pub fn heap(&self) -> &Heap {
        &self.vm.heap
    }

    /// See [`Ctx::seeder`].
    pub fn seeder(&self) -> &Cell<c_int> {
        &self.vm.seeder
    }

    pub(in crate::vm) fn functions(&self) -> &CommonFunctions {
        &self.vm.functions
    }

    /// Registry reference of the tables that libraries make once for all instances, by name.
    pub fn library_tables(&self, stack: Stack) -> c_int {
        self.common(stack, "tables of libraries", || stack.new_table(0, 8))
    }

    /// Lets the instance begin with the globals that all have. The first one has prepared them in the state itself.
    pub fn take_globals(&self, cx: &Ctx, stack: Stack) -> Result<(), String> {
        let standard = match self.vm.standard.get() {
            Some(standard) => standard,
            None => {
                let prepared = StandardGlobals::of(&self.vm.functions, stack)?;
                self.vm.standard.get_or_init(|| prepared)
            }
        };
        standard.begin(cx, self, stack);
        Ok(())
    }

    /// Gives the instance all standard globals, to show them.
    pub fn give_standard_globals(&self, cx: &Ctx, stack: Stack) {
        if let Some(standard) = self.standard() {
            standard.give_all(cx, self, stack);
        }
    }

    /// The standard globals, once an instance is ready.
    pub(in crate::vm) fn standard(&self) -> Option<&StandardGlobals> {
        self.vm.standard.get()
    }

    /// Makes a watch for the watchdog. One instance runs at a time, so all have the same one.
    pub fn watch(&self, watchdog: &Watchdog) -> Arc<SliceWatch> {
        self.vm.watch.get_or_init(|| watchdog.watch(self.vm.heap.state())).clone()
    }

    /// Keeps the cell of the instance for finalisers of its objects.
    pub fn keep_instance_cell(&self, instance_cell: Rc<InstanceCell>) {
        self.vm.instance_cells.borrow_mut().push(instance_cell);
    }

    /// Whether a stack belongs to the shared state.
    #[inline]
    pub fn owns(&self, stack: Stack) -> bool {
        // SAFETY: the stack is that of a live state.
        unsafe { state_of(stack.raw()) == self.vm.state }
    }

    /// Pushes a native function without upvalues.
    pub fn push_native(&self, stack: Stack, function: ffi::lua_CFunction) {
        let mut natives = self.vm.natives.borrow_mut();
        match natives.get(&(function as usize)) {
            Some(&reference) => stack.stored(reference),
            None => {
                // The common state makes it, so that the function keeps no instance's globals.
                let common = self.vm.stack();
                common.push_native(function);
                self.vm.functions.add(common);
                let reference = common.store_for_all();
                natives.insert(function as usize, reference);
                stack.stored(reference);
            }
        }
    }

    /// See [`crate::vm::Ctx::common`].
    pub fn common(&self, stack: Stack, name: &'static str, make: impl FnOnce()) -> c_int {
        let known = self.vm.common.borrow().get(name).copied();
        known.unwrap_or_else(|| {
            make();
            self.vm.functions.add(stack);
            let reference = stack.store_for_all();
            self.vm.common.borrow_mut().insert(name, reference);
            reference
        })
    }

    /// Replaces functions in the value on top by those that all instances have.
    pub fn replace_functions(&self, stack: Stack) {
        self.vm.functions.replace(self.standard(), stack);
    }

    /// Lets all instances have the table on top.
    pub fn adopt(&self, stack: Stack) -> Result<(), String> {
        self.vm.functions.adopt(self.standard(), stack)
    }

    /// Pushes the text of an instance's address. Returns false and pushes nothing for other addresses, whose
    /// texts would waste memory.
    fn push_address(&self, stack: Stack, address: Ipv4Addr) -> bool {
        let number = (address.to_bits() & 0x00ff_ffff) as usize;
        if address.octets()[0] != 10 || number > self.vm.opened.get() {
            return false;
        }
        if self.vm.addresses.get() == 0 {
            stack.new_table(0, 0);
            self.vm.addresses.set(stack.store_for_all());
        }
        stack.stored(self.vm.addresses.get());
        stack.raw_get_index(-1, number as i32);
        if stack.is_nil(-1) {
            stack.pop(1);
            write_ipv4(stack, address);
            stack.push_value(-1);
            stack.raw_set_index(-3, number as i32);
        }
        stack.replace(-2);
        true
    }

    #[inline]
    pub(crate) fn record_shapes(&self) -> &RecordShapes {
        &self.vm.record_shapes
    }

    /// Strings that instances send to each other.
    #[inline]
    pub fn sent(&self) -> &Sent {
        &self.vm.sent
    }

    /// Notes a value in the registry that belongs to the instance.
    pub fn keep(&self, reference: c_int) {
        self.references.borrow_mut().push(reference);
    }

    /// Forgets a value in the registry.
    pub fn forget(&self, reference: c_int) {
        let mut references = self.references.borrow_mut();
        if let Some(at) = references.iter().rposition(|&kept| kept == reference) {
            references.swap_remove(at);
        }
    }

    /// Pushes the function of a chunk, made anew from bytecode that is loaded once.
    pub fn load(&self, stack: Stack, bytecode: &[u8], name: &dyn Display) -> bool {
        let address = bytecode.as_ptr() as usize;
        let known = self.vm.factories.borrow().get(&address).copied();
        let factory = match known {
            Some(factory) => factory,
            None => {
                let name = &chunk_name(name);
                let Some(wrapped) = factory::wrap(bytecode) else { return stack.load(bytecode, name) };
                if !stack.load(&wrapped, name) {
                    return false;
                }
                // The common state loads it, so that it keeps no instance's globals.
                let common = self.vm.stack();
                common.push_value(ffi::LUA_GLOBALSINDEX);
                common.move_to(stack, 1);
                stack.set_environment(-2);
                let factory = stack.store_for_all();
                self.vm.factories.borrow_mut().insert(address, factory);
                factory
            }
        };
        stack.stored(factory);
        stack.call(0, 1);
        stack.push_value(ffi::LUA_GLOBALSINDEX);
        stack.set_environment(-2);
        true
    }

    /// Pushes the function of a Lua file, which is compiled when its first instance requires it.
    pub fn load_module(&self, stack: Stack, name: &str, source: &[u8]) -> Result<(), String> {
        let same = |module: &&Module| module.name == name && module.source == source;
        let known = self.vm.modules.borrow().iter().find(same).map(|module| module.bytecode.clone());
        let bytecode = match known {
            Some(bytecode) => bytecode,
            None => {
                let compiled = compile_in_new_state(name, &splay_compat::prepare(source))?;
                let bytecode: Rc<[u8]> = compiled.into();
                let (name, source, bytecode) = (name.to_owned(), source.to_vec(), bytecode);
                self.vm.modules.borrow_mut().push(Module { name, source, bytecode: bytecode.clone() });
                bytecode
            }
        };
        if self.load(stack, &bytecode, &name) { Ok(()) } else { Err(stack.text(-1).unwrap_or_default()) }
    }

    /// An instance's part of the bytes in use. Instances that have ended leave garbage, so they keep their parts.
    pub fn used(&self) -> usize {
        self.vm.heap.used() / self.vm.most_live.get().max(1)
    }

    /// Collects garbage at a program's request, if an eighth of the heap may be garbage. Otherwise thousands
    /// of instances would wait for each other's collections. Returns whether it has collected.
    pub fn collect(&self) -> bool {
        let (used, before) = (self.vm.heap.used(), self.vm.collected.get());
        let is_worthwhile = used < before || used - before >= before / 8;
        if is_worthwhile {
            self.vm.heap.collect();
            self.vm.collected.set(self.vm.heap.used());
        }
        is_worthwhile
    }
}

impl Drop for SharedInstance {
    fn drop(&mut self) {
        // The collector will free the instance's own metatable.
        self.vm.strings.set(self.vm.own_strings);
        let stack = self.vm.stack();
        stack.keys().counters.set(&stack.keys().own);
        if self.counters.printed.get() > 0 {
            stack.push_number(-f64::from(self.counters.instance.get()));
            stack.push_nil();
            stack.raw_set(ffi::LUA_REGISTRYINDEX);
        }
        // SAFETY: both belong to the state.
        unsafe { Thread::set_globals(self.vm.main, Thread::globals(stack.raw())) };
        for reference in self.references.take() {
            // SAFETY: taken by this instance, and released once.
            unsafe { ffi::luaL_unref(stack.raw(), ffi::LUA_REGISTRYINDEX, reference) };
        }
        self.vm.live.set(self.vm.live.get() - 1);
    }
}
