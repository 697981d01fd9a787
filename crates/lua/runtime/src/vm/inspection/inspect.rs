//! Describes the threads and timers of a paused instance for people: the reason and the place of each wait.
//! Changes nothing that a program could notice.

use std::ffi::CStr;
use std::time::Duration;

use mlua::ffi;
use splay_scheduler::threads::ThreadStatus;
use splay_scheduler::timers::TimerId;

use super::show::show;
use crate::vm::ctx::{Ctx, TimerTarget};
use crate::vm::instance::Instance;
use crate::vm::parts::MAIN_THREAD;
use crate::vm::raw::stack::State;
use crate::vm::running::run::name_of;

/// The prelude carries requests through nested coroutines. Its frames are left out.
const PRELUDE: &str = "splay/prelude.lua";

/// A thread, as shown to people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ThreadInfo {
    /// Its name as Lua shows it.
    pub name: String,
    pub main: bool,
    /// Description of its state.
    pub doing: String,
    /// Time at which its wait ends at the latest, by the driver's clock.
    pub until: Option<Duration>,
    /// Its frames, innermost first: `app.lua:12: in function <app.lua:10>`.
    pub frames: Vec<String>,
    /// Local variables of the innermost function of the program: `owner = 3`. Of a long value there is the first line.
    pub locals: Vec<String>,
}

impl Ctx {
    fn deadline_of(&self, timer: TimerId) -> Option<Duration> {
        if timer == TimerId::NONE {
            return None;
        }
        self.timers.borrow().iter().find(|(id, ..)| *id == timer).map(|(_, at, _)| at)
    }

    /// Name of an event, as Lua code shows it.
    fn event_name(&self, slot: u32) -> String {
        let main = self.main_stack();
        main.stored(self.event_anchors().names);
        main.raw_get_index(-1, slot as i32 + 1);
        let name = match main.text(-1) {
            Some(name) => format!("\"{name}\""),
            None => format!("a {}", main.type_name(-1)),
        };
        main.pop(2);
        name
    }

    fn describe_threads(&self) -> Vec<ThreadInfo> {
        let seen: Vec<_> = {
            let threads = self.threads().borrow();
            threads
                .iter()
                .map(|(id, thread)| (id, thread.status, thread.timer, thread.coroutine.state))
                .collect()
        };
        let look = |(id, status, timer, coroutine): (_, _, _, State)| {
            let main = id == MAIN_THREAD;
            let doing = match status {
                _ if main && self.is_unstarted() => "has not run yet".to_owned(),
                ThreadStatus::New => "has not run yet".to_owned(),
                ThreadStatus::Running => "runs".to_owned(),
                ThreadStatus::Yielded => "has yielded".to_owned(),
                ThreadStatus::Sleeping if main => "waits in events.run".to_owned(),
                ThreadStatus::Sleeping => "sleeps".to_owned(),
                ThreadStatus::Event(slot) => format!("waits for the event {}", self.event_name(slot)),
                ThreadStatus::Request => "waits for the network".to_owned(),
            };
            let frames = if coroutine.is_null() { String::new() } else { self.traceback(coroutine, "") };
            let frames = frames.lines().filter_map(|line| line.strip_prefix('\t'));
            let frames = frames.filter(|line| !line.starts_with(PRELUDE) && !line.starts_with("[C]"));
            let frames = frames.map(str::to_owned).collect();
            let locals = if coroutine.is_null() { Vec::new() } else { self.locals(coroutine) };
            ThreadInfo { name: name_of(id), main, doing, until: self.deadline_of(timer), frames, locals }
        };
        seen.into_iter().map(look).collect()
    }

    /// The local variables of the function that a waiting thread is in, not of those of libraries that it called.
    fn locals(&self, coroutine: State) -> Vec<String> {
        let main = self.main_stack();
        let mut locals = Vec::new();
        // SAFETY: the coroutine is alive and does not run. Each value that is pushed is moved to the main stack.
        unsafe {
            let mut info: ffi::lua_Debug = std::mem::zeroed();
            let mut level = 0;
            while ffi::lua_getstack(coroutine, level, &mut info) == 1 {
                level += 1;
                ffi::lua_getinfo(coroutine, c"S".as_ptr(), &mut info);
                let source = CStr::from_ptr(info.source).to_string_lossy();
                if !source.starts_with('@') || source.starts_with("@splay/") {
                    continue;
                }
                let mut number = 1;
                while let name = ffi::lua_getlocal(coroutine, &info, number)
                    && !name.is_null()
                {
                    number += 1;
                    ffi::lua_xmove(coroutine, self.main, 1);
                    let name = CStr::from_ptr(name).to_string_lossy();
                    // Others are temporary values.
                    if !name.starts_with('(') {
                        let text = show(main, -1);
                        let (first, more) =
                            text.split_once('\n').map_or((&text[..], ""), |(first, _)| (first, " ..."));
                        locals.push(format!("{name} = {first}{more}"));
                    }
                    main.pop(1);
                }
                break;
            }
        }
        locals
    }

    fn timers(&self) -> Vec<(Duration, String)> {
        let mut found: Vec<_> = {
            let threads = self.threads().borrow();
            let timers = self.timers.borrow();
            let valid = timers.iter().filter_map(|(timer, at, target)| match target {
                TimerTarget::Thread(id) => {
                    let waits = threads.get(id).is_some_and(|thread| thread.timer == timer);
                    waits.then(|| (at, timer, format!("resumes {}", name_of(id))))
                }
                TimerTarget::Native(_) => Some((at, timer, "work of a library".to_owned())),
                TimerTarget::Periodic(periodic) => {
                    let main = self.main_stack();
                    // SAFETY: the registry keeps the function while it has a timer.
                    unsafe { main.push_slot(periodic.function) };
                    let place =
                        main.definition(-1).map_or("?".to_owned(), |(file, line)| format!("{file}:{line}"));
                    main.pop(1);
                    Some((at, timer, format!("calls the periodic function of {place}")))
                }
            });
            valid.collect()
        };
        found.sort();
        found.into_iter().map(|(at, _, what)| (at, what)).collect()
    }
}

impl Instance {
    pub fn threads(&self) -> Vec<ThreadInfo> {
        let _entered = self.context().enter();
        self.context().describe_threads()
    }

    /// Timers with their time and effect, the next one first.
    pub fn timers(&self) -> Vec<(Duration, String)> {
        self.context().timers()
    }
}
