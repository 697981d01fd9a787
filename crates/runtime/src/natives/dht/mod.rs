//! `splay.dht_core`: what `splay.dht` computes for many identifiers at once.
//!
//! Identifiers are texts of lowercase hexadecimal digits, or whole numbers. For other ones, and where
//! two distances are equal, `closest` and `keepers` return nil: the definition in Lua decides then.

mod id;
pub(super) mod node_ids;
mod ring;
pub(super) mod roster;

use std::cell::RefCell;
use std::sync::Arc;

use id::Id;
use node_ids::{NodeIds, Size};
use ring::{Ring, digest};
use sha1::{Digest as _, Sha1};

use super::function_table;
use crate::native;
use crate::vm::raw::prefetch::fetch_records;
use crate::vm::{Ctx, LuaType, NativeError, NativeModule, NativeResult, Return, Stack};

/// The module.
pub const MODULE: NativeModule = NativeModule {
    name: "splay.dht_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"sha1", sha1),
                (c"node_id", node_ids::node_id),
                (c"node_hex_id", node_ids::node_hex_id),
                (c"ids_of", node_ids::ids_of),
                (c"common_bits", common_bits),
                (c"xor", xor),
                (c"distance", distance),
                (c"ring_distance", ring_distance),
                (c"closest", closest),
                (c"keepers", keepers),
                (c"ring", ring),
                (c"from", from),
            ],
        );
    },
};

/// Most points of a ring.
const MOST_POINTS: usize = 1 << 24;

/// Rings of an instance; their numbers count from 1.
#[derive(Default)]
struct Rings(RefCell<Vec<Arc<Ring>>>);

/// A whole number that is not negative and that Lua's numbers hold exactly.
fn whole(stack: Stack, index: i32) -> Option<u64> {
    let number = stack.number(index).filter(|_| stack.kind(index) == LuaType::Number)?;
    (number >= 0.0 && number.fract() == 0.0 && number < 2_f64.powi(53)).then_some(number as u64)
}

/// An identifier and the number of its digits, 0 for a number.
fn identifier(stack: Stack, index: i32) -> Option<(Id, usize)> {
    match stack.kind(index) {
        LuaType::String => stack.bytes(index).and_then(|text| Some((Id::parse(&text)?, text.len()))),
        _ => whole(stack, index).map(|number| (Id::of_number(number), 0)),
    }
}

/// Pushes what a metric gives for the texts at 1 and 2, or nil.
fn measure(stack: Stack, metric: fn(Id, Id) -> Id) -> NativeResult {
    match (identifier(stack, 1), identifier(stack, 2)) {
        (Some((a, digits)), Some((b, others))) if digits == others && digits > 0 => {
            stack.push_bytes(&metric(a, b).text()[..digits]);
        }
        _ => stack.push_nil(),
    }
    Ok(Return::Values(1))
}

/// Indexes of the `count` least keys, least first; none if equal keys leave the order open.
fn least<K: Ord + Copy>(mut keys: Vec<(K, i32)>, count: usize) -> Option<Vec<i32>> {
    if count < keys.len() {
        keys.select_nth_unstable(count);
        keys.truncate(count + 1); // the next one may be as near as the last
    }
    keys.sort_unstable();
    let open = keys.windows(2).any(|pair| pair[0].0 == pair[1].0);
    (!open).then(|| keys.iter().take(count).map(|key| key.1).collect())
}

/// Pushes a table of these elements of the table at 1, or nil.
fn give(stack: Stack, indexes: Option<Vec<i32>>) -> NativeResult {
    let Some(indexes) = indexes else {
        stack.push_nil();
        return Ok(Return::Values(1));
    };
    stack.new_table(indexes.len() as i32, 0);
    for (n, index) in indexes.into_iter().enumerate() {
        stack.raw_get_index(1, index);
        stack.raw_set_index(-2, n as i32 + 1);
    }
    Ok(Return::Values(1))
}

/// The number of elements asked for at `index`, default all.
fn count(stack: Stack, index: i32) -> Option<usize> {
    if stack.is_nil(index) { Some(usize::MAX) } else { whole(stack, index).map(|count| count as usize) }
}

/// The leading bits that the text at 1 has in common with the text or the node value at 2.
fn count_common_bits(cx: &Ctx, stack: Stack) -> Option<u32> {
    let (one, digits) = identifier(stack, 1).filter(|(_, digits)| *digits > 0)?;
    let (other, others) = match stack.node_bits(2) {
        Some(node) => {
            Size::of_text(digits)?;
            (NodeIds::of(cx).ok()?.of_node(cx, stack, node, None)?, digits)
        }
        None => identifier(stack, 2).filter(|(_, digits)| *digits > 0)?,
    };
    Some(one.common_bits(other).min(4 * digits.min(others) as u32))
}

fn find_closest(cx: &Ctx, stack: Stack) -> Option<Vec<i32>> {
    let ((target, digits), count) = (identifier(stack, 2)?, count(stack, 3)?);
    let around = stack.truth(4);
    if stack.kind(1) != LuaType::Table || around && digits == 0 {
        return None;
    }
    let length = stack.raw_len(1) as i32;
    let mut far = Vec::with_capacity(length as usize);
    let size = if digits > 0 { Size::of_text(digits) } else { whole(stack, 5).and_then(Size::of_number) };
    let mut node_ids = None;
    stack.set_top(4);
    // SAFETY: the stack keeps the list alive.
    unsafe {
        fetch_records((*stack.slot(1)?.table()?).array_part().get(1..=length as usize).unwrap_or_default())
    };
    stack.push_str("id");
    for index in 1..=length {
        stack.raw_get_index(1, index);
        let id = if stack.kind(6) == LuaType::Table {
            stack.push_value(5);
            stack.raw_get(6);
            identifier(stack, 7).filter(|(_, others)| *others == digits)?.0
        } else {
            let node = stack.node_bits(6)?;
            let ids = node_ids.get_or_insert_with(|| NodeIds::of(cx)).as_ref().ok()?;
            size?.cut(ids.of_node(cx, stack, node, None)?)
        };
        far.push((if around { id.ring_distance(target) } else { id.xor(target) }, index));
        stack.set_top(5);
    }
    // The first word nearly always decides, and sorts several times as fast.
    let first_words = far.iter().map(|(distance, index)| (distance.number(u64::BITS), *index)).collect();
    least(first_words, count).or_else(|| least(far, count))
}

fn find_keepers(stack: Stack) -> Option<Vec<i32>> {
    let (key, count) = (stack.bytes(2)?, count(stack, 3)?);
    if stack.kind(1) != LuaType::Table {
        return None;
    }
    stack.set_top(3);
    let mut straws = Vec::with_capacity(stack.raw_len(1));
    let mut text = Vec::new();
    for index in 1..=stack.raw_len(1) as i32 {
        stack.raw_get_index(1, index);
        text.clear();
        text.extend_from_slice(&stack.bytes(4)?);
        text.push(b'/');
        text.extend_from_slice(&key);
        straws.push((!digest(&text), index)); // the longest first
        stack.set_top(3);
    }
    least(straws, count)
}

native! {
    /// `sha1(text) -> digest` in hexadecimal digits.
    fn sha1(_cx, stack) {
        let text = stack.check_bytes(1)?;
        let digest = Sha1::digest(&*text);
        stack.push_str(&hex::encode(digest));
        Ok(Return::Values(1))
    }

    /// `xor(a, b) -> text`, or nil if they are no texts of one length.
    fn xor(cx, stack) { measure(stack, Id::xor) }

    /// `distance(a, b) -> text`, or nil if they are no texts of one length.
    fn distance(cx, stack) { measure(stack, Id::distance) }

    /// `ring_distance(a, b) -> text`, or nil if they are no texts of one length.
    fn ring_distance(cx, stack) { measure(stack, Id::ring_distance) }

    /// `common_bits(text, other) -> integer`; nothing unless `other` is a text or a node value.
    fn common_bits(cx, stack) {
        let Some(bits) = count_common_bits(cx, stack) else { return Ok(Return::Values(0)) };
        stack.push_int(bits.into());
        Ok(Return::Values(1))
    }

    /// `closest(nodes, id, count, around, bits) -> nodes`, closest first, or nil. The metric is the exclusive
    /// or, or the shorter way around the ring.
    fn closest(cx, stack) {
        let found = find_closest(cx, stack);
        give(stack, found)
    }

    /// `keepers(names, key, count) -> names`, the first choice first, or nil.
    fn keepers(cx, stack) {
        let found = find_keepers(stack);
        give(stack, found)
    }

    /// `ring(names, points) -> number` of a ring with N points for each name.
    fn ring(cx, stack) {
        stack.check_table(1)?;
        let length = stack.raw_len(1);
        let points = whole(stack, 2).filter(|points| (1..=MOST_POINTS as u64).contains(points));
        let points = points.filter(|points| *points as usize * length <= MOST_POINTS);
        let Some(points) = points else {
            return Err(NativeError::Argument(2, "points of each name: at least 1, few enough".to_owned()));
        };
        stack.set_top(2);
        let mut names = Vec::with_capacity(length);
        for index in 1..=length as i32 {
            stack.raw_get_index(1, index);
            let Some(name) = stack.bytes(3) else {
                return Err(NativeError::Argument(1, format!("name {index} is a {}", stack.type_name(3))));
            };
            names.push(name.to_vec());
            stack.set_top(2);
        }
        let rings = cx.extension::<Rings>();
        rings.0.borrow_mut().push(Ring::of(&names, points as u32));
        stack.push_int(rings.0.borrow().len() as i64);
        Ok(Return::Values(1))
    }

    /// `from(names, key, count, number) -> names` met from the key on along that ring.
    fn from(cx, stack) {
        let key = stack.check_bytes(2)?;
        let count = count(stack, 3).ok_or_else(|| stack.wrong_type(3, "whole number"))?;
        let rings = cx.extension::<Rings>();
        let ring = whole(stack, 4).and_then(|number| rings.0.borrow().get(number as usize - 1).cloned());
        let ring = ring.ok_or_else(|| stack.wrong_type(4, "ring"))?;
        let found = ring.from(&key, count).into_iter().map(|name| name as i32 + 1).collect();
        give(stack, Some(found))
    }
}
