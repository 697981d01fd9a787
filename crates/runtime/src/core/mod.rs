//! Native library modules, and the native part of the globals every instance has.

mod base;
mod base64;
mod benc;
pub(crate) mod check;
mod cpu;
mod crypto;
mod data_bits;
mod dht;
mod disk;
mod errno;
mod events;
mod graph;
mod groups;
mod http;
pub(crate) mod job;
mod json;
mod layer;
mod lists;
pub(crate) mod measure;
pub(crate) mod messages;
mod mime;
mod misc;
mod native_library;
mod partial_view;
pub(crate) mod rpc;
pub mod sandbox;
mod shared_state;
mod signatures;
pub mod socket;

use mlua::ffi;
use splay_model::seed::SplitMix64;

use crate::host::InstanceConfig;
use crate::vm::{Ctx, NativeModule, Stack};
pub(crate) use base::{install_own, push_arguments};
pub(crate) use lists::{RandomState, drawn_numbers};
pub use rpc::Burst;

/// The native modules of the runtime.
pub(crate) static MODULES: &[NativeModule] = &[
    events::MODULE,
    mime::MODULE,
    misc::MODULE,
    base::MODULE,
    base64::MODULE,
    benc::MODULE,
    check::MODULE,
    cpu::MODULE,
    crypto::MODULE,
    crypto::MD5_MODULE,
    data_bits::MODULE,
    dht::MODULE,
    disk::MODULE,
    errno::MODULE,
    graph::MODULE,
    http::MODULE,
    groups::MODULE,
    job::MODULE,
    json::MODULE,
    layer::MODULE,
    lists::MODULE,
    measure::MODULE,
    messages::MODULE,
    partial_view::MODULE,
    rpc::RPC,
    rpc::URPC,
    rpc::RPCQ,
    rpc::OBSERVER,
    sandbox::MODULE,
    shared_state::MODULE,
    signatures::MODULE,
    socket::MODULE,
    socket::tls::MODULE,
];

/// Modules of functions alone, whose tables stay in the libraries that require them. The instances of a shared state
/// have the same tables.
pub const COMMON_MODULES: [&str; 18] = [
    "splay.base_core",
    "splay.benc_core",
    "splay.dht_core",
    "splay.disk_core",
    "splay.events_core",
    "splay.groups_core",
    "splay.layer_core",
    "splay.lists_core",
    "splay.measure_core",
    "splay.messages_core",
    "splay.misc_core",
    "splay.nodes_core",
    "splay.partial_view_core",
    "splay.rpc_core",
    "splay.rpcq_core",
    "splay.shared_state_core",
    "splay.socket_core",
    "splay.urpc_core",
];

/// Sets the native globals.
pub(crate) fn install(cx: &Ctx, stack: Stack, config: &InstanceConfig) {
    lists::remember_random(stack);
    base::install(cx, stack);
    disk::install(stack);
    sandbox::install(cx, config);
}

/// Seeds `math.random`. LuaJIT's first numbers are alike for similar seeds, so the seed is mixed first.
pub(crate) fn seed_random(cx: &Ctx, stack: Stack, seed: u64) {
    // A double holds 53 bits exactly.
    lists::seed_random(cx, stack, (SplitMix64::new(seed).next_u64() >> 11) as f64);
}

/// Pushes a table of native functions.
pub fn function_table(stack: Stack, functions: &[(&std::ffi::CStr, ffi::lua_CFunction)]) {
    stack.new_table(0, functions.len() as i32);
    stack.add_functions(functions);
}
