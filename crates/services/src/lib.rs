//! Services that programs and people can use beside SPLAY's own libraries. The runtime knows none of them: a host program
//! calls [`init`] when it starts.
//!
//! Each service has a folder of its name in `src/` (its core, native modules and command), in `lua/` and in `tests/`.
//! etcd's store is a crate of its own, because the controller serves it to jobs.

pub mod etcd;
pub mod nbd;
pub mod objstore;
pub mod traffic;

mod failure;
mod tls_options;

#[cfg(test)]
use splay_lualib as _;

use std::process::ExitCode;

use clap::{ArgMatches, FromArgMatches};
use splay_runtime::registry::{Extension, add_libraries};
use splay_runtime::vm::{Ctx, Stack};

pub use failure::{Failure, STATUS_BROKEN, print_status};

/// All services.
pub static SERVICES: &[Service] = &[etcd::SERVICE, nbd::SERVICE, objstore::SERVICE, traffic::SERVICE];

/// Adds the libraries of all services to the runtime, before its first use. Further calls do nothing.
pub fn init() {
    let libraries: Vec<Extension> = SERVICES.iter().map(|service| service.libraries).collect();
    add_libraries(&libraries);
}

/// The libraries and the command of a service.
#[derive(Debug)]
pub struct Service {
    /// Its native modules and Lua files.
    libraries: Extension,
    /// Its command, such as `splay nbd`.
    pub command: ServiceCommand,
    /// Scripts that its command or its libraries run.
    pub scripts: Option<Scripts>,
}

/// A command of `splay`.
#[derive(Debug)]
pub struct ServiceCommand {
    pub name: &'static str,
    /// Adds its help and options.
    pub define: fn(clap::Command) -> clap::Command,
    pub execute: fn(&ArgMatches) -> Result<ExitCode, Failure>,
}

/// A kind of Lua scripts that are no applications: they have other globals than an instance.
#[derive(Debug)]
pub struct Scripts {
    /// Whether a script that uses this undefined global is of this kind.
    pub has_global: fn(&str) -> bool,
    /// The globals of such a script, one a line: a name, or a name, a blank and one of its fields.
    pub globals: fn() -> Result<String, Failure>,
}

/// Lua code that builds the list of [`Scripts::globals`] as the string `names`.
const LIST_GLOBALS: &str = "local names = ''
for name, value in pairs(_G) do
  names = names .. name .. '\\n'
  if type(value) == 'table' then
    for field in pairs(value) do names = names .. name .. ' ' .. tostring(field) .. '\\n' end
  end
end
";

/// Sets the field `default_ip` of the table on top: where a server without a password listens unless the program names an address.
fn set_default_ip(cx: &Ctx, stack: Stack) {
    stack.push_str(if cx.is_in_job() { "*" } else { "127.0.0.1" });
    stack.set_field(-2, c"default_ip");
}

/// Reads the options of a command.
fn parsed<T: FromArgMatches>(matches: &ArgMatches) -> Result<T, Failure> {
    T::from_arg_matches(matches).map_err(|error| Failure::Usage(error.to_string()))
}
