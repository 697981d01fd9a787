//! What the linter knows about the values in a source: their types, and the keys and contents of its tables.
//!
//! [`inference`] ignores the order of statements, so a variable's [`Value`] covers everything that the variable ever holds.
//! Anything that comes from code we can't see is [`UNKNOWN`], and a table that such code can reach is *open*. Checks stay
//! silent about both, which keeps them from reporting correct programs.

mod inference;
mod library;
mod tables;

use std::collections::{BTreeMap, HashMap};
use std::ops::{BitOr, BitOrAssign};

use crate::tree::{Call, Expr, Function};

pub use self::inference::{Visibility, infer};

/// A set of types, with one bit for each.
pub type TypeSet = u16;

pub const NIL: TypeSet = 1;
pub const BOOLEAN: TypeSet = 1 << 1;
pub const NUMBER: TypeSet = 1 << 2;
/// A number that is a node's position.
pub const POSITION: TypeSet = 1 << 3;
pub const TEXT: TypeSet = 1 << 4;
pub const FUNCTION: TypeSet = 1 << 5;
pub const TABLE: TypeSet = 1 << 6;
/// A table with `ip` and `port`, such as `job.me`.
pub const NODE_TABLE: TypeSet = 1 << 7;
/// A copy of a table, such as one that arrived in a message.
pub const COPY: TypeSet = 1 << 8;
/// A node value of `splay.messages`.
pub const NODE_VALUE: TypeSet = 1 << 9;
pub const UNKNOWN: TypeSet = 1 << 10;

pub const ANY_NUMBER: TypeSet = NUMBER | POSITION;
pub const ANY_TABLE: TypeSet = TABLE | NODE_TABLE | COPY;

/// Whether a value from one set of types can never equal a value from the other, leaving nil aside.
pub fn are_disjoint(a: TypeSet, b: TypeSet) -> bool {
    let widened =
        |types: TypeSet| if types & ANY_NUMBER == 0 { types & !NIL } else { types & !NIL | ANY_NUMBER };
    let (a, b) = (widened(a), widened(b));
    a != 0 && b != 0 && (a | b) & UNKNOWN == 0 && a & b == 0
}

/// Names a set of types in a message.
pub fn describe(types: TypeSet) -> String {
    let names = [
        (BOOLEAN, "a boolean"),
        (ANY_NUMBER, "a number"),
        (TEXT, "a string"),
        (FUNCTION, "a function"),
        (TABLE, "a table"),
        (NODE_TABLE, "a table with `ip` and `port`"),
        (COPY, "a copy of a table"),
        (NODE_VALUE, "a node value"),
    ];
    let present = names.into_iter().filter(|(bits, _)| types & bits != 0);
    present.map(|(_, name)| name).collect::<Vec<_>>().join(" or ")
}

/// A set of tables or functions, with one bit for each. Those that don't fit count as unknown, which also bounds the work.
type Members = u128;
const MAX_MEMBERS: usize = Members::BITS as usize;

fn members(mut set: Members) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let index = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(index)
    })
}

/// The one table that stands for all of the job's node tables.
const NODE_TABLES: Members = 1;

/// Everything that an expression can evaluate to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Value {
    pub types: TypeSet,
    tables: Members,
    functions: Members,
    /// It has passed through a function's parameter. A function may well handle more than its current callers pass.
    pub is_argument: bool,
}

impl Value {
    const fn of(types: TypeSet) -> Value {
        let tables = if types & NODE_TABLE == 0 { 0 } else { NODE_TABLES };
        Value { types, tables, functions: 0, is_argument: false }
    }

    /// Whether it has one of these types whenever it isn't nil.
    pub fn is(self, types: TypeSet) -> bool {
        self.types & !NIL != 0 && self.types & !(types | NIL) == 0
    }

    pub fn may_be(self, types: TypeSet) -> bool {
        self.types & types != 0
    }

    /// Whether it is one of the job's node tables, or a copy of one.
    pub fn is_node_table(self) -> bool {
        self.is(NODE_TABLE | COPY) && self.tables == NODE_TABLES
    }

    fn copied(self) -> Value {
        if self.may_be(ANY_TABLE) { Value { types: self.types & !ANY_TABLE | COPY, ..self } } else { self }
    }

    fn without_nil(self) -> Value {
        Value { types: self.types & !NIL, ..self }
    }
}

impl BitOr for Value {
    type Output = Value;

    fn bitor(self, other: Value) -> Value {
        Value {
            types: self.types | other.types,
            tables: self.tables | other.tables,
            functions: self.functions | other.functions,
            is_argument: self.is_argument || other.is_argument,
        }
    }
}

impl BitOrAssign for Value {
    fn bitor_assign(&mut self, other: Value) {
        *self = *self | other;
    }
}

/// Everything that is ever stored in the tables that one expression creates.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Table {
    /// The values under literal string keys.
    pub fields: BTreeMap<String, Value>,
    /// All other keys, and the values under them.
    pub keys: Value,
    pub entries: Value,
    /// It's filled as a list, from index 1.
    pub is_sequence: bool,
    /// It may have numeric keys that got there in some other way.
    pub has_other_numbers: bool,
    pub is_open: bool,
}

impl Table {
    pub fn key_types(&self) -> TypeSet {
        self.keys.types & !NIL | if self.fields.is_empty() { 0 } else { TEXT }
    }

    pub fn is_list(&self) -> bool {
        self.is_sequence && !self.is_open && !self.has_other_numbers
    }

    pub fn values(&self) -> Value {
        self.fields.values().fold(self.entries, |all, value| all | *value)
    }
}

/// A function of the source.
#[derive(Debug, Clone)]
pub struct OwnFunction {
    pub definition: Function,
    /// The most values that any of its `return` statements gives. A call in the last position counts as several.
    pub most_results: usize,
}

/// The result of [`infer`]. The default knows nothing.
#[derive(Debug, Default)]
pub struct Types {
    /// By the address of an expression in the syntax tree.
    values: HashMap<*const Expr, Value>,
    /// The function that each call goes to, which for a method isn't an expression of its own.
    callees: HashMap<*const Call, Value>,
    tables: Vec<Table>,
    functions: BTreeMap<usize, OwnFunction>,
}

impl Types {
    pub fn of(&self, expr: &Expr) -> Value {
        self.values.get(&std::ptr::from_ref(expr)).copied().unwrap_or(Value::of(UNKNOWN))
    }

    pub fn callee(&self, call: &Call) -> Value {
        self.callees.get(&std::ptr::from_ref(call)).copied().unwrap_or(Value::of(UNKNOWN))
    }

    /// The tables that a value is known to be. It may be others as well.
    pub fn tables(&self, value: Value) -> impl Iterator<Item = &Table> {
        members(value.tables).map(|index| &self.tables[index])
    }

    /// Whether a value is always a table, and one that has this property.
    pub fn is_table(&self, value: Value, property: impl Fn(&Table) -> bool) -> bool {
        value.is(ANY_TABLE) && self.tables(value).all(property)
    }

    /// The function that a value always is.
    pub fn function(&self, value: Value) -> Option<&OwnFunction> {
        self.only_function(value.functions).filter(|_| value.is(FUNCTION))
    }

    pub fn function_numbered(&self, number: usize) -> Option<&OwnFunction> {
        self.functions.get(&number)
    }

    fn only_function(&self, functions: Members) -> Option<&OwnFunction> {
        self.functions.get(&(functions.trailing_zeros() as usize)).filter(|_| functions.count_ones() == 1)
    }
}
