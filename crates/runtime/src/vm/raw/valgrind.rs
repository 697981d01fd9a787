//! Tells whether the process runs under valgrind.

use std::sync::LazyLock;

static PRELOADED: LazyLock<String> = LazyLock::new(|| std::env::var("LD_PRELOAD").unwrap_or_default());

/// Valgrind keeps a record for every 64 KiB that are mapped. For all zones these would fill the memory of the machine.
pub(super) fn is_present() -> bool {
    PRELOADED.contains("/vgpreload_")
}

/// Under memcheck, each Lua object is a block of `malloc`, which memcheck guards and does not reuse soon. In an arena, a stale
/// pointer would find the next object of its size. Addresses then differ from those of other runs.
pub(super) fn is_memcheck() -> bool {
    PRELOADED.contains("/vgpreload_memcheck")
}
