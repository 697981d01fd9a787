//! Lua functions in LuaJIT's memory: their upvalues, and the use of globals in their bytecode.

use std::slice;

use super::{FIXED, STRING, Slot, TAG_SHIFT};

/// `GCfunc` of a function in Lua; the upvalues follow.
#[repr(C)]
pub(crate) struct Function {
    next: u64,
    flags: [u8; 2],
    /// 0: a function in Lua.
    pub(super) native: u8,
    upvalue_count: u8,
    environment: u64,
    gray: u64,
    /// First instruction, which follows the [`Prototype`].
    code: *const [u8; 4],
}

/// `GCupval`: a variable of an outer function.
#[repr(C)]
pub(crate) struct Upvalue {
    next: u64,
    flags: [u8; 3],
    /// Nothing assigns to the variable after its declaration.
    immutable: u8,
    own: [u64; 2],
    value: *mut Slot,
}

/// `GCproto`: what functions with the same code have in common.
#[repr(C)]
struct Prototype {
    next: u64,
    flags: [u8; 4],
    instructions: u32,
    unused: u32,
    gray: u64,
    /// Constants that the collector manages end here; numbers begin.
    constants: *const u64,
    upvalues: u64,
    counts: [u32; 3],
    more_flags: u32,
    chunk_name: u64,
    lines: [u32; 2],
    debugging: [u64; 3],
}

/// Instructions of LuaJIT 2.1 (`lj_bc.h`): a new function, a global read and written.
const FNEW: u8 = 51;
const GGET: u8 = 54;
const GSET: u8 = 55;

/// Reads a field with a constant name.
const TGETS: u8 = 57;

/// The use that an instruction makes of a global.
#[derive(Debug, Clone, Copy)]
pub(in crate::vm) enum GlobalUse {
    /// It reads a field with this name, and keeps no reference to the global's value.
    Field(Slot),
    Read,
    Write,
}

impl Function {
    /// Variables of outer functions; `None`: a native function.
    pub fn upvalues(&self) -> Option<&[&Upvalue]> {
        // SAFETY: they follow the header.
        (self.native == 0).then(|| unsafe {
            slice::from_raw_parts((&raw const *self).add(1).cast(), usize::from(self.upvalue_count))
        })
    }

    /// See [`Slot::is_collectable_object`].
    #[inline]
    pub(in crate::vm) fn is_collectable(&self) -> bool {
        self.flags[0] & FIXED == 0
    }

    /// Address of the code of a function in Lua.
    pub fn code(&self) -> usize {
        self.code.addr()
    }

    /// Names of the globals that a function in Lua reads, with those of the functions that it makes. `None`: it
    /// writes some.
    ///
    /// # Safety
    /// The function is alive.
    pub unsafe fn globals(&self) -> Option<Vec<Slot>> {
        let (mut names, mut writes) = (Vec::new(), false);
        // SAFETY: as promised by the caller.
        unsafe {
            self.visit_globals(&mut |name, used| {
                names.push(name);
                writes |= matches!(used, GlobalUse::Write);
            });
        }
        (!writes).then_some(names)
    }

    /// Visits each use of a global in a function in Lua, and in the functions that it makes.
    ///
    /// # Safety
    /// The function is alive.
    pub(in crate::vm) unsafe fn visit_globals(&self, visit: &mut dyn FnMut(Slot, GlobalUse)) {
        // SAFETY: as promised by the caller.
        unsafe { (*self.code.cast::<Prototype>().sub(1)).visit_globals(visit) }
    }
}

impl Prototype {
    /// See [`Function::visit_globals`].
    unsafe fn visit_globals(&self, visit: &mut dyn FnMut(Slot, GlobalUse)) {
        // SAFETY: the instructions follow the header. Operands count constants backwards.
        unsafe {
            let code = slice::from_raw_parts(
                (&raw const *self).add(1).cast::<[u8; 4]>(),
                self.instructions as usize,
            );
            let constant = |number: u16| *self.constants.sub(usize::from(number) + 1);
            let string = |number| Slot(constant(number) | (STRING << TAG_SHIFT).cast_unsigned());
            for (at, &[operation, register, low, high]) in code.iter().enumerate() {
                let number = u16::from_le_bytes([low, high]);
                match (operation, code.get(at + 1)) {
                    (GGET, Some(&[TGETS, result, field, table])) if [result, table] == [register; 2] => {
                        visit(string(number), GlobalUse::Field(string(field.into())));
                    }
                    (GGET, _) => visit(string(number), GlobalUse::Read),
                    (GSET, _) => visit(string(number), GlobalUse::Write),
                    (FNEW, _) => (*std::ptr::with_exposed_provenance::<Prototype>(constant(number) as usize))
                        .visit_globals(visit),
                    _ => {}
                }
            }
        }
    }
}

impl Upvalue {
    /// # Safety
    /// The function that has it is alive.
    pub unsafe fn value(&self) -> Slot {
        // SAFETY: as promised by the caller.
        unsafe { *self.value }
    }

    /// Whether the variable keeps its value.
    pub fn is_fixed(&self) -> bool {
        self.immutable != 0
    }

    /// Replaces the value by an equal one that the registry keeps alive.
    ///
    /// # Safety
    /// The function that has it is alive.
    pub unsafe fn replace(&self, value: Slot) {
        // SAFETY: as promised by the caller.
        unsafe { *self.value = value }
    }
}
