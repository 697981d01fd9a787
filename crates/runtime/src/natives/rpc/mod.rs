//! Remote calls: the native part of `splay.rpc`, `splay.urpc` and `splay.rpcq`.
//!
//! Arguments are encoded from the caller's stack straight into the outgoing buffer; a reply is
//! matched by its number and decoded straight onto the waiting thread's stack; handlers run on
//! recycled coroutines. [`call`] is what the three have in common on the caller's side, [`serve`]
//! on the server's, [`functions`] for Lua, [`spans`] for traces, [`observe`] for calls
//! without messages; [`rpc`], [`urpc`] and [`rpcq`] are
//! the carriers, each with its server in a file of its own. In a public job, [`caller`] recognises the calls of other jobs, and
//! [`outsider`] limits them.

mod abandoned;
mod call;
mod caller;
mod expiring;
mod functions;
mod layer_calls;
pub(super) mod link;
pub(crate) mod observe;
mod outsider;
mod reply;
mod retransmission;
#[allow(clippy::module_inception)] // each carrier is named after its library
mod rpc;
mod rpc_server;
mod rpcq;
mod rpcq_server;
mod serve;
mod small_map;
pub(super) mod spans;
mod unanswered;
pub(super) mod urpc;
mod urpc_message;
mod urpc_server;

pub(super) use call::{Host, host_at};
pub use layer_calls::MODULE as LAYER_CALLS;
pub use link::Burst;
pub use observe::MODULE as OBSERVER;
pub use rpc::MODULE as RPC;
pub use rpcq::MODULE as RPCQ;
pub use urpc::MODULE as URPC;
