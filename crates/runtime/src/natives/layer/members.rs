//! The live members of a layer. Unlike a node list, they depend on neither `--list-size` nor `--list-type`.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use rustc_hash::{FxHashMap, FxHashSet};
use splay_model::{NodeList, NodeLists};

use crate::native;
use crate::natives::{job, lists, messages};
use crate::vm::{Ctx, NativeError, Return, Stack};

/// `None`: an element of the array isn't a position.
pub(in crate::natives) fn positions_at(stack: Stack, index: i32) -> Option<Vec<u32>> {
    let position = |element| {
        stack.raw_get_index(index, element);
        let number = stack.number(-1);
        stack.pop(1);
        number.filter(|number| f64::from(*number as u32) == *number).map(|number| number as u32)
    };
    (1..=stack.raw_len(index) as i32).map(position).collect()
}

/// The live members of a layer, in the order of their starts.
struct LiveMembers {
    positions: Vec<u32>,
    /// Never iterated.
    indices: FxHashMap<u32, u32>,
}

impl LiveMembers {
    /// The array of all members is at index 3.
    fn read(stack: Stack, live: &NodeList) -> Result<Rc<LiveMembers>, NativeError> {
        let members: FxHashSet<u32> =
            positions_at(stack, 3).ok_or("positions expected")?.into_iter().collect();
        let positions: Vec<u32> = live.iter().filter(|position| members.contains(position)).collect();
        Ok(Rc::new(LiveMembers { indices: positions.iter().copied().zip(0..).collect(), positions }))
    }
}

const MAX_CACHED: usize = 16;

thread_local! {
    /// Every instance asks for the same members, so without this a start would take quadratic time. An entry is for the array
    /// with that name at index 0, and for one state of churn.
    static CACHE: RefCell<VecDeque<(String, NodeLists, Rc<LiveMembers>)>> = RefCell::default();
}

fn cached(stack: Stack, key: String, lists: &NodeLists) -> Result<Rc<LiveMembers>, NativeError> {
    CACHE.with_borrow_mut(|cache| {
        if let Some((.., members)) = cache.iter().find(|entry| entry.0 == key && entry.1.is_same(lists)) {
            return Ok(members.clone());
        }
        let members = LiveMembers::read(stack, &lists.live())?;
        cache.truncate(MAX_CACHED - 1);
        cache.push_front((key, lists.clone(), members.clone()));
        Ok(members)
    })
}

/// Calls a function with the live members and the instance's index among them. The first three arguments give the number of nodes,
/// the instance's position, and the array of all members or nil. A program that makes its own job has no churn.
fn with_live_members<T>(
    cx: &Ctx,
    stack: Stack,
    read: impl FnOnce(&NodeList<'_>, Option<u32>) -> T,
) -> Result<T, NativeError> {
    let (total, own, lists) =
        (stack.check_number(1)? as u32, stack.check_number(2)? as u32, job::live_lists(cx));
    let live = lists.as_ref().map_or(NodeList::First(total), |lists| lists.live());
    if !stack.truth(3) {
        return Ok(read(&live, live.index_of(own)));
    }
    stack.check_table(3)?;
    stack.raw_get_index(3, 0);
    let key = stack.text(-1);
    stack.pop(1);
    let members = match (key, &lists) {
        (Some(key), Some(lists)) => cached(stack, key, lists)?,
        _ => LiveMembers::read(stack, &live)?,
    };
    Ok(read(&NodeList::Listed(members.positions[..].into()), members.indices.get(&own).copied()))
}

native! {
    /// `population(total, own, positions) -> count, rank`: the number of live members, and this instance's place among them in the
    /// order of their starts. `positions` is the array of all members, or nil for all `total` nodes.
    pub(super) fn population(cx, stack) {
        let (count, index) = with_live_members(cx, stack, |live, own| (live.len(), own))?;
        stack.push_int(count.into());
        stack.push_int(i64::from(index.unwrap_or(count)) + 1);
        Ok(Return::Values(2))
    }

    /// `draw(total, own, positions, random, count, among, as_nodes) -> array` of the positions of random other members, among the `among` oldest
    /// live ones. With `as_nodes`, it has node values instead, unless the program has made its own job.
    pub(super) fn draw(cx, stack) {
        let (count, among) = (stack.check_number(5)? as u32, stack.check_number(6)? as u32);
        let drawn = with_live_members(cx, stack, |live, own| {
            let ranks = NodeList::First(live.len().min(among));
            let drawn = ranks.draw_others(own.unwrap_or(live.len()) + 1, count, lists::drawing(stack, 4));
            drawn.map(|ranks| Vec::from_iter(ranks.into_iter().map(|rank| live.get(rank - 1))))
        })??;
        if stack.truth(7) && let Some(job) = job::live_job(cx) {
            return messages::push_nodes(stack, drawn.into_iter().map(|position| messages::address_in_job(&job, position)));
        }
        stack.new_table(drawn.len() as i32, 0);
        for (index, position) in (1..).zip(drawn) {
            stack.push_int(position.into());
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }
}
