//! An etcd v2 store. [`store`] is the tree of keys with its watchers, and [`service`] carries out HTTP requests on it.
//! Both are pure: the caller passes the time and sends the notices. The feature `server` adds files that survive a crash
//! ([`disk`]) and an HTTP server ([`server`]).
//!
//! The behaviour is that of etcd 3.4 with `--enable-v2`, with the endpoints of 0.4 that 3.4 lacks.
//!
//! Some details differ from etcd. Only watches are sent in chunks. `X-Raft-Index` is 4 plus the number of
//! requested changes. `splay etcd` answers 400 to characters that URLs do not allow. A change of members gets
//! 501, or 404 for an unknown member, and a removal through `/v2/admin/machines` gets 403. `/v2/admin/config`
//! is stored, but has no effect.

#![forbid(unsafe_code)]

#[cfg(feature = "server")]
pub mod disk;
pub mod error;
mod form;
mod json;
mod member;
mod reply;
mod request;
#[cfg(feature = "server")]
pub mod server;
pub mod service;
pub mod store;

pub use member::{AdminConfig, Member};
pub use reply::{Content, Reply};
pub use request::{Call, Request, Write};
