//! `splay.partial_view_core`: the methods of partial views. `lualib/splay/partial_view.lua` documents them, and its test has
//! a model in plain Lua.

use std::cell::Cell;

use smallvec::SmallVec;

use super::lists::{self, RandomSource};
use super::{function_table, messages};
use crate::native;
use crate::vm::raw::node_value::{self, NodeBits, Origin};
use crate::vm::raw::partial_view::{
    Entry, MAX_AGE, MAX_ENTRIES, MODULE_NAME, NodeFilter, PartialView, age_of,
};
use crate::vm::{Ctx, LuaType, NativeError, NativeModule, Return, Stack};

pub const MODULE: NativeModule = NativeModule {
    name: MODULE_NAME,
    open: |_, stack| {
        node_value::install(stack);
        function_table(stack, &[(c"new", new), (c"__len", length), (c"__tostring", text)]);
        stack.push_bool(false);
        stack.set_field(-2, c"__metatable");
        function_table(
            stack,
            &[
                (c"add", add),
                (c"remove", remove),
                (c"get", get),
                (c"at", at),
                (c"entries", entries),
                (c"nodes", nodes),
                (c"oldest", oldest),
                (c"grow_older", grow_older),
                (c"sample", sample),
                (c"copy", copy),
                (c"merge", merge),
                (c"refresh", refresh),
                (c"rank", rank),
                (c"shuffle", shuffle),
                (c"truncate", truncate),
            ],
        );
        stack.set_field(-2, c"__index");
    },
};

/// A copy of entries, which stays the same while Lua code runs.
type Entries = SmallVec<Entry, 32>;

#[inline(always)]
fn snapshot(view: PartialView<'_>) -> Entries {
    let cells = view.entries();
    // SAFETY: a cell has the layout of its value, and none changes during the copy.
    Entries::from(unsafe { std::slice::from_raw_parts(cells.as_ptr().cast(), cells.len()) })
}

#[inline(always)]
fn check_view(stack: Stack<'_>, index: i32) -> Result<PartialView<'_>, NativeError> {
    PartialView::at(stack, index).ok_or_else(|| stack.wrong_type(index, "partial view"))
}

#[inline]
fn check_node(stack: Stack, index: i32) -> Result<NodeBits, NativeError> {
    match stack.node_bits(index) {
        Some(node) => Ok(node),
        None => Ok(NodeBits::of(messages::check_address(stack, index)?, Origin::Program)?),
    }
}

#[inline]
fn check_count(stack: Stack, index: i32) -> Result<usize, NativeError> {
    let number = stack.check_number(index)?;
    if f64::from(number as u32) == number || number > f64::from(u32::MAX) {
        return Ok(number as u32 as usize);
    }
    Err(NativeError::Argument(index, format!("whole number from 0 expected, got {number}")))
}

fn check_capacity(stack: Stack, index: i32) -> Result<usize, NativeError> {
    let too_large = || NativeError::Argument(index, format!("a view has at most {MAX_ENTRIES} entries"));
    Some(check_count(stack, index)?).filter(|count| *count <= MAX_ENTRIES).ok_or_else(too_large)
}

fn check_age(stack: Stack, index: i32) -> Result<u32, NativeError> {
    let number = if stack.is_nil(index) { 0.0 } else { stack.check_number(index)? };
    let wrong =
        || NativeError::Argument(index, format!("whole age from 0 to {MAX_AGE} expected, got {number}"));
    age_of(number).ok_or_else(wrong)
}

/// Keeps random entries, with the random numbers that `misc.random_pick` draws.
#[inline]
fn keep_random(cx: &Ctx, stack: Stack, entries: &mut Entries, count: usize) -> Result<(), NativeError> {
    let (source, all) = (RandomSource::of_instance(cx, stack), &mut entries[..]);
    for place in 0..count.min(all.len()) {
        all.swap(place, source.draw(stack, place + 1, all.len())? - 1);
    }
    entries.truncate(count);
    Ok(())
}

#[inline]
fn append_all(view: PartialView<'_>, source: PartialView<'_>, entries: &[Entry]) {
    for entry in entries {
        if view.append(*entry) {
            view.take_data(source, entry.node());
        }
    }
}

/// Pushes the node, the age and the data.
#[inline]
fn push_entry(stack: Stack, view: PartialView<'_>, entry: Entry) -> Return {
    stack.push_node_bits(entry.node());
    stack.push_int(entry.age().into());
    view.push_data(entry.node());
    Return::Values(3)
}

fn push_nothing(stack: Stack) -> Return {
    stack.push_nil();
    Return::Values(1)
}

/// Calls the function at index 2 for an entry.
fn key_of(stack: Stack, view: PartialView<'_>, entry: Entry) -> Result<f64, NativeError> {
    stack.push_value(2);
    push_entry(stack, view, entry);
    stack.call(3, 1);
    let key = stack.number(-1).filter(|key| stack.kind(-1) == LuaType::Number && !key.is_nan());
    stack.pop(1);
    key.ok_or_else(|| NativeError::Argument(2, "the function must return a number".to_owned()))
}

native! {
    fn new(_cx, stack) {
        let capacity = check_capacity(stack, 1)?;
        let addresses = if stack.is_nil(2) { Vec::new() } else { messages::check_nodes(stack, 2)? };
        let view = PartialView::push_new(stack, capacity);
        for address in addresses {
            let node = NodeBits::of(address, Origin::Program)?;
            if view.find(node).is_none() && !view.append(Entry::new(node, 0)) {
                break;
            }
        }
        Ok(Return::Values(1))
    }

    fn length(_cx, stack) {
        stack.push_int(check_view(stack, 1)?.entries().len() as i64);
        Ok(Return::Values(1))
    }

    fn text(_cx, stack) {
        let show = |entry: &Entry| Some(format!("{} age {}", entry.node().address()?, entry.age()));
        let entries: Vec<String> = snapshot(check_view(stack, 1)?).iter().filter_map(show).collect();
        stack.push_str(&format!("view{{{}}}", entries.join(", ")));
        Ok(Return::Values(1))
    }

    fn add(_cx, stack) {
        stack.set_top(4);
        let (view, node) = (check_view(stack, 1)?, check_node(stack, 2)?);
        let entry = Entry::new(node, check_age(stack, 3)?);
        let is_in = view.find(node).map(|place| view.entries()[place].set(entry)).is_some() || view.append(entry);
        if is_in {
            view.set_data(node);
        }
        stack.push_bool(is_in);
        Ok(Return::Values(1))
    }

    fn remove(_cx, stack) {
        let view = check_view(stack, 1)?;
        stack.push_bool(view.find(check_node(stack, 2)?).map(|place| view.remove(place)).is_some());
        Ok(Return::Values(1))
    }

    fn get(_cx, stack) {
        let view = check_view(stack, 1)?;
        let Some(place) = view.find(check_node(stack, 2)?) else { return Ok(push_nothing(stack)) };
        push_entry(stack, view, view.entries()[place].get());
        Ok(Return::Values(2))
    }

    fn at(_cx, stack) {
        let view = check_view(stack, 1)?;
        let entry = view.entries().get(check_count(stack, 2)?.wrapping_sub(1));
        Ok(entry.map_or_else(|| push_nothing(stack), |entry| push_entry(stack, view, entry.get())))
    }

    /// The loop has a copy, so that its body may change the view.
    fn entries(_cx, stack) {
        let view = check_view(stack, 1)?;
        let all = snapshot(view);
        stack.push_native(next_entry);
        append_all(PartialView::push_new(stack, all.len()), view, &all);
        stack.push_int(0);
        Ok(Return::Values(3))
    }

    fn next_entry(_cx, stack) {
        let (view, place) = (check_view(stack, 1)?, check_count(stack, 2)?);
        let Some(entry) = view.entries().get(place) else { return Ok(push_nothing(stack)) };
        stack.push_int(place as i64 + 1);
        push_entry(stack, view, entry.get());
        Ok(Return::Values(4))
    }

    fn nodes(cx, stack) {
        let mut chosen = snapshot(check_view(stack, 1)?);
        if !stack.is_nil(2) {
            keep_random(cx, stack, &mut chosen, check_count(stack, 2)?)?;
        }
        lists::push_room(stack, chosen.len())?;
        for (index, entry) in (1..).zip(chosen) {
            stack.push_node_bits(entry.node());
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }

    fn oldest(_cx, stack) {
        let view = check_view(stack, 1)?;
        let oldest = view.entries().iter().map(Cell::get).rev().max_by_key(|entry| entry.age());
        Ok(oldest.map_or_else(|| push_nothing(stack), |entry| push_entry(stack, view, entry)))
    }

    fn grow_older(_cx, stack) {
        for entry in check_view(stack, 1)?.entries() {
            entry.update(|entry| Entry::new(entry.node(), entry.age() + 1));
        }
        Ok(Return::Values(0))
    }

    fn sample(cx, stack) {
        stack.set_top(4);
        let (view, count) = (check_view(stack, 1)?, check_count(stack, 2)?);
        let first = (!stack.is_nil(3)).then(|| check_node(stack, 3)).transpose()?;
        let (mut chosen, added) = (snapshot(view), usize::from(first.is_some()));
        if let Some(place) = first.and_then(|node| view.find(node)) {
            chosen.remove(place);
        }
        keep_random(cx, stack, &mut chosen, count.min(MAX_ENTRIES - added))?;
        let sample = PartialView::push_new(stack, chosen.len() + added);
        if let Some(node) = first {
            sample.append(Entry::new(node, 0));
            stack.push_value(4);
            sample.set_data(node);
        }
        append_all(sample, view, &chosen);
        Ok(Return::Values(1))
    }

    fn copy(_cx, stack) {
        let view = check_view(stack, 1)?;
        let capacity = if stack.is_nil(2) { view.capacity() } else { check_capacity(stack, 2)? };
        append_all(PartialView::push_new(stack, capacity), view, &snapshot(view));
        Ok(Return::Values(1))
    }

    fn merge(_cx, stack) {
        let (view, other) = (check_view(stack, 1)?, check_view(stack, 2)?);
        let replaceable = if stack.is_nil(3) { &[] } else { check_view(stack, 3)?.entries() };
        let mut places = replaceable.iter().rev().filter_map(|entry| view.find(entry.get().node()));
        let (mut known, mut new) = (NodeFilter::default(), snapshot(other));
        view.entries().iter().for_each(|entry| _ = known.add(entry.get().node()));
        new.retain(|entry| !known.add(entry.node()) || view.find(entry.node()).is_none());
        for entry in &new {
            if !view.append(*entry) {
                let Some(place) = places.next() else { break };
                view.clear_data(view.entries()[place].replace(*entry).node());
            }
            view.take_data(other, entry.node());
        }
        Ok(Return::Values(0))
    }

    fn refresh(_cx, stack) {
        let (view, other) = (check_view(stack, 1)?, check_view(stack, 2)?);
        for entry in snapshot(other) {
            let own = view.find(entry.node()).map(|place| &view.entries()[place]);
            if let Some(own) = own.filter(|own| entry.age() < own.get().age()) {
                own.set(entry);
                view.take_data(other, entry.node());
            }
        }
        Ok(Return::Values(0))
    }

    fn rank(_cx, stack) {
        let (view, is_by_age) = (check_view(stack, 1)?, stack.is_nil(2));
        if !is_by_age {
            stack.check_function(2)?;
        }
        let (before, mut keyed) = (snapshot(view), Vec::with_capacity(view.entries().len()));
        for entry in &before {
            keyed.push((if is_by_age { entry.age().into() } else { key_of(stack, view, *entry)? }, *entry));
        }
        if before != snapshot(view) {
            return Err(NativeError::Argument(2, "the function has changed the view".to_owned()));
        }
        keyed.sort_by(|one, other| one.0.partial_cmp(&other.0).expect("no key is NaN"));
        view.entries().iter().zip(keyed).for_each(|(slot, (_, entry))| slot.set(entry));
        Ok(Return::Values(0))
    }

    fn shuffle(cx, stack) {
        let view = check_view(stack, 1)?;
        let mut all = snapshot(view);
        keep_random(cx, stack, &mut all, MAX_ENTRIES)?;
        view.entries().iter().zip(all).for_each(|(slot, entry)| slot.set(entry));
        Ok(Return::Values(0))
    }

    fn truncate(_cx, stack) {
        let (view, count) = (check_view(stack, 1)?, check_count(stack, 2)?);
        while view.entries().len() > count {
            view.remove(view.entries().len() - 1);
        }
        Ok(Return::Values(0))
    }
}
