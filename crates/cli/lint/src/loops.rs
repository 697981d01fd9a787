//! Finds loops that can't run, and assignments to a loop's variable that have no effect.

use crate::tree::{Expr, ExprKind, Local, Stat, StatKind, each_stat};
use crate::types::{ANY_NUMBER, TEXT};
use crate::{Finding, FindingKind, View};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    each_stat(&view.chunk.body, |stat| match &stat.kind {
        StatKind::For(_, bounds, _) => findings.extend(missing_step(bounds)),
        StatKind::ForIn(variables, values, body) => findings.extend(match view.names.iteration(values) {
            Some(_) => lost_assignment(view, variables, body),
            None => missing_iterator(view, &values[0]),
        }),
        _ => {}
    });
}

/// Finds `for i = 10, 1` and `for i = #list, 1`.
fn missing_step(bounds: &[Expr]) -> Option<Finding> {
    let [start, limit] = bounds else { return None };
    let counts_down = match start.kind {
        ExprKind::Length(_) => limit.number()? <= 1.0,
        _ => start.number()? > limit.number()?,
    };
    let message = "this loop counts up, even though it starts above its limit, so it doesn't run";
    let hint = "to count down, add a step: `for i = n, 1, -1 do`";
    counts_down.then(|| Finding::new(limit.at, FindingKind::ForLoop, message, hint))
}

fn missing_iterator(view: &View<'_>, iterator: &Expr) -> Option<Finding> {
    let value = view.types.of(iterator);
    let hint = if view.types.is_table(value, |table| !table.is_open) {
        "loop over a list with `for _, x in ipairs(list) do`, or over a dict with `for key, value in pairs(t) do`"
    } else if value.is(ANY_NUMBER) {
        "to count from 1 to n, write `for i = 1, n do`"
    } else if value.is(TEXT) {
        "loop over a string's characters with `for c in text:gmatch(\".\") do`"
    } else {
        return None;
    };
    let message = format!("`for ... in` needs an iterator, and {} isn't one", view.subject(iterator));
    Some(Finding::new(iterator.at, FindingKind::ForLoop, message, hint))
}

/// Finds a loop that ends by assigning to one of its own variables.
fn lost_assignment(view: &View<'_>, variables: &[Local], body: &[Stat]) -> Option<Finding> {
    let targets = match &body.last()?.kind {
        StatKind::If(branches, _) => {
            return branches.iter().find_map(|(_, block)| lost_assignment(view, variables, block));
        }
        StatKind::Assign(targets, _) => targets,
        _ => return None,
    };
    let [Expr { at, kind: ExprKind::Local(local) }] = &targets[..] else { return None };
    let info = &view.chunk.locals[*local];
    let message = format!("assigning to the loop variable `{}` doesn't change the table", info.name);
    (variables.contains(local) && !info.captured && info.name != "_")
        .then(|| Finding::new(*at, FindingKind::ForLoop, message, "assign to `t[key]` instead"))
}
