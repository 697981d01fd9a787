//! Keys, directories and watches with the interface of etcd 2: a server, clients, and stores within a program.

mod binding;
mod command;
pub mod job_store;

use clap::Args;
use splay_runtime::registry::{Extension, Part};

use crate::{Service, ServiceCommand, parsed};

pub const SERVICE: Service = Service {
    libraries: Extension {
        modules: &[binding::MODULE],
        sources: include!(concat!(env!("OUT_DIR"), "/etcd.rs")),
        parts: PARTS,
    },
    command: ServiceCommand {
        name: "etcd",
        define: command::EtcdArgs::augment_args,
        execute: |matches| command::execute(parsed(matches)?),
    },
    scripts: None,
};

const PARTS: &[Part] = &[
    Part::methods("splay.etcd.admin", &["splay.etcd"]),
    Part::methods("splay.etcd.server", &["splay.etcd"]),
    Part::methods("splay.etcd.registry", &["splay.etcd.patterns"]),
    Part::hidden("splay.etcd.barrier"),
    Part::hidden("splay.etcd.cluster"),
    Part::hidden("splay.etcd.entry"),
    Part::hidden("splay.etcd.lease"),
    Part::hidden("splay.etcd.transport"),
];
