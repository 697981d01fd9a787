//! Lua functions in LuaJIT's memory: their upvalues, and the use of globals in their bytecode.

use std::hash::{Hash, Hasher};
use std::slice;

use rustc_hash::FxHasher;
use splay_luajit::assert_layout;
use splay_luajit::headers::{FNEW, GGET, GSET, ITERC, TGETS};

use super::{FIXED, MARKS, STRING, Slot, TAG_SHIFT, Table};

/// `GCfunc` of a function in Lua; the upvalues follow.
#[repr(C)]
pub(crate) struct Function {
    next: u64,
    flags: [u8; 2],
    /// 0: a function in Lua.
    pub(super) native: u8,
    upvalue_count: u8,
    environment: *const Table,
    gray: u64,
    /// First instruction, which follows the [`Prototype`].
    code: *const [u8; 4],
}

assert_layout!(Function {
    flags: GCfuncL_marked,
    native: GCfuncL_ffid,
    upvalue_count: GCfuncL_nupvalues,
    environment: GCfuncL_env,
    gray: GCfuncL_gclist,
    code: GCfuncL_pc,
} size = GCfuncL_uvptr);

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

assert_layout!(Upvalue { immutable: GCupval_immutable, value: GCupval_v });

/// `GCproto`: what functions with the same code have in common.
#[repr(C)]
pub(super) struct Prototype {
    next: u64,
    flags: [u8; 3],
    frame_size: u8,
    instructions: u32,
    unused: u32,
    gray: u64,
    /// Constants that the collector manages end here; numbers begin.
    constants: *const u64,
    upvalue_sources: *const u16,
    object_count: u32,
    number_count: u32,
    size_bytes: u32,
    pub upvalue_count: u8,
    more_flags: [u8; 3],
    pub chunk_name: u64,
    /// The first line, and the number of lines.
    pub lines: [u32; 2],
    line_numbers: *const u8,
    pub upvalue_names: *const u8,
    pub local_names: *const u8,
}

assert_layout!(Prototype {
    frame_size: GCproto_framesize,
    instructions: GCproto_sizebc,
    gray: GCproto_gclist,
    constants: GCproto_k,
    upvalue_sources: GCproto_uv,
    object_count: GCproto_sizekgc,
    number_count: GCproto_sizekn,
    upvalue_count: GCproto_sizeuv,
    chunk_name: GCproto_chunkname,
    lines: GCproto_firstline,
    line_numbers: GCproto_lineinfo,
    upvalue_names: GCproto_uvinfo,
    local_names: GCproto_varinfo,
} size = GCproto_SIZE);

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

    /// The instructions of a function in Lua.
    pub(in crate::vm) fn instructions(&self) -> &[[u8; 4]] {
        self.prototype().code()
    }

    /// The source line of the instruction at an address in its code, as LuaJIT's `lj_debug_line` finds it.
    pub(in crate::vm) fn line_at(&self, address: usize) -> Option<u32> {
        let Prototype { lines: [first, count], line_numbers: offsets, instructions, .. } = *self.prototype();
        let index = address.checked_sub(self.code())? / size_of::<u32>();
        if offsets.is_null() || !(1..instructions as usize).contains(&index) {
            return None;
        }
        // SAFETY: the function keeps its prototype alive. Each instruction but the header has an entry, which is just wide
        // enough for the number of lines.
        let offset = unsafe {
            match count {
                0..0x100 => u32::from(*offsets.add(index - 1)),
                0x100..0x1_0000 => u32::from(offsets.cast::<u16>().add(index - 1).read_unaligned()),
                _ => offsets.cast::<u32>().add(index - 1).read_unaligned(),
            }
        };
        Some(first + offset)
    }

    /// Tells functions in Lua apart that have the same chunk name and lines.
    pub(in crate::vm) fn hash_of_code(&self) -> u64 {
        let (prototype, mut hasher) = (self.prototype(), FxHasher::default());
        // The compiler replaces loops and headers, which are the last operations.
        prototype
            .code()
            .iter()
            .filter(|instruction| instruction[0] < ITERC)
            .for_each(|one| one.hash(&mut hasher));
        let (objects, numbers) = (prototype.object_count as usize, prototype.number_count as usize);
        (0..numbers).for_each(|index| prototype.number(index).0.hash(&mut hasher));
        for index in 0..objects {
            let object = std::ptr::with_exposed_provenance::<u8>(prototype.object(index) as usize);
            // SAFETY: the function keeps its constants alive. The type of an object follows its marks.
            unsafe {
                (i64::from(*object.add(MARKS + 1)) == !STRING).then(|| prototype.string(index).bytes())
            }
            .hash(&mut hasher);
        }
        hasher.finish()
    }

    /// LuaJIT's number of a native function; `None`: a function in Lua.
    pub(in crate::vm) fn native_number(&self) -> Option<u8> {
        (self.native != 0).then_some(self.native)
    }

    pub(in crate::vm) fn globals_table(&self) -> Slot {
        Slot::of_table(self.environment)
    }

    pub(super) fn prototype(&self) -> &Prototype {
        assert_eq!(self.native, 0, "only functions in Lua have one");
        // SAFETY: the code follows its prototype, which the function keeps alive.
        unsafe { &*self.code.cast::<Prototype>().sub(1) }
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
        self.prototype().visit_globals(true, visit);
    }

    /// The same, but without the functions that it makes.
    ///
    /// # Safety
    /// The function is alive.
    pub(in crate::vm) unsafe fn visit_own_globals(&self, visit: &mut dyn FnMut(Slot, GlobalUse)) {
        self.prototype().visit_globals(false, visit);
    }
}

impl Prototype {
    pub fn frame_size(&self) -> usize {
        self.frame_size.into()
    }

    pub fn code(&self) -> &[[u8; 4]] {
        // SAFETY: the instructions follow the header.
        unsafe { slice::from_raw_parts((&raw const *self).add(1).cast(), self.instructions as usize) }
    }

    /// Address of the object that an operand names.
    fn object(&self, operand: usize) -> u64 {
        assert!(operand < self.object_count as usize, "the function has no object constant {operand}");
        // SAFETY: it exists, and operands count these constants backwards.
        unsafe { *self.constants.sub(operand + 1) }
    }

    /// The string that an operand names.
    pub fn string(&self, operand: usize) -> Slot {
        Slot(self.object(operand) | (STRING << TAG_SHIFT).cast_unsigned())
    }

    /// The number that an operand names.
    pub fn number(&self, operand: usize) -> Slot {
        assert!(operand < self.number_count as usize, "the function has no number constant {operand}");
        // SAFETY: it exists, and operands count numbers forwards.
        Slot(unsafe { *self.constants.add(operand) })
    }

    /// For each upvalue, its place in the enclosing function.
    pub fn upvalue_sources(&self) -> &[u16] {
        // SAFETY: there is one for each upvalue.
        unsafe { slice::from_raw_parts(self.upvalue_sources, self.upvalue_count.into()) }
    }

    /// The functions that it makes.
    pub fn children(&self) -> impl Iterator<Item = &Prototype> {
        let made = self.code().iter().filter(|instruction| instruction[0] == FNEW);
        made.map(|&[.., low, high]| {
            let address = self.object(u16::from_le_bytes([low, high]).into());
            // SAFETY: the operand names a prototype, which this one keeps alive.
            unsafe { &*std::ptr::with_exposed_provenance(address as usize) }
        })
    }

    /// See [`Function::visit_globals`].
    fn visit_globals(&self, with_children: bool, visit: &mut dyn FnMut(Slot, GlobalUse)) {
        let (code, mut children) = (self.code(), self.children());
        for (at, &[operation, register, low, high]) in code.iter().enumerate() {
            let name = || self.string(u16::from_le_bytes([low, high]).into());
            match (operation, code.get(at + 1)) {
                (GGET, Some(&[TGETS, result, field, table])) if [result, table] == [register; 2] => {
                    visit(name(), GlobalUse::Field(self.string(field.into())));
                }
                (GGET, _) => visit(name(), GlobalUse::Read),
                (GSET, _) => visit(name(), GlobalUse::Write),
                (FNEW, _) if with_children => {
                    children.next().expect("each FNEW has one").visit_globals(true, visit);
                }
                _ => {}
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

    /// Where the value is: in a stack, until the variable's scope ends.
    pub(super) fn address(&self) -> usize {
        self.value.addr()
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
