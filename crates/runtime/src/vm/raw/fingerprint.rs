//! Hashes of Lua values, for global checks. They read LuaJIT's memory, so they're quick and run no code.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use rustc_hash::FxHashMap;
use splay_luajit::headers;
use xxhash_rust::xxh3::xxh3_64;

use super::layout::{Function, GlobalUse, Slot, Table};
use crate::vm::{Ctx, LuaType};

/// Deeper values count as the instance's own, so that the native stack suffices.
const MAX_DEPTH: u32 = 200;

/// LuaJIT's number of all native functions but its own.
const FOREIGN_FUNCTION: u8 = headers::FF_C;

/// Standard globals that behave the same in every instance, and standard globals that don't. A program may use any of these
/// names for a variable of its own, so a name counts only while it has its standard value.
const COMMON_GLOBALS: &str = "arg assert bit error getmetatable ipairs math misc next pairs pcall print rawequal rawget \
    rawset select setmetatable string table tonumber tostring type unpack xpcall";
const OWN_GLOBALS: &str =
    "_G debug dofile events getfenv io job load loadfile loadstring log os package require socket splay";

/// The fields of `job` that are equal in all instances.
const COMMON_FIELDS: &str = "env list_type name ref started total";

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

fn is_among(names: &str, name: &[u8]) -> bool {
    names.as_bytes().split(|byte| *byte == b' ').any(|known| known == name)
}

/// Identifies a condition. Conditions with equal fingerprints do the same, in whichever instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Fingerprint {
    /// Hash of its name and its code.
    pub code: u64,
    /// Hash of all values that it can read. Whatever can't be looked into counts as the number of its instance.
    pub variables: u64,
}

/// # Safety
/// The function is alive, and its instance is the running one.
pub(crate) unsafe fn fingerprint(cx: &Ctx, name: &str, function: Slot) -> Fingerprint {
    let stack = cx.main_stack();
    cx.push_globals(stack);
    let globals = stack.slot(-1).expect("the globals are a table");
    stack.pop(1);
    // Asking for the modules of an instance that has none would allocate their table.
    let modules = (cx.modules.get() != 0).then(|| {
        cx.push_modules(stack);
        let modules = stack.slot(-1);
        stack.pop(1);
        modules?.table()
    });
    let (modules, own) = (modules.flatten(), hash(cx.number()));
    // SAFETY: the registry keeps the modules.
    let misc = modules.map_or(Slot::NIL, |modules| unsafe { (*modules).field(b"splay.misc") });
    let mut inputs = Inputs { cx, globals, modules, misc, own, known: FxHashMap::default() };
    // SAFETY: as promised by the caller.
    let code = unsafe { hash_of_code(function) };
    Fingerprint { code: hash((name, code)), variables: inputs.value(function, 0) }
}

/// # Safety
/// The function is alive.
pub(crate) unsafe fn hash_of_code(function: Slot) -> u64 {
    // SAFETY: as promised by the caller.
    function.function().and_then(|function| code_of(unsafe { &*function })).unwrap_or_default()
}

/// `None`: a native function.
fn code_of(function: &Function) -> Option<u64> {
    function.upvalues().map(|_| hash((function.chunk_name(), function.lines(), function.hash_of_code())))
}

/// All values are reachable from a live function.
struct Inputs<'a> {
    cx: &'a Ctx,
    globals: Slot,
    /// The instance's `package.loaded`.
    modules: Option<*const Table>,
    /// `splay.misc`, which conditions often keep in a local variable for its clock.
    misc: Slot,
    /// The hash of everything that only this instance has.
    own: u64,
    /// Hashes of tables and functions by their address; 0 while they are being visited.
    known: FxHashMap<usize, u64>,
}

impl Inputs<'_> {
    fn value(&mut self, slot: Slot, depth: u32) -> u64 {
        match slot.kind() {
            LuaType::Nil | LuaType::Boolean | LuaType::Number | LuaType::LightUserdata => slot.identity(),
            // SAFETY: see the type.
            LuaType::String => xxh3_64(unsafe { slot.bytes() }.unwrap_or_default()),
            LuaType::Table if slot == self.misc => 0,
            LuaType::Table | LuaType::Function if depth < MAX_DEPTH => {
                if let Some(known) = self.known.get(&slot.address()) {
                    return *known;
                }
                self.known.insert(slot.address(), 0);
                // SAFETY: see the type.
                let result = unsafe {
                    match (slot.table(), slot.function()) {
                        (Some(table), _) => self.table(&*table, depth + 1),
                        (_, Some(function)) => self.function(&*function, depth + 1),
                        _ => self.own,
                    }
                };
                self.known.insert(slot.address(), result);
                result
            }
            _ => self.own,
        }
    }

    fn table(&mut self, table: &Table, depth: u32) -> u64 {
        let metatable = std::ptr::with_exposed_provenance::<Table>(table.metatable as usize);
        let mut sum = if metatable.is_null() { 0 } else { self.value(Slot::of_table(metatable), depth) };
        for (key, value) in table.entries() {
            sum = sum.wrapping_add(hash([self.value(key, depth), self.value(value, depth)]));
        }
        hash(sum)
    }

    fn function(&mut self, function: &Function, depth: u32) -> u64 {
        let (Some(upvalues), Some(mut all)) = (function.upvalues(), code_of(function)) else {
            return function
                .native_number()
                .filter(|number| *number != FOREIGN_FUNCTION)
                .map_or(self.own, hash);
        };
        let mut globals = Vec::new();
        // SAFETY: see the type.
        unsafe {
            for upvalue in upvalues {
                all = hash([all, self.value(upvalue.value(), depth)]);
            }
            function.visit_globals(&mut |name, used| globals.push((name, used)));
        }
        for (name, used) in globals {
            all = hash([all, self.global(function, name, used, depth)]);
        }
        all
    }

    fn global(&mut self, function: &Function, name: Slot, used: GlobalUse, depth: u32) -> u64 {
        // SAFETY: see the type.
        let text = |slot: Slot| unsafe { slot.bytes() }.unwrap_or_default();
        match (text(name), used) {
            (b"job", GlobalUse::Field(field)) if is_among(COMMON_FIELDS, text(field)) => return 0,
            (b"_G", GlobalUse::Field(field)) => return self.global(function, field, GlobalUse::Read, depth),
            _ => {}
        }
        let is_common = is_among(COMMON_GLOBALS, text(name));
        let standard = if is_common { 0 } else { self.own };
        // Libraries have globals of their own, which programs don't change.
        let Some(globals) = self.globals.table().filter(|_| function.globals_table() == self.globals) else {
            return standard;
        };
        // SAFETY: see the type.
        let value = unsafe { (*globals).field(text(name)) };
        if (is_common || is_among(OWN_GLOBALS, text(name))) && self.is_standard(name, text(name), value) {
            return standard;
        }
        self.value(value, depth)
    }

    /// Whether a global with a standard name still has its standard value.
    fn is_standard(&self, name: Slot, text: &[u8], value: Slot) -> bool {
        match value.kind() {
            // An instance of a shared state gets a standard global at its first use.
            LuaType::Nil => true,
            LuaType::Table => {
                [&b"_G"[..], b"arg", b"job", b"splay"].contains(&text)
                    || self.is_library(text, value)
                    || self.cx.setup.loans.table(name) == Some(value)
            }
            // SAFETY: see the type.
            _ => value.function().map(|function| unsafe { &*function }).is_some_and(|function| {
                let chunk = || function.chunk_name().strip_prefix(b"@").unwrap_or(function.chunk_name());
                function.upvalues().is_none()
                    || chunk().starts_with(b"splay/")
                    || chunk().starts_with(b"splay.")
            }),
        }
    }

    /// Whether a value is the loaded library `NAME` or `splay.NAME`.
    fn is_library(&self, name: &[u8], value: Slot) -> bool {
        // SAFETY: see the type.
        let is_module = |name: &[u8]| self.modules.is_some_and(|all| unsafe { (*all).field(name) } == value);
        is_module(name) || is_module(&[b"splay.", name].concat())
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
