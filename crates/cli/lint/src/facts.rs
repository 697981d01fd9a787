//! Collects the names that one source uses, without asking any library: globals read and assigned, modules
//! required, members of modules used.

use std::collections::{BTreeMap, BTreeSet};

use crate::kinds::Kinds;
use crate::names::{Meaning, Module, Names, required};
use crate::tree::{
    Call, Chunk, Expr, ExprKind, Function, Op, Position, Stat, StatKind, Visitor, walk_block, walk_expr,
    walk_stat, walk_target,
};
use crate::versions::{is_version_dependent, tells_version};

#[derive(Debug, Clone)]
pub struct Assigned {
    pub name: String,
    pub at: Position,
    pub in_function: bool,
    pub function: bool,
}

#[derive(Debug, Default)]
pub struct Facts {
    /// Globals that are read, with their places.
    pub reads: Vec<(String, Position)>,
    /// Globals that the source tests for existence.
    pub tested: BTreeSet<String>,
    /// Globals that it copies to a local variable of the same name, as in `local jit = jit or {}`.
    pub imported: BTreeSet<String>,
    pub assigned: Vec<Assigned>,
    /// Modules required by a plain `require "name"`, with the place of the name.
    pub requires: Vec<(String, Position)>,
    /// Members of modules that are used, with their places.
    pub members: Vec<(Module, String, Position)>,
    /// Places of names that only another version of Lua may need.
    pub optional: BTreeSet<Position>,
    /// Places of names that are used whenever the source is loaded: outside all functions and `if` statements.
    pub unconditional: BTreeSet<Position>,
    /// Members that the source assigns or tests for existence.
    pub own_members: BTreeSet<(String, String)>,
    /// The source runs code that we can't see, or assigns globals by computed names.
    pub dynamic: bool,
    /// The source changes `package.path` or a loader, or registers a module itself.
    pub own_path: bool,
    /// The source ends with `return`, so another file requires it.
    pub returns: bool,
    /// Names of all local variables.
    pub local_names: BTreeSet<String>,
    pub kinds: Kinds,
    /// Calls of library functions: canonical module name, function, places.
    pub calls: BTreeMap<(String, String), Vec<Position>>,
}

impl Facts {
    /// Collects the facts of a source.
    pub fn of(chunk: &Chunk, names: &Names) -> Facts {
        let facts = Facts {
            returns: matches!(chunk.body.last(), Some(Stat { kind: StatKind::Return(values), .. }) if !values.is_empty()),
            local_names: chunk.locals.iter().map(|local| local.name.clone()).collect(),
            kinds: Kinds::of(chunk, names),
            ..Facts::default()
        };
        let mut gatherer = Gatherer { chunk, names, facts, depth: 0, choices: 0, branches: 0 };
        walk_block(&mut gatherer, &chunk.body);
        gatherer.facts
    }

    pub fn assigns(&self, name: &str) -> bool {
        self.assigned.iter().any(|assigned| assigned.name == name)
    }

    /// The first place that mentions a module's member.
    pub fn first_use(&self, module: &str, member: &str) -> Option<Position> {
        self.members
            .iter()
            .find(|(owner, name, _)| name == member && owner.canonical() == module)
            .map(|(.., at)| *at)
    }

    /// The first call of a module's function.
    pub fn first_call(&self, module: &str, function: &str) -> Option<Position> {
        self.calls.get(&(module.to_owned(), function.to_owned())).and_then(|places| places.first().copied())
    }
}

struct Gatherer<'a> {
    chunk: &'a Chunk,
    names: &'a Names,
    facts: Facts,
    depth: usize,
    /// Nesting depth of code that depends on the version of Lua.
    choices: usize,
    /// Nesting depth of `if` statements, `and` and `or`.
    branches: usize,
}

impl Gatherer<'_> {
    /// Notes that an expression is tested for existence.
    fn tests(&mut self, expr: &Expr) {
        match &expr.bare().kind {
            ExprKind::Global(name) => {
                self.facts.tested.insert(name.clone());
            }
            ExprKind::Index(..) => {
                if let Some(Meaning::Member(module, name)) = self.names.meaning(expr) {
                    self.facts.own_members.insert((module.canonical(), name));
                }
            }
            ExprKind::Not(inner) => self.tests(inner),
            ExprKind::Binary(Op::And | Op::Or, a, b) => {
                self.tests(a);
                self.tests(b);
            }
            _ => {}
        }
    }

    /// Notes the place of a name.
    fn uses(&mut self, at: Position) {
        if self.choices > 0 {
            self.facts.optional.insert(at);
        } else if self.depth + self.branches == 0 {
            self.facts.unconditional.insert(at);
        }
    }

    /// Walks code that may not run. `is_choice`: that depends on the version of Lua.
    fn branch(&mut self, is_choice: bool, walk: impl FnOnce(&mut Self)) {
        let outer = (self.branches, self.choices);
        self.branches += 1;
        self.choices += usize::from(is_choice);
        walk(self);
        (self.branches, self.choices) = outer;
    }

    fn is_globals(&self, expr: &Expr) -> bool {
        self.names.meaning(expr) == Some(Meaning::Module(Module::Global("_G".to_owned())))
    }

    fn call(&mut self, call: &Call) {
        if let Some(method) = &call.method {
            if let Some(Meaning::Module(module)) = self.names.meaning(&call.callee) {
                self.uses(method.1);
                self.facts.members.push((module, method.0.clone(), method.1));
            }
            return;
        }
        if let Some((module, name)) = self.names.member(&call.callee) {
            let places = self.facts.calls.entry((module.canonical(), name)).or_default();
            places.push(call.callee.at);
        }
        let first = call.arguments.first();
        match self.names.builtin(&call.callee).as_deref() {
            Some("setfenv" | "module" | "loadstring" | "load" | "dofile" | "loadfile") => {
                self.facts.dynamic = true;
            }
            Some("setmetatable" | "rawset") if first.is_some_and(|table| self.is_globals(table)) => {
                self.facts.dynamic = true;
            }
            Some("type") => first.into_iter().for_each(|value| self.tests(value)),
            _ => {}
        }
    }
}

impl Visitor for Gatherer<'_> {
    fn function(&mut self, function: &Function) {
        self.depth += 1;
        walk_block(self, &function.body);
        self.depth -= 1;
    }

    fn stat(&mut self, stat: &Stat) {
        match &stat.kind {
            StatKind::While(condition, _) | StatKind::Repeat(_, condition) => self.tests(condition),
            StatKind::If(branches, _) => {
                branches.iter().for_each(|(condition, _)| self.tests(condition));
                let is_choice = branches.iter().any(|(condition, _)| tells_version(self.names, condition));
                return self.branch(is_choice, |gatherer| walk_stat(gatherer, stat));
            }
            StatKind::Local(locals, values) => {
                for (local, value) in locals.iter().zip(values) {
                    // After `local utf8 = utf8`, the program can test whether this version has it.
                    if value.global().is_some_and(is_version_dependent) {
                        self.facts.optional.insert(value.at);
                    }
                    let name = &self.chunk.locals[*local].name;
                    if matches!(&value.kind, ExprKind::Binary(_, left, _) if left.global() == Some(name)) {
                        self.facts.imported.insert(name.clone());
                    }
                }
            }
            StatKind::Assign(targets, values) => {
                for (index, target) in targets.iter().enumerate() {
                    if let ExprKind::Global(name) = &target.kind {
                        let value = values.get(index).map(|value| &value.bare().kind);
                        self.facts.assigned.push(Assigned {
                            name: name.clone(),
                            at: target.at,
                            in_function: self.depth > 0,
                            function: matches!(value, Some(ExprKind::Function(_))),
                        });
                    }
                }
            }
            _ => {}
        }
        walk_stat(self, stat);
    }

    fn target(&mut self, target: &Expr) {
        if let ExprKind::Index(object, key) = &target.kind {
            match (self.is_globals(object), key.text()) {
                (true, Some(name)) => self.facts.assigned.push(Assigned {
                    name: name.to_owned(),
                    at: target.at,
                    // `_G.name` always means a global.
                    in_function: false,
                    function: false,
                }),
                (true, None) => self.facts.dynamic = true,
                (false, _) => {}
            }
            // This covers `package.path = ...` as well as `package.preload.name = ...`.
            self.facts.own_path |= [target, &**object].into_iter().any(|part| {
                matches!(self.names.meaning(part), Some(Meaning::Member(Module::Global(name), _)) if name == "package")
            });
            if let Some(Meaning::Member(module, name)) = self.names.meaning(target) {
                self.facts.own_members.insert((module.canonical(), name));
            }
        }
        walk_target(self, target);
    }

    fn expr(&mut self, expr: &Expr) {
        match &expr.kind {
            ExprKind::Global(name) => {
                self.uses(expr.at);
                self.facts.reads.push((name.clone(), expr.at));
            }
            ExprKind::Index(object, key) => {
                if let (Some(Meaning::Module(module)), Some(name)) = (self.names.meaning(object), key.text())
                    && !self.is_globals(object)
                {
                    self.uses(expr.at);
                    self.facts.members.push((module, name.to_owned(), expr.at));
                }
            }
            ExprKind::Not(inner) => self.tests(inner),
            ExprKind::Binary(Op::And | Op::Or, left, right) => {
                self.tests(left);
                self.expr(left);
                return self.branch(tells_version(self.names, left), |gatherer| gatherer.expr(right));
            }
            ExprKind::Binary(Op::Equality, left, right) => {
                for (value, other) in [(left, right), (right, left)] {
                    if matches!(other.bare().kind, ExprKind::Nil) {
                        self.tests(value);
                    }
                }
            }
            ExprKind::Call(call) => {
                if let Some(module) = required(expr) {
                    self.uses(call.arguments[0].at);
                    self.facts.requires.push((module.to_owned(), call.arguments[0].at));
                }
                self.call(call);
            }
            _ => {}
        }
        walk_expr(self, expr);
    }
}
