//! Describes a run on a testbed: the options of `splay submit`, the submission that follows from them, and the spec in the job's
//! results. The `splay` command itself talks to the controller.

pub mod flags;
pub mod option_files;
pub mod options;
pub mod request;
pub mod spec;
pub mod task;
