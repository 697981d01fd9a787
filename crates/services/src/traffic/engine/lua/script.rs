//! A script of a test. It runs in the main thread, and the test runs inside its call of `run()`, or at its
//! end.

use std::cell::RefCell;
use std::rc::Rc;

use splay_runtime::vm::Stack;

use super::hooks::LuaHooks;
use super::image::{Image, c_string};
use super::state::{LuaAccess, State, error_text};
use crate::traffic::engine::error::Error;
use crate::traffic::engine::hooks::Hook;
use crate::traffic::engine::options::Options;
use crate::traffic::engine::outcome::Outcome;
use crate::traffic::engine::run;
use crate::traffic::engine::signal::Stop;

/// A script.
pub struct Script<'a> {
    /// Name in messages.
    pub name: &'a str,
    /// Source text.
    pub source: &'a [u8],
}

/// Result of the test inside a script.
type Result = std::result::Result<Outcome, Error>;

impl Script<'_> {
    /// Runs the script and its test.
    ///
    /// # Errors
    /// The error that the script raised, with its line, or the error of the test.
    pub fn run(&self, options: &Options, stop: &Stop) -> Result {
        let state = State::open(LuaAccess::Full).map_err(Error::Hook)?;
        let outcome: Rc<RefCell<Option<Result>>> = Rc::default();
        let role = if options.client { "client" } else { "server" };
        let start = {
            let (outcome, options, stop) = (outcome.clone(), options.clone(), stop.clone());
            let names = state.names;
            let start = move |lua: &mlua::Lua, (hooks, wrappers): (mlua::Table, mlua::Table)| {
                let result = test(lua, hooks, wrappers, names, role, &options, &stop);
                let text = result.as_ref().err().map(ToString::to_string);
                *outcome.borrow_mut() = Some(result);
                text.map_or(Ok(()), |text| Err(mlua::Error::runtime(text)))
            };
            state.lua.create_function(start).map_err(|error| Error::Hook(error.to_string()))?
        };
        let prepared: mlua::Function = state
            .lua
            .load(include_str!("script.lua"))
            .set_name("=script")
            .call((start, role))
            .map_err(|error| Error::Hook(error.to_string()))?;
        let failed = |text: String| match outcome.borrow_mut().take() {
            Some(Err(error)) => error,
            _ => Error::Hook(text),
        };
        self.main(state.stack()).map_err(failed)?;
        if outcome.borrow().is_none() {
            prepared.call::<()>(()).map_err(|error| failed(error.to_string()))?;
        }
        let result = outcome.borrow_mut().take();
        // A script may catch the error of `run`, but the test has failed all the same.
        result.unwrap_or_else(|| Err(Error::Hook(format!("{}: the test did not run", self.name))))
    }

    /// Runs the text of the script.
    fn main(&self, stack: Stack) -> std::result::Result<(), String> {
        // A first line for the shell is not Lua. The others keep their numbers.
        let source = match self.source.strip_prefix(b"#") {
            Some(_) => &self.source[self.source.iter().position(|&byte| byte == b'\n').unwrap_or(0)..],
            None => self.source,
        };
        let name = c_string(&format!("@{}", self.name));
        // Bytecode from a file could crash the process.
        if source.first() == Some(&0x1b) {
            return Err(format!("{}: bytecode is not run", self.name));
        }
        if !stack.load(source, &name) || !stack.protected_call(0, 0, 0) {
            return Err(error_text(stack));
        }
        Ok(())
    }
}

/// Runs the test inside a script: copies the hooks to the workers, and the collected values back.
fn test(
    lua: &mlua::Lua,
    hooks: mlua::Table,
    wrappers: mlua::Table,
    names: i32,
    role: &'static str,
    options: &Options,
    stop: &Stop,
) -> Result {
    let broken = |error: mlua::Error| Error::Hook(error.to_string());
    let mut set: Vec<Hook> = Vec::new();
    let mut functions = mlua::MultiValue::new();
    for hook in Hook::ALL {
        if let Some(function) = hooks.raw_get::<Option<mlua::Function>>(hook.name()).map_err(broken)? {
            set.push(hook);
            functions.push_back(mlua::Value::Function(function));
        }
    }
    let count = functions.len() as i32;
    functions.push_front(mlua::Value::Table(wrappers));
    let mut captured = Err(String::new());
    // SAFETY: called protected, with the wrappers and the functions as the only values; the value left on top
    // is the list of found wrappers, or nil.
    let met: mlua::Value = unsafe {
        lua.exec_raw(functions, |state| {
            let stack = Stack::from_raw(state);
            stack.stored(names);
            let roots: Vec<i32> = (2..2 + count).collect();
            captured = Image::capture(stack, &roots, count + 2, 1);
            stack.replace(1);
            stack.set_top(1);
        })
    }
    .map_err(broken)?;
    let image = captured.map_err(|text| Error::Hook(format!("{role} hooks: {text}")))?;
    let wrapped = image.collected();
    let hooks = LuaHooks::new(image, set, role, LuaAccess::Full, options.num_threads);
    let outcome = run(options, &hooks, stop)?;
    if wrapped > 0
        && let mlua::Value::Table(met) = met
    {
        distribute(lua, &met, wrapped, hooks.gathered())?;
    }
    Ok(outcome)
}

/// Fills the wrappers with the values that each worker collected.
fn distribute(
    lua: &mlua::Lua,
    met: &mlua::Table,
    wrapped: usize,
    gathered: Vec<Option<Image>>,
) -> std::result::Result<(), Error> {
    let broken = |error: mlua::Error| Error::Hook(error.to_string());
    for (worker, image) in gathered.into_iter().enumerate() {
        let Some(image) = image else { continue };
        let mut built = Ok(());
        // SAFETY: called protected.
        let values: mlua::Table = unsafe {
            lua.exec_raw((), |state| {
                built = image.push_roots(Stack::from_raw(state));
            })
        }
        .map_err(broken)?;
        built.map_err(|text| Error::Hook(format!("collect: {text}")))?;
        for id in 1..=wrapped {
            let wrapper: mlua::Table = met.raw_get(id).map_err(broken)?;
            let value: mlua::Value = values.raw_get(id).map_err(broken)?;
            wrapper.raw_set(worker + 1, value).map_err(broken)?;
        }
    }
    Ok(())
}
