//! Keys, directories and watches with the interface of etcd 2: a server, clients, and stores within a program.

mod binding;
mod command;
pub mod job_store;

use clap::Args;
use splay_runtime::registry::Extension;

use crate::{Service, ServiceCommand, parsed};

pub const SERVICE: Service = Service {
    libraries: Extension {
        modules: &[binding::MODULE],
        sources: include!(concat!(env!("OUT_DIR"), "/etcd.rs")),
        nested_libraries: &["splay.etcd.patterns"],
    },
    command: ServiceCommand {
        name: "etcd",
        define: command::EtcdArgs::augment_args,
        execute: |matches| command::execute(parsed(matches)?),
    },
    scripts: None,
};
