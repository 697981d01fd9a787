//! Tests the Lua libraries that need a whole run, and the reference that describes them.

mod c_module;
mod costs;
mod graph;
mod messages;
mod misuse;
mod reference;
mod swarm;
mod tls;
