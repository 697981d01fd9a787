//! Network block devices: disks whose reads and writes are functions in Lua.
//!
//! For each connection and each INFO, the server calls `open`, `get_size`, `can_write`, `can_trim`,
//! `can_flush` and `is_rotational` in nbdkit's order. It skips `can_write` on a read-only server, and
//! `can_trim` for a read-only disk. FAST_ZERO is offered, but fails with ENOTSUP unless `can_fast_zero`
//! returns true. Without `extents`, a disk is one extent of data. The requests of a client wait while 8 MiB
//! of its replies are unsent.

mod binding;
mod command;
pub mod protocol;
mod translate;

use clap::Args;
use splay_runtime::registry::Extension;

use crate::{Service, ServiceCommand, parsed};

pub const SERVICE: Service = Service {
    libraries: Extension {
        modules: &[binding::MODULE],
        sources: include!(concat!(env!("OUT_DIR"), "/nbd.rs")),
        nested_libraries: &[],
    },
    command: ServiceCommand {
        name: "nbd",
        define: command::NbdArgs::augment_args,
        execute: |matches| command::execute(parsed(matches)?),
    },
    scripts: None,
};
