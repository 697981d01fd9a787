//! Lets the instances of a shared state have the same library functions.
//!
//! Each instance runs the code of the libraries that it loads, which makes functions of its own. They are
//! replaced by those of an earlier instance if no program can tell the difference: the code is the same, and it
//! refers only to constants and to values that all instances have. So a library function that keeps no state
//! takes memory once, and the collector visits it once.

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_void};

use mlua::ffi;
use rustc_hash::{FxHashMap, FxHashSet};

use super::standard_globals::StandardGlobals;
use crate::vm::raw::layout::{Function, Slot};
use crate::vm::raw::stack::{LuaType, Stack};

/// Tables in tables that are searched for functions: `package`, `loaded`, `io`, `stdout`, its metatable, its methods.
const DEPTH: u32 = 7;

/// Most functions with the same code and different constants that are kept for all instances.
const MOST_VARIANTS: usize = 16;

/// Standard functions with state, by name. `require` has the modules of an instance.
const STATEFUL_FUNCTIONS: [&[u8]; 3] = [b"random", b"randomseed", b"require"];

/// Values that all instances of a state have.
#[derive(Debug, Default)]
pub(in crate::vm) struct CommonFunctions {
    /// Functions, and tables that programs do not reach.
    values: RefCell<FxHashSet<usize>>,
    /// The functions in Lua, by the address of their code.
    by_code: RefCell<FxHashMap<usize, Vec<Slot>>>,
    /// Registry reference of their globals: no more than they use, because a program can reach them. 0: none yet.
    globals: Cell<c_int>,
    /// Memory of the last search.
    searched: RefCell<(FxHashMap<usize, Option<Slot>>, FxHashSet<usize>)>,
}

/// One search.
struct Search<'a> {
    known: &'a CommonFunctions,
    /// `None` while the first instance is prepared.
    standard: Option<&'a StandardGlobals>,
    stack: Stack<'a>,
    /// Functions seen, and what replaces them. `None`: nothing, or they are being looked at.
    seen: FxHashMap<usize, Option<Slot>>,
    tables: FxHashSet<usize>,
}

impl CommonFunctions {
    /// Begins with those of the standard libraries.
    pub fn new(stack: Stack) -> CommonFunctions {
        let functions = CommonFunctions::default();
        stack.push_value(ffi::LUA_GLOBALSINDEX);
        functions.add_standard(stack, 3);
        stack.pop(1);
        functions
    }

    /// Notes the functions without state in the table on top and, up to a depth, in the tables in it.
    fn add_standard(&self, stack: Stack, depth: u32) {
        stack.push_nil();
        while stack.next(-2) {
            let named = stack.kind(-2) == LuaType::String;
            match stack.kind(-1) {
                LuaType::Table if depth > 1 => self.add_standard(stack, depth - 1),
                LuaType::Function | LuaType::Userdata
                    if !named
                        || stack
                            .bytes(-2)
                            .as_deref()
                            .is_some_and(|name| !STATEFUL_FUNCTIONS.contains(&name)) =>
                {
                    self.add(stack);
                }
                _ => {}
            }
            stack.pop(1);
        }
    }

    /// Notes the value on top, which the state keeps and all instances get, and the tables in it.
    pub fn add(&self, stack: Stack) {
        let new = stack.slot(-1).is_some_and(|slot| self.values.borrow_mut().insert(slot.address()));
        // SAFETY: the value is on the stack.
        stack.slot(-1).into_iter().for_each(|slot| unsafe { slot.make_permanent() });
        if new && stack.kind(-1) == LuaType::Table {
            stack.push_nil();
            while stack.next(-2) {
                if stack.kind(-1) == LuaType::Table {
                    self.add(stack);
                }
                stack.pop(1);
            }
        }
    }

    /// Lets all instances have the table on top. The error names a function that refers to values of its instance.
    pub fn adopt(&self, standard: Option<&StandardGlobals>, stack: Stack) -> Result<(), String> {
        self.replace(standard, stack);
        self.check(stack, &mut FxHashSet::default())?;
        self.add(stack);
        Ok(())
    }

    fn check(&self, stack: Stack, seen: &mut FxHashSet<*const c_void>) -> Result<(), String> {
        stack.push_nil();
        while stack.next(-2) {
            match stack.kind(-1) {
                LuaType::Table if seen.insert(stack.pointer(-1)) => self.check(stack, seen)?,
                LuaType::Function if !stack.slot(-1).is_some_and(|slot| self.has(slot)) => {
                    let (file, line) = stack.definition(-1).unwrap_or_default();
                    return Err(format!("the function of {file}:{line} is not the same for all instances"));
                }
                _ => {}
            }
            stack.pop(1);
        }
        Ok(())
    }

    /// Replaces functions in the table or function on top, and in what belongs to it.
    pub fn replace(&self, standard: Option<&StandardGlobals>, stack: Stack) {
        let (mut seen, mut tables) = self.searched.take();
        seen.clear();
        tables.clear();
        let mut search = Search { known: self, standard, stack, seen, tables };
        match stack.kind(-1) {
            LuaType::Table => search.table(DEPTH),
            LuaType::Function => {
                if let Some(function) = stack.slot(-1).and_then(|slot| search.function(slot)) {
                    stack.pop(1);
                    // SAFETY: the loaded libraries keep their functions, and these their names.
                    unsafe { stack.push_slot(function) };
                }
            }
            _ => {}
        }
        self.searched.replace((search.seen, search.tables));
    }

    /// Pushes the globals of the functions that all instances have.
    pub fn push_globals(&self, stack: Stack) {
        if self.globals.get() == 0 {
            stack.new_table(0, 32);
            self.globals.set(stack.store_for_all());
        }
        stack.stored(self.globals.get());
    }

    /// Whether all instances have a value.
    pub fn has(&self, slot: Slot) -> bool {
        self.values.borrow().contains(&slot.address())
    }
}

impl Search<'_> {
    /// Looks at the table on top.
    fn table(&mut self, depth: u32) {
        let stack = self.stack;
        let known = |slot| self.known.has(slot) || !self.tables.insert(slot.address());
        if depth == 0 || !stack.reserve(6) || stack.slot(-1).is_none_or(known) {
            return;
        }
        if stack.metatable(-1) {
            self.table(depth - 1);
            stack.pop(1);
        }
        stack.push_nil();
        while stack.next(-2) {
            match stack.kind(-1) {
                LuaType::Table => self.table(depth - 1),
                LuaType::Userdata if stack.metatable(-1) => {
                    self.table(depth - 1);
                    stack.pop(1);
                }
                LuaType::Function => {
                    let own = stack.slot(-1);
                    let function = own.and_then(|own| self.function(own));
                    if let Some(function) = function.filter(|function| Some(*function) != own) {
                        stack.push_value(-2);
                        // SAFETY: the loaded libraries keep their functions, and these their names.
                        unsafe { stack.push_slot(function) };
                        stack.raw_set(-5);
                    }
                }
                _ => {}
            }
            stack.pop(1);
        }
    }

    /// Returns the function that all instances have in place of this one. `None`: the instance needs its own.
    fn function(&mut self, slot: Slot) -> Option<Slot> {
        if self.known.has(slot) {
            return Some(slot);
        }
        if let Some(&found) = self.seen.get(&slot.address()) {
            return found;
        }
        self.seen.insert(slot.address(), None);
        let found = self.replacement(slot);
        self.seen.insert(slot.address(), found);
        found
    }

    /// See [`Search::function`].
    fn replacement(&mut self, slot: Slot) -> Option<Slot> {
        // SAFETY: a table or an upvalue refers to the function, and nothing here collects garbage.
        let function = unsafe { slot.function()?.as_ref()? };
        let upvalues = function.upvalues()?;
        let mut constant = true;
        for upvalue in upvalues {
            // SAFETY: the upvalues live as long as the function.
            let (value, fixed) = unsafe { (upvalue.value(), upvalue.is_fixed()) };
            let replaced = match value.kind() {
                _ if !fixed => None,
                LuaType::Nil | LuaType::Boolean | LuaType::Number | LuaType::String => Some(value),
                LuaType::LightUserdata => Some(value),
                LuaType::Function if value != slot => self.function(value),
                _ => (value == slot || self.known.has(value)).then_some(value),
            };
            constant &= replaced.is_some();
            if let Some(replaced) = replaced {
                // SAFETY: the same. The state keeps common functions, so the collector need not know.
                unsafe { upvalue.replace(replaced) };
            }
        }
        if !constant {
            return None;
        }
        let code = function.code();
        let found = self.known.by_code.borrow().get(&code).and_then(|all| {
            // SAFETY: the state keeps common functions.
            all.iter().copied().find(|known| unsafe { alike(slot, *known) })
        });
        found.or_else(|| self.keep(slot, function))
    }

    /// Keeps a function for all instances, if it uses no global that differs between them.
    fn keep(&self, slot: Slot, function: &Function) -> Option<Slot> {
        let stack = self.stack;
        let variants = self.known.by_code.borrow().get(&function.code()).map_or(0, Vec::len);
        // SAFETY: the function is alive.
        let names = unsafe { function.globals() }?;
        if variants == MOST_VARIANTS || !names.iter().all(|name| self.same(*name)) {
            return None;
        }
        // SAFETY: the loaded libraries keep their functions, and these their names.
        unsafe { stack.push_slot(slot) };
        self.known.push_globals(stack);
        for name in names.into_iter().filter(|name| !self.may_be_replaced(*name)) {
            // SAFETY: the loaded libraries keep their functions, and these their names.
            unsafe { stack.push_slot(name) };
            self.push_global(name);
            stack.raw_set(-3);
        }
        stack.set_environment(-2);
        self.known.add(stack);
        let _: c_int = stack.store_for_all();
        self.known.by_code.borrow_mut().entry(function.code()).or_default().push(slot);
        Some(slot)
    }

    /// Pushes a global of the instance, which may not have all standard ones.
    fn push_global(&self, name: Slot) {
        let stack = self.stack;
        // SAFETY: the loaded libraries keep their functions, and these their names.
        unsafe { stack.push_slot(name) };
        stack.raw_get(ffi::LUA_GLOBALSINDEX);
        if let (true, Some(standard)) = (stack.is_nil(-1), self.standard) {
            stack.pop(1);
            // SAFETY: the loaded libraries keep their functions, and these their names.
            unsafe { stack.push_slot(name) };
            standard.push(stack);
        }
    }

    fn may_be_replaced(&self, name: Slot) -> bool {
        self.standard.is_some_and(|standard| standard.may_be_replaced(name))
    }

    /// Whether a global is the same function for all instances, or is looked up in the running one.
    fn same(&self, name: Slot) -> bool {
        if self.may_be_replaced(name) {
            return true;
        }
        let stack = self.stack;
        self.push_global(name);
        if let Some(standard) = self.standard {
            // SAFETY: the loaded libraries keep their functions, and these their names.
            unsafe { stack.push_slot(name) };
            standard.push(stack);
        } else {
            stack.push_value(-1);
        }
        let same = stack.kind(-1) == LuaType::Function && stack.raw_equal(-1, -2);
        stack.pop(2);
        same
    }
}

/// Whether two functions with the same code have the same upvalues.
///
/// # Safety
/// Both are alive.
unsafe fn alike(one: Slot, other: Slot) -> bool {
    // SAFETY: as promised by the caller.
    let values = |slot: Slot| unsafe {
        let upvalues = slot.function().and_then(|function| function.as_ref())?.upvalues()?;
        Some(upvalues.iter().map(move |upvalue| Some(upvalue.value()).filter(|value| *value != slot)))
    };
    let (Some(one), Some(other)) = (values(one), values(other)) else { return false };
    one.eq(other)
}
