//! The program's arguments that are meant for layers, such as `cyclon.c=20`.
//!
//! An argument that nothing reads leaves the default in place, and the run looks fine. So once a program has started a layer, each
//! argument of this form has to be read by a layer or declared with `cli.parameters`. A name that is no protocol is rejected at
//! once. The worker reports the others, because only the whole run knows whether some node has started their protocol.

use std::path::PathBuf;

use splay_files::snapshot;
use splay_model::message_kind;

use crate::host::{CoverageReport, InstanceMode};
use crate::requires::{defines_layer, module_files};
use crate::vm::{Ctx, Return, Stack, push_package};
use crate::{native, registry};

/// The `NAME` and the `NAME.SETTING` of an argument, which may start with dashes and end with `=VALUE`.
fn names_of(argument: &str) -> Option<(&str, &str)> {
    let full = argument.trim_start_matches('-').split('=').next()?;
    Some((full.split_once('.')?.0, full))
}

/// The files that a module can have by `package.path`. The sandbox has no such search.
fn files_along_path(cx: &Ctx, stack: Stack, name: &str) -> Vec<PathBuf> {
    if matches!(cx.mode(), InstanceMode::Sandboxed(_)) {
        return Vec::new();
    }
    push_package(cx, stack);
    stack.field(-1, c"path");
    let path = stack.text(-1).unwrap_or_default();
    stack.pop(2);
    path.split(';').map(|template| template.replace('?', name).into()).collect()
}

/// Whether the program, or the module of this name, makes layers that read the parameters `name.x`.
fn names_protocol(cx: &Ctx, stack: Stack, name: &str) -> bool {
    if !message_kind::is_layer(name.as_bytes()) {
        return false;
    }
    let program = &cx.setup().program;
    let mut files =
        program.directory.iter().flat_map(|folder| module_files(name).map(|file| folder.join(file)));
    let defines = |source: &[u8]| defines_layer(source, name);
    let in_file = |file: PathBuf| snapshot::read(&file).ok().map(|source| defines(&source));
    // The search path comes last, because simulated instances have none until they use it.
    let known = files.find_map(in_file).or_else(|| registry::shipped_module(name).map(defines));
    defines(&program.text)
        || known.or_else(|| files_along_path(cx, stack, name).into_iter().find_map(in_file)) == Some(true)
}

/// Reports that an argument is awaited or read, unless that is no news.
fn note(cx: &Ctx, argument: &str, is_read: bool) {
    let mut known = cx.totals.layers.arguments.borrow_mut();
    if known.get(argument).is_none_or(|&was_read| is_read && !was_read) {
        known.insert(argument.to_owned(), is_read);
        cx.report_coverage_even_if_killed(CoverageReport::Setting { argument: argument.to_owned(), is_read });
    }
}

native! {
    /// `arguments(protocol) -> array` of the program's arguments that begin with this name and a dot; nothing if there are none.
    pub(super) fn arguments(cx, stack) {
        let protocol = stack.text(1).ok_or_else(|| stack.wrong_type(1, "string"))?;
        let mut words = Vec::new();
        for word in &cx.setup().arguments {
            let Some((name, _)) = names_of(word) else { continue };
            if name == protocol {
                note(cx, word, true);
                words.push(word);
            }
        }
        if words.is_empty() {
            return Ok(Return::Values(0));
        }
        stack.new_table(words.len() as i32, 0);
        for (index, word) in (1..).zip(words) {
            stack.push_str(word);
            stack.raw_set_index(-2, index);
        }
        Ok(Return::Values(1))
    }

    /// `find_stray_argument() -> argument, name` of one that can't be for any layer. The others have to be read in this run.
    pub(super) fn find_stray_argument(cx, stack) {
        for word in &cx.setup().arguments {
            let Some((name, full)) = names_of(word) else { continue };
            if cx.totals.layers.arguments.borrow().contains_key(word) {
                continue;
            }
            // Without a value, the argument may be a file such as `data.csv`, or `chord.csv`.
            if !word.contains('=') || !message_kind::is_layer(name.as_bytes()) || full.contains('/') {
                continue;
            }
            if !names_protocol(cx, stack, name) {
                stack.push_str(word);
                stack.push_str(name);
                return Ok(Return::Values(2));
            }
            note(cx, word, false);
        }
        Ok(Return::Values(0))
    }

    /// `declare(name)`: the program has a parameter of its own with a dot in its name.
    pub(super) fn declare(cx, stack) {
        let declared = stack.text(1).unwrap_or_default();
        for word in &cx.setup().arguments {
            if names_of(word).is_some_and(|(_, full)| full == declared) {
                note(cx, word, true);
            }
        }
        Ok(Return::Values(0))
    }

    /// `is_protocol(name) -> boolean`
    pub(super) fn is_protocol(cx, stack) {
        stack.push_bool(stack.text(1).is_some_and(|name| names_protocol(cx, stack, &name)));
        Ok(Return::Values(1))
    }
}
