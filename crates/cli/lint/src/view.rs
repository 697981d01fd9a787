//! Everything that a check knows about the source that it examines.

use std::collections::BTreeSet;

use crate::names::Names;
use crate::tree::{Call, Chunk, Expr, ExprKind, StatKind};
use crate::types::{Types, Visibility, infer};
use crate::{Facts, RuntimeNames, Surroundings, is_library};

/// Libraries of SPLAY that never start servers, make calls or send messages unless the program tells them to.
const PASSIVE_LIBRARIES: [&str; 15] = [
    "base", "check", "cli", "events", "groups", "log", "measure", "messages", "misc", "nodes", "rpc", "rpcq",
    "stats", "urpc", "utils",
];

pub struct View<'a> {
    pub chunk: &'a Chunk,
    pub names: &'a Names,
    pub facts: &'a Facts,
    /// All files of the program, this one among them.
    pub program: &'a Surroundings<'a>,
    pub runtime: &'a RuntimeNames,
    pub types: Types,
}

impl<'a> View<'a> {
    pub fn new(
        chunk: &'a Chunk,
        names: &'a Names,
        facts: &'a Facts,
        program: &'a Surroundings<'a>,
        runtime: &'a RuntimeNames,
    ) -> View<'a> {
        let view = View { chunk, names, facts, program, runtime, types: Types::default() };
        View { types: infer(chunk, names, &view.visibility()), ..view }
    }

    fn visibility(&self) -> Visibility<'a> {
        let is_alone = self.is_only_file() && self.facts.reads.iter().all(|(name, _)| name != "_G");
        let mut initialised = BTreeSet::new();
        for stat in &self.chunk.body {
            if let StatKind::Assign(targets, _) = &stat.kind {
                initialised.extend(targets.iter().filter_map(Expr::global));
            }
        }
        let globals = self.facts.assigned.iter().map(|assigned| assigned.name.as_str());
        let private = globals.filter(|name| is_alone && !self.runtime.globals.contains(*name));
        Visibility {
            private_globals: private.map(|name| (name, initialised.contains(name))).collect(),
            makes_all_calls: self.is_whole_program(),
            sends_all_messages: self.is_only_file(),
        }
    }

    /// Whether this is a program, rather than a module or a service's script, and the user has written no other part of it.
    fn is_only_file(&self) -> bool {
        self.program.file_count() == 1
            && !self.facts.returns
            && !self.facts.dynamic
            && self.runtime.scripts.is_none()
    }

    /// Whether nothing happens in the program unless this source asks for it.
    pub fn is_whole_program(&self) -> bool {
        let is_passive = |name: &str| {
            name.strip_prefix("splay.")
                .map_or_else(|| is_library(name), |name| PASSIVE_LIBRARIES.contains(&name))
        };
        self.is_only_file() && self.facts.requires.iter().all(|(name, _)| is_passive(name))
    }

    pub fn is_defined(&self, name: &str) -> bool {
        // `require` makes these globals, as luacrypto, JSON4Lua and LuaSocket do.
        let is_required = || {
            matches!(name, "crypto" | "json" | "socket")
                && self
                    .program
                    .libraries()
                    .any(|library| library == name || (name, library) == ("socket", "socket.core"))
        };
        self.runtime.globals.contains(name) || self.program.assigns(name) || is_required()
    }

    /// A variable or a chain of fields, as written.
    pub fn text_of(&self, expr: &Expr) -> Option<String> {
        match &expr.bare().kind {
            ExprKind::Local(local) => Some(self.chunk.locals[*local].name.clone()),
            ExprKind::Global(name) => Some(name.clone()),
            ExprKind::Number(number) => Some(number.clone()),
            ExprKind::Index(object, key) => match key.text() {
                Some(key) => Some(format!("{}.{key}", self.text_of(object)?)),
                None => Some(format!("{}[{}]", self.text_of(object)?, self.text_of(key)?)),
            },
            _ => None,
        }
    }

    /// Names an expression in a message.
    pub fn subject(&self, expr: &Expr) -> String {
        let text = match &expr.bare().kind {
            ExprKind::Length(inner) => self.text_of(inner).map(|text| format!("#{text}")),
            ExprKind::Call(call) => Some(format!("{}()", self.callee_text(call))),
            _ => self.text_of(expr),
        };
        text.map_or_else(|| "this value".to_owned(), |text| format!("`{text}`"))
    }

    /// The function that a call goes to, as written.
    pub fn callee_text(&self, call: &Call) -> String {
        let callee = self.text_of(&call.callee).unwrap_or_else(|| "(...)".to_owned());
        match &call.method {
            Some((method, _)) => format!("{callee}:{method}"),
            None => callee,
        }
    }
}
