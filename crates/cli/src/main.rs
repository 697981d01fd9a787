//! The `splay` command.

mod command;
mod diagnostics;
mod testbed;

use std::process::ExitCode;

use splay_runtime::memory::Allocator;

/// Several workers allocate and free thousands of small Lua tables, lines and buffers. mimalloc does that
/// without a shared lock.
#[global_allocator]
static ALLOCATOR: Allocator<mimalloc::MiMalloc> = Allocator(mimalloc::MiMalloc);

fn main() -> ExitCode {
    splay_services::init();
    diagnostics::start();
    command::parse().and_then(command::execute).unwrap_or_else(|failure| failure.report())
}
