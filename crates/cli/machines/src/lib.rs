//! `--on`: starts SPLAY's programs on other machines, through the user's own `ssh`, `srun` or `kubectl`.
//!
//! Each of the `providers` offers one operation: start `sh` there, with its input and output. `shell` copies the programs through
//! that connection and starts the [`agent`]. All later traffic uses the same connection, so the machines need no route to this
//! one, and the agent cleans up when the connection ends. [`RemotePool`] executes runs there, and [`RemoteSplayds`] hosts a testbed.
//! A [`detached`] command does all this from the first of the machines.

pub mod agent;
mod args;
mod credentials;
pub mod detached;
mod detached_plan;
mod identity;
mod link;
mod machines;
mod messages;
mod pool;
mod program;
mod providers;
mod shared_files;
mod shell;
mod splayds;
mod tunnel;

pub use args::{MachineArgs, NetworkArgs, Target};
pub use identity::{Grant, Identity};
pub use machines::Servers;
pub use messages::{ERRORS, OPENED_FILES, ReturnedFiles};
pub use pool::{RemoteEvent, RemotePool};
pub use program::installed_program;
pub use providers::RECONNECT_TIMEOUT;
pub use splayds::{RemoteSplayds, TestbedMachine, TestbedMachines};
