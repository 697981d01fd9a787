//! The live members of a layer. Unlike a node list, they depend on neither `--list-size` nor `--list-type`.

use rustc_hash::FxHashSet;
use splay_model::NodeList;

use crate::native;
use crate::natives::{job, lists};
use crate::vm::{Ctx, NativeError, Return, Stack};

/// `None`: an element of the array isn't a position.
pub(super) fn positions_at(stack: Stack, index: i32) -> Option<Vec<u32>> {
    let position = |element| {
        stack.raw_get_index(index, element);
        let number = stack.number(-1);
        stack.pop(1);
        number.filter(|number| f64::from(*number as u32) == *number).map(|number| number as u32)
    };
    (1..=stack.raw_len(index) as i32).map(position).collect()
}

/// Calls a function with the live members and the instance's own position. The first three arguments give the number of nodes,
/// that position, and the array of all members or nil. A program that makes its own job has no churn.
fn with_live_members<T>(
    cx: &Ctx,
    stack: Stack,
    read: impl FnOnce(NodeList<'_>, u32) -> T,
) -> Result<T, NativeError> {
    let (total, own, lists) =
        (stack.check_number(1)? as u32, stack.check_number(2)? as u32, job::live_lists(cx));
    let live = lists.as_ref().map_or(NodeList::First(total), |lists| lists.live());
    if !stack.truth(3) {
        return Ok(read(live, own));
    }
    stack.check_table(3)?;
    let members: FxHashSet<u32> = positions_at(stack, 3).ok_or("positions expected")?.into_iter().collect();
    Ok(read(NodeList::Listed(live.iter().filter(|position| members.contains(position)).collect()), own))
}

native! {
    /// `population(total, own, positions) -> count, rank`: the number of live members, and this instance's place among them in the
    /// order of their starts. `positions` is the array of all members, or nil for all `total` nodes.
    pub(super) fn population(cx, stack) {
        let (count, index) = with_live_members(cx, stack, |live, own| (live.len(), live.index_of(own)))?;
        stack.push_int(count.into());
        stack.push_int(i64::from(index.unwrap_or(count)) + 1);
        Ok(Return::Values(2))
    }

    /// `draw(total, own, positions, random, count, among) -> array` of the positions of random other members, among the `among` oldest
    /// live ones.
    pub(super) fn draw(cx, stack) {
        let (count, among) = (stack.check_number(5)? as u32, stack.check_number(6)? as u32);
        let drawn = with_live_members(cx, stack, |live, own| {
            live.shortened(among).draw_others(own, count, lists::drawing(stack, 4))
        })??;
        stack.new_table(drawn.len() as i32, 0);
        for (index, position) in (1..).zip(drawn) {
            stack.push_int(position.into());
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }
}
