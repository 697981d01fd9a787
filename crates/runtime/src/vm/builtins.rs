//! All that the VM needs from the native modules. They are built on the VM, so it imports none of them. The root of the crate
//! binds this interface as a constant, which makes its calls direct ones.

use std::net::SocketAddr;

use splay_drivers::driver::SocketId;

use crate::host::InstanceConfig;
use crate::vm::{Ctx, NativeModule, Stack};

pub(crate) struct Builtins {
    pub modules: &'static [NativeModule],
    /// Names of the modules whose tables the instances of a shared state have in common.
    pub common_modules: &'static [&'static str],
    /// Sets the native globals that instances can share.
    pub install: fn(&Ctx, Stack, config: &InstanceConfig),
    /// Sets `arg` and `job`.
    pub install_own: fn(&Ctx, Stack),
    /// Seeds `math.random`.
    pub seed_random: fn(&Ctx, Stack, seed: u64),
    /// A digest of the random numbers that the instance has drawn.
    pub drawn_numbers: fn(&Ctx) -> u64,
    /// Reports what only the end of an instance shows about its use of random numbers.
    pub report_seed: fn(&Ctx),
    /// Ends the measured periods of a program that has ended by itself.
    pub close_marks: fn(&Ctx),
    /// Sends what is left of such a program's last messages.
    pub flush_transfers: fn(&Ctx),
    /// Closes the socket objects of a program that has ended, in the same order in every kind of Lua state.
    pub close_sockets: fn(&Ctx),
    /// Pushes the table `arg`.
    pub push_arguments: fn(&Ctx, Stack),
    /// Pushes the table `job`.
    pub push_job: fn(&Ctx, Stack),
    /// For an `__index` of `job`: pushes the field, if that needs no table.
    pub push_job_field: fn(&Ctx, Stack) -> bool,
    /// Frees the entries of node lists that no program needs.
    pub release_lists: fn(&Ctx),
    /// The position of a node in the job.
    pub position_at: fn(&Ctx, address: SocketAddr) -> Option<u32>,
    /// Handles the datagrams at the socket of the mailbox.
    pub receive: fn(&Ctx, socket: SocketId),
    /// The function that the sandbox lacks, if that explains an error.
    pub denied_by: fn(message: &str) -> Option<&'static str>,
}
