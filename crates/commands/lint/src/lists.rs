//! Finds lists that are indexed as in Python, and dicts or sets that are treated as lists.

use std::collections::HashSet;

use crate::tree::{Expr, ExprKind, Local, Op, each_expr, each_index};
use crate::types::{ANY_NUMBER, BOOLEAN, POSITION, TEXT, Table, UNKNOWN};
use crate::{Finding, FindingKind, View};

/// Functions that only see the entries at 1, 2, 3 and so on in their first argument.
const LIST_FUNCTIONS: [&str; 7] = [
    "ipairs",
    "unpack",
    "table.concat",
    "table.sort",
    "table.remove",
    "splay.misc.random_pick",
    "splay.misc.shuffle",
];

/// Signs that a program has thought about indices at which there's no element.
#[derive(Default)]
struct Precautions {
    /// Variables that are compared with a literal 0 or 1.
    compared: HashSet<Local>,
    /// Lookups with a fallback: `t[i] or 0`.
    with_default: HashSet<*const Expr>,
    /// There's a `% 2` somewhere.
    tests_parity: bool,
    /// A node's position is compared with something.
    tests_position: bool,
    /// A size is compared with something, as when a program waits until every node has answered.
    tests_size: bool,
}

impl Precautions {
    fn of(view: &View<'_>) -> Precautions {
        let mut found = Precautions::default();
        each_expr(&view.chunk.body, |expr| match &expr.kind {
            ExprKind::Binary(Op::Equality | Op::Order, left, right) => {
                found.tests_size |= is_size(view, left) || is_size(view, right);
                found.tests_position |= view.types.of(left).is(POSITION);
                if let (ExprKind::Local(local), Some(0.0 | 1.0)) = (&left.kind, right.number()) {
                    found.compared.insert(*local);
                }
            }
            ExprKind::Binary(Op::Or, left, _) => {
                found.with_default.insert(std::ptr::from_ref(&**left));
            }
            ExprKind::Binary(Op::Modulo, _, right) => found.tests_parity |= right.number() == Some(2.0),
            _ => {}
        });
        found
    }
}

fn is_size(view: &View<'_>, expr: &Expr) -> bool {
    let expr = view.names.value(expr);
    matches!(expr.kind, ExprKind::Length(_))
        || view.text_of(expr).as_deref() == Some("job.total")
        || expr
            .call()
            .and_then(|call| view.names.called_library_name(call))
            .is_some_and(|name| name.ends_with(".size"))
}

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    let precautions = Precautions::of(view);
    each_index(&view.chunk.body, |list, index, is_target| {
        findings.extend(is_target.then(|| zero_based_position(view, &precautions, list, index)).flatten());
    });
    each_expr(&view.chunk.body, |expr| match &expr.kind {
        ExprKind::Index(list, index) if !precautions.with_default.contains(&std::ptr::from_ref(expr)) => {
            findings.extend(wrong_index(view, &precautions, list, index));
            // In a list of nodes, this index is a way to find the predecessor.
            if view
                .types
                .is_table(view.types.of(list), |list| list.is_list() && list.entries.is(ANY_NUMBER | TEXT))
            {
                findings.extend(zero_based_position(view, &precautions, list, index));
            }
        }
        ExprKind::Length(table) => findings.extend(not_a_list(view, &precautions, "#", table)),
        ExprKind::Call(call) => {
            let (Some(name), Some(list)) = (view.names.called_library_name(call), call.arguments.first())
            else {
                return;
            };
            if LIST_FUNCTIONS.contains(&name.as_str()) {
                findings.extend(not_a_list(view, &precautions, name.trim_start_matches("splay."), list));
            }
            if let ("table.remove", [_, index]) | ("table.insert", [_, index, _]) =
                (name.as_str(), &call.arguments[..])
            {
                findings.extend(wrong_index(view, &precautions, list, index));
            }
        }
        _ => {}
    });
}

fn wrong_index(view: &View<'_>, precautions: &Precautions, list: &Expr, index: &Expr) -> Option<Finding> {
    let is_compared = matches!(index.kind, ExprKind::Local(local) if precautions.compared.contains(&local));
    if is_compared || !view.types.is_table(view.types.of(list), Table::is_list) {
        return None;
    }
    let index_value = view.names.value(index);
    let (problem, hint) = match &index_value.kind {
        _ if index_value.number() == Some(0.0) => {
            ("there's nothing at index 0", "the first element is `list[1]`")
        }
        ExprKind::Unary(inner) if inner.number().is_some() => {
            ("a negative index doesn't count from the end", "the last element is `list[#list]`")
        }
        ExprKind::Local(local) if view.types.loop_start(*local) == Some(0.0) => {
            ("this loop starts at 0", "write `for i = 1, #list do`")
        }
        ExprKind::Binary(Op::Modulo, ..) => {
            ("`%` can give 0", "add 1 afterwards; the index after `i` in a ring is `i % #list + 1`")
        }
        ExprKind::Binary(Op::Divide, ..) if !precautions.tests_parity => {
            ("`/` can give a fraction", "round the index with `math.floor` or `math.ceil`")
        }
        ExprKind::Binary(Op::Add | Op::Arithmetic, ..) if is_random_fraction(view, index_value) => {
            ("`math.random()` gives a fraction", "use `math.random(#list)`")
        }
        ExprKind::Call(call)
            if view.names.called_library_name(call).as_deref() == Some("math.random")
                && call.arguments.first().and_then(Expr::number) == Some(0.0) =>
        {
            ("this random number can be 0", "use `math.random(#list)`")
        }
        _ => return None,
    };
    let message = format!("{} is a list with indices 1, 2, 3 and so on, but {problem}", view.subject(list));
    // A computed index may never take the bad value, and a loop may expect the nil at 0.
    let is_certain =
        !matches!(index_value.kind, ExprKind::Local(_) | ExprKind::Binary(Op::Modulo | Op::Divide, ..));
    Some(Finding::new(index.at, FindingKind::ListIndex, message, hint).certain_if(is_certain))
}

/// Finds `list[job.position - 1]`.
fn zero_based_position(
    view: &View<'_>,
    precautions: &Precautions,
    list: &Expr,
    index: &Expr,
) -> Option<Finding> {
    let ExprKind::Binary(Op::Arithmetic, position, offset) = &index.kind else { return None };
    let is_shifted =
        view.types.of(position).is(POSITION) && offset.number() == Some(1.0) && !precautions.tests_position;
    let message = "node 1 uses index 0 here, but lists start at 1, just as positions do";
    (is_shifted && view.types.is_table(view.types.of(list), |table| table.is_sequence))
        .then(|| Finding::new(index.at, FindingKind::ListIndex, message, "leave out the `- 1`").suspicious())
}

fn is_random_fraction(view: &View<'_>, expr: &Expr) -> bool {
    match &expr.bare().kind {
        ExprKind::Binary(Op::Add | Op::Arithmetic, left, right) => {
            is_random_fraction(view, left) || is_random_fraction(view, right)
        }
        ExprKind::Call(call) => {
            call.arguments.is_empty()
                && view.names.called_library_name(call).as_deref() == Some("math.random")
        }
        _ => false,
    }
}

fn not_a_list(view: &View<'_>, precautions: &Precautions, operation: &str, expr: &Expr) -> Option<Finding> {
    let (value, subject) = (view.types.of(expr), view.subject(expr));
    if view.types.is_table(value, |table| table.starts_at_zero) {
        let message = format!(
            "{subject} is filled from index 0, but `{operation}` starts at 1 and misses that element"
        );
        return Some(
            Finding::new(expr.at, FindingKind::ListIndex, message, "start counting at 1").suspicious(),
        );
    }
    let has_no_numbers = |table: &Table| !table.is_open && !table.keys.may_be(ANY_NUMBER | UNKNOWN);
    // Such a table has gaps until it's complete, and `#` and `ipairs` stop at a gap.
    let has_gaps = |table: &Table| match operation {
        _ if table.is_sequence => false,
        "#" => table.keys.is(POSITION) || table.entries.is(BOOLEAN),
        _ => operation == "ipairs" && table.keys.may_be(POSITION) && !precautions.tests_size,
    };
    let has_keys = view.types.tables(value).any(|table| table.key_types() != 0);
    if !has_keys
        || value.may_be(TEXT)
        || !view.types.is_table(value, |table| has_no_numbers(table) || has_gaps(table))
    {
        return None;
    }
    let hint = match operation {
        "#" => "count its entries with `misc.size`",
        "ipairs" => "loop over it with `pairs`",
        _ => "collect its keys or values in a list first; `misc.table_keyset` returns the keys",
    };
    let message = format!("{subject} is a dict or set, but `{operation}` only works on lists");
    let is_certain = !value.is_argument && view.types.is_table(value, has_no_numbers);
    Some(Finding::new(expr.at, FindingKind::NotAList, message, hint).certain_if(is_certain))
}
