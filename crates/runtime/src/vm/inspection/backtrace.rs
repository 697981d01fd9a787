//! Says where a thread waits, and what its local variables are.
//!
//! In a shared state, a main chunk that has nothing left to do after `events.run` returns early, to save its coroutine. Whoever
//! looks at the instance must not notice. So all inspection goes through a [`Backtrace`], which has the places and the names, and
//! an array with the variables. Both can be made from a coroutine at any time, or be saved just before it returns. Instances
//! that wait in the same place share one backtrace.

use std::cell::RefCell;
use std::ffi::{CStr, c_int};
use std::ops::Range;
use std::rc::Rc;

use mlua::ffi;
use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use splay_luajit::frames::{splay_last_call, splay_save_variables};
use splay_scheduler::threads::ThreadId;

use crate::vm::ctx::{Ctx, MainChunk};
use crate::vm::parts::MAIN_THREAD;
use crate::vm::raw::stack::{Stack, State};
use crate::vm::sharing::shared::SharedInstance;

/// The prelude carries requests through nested coroutines. Its frames are left out.
const PRELUDE: &str = "splay/boot/prelude.lua";

/// The index at which a saved array has the number of its backtrace. The variables follow.
const BACKTRACE_INDEX: c_int = 0;
const FIRST_VARIABLE: c_int = 1;

#[derive(Debug, Default)]
pub(in crate::vm) struct Backtrace {
    /// Innermost first: `app.lua:12: in function <app.lua:10>`.
    pub lines: Vec<String>,
    /// The names of the locals of all frames.
    names: Vec<String>,
    frames: Vec<Frame>,
}

#[derive(Debug)]
struct Frame {
    level: c_int,
    /// It's in one of the program's files, rather than in a library.
    is_of_program: bool,
    is_main_chunk: bool,
    /// Its part of the names.
    locals: Range<usize>,
}

impl Backtrace {
    fn of(cx: &Ctx, coroutine: State) -> Backtrace {
        let traceback = cx.traceback(coroutine, "");
        let lines = traceback.lines().filter_map(|line| line.strip_prefix('\t'));
        let lines = lines.filter(|line| !line.starts_with(PRELUDE) && !line.starts_with("[C]"));
        let mut backtrace = Backtrace { lines: lines.map(str::to_owned).collect(), ..Backtrace::default() };
        // Level 0 is the native function in which the coroutine waits.
        for (level, mut info) in (1..).map_while(|level| Some((level, frame_at(coroutine, level)?))) {
            let first = backtrace.names.len();
            backtrace.names.extend((1..).map_while(|number| local_name(coroutine, &info, number)));
            // SAFETY: the frame belongs to the coroutine, and its function keeps its source alive.
            let source = unsafe {
                ffi::lua_getinfo(coroutine, c"S".as_ptr(), &mut info);
                CStr::from_ptr(info.source).to_bytes()
            };
            backtrace.frames.push(Frame {
                level,
                is_of_program: source.starts_with(b"@") && !source.starts_with(b"@splay/"),
                is_main_chunk: info.linedefined == 0,
                locals: first..backtrace.names.len(),
            });
        }
        backtrace
    }

    /// Pushes the array with the variables of a coroutine that waits in this place.
    fn push_variables(&self, stack: Stack, coroutine: State) {
        stack.new_table(self.names.len().max(1) as c_int, 0);
        for Frame { level, locals, .. } in &self.frames {
            let first = FIRST_VARIABLE + locals.start as c_int;
            // SAFETY: the level has these variables, and the array has room for them.
            unsafe { splay_save_variables(stack.raw(), first, coroutine, *level, locals.len() as c_int) };
        }
    }

    /// The locals of the innermost function of the program, with their indices in the array.
    pub fn innermost_locals(&self) -> Vec<(&str, c_int)> {
        self.locals_of(self.frames.iter().find(|frame| frame.is_of_program))
    }

    /// The same for the main chunk, if this is its thread.
    pub fn main_chunk_locals(&self) -> Vec<(&str, c_int)> {
        self.locals_of(self.frames.last().filter(|frame| frame.is_main_chunk))
    }

    fn locals_of(&self, frame: Option<&Frame>) -> Vec<(&str, c_int)> {
        let places = frame.map_or(0..0, |frame| frame.locals.clone());
        let locals = places.map(|place| (self.names[place].as_str(), FIRST_VARIABLE + place as c_int));
        // Loops have hidden variables, such as `(for index)`.
        locals.filter(|(name, _)| !name.starts_with('(')).collect()
    }
}

fn frame_at(coroutine: State, level: c_int) -> Option<ffi::lua_Debug> {
    // SAFETY: the record is plain data, and the coroutine is alive.
    unsafe {
        let mut info: ffi::lua_Debug = std::mem::zeroed();
        (ffi::lua_getstack(coroutine, level, &mut info) == 1).then_some(info)
    }
}

/// `None`: the frame has fewer locals.
fn local_name(coroutine: State, frame: &ffi::lua_Debug, number: c_int) -> Option<String> {
    // SAFETY: the frame belongs to the coroutine. The variable's value is pushed, and dropped.
    let name = unsafe {
        let name = ffi::lua_getlocal(coroutine, frame, number);
        if name.is_null() {
            return None;
        }
        ffi::lua_settop(coroutine, -2);
        CStr::from_ptr(name)
    };
    (name != c"(*temporary)").then(|| name.to_string_lossy().into_owned())
}

/// The addresses of the calls in which a coroutine's functions wait.
type Calls = SmallVec<usize, 2>;

/// The places from which the main chunks of a shared state have returned early.
#[derive(Debug, Default)]
pub(in crate::vm) struct SavedBacktraces {
    numbers: RefCell<FxHashMap<Calls, usize>>,
    backtraces: RefCell<Vec<Rc<Backtrace>>>,
}

impl SavedBacktraces {
    fn number_of(&self, cx: &Ctx, stack: Stack, calls: Calls) -> usize {
        if let Some(number) = self.numbers.borrow().get(&calls) {
            return *number;
        }
        // While the functions live, no other code can get their addresses.
        for mut info in (1..).map_while(|level| frame_at(stack.raw(), level)) {
            // SAFETY: the frame belongs to the coroutine. Its function is pushed.
            unsafe { ffi::lua_getinfo(stack.raw(), c"f".as_ptr(), &mut info) };
            stack.store_for_all();
        }
        let backtrace = Rc::new(Backtrace::of(cx, stack.raw()));
        let number = self.backtraces.borrow().len();
        self.backtraces.borrow_mut().push(backtrace);
        self.numbers.borrow_mut().insert(calls, number);
        number
    }

    fn get(&self, number: usize) -> Rc<Backtrace> {
        self.backtraces.borrow()[number].clone()
    }
}

impl Ctx {
    /// If the main chunk would end as soon as the running native function returns, saves its variables, which also keeps their
    /// finalizers from running. Returns false otherwise.
    pub(in crate::vm) fn save_ending_main_chunk(&self, member: &SharedInstance, stack: Stack) -> bool {
        let mut calls = Calls::new();
        for level in (1..).take_while(|level| frame_at(stack.raw(), *level).is_some()) {
            // SAFETY: the level exists.
            let call = unsafe { splay_last_call(stack.raw(), level) };
            if call.is_null() {
                return false;
            }
            calls.push(call.addr());
        }
        let number = member.backtraces().number_of(self, stack, calls);
        member.backtraces().get(number).push_variables(stack, stack.raw());
        stack.push_number(number as f64);
        stack.raw_set_index(-2, BACKTRACE_INDEX);
        member.main_variables.set(stack.store());
        true
    }

    /// Pushes the array with the variables of a thread that isn't running.
    pub(in crate::vm) fn push_variables(&self, stack: Stack, thread: ThreadId) -> Rc<Backtrace> {
        if let Some(member) = &self.member
            && thread == MAIN_THREAD
            && self.main_chunk.get() == MainChunk::Detached
        {
            stack.stored(member.main_variables.get());
            stack.raw_get_index(-1, BACKTRACE_INDEX);
            let number = stack.number(-1).expect("it was saved with the variables");
            stack.pop(1);
            return member.backtraces().get(number as usize);
        }
        let coroutine = self.threads().borrow().get(thread).map(|thread| thread.coroutine.state);
        let Some(coroutine) = coroutine.filter(|coroutine| !coroutine.is_null()) else {
            stack.push_nil();
            return Rc::default();
        };
        let backtrace = Backtrace::of(self, coroutine);
        backtrace.push_variables(stack, coroutine);
        Rc::new(backtrace)
    }
}
