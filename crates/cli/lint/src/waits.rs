//! Finds values that are read before a wait and written after it: changes by other threads in between are
//! lost. In `t[#t + 1] = f()`, Lua reads the index before it calls `f`; the same holds for `x` in `x = x +
//! f()`, unless it is a local variable of the function itself.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};

use splay_reference::catalogue::{entries, select};

use crate::calls::RPC_MODULES;
use crate::names::{Module, Names, path, root};
use crate::tree::{
    Call, Expr, ExprKind, Function, Item, Op, Stat, StatKind, Visitor, walk_block, walk_expr, walk_stat,
};
use crate::{Finding, FindingKind, View};

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    let mut seeker = Seeker { view, waiting: waiting(view), findings, function: 0 };
    walk_block(&mut seeker, &view.chunk.body);
}

/// The functions of a library that may suspend the calling thread.
fn waiting_functions(module: &str) -> Vec<String> {
    let documentation = select(&|name| name == module);
    let annotated =
        entries(&documentation).filter(|(_, entry)| entry.waits).map(|(_, entry)| entry.name.as_str());
    let others: &[&str] = match module {
        "coroutine" => &["yield"],
        _ if RPC_MODULES.contains(&module) => &["call", "acall", "a_call", "ecall", "ping"],
        _ => &[],
    };
    annotated.chain(others.iter().copied()).map(str::to_owned).collect()
}

/// Reading the documentation of every library would take longer than a small simulation, so each is read on first use.
fn is_waiting_function(module: String, name: &str) -> bool {
    thread_local!(static BY_MODULE: RefCell<HashMap<String, Vec<String>>> = RefCell::default());
    BY_MODULE.with_borrow_mut(|known| {
        known
            .entry(module)
            .or_insert_with_key(|module| waiting_functions(module))
            .iter()
            .any(|one| one == name)
    })
}

/// Whether the called function may wait because its argument does: `pcall(f, ...)`.
fn waits_for_argument(names: &Names, call: &Call) -> bool {
    call.method.is_none()
        && matches!(names.builtin(&call.callee).as_deref(), Some("pcall" | "xpcall" | "coxpcall"))
}

/// Functions of the source that may wait.
fn waiting(view: &View<'_>) -> HashSet<usize> {
    let mut calls =
        Calls { names: view.names, function: 0, callees: HashMap::new(), waiting: HashSet::new() };
    walk_block(&mut calls, &view.chunk.body);
    let Calls { callees, mut waiting, .. } = calls;
    loop {
        let before = waiting.len();
        for (function, callees) in &callees {
            if callees.iter().any(|callee| waiting.contains(callee)) {
                waiting.insert(*function);
            }
        }
        if waiting.len() == before {
            return waiting;
        }
    }
}

/// `waiting` is the result of [`waiting`].
fn may_wait(names: &Names, waiting: &HashSet<usize>, call: &Call) -> bool {
    match called(names, call) {
        Callee::Waits => true,
        Callee::Own(functions) => functions.iter().any(|function| waiting.contains(function)),
    }
}

/// The call graph of the source.
struct Calls<'a> {
    names: &'a Names,
    function: usize,
    callees: HashMap<usize, Vec<usize>>,
    waiting: HashSet<usize>,
}

impl Visitor for Calls<'_> {
    fn function(&mut self, function: &Function) {
        let outer = std::mem::replace(&mut self.function, function.number);
        walk_block(self, &function.body);
        self.function = outer;
    }

    fn expr(&mut self, expr: &Expr) {
        if let ExprKind::Call(call) = &expr.kind {
            match called(self.names, call) {
                Callee::Waits => {
                    self.waiting.insert(self.function);
                }
                Callee::Own(functions) => {
                    self.callees.entry(self.function).or_default().extend(functions);
                }
            }
        }
        walk_expr(self, expr);
    }
}

enum Callee {
    Waits,
    Own(Vec<usize>),
}

fn called(names: &Names, call: &Call) -> Callee {
    let callee = match waits_for_argument(names, call).then(|| call.arguments.first()).flatten() {
        Some(function) => function,
        None => &call.callee,
    };
    if let Some((name, _)) = &call.method {
        // For `M:f()` the function is known if `M` is one table of the source.
        let key = Expr { at: callee.at, kind: ExprKind::Text(name.clone()) };
        let field = ExprKind::Index(Box::new(callee.clone()), Box::new(key));
        return Callee::Own(names.functions(&Expr { at: callee.at, kind: field }));
    }
    match names.member(callee) {
        Some((module, name)) if is_waiting_function(module.canonical(), &name) => Callee::Waits,
        _ => Callee::Own(names.functions(callee)),
    }
}

/// The effect of evaluating an expression on one variable or field.
#[derive(Debug, Default, Clone)]
struct Effect {
    /// The evaluation reads it.
    reads: bool,
    /// The first call that may wait, as written.
    waits: Option<String>,
    /// The evaluation reads it, and then waits in this call.
    torn: Option<String>,
}

struct Seeker<'a> {
    view: &'a View<'a>,
    waiting: HashSet<usize>,
    findings: &'a mut Vec<Finding>,
    function: usize,
}

impl Seeker<'_> {
    /// Combines operands in their order of evaluation.
    fn sequence<'e>(&self, place: &str, operands: impl Iterator<Item = &'e Expr>) -> Effect {
        let mut whole = Effect::default();
        for operand in operands {
            let part = self.effect(place, operand);
            if whole.reads && part.waits.is_some() && whole.torn.is_none() {
                whole.torn = part.waits.clone();
            }
            whole.torn = whole.torn.or(part.torn);
            whole.waits = whole.waits.or(part.waits);
            whole.reads |= part.reads;
        }
        whole
    }

    fn effect(&self, place: &str, expr: &Expr) -> Effect {
        if path(expr).as_deref() == Some(place) {
            return Effect { reads: true, ..Effect::default() };
        }
        match &expr.kind {
            ExprKind::Paren(inner)
            | ExprKind::Unary(inner)
            | ExprKind::Not(inner)
            | ExprKind::Length(inner) => self.effect(place, inner),
            // The left side is evaluated first; its value is used only if the right side is not evaluated.
            ExprKind::Binary(Op::And | Op::Or, left, right) => {
                let (left, right) = (self.effect(place, left), self.effect(place, right));
                Effect {
                    reads: left.reads || right.reads,
                    waits: left.waits.or(right.waits),
                    torn: left.torn.or(right.torn),
                }
            }
            ExprKind::Binary(_, left, right) => self.sequence(place, [&**left, right].into_iter()),
            ExprKind::Index(object, key) => self.sequence(place, [&**object, key].into_iter()),
            ExprKind::Call(call) => {
                let mut effect = self.sequence(place, call.arguments.iter());
                if effect.waits.is_none() && may_wait(self.view.names, &self.waiting, call) {
                    effect.waits = Some(self.view.callee_text(call));
                }
                effect
            }
            ExprKind::Table(items) => self.sequence(
                place,
                items.iter().flat_map(|item| match item {
                    Item::Positional(value) | Item::Named(_, value) => vec![value],
                    Item::Keyed(key, value) => vec![key, value],
                }),
            ),
            _ => Effect::default(),
        }
    }

    /// Whether no other thread can access the target: a local variable of the function itself, or a new table
    /// in one that no other function uses. (`x + f()` reads a local variable after the call.)
    fn is_private(&self, target: &Expr) -> bool {
        let Some(local) = root(target) else { return false };
        let info = &self.view.chunk.locals[local];
        info.function == self.function
            && (matches!(target.kind, ExprKind::Local(_))
                || (!info.captured && self.view.names.is_fresh_table(local)))
    }

    fn assignment(&mut self, target: &Expr, value: &Expr) {
        let private = self.is_private(target);
        if let ExprKind::Index(_, key) = &target.kind {
            let waits = self.effect("", value).waits.filter(|_| !private);
            let mut measure = Measured::default();
            measure.expr(key);
            if let (Some(table), Some(call)) = (measure.shown(self.view), waits) {
                let message = format!(
                    "the index `#{table}` is read before the call to `{call}`, which may wait, so an entry that another thread \
                     adds in the meantime is overwritten"
                );
                let hint = format!("write `local value = {call}(...)` first, then assign it");
                self.findings.push(Finding::new(target.at, FindingKind::TornUpdate, message, hint));
                return;
            }
            if let Some(table) = measure.0.first().filter(|table| removes(self.view.names, table, value)) {
                let shown = self.view.text_of(table).unwrap_or_else(|| "t".to_owned());
                self.findings.push(Finding::new(
                    target.at,
                    FindingKind::StaleIndex,
                    format!("the index `#{shown}` is read before `table.remove` makes the table shorter"),
                    "write `local value = table.remove(...)` first, then assign it",
                ));
                return;
            }
        }
        let Some(place) = path(target).filter(|_| !private) else { return };
        if let Some(call) = self.effect(&place, value).torn {
            let shown = self.view.text_of(target).unwrap_or_else(|| "this".to_owned());
            self.findings.push(Finding::new(
                target.at,
                FindingKind::TornUpdate,
                format!(
                    "`{shown}` is read before the call to `{call}`, which may wait, so a change that another thread makes \
                     in the meantime is lost"
                ),
                format!("write `local value = {call}(...)` first, then use it"),
            ));
        }
    }
}

/// Tables measured with `#`.
#[derive(Default)]
struct Measured(Vec<Expr>);

impl Measured {
    fn shown(&self, view: &View<'_>) -> Option<String> {
        self.0.first().map(|table| view.text_of(table).unwrap_or_else(|| "t".to_owned()))
    }
}

impl Visitor for Measured {
    fn function(&mut self, _: &Function) {}

    fn expr(&mut self, expr: &Expr) {
        if let ExprKind::Length(table) = &expr.kind {
            self.0.push((**table).clone());
        }
        walk_expr(self, expr);
    }
}

/// Whether the value calls `table.remove` on this table.
fn removes(names: &Names, table: &Expr, value: &Expr) -> bool {
    struct RemovalSearch<'a>(&'a Names, String, bool);
    impl Visitor for RemovalSearch<'_> {
        fn function(&mut self, _: &Function) {}
        fn expr(&mut self, expr: &Expr) {
            if let ExprKind::Call(call) = &expr.kind {
                let remove = (Module::Global("table".to_owned()), "remove".to_owned());
                self.2 |= self.0.member(&call.callee) == Some(remove)
                    && call.arguments.first().and_then(path).as_deref() == Some(&self.1);
            }
            walk_expr(self, expr);
        }
    }
    let Some(table) = path(table) else { return false };
    let mut search = RemovalSearch(names, table, false);
    search.expr(value);
    search.2
}

impl Visitor for Seeker<'_> {
    fn function(&mut self, function: &Function) {
        let outer = std::mem::replace(&mut self.function, function.number);
        walk_block(self, &function.body);
        self.function = outer;
    }

    fn stat(&mut self, stat: &Stat) {
        if let StatKind::Assign(targets, values) = &stat.kind
            && let ([target], [value]) = (&targets[..], &values[..])
        {
            self.assignment(target, value);
        }
        walk_stat(self, stat);
    }
}
