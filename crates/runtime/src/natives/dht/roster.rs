//! Rosters: nodes in the order of their identifiers, from which a DHT fills its tables without sending a message.
//!
//! A worker sorts each roster once. Programs only get its number, so no instance can change what another one reads. In Lua, indices
//! count from 1, and a range includes both of its ends.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;

use rustc_hash::FxHashMap;
use splay_model::seed::draw;

use super::id::Id;
use super::node_ids::{NodeIds, Size};
use super::{identifier, whole};
use crate::native;
use crate::natives::job::position_at;
use crate::natives::lists;
use crate::vm::raw::node_value::NodeBits;
use crate::vm::{Ctx, NativeError, Return, Stack};

/// The rosters are outside the instances' memory limits. This is enough for several rosters of a million nodes.
const MAX_BYTES: usize = 256 << 20;

struct Roster {
    size: Size,
    /// In ascending order, and cut to the roster's size.
    ids: Vec<Id>,
    nodes: Vec<NodeBits>,
}

#[derive(Default)]
struct Rosters {
    all: RefCell<Vec<Rc<Roster>>>,
    /// Never iterated.
    numbers: RefCell<FxHashMap<Vec<u8>, usize>>,
    bytes: Cell<usize>,
}

impl Roster {
    /// Sorts the array of node values at 2, by identifiers with the bits at 3 and the salt at 4.
    fn sort(cx: &Ctx, stack: Stack) -> Result<Roster, NativeError> {
        let size = whole(stack, 3).and_then(Size::of_bits);
        let size = size.ok_or("an identifier has 1 to 52 bits, or a multiple of 4 up to 160")?;
        let (node_ids, salt) = (NodeIds::of(cx)?, stack.bytes(4));
        node_ids.is_final.set(true);
        let mut entries = Vec::with_capacity(stack.raw_len(2));
        for index in 1..=stack.raw_len(2) as i32 {
            stack.raw_get_index(2, index);
            let node = stack.node_bits(-1).ok_or("node values expected")?;
            stack.pop(1);
            let digest = node_ids.of_node(cx, stack, node, salt.as_deref()).ok_or("node values expected")?;
            entries.push((digest.truncated(size.bits()), node));
        }
        entries.sort_by_key(|(id, _)| *id);
        if let Some(pair) = entries.array_windows().find(|[one, other]| one.0 == other.0) {
            let [one, other] = pair.map(|(_, node)| position_of(cx, node).unwrap_or_default());
            return Err(
                format!("nodes {one} and {other} have the same identifier of {} bits", size.bits()).into()
            );
        }
        let (ids, nodes) = entries.into_iter().unzip();
        Ok(Roster { size, ids, nodes })
    }

    /// The roster whose number is the first argument.
    fn of_call(cx: &Ctx, stack: Stack) -> Result<Rc<Roster>, NativeError> {
        let rosters = cx.totals.extension::<Rosters>();
        let found = whole(stack, 1).and_then(|number| rosters.all.borrow().get(number as usize).cloned());
        found.ok_or_else(|| "call the methods of a roster with a colon".into())
    }

    /// Reads the identifier at 2. A text may be just its first digits.
    fn check_id(&self, stack: Stack) -> Result<Id, NativeError> {
        let id = match (self.size, identifier(stack, 2)) {
            (Size::Text { digits }, Some((id, given))) if (1..=digits).contains(&given) => Some(id),
            (Size::Number { bits }, _) => whole(stack, 2)
                .filter(|number| number >> bits == 0)
                .map(|number| Id::of_number(number << (u64::BITS - bits))),
            _ => None,
        };
        id.ok_or_else(|| format!("an identifier of {} bits expected", self.size.bits()).into())
    }

    /// Draws different random nodes. The first and last index are at 2 and 3, and the number of nodes is at 4.
    fn draw(&self, stack: Stack) -> Result<impl ExactSizeIterator<Item = NodeBits>, NativeError> {
        let (Some(first), Some(last), Some(count)) = (whole(stack, 2), whole(stack, 3), whole(stack, 4))
        else {
            return Err("two indices and a number of nodes expected".into());
        };
        let range = (first as usize).wrapping_sub(1)..last as usize;
        let among =
            self.nodes.get(range).ok_or_else(|| format!("the roster has no nodes {first} to {last}"))?;
        stack.set_top(4);
        let drawn = draw(among.len() as u32, count.min(u32::MAX.into()) as u32, lists::drawing(stack, 5))?;
        Ok(drawn.into_iter().map(|index| among[index as usize]))
    }

    fn with_prefix(&self, id: Id, bits: u32) -> Range<usize> {
        let prefix = id.truncated(bits);
        let first = self.ids.partition_point(|other| *other < prefix);
        first..first + self.ids[first..].partition_point(|other| other.common_bits(prefix) >= bits)
    }
}

fn position_of(cx: &Ctx, node: NodeBits) -> Option<u32> {
    position_at(cx, node.address()?)
}

native! {
    /// `roster(key, nodes, bits, salt) -> number, size`. Without `nodes`, it returns nothing unless the roster exists.
    pub(in crate::natives) fn roster(cx, stack) {
        let (key, rosters) = (stack.check_bytes(1)?, cx.totals.extension::<Rosters>());
        NodeIds::of(cx)?;
        let known = rosters.numbers.borrow().get(&*key).copied();
        let number = match known {
            Some(number) => number,
            None if stack.is_nil(2) => return Ok(Return::Values(0)),
            None => {
                stack.check_table(2)?;
                let entries = stack.raw_len(2) * size_of::<(Id, NodeBits)>();
                let bytes = rosters.bytes.get() + size_of::<Roster>() + key.len() + entries;
                if bytes > MAX_BYTES {
                    return Err(format!("the rosters take more than {} MiB", MAX_BYTES >> 20).into());
                }
                let (roster, number) = (Roster::sort(cx, stack)?, rosters.all.borrow().len());
                rosters.bytes.set(bytes);
                rosters.all.borrow_mut().push(Rc::new(roster));
                rosters.numbers.borrow_mut().insert(key.to_vec(), number);
                number
            }
        };
        stack.push_int(number as i64);
        stack.push_int(rosters.all.borrow()[number].nodes.len() as i64);
        Ok(Return::Values(2))
    }

    /// `at(number, index) -> node`. The index wraps around.
    pub(in crate::natives) fn at(cx, stack) {
        let roster = Roster::of_call(cx, stack)?;
        let index = stack.number(2).filter(|index| index.fract() == 0.0).ok_or("a whole number expected")?;
        let index = (index as i64).saturating_sub(1).checked_rem_euclid(roster.nodes.len() as i64);
        stack.push_node_bits(roster.nodes[index.ok_or("the roster is empty")? as usize]);
        Ok(Return::Values(1))
    }

    /// `range(number, id, bits) -> first, last` of the nodes whose identifiers begin with the same bits. With nil for `bits`, the
    /// whole identifier counts.
    pub(in crate::natives) fn range(cx, stack) {
        let roster = Roster::of_call(cx, stack)?;
        let all = u64::from(roster.size.bits());
        let bits = if stack.is_nil(3) { Some(all) } else { whole(stack, 3).filter(|bits| *bits <= all) };
        let bits = bits.ok_or_else(|| format!("a prefix has 0 to {all} bits"))?;
        let range = roster.with_prefix(roster.check_id(stack)?, bits as u32);
        stack.push_int(range.start as i64 + 1);
        stack.push_int(range.end as i64);
        Ok(Return::Values(2))
    }

    /// `sample(number, first, last, count) -> nodes`
    pub(in crate::natives) fn sample(cx, stack) {
        let roster = Roster::of_call(cx, stack)?;
        let drawn = roster.draw(stack)?;
        lists::push_room(stack, drawn.len())?;
        for (index, node) in (1..).zip(drawn) {
            stack.push_node_bits(node);
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }

    /// `nearest(number, first, last, count) -> node, seconds`: the node of a sample that has the shortest round trip from this
    /// instance; nothing if the range is empty.
    pub(in crate::natives) fn nearest(cx, stack) {
        let (roster, own) = (Roster::of_call(cx, stack)?, cx.job.as_ref().map(|job| job.position));
        let round_trip = |node| match own.zip(position_of(cx, node)) {
            Some((own, other)) if own != other => {
                let there = cx.driver().latency(own, other);
                there + cx.driver().latency(other, own)
            }
            _ => std::time::Duration::ZERO,
        };
        let measured = roster.draw(stack)?.map(|node| (node, round_trip(node)));
        let Some((node, time)) = measured.min_by_key(|(_, time)| *time) else { return Ok(Return::Values(0)) };
        stack.push_node_bits(node);
        stack.push_number(time.as_secs_f64());
        Ok(Return::Values(2))
    }
}
