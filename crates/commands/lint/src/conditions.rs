//! Finds conditions whose outcome never varies: values that are always true, and comparisons that never hold.

use std::collections::HashSet;

use crate::names::{path, root};
use crate::tree::{
    Call, Expr, ExprKind, Function, Local, Op, Stat, StatKind, each_expr, each_part, each_stat,
};
use crate::types::{
    ANY_NUMBER, BOOLEAN, COPY, FUNCTION, NIL, NODE_TABLE, NODE_VALUE, NUMBER, POSITION, TABLE, TEXT, UNKNOWN,
    are_disjoint, describe,
};
use crate::{Finding, FindingKind, View, nodes};

/// The names that `type` returns.
const TYPE_NAMES: [&str; 9] =
    ["nil", "boolean", "number", "string", "table", "function", "userdata", "thread", "cdata"];

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    // In `best and best.size` or `not list or #list == 0`, the first test is only a precaution.
    let mut precautions: HashSet<*const Expr> = HashSet::new();
    each_expr(&view.chunk.body, |expr| match &expr.kind {
        ExprKind::Binary(op @ (Op::And | Op::Or), left, right) => {
            let guard = match (op, &left.kind) {
                (Op::Or, ExprKind::Not(inner)) => inner,
                (Op::Or, _) => return,
                _ => left,
            };
            if mentions(right, guard) {
                precautions.insert(&**guard);
            }
        }
        ExprKind::Binary(Op::Equality, left, right) => {
            let finding = never_equal(view, left, right);
            // In `not a == b`, the real mistake is the precedence.
            if let (Some(_), ExprKind::Not(inner)) = (&finding, &left.kind) {
                precautions.insert(&**inner);
            }
            findings.extend(finding);
        }
        _ => {}
    });
    view.each_handler(|_, handler| {
        each_condition(&handler.body, |condition| {
            findings.extend(endless_countdown(view, handler, condition))
        });
    });
    each_condition(&view.chunk.body, |condition| {
        if !precautions.contains(&std::ptr::from_ref(condition)) {
            findings.extend(always_true(view, condition));
        }
    });
}

/// Visits every expression that is only used for its truth.
fn each_condition(block: &[Stat], mut visit: impl FnMut(&Expr)) {
    fn operands(condition: &Expr, visit: &mut impl FnMut(&Expr)) {
        match &condition.bare().kind {
            ExprKind::Binary(Op::And, _, right) => operands(right, visit),
            ExprKind::Binary(Op::Or, left, right) => {
                operands(left, visit);
                operands(right, visit);
            }
            _ => visit(condition),
        }
    }
    each_stat(block, |stat| match &stat.kind {
        StatKind::If(branches, _) => {
            branches.iter().for_each(|(condition, _)| operands(condition, &mut visit))
        }
        // `while 1 do` is deliberate.
        StatKind::While(condition, _) | StatKind::Repeat(_, condition) if condition.number().is_none() => {
            operands(condition, &mut visit);
        }
        _ => {}
    });
    each_expr(block, |expr| {
        if let ExprKind::Not(inner) | ExprKind::Binary(Op::And, inner, _) = &expr.kind {
            operands(inner, &mut visit);
        }
    });
}

/// The expressions whose value the program tests or gives a default, which shows that it expects nil there.
pub fn tested_expressions(block: &[Stat]) -> HashSet<*const Expr> {
    let mut tested = HashSet::new();
    each_condition(block, |condition| {
        tested.insert(std::ptr::from_ref(condition));
    });
    each_expr(block, |expr| match &expr.kind {
        ExprKind::Binary(Op::Or, left, _) => {
            tested.insert(&**left);
        }
        ExprKind::Binary(Op::Equality, left, right) if matches!(right.kind, ExprKind::Nil) => {
            tested.insert(&**left);
        }
        _ => {}
    });
    tested
}

/// Whether this could be a setting such as `local TIMEOUT = 5`, which the author changes to another type between runs.
fn may_be_setting(view: &View<'_>, expr: &Expr) -> bool {
    match &expr.bare().kind {
        ExprKind::Local(_) => matches!(
            view.names.value(expr).kind,
            ExprKind::Number(_) | ExprKind::Text(_) | ExprKind::Bool(_) | ExprKind::Function(_)
        ),
        ExprKind::Global(_) => true,
        ExprKind::Index(_, key) => key.text().is_some() && view.types.of(expr).is(NUMBER | TEXT | FUNCTION),
        _ => false,
    }
}

/// Whether a block reads a variable, but with no sign that it expects a boolean there.
pub fn is_used_as_data(view: &View<'_>, block: &[Stat], variable: Local) -> bool {
    let name = view.chunk.locals[variable].name.to_lowercase();
    let mut is_flag =
        name.split('_').any(|part| ["ok", "is", "has", "success", "status", "flag"].contains(&part));
    let mut is_read = false;
    each_condition(block, |condition| is_flag |= condition.is_local(variable));
    each_expr(block, |expr| {
        is_read |= expr.is_local(variable);
        is_flag |= match &expr.kind {
            ExprKind::Binary(Op::Equality, left, right) => {
                left.is_local(variable) && view.types.of(right).may_be(BOOLEAN)
            }
            ExprKind::Call(call) => {
                let is_test = || {
                    view.names.builtin(&call.callee).as_deref() != Some("print")
                        && view.names.member(&call.callee).is_none()
                };
                call.arguments.iter().any(|argument| argument.is_local(variable)) && is_test()
            }
            _ => false,
        };
    });
    each_stat(block, |stat| {
        if let StatKind::Return(values) | StatKind::Assign(_, values) = &stat.kind {
            is_flag |= values.iter().any(|value| value.is_local(variable));
        }
    });
    is_read && !is_flag
}

fn mentions(expr: &Expr, variable: &Expr) -> bool {
    let (wanted, mut is_found) = (path(variable), false);
    if wanted.is_some() {
        each_part(expr, |part| is_found |= path(part) == wanted);
    }
    is_found
}

fn always_true(view: &View<'_>, condition: &Expr) -> Option<Finding> {
    let value = view.types.of(condition);
    if value.may_be(NIL) || value.is_argument {
        return None;
    }
    let hint = if condition.number().is_some() || condition.text().is_some() {
        "repeat the comparison for each value: `x == 1 or x == 2`"
    } else if value.is(ANY_NUMBER) {
        "in Lua, even 0 is true; compare it instead: `x ~= 0`"
    } else if value.is(TEXT) {
        "in Lua, even the empty string is true; compare it instead: `s ~= \"\"`"
    } else if value.is(TABLE | COPY) {
        "in Lua, even an empty table is true; test `#list > 0`, or use `misc.empty(t)`"
    } else if value.is(FUNCTION) {
        "add `()` to call it"
    } else {
        return None;
    };
    let message =
        format!("{} is {}, so it always counts as true", view.subject(condition), describe(value.types));
    Some(
        Finding::new(condition.at, FindingKind::AlwaysTrue, message, hint)
            .certain_if(!may_be_setting(view, condition)),
    )
}

/// Finds `if ttl then` in a handler that passes on `ttl - 1`, and never compares it.
fn endless_countdown(view: &View<'_>, handler: &Function, condition: &Expr) -> Option<Finding> {
    let counter =
        path(condition).filter(|_| root(condition).is_some_and(|one| handler.parameters.contains(&one)))?;
    let is_counter = |expr: &Expr| path(expr).as_ref() == Some(&counter);
    let (mut is_lowered, mut is_compared) = (false, false);
    each_expr(&handler.body, |expr| match &expr.kind {
        ExprKind::Binary(Op::Arithmetic, left, right) => {
            is_lowered |= is_counter(left) && right.number() == Some(1.0)
        }
        ExprKind::Binary(Op::Equality | Op::Order, left, right) => {
            is_compared |= is_counter(left) || is_counter(right)
        }
        _ => {}
    });
    let message = format!("{} is counted down, but even 0 counts as true", view.subject(condition));
    (is_lowered && !is_compared && always_true(view, condition).is_none()).then(|| {
        Finding::new(condition.at, FindingKind::AlwaysTrue, message, "compare it instead: `x > 0`")
            .suspicious()
    })
}

fn never_equal(view: &View<'_>, left: &Expr, right: &Expr) -> Option<Finding> {
    let (a, b) = (view.types.of(left), view.types.of(right));
    let finding_if = |is_certain: bool, message: &str, hint: &str| {
        Some(Finding::new(left.at, FindingKind::NeverEqual, message, hint).certain_if(is_certain))
    };
    let finding = |message: &str, hint: &str| finding_if(true, message, hint);
    let either = |holds: &dyn Fn(&Expr, &Expr) -> bool| holds(left, right) || holds(right, left);
    if let ExprKind::Not(inner) = &left.kind
        && !b.is(BOOLEAN)
    {
        let message = "`not` only applies to the left side, so this compares a boolean";
        let is_certain = !b.may_be(BOOLEAN | UNKNOWN) || always_true(view, inner).is_some();
        return finding_if(is_certain, message, "write `a ~= b`");
    }
    if either(&|one, other| view.types.of(one).is(POSITION) && other.number() == Some(0.0)) {
        // A variable or parameter may use 0 to stand for no node.
        let is_field = either(&|one, _| matches!(one.kind, ExprKind::Index(..)));
        return finding_if(is_field, "a node's position is never 0", "positions start at 1");
    }
    if either(&|one, _| view.names.library_name(one).as_deref() == Some("splay.messages.me")) {
        return finding("this compares the function `messages.me` itself", "call it: `messages.me()`");
    }
    let calls = |expr: &Expr, name: &str| {
        expr.call().is_some_and(|call| view.names.called_library_name(call).as_deref() == Some(name))
    };
    if either(&|one, other| {
        calls(one, "type") && other.text().is_some_and(|name| !TYPE_NAMES.contains(&name))
    }) {
        let hint =
            "the usual types are \"nil\", \"boolean\", \"number\", \"string\", \"table\" and \"function\"";
        return finding("`type` never returns this name", hint);
    }
    let is_search = |expr: &Expr| {
        let is_method = |call: &Call| {
            call.method.as_ref().is_some_and(|(name, _)| name == "find")
                && view.types.of(&call.callee).is(TEXT)
        };
        calls(expr, "string.find") || expr.call().is_some_and(is_method)
    };
    if either(&|one, other| is_search(one) && matches!(other.kind, ExprKind::Unary(_))) {
        return finding("`find` never returns a negative number", "it returns nil if there's no match");
    }
    let are_distinct = a.is(TABLE | COPY)
        && b.is(TABLE | COPY)
        && (!a.shares_table_with(b) || are_disjoint(a.types, b.types));
    // Tables in variables may be sentinels, or have an `__eq`.
    let has_constructor = either(&|one, _| matches!(one.bare().kind, ExprKind::Table(_)));
    if has_constructor || are_distinct && !a.is_argument && !b.is_argument {
        let hint =
            "compare their contents with `misc.equal(a, b)`, or test for an empty table with `misc.empty(t)`";
        return finding_if(
            has_constructor,
            "tables are compared by identity, so these two are never equal",
            hint,
        );
    }
    if !are_disjoint(a.types, b.types) {
        return None;
    }
    let message = format!("{} never equals {}", describe(a.types), describe(b.types));
    let both = a | b;
    if both.may_be(NODE_VALUE | NODE_TABLE) && !both.may_be(BOOLEAN) {
        return Some(Finding::new(left.at, FindingKind::NodeValue, message, nodes::advice(both.types)));
    }
    let hint = if both.may_be(FUNCTION) {
        "add `()` to call the function"
    } else if both.is(TEXT | ANY_NUMBER) {
        "convert the string with `tonumber`"
    } else {
        "`==` never converts between types, and comparisons can't be chained"
    };
    finding_if(!either(&|one, _| may_be_setting(view, one)), &message, hint).filter(|_| !both.is_argument)
}
