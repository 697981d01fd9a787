//! Finds loops that never wait: they block every thread of the instance and every instance of the worker.

use crate::names::path;
use crate::tree::{
    Call, Expr, ExprKind, Function, Op, Stat, StatKind, Visitor, each_expr, each_part, each_stat, walk_block,
    walk_expr, walk_stat,
};
use crate::{Finding, FindingKind, View};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    walk_block(&mut Seeker { view, findings }, &view.chunk.body);
}

struct Seeker<'a> {
    view: &'a View<'a>,
    findings: &'a mut Vec<Finding>,
}

impl Visitor for Seeker<'_> {
    fn expr(&mut self, expr: &Expr) {
        if let ExprKind::Call(call) = &expr.kind
            && self.view.names.called_library_name(call).as_deref() == Some("os.execute")
            && self.view.program.runs_threads()
            && call.arguments.first().is_some_and(is_sleep_command)
        {
            self.findings.push(Finding::new(
                expr.at,
                FindingKind::Blocks,
                "`os.execute` blocks every instance on this worker",
                "use `events.sleep(seconds)`",
            ));
        }
        walk_expr(self, expr);
    }

    fn stat(&mut self, stat: &Stat) {
        let (condition, body, goes_on) = match &stat.kind {
            StatKind::While(condition, body) => (condition, body, true),
            StatKind::Repeat(body, condition) => (condition, body, false),
            _ => return walk_stat(self, stat),
        };
        let is_spin = body.iter().all(|stat| only_sends(self.view, stat))
            && !matches!(condition.kind, ExprKind::Bool(_))
            && has_no_effect(self.view, condition);
        if self.is_busy(condition, body, goes_on) || is_spin {
            self.findings.push(Finding::new(
                stat.at,
                FindingKind::BusyLoop,
                "this loop never waits or exits, so no other thread can run",
                "call `events.sleep` or `events.yield` in it, or wait for an event",
            ));
        }
        walk_stat(self, stat);
    }
}

impl Seeker<'_> {
    fn is_busy(&self, condition: &Expr, body: &[Stat], goes_on: bool) -> bool {
        let mut properties = CodeProperties { view: self.view, ..CodeProperties::new(self.view) };
        walk_block(&mut properties, body);
        if properties.leaves {
            return false;
        }
        let inside = properties.assigned;
        let mut properties = CodeProperties::new(self.view);
        properties.expr(condition);
        if properties.leaves {
            return false;
        }
        match &condition.bare().kind {
            ExprKind::Bool(value) => *value == goes_on,
            ExprKind::Number(_) | ExprKind::Text(_) => goes_on,
            _ if properties.clock => {
                self.view.program.runs_threads() && properties.read.iter().all(|name| !inside.contains(name))
            }
            // The condition has only plain variables that the loop does not change.
            _ => {
                !properties.complex
                    && !properties.read.is_empty()
                    && properties.read.iter().all(|name| !inside.contains(name))
            }
        }
    }
}

/// Recognises `"sleep 5"` and `"sleep " .. seconds`.
fn is_sleep_command(command: &Expr) -> bool {
    match &command.kind {
        ExprKind::Binary(Op::Concat, start, _) => start.text() == Some("sleep "),
        _ => command
            .text()
            .and_then(|text| text.strip_prefix("sleep "))
            .is_some_and(|time| time.parse::<f64>().is_ok()),
    }
}

fn only_sends(view: &View<'_>, stat: &Stat) -> bool {
    let StatKind::Call(Expr { kind: ExprKind::Call(call), .. }) = &stat.kind else { return false };
    matches!(
        view.names.called_library_name(call).as_deref(),
        Some("splay.messages.send" | "splay.messages.broadcast")
    ) && call.arguments.iter().all(|argument| has_no_effect(view, argument))
}

/// Whether an expression calls only functions that inspect tables, directly or through a function of the source.
fn has_no_effect(view: &View<'_>, expr: &Expr) -> bool {
    let inspects = |call: &Call| {
        matches!(
            view.names.called_library_name(call).as_deref(),
            Some("pairs" | "ipairs" | "next" | "splay.misc.size" | "splay.messages.nodes")
        )
    };
    let is_private =
        |target: &Expr| matches!(target.kind, ExprKind::Local(local) if !view.chunk.locals[local].captured);
    let mut is_pure = true;
    each_part(expr, |part| {
        let Some(call) = part.call().filter(|call| !inspects(call)) else { return };
        let Some(function) = view.types.function(view.types.callee(call)) else {
            is_pure = false;
            return;
        };
        each_expr(&function.definition.body, |inner| is_pure &= inner.call().is_none_or(inspects));
        each_stat(&function.definition.body, |stat| {
            if let StatKind::Assign(targets, _) = &stat.kind {
                is_pure &= targets.iter().all(is_private);
            }
        });
    });
    is_pure
}

/// Properties of a piece of code.
struct CodeProperties<'a> {
    view: &'a View<'a>,
    /// It may wait, leave the loop, or call a function that may.
    leaves: bool,
    /// It reads the time.
    clock: bool,
    /// It depends on more than plain variables.
    complex: bool,
    read: Vec<String>,
    assigned: Vec<String>,
}

impl<'a> CodeProperties<'a> {
    fn new(view: &'a View<'a>) -> CodeProperties<'a> {
        CodeProperties {
            view,
            leaves: false,
            clock: false,
            complex: false,
            read: Vec::new(),
            assigned: Vec::new(),
        }
    }

    fn call(&mut self, call: &Call) {
        if call.method.is_some() {
            self.leaves = true;
        } else if let Some((module, name)) = self.view.names.member(&call.callee) {
            let module = module.canonical();
            match (module.as_str(), name.as_str()) {
                ("os", "time" | "clock" | "date")
                | ("splay.misc", "time" | "now" | "ctime")
                | ("socket" | "splay.socket", "gettime") => self.clock = true,
                ("string" | "table" | "math" | "bit", _) => {}
                _ => self.leaves = true,
            }
        } else if let Some(name) = self.view.names.builtin(&call.callee) {
            self.leaves |= !IMMEDIATE_FUNCTIONS.contains(&name.as_str());
        } else {
            self.leaves = true;
        }
    }
}

/// Functions of Lua that return at once.
const IMMEDIATE_FUNCTIONS: [&str; 14] = [
    "print",
    "tostring",
    "tonumber",
    "type",
    "pairs",
    "ipairs",
    "next",
    "select",
    "unpack",
    "rawget",
    "rawset",
    "rawequal",
    "getmetatable",
    "setmetatable",
];

impl Visitor for CodeProperties<'_> {
    fn function(&mut self, _: &Function) {}

    fn stat(&mut self, stat: &Stat) {
        match &stat.kind {
            StatKind::Break | StatKind::Return(_) | StatKind::Goto | StatKind::Label => self.leaves = true,
            StatKind::Assign(targets, _) => self.assigned.extend(targets.iter().filter_map(path)),
            _ => {}
        }
        walk_stat(self, stat);
    }

    fn expr(&mut self, expr: &Expr) {
        match &expr.kind {
            ExprKind::Call(call) => {
                self.complex = true;
                self.call(call);
                call.arguments.iter().for_each(|argument| self.expr(argument));
                return;
            }
            ExprKind::Index(..) | ExprKind::Length(_) | ExprKind::Dots => self.complex = true,
            ExprKind::Local(_) | ExprKind::Global(_) => self.read.extend(path(expr)),
            _ => {}
        }
        walk_expr(self, expr);
    }
}
