//! Finds calls whose arguments don't fit the function that receives them. Lua silently drops extra arguments, and
//! fills in missing ones with nil.

use crate::calls::{RPC_MODULES, is_remote_call};
use crate::tree::{Call, Expr, ExprKind, Stat, StatKind, each_expr, each_index, each_stat};
use crate::types::{ANY_NUMBER, ANY_TABLE, UNKNOWN};
use crate::{Finding, FindingKind, View};

/// Common modules that have no methods, besides the modules for remote calls.
const PLAIN_MODULES: [&str; 10] = [
    "math",
    "table",
    "splay.check",
    "splay.cli",
    "splay.dht",
    "splay.events",
    "splay.groups",
    "splay.measure",
    "splay.messages",
    "splay.misc",
];

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    each_expr(&view.chunk.body, |expr| {
        if let ExprKind::Call(call) = &expr.kind {
            let checks = [method_without_self, module_as_object, sort_key, thread_arguments, remote_call];
            findings.extend(checks.iter().find_map(|check| check(view, call)));
        }
    });
    each_stat(&view.chunk.body, |stat| findings.extend(handler_as_method(view, stat)));
}

/// Finds `function messages.on:kind(from)`.
fn handler_as_method(view: &View<'_>, stat: &Stat) -> Option<Finding> {
    let StatKind::Assign(targets, values) = &stat.kind else { return None };
    let (ExprKind::Index(table, kind), ExprKind::Function(handler)) =
        (&targets.first()?.kind, &values.first()?.kind)
    else {
        return None;
    };
    if !view.names.is_handlers(table) || view.chunk.locals[*handler.parameters.first()?].name != "self" {
        return None;
    }
    let message = "this handler receives the sender as `self`, so its other parameters are shifted";
    let hint =
        format!("define it with a dot: `function {}.{}(from, ...)`", view.text_of(table)?, kind.text()?);
    Some(Finding::new(stat.at, FindingKind::Arguments, message, hint))
}

/// Finds `object.method(1)` for a method that needs its `self`.
fn method_without_self(view: &View<'_>, call: &Call) -> Option<Finding> {
    let function = &view.types.function(view.types.callee(call))?.definition;
    let object = *function.parameters.first().filter(|first| view.chunk.locals[**first].name == "self")?;
    let may_pass_object = call.method.is_some()
        || call.arguments.len() >= function.parameters.len()
        || call.arguments.first().is_some_and(|first| view.types.of(first).may_be(ANY_TABLE | UNKNOWN));
    if may_pass_object || view.chunk.locals[object].reassigned {
        return None;
    }
    let mut needs_object = false;
    each_index(&function.body, |table, _, _| needs_object |= table.is_local(object));
    let message =
        format!("`{}` is a method, but a call with a dot doesn't pass `self`", view.callee_text(call));
    let hint = "call it with a colon: `object:method()`";
    needs_object.then(|| Finding::new(call.callee.at, FindingKind::Arguments, message, hint))
}

/// Finds `messages:send(...)`.
fn module_as_object(view: &View<'_>, call: &Call) -> Option<Finding> {
    let (function, _) = call.method.as_ref().filter(|_| !call.arguments.is_empty())?;
    let (module, variable) = (view.names.library_name(&call.callee)?, view.text_of(&call.callee)?);
    let message = format!("the colon passes `{variable}` itself as the first argument of `{function}`");
    let hint = format!("call a module's functions with a dot: `{variable}.{function}(...)`");
    (PLAIN_MODULES.contains(&module.as_str()) || RPC_MODULES.contains(&module.as_str()))
        .then(|| Finding::new(call.callee.at, FindingKind::Arguments, message, hint))
}

fn thread_arguments(view: &View<'_>, call: &Call) -> Option<Finding> {
    let extra = call.arguments.get(1)?;
    if !matches!(view.names.called_library_name(call)?.as_str(), "splay.events.thread" | "splay.events.run") {
        return None;
    }
    let message = format!("`{}` doesn't pass arguments on to the function", view.callee_text(call));
    Some(Finding::new(extra.at, FindingKind::Arguments, message, "wrap the call: `function() work(x) end`"))
}

fn sort_key(view: &View<'_>, call: &Call) -> Option<Finding> {
    let order = call.arguments.get(1)?;
    let function = &view.types.function(view.types.of(order))?.definition;
    if function.parameters.len() != 1
        || function.is_vararg
        || view.names.called_library_name(call)? != "table.sort"
    {
        return None;
    }
    let message = "`table.sort` takes a function that compares two elements, not a key function";
    Some(Finding::new(
        order.at,
        FindingKind::Arguments,
        message,
        "write `function(a, b) return a.key < b.key end`",
    ))
}

fn remote_call(view: &View<'_>, call: &Call) -> Option<Finding> {
    let [node, name, rest @ ..] = &call.arguments[..] else { return None };
    if !is_remote_call(view, call) {
        return None;
    }
    if view.types.of(node).is(ANY_NUMBER) {
        let message = "a remote call needs a node, but this is a number";
        return Some(Finding::new(node.at, FindingKind::Arguments, message, "pass `job.nodes[position]`"));
    }
    let name = name.text()?;
    let global = Expr { at: node.at, kind: ExprKind::Global(name.to_owned()) };
    let function = &view.types.function_numbered(*view.names.functions(&global).first()?)?.definition;
    let message = format!("this is the call's timeout, so `{name}` gets no arguments");
    let hint = format!("put the arguments in a table with the name: `{{ \"{name}\", ... }}`");
    let timeout = rest.first().filter(|_| !function.parameters.is_empty())?;
    let may_be_timeout = rest.len() == 1 && view.types.of(timeout).may_be(ANY_NUMBER | UNKNOWN);
    (!may_be_timeout).then(|| Finding::new(timeout.at, FindingKind::Arguments, message, hint))
}
