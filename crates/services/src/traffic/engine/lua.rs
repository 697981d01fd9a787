//! Hooks written in Lua. [`Script`] runs a script in a state of its own. The hooks that it registers, with
//! everything they refer to, are copied into a state of each worker thread ([`LuaHooks`]).

mod constants;
mod hooks;
mod image;
mod native;
mod script;
mod state;

use splay_runtime::vm::Stack;

pub use hooks::LuaHooks;
pub use image::Image;
pub use script::Script;
pub use state::LuaAccess;

/// Loads the names that hooks know (`S`, constants, calls) into the table at a stack index of
/// another program's state, where the calls answer that they are not permitted. Pushes the table
/// of the names of what every hook's state has, for [`Image::capture`].
///
/// # Errors
/// Lua is out of memory.
pub fn push_names(stack: Stack, globals: i32) -> Result<(), String> {
    // Of four values the third stays.
    state::load(stack, globals, LuaAccess::Confined)?;
    stack.pop(1);
    stack.insert(-3);
    stack.pop(2);
    Ok(())
}
