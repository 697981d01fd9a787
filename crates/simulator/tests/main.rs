//! One program for all integration tests: a program for each file would take minutes to link.

mod automatic_jit;
mod determinism;
mod determinism_sources;
mod disks;
mod emulated_links;
mod emulation;
mod golden;
mod lualib;
mod network;
mod observers;
mod repeat;
mod scenario;
mod shared_state;
mod virtual_driver;

/// Not a test: the entry point of the child processes of [`repeat`].
#[test]
fn child() {
    repeat::be_child();
}
mod measures;

use splay_lualib as _;
