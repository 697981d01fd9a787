//! Finds lookups that can never succeed, because nothing is ever stored under such a key.

use std::collections::BTreeSet;

use splay_common::hints::python;
use splay_model::similarity::most_similar;

use crate::conditions::tested_expressions;
use crate::tree::{Expr, ExprKind, Item, StatKind, each_expr, each_index, each_stat};
use crate::types::{ANY_NUMBER, COPY, NODE_TABLE, NODE_VALUE, TEXT, Table, UNKNOWN, are_disjoint, describe};
use crate::{Finding, FindingKind, View, nodes};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    each_stat(&view.chunk.body, |stat| {
        if let StatKind::Local(_, values) = &stat.kind {
            findings.extend(values.iter().filter_map(|value| variable_in_constructor(view, value)));
        }
    });
    each_index(&view.chunk.body, |object, key, is_target| {
        if let Some(name) = key.text().filter(|_| is_target) {
            findings.extend(variable_as_field(view, object, key, name));
        }
    });
    let tested = tested_expressions(&view.chunk.body);
    each_expr(&view.chunk.body, |expr| {
        let ExprKind::Index(object, key) = &expr.kind else { return };
        // A function may handle more than its current callers pass, and a tested field may be optional.
        let is_argument = view.types.of(object).is_argument;
        let finding = match key.text() {
            Some(name) => unknown_field(view, object, key, name)
                .map(|finding| finding.certain_if(!tested.contains(&std::ptr::from_ref(expr))))
                .or_else(|| variable_read_as_field(view, object, key, name)),
            None => tuple_key(view, key),
        };
        let finding = finding.or_else(|| wrong_type(view, object, key));
        findings.extend(finding.map(|finding| finding.certain_if(!is_argument)));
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

/// Finds `t.name = ...` where `t[name] = ...` was meant: the table is used as a dict, and that's its only literal key.
fn variable_as_field(view: &View<'_>, object: &Expr, key: &Expr, name: &str) -> Option<Finding> {
    let has_one_key = |table: &Table| {
        let has_no_other_keys = !table.is_open && table.keys.types == 0;
        let is_stray =
            || table.keys.may_be(TEXT) && view.is_whole_program() && !is_field_read(view, object, name);
        table.fields.len() == 1
            && (table.is_used_as_dict && (has_no_other_keys || !is_local_read(view, name)) || is_stray())
    };
    if !view.facts.local_names.contains(name) || !view.types.is_table(view.types.of(object), has_one_key) {
        return None;
    }
    Some(literal_key(view, object, key, name))
}

/// Finds a read of `t.name` in a program that stores to `t[name]`, but never to `t.name`.
fn variable_read_as_field(view: &View<'_>, object: &Expr, key: &Expr, name: &str) -> Option<Finding> {
    let value = view.types.of(object);
    if !view.facts.local_names.contains(name) || !view.types.is_table(value, |table| table.fields.is_empty())
    {
        return None;
    }
    let mut is_stored = false;
    each_index(&view.chunk.body, |table, variable, is_target| {
        is_stored |= is_target
            && matches!(variable.kind, ExprKind::Local(local) if view.chunk.locals[local].name == name)
            && view.types.of(table).shares_table_with(value);
    });
    is_stored.then(|| literal_key(view, object, key, name))
}

fn is_field_read(view: &View<'_>, table: &Expr, name: &str) -> bool {
    let mut is_read = false;
    each_index(&view.chunk.body, |object, key, is_target| {
        let object = view.types.of(object);
        let may_be_it = object.may_be(UNKNOWN) || object.shares_table_with(view.types.of(table));
        is_read |= !is_target && key.text() == Some(name) && may_be_it;
    });
    is_read
}

fn is_local_read(view: &View<'_>, name: &str) -> bool {
    let mut is_read = false;
    each_expr(&view.chunk.body, |expr| {
        is_read |= matches!(expr.kind, ExprKind::Local(local) if view.chunk.locals[local].name == name);
    });
    is_read
}

/// Finds `t = { name = ... }` in a program that goes on to use `t[name]`, and never the string "name".
fn variable_in_constructor(view: &View<'_>, table: &Expr) -> Option<Finding> {
    let ExprKind::Table(items) = &table.kind else { return None };
    let [Item::Named(name, _)] = &items[..] else { return None };
    let (mut is_key, mut is_string) = (false, false);
    each_index(&view.chunk.body, |object, key, _| {
        is_key |= view.types.of(object).shares_table_with(view.types.of(table))
            && view.text_of(key).as_ref() == Some(name);
    });
    each_expr(&view.chunk.body, |expr| is_string |= expr.text() == Some(name));
    let message = format!("this uses the string \"{name}\" as the key, not the variable `{name}`");
    (is_key && !is_string).then(|| {
        Finding::new(table.at, FindingKind::WrongKey, message, format!("write `[{name}] = ...`")).suspicious()
    })
}

/// The finding for `t.name` in place of `t[name]`.
pub fn literal_key(view: &View<'_>, object: &Expr, key: &Expr, name: &str) -> Finding {
    let table = view.text_of(object).unwrap_or_else(|| "t".to_owned());
    let message =
        format!("`{table}.{name}` uses the string \"{name}\" as the key, not the variable `{name}`");
    Finding::new(key.at, FindingKind::WrongKey, message, format!("write `{table}[{name}]`")).suspicious()
}

fn tuple_key(view: &View<'_>, key: &Expr) -> Option<Finding> {
    let ExprKind::Table(items) = &view.names.value(key).kind else { return None };
    let is_tuple = items.len() > 1 && items.iter().all(|item| matches!(item, Item::Positional(_)));
    let is_shared = matches!(key.kind, ExprKind::Local(local) if view.chunk.locals[local].captured);
    let message = "tables are matched by identity, so a new table never finds an existing key";
    let hint = "build a string key instead: `a .. \":\" .. b`";
    (is_tuple && !is_shared).then(|| {
        Finding::new(key.at, FindingKind::WrongKey, message, hint)
            .certain_if(matches!(key.kind, ExprKind::Table(_)))
    })
}

fn wrong_type(view: &View<'_>, object: &Expr, key: &Expr) -> Option<Finding> {
    let (value, wanted) = (view.types.of(object), view.types.of(key));
    if value.is(TEXT) && !value.is_argument && wanted.is(ANY_NUMBER) {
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
    // A function may probe its argument for a field, to tell a record from a list.
    Some(Finding::new(key.at, FindingKind::WrongKey, message, hint))
        .filter(|_| !value.is_argument || key.text().is_none())
}
