//! Finds code that uses a result that doesn't exist, or ignores the only thing that a call produces.

use std::collections::HashSet;

use crate::tree::{Call, Expr, ExprKind, Op, Stat, StatKind, each_expr, each_stat};
use crate::types::TEXT;
use crate::{Finding, FindingKind, View};

/// Functions that take a function and call it later.
const SCHEDULERS: [&str; 5] = [
    "splay.events.run",
    "splay.events.thread",
    "splay.events.periodic",
    "splay.messages.every",
    "splay.messages.after",
];

/// Functions that leave their arguments unchanged, and return a new value.
const PURE_FUNCTIONS: [&str; 8] = [
    "splay.misc.shuffle",
    "splay.misc.sort_by",
    "splay.misc.merge",
    "splay.misc.dup",
    "math.floor",
    "math.abs",
    "tonumber",
    "string.format",
];
const PURE_STRING_METHODS: [&str; 6] = ["upper", "lower", "sub", "rep", "reverse", "format"];

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    // In these places, a call is often made just for its effect.
    let mut exempt: HashSet<*const Expr> = HashSet::new();
    each_stat(&view.chunk.body, |stat| match &stat.kind {
        StatKind::Call(expr) => {
            exempt.insert(expr);
            findings.extend(ignored(view, expr));
        }
        StatKind::Return(values) => exempt.extend(values.iter().map(std::ptr::from_ref)),
        _ => {}
    });
    each_expr(&view.chunk.body, |expr| match &expr.kind {
        ExprKind::Binary(Op::And | Op::Or, _, right) => {
            exempt.insert(&**right);
        }
        ExprKind::Call(call) => {
            if !exempt.contains(&std::ptr::from_ref(expr)) {
                findings.extend(missing(view, expr, call));
            }
            findings.extend(check_without_result(view, call));
            if view.names.called_library_name(call).is_some_and(|name| SCHEDULERS.contains(&name.as_str())) {
                exempt.extend(call.arguments.last().map(std::ptr::from_ref));
                findings.extend(
                    call.arguments.last().and_then(|argument| called_too_early(view, call, argument)),
                );
            }
        }
        _ => {}
    });
}

fn returns_nothing(view: &View<'_>, call: &Call) -> bool {
    let callee = view.types.callee(call);
    let function = view.types.function(callee).filter(|_| !callee.is_argument);
    let raises = |stat: &Stat| {
        matches!(&stat.kind, StatKind::Call(Expr { kind: ExprKind::Call(call), .. })
            if view.names.builtin(&call.callee).as_deref() == Some("error"))
    };
    function.is_some_and(|function| {
        function.most_results == 0 && function.definition.body.last().is_some_and(|last| !raises(last))
    })
}

fn missing(view: &View<'_>, expr: &Expr, call: &Call) -> Option<Finding> {
    let hint = match view.names.called_library_name(call).as_deref() {
        Some("table.sort" | "table.insert") => {
            "it changes the list in place, so call it on a line of its own"
        }
        Some("splay.messages.send" | "splay.messages.broadcast") => {
            "messages are one-way; have the receiver send a reply, and handle that"
        }
        _ if returns_nothing(view, call) => {
            "add a `return` to the function; if you meant the function itself, leave out the `()`"
        }
        _ => return None,
    };
    let message = format!("`{}` doesn't return anything", view.callee_text(call));
    Some(Finding::new(expr.at, FindingKind::CallResult, message, hint))
}

fn called_too_early(view: &View<'_>, scheduler: &Call, argument: &Expr) -> Option<Finding> {
    let call = argument.call().filter(|call| {
        returns_nothing(view, call) || view.names.builtin(&call.callee).as_deref() == Some("print")
    })?;
    let (name, scheduler) = (view.callee_text(call), view.callee_text(scheduler));
    let message = format!("this calls `{name}` right away, instead of passing it to `{scheduler}`");
    let hint = if call.arguments.is_empty() && call.method.is_none() {
        format!("leave out the `()` after `{name}`")
    } else {
        format!("wrap the call: `function() {name}(...) end`")
    };
    Some(Finding::new(argument.at, FindingKind::CallResult, message, hint))
}

fn check_without_result(view: &View<'_>, call: &Call) -> Option<Finding> {
    let name = view.names.called_library_name(call)?;
    let callback = match name.strip_prefix("splay.check.")? {
        "expose" => call.arguments.first()?,
        "always" | "eventually" | "global" => call.arguments.get(1)?,
        _ => return None,
    };
    let function = view.types.function(view.types.of(callback))?;
    let message =
        format!("`{}` uses this function's result, but it doesn't return anything", view.callee_text(call));
    (function.most_results == 0)
        .then(|| Finding::new(callback.at, FindingKind::CallResult, message, "add a `return`"))
}

fn ignored(view: &View<'_>, expr: &Expr) -> Option<Finding> {
    let call = expr.call()?;
    let is_pure = match &call.method {
        // With a function as its replacement, `gsub` also serves as a loop.
        Some((method, _)) if method == "gsub" => {
            call.arguments.get(1).is_some_and(|replacement| replacement.text().is_some())
        }
        Some((method, _)) => {
            PURE_STRING_METHODS.contains(&method.as_str()) && view.types.of(&call.callee).is(TEXT)
        }
        None => PURE_FUNCTIONS.contains(&view.names.called_library_name(call)?.as_str()),
    };
    let message = format!(
        "`{}` returns a new value and leaves the old one unchanged, so this has no effect",
        view.callee_text(call)
    );
    is_pure
        .then(|| Finding::new(expr.at, FindingKind::CallResult, message, "assign the result to a variable"))
}
