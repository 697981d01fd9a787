//! The part of the inference that creates tables, stores values in them and reads them back.

use super::inference::{ANYTHING, Inference};
use super::{
    ANY_NUMBER, ANY_TABLE, MAX_MEMBERS, NIL, NODE_VALUE, NUMBER, POSITION, TABLE, TEXT, Table, UNKNOWN,
    Value, members,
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
        let is_list_index = match &key_expr.bare().kind {
            ExprKind::Local(local) => self.list_indices.contains(local),
            ExprKind::Binary(Op::Add, left, _) => matches!(left.kind, ExprKind::Length(_)),
            _ => key_expr.number().is_some_and(|number| number >= 1.0),
        };
        self.update(object, key | value, |table| {
            table.is_sequence |= is_list_index;
            table.has_other_numbers |= !is_list_index && key.may_be(ANY_NUMBER | UNKNOWN);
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
