//! Finds code that uses a result that doesn't exist, or ignores the only thing that a call produces.

use std::collections::HashSet;

use crate::calls::{remote_function, remote_name};
use crate::conditions::{is_used_as_data, tested_expressions};
use crate::tree::{
    Call, Expr, ExprKind, Function, Local, Op, Stat, StatKind, each_expr, each_stat, first_results,
};
use crate::types::{TEXT, Table};
use crate::{Finding, FindingKind, View};

/// Functions that take a function and call it later.
const SCHEDULERS: [&str; 4] =
    ["splay.events.run", "splay.events.thread", "splay.events.periodic", "splay.messages.every"];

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
    let tested = tested_results(view);
    each_stat(&view.chunk.body, |stat| match &stat.kind {
        StatKind::Call(expr) => {
            exempt.insert(expr);
            findings.extend(ignored(view, expr));
        }
        StatKind::Return(values) => exempt.extend(values.iter().map(std::ptr::from_ref)),
        StatKind::Local(targets, values) if targets.len() > 1 => findings.extend(unpacked(view, values)),
        StatKind::Local(targets, values) => findings.extend(status_as_result(view, targets[0], values)),
        StatKind::Assign(targets, values) if targets.len() > 1 => findings.extend(unpacked(view, values)),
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
            if tested.contains(&std::ptr::from_ref(expr)) {
                findings.extend(never_succeeds(view, expr, call));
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

/// The expressions whose value is tested, either directly or through a variable.
fn tested_results(view: &View<'_>) -> HashSet<*const Expr> {
    let mut tested = tested_expressions(&view.chunk.body);
    let mut variables = HashSet::new();
    each_expr(&view.chunk.body, |expr| {
        if let ExprKind::Local(local) = expr.kind
            && tested.contains(&std::ptr::from_ref(expr))
        {
            variables.insert(local);
        }
    });
    each_stat(&view.chunk.body, |stat| {
        if let StatKind::Local(targets, values) = &stat.kind {
            let values = targets.iter().zip(values).filter(|(target, _)| variables.contains(target));
            tested.extend(values.map(|(_, value)| std::ptr::from_ref(value)));
        }
    });
    tested
}

/// Whether a function returns `false` in some cases, and nothing in all the others.
pub fn lacks_return_true(function: &Function) -> bool {
    let results = first_results(function);
    let falls_through = function.body.last().is_some_and(|last| !matches!(last.kind, StatKind::Return(_)));
    let only_fails = results.iter().all(|result| matches!(result.kind, ExprKind::Bool(false)));
    falls_through && only_fails && !results.is_empty()
}

/// Finds a test of a call whose function has no way to report success.
fn never_succeeds(view: &View<'_>, expr: &Expr, call: &Call) -> Option<Finding> {
    let name = match remote_function(view, call) {
        Some(function) => {
            // The first result of `acall` isn't the function's.
            let is_direct = view.names.called_library_name(call)?.ends_with(".call");
            let is_silent = first_results(function).is_empty() || lacks_return_true(function);
            remote_name(view, call)?.text().filter(|_| is_direct && is_silent)?.to_owned()
        }
        None => {
            let function = view.types.function(view.types.callee(call))?;
            lacks_return_true(&function.definition).then(|| view.callee_text(call))?
        }
    };
    let message = format!("`{name}` never returns true, so this call always seems to have failed");
    let hint = format!("end `{name}` with `return true`");
    Some(Finding::new(expr.at, FindingKind::CallResult, message, hint).suspicious())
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

/// Finds `local value = pcall(f)`, and other calls whose first result only says whether they succeeded.
fn status_as_result(view: &View<'_>, variable: Local, values: &[Expr]) -> Option<Finding> {
    let [value] = values else { return None };
    let call = value.call()?;
    let name = view.names.called_library_name(call)?;
    let has_status = name == "pcall"
        || name.ends_with(".acall")
        || name == "splay.events.wait" && call.arguments.len() == 2 && fires_values(view);
    if !has_status || !(is_used_as_data(view, &view.chunk.body, variable) || asks_yes_or_no(view, call)) {
        return None;
    }
    let (callee, variable) = (view.callee_text(call), &view.chunk.locals[variable].name);
    let message = format!(
        "`{variable}` is only true or false, because the first result of `{callee}` says whether it succeeded"
    );
    Some(
        Finding::new(
            value.at,
            FindingKind::CallResult,
            message,
            format!("write `local ok, {variable} = {callee}(...)`"),
        )
        .suspicious(),
    )
}

fn asks_yes_or_no(view: &View<'_>, call: &Call) -> bool {
    let may_be_false = |result: &Expr| {
        matches!(result.kind, ExprKind::Bool(false) | ExprKind::Binary(Op::Equality | Op::Order, ..))
    };
    remote_function(view, call).is_some_and(|function| first_results(function).iter().any(may_be_false))
}

fn fires_values(view: &View<'_>) -> bool {
    let mut found = false;
    each_expr(&view.chunk.body, |expr| {
        let call = expr.call().filter(|call| call.arguments.len() > 1);
        found |= call.and_then(|call| view.names.called_library_name(call)).as_deref()
            == Some("splay.events.fire");
    });
    found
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

/// Finds `a, b = pair`.
fn unpacked(view: &View<'_>, values: &[Expr]) -> Option<Finding> {
    let [value] = values else { return None };
    let is_single = match &value.kind {
        ExprKind::Call(call) => {
            view.types.function(view.types.callee(call)).is_some_and(|function| function.most_results == 1)
        }
        ExprKind::Table(items) => !items.is_empty(),
        _ => true,
    };
    let message = "Lua doesn't unpack a list in an assignment, so the first variable gets the whole list and the others get nil";
    (is_single && view.types.is_table(view.types.of(value), Table::is_list)).then(|| {
        Finding::new(value.at, FindingKind::CallResult, message, "write `a, b = unpack(list)`").suspicious()
    })
}
