//! Looks up a remote name for a caller from outside the job, who reaches only the program's own functions and variables.
//!
//! Values decide, not names, because a program can keep any value under any name. A function is the program's if the program's
//! source defines it. A table is the program's unless it is the job, a library, or a part of them.

use std::cell::OnceCell;
use std::ffi::{CStr, c_void};

use rustc_hash::FxHashSet;

use super::serve::{Step, get_protected};
use crate::natives::job;
use crate::vm::raw::layout::Slot;
use crate::vm::{Ctx, GLOBALS, LuaType, Stack, is_library};

/// A library marks the metatable of a table with this field if it has made its functions for remote callers.
const SERVED: &CStr = c"__served";

/// Fields of `job` that are nodes. Programs keep nodes as their own data, and an outsider has found one already.
const NODE_FIELDS: [&[u8]; 2] = [b"me", b"first"];

/// Longest chain of `__index` tables, as in Lua.
const MAX_INDEX_CHAIN: usize = 100;

/// Stack slots that a look-up needs.
const STACK_SLOTS: i32 = 16;

/// Identities of tables and functions.
type Values = FxHashSet<*const c_void>;

/// Why a look-up has no value.
pub(super) enum Denial {
    /// The value is not the program's.
    Withheld,
    /// An `__index` function of the program has raised this error.
    Failed(String),
}

struct LookUp<'a> {
    cx: &'a Ctx,
    stack: Stack<'a>,
    /// Made on demand: a call of a global function needs none.
    withheld: OnceCell<Values>,
}

/// Pushes the value at a path, nil if there is none. After an error the stack has further values.
pub(super) fn push_own(cx: &Ctx, stack: Stack, steps: &[Step<'_>]) -> Result<(), Denial> {
    require(stack.reserve(STACK_SLOTS))?;
    let look_up = LookUp { cx, stack, withheld: OnceCell::new() };
    let mut is_served = false;
    stack.push_value(GLOBALS);
    for (number, step) in steps.iter().enumerate() {
        if stack.kind(-1) != LuaType::Table {
            stack.pop(1);
            stack.push_nil();
            return Ok(());
        }
        require(number == 0 || !look_up.is_withheld())?;
        push_meta_field(stack, SERVED);
        is_served = stack.truth(-1);
        stack.pop(1);
        look_up.index(step)?;
    }
    match stack.kind(-1) {
        LuaType::Function => require(is_served || look_up.is_own_function()),
        LuaType::Table => {
            let mut contents = Values::default();
            add_reachable(stack, &mut contents);
            require(contents.is_disjoint(look_up.withheld()))
        }
        _ => Ok(()),
    }
}

fn require(is_own: bool) -> Result<(), Denial> {
    if is_own { Ok(()) } else { Err(Denial::Withheld) }
}

impl LookUp<'_> {
    /// Replaces the table on top by one of its fields. Follows `__index` only through the program's tables and functions.
    fn index(&self, step: &Step<'_>) -> Result<(), Denial> {
        let stack = self.stack;
        for _ in 0..MAX_INDEX_CHAIN {
            step.push(stack);
            stack.raw_get(-2);
            if stack.is_nil(-1) {
                stack.pop(1);
                push_meta_field(stack, c"__index");
                if stack.kind(-1) == LuaType::Table {
                    require(!self.is_withheld())?;
                    stack.remove(-2);
                    continue;
                }
                if !stack.is_nil(-1) {
                    require(stack.kind(-1) == LuaType::Function && self.is_own_function())?;
                    stack.pop(1);
                    step.push(stack);
                    get_protected(stack).map_err(Denial::Failed)?;
                }
            }
            stack.remove(-2);
            return Ok(());
        }
        Err(Denial::Withheld)
    }

    /// Whether the program's source defines the function on top. Native functions have no source.
    fn is_own_function(&self) -> bool {
        let Some((chunk, ..)) = self.stack.chunk_and_lines(-1) else { return false };
        let Some(file) = str::from_utf8(&chunk).ok().and_then(|chunk| chunk.strip_prefix('@')) else {
            return true;
        };
        let module = file.strip_suffix(".lua").unwrap_or(file).replace('/', ".");
        // The program itself can have the name of a library, such as `crypto.lua`.
        !is_library(module.as_bytes()) || (file == self.cx.setup().program.name && !self.is_withheld())
    }

    /// Whether the value on top belongs to the job or to a library.
    fn is_withheld(&self) -> bool {
        self.withheld().contains(&self.stack.pointer(-1))
    }

    fn withheld(&self) -> &Values {
        self.withheld.get_or_init(|| {
            let (stack, top) = (self.stack, self.stack.top());
            let mut values = Values::default();
            // These tables lead on to the program's own values, so they come first and end the search below.
            stack.push_value(GLOBALS);
            values.insert(stack.pointer(-1));
            push_raw_field(stack, c"arg");
            add_with_fields(stack, &[], &mut values);
            job::push_existing(self.cx, stack);
            add_with_fields(stack, &NODE_FIELDS, &mut values);
            self.cx.push_modules(stack);
            push_raw_field(stack, c"package");
            add_with_fields(stack, &[], &mut values);
            stack.pop(1);
            add_reachable(stack, &mut values);
            stack.set_top(top);
            values
        })
    }
}

/// Pushes a field of the table on top, without metamethods.
fn push_raw_field(stack: Stack, name: &CStr) {
    stack.push_bytes(name.to_bytes());
    stack.raw_get(-2);
}

/// Pushes a field of the metatable of the value on top, or nil.
fn push_meta_field(stack: Stack, name: &CStr) {
    if !stack.metatable(-1) {
        return stack.push_nil();
    }
    push_raw_field(stack, name);
    stack.remove(-2);
}

/// Adds the table on top, and the tables in its fields other than `except`.
fn add_with_fields(stack: Stack, except: &[&[u8]], values: &mut Values) {
    if stack.kind(-1) != LuaType::Table {
        return;
    }
    values.insert(stack.pointer(-1));
    stack.push_nil();
    while stack.next(-2) {
        let name = (stack.kind(-2) == LuaType::String).then(|| stack.bytes(-2)).flatten();
        if stack.kind(-1) == LuaType::Table && !name.as_deref().is_some_and(|name| except.contains(&name)) {
            values.insert(stack.pointer(-1));
        }
        stack.pop(1);
    }
}

/// Adds the table on top, and all tables and functions in its keys and values. Does not enter tables that `values` has.
fn add_reachable(stack: Stack, values: &mut Values) {
    let mut add = |index: i32, unread: &mut Vec<Slot>| {
        let kind = stack.kind(index);
        let is_new =
            matches!(kind, LuaType::Table | LuaType::Function) && values.insert(stack.pointer(index));
        if is_new && kind == LuaType::Table {
            unread.push(stack.slot(index).expect("the stack has a table there"));
        }
    };
    // No Lua code runs and nothing is allocated, so the first table keeps these alive.
    let mut unread = Vec::new();
    add(-1, &mut unread);
    while let Some(table) = unread.pop() {
        // SAFETY: the table in which it was found keeps it.
        unsafe { stack.push_slot(table) };
        stack.push_nil();
        while stack.next(-2) {
            add(-2, &mut unread);
            add(-1, &mut unread);
            stack.pop(1);
        }
        stack.pop(1);
    }
}
