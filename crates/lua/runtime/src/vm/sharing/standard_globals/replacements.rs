//! Lets SPLAY's libraries see the standard functions that a program has replaced, as they do in a separate state.
//!
//! The libraries of a shared state have one table of globals for all instances, so after `os.time = my_clock` they would still
//! call the original. Lua doesn't report such an assignment. But it needs code that names the global, or a way to all globals
//! such as `_G`, and SPLAY sees both before they run. From then on, the libraries' table leaves that name out, and its metatable
//! looks it up in the running instance instead. That's correct whether or not the assignment ever happens, and only a little slower.

use std::cell::Cell;
use std::ffi::c_int;

use super::StandardGlobals;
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
        let mut base = super::BASE_LIBRARIES.iter().chain(&["splay.base", "splay.lazy"]);
        self.shows_originals() || member.globals.has_base.get() && base.any(|name| name.as_bytes() == library)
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
