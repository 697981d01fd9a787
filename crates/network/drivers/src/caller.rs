//! Tells the accesses of a program to files from those of its host. Both go through the C library.

use std::sync::OnceLock;

static IS_INSTANCE: OnceLock<fn() -> bool> = OnceLock::new();

/// Sets the function that tells whether an instance runs on the calling thread.
pub fn identify_with(is_instance: fn() -> bool) {
    IS_INSTANCE.get_or_init(|| is_instance);
}

pub(crate) fn is_instance() -> bool {
    IS_INSTANCE.get().is_some_and(|is_instance| is_instance())
}
