//! Reports skipped tests, and starts PostgreSQL for the tests that need it.

#![forbid(unsafe_code)]

pub mod postgres;

use std::fs::File;
use std::io::{Write, stderr};
use std::{env, thread};

/// Reports that the calling test leaves out its work, or a part of it. Test runners count such a test as passed, so this adds a
/// line to the file that `SPLAY_SKIPS` names. `scripts/check` lists these lines, and fails on them in CI.
pub fn skip(reason: &str) {
    let line = format!("{}: {}\n", thread::current().name().unwrap_or("a test"), reason.replace('\n', " "));
    let written = match env::var_os("SPLAY_SKIPS") {
        Some(path) => {
            File::options().append(true).open(path).and_then(|mut file| file.write_all(line.as_bytes()))
        }
        // `cargo test` would hide the output of `eprint!`.
        None => write!(stderr(), "skipped: {line}"),
    };
    written.expect("report a skipped test");
}

/// Returns `is_there`. If it is false, reports a [`skip`] for the lack of `what`.
#[must_use]
pub fn needs(what: &str, is_there: bool) -> bool {
    if !is_there {
        skip(&format!("needs {what}"));
    }
    is_there
}
