//! `splay.measure_core`: reports the samples of `splay.measure` to the host.

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::function_table;
use crate::host::Sample;
use crate::native;
use crate::vm::{Ctx, NativeModule, Return, Stack};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.measure_core",
    open: |_, stack| function_table(stack, &[(c"record", record), (c"mark", mark)]),
};

/// Longest name and key of a sample in bytes.
const MAX_TEXT_BYTES: usize = 100;

/// A name or a key; the error says what is wrong with it.
fn text(stack: Stack, index: i32, what: &str) -> Result<String, String> {
    let bytes = stack.bytes(index).unwrap_or_default();
    if bytes.len() > MAX_TEXT_BYTES {
        return Err(format!("the {what} of a sample has more than {MAX_TEXT_BYTES} bytes"));
    }
    Ok(String::from_utf8_lossy(bytes).into_owned())
}

/// The measures whose last mark is 1.
#[derive(Default)]
struct OpenMarks(RefCell<BTreeSet<String>>);

fn add(cx: &Ctx, name: String, value: f64, key: String) {
    let at = cx.driver().wall();
    cx.add_sample(Sample { instance: cx.number(), at, name, value, key });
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
            return Err(format!("the sample `{name}` is no finite number: {value}").into());
        }
        add(cx, name, value, text(stack, 3, "key")?);
        Ok(Return::Values(0))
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
