//! Finds lists that are indexed as in Python, and dicts or sets that are treated as lists.

use crate::conditions::tested_expressions;
use crate::tree::{Expr, ExprKind, each_expr};
use crate::types::{ANY_NUMBER, Table, UNKNOWN};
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

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    let tested = tested_expressions(&view.chunk.body);
    each_expr(&view.chunk.body, |expr| match &expr.kind {
        ExprKind::Index(list, index) if !tested.contains(&std::ptr::from_ref(expr)) => {
            findings.extend(wrong_index(view, list, index));
        }
        ExprKind::Length(table) => findings.extend(not_a_list(view, "#", table)),
        ExprKind::Call(call) => {
            if let (Some(name), Some(list)) = (view.names.called_library_name(call), call.arguments.first())
                && LIST_FUNCTIONS.contains(&name.as_str())
            {
                findings.extend(not_a_list(view, name.trim_start_matches("splay."), list));
            }
        }
        _ => {}
    });
}

fn wrong_index(view: &View<'_>, list: &Expr, index: &Expr) -> Option<Finding> {
    let (problem, hint) = match &index.kind {
        _ if index.number() == Some(0.0) => ("there's nothing at index 0", "the first element is `list[1]`"),
        ExprKind::Unary(inner) if inner.number().is_some() => {
            ("a negative index doesn't count from the end", "the last element is `list[#list]`")
        }
        _ => return None,
    };
    let value = view.types.of(list);
    let message = format!("{} is a list with indices 1, 2, 3 and so on, but {problem}", view.subject(list));
    (!value.is_argument && view.types.is_table(value, Table::is_list))
        .then(|| Finding::new(index.at, FindingKind::ListIndex, message, hint))
}

fn not_a_list(view: &View<'_>, operation: &str, expr: &Expr) -> Option<Finding> {
    let (value, subject) = (view.types.of(expr), view.subject(expr));
    let has_no_numbers = |table: &Table| !table.is_open && !table.keys.may_be(ANY_NUMBER | UNKNOWN);
    let has_keys = view.types.tables(value).any(|table| table.key_types() != 0);
    if !has_keys || value.is_argument || !view.types.is_table(value, has_no_numbers) {
        return None;
    }
    let hint = match operation {
        "#" => "count its entries with `misc.size`",
        "ipairs" => "loop over it with `pairs`",
        _ => "collect its keys or values in a list first; `misc.table_keyset` returns the keys",
    };
    let message = format!("{subject} is a dict or set, but `{operation}` only works on lists");
    Some(Finding::new(expr.at, FindingKind::NotAList, message, hint))
}
