//! The report of an experiment: a table for the terminal, plots, and one page that holds all of it.

mod checks;
pub mod comparison;
pub mod departures;
pub mod evaluation;
mod failures;
mod fault_marks;
mod headings;
mod labels;
mod lines;
mod mistakes;
mod over_nodes;
mod page;
mod points;
mod reach;
pub mod reference;
mod references;
mod series;
mod sites;
pub mod table;
mod tables;
pub mod user_metrics;
mod verdicts;
mod view;
mod x_axis;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use splay_chart::spreadsheet_text;
use splay_common::failure::{Failure, print_status};
use splay_reporters::results::ReadError;

use crate::file::Experiment;
use crate::file::plot::{Plot, PlotKind};
use crate::file::table_spec;
use crate::metrics;
use crate::metrics::measures::{RunSamples, SampleCache};
use crate::metrics::row::RunRecord;
use crate::store::Store;
use crate::store::plan::PlannedRun;
use comparison::{Compared, Comparison};
use evaluation::Evaluation;
use table::{Format, Table};

/// The endings of the files that each plot has.
pub const PLOT_ENDINGS: [&str; 4] = ["svg", "pdf", "csv", "tidy.csv"];

/// Results of all finished runs.
#[derive(Clone)]
pub struct Report<'a> {
    pub experiment: &'a Experiment,
    pub store: &'a Store,
    /// The samples of the store's runs, which all copies of a report share.
    pub samples: Rc<SampleCache>,
    /// The records have the metrics after this time.
    pub warm_up: Duration,
    /// Whole runs, failed ones among them.
    pub records: Vec<RunRecord>,
    /// Runs that the experiment asks for.
    pub planned: &'a [PlannedRun],
    /// Metrics that the user defines, but that are no number in some run.
    pub undefined: BTreeSet<String>,
    /// For a control: the compared values of the protocol itself.
    pub protocol: Vec<Compared>,
    /// The warnings and notes that the page repeats.
    pub warnings: Vec<String>,
    /// Whether remarks about plots and references are left out.
    pub is_silent: bool,
}

impl Report<'_> {
    /// The report for a plot or table that may have a warm-up of its own.
    fn after(&self, warm_up: Option<Duration>) -> Result<Cow<'_, Self>, Failure> {
        let Some(warm_up) = warm_up.filter(|own| *own != self.warm_up) else {
            return Ok(Cow::Borrowed(self));
        };
        let Report { experiment, store, planned, .. } = *self;
        let mut other = Report { warm_up, ..self.clone() };
        other.undefined = Evaluation { experiment, store, samples: &self.samples, planned, warm_up }
            .again(&mut other.records)?;
        Ok(Cow::Owned(other))
    }

    fn samples_of(&self, run: &RunRecord) -> Result<Rc<RunSamples>, ReadError> {
        self.samples.of(&self.store.run(&run.id), run)
    }

    fn remark(&self, text: &str) {
        if !self.is_silent {
            print_status(text);
        }
    }

    /// Every metric that some run has.
    pub fn metric_names(&self) -> BTreeSet<&str> {
        self.records.iter().flat_map(|record| record.figures.keys().map(String::as_str)).collect()
    }

    /// Factors with several levels, apart from the one whose levels are repetitions.
    pub fn varied(&self) -> Vec<&str> {
        let factors = self.experiment.factors.iter().filter(|factor| factor.levels.len() > 1);
        let names = factors.map(|factor| factor.name.as_str());
        names.filter(|name| self.experiment.design.repetitions.as_deref() != Some(name)).collect()
    }

    /// Metrics that the plots show; without plots, the mean of each measure and the counters.
    pub fn shown_metrics(&self) -> Vec<&str> {
        let mut shown: Vec<&str> = Vec::new();
        let plots = self.experiment.plots.iter().filter(|plot| !matches!(plot.kind, PlotKind::Time { .. }));
        for name in plots.flat_map(Plot::measured) {
            if !shown.contains(&name) {
                shown.push(name);
            }
        }
        if shown.is_empty() {
            let names = self.metric_names();
            shown.extend(names.iter().filter(|name| metrics::is_in_summary(name, &names)));
        }
        shown
    }

    /// The tables for standard output: the one with this name, or all and the comparisons. CSV holds a single table.
    pub fn printed(
        &self,
        comparisons: &[Comparison],
        name: Option<&str>,
        format: Format,
    ) -> Result<String, Failure> {
        let specs = table_spec::chosen(&self.experiment.tables, name)?;
        let mut tables: Vec<Table> =
            specs.iter().map(|spec| self.paper_table(spec, format)).collect::<Result<_, _>>()?;
        if tables.is_empty() {
            let summary = self.summary(format)?;
            match terminal_width().filter(|_| format == Format::Text) {
                Some(width) => tables.extend(summary.divided(self.varied().len(), width)),
                None => tables.push(summary),
            }
        } else if tables.len() > 1 && format.is_csv() {
            print_status("CSV holds only the first table; --table chooses another");
            tables.truncate(1);
        }
        if name.is_none() && !format.is_csv() {
            let compared =
                self.experiment.plots.iter().zip(comparisons).filter(|(_, all)| !all.rows.is_empty());
            tables.extend(compared.map(|(plot, all)| verdicts::table(plot, all, self.repetitions(plot))));
        }
        // Tables of the file are always written as LaTeX too.
        if format == Format::Latex || !specs.is_empty() {
            let warnings: BTreeSet<String> = tables.iter().filter_map(Table::latex_warning).collect();
            warnings.iter().for_each(|warning| print_status(warning));
        }
        Ok(tables.iter().map(|table| table.print(format)).collect::<Vec<_>>().join("\n"))
    }

    /// The number of values behind a complete mean of a plot.
    fn repetitions(&self, plot: &Plot) -> usize {
        let pooled = self.experiment.design.pooled(&plot.factors(), &plot.only);
        let factor = self.experiment.factors.iter().find(|factor| Some(factor.name.as_str()) == pooled);
        factor.map_or(self.experiment.seeds.len(), |factor| factor.levels.len())
    }

    /// Name of a plot in messages.
    pub fn name_of(&self, at: usize) -> String {
        let title = self.experiment.plots[at].title.as_ref().map(|title| format!(", {title}"));
        format!("plot {}{}", at + 1, title.unwrap_or_default())
    }

    /// The comparisons of [`Report::write`], without its files.
    pub fn comparisons(&self) -> Result<Vec<Comparison>, Failure> {
        self.experiment.plots.iter().map(|plot| Ok(self.picture(plot)?.1)).collect()
    }

    /// Writes plots with their data, tables and the page. Returns the page's file, and the comparisons of each plot with
    /// its references.
    pub fn write(&self, has_scripts: bool) -> Result<(PathBuf, Vec<Comparison>), Failure> {
        let folder = self.store.folder();
        self.remove_earlier_files();
        let (mut pictures, mut comparisons) = (Vec::new(), Vec::new());
        for (at, plot) in self.experiment.plots.iter().enumerate() {
            let (chart, compared) = self.picture(plot)?;
            let picture = chart.draw();
            for warning in picture.warnings() {
                print_status(&format!("{}:{}: {warning}", self.experiment.path.display(), plot.line));
            }
            let svg = picture.svg();
            let write = |ending: &str, content: &[u8]| {
                self.store.write(&folder.join(format!("plot-{}.{ending}", at + 1)), content)
            };
            write("svg", svg.as_bytes())?;
            write("pdf", &picture.pdf())?;
            write("csv", &chart.csv())?;
            write("tidy.csv", &chart.tidy_csv())?;
            if has_scripts {
                write("py", chart.matplotlib().as_bytes())?;
            }
            pictures.push(svg);
            comparisons.push(compared);
        }
        for (name, text) in self.table_files()? {
            self.store.write(&folder.join(name), text.as_bytes())?;
        }
        self.store.write(&folder.join(verdicts::FILE), &self.comparison_json(&comparisons))?;
        self.store.write(&folder.join("runs.csv"), &self.runs_csv())?;
        match self.check_table() {
            Some(table) => {
                self.store.write(&folder.join(checks::FILE), table.print(Format::Csv).as_bytes())?
            }
            // An earlier version of the program may have had checks.
            None => drop(std::fs::remove_file(folder.join(checks::FILE))),
        }
        crate::store::tables::write_all(self.store, &self.records)?;
        let page = folder.join("report.html");
        self.store.write(&page, self.page(&pictures, &comparisons)?.as_bytes())?;
        Ok((page, comparisons))
    }

    /// Removes the files of plots and tables that the experiment no longer has, so that no paper includes old numbers.
    fn remove_earlier_files(&self) {
        let tables: Vec<String> =
            self.experiment.tables.iter().map(|table| format!("table-{}", table.name)).collect();
        for entry in std::fs::read_dir(self.store.folder()).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let plot = name.strip_prefix("plot-").and_then(|rest| rest.split_once('.'));
            let is_old_plot = plot.is_some_and(|(number, ending)| {
                PLOT_ENDINGS.contains(&ending)
                    && number.parse().is_ok_and(|number: usize| number > self.experiment.plots.len())
            });
            let table = name
                .strip_suffix(".tex")
                .or(name.strip_suffix(".csv"))
                .filter(|stem| stem.starts_with("table-"));
            if is_old_plot || table.is_some_and(|stem| tables.iter().all(|table| table != stem)) {
                // Another process may have removed it.
                let _ = std::fs::remove_file(entry.path());
            }
        }
    }

    /// A row for each run: levels, seed, status, hashes, seconds, metrics.
    fn runs_csv(&self) -> Vec<u8> {
        let factors = self.experiment.names();
        let figures = self.metric_names();
        let mut writer = csv::Writer::from_writer(Vec::new());
        let mut header = columns(&factors, &figures);
        header.extend(LAST_COLUMNS.map(str::to_owned));
        let guarded = |text: String| spreadsheet_text(&text);
        writer.write_record(header.into_iter().map(guarded)).expect("writing into memory does not fail");
        let is_complete = self.records.len() == self.planned.len();
        let spoiled = if is_complete { Vec::new() } else { self.store.spoiled(self.planned) };
        for record in self.records.iter().chain(&spoiled) {
            let text = |value: &Option<String>| value.clone().unwrap_or_default();
            let own = [
                record.id.clone(),
                record.seed.to_string(),
                record.status.to_string(),
                text(&record.reason),
                record.program.clone(),
                text(&record.recording),
                record.real_seconds.to_string(),
                text(&record.results),
                record.engine.name().to_owned(),
            ];
            let levels = factors.iter().map(|name| record.levels[*name].clone());
            let values =
                figures.iter().map(|name| record.figures.get(*name).map(f64::to_string).unwrap_or_default());
            let origin = [
                record.version.clone(),
                text(&record.machines),
                record.hosts.join("; "),
                record.troubles.join("; "),
                record.warnings_text(),
            ];
            // A metric is a number, even if it's `-inf`.
            writer
                .write_record(
                    own.into_iter().chain(levels).map(guarded).chain(values).chain(origin.map(guarded)),
                )
                .expect("writing into memory does not fail");
        }
        writer.into_inner().expect("writing into memory does not fail")
    }
}

/// The width of the terminal on standard output, or else the variable `COLUMNS`. A script that reads the output gets whole rows.
fn terminal_width() -> Option<usize> {
    let of_terminal =
        terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| usize::from(width.0));
    let of_variable = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    of_terminal.into_iter().chain(of_variable).find(|width| *width > 0)
}

/// Columns of `runs.csv` before the factors.
pub const FIXED_COLUMNS: [&str; 9] =
    ["id", "seed", "status", "reason", "program", "recording", "real_seconds", "results", "engine"];

/// Columns of `runs.csv` after the metrics. Their prefix leaves the plain names to factors and metrics.
pub const LAST_COLUMNS: [&str; 5] =
    ["run.release", "run.machines", "run.hosts", "run.trouble", "run.warnings"];

/// Names of the other columns of `runs.csv`. No two are the same: pandas would rename one, and other readers lose it. A factor keeps
/// its name before a metric, whose name gets `.mean`.
pub fn columns(factors: &[&str], figures: &BTreeSet<&str>) -> Vec<String> {
    let mut columns = FIXED_COLUMNS.map(str::to_owned).to_vec();
    // DuckDB does not distinguish letters by their case.
    let mut taken: BTreeSet<String> =
        FIXED_COLUMNS.into_iter().chain(LAST_COLUMNS).map(str::to_owned).collect();
    let names = factors.iter().map(|name| (name, ".level")).chain(figures.iter().map(|name| (name, ".mean")));
    for (name, ending) in names {
        let mut name = (*name).to_owned();
        while !taken.insert(name.to_ascii_lowercase()) {
            name += ending;
        }
        columns.push(name);
    }
    columns
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_column_has_the_name_of_another() {
        let figures = ["Latency", "hops", "latency", "messages", "messages.mean"].into();
        let columns = columns(&["latency", "messages", "id"], &figures);
        let names =
            ["latency", "messages", "id.level", "Latency.mean", "hops", "latency.mean.mean", "messages.mean"];
        assert_eq!(columns[9..16], names);
        let different: BTreeSet<String> = columns.iter().map(|column| column.to_lowercase()).collect();
        assert_eq!(different.len(), columns.len());
    }
}
