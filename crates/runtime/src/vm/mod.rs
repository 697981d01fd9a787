//! One instance: its Lua state and its threads. A worker holds it as an [`Instance`], and native functions see it as a [`Ctx`].
//! Each folder adds the methods for one job to these two types.

mod builtins;
mod ctx;
pub mod inspection;
mod instance;
pub mod loading;
mod partial_job;
mod parts;
pub mod raw;
pub(crate) mod reporting;
pub(crate) mod running;
mod setup;
mod sharing;

/// The classes into which Lua heaps divide their blocks.
pub mod size_classes {
    pub use super::raw::arena::{CLASSES, class_of, size_of_class};
}

pub(crate) use builtins::Builtins;
pub use ctx::Ctx;
pub use inspection::evaluate::{Completeness, completeness};
pub use inspection::inspect::ThreadInfo;
pub use instance::Instance;
pub use instance::compile_in_new_state;
pub use loading::error_names;
pub use loading::libraries::{BYTECODE, NativeModule, suggest_library};
pub(crate) use loading::libraries::{
    is_library, is_offered, load_file, load_source, push_library, search_embedded,
};
pub use loading::own_modules::can_be_replaced;
pub(crate) use loading::own_modules::is_replaced;
pub(crate) use loading::package::{known_module, push_package, search_shipped};
pub(crate) use partial_job::{COMPLETING_KEY, PARTIAL_JOB, declare_partial_metatable};
pub use raw::native::{NativeError, NativeResult, Return, enter, finalise, request_mark};
pub use raw::stack::{GLOBALS, LuaBytes, LuaType, NativeFunction, REGISTRY, Stack, State, upvalue};
pub use reporting::counters::{WorkerTotals, add};
pub use running::conditions::FileAccess;
pub use running::requests::{DeadlineResult, Interest, Request, SocketHandler, ThreadEnd, ThreadOutcome};
pub use running::run::{NextRun, name_of, push_name, thread_named};
pub(crate) use running::spending::Workload;
pub use running::thread_clock::{ThreadClock, ThreadMoment};
pub use running::watchdog::{
    ActivitySnapshot, Halt, Interrupter, SliceWatch, Watchdog, WorkerActivity, WorkerLoad,
};
pub use setup::Setup;
pub(crate) use sharing::lua_state::InstanceCell;
pub use sharing::shared::{LOW_GARBAGE_PERCENT, SharedState, Tuning};
pub(crate) use sharing::shared::{
    compiles_automatically, keep_interpreter, own_modules, push_ipv4, push_text,
};
pub(crate) use sharing::standard_globals::preloaded;
pub(crate) use sharing::{long_strings, record_shapes};
