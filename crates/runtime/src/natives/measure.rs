//! `splay.measure_core`: reports the samples of `splay.measure` to the host.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::events::deadline_from;
use super::function_table;
use crate::host::{InstanceMode, Sample, SampleLine};
use crate::native;
use crate::vm::{Ctx, LuaType, NativeModule, Return, Stack};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.measure_core",
    open: |_, stack| function_table(stack, &[(c"record", record), (c"mark", mark), (c"warm_up", warm_up)]),
};

/// Longest name and key of a sample in bytes.
const MAX_TEXT_BYTES: usize = 100;

/// A name or a key; the error says what is wrong with it.
fn text(stack: Stack, index: i32, what: &str) -> Result<String, String> {
    let bytes = stack.bytes(index).unwrap_or_default();
    if bytes.len() > MAX_TEXT_BYTES {
        return Err(format!("the {what} of a sample has more than {MAX_TEXT_BYTES} bytes"));
    }
    // Bytes that are not UTF-8 are escaped rather than replaced, so that different binary keys stay different.
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    Ok(text)
}

/// Lua writes numbers with 14 digits, which would give neighbouring identifiers from here on the same key.
const FIRST_ROUNDED_INTEGER: f64 = 1e14;

/// The key of a sample as text; empty if there is none.
fn key(stack: Stack, index: i32) -> Result<String, String> {
    let written = match stack.kind(index) {
        _ if stack.is_cdata(index) => None,
        LuaType::None | LuaType::Nil => Some(String::new()),
        LuaType::Boolean => Some(stack.truth(index).to_string()),
        LuaType::Number => match stack.number(index) {
            Some(whole) if whole.fract() == 0.0 && whole.abs() >= FIRST_ROUNDED_INTEGER => {
                Some(format!("{whole:.0}"))
            }
            _ => stack.text(index),
        },
        LuaType::String => Some(text(stack, index, "key")?),
        LuaType::Table => address_in_table(stack, index),
        _ => stack.node(index).map(|address| address.to_string()),
    };
    written.ok_or_else(|| {
        format!(
            "the key of a sample must be a string, a number, a boolean or a node, not a {}",
            stack.type_name(index)
        )
    })
}

/// The `ip` and `port` of a table, written like a node value; `None`: the table is no node.
fn address_in_table(stack: Stack, index: i32) -> Option<String> {
    stack.field(index, c"ip");
    stack.field(index, c"port");
    let (host, port) = (stack.text(-2)?, stack.text(-1)?.parse().ok()?);
    Some(match host.parse() {
        Ok(ip) => SocketAddr::new(ip, port).to_string(),
        Err(_) => format!("{host}:{port}"),
    })
}

/// The measures whose last mark is 1.
#[derive(Default)]
struct OpenMarks(RefCell<BTreeSet<String>>);

fn add(cx: &Ctx, name: String, value: f64, key: String) {
    if matches!(cx.mode(), InstanceMode::Interpreter) {
        let line = CString::new(SampleLine { name, value, key }.to_string())
            .expect("control characters are escaped");
        // `print` uses the C library's buffer too, so the lines stay whole and in order.
        // SAFETY: the line ends with a zero byte.
        unsafe { libc::puts(line.as_ptr()) };
        return;
    }
    let at = cx.driver().wall();
    cx.add_sample(Sample { instance: cx.number(), at, name, value, key });
}

/// The names of workloads are outside the instances' memory limits.
const MAX_WARM_UPS: usize = 1000;

/// When the first warm-up of a workload ends, given that this instance's would end at `own_end`.
fn first_end(cx: &Ctx, workload: (String, Duration), own_end: Duration) -> Duration {
    /// On real sockets, the process has a single run, but several workers.
    static OF_PROCESS: Mutex<BTreeMap<(String, Duration), Duration>> = Mutex::new(BTreeMap::new());
    let ends = if cx.driver().is_virtual() { &cx.totals.warm_ups } else { &OF_PROCESS };
    let mut ends = ends.lock().unwrap_or_else(PoisonError::into_inner);
    if ends.len() == MAX_WARM_UPS {
        return ends.get(&workload).copied().unwrap_or(own_end);
    }
    *ends.entry(workload).or_insert(own_end)
}

/// Ends the marked periods of a program that has ended by itself.
pub(crate) fn close_marks(cx: &Ctx) {
    let names = cx.existing_extension::<OpenMarks>().map(|marks| marks.0.take());
    names.into_iter().flatten().for_each(|name| add(cx, name, 0.0, String::new()));
}

native! {
    /// `record(name, value[, key])`
    fn record(cx, stack) {
        let name = text(stack, 1, "name")?;
        if name.is_empty() {
            return Err("a sample needs a name".into());
        }
        let value = stack.check_number(2)?;
        if !value.is_finite() {
            return Err(format!("the sample `{name}` is not a finite number: {value}").into());
        }
        add(cx, name, value, key(stack, 3)?);
        Ok(Return::Values(0))
    }

    /// `warm_up(prefix, seconds) -> seconds`: what is left of a workload's warm-up, which another instance may have begun.
    fn warm_up(cx, stack) {
        let (prefix, seconds) = (text(stack, 1, "name")?, stack.check_number(2)?);
        let (now, length) = (cx.driver().wall(), deadline_from(Duration::ZERO, seconds));
        let end = if cx.job.is_some() { first_end(cx, (prefix, length), now + length) } else { now + length };
        stack.push_number(if end >= now + length { seconds } else { end.saturating_sub(now).as_secs_f64() });
        Ok(Return::Values(1))
    }

    /// `mark(name, begins)`: records 1 at the beginning of a period, and 0 at its end.
    fn mark(cx, stack) {
        let (name, begins) = (text(stack, 1, "name")?, stack.truth(2));
        let marks = cx.extension::<OpenMarks>();
        let mut open = marks.0.borrow_mut();
        let has_changed = if begins { open.insert(name.clone()) } else { open.remove(&name) };
        if has_changed {
            add(cx, name, begins.into(), String::new());
        }
        Ok(Return::Values(0))
    }
}
