//! Applies [`splay_lua53::spellings`] to the keys and attributes that a handler uses. Handlers once ran on LuaJIT, so an
//! object may hold `page 2` where the same handler now asks for `page 2.0`.

use splay_lua53::Stack;
use splay_lua53::sandbox::charge;
use splay_lua53::spellings::{luajit_spellings, miss_warning, other_spellings, substitution_notice};
use splay_runtime::vm::NativeError;

use super::handler::{LogLine, running};
use super::objclass::DEFAULT_LEVEL;
use crate::objstore::objects::Transaction;

/// The store prints lines of this level by default.
const WARNING_LEVEL: i64 = 0;

/// The two kinds of names in an object.
#[derive(Debug, Clone, Copy)]
pub(super) enum Names {
    Keys,
    Attributes,
}

impl Names {
    fn contain(self, transaction: &Transaction<'_>, name: &[u8]) -> bool {
        charge(1 + name.len() / 16);
        match self {
            Names::Keys => transaction.value(name).is_ok(),
            Names::Attributes => transaction.xattr(name).is_ok(),
        }
    }

    /// Returns the name to write to. A name that this very call has created can't be left over from LuaJIT.
    pub(super) fn to_write(self, stack: Stack, name: Vec<u8>) -> Result<Vec<u8>, NativeError> {
        let transaction = running(stack).transaction()?;
        let is_old = |other: &[u8]| match self {
            Names::Keys => transaction.had_value(other),
            Names::Attributes => transaction.had_xattr(other),
        };
        let mut others = luajit_spellings(&name).into_iter();
        match others.find(|other| self.contain(&transaction, other) && is_old(other)) {
            Some(stored) if !self.contain(&transaction, &name) => {
                report(stack, DEFAULT_LEVEL, "note", &substitution_notice(&name, &stored));
                Ok(stored)
            }
            _ => Ok(name),
        }
    }

    /// Returns the name to read or remove, and warns if the handler is about to miss another spelling of it.
    pub(super) fn to_read(self, stack: Stack, name: Vec<u8>) -> Result<Vec<u8>, NativeError> {
        let name = self.to_write(stack, name)?;
        let transaction = running(stack).transaction()?;
        if !self.contain(&transaction, &name)
            && let Some(stored) =
                other_spellings(&name).iter().find(|other| self.contain(&transaction, other))
        {
            report(stack, WARNING_LEVEL, "warning", &miss_warning(&name, stored));
        }
        Ok(name)
    }
}

/// Warns if a listing by prefix leaves out keys that spell the prefix differently.
pub(super) fn check_prefix(stack: Stack, transaction: &Transaction<'_>, prefix: &[u8]) {
    let first_key = |prefix: &[u8]| transaction.entries(b"", prefix, 1).first().map(|entry| entry.0);
    if first_key(prefix).is_some() {
        return;
    }
    for other in other_spellings(prefix) {
        charge(1 + other.len() / 16);
        // `page 20` begins with `page 2`, but that's another number.
        let is_cut =
            |key: &[u8]| key[other.len() - 1..].iter().take_while(|byte| byte.is_ascii_digit()).count() > 1;
        if first_key(&other).is_some_and(|key| !is_cut(key)) {
            return report(stack, WARNING_LEVEL, "warning", &miss_warning(prefix, &other));
        }
    }
}

/// Logs the first message of each level in a call.
fn report(stack: Stack, level: i64, kind: &str, message: &str) {
    let run = running(stack);
    if run.spelling_levels.borrow_mut().insert(level) {
        run.log(LogLine { level, text: format!("{kind}: {}{message}", stack.script_line()).into_bytes() });
    }
}
