//! The parts of a run's results that need Lua or the command line. The crate `reporters` writes the rest.

pub mod appended;
mod assumptions;
pub mod direct_rows;
pub mod draw;
pub mod layer_members;
pub mod layer_settings;
pub mod loaded_program;
pub(crate) mod places;
pub(crate) mod profile;
pub mod run_folder;
pub mod source_errors;
