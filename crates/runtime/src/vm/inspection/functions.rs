//! Finds the Lua functions of an instance, whose upvalues are its hidden variables.
//!
//! Only the collector knows them all, because timers, sockets and libraries keep functions too, so this walks the heap. Walking
//! a shared heap once for each of its instances would take quadratic time. A copy of the process, in which the collector is
//! stopped, therefore indexes the heap once for all of them.

use std::cell::OnceCell;

use mlua::ffi;
use rustc_hash::FxHashMap;

use crate::vm::ctx::Ctx;
use crate::vm::raw::layout::{CollectorState, Function, Slot};

/// The functions of a shared state, by the address of their globals, in which its instances differ.
#[derive(Debug, Default)]
pub(in crate::vm) struct FunctionIndex(OnceCell<FxHashMap<usize, Vec<Slot>>>);

impl Ctx {
    /// The Lua functions of this instance, newest first, for use before Lua allocates again.
    pub(in crate::vm) fn own_functions(&self) -> Vec<(Slot, &Function)> {
        let Some(member) = &self.member else { return self.all_functions() };
        let globals = member.globals_table();
        if !self.totals.is_in_copy.get() {
            let mut functions = self.all_functions();
            functions.retain(|(_, function)| function.globals_table() == globals);
            return functions;
        }
        let index = member.function_index().0.get_or_init(|| {
            let mut index: FxHashMap<usize, Vec<Slot>> = FxHashMap::default();
            for (object, function) in self.all_functions() {
                index.entry(function.globals_table().address()).or_default().push(object);
            }
            index
        });
        let own = index.get(&globals.address()).into_iter().flatten();
        // SAFETY: nothing has been collected since the index was made.
        own.map(|object| (*object, unsafe { &*object.function().expect("the index has only functions") }))
            .collect()
    }

    fn all_functions(&self) -> Vec<(Slot, &Function)> {
        if self.totals.is_in_copy.get() {
            // Otherwise the answer could come from a dead function that the collector hasn't reached yet.
            self.lua_heap().collect();
            // SAFETY: the state is open.
            unsafe { ffi::lua_gc(self.main, ffi::LUA_GCSTOP, 0) };
        }
        // SAFETY: the state is open, and nothing allocates in it while its objects are visited.
        let objects = unsafe { (*CollectorState::of(self.main)).live_objects() };
        // SAFETY: the objects are alive.
        let functions = objects.filter_map(|object| Some((object, unsafe { &*object.function()? })));
        functions.filter(|(_, function)| function.upvalues().is_some()).collect()
    }
}
