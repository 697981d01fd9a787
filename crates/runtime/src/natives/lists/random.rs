//! Draws the numbers that `math.random` would return, without a call for each.

use std::cell::Cell;
use std::sync::OnceLock;

use splay_model::seed::SplitMix64;

use super::clock_seed::is_from_clock;
use crate::host::{Event, EventKind, ProgramSeed};
use crate::native;
use crate::vm::raw::layout::RandomState;
use crate::vm::{Ctx, LuaType, NativeError, NativeFunction, REGISTRY, Return, Stack};

/// LuaJIT's `math.random`: the same in all states.
static ORIGINAL: OnceLock<NativeFunction> = OnceLock::new();

/// Field of the registry with LuaJIT's `math.random`, in a state whose programs draw from its generator.
const COMPILED_RANDOM: &std::ffi::CStr = c"compiled math.random";

/// Notes which function is LuaJIT's own. Called before a program can replace it.
pub(in crate::natives) fn remember(stack: Stack) {
    ORIGINAL.get_or_init(|| {
        stack.global(c"math");
        stack.field(-1, c"random");
        let function = stack.native(-1);
        stack.pop(2);
        function.expect("math.random is native")
    });
}

/// Where random numbers come from.
pub(in crate::natives) enum Source {
    /// The generator of `math.random`.
    Generator(*mut RandomState),
    /// A function of the program, at this index.
    Function(i32),
}

impl Source {
    /// Returns the random source behind the function at an index, which must stay there while the source is used.
    pub fn of(stack: Stack, index: i32) -> Source {
        let function = stack.native(index);
        let is =
            |known: NativeFunction| function.is_some_and(|function| std::ptr::fn_addr_eq(function, known));
        if is(random) {
            return Source::Generator(stack.context().generator.as_ptr());
        }
        let luajit = ORIGINAL.get().is_some_and(|original| is(*original));
        let state = if luajit { generator_of(stack, index) } else { None };
        state.map_or(Source::Function(index), Source::Generator)
    }

    /// The generator behind the `math.random` with which the instance has started.
    #[inline]
    pub fn of_instance(cx: &Ctx, stack: Stack) -> Source {
        Source::Generator(generator_of_instance(cx, stack))
    }

    /// `math.random(low, high)`.
    #[inline]
    pub fn draw(&self, stack: Stack, low: usize, high: usize) -> Result<usize, NativeError> {
        let (first, last) = (low as f64, high as f64);
        let drawn = match *self {
            // SAFETY: LuaJIT's own generator, alive with its function; nothing else uses it now.
            Source::Generator(state) => within(next(unsafe { &mut *state }), first, last),
            Source::Function(index) => {
                stack.push_value(index);
                stack.push_number(first);
                stack.push_number(last);
                stack.call(2, 1);
                let drawn = stack.check_number(-1)?;
                stack.pop(1);
                drawn
            }
        };
        if (first..=last).contains(&drawn) {
            Ok(drawn as usize)
        } else {
            Err("math.random is out of range".into())
        }
    }
}

#[inline]
fn generator_of_instance(cx: &Ctx, stack: Stack) -> *mut RandomState {
    let mut compiled = None;
    if !cx.shares_state() {
        stack.field(REGISTRY, COMPILED_RANDOM);
        compiled = stack.truth(-1).then(|| generator_of(stack, stack.top())).flatten();
        stack.pop(1);
    }
    compiled.unwrap_or(cx.generator.as_ptr())
}

/// `math.random()`, as the instance has had it at its start.
pub(in crate::natives) fn fraction(cx: &Ctx, stack: Stack) -> f64 {
    // SAFETY: the registry or the instance keeps the generator, and nothing else uses it now.
    next(unsafe { &mut *generator_of_instance(cx, stack) })
}

/// The generator of LuaJIT's `math.random` or `math.randomseed` at an index: their upvalue.
fn generator_of(stack: Stack, index: i32) -> Option<*mut RandomState> {
    stack.push_upvalue(index, 1)?;
    let state = stack.object::<RandomState>(-1);
    stack.pop(1);
    state
}

/// A digest of the random numbers that an instance has drawn: of its generator, and of those that it had before it was seeded
/// again. With the `math.random` of LuaJIT it has only the seeds.
pub(crate) fn digest(cx: &Ctx) -> u64 {
    // FNV-1a over whole words.
    cx.generator.get().iter().fold(cx.drawn(), |digest, part| (digest ^ part).wrapping_mul(0x0100_0000_01b3))
}

/// Gives the instance the random numbers that follow from a seed: in its own generator, and in that of LuaJIT's function.
pub(in crate::natives) fn seed(cx: &Ctx, stack: Stack, seed: f64) {
    stack.stored(cx.seeder().get());
    stack.push_value(-1);
    stack.push_number(seed);
    stack.call(1, 0);
    // SAFETY: the state of LuaJIT's function, which is alive and not running.
    let state = generator_of(stack, stack.top()).map(|state| unsafe { *state });
    cx.set_drawn(digest(cx));
    cx.generator.set(state.unwrap_or_default());
    stack.pop(1);
}

/// Runs a function with the random numbers that follow from a seed. The instance's own ones then continue as if it hadn't run.
pub(in crate::natives) fn with_seed<T>(cx: &Ctx, stack: Stack, number: f64, body: impl FnOnce() -> T) -> T {
    let (in_use, own, drawn) = (state_of_instance(cx, stack), cx.generator.get(), cx.drawn());
    seed(cx, stack, number);
    let result = body();
    cx.generator.set(own);
    cx.set_drawn(drawn);
    // SAFETY: the registry or the instance keeps the generator, and nothing else uses it now.
    unsafe { *generator_of_instance(cx, stack) = in_use };
    result
}

/// The program's last seed, with the state that it gave the generator; `None`: it came from the clock.
#[derive(Default)]
struct LastSeed(Cell<Option<(ProgramSeed, RandomState)>>);

fn state_of_instance(cx: &Ctx, stack: Stack) -> RandomState {
    // SAFETY: the registry or the instance keeps the generator, and nothing else uses it now.
    unsafe { *generator_of_instance(cx, stack) }
}

/// What tells this start of an instance from all others; `None`: the program isn't a node of any job.
fn identity(cx: &Ctx, stack: Stack) -> Option<u64> {
    if cx.job.is_some() {
        return Some(cx.seed());
    }
    // With one process for each node, the program makes its own `job`.
    cx.push_globals(stack);
    for key in ["job", "position"] {
        if stack.kind(-1) != LuaType::Table {
            return None;
        }
        stack.push_str(key);
        stack.raw_get(-2);
    }
    stack.number(-1).map(f64::to_bits)
}

/// Reports the program's last seed, if anything has drawn a number since.
pub(crate) fn report_seed(cx: &Ctx) {
    let Some((seed, state)) = cx.existing_extension::<LastSeed>().and_then(|last| last.0.get()) else {
        return;
    };
    if state != state_of_instance(cx, cx.main_stack()) {
        let at = cx.driver().wall();
        cx.report(Event { at, what: EventKind::Seeded { instance: cx.number(), seed } });
    }
}

native! {
    /// `replacements(math.randomseed, compiled) -> random, randomseed`: functions that do the same as LuaJIT's, but refuse an empty
    /// interval, as Lua 5.1 does. All instances of a simulation have the same two. They are faster than a check in Lua,
    /// unless that is compiled. In that case the program keeps LuaJIT's generator, and `compiled` is its function.
    pub(in crate::natives) fn replacements(cx, stack) {
        stack.set_top(2);
        if stack.truth(2) {
            stack.set_field(REGISTRY, COMPILED_RANDOM);
        }
        cx.seeder().set(cx.common(stack, "math.randomseed", || stack.push_value(1)));
        stack.new_table(0, 2);
        stack.add_functions(&[(c"random", random), (c"randomseed", randomseed)]);
        stack.field(-1, c"random");
        stack.field(-2, c"randomseed");
        Ok(Return::Values(2))
    }

    /// `randomseed([seed])`. In a job the numbers also depend on its seed, and after a seed from the clock, on the instance.
    /// Without an argument nothing changes: the generator has a random seed already.
    fn randomseed(cx, stack) {
        if stack.top() > 0 {
            let argument = stack.check_number(1)?;
            let is_first = cx.existing_extension::<LastSeed>().is_none();
            let own = is_from_clock(cx, argument, is_first).then(|| identity(cx, stack)).flatten();
            let number = match (own, &cx.job) {
                // A double holds 53 bits exactly.
                (Some(own), _) => (SplitMix64::keyed(own, argument.to_bits()).next_u64() >> 11) as f64,
                (None, Some(job)) => job.lists.seed().of_program(argument),
                (None, None) => argument,
            };
            seed(cx, stack, number);
            let last = (ProgramSeed { bits: argument.to_bits() }, state_of_instance(cx, stack));
            cx.extension::<LastSeed>().0.set(own.is_none().then_some(last));
        }
        Ok(Return::Values(0))
    }

    /// `random([low,] [high])`
    fn random(cx, stack) {
        let state = cx.generator.as_ptr();
        let count = stack.top().min(2);
        let first = if count == 2 { stack.number(1) } else { Some(1.0) };
        let last = if count > 0 { stack.number(count) } else { None };
        if first.zip(last).is_some_and(|(first, last)| first.floor() > last.floor()) {
            return Err(format!("bad argument #{count} to 'random' (interval is empty)").into());
        }
        // SAFETY: the generator of `math.random`, which nothing else uses now.
        let drawn = next(unsafe { &mut *state });
        if count == 0 {
            stack.push_number(drawn);
            return Ok(Return::Values(1));
        }
        let first = if count == 1 { 1.0 } else { stack.check_number(1)? };
        let last = stack.check_number(count)?;
        stack.push_number(within(drawn, first, last));
        Ok(Return::Values(1))
    }
}

/// Turns a number from 0 to below 1 into a whole one within limits.
fn within(drawn: f64, first: f64, last: f64) -> f64 {
    (drawn * (last - first + 1.0)).floor() + first
}

/// `lj_prng_u64d`, as a number from 0 to below 1.
fn next(state: &mut RandomState) -> f64 {
    let mut drawn = 0;
    for (part, (k, q, s)) in state.iter_mut().zip([(63, 31, 18), (58, 19, 28), (55, 24, 7), (47, 21, 8)]) {
        let z = *part;
        *part = (((z << q) ^ z) >> (k - s)) ^ ((z & (u64::MAX << (64 - k))) << s);
        drawn ^= *part;
    }
    f64::from_bits(drawn & 0x000f_ffff_ffff_ffff | 0x3ff0_0000_0000_0000) - 1.0
}
