//! Tests protocols as building blocks: the mechanism, the commands around it, and each interface with its test bench.

mod broadcast;
mod commands;
mod log;
mod mechanism;
mod membership;
mod routing;
