//! Hooks written in Lua. [`Script`] runs a script in a state of its own. The hooks that it registers, with
//! everything they refer to, are copied into a state of each worker thread ([`LuaHooks`]).

mod constants;
mod hooks;
mod image;
mod native;
mod script;
mod state;

pub use hooks::LuaHooks;
pub use image::Image;
pub use script::Script;
pub use state::LuaAccess;

/// Loads the names that hooks know (`S`, constants, calls) into the table at a stack index of
/// another program's state, where the calls answer that they are not permitted. Pushes the table
/// of the names of what every hook's state has, for [`Image::capture`].
///
/// # Safety
/// The state is open and belongs to this thread, and the index is absolute and valid.
///
/// # Errors
/// Lua is out of memory.
pub unsafe fn push_names(state: *mut mlua::ffi::lua_State, globals: i32) -> Result<(), String> {
    // SAFETY: the caller's promise; of four values the third stays.
    unsafe {
        state::load(state, globals)?;
        mlua::ffi::lua_settop(state, -2);
        mlua::ffi::lua_insert(state, -3);
        mlua::ffi::lua_settop(state, -3);
    }
    Ok(())
}
