//! Runs the garbage collector of a large shared state in small steps, and prefetches the objects of the next ones. On its
//! own, LuaJIT follows one pointer after the other, and waits for memory at each. LuaJIT still marks and frees all objects.
//!
//! The steps run between one instance and the next. Prefetching makes this module depend on the internal
//! fields of LuaJIT's collector.

mod marking;
mod sweeping;
#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::ffi::c_int;

use mlua::ffi;
use splay_luajit::headers;

use super::layout::{CollectorState, Phase};
use super::stack::State;
use crate::memory::caught;
use marking::MarkPrefetcher;
use sweeping::Segments;

/// LuaJIT starts a cycle by itself at this much more garbage, in percent of the live data. That happens only if one run of an
/// instance allocates as much.
const RESERVE_PERCENT: usize = 20;
/// A segment of the list of objects ends after this much allocation.
const SEGMENT_BYTES: usize = 2048;
/// No cycle leaves this value in [`CollectorState::swept_chains`], so it shows that LuaJIT has run none by itself.
const NO_CYCLE: u32 = u32::MAX;

/// `LUA_GCISRUNNING`, which Lua 5.1 does not have.
const IS_RUNNING: c_int = headers::LUA_GCISRUNNING;

/// LuaJIT measures a step in units of ten marked bytes. Sweeping an object or a chain of strings takes one unit.
const BYTES_PER_UNIT: usize = 10;
/// No state has fewer chains of strings, so a step of marking ends before the sweep of the objects.
const MARK_STEP_UNITS: usize = 200;
/// LuaJIT sweeps no fewer objects at once.
const SWEEP_STEP_OBJECTS: usize = 40;

/// Decides when a shared state collects its garbage.
#[derive(Debug)]
pub(in crate::vm) struct Collector {
    lua: State,
    state: *mut CollectorState,
    /// The garbage that starts a cycle, in percent of the live data.
    garbage_percent: Cell<usize>,
    /// Chooses a lower percentage by the bytes of live data. LuaJIT's own cycles still follow `garbage_percent`.
    rule: Cell<Option<fn(usize) -> u32>>,
    /// Bytes in use at the end of the last segment.
    noted_bytes: Cell<usize>,
    segments: RefCell<Segments>,
}

impl Collector {
    /// # Safety
    /// The state stays open as long as the collector is used, on this OS thread.
    pub unsafe fn new(lua: State, garbage_percent: u32) -> Collector {
        let collector = Collector {
            lua,
            // SAFETY: as promised by the caller.
            state: unsafe { CollectorState::of(lua) },
            garbage_percent: Cell::new(0),
            rule: Cell::new(None),
            noted_bytes: Cell::new(0),
            segments: RefCell::default(),
        };
        collector.set_garbage_percent(garbage_percent);
        collector.set_step_units(0);
        collector
    }

    fn set_garbage_percent(&self, percent: u32) {
        self.garbage_percent.set(percent as usize);
        self.command(ffi::LUA_GCSETPAUSE, 100 + percent as usize + RESERVE_PERCENT);
    }

    pub fn set_rule(&self, garbage_percent: fn(usize) -> u32) {
        self.rule.set(Some(garbage_percent));
    }

    /// Collects all garbage if there is enough. Call it before each run of an instance, outside any Lua code.
    #[inline]
    pub fn collect_if_due(&self) {
        // A cycle of LuaJIT's own lowers the number, and the difference wraps around.
        if self.state().used_bytes.wrapping_sub(self.noted_bytes.get()) >= SEGMENT_BYTES {
            self.end_segment();
        }
    }

    #[inline(never)]
    fn end_segment(&self) {
        let mut segments = self.segments.borrow_mut();
        let state = self.state();
        // Compiled code can leave a cycle of LuaJIT's unfinished until the next allocation.
        if state.phase != Phase::Pause {
            return;
        }
        if state.swept_chains != NO_CYCLE {
            segments.clear();
            self.watch_cycles();
        }
        // SAFETY: the segments are those since the last cycle, and the list has the main coroutine at least.
        segments.begin_at(unsafe { &*state.newest });
        let percent =
            self.rule.get().map_or(self.garbage_percent.get(), |rule| rule(state.live_bytes) as usize);
        let is_due = state.used_bytes / (100 + percent) >= state.live_bytes / 100;
        if is_due && self.command(IS_RUNNING, 0) != 0 {
            self.mark();
            self.watch_cycles();
            self.sweep(&mut segments);
        }
        self.noted_bytes.set(self.state().used_bytes);
    }

    fn watch_cycles(&self) {
        // SAFETY: the state is open, and does not sweep strings.
        unsafe { (*self.state).swept_chains = NO_CYCLE };
    }

    /// Begins a cycle, and runs it up to the sweep of the objects.
    fn mark(&self) {
        let mut prefetcher = MarkPrefetcher::default();
        self.set_step_units(MARK_STEP_UNITS);
        let is_marking = || matches!(self.state().phase, Phase::Pause | Phase::Mark | Phase::Atomic);
        while is_marking() {
            // SAFETY: nothing is freed before the sweep. The last cycle has left no gray objects.
            let bytes = unsafe { prefetcher.fetch(self.state().gray) };
            // Each step does a little more than it is told, and must not get ahead of the fetched objects.
            let steps = (bytes * 7 / 8 / (MARK_STEP_UNITS * BYTES_PER_UNIT)).max(1);
            for _ in (0..steps).take_while(|_| is_marking()) {
                // SAFETY: it is marking.
                unsafe { prefetcher.advance_scout() };
                self.step();
            }
        }
        self.set_step_units(1);
        while self.state().phase == Phase::SweepStrings {
            self.step();
        }
    }

    /// Runs the rest of the cycle, and divides the survivors into new segments.
    fn sweep(&self, segments: &mut Segments) {
        let first_link = self.state().sweep_link;
        let mut unswept = std::mem::take(segments);
        // SAFETY: the list is never empty.
        unswept.begin_at_any(unsafe { &*self.state().newest });
        self.set_step_units(SWEEP_STEP_OBJECTS);
        let mut fetched = 0;
        // SAFETY: the sweep stays behind the fetched objects, so it has freed none of the others.
        while let Some(count) = unsafe { unswept.fetch() } {
            fetched += count;
            while fetched > SWEEP_STEP_OBJECTS {
                fetched -= SWEEP_STEP_OBJECTS;
                self.step();
                let link = self.state().sweep_link;
                if link != first_link {
                    // SAFETY: an object begins with its link.
                    segments.begin_at(unsafe { &*link.cast() });
                }
            }
        }
        segments.reverse();
        // A step without a size runs to the end of the cycle, with the finalisers.
        self.set_step_units(0);
        self.step();
    }

    #[inline(always)]
    fn state(&self) -> CollectorState {
        // SAFETY: the Lua state is open.
        unsafe { self.state.read() }
    }

    fn set_step_units(&self, units: usize) {
        self.command(ffi::LUA_GCSETSTEPMUL, units);
    }

    fn step(&self) {
        self.command(ffi::LUA_GCSTEP, 0);
    }

    fn command(&self, command: c_int, value: usize) -> c_int {
        // SAFETY: the state is open, and none of its code runs.
        caught(|| unsafe { ffi::lua_gc(self.lua, command, c_int::try_from(value).unwrap_or(c_int::MAX)) })
    }
}
