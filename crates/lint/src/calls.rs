//! Finds remote calls of undefined functions, programs that never start the scheduler, and waits outside of
//! it.

use splay_model::similarity::most_similar;

use crate::names::Module;
use crate::tree::{Call, Expr, ExprKind, Function, Item, Position, Visitor, walk_block, walk_expr};
use crate::{Facts, Finding, FindingKind, View};

/// Functions of `splay.events` that only a thread may call.
const THREADS_ONLY: [&str; 3] = ["sleep", "wait", "yield"];

/// Modules whose remote calls name a function.
pub const RPC_MODULES: [&str; 3] = ["splay.rpc", "splay.urpc", "splay.rpcq"];
const RPC_FUNCTIONS: [&str; 4] = ["call", "acall", "a_call", "ecall"];

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    walk_block(&mut Seeker { view, findings, depth: 0 }, &view.chunk.body);
    never_run(view, findings);
}

/// Whether a source starts the scheduler.
pub fn runs_threads(facts: &Facts) -> bool {
    let starts = |(module, member, _): &(Module, String, Position)| {
        ["run", "loop"].contains(&member.as_str()) && module.canonical() == "splay.events"
    };
    facts.members.iter().any(starts) || facts.first_call("splay.test", "run").is_some()
}

/// Finds threads that never run, because the instance ends with its main chunk.
fn never_run(view: &View<'_>, findings: &mut Vec<Finding>) {
    let facts = view.facts;
    if facts.returns || view.program.runs_threads() || view.program.is_dynamic() {
        return;
    }
    let starters = [("splay.events", "thread"), ("splay.events", "periodic")];
    let servers = RPC_MODULES.map(|module| (module, "server"));
    let first = starters
        .into_iter()
        .chain(servers)
        .filter_map(|(module, name)| Some((facts.first_call(module, name)?, module, name)))
        .min();
    if let Some((at, module, name)) = first {
        let module = Module::Required(module.to_owned());
        findings.push(Finding {
            at,
            code: FindingKind::NoEventsRun,
            message: format!(
                "`{}.{name}` in a program that never calls `events.run`: its threads never run",
                module.shown()
            ),
            hint: Some("put it into `events.run(function() ... end)`".to_owned()),
        });
    }
}

struct Seeker<'a> {
    view: &'a View<'a>,
    findings: &'a mut Vec<Finding>,
    /// Nesting depth of functions at the current code.
    depth: usize,
}

impl Visitor for Seeker<'_> {
    fn function(&mut self, function: &Function) {
        self.depth += 1;
        walk_block(self, &function.body);
        self.depth -= 1;
    }

    fn expr(&mut self, expr: &Expr) {
        if let ExprKind::Call(call) = &expr.kind {
            self.call(call);
        }
        walk_expr(self, expr);
    }
}

impl Seeker<'_> {
    fn call(&mut self, call: &Call) {
        let Some((module, function)) = self.view.names.member(&call.callee) else { return };
        // A thread may load a module.
        let main = self.depth == 0 && !self.view.facts.returns;
        if main && module.canonical() == "splay.events" && THREADS_ONLY.contains(&function.as_str()) {
            self.findings.push(Finding {
                at: call.callee.at,
                code: FindingKind::WaitOutside,
                message: format!(
                    "`events.{function}` raises an error in the main chunk, which is not a thread"
                ),
                hint: Some("put it into `events.run(function() ... end)`".to_owned()),
            });
        }
        let remote =
            RPC_MODULES.contains(&module.canonical().as_str()) && RPC_FUNCTIONS.contains(&function.as_str());
        if !remote || call.method.is_some() || self.view.program.is_dynamic() {
            return;
        }
        // Either `call(node, what)` or `call(ip, port, what)`.
        let Some(named) = call.arguments.iter().skip(1).take(2).find_map(named) else { return };
        let text = named.text().unwrap_or_default();
        let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
        let name = &text[..end];
        if name.is_empty() || name.starts_with(|c: char| c.is_ascii_digit()) || self.view.is_defined(name) {
            return;
        }
        let functions = self.view.program.globals();
        let hint =
            most_similar(name, functions).map(|name| format!("did you mean `{name}`?")).or_else(|| {
                let local = self.view.facts.local_names.contains(name);
                local.then(|| format!("`{name}` is a local: a remote function has to be global"))
            });
        let message = format!("no function `{name}` in this file, nor in those it requires");
        self.findings.push(Finding { at: named.at, code: FindingKind::UnknownRemote, message, hint });
    }
}

/// The literal function name of a call: `"name"` or `{"name", ...}`.
fn named(what: &Expr) -> Option<&Expr> {
    match &what.bare().kind {
        ExprKind::Text(_) => Some(what),
        ExprKind::Table(items) => match items.first()? {
            Item::Positional(name) if name.text().is_some() => Some(name),
            _ => None,
        },
        _ => None,
    }
}
