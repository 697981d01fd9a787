//! Finds a `local` that declares a new variable which nothing reads, where an assignment would have changed an existing one.

use std::collections::HashSet;

use crate::tree::{ExprKind, StatKind, each_expr, each_stat};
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
        // `local x = x` imports a variable, and `local x = nil` hides it on purpose.
        let is_idiom = matches!(value.kind, ExprKind::Nil) || view.text_of(value).as_ref() == Some(name);
        if hides_variable && !read.contains(&local) && !is_idiom {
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
