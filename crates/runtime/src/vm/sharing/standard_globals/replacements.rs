//! Lets SPLAY's libraries see the standard functions that a program has replaced, as they do in a separate state.
//!
//! The libraries of a shared state have one table of globals for all instances, so after `os.time = my_clock` they would still
//! call the original. Lua doesn't report such an assignment. But it needs code that names the global, or a way to all globals
//! such as `_G`, and SPLAY sees both before they run. From then on, the libraries' table leaves that name out, and its metatable
//! looks it up in the running instance instead. That's correct whether or not the assignment ever happens, and only a little slower.
//!
//! A few libraries are set up only once for all instances. If an instance has replaced a function that this setup reads, the run warns.

use std::cell::{Cell, RefCell};
use std::ffi::c_int;

use mlua::ffi;
use rustc_hash::FxHashMap;

use super::{StandardGlobals, push_raw_global};
use crate::vm::ctx::Ctx;
use crate::vm::raw::layout::{GlobalUse, Slot};
use crate::vm::raw::stack::{LuaType, Stack};
use crate::vm::sharing::shared::SharedInstance;

#[derive(Debug)]
pub(super) struct Replacements {
    /// A bit for each standard value that the libraries look up in the running instance.
    places: Cell<u64>,
    /// Registry references of the metatable of the libraries' globals, and of its native `__index`.
    metatable: c_int,
    native_index: c_int,
    /// The globals that are its `__index` instead, if there are any.
    direct_index: Cell<Option<Slot>>,
    /// See [`StandardGlobals::with_originals`].
    shows_originals: Cell<bool>,
    /// By the name of a library that all instances share: the globals that its setup reads.
    setups: RefCell<FxHashMap<Vec<u8>, Vec<(Slot, GlobalUse)>>>,
}

impl Replacements {
    /// The metatable of the libraries' globals is on top, and stays there.
    pub fn new(stack: Stack) -> Replacements {
        stack.field(-1, c"__index");
        let native_index = stack.store_for_all();
        stack.push_value(-1);
        Replacements {
            places: Cell::new(0),
            metatable: stack.store_for_all(),
            native_index,
            direct_index: Cell::new(None),
            shows_originals: Cell::new(false),
            setups: RefCell::default(),
        }
    }
}

/// See [`StandardGlobals::with_originals`].
#[must_use]
pub(in crate::vm) struct Originals<'a> {
    shows_originals: &'a Cell<bool>,
    outer: bool,
}

impl Drop for Originals<'_> {
    fn drop(&mut self) {
        self.shows_originals.set(self.outer);
    }
}

impl StandardGlobals {
    /// Whether the libraries look up a standard value in the running instance.
    pub fn may_be_replaced(&self, name: Slot) -> bool {
        self.places.get(&name.address()).is_some_and(|place| self.replacements.places.get() & 1 << place != 0)
    }

    /// Makes the libraries look up the global with this name in the running instance, if it's a standard one.
    pub(super) fn expect_replacement(&self, member: &SharedInstance, stack: Stack, name: Slot) {
        let Some(place) = self.places.get(&name.address()) else { return };
        if self.may_be_replaced(name) {
            return;
        }
        self.replacements.places.update(|places| places | 1 << place);
        stack.reserve(4);
        stack.stored(self.environment);
        member.functions().push_globals(stack);
        for _table in 0..2 {
            // SAFETY: the state keeps the names of the standard globals.
            unsafe { stack.push_slot(name) };
            stack.push_nil();
            stack.raw_set(-3);
            stack.pop(1);
        }
    }

    pub(super) fn expect_any_replacement(&self, member: &SharedInstance, stack: Stack) {
        for (name, _) in &self.values {
            self.expect_replacement(member, stack, *name);
        }
    }

    /// Call this when an instance begins to run. If it has all its globals, the libraries can read them without a native call.
    #[inline]
    pub fn connect_libraries(&self, member: &SharedInstance, stack: Stack) {
        let wanted = member.globals.has_all.get().then(|| member.globals_table());
        if self.replacements.direct_index.replace(wanted) == wanted {
            return;
        }
        stack.stored(self.replacements.metatable);
        match wanted {
            // SAFETY: the registry keeps the instance's globals.
            Some(globals) => unsafe { stack.push_slot(globals) },
            None => stack.stored(self.replacements.native_index),
        }
        stack.set_field(-2, c"__index");
        stack.pop(1);
    }

    /// Hides the program's replacements until the result is dropped, if a library is part of a `splay.base` whose loading was
    /// put off. A separate state loaded that library before the program replaced anything.
    pub fn with_originals(&self, member: &SharedInstance, library: &[u8]) -> Originals<'_> {
        let shows_originals = &self.replacements.shows_originals;
        let outer = shows_originals.replace(self.is_loaded_late(member, library));
        Originals { shows_originals, outer }
    }

    pub(super) fn is_loaded_late(&self, member: &SharedInstance, library: &[u8]) -> bool {
        let mut base = super::BASE_LIBRARIES.iter().chain(&["splay.base", "splay.boot.lazy"]);
        self.shows_originals() || member.globals.has_base.get() && base.any(|name| name.as_bytes() == library)
    }

    /// Notes what `common(library, make)` reads, which is the running native function. The state keeps the libraries' code.
    pub fn note_setup(&self, stack: Stack, library: &[u8]) {
        let top = stack.top();
        // SAFETY: the record is plain data. The caller's function is pushed.
        unsafe {
            let mut caller: ffi::lua_Debug = std::mem::zeroed();
            if ffi::lua_getstack(stack.raw(), 1, &mut caller) == 1 {
                ffi::lua_getinfo(stack.raw(), c"f".as_ptr(), &mut caller);
            }
        }
        stack.push_value(2);
        let mut uses = Vec::new();
        for function in (top + 1..=stack.top()).filter(|index| !stack.is_native(*index)) {
            let function = stack.slot(function).and_then(Slot::function).expect("both are functions");
            // SAFETY: the stack keeps the function alive.
            unsafe { (*function).visit_own_globals(&mut |name, used| uses.push((name, used))) };
        }
        stack.set_top(top);
        self.replacements.setups.borrow_mut().insert(library.to_vec(), uses);
    }

    /// Warns if the instance is about to get a shared library whose setup would have used one of its replacements.
    pub fn check_setup(&self, cx: &Ctx, member: &SharedInstance, stack: Stack, library: &[u8]) {
        if self.replacements.places.get() == 0 || self.shows_originals() {
            return;
        }
        let setups = self.replacements.setups.borrow();
        let mut uses = setups.get(library).into_iter().flatten();
        let Some(name) = uses.find_map(|(name, used)| self.replaced_name(cx, member, stack, *name, *used))
        else {
            return;
        };
        cx.warn("replaced standard function", || {
            format!(
                "the instances share one Lua state, so `{}` ignores the program's replacement for `{name}`; require it \
                 first, or use --lua-states separate",
                String::from_utf8_lossy(library)
            )
        });
    }

    /// The name of the standard function in a use of a global, if the instance has replaced it.
    fn replaced_name(
        &self,
        cx: &Ctx,
        member: &SharedInstance,
        stack: Stack,
        name: Slot,
        used: GlobalUse,
    ) -> Option<String> {
        let place = *self.places.get(&name.address())?;
        if !member.globals.has(place) || !stack.reserve(6) {
            return None;
        }
        let top = stack.top();
        // SAFETY: the state keeps the standard globals and the libraries' names.
        let push = |slot| unsafe { stack.push_slot(slot) };
        push(name);
        let mut text = stack.text(-1)?;
        push(self.values[place].1);
        push_raw_global(cx, stack, name);
        if let GlobalUse::Field(field) = used
            && [top + 2, top + 3].iter().all(|table| stack.kind(*table) == LuaType::Table)
        {
            push(field);
            text = format!("{text}.{}", stack.text(-1)?);
            for table in [top + 2, top + 3] {
                push(field);
                stack.raw_get(table);
            }
        }
        let is_replaced = stack.kind(-2) == LuaType::Function && !stack.raw_equal(-2, -1);
        stack.set_top(top);
        is_replaced.then_some(text)
    }

    pub(super) fn shows_originals(&self) -> bool {
        self.replacements.shows_originals.get()
    }
}

impl Ctx {
    /// Prepares the libraries for whatever the program's chunk on top could replace.
    pub(in crate::vm) fn expect_replacements_by_chunk(&self, stack: Stack) {
        let Some(member) = &self.member else { return };
        let Some(standard) = member.standard() else { return };
        let function = stack.slot(-1).and_then(Slot::function).expect("the chunk is on top");
        let mut note = |name: Slot, used| {
            let Some(place) = standard.places.get(&name.address()) else { return };
            let is_table = standard.values[*place].1.kind() == LuaType::Table;
            match used {
                GlobalUse::Write => standard.expect_replacement(member, stack, name),
                GlobalUse::Read if is_table => standard.expect_replacement(member, stack, name),
                GlobalUse::Read | GlobalUse::Field(_) => {}
            }
        };
        // SAFETY: the stack keeps the function alive.
        unsafe { (*function).visit_globals(&mut note) };
    }
}
