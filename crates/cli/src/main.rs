//! The `splay` command.

mod command;
mod descriptors;
mod diagnostics;
mod file_hooks;
mod testbed;

use std::process::ExitCode;

use splay_common::{opened_files, pool, shipped, snapshot};
use splay_lualib as _;
use splay_runtime::memory::Allocator;

/// Several workers allocate and free thousands of small Lua tables, lines and buffers. mimalloc does that
/// without a shared lock.
#[global_allocator]
static ALLOCATOR: Allocator<mimalloc::MiMalloc> = Allocator(mimalloc::MiMalloc);

fn main() -> ExitCode {
    // SAFETY: the process has no other thread yet.
    let is_child = unsafe {
        opened_files::start_if_requested();
        snapshot::join_if_shared();
        pool::take_child_mark()
    };
    splay_drivers::real::raise_descriptor_limit();
    splay_files::code::start();
    splay_files::mirror::start_if_requested();
    // If an instance were the first to read the variable, it would count as an input of the run.
    splay_model::invariants::are_checked();
    splay_services::init();
    splay_runtime::registry::ship_modules(shipped::module);
    splay_files::bundled::provide(shipped::file);
    diagnostics::start();
    let status = command::parse()
        .and_then(|cli| command::execute(cli, is_child))
        .unwrap_or_else(|failure| failure.report());
    opened_files::write().map_or_else(|failure| failure.report(), |()| status)
}
