//! Runs code to completion in a state of its own, with few functions and a budget: handlers of object
//! classes. The code cannot wait. The end of each run restores every byte of the state, so nothing leaks from
//! one run to the next.
//!
//! * The budget is counted in steps: instructions of the VM, bytes that are allocated at once, work of
//!   pattern matching and other natives. So the same run is cut at the same place everywhere. The clock cuts
//!   only code that the count misses.
//! * Code cannot catch an exhausted budget: `pcall` passes it on.
//! * Numbers are those of Lua 5.3: integers of 64 bits, and floats.
//! * The memory has the same addresses in every process, like that of instances in a simulation.

mod arguments;
mod base;
mod math;
mod number;
mod operators;
mod pattern;
mod text;
mod zone;

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_void};
use std::ptr;
use std::time::Instant;

use mlua::ffi;
use splay_runtime::vm::{NativeError, NativeFunction, NativeResult, Stack, State, enter};

pub use number::{Number, unbox};
pub use operators::{Chunk, instantiate};
use zone::ZoneAccount;
pub use zone::{Budget, MAX_MEMORY_BYTES, Spent};

unsafe extern "C" {
    /// LuaJIT's switch for its compiler (luajit.h).
    fn luaJIT_setmode(state: State, index: c_int, mode: c_int) -> c_int;
}

/// Instructions between two checks of the budget.
const HOOK_COUNT: c_int = 100;

/// Most of these instructions that are free. So every loop uses steps, whatever it calls.
const MAX_REFUND: c_int = 80;

thread_local! {
    /// Meter of the nested code that runs on this OS thread.
    static METER: Cell<*const Meter> = const { Cell::new(ptr::null()) };
}

/// An error with a number that a native of the host raised and no code has caught yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NumberedError {
    pub number: i32,
    pub message: String,
}

/// Budget of a run, and the host's data for natives.
pub struct Meter {
    account: *const ZoneAccount,
    /// Free instructions since the last check of the budget.
    refunded: Cell<c_int>,
    numbered_error: RefCell<Option<NumberedError>>,
    /// Data that the host gave to the run.
    host: Cell<*const c_void>,
    /// Receives the output of `print`.
    print: Cell<fn(&Meter, &[u8])>,
}

impl Meter {
    /// Returns the meter of the running code.
    ///
    /// # Safety
    /// The reference does not outlast the run.
    unsafe fn current<'a>() -> &'a Meter {
        let meter = METER.get();
        assert!(!meter.is_null(), "natives of a nested state run inside it");
        // SAFETY: set by `NestedState::run` for as long as the code runs.
        unsafe { &*meter }
    }

    fn account(&self) -> &ZoneAccount {
        // SAFETY: the account outlives the run.
        unsafe { &*self.account }
    }

    /// Data that the host gave to [`NestedState::run`].
    ///
    /// # Safety
    /// It was a `T`.
    pub unsafe fn host<T>(&self) -> &T {
        // SAFETY: as promised; it lives as long as the run.
        unsafe { &*self.host.get().cast::<T>() }
    }

    /// Charges for work. Fails if fewer steps are left.
    pub fn charge(&self, steps: usize) -> Result<(), NativeError> {
        let account = self.account();
        account.steps.set(account.steps.get() - i64::try_from(steps).unwrap_or(i64::MAX / 2));
        self.check()
    }

    /// Notes instructions that the translation of a script has added. They do not count as steps.
    fn refund(&self, instructions: c_int) {
        self.refunded.set((self.refunded.get() + instructions).min(MAX_REFUND));
    }

    /// Steps that are left.
    pub fn steps(&self) -> u64 {
        self.account().steps.get().max(0) as u64
    }

    /// Bytes of memory that the run may use; 0: no limit.
    pub fn memory_bytes(&self) -> usize {
        self.account().limit.get()
    }

    /// Fails if the budget is exhausted.
    pub fn check(&self) -> Result<(), NativeError> {
        match self.spent() {
            Some(spent) => Err(NativeError::Message(spent.text().to_owned())),
            None => Ok(()),
        }
    }

    /// Notes that memory of the host is exhausted, which the account does not count.
    pub fn out_of_memory(&self) -> NativeError {
        self.account().spent.set(Some(Spent::Memory));
        NativeError::Message(Spent::Memory.text().to_owned())
    }

    /// Exhausted part of the budget, if any.
    pub fn spent(&self) -> Option<Spent> {
        let account = self.account();
        if account.spent.get().is_none() && account.steps.get() < 0 {
            account.spent.set(Some(Spent::Steps));
        }
        account.spent.get()
    }

    /// Raises an error with a number, which `pcall` returns as its second result.
    pub fn numbered_error(&self, stack: Stack, number: i32, message: &str) -> NativeError {
        *self.numbered_error.borrow_mut() = Some(NumberedError { number, message: message.to_owned() });
        stack.push_str(message);
        NativeError::OnStack
    }

    /// Returns the number of the error that was just caught, if it has one.
    pub fn take_numbered_error(&self) -> Option<NumberedError> {
        self.numbered_error.borrow_mut().take()
    }

    /// Allocates memory of the account for a native's own use, freed with its object or with the run.
    /// Collects garbage first if necessary.
    ///
    /// # Safety
    /// As for `realloc`: the block came from here for `old` bytes, or is null.
    pub unsafe fn reallocate(
        &self,
        stack: Stack,
        block: *mut u8,
        old: usize,
        new: usize,
    ) -> Result<*mut u8, NativeError> {
        // SAFETY: as promised by the caller; the account is the state's.
        unsafe {
            let mut given = self.account().change(block.cast(), old, new);
            if given.is_null() && new > 0 {
                self.charge(self.account().used() / 16)?;
                stack.collect_garbage();
                given = self.account().change(block.cast(), old, new);
            }
            if given.is_null() && new > 0 { Err(self.out_of_memory()) } else { Ok(given.cast()) }
        }
    }
}

impl Spent {
    /// Message for the code and for the caller.
    pub fn text(self) -> &'static str {
        match self {
            Spent::Steps => "too many steps",
            Spent::Time => "took too long",
            Spent::Memory => "not enough memory",
        }
    }
}

/// Hook that raises an error at every instruction once the budget is exhausted, so that code that catches it
/// makes no progress.
unsafe extern "C-unwind" fn check_budget(state: State, _: *mut ffi::lua_Debug) {
    // SAFETY: a hook returns within the run.
    let meter = unsafe { Meter::current() };
    let account = meter.account();
    account.steps.set(account.steps.get() - i64::from(HOOK_COUNT - meter.refunded.take()));
    if let Some(deadline) = account.deadline.get()
        && account.spent.get().is_none()
        && Instant::now() >= deadline
    {
        account.spent.set(Some(Spent::Time));
    }
    if let Some(spent) = meter.spent() {
        // SAFETY: called by LuaJIT inside the running code. The text is static.
        unsafe {
            ffi::lua_sethook(state, Some(check_budget), ffi::LUA_MASKCOUNT, 1);
            ffi::luaL_where(state, 0);
            let text = spent.text();
            ffi::lua_pushlstring_(state, text.as_ptr().cast(), text.len());
            ffi::lua_concat(state, 2);
            ffi::lua_error(state);
        }
    }
}

/// Runs the body of a native function of a nested state: as [`enter`], with the run's meter.
///
/// # Safety
/// As for [`enter`], in a nested state.
#[inline(always)]
pub unsafe fn enter_nested(state: State, body: impl FnOnce(&Meter, Stack) -> NativeResult) -> c_int {
    // SAFETY: as promised by the caller.
    unsafe { enter(state, |stack| body(Meter::current(), stack)) }
}

/// Declares native functions of a nested state: as [`native!`](splay_runtime::native), with its meter in
/// place of the instance's context. They get their arguments [unboxed](unbox), unless `with boxes:` precedes them.
macro_rules! nested {
    (with boxes: $( $(#[$meta:meta])* $vis:vis fn $name:ident($meter:ident, $stack:ident) $body:block )*) => {
        $(
            $(#[$meta])*
            $vis unsafe extern "C-unwind" fn $name(state: splay_runtime::vm::State) -> std::ffi::c_int {
                #[allow(unused_variables)]
                fn body($meter: &$crate::objstore::nested::Meter, $stack: splay_runtime::vm::Stack) -> splay_runtime::vm::NativeResult $body
                // SAFETY: called by Lua in a nested state; its meter is set while code runs.
                unsafe { $crate::objstore::nested::enter_nested(state, body) }
            }
        )*
    };
    ($( $(#[$meta:meta])* $vis:vis fn $name:ident($meter:ident, $stack:ident) $body:block )*) => {
        $crate::objstore::nested::nested! {
            with boxes:
            $($(#[$meta])* $vis fn $name($meter, $stack) {
                (1..=$stack.top()).for_each(|index| $crate::objstore::nested::unbox($stack, index));
                $body
            })*
        }
    };
}
pub(crate) use nested;

/// A nested state, which is fresh at the beginning of every run.
pub struct NestedState {
    account: Box<ZoneAccount>,
    state: State,
}

impl std::fmt::Debug for NestedState {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Sandbox").field("used", &self.account.used()).finish_non_exhaustive()
    }
}

/// Error if there is no memory for a nested state.
const NO_STATE: &str = "no memory for a nested state";

struct Setup {
    add: fn(Stack),
}

unsafe extern "C-unwind" fn set_up(state: State) -> c_int {
    // SAFETY: called protected by `NestedState::open` with a `Setup`.
    unsafe {
        let stack = Stack::from_raw(state);
        let setup = &*stack.userdata(1).cast::<Setup>();
        stack.set_top(0);
        base::open(stack);
        (setup.add)(stack);
        stack.set_top(0);
        stack.collect_garbage();
    }
    0
}

impl NestedState {
    /// Opens a state with the base functions, `string`, `table`, `math`, `bit` and the globals that `add`
    /// adds.
    pub fn open(add: fn(Stack)) -> Result<NestedState, String> {
        let account = ZoneAccount::take().ok_or(NO_STATE)?;
        // SAFETY: the account outlives the state, which is never closed: its memory goes as a whole.
        let state = unsafe { ffi::lua_newstate(zone::allocate, (&raw const *account).cast_mut().cast()) };
        if state.is_null() {
            return Err(NO_STATE.to_owned());
        }
        let sandbox = NestedState { account, state };
        let setup = Setup { add };
        let mut answer = Ok(());
        sandbox.metered(
            ptr::null(),
            |_, _| {},
            |_| {
                // SAFETY: the state is open and nothing runs in it.
                unsafe {
                    luaJIT_setmode(state, 0, 0);
                    if ffi::lua_cpcall(state, set_up, (&raw const setup).cast_mut().cast()) != ffi::LUA_OK {
                        let stack = Stack::from_raw(state);
                        answer = Err(stack.text(-1).unwrap_or_default());
                        return;
                    }
                    ffi::lua_gc(state, ffi::LUA_GCSETPAUSE, 110);
                    ffi::lua_gc(state, ffi::LUA_GCSETSTEPMUL, 400);
                    ffi::lua_sethook(state, Some(check_budget), ffi::LUA_MASKCOUNT, HOOK_COUNT);
                }
            },
        );
        answer?;
        sandbox.account.freeze();
        Ok(sandbox)
    }

    fn metered(&self, host: *const c_void, print: fn(&Meter, &[u8]), body: impl FnOnce(&Meter)) {
        let meter = Meter {
            account: &raw const *self.account,
            refunded: Cell::new(0),
            numbered_error: RefCell::new(None),
            host: Cell::new(host),
            print: Cell::new(print),
        };
        let before = METER.replace(&raw const meter);
        body(&meter);
        METER.set(before);
    }

    /// Runs `entry`, protected, with `host` as the value of [`Meter::host`], then restores the state. `entry`
    /// leaves its results with the host. Returns an error that `entry` did not catch.
    pub fn run<T>(
        &mut self,
        budget: Budget,
        host: &T,
        print: fn(&Meter, &[u8]),
        entry: NativeFunction,
    ) -> Result<(), Spent> {
        let account = &*self.account;
        account.limit.set(account.used() + budget.memory_bytes.min(MAX_MEMORY_BYTES));
        account.steps.set(i64::try_from(budget.steps).unwrap_or(i64::MAX));
        account.deadline.set(budget.deadline);
        let mut spent = None;
        self.metered((&raw const *host).cast(), print, |meter| {
            // SAFETY: the state is open and nothing runs in it.
            unsafe { ffi::lua_cpcall(self.state, entry, ptr::null_mut()) };
            spent = meter.spent();
        });
        account.restore();
        spent.map_or(Ok(()), Err)
    }
}
