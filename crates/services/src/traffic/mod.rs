//! Generates traffic between machines or instances, and measures it.

mod binding;
mod command;
pub mod engine;

use clap::Args;
use splay_runtime::registry::Extension;

use self::engine::hooks::Hook;
use crate::{Scripts, Service, ServiceCommand, parsed};

pub const SERVICE: Service = Service {
    libraries: Extension {
        modules: &[binding::MODULE],
        sources: include!(concat!(env!("OUT_DIR"), "/traffic.rs")),
        nested_libraries: &[],
    },
    command: ServiceCommand {
        name: "traffic",
        define: command::TrafficArgs::augment_args,
        execute: |matches| command::execute(parsed(matches)?),
    },
    scripts: Some(Scripts { has_global: is_hook, globals: command::script_globals }),
};

/// Whether a script registers hooks with this function, such as `client_close`.
fn is_hook(name: &str) -> bool {
    let hook = name.strip_prefix("client_").or_else(|| name.strip_prefix("server_"));
    hook.is_some_and(|hook| Hook::ALL.iter().any(|known| known.name() == hook))
}
