//! Converts source text to a [`Chunk`]. `full_moon` parses; this file resolves each name to a variable.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use full_moon::LuaVersion;
use full_moon::ast::{self, Expression, LastStmt, Stmt};
use full_moon::node::Node;
use full_moon::tokenizer::{Symbol, TokenReference, TokenType};
use splay_runtime::vm::can_be_replaced;

use crate::tree::{
    Block, Call, Chunk, Expr, ExprKind, Function, Item, Local, LocalInfo, Op, Position, Stat, StatKind,
};
use crate::{OWN_MODULE, hides_library};

/// Parses a source that the runtime accepts. `None`: it uses syntax that only LuaJIT has.
pub fn read(source: &str, file: &Path) -> Option<Chunk> {
    let ast = full_moon::parse_fallible(source, LuaVersion::lua52().with_luajit()).into_result().ok()?;
    let mut lowering = Lowering {
        file: file.to_owned(),
        locals: Vec::new(),
        scopes: vec![Vec::new()],
        function: 0,
        functions: 1,
    };
    let body = lowering.block(ast.nodes());
    Some(Chunk { body, locals: lowering.locals })
}

struct Lowering {
    file: PathBuf,
    locals: Vec<LocalInfo>,
    /// Visible variables by block.
    scopes: Vec<Vec<Local>>,
    function: usize,
    functions: usize,
}

fn place(node: &impl Node) -> Position {
    let position = node.start_position().unwrap_or_default();
    Position { line: position.line().max(1), column: position.character().max(1) }
}

fn word(token: &TokenReference) -> String {
    token.token().to_string()
}

impl Lowering {
    fn declare(&mut self, name: String) -> Local {
        let local = self.locals.len();
        let shadows = self.scopes.iter().flatten().any(|&other| self.locals[other].name == name);
        self.locals.push(LocalInfo {
            name,
            function: self.function,
            reassigned: false,
            captured: false,
            shadows,
        });
        self.scopes.last_mut().expect("there is always a block").push(local);
        local
    }

    fn name(&mut self, token: &TokenReference) -> Expr {
        let name = word(token);
        let mut in_sight = self.scopes.iter().rev().flat_map(|scope| scope.iter().rev());
        let kind = match in_sight.find(|&&local| self.locals[local].name == name) {
            Some(&local) => {
                self.locals[local].captured |= self.locals[local].function != self.function;
                ExprKind::Local(local)
            }
            None => ExprKind::Global(name),
        };
        Expr { at: place(token), kind }
    }

    fn scoped<T>(&mut self, inside: impl FnOnce(&mut Self) -> T) -> T {
        self.scopes.push(Vec::new());
        let result = inside(self);
        self.scopes.pop();
        result
    }

    fn inner(&mut self, block: &ast::Block) -> Block {
        self.scoped(|lowering| lowering.block(block))
    }

    fn block(&mut self, block: &ast::Block) -> Block {
        let mut stats: Block = block.stmts().filter_map(|stat| self.stat(stat)).collect();
        match block.last_stmt() {
            Some(LastStmt::Return(values)) => {
                let kind = StatKind::Return(self.exprs(values.returns().iter()));
                stats.push(Stat { at: place(values), kind });
            }
            Some(other) => stats.push(Stat { at: place(other), kind: StatKind::Break }),
            None => {}
        }
        stats
    }

    fn exprs<'a>(&mut self, exprs: impl Iterator<Item = &'a Expression>) -> Vec<Expr> {
        exprs.map(|expr| self.expr(expr)).collect()
    }

    fn stat(&mut self, stat: &Stmt) -> Option<Stat> {
        let at = place(stat);
        let kind = match stat {
            Stmt::Assignment(assignment) => {
                let targets: Vec<Expr> = assignment.variables().iter().map(|var| self.var(var)).collect();
                let values = self.exprs(assignment.expressions().iter());
                for target in &targets {
                    if let ExprKind::Local(local) = target.kind {
                        self.locals[local].reassigned = true;
                    }
                }
                StatKind::Assign(targets, values)
            }
            Stmt::Do(inner) => StatKind::Do(self.inner(inner.block())),
            Stmt::FunctionCall(call) => StatKind::Call(self.suffixed(call.prefix(), call.suffixes())),
            Stmt::FunctionDeclaration(declaration) => {
                let name = declaration.name();
                let mut parts = name.names().iter();
                let mut target = self.name(parts.next()?);
                for part in parts.chain(name.method_name()) {
                    target = field(target, part);
                }
                if let ExprKind::Local(local) = target.kind {
                    self.locals[local].reassigned = true;
                }
                let function = self.function(declaration.body(), name.method_name().is_some());
                let value = Expr { at, kind: ExprKind::Function(Box::new(function)) };
                StatKind::Assign(vec![target], vec![value])
            }
            Stmt::GenericFor(statement) => {
                let values = self.exprs(statement.expressions().iter());
                self.scoped(|lowering| {
                    let names = statement.names().iter();
                    let names = names.map(|name| lowering.declare(word(name))).collect();
                    StatKind::ForIn(names, values, lowering.block(statement.block()))
                })
            }
            Stmt::NumericFor(statement) => {
                let values = [statement.start(), statement.end()].into_iter().chain(statement.step());
                let values = self.exprs(values);
                self.scoped(|lowering| {
                    let name = lowering.declare(word(statement.index_variable()));
                    StatKind::For(name, values, lowering.block(statement.block()))
                })
            }
            Stmt::If(statement) => {
                let mut branches = vec![(self.expr(statement.condition()), self.inner(statement.block()))];
                for branch in statement.else_if().into_iter().flatten() {
                    branches.push((self.expr(branch.condition()), self.inner(branch.block())));
                }
                let otherwise = statement.else_block().map(|block| self.inner(block));
                StatKind::If(branches, otherwise)
            }
            Stmt::LocalAssignment(assignment) => {
                let values = self.exprs(assignment.expressions().iter());
                let names = assignment.names().iter();
                let names = names.map(|name| self.declare(word(name))).collect();
                StatKind::Local(names, values)
            }
            Stmt::LocalFunction(statement) => {
                let local = self.declare(word(statement.name()));
                StatKind::LocalFunction(local, self.function(statement.body(), false))
            }
            Stmt::Repeat(statement) => self.scoped(|lowering| {
                // The condition of `repeat` can use the variables of the block.
                let block = lowering.block(statement.block());
                let condition = lowering.expr(statement.until());
                StatKind::Repeat(block, condition)
            }),
            Stmt::While(statement) => {
                let condition = self.expr(statement.condition());
                StatKind::While(condition, self.inner(statement.block()))
            }
            Stmt::Goto(_) => StatKind::Goto,
            Stmt::Label(_) => StatKind::Label,
            _ => return None,
        };
        Some(Stat { at, kind })
    }

    fn function(&mut self, body: &ast::FunctionBody, method: bool) -> Function {
        let outer = self.function;
        let number = self.functions;
        self.function = number;
        self.functions += 1;
        let (at, mut parameters, mut is_vararg) =
            (place(body.parameters_parentheses().tokens().0), Vec::new(), false);
        let body = self.scoped(|lowering| {
            if method {
                parameters.push(lowering.declare("self".to_owned()));
            }
            for parameter in body.parameters() {
                match parameter {
                    ast::Parameter::Name(name) => parameters.push(lowering.declare(word(name))),
                    _ => is_vararg = true,
                }
            }
            if is_vararg {
                // The implicit table of Lua 5.1; the runtime creates it on demand.
                lowering.declare("arg".to_owned());
            }
            lowering.block(body.block())
        });
        self.function = outer;
        Function { number, at, parameters, is_vararg, body: Rc::new(body) }
    }

    fn var(&mut self, var: &ast::Var) -> Expr {
        match var {
            ast::Var::Name(name) => self.name(name),
            ast::Var::Expression(inner) => self.suffixed(inner.prefix(), inner.suffixes()),
            other => Expr { at: place(other), kind: ExprKind::Dots },
        }
    }

    fn suffixed<'a>(
        &mut self,
        prefix: &ast::Prefix,
        suffixes: impl Iterator<Item = &'a ast::Suffix>,
    ) -> Expr {
        let mut expr = match prefix {
            ast::Prefix::Name(name) => self.name(name),
            ast::Prefix::Expression(inner) => self.expr(inner),
            other => Expr { at: place(other), kind: ExprKind::Dots },
        };
        let begin = expr.at;
        for suffix in suffixes {
            expr = match suffix {
                ast::Suffix::Index(ast::Index::Dot { name, .. }) => field(expr, name),
                ast::Suffix::Index(ast::Index::Brackets { expression, .. }) => {
                    let key = self.expr(expression);
                    Expr { at: key.at, kind: ExprKind::Index(Box::new(expr), Box::new(key)) }
                }
                ast::Suffix::Call(ast::Call::MethodCall(call)) => {
                    let method = Some((word(call.name()), place(call.name())));
                    let arguments = self.arguments(call.args());
                    let call = Call { callee: expr, method, arguments };
                    Expr { at: begin, kind: ExprKind::Call(Box::new(call)) }
                }
                ast::Suffix::Call(ast::Call::AnonymousCall(arguments)) => {
                    let arguments = self.arguments(arguments);
                    let mut call = Call { callee: expr, method: None, arguments };
                    self.mark_own_module(&mut call);
                    Expr { at: begin, kind: ExprKind::Call(Box::new(call)) }
                }
                _ => expr,
            };
        }
        expr
    }

    /// Adds [`OWN_MODULE`] to the name in a `require`, if a file beside this one replaces that library.
    fn mark_own_module(&self, call: &mut Call) {
        if matches!(&call.callee.kind, ExprKind::Global(name) if name == "require")
            && let [Expr { kind: ExprKind::Text(name), .. }] = &mut call.arguments[..]
            && can_be_replaced(name)
            && hides_library(&self.file, name)
        {
            name.insert_str(0, OWN_MODULE);
        }
    }

    fn arguments(&mut self, arguments: &ast::FunctionArgs) -> Vec<Expr> {
        match arguments {
            ast::FunctionArgs::Parentheses { arguments, .. } => self.exprs(arguments.iter()),
            ast::FunctionArgs::String(token) => vec![string(token)],
            ast::FunctionArgs::TableConstructor(table) => vec![self.table(table)],
            _ => Vec::new(),
        }
    }

    fn table(&mut self, table: &ast::TableConstructor) -> Expr {
        let items = table.fields().iter().filter_map(|item| {
            Some(match item {
                ast::Field::ExpressionKey { key, value, .. } => Item::Keyed(self.expr(key), self.expr(value)),
                ast::Field::NameKey { key, value, .. } => Item::Named(word(key), self.expr(value)),
                ast::Field::NoKey(value) => Item::Positional(self.expr(value)),
                _ => return None,
            })
        });
        let items = items.collect();
        Expr { at: place(table), kind: ExprKind::Table(items) }
    }

    /// The expression begins where its left side begins. Asking the parser each time would take quadratic
    /// time in a long sum.
    fn binary(&mut self, left: &Expression, binop: &ast::BinOp, right: &Expression) -> Expr {
        let left = self.expr(left);
        let at = left.at;
        let right = Box::new(self.expr(right));
        Expr { at, kind: ExprKind::Binary(operator(binop), Box::new(left), right) }
    }

    fn expr(&mut self, expr: &Expression) -> Expr {
        if let Expression::BinaryOperator { lhs, binop, rhs } = expr {
            return self.binary(lhs, binop, rhs);
        }
        let at = place(expr);
        let kind = match expr {
            Expression::Parentheses { expression, .. } => ExprKind::Paren(Box::new(self.expr(expression))),
            Expression::UnaryOperator { unop, expression } => {
                let inner = Box::new(self.expr(expression));
                match unop {
                    ast::UnOp::Hash(_) => ExprKind::Length(inner),
                    ast::UnOp::Not(_) => ExprKind::Not(inner),
                    _ => ExprKind::Unary(inner),
                }
            }
            Expression::Function(function) => {
                ExprKind::Function(Box::new(self.function(function.body(), false)))
            }
            Expression::FunctionCall(call) => return self.suffixed(call.prefix(), call.suffixes()),
            Expression::TableConstructor(table) => return self.table(table),
            Expression::Number(token) => ExprKind::Number(word(token)),
            Expression::String(token) => return string(token),
            Expression::Var(var) => return self.var(var),
            Expression::Symbol(token) => match token.token().token_type() {
                TokenType::Symbol { symbol: Symbol::Nil } => ExprKind::Nil,
                TokenType::Symbol { symbol: Symbol::True } => ExprKind::Bool(true),
                TokenType::Symbol { symbol: Symbol::False } => ExprKind::Bool(false),
                _ => ExprKind::Dots,
            },
            _ => ExprKind::Dots,
        };
        Expr { at, kind }
    }
}

/// Classifies operators for the checks.
fn operator(binop: &ast::BinOp) -> Op {
    match binop {
        ast::BinOp::And(_) => Op::And,
        ast::BinOp::Or(_) => Op::Or,
        ast::BinOp::LessThan(_) | ast::BinOp::LessThanEqual(_) => Op::Order,
        ast::BinOp::GreaterThan(_) | ast::BinOp::GreaterThanEqual(_) => Op::Order,
        ast::BinOp::TwoDots(_) => Op::Concat,
        ast::BinOp::Plus(_) => Op::Add,
        ast::BinOp::Percent(_) => Op::Modulo,
        ast::BinOp::TwoEqual(_) | ast::BinOp::TildeEqual(_) => Op::Equality,
        _ => Op::Arithmetic,
    }
}

fn field(object: Expr, name: &TokenReference) -> Expr {
    let at = place(name);
    let key = Expr { at, kind: ExprKind::Text(word(name)) };
    Expr { at, kind: ExprKind::Index(Box::new(object), Box::new(key)) }
}

fn string(token: &TokenReference) -> Expr {
    let text = match token.token().token_type() {
        TokenType::StringLiteral { literal, .. } => literal.to_string(),
        _ => word(token),
    };
    Expr { at: place(token), kind: ExprKind::Text(text) }
}
