//! Values, options and files that several commands read.

pub mod churn;
pub mod groups;
pub mod header;
pub mod inline_code;
pub mod jit;
pub mod network_options;
pub mod numbers;
pub mod options;
pub mod password;
pub mod run_args;
pub mod scenario;
pub mod task;
pub mod topology;
pub mod traces;
