//! An object store that runs handlers in Lua next to its objects.

mod binding;
mod command;
mod nested;
pub mod objects;

use clap::Args;
use splay_runtime::registry::{Extension, Part};

use crate::{Scripts, Service, ServiceCommand, parsed};

pub const SERVICE: Service = Service {
    libraries: Extension {
        modules: &[binding::MODULE],
        sources: include!(concat!(env!("OUT_DIR"), "/objstore.rs")),
        parts: PARTS,
    },
    command: ServiceCommand {
        name: "objstore",
        define: command::ObjstoreArgs::augment_args,
        execute: |matches| command::execute(parsed(matches)?),
    },
    // Object classes register their handlers through these tables.
    scripts: Some(Scripts {
        has_global: |name| matches!(name, "cls" | "objclass"),
        globals: binding::class_globals,
    }),
};

const PARTS: &[Part] = &[
    Part::methods("splay.objstore_replica", &["splay.objstore"]),
    Part::hidden("splay.objstore_access"),
    Part::hidden("splay.objstore_tls"),
];
