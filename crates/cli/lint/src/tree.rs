//! The syntax tree of a Lua source for the checks: statements and expressions with their positions, each name
//! resolved to a local variable or a global. [`super::lower`] creates it.

/// A position in the source. Line and column begin at 1; columns count characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub line: usize,
    pub column: usize,
}

/// Number of a local variable in [`Chunk::locals`].
pub type Local = usize;

#[derive(Debug, Clone)]
pub struct LocalInfo {
    pub name: String,
    /// Number of the function that declares it.
    pub function: usize,
    /// Assigned after its declaration.
    pub reassigned: bool,
    /// Also used by another function.
    pub captured: bool,
    /// Another local variable with the same name is in scope at its declaration.
    pub shadows: bool,
}

#[derive(Debug)]
pub struct Chunk {
    /// Body of the main function, which has number 0.
    pub body: Vec<Stat>,
    pub locals: Vec<LocalInfo>,
}

pub type Block = Vec<Stat>;

#[derive(Debug)]
pub struct Stat {
    pub at: Position,
    pub kind: StatKind,
}

#[derive(Debug)]
pub enum StatKind {
    /// `local a, b = ...`
    Local(Vec<Local>, Vec<Expr>),
    /// `local function f`
    LocalFunction(Local, Function),
    /// `a, b.c = ...`, and `function a.b()`, which is one.
    Assign(Vec<Expr>, Vec<Expr>),
    /// A call as a statement.
    Call(Expr),
    /// `do ... end`
    Do(Block),
    /// `while`
    While(Expr, Block),
    /// `repeat`
    Repeat(Block, Expr),
    /// Conditions with their blocks, and the `else` block.
    If(Vec<(Expr, Block)>, Option<Block>),
    /// `for i = ...`
    For(Local, Vec<Expr>, Block),
    /// `for a, b in ...`
    ForIn(Vec<Local>, Vec<Expr>, Block),
    /// `return`
    Return(Vec<Expr>),
    /// `break`
    Break,
    /// `goto`
    Goto,
    /// `::label::`
    Label,
}

#[derive(Debug, Clone)]
pub struct Expr {
    /// Start of the expression; for a field, the start of its name.
    pub at: Position,
    pub kind: ExprKind,
}

#[derive(Debug, Clone)]
pub enum ExprKind {
    /// `nil`
    Nil,
    /// `true` or `false`
    Bool(bool),
    /// A number, as written.
    Number(String),
    /// A string, as written between its quotes.
    Text(String),
    /// `...`
    Dots,
    Local(Local),
    Global(String),
    /// `a.b`, `a["b"]`, `a[i]`
    Index(Box<Expr>, Box<Expr>),
    /// `f(...)`, `o:m(...)`
    Call(Box<Call>),
    /// `function ... end`
    Function(Box<Function>),
    /// `{...}`
    Table(Vec<Item>),
    /// An operation with two operands.
    Binary(Op, Box<Expr>, Box<Expr>),
    /// `-`, `not`
    Unary(Box<Expr>),
    /// `not`
    Not(Box<Expr>),
    /// `#`
    Length(Box<Expr>),
    /// `(...)`
    Paren(Box<Expr>),
}

/// Operators with two operands, classified for the checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Op {
    And,
    Or,
    /// `==`, `~=`
    Equality,
    /// `<`, `<=`, `>`, `>=`
    Order,
    Concat,
    Add,
    Modulo,
    /// All others.
    Arithmetic,
}

#[derive(Debug, Clone)]
pub struct Call {
    /// The function, or the object of a method call.
    pub callee: Expr,
    /// The method's name and its place.
    pub method: Option<(String, Position)>,
    pub arguments: Vec<Expr>,
}

#[derive(Debug, Clone)]
pub enum Item {
    /// `value`
    Positional(Expr),
    /// `name = value`
    Named(String, Expr),
    /// `[key] = value`
    Keyed(Expr, Expr),
}

#[derive(Debug, Clone)]
pub struct Function {
    /// Number of the function; the main chunk has 0.
    pub number: usize,
    /// The start of its parameter list.
    pub at: Position,
    pub parameters: Vec<Local>,
    pub is_vararg: bool,
    /// Shared, because expressions are copied when `a.b` is resolved.
    pub body: std::rc::Rc<Block>,
}

impl Item {
    pub fn positional(&self) -> Option<&Expr> {
        match self {
            Item::Positional(value) => Some(value),
            _ => None,
        }
    }
}

impl Expr {
    /// The expression without parentheses.
    pub fn bare(&self) -> &Expr {
        match &self.kind {
            ExprKind::Paren(inner) => inner.bare(),
            _ => self,
        }
    }

    /// The text of a literal string.
    pub fn text(&self) -> Option<&str> {
        match &self.bare().kind {
            ExprKind::Text(text) => Some(text),
            _ => None,
        }
    }

    /// The value of a literal number.
    pub fn number(&self) -> Option<f64> {
        match &self.bare().kind {
            ExprKind::Number(number) => number.parse().ok(),
            _ => None,
        }
    }

    pub fn is_local(&self, variable: Local) -> bool {
        matches!(self.kind, ExprKind::Local(local) if local == variable)
    }

    /// Whether it can give several values at the end of a list.
    pub fn is_open_ended(&self) -> bool {
        matches!(self.kind, ExprKind::Call(_) | ExprKind::Dots)
    }

    /// The name of a global.
    pub fn global(&self) -> Option<&str> {
        match &self.bare().kind {
            ExprKind::Global(name) => Some(name),
            _ => None,
        }
    }

    pub fn call(&self) -> Option<&Call> {
        match &self.bare().kind {
            ExprKind::Call(call) => Some(call),
            _ => None,
        }
    }
}

/// Visits a source in the order of evaluation. An overridden method calls `walk_*` to visit the parts.
pub trait Visitor {
    fn stat(&mut self, stat: &Stat) {
        walk_stat(self, stat);
    }

    /// An expression whose value is used.
    fn expr(&mut self, expr: &Expr) {
        walk_expr(self, expr);
    }

    /// An expression that is assigned to.
    fn target(&mut self, target: &Expr) {
        walk_target(self, target);
    }

    fn function(&mut self, function: &Function) {
        walk_block(self, &function.body);
    }
}

struct Statements<F>(F);

impl<F: FnMut(&Stat)> Visitor for Statements<F> {
    fn stat(&mut self, stat: &Stat) {
        (self.0)(stat);
        walk_stat(self, stat);
    }
}

struct Expressions<F>(F);

impl<F: FnMut(&Expr)> Visitor for Expressions<F> {
    fn expr(&mut self, expr: &Expr) {
        (self.0)(expr);
        walk_expr(self, expr);
    }
}

/// Visits every statement in a block, at any depth.
pub fn each_stat(block: &[Stat], visit: impl FnMut(&Stat)) {
    walk_block(&mut Statements(visit), block);
}

/// Visits every expression whose value a block uses, each before its parts.
pub fn each_expr(block: &[Stat], visit: impl FnMut(&Expr)) {
    walk_block(&mut Expressions(visit), block);
}

/// Visits an expression and all its parts.
pub fn each_part(expr: &Expr, visit: impl FnMut(&Expr)) {
    Expressions(visit).expr(expr);
}

/// The first value of each `return` in a function, and in the functions inside it.
pub fn first_results(function: &Function) -> Vec<Expr> {
    let mut results = Vec::new();
    each_stat(&function.body, |stat| {
        if let StatKind::Return(values) = &stat.kind {
            results.extend(values.first().cloned());
        }
    });
    results
}

/// Visits every `object[key]` in a block. The third argument says whether it's being assigned to.
pub fn each_index(block: &[Stat], mut visit: impl FnMut(&Expr, &Expr, bool)) {
    let mut visit = |expr: &Expr, is_target| {
        if let ExprKind::Index(object, key) = &expr.kind {
            visit(object, key, is_target);
        }
    };
    each_expr(block, |expr| visit(expr, false));
    each_stat(block, |stat| {
        if let StatKind::Assign(targets, _) = &stat.kind {
            targets.iter().for_each(|target| visit(target, true));
        }
    });
}

/// Visits the statements of a block.
pub fn walk_block<V: Visitor + ?Sized>(visitor: &mut V, block: &[Stat]) {
    block.iter().for_each(|stat| visitor.stat(stat));
}

/// Visits the parts of an assignment's target.
pub fn walk_target<V: Visitor + ?Sized>(visitor: &mut V, target: &Expr) {
    if let ExprKind::Index(object, key) = &target.kind {
        visitor.expr(object);
        visitor.expr(key);
    }
}

/// Visits the parts of a statement.
pub fn walk_stat<V: Visitor + ?Sized>(visitor: &mut V, stat: &Stat) {
    let exprs = |exprs: &[Expr], visitor: &mut V| exprs.iter().for_each(|expr| visitor.expr(expr));
    match &stat.kind {
        StatKind::Local(_, values) | StatKind::Return(values) => exprs(values, visitor),
        StatKind::LocalFunction(_, function) => visitor.function(function),
        StatKind::Assign(targets, values) => {
            targets.iter().for_each(|target| visitor.target(target));
            exprs(values, visitor);
        }
        StatKind::Call(call) => visitor.expr(call),
        StatKind::Do(block) => walk_block(visitor, block),
        StatKind::While(condition, block) => {
            visitor.expr(condition);
            walk_block(visitor, block);
        }
        StatKind::Repeat(block, condition) => {
            walk_block(visitor, block);
            visitor.expr(condition);
        }
        StatKind::If(branches, otherwise) => {
            for (condition, block) in branches {
                visitor.expr(condition);
                walk_block(visitor, block);
            }
            if let Some(block) = otherwise {
                walk_block(visitor, block);
            }
        }
        StatKind::For(_, values, block) | StatKind::ForIn(_, values, block) => {
            exprs(values, visitor);
            walk_block(visitor, block);
        }
        StatKind::Break | StatKind::Goto | StatKind::Label => {}
    }
}

/// Visits the parts of an expression.
pub fn walk_expr<V: Visitor + ?Sized>(visitor: &mut V, expr: &Expr) {
    match &expr.kind {
        ExprKind::Index(a, b) | ExprKind::Binary(_, a, b) => {
            visitor.expr(a);
            visitor.expr(b);
        }
        ExprKind::Call(call) => {
            visitor.expr(&call.callee);
            call.arguments.iter().for_each(|argument| visitor.expr(argument));
        }
        ExprKind::Function(function) => visitor.function(function),
        ExprKind::Table(items) => {
            for item in items {
                match item {
                    Item::Positional(value) | Item::Named(_, value) => visitor.expr(value),
                    Item::Keyed(key, value) => {
                        visitor.expr(key);
                        visitor.expr(value);
                    }
                }
            }
        }
        ExprKind::Unary(inner) | ExprKind::Not(inner) | ExprKind::Length(inner) | ExprKind::Paren(inner) => {
            visitor.expr(inner)
        }
        ExprKind::Nil
        | ExprKind::Bool(_)
        | ExprKind::Number(_)
        | ExprKind::Text(_)
        | ExprKind::Dots
        | ExprKind::Local(_)
        | ExprKind::Global(_) => {}
    }
}
