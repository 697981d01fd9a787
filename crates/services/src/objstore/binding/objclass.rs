//! Functions for handlers: the table `objclass`, also called `cls`, works on the object of the running
//! transaction. All errors but misuse have a number.

use std::ffi::CStr;

use splay_lua53::sandbox::charge;
use splay_lua53::{NativeFunction, REGISTRY, Stack, native53};
use splay_runtime::vm::{LuaType, NativeError};

use super::bufferlist;
use super::handler::{LogLine, running};
use super::names::{Names, check_prefix};
use crate::objstore::objects::Errno;

/// Level of a line that was logged without one.
pub(super) const DEFAULT_LEVEL: i64 = 10;

/// Registry field with the functions that were registered.
pub(super) const REGISTERED: &CStr = c"splay.registered";

/// Error numbers of the table. The last three are not RADOS's.
const ERRORS: [&str; 37] = [
    "EPERM",
    "ENOENT",
    "ESRCH",
    "EINTR",
    "EIO",
    "ENXIO",
    "E2BIG",
    "ENOEXEC",
    "EBADF",
    "ECHILD",
    "EAGAIN",
    "ENOMEM",
    "EACCES",
    "EFAULT",
    "ENOTBLK",
    "EBUSY",
    "EEXIST",
    "EXDEV",
    "ENODEV",
    "ENOTDIR",
    "EISDIR",
    "EINVAL",
    "ENFILE",
    "EMFILE",
    "ENOTTY",
    "ETXTBSY",
    "EFBIG",
    "ENOSPC",
    "ESPIPE",
    "EROFS",
    "EMLINK",
    "EPIPE",
    "EDOM",
    "ERANGE",
    "ENODATA",
    "EOPNOTSUPP",
    "ENOTSUPP",
];

/// Raises an error of the store.
fn fail(stack: Stack, errno: Errno) -> NativeError {
    running(stack).numbered_error(stack, errno, &errno.message())
}

/// Returns the results of a call, or raises its error.
fn outcome<T>(stack: Stack, result: Result<T, Errno>) -> Result<T, NativeError> {
    result.map_err(|errno| fail(stack, errno))
}

/// Reads a number of entries; a negative number means all, as in RADOS.
fn check_count(stack: Stack, index: i32) -> Result<usize, NativeError> {
    Ok(usize::try_from(stack.check_integer(index)?).unwrap_or(usize::MAX))
}

/// Charges for copied bytes.
fn copied(bytes: usize) {
    charge(bytes / 16);
}

/// A key or an attribute's name. Charges for its copy, because a class can make it as large as its memory.
fn check_name(stack: Stack, index: i32) -> Result<Vec<u8>, NativeError> {
    stack.check_bytes(index).inspect(|name| copied(name.len()))
}

native53! {
    /// `register(f)` allows clients to call a function.
    fn register(stack) {
        stack.check_type(1, "function")?;
        stack.field(REGISTRY, REGISTERED);
        stack.push_value(1);
        stack.raw_get(-2);
        if stack.truth(-1) {
            return Err("Cannot register handler more than once".into());
        }
        stack.pop(1);
        stack.push_value(1);
        stack.push_bool(true);
        stack.raw_set(-3);
        Ok(0)
    }

    /// `log([level,] ...) -> line`
    fn log(stack) {
        let count = stack.top();
        if count == 0 {
            return Ok(0);
        }
        let level = match stack.number(1) {
            Some(level) if count > 1 && level >= 0.0 => Some(level as i64),
            _ => None,
        };
        let mut text = Vec::new();
        let first = if level.is_some() { 2 } else { 1 };
        for index in first..=count {
            if index > first {
                text.push(b' ');
            }
            match stack.kind(index) {
                LuaType::Boolean => text.extend_from_slice(if stack.truth(index) { b"true" } else { b"false" }),
                _ => match stack.bytes(index) {
                    Some(bytes) => {
                        copied(bytes.len());
                        running(stack).check_memory(text.len() + bytes.len());
                        text.extend_from_slice(&bytes);
                    }
                    None => text.extend_from_slice(stack.type_name(index).as_bytes()),
                },
            }
        }
        stack.push_bytes(&text);
        running(stack).log(LogLine { level: level.unwrap_or(DEFAULT_LEVEL), text });
        Ok(1)
    }

    /// `print(...)` logs a line, with tabs between the values.
    fn print(stack) {
        let mut text = Vec::new();
        for index in 1..=stack.top() {
            if index > 1 {
                text.push(b'\t');
            }
            stack.push_display(index);
            let shown = stack.check_bytes(-1)?;
            copied(shown.len());
            running(stack).check_memory(text.len() + shown.len());
            text.extend_from_slice(&shown);
            stack.pop(1);
        }
        running(stack).log(LogLine { level: DEFAULT_LEVEL, text });
        Ok(0)
    }

    /// `pcall(f, ...)`: as Lua's, but an error of the store returns `false`, a negative number and the message.
    fn pcall(stack) {
        if stack.top() == 0 {
            return Err(NativeError::Argument(1, "value expected".to_owned()));
        }
        running(stack).take_numbered_error();
        stack.push_bool(true);
        stack.insert(1);
        if !stack.protected_call(stack.top() - 2) {
            stack.push_bool(false);
            stack.replace(1);
            if let Some(errno) = running(stack).take_numbered_error() {
                stack.push_int(-i64::from(errno.0));
                stack.insert(2);
            }
        }
        Ok(stack.top())
    }

    /// `create([exclusive])`
    fn create(stack) {
        let result = running(stack).transaction()?.create(stack.truth(1));
        outcome(stack, result)?;
        Ok(0)
    }

    /// `remove()`
    fn remove(stack) {
        let result = running(stack).transaction()?.remove();
        outcome(stack, result)?;
        Ok(0)
    }

    /// `stat() -> size, mtime`
    fn stat(stack) {
        let result = running(stack).transaction()?.stat();
        let (size, mtime) = outcome(stack, result)?;
        stack.push_int(size as i64);
        stack.push_int(mtime.as_secs() as i64);
        Ok(2)
    }

    /// `read(offset, length) -> bufferlist`
    fn read(stack) {
        let (offset, length) = (stack.check_integer(1)?, stack.check_integer(2)?);
        let transaction = running(stack).transaction()?;
        let size = transaction.stat().map_or(0, |(size, _)| size);
        let left = size.saturating_sub(u64::try_from(offset).unwrap_or(0)) as usize;
        let expected = if length == 0 { left } else { left.min(usize::try_from(length).unwrap_or(0)) };
        running(stack).check_memory(expected);
        copied(expected);
        let result = transaction.read(offset, length);
        drop(transaction);
        let bytes = outcome(stack, result)?;
        bufferlist::push(stack, &bytes, &[]);
        Ok(1)
    }

    /// `write(offset, length, bufferlist)`
    fn write(stack) {
        let (offset, length) = (stack.check_integer(1)?, stack.check_integer(2)?);
        let bytes = bufferlist::check_bytes(stack, 3)?;
        if length != bytes.len() as i64 {
            return Err(fail(stack, Errno::EINVAL));
        }
        copied(bytes.len());
        let result = running(stack).transaction()?.write(offset, bytes);
        outcome(stack, result)?;
        Ok(0)
    }

    /// `write_full(bufferlist)`
    fn write_full(stack) {
        let bytes = bufferlist::check_bytes(stack, 1)?;
        copied(bytes.len());
        let result = running(stack).transaction()?.write_full(bytes);
        outcome(stack, result)?;
        Ok(0)
    }

    /// `getxattr(name) -> bufferlist`
    fn getxattr(stack) {
        let name = &Names::Attributes.to_read(stack, check_name(stack, 1)?)?;
        let transaction = running(stack).transaction()?;
        let value = outcome(stack, transaction.xattr(name))?;
        bufferlist::push(stack, value, &[]);
        Ok(1)
    }

    /// `getxattrs() -> { name = bufferlist }`
    fn getxattrs(stack) {
        let transaction = running(stack).transaction()?;
        let all = outcome(stack, transaction.xattrs())?;
        push_entries(stack, &all);
        Ok(1)
    }

    /// `setxattr(name, bufferlist) -> bufferlist`: its last argument, as RADOS has it.
    fn setxattr(stack) {
        let last = stack.top();
        let name = &Names::Attributes.to_write(stack, check_name(stack, 1)?)?;
        let value = bufferlist::check_bytes(stack, 2)?;
        copied(value.len());
        let result = running(stack).transaction()?.set_xattr(name, value);
        outcome(stack, result)?;
        stack.push_value(last);
        Ok(1)
    }

    /// `map_get_val(key) -> bufferlist`
    fn map_get_val(stack) {
        let key = &Names::Keys.to_read(stack, check_name(stack, 1)?)?;
        let transaction = running(stack).transaction()?;
        let value = outcome(stack, transaction.value(key))?;
        bufferlist::push(stack, value, &[]);
        Ok(1)
    }

    /// `map_set_val(key, bufferlist)`
    fn map_set_val(stack) {
        let key = &Names::Keys.to_write(stack, check_name(stack, 1)?)?;
        let value = bufferlist::check_bytes(stack, 2)?;
        copied(value.len());
        let result = running(stack).transaction()?.set_value(key, value);
        outcome(stack, result)?;
        Ok(0)
    }

    /// `map_set_vals({ key = string })`
    fn map_set_vals(stack) {
        stack.check_type(1, "table")?;
        let (mut entries, mut bytes) = (Vec::new(), 0);
        stack.push_nil();
        while stack.next(1) {
            // A copy of the key: `next` needs the key itself unchanged.
            stack.push_value(-2);
            let key = match stack.kind(-1) {
                LuaType::String | LuaType::Number => stack.check_bytes(-1)?,
                _ => {
                    let kind = stack.type_name(-1);
                    let text = format!("map_set_vals: invalid key type ({kind})");
                    return Err(running(stack).numbered_error(stack, Errno::EINVAL, &text));
                }
            };
            if stack.kind(-2) != LuaType::String {
                let (kind, key) = (stack.type_name(-2), String::from_utf8_lossy(&key).into_owned());
                let text = format!("map_set_vals: invalid val type ({kind}) for key ({key})");
                return Err(running(stack).numbered_error(stack, Errno::EINVAL, &text));
            }
            let value = stack.check_bytes(-2)?;
            copied(16 + key.len() + value.len());
            bytes += value.len();
            running(stack).check_memory(bytes);
            entries.push((Names::Keys.to_write(stack, key)?, value));
            stack.pop(2);
        }
        for (key, value) in entries {
            let result = running(stack).transaction()?.set_value(&key, &value);
            outcome(stack, result)?;
        }
        Ok(0)
    }

    /// `map_get_keys(after, max) -> { key = true }`
    fn map_get_keys(stack) {
        let (after, max) = (&check_name(stack, 1)?, check_count(stack, 2)?);
        let transaction = running(stack).transaction()?;
        let found = transaction.entries(after, b"", max);
        stack.new_table(0, found.len().min(1000) as i32);
        for (key, _) in found {
            copied(16 + key.len());
            stack.push_bytes(key);
            stack.push_bool(true);
            stack.raw_set(-3);
        }
        Ok(1)
    }

    /// `map_get_vals(after, prefix, max) -> { key = bufferlist }`
    fn map_get_vals(stack) {
        let (after, prefix, max) = (&check_name(stack, 1)?, &check_name(stack, 2)?, check_count(stack, 3)?);
        let transaction = running(stack).transaction()?;
        check_prefix(stack, &transaction, prefix);
        let found = transaction.entries(after, prefix, max);
        push_entries(stack, &found);
        Ok(1)
    }

    /// `map_remove_key(key)`
    fn map_remove_key(stack) {
        let key = &Names::Keys.to_read(stack, check_name(stack, 1)?)?;
        let result = running(stack).transaction()?.remove_key(key);
        outcome(stack, result)?;
        Ok(0)
    }

    /// `map_clear()`
    fn map_clear(stack) {
        let result = running(stack).transaction()?.clear_map();
        outcome(stack, result)?;
        Ok(0)
    }

    /// `map_read_header() -> bufferlist`
    fn map_read_header(stack) {
        let transaction = running(stack).transaction()?;
        bufferlist::push(stack, transaction.header(), &[]);
        Ok(1)
    }

    /// `map_write_header(bufferlist)`
    fn map_write_header(stack) {
        let header = bufferlist::check_bytes(stack, 1)?;
        copied(header.len());
        let result = running(stack).transaction()?.set_header(header);
        outcome(stack, result)?;
        Ok(0)
    }

    /// `current_version() -> integer`: that of the object when the handler began.
    fn current_version(stack) {
        stack.push_int(running(stack).transaction()?.version() as i64);
        Ok(1)
    }

    /// `current_subop_num() -> 0`: a request has one operation.
    fn current_subop_num(stack) {
        stack.push_int(0);
        Ok(1)
    }

    /// `current_subop_version() -> "VERSION.0"`
    fn current_subop_version(stack) {
        let version = running(stack).transaction()?.version();
        stack.push_str(&format!("{version}.0"));
        Ok(1)
    }
}

fn push_entries(stack: Stack, entries: &[(&[u8], &[u8])]) {
    stack.new_table(0, entries.len().min(1000) as i32);
    for (key, value) in entries {
        copied(16 + key.len() + value.len());
        stack.push_bytes(key);
        bufferlist::push(stack, value, &[]);
        stack.raw_set(-3);
    }
}

const FUNCTIONS: [(&CStr, NativeFunction); 22] = [
    (c"register", register),
    (c"log", log),
    (c"create", create),
    (c"remove", remove),
    (c"stat", stat),
    (c"read", read),
    (c"write", write),
    (c"write_full", write_full),
    (c"getxattr", getxattr),
    (c"getxattrs", getxattrs),
    (c"setxattr", setxattr),
    (c"map_get_val", map_get_val),
    (c"map_set_val", map_set_val),
    (c"map_set_vals", map_set_vals),
    (c"map_get_keys", map_get_keys),
    (c"map_get_vals", map_get_vals),
    (c"map_remove_key", map_remove_key),
    (c"map_clear", map_clear),
    (c"map_read_header", map_read_header),
    (c"map_write_header", map_write_header),
    (c"current_version", current_version),
    (c"current_subop_num", current_subop_num),
];

/// Adds the globals of an object class.
pub(super) fn add(stack: Stack) {
    bufferlist::add(stack);
    stack.push_globals();
    stack.add_functions(&[(c"pcall", pcall), (c"print", print)]);
    stack.new_table(0, 0);
    stack.set_field(REGISTRY, REGISTERED);
    stack.new_table(0, (FUNCTIONS.len() + ERRORS.len() + 1) as i32);
    stack.add_functions(&FUNCTIONS);
    stack.add_functions(&[(c"current_subop_version", current_subop_version)]);
    for name in ERRORS {
        // The first description's ENOTSUPP has the number of EOPNOTSUPP.
        let wanted = if name == "ENOTSUPP" { "EOPNOTSUPP" } else { name };
        stack.push_str(name);
        stack.push_int(Errno::from_name(wanted).expect("Linux has that error").0.into());
        stack.raw_set(-3);
    }
    stack.push_value(-1);
    stack.set_global(c"objclass");
    stack.set_global(c"cls");
}
