//! `splay.check_states_core`: encodes exposed states, and keeps track of which nodes take part in global checks.

use std::cell::Cell;

use super::kind_and_name;
use crate::codec::benc::{self, TableCache};
use crate::host::CoverageReport;
use crate::native;
use crate::natives::function_table;
use crate::vm::{Ctx, NativeModule, Return};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.check_states_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"encode", encode),
                (c"is_client", is_client),
                (c"recovers_for", recovers_for),
                (c"compared", compared),
            ],
        );
    },
};

/// The cache starts afresh once it keeps this many strings alive for each of its entries, since most of them are garbage by then.
const MAX_ANCHORS_PER_ENTRY: usize = 8;

#[derive(Default)]
struct StateEncoder {
    /// The cache, and the number of strings that are kept alive for it.
    cache: Cell<(TableCache, usize)>,
    /// The registry reference of the array with those strings; 0: none.
    anchors: Cell<i32>,
    encoded: Cell<Option<Vec<u8>>>,
}

/// Takes the result of the last call to `encode`.
pub(super) fn take_encoded(cx: &Ctx) -> Option<Vec<u8>> {
    cx.existing_extension::<StateEncoder>()?.encoded.take()
}

/// Whether the instance exposed a state at the last look; `None`: there was none yet.
#[derive(Default)]
struct Presence(Cell<Option<bool>>);

pub(crate) fn was_exposing(cx: &Ctx) -> bool {
    cx.existing_extension::<Presence>().is_some_and(|presence| presence.0.get() == Some(true))
}

/// Notes the result of a look at the instance's state.
pub(super) fn note_presence(cx: &Ctx, exposes: bool) {
    let (before, replicas) =
        (cx.extension::<Presence>().0.replace(Some(exposes)), &cx.totals.checks.replicas);
    match (before, exposes) {
        (None | Some(false), true) => {
            replicas.borrow_mut().insert(cx.number(), None);
            cx.report_coverage(CoverageReport::Exposing);
        }
        (Some(true), false) => {
            replicas.borrow_mut().remove(&cx.number());
            cx.report_coverage(CoverageReport::Withdrawn);
        }
        (None, false) => {
            _ = replicas.borrow_mut().entry(cx.number()).and_modify(|since| *since = Some(cx.driver().now()))
        }
        _ => {}
    }
}

native! {
    /// `encode(state) -> error`: encodes a state for [`take_encoded`]. As a Lua string, it would be garbage after each step.
    fn encode(cx, stack) {
        let encoder = cx.extension::<StateEncoder>();
        // A new table can start a collection, whose finalizers and weak tables can remove strings from the state. So nothing may be
        // created between encoding the strings and anchoring them.
        if encoder.anchors.get() == 0 {
            stack.new_table(0, 0);
            encoder.anchors.set(stack.store());
        }
        let ((mut cache, mut anchored), mut encoded) = (encoder.cache.take(), Vec::new());
        // SAFETY: the cache is only put back once its strings are anchored.
        if let Err(error) = unsafe { benc::encode_again(stack, 1, &mut cache, &mut encoded) } {
            stack.push_str(&error.to_string());
            return Ok(Return::Values(1));
        }
        if !cache.new_strings.is_empty() {
            stack.stored(encoder.anchors.get());
            let anchors = stack.top();
            for string in cache.new_strings.drain(..) {
                anchored += 1;
                // SAFETY: the encoder has just seen the string, and growing a table never runs the collector.
                unsafe { stack.push_slot(string) };
                stack.raw_set_index(anchors, anchored as i32);
            }
        }
        if anchored <= MAX_ANCHORS_PER_ENTRY * cache.entries() {
            encoder.cache.set((cache, anchored));
        }
        encoder.encoded.set(Some(encoded));
        Ok(Return::Values(0))
    }

    /// `is_client(position) -> boolean`: whether the node has recorded an update or an operation.
    fn is_client(cx, stack) {
        let position = stack.check_number(1)? as u32;
        stack.push_bool(cx.totals.checks.clients.borrow().contains(&position));
        Ok(Return::Values(1))
    }

    /// `recovers_for(position) -> seconds`: for a node that exposed a state in an earlier life, how long it has run without one.
    fn recovers_for(cx, stack) {
        let since = cx.totals.checks.replicas.borrow().get(&(stack.check_number(1)? as u32)).copied();
        let Some(Some(since)) = since else { return Ok(Return::Values(0)) };
        stack.push_number(cx.driver().now().saturating_sub(since).as_secs_f64());
        Ok(Return::Values(1))
    }

    /// `compared(kind, name, nodes, live, lacks_most, updates)`: see [`CoverageReport::Compared`].
    fn compared(cx, stack) {
        let (kind, name) = kind_and_name(stack)?;
        let report = CoverageReport::Compared {
            name: name.clone(),
            kind,
            nodes: stack.check_number(3)? as u32,
            live: stack.check_number(4)? as u32,
            lacks_most: stack.truth(5),
            updates: stack.number(6).map(|updates| updates as u64),
        };
        let comparisons = &cx.totals.checks.comparisons;
        if !cx.is_muted() && comparisons.borrow_mut().insert((kind, name), report.clone()).as_ref() != Some(&report) {
            cx.report_coverage(report);
        }
        Ok(Return::Values(0))
    }
}
