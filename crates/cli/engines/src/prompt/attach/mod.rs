//! Prompts of another process on the instances of a run. The run listens on a Unix socket ([`socket`]);
//! `splay attach` connects to it ([`client`]). Messages are lines of JSON.

pub mod client;
pub mod socket;
pub(crate) mod wire;
