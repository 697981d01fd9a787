//! Describes the threads and timers of a paused instance for people: the reason and the place of each wait.
//! Changes nothing that a program could notice.

use std::time::Duration;

use splay_luajit::frames::splay_push_variable;
use splay_scheduler::threads::{ThreadId, ThreadStatus};
use splay_scheduler::timers::TimerId;

use super::show::show;
use crate::vm::ctx::{Ctx, TimerTarget};
use crate::vm::instance::Instance;
use crate::vm::parts::MAIN_THREAD;
use crate::vm::running::run::name_of;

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
        let seen: Vec<_> =
            self.threads().borrow().iter().map(|(id, thread)| (id, thread.status, thread.timer)).collect();
        let look = |(id, status, timer)| {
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
            let (frames, locals) = self.frames_and_locals(id);
            ThreadInfo { name: name_of(id), main, doing, until: self.deadline_of(timer), frames, locals }
        };
        seen.into_iter().map(look).collect()
    }

    fn frames_and_locals(&self, thread: ThreadId) -> (Vec<String>, Vec<String>) {
        let main = self.main_stack();
        main.reserve(4);
        let backtrace = self.push_variables(main, thread);
        let variables = main.top();
        let mut locals = Vec::new();
        for (name, index) in backtrace.innermost_locals() {
            // SAFETY: the array has the variables of this backtrace.
            unsafe { splay_push_variable(main.raw(), variables, index) };
            let text = show(main, -1);
            main.pop(1);
            locals.push(match text.split_once('\n') {
                Some((first, _)) => format!("{name} = {first} ..."),
                None => format!("{name} = {text}"),
            });
        }
        main.pop(1);
        (backtrace.lines.clone(), locals)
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
                TimerTarget::Native(_) | TimerTarget::Function(_) => {
                    Some((at, timer, "work of a library".to_owned()))
                }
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
