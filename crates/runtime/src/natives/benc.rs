//! `splay.benc_core`: the codec of [`crate::codec::benc`] for Lua.

use std::cell::Cell;

use crate::codec::benc;
use crate::native;
use crate::vm::{NativeError, NativeModule, Return};

use super::function_table;

pub const MODULE: NativeModule = NativeModule {
    name: "splay.benc_core",
    open: |_, stack| function_table(stack, &[(c"encode", encode), (c"decode", decode)]),
};

/// A larger buffer is freed after the call.
const MAX_KEPT_BUFFER_BYTES: usize = 64 * 1024;

thread_local! {
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

native! {
    /// `encode(value) -> bytes`; raises an error for values without an encoding.
    fn encode(cx, stack) {
        if stack.top() == 0 {
            return Err(NativeError::Argument(1, "value expected".to_owned()));
        }
        let mut buffer = BUFFER.take();
        let result = benc::encode(stack, 1, &mut buffer);
        stack.push_bytes(&buffer);
        if buffer.capacity() <= MAX_KEPT_BUFFER_BYTES {
            buffer.clear();
            BUFFER.set(buffer);
        }
        match result {
            Ok(()) => Ok(Return::Values(1)),
            Err(error) => Err(NativeError::Message(error.to_string())),
        }
    }

    /// `decode(bytes) -> value, length`; raises an error for invalid bytes.
    fn decode(cx, stack) {
        let data = stack.check_bytes(1)?;
        let used = benc::decode(stack, &data);
        let used = used.map_err(|error| NativeError::Message(format!("corrupted data: {error}")))?;
        stack.push_int(used as i64);
        Ok(Return::Values(2))
    }
}
