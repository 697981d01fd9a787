//! The last writer of each local variable.
//!
//! While a function runs, it reaches a local variable through a register, and its closures reach the same variable through an
//! upvalue. Both must see each other's assignments, so they share one [`Variable`] until the register's scope ends.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

use rustc_hash::FxHashMap;

use super::memory::Writer;
use crate::vm::raw::layout::{Frame, Upvalue};
use crate::vm::raw::stack::State;

#[derive(Default, Clone)]
pub(super) struct Variable {
    pub writer: Cell<Option<Writer>>,
    /// A function that was made during the instance's start has captured it.
    pub is_state: Cell<bool>,
}

/// The program's previous instruction.
struct Previous {
    /// The addresses of its coroutine and its code, and its frame's offset.
    frame: [usize; 3],
    may_jump: bool,
    /// A register that it has assigned, with the identity of the old value and that value's writer.
    replaced: Option<(usize, u64, Writer)>,
}

#[derive(Default)]
pub(super) struct Variables {
    /// By coroutine, and by position in its stack.
    registers: FxHashMap<usize, Vec<Rc<Variable>>>,
    upvalues: FxHashMap<usize, Rc<Variable>>,
    previous: Option<Previous>,
}

fn identity_of(state: State, frame: Frame<'_>) -> [usize; 3] {
    [state.addr(), frame.function().code(), frame.offset()]
}

/// Separates registers from the closures that have captured them.
fn end_scope(registers: &mut [Rc<Variable>]) {
    for variable in registers.iter_mut().filter(|variable| Rc::strong_count(variable) > 1) {
        *variable = Rc::new(Variable { writer: variable.writer.clone(), ..Variable::default() });
    }
}

impl Variables {
    /// The variables in a frame's registers.
    pub fn registers(&mut self, state: State, frame: Frame<'_>) -> &mut [Rc<Variable>] {
        let (stack, end) = (self.registers.entry(state.addr()).or_default(), frame.offset() + frame.size());
        stack.resize_with(stack.len().max(end), Rc::default);
        &mut stack[frame.offset()..end]
    }

    pub fn upvalue(&mut self, upvalue: &Upvalue) -> &Variable {
        self.upvalues.entry((&raw const *upvalue).addr()).or_default()
    }

    /// Called for each upvalue of a closure that the frame has just made.
    pub fn capture(&mut self, state: State, frame: Frame<'_>, upvalue: &Upvalue) -> &Variable {
        if let Some(register) = frame.register_of(upvalue) {
            let variable = self.registers(state, frame)[register].clone();
            self.upvalues.insert((&raw const *upvalue).addr(), variable);
        }
        self.upvalue(upvalue)
    }

    /// Notes what has happened to the registers since the previous instruction.
    pub fn catch_up(&mut self, state: State, frame: Frame<'_>, writer: Writer) {
        let previous = self.previous.take().filter(|previous| previous.frame == identity_of(state, frame));
        let registers = self.registers(state, frame);
        // An assignment such as `best = math.max(best, offer)` may have changed nothing.
        if let Some((register, old, earlier)) = previous.as_ref().and_then(|previous| previous.replaced)
            && frame.register(register).identity() == old
        {
            registers[register].writer.set(Some(earlier));
        }
        // A loop that jumps back to the function's first instruction brings no new arguments.
        if !previous.is_some_and(|previous| previous.may_jump) {
            let arrived = &mut registers[frame.arrived()];
            // An error ends scopes without an instruction.
            end_scope(arrived);
            for variable in arrived {
                variable.writer.set(Some(writer));
                variable.is_state.set(false);
            }
        }
    }

    /// Notes what the next instruction will do to the registers.
    pub fn assign(&mut self, state: State, frame: Frame<'_>, writer: Writer) {
        let (registers, written) = (self.registers(state, frame), frame.writes());
        let replaced = replaced(registers, frame, &written, writer);
        for variable in &registers[written] {
            variable.writer.set(Some(writer));
        }
        // The counter of a loop says nothing about the event that ended the round before.
        if let Some(counter) = frame.counter() {
            registers[counter].writer.set(None);
        }
        end_scope(&mut registers[frame.closed()]);
        self.previous =
            Some(Previous { frame: identity_of(state, frame), may_jump: frame.may_jump(), replaced });
    }
}

/// See [`Previous::replaced`]. Only a declared variable has an old value that counts.
fn replaced(
    registers: &[Rc<Variable>],
    frame: Frame<'_>,
    written: &Range<usize>,
    writer: Writer,
) -> Option<(usize, u64, Writer)> {
    let register = written.clone().next()?;
    let earlier = registers[register].writer.get()?;
    (earlier.point.activation != writer.point.activation && frame.name_of(register).is_some())
        .then(|| (register, frame.register(register).identity(), earlier))
}
