//! The results of a set-up function, outside any Lua state.
//!
//! Every instance of a process reads the same results, from whichever state and thread, and none may change them. So they are kept
//! as immutable data: tables as arrays of entries that can be searched, vectors as their floats, and all other values in the
//! encoding of messages. A table or vector that occurs in several places is stored once.

use rustc_hash::FxHashMap;

use crate::codec::benc::MAX_DEPTH;
use crate::codec::message::{EncodeError, decode_value, encode_canonical, encode_value_within};
use crate::vm::raw::vector::{SharedVector, Vector};
use crate::vm::{LuaType, Stack};

/// A range of [`Stored::bytes`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Encoded {
    start: u32,
    end: u32,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Value {
    Plain(Encoded),
    /// An index of [`Stored::tables`].
    Table(u32),
    /// An index of [`Stored::vectors`].
    Vector(u32),
}

#[derive(Debug)]
struct Table {
    /// The values of the keys 1, 2, 3 and so on, up to the first gap.
    elements: Box<[Value]>,
    /// The other entries, in the order of their keys' bytes.
    fields: Box<[(Encoded, Value)]>,
    /// The longest chain of tables that begins with this one.
    height: usize,
}

#[derive(Debug, Default)]
pub(super) struct Stored {
    bytes: Vec<u8>,
    tables: Vec<Table>,
    vectors: Vec<SharedVector>,
}

/// Copies Lua values into a [`Stored`].
pub(super) struct Writer<'a> {
    stack: Stack<'a>,
    stored: Stored,
    /// The vectors, and the tables that are complete, by their addresses. Never iterated.
    known: FxHashMap<usize, u32>,
    /// The size of both.
    object_bytes: usize,
    max_bytes: usize,
}

/// A reason why a value can't be stored.
#[derive(Debug, thiserror::Error)]
pub(super) enum StoreError {
    #[error("a {0}, but nodes can only get what a message can carry")]
    Unsupported(&'static str),
    #[error("a table as a key")]
    TableAsKey,
    #[error("a table that is cyclic or nested deeper than {MAX_DEPTH}")]
    TooDeep,
    #[error("too much: all set-ups together can keep {} MiB", super::MAX_BYTES >> 20)]
    TooLarge,
}

impl<'a> Writer<'a> {
    pub(super) fn new(stack: Stack<'a>, max_bytes: usize) -> Writer<'a> {
        Writer { stack, stored: Stored::default(), known: FxHashMap::default(), object_bytes: 0, max_bytes }
    }

    /// Returns the data, and about how many bytes they take.
    pub(super) fn finish(mut self) -> (Stored, usize) {
        self.stored.bytes.shrink_to_fit();
        let bytes = self.stored.bytes.len() + self.object_bytes;
        (self.stored, bytes)
    }

    /// Stores the value at an absolute index.
    pub(super) fn value(&mut self, index: i32, depth: usize) -> Result<Value, StoreError> {
        if self.stack.kind(index) == LuaType::Table {
            return self.table(index, depth).map(Value::Table);
        }
        match Vector::at(self.stack, index) {
            Some(vector) => self.vector(index, vector).map(Value::Vector),
            None => self.encode(index, false).map(Value::Plain),
        }
    }

    fn vector(&mut self, index: i32, vector: Vector<'_>) -> Result<u32, StoreError> {
        let address = self.stack.pointer(index).addr();
        if let Some(number) = self.known.get(&address) {
            return Ok(*number);
        }
        self.object_bytes += size_of::<SharedVector>() + vector.size_bytes();
        if self.stored.bytes.len() + self.object_bytes > self.max_bytes {
            return Err(StoreError::TooLarge);
        }
        let number = self.stored.vectors.len() as u32;
        self.stored.vectors.push(SharedVector::copy_of(vector));
        self.known.insert(address, number);
        Ok(number)
    }

    fn encode(&mut self, index: i32, is_key: bool) -> Result<Encoded, StoreError> {
        let (stack, bytes) = (self.stack, &mut self.stored.bytes);
        let start = bytes.len();
        let encoded = if is_key {
            encode_canonical(stack, index, bytes)
        } else {
            encode_value_within(stack, index, self.max_bytes, bytes)
        };
        encoded.map_err(|error| match error {
            EncodeError::TooLarge(_) | EncodeError::TooRepetitive(_) => StoreError::TooLarge,
            _ => StoreError::Unsupported(stack.type_name(index)),
        })?;
        if bytes.len() + self.object_bytes > self.max_bytes {
            return Err(StoreError::TooLarge);
        }
        Ok(Encoded { start: start as u32, end: bytes.len() as u32 })
    }

    fn table(&mut self, index: i32, depth: usize) -> Result<u32, StoreError> {
        let (stack, top) = (self.stack, self.stack.top());
        if let Some(number) = self.known.get(&stack.pointer(index).addr()) {
            return Ok(*number);
        }
        if depth >= MAX_DEPTH || !stack.reserve(8) {
            return Err(StoreError::TooDeep);
        }
        let (mut elements, mut fields) = (Vec::new(), Vec::new());
        loop {
            stack.raw_get_index(index, elements.len() as i32 + 1);
            if stack.is_nil(-1) {
                break;
            }
            elements.push(self.value(top + 1, depth + 1)?);
            stack.pop(1);
        }
        while stack.next(index) {
            if stack.kind(top + 1) == LuaType::Table {
                return Err(StoreError::TableAsKey);
            }
            if element_index(stack, top + 1).is_none_or(|element| element >= elements.len()) {
                fields.push((self.encode(top + 1, true)?, self.value(top + 2, depth + 1)?));
            }
            stack.pop(1);
        }
        let stored = &mut self.stored;
        fields.sort_unstable_by_key(|(key, _)| stored.bytes_of(*key));
        let values = elements.iter().chain(fields.iter().map(|(_, value)| value));
        let height = 1 + values.map(|value| stored.height_of(*value)).max().unwrap_or(0);
        if height > MAX_DEPTH {
            return Err(StoreError::TooDeep);
        }
        self.object_bytes += size_of::<Table>() + size_of_val(&*elements) + size_of_val(&*fields);
        if stored.bytes.len() + self.object_bytes > self.max_bytes {
            return Err(StoreError::TooLarge);
        }
        let number = stored.tables.len() as u32;
        stored.tables.push(Table { elements: elements.into(), fields: fields.into(), height });
        self.known.insert(stack.pointer(index).addr(), number);
        Ok(number)
    }
}

/// The place of a key among a table's elements, if it's a positive whole number.
pub(super) fn element_index(stack: Stack, key: i32) -> Option<usize> {
    let number = stack.number(key).filter(|_| stack.kind(key) == LuaType::Number)?;
    (number >= 1.0 && number.fract() == 0.0).then(|| number as usize - 1)
}

impl Stored {
    fn bytes_of(&self, encoded: Encoded) -> &[u8] {
        &self.bytes[encoded.start as usize..encoded.end as usize]
    }

    fn height_of(&self, value: Value) -> usize {
        match value {
            Value::Plain(_) | Value::Vector(_) => 0,
            Value::Table(number) => self.tables[number as usize].height,
        }
    }

    pub(super) fn vector(&self, number: u32) -> &SharedVector {
        &self.vectors[number as usize]
    }

    pub(super) fn length(&self, table: u32) -> usize {
        self.tables[table as usize].elements.len()
    }

    /// The value that a table has for the key at an index.
    pub(super) fn get(&self, table: u32, stack: Stack, key: i32) -> Option<Value> {
        let Table { elements, fields, .. } = &self.tables[table as usize];
        if let Some(element) = element_index(stack, key).and_then(|index| elements.get(index)) {
            return Some(*element);
        }
        if stack.kind(key) == LuaType::Table {
            return None;
        }
        let mut wanted = Vec::new();
        encode_canonical(stack, key, &mut wanted).ok()?;
        let found = fields.binary_search_by_key(&&*wanted, |(key, _)| self.bytes_of(*key)).ok()?;
        Some(fields[found].1)
    }

    /// Pushes a copy of a value. A table that occurs twice in it is copied once.
    pub(super) fn push_copy(&self, stack: Stack, value: Value) -> Result<(), String> {
        if let Value::Plain(encoded) = value {
            return self.push_plain(stack, encoded);
        }
        stack.new_table(0, 0);
        self.push_with_copies(stack, value, stack.top())?;
        stack.remove(-2);
        Ok(())
    }

    fn push_plain(&self, stack: Stack, encoded: Encoded) -> Result<(), String> {
        decode_value(stack, self.bytes_of(encoded)).map_err(|error| error.to_string())
    }

    /// The table at `copies` has the copies so far, by number.
    fn push_with_copies(&self, stack: Stack, value: Value, copies: i32) -> Result<(), String> {
        let number = match value {
            Value::Plain(encoded) => return self.push_plain(stack, encoded),
            Value::Vector(number) => {
                self.vector(number).push_copy(stack);
                return Ok(());
            }
            Value::Table(number) => number,
        };
        if !stack.reserve(8) {
            return Err("no room on the Lua stack".to_owned());
        }
        stack.raw_get_index(copies, number as i32);
        if !stack.is_nil(-1) {
            return Ok(());
        }
        stack.pop(1);
        let Table { elements, fields, .. } = &self.tables[number as usize];
        stack.new_table(elements.len() as i32, fields.len() as i32);
        for (index, element) in (1..).zip(elements) {
            self.push_with_copies(stack, *element, copies)?;
            stack.raw_set_index(-2, index);
        }
        for (key, value) in fields {
            self.push_plain(stack, *key)?;
            self.push_with_copies(stack, *value, copies)?;
            stack.raw_set(-3);
        }
        stack.push_value(-1);
        stack.raw_set_index(copies, number as i32);
        Ok(())
    }
}
