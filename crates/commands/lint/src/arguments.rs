//! Finds calls and messages whose arguments don't fit the function that receives them. Lua silently drops extra arguments, and
//! fills in missing ones with nil.

use crate::calls::{RPC_MODULES, is_remote_call};
use crate::conditions::tested_expressions;
use crate::tree::{Call, Expr, ExprKind, Function, Item, Local, each_expr};
use crate::types::{ANY_NUMBER, ANY_TABLE, UNKNOWN};
use crate::{Finding, FindingKind, View};

/// Names which show that the author knows that a handler's first parameter is the sender.
const SENDER_NAMES: [&str; 9] = ["", "from", "sender", "src", "source", "peer", "node", "client", "p"];

/// Common modules that have no methods, besides the modules for remote calls.
const PLAIN_MODULES: [&str; 6] =
    ["math", "table", "splay.check", "splay.events", "splay.messages", "splay.misc"];

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    each_expr(&view.chunk.body, |expr| {
        if let ExprKind::Call(call) = &expr.kind {
            let checks = [
                own_call,
                module_as_object,
                keyword_arguments,
                sort_key,
                thread_arguments,
                remote_call,
                dot_as_pattern,
            ];
            findings.extend(checks.iter().find_map(|check| check(view, call)));
        }
    });
    view.each_handler(|kind, handler| findings.extend(handler_with_colon(view, kind, handler)));
    for (kind, messages, handler) in view.types.handlers() {
        findings.extend(
            messages.arguments.and_then(|counts| handler_parameters(view, kind, counts, &handler.definition)),
        );
    }
}

fn counted(count: usize, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

fn own_call(view: &View<'_>, call: &Call) -> Option<Finding> {
    let callee = view.types.callee(call);
    // A callback is free to ignore some of its arguments, and so is a stub.
    let function = &view.types.function(callee).filter(|_| !callee.is_argument)?.definition;
    let (name, parameters) = (view.callee_text(call), function.parameters.len());
    let has_self = function.parameters.first().is_some_and(|first| view.chunk.locals[*first].name == "self");
    let given = call.arguments.len() + usize::from(call.method.is_some());
    let may_pass_object =
        call.arguments.first().is_some_and(|first| view.types.of(first).may_be(ANY_TABLE | UNKNOWN));
    let (message, hint) = if has_self && call.method.is_none() && !may_pass_object {
        (
            format!("`{name}` is a method, but a call with a dot doesn't pass `self`"),
            "call it with a colon: `object:method()`",
        )
    } else if given <= parameters || function.is_vararg || function.body.is_empty() {
        return None;
    } else if call.method.is_some() && !has_self {
        (
            format!("the colon passes the table as an extra first argument, but `{name}` has no `self`"),
            "call it with a dot",
        )
    } else {
        (
            format!("`{name}` takes {}, but gets {given}", counted(parameters, "argument")),
            "Lua silently drops the extra ones",
        )
    };
    // Extra arguments are harmless, and `self` can be the name of an ordinary parameter.
    Some(Finding::new(call.callee.at, FindingKind::Arguments, message, hint).certain_if(given < parameters))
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

fn keyword_arguments(view: &View<'_>, call: &Call) -> Option<Finding> {
    let [Expr { at, kind: ExprKind::Table(items) }] = &call.arguments[..] else { return None };
    let parameters = &view.types.function(view.types.callee(call))?.definition.parameters;
    let is_parameter = |item: &Item| matches!(item, Item::Named(name, _) if parameters.iter().any(|one| view.chunk.locals[*one].name == *name));
    let message = "Lua has no keyword arguments, so the first parameter gets this whole table";
    (!items.is_empty() && items.iter().all(is_parameter))
        .then(|| Finding::new(*at, FindingKind::Arguments, message, "pass the values in order").suspicious())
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
    Some(Finding::new(timeout.at, FindingKind::Arguments, message, hint).certain_if(!may_be_timeout))
}

fn dot_as_pattern(_: &View<'_>, call: &Call) -> Option<Finding> {
    let [pattern, replacement] = &call.arguments[..] else { return None };
    let erases = call.method.as_ref()?.0 == "gsub" && replacement.text()?.trim().is_empty();
    let message = "`gsub` takes a pattern, in which `.` matches every character";
    (erases && pattern.text() == Some("."))
        .then(|| Finding::new(pattern.at, FindingKind::Arguments, message, "write `%.` for a literal dot"))
}

fn handler_with_colon(view: &View<'_>, kind: &str, handler: &Function) -> Option<Finding> {
    let message = "the colon adds a parameter `self`, which gets the sender";
    let hint = format!("write `function messages.on.{kind}(from, ...)`");
    (view.chunk.locals[*handler.parameters.first()?].name == "self")
        .then(|| Finding::new(handler.at, FindingKind::Arguments, message, hint))
}

fn handler_parameters(
    view: &View<'_>,
    kind: &str,
    (fewest, most): (usize, usize),
    handler: &Function,
) -> Option<Finding> {
    let (&sender, payload) = handler.parameters.split_first().filter(|_| !handler.is_vararg)?;
    let name = &view.chunk.locals[sender].name;
    if name == "self" {
        return None;
    }
    if let Some(&unsent) = payload.get(most) {
        let tested = tested_expressions(&handler.body);
        let mut is_optional = false;
        each_expr(&handler.body, |expr| {
            is_optional |= expr.is_local(unsent) && tested.contains(&std::ptr::from_ref(expr));
        });
        let unsent = &view.chunk.locals[unsent].name;
        let message =
            format!("`{unsent}` is always nil, because `{kind}` messages carry {}", counted(most, "value"));
        let hint = "a handler gets the sender, followed by the arguments after the kind in `messages.send`";
        return Some(
            Finding::new(handler.at, FindingKind::Arguments, message, hint).certain_if(!is_optional),
        );
    }
    let message = format!("`{name}` gets the message's sender, not its first value");
    let hint = format!("add a parameter in front: `function messages.on.{kind}(from, {name}, ...)`");
    (payload.len() < fewest && !is_used_as_sender(view, sender, handler))
        .then(|| Finding::new(handler.at, FindingKind::Arguments, message, hint).suspicious())
}

fn is_used_as_sender(view: &View<'_>, parameter: Local, handler: &Function) -> bool {
    let mut is_sender = SENDER_NAMES.contains(&view.chunk.locals[parameter].name.trim_start_matches('_'));
    each_expr(&handler.body, |expr| {
        is_sender |= match &expr.kind {
            ExprKind::Index(object, key) => object.is_local(parameter) && key.text() == Some("position"),
            ExprKind::Call(call) => {
                call.arguments.first().is_some_and(|first| first.is_local(parameter))
                    && view.names.called_library_name(call).as_deref() == Some("splay.messages.send")
            }
            _ => false,
        };
    });
    is_sender
}
