//! The wrapper of Lua 5.3's C interface. It mirrors the runtime's wrapper of LuaJIT, and has similar rules that the
//! types don't express:
//!
//! - Indices are within the frame, and pushes are within Lua's 20 spare slots or [`Stack::reserve`].
//! - A borrowed userdata stays on the stack while it's used.
//!
//! Any call may raise a Lua error, which unwinds. Any call that allocates may run a script's finalizers.

use std::ffi::{CStr, CString, c_int, c_void};
use std::marker::PhantomData;
use std::{ptr, slice};

use splay_runtime::vm::{LuaType, NativeError};

use crate::ffi::{self, NativeFunction, REGISTRY, State};

/// The number of a native function's results, or its error.
pub type NativeResult = Result<i32, NativeError>;

/// Lua's types with their names, in the order of their numbers from -1.
const TYPES: [(LuaType, &str); 10] = [
    (LuaType::None, "no value"),
    (LuaType::Nil, "nil"),
    (LuaType::Boolean, "boolean"),
    (LuaType::LightUserdata, "userdata"),
    (LuaType::Number, "number"),
    (LuaType::String, "string"),
    (LuaType::Table, "table"),
    (LuaType::Function, "function"),
    (LuaType::Userdata, "userdata"),
    (LuaType::Thread, "thread"),
];

/// Declares functions that Lua 5.3 can call. Each body returns a [`NativeResult`].
#[macro_export]
macro_rules! native53 {
    ($( $(#[$meta:meta])* $vis:vis fn $name:ident($stack:ident) $body:block )*) => {
        $(
            $(#[$meta])*
            $vis unsafe extern "C-unwind" fn $name(state: $crate::State) -> std::ffi::c_int {
                fn body($stack: $crate::Stack) -> $crate::NativeResult $body
                // SAFETY: Lua calls this function.
                unsafe { $crate::enter(state, body) }
            }
        )*
    };
}

/// Runs the body of a native function, and raises its error.
///
/// # Safety
/// Lua has called the native function with this state.
pub unsafe fn enter(state: State, body: fn(Stack) -> NativeResult) -> c_int {
    // SAFETY: as promised by the caller.
    unsafe {
        let stack = Stack::from_raw(state);
        match body(stack) {
            Ok(results) => results,
            Err(NativeError::OnStack) => ffi::l53_error(state),
            Err(NativeError::Argument(index, fault)) => {
                ffi::l53L_argerror(state, index, CString::new(fault).unwrap_or_default().as_ptr())
            }
            Err(NativeError::Message(message)) => {
                ffi::l53L_where(state, 1);
                stack.push_str(&message);
                ffi::l53_concat(state, 2);
                ffi::l53_error(state)
            }
        }
    }
}

/// A view of one state's stack.
#[derive(Debug, Clone, Copy)]
pub struct Stack<'a>(pub(crate) State, PhantomData<&'a ()>);

// SAFETY (whole block): a `Stack` is only made from a live state, and its users keep the module's rules.
#[allow(clippy::undocumented_unsafe_blocks)]
impl Stack<'_> {
    /// # Safety
    /// For the result's lifetime, the state is alive and used by this OS thread only.
    pub(crate) unsafe fn from_raw(state: State) -> Self {
        Stack(state, PhantomData)
    }
    pub fn top(self) -> i32 {
        unsafe { ffi::l53_gettop(self.0) }
    }
    pub fn set_top(self, top: i32) {
        unsafe { ffi::l53_settop(self.0, top) }
    }
    pub fn pop(self, count: i32) {
        self.set_top(-count - 1);
    }
    /// Makes room for more values. Returns false if the stack can't grow.
    pub fn reserve(self, count: i32) -> bool {
        unsafe { ffi::l53_checkstack(self.0, count) != 0 }
    }
    /// Moves the top value to `index`.
    pub fn insert(self, index: i32) {
        unsafe { ffi::l53_rotate(self.0, index, 1) }
    }
    /// Pops a value into `index`.
    pub fn replace(self, index: i32) {
        unsafe { ffi::l53_copy(self.0, -1, index) };
        self.pop(1);
    }

    pub fn kind(self, index: i32) -> LuaType {
        TYPES[(unsafe { ffi::l53_type(self.0, index) } + 1) as usize].0
    }
    pub fn type_name(self, index: i32) -> &'static str {
        TYPES[(unsafe { ffi::l53_type(self.0, index) } + 1) as usize].1
    }
    pub fn is_integer(self, index: i32) -> bool {
        unsafe { ffi::l53_isinteger(self.0, index) != 0 }
    }
    pub fn truth(self, index: i32) -> bool {
        unsafe { ffi::l53_toboolean(self.0, index) != 0 }
    }
    /// A number, or a string that reads as one.
    pub fn number(self, index: i32) -> Option<f64> {
        let mut valid = 0;
        let value = unsafe { ffi::l53_tonumberx(self.0, index, &mut valid) };
        (valid != 0).then_some(value)
    }
    /// An integer, or a float or string whose value is one.
    pub fn integer(self, index: i32) -> Option<i64> {
        let mut valid = 0;
        let value = unsafe { ffi::l53_tointegerx(self.0, index, &mut valid) };
        (valid != 0).then_some(value)
    }
    /// A copy of a string, or of a number, which becomes a string in place.
    ///
    /// A borrowed slice would dangle once the string had been popped and collected. Unlike LuaJIT, Lua 5.3 has no mark that keeps
    /// a single string alive, and a reference in the registry would count against a sandbox's memory.
    pub fn bytes(self, index: i32) -> Option<Vec<u8>> {
        let mut length = 0;
        let start = unsafe { ffi::l53_tolstring(self.0, index, &mut length) };
        (!start.is_null()).then(|| unsafe { slice::from_raw_parts(start, length) }.to_vec())
    }
    /// Describes the error value on top.
    pub fn error_message(self) -> String {
        match self.bytes(-1) {
            Some(text) => String::from_utf8_lossy(&text).into_owned(),
            None => format!("(error object is a {} value)", self.type_name(-1)),
        }
    }

    pub fn wrong_type(self, index: i32, expected: &str) -> NativeError {
        NativeError::Argument(index, format!("{expected} expected, got {}", self.type_name(index)))
    }
    /// Fails unless an argument's type has this name.
    pub fn check_type(self, index: i32, expected: &str) -> Result<(), NativeError> {
        if self.type_name(index) == expected { Ok(()) } else { Err(self.wrong_type(index, expected)) }
    }
    pub fn check_bytes(self, index: i32) -> Result<Vec<u8>, NativeError> {
        self.bytes(index).ok_or_else(|| self.wrong_type(index, "string"))
    }
    pub fn check_number(self, index: i32) -> Result<f64, NativeError> {
        self.number(index).ok_or_else(|| self.wrong_type(index, "number"))
    }
    pub fn check_integer(self, index: i32) -> Result<i64, NativeError> {
        self.check_number(index)?;
        self.integer(index)
            .ok_or_else(|| NativeError::Argument(index, "number has no integer representation".to_owned()))
    }

    pub fn push_value(self, index: i32) {
        unsafe { ffi::l53_pushvalue(self.0, index) }
    }
    pub fn push_nil(self) {
        unsafe { ffi::l53_pushnil(self.0) }
    }
    pub fn push_bool(self, value: bool) {
        unsafe { ffi::l53_pushboolean(self.0, value.into()) }
    }
    pub fn push_int(self, value: i64) {
        unsafe { ffi::l53_pushinteger(self.0, value) }
    }
    pub fn push_number(self, value: f64) {
        unsafe { ffi::l53_pushnumber(self.0, value) }
    }
    pub fn push_bytes(self, value: &[u8]) {
        unsafe { ffi::l53_pushlstring(self.0, value.as_ptr(), value.len()) };
    }
    pub fn push_str(self, value: &str) {
        self.push_bytes(value.as_bytes());
    }
    /// Pushes `tostring(value)`.
    pub fn push_display(self, index: i32) {
        unsafe { ffi::l53L_tolstring(self.0, index, ptr::null_mut()) };
    }
    pub fn push_globals(self) {
        unsafe { ffi::l53_rawgeti(self.0, REGISTRY, ffi::RIDX_GLOBALS) };
    }

    pub fn new_table(self, elements: i32, fields: i32) {
        unsafe { ffi::l53_createtable(self.0, elements, fields) }
    }
    /// Pushes `table[key]`.
    pub fn field(self, index: i32, key: &CStr) {
        unsafe { ffi::l53_getfield(self.0, index, key.as_ptr()) };
    }
    /// Pops a value into `table[key]`.
    pub fn set_field(self, index: i32, key: &CStr) {
        unsafe { ffi::l53_setfield(self.0, index, key.as_ptr()) }
    }
    /// Pops a value into a global.
    pub fn set_global(self, name: &CStr) {
        unsafe { ffi::l53_setglobal(self.0, name.as_ptr()) }
    }
    /// Replaces the key on top by `table[key]`, without metamethods.
    pub fn raw_get(self, index: i32) {
        unsafe { ffi::l53_rawget(self.0, index) };
    }
    /// Pops a value and a key into a table, without metamethods.
    pub fn raw_set(self, index: i32) {
        unsafe { ffi::l53_rawset(self.0, index) }
    }
    /// Pops a key, and pushes the next key and value. Returns false at the end.
    pub fn next(self, index: i32) -> bool {
        unsafe { ffi::l53_next(self.0, index) != 0 }
    }
    /// Adds functions to the table on top.
    pub fn add_functions(self, functions: &[(&CStr, NativeFunction)]) {
        for (name, function) in functions {
            unsafe { ffi::l53_pushcclosure(self.0, *function, 0) };
            self.set_field(-2, name);
        }
    }
    /// Replaces a built-in function in the table on top. The wrapper reaches it with [`Stack::call_wrapped`].
    pub(crate) fn wrap_function(self, name: &CStr, wrapper: NativeFunction) {
        self.field(-1, name);
        unsafe { ffi::l53_pushcclosure(self.0, wrapper, 1) };
        self.set_field(-2, name);
    }
    /// Runs the wrapped function in this frame, so that its errors name the right function and line.
    pub(crate) fn call_wrapped(self) -> i32 {
        unsafe {
            ffi::l53_tocfunction(self.0, ffi::FIRST_UPVALUE).expect("the running function is a wrapper")(
                self.0,
            )
        }
    }

    /// Pushes a userdata, and returns its uninitialized memory.
    pub fn new_userdata(self, bytes: usize) -> *mut c_void {
        unsafe { ffi::l53_newuserdata(self.0, bytes) }
    }
    /// Gives the value on top the metatable that has this name in the registry.
    pub fn set_metatable(self, name: &CStr) {
        unsafe { ffi::l53L_setmetatable(self.0, name.as_ptr()) }
    }
    /// The memory of a userdata with that metatable, or null for any other value.
    pub fn userdata(self, index: i32, metatable: &CStr) -> *mut c_void {
        unsafe { ffi::l53L_testudata(self.0, index, metatable.as_ptr()) }
    }
    /// Pushes the value that is attached to a userdata.
    pub fn user_value(self, index: i32) {
        unsafe { ffi::l53_getuservalue(self.0, index) };
    }
    /// Pops a value, and attaches it to a userdata.
    pub fn set_user_value(self, index: i32) {
        unsafe { ffi::l53_setuservalue(self.0, index) }
    }

    /// Replaces a function and its arguments by all of its results, which may use up the spare slots.
    /// After an error, leaves its value and returns false.
    pub fn protected_call(self, arguments: i32) -> bool {
        unsafe { ffi::l53_pcallk(self.0, arguments, ffi::MULTRET, 0, 0, ptr::null()) == 0 }
    }
    /// Runs `body` in a frame of its own, and catches Lua's errors.
    pub(crate) fn protect<T>(self, body: impl FnOnce(Stack) -> T) -> Result<T, String> {
        let (mut body, mut result) = (Some(body), None);
        self.protect_dynamic(&mut |stack| result = body.take().map(|body| body(stack)))?;
        Ok(result.expect("the body has returned"))
    }
    fn protect_dynamic(self, mut body: &mut dyn FnMut(Stack)) -> Result<(), String> {
        unsafe extern "C-unwind" fn run(state: State) -> c_int {
            unsafe {
                let body = ffi::l53_touserdata(state, 1).cast::<&mut dyn FnMut(Stack)>();
                ffi::l53_settop(state, 0);
                (*body)(Stack::from_raw(state));
            }
            0
        }
        unsafe {
            ffi::l53_pushcclosure(self.0, run, 0);
            ffi::l53_pushlightuserdata(self.0, (&raw mut body).cast());
        }
        if self.protected_call(1) {
            return Ok(());
        }
        let message = self.error_message();
        self.pop(1);
        Err(message)
    }

    /// Compiles source, and pushes its function. Rejects bytecode.
    pub fn load(self, source: &[u8], name: &CStr) -> Result<(), String> {
        self.load_as(c"t", source, name)
    }
    /// Pushes the function of a compiled chunk.
    pub fn load_bytecode(self, bytecode: &Bytecode) -> Result<(), String> {
        self.load_as(c"b", &bytecode.0, c"")
    }
    fn load_as(self, mode: &CStr, chunk: &[u8], name: &CStr) -> Result<(), String> {
        let status = unsafe {
            ffi::l53L_loadbufferx(self.0, chunk.as_ptr(), chunk.len(), name.as_ptr(), mode.as_ptr())
        };
        if status == 0 { Ok(()) } else { Err(self.error_message()) }
    }
    pub fn compile(self, source: &[u8], name: &CStr) -> Result<Bytecode, String> {
        unsafe extern "C" fn write(_: State, bytes: *const u8, length: usize, to: *mut c_void) -> c_int {
            unsafe { (*to.cast::<Vec<u8>>()).extend_from_slice(slice::from_raw_parts(bytes, length)) };
            0
        }
        self.load(source, name)?;
        let mut bytes = Vec::<u8>::new();
        unsafe { ffi::l53_dump(self.0, write, (&raw mut bytes).cast(), 0) };
        self.pop(1);
        Ok(Bytecode(bytes))
    }

    /// Returns the innermost running line of Lua code as the start of a message, such as `disk.lua:7: `. Unlike most
    /// calls, this never allocates in the state.
    pub fn script_line(self) -> String {
        let mut frame: ffi::Frame = unsafe { std::mem::zeroed() };
        let mut level = 0;
        while unsafe { ffi::l53_getstack(self.0, level, &raw mut frame) } != 0 {
            unsafe { ffi::l53_getinfo(self.0, c"Sl".as_ptr(), &raw mut frame) };
            if frame.line > 0 {
                let source = unsafe { CStr::from_ptr(frame.short_source.as_ptr()) };
                return format!("{}:{}: ", source.to_string_lossy(), frame.line);
            }
            level += 1;
        }
        String::new()
    }
}

/// A compiled chunk. Lua doesn't verify bytecode, so only [`Stack::compile`] can create one.
#[derive(Debug)]
pub struct Bytecode(Vec<u8>);
