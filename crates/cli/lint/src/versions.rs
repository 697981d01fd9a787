//! Recognizes code for several versions of Lua: `unpack or table.unpack`, `if _VERSION == "Lua 5.1" then`. Such code
//! may use functions that only another version has.

use crate::names::{Meaning, Module, Names};
use crate::tree::{Expr, ExprKind, Op};

/// Globals that some versions of Lua have, and others do not.
const GLOBALS: [&str; 17] = [
    "_ENV",
    "_VERSION",
    "bit",
    "bit32",
    "gcinfo",
    "getfenv",
    "jit",
    "load",
    "loadstring",
    "module",
    "newproxy",
    "rawlen",
    "setfenv",
    "table",
    "unpack",
    "utf8",
    "warn",
];

/// Libraries of Lua whose members differ between versions.
const LIBRARIES: [&str; 13] = [
    "bit",
    "bit32",
    "coroutine",
    "debug",
    "ffi",
    "io",
    "jit",
    "math",
    "os",
    "package",
    "string",
    "table",
    "utf8",
];

/// Functions that only some versions of Lua have.
const FUNCTIONS: &str = "coroutine.close debug.getuservalue debug.setuservalue math.mod math.tointeger math.type math.ult \
    string.gfind string.pack string.packsize string.unpack table.pack table.setn table.unpack";

pub fn is_function_of_other_version(library: &str, name: &str) -> bool {
    FUNCTIONS.split(' ').any(|function| function.split_once('.') == Some((library, name)))
}

pub fn is_version_dependent(global: &str) -> bool {
    GLOBALS.contains(&global) || LIBRARIES.contains(&global)
}

/// Whether the truth of an expression depends on the version of Lua.
pub fn tells_version(names: &Names, expr: &Expr) -> bool {
    tells(names, expr, 8)
}

fn tells(names: &Names, expr: &Expr, steps: u32) -> bool {
    let Some(steps) = steps.checked_sub(1) else { return false };
    let tells = |expr: &Expr| tells(names, expr, steps);
    let has_version = |expr: &Expr| has_version(names, expr, steps);
    match &expr.bare().kind {
        ExprKind::Global(_) | ExprKind::Index(..) => match names.meaning(expr) {
            Some(Meaning::Module(Module::Global(name))) => GLOBALS.contains(&name.as_str()),
            Some(Meaning::Member(Module::Global(library), _)) => LIBRARIES.contains(&library.as_str()),
            _ => false,
        },
        // `local is_old = _VERSION == "Lua 5.1"`
        ExprKind::Local(local) => names.first_value(*local).is_some_and(tells),
        ExprKind::Not(inner) => tells(inner),
        ExprKind::Binary(Op::And | Op::Or | Op::Equality, left, right) => tells(left) || tells(right),
        ExprKind::Binary(_, left, right) => has_version(left) || has_version(right),
        ExprKind::Call(call) => {
            let first = call.arguments.first();
            match names.builtin(&call.callee).as_deref() {
                Some("type") => first.is_some_and(tells),
                Some("rawget") => {
                    let key = call.arguments.get(1).and_then(Expr::text);
                    first.and_then(Expr::global) == Some("_G")
                        && key.is_some_and(|key| GLOBALS.contains(&key))
                }
                _ => has_version(expr),
            }
        }
        _ => false,
    }
}

/// Whether `_VERSION` is in an expression, as in `_VERSION:match("5%.%d")`.
fn has_version(names: &Names, expr: &Expr, steps: u32) -> bool {
    let Some(steps) = steps.checked_sub(1) else { return false };
    let has_version = |expr: &Expr| has_version(names, expr, steps);
    match &expr.bare().kind {
        ExprKind::Global(name) => name == "_VERSION",
        ExprKind::Local(local) => names.first_value(*local).is_some_and(has_version),
        ExprKind::Call(call) => has_version(&call.callee) || call.arguments.iter().any(has_version),
        ExprKind::Binary(_, left, right) => has_version(left) || has_version(right),
        _ => false,
    }
}
