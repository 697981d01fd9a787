//! Hashes of Lua values, for global checks. They read LuaJIT's memory, so they run no code and do not change the heap.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use rustc_hash::FxHashMap;

use super::layout::{Function, GlobalUse, Slot, Table};
use crate::vm::{Ctx, LuaType};

/// Deeper values count as different, so that the native stack suffices.
const MAX_DEPTH: u32 = 200;

/// LuaJIT's number of all native functions but its own.
const FOREIGN_FUNCTION: u8 = 1;

/// The standard globals that give equal results in all instances, and the others. An instance of a shared state gets them only at
/// their first use, so their names decide.
const COMMON_GLOBALS: &str = "arg assert bit error getmetatable ipairs math misc next pairs pcall print rawequal rawget \
    rawset select setmetatable string table tonumber tostring type unpack xpcall";
const OWN_GLOBALS: &str =
    "_G debug dofile events getfenv io job load loadfile loadstring os package require socket splay";

/// The fields of `job` that are equal in all instances.
const COMMON_FIELDS: &str = "env list_type name ref started total";

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

fn is_among(names: &str, name: &[u8]) -> bool {
    names.as_bytes().split(|byte| *byte == b' ').any(|known| known == name)
}

/// Hashes a label, the code of a function and all values that it can read. Functions with equal hashes do the same, in whichever
/// instance. `None`: it can read something else of its instance.
///
/// # Safety
/// The function is alive, and its instance is the running one.
pub(crate) unsafe fn inputs_of(cx: &Ctx, label: &str, function: Slot) -> Option<InputHash> {
    let stack = cx.main_stack();
    cx.push_globals(stack);
    let globals = stack.slot(-1);
    stack.pop(1);
    let mut inputs = Inputs { globals: globals?, known: FxHashMap::default(), has_variables: false };
    let hash = hash((label, inputs.value(function, 0)?));
    Some(InputHash { hash, can_change: inputs.has_variables })
}

pub(crate) struct InputHash {
    pub hash: u64,
    /// False: the function reads only its arguments and standard globals.
    pub can_change: bool,
}

/// All values are reachable from a live function.
struct Inputs {
    globals: Slot,
    /// Hashes of tables and functions by their address; 0 while they are being visited.
    known: FxHashMap<usize, u64>,
    has_variables: bool,
}

impl Inputs {
    fn value(&mut self, slot: Slot, depth: u32) -> Option<u64> {
        self.has_variables |= depth > 0;
        match slot.kind() {
            LuaType::Nil | LuaType::Boolean | LuaType::Number | LuaType::LightUserdata => {
                Some(slot.identity())
            }
            // SAFETY: see the type.
            LuaType::String => Some(hash(unsafe { slot.bytes() })),
            LuaType::Table | LuaType::Function if depth < MAX_DEPTH => {
                if let Some(known) = self.known.get(&slot.address()) {
                    return Some(*known);
                }
                self.known.insert(slot.address(), 0);
                // SAFETY: see the type.
                let result = unsafe {
                    match slot.table() {
                        Some(table) => self.table(&*table, depth + 1),
                        None => self.function(&*slot.function()?, depth + 1),
                    }
                }?;
                self.known.insert(slot.address(), result);
                Some(result)
            }
            _ => None,
        }
    }

    fn table(&mut self, table: &Table, depth: u32) -> Option<u64> {
        let metatable = std::ptr::with_exposed_provenance::<Table>(table.metatable as usize);
        let mut sum = if metatable.is_null() { 0 } else { self.value(Slot::of_table(metatable), depth)? };
        for (key, value) in table.entries() {
            sum = sum.wrapping_add(hash([self.value(key, depth)?, self.value(value, depth)?]));
        }
        Some(hash(sum))
    }

    fn function(&mut self, function: &Function, depth: u32) -> Option<u64> {
        let Some(upvalues) = function.upvalues() else {
            return function.native_number().filter(|number| *number != FOREIGN_FUNCTION).map(hash);
        };
        let mut all = hash((function.chunk_name(), function.lines(), function.hash_of_code()));
        let mut globals = Vec::new();
        // SAFETY: see the type.
        unsafe {
            for upvalue in upvalues {
                all = hash([all, self.value(upvalue.value(), depth)?]);
            }
            function.visit_globals(&mut |name, used| globals.push((name, used)));
        }
        globals
            .into_iter()
            .try_fold(all, |all, (name, used)| Some(hash([all, self.global(function, name, used, depth)?])))
    }

    fn global(&mut self, function: &Function, name: Slot, used: GlobalUse, depth: u32) -> Option<u64> {
        // SAFETY: see the type.
        let text = |slot: Slot| unsafe { slot.bytes() }.unwrap_or_default();
        let name = text(name);
        let is_common_field = matches!(used, GlobalUse::Field(field) if is_among(COMMON_FIELDS, text(field)));
        if is_among(COMMON_GLOBALS, name) || name == b"job" && is_common_field {
            return Some(0);
        }
        if is_among(OWN_GLOBALS, name) || function.globals_table() != self.globals {
            return None;
        }
        // SAFETY: see the type.
        self.value(unsafe { (*self.globals.table()?).field(name) }, depth)
    }
}

/// A checksum of a table and the tables in it, which changes with any assignment to them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    checksum: u64,
    tables: u32,
}

impl Contents {
    /// # Safety
    /// The value is alive, and has no cycle.
    pub unsafe fn of(value: Slot) -> Contents {
        let mut contents = Contents::default();
        // SAFETY: as promised by the caller.
        unsafe { contents.add(value, u32::MAX, 0) };
        contents
    }

    /// # Safety
    /// The value is alive.
    pub unsafe fn are_in(self, value: Slot) -> bool {
        let mut present = Contents::default();
        // SAFETY: as promised by the caller.
        unsafe { present.add(value, self.tables, 0) };
        present == self
    }

    #[inline]
    fn add_word(&mut self, word: u64) {
        self.checksum = (self.checksum ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    }

    #[inline]
    unsafe fn add(&mut self, value: Slot, most_tables: u32, depth: u32) {
        self.add_word(value.identity());
        if let Some(table) = value.table().filter(|_| self.tables < most_tables && depth < MAX_DEPTH) {
            // SAFETY: the value is alive.
            unsafe { self.add_table(&*table, most_tables, depth + 1) };
        }
    }

    unsafe fn add_table(&mut self, table: &Table, most_tables: u32, depth: u32) {
        self.tables += 1;
        self.add_word(table.metatable);
        // SAFETY: the table keeps its entries alive.
        table.entries().for_each(|(key, value)| unsafe {
            self.add(key, most_tables, depth);
            self.add(value, most_tables, depth);
        });
    }
}
