//! Finds mix-ups between the ways to refer to a node: node values, tables with `ip` and `port`, and positions.

use crate::tree::{Expr, each_index};
use crate::types::{ANY_NUMBER, COPY, NODE_TABLE, NODE_VALUE, TypeSet};
use crate::{Finding, FindingKind, View};

const USE_VALUES: &str = "get nodes from `messages.me()` and `messages.nodes()` rather than `job.me` and `job.nodes`, or convert them with `messages.node`";

/// How to fix code that mixes these types.
pub fn advice(types: TypeSet) -> &'static str {
    match (types & ANY_NUMBER != 0, types & NODE_VALUE != 0) {
        (true, true) => "a node value's number is `node.position`",
        (true, false) => "this node's own number is `job.position`",
        (false, _) => USE_VALUES,
    }
}

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    each_index(&view.chunk.body, |object, key, is_target| {
        findings.extend(match key.text() {
            Some(field) if !is_target => missing_field(view, object, key, field),
            Some(_) => None,
            None => wrong_key(view, object, key),
        });
    });
}

fn missing_field(view: &View<'_>, object: &Expr, key: &Expr, field: &str) -> Option<Finding> {
    let node = view.types.of(object);
    let lacks_field = view
        .types
        .is_table(node, |table| !table.is_open && table.keys.types == 0 && !table.fields.contains_key(field));
    let (fields, hint) = if node.is(NODE_VALUE) && !["ip", "port", "position"].contains(&field) {
        (
            "`ip`, `port` and `position`",
            "use `position` to identify a node; a handler's first parameter is the sender, and `pairs` gives the key first",
        )
    } else if node.is_node_table() && lacks_field && view.is_whole_program() {
        (
            "`ip` and `port`",
            "this node's number is `job.position`, and the node values in `messages.nodes()` each have a `position`",
        )
    } else {
        return None;
    };
    let message = format!("{} is a node, which has {fields}, but no `{field}`", view.subject(object));
    (!node.is_argument).then(|| Finding::new(key.at, FindingKind::NodeValue, message, hint))
}

fn wrong_key(view: &View<'_>, object: &Expr, key: &Expr) -> Option<Finding> {
    let node = view.types.of(key);
    let keys = view.types.tables(view.types.of(object)).fold(0, |all, table| all | table.key_types());
    let table = view.subject(object);
    let message = if node.is(COPY) && node.is_node_table() {
        "a node table that arrives in a message is a new copy, so it never matches another key".to_owned()
    } else if node.is(NODE_TABLE) && keys & NODE_VALUE != 0 {
        format!(
            "{table} is keyed by node values, such as a message's sender, which never match a table from `job.nodes` or `job.me`"
        )
    } else if node.is(NODE_VALUE) && keys & (NODE_TABLE | NODE_VALUE) == NODE_TABLE {
        format!(
            "{table} is keyed by tables from `job.nodes` or `job.me`, which never match a node value, such as a message's sender"
        )
    } else {
        return None;
    };
    Some(Finding::new(key.at, FindingKind::NodeValue, message, USE_VALUES))
}
