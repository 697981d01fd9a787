//! Compiles programs, and finds the libraries and modules that they require.

pub(super) mod compiler;
pub mod error_names;
pub(super) mod libraries;
pub(super) mod own_modules;
pub(super) mod package;
pub mod registry;
