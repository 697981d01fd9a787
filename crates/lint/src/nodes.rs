//! Finds node values of `splay.messages` that a program takes for tables.

use std::collections::HashSet;

use crate::tree::{Expr, ExprKind, Local, Op, Stat, StatKind, Visitor, walk_block, walk_expr, walk_stat};
use crate::{Finding, FindingKind, View};

/// The two forms of a node, which are never equal.
#[derive(Clone, Copy, PartialEq)]
enum Form {
    Value,
    Table,
}

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    walk_block(&mut Seeker { view, findings, senders: HashSet::new() }, &view.chunk.body);
}

struct Seeker<'a> {
    view: &'a View<'a>,
    findings: &'a mut Vec<Finding>,
    /// The first parameters of handlers.
    senders: HashSet<Local>,
}

impl Seeker<'_> {
    /// The origin of a value, such as `job.me`, or `splay.groups.nodes()` for the result of a call.
    fn origin(&self, expr: &Expr) -> Option<String> {
        let value = self.view.names.value(expr);
        let (member, ending) = value.call().map_or((value, ""), |call| (&call.callee, "()"));
        let (module, name) = self.view.names.member(member)?;
        Some(format!("{}.{name}{ending}", module.canonical()))
    }

    fn is_sender(&self, expr: &Expr) -> bool {
        matches!(&expr.bare().kind, ExprKind::Local(local) if self.senders.contains(local))
    }

    fn form(&self, expr: &Expr) -> Option<Form> {
        match &self.view.names.value(expr).kind {
            _ if self.is_sender(expr) => Some(Form::Value),
            ExprKind::Index(list, key) if key.text().is_none() => match self.origin(list)?.as_str() {
                "splay.messages.nodes()" | "splay.groups.members()" => Some(Form::Value),
                "job.nodes" | "job.nodes()" | "job.get_live_nodes()" => Some(Form::Table),
                "splay.groups.nodes()" | "splay.nodes.random()" => Some(Form::Table),
                _ => None,
            },
            _ => match self.origin(expr)?.as_str() {
                "splay.messages.me()" | "splay.messages.node()" => Some(Form::Value),
                "job.me" | "job.first" | "splay.nodes.at()" => Some(Form::Table),
                _ => None,
            },
        }
    }

    fn report(&mut self, expr: &Expr, message: String, hint: &str) {
        self.findings.push(Finding {
            at: expr.at,
            code: FindingKind::NodeValue,
            message,
            hint: Some(hint.to_owned()),
        });
    }
}

impl Seeker<'_> {
    /// Whether an expression is the table `on` of a layer.
    fn is_of_layer(&self, table: &Expr) -> bool {
        let names = self.view.names;
        let ExprKind::Index(layer, key) = &names.value(table).kind else { return false };
        let maker = names.value(layer).call().and_then(|call| names.member(&call.callee));
        key.text() == Some("on") && maker.is_some_and(|(module, _)| module.canonical() == "splay.layer")
    }
}

impl Visitor for Seeker<'_> {
    fn stat(&mut self, stat: &Stat) {
        if let StatKind::Assign(targets, values) = &stat.kind {
            for (target, value) in targets.iter().zip(values) {
                if let (ExprKind::Index(table, _), ExprKind::Function(handler)) = (&target.kind, &value.kind)
                    && (self.origin(table).as_deref() == Some("splay.messages.on") || self.is_of_layer(table))
                {
                    let locals = &self.view.chunk.locals;
                    self.senders
                        .extend(handler.parameters.first().filter(|first| !locals[**first].reassigned));
                }
            }
        }
        walk_stat(self, stat);
    }

    fn expr(&mut self, expr: &Expr) {
        if let ExprKind::Binary(Op::Equality, left, right) = &expr.kind
            && self.form(left).zip(self.form(right)).is_some_and(|(left, right)| left != right)
        {
            let hint =
                "use `messages.me()`, `messages.nodes()`, `groups.members(name)` or `messages.node(table)`";
            self.report(expr, "a node value never equals a table with `ip` and `port`".to_owned(), hint);
        }
        if let ExprKind::Index(object, key) = &expr.kind
            && self.is_sender(object)
            && let Some(field) = key.text().filter(|field| !["ip", "port", "position"].contains(field))
        {
            let message = format!("the first parameter of a handler is the sender, which has no `{field}`");
            self.report(expr, message, "begin the parameters with `from`");
        }
        walk_expr(self, expr);
    }
}
