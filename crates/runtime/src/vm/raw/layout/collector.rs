//! The state of LuaJIT's garbage collector, and the header of the objects that it manages.

use splay_luajit::{assert_layout, headers};

use super::{FIXED, FUNCTION, Slot, TABLE, TAG_SHIFT, Thread};
use crate::vm::raw::stack::State;

/// `GCState`.
#[repr(C)]
pub(in crate::vm) struct CollectorState {
    pub used_bytes: usize,
    threshold_bytes: usize,
    white: u8,
    pub phase: Phase,
    unused: [u8; 2],
    /// Each cycle counts the chains of strings here. Between cycles LuaJIT does not read it.
    pub swept_chains: u32,
    /// The list of all objects but strings begins here.
    pub newest: *const Object,
    /// In the sweep, the link of the last survivor; at first that is the field `newest`.
    pub sweep_link: *const *const Object,
    /// The stack of marked objects whose references are not marked yet.
    pub gray: *const Object,
    lists: [u64; 3],
    debt_bytes: usize,
    /// The live data after the last cycle.
    pub live_bytes: usize,
}

assert_layout!(CollectorState {
    used_bytes: GCState_total,
    threshold_bytes: GCState_threshold,
    white: GCState_currentwhite,
    phase: GCState_state,
    swept_chains: GCState_sweepstr,
    newest: GCState_root,
    sweep_link: GCState_sweep,
    gray: GCState_gray,
    debt_bytes: GCState_debt,
    live_bytes: GCState_estimate,
});

/// The phases of a cycle (`lj_gc.h`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
#[expect(dead_code, reason = "LuaJIT writes the values")]
pub(in crate::vm) enum Phase {
    Pause = headers::GCSpause,
    Mark = headers::GCSpropagate,
    Atomic = headers::GCSatomic,
    SweepStrings = headers::GCSsweepstring,
    Sweep = headers::GCSsweep,
    Finalise = headers::GCSfinalize,
}

impl CollectorState {
    /// # Safety
    /// The coroutine is alive.
    pub unsafe fn of(state: State) -> *mut CollectorState {
        // SAFETY: as promised by the caller.
        unsafe { (*state.cast::<Thread>()).global.add(headers::global_State_gc).cast_mut().cast() }
    }

    /// All objects but strings, and but the garbage that the present sweep frees.
    ///
    /// # Safety
    /// Nothing allocates in the state while they are visited.
    pub unsafe fn live_objects(&self) -> impl Iterator<Item = Slot> {
        let dead = (self.white ^ WHITE) & WHITE;
        // SAFETY: as promised by the caller.
        let objects =
            std::iter::successors(unsafe { self.newest.as_ref() }, |object| unsafe { object.next.as_ref() });
        objects.filter(move |object| object.marks & dead == 0 || object.marks & FIXED != 0).map(Object::slot)
    }
}

/// `GCHeader`.
#[repr(C)]
pub(in crate::vm) struct Object {
    /// The next older object.
    pub next: *const Object,
    marks: u8,
    /// The complement of its tag.
    kind: u8,
}

assert_layout!(Object { next: GChead_nextgc, marks: GChead_marked, kind: GChead_gct });

/// `LJ_GC_WHITES`: the present cycle has not reached an object with one of these marks.
const WHITE: u8 = headers::LJ_GC_WHITES;
const UPVALUE: i64 = headers::LJ_TUPVAL;
/// Word of a table, function, coroutine, prototype or trace that links the gray objects.
const GRAY_LINK_WORD: usize = headers::GChead_gclist / size_of::<usize>();

impl Object {
    #[inline(always)]
    pub fn is_unmarked(&self) -> bool {
        self.marks & WHITE != 0
    }

    /// Whether only a sweep takes it out of the list. Objects with finalisers leave earlier.
    #[inline(always)]
    pub fn stays_in_list(&self) -> bool {
        matches!(!i64::from(self.kind), TABLE | FUNCTION | UPVALUE)
    }

    /// The object as a value.
    #[inline(always)]
    pub fn slot(&self) -> Slot {
        Slot(
            (&raw const *self).expose_provenance() as u64
                | (!i64::from(self.kind) << TAG_SHIFT).cast_unsigned(),
        )
    }

    /// # Safety
    /// The object is alive, and has been gray in the present cycle.
    #[inline(always)]
    pub unsafe fn next_gray(object: *const Object) -> *const Object {
        // SAFETY: as promised by the caller.
        unsafe { *object.cast::<*const Object>().add(GRAY_LINK_WORD) }
    }
}
