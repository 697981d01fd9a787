//! `string.dump` of the sandbox: the source text of a function in place of its bytecode, as a chunk for
//! `loadstring`.

use splay_compat::{function_text, prepare};

use super::OwnModules;
use crate::native;
use crate::vm::{Ctx, LuaType, NativeError, Return, Stack, load_source};

/// Lua's message for native functions.
const NATIVE: &str = "unable to dump given function";

/// No dump of Lua 5.1 is shorter than its header. Libraries such as MessagePack read that many bytes without checking.
const HEADER_BYTES: usize = 12;

/// Returns the source text of a chunk of the program; `None` for a chunk of a library.
fn chunk_text(cx: &Ctx, chunk: &[u8]) -> Option<Vec<u8>> {
    let Some(file) = chunk.strip_prefix(b"@") else {
        // Without another name, `loadstring` names a chunk by its whole text.
        return (!chunk.starts_with(b"=")).then(|| prepare(chunk).into_owned());
    };
    let own = cx.extension::<OwnModules>();
    let program = own.program.get()?;
    if file == program.name.as_bytes() {
        return Some(program.text.clone());
    }
    let file = own.directory.get()?.join(std::str::from_utf8(file).ok()?);
    splay_files::snapshot::read(&file).ok().map(|source| prepare(&source).into_owned())
}

/// Returns the text of a chunk that does what the function does. Its upvalues are nil there, as in a dump.
fn source_of(cx: &Ctx, stack: Stack) -> Result<Vec<u8>, String> {
    let (chunk, first, last) = stack.chunk_and_lines(1).ok_or(NATIVE)?;
    let text = chunk_text(cx, &chunk).ok_or(NATIVE)?;
    if first == 0 {
        load_source(stack, "=dump", &text).map_err(|_| NATIVE)?;
        stack.pop(1);
        return Ok(text);
    }
    let function = function_text(&text, first, last).ok_or_else(|| {
        format!("{NATIVE}: its text is not known, or other functions begin on its line, {first}, too")
    })?;
    let upvalues = stack.upvalue_names(1);
    let mut source = Vec::with_capacity(function.len() + 32);
    if !upvalues.is_empty() {
        source.extend_from_slice(format!("local {} ", upvalues.join(", ")).as_bytes());
    }
    source.extend_from_slice(b"return (");
    source.extend_from_slice(&function);
    source.extend_from_slice(b")(...)");
    Ok(source)
}

native! {
    /// `dump(function) -> source`
    pub(super) fn dump(cx, stack) {
        if stack.kind(1) != LuaType::Function {
            return Err(stack.wrong_type(1, "function"));
        }
        let mut source = source_of(cx, stack).map_err(NativeError::Message)?;
        source.resize(source.len().max(HEADER_BYTES), b' ');
        stack.push_bytes(&source);
        Ok(Return::Values(1))
    }
}
