//! Samples where Lua programs spend their time, over all instances of the process. A thread sets a hook on the state that
//! runs, and the hook reads the stack before the next instruction. Programs and virtual time notice nothing. Time in a
//! native function counts for the line that called it.

use std::collections::HashMap;
use std::ffi::{CStr, c_char};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;

use mlua::ffi;

use super::data_flow::splay_instruction_hook;
use crate::vm::raw::stack::State;
use crate::vm::running::watchdog::SliceWatch;

unsafe extern "C-unwind" {
    /// LuaJIT's dispatcher of hooks. Without a hook, it only notes the position for `lua_getinfo`.
    fn lj_dispatch_ins(state: State, next: *mut ffi::lua_Debug);
}

/// Time between two samples.
pub const SAMPLE_INTERVAL: Duration = Duration::from_millis(1);

/// Deeper callers are left out.
const MAX_FRAMES: i32 = 100;

/// A function on the stack, and the line that it executes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ProfileFrame {
    /// Name by which it was called; empty: it has none.
    pub function: String,
    /// File of its source; `[C]`: a native function.
    pub file: String,
    /// Line of its definition.
    pub defined: u32,
    pub line: u32,
}

/// Number of samples by stack. The outermost function is the first.
pub type Profile = HashMap<Vec<ProfileFrame>, u64>;

#[derive(Default)]
struct Profiler {
    watches: Mutex<Vec<Weak<SliceWatch>>>,
    profile: Mutex<Profile>,
}

static PROFILER: OnceLock<Profiler> = OnceLock::new();

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Samples all instances that start from now on, until the process ends.
pub fn start_profiler() -> std::io::Result<()> {
    let profiler = PROFILER.get_or_init(Profiler::default);
    splay_instruction_hook.store(take_sample as *mut (), Ordering::Relaxed);
    std::thread::Builder::new().name("profiler".to_owned()).spawn(move || {
        loop {
            std::thread::sleep(SAMPLE_INTERVAL);
            lock(&profiler.watches).retain(|watch| {
                watch.upgrade().is_some_and(|watch| {
                    watch.sample(take_sample);
                    true
                })
            });
        }
    })?;
    Ok(())
}

/// Takes the samples since the last call.
pub fn take_profile() -> Profile {
    PROFILER.get().map(|profiler| std::mem::take(&mut *lock(&profiler.profile))).unwrap_or_default()
}

/// Samples a new instance, if the profiler runs.
pub(in crate::vm) fn add_instance(watch: &Arc<SliceWatch>) {
    if let Some(profiler) = PROFILER.get() {
        lock(&profiler.watches).push(Arc::downgrade(watch));
    }
}

/// Hook that reads the stack of the running coroutine.
unsafe extern "C-unwind" fn take_sample(state: State, next: *mut ffi::lua_Debug) {
    let mut frames = Vec::new();
    // SAFETY: called by LuaJIT on the worker's thread, inside the running coroutine; the strings live as long as
    // their functions, which are on the stack.
    unsafe {
        ffi::lua_sethook(state, None, 0, 0);
        lj_dispatch_ins(state, next);
        let mut info: ffi::lua_Debug = std::mem::zeroed();
        let mut level = 0;
        while level < MAX_FRAMES && ffi::lua_getstack(state, level, &mut info) == 1 {
            ffi::lua_getinfo(state, c"Sln".as_ptr(), &mut info);
            let source = text(info.source);
            frames.push(ProfileFrame {
                function: text(info.name),
                file: source.strip_prefix(['@', '=']).unwrap_or("?").to_owned(),
                defined: u32::try_from(info.linedefined).unwrap_or_default(),
                line: u32::try_from(info.currentline).unwrap_or_default(),
            });
            level += 1;
        }
    }
    frames.reverse();
    if let Some(profiler) = PROFILER.get() {
        *lock(&profiler.profile).entry(frames).or_default() += 1;
    }
}

/// # Safety
/// A string of C, or null.
unsafe fn text(string: *const c_char) -> String {
    if string.is_null() {
        return String::new();
    }
    // SAFETY: as the caller.
    unsafe { CStr::from_ptr(string) }.to_string_lossy().into_owned()
}
