//! Reads a program's global `view`, at the end of its instance or while somebody watches. The functions in it run
//! on the main state, outside any thread: a function that waits raises an error.

use mlua::ffi;

use super::links::{Links, Numbers, peer, raw_field, ring_id, words};
use super::view_state;
use crate::host::InstanceMode;
use crate::vm::ctx::Ctx;
use crate::vm::raw::stack::{LuaType, Stack};
use splay_model::view::{FieldError, View};

/// In this order: a plot needs the first ones most, and the time may run out.
const FIELDS: [&str; 8] = ["id", "size", "bits", "parent", "links", "label", "status", "state"];

/// Further links are left out: a plot with more would be unreadable.
const MAX_LINKS: usize = 4096;

/// Reason why a field's function returned no value.
struct CallFailure {
    message: String,
    /// It exceeded a slice, so there is no time for the others.
    cut: bool,
}

impl Ctx {
    /// Reads the data that the program publishes; `None` if it declares none. Errors of the program's
    /// functions are part of the view.
    pub(in crate::vm) fn view(&self) -> Option<View> {
        // A plain interpreter publishes nothing. After a panic no Lua code may run.
        if matches!(self.mode(), InstanceMode::Interpreter) || std::thread::panicking() {
            return None;
        }
        let stack = self.main_stack();
        let top = stack.top();
        stack.reserve(16);
        raw_field(stack, ffi::LUA_GLOBALSINDEX, "view");
        let read = || {
            let own = if stack.kind(-1) == LuaType::Table { self.read_fields(stack, top + 1) } else { None };
            own.or_else(|| self.view_of_layers(stack))
        };
        let view = match &self.heap {
            Some(heap) => heap.with_room(read),
            None => read(),
        };
        stack.set_top(top);
        view
    }

    /// Reads `view.words`, which the trace viewer uses in its event summary; `None`: there are none.
    pub(in crate::vm) fn view_words(&self, encode: fn(Stack) -> Option<Vec<u8>>) -> Option<Vec<u8>> {
        if matches!(self.mode(), InstanceMode::Interpreter) || std::thread::panicking() {
            return None;
        }
        let stack = self.main_stack();
        let top = stack.top();
        stack.reserve(16);
        raw_field(stack, ffi::LUA_GLOBALSINDEX, "view");
        let mut words = None;
        if stack.kind(-1) == LuaType::Table {
            raw_field(stack, top + 1, "words");
            if stack.kind(-1) == LuaType::Table {
                words = encode(stack);
            }
        }
        stack.set_top(top);
        words
    }

    fn view_of_layers(&self, stack: Stack) -> Option<View> {
        self.push_layers(stack);
        let has_view =
            !stack.is_nil(-1) && self.call_within_slice(stack).is_ok() && stack.kind(-1) == LuaType::Table;
        has_view.then(|| self.read_fields(stack, stack.top())).flatten()
    }

    fn read_fields(&self, stack: Stack, table: i32) -> Option<View> {
        let (mut view, mut declared) = (View::default(), false);
        for field in FIELDS {
            stack.set_top(table);
            raw_field(stack, table, field);
            if stack.is_nil(-1) {
                continue;
            }
            declared = true;
            // A DHT's nodes have hundreds of links, which can take longer to list than the run took.
            if field == "links" && self.totals.discards_views.get() {
                continue;
            }
            if stack.kind(-1) == LuaType::Function
                && let Err(CallFailure { message, cut }) = self.call_within_slice(stack)
            {
                view.troubles.push(FieldError { field: field.to_owned(), message });
                if cut {
                    break;
                }
                continue;
            }
            let troubles = take(&mut view, field, stack, table + 1);
            view.troubles
                .extend(troubles.into_iter().map(|message| FieldError { field: field.to_owned(), message }));
        }
        declared.then_some(view)
    }

    /// Calls the function on top, within the slice and the memory of the program.
    fn call_within_slice(&self, stack: Stack) -> Result<(), CallFailure> {
        let (answered, cut) = self.limited_call(stack, 0, 1);
        if answered {
            return Ok(());
        }
        let message = match stack.kind(-1) {
            LuaType::String => stack.text(-1).unwrap_or_default(),
            _ => format!("(error object is a {} value)", stack.type_name(-1)),
        };
        let message = if message.contains("attempt to yield") {
            "it waits, which `view` functions aren't allowed to do".to_owned()
        } else {
            message
        };
        Err(CallFailure { message, cut })
    }

    /// Calls the function below its arguments on the main state, within the slice and the memory of the
    /// program. Returns whether the function returned, and whether it was cut because it ran too long.
    pub(crate) fn limited_call(&self, stack: Stack, arguments: i32, results: i32) -> (bool, bool) {
        if let Some(watch) = &self.watch {
            watch.begin();
        }
        if let Some(heap) = &self.heap {
            heap.begin();
        }
        let answered = stack.protected_call(arguments, results, 0);
        if let Some(heap) = &self.heap {
            heap.end();
        }
        let cut = self.watch.as_ref().is_some_and(|watch| watch.end(self.main));
        (answered, cut)
    }
}

/// Reads the value at `index` into a field. Returns its faults.
fn take(view: &mut View, field: &str, stack: Stack, index: i32) -> Vec<String> {
    let kind = stack.kind(index);
    let wrong = |expected: &str| vec![format!("{expected} expected, got {}", stack.type_name(index))];
    match (field, kind) {
        ("parent", LuaType::Nil) => view.parent = Some(None),
        (_, LuaType::Nil) => {}
        ("parent", LuaType::Boolean) if !stack.truth(index) => {}
        ("id", _) => match ring_id(stack, index) {
            Ok(id) => view.id = Some(id),
            Err(message) => return vec![message],
        },
        ("size" | "bits", _) => match stack.number(index) {
            Some(size) if !size.is_finite() || size < 1.0 => return vec![format!("{size} is not a size")],
            Some(size) if field == "size" => view.size = Some(size),
            Some(bits) => view.bits = Some(bits as u32),
            None => return wrong("number"),
        },
        ("parent", _) => match peer(stack, index) {
            Ok(parent) => view.parent = Some(Some(parent)),
            Err(message) => return vec![message],
        },
        ("links", LuaType::Table) => {
            let Links { nodes: mut links, error, .. } = Links::read(stack, index, Numbers::Refused);
            let mut troubles: Vec<String> = error.into_iter().collect();
            if links.len() > MAX_LINKS {
                troubles.push(format!("{} links, of which {MAX_LINKS} are kept", links.len()));
                links.truncate(MAX_LINKS);
            }
            view.links = Some(links);
            return troubles;
        }
        ("label", LuaType::String | LuaType::Number) => view.label = words(stack, index),
        ("status", LuaType::String | LuaType::Number) => view.status = words(stack, index),
        ("status", LuaType::Boolean) => view.status = Some(stack.truth(index).to_string()),
        ("state", LuaType::Table) => view.state = view_state::read(stack, index),
        ("state", _) => return wrong("table"),
        ("links", _) => return wrong("table of nodes"),
        _ => return wrong("text"),
    }
    Vec::new()
}
