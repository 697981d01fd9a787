//! Resolves expressions to modules and functions of libraries, as far as the source determines them: `local
//! rpc = require "splay.rpc"`, `splay.rpc`, the globals of `splay.base`.

use std::collections::HashMap;

use crate::tree::{Call, Chunk, Expr, ExprKind, Function, Local, Stat, StatKind, Visitor, walk_stat};

/// How a program refers to a module's table.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Module {
    /// `require "name"`.
    Required(String),
    /// A global that the program does not assign: `string`, `events`.
    Global(String),
}

impl Module {
    /// The module's name for `require`, also for the globals that `splay.base` sets.
    pub fn canonical(&self) -> String {
        match self {
            Module::Required(name) => name.clone(),
            Module::Global(name) if ["events", "log", "misc", "socket"].contains(&name.as_str()) => {
                format!("splay.{name}")
            }
            Module::Global(name) => name.clone(),
        }
    }

    /// The module's name in messages.
    pub fn shown(&self) -> &str {
        match self {
            Module::Required(name) => name.strip_prefix("splay.").unwrap_or(name),
            Module::Global(name) => name,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Meaning {
    /// A module's table.
    Module(Module),
    /// A member of a module.
    Member(Module, String),
}

/// Known values of variables.
#[derive(Debug, Default)]
pub struct Names {
    /// The value of each local variable that is never reassigned.
    locals: HashMap<Local, Expr>,
    /// The first value of each other local variable.
    first: HashMap<Local, Expr>,
    /// Values assigned to globals.
    globals: HashMap<String, Vec<Option<Expr>>>,
    /// Functions assigned to a variable or field, by its path.
    functions: HashMap<String, Vec<usize>>,
}

impl Names {
    /// Collects the values in a source.
    pub fn of(chunk: &Chunk) -> Names {
        let mut reader = Reader { chunk, names: Names::default() };
        super::tree::walk_block(&mut reader, &chunk.body);
        reader.names
    }

    /// The meaning of an expression, if it is certain.
    pub fn meaning(&self, expr: &Expr) -> Option<Meaning> {
        self.follow(expr, 8)
    }

    fn follow(&self, expr: &Expr, steps: usize) -> Option<Meaning> {
        let steps = steps.checked_sub(1)?;
        match &expr.bare().kind {
            ExprKind::Local(local) => self.follow(self.locals.get(local)?, steps),
            ExprKind::Global(name) => match self.globals.get(name).map(Vec::as_slice) {
                None => Some(Meaning::Module(Module::Global(name.clone()))),
                // Follow `rpc = require "splay.rpc"`, but not `events = events`, which changes nothing.
                Some([Some(value)]) if value.global() != Some(name) => self.follow(value, steps),
                Some(_) => None,
            },
            ExprKind::Index(object, key) => {
                let key = key.text()?;
                match self.follow(object, steps)? {
                    Meaning::Module(Module::Global(name)) if name == "_G" => {
                        (!self.globals.contains_key(key))
                            .then(|| Meaning::Module(Module::Global(key.to_owned())))
                    }
                    Meaning::Module(Module::Global(name)) if name == "splay" => {
                        Some(Meaning::Module(Module::Required(format!("splay.{key}"))))
                    }
                    Meaning::Module(module) => Some(Meaning::Member(module, key.to_owned())),
                    Meaning::Member(..) => None,
                }
            }
            ExprKind::Call(call) => {
                let required = required(expr)?;
                let plain = self.follow(&call.callee, steps)?;
                (plain == Meaning::Module(Module::Global("require".to_owned())))
                    .then(|| Meaning::Module(Module::Required(required.to_owned())))
            }
            _ => None,
        }
    }

    /// Module and name of the library function that is called.
    pub fn member(&self, callee: &Expr) -> Option<(Module, String)> {
        match self.meaning(callee)? {
            Meaning::Member(module, name) => Some((module, name)),
            Meaning::Module(_) => None,
        }
    }

    /// The global of Lua that is called: `print`, also as `local print = print`.
    pub fn builtin(&self, callee: &Expr) -> Option<String> {
        match self.meaning(callee)? {
            Meaning::Module(Module::Global(name)) => Some(name),
            _ => None,
        }
    }

    /// The full name of a library's member or of one of Lua's globals: `splay.messages.send`, `print`.
    pub fn library_name(&self, expr: &Expr) -> Option<String> {
        Some(match self.meaning(expr)? {
            Meaning::Module(module) => module.canonical(),
            Meaning::Member(module, name) => format!("{}.{name}", module.canonical()),
        })
    }

    /// The [full name](Names::library_name) of the function that a call goes to. Only the log's functions are methods.
    pub fn called_library_name(&self, call: &Call) -> Option<String> {
        let name = self.library_name(&call.callee)?;
        match &call.method {
            None => Some(name),
            Some((method, _)) => (name == "splay.log").then(|| format!("{name}.{method}")),
        }
    }

    /// The iterator's name and the table in `for ... in pairs(t)` or `ipairs(t)`.
    pub fn iteration<'a>(&self, values: &'a [Expr]) -> Option<(String, &'a Expr)> {
        let [value] = values else { return None };
        let call = value.call()?;
        let iterator = self.called_library_name(call).filter(|name| name == "pairs" || name == "ipairs")?;
        Some((iterator, call.arguments.first()?))
    }

    /// Whether an expression is `messages.on`.
    pub fn is_handlers(&self, table: &Expr) -> bool {
        self.library_name(table).as_deref() == Some("splay.messages.on")
    }

    /// Whether an expression is a layer's table of handlers.
    pub fn is_handlers_of_layer(&self, table: &Expr) -> bool {
        let ExprKind::Index(layer, key) = &self.value(table).kind else { return false };
        let maker = self.value(layer).call().and_then(|call| self.member(&call.callee));
        key.text() == Some("on") && maker.is_some_and(|(module, _)| module.canonical() == "splay.layer")
    }

    /// The expression itself, or the value of the local variable that it names, if that never changes.
    pub fn value<'a>(&'a self, expr: &'a Expr) -> &'a Expr {
        match &expr.bare().kind {
            ExprKind::Local(local) => self.locals.get(local).map_or(expr.bare(), Expr::bare),
            _ => expr.bare(),
        }
    }

    /// The value with which a local variable is declared.
    pub fn first_value(&self, local: Local) -> Option<&Expr> {
        self.locals.get(&local).or_else(|| self.first.get(&local))
    }

    /// Whether a local variable holds a table that was created for it.
    pub fn is_fresh_table(&self, local: Local) -> bool {
        self.locals.get(&local).is_some_and(|value| matches!(value.kind, ExprKind::Table(_)))
    }

    /// Functions of this source that the callee may be.
    pub fn functions(&self, callee: &Expr) -> Vec<usize> {
        match &callee.bare().kind {
            ExprKind::Function(function) => vec![function.number],
            _ => path(callee).and_then(|path| self.functions.get(&path).cloned()).unwrap_or_default(),
        }
    }

    fn defines(&mut self, target: &Expr, value: Option<&Expr>) {
        if let (Some(path), Some(Expr { kind: ExprKind::Function(function), .. })) =
            (path(target), value.map(Expr::bare))
        {
            self.functions.entry(path).or_default().push(function.number);
        }
    }
}

/// The text in `require "text"` and `require("text")`, whatever `require` is.
pub fn required(expr: &Expr) -> Option<&str> {
    let call = expr.call()?;
    let [name] = &call.arguments[..] else { return None };
    let callee = &call.callee.bare().kind;
    (call.method.is_none() && matches!(callee, ExprKind::Global(name) if name == "require"))
        .then(|| name.text())
        .flatten()
}

/// A name for a variable or a chain of fields. Equal names mean the same storage. `None`: only known at run
/// time.
pub fn path(expr: &Expr) -> Option<String> {
    match &expr.bare().kind {
        ExprKind::Local(local) => Some(format!("local {local}")),
        ExprKind::Global(name) => Some(format!("global {name}")),
        ExprKind::Number(number) => Some(number.clone()),
        ExprKind::Index(object, key) => match key.text() {
            Some(key) => Some(format!("{}.{key}", path(object)?)),
            None => Some(format!("{}[{}]", path(object)?, path(key)?)),
        },
        _ => None,
    }
}

/// The local variable at the start of a chain of fields.
pub fn root(expr: &Expr) -> Option<Local> {
    match &expr.bare().kind {
        ExprKind::Local(local) => Some(*local),
        ExprKind::Index(object, _) => root(object),
        _ => None,
    }
}

struct Reader<'a> {
    chunk: &'a Chunk,
    names: Names,
}

impl Visitor for Reader<'_> {
    fn stat(&mut self, stat: &Stat) {
        match &stat.kind {
            StatKind::Local(locals, values) => {
                for (index, &local) in locals.iter().enumerate() {
                    let value = values.get(index);
                    self.names.defines(&variable(stat, local), value);
                    if let Some(value) = value {
                        let is_last = !self.chunk.locals[local].reassigned;
                        let values = if is_last { &mut self.names.locals } else { &mut self.names.first };
                        values.insert(local, value.clone());
                    }
                }
            }
            StatKind::LocalFunction(local, Function { number, .. }) => {
                let path = format!("local {local}");
                self.names.functions.entry(path).or_default().push(*number);
            }
            StatKind::Assign(targets, values) => {
                for (index, target) in targets.iter().enumerate() {
                    let value = values.get(index);
                    self.names.defines(target, value);
                    if let Some(name) = target.global() {
                        self.names.globals.entry(name.to_owned()).or_default().push(value.cloned());
                    }
                }
            }
            _ => {}
        }
        walk_stat(self, stat);
    }
}

fn variable(stat: &Stat, local: Local) -> Expr {
    Expr { at: stat.at, kind: ExprKind::Local(local) }
}
