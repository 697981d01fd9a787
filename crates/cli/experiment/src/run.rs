//! Loads an experiment, finds out which of its runs are missing, and executes them, here or on other machines.

pub mod appended;
pub mod blame;
pub mod check;
pub mod clean;
pub mod compare;
pub mod estimate;
pub mod families;
pub mod launch;
pub mod loaded;
pub mod location;
pub mod machines;
pub mod modes;
pub mod own_testbed;
pub mod preflight;
pub mod progress;
pub mod record;
pub mod runner;
pub mod scheduler;
pub mod selection;
pub mod sweep;
pub mod warnings;
