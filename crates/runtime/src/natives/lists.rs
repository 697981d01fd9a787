//! `splay.lists_core`: functions of `splay.misc` that go through whole arrays. The interpreter needs a hundred
//! nanoseconds and more for an element, and applications pick random nodes with every message.
//!
//! Results and random numbers drawn are those of the plain Lua definitions in `lualib/tests/misc_tables_test.lua`.

mod clock_seed;
mod order;
mod random;

use splay_model::seed::draw;

use crate::codec::benc::array::elements;
use crate::native;
use crate::vm::raw::layout::{Slot, Table};
use crate::vm::{LuaType, NativeError, NativeModule, Return, Stack};

use super::function_table;
use super::job::ListView;
pub(super) use random::{
    Source as RandomSource, fraction as random_fraction, remember as remember_random, seed as seed_random,
    with_seed,
};
pub(crate) use random::{digest as drawn_numbers, report_seed};

/// The module.
pub const MODULE: NativeModule = NativeModule {
    name: "splay.lists_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"join", join),
                (c"pick", pick),
                (c"random", random::replacements),
                (c"sort", sort),
                (c"copy_vector", super::vector::copy_if_vector),
            ],
        );
    },
};

/// The elements of a table that LuaJIT has as a plain array. To be asked for again after anything that may collect
/// garbage: finalisers are code of the program, which may change the table.
fn array<'a>(stack: Stack<'a>, index: i32) -> Option<&'a [Slot]> {
    let table = stack.pointer(index).cast::<Table>();
    // SAFETY: the value is a table and stays on the stack.
    (stack.kind(index) == LuaType::Table).then(|| unsafe { elements(table) }).flatten()
}

/// Pushes a table with room for N elements.
pub(super) fn push_room(stack: Stack, count: usize) -> Result<(), NativeError> {
    stack.new_table(i32::try_from(count).map_err(|_| "too many elements")?, 0);
    Ok(())
}

/// Fills a table that [`push_room`] has just pushed with at most as many elements.
fn fill(stack: Stack, slots: impl Iterator<Item = Slot>) {
    let table = stack.pointer(-1).cast::<Table>();
    // SAFETY: the table is on the stack. Its array part has a slot for the key 0 in front. A collector that has not
    // seen a table yet need not be told what is in it.
    unsafe {
        let (first, room) =
            ((*table).array.cast_mut().wrapping_add(1), (*table).array_size.saturating_sub(1));
        for (n, slot) in slots.take(room as usize).enumerate() {
            first.add(n).write(slot);
        }
    }
}

/// Pushes an array of a table's elements at places that count from 0.
fn push_chosen(stack: Stack, index: i32, places: &[u32]) -> Result<(), NativeError> {
    push_room(stack, places.len())?;
    if let Some(slots) = array(stack, index) {
        fill(stack, places.iter().filter_map(|place| slots.get(*place as usize).copied()));
        return Ok(());
    }
    for (n, place) in places.iter().enumerate() {
        stack.raw_get_index(index, *place as i32 + 1);
        stack.raw_set_index(-2, n as i32 + 1);
    }
    Ok(())
}

/// Returns a function for [`draw`] that uses `math.random`, or what stands in for it, at an index. With nil, it uses the
/// instance's generator directly.
pub(super) fn drawing(stack: Stack, random: i32) -> impl FnMut(u32, u32) -> Result<u32, NativeError> {
    let source = if stack.is_nil(random) {
        random::Source::of_instance(stack.context(), stack)
    } else {
        random::Source::of(stack, random)
    };
    move |from, bound| Ok(source.draw(stack, from as usize + 1, bound as usize)? as u32 - 1)
}

native! {
    /// `join(...) -> array` of the elements of all arguments; nil if one is neither nil nor a plain array.
    fn join(cx, stack) {
        let last = stack.top();
        let given = || (1..=last).filter(|index| !stack.is_nil(*index));
        let total = given().map(|index| array(stack, index).map(<[Slot]>::len)).sum::<Option<usize>>();
        match total {
            Some(total) => {
                push_room(stack, total)?;
                fill(stack, given().filter_map(|index| array(stack, index)).flatten().copied());
            }
            None => stack.push_nil(),
        }
        Ok(Return::Values(1))
    }

    /// `pick(random, a, n) -> array` of `n` elements at different places, drawn with `math.random` or what
    /// stands in for it.
    fn pick(cx, stack) {
        let view = ListView::at(cx, stack, 2);
        let total = match view {
            Some(view) => view.len(cx, stack),
            None => stack.check_table(2).map(|()| stack.raw_len(2))?,
        };
        let wanted = stack.check_number(3)?;
        let total = u32::try_from(total).map_err(|_| "too many elements")?;
        let count = if wanted < f64::from(total) { wanted as u32 } else { total };
        let places = draw(total, count, drawing(stack, 1))?;
        if let Some(view) = view {
            view.push_part(cx, stack, places.iter().map(|place| place + 1));
            stack.replace(2);
        }
        push_chosen(stack, 2, &places)?;
        Ok(Return::Values(1))
    }

    /// `sort(a, keys) -> array` of the elements of `a` in the order of the numbers in `keys`.
    fn sort(cx, stack) {
        stack.check_table(1)?;
        stack.check_table(2)?;
        let mut keys = Vec::with_capacity(stack.raw_len(1));
        for n in 1..=stack.raw_len(1) as i32 {
            stack.raw_get_index(2, n);
            let key = stack.number(-1).filter(|_| stack.kind(-1) == LuaType::Number);
            keys.push(key.ok_or_else(|| format!("the key of element {n} is a {}", stack.type_name(-1)))?);
            stack.pop(1);
        }
        let places = order::order(&keys).ok_or("invalid order function for sorting")?;
        push_chosen(stack, 1, &places)?;
        Ok(Return::Values(1))
    }
}
