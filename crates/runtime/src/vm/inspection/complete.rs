//! Completes a line of Lua with the names that exist in an instance. Runs no code of the program: fields are
//! read without metamethods, through `__index` tables alone.

use super::show::{KEYWORDS, is_name};
use crate::host::{Completion, InstanceMode};
use crate::registry::sources;
use crate::vm::ctx::Ctx;
use crate::vm::loading::libraries::{is_library, is_offered};
use crate::vm::partial_job::complete_job;
use crate::vm::raw::stack::{LuaType, Stack};

/// Further candidates are dropped.
const MAX_CANDIDATES: usize = 1000;

/// `__index` tables that are followed in a row.
const MAX_CHAIN: usize = 8;

/// Part of a path before the word that is being typed.
#[derive(Debug, Clone, PartialEq, Eq)]
enum PathStep {
    Name(String),
    Index(i32),
}

/// Kind of the word that is being typed.
#[derive(Debug, PartialEq, Eq)]
enum CompletionTarget {
    /// A module's name, inside `require "`.
    Module,
    /// A global name or a keyword.
    Global,
    /// A field of the value at the end of the steps; after a colon, a method.
    Field { steps: Vec<PathStep>, method: bool },
}

/// See [`crate::worker::Worker::complete`].
pub(in crate::vm) fn complete(cx: &Ctx, line: &str) -> Completion {
    let Some((start, target)) = target(line) else { return Completion::default() };
    let prefix = &line[start..];
    let stack = cx.main_stack();
    let before = stack.top();
    let mut found = Vec::new();
    if stack.reserve(16) {
        if let Some(member) = &cx.member {
            member.give_standard_globals(cx, stack);
        }
        match &target {
            CompletionTarget::Module => modules(cx, stack, prefix, &mut found),
            CompletionTarget::Global => {
                stack.push_value(mlua::ffi::LUA_GLOBALSINDEX);
                fields(stack, prefix, false, &mut found);
                found
                    .extend(KEYWORDS.iter().filter(|word| word.starts_with(prefix)).map(ToString::to_string));
            }
            CompletionTarget::Field { steps, method } => {
                stack.push_value(mlua::ffi::LUA_GLOBALSINDEX);
                if steps.iter().all(|step| descend(stack, step)) {
                    fields(stack, prefix, *method, &mut found);
                }
            }
        }
    }
    stack.set_top(before);
    found.sort_unstable();
    found.dedup();
    found.truncate(MAX_CANDIDATES);
    Completion { start, candidates: found }
}

fn modules(cx: &Ctx, stack: Stack, prefix: &str, found: &mut Vec<String>) {
    let sandboxed = matches!(cx.mode(), InstanceMode::Sandboxed(_));
    let names = sources().iter().map(|(name, _)| *name);
    let fitting = names.filter(|name| name.starts_with(prefix) && is_offered(name, sandboxed));
    found.extend(fitting.map(str::to_owned));
    let hidden =
        |name: &str| name.ends_with("_core") || is_library(name.as_bytes()) && !is_offered(name, sandboxed);
    for table in ["loaded", "preload"] {
        let before = stack.top();
        stack.push_value(mlua::ffi::LUA_GLOBALSINDEX);
        if [name_step("package"), name_step(table)].iter().all(|step| descend(stack, step)) {
            keys(stack, |name, _| {
                if name.starts_with(prefix) && !hidden(name) && found.len() < MAX_CANDIDATES {
                    found.push(name.to_owned());
                }
            });
        }
        stack.set_top(before);
    }
}

fn name_step(name: &str) -> PathStep {
    PathStep::Name(name.to_owned())
}

/// Adds the matching fields of the value on top and of its `__index` tables.
fn fields(stack: Stack, prefix: &str, method: bool, found: &mut Vec<String>) {
    for _ in 0..MAX_CHAIN {
        if stack.kind(-1) == LuaType::Table {
            complete_job(stack, -1);
            keys(stack, |name, kind| {
                let fits =
                    name.starts_with(prefix) && is_name(name) && (!method || kind == LuaType::Function);
                if fits && found.len() < MAX_CANDIDATES {
                    found.push(name.to_owned());
                }
            });
        }
        if !index_table(stack) {
            return;
        }
    }
}

/// Calls `each` with each string key of the table on top, and the type of its value.
fn keys(stack: Stack, mut each: impl FnMut(&str, LuaType)) {
    if stack.kind(-1) != LuaType::Table {
        return;
    }
    stack.push_nil();
    while stack.next(-2) {
        if stack.kind(-2) == LuaType::String
            && let Some(Ok(name)) = stack.bytes(-2).as_deref().map(std::str::from_utf8)
        {
            each(name, stack.kind(-1));
        }
        stack.pop(1);
    }
}

/// Replaces the value on top by its `__index` table. Returns false if it has none.
fn index_table(stack: Stack) -> bool {
    if !stack.metatable(-1) {
        return false;
    }
    if stack.kind(-1) == LuaType::Table {
        stack.push_str("__index");
        stack.raw_get(-2);
        if stack.kind(-1) == LuaType::Table {
            stack.remove(-2);
            stack.remove(-2);
            return true;
        }
        stack.pop(1);
    }
    stack.pop(1);
    false
}

/// Replaces the value on top by one of its fields. Returns false if it has none.
fn descend(stack: Stack, step: &PathStep) -> bool {
    for _ in 0..MAX_CHAIN {
        if stack.kind(-1) == LuaType::Table {
            match step {
                PathStep::Name(name) => {
                    stack.push_str(name);
                    stack.raw_get(-2);
                }
                PathStep::Index(n) => stack.raw_get_index(-1, *n),
            }
            if !stack.is_nil(-1) {
                stack.remove(-2);
                return true;
            }
            stack.pop(1);
        }
        if !index_table(stack) {
            return false;
        }
    }
    false
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// Finds the word that is being typed at the end of a line: its offset and its kind.
fn target(line: &str) -> Option<(usize, CompletionTarget)> {
    if let Some(start) = module_name(line) {
        return Some((start, CompletionTarget::Module));
    }
    let bytes = line.as_bytes();
    let start = word_before(bytes, line.len());
    if bytes.get(start).is_some_and(u8::is_ascii_digit) {
        return None;
    }
    let separator = start.checked_sub(1).map(|at| bytes[at]);
    if !matches!(separator, Some(b'.' | b':')) {
        return Some((start, CompletionTarget::Global));
    }
    let method = separator == Some(b':');
    let end = start - 1;
    if end > 0 && bytes[end - 1] == bytes[end] {
        // `a .. b`
        return (!method).then_some((start, CompletionTarget::Global));
    }
    let steps = path_before(line, end)?;
    Some((start, CompletionTarget::Field { steps, method }))
}

/// Offset of the word that ends at `end`.
fn word_before(bytes: &[u8], end: usize) -> usize {
    end - bytes[..end].iter().rev().take_while(|byte| is_word(**byte)).count()
}

/// Parses the steps of `a.b[1]["c d"]` that end at `end`.
fn path_before(line: &str, mut end: usize) -> Option<Vec<PathStep>> {
    let bytes = line.as_bytes();
    let mut steps = Vec::new();
    loop {
        if end > 0 && bytes[end - 1] == b']' {
            let open = line[..end].rfind('[')?;
            steps.push(index(line[open + 1..end - 1].trim())?);
            end = open;
            continue;
        }
        let start = word_before(bytes, end);
        if start == end || bytes[start].is_ascii_digit() {
            return None;
        }
        steps.push(PathStep::Name(line[start..end].to_owned()));
        if start == 0 || bytes[start - 1] != b'.' {
            break;
        }
        if start > 1 && bytes[start - 2] == b'.' {
            break;
        }
        end = start - 1;
    }
    steps.reverse();
    Some(steps)
}

fn index(inner: &str) -> Option<PathStep> {
    for quote in ['"', '\''] {
        if let Some(key) = inner.strip_prefix(quote).and_then(|rest| rest.strip_suffix(quote)) {
            return (!key.contains([quote, '\\'])).then(|| PathStep::Name(key.to_owned()));
        }
    }
    inner.parse().ok().map(PathStep::Index)
}

/// Offset of the name in `require "name`, `require("name` and so on.
fn module_name(line: &str) -> Option<usize> {
    let quote = line.rfind(['"', '\''])?;
    let name = &line[quote + 1..];
    if !name.bytes().all(|byte| is_word(byte) || b".-".contains(&byte)) {
        return None;
    }
    let before = line[..quote].trim_end();
    let before = before.strip_suffix('(').unwrap_or(before).trim_end();
    let rest = before.strip_suffix("require")?;
    (!rest.bytes().next_back().is_some_and(is_word)).then_some(quote + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_words_are_recognised() {
        for (line, start, expected) in [
            ("", 0, CompletionTarget::Global),
            ("x = pri", 4, CompletionTarget::Global),
            ("a ..b", 4, CompletionTarget::Global),
            ("require \"splay.r", 9, CompletionTarget::Module),
            ("local r = require('", 19, CompletionTarget::Module),
            ("string.re", 7, CompletionTarget::Field { steps: vec![name_step("string")], method: false }),
            ("x..a.b", 5, CompletionTarget::Field { steps: vec![name_step("a")], method: false }),
            (
                "f(a.b:c",
                6,
                CompletionTarget::Field { steps: vec![name_step("a"), name_step("b")], method: true },
            ),
            (
                "job.nodes[1][\"x y\"].i",
                20,
                CompletionTarget::Field {
                    steps: vec![name_step("job"), name_step("nodes"), PathStep::Index(1), name_step("x y")],
                    method: false,
                },
            ),
        ] {
            assert_eq!(target(line), Some((start, expected)), "{line}");
        }
        for line in ["12", "f().x", "1.5", "(a).b", "a[i].b", "xs::a"] {
            assert_eq!(target(line), None, "{line}");
        }
    }

    #[test]
    fn other_strings_are_no_modules() {
        assert_eq!(module_name("my_require \"a"), None);
        assert_eq!(module_name("require \"a\" .. \"b"), None);
        assert_eq!(module_name("print \"a"), None);
    }
}
