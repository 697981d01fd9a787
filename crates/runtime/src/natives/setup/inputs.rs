//! Finds the variables that a set-up function has captured.
//!
//! The function runs in whichever instance asks first, and that differs between engines. If it read a variable that differs between
//! nodes, or changed one, the run would silently depend on the engine. A digest of the variables reveals both mistakes. It covers
//! plain data and the program's own functions, but not modules, layers or other objects, whose contents change as they are used.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use rustc_hash::FxHashSet;

use crate::codec::benc::MAX_DEPTH;
use crate::vm::raw::sized_value::SizedValue;
use crate::vm::raw::vector::Vector;
use crate::vm::{LuaType, Stack, is_library};

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// Returns the digest of the function at an absolute index. Pushes an array of that function, and of the functions of the program
/// that its variables lead to.
pub(super) fn push_functions(stack: Stack, function: i32) -> u64 {
    stack.new_table(1, 0);
    let mut search = Search { stack, functions: stack.top(), seen: FxHashSet::default(), digest: 0 };
    search.value(function, 0);
    search.digest
}

struct Search<'a> {
    stack: Stack<'a>,
    /// The index of the array of functions.
    functions: i32,
    /// The addresses of tables and functions. Never iterated.
    seen: FxHashSet<usize>,
    /// A sum, because the order of a table's keys differs between Lua states.
    digest: u64,
}

impl Search<'_> {
    /// Returns the hash of a plain value. Tables and functions add their contents to the digest instead.
    fn value(&mut self, index: i32, depth: usize) -> u64 {
        let stack = self.stack;
        let mut is_new =
            || depth < MAX_DEPTH && stack.reserve(6) && self.seen.insert(stack.pointer(index).addr());
        match stack.kind(index) {
            LuaType::Boolean => return hash(stack.truth(index)),
            LuaType::Number => return hash(stack.number(index).map(f64::to_bits)),
            LuaType::String => return hash(stack.bytes(index).as_deref()),
            LuaType::LightUserdata => return hash(stack.node(index)),
            LuaType::Userdata => {
                let mut bytes = Vec::new();
                if let Some(vector) = Vector::at(stack, index) {
                    vector.append_bytes(&mut bytes);
                }
                return hash((
                    bytes,
                    SizedValue::at(stack, index).map(|sized| (sized.size(), sized.contents())),
                ));
            }
            LuaType::Table if is_new() && is_plain(stack, index) => self.table(index, depth + 1),
            LuaType::Function if is_new() => self.function(index, depth + 1),
            _ => {}
        }
        0
    }

    fn add(&mut self, entry: impl Hash) {
        self.digest = self.digest.wrapping_add(hash(entry));
    }

    fn table(&mut self, index: i32, depth: usize) {
        let (stack, top) = (self.stack, self.stack.top());
        stack.push_nil();
        while stack.next(index) {
            let entry = (self.value(top + 1, depth), self.value(top + 2, depth));
            self.add(entry);
            stack.pop(1);
        }
    }

    fn function(&mut self, index: i32, depth: usize) {
        let stack = self.stack;
        let Some((chunk, line, _)) = stack.chunk_and_lines(index) else { return };
        if depth > 1 && is_of_library(&chunk) {
            return;
        }
        stack.push_value(index);
        stack.raw_set_index(self.functions, stack.raw_len(self.functions) as i32 + 1);
        self.add(line);
        for number in 1.. {
            if stack.push_upvalue(index, number).is_none() {
                break;
            }
            let entry = (line, number, self.value(stack.top(), depth));
            self.add(entry);
            stack.pop(1);
        }
    }
}

/// Whether a table has neither a metatable nor functions.
fn is_plain(stack: Stack, index: i32) -> bool {
    let top = stack.top();
    let mut is_plain = !stack.metatable(index);
    stack.push_nil();
    while is_plain && stack.next(index) {
        is_plain = stack.kind(-1) != LuaType::Function;
        stack.pop(1);
    }
    stack.set_top(top);
    is_plain
}

fn is_of_library(chunk: &[u8]) -> bool {
    let path = chunk.strip_prefix(b"@").and_then(|path| path.strip_suffix(b".lua")).unwrap_or_default();
    is_library(String::from_utf8_lossy(path).replace('/', ".").as_bytes())
}
