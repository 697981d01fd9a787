//! Applies [`spellings`](crate::spellings) to the files that a script opens, renames or removes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ffi::{CStr, CString, OsStr, c_char, c_int};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::ffi::State;
use crate::spellings::{luajit_spellings, miss_warning, other_spellings, stale_warning, substitution_notice};
use crate::stack::Stack;

thread_local! {
    /// The last two names that were handed to Lua, because `os.rename` needs both at once.
    static SUBSTITUTES: RefCell<[CString; 2]> = RefCell::default();
    /// Each line of a script gets each kind of message once.
    static REPORTED: RefCell<BTreeSet<(String, &'static str)>> = const { RefCell::new(BTreeSet::new()) };
}

fn is_missing(name: &[u8]) -> bool {
    let found = Path::new(OsStr::from_bytes(name)).symlink_metadata();
    found.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// If a file is missing, returns the first of the other names that exists.
fn stored_instead(name: &[u8], others: impl FnOnce(&[u8]) -> Vec<Vec<u8>>) -> Option<Vec<u8>> {
    if !name.iter().any(u8::is_ascii_digit) || !is_missing(name) {
        return None;
    }
    others(name).into_iter().find(|other| Path::new(OsStr::from_bytes(other)).exists())
}

/// Returns a name that LuaJIT could have built instead of this one, if it has written to that file more recently.
fn newer_on_luajit(name: &[u8]) -> Option<Vec<u8>> {
    let modified = |name: &[u8]| Path::new(OsStr::from_bytes(name)).metadata().ok()?.modified().ok();
    let is_newer =
        |other: &Vec<u8>| modified(other).is_some_and(|other| modified(name).is_some_and(|own| other > own));
    luajit_spellings(name).into_iter().find(is_newer)
}

fn report(stack: Stack, kind: &'static str, message: &str) {
    let line = stack.script_line();
    if REPORTED.with_borrow_mut(|reported| reported.insert((line.clone(), kind))) {
        // A server carries on without a reader of its messages.
        let _ = writeln!(io::stderr(), "{kind}: {line}{message}");
    }
}

/// Returns the name of the file that a script means by `name`.
#[unsafe(no_mangle)]
unsafe extern "C" fn l53_file_name(state: State, name: *const c_char, must_exist: c_int) -> *const c_char {
    // SAFETY: Lua passes the running state and a C string.
    let (stack, given) = unsafe { (Stack::from_raw(state), CStr::from_ptr(name).to_bytes()) };
    if let Some(stored) = stored_instead(given, luajit_spellings) {
        report(stack, "note", &substitution_notice(given, &stored));
        return SUBSTITUTES.with_borrow_mut(|names| {
            names.swap(0, 1);
            names[0] = CString::new(stored).expect("its parts are C strings");
            names[0].as_ptr()
        });
    }
    if must_exist == 0 {
        return name;
    }
    if let Some(stored) = stored_instead(given, other_spellings) {
        report(stack, "warning", &miss_warning(given, &stored));
    } else if let Some(newer) = newer_on_luajit(given) {
        report(stack, "warning", &stale_warning(given, &newer));
    }
    name
}
