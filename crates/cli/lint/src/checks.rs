//! Finds conditions of `splay.check` that can't tell right from wrong, because they read a field that no node has, or never
//! return true.

use std::collections::BTreeSet;

use splay_runtime::host::CheckKind;

use crate::tree::{
    Expr, ExprKind, Function, Item, Local, StatKind, each_expr, each_index, each_stat, first_results,
};
use crate::{Finding, FindingKind, View};

/// The fields of the tables that a condition gets for the nodes.
const NODE_FIELDS: [&str; 3] = ["position", "state", "exposes"];

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    for condition in callbacks(view, takes_condition).into_iter().flatten() {
        findings.extend(never_true(condition));
    }
    let exposed = exposed_fields(view);
    for condition in callbacks(view, takes_condition_on_nodes).into_iter().flatten() {
        missing_fields(view, condition, exposed.as_ref(), findings);
    }
}

/// Whether a function of `splay.check` is given a condition.
pub fn takes_condition(function: &str) -> bool {
    CheckKind::of_function(function).is_some_and(|kind| kind.row().takes_condition)
}

fn takes_condition_on_nodes(function: &str) -> bool {
    takes_condition(function) && CheckKind::of_function(function).is_some_and(CheckKind::reads_exposed_states)
}

/// The function that each call of the selected functions of `splay.check` is given, if it's known.
fn callbacks<'a>(view: &'a View<'_>, is_selected: fn(&str) -> bool) -> Vec<Option<&'a Function>> {
    let mut found = Vec::new();
    each_expr(&view.chunk.body, |expr| {
        if let Some(call) = expr.call()
            && let Some(name) = view.names.called_library_name(call)
            && name.strip_prefix("splay.check.").is_some_and(is_selected)
        {
            let function = call.arguments.iter().find_map(|one| view.types.function(view.types.of(one)));
            found.push(function.map(|function| &function.definition));
        }
    });
    found
}

/// Whether a function returns `false` in some cases, and nothing in all the others.
fn lacks_return_true(function: &Function) -> bool {
    let results = first_results(function);
    let falls_through = function.body.last().is_some_and(|last| !matches!(last.kind, StatKind::Return(_)));
    let only_fails = results.iter().all(|result| matches!(result.kind, ExprKind::Bool(false)));
    falls_through && only_fails && !results.is_empty()
}

fn never_true(condition: &Function) -> Option<Finding> {
    let message = "this condition never returns true, and returning nothing counts as a violation";
    lacks_return_true(condition)
        .then(|| Finding::new(condition.at, FindingKind::CallResult, message, "end it with `return true`"))
}

/// All fields of the exposed states, if the program spells them out.
fn exposed_fields(view: &View<'_>) -> Option<BTreeSet<String>> {
    let mut fields = BTreeSet::new();
    for exposer in callbacks(view, |function| function == "expose") {
        for result in first_results(exposer?) {
            let ExprKind::Table(items) = result.kind else { return None };
            for item in items {
                let Item::Named(name, _) = item else { return None };
                fields.insert(name);
            }
        }
    }
    view.is_whole_program().then_some(fields)
}

/// The variables of the loops over the list `nodes`.
fn node_variables(view: &View<'_>, condition: &Function, nodes: Local) -> Vec<Local> {
    let mut variables = Vec::new();
    each_stat(&condition.body, |stat| {
        if let StatKind::ForIn(names, values, _) = &stat.kind
            && view.names.iteration(values).is_some_and(|(_, list)| list.is_local(nodes))
        {
            variables.extend(names.get(1).filter(|name| !view.chunk.locals[**name].reassigned));
        }
    });
    variables
}

fn missing_fields(
    view: &View<'_>,
    condition: &Function,
    exposed: Option<&BTreeSet<String>>,
    findings: &mut Vec<Finding>,
) {
    let Some(&nodes) = condition.parameters.first().filter(|one| !view.chunk.locals[**one].reassigned) else {
        return;
    };
    let variables = node_variables(view, condition, nodes);
    let is_node = |expr: &Expr| match &view.names.value(expr).kind {
        ExprKind::Local(local) => variables.contains(local),
        ExprKind::Index(list, _) => list.is_local(nodes),
        _ => false,
    };
    let is_state = |expr: &Expr| match &view.names.value(expr).kind {
        ExprKind::Index(node, key) => is_node(node) && key.text() == Some("state"),
        _ => false,
    };
    let mut assigned = BTreeSet::new();
    each_index(&condition.body, |_, key, is_target| {
        assigned.extend(key.text().filter(|_| is_target).map(str::to_owned));
    });
    each_index(&condition.body, |object, key, _| {
        let Some(field) = key.text().filter(|field| !assigned.contains(*field)) else { return };
        let hint = if is_node(object) && !NODE_FIELDS.contains(&field) {
            format!("the data that a node exposes is in its `state`: write `.state.{field}`")
        } else if is_state(object) && exposed.is_some_and(|exposed| !exposed.contains(field)) {
            "it only has the fields that the function passed to `check.expose` returns".to_owned()
        } else {
            return;
        };
        let message = format!("{} has no field `{field}`, so the check only sees nil", view.subject(object));
        findings.push(Finding::new(key.at, FindingKind::UnknownField, message, hint));
    });
}
