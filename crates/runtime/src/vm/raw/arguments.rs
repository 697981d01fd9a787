//! Checks the arguments of native functions, with the error texts of Lua.

use super::native::NativeError;
use super::stack::{LuaBytes, LuaType, Stack};

impl<'a> Stack<'a> {
    /// Fails with Lua's usual text for a wrong argument type.
    pub fn wrong_type(self, index: i32, expected: &str) -> NativeError {
        NativeError::Argument(index, format!("{expected} expected, got {}", self.type_name(index)))
    }
    /// String argument (numbers count).
    #[inline]
    pub fn check_bytes(self, index: i32) -> Result<LuaBytes<'a>, NativeError> {
        self.bytes(index).ok_or_else(|| self.wrong_type(index, "string"))
    }
    /// Number argument (numeric strings count).
    #[inline]
    pub fn check_number(self, index: i32) -> Result<f64, NativeError> {
        self.number(index).ok_or_else(|| self.wrong_type(index, "number"))
    }
    /// Table argument.
    #[inline]
    pub fn check_table(self, index: i32) -> Result<(), NativeError> {
        if self.kind(index) == LuaType::Table { Ok(()) } else { Err(self.wrong_type(index, "table")) }
    }
    /// Function argument.
    pub fn check_function(self, index: i32) -> Result<(), NativeError> {
        if self.kind(index) == LuaType::Function { Ok(()) } else { Err(self.wrong_type(index, "function")) }
    }
}
