//! The coroutines of threads. One that has returned runs the next thread of any instance in its Lua state: it is in the
//! processor's cache, and an idle instance needs none.

use mlua::ffi;

use crate::vm::ctx::Ctx;
use crate::vm::raw::layout::Thread;
use crate::vm::raw::stack::{Stack, State};

/// A coroutine, and the registry reference that keeps it alive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::vm) struct Coroutine {
    pub state: State,
    anchor: i32,
}

impl Coroutine {
    /// Stands for that of a main chunk that has not begun, or has nothing left to run.
    pub const NONE: Coroutine = Coroutine { state: std::ptr::null_mut(), anchor: 0 };

    /// Pops a coroutine object.
    pub fn adopt(stack: Stack) -> Option<Coroutine> {
        Some(Coroutine { state: stack.thread(-1)?, anchor: stack.store_for_all() })
    }

    #[inline]
    pub fn stack(&self) -> Stack<'_> {
        assert!(*self != Coroutine::NONE);
        // SAFETY: the registry keeps it alive until it is released.
        unsafe { Stack::from_raw(self.state) }
    }
}

impl Ctx {
    /// Returns a coroutine with an empty stack and the globals of the instance.
    #[inline]
    pub(in crate::vm) fn take_coroutine(&self) -> Coroutine {
        let idle = self.lua_heap().idle.borrow_mut().pop();
        let Some(coroutine) = idle else {
            // SAFETY: pushes the new coroutine, which the next statement anchors.
            unsafe { ffi::lua_newthread(self.main) };
            return Coroutine::adopt(self.main_stack()).expect("it is on top");
        };
        // SAFETY: both are alive, and the main state keeps its globals.
        unsafe { Thread::set_globals(coroutine.state, Thread::globals(self.main)) };
        coroutine
    }

    /// Gives up a coroutine. `reusable`: it has returned, and no Lua code has its object.
    #[inline]
    pub(in crate::vm) fn release_coroutine(&self, coroutine: Coroutine, reusable: bool) {
        if coroutine == Coroutine::NONE {
            return;
        }
        if reusable {
            coroutine.stack().set_top(0);
            self.lua_heap().idle.borrow_mut().push(coroutine);
        } else {
            // SAFETY: the reference was taken for this coroutine, and is released once.
            unsafe { ffi::luaL_unref(self.main, ffi::LUA_REGISTRYINDEX, coroutine.anchor) };
        }
    }
}
