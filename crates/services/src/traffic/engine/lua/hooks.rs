//! Hooks in worker threads. Each worker has a Lua state, made from the image of the registered hooks.

use std::ffi::c_int;
use std::io;
use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::sync::{Arc, Mutex, PoisonError};

use mlua::ffi::{self, lua_State};
use splay_runtime::vm::{LuaType, Stack};

use super::image::{Image, WrapperLocations};
use super::native;
use super::state::{LuaAccess, State, error_text};
use crate::traffic::engine::error::Error;
use crate::traffic::engine::hooks::{AddrInfo, Hook, HookFactory, Hooks, Message};

/// A state that another thread can interrupt.
#[derive(Clone, Copy)]
struct StatePointer(*mut lua_State);

// SAFETY: used to set a hook alone, under the mutex that closing the state also takes; LuaJIT
// documents `lua_sethook` as callable asynchronously.
unsafe impl Send for StatePointer {}

/// The Lua hooks of one side of a test, copied to every worker.
pub struct LuaHooks {
    image: Arc<Image>,
    /// The hook of each root of the image.
    hooks: Vec<Hook>,
    role: &'static str,
    access: LuaAccess,
    running: Mutex<Vec<Option<StatePointer>>>,
    gathered: Mutex<Vec<Option<Image>>>,
}

impl LuaHooks {
    /// Makes the hooks of a side (`client` or `server`). The image's roots are the functions, in the order of
    /// `hooks`.
    pub fn new(
        image: Image,
        hooks: Vec<Hook>,
        role: &'static str,
        access: LuaAccess,
        workers: usize,
    ) -> LuaHooks {
        LuaHooks {
            image: Arc::new(image),
            hooks,
            role,
            access,
            running: Mutex::new(vec![None; workers]),
            gathered: Mutex::new((0..workers).map(|_| None).collect()),
        }
    }

    /// Returns an image of the collected values of each worker after the test; `None`: the worker failed.
    pub fn gathered(self) -> Vec<Option<Image>> {
        self.gathered.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HookFactory for LuaHooks {
    fn open(&self, worker: usize) -> Result<Option<Box<dyn Hooks + '_>>, Error> {
        if self.hooks.is_empty() {
            return Ok(None);
        }
        let state = State::open(self.access).map_err(Error::Hook)?;
        let stack = state.stack();
        let (locations, roots, anchors) = {
            stack.push_number((worker + 1) as f64);
            stack.set_global(c"thread_id");
            let locations = self.image.build(stack).map_err(Error::Hook)?;
            let anchors = stack.store();
            let mut roots = [None; Hook::ALL.len()];
            for (n, hook) in self.hooks.iter().enumerate() {
                stack.raw_get_index(-1, n as c_int + 1);
                roots[*hook as usize] = Some(stack.store());
            }
            stack.pop(1);
            (locations, roots, anchors)
        };
        if self.access == LuaAccess::Confined {
            state.limit(true).map_err(Error::Hook)?;
        }
        self.running.lock().unwrap_or_else(PoisonError::into_inner)[worker] = Some(StatePointer(stack.raw()));
        Ok(Some(Box::new(WorkerHooks { common: self, worker, state, locations, roots, anchors })))
    }

    fn interrupt(&self) {
        let running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        for StatePointer(state) in running.iter().flatten() {
            // SAFETY: the state is open: the mutex is held.
            unsafe { ffi::lua_sethook(*state, Some(cut), ffi::LUA_MASKCOUNT, 1) };
        }
    }
}

/// Raises an error in the running hook.
unsafe extern "C-unwind" fn cut(state: *mut lua_State, _: *mut ffi::lua_Debug) {
    // SAFETY: called by LuaJIT in the state's own thread.
    unsafe { ffi::luaL_error(state, c"the hook does not return".as_ptr()) };
}

struct WorkerHooks<'a> {
    common: &'a LuaHooks,
    worker: usize,
    state: State,
    locations: WrapperLocations,
    roots: [Option<c_int>; Hook::ALL.len()],
    anchors: c_int,
}

impl WorkerHooks<'_> {
    fn failed(&self, hook: Hook, text: &str) -> Error {
        Error::Hook(format!("{}_{}: {text}", self.common.role, hook.name()))
    }

    /// Decodes the result of a hook: the number on the stack, or the error beside it.
    ///
    /// Two values are on the stack, and are popped.
    fn answer(&self) -> Answer {
        let stack = self.state.stack();
        let answer = match stack.kind(-2) {
            LuaType::Number => Answer::Number(stack.number(-2).unwrap_or_default()),
            LuaType::Nil if stack.kind(-1) == LuaType::Table => {
                stack.field(-1, c"errno");
                let errno = stack.number(-1).unwrap_or_default() as i32;
                stack.pop(1);
                if errno > 0 { Answer::Errno(errno) } else { Answer::Nothing }
            }
            LuaType::Nil if stack.kind(-1) == LuaType::Number => {
                Answer::Errno(stack.number(-1).unwrap_or_default() as i32)
            }
            LuaType::Nil | LuaType::Boolean | LuaType::String | LuaType::Table => Answer::Nothing,
            // A C function called through `ffi` returns its `ssize_t` as C data.
            _ => {
                stack.global(c"tonumber");
                stack.push_value(-3);
                stack.protected_call(1, 1, 0);
                let number = stack.number(-1);
                stack.pop(1);
                number.map_or(Answer::Nothing, Answer::Number)
            }
        };
        stack.pop(2);
        answer
    }
}

enum Answer {
    Number(f64),
    Errno(i32),
    Nothing,
}

impl Hooks for WorkerHooks<'_> {
    fn has(&self, hook: Hook) -> bool {
        self.roots[hook as usize].is_some()
    }

    fn socket(&mut self, hook: Hook, fd: RawFd, address: &AddrInfo) -> Result<(), Error> {
        let Some(function) = self.roots[hook as usize] else { return Ok(()) };
        let stack = self.state.stack();
        let result = {
            stack.stored(function);
            stack.push_number(f64::from(fd));
            stack.stored(self.state.addrinfo);
            push_address(stack, address);
            native::within(fd, None, || {
                if !stack.protected_call(7, 1, 0) || !stack.protected_call(2, 2, 0) {
                    return Err(error_text(stack));
                }
                Ok(self.answer())
            })
        };
        match result {
            Ok(Answer::Number(number)) if number < 0.0 => {
                let error = io::Error::from_raw_os_error(-number as i32);
                Err(self.failed(hook, &plain(&error)))
            }
            Ok(Answer::Errno(errno)) => Err(self.failed(hook, &plain(&io::Error::from_raw_os_error(errno)))),
            Ok(_) => Ok(()),
            Err(text) => Err(self.failed(hook, &format!("lua_pcall: {text}"))),
        }
    }

    #[inline]
    fn packet(
        &mut self,
        hook: Hook,
        fd: RawFd,
        message: &mut Message,
        flags: i32,
    ) -> Result<io::Result<usize>, Error> {
        let Some(function) = self.roots[hook as usize] else {
            return Err(self.failed(hook, "there is no such hook"));
        };
        let stack = self.state.stack();
        let length = message.length;
        let result = {
            stack.stored(function);
            stack.push_number(f64::from(fd));
            stack.stored(self.state.message);
            stack.push_number(f64::from(flags));
            native::within(fd, Some(message), || {
                if stack.protected_call(3, 2, 0) { Ok(self.answer()) } else { Err(error_text(stack)) }
            })
        };
        match result {
            Ok(Answer::Number(count)) if count >= 0.0 && count <= length as f64 => Ok(Ok(count as usize)),
            Ok(Answer::Number(count)) if count < 0.0 => {
                // -1 alone has no reason, and is handled as "would block".
                let errno = if count == -1.0 { libc::EAGAIN } else { -count as i32 };
                Ok(Err(io::Error::from_raw_os_error(errno)))
            }
            Ok(Answer::Number(count)) => {
                Err(self.failed(hook, &format!("{count} bytes are more than the {length} there are")))
            }
            Ok(Answer::Errno(errno)) => Ok(Err(io::Error::from_raw_os_error(errno))),
            Ok(Answer::Nothing) => Err(self.failed(hook, "No return value from hook")),
            Err(text) => Err(self.failed(hook, &format!("lua_pcall: {text}"))),
        }
    }

    fn finish(&mut self) -> Result<(), Error> {
        let stack = self.state.stack();
        if self.common.access == LuaAccess::Confined {
            self.state.limit(false).map_err(Error::Hook)?;
        }
        let image = {
            let top = stack.top();
            stack.stored(self.anchors);
            stack.stored(self.state.names);
            stack.reserve(self.locations.of.len() as c_int + 20);
            let mut roots = Vec::new();
            let mut result = Ok(());
            for location in &self.locations.of {
                result = result.and(self.common.image.push_location(stack, top + 1, location));
                roots.push(stack.top());
            }
            let image = result.and_then(|()| Image::capture(stack, &roots, top + 2, 0));
            stack.set_top(top);
            image
        };
        let image = image.map_err(|text| Error::Hook(format!("collect: {text}")))?;
        let mut gathered = self.common.gathered.lock().unwrap_or_else(PoisonError::into_inner);
        gathered[self.worker] = Some(image);
        Ok(())
    }
}

impl Drop for WorkerHooks<'_> {
    fn drop(&mut self) {
        let mut running = self.common.running.lock().unwrap_or_else(PoisonError::into_inner);
        running[self.worker] = None;
    }
}

/// The text of an error without its number.
fn plain(error: &io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or_default().to_owned()
}

/// Pushes the seven arguments of the constructor of `addrinfo`.
fn push_address(stack: Stack, info: &AddrInfo) {
    let octets: Vec<u8> = match info.address {
        SocketAddr::V4(address) => address.ip().octets().to_vec(),
        SocketAddr::V6(address) => address.ip().octets().to_vec(),
    };
    for number in [info.flags, info.family(), info.socktype, info.protocol] {
        stack.push_number(f64::from(number));
    }
    stack.push_bytes(&octets);
    stack.push_number(f64::from(info.address.port()));
    match &info.canonical_name {
        Some(name) => stack.push_str(name),
        None => stack.push_nil(),
    }
}
