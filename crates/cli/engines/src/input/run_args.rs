//! Arguments that `splay run`, `splay sim` and `splay hunt` share.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, ValueHint};
use serde::{Deserialize, Serialize};
use splay_overlay_svg::PictureKind;
use splay_reporters::instance_set::InstanceSet;

/// The results folder and the progress line.
#[derive(Debug, Clone, Args, Serialize, Deserialize)]
pub struct ResultsArgs {
    /// Keep the results in this folder.
    #[arg(long = "results", value_name = "DIR", default_value = "runs")]
    #[arg(value_hint = ValueHint::DirPath, help_heading = "Output")]
    pub runs: PathBuf,
    /// Hide the progress line, which appears only if standard error is a terminal.
    #[arg(long, help_heading = "Output", hide_short_help = true)]
    pub no_progress: bool,
    /// An experiment gives all its runs the same arguments, including the settings of protocols that only other levels run.
    #[arg(skip)]
    #[serde(default)]
    pub is_of_experiment: bool,
    #[arg(skip)]
    #[serde(default)]
    pub appending: Option<Appending>,
}

/// What a sweep tells a run about the user's tables.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Appending {
    /// The path for its note about rows that it writes directly.
    pub note: OsString,
    /// The sweep runs nothing else meanwhile.
    pub is_alone: bool,
}

/// Output of a run.
#[derive(Debug, Clone, Default, Args, Serialize, Deserialize)]
pub struct OutputArgs {
    /// Show only these instances' output, such as 3,7 or 1-5,9.
    #[arg(long = "instance", value_name = "LIST")]
    #[arg(help_heading = "Output", hide_short_help = true)]
    // A child process prints nothing.
    #[serde(skip)]
    pub only: Option<InstanceSet>,
    /// Show only errors and the summary.
    #[arg(short, long, conflicts_with = "verbose", help_heading = "Output")]
    pub quiet: bool,
    /// Also show when each instance starts and how it exits.
    #[arg(short, long, help_heading = "Output")]
    pub verbose: bool,
    /// Draw the overlay at the end; repeatable.
    ///
    /// The picture is drawn from the application's global `view` and saved with the results. See `splay plot
    /// --help`.
    #[arg(long, value_name = "KIND", value_enum, help_heading = "Output")]
    pub plot: Vec<PictureKind>,
    /// Profile the Lua code.
    ///
    /// Prints a table, and writes a flame graph and a profile for pprof and speedscope.
    #[arg(long, help_heading = "Output")]
    pub profile: bool,
}
