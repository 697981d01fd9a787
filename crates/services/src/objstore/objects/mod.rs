//! An object store. Objects have data, attributes, an ordered map with a header, and a version. A transaction changes one
//! object, and its changes are data that other stores can apply. A directory makes a store survive crashes. This module
//! knows no Lua, network or clock: callers pass the time.

mod changes;
pub mod directory;
mod object;
pub mod request;
mod space;
mod store;
mod transaction;

#[cfg(test)]
mod tests;

pub use changes::{Changes, DecodeError, Mutation};
pub use directory::{Directory, DirectoryError, Flush};
pub use object::Object;
pub use space::{Bounded, Space};
pub use splay_model::Errno;
pub use store::{Applied, ApplyError, Limits, PreparedTransaction, Statistics, Store, StoreError};
pub use transaction::Transaction;
