//! Reports the operations of `check.history`.

use splay_history::{Model, Phase, Value};

use super::text;
use crate::codec::benc;
use crate::host::CheckReport;
use crate::native;
use crate::vm::{LuaType, NativeError, Return, Stack};

/// Values from an index on, in bencode. Nil is empty.
fn values(stack: Stack, from: i32) -> Result<Vec<Value>, NativeError> {
    (from..=stack.top()).map(|index| value(stack, index)).collect()
}

fn value(stack: Stack, index: i32) -> Result<Value, NativeError> {
    let mut out = Vec::new();
    match stack.kind(index) {
        LuaType::Nil => {}
        LuaType::Boolean | LuaType::Number | LuaType::String | LuaType::Table | LuaType::LightUserdata => {
            benc::encode(stack, index, &mut out).map_err(|error| error.to_string())?;
        }
        _ => return Err(format!("a {} cannot be kept in a history", stack.type_name(index)).into()),
    }
    Ok(out.into())
}

fn model(stack: Stack, index: i32) -> Result<Model, NativeError> {
    let name = text(stack, index)?;
    let wrong = || format!("unknown model `{name}`: register, map, set, queue, append, registers");
    Model::named(&name).ok_or_else(|| wrong().into())
}

native! {
    /// `accepts(model) -> true`, or an error.
    pub(super) fn accepts(_cx, stack) {
        model(stack, 1)?;
        stack.push_bool(true);
        Ok(Return::Values(1))
    }

    /// `invoke(history, model, number, name, ...)`: an operation begins.
    pub(super) fn invoke(cx, stack) {
        let (history, model, number) = (text(stack, 1)?, model(stack, 2)?, stack.check_number(3)? as u64);
        let (name, arguments) = (text(stack, 4)?, values(stack, 5)?);
        model.accepts(&name, &arguments).map_err(|error| error.to_string())?;
        let phase = Phase::Invoke { name, arguments };
        cx.totals.checks.clients.borrow_mut().insert(cx.number());
        cx.trace_operation();
        cx.report_check(CheckReport::Operation { history, model, number, phase });
        Ok(Return::Values(0))
    }

    /// `ended(history, model, number, name, "ok", ...)`, or `"fail"`, or `"info"`: the operation has ended.
    pub(super) fn ended(cx, stack) {
        let (history, model, number) = (text(stack, 1)?, model(stack, 2)?, stack.check_number(3)? as u64);
        let phase = match &*stack.check_bytes(5)? {
            b"ok" => {
                let results = values(stack, 6)?;
                model.accepts_result(&text(stack, 4)?, &results).map_err(|error| error.to_string())?;
                Phase::Ok(results)
            }
            b"fail" => Phase::Fail,
            _ => Phase::Info,
        };
        cx.trace_operation();
        cx.report_check(CheckReport::Operation { history, model, number, phase });
        Ok(Return::Values(0))
    }
}
