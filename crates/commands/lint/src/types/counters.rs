//! Finds the places that see a counter's initial value, because they read it before it's incremented.

use std::collections::HashSet;

use crate::names::path;
use crate::tree::{Expr, ExprKind, Op, Stat, StatKind, each_expr};

/// The reads of `n` that precede `n = n + 1` in this block.
pub fn reads_before_increment(block: &[Stat]) -> HashSet<*const Expr> {
    let mut reads = HashSet::new();
    let mut counters = HashSet::new();
    for (index, stat) in block.iter().enumerate() {
        let Some(counter) = incremented(stat).filter(|counter| counters.insert(counter.clone())) else {
            continue;
        };
        // An earlier function may well run after the increment.
        for earlier in block[..index].iter().filter(|stat| !defines_function(stat)) {
            each_expr(std::slice::from_ref(earlier), |expr| {
                if path(expr).as_ref() == Some(&counter) {
                    reads.insert(std::ptr::from_ref(expr));
                }
            });
        }
    }
    reads
}

fn incremented(stat: &Stat) -> Option<String> {
    let StatKind::Assign(targets, values) = &stat.kind else { return None };
    let ExprKind::Binary(Op::Add, counter, step) = &values.first()?.kind else { return None };
    path(&targets[0]).filter(|target| step.number() == Some(1.0) && path(counter).as_ref() == Some(target))
}

fn defines_function(stat: &Stat) -> bool {
    let mut is_found = matches!(stat.kind, StatKind::LocalFunction(..));
    each_expr(std::slice::from_ref(stat), |expr| is_found |= matches!(expr.kind, ExprKind::Function(_)));
    is_found
}
