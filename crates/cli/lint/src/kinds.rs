//! Finds messages of `splay.messages` whose kind has no handler.

use std::collections::BTreeSet;

use splay_model::similarity::most_similar;

use crate::names::{Meaning, Names};
use crate::tree::{
    Chunk, Expr, ExprKind, Position, Stat, StatKind, Visitor, walk_block, walk_expr, walk_stat, walk_target,
};
use crate::{Finding, FindingKind, View};

/// Stands among the handled kinds if a source may add any handler.
const ANY_KIND: &str = "*";

/// The kinds that a source names.
#[derive(Debug, Default)]
pub struct Kinds {
    pub handled: BTreeSet<String>,
    sent: Vec<(String, Position)>,
}

impl Kinds {
    pub fn of(chunk: &Chunk, names: &Names) -> Kinds {
        let mut gatherer = Gatherer { names, kinds: Kinds::default() };
        walk_block(&mut gatherer, &chunk.body);
        gatherer.kinds
    }
}

pub fn check(view: &View<'_>, findings: &mut Vec<Finding>) {
    let handled: Vec<&str> = view.program.handled_kinds().collect();
    // A program without handlers sends to other programs.
    if handled.is_empty() || handled.contains(&ANY_KIND) {
        return;
    }
    for (kind, at) in view.facts.kinds.sent.iter().filter(|(kind, _)| !handled.contains(&kind.as_str())) {
        findings.push(Finding::with_optional_hint(
            *at,
            FindingKind::UnknownKind,
            format!("no handler `on.{kind}` in this file or the modules it requires"),
            most_similar(kind, handled.iter().copied()).map(|kind| format!("did you mean `{kind}`?")),
        ));
    }
}

struct Gatherer<'a> {
    names: &'a Names,
    kinds: Kinds,
}

impl Gatherer<'_> {
    /// The expression, or the value of the local variable that it is.
    fn value<'a>(&'a self, expr: &'a Expr) -> &'a Expr {
        match expr.bare().kind {
            ExprKind::Local(local) => self.names.first_value(local).unwrap_or(expr).bare(),
            _ => expr.bare(),
        }
    }

    /// The name of a field of the module, or of its reliable links.
    fn member<'a>(&'a self, expr: &'a Expr) -> Option<&'a str> {
        let ExprKind::Index(object, key) = &self.value(expr).kind else { return None };
        let is_module = matches!(self.names.meaning(object), Some(Meaning::Module(module)) if module.canonical() == "splay.messages");
        let is_links = || {
            let callee = self.value(object).call().and_then(|call| self.names.member(&call.callee));
            callee.is_some_and(|(module, name)| module.canonical() == "splay.messages" && name == "reliable")
        };
        key.text().filter(|_| is_module || is_links())
    }

    /// Whether the expression may be the table of handlers.
    fn is_handlers(&self, expr: &Expr) -> bool {
        matches!(&self.value(expr).kind, ExprKind::Index(_, key) if key.text() == Some("on"))
    }
}

impl Visitor for Gatherer<'_> {
    fn stat(&mut self, stat: &Stat) {
        match &stat.kind {
            // The uses of `local on = messages.on` are followed.
            StatKind::Local(_, values) => {
                for value in values {
                    if !self.is_handlers(value) {
                        self.expr(value);
                    }
                }
            }
            _ => walk_stat(self, stat),
        }
    }

    fn target(&mut self, target: &Expr) {
        match &target.kind {
            ExprKind::Index(object, key) if self.is_handlers(object) => {
                self.kinds.handled.insert(key.text().unwrap_or(ANY_KIND).to_owned());
            }
            _ => walk_target(self, target),
        }
    }

    fn expr(&mut self, expr: &Expr) {
        match &expr.kind {
            ExprKind::Index(object, key) if self.is_handlers(object) => return self.expr(key),
            // Other code gets the table.
            _ if self.member(expr) == Some("on") => drop(self.kinds.handled.insert(ANY_KIND.to_owned())),
            ExprKind::Call(call) if matches!(self.member(&call.callee), Some("send" | "broadcast")) => {
                let kind = call.arguments.get(1).and_then(|kind| Some((kind.text()?.to_owned(), kind.at)));
                self.kinds.sent.extend(kind);
            }
            _ => {}
        }
        walk_expr(self, expr);
    }
}
