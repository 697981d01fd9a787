//! What the most common library functions return, and what they do with their arguments. All other functions count as unknown
//! code.

use super::inference::{ANYTHING, Inference, Values};
use super::{
    BOOLEAN, FUNCTION, NIL, NODE_TABLE, NODE_VALUE, NUMBER, POSITION, TEXT, Table, TypeSet, UNKNOWN, Value,
};
use crate::calls::RPC_MODULES;
use crate::tree::{Call, Expr, ExprKind, Item};

/// The result of a function that neither changes its arguments nor hands them back.
fn result_of_reader(module: &str, function: &str) -> Option<TypeSet> {
    Some(match (module, function) {
        ("", "print") | ("table", "sort") => NIL,
        ("", "tostring" | "type")
        | ("table", "concat")
        | ("splay.misc", "stringify")
        | ("splay.nodes", "name") => TEXT,
        ("string", "format" | "rep" | "sub" | "gsub" | "upper" | "lower" | "reverse" | "char") => TEXT,
        ("", "tonumber") => NUMBER | NIL,
        ("math", "floor" | "ceil" | "abs" | "min" | "max" | "sqrt" | "random")
        | ("splay.misc", "size" | "time") => NUMBER,
        ("splay.misc", "empty" | "equal" | "equals") | ("splay.nodes", "same") => BOOLEAN,
        ("splay.messages", "me" | "node") => NODE_VALUE,
        ("splay.nodes", "at") => NODE_TABLE | NIL,
        ("splay.check", function) if crate::checks::takes_condition(function) => UNKNOWN,
        ("splay.check", "expose")
        | ("splay.events", "run" | "thread" | "periodic")
        | ("splay.messages", "every" | "after")
        | ("splay.log", "print" | "debug" | "info" | "warning" | "error") => UNKNOWN,
        (_, "ping" | "server") if RPC_MODULES.contains(&module) => UNKNOWN,
        _ => return None,
    })
}

impl Inference<'_> {
    /// The value of a library's field, such as `job.me`.
    pub fn library_value(&mut self, expr: &Expr) -> Option<Value> {
        Some(match self.names.library_name(expr)?.as_str() {
            "job.me" => Value::of(NODE_TABLE),
            "job.first" => Value::of(NODE_TABLE | NIL),
            "job.position" => Value::of(POSITION),
            "job.total" => Value::of(NUMBER),
            "job.nodes" => self.new_list(expr, NODE_TABLE),
            "splay.messages.send" | "splay.messages.broadcast" | "splay.messages.reliable" => {
                // These can send messages from places that we don't see.
                self.state.has_untraced_messages = true;
                ANYTHING
            }
            name if RPC_MODULES
                .iter()
                .any(|module| name.strip_prefix(module).is_some_and(|member| member != ".settings")) =>
            {
                self.state.has_untraced_calls = true;
                ANYTHING
            }
            _ => return None,
        })
    }

    /// The result of a call, if it goes to one of the library functions that we know.
    pub fn library_call(&mut self, expr: &Expr, call: &Call, arguments: &Values) -> Option<Value> {
        let name = self.names.called_library_name(call)?;
        let (module, function) = name.rsplit_once('.').unwrap_or(("", &name));
        let first = arguments.get(0);
        let element = |inference: &Self| inference.read(first, |table| table.entries) | Value::of(NIL);
        Some(match (module, function) {
            ("", "assert") if arguments.listed.len() <= 2 => first.without_nil(),
            ("", "next" | "unpack") => {
                self.escape(self.read(first, |table| table.values() | table.keys));
                ANYTHING
            }
            ("table", "insert") => {
                self.append(first, arguments.get(arguments.listed.len().max(2) - 1));
                Value::of(NIL)
            }
            ("", "setmetatable") => {
                self.inherit(first, arguments.get(1));
                first
            }
            ("splay.misc", "dup") => first,
            ("splay.misc", "split") => self.new_list(expr, TEXT),
            (_, "call" | "acall" | "ecall") if RPC_MODULES.contains(&module) => {
                let result = self.call_remotely(call);
                self.state.has_untraced_calls |= result.is_none();
                result.filter(|_| function != "acall").unwrap_or(ANYTHING)
            }
            ("table", "remove") => element(self),
            ("splay.misc", "random_pick") if arguments.listed.len() == 1 => element(self),
            ("splay.misc", "random_pick" | "shuffle") => {
                let list = self.new_table(expr);
                self.append(list, self.read(first, Table::values));
                list
            }
            ("splay.messages", "nodes") | ("splay.groups", "members") => self.new_list(expr, NODE_VALUE),
            ("job", "nodes" | "get_live_nodes") | ("splay.groups", "nodes") | ("splay.nodes", "random") => {
                self.new_list(expr, NODE_TABLE)
            }
            ("splay.messages", "send" | "broadcast") => {
                self.deliver(call.arguments.get(1)?.text()?, arguments);
                Value::of(NIL)
            }
            _ => {
                let result = result_of_reader(module, function)?;
                self.pass_callbacks(arguments);
                Value::of(result)
            }
        })
    }

    pub fn string_method(&mut self, method: &str, arguments: &Values) -> Value {
        self.pass_callbacks(arguments);
        Value::of(result_of_reader("string", method).unwrap_or(UNKNOWN))
    }

    fn pass_callbacks(&mut self, arguments: &Values) {
        for argument in &arguments.listed {
            self.state.called_by_unknown_code |= argument.functions;
        }
    }

    fn new_list(&mut self, expr: &Expr, element: TypeSet) -> Value {
        let list = self.new_table(expr);
        self.append(list, Value::of(element));
        list
    }

    /// Passes the arguments of `rpc.call(node, { "name", ... })` to the global function, and returns its first result.
    fn call_remotely(&mut self, call: &Call) -> Option<Value> {
        let what = call.arguments.get(1)?;
        let parts: Vec<&Expr> = match &what.kind {
            ExprKind::Table(items) => items.iter().map(Item::positional).collect::<Option<_>>()?,
            _ => vec![what],
        };
        let (name, arguments) = parts.split_first()?;
        let name = name.text().filter(|name| self.is_private_global(name))?;
        let target = self.state.globals.get(name).copied().unwrap_or_default();
        let listed = arguments.iter().map(|argument| self.expr(argument).copied()).collect();
        let is_open_ended = arguments.last().is_some_and(|last| last.is_open_ended());
        let result = self.enter(target.functions, &Values { listed, is_open_ended });
        Some(if target.may_be(!(FUNCTION | NIL)) { ANYTHING } else { result.copied() | Value::of(NIL) })
    }

    /// Passes the arguments of `messages.send(node, kind, ...)` to the kind's handlers.
    fn deliver(&mut self, kind: &str, arguments: &Values) {
        let payload = &arguments.listed[2..];
        let handlers = self.state.messages.get(kind).copied().unwrap_or_default();
        let listed =
            [Value::of(NODE_VALUE)].into_iter().chain(payload.iter().map(|value| value.copied())).collect();
        self.enter(handlers, &Values { listed, is_open_ended: arguments.is_open_ended });
    }
}
