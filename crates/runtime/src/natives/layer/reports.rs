//! The warnings of a layer, and the record of its settings.

use std::collections::BTreeMap;

use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_model::layer::{LayerSettings, Setting};

use crate::native;
use crate::natives::job::position_of;
use crate::vm::{Ctx, LuaType, Return, Stack};

/// These bound the memory that a program can take outside its limit.
const MAX_SETTINGS: usize = 100;
const MAX_TEXT_BYTES: usize = 500;
const MAX_POSITIONS: usize = 1000;

fn short_text(stack: Stack, index: i32) -> String {
    let bytes = stack.bytes(index).unwrap_or_default();
    String::from_utf8_lossy(&bytes[..bytes.len().min(MAX_TEXT_BYTES)]).into_owned()
}

/// `None`: a callback, or something else that a file can't hold.
fn setting_on_top(stack: Stack) -> Option<Setting> {
    let top = stack.top();
    Some(match stack.kind(top) {
        LuaType::Boolean => Setting::Flag(stack.truth(top)),
        LuaType::String => Setting::Text(short_text(stack, top)),
        LuaType::Number => match stack.number(top)? {
            whole if whole as i64 as f64 == whole => Setting::Integer(whole as i64),
            finite if finite.is_finite() => Setting::Number(finite),
            other => Setting::Text(other.to_string()),
        },
        LuaType::Table => match stack.raw_len(top) {
            0 => return None,
            length if length > MAX_POSITIONS => Setting::Text(format!("a list of {length}")),
            _ => Setting::Positions(super::members::positions_at(stack, top)?),
        },
        _ => return None,
    })
}

/// Whether the first argument is a node of the simulation that is still running.
fn is_running(cx: &Ctx, stack: Stack) -> bool {
    let top = stack.top();
    let position = position_of(cx, stack);
    stack.set_top(top);
    position.is_some_and(|position| !cx.totals.stopped.borrow().contains(&position))
}

native! {
    /// `forget_suspect(node, kept)`: a full list of suspects has dropped a node. That only matters if it was the last one that
    /// could have answered, which only a simulation can know.
    pub(super) fn forget_suspect(cx, stack) {
        stack.set_top(2);
        if !cx.driver().is_virtual() || stack.kind(2) != LuaType::Table || !is_running(cx, stack) {
            return Ok(Return::Values(0));
        }
        stack.push_nil();
        while stack.next(2) {
            stack.replace(1);
            if is_running(cx, stack) {
                return Ok(Return::Values(0));
            }
        }
        cx.depart("forgotten suspect", || {
            let happened = format!(
                "node {} has forgotten its last live suspect, because dead ones have filled the list; that can keep \
                 an overlay split after a partition",
                cx.number()
            );
            Departure::note(Cause::Program, happened).of_kind(DepartureKind::Threshold)
        });
        Ok(Return::Values(0))
    }

    /// `warn(text)`, once for each text.
    pub(super) fn warn(cx, stack) {
        cx.warn_of_layer(short_text(stack, 1));
        Ok(Return::Values(0))
    }

    /// `record(name, protocol, settings)`: adds a layer to the results of the run.
    pub(super) fn record(cx, stack) {
        stack.check_table(3)?;
        stack.set_top(3);
        let mut settings = BTreeMap::new();
        stack.push_nil();
        while stack.next(3) {
            if stack.kind(4) == LuaType::String && settings.len() < MAX_SETTINGS {
                settings.extend(setting_on_top(stack).map(|value| (short_text(stack, 4), value)));
            }
            stack.set_top(4);
        }
        cx.report_layer(LayerSettings { name: short_text(stack, 1), protocol: short_text(stack, 2), settings });
        Ok(Return::Values(0))
    }
}
