//! Finds lookups that can never succeed, because nothing is ever stored under such a key.

use std::collections::BTreeSet;

use splay_common::hints::python;
use splay_model::similarity::most_similar;

use crate::conditions::tested_expressions;
use crate::tree::{Expr, ExprKind, each_expr};
use crate::types::{ANY_NUMBER, COPY, NODE_TABLE, NODE_VALUE, TEXT, Table, UNKNOWN, are_disjoint, describe};
use crate::{Finding, FindingKind, View, nodes};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    let tested = tested_expressions(&view.chunk.body);
    each_expr(&view.chunk.body, |expr| {
        let ExprKind::Index(object, key) = &expr.kind else { return };
        // A function may handle more than its current callers pass, and a tested field may be optional.
        if view.types.of(object).is_argument {
            return;
        }
        let finding = match key.text() {
            Some(_) if tested.contains(&std::ptr::from_ref(expr)) => return,
            Some(name) => unknown_field(view, object, key, name),
            None if view.types.is_table(view.types.of(object), |table| !table.is_open) => {
                new_table_as_key(key)
            }
            None => None,
        };
        findings.extend(finding.or_else(|| wrong_type(view, object, key)));
    });
}

fn unknown_field(view: &View<'_>, object: &Expr, key: &Expr, name: &str) -> Option<Finding> {
    let value = view.types.of(object);
    let lacks_field = |table: &Table| {
        !table.is_open && !table.keys.may_be(TEXT | UNKNOWN) && !table.fields.contains_key(name)
    };
    if !view.types.is_table(value, lacks_field) || value.is_node_table() {
        return None;
    }
    if view.text_of(object).as_deref() == Some("table")
        && ["insert", "remove", "sort", "concat"].contains(&name)
    {
        let message =
            format!("your variable `table` hides the library with that name, so `table.{name}` is nil");
        return Some(Finding::new(key.at, FindingKind::UnknownField, message, "rename the variable"));
    }
    // A field that is never set may just be an option, so there has to be another sign of a mistake.
    let fields = || view.types.tables(value).flat_map(|table| table.fields.keys()).map(String::as_str);
    let similar = most_similar(name, fields())
        .or_else(|| fields().find(|field| name.len() > 2 && field.starts_with(name)))
        .map(|field| format!("did you mean `{field}`?"));
    let has_fields = view.types.tables(value).any(|table| !table.fields.is_empty());
    let sent = (value.is(COPY) && has_fields).then(|| {
        let names: BTreeSet<&str> = fields().collect();
        format!("its fields are `{}`", Vec::from_iter(names).join("`, `"))
    });
    let hint =
        similar.or(sent).or_else(|| python::method(name).filter(|_| !has_fields).map(str::to_owned))?;
    let message = format!("{} never gets a field `{name}`, so this is nil", view.subject(object));
    Some(Finding::new(key.at, FindingKind::UnknownField, message, hint))
}

fn new_table_as_key(key: &Expr) -> Option<Finding> {
    let message = "tables are matched by identity, so a new table never finds an existing key";
    let hint = "build a string key instead: `a .. \":\" .. b`";
    matches!(key.kind, ExprKind::Table(_)).then(|| Finding::new(key.at, FindingKind::WrongKey, message, hint))
}

fn wrong_type(view: &View<'_>, object: &Expr, key: &Expr) -> Option<Finding> {
    let (value, wanted) = (view.types.of(object), view.types.of(key));
    if value.is(TEXT) && wanted.is(ANY_NUMBER) {
        let message = format!("{} is a string, and indexing a string gives nil", view.subject(object));
        return Some(Finding::new(
            key.at,
            FindingKind::WrongKey,
            message,
            "use `text:sub(i, i)`; a nested list is `{ { 1, 2 }, { 3, 4 } }`",
        ));
    }
    let keys = view.types.tables(value).fold(0, |all, table| all | table.key_types());
    if !view.types.is_table(value, |table| !table.is_open) || !are_disjoint(keys, wanted.types) {
        return None;
    }
    let hint = if (keys | wanted.types) & (NODE_VALUE | NODE_TABLE) != 0 {
        nodes::advice(keys | wanted.types)
    } else if view.types.is_table(value, Table::is_list) {
        "a list's keys are its indices; to test membership, store `set[value] = true` instead"
    } else {
        "use the same type of key everywhere; 1 and \"1\" are different keys"
    };
    let message = format!(
        "every key in {} is {}, so looking up {} always gives nil",
        view.subject(object),
        describe(keys),
        describe(wanted.types)
    );
    Some(Finding::new(key.at, FindingKind::WrongKey, message, hint))
}
