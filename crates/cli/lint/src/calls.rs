//! Finds remote calls that nothing can answer, and waits outside of any thread.

use splay_model::similarity::most_similar;

use crate::names::Module;
use crate::tree::{Call, Expr, ExprKind, Function, Item, Visitor, walk_block, walk_expr};
use crate::{Finding, FindingKind, View};

/// Functions of `splay.events` that only a thread may call.
const THREADS_ONLY: [&str; 3] = ["sleep", "wait", "yield"];

/// Modules whose remote calls name a function.
pub const RPC_MODULES: [&str; 3] = ["splay.rpc", "splay.urpc", "splay.rpcq"];
const RPC_FUNCTIONS: [&str; 4] = ["call", "acall", "a_call", "ecall"];

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    walk_block(&mut Seeker { view, findings, depth: 0 }, &view.chunk.body);
}

pub fn is_remote_call(view: &View<'_>, call: &Call) -> bool {
    let is_remote = |(module, name): (Module, String)| {
        RPC_MODULES.contains(&module.canonical().as_str()) && RPC_FUNCTIONS.contains(&name.as_str())
    };
    call.method.is_none() && view.names.member(&call.callee).is_some_and(is_remote)
}

/// The literal name in a remote call, which is either `call(node, what)` or `call(ip, port, what)`.
pub fn remote_name<'a>(view: &View<'_>, call: &'a Call) -> Option<&'a Expr> {
    call.arguments.iter().skip(1).take(2).find_map(named).filter(|_| is_remote_call(view, call))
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
            self.findings.push(Finding::new(
                call.callee.at,
                FindingKind::WaitOutside,
                format!("`events.{function}` raises an error in the main chunk, which is not a thread"),
                "put it into `events.run(function() ... end)`",
            ));
        }
        if !is_remote_call(self.view, call) {
            return;
        }
        let Some(named) = remote_name(self.view, call) else { return };
        let text = named.text().unwrap_or_default();
        let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
        let name = &text[..end];
        let lacks_server = self.view.is_whole_program()
            && self.view.facts.first_use(&module.canonical(), "server").is_none();
        if lacks_server && self.view.facts.assigns(name) {
            let callee = self.view.callee_text(call);
            let module = callee.rsplit_once('.').map_or(module.shown(), |(variable, _)| variable);
            let message =
                format!("no node can answer this call, because the program never calls `{module}.server`");
            let hint = format!("start every node with `assert({module}.server(job.me))`");
            self.findings.push(Finding::new(call.callee.at, FindingKind::UnknownRemote, message, hint));
        }
        // A program without a server may be another program's client.
        let knows_own_nodes =
            ["me", "nodes"].iter().any(|field| self.view.facts.first_use("job", field).is_some());
        if !self.view.program.serves_calls() && !knows_own_nodes {
            return;
        }
        if name.is_empty() || name.starts_with(|c: char| c.is_ascii_digit()) || self.view.is_defined(name) {
            return;
        }
        // A layer serves its functions as `LAYER.NAME`, without a global.
        if text[end..].starts_with('.')
            && self.view.program.libraries().any(|library| library == "splay.layer")
        {
            return;
        }
        let hint = if self.view.facts.local_names.contains(name) {
            Some(format!("`{name}` is local, but a remote function must be global"))
        } else {
            most_similar(name, self.view.program.globals()).map(|name| format!("did you mean `{name}`?"))
        };
        let message = format!("no function `{name}` in this file or the modules it requires");
        self.findings.push(Finding::with_optional_hint(named.at, FindingKind::UnknownRemote, message, hint));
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
