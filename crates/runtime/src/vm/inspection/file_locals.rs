//! Lets evaluated code use the local variables of the program's file, where most programs keep their state, and the
//! variables of its layers.
//!
//! The code is compiled once on its own, which shows the names that it takes for globals. Those that the program has a variable
//! for are then declared as locals around the code, and bound to the program's variables.

use std::collections::BTreeSet;
use std::ffi::c_int;

use mlua::ffi;
use splay_luajit::frames::splay_bind_variable;

use super::links::raw_field;
use crate::vm::ctx::Ctx;
use crate::vm::loading::libraries::{chunk_name, load_source};
use crate::vm::parts::MAIN_THREAD;
use crate::vm::raw::layout::{FileUpvalue, Slot};
use crate::vm::raw::stack::Stack;
use crate::vm::sharing::standard_globals::push_own_global;

/// The place of a local variable of the file.
enum Local {
    /// It's in scope where the main chunk waits, and has this index among the main thread's variables.
    OfMainChunk(c_int),
    /// An upvalue of this function, from 1.
    Upvalue(Slot, c_int),
    /// The name is that of this running layer.
    Layer(Slot),
}

/// The names of the globals in the Lua function on top.
fn global_names(stack: Stack) -> BTreeSet<String> {
    let function = stack.slot(-1).and_then(Slot::function).expect("a chunk is on top");
    let mut names = BTreeSet::new();
    // SAFETY: the stack keeps the function alive, and the function keeps the names.
    unsafe {
        (*function).visit_globals(&mut |name, _| {
            names.extend(name.bytes().map(|name| String::from_utf8_lossy(name).into_owned()));
        });
    }
    names
}

impl Ctx {
    /// Replaces the function on top, which was loaded from `source`, by one that sees the locals which it names. Returns the
    /// names that are left as globals.
    pub(in crate::vm) fn show_file_locals(
        &self,
        stack: Stack,
        chunk: &str,
        source: &str,
    ) -> Result<Vec<String>, String> {
        let (plain, names) = (stack.top(), global_names(stack));
        if !stack.reserve(names.len() as c_int + 8) {
            return Err("stack overflow".to_owned());
        }
        let backtrace = self.push_variables(stack, MAIN_THREAD);
        let (variables, in_scope) = (stack.top(), backtrace.main_chunk_locals());
        let (mut locals, mut globals) = (Vec::new(), Vec::new());
        for name in names {
            let local = match in_scope.iter().rfind(|(local, _)| *local == name) {
                Some((_, index)) => Some(Local::OfMainChunk(*index)),
                None => self.find_upvalue(stack, &name).or_else(|| self.find_in_layers(stack, &name)),
            };
            let Some(local) = local else {
                globals.push(name);
                continue;
            };
            // The stack keeps the value alive while the source is loaded.
            match local {
                Local::OfMainChunk(_) => {}
                // SAFETY: the search has just found it in the heap.
                Local::Upvalue(function, _) => unsafe { stack.push_slot(function) },
                Local::Layer(layer) => self.push_layer_variables(stack, layer),
            }
            locals.push((name, local, stack.top()));
        }
        if !locals.is_empty() {
            let names: Vec<&str> = locals.iter().map(|(name, ..)| name.as_str()).collect();
            let enclosed = format!("local {}; return function(...) {source}\nend", names.join(", "));
            load_source(stack, chunk, enclosed.as_bytes())?;
            if !stack.protected_call(0, 1, 0) {
                return Err(stack.text(-1).unwrap_or_default());
            }
            let function = stack.top();
            for (upvalue, name) in (1..).zip(stack.upvalue_names(function)) {
                let Some((_, local, at)) = locals.iter().find(|(local, ..)| *local == name) else { continue };
                match local {
                    // SAFETY: the function has this upvalue, and the array has this variable.
                    Local::OfMainChunk(index) => unsafe {
                        splay_bind_variable(stack.raw(), function, upvalue, variables, *index);
                    },
                    Local::Upvalue(_, other) => stack.join_upvalue(function, upvalue, *at, *other),
                    Local::Layer(_) => {
                        stack.push_value(*at);
                        stack.set_upvalue(function, upvalue);
                    }
                }
            }
            stack.replace(plain);
        }
        stack.set_top(plain);
        Ok(globals)
    }

    /// Whether the program has a global, even one that a shared state only makes at its first use.
    fn has_global(&self, stack: Stack, name: &str) -> bool {
        let top = stack.top();
        if self.shares_state() {
            stack.push_str(name);
            push_own_global(self, stack, top + 1);
        } else {
            raw_field(stack, ffi::LUA_GLOBALSINDEX, name);
        }
        let has_global = !stack.is_nil(-1);
        stack.set_top(top);
        has_global
    }

    /// Finds a layer by its name, or a variable of a program that is a layer itself. Globals come first.
    fn find_in_layers(&self, stack: Stack, name: &str) -> Option<Local> {
        let layers = self.layers(stack);
        if layers.is_empty() || self.has_global(stack, name) {
            return None;
        }
        if let Some((_, layer)) = layers.iter().find(|(own, _)| own == name) {
            return Some(Local::Layer(*layer));
        }
        let file = format!("@{}", self.setup.program.name);
        let parts = format!("{}/", file.trim_end_matches(".lua").rsplit(['/', '@']).next()?);
        let uses = self.own_functions().into_iter().filter_map(|(object, function)| {
            let index = (0..function.upvalues()?.len())
                .find(|index| function.upvalue_name(*index) == name.as_bytes())?;
            let chunk = String::from_utf8_lossy(function.chunk_name());
            (chunk == file || chunk.contains(&parts))
                .then_some((chunk == file, Local::Upvalue(object, index as c_int + 1)))
        });
        // The oldest function is the last. Later ones can have a short-lived variable of the same name.
        uses.max_by_key(|(is_in_file, _)| *is_in_file).map(|(_, local)| local)
    }

    /// Reads from the program's bytecode which upvalues of its functions are locals of the file.
    fn file_upvalues(&self, stack: Stack) -> Vec<FileUpvalue> {
        let is_loaded = stack.load(&self.setup.program.bytecode, c"=locals");
        let main = stack.slot(-1).and_then(Slot::function).filter(|_| is_loaded);
        // SAFETY: the stack keeps the function alive.
        let upvalues = main.map(|main| unsafe { (*main).file_upvalues() });
        stack.pop(1);
        upvalues.unwrap_or_default()
    }

    /// Finds a function of this instance that uses a local of the file which has gone out of scope, as one in a `do` block does.
    fn find_upvalue(&self, stack: Stack, name: &str) -> Option<Local> {
        let upvalues = self.setup.file_upvalues.get_or_init(|| self.file_upvalues(stack));
        let named: Vec<_> = upvalues.iter().filter(|upvalue| upvalue.name == name.as_bytes()).collect();
        if named.is_empty() {
            return None;
        }
        let chunk = chunk_name(&format_args!("@{}", self.setup.program.name));
        let uses = self.own_functions().into_iter().filter_map(|(object, function)| {
            let is_it = |upvalue: &&&FileUpvalue| {
                upvalue.lines == function.lines() && upvalue.name == function.upvalue_name(upvalue.index)
            };
            let upvalue = named.iter().find(is_it).filter(|_| function.chunk_name() == chunk.to_bytes())?;
            Some((upvalue.register, Local::Upvalue(object, upvalue.index as c_int + 1)))
        });
        uses.max_by_key(|(register, _)| *register).map(|(_, local)| local)
    }
}
