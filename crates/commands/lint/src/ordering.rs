//! Finds numbers that are ordered as strings, so that "10" comes before "9".

use crate::tree::{Expr, ExprKind, Op, each_expr};
use crate::types::{NUMBERED_NAME, NUMERAL, TEXT, Table};
use crate::{Finding, FindingKind, View};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    let is_numbered = |operand: &Expr| {
        let value = view.types.of(operand);
        value.is(TEXT) && value.may_come_from(NUMERAL | NUMBERED_NAME)
    };
    // Names are often sorted just to get a repeatable order, so they don't count here.
    let holds_numerals = |list: &Table| list.entries.is(TEXT) && list.entries.may_come_from(NUMERAL);
    each_expr(&view.chunk.body, |expr| {
        let culprit = match &expr.kind {
            // `character >= "0"` is a test for a digit.
            ExprKind::Binary(Op::Order, left, right) if left.text().or(right.text()).is_none() => {
                [&**left, right].into_iter().find(|operand| is_numbered(operand))
            }
            ExprKind::Call(call) if call.arguments.len() == 1 => call.arguments.first().filter(|list| {
                view.names.called_library_name(call).as_deref() == Some("table.sort")
                    && view.types.is_table(view.types.of(list), holds_numerals)
            }),
            _ => None,
        };
        findings.extend(culprit.map(|culprit| {
            let message = "strings are ordered character by character, so \"10\" comes before \"9\"";
            let hint = "keep the values as numbers, and only convert them to strings for printing";
            Finding::new(culprit.at, FindingKind::StringOrder, message, hint)
        }));
    });
}
