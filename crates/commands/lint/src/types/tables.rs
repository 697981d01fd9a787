//! The part of the inference that creates tables, stores values in them and reads them back.

use super::inference::{ANYTHING, Inference};
use super::{
    ANY_NUMBER, ANY_TABLE, COUNT_FROM_ZERO, MAX_MEMBERS, NIL, NODE_VALUE, NUMBER, POSITION, TABLE, TEXT,
    Table, UNKNOWN, Value, members,
};
use crate::tree::{Expr, ExprKind, Item, Op};

impl Inference<'_> {
    /// The table that an expression creates.
    pub fn new_table(&mut self, expr: &Expr) -> Value {
        let next = self.state.tables.len();
        let index = *self.sites.entry(std::ptr::from_ref(expr)).or_insert(next);
        if index == MAX_MEMBERS {
            return ANYTHING;
        }
        if index == next {
            self.state.tables.push(Table::default());
        }
        Value { tables: 1 << index, ..Value::of(TABLE) }
    }

    /// Applies a change to each table that `object` can be. `stored` is what the change puts there.
    pub fn update(&mut self, object: Value, stored: Value, change: impl Fn(&mut Table)) {
        members(object.tables).for_each(|index| change(&mut self.state.tables[index]));
        if object.may_be(!(ANY_TABLE | NIL)) {
            self.escape(stored);
        }
    }

    pub fn append(&mut self, list: Value, element: Value) {
        self.update(list, element, |table| {
            table.is_sequence = true;
            table.keys |= Value::of(NUMBER);
            table.entries |= element;
        });
    }

    /// Collects a part of each table that `object` can be.
    pub fn read(&self, object: Value, part: impl Fn(&Table) -> Value) -> Value {
        let mut found = if object.may_be(!(ANY_TABLE | NIL)) { ANYTHING } else { Value::default() };
        for table in members(object.tables).map(|index| &self.state.tables[index]) {
            found |= if table.is_open { part(table) | ANYTHING } else { part(table) };
        }
        Value { is_argument: found.is_argument || object.is_argument, ..found }
    }

    pub fn note_use_as_dict(&mut self, object: Value) {
        self.update(object, Value::default(), |table| table.is_used_as_dict = true);
    }

    /// Gives an object its class's fields. With a metatable that does more than that, we lose track of both.
    pub fn inherit(&mut self, object: Value, metatable: Value) {
        let class = self.field(metatable, "__index");
        let tables = || members(metatable.tables | class.tables).map(|index| &self.state.tables[index]);
        let is_metamethod = |name: &String| name.starts_with("__") && name != "__index";
        let is_plain = !(object | metatable | class).may_be(!(TABLE | NIL))
            && tables().all(|table| {
                !table.is_open && table.keys.types == 0 && !table.fields.keys().any(is_metamethod)
            });
        if !is_plain {
            return self.escape(object | metatable);
        }
        let inherited: Vec<_> =
            members(class.tables).flat_map(|index| self.state.tables[index].fields.clone()).collect();
        for (name, value) in inherited {
            self.set_field(object, &name, value);
        }
    }

    pub fn field(&self, object: Value, name: &str) -> Value {
        if object.is(NODE_VALUE) {
            return Value::of(match name {
                "ip" => TEXT,
                "port" => NUMBER,
                "position" => POSITION | NIL,
                _ => UNKNOWN,
            });
        }
        self.read(object, |table| {
            let computed = if table.keys.may_be(TEXT | UNKNOWN) { table.entries } else { Value::default() };
            table.fields.get(name).copied().unwrap_or(Value::of(NIL)) | computed
        })
    }

    fn set_field(&mut self, object: Value, name: &str, value: Value) {
        self.update(object, value, |table| {
            *table.fields.entry(name.to_owned()).or_insert(Value::of(NIL)) |= value
        });
    }

    fn set_entry(&mut self, object: Value, key_expr: &Expr, key: Value, value: Value) {
        let start = match &key_expr.bare().kind {
            _ if key.may_come_from(COUNT_FROM_ZERO) => Some(0.0),
            ExprKind::Local(local) => self.types.loop_start(*local),
            ExprKind::Binary(Op::Add, left, _) if matches!(left.kind, ExprKind::Length(_)) => Some(1.0),
            _ => key_expr.number().filter(|number| *number >= 1.0),
        };
        self.update(object, key | value, |table| {
            match start {
                Some(0.0) => table.starts_at_zero = true,
                Some(_) => table.is_sequence = true,
                None => table.has_other_numbers |= key.may_be(ANY_NUMBER | UNKNOWN),
            }
            table.keys |= key;
            table.entries |= value;
            if key.may_be(TEXT | UNKNOWN) {
                table.fields.values_mut().for_each(|field| *field |= value);
            }
        });
    }

    pub fn constructor(&mut self, expr: &Expr, items: &[Item]) -> Value {
        let object = self.new_table(expr);
        for (index, item) in items.iter().enumerate() {
            match item {
                Item::Positional(element) => {
                    let value = self.expr(element);
                    let has_more = index + 1 == items.len() && element.is_open_ended();
                    self.append(object, if has_more { value | ANYTHING } else { value });
                }
                Item::Named(name, value) => {
                    let value = self.expr(value);
                    self.update(object, value, |table| {
                        *table.fields.entry(name.clone()).or_default() |= value
                    });
                }
                Item::Keyed(key, value) => {
                    let value = self.expr(value);
                    self.store(object, key, value);
                }
            }
        }
        object
    }

    pub fn store(&mut self, object: Value, key_expr: &Expr, value: Value) {
        let key = self.expr(key_expr);
        match key_expr.text() {
            Some(name) => self.set_field(object, name, value),
            // Storing nil adds no key, but it can remove any field.
            None if value.types & !NIL == 0 && !key.may_be(TEXT | UNKNOWN) => {}
            None if value.types & !NIL == 0 => self.update(object, value, |table| {
                table.fields.values_mut().for_each(|field| *field |= value);
            }),
            None => self.set_entry(object, key_expr, key, value),
        }
    }
}
