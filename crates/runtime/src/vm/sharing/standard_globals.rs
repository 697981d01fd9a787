//! Gives the instances of a shared state their standard globals at the first use. All instances begin with the same
//! ones, and most programs use few of them: tables that nobody uses would take memory ten thousand times.
//!
//! Programs cannot see the difference. Only a few standard values lead to the tables of all globals and of all modules
//! ([`REVEALING`]), and a program that uses one of them gets everything first.

mod replacements;

use std::cell::Cell;
use std::ffi::{CStr, c_int};

use mlua::ffi;
use rustc_hash::FxHashMap;

use self::replacements::Replacements;
use super::common_functions::CommonFunctions;
use super::late_globals::LateGlobal;
use super::library_tables::{alike, copy, has_module, is_common, push_own_module};
use super::shared::SharedInstance;
use crate::native;
use crate::vm::ctx::Ctx;
use crate::vm::loading::libraries::BASE_LIBRARIES;
use crate::vm::loading::package::push_package;
use crate::vm::raw::layout::Slot;
use crate::vm::raw::native::Return;
use crate::vm::raw::stack::{LuaType, Stack};

/// Names of an instance's own globals.
const OWN: [&[u8]; 4] = [b"_G", b"arg", b"job", b"package"];

/// Standard values that lead to the globals or to the modules of an instance.
const REVEALING: [&[u8]; 4] = [b"_G", b"debug", b"getfenv", b"package"];

/// Standard functions with which a program reaches its globals without another function of the runtime.
const LOADING: [&[u8]; 2] = [b"load", b"module"];

/// Uses of globals that do not exist until the instance gets all standard ones. From then on, such a use takes no more
/// time than others.
const MOST_MISSES: u16 = 1000;

/// The globals with which all instances of a state begin.
#[derive(Debug)]
pub(in crate::vm) struct StandardGlobals {
    /// Names and values. Instances get copies of tables.
    values: Vec<(Slot, Slot)>,
    /// Places in `values`, by the address of the name.
    places: FxHashMap<usize, usize>,
    /// Registry reference of a table with the values: the globals of libraries.
    environment: c_int,
    /// Registry reference of `package.preload`, of which instances get copies.
    preload: c_int,
    /// Registry references of metatables for an instance's globals and modules.
    metatables: [c_int; 2],
    /// Address of the metatable of strings for instances that have no table `string` yet.
    strings: u64,
    replacements: Replacements,
}

/// The standard values that an instance has.
#[derive(Debug, Default)]
pub(in crate::vm) struct GivenGlobals {
    /// A bit for each standard value that the instance has or had.
    given: Cell<u64>,
    /// Whether the instance gets the others when it uses them.
    on_demand: Cell<bool>,
    /// It has received all the others.
    has_all: Cell<bool>,
    misses: Cell<u16>,
    /// A bit for each [`LateGlobal`] that the instance gets when it uses it.
    late: Cell<u8>,
    /// Whether it may borrow tables: see [`super::loans`].
    borrows: Cell<bool>,
    /// `splay.base` counts as loaded.
    has_base: Cell<bool>,
    /// `splay.base` is loaded in the usual way.
    tried_base: Cell<bool>,
}

impl StandardGlobals {
    /// Takes the globals of a state, which its first instance has prepared. The error names one that cannot be the same
    /// for all instances.
    pub fn of(known: &CommonFunctions, stack: Stack) -> Result<StandardGlobals, String> {
        let top = stack.top();
        let environment = top + 1;
        stack.new_table(0, u64::BITS as i32);
        let (mut values, mut places) = (Vec::new(), FxHashMap::default());
        stack.push_nil();
        while stack.next(ffi::LUA_GLOBALSINDEX) {
            let (Some(name), Some(value)) = (stack.slot(-2), stack.slot(-1)) else { break };
            if stack.bytes(-2).as_deref().is_some_and(|name| !OWN.contains(&name)) {
                if values.len() == u64::BITS as usize || !is_common(known, stack) {
                    return Err(format!(
                        "the global `{}` cannot be shared",
                        stack.text(-2).unwrap_or_default()
                    ));
                }
                places.insert(name.address(), values.len());
                values.push((name, value));
                // SAFETY: the state keeps the standard globals, their names and the lent tables.
                unsafe {
                    stack.push_slot(name);
                    stack.push_slot(value);
                }
                stack.raw_set(environment);
            }
            stack.pop(1);
        }
        let functions = |functions: &[(&CStr, ffi::lua_CFunction)]| {
            stack.new_table(0, functions.len() as i32);
            stack.add_functions(functions);
        };
        functions(&[(c"__index", global_of_library), (c"__newindex", new_global_of_library)]);
        let replacements = Replacements::new(stack);
        known.push_globals(stack);
        stack.push_value(-2);
        stack.set_metatable(-2);
        stack.pop(1);
        stack.set_metatable(environment);
        functions(&[(c"__index", missing_global), (c"__newindex", new_global)]);
        let globals = stack.store_for_all();
        functions(&[(c"__index", missing_module)]);
        let modules = stack.store_for_all();
        stack.global(c"package");
        stack.field(-1, c"preload");
        if !is_common(known, stack) {
            return Err("`package.preload` cannot be shared".to_owned());
        }
        let preload = stack.store_for_all();
        stack.pop(1);
        stack.new_table(0, 1);
        stack.field(environment, c"string");
        stack.set_field(-2, c"__index");
        let strings = stack.pointer(-1) as u64;
        stack.store_for_all();
        known.add(stack);
        Ok(StandardGlobals {
            values,
            places,
            environment: stack.store_for_all(),
            preload,
            metatables: [globals, modules],
            strings,
            replacements,
        })
    }

    /// Lets an instance begin without globals. It gets them when it uses them.
    pub fn begin(&self, cx: &Ctx, member: &SharedInstance, stack: Stack) {
        stack.new_table(0, 4);
        stack.stored(self.metatables[0]);
        stack.set_metatable(-2);
        member.set_globals(stack);
        member.set_strings(self.strings);
        cx.own.set(0);
        cx.modules.set(0);
        member.globals.on_demand.set(true);
        member.globals.borrows.set(true);
        member
            .globals
            .late
            .set(LateGlobal::Arguments.bit() | if cx.job.is_some() { LateGlobal::Job.bit() } else { 0 });
    }

    /// Pushes a standard value, whose name is on top and is popped.
    pub fn push(&self, stack: Stack) {
        let place = self.place(stack, -1);
        stack.pop(1);
        match place {
            // SAFETY: the state keeps the standard globals.
            Some(place) => unsafe { stack.push_slot(self.values[place].1) },
            None => stack.push_nil(),
        }
    }

    /// Pushes a new copy of `package.preload`.
    pub fn push_preload(&self, stack: Stack) {
        stack.stored(self.preload);
        copy(stack);
        stack.remove(-2);
    }

    /// Gives an instance the value at a place, and pushes it.
    fn give(&self, cx: &Ctx, member: &SharedInstance, stack: Stack, place: usize) {
        let (name, value) = self.values[place];
        member.globals.given.update(|given| given | 1 << place);
        // SAFETY: the state keeps the standard globals, their names and the lent tables.
        unsafe { stack.push_slot(value) };
        if value.kind() == LuaType::Table {
            copy(stack);
            stack.remove(-2);
            give_module(cx, member, stack, name);
        }
        set_global(cx, stack, name);
    }

    /// Gives an instance all that it does not have.
    pub fn give_all(&self, cx: &Ctx, member: &SharedInstance, stack: Stack) {
        if !stack.reserve(20) || !member.globals.on_demand.replace(false) {
            return;
        }
        cx.end_loans(member, stack);
        member.globals.misses.set(0);
        for (global, _) in LateGlobal::ALL {
            if member.globals.is_late(global) {
                self.give_late(cx, member, stack, global);
                stack.pop(1);
            }
        }
        for place in 0..self.values.len() {
            if !member.globals.has(place) {
                self.give(cx, member, stack, place);
                stack.pop(1);
            }
        }
        let top = stack.top();
        cx.push_globals(stack);
        push_package(cx, stack);
        cx.push_modules(stack);
        let [globals, package, modules] = [top + 1, top + 2, top + 3];
        if member.globals.has_base.get() {
            stack.push_bool(true);
            stack.set_field(modules, c"splay.base");
        }
        for table in [globals, modules] {
            for (name, value) in [("_G", globals), ("package", package)] {
                stack.push_str(name);
                stack.push_value(value);
                stack.raw_set(table);
            }
            stack.push_nil();
            stack.set_metatable(table);
        }
        stack.set_top(top);
        self.expect_any_replacement(member, stack);
        member.globals.has_all.set(true);
        self.connect_libraries(member, stack);
    }

    /// Gives an instance a global that is no standard one, and pushes it.
    fn give_late(&self, cx: &Ctx, member: &SharedInstance, stack: Stack, global: LateGlobal) {
        member.globals.late.update(|late| late & !global.bit());
        stack.reserve(20);
        let _library = stack.setting_up_library();
        stack.push_str(global.name());
        global.push(cx, member, stack);
        set_global(cx, stack, stack.slot(-2).expect("the name is there"));
        stack.remove(-2);
    }

    /// Pushes a global that the instance does not have. Its name is at an index. `may_lend`: the value is for the globals alone.
    fn find(&self, cx: &Ctx, member: &SharedInstance, stack: Stack, index: i32, may_lend: bool) {
        let given = &member.globals;
        let Some(name) = stack.slot(index).filter(|name| name.is_string()) else { return stack.push_nil() };
        let text = &*stack.bytes(index).unwrap_or_default();
        if REVEALING.contains(&text) || given.misses.get() > MOST_MISSES {
            self.give_all(cx, member, stack);
            return push_raw_global(cx, stack, name);
        }
        if LOADING.contains(&text) {
            cx.end_loans(member, stack);
            self.expect_any_replacement(member, stack);
        }
        if text == b"getmetatable" {
            // The metatable of strings leads to the table `string`.
            cx.end_loan(stack, b"string");
            stack.push_str("string");
            self.expect_replacement(member, stack, stack.slot(-1).expect("the name is on top"));
            push_own_global(cx, stack, stack.top());
            stack.pop(2);
        }
        let place = self.place(stack, index).filter(|place| !given.has(*place));
        let late = place
            .is_none()
            .then(|| LateGlobal::named(text))
            .flatten()
            .filter(|global| given.is_late(*global));
        let may_lend =
            may_lend && given.borrows.get() && late.is_none_or(|global| !global.is_loaded(cx, stack));
        match (place, late, cx.setup.loans.table(name).filter(|_| may_lend)) {
            (None, None, _) => {
                given.misses.set(given.misses.get() + 1);
                return stack.push_nil();
            }
            (.., Some(table)) => {
                // SAFETY: the state keeps the standard globals, their names and the lent tables.
                unsafe { stack.push_slot(table) };
                return set_global(cx, stack, name);
            }
            (Some(place), ..) => self.give(cx, member, stack, place),
            (_, Some(global), _) => self.give_late(cx, member, stack, global),
        }
        if may_lend && !matches!(late, Some(LateGlobal::Arguments | LateGlobal::Splay)) {
            cx.setup.loans.derive(member, stack, name);
        }
    }

    /// Lets `require "splay.base"` set its globals at their first use. Returns false if the program could tell the difference.
    fn defer_base(&self, cx: &Ctx, member: &SharedInstance, stack: Stack) -> bool {
        let given = &member.globals;
        if given.has_base.get() {
            return given.on_demand.get();
        }
        // SAFETY: the globals are a table that the registry keeps.
        let is_set = |name: &str| unsafe {
            member.globals_table().table().is_some_and(|table| !(*table).field(name.as_bytes()).is_nil())
        };
        if !self.is_unchanged(cx, member, stack)
            || LateGlobal::of_base().iter().any(|(_, name)| is_set(name))
            || given.tried_base.get()
        {
            given.tried_base.set(true);
            return false;
        }
        given.has_base.set(true);
        LateGlobal::of_base().iter().for_each(|(global, _)| given.late.update(|late| late | global.bit()));
        true
    }

    /// Whether a standard library has the name at an index.
    fn has_library(&self, stack: Stack, name: i32) -> bool {
        self.place(stack, name).is_some_and(|place| self.values[place].1.kind() == LuaType::Table)
    }

    fn place(&self, stack: Stack, name: i32) -> Option<usize> {
        self.places.get(&stack.slot(name)?.address()).copied()
    }

    /// Pushes the globals for a library, which needs no tables of the instance. Returns false and pushes nothing if the
    /// program has changed a standard value: libraries that are loaded later see the change.
    pub fn push_for_library(&self, cx: &Ctx, member: &SharedInstance, stack: Stack, library: &str) -> bool {
        let unchanged =
            self.is_loaded_late(member, library.as_bytes()) || self.is_unchanged(cx, member, stack);
        if unchanged {
            stack.stored(self.environment)
        } else {
            cx.end_loans(member, stack)
        }
        unchanged
    }

    /// Whether the instance's standard values are those that it got.
    fn is_unchanged(&self, cx: &Ctx, member: &SharedInstance, stack: Stack) -> bool {
        let top = stack.top();
        let is_unchanged = |(_, (name, value)): (usize, &(Slot, Slot))| {
            push_raw_global(cx, stack, *name);
            // SAFETY: the state keeps the standard globals, their names and the lent tables.
            unsafe { stack.push_slot(*value) };
            let unchanged = alike(stack, top + 1, top + 2);
            stack.set_top(top);
            unchanged
        };
        let mut given = self.values.iter().enumerate().filter(|(place, _)| member.globals.has(*place));
        member.globals.on_demand.get() && given.all(is_unchanged)
    }
}

impl Ctx {
    /// Makes the tables of [`Ctx::push_own`] and [`Ctx::push_modules`] for an instance of a shared state.
    #[cold]
    pub(in crate::vm) fn make_own_tables(&self, stack: Stack) {
        let standard =
            self.member.as_ref().and_then(SharedInstance::standard).expect("others have them from the start");
        stack.reserve(6);
        stack.new_table(0, 0);
        stack.stored(standard.metatables[1]);
        stack.set_metatable(-2);
        stack.new_table(0, 1);
        stack.push_value(-2);
        stack.set_field(-2, c"loaded");
        self.own.set(stack.store());
        self.modules.set(stack.store());
    }
}

fn push_raw_global(cx: &Ctx, stack: Stack, name: Slot) {
    cx.push_globals(stack);
    // SAFETY: the state keeps the standard globals, their names and the lent tables.
    unsafe { stack.push_slot(name) };
    stack.raw_get(-2);
    stack.remove(-2);
}

/// Sets a global to the value on top, which stays there.
fn set_global(cx: &Ctx, stack: Stack, name: Slot) {
    cx.push_globals(stack);
    // SAFETY: the state keeps the standard globals, their names and the lent tables.
    unsafe { stack.push_slot(name) };
    stack.push_value(-3);
    stack.raw_set(-3);
    stack.pop(1);
}

impl GivenGlobals {
    /// Returns whether the instance may have borrowed tables so far.
    pub fn stop_borrowing(&self) -> bool {
        self.borrows.replace(false)
    }

    /// Whether the instance has, or had, its own table `job`.
    pub fn has_job(&self) -> bool {
        !self.is_late(LateGlobal::Job)
    }

    fn is_late(&self, global: LateGlobal) -> bool {
        self.late.get() & global.bit() != 0
    }

    fn has(&self, place: usize) -> bool {
        self.given.get() & (1 << place) != 0
    }
}

/// Makes the table on top, which the instance gets, its module of that name.
fn give_module(cx: &Ctx, member: &SharedInstance, stack: Stack, name: Slot) {
    let library = stack.top();
    cx.push_modules(stack);
    // SAFETY: the state keeps the standard globals, their names and the lent tables.
    unsafe { stack.push_slot(name) };
    stack.push_value(library);
    stack.raw_set(-3);
    // SAFETY: the registry keeps the name.
    match unsafe { name.bytes() } {
        Some(b"jit") => {
            stack.push_str("jit.opt");
            stack.field(library, c"opt");
            stack.raw_set(-3);
        }
        Some(b"io") => {
            cx.push_own(stack);
            stack.push_value(library);
            stack.set_field(-2, c"io");
        }
        Some(b"string") => {
            stack.new_table(0, 1);
            stack.push_value(library);
            stack.set_field(-2, c"__index");
            member.set_strings(stack.pointer(-1) as u64);
            stack.store();
        }
        _ => {}
    }
    stack.set_top(library);
}

/// Pushes what the running instance gets for a global that it does not have. Its name is at an index.
fn push_found(cx: &Ctx, stack: Stack, name: i32, may_lend: bool) {
    match cx.member.as_ref().and_then(|member| Some((member, member.standard()?))) {
        Some((member, standard)) => standard.find(cx, member, stack, name, may_lend),
        None => stack.push_nil(),
    }
}

/// Pushes a global that is not borrowed at present, and is not to be. Its name is at an index.
pub(in crate::vm) fn push_own_global(cx: &Ctx, stack: Stack, name: i32) {
    push_raw_global(cx, stack, stack.slot(name).expect("the name is there"));
    if stack.is_nil(-1) {
        stack.pop(1);
        push_found(cx, stack, name, false);
    }
}

native! {
    /// `__index` of an instance's globals.
    fn missing_global(cx, stack) {
        push_found(cx, stack, 2, true);
        Ok(Return::Values(1))
    }

    /// `__newindex` of an instance's globals. A standard value exists before it is replaced or removed.
    fn new_global(cx, stack) {
        push_found(cx, stack, 2, false);
        stack.set_top(3);
        stack.raw_set(1);
        Ok(Return::Values(0))
    }

    /// `__index` of an instance's modules: standard libraries are modules too.
    fn missing_module(cx, stack) {
        let standard = cx.member.as_ref().and_then(SharedInstance::standard);
        let library = || standard.is_some_and(|standard| standard.has_library(stack, 2));
        let name = stack.bytes(2);
        let global = match name.as_deref() {
            Some(b"jit.opt") => Some(&b"jit"[..]),
            name => name.filter(|name| REVEALING.contains(name) || library()),
        };
        if let Some(global) = global {
            cx.end_loan(stack, global);
            stack.push_bytes(global);
            push_own_global(cx, stack, 3);
        }
        stack.set_top(2);
        stack.raw_get(1);
        Ok(Return::Values(1))
    }

    /// `preloaded(name)`: the result of `require`, if the instance need not load the module.
    pub(crate) fn preloaded(cx, stack) {
        let on_demand = cx.member.as_ref().filter(|member| member.globals.on_demand.get());
        let Some((member, standard)) = on_demand.and_then(|member| Some((member, member.standard()?))) else {
            return Ok(Return::Values(0));
        };
        stack.set_top(1);
        match stack.bytes(1).as_deref() {
            Some(b"splay.base") => stack.push_bool(standard.defer_base(cx, member, stack)),
            Some(_) if standard.has_library(stack, 1) => {
                standard.expect_replacement(member, stack, stack.slot(1).expect("the name is there"));
                stack.push_nil();
            }
            Some(name) if name.starts_with(b"splay.") => {
                stack.stored(member.library_tables(stack));
                stack.push_value(1);
                stack.raw_get(2);
                if !has_module(cx, stack, name) {
                    standard.check_setup(cx, member, stack, name);
                }
                let needs_own = !member.globals.borrows.get() || cx.setup.loans.inspects_modules.get();
                // The instance that loaded the module first must keep getting the same table.
                if !stack.is_nil(3) && (needs_own || has_module(cx, stack, name)) {
                    push_own_module(cx, stack, 1, 3);
                }
            }
            _ => stack.push_nil(),
        }
        Ok(Return::Values(1))
    }

    /// `__index` of the libraries' globals: those of the program.
    fn global_of_library(cx, stack) {
        if let Some(standard) = cx.member.as_ref().and_then(SharedInstance::standard)
            && standard.shows_originals()
            && standard.place(stack, 2).is_some()
        {
            standard.push(stack);
            return Ok(Return::Values(1));
        }
        let all = stack.bytes(2).as_deref() == Some(b"_G");
        if all && let Some(member) = &cx.member {
            cx.end_loans(member, stack);
        }
        cx.push_globals(stack);
        if !all {
            stack.replace(1);
            stack.get(1);
        }
        Ok(Return::Values(1))
    }

    /// `__newindex` of the libraries' globals.
    fn new_global_of_library(cx, stack) {
        cx.push_globals(stack);
        stack.replace(1);
        // SAFETY: a table, a name and a value are on the stack.
        unsafe { ffi::lua_settable(stack.raw(), 1) };
        Ok(Return::Values(0))
    }
}
