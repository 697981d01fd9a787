//! Finds intervals that are measured with the wrong clock.

use crate::tree::{ExprKind, Op, each_expr};
use crate::{Finding, FindingKind, View};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    // A program that also uses the right clock has presumably chosen the other one on purpose.
    if !view.is_whole_program() || view.facts.first_use("splay.misc", "time").is_some() {
        return;
    }
    let (mut first_use, mut has_milliseconds) = (None, false);
    each_expr(&view.chunk.body, |expr| match &expr.kind {
        ExprKind::Binary(Op::Arithmetic, left, right) => {
            has_milliseconds |= left.number() == Some(1000.0) || right.number() == Some(1000.0);
        }
        ExprKind::Call(call) => {
            let name = view.names.called_library_name(call);
            if let Some(name) = name.filter(|name| name == "os.time" || name == "os.clock") {
                first_use.get_or_insert((expr.at, name));
            }
        }
        _ => {}
    });
    let (at, message) = match first_use {
        Some((at, name)) if name == "os.clock" && view.program.runs_threads() => {
            (at, "`os.clock` gives CPU time on real sockets, so it stands still while the program waits")
        }
        Some((at, name)) if name == "os.time" && has_milliseconds => {
            (at, "`os.time` only counts whole seconds")
        }
        _ => return,
    };
    findings.push(Finding::new(at, FindingKind::Clock, message, "measure with `misc.time`"));
}
