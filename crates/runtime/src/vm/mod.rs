//! One instance's Lua state and the running of its threads. [`stack`] wraps the raw Lua API;
//! [`crate::scheduler`] has the decisions that need no Lua.

mod addresses;
mod arena;
mod arguments;
mod blocking;
mod common_functions;
mod complete;
mod conditions;
mod counters;
mod ctx;
mod depth;
mod evaluate;
mod factory;
mod inspect;
mod instance;
mod kill;
pub(crate) mod layout;
mod libraries;
mod lua_state;
mod memory;
mod native;
mod output;
mod package;
pub mod prefetch;
pub mod profiler;
mod requests;
mod run;
mod schedule;
mod shared;
mod show;
pub mod stack;
mod standard_globals;
mod steps;
mod string_cache;
mod templates;
mod thread_clock;
mod thread_info;
mod view;
mod waits;
mod watchdog;
mod watchers;

/// The classes into which Lua heaps divide their blocks.
pub mod size_classes {
    pub use super::arena::{CLASSES, class_of, size_of_class};
}

pub use addresses::{NESTED_ZONE_BYTES, Zones, nested_zones};
pub use conditions::FileAccess;
pub use counters::{WorkerTotals, add};
pub use ctx::Ctx;
pub use evaluate::{Completeness, completeness};
pub use inspect::ThreadInfo;
pub use instance::Instance;
pub use instance::compile_in_new_state;
pub use libraries::{BYTECODE, NativeModule, compile, suggest_library};
pub(crate) use libraries::{is_library, is_offered, load_file, load_source, push_library, search_embedded};
pub(crate) use lua_state::InstanceCell;
pub use native::{NativeError, NativeResult, Return, enter, finalise, request_mark};
pub(crate) use package::push_package;
pub use requests::{DeadlineResult, Interest, Request, SocketHandler, ThreadEnd, ThreadOutcome};
pub use run::{NextRun, name_of, push_name, thread_named};
pub use shared::SharedState;
pub(crate) use shared::{own_modules, push_ipv4, push_text};
pub use stack::{LuaType, Stack, State};
pub use thread_clock::{ThreadClock, ThreadMoment};
pub use watchdog::{ActivitySnapshot, Halt, Interrupter, SliceWatch, Watchdog, WorkerActivity, WorkerLoad};
