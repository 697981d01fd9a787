//! Follows values through variables, tables, calls and messages, by walking the source until nothing new turns up.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::{
    BOOLEAN, FUNCTION, MAX_MEMBERS, Members, NIL, NODE_VALUE, NUMBER, OwnFunction, TABLE, TEXT, Table, Types,
    UNKNOWN, Value, members,
};
use crate::names::Names;
use crate::tree::{Call, Chunk, Expr, ExprKind, Function, Local, Op, Stat, StatKind};

/// Real programs need fewer than ten passes. If a source needs more than this, we give up on it.
const MAX_PASSES: usize = 24;

pub(super) const ANYTHING: Value = Value::of(UNKNOWN);

/// What code outside the source can reach.
#[derive(Debug)]
pub struct Visibility<'a> {
    /// The globals that only this source assigns and reads, and whether each gets a value at the top level.
    pub private_globals: BTreeMap<&'a str, bool>,
    /// No other part of the program makes remote calls.
    pub makes_all_calls: bool,
    /// No other file of the program sends messages.
    pub sends_all_messages: bool,
}

/// Everything that grows from one pass to the next.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct State {
    locals: Vec<Value>,
    pub globals: BTreeMap<String, Value>,
    pub tables: Vec<Table>,
    /// The first result of each function.
    results: BTreeMap<usize, Value>,
    /// The handlers of each kind of message.
    pub messages: BTreeMap<String, Members>,
    /// Some messages can't be traced to their handlers.
    pub has_untraced_messages: bool,
    /// The same for remote calls, which can reach any global function.
    pub has_untraced_calls: bool,
    /// The tables and functions that unknown code can reach.
    escaped: Value,
    called: Members,
    pub called_by_unknown_code: Members,
    handlers: Members,
}

pub(super) struct Inference<'a> {
    pub names: &'a Names,
    visibility: &'a Visibility<'a>,
    pub state: State,
    pub types: Types,
    /// The table that an expression creates.
    pub sites: HashMap<*const Expr, usize>,
    /// The variables of loops that count up from 1.
    pub list_indices: HashSet<Local>,
    /// The number of the function that is being walked.
    function: usize,
    is_last_pass: bool,
}

pub fn infer(chunk: &Chunk, names: &Names, visibility: &Visibility<'_>) -> Types {
    let node_fields = [("ip".to_owned(), Value::of(TEXT)), ("port".to_owned(), Value::of(NUMBER))];
    // A function with `...` has an implicit `arg`, which nothing assigns.
    let initial = |name: &str| if name == "arg" { ANYTHING } else { Value::default() };
    let state = State {
        locals: chunk.locals.iter().map(|local| initial(&local.name)).collect(),
        tables: vec![Table { fields: node_fields.into(), ..Table::default() }],
        has_untraced_messages: !visibility.sends_all_messages,
        has_untraced_calls: !visibility.makes_all_calls,
        ..State::default()
    };
    let mut inference = Inference {
        names,
        visibility,
        state,
        types: Types::default(),
        sites: HashMap::new(),
        list_indices: HashSet::new(),
        function: 0,
        is_last_pass: false,
    };
    for _ in 0..MAX_PASSES {
        let before = inference.state.clone();
        inference.block(&chunk.body);
        inference.follow_escapes();
        if inference.state == before && !inference.expose_uncalled_functions() {
            inference.is_last_pass = true;
            inference.block(&chunk.body);
            return Types { tables: inference.state.tables, ..inference.types };
        }
    }
    Types::default()
}

/// Whether running a block always ends in a `return`.
fn always_returns(block: &[Stat]) -> bool {
    match block.last().map(|stat| &stat.kind) {
        Some(StatKind::Return(_)) => true,
        Some(StatKind::If(branches, Some(otherwise))) => {
            branches.iter().all(|(_, block)| always_returns(block)) && always_returns(otherwise)
        }
        _ => false,
    }
}

/// The values of a list of expressions.
pub(super) struct Values {
    pub listed: Vec<Value>,
    /// The last expression is a call or `...`, so more values may follow.
    pub is_open_ended: bool,
}

impl Values {
    pub fn get(&self, index: usize) -> Value {
        self.listed.get(index).copied().unwrap_or(Value::of(if self.is_open_ended { UNKNOWN } else { NIL }))
    }
}

/// Values that reach unknown code.
impl Inference<'_> {
    pub fn escape(&mut self, value: Value) {
        self.state.escaped |= value;
    }

    pub fn is_private_global(&self, name: &str) -> bool {
        self.visibility.private_globals.contains_key(name)
    }

    fn follow_escapes(&mut self) {
        let state = &mut self.state;
        for index in members(state.escaped.tables) {
            let table = &mut state.tables[index];
            table.is_open = true;
            state.escaped |= table.values() | table.keys;
        }
        if state.has_untraced_calls {
            for global in state.globals.values() {
                let fields =
                    members(global.tables).fold(*global, |all, index| all | state.tables[index].values());
                state.called_by_unknown_code |= fields.functions;
            }
        }
        if state.has_untraced_messages {
            state.called_by_unknown_code |= state.handlers;
        }
        for number in members(state.escaped.functions) {
            state.escaped |= state.results.get(&number).copied().unwrap_or_default();
        }
        for number in members(state.escaped.functions | state.called_by_unknown_code) {
            let has_sender = state.handlers & (1 << number) != 0;
            for &parameter in
                self.types.functions[&number].definition.parameters.iter().skip(has_sender.into())
            {
                state.locals[parameter] |= ANYTHING;
            }
        }
    }

    /// A function that the source never calls must be meant for someone else. Returns whether there were any.
    fn expose_uncalled_functions(&mut self) -> bool {
        let all = self.types.functions.keys().fold(0, |all: Members, number| all | (1 << number));
        let uncalled =
            all & !(self.state.called | self.state.called_by_unknown_code | self.state.escaped.functions);
        self.state.called_by_unknown_code |= uncalled;
        uncalled != 0
    }
}

/// Functions.
impl Inference<'_> {
    fn function(&mut self, function: &Function) -> Value {
        let number = function.number;
        if number < MAX_MEMBERS {
            self.types
                .functions
                .entry(number)
                .or_insert_with(|| OwnFunction { definition: function.clone(), most_results: 0 });
            if !always_returns(&function.body) {
                *self.state.results.entry(number).or_default() |= Value::of(NIL);
            }
        } else {
            function.parameters.iter().for_each(|&parameter| self.state.locals[parameter] |= ANYTHING);
        }
        let outer = std::mem::replace(&mut self.function, number);
        self.block(&function.body);
        self.function = outer;
        if number < MAX_MEMBERS { Value { functions: 1 << number, ..Value::of(FUNCTION) } } else { ANYTHING }
    }

    /// Passes arguments to functions of the source, and returns their first result.
    pub fn enter(&mut self, functions: Members, arguments: &Values) -> Value {
        let state = &mut self.state;
        state.called |= functions;
        let mut result = Value::default();
        for number in members(functions) {
            let definition = &self.types.functions[&number].definition;
            for (index, &parameter) in definition.parameters.iter().enumerate() {
                state.locals[parameter] |= arguments.get(index);
            }
            if definition.is_vararg {
                arguments
                    .listed
                    .iter()
                    .skip(definition.parameters.len())
                    .for_each(|extra| state.escaped |= *extra);
            }
            result |= state.results.get(&number).copied().unwrap_or_default();
        }
        result
    }

    fn call(&mut self, expr: &Expr, call: &Call) -> Value {
        let mut arguments = self.values(&call.arguments);
        if let Some(result) = self.library_call(expr, call, &arguments) {
            return result;
        }
        let mut callee = self.expr(&call.callee);
        if let Some((method, _)) = &call.method {
            if callee.is(TEXT) {
                return self.string_method(method, &arguments);
            }
            arguments.listed.insert(0, callee);
            callee = self.field(callee, method);
        }
        if self.is_last_pass {
            self.types.callees.insert(std::ptr::from_ref(call), callee);
        }
        let explicit = arguments.listed.iter_mut().skip(call.method.is_some().into());
        explicit.for_each(|argument| argument.is_argument = true);
        let result = self.enter(callee.functions, &arguments);
        if !callee.may_be(!(FUNCTION | NIL)) {
            return result;
        }
        arguments.listed.iter().for_each(|argument| self.escape(*argument));
        result | ANYTHING
    }

    fn add_results(&mut self, results: &Values) {
        let Some(function) = self.types.functions.get_mut(&self.function) else {
            return results.listed.iter().for_each(|result| self.escape(*result));
        };
        function.most_results =
            function.most_results.max(results.listed.len() + usize::from(results.is_open_ended));
        *self.state.results.entry(self.function).or_default() |= results.get(0);
        results.listed.iter().skip(1).for_each(|result| self.escape(*result));
    }

    /// Makes functions the handlers of a kind of message. `None`: we can't tell which messages reach them.
    fn add_handlers(&mut self, kind: Option<&str>, handlers: Members) {
        self.state.handlers |= handlers;
        for number in members(handlers) {
            if let Some(&sender) = self.types.functions[&number].definition.parameters.first() {
                self.state.locals[sender] |= Value::of(NODE_VALUE);
            }
        }
        match kind {
            Some(kind) => *self.state.messages.entry(kind.to_owned()).or_default() |= handlers,
            None => self.state.called_by_unknown_code |= handlers,
        }
    }
}

/// Statements and expressions.
impl Inference<'_> {
    fn block(&mut self, block: &[Stat]) {
        block.iter().for_each(|stat| self.stat(stat));
    }

    fn stat(&mut self, stat: &Stat) {
        match &stat.kind {
            StatKind::Local(locals, values) => {
                let values = self.values(values);
                for (index, &local) in locals.iter().enumerate() {
                    self.state.locals[local] |= values.get(index);
                }
            }
            StatKind::LocalFunction(local, function) => {
                let value = self.function(function);
                self.state.locals[*local] |= value;
            }
            StatKind::Assign(targets, values) => {
                let values = self.values(values);
                for (index, target) in targets.iter().enumerate() {
                    self.assign(target, values.get(index));
                }
            }
            StatKind::Call(call) => {
                self.expr(call);
            }
            StatKind::Do(block) => self.block(block),
            StatKind::While(condition, block) | StatKind::Repeat(block, condition) => {
                self.expr(condition);
                self.block(block);
            }
            StatKind::If(branches, otherwise) => {
                for (condition, block) in branches {
                    self.expr(condition);
                    self.block(block);
                }
                otherwise.iter().for_each(|block| self.block(block));
            }
            StatKind::For(counter, bounds, block) => {
                self.values(bounds);
                self.state.locals[*counter] |= Value::of(NUMBER);
                if bounds.len() == 2 && bounds[0].number() == Some(1.0) {
                    self.list_indices.insert(*counter);
                }
                self.block(block);
            }
            StatKind::ForIn(variables, values, block) => {
                self.iterate(variables, values);
                self.block(block);
            }
            StatKind::Return(values) => {
                let results = self.values(values);
                self.add_results(&results);
            }
            StatKind::Break | StatKind::Goto | StatKind::Label => {}
        }
    }

    fn iterate(&mut self, variables: &[Local], values: &[Expr]) {
        let listed = match self.names.iteration(values) {
            Some((iterator, table)) => {
                let object = self.expr(table);
                if iterator == "ipairs" {
                    vec![Value::of(NUMBER), self.read(object, |table| table.entries)]
                } else {
                    let keys = self.read(object, |table| table.keys | Value::of(table.key_types() & TEXT));
                    vec![keys, self.read(object, Table::values)]
                }
            }
            None => {
                // A table in the iterator's place is a mistake, which is easier to find if the table stays closed.
                let values = self.values(values);
                self.state.called_by_unknown_code |= values.get(0).functions;
                let results =
                    self.enter(values.get(0).functions, &Values { listed: Vec::new(), is_open_ended: true });
                values.listed.iter().skip(1).chain([&results]).for_each(|value| self.escape(*value));
                Vec::new()
            }
        };
        let found = Values { listed, is_open_ended: true };
        for (index, &variable) in variables.iter().enumerate() {
            self.state.locals[variable] |= found.get(index).without_nil();
        }
    }

    fn assign(&mut self, target: &Expr, value: Value) {
        match &target.kind {
            ExprKind::Local(local) => self.state.locals[*local] |= value,
            ExprKind::Global(name) if self.is_private_global(name) => {
                *self.state.globals.entry(name.clone()).or_default() |= value;
            }
            ExprKind::Index(table, kind) if self.names.is_handlers(table) => {
                self.state.has_untraced_messages |=
                    kind.text().is_none() || !value.is(FUNCTION) && value.may_be(!NIL);
                self.add_handlers(kind.text(), value.functions);
            }
            ExprKind::Index(table, _) if self.names.is_handlers_of_layer(table) => {
                self.add_handlers(None, value.functions)
            }
            ExprKind::Index(object, key) => {
                let object = self.expr(object);
                self.store(object, key, value);
            }
            _ => self.escape(value),
        }
    }

    fn values(&mut self, exprs: &[Expr]) -> Values {
        let listed = exprs.iter().map(|expr| self.expr(expr)).collect();
        Values { listed, is_open_ended: exprs.last().is_some_and(Expr::is_open_ended) }
    }

    pub fn expr(&mut self, expr: &Expr) -> Value {
        let value = match &expr.kind {
            ExprKind::Nil => Value::of(NIL),
            ExprKind::Bool(_) => Value::of(BOOLEAN),
            ExprKind::Number(_) => Value::of(NUMBER),
            ExprKind::Text(_) => Value::of(TEXT),
            ExprKind::Dots => ANYTHING,
            ExprKind::Local(local) => self.state.locals[*local],
            ExprKind::Global(name) => match self.visibility.private_globals.get(name.as_str()) {
                Some(is_initialised) => {
                    self.state.globals.get(name).copied().unwrap_or_default()
                        | Value::of(if *is_initialised { 0 } else { NIL })
                }
                None => ANYTHING,
            },
            ExprKind::Index(object, key) => self.index(expr, object, key),
            ExprKind::Call(call) => self.call(expr, call),
            ExprKind::Function(function) => self.function(function),
            ExprKind::Table(items) => self.constructor(expr, items),
            ExprKind::Binary(Op::Or, left, right) => self.value_if_true(left) | self.expr(right),
            ExprKind::Binary(op, left, right) => {
                let (left, right) = (self.expr(left), self.expr(right));
                match op {
                    Op::And if left.may_be(UNKNOWN) => right | Value::of(NIL | BOOLEAN),
                    Op::And => {
                        right
                            | Value {
                                is_argument: left.is_argument,
                                ..Value::of(left.types & (NIL | BOOLEAN))
                            }
                    }
                    Op::Equality | Op::Order => Value::of(BOOLEAN),
                    // A metamethod can return anything.
                    _ if (left | right).may_be(TABLE) => ANYTHING,
                    Op::Concat => Value::of(TEXT),
                    _ => Value::of(NUMBER),
                }
            }
            ExprKind::Not(inner) => {
                self.expr(inner);
                Value::of(BOOLEAN)
            }
            ExprKind::Unary(inner) | ExprKind::Length(inner) => {
                self.expr(inner);
                Value::of(NUMBER)
            }
            ExprKind::Paren(inner) => self.expr(inner),
        };
        if self.is_last_pass {
            self.types.values.insert(std::ptr::from_ref(expr), value);
        }
        value
    }

    /// The value of an expression in the cases where it counts as true. In `test and a or b`, `test` never is the result.
    fn value_if_true(&mut self, expr: &Expr) -> Value {
        if let ExprKind::Binary(Op::And, test, value) = &expr.kind {
            self.expr(test);
            return self.expr(value).without_nil();
        }
        self.expr(expr).without_nil()
    }

    fn index(&mut self, expr: &Expr, object_expr: &Expr, key_expr: &Expr) -> Value {
        let (object, key) = (self.expr(object_expr), self.expr(key_expr));
        // The source calls a handler directly, or hands it to someone else.
        self.state.has_untraced_messages |= object.may_be(UNKNOWN) && self.names.is_handlers(object_expr);
        match key_expr.text() {
            Some(name) if object.may_be(UNKNOWN) => {
                self.library_value(expr).unwrap_or_else(|| self.field(object, name))
            }
            Some(name) => self.field(object, name),
            None if object_expr.global() == Some("arg") && self.names.builtin(object_expr).is_some() => {
                Value::of(TEXT | NIL)
            }
            None => {
                let may_be_name = key.may_be(TEXT | UNKNOWN);
                self.read(object, |table| if may_be_name { table.values() } else { table.entries })
                    | Value::of(NIL)
            }
        }
    }
}
