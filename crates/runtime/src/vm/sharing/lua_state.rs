//! The Lua state in which an instance runs, of its own or shared, and the way from finalisers to the
//! instance.

use std::cell::Cell;
use std::ffi::CStr;
use std::rc::Rc;
use std::sync::Arc;

use mlua::ffi;

use super::shared::SharedInstance;
use crate::vm::ctx::Ctx;
use crate::vm::raw::memory::Heap;
use crate::vm::raw::native::NativeError;
use crate::vm::raw::stack::Stack;
use crate::vm::running::watchdog::{SliceWatch, Watchdog};

/// The field of an instance's own table in which `splay.boot.shared_state` leaves the function that finalises its proxies.
const FINALISE_PROXIES: &CStr = c"finalise_proxies";

pub(in crate::vm) enum LuaState {
    Own(Heap),
    /// A part of a state that many instances share.
    Shared(SharedInstance),
}

impl LuaState {
    /// Makes the watch that the watchdog needs for this state.
    pub fn watch(&self, watchdog: &Watchdog) -> Arc<SliceWatch> {
        match self {
            LuaState::Own(heap) => watchdog.watch(heap.state()),
            LuaState::Shared(member) => member.watch(watchdog),
        }
    }
}

/// Points to the instance for which a finaliser acts, because garbage is collected while any instance runs,
/// or none.
#[derive(Debug)]
pub(crate) struct InstanceCell(pub(in crate::vm) Cell<*const Ctx>);

impl InstanceCell {
    /// Runs the body of a finaliser as the instance that had the object, if that has not ended.
    ///
    /// # Safety
    /// `instance_cell` is [`Ctx::instance_cell`] of an instance of the state that runs the finaliser.
    pub unsafe fn enter(instance_cell: *const InstanceCell, body: impl FnOnce(Option<&Ctx>)) {
        // SAFETY: the cell lives as long as the state; it points to an instance until that is closed.
        let owner = unsafe { (*instance_cell).0.get().as_ref() };
        let _entered = owner.map(Ctx::enter_nested);
        body(owner);
    }
}

impl Ctx {
    /// The heap of its Lua state.
    #[inline]
    pub(in crate::vm) fn lua_heap(&self) -> &Heap {
        match &self.member {
            Some(member) => member.heap(),
            None => self.heap.as_ref().expect("an open instance has a state"),
        }
    }

    /// Hides the context from finalisers, because the instance has ended.
    pub(in crate::vm) fn unregister(&self) {
        if let Some(cell) = self.rare.get().and_then(|rare| rare.instance_cell.get()) {
            cell.0.set(std::ptr::null());
        }
    }

    /// Runs the finalisers of the instance's proxies in a shared state, as closing a state of its own would.
    pub(in crate::vm) fn finalise_proxies(&self) {
        // After a panic no Lua code may run.
        if !self.shares_state() || self.own.get() == 0 || self.killed.get() || std::thread::panicking() {
            return;
        }
        let stack = self.main_stack();
        let top = stack.top();
        self.push_own(stack);
        stack.field(-1, FINALISE_PROXIES);
        if !stack.is_nil(-1) {
            // LuaJIT ignores the errors of finalisers too.
            stack.protected_call(0, 0, 0);
        }
        stack.set_top(top);
    }

    /// Makes [`Ctx::finalise_proxies`] do nothing, because the instance is killed.
    pub(in crate::vm) fn cancel_finalisers_of_proxies(&self) {
        if self.shares_state() && self.own.get() != 0 {
            let _entered = self.enter();
            let stack = self.main_stack();
            self.push_own(stack);
            stack.push_nil();
            stack.set_field(-2, FINALISE_PROXIES);
            stack.pop(1);
        }
    }

    /// Pushes a finaliser (see [`crate::vm::finalise`]) for objects of this instance.
    pub fn push_finaliser(&self, stack: Stack, function: ffi::lua_CFunction) {
        // Numbers are exact up to 53 bits, which is enough for an address.
        stack.push_number(self.instance_cell().expose_provenance() as f64);
        stack.push_closure(function, 1);
    }

    /// Pointer by which finalisers of shared functions find the instance: see [`InstanceCell::enter`].
    pub(crate) fn instance_cell(&self) -> *const InstanceCell {
        Rc::as_ptr(self.rare().instance_cell.get_or_init(|| {
            let cell = Rc::new(InstanceCell(Cell::new(self)));
            self.member.iter().for_each(|member| member.keep_instance_cell(cell.clone()));
            cell
        }))
    }

    /// The running instance's part of the state that a stack belongs to, if that state is shared.
    #[inline]
    pub(crate) fn shared_instance_of<'a>(stack: Stack<'a>) -> Option<&'a SharedInstance> {
        let member = stack.running()?.member.as_ref()?;
        member.owns(stack).then_some(member)
    }

    /// Stores the value that `make` pushes in the registry. A shared state makes it once for all instances:
    /// programs must not reach it, or must gain nothing by changing it.
    pub(crate) fn common(&self, stack: Stack, name: &'static str, make: impl FnOnce()) -> i32 {
        let make = || {
            let _library = stack.setting_up_library();
            make();
            stack.mark_all_as_shared();
        };
        match &self.member {
            Some(member) => member.common(stack, name, make),
            None => {
                make();
                stack.store()
            }
        }
    }

    /// Pushes the table that the function at 2 makes. A shared state makes it once for each name, which is at 1.
    pub(crate) fn push_common(&self, stack: Stack) -> Result<(), NativeError> {
        let make = || {
            let _library = stack.setting_up_library();
            stack.push_value(2);
            stack.call(0, 1);
            stack.mark_all_as_shared();
        };
        let Some(member) = &self.member else {
            make();
            return Ok(());
        };
        stack.stored(member.library_tables(stack));
        stack.push_value(1);
        stack.raw_get(3);
        if let (Some(standard), Some(library)) = (member.standard(), stack.bytes(1))
            && library.starts_with(b"splay.")
        {
            if stack.is_nil(-1) {
                standard.note_setup(stack, &library);
            }
            standard.check_setup(self, member, stack, &library);
        }
        if !stack.is_nil(-1) {
            return Ok(());
        }
        make();
        member.adopt(stack)?;
        stack.push_value(1);
        stack.push_value(-2);
        stack.raw_set(3);
        Ok(())
    }

    #[inline]
    pub(crate) fn shares_state(&self) -> bool {
        self.member.is_some()
    }

    /// Bytes of its own heap, or its part of a shared one.
    pub(in crate::vm) fn memory_bytes(&self) -> usize {
        match (&self.heap, &self.member) {
            (Some(heap), _) => heap.used(),
            (None, Some(member)) => member.used(),
            (None, None) => 0,
        }
    }

    /// Collects garbage at the program's request. Returns false if a shared state has skipped the collection.
    pub fn collect(&self) -> bool {
        match (&self.heap, &self.member) {
            (Some(heap), _) => heap.collect(),
            (None, Some(member)) => return !self.totals.is_in_copy.get() && member.collect(),
            (None, None) => {}
        }
        true
    }
}
