//! Lets evaluated code use the local variables of the program's file, where most programs keep their state, and the
//! variables of its layers.

use std::collections::BTreeSet;
use std::ffi::{CStr, c_int};

use mlua::ffi;

use super::links::raw_field;
use crate::vm::ctx::Ctx;
use crate::vm::loading::libraries::{chunk_name, load_source};
use crate::vm::parts::MAIN_THREAD;
use crate::vm::raw::layout::{CollectorState, FileUpvalue, Function, Slot};
use crate::vm::raw::stack::{Stack, State};

unsafe extern "C" {
    /// Makes an upvalue of one function the variable that is an upvalue of another.
    fn lua_upvaluejoin(state: State, function: c_int, index: c_int, other: c_int, other_index: c_int);
}

/// Lua allows a function 60 upvalues.
const MAX_LOCALS: usize = 60;

/// The place of a local variable of the file.
enum Local {
    /// An upvalue of this function, from 1. Assignments reach the program.
    Upvalue(Slot, c_int),
    /// No function uses it: it is this variable of the waiting main chunk, from 1.
    OfMainChunk(c_int),
    /// The name is that of this running layer.
    Layer(Slot),
}

impl Ctx {
    /// Replaces the function on top, which was loaded from `source`, by one that sees the locals which it names.
    pub(in crate::vm) fn show_file_locals(
        &self,
        stack: Stack,
        chunk: &str,
        source: &str,
    ) -> Result<(), String> {
        let is_letter = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        let words: BTreeSet<&str> = source.split(|letter| !is_letter(letter)).collect();
        let (upvalues, in_main) = (self.file_upvalues(stack), self.main_chunk_locals());
        let declared = upvalues.iter().map(|upvalue| &upvalue.name).chain(&in_main);
        let declared: BTreeSet<&str> = declared.filter_map(|name| str::from_utf8(name).ok()).collect();
        let mut locals = Vec::new();
        for name in &words {
            if locals.len() == MAX_LOCALS || !stack.reserve(8) {
                break;
            }
            let in_main = in_main.iter().rposition(|local| local == name.as_bytes());
            let in_main = in_main.map(|index| Local::OfMainChunk(index as c_int + 1));
            let of_file = declared.contains(name).then(|| self.find_upvalue(name, &upvalues).or(in_main));
            let Some(local) = of_file.flatten().or_else(|| self.find_in_layers(stack, name)) else {
                continue;
            };
            // The stack keeps the value alive while the source is loaded.
            match local {
                // SAFETY: the search has just found it in the heap.
                Local::Upvalue(function, _) => unsafe { stack.push_slot(function) },
                Local::OfMainChunk(number) => self.push_main_chunk_local(stack, number),
                Local::Layer(layer) => self.push_layer_variables(stack, layer),
            }
            locals.push((*name, local, stack.top()));
        }
        let Some(&(.., first)) = locals.first() else { return Ok(()) };
        let names: Vec<&str> = locals.iter().map(|(name, ..)| *name).collect();
        load_source(
            stack,
            chunk,
            format!("local {}; return function(...) {source}\nend", names.join(", ")).as_bytes(),
        )?;
        if !stack.protected_call(0, 1, 0) {
            return Err(stack.text(-1).unwrap_or_default());
        }
        let function = stack.top();
        for (index, upvalue) in (1..).zip(stack.upvalue_names(function)) {
            let Some((_, local, at)) = locals.iter().find(|(name, ..)| *name == upvalue) else { continue };
            // SAFETY: both are Lua functions with these upvalues.
            unsafe {
                if let Local::Upvalue(_, other) = local {
                    lua_upvaluejoin(stack.raw(), function, index, *at, *other);
                } else {
                    stack.push_value(*at);
                    ffi::lua_setupvalue(stack.raw(), function, index);
                }
            }
        }
        stack.replace(first - 1);
        stack.set_top(first - 1);
        Ok(())
    }

    /// Finds a layer by its name, or a variable of a program that is a layer itself. Globals come first.
    fn find_in_layers(&self, stack: Stack, name: &str) -> Option<Local> {
        let layers = self.layers(stack);
        raw_field(stack, ffi::LUA_GLOBALSINDEX, name);
        let is_global = !stack.is_nil(-1);
        stack.pop(1);
        if layers.is_empty() || is_global {
            return None;
        }
        if let Some((_, layer)) = layers.iter().find(|(own, _)| own == name) {
            return Some(Local::Layer(*layer));
        }
        let file = format!("@{}", self.setup.program.name);
        let parts = format!("{}/", file.trim_end_matches(".lua").rsplit(['/', '@']).next()?);
        let uses = self.own_functions().filter_map(|(object, function)| {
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

    /// The Lua functions of this instance, for use before Lua allocates again. Only the collector knows them all, because
    /// timers, sockets and libraries keep functions too.
    pub(in crate::vm) fn own_functions(&self) -> impl Iterator<Item = (Slot, &Function)> {
        // Instances that share a state differ in their globals.
        let globals = self.member.as_ref().map(|member| member.globals_table());
        // SAFETY: the state is open, and nothing allocates while its objects are visited.
        let objects = unsafe { (*CollectorState::of(self.main)).live_objects() };
        objects.filter_map(move |object| {
            // SAFETY: the object is alive.
            let function = unsafe { &*object.function()? };
            function.upvalues()?;
            globals.is_none_or(|globals| globals == function.globals_table()).then_some((object, function))
        })
    }

    /// Finds a function of this instance that has the local as an upvalue.
    fn find_upvalue(&self, name: &str, upvalues: &[FileUpvalue]) -> Option<Local> {
        let chunk = chunk_name(&format_args!("@{}", self.setup.program.name));
        let named: Vec<_> = upvalues.iter().filter(|upvalue| upvalue.name == name.as_bytes()).collect();
        let uses = self.own_functions().filter_map(|(object, function)| {
            let is_it = |upvalue: &&&FileUpvalue| {
                upvalue.lines == function.lines() && upvalue.name == function.upvalue_name(upvalue.index)
            };
            let upvalue = named.iter().find(is_it).filter(|_| function.chunk_name() == chunk.to_bytes())?;
            Some((upvalue.register, Local::Upvalue(object, upvalue.index as c_int + 1)))
        });
        uses.max_by_key(|(register, _)| *register).map(|(_, local)| local)
    }

    /// The coroutine of the main chunk and the chunk's frame in it, while it waits.
    fn main_chunk_frame(&self) -> Option<(State, ffi::lua_Debug)> {
        let coroutine = self.threads().borrow_mut().get_mut(MAIN_THREAD)?.coroutine.state;
        let frame_at = |level| {
            // SAFETY: the record is plain data. The coroutine is alive and does not run.
            unsafe {
                let mut frame: ffi::lua_Debug = std::mem::zeroed();
                (!coroutine.is_null() && ffi::lua_getstack(coroutine, level, &mut frame) == 1)
                    .then_some(frame)
            }
        };
        let mut outermost = (0..).map_while(frame_at).last()?;
        // SAFETY: as above. After a tail call, the outermost function is another one.
        unsafe { ffi::lua_getinfo(coroutine, c"S".as_ptr(), &mut outermost) };
        (outermost.linedefined == 0).then_some((coroutine, outermost))
    }

    /// Names of the variables of the waiting main chunk, in their order.
    fn main_chunk_locals(&self) -> Vec<Vec<u8>> {
        let Some((coroutine, frame)) = self.main_chunk_frame() else { return Vec::new() };
        // SAFETY: the frame belongs to the coroutine. The value of each variable is pushed, and dropped.
        let name = |number| unsafe {
            let name = ffi::lua_getlocal(coroutine, &frame, number);
            (!name.is_null()).then(|| {
                ffi::lua_settop(coroutine, -2);
                CStr::from_ptr(name).to_bytes().to_vec()
            })
        };
        (1..).map_while(name).collect()
    }

    fn push_main_chunk_local(&self, stack: Stack, number: c_int) {
        let (coroutine, frame) = self.main_chunk_frame().expect("it has just named the variable");
        // SAFETY: the frame has this variable, and the stack has room for it.
        unsafe {
            ffi::lua_getlocal(coroutine, &frame, number);
            ffi::lua_xmove(coroutine, stack.raw(), 1);
        }
    }
}
