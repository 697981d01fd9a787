//! Finds output that won't show the values that it's meant to show.

use crate::tree::{Call, Expr, ExprKind, each_expr, each_part};
use crate::{Finding, FindingKind, View};

const USE_FORMAT: &str = "write `string.format(\"%s of %s\", a, b)`";

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    each_expr(&view.chunk.body, |expr| {
        let ExprKind::Call(call) = &expr.kind else { return };
        if matches!(view.names.called_library_name(call).as_deref(), Some("print" | "splay.log.print")) {
            findings.extend(unformatted(view, call));
            for argument in &call.arguments {
                findings.extend(address(view, argument));
                each_part(argument, |part| {
                    findings.extend(converted(view, part).iter().filter_map(|value| address(view, value)))
                });
            }
        }
        if let Some((template, _)) = format_call(view, call)
            && template.text().is_some_and(|text| text.contains('{') && !text.contains('%'))
        {
            findings.push(Finding::new(
                template.at,
                FindingKind::Output,
                "`format` doesn't fill in braces",
                USE_FORMAT,
            ));
        }
    });
}

/// The template and the values in `string.format(...)` or `template:format(...)`.
fn format_call<'a>(view: &View<'_>, call: &'a Call) -> Option<(&'a Expr, &'a [Expr])> {
    match &call.method {
        Some((method, _)) => (method == "format").then_some((&call.callee, &call.arguments[..])),
        None => call
            .arguments
            .split_first()
            .filter(|_| view.names.called_library_name(call).as_deref() == Some("string.format")),
    }
}

/// The values that an expression turns into text.
fn converted<'a>(view: &View<'_>, expr: &'a Expr) -> &'a [Expr] {
    match &expr.kind {
        ExprKind::Call(call) if view.names.called_library_name(call).as_deref() == Some("tostring") => {
            &call.arguments
        }
        ExprKind::Call(call) => format_call(view, call).map_or(&[][..], |(_, values)| values),
        _ => &[],
    }
}

fn address(view: &View<'_>, expr: &Expr) -> Option<Finding> {
    // An open table may have a `__tostring`.
    view.types.is_table(view.types.of(expr), |table| !table.is_open).then(|| {
        let message =
            format!("{} is a table, so this prints its address rather than its contents", view.subject(expr));
        Finding::new(
            expr.at,
            FindingKind::Output,
            message,
            "print its contents with `require(\"splay.utils\").print_r(t)`",
        )
    })
}

fn unformatted(view: &View<'_>, print: &Call) -> Option<Finding> {
    let (first, values) = print.arguments.split_first()?;
    let text = first.text()?;
    let has_directive =
        !values.is_empty() && ["%s", "%d", "%f", "%.", "{}"].iter().any(|directive| text.contains(directive));
    let mut braced = text.split('{').skip(1).filter_map(|rest| rest.split_once('}')?.0.split('.').next());
    let has_variable =
        braced.any(|name| name == "job" || view.facts.local_names.contains(name) || view.facts.assigns(name));
    (has_directive || has_variable).then(|| {
        Finding::new(first.at, FindingKind::Output, "`print` doesn't fill in placeholders", USE_FORMAT)
            .suspicious()
    })
}
