//! The value of `--jit`. Each engine decides for itself what `auto` means.

use clap::ValueEnum;

use super::options::{choice_name, written_as};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Jit {
    /// Depends on the run.
    Auto,
    /// Always on.
    On,
    /// Always off.
    Off,
}

written_as!(Jit => choice_name;);
