//! Tells the accesses of a program to files from those of its host. Both go through the C library.

use std::cell::Cell;
use std::sync::OnceLock;

static IS_INSTANCE: OnceLock<fn() -> bool> = OnceLock::new();

thread_local! {
    /// See [`as_host`].
    static IS_HIDDEN: Cell<bool> = const { Cell::new(false) };
}

/// Sets the function that tells whether an instance runs on the calling thread.
pub fn identify_with(is_instance: fn() -> bool) {
    IS_INSTANCE.get_or_init(|| is_instance);
}

pub(crate) fn is_instance() -> bool {
    IS_INSTANCE.get().is_some_and(|is_instance| is_instance())
}

/// Whether the current access is a program's.
pub(crate) fn is_program() -> bool {
    is_instance() && !is_hidden()
}

pub(crate) fn is_hidden() -> bool {
    IS_HIDDEN.get()
}

/// Lets the runtime use files for itself while an instance runs. They become neither inputs of the run nor part of its snapshot.
pub fn as_host<T>(access: impl FnOnce() -> T) -> T {
    let was_hidden = IS_HIDDEN.replace(true);
    let result = access();
    IS_HIDDEN.set(was_hidden);
    result
}
