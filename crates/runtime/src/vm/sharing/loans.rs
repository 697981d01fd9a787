//! Lends library tables to the instances of a shared state. If the bytecode of a program and its modules only reads fields of a global, as in
//! `math.random(5)`, no instance can change that table or get a reference to it. Then all instances have one table with these
//! fields, and need no copy of the library.
//!
//! A loan is only ever in the globals of an instance. It ends when anything but that bytecode may reach it: a string that the
//! program loads, a remote call, or the table of all globals. The instance then gets its own table at the next use.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use mlua::ffi;
use rustc_hash::FxHashMap;

use super::shared::SharedInstance;
use super::standard_globals::push_own_global;
use crate::BUILTINS;
use crate::native;
use crate::vm::ctx::Ctx;
use crate::vm::raw::layout::{GlobalUse, Slot};
use crate::vm::raw::native::Return;
use crate::vm::raw::stack::{LuaType, Stack};

/// A global that the program uses.
struct Loan {
    name: Slot,
    /// The fields that it reads. `None`: it uses the global in another way too.
    fields: RefCell<Option<Vec<Slot>>>,
    /// The table that instances borrow; `None` until one of them has had its own.
    table: Cell<Option<Slot>>,
}

/// The loans for one program.
#[derive(Default)]
pub(in crate::vm) struct Loans {
    loans: RefCell<Vec<Rc<Loan>>>,
    /// The files that have been read, by the address of their code: whether each names one of [`INSPECTING`].
    files: RefCell<FxHashMap<usize, bool>>,
    /// The main file names one of [`INSPECTING`].
    pub inspects_modules: Cell<bool>,
}

/// Globals with which a program can tell a common module from one of its own.
const INSPECTING: [&[u8]; 4] = [b"_G", b"getfenv", b"package", b"rawset"];

impl Loans {
    /// Reads the main function of the program, which is on top.
    pub fn read_program(&self, stack: Stack) {
        if self.loans.borrow().is_empty() {
            // Libraries read this global of any program.
            stack.push_str("job");
            self.loans.borrow_mut().extend(stack.slot(-1).map(Loan::new));
            stack.store_for_all();
            self.inspects_modules.set(self.read_file(stack));
        }
    }

    /// Notes how the file whose function is on top uses globals. Its state keeps the bytecode, and with it the names. Returns
    /// whether it names one of [`INSPECTING`].
    fn read_file(&self, stack: Stack) -> bool {
        // SAFETY: the function is on the stack.
        let function = unsafe { &*stack.slot(-1).and_then(Slot::function).expect("the function is on top") };
        if let Some(inspects) = self.files.borrow().get(&function.code()) {
            return *inspects;
        }
        stack.context().expect_replacements_by_chunk(stack);
        let mut inspects = false;
        let mut note = |name: Slot, used| {
            // SAFETY: the function keeps the name.
            inspects |= unsafe { name.bytes() }.is_some_and(|name| INSPECTING.contains(&name));
            let mut loans = self.loans.borrow_mut();
            let index = loans.iter().position(|loan| loan.name == name).unwrap_or_else(|| {
                loans.push(Loan::new(name));
                loans.len() - 1
            });
            match (used, &mut *loans[index].fields.borrow_mut()) {
                (GlobalUse::Field(field), Some(fields)) => fields.push(field),
                (_, fields) => *fields = None,
            }
        };
        // SAFETY: the function is on the stack.
        unsafe { function.visit_globals(&mut note) };
        self.files.borrow_mut().insert(function.code(), inspects);
        stack.push_value(-1);
        stack.store_for_all();
        inspects
    }

    /// The loans whose table some instance may have.
    fn made(&self) -> Vec<Rc<Loan>> {
        self.loans.borrow().iter().filter(|loan| loan.table.get().is_some()).cloned().collect()
    }

    fn find(&self, name: Slot) -> Option<Rc<Loan>> {
        self.loans.borrow().iter().find(|loan| loan.name == name && loan.fields.borrow().is_some()).cloned()
    }

    /// The table that instances borrow for a global.
    pub fn table(&self, name: Slot) -> Option<Slot> {
        self.find(name)?.table.get()
    }

    /// Makes the table for a global from the new, unchanged one on top, if all instances can have the fields that are read.
    pub fn derive(&self, member: &SharedInstance, stack: Stack, name: Slot) {
        let loan =
            self.find(name).filter(|loan| loan.table.get().is_none() && stack.kind(-1) == LuaType::Table);
        let Some(loan) = loan else { return };
        let fields = loan.fields.borrow().clone().unwrap_or_default();
        let own = stack.top();
        stack.new_table(0, 0);
        // The fields of `job` differ between instances, so the metatable provides them.
        // SAFETY: the state keeps the name.
        for field in fields.iter().filter(|_| unsafe { name.bytes() } != Some(b"job")) {
            // SAFETY: the program's bytecode keeps the name.
            unsafe {
                stack.push_slot(*field);
                stack.push_slot(*field);
            }
            stack.raw_get(own);
            let is_common = match stack.kind(-1) {
                LuaType::Number | LuaType::String => true,
                LuaType::Function => stack.slot(-1).is_some_and(|slot| member.functions().has(slot)),
                _ => false,
            };
            if !is_common {
                return stack.set_top(own);
            }
            stack.raw_set(own + 1);
        }
        stack.new_table(0, 2);
        for (event, function) in [(c"__index", other_field as ffi::lua_CFunction), (c"__newindex", new_field)]
        {
            // SAFETY: the program's bytecode keeps the name.
            unsafe { stack.push_slot(name) };
            stack.push_closure(function, 1);
            stack.set_field(-2, event);
        }
        stack.set_metatable(-2);
        member.functions().add(stack);
        loan.table.set(stack.slot(-1));
        stack.store_for_all();
    }
}

impl Loan {
    fn new(name: Slot) -> Rc<Loan> {
        Rc::new(Loan { name, fields: RefCell::new(Some(Vec::new())), table: Cell::new(None) })
    }

    /// Removes the table from the globals of the running instance.
    fn end(&self, cx: &Ctx, stack: Stack) {
        let Some(table) = self.table.get().filter(|_| stack.reserve(4)) else { return };
        cx.push_globals(stack);
        // SAFETY: the program's bytecode keeps the name.
        unsafe { stack.push_slot(self.name) };
        stack.raw_get(-2);
        if stack.slot(-1) == Some(table) {
            // SAFETY: the program's bytecode keeps the name.
            unsafe { stack.push_slot(self.name) };
            stack.push_nil();
            stack.raw_set(-4);
        }
        stack.pop(2);
    }
}

impl Ctx {
    /// Ends all loans of the instance, for good.
    pub(in crate::vm) fn end_loans(&self, member: &SharedInstance, stack: Stack) {
        if member.globals.stop_borrowing() {
            self.setup.loans.made().iter().for_each(|loan| loan.end(self, stack));
        }
    }

    /// Ends the loans that the module whose function is on top could reach.
    pub(in crate::vm) fn end_loans_for_module(&self, member: &SharedInstance, stack: Stack) {
        if self.setup.loans.read_file(stack) {
            return self.end_loans(member, stack);
        }
        let made = self.setup.loans.made();
        made.iter().filter(|loan| loan.fields.borrow().is_none()).for_each(|loan| loan.end(self, stack));
    }

    /// Gives the instance its own table for a global that it may borrow.
    pub(crate) fn own_global(&self, stack: Stack, name: &[u8]) {
        if let Some(name) = self.end_loan(stack, name) {
            // SAFETY: the program's bytecode keeps the name.
            unsafe { stack.push_slot(name) };
            push_own_global(self, stack, stack.top());
            stack.pop(2);
        }
    }

    /// Ends the loan of one global. Returns its name, if it can be lent.
    pub(in crate::vm) fn end_loan(&self, stack: Stack, name: &[u8]) -> Option<Slot> {
        // SAFETY: the state keeps the names.
        let is_meant = |loan: &Rc<Loan>| unsafe { loan.name.bytes() } == Some(name);
        let loan = self.setup.loans.made().into_iter().find(is_meant)?;
        loan.end(self, stack);
        Some(loan.name)
    }
}

/// Replaces the borrowed table at index 1 by the instance's own. Its name is the first upvalue.
fn replace_by_own(cx: &Ctx, stack: Stack) {
    stack.push_value(ffi::lua_upvalueindex(1));
    cx.end_loan(stack, &stack.bytes(-1).unwrap_or_default());
    push_own_global(cx, stack, stack.top());
    stack.replace(1);
    stack.pop(1);
}

native! {
    /// `__index` of a borrowed table: for fields of `job`, and for those that only libraries read.
    fn other_field(cx, stack) {
        let is_lent_job = stack.bytes(ffi::lua_upvalueindex(1)).as_deref() == Some(b"job")
            && cx.member.as_ref().is_some_and(|member| !member.globals.has_job());
        let push_field = || (BUILTINS.push_job_field)(cx, stack);
        if !(is_lent_job && push_field()) {
            replace_by_own(cx, stack);
            stack.get(1);
        }
        Ok(Return::Values(1))
    }

    /// `__newindex` of a borrowed table, for libraries.
    fn new_field(cx, stack) {
        replace_by_own(cx, stack);
        // SAFETY: a table, a name and a value are on the stack.
        unsafe { ffi::lua_settable(stack.raw(), 1) };
        Ok(Return::Values(0))
    }
}
