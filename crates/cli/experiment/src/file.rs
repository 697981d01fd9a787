//! The file of an experiment: reads the TOML, and names the line of everything that is wrong. Runs nothing.

pub mod audience;
mod consistency;
pub mod decimal;
pub mod design;
pub mod engine;
pub mod factor;
pub mod level;
pub mod limits;
pub mod metric;
pub mod origin;
pub mod plot;
mod reader;
pub mod source;
pub mod statistic;
pub mod table_spec;
pub mod task;
#[cfg(test)]
mod tests;
pub mod tolerance;
pub mod variant;

use std::path::{Path, PathBuf};
use std::time::Duration;

use design::Design;
use engine::Engine;
use factor::{Factor, Role};
use level::Levels;
use metric::Metric;
use plot::Plot;
use table_spec::TableSpec;
use variant::Variant;

/// An experiment: a program, what varies, and the plots of it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Experiment {
    /// The experiment's file.
    pub path: PathBuf,
    pub title: Option<String>,
    pub variant: Variant,
    /// Whether `--seeds` or `--only` has left out runs.
    pub is_partial: bool,
    /// The name of the file's control.
    pub control: Option<String>,
    /// The ways in which the experiment departs from that of its references.
    pub deviations: Vec<String>,
    /// The engine of all runs, unless a factor gives them others.
    pub engine: Engine,
    /// Every combination of levels runs with each of these.
    pub seeds: Vec<u64>,
    /// The line of `seeds = 10` and its problem. Stored runs can still be shown, but no new ones are made.
    pub ambiguous_seeds: Option<(usize, String)>,
    /// Programs, options of the engine's command and arguments of the program, in the order of the file.
    pub factors: Vec<Factor>,
    pub design: Design,
    /// Whatever happens before this time of a run is left out.
    pub warm_up: Duration,
    /// How long after its publication a message's arrivals count. `None`: until the end of the run.
    pub reach_within: Option<Duration>,
    pub plots: Vec<Plot>,
    pub tables: Vec<TableSpec>,
    /// What the plots and tables show.
    pub metrics: Vec<Metric>,
    /// The measures that exist even if no run records them.
    pub measures: Vec<String>,
    /// File with the user's metrics, if the experiment names one.
    pub figures: Option<PathBuf>,
    /// The metrics of an archive. A repeated run has a count of 0 for what only the others measure.
    pub archived_metrics: Vec<String>,
}

impl Experiment {
    /// The name of the control, if that is the form that runs.
    pub fn running_control(&self) -> Option<&str> {
        self.control.as_deref().filter(|_| self.variant.control)
    }

    /// Whether it has all runs of its file.
    pub fn is_complete(&self) -> bool {
        !self.is_partial && self.variant == Variant::default()
    }

    /// The levels of a factor that a plot or table names.
    pub fn levels(&self, factor: &str) -> &Levels {
        self.design.levels(factor).expect("checked when the file was read")
    }

    /// Whether a plot or table has a warm-up of its own.
    pub fn has_other_warm_ups(&self) -> bool {
        let own =
            self.plots.iter().map(|plot| plot.warm_up).chain(self.tables.iter().map(|table| table.warm_up));
        own.flatten().any(|warm_up| warm_up != self.warm_up)
    }

    /// Names of the factors, and of the keys that only change together with others. A single program is none.
    pub fn names(&self) -> Vec<&str> {
        self.design.names().collect()
    }

    /// Every program of the runs.
    pub fn apps(&self) -> Vec<&Path> {
        let sets = self.factors.iter().flat_map(|factor| &factor.levels).flat_map(|level| &level.sets);
        let apps = self.factors.iter().chain(sets).filter(|factor| factor.role == Role::App);
        let mut paths: Vec<&Path> = Vec::new();
        for path in apps.flat_map(|app| &app.levels).map(|level| Path::new(&level.value)) {
            if !paths.contains(&path) {
                paths.push(path);
            }
        }
        paths
    }

    /// The file that defines the user's metrics for the runs of a program: that of the key `figures`, or figures.lua beside it.
    pub fn metrics_file(&self, app: &Path) -> Option<PathBuf> {
        self.figures.clone().or_else(|| Some(app.with_file_name("figures.lua")).filter(|file| file.is_file()))
    }
}
