//! Finds a forgotten `local` where it changes the result: a function keeps a working value in a global, and another call of
//! the same function can overwrite it in the meantime.

use std::collections::{BTreeMap, HashSet};

use crate::tree::{
    Expr, ExprKind, Function, Position, Stat, StatKind, Visitor, walk_block, walk_expr, walk_stat,
};
use crate::waits::{may_wait, waiting};
use crate::{Finding, FindingKind, View};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    let is_suspect = |name: &str| !view.program.declares(name) && !view.runtime.globals.contains(name);
    if !view.is_whole_program() || !view.facts.assigned.iter().any(|assigned| is_suspect(&assigned.name)) {
        return;
    }
    let mut seeker =
        Seeker { view, waiting: waiting(view), function: 0, has_parameters: false, globals: BTreeMap::new() };
    walk_block(&mut seeker, &view.chunk.body);
    for (name, usage) in
        seeker.globals.iter().filter(|(name, usage)| usage.is_exposed && usage.is_scratch && is_suspect(name))
    {
        let message = format!(
            "`{name}` is a global, so another call of this function can overwrite it before this one is done with it"
        );
        findings.push(Finding::new(
            usage.at,
            FindingKind::SharedGlobal,
            message,
            format!("write `local {name}`"),
        ));
    }
}

struct Usage {
    /// Its first mention, and the function around it.
    at: Position,
    function: usize,
    /// Only that function mentions it, and starts by assigning it.
    is_scratch: bool,
    /// The function has waited or called itself since the last assignment.
    is_stale: bool,
    /// The function has read it while it was stale.
    is_exposed: bool,
}

struct Seeker<'a> {
    view: &'a View<'a>,
    waiting: HashSet<usize>,
    function: usize,
    /// A function without parameters, such as `main`, usually runs only once at a time.
    has_parameters: bool,
    globals: BTreeMap<String, Usage>,
}

impl Seeker<'_> {
    fn mention(&mut self, name: &str, at: Position, is_assignment: bool) {
        let function = self.function;
        let first = Usage {
            at,
            function,
            is_scratch: is_assignment && self.has_parameters,
            is_stale: false,
            is_exposed: false,
        };
        let usage = self.globals.entry(name.to_owned()).or_insert(first);
        usage.is_scratch &= usage.function == function;
        usage.is_stale &= !is_assignment;
        usage.is_exposed |= usage.is_stale;
    }
}

impl Visitor for Seeker<'_> {
    fn function(&mut self, function: &Function) {
        let outer = (self.function, self.has_parameters);
        (self.function, self.has_parameters) = (function.number, !function.parameters.is_empty());
        walk_block(self, &function.body);
        (self.function, self.has_parameters) = outer;
    }

    fn stat(&mut self, stat: &Stat) {
        walk_stat(self, stat);
        if let StatKind::Assign(targets, _) = &stat.kind {
            for target in targets {
                target.global().into_iter().for_each(|name| self.mention(name, target.at, true));
            }
        }
    }

    fn expr(&mut self, expr: &Expr) {
        walk_expr(self, expr);
        match &expr.kind {
            ExprKind::Global(name) => self.mention(name, expr.at, false),
            ExprKind::Call(call) => {
                let is_recursive = self.view.names.functions(&call.callee).contains(&self.function);
                if is_recursive || may_wait(self.view.names, &self.waiting, call) {
                    self.globals
                        .values_mut()
                        .for_each(|usage| usage.is_stale |= usage.function == self.function);
                }
            }
            _ => {}
        }
    }
}
