//! The lines and counters that an instance reports to its host.

pub(crate) mod checks;
pub(super) mod counters;
pub(crate) mod handler_files;
pub(crate) mod kinds;
pub(crate) mod layers;
pub(super) mod output;
pub(crate) mod traffic;
