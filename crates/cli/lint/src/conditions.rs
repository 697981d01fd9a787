//! Finds conditions whose outcome never varies: values that are always true, and comparisons that never hold.

use std::collections::HashSet;

use crate::tree::{Call, Expr, ExprKind, Op, Stat, StatKind, each_expr, each_stat};
use crate::types::{
    ANY_NUMBER, BOOLEAN, FUNCTION, NIL, NODE_TABLE, NODE_VALUE, NUMBER, POSITION, TEXT, UNKNOWN,
    are_disjoint, describe,
};
use crate::{Finding, FindingKind, View, nodes};

/// The names that `type` returns.
const TYPE_NAMES: [&str; 9] =
    ["nil", "boolean", "number", "string", "table", "function", "userdata", "thread", "cdata"];

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    // In `not #list == 0`, the real mistake is the precedence.
    let mut explained: HashSet<*const Expr> = HashSet::new();
    each_expr(&view.chunk.body, |expr| match &expr.kind {
        ExprKind::Binary(Op::Or, _, default) => findings.extend(missing_parentheses(default)),
        ExprKind::Binary(Op::Equality, left, right) => {
            if let ExprKind::Not(inner) = &left.kind {
                explained.insert(&**inner);
            }
            findings.extend(never_equal(view, left, right));
        }
        _ => {}
    });
    each_condition(&view.chunk.body, |condition| {
        if !explained.contains(&std::ptr::from_ref(condition)) {
            findings.extend(always_true(view, condition));
        }
    });
}

/// Finds `count or 0 + 1`.
fn missing_parentheses(default: &Expr) -> Option<Finding> {
    let ExprKind::Binary(Op::Add, left, _) = &default.kind else { return None };
    let message = "`or` binds less tightly than `+`, so this only changes the default";
    (left.number() == Some(0.0)).then(|| {
        Finding::new(left.at, FindingKind::Precedence, message, "add parentheses: `(count or 0) + 1`")
    })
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

/// Testing a variable that happens never to be nil is just a precaution, so only expressions that can't be nil count.
fn always_true(view: &View<'_>, condition: &Expr) -> Option<Finding> {
    let value = view.types.of(condition);
    let is_local_function =
        |local| view.names.first_value(local).is_none() && !view.names.functions(condition).is_empty();
    let hint = match condition.bare().kind {
        _ if value.may_be(NIL | UNKNOWN) => return None,
        ExprKind::Number(_) | ExprKind::Text(_) => "repeat the comparison for each value: `x == 1 or x == 2`",
        ExprKind::Length(_) | ExprKind::Binary(Op::Modulo, ..) => {
            "in Lua, even 0 is true; compare it instead: `x ~= 0`"
        }
        ExprKind::Local(local) if value.is(FUNCTION) && is_local_function(local) => "add `()` to call it",
        _ => return None,
    };
    let message =
        format!("{} is {}, so it always counts as true", view.subject(condition), describe(value.types));
    Some(Finding::new(condition.at, FindingKind::AlwaysTrue, message, hint))
}

fn never_equal(view: &View<'_>, left: &Expr, right: &Expr) -> Option<Finding> {
    let (a, b) = (view.types.of(left), view.types.of(right));
    let finding =
        |message: &str, hint: &str| Some(Finding::new(left.at, FindingKind::NeverEqual, message, hint));
    let either = |holds: &dyn Fn(&Expr, &Expr) -> bool| holds(left, right) || holds(right, left);
    if let ExprKind::Not(inner) = &left.kind
        && !b.is(BOOLEAN)
        && (!b.may_be(BOOLEAN | UNKNOWN) || !view.types.of(inner).may_be(NIL | BOOLEAN | UNKNOWN))
    {
        return finding("`not` only applies to the left side, so this compares a boolean", "write `a ~= b`");
    }
    // A variable or parameter may use 0 to stand for no node.
    let is_position = |expr: &Expr| {
        matches!(&expr.kind, ExprKind::Index(_, key) if key.text() == Some("position"))
            && view.types.of(expr).is(POSITION)
    };
    if either(&|one, other| is_position(one) && other.number() == Some(0.0)) {
        return finding("a node's position is never 0", "positions start at 1");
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
    if either(&|one, _| matches!(one.bare().kind, ExprKind::Table(_))) {
        let hint =
            "compare their contents with `misc.equal(a, b)`, or test for an empty table with `misc.empty(t)`";
        return finding("tables are compared by identity, so these two are never equal", hint);
    }
    if !are_disjoint(a.types, b.types) {
        return None;
    }
    let message = format!("{} never equals {}", describe(a.types), describe(b.types));
    let both = a | b;
    if both.may_be(NODE_VALUE | NODE_TABLE) && !both.may_be(BOOLEAN) {
        return Some(Finding::new(left.at, FindingKind::NodeValue, message, nodes::advice(both.types)));
    }
    if !both.is(TEXT | ANY_NUMBER) || both.is_argument || either(&|one, _| may_be_setting(view, one)) {
        return None;
    }
    finding(&message, "convert the string with `tonumber`")
}
