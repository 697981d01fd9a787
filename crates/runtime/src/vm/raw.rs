//! Raw access to LuaJIT: its C interface, its memory and its bytecode. `stack` wraps the interface, and only `layout` declares
//! LuaJIT's structures. `memory` and `arena` allocate its heaps.
//!
//! # Invariants
//!
//! 1. A state belongs to one OS thread. Another thread may only set its hook, as the watchdog does.
//! 2. A `Slot` is a copy of a value that the collector does not see. Its object lives only while a stack, the registry or a live
//!    table has it. Any call that allocates can collect, and can run finalisers.
//! 3. Objects never move. But a stack moves when it grows, and the parts of a table move when it gets a key. Slices of them do not
//!    outlast such a call.
//! 4. Code that writes an object into a table directly must keep it from the collector in another way, because it skips the
//!    write barrier.
//! 5. Lua's errors unwind through Rust frames. Functions that Lua calls are `extern "C-unwind"`, and catch no panic.
//! 6. Code that only some runs execute stores none of the program's objects as a key, because that would reorder the
//!    program's tables: see `keys`.
//!
//! # Upgrading LuaJIT
//!
//! 1. Change `luajit-src` in the workspace's `Cargo.toml`, and `VERSION` in `crates/runtime/luajit/build.rs`.
//! 2. Build. The build fails if `luajit.patch` no longer applies, or if a field has moved. It can't notice a change of
//!    meaning, so compare these sources of both versions:
//!
//!    | LuaJIT | here |
//!    |---|---|
//!    | `lj_obj.h`, `lj_frame.h`, `lib_io.c` | `layout` |
//!    | `lj_gc.c`, `lj_gc.h` | `layout/collector.rs`, `collector` |
//!    | `lj_bc.h`, `lj_bcdump.h`, `lj_debug.c` | `layout`, `templates`, `factory` |
//!    | `lj_tab.c`, `lj_gc.c`, `lj_record.c`, `lj_opt_mem.c` | `crates/runtime/luajit/luajit.patch` |
//!    | `lj_dispatch.c` | `crates/runtime/luajit/instruction_hook.h` |
//!    | `lj_prng.c` | `natives/lists/random.rs` |
//!
//! 3. Run `scripts/check assertions full`. These steps switch on LuaJIT's assertions, compare direct reads with the C
//!    interface, run memcheck, and compare the hashes of simulations.

pub(super) mod addresses;
pub(super) mod arena;
pub(super) mod arguments;
pub(super) mod callers;
pub(super) mod collector;
pub(super) mod depth;
pub(super) mod factory;
pub(crate) mod fingerprint;
pub(super) mod free_list;
pub(super) mod keys;
pub(crate) mod layout;
pub(super) mod memory;
pub(super) mod native;
mod native_value;
pub(crate) mod node_value;
pub(crate) mod partial_view;
pub mod prefetch;
pub(crate) mod sized_value;
pub mod stack;
pub(super) mod templates;
mod valgrind;
pub(crate) mod vector;
