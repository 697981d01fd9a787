//! Finds code that takes a copy for the original, or the original for a copy.

use crate::tree::{Expr, ExprKind, Local, Stat, StatKind, each_expr, each_index, each_stat};
use crate::{Finding, FindingKind, View};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    each_stat(&view.chunk.body, |stat| match &stat.kind {
        StatKind::ForIn(variables, _, body) => findings.extend(lost_assignment(view, variables, body)),
        StatKind::LocalFunction(_, function) => findings.extend(shared_snapshot(view, &function.body)),
        _ => {}
    });
    view.each_handler(|_, handler| findings.extend(shared_snapshot(view, &handler.body)));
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

/// Finds a function that changes a table of the main chunk, and appends that same table to a list of the main chunk.
fn shared_snapshot(view: &View<'_>, body: &[Stat]) -> Option<Finding> {
    let lasting = |expr: &Expr| {
        let ExprKind::Local(local) = expr.kind else { return None };
        let declares =
            |stat: &Stat| matches!(&stat.kind, StatKind::Local(locals, _) if locals.contains(&local));
        (!view.chunk.locals[local].reassigned && view.chunk.body.iter().any(declares)).then_some(local)
    };
    let (mut changed, mut found) = (Vec::new(), None);
    each_index(body, |table, _, is_target| changed.extend(lasting(table).filter(|_| is_target)));
    each_expr(body, |expr| {
        if let Some(call) = expr.call()
            && let [list, table] = &call.arguments[..]
            && view.names.called_library_name(call).as_deref() == Some("table.insert")
            && lasting(table).is_some_and(|table| changed.contains(&table))
            && lasting(list).is_some()
            && view.types.is_table(view.types.of(list), |list| view.types.tables(list.entries).count() == 1)
        {
            let message =
                format!("{} isn't copied, so every entry of the list is the same table", view.subject(table));
            found = Some(
                Finding::new(table.at, FindingKind::Arguments, message, "copy it with `misc.dup`")
                    .suspicious(),
            );
        }
    });
    found
}
