//! One Lua state for many simulated instances. `shared` switches between them, and `automatic_jit` decides whether to
//! compile their code. The other modules save memory: instances share functions, tables and strings for as long as no program can
//! tell.

mod automatic_jit;
pub(super) mod common_functions;
pub(super) mod late_globals;
pub(super) mod library_tables;
pub(super) mod loans;
pub(crate) mod long_strings;
pub(super) mod lua_state;
pub(crate) mod record_shapes;
pub(super) mod shared;
pub(super) mod standard_globals;
pub(super) mod string_cache;
