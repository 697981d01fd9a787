//! Switches on the invariant checks that are too slow for everyday use. The tests run the same build as users do, so this is
//! decided at run time: `.cargo/config.toml` and `scripts/check` set the variable.

use std::sync::LazyLock;

/// The environment variable that switches the checks on, if its value is 1.
pub const VARIABLE: &str = "SPLAY_INVARIANTS";

/// Whether this process checks its invariants. The checks never change a result.
#[inline]
pub fn are_checked() -> bool {
    static ARE_CHECKED: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os(VARIABLE).is_some_and(|value| value == "1"));
    *ARE_CHECKED
}
