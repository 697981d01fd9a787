//! Finds a `local` that declares a new variable where an assignment to an existing one was meant.

use std::collections::HashSet;

use crate::tree::{Expr, ExprKind, Op, StatKind, each_expr, each_stat};
use crate::{Finding, FindingKind, View};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    let mut read = HashSet::new();
    each_expr(&view.chunk.body, |expr| {
        if let ExprKind::Local(local) = expr.kind {
            read.insert(local);
        }
    });
    each_stat(&view.chunk.body, |stat| {
        let StatKind::Local(locals, values) = &stat.kind else { return };
        let (&[local], [value]) = (&locals[..], &values[..]) else { return };
        let info = &view.chunk.locals[local];
        let name = &info.name;
        let hides_variable = !name.starts_with('_') && (info.shadows || view.facts.assigns(name));
        if hides_variable && (!read.contains(&local) || updates_constant(view, name, value)) {
            let message = format!("`local` creates a second `{name}` here, so the outer one doesn't change");
            findings.push(Finding::new(
                stat.at,
                FindingKind::Shadowed,
                message,
                "leave out `local` to assign to the outer variable",
            ));
        }
    });
}

/// Recognises `local count = count + 1`, where nothing else ever changes the outer `count` from its initial value.
fn updates_constant(view: &View<'_>, name: &str, value: &Expr) -> bool {
    let ExprKind::Binary(Op::Add | Op::Arithmetic | Op::Concat, outer, _) = &value.kind else { return false };
    match &outer.kind {
        ExprKind::Local(local) => {
            let initial = view.names.value(outer);
            view.chunk.locals[*local].name == name
                && (initial.number() == Some(0.0) || initial.text() == Some(""))
        }
        ExprKind::Global(global) => {
            global == name && view.facts.assigned.iter().filter(|one| one.name == name).count() == 1
        }
        _ => false,
    }
}
