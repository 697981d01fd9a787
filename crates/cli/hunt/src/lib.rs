//! Searches for bugs in simulations: [`hunt`] with random and targeted faults, [`explore`] with every order of messages.

mod explain;
pub mod explore;
pub mod hunt;
mod monitor;
mod unchecked;

#[cfg(test)]
use splay_lualib as _;
