//! The warnings of a layer, and the record of its settings.

use std::collections::BTreeMap;

use splay_model::layer::{LayerSettings, Setting};

use crate::native;
use crate::vm::{LuaType, Return, Stack};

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

native! {
    /// `warn(text)`, once for each text.
    pub(super) fn warn(cx, stack) {
        cx.warn_of_layer(short_text(stack, 1));
        Ok(Return::Values(0))
    }

    /// `warn_of_timeout(setting)`
    pub(super) fn warn_of_timeout(cx, stack) {
        cx.warn_of_short_timeout(&short_text(stack, 1));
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
