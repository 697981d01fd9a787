//! Tells an `__index` function what the Lua code that has called it will do with the value.
//!
//! The compiler keeps a part of an expression in a temporary register, and evaluates the rest in higher ones. So the next
//! instruction that names no higher register as its first operand is the only one that uses the value.

use std::sync::LazyLock;

use splay_luajit::headers::{self, CALL, CALLM, CALLMT, CALLT, LEN, TGETB, TGETS, TGETV};

use super::instructions::FIRST_ARGUMENT;
use super::{Function, Slot, Thread};
use crate::registry::sources;
use crate::vm::raw::stack::State;

/// `FRAME_CONT` and `FRAME_TYPEP` of `lj_frame.h`: the interpreter has called a metamethod. The other bits of the link are the
/// distance to its own frame.
const METAMETHOD_FRAME: u64 = headers::FRAME_CONT;
const FRAME_TYPE: u64 = headers::FRAME_TYPEP;

/// The first lines of `misc.random_pick` and `misc.random_pick_one`, which only count and index their first argument.
static PICKING_LINES: LazyLock<Vec<u32>> = LazyLock::new(|| {
    let source =
        sources().iter().find(|(name, _)| *name == "splay.misc").map_or(&[][..], |(_, source)| source);
    let lines = (1..).zip(source.split(|byte| *byte == b'\n'));
    lines.filter(|(_, line)| line.starts_with(b"function M.random_pick")).map(|(number, _)| number).collect()
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FieldUse {
    /// `t.field[i]`, `#t.field` or `misc.random_pick(t.field)`.
    Element,
    /// The same with `t.field()`.
    ElementOfResult,
    /// Any other `t.field()`.
    Call,
    /// The program may keep the value.
    Other,
}

/// # Safety
/// A native function runs on this coroutine.
pub(crate) unsafe fn use_of_field(state: State) -> FieldUse {
    // SAFETY: as promised by the caller.
    let Some((caller, next)) = (unsafe { Caller::of_metamethod(state) }) else { return FieldUse::Other };
    let Some(&[TGETS, register, ..]) = caller.function.instructions().get(next.wrapping_sub(1)) else {
        return FieldUse::Other;
    };
    match caller.consumer(next, register) {
        Some((at, [CALL | CALLT, called, ..])) if called == register => {
            let result = caller.consumer(at + 1, register);
            let is_element =
                result.is_some_and(|(_, instruction)| caller.takes_element(instruction, register));
            if is_element { FieldUse::ElementOfResult } else { FieldUse::Call }
        }
        Some((_, instruction)) if caller.takes_element(instruction, register) => FieldUse::Element,
        _ => FieldUse::Other,
    }
}

struct Caller<'a> {
    function: &'a Function,
    registers: *const Slot,
}

impl Caller<'_> {
    /// Returns the Lua function and the number of its next instruction.
    unsafe fn of_metamethod(state: State) -> Option<(Self, usize)> {
        // SAFETY: a frame begins after its function and its link. That of a metamethod has the return address before them.
        unsafe {
            let base = (*Thread::of(state)?).base;
            let link = Some((*base.sub(1)).0).filter(|link| link & FRAME_TYPE == METAMETHOD_FRAME)?;
            let registers = base.byte_sub((link & !FRAME_TYPE) as usize);
            let function = Some(&*(*registers.sub(2)).function()?).filter(|function| function.native == 0)?;
            let next = ((*base.sub(3)).0 as usize).checked_sub(function.code())? / size_of::<[u8; 4]>();
            Some((Caller { function, registers }, next))
        }
    }

    /// The instruction from `first` on that uses a register; `None`: the register may be a variable.
    fn consumer(&self, first: usize, register: u8) -> Option<(usize, [u8; 4])> {
        let prototype = self.function.prototype();
        let mut later = prototype.code().iter().copied().enumerate().skip(first);
        let (at, instruction) = later.find(|(_, instruction)| instruction[1] <= register)?;
        let is_temporary =
            !prototype.local_names.is_null() && prototype.local_name(at, register.into()).is_none();
        is_temporary.then_some((at, instruction))
    }

    fn takes_element(&self, instruction: [u8; 4], register: u8) -> bool {
        match instruction {
            [LEN, _, list, 0] | [TGETV | TGETB, _, _, list] => list == register,
            [CALL | CALLM | CALLT | CALLMT, called, ..] => {
                // SAFETY: the register is in the frame, and keeps its function alive.
                let function = || unsafe { (*self.registers.add(called.into())).function()?.as_ref() };
                usize::from(called) + FIRST_ARGUMENT == usize::from(register)
                    && function().is_some_and(is_picking)
            }
            _ => false,
        }
    }
}

fn is_picking(function: &Function) -> bool {
    function.native == 0
        && function.chunk_name() == b"@splay/misc.lua"
        && PICKING_LINES.contains(&function.lines()[0])
}
