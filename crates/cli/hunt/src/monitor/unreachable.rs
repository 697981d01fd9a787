//! Tells whether a program without any other check uses `check.unreachable`.
//!
//! Every other check registers itself when the program declares it. A correct program never executes this one, so no run can tell
//! it from a program that has forgotten its checks. Only the code that the run has loaded shows the difference.

use splay_files::code;

/// The check's own names are arguments of calls that were never made.
pub const NAME: &str = "check.unreachable";

pub fn is_used() -> bool {
    let uses = |source: &[u8]| splay_compat::uses_field_of_module(source, "splay.check", "unreachable");
    code::loaded().iter().any(|file| uses(&file.source))
}
