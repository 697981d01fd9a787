//! Decodes the instruction that a Lua function is about to execute: the registers, variables and fields that it uses.
//! A range of opcodes stands for neighbours in `lj_bc.h` whose operands have the same form.

use std::ffi::c_void;
use std::ops::Range;
use std::slice;

use splay_luajit::headers::{
    self, ADDVN, ADDVV, BAND, BNOT, BSAR, CALL, CALLM, CALLMT, CALLT, FNEW, FORI, FORL, GGET, GSET, IFORL,
    ISEQS, ISF, ISFC, ISLT, ISNEP, ISNEV, ISTC, ITERC, ITERN, JMP, KNIL, KPRI, KSTR, LEN, MODNV, MOV, POW,
    RET1, TDUP, TGETB, TGETR, TGETS, TGETV, TNEW, TSETB, TSETR, TSETS, TSETV, UCLO, UGET, USETN, USETP,
    USETS, USETV, VARG,
};

use super::functions::Prototype;
use super::{Function, Slot, TAG_SHIFT, Table, Thread, Upvalue};
use crate::vm::raw::stack::State;

unsafe extern "C" {
    fn lj_tab_get(state: State, table: *const c_void, key: *const Slot) -> *const Slot;
    fn lj_tab_len(table: *const c_void) -> u32;
}

/// The variable of a numeric loop follows its three hidden ones.
const LOOP_VARIABLE: usize = headers::FORL_EXT;

/// The arguments of a call follow the function and the link of its frame.
pub(super) const FIRST_ARGUMENT: usize = 1 + headers::LJ_FR2;

/// A Lua function before one of its instructions.
#[derive(Clone, Copy)]
pub(in crate::vm) struct Frame<'a> {
    state: State,
    thread: &'a Thread,
    function: &'a Function,
    instruction: *const [u8; 4],
}

/// The use that an instruction makes of memory outside its frame.
pub(in crate::vm) enum Access<'a> {
    ReadUpvalue(usize, &'a Upvalue),
    WriteUpvalue(&'a Upvalue, Slot),
    /// Table and key.
    ReadField(Slot, Slot),
    /// Table, key and value.
    WriteField(Slot, Slot, Slot),
    Length(Slot),
    Return(Slot),
    /// A function and its arguments. Of the results of another call there is the first, which is stale if it has none.
    Call(Slot, &'a [Slot]),
}

impl<'a> Frame<'a> {
    /// # Safety
    /// LuaJIT calls the instruction hook with these arguments, and the frame is used only during that call.
    pub unsafe fn of(state: State, next: *const [u8; 4]) -> Option<Frame<'a>> {
        // SAFETY: as promised by the caller. The function lies before the link of its frame.
        unsafe {
            let thread = &*Thread::of(state)?;
            Some(Frame {
                state,
                thread,
                function: &*(*thread.base.sub(2)).function()?,
                instruction: next.sub(1),
            })
        }
    }

    pub fn function(&self) -> &'a Function {
        self.function
    }

    fn prototype(&self) -> &'a Prototype {
        self.function.prototype()
    }

    /// Position of its first register in the stack of its coroutine.
    pub fn offset(&self) -> usize {
        // SAFETY: both pointers are within the stack.
        unsafe { self.thread.base.offset_from_unsigned(self.thread.first) }
    }

    /// Its number of registers.
    pub fn size(&self) -> usize {
        self.prototype().frame_size()
    }

    /// The register that an upvalue refers to, if the variable belongs to this frame.
    pub fn register_of(&self, upvalue: &Upvalue) -> Option<usize> {
        let register = upvalue.address().checked_sub(self.thread.base.addr())? / size_of::<Slot>();
        (register < self.size()).then_some(register)
    }

    pub fn register(&self, number: usize) -> Slot {
        assert!(number < self.prototype().frame_size(), "register {number} is outside the frame");
        // SAFETY: the register is in the frame.
        unsafe { *self.thread.base.add(number) }
    }

    /// Number of the instruction in its function; 0 is the header, which no hook sees.
    fn position(&self) -> usize {
        (self.instruction.addr() - self.function.code()) / size_of::<[u8; 4]>()
    }

    /// Address of the instruction.
    pub fn address(&self) -> usize {
        self.instruction.addr()
    }

    /// The operation, and its operands A, B, C and D.
    fn decode(&self, back: usize) -> (u8, [usize; 4]) {
        // SAFETY: the header of the function precedes its first instruction.
        let [operation, a, c, b] = unsafe { *self.instruction.sub(back) };
        (operation, [a.into(), b.into(), c.into(), u16::from_le_bytes([c, b]).into()])
    }

    /// Name of the local variable in a register.
    pub fn name_of(&self, register: usize) -> Option<&'a [u8]> {
        self.prototype().local_name(self.position(), register)
    }

    /// The registers that got their values before this instruction, without an instruction that names them: arguments, and
    /// results of a call.
    pub fn arrived(&self) -> Range<usize> {
        let size = self.prototype().frame_size();
        match self.decode(1) {
            _ if self.position() == 1 => 0..size,
            (CALLM | CALL | ITERC..=VARG, [first, ..]) => first..size,
            _ => 0..0,
        }
    }

    /// The table or function that the instruction before this one has made, if it was executed.
    pub fn made(&self) -> Option<Slot> {
        let (operation, [register, ..]) = self.decode(1);
        matches!(operation, FNEW | TNEW | TDUP).then(|| self.register(register))
    }

    /// The registers that the instruction reads and that can be local variables.
    pub fn reads(&self) -> [Option<usize>; 3] {
        let (operation, [a, b, c, d]) = self.decode(0);
        match operation {
            ISLT..=ISNEV => [Some(a), Some(d), None],
            ISEQS..=ISNEP | GSET | RET1 => [Some(a), None, None],
            ISTC..=ISF | MOV..=LEN | USETV | BNOT => [Some(d), None, None],
            ADDVN..=MODNV | TGETS | TGETB => [Some(b), None, None],
            ADDVV..=POW | BAND..=BSAR | TGETV | TGETR => [Some(b), Some(c), None],
            TSETS | TSETB => [Some(a), Some(b), None],
            TSETV | TSETR => [Some(a), Some(b), Some(c)],
            _ => [None; 3],
        }
    }

    /// The registers that the instruction writes.
    pub fn writes(&self) -> Range<usize> {
        let (operation, [a, b, _, d]) = self.decode(0);
        match operation {
            // It executes the instruction after it too, so `arrived` never sees its results.
            ITERN => a..a + b - 1,
            ISTC | ISFC | MOV..=KPRI | UGET | FNEW..=GGET | TGETV..=TGETR | BNOT..=BSAR => a..a + 1,
            KNIL => a..d + 1,
            _ => 0..0,
        }
    }

    /// The registers whose scope the instruction ends, if closures have captured any of them.
    pub fn closed(&self) -> Range<usize> {
        let (operation, [first, ..]) = self.decode(0);
        if operation == UCLO { first.min(self.size())..self.size() } else { 0..0 }
    }

    /// Whether the instruction is a jump, or a test that executes the jump after it.
    pub fn may_jump(&self) -> bool {
        matches!(self.decode(0).0, ISLT..=ISF | UCLO | JMP)
    }

    /// The register of a loop's variable, if the instruction counts it.
    pub fn counter(&self) -> Option<usize> {
        let (operation, [a, ..]) = self.decode(0);
        matches!(operation, FORI | FORL | IFORL).then_some(a + LOOP_VARIABLE)
    }

    /// The text that the instruction loads, or the name of the global that it reads.
    pub fn text(&self) -> Option<&'a [u8]> {
        let (operation, [.., d]) = self.decode(0);
        // SAFETY: the function keeps its constants alive.
        matches!(operation, KSTR | GGET).then(|| unsafe { self.prototype().string(d).bytes() })?
    }

    /// Whether the instruction is a call whose last arguments are the results of another one.
    pub fn has_open_arguments(&self) -> bool {
        matches!(self.decode(0).0, CALLM | CALLMT)
    }

    pub fn access(&self) -> Option<Access<'a>> {
        let (operation, [a, b, c, d]) = self.decode(0);
        let (prototype, upvalues) = (self.prototype(), self.function.upvalues()?);
        let key = || match operation {
            TGETS | TSETS => prototype.string(c),
            TGETB | TSETB => Slot::of_index(c as u32),
            _ => self.register(c),
        };
        let call = |count| {
            // SAFETY: the caller has put the arguments there.
            let arguments = unsafe { slice::from_raw_parts(self.thread.base.add(a + FIRST_ARGUMENT), count) };
            Access::Call(self.register(a), arguments)
        };
        Some(match operation {
            UGET => Access::ReadUpvalue(d, upvalues[d]),
            USETV => Access::WriteUpvalue(upvalues[a], self.register(d)),
            USETS => Access::WriteUpvalue(upvalues[a], prototype.string(d)),
            USETN => Access::WriteUpvalue(upvalues[a], prototype.number(d)),
            // nil, false and true have the first three tags.
            USETP => Access::WriteUpvalue(upvalues[a], Slot(!((d as u64) << TAG_SHIFT))),
            GGET => Access::ReadField(self.function.globals_table(), prototype.string(d)),
            GSET => Access::WriteField(self.function.globals_table(), prototype.string(d), self.register(a)),
            TGETV..=TGETR => Access::ReadField(self.register(b), key()),
            TSETV..=TSETB | TSETR => Access::WriteField(self.register(b), key(), self.register(a)),
            RET1 => Access::Return(self.register(a)),
            LEN => Access::Length(self.register(d)),
            CALL | CALLT => call(c - 1),
            CALLM | CALLMT => call(c + 1),
            _ => return None,
        })
    }

    /// The value of a field, without metamethods.
    ///
    /// # Safety
    /// The table is alive, and so is the key unless it is a number.
    pub unsafe fn field(&self, table: *const Table, key: Slot) -> Slot {
        // SAFETY: as promised by the caller. The function changes nothing.
        unsafe { *lj_tab_get(self.state, table.cast(), &raw const key) }
    }
}

impl Table {
    /// As the operator `#`.
    pub(in crate::vm) fn length(&self) -> u32 {
        // SAFETY: the table is alive, and the function changes nothing.
        unsafe { lj_tab_len((&raw const *self).cast()) }
    }

    /// Its keys with their values.
    pub(in crate::vm) fn entries(&self) -> impl Iterator<Item = (Slot, Slot)> {
        // SAFETY: the table is alive, and borrowed meanwhile.
        let (array, nodes) = unsafe { (self.array_part(), self.nodes()) };
        let array = array.iter().zip(0..).map(|(value, index)| (Slot::of_index(index), *value));
        array.chain(nodes.iter().map(|node| (node.key, node.value))).filter(|(_, value)| !value.is_nil())
    }
}

impl Slot {
    /// A number that equal values have in common, whatever their representation.
    pub(in crate::vm) fn identity(self) -> u64 {
        self.number().map_or(self.0, f64::to_bits)
    }
}
