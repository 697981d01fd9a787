//! The globals of a shared state's instance that are no standard ones, but are made at their first use too: `arg`, `job`, and
//! those of `splay.base`.

use super::library_tables::has_module;
use super::shared::SharedInstance;
use crate::BUILTINS;
use crate::vm::ctx::Ctx;
use crate::vm::loading::libraries::{push_library, push_require};
use crate::vm::raw::stack::Stack;

/// A global that an instance gets at its first use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::vm) enum LateGlobal {
    Arguments,
    Job,
    /// The namespace of `splay.base`.
    Splay,
    Coxpcall,
    Events,
    Socket,
    Log,
    Misc,
}

impl LateGlobal {
    /// All of them with their names. The globals of `splay.base` follow the first two, and its libraries follow the namespace.
    pub const ALL: [(LateGlobal, &'static str); 8] = [
        (LateGlobal::Arguments, "arg"),
        (LateGlobal::Job, "job"),
        (LateGlobal::Splay, "splay"),
        (LateGlobal::Coxpcall, "coxpcall"),
        (LateGlobal::Events, "events"),
        (LateGlobal::Socket, "socket"),
        (LateGlobal::Log, "log"),
        (LateGlobal::Misc, "misc"),
    ];

    pub fn of_base() -> &'static [(LateGlobal, &'static str)] {
        &LateGlobal::ALL[LateGlobal::Splay as usize..]
    }

    pub fn named(name: &[u8]) -> Option<LateGlobal> {
        LateGlobal::ALL.iter().find(|(_, own)| own.as_bytes() == name).map(|(global, _)| *global)
    }

    pub fn name(self) -> &'static str {
        LateGlobal::ALL[self as usize].1
    }

    pub fn bit(self) -> u8 {
        1 << self as u8
    }

    /// Name of its module, if it is a library.
    fn module(self) -> Option<String> {
        (self as u8 > LateGlobal::Splay as u8).then(|| format!("splay.{}", self.name()))
    }

    /// Whether the instance has loaded the library by `require`, so that it may have changed it.
    pub fn is_loaded(self, cx: &Ctx, stack: Stack) -> bool {
        cx.modules.get() != 0 && self.module().is_some_and(|module| has_module(cx, stack, module.as_bytes()))
    }

    /// Pushes the value.
    pub fn push(self, cx: &Ctx, member: &SharedInstance, stack: Stack) {
        match (self, self.module()) {
            (LateGlobal::Arguments, _) => (BUILTINS.push_arguments)(cx, stack),
            (LateGlobal::Job, _) => (BUILTINS.push_job)(cx, stack),
            (_, None) => push_namespace(cx, member, stack),
            (_, Some(module)) => {
                push_require(stack);
                stack.push_str(&module);
                stack.call(1, 1);
            }
        }
    }
}

/// Runs `splay.base`, and pushes its global `splay`. The other globals of that library keep what the program has made of them.
fn push_namespace(cx: &Ctx, member: &SharedInstance, stack: Stack) {
    cx.end_loans(member, stack);
    stack.reserve(30);
    cx.push_globals(stack);
    let (globals, libraries) = (stack.top(), &LateGlobal::of_base()[1..]);
    for (_, name) in libraries {
        stack.push_str(name);
        stack.push_value(-1);
        stack.get(globals);
    }
    if push_library(stack, b"splay.base") == Ok(true) {
        push_require(stack);
        stack.call(1, 0);
    }
    libraries.iter().for_each(|_| stack.raw_set(globals));
    stack.push_str("splay");
    stack.raw_get(globals);
    stack.remove(globals);
}
