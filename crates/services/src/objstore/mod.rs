//! An object store that runs handlers in Lua next to its objects.
//!
//! Remote operations return an array of their results. That of `object_store.exec` has the return value, the
//! output, the log lines and the error's text. With a secret, both sides prove that they know it:
//!
//! 1. The client calls `object_store.hello(R)` with 32 random bytes R. It gets an identifier, 32 random bytes
//!    S, and a digest.
//! 2. The key of the session is the HMAC-SHA256 of `splay objstore session:R:S` under the secret.
//! 3. Each operation calls `object_store.call` with the session, a number, the bencoded call, and the
//!    HMAC-SHA256 of `call:NUMBER:CALL` under that key. The answer has a digest in the same way.
//!
//! A TLS connection is kept for further calls. A call is an llenc frame with the bencoded array of name and
//! arguments. The answer is an array of `true` and the value, or of `false` and a text.

mod binding;
mod command;
pub mod objects;

use clap::Args;
use splay_runtime::registry::Extension;

use crate::{Scripts, Service, ServiceCommand, parsed};

pub const SERVICE: Service = Service {
    libraries: Extension {
        modules: &[binding::MODULE],
        sources: include!(concat!(env!("OUT_DIR"), "/objstore.rs")),
        nested_libraries: &[],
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
