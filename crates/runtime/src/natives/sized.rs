//! `splay.sized_core`: the methods of the values that `messages.sized` makes. `lualib/meta/sized.lua` documents them.

use super::function_table;
use crate::codec::message::{decode_value, encode_value_within};
use crate::native;
use crate::vm::raw::sized_value::{MARK_BYTES, MAX_BYTES, MODULE_NAME, SizedValue};
use crate::vm::{NativeError, NativeModule, Return, Stack};

pub const MODULE: NativeModule = NativeModule {
    name: MODULE_NAME,
    open: |_, stack| {
        function_table(stack, &[(c"__len", size), (c"__eq", equals), (c"__tostring", text)]);
        stack.push_bool(false);
        stack.set_field(-2, c"__metatable");
        function_table(stack, &[(c"value", value)]);
        stack.set_field(-2, c"__index");
    },
};

fn check_sized(stack: Stack<'_>, index: i32) -> Result<SizedValue<'_>, NativeError> {
    SizedValue::at(stack, index).ok_or_else(|| stack.wrong_type(index, "sized value"))
}

native! {
    /// `sized(bytes, value) -> sized value`
    pub(super) fn new(_cx, stack) {
        let size = stack.check_number(1)?;
        if size.fract() != 0.0 || !(0.0..=MAX_BYTES as f64).contains(&size) {
            return Err(NativeError::Argument(1, format!("whole number of bytes up to {MAX_BYTES} expected, got {size}")));
        }
        stack.set_top(2);
        let mut contents = Vec::new();
        encode_value_within(stack, 2, MAX_BYTES, &mut contents).map_err(|error| NativeError::Argument(2, error.to_string()))?;
        let Some(sized) = SizedValue::new(size as usize, &contents) else {
            let least = contents.len() + MARK_BYTES;
            return Err(NativeError::Argument(1, format!("the value needs at least {least} bytes, not {size}")));
        };
        sized.push(stack);
        Ok(Return::Values(1))
    }

    fn value(_cx, stack) {
        decode_value(stack, check_sized(stack, 1)?.contents()).map_err(|error| format!("cannot read the value: {error}"))?;
        Ok(Return::Values(1))
    }

    fn size(_cx, stack) {
        stack.push_int(check_sized(stack, 1)?.size() as i64);
        Ok(Return::Values(1))
    }

    fn equals(_cx, stack) {
        stack.push_bool(check_sized(stack, 1)? == check_sized(stack, 2)?);
        Ok(Return::Values(1))
    }

    fn text(_cx, stack) {
        stack.push_str(&format!("sized({})", check_sized(stack, 1)?.size()));
        Ok(Return::Values(1))
    }
}
