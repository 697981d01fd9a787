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
mod setup;
mod shared_state;
mod signatures;
mod sized;
pub mod socket;
mod transfer;
mod vector;

use splay_model::seed::SplitMix64;

use crate::host::InstanceConfig;
use crate::vm::{Builtins, Ctx, NativeFunction, NativeModule, Stack};
pub use rpc::Burst;

pub(crate) const BUILTINS: Builtins = Builtins {
    // No unit test opens a module. Leaving them out spares the test build from optimizing most of this crate a second time.
    modules: if cfg!(test) { &[] } else { MODULES },
    common_modules: &COMMON_MODULES,
    install,
    install_own: base::install_own,
    seed_random,
    drawn_numbers: lists::drawn_numbers,
    report_seed: lists::report_seed,
    close_marks: measure::close_marks,
    flush_transfers: transfer::flush,
    close_sockets: socket::dropped::close_remaining_sockets,
    push_arguments: base::push_arguments,
    push_job: job::push,
    push_job_field: job::push_cheap_field,
    position_at: job::position_at,
    receive: messages::receive,
    release_lists: job::release_lists,
    denied_by: sandbox::denied_by,
};

/// The native modules of the runtime.
const MODULES: &[NativeModule] = &[
    events::MODULE,
    mime::MODULE,
    misc::MODULE,
    base::MODULE,
    base64::MODULE,
    benc::MODULE,
    check::MODULE,
    check::STATES_MODULE,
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
    rpc::LAYER_CALLS,
    rpc::RPCQ,
    rpc::OBSERVER,
    sandbox::MODULE,
    setup::MODULE,
    shared_state::MODULE,
    signatures::MODULE,
    sized::MODULE,
    socket::MODULE,
    socket::tls::MODULE,
    vector::MODULE,
];

/// Modules of functions alone, whose tables stay in the libraries that require them. The instances of a shared state
/// have the same tables.
pub const COMMON_MODULES: [&str; 21] = [
    "splay.base_core",
    "splay.benc_core",
    "splay.dht_core",
    "splay.disk_core",
    "splay.events_core",
    "splay.groups_core",
    "splay.layer_calls_core",
    "splay.layer_core",
    "splay.lists_core",
    "splay.measure_core",
    "splay.messages_core",
    "splay.misc_core",
    "splay.nodes_core",
    "splay.partial_view_core",
    "splay.rpc_core",
    "splay.rpcq_core",
    "splay.setup_core",
    "splay.shared_state_core",
    "splay.socket_core",
    "splay.urpc_core",
    "splay.vector_core",
];

/// Sets the native globals.
fn install(cx: &Ctx, stack: Stack, config: &InstanceConfig) {
    lists::remember_random(stack);
    base::install(cx, stack);
    disk::install(stack);
    sandbox::install(cx, config);
}

/// Seeds `math.random`. LuaJIT's first numbers are alike for similar seeds, so the seed is mixed first.
fn seed_random(cx: &Ctx, stack: Stack, seed: u64) {
    // A double holds 53 bits exactly.
    lists::seed_random(cx, stack, (SplitMix64::new(seed).next_u64() >> 11) as f64);
}

/// Pushes a table of native functions.
pub fn function_table(stack: Stack, functions: &[(&std::ffi::CStr, NativeFunction)]) {
    stack.new_table(0, functions.len() as i32);
    stack.add_functions(functions);
}
