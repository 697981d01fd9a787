//! Reports the operations of `check.history`.

use splay_history::{Level, Model, Phase, Value};

use super::text;
use crate::codec::benc;
use crate::host::{CheckReport, Session};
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

/// The model, and the level that follows it.
fn model_and_level(stack: Stack, index: i32) -> Result<(Model, Level), NativeError> {
    let model = model(stack, index)?;
    let level = Level::named(&text(stack, index + 1)?).map_err(|error| error.to_string())?;
    level.accepts(model).map_err(|error| error.to_string())?;
    Ok((model, level))
}

native! {
    /// `accepts(model, level) -> level` under its usual name, or an error.
    pub(super) fn accepts(_cx, stack) {
        stack.push_bytes(model_and_level(stack, 1)?.1.name().as_bytes());
        Ok(Return::Values(1))
    }

    /// `invoke(history, model, level, number, session, name, ...)`: an operation begins. A session of nil stands for the thread.
    pub(super) fn invoke(cx, stack) {
        let (model, level) = model_and_level(stack, 2)?;
        let (history, number) = (text(stack, 1)?, stack.check_number(4)? as u64);
        let session = Some(match stack.kind(5) {
            LuaType::Nil => Session::Thread(cx.waiter().map_or(0, |thread| thread.to_bits())),
            _ => {
                // Escaping keeps different binary names apart.
                let name = stack.check_bytes(5)?;
                let text = std::str::from_utf8(&name).map(str::to_owned);
                Session::Named(text.unwrap_or_else(|_| name.escape_ascii().to_string()))
            }
        });
        let (name, arguments) = (text(stack, 6)?, values(stack, 7)?);
        model.accepts(&name, &arguments).map_err(|error| error.to_string())?;
        let phase = Phase::Invoke { name, arguments };
        cx.totals.checks.clients.borrow_mut().insert(cx.number());
        cx.trace_operation(&history, number, &phase);
        cx.report_check(CheckReport::Operation { history, model, level, session, number, phase });
        Ok(Return::Values(0))
    }

    /// `ended(history, model, level, number, name, "ok", ...)`, or `"fail"`, or `"info"`: the operation has ended.
    pub(super) fn ended(cx, stack) {
        let (model, level) = model_and_level(stack, 2)?;
        let (history, number) = (text(stack, 1)?, stack.check_number(4)? as u64);
        let phase = match &*stack.check_bytes(6)? {
            b"ok" => {
                let results = values(stack, 7)?;
                model.accepts_result(&text(stack, 5)?, &results).map_err(|error| error.to_string())?;
                Phase::Ok(results)
            }
            b"fail" => Phase::Fail,
            _ => Phase::Info,
        };
        cx.trace_operation(&history, number, &phase);
        cx.report_check(CheckReport::Operation { history, model, level, session: None, number, phase });
        Ok(Return::Values(0))
    }
}
