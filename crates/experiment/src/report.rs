//! The report of an experiment: a table for the terminal, plots, and one page that holds all of it.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;

use splay_chart::number;
use splay_engines::failure::Failure;
use splay_engines::shipped;
use splay_model::similarity::most_similar;
use splay_plot::svg::escape;

use crate::figures::{self, Estimate};
use crate::file::Experiment;
use crate::plan::PlannedRun;
use crate::plot::{Plot, PlotKind};
use crate::reference::Compared;
use crate::store::{RunRecord, Store};
use crate::table::Rows;
use crate::tables;

/// Results of all finished runs.
pub struct Report<'a> {
    pub experiment: &'a Experiment,
    pub store: &'a Store,
    /// Whole runs, failed ones among them.
    pub records: Vec<RunRecord>,
    /// Runs that the experiment asks for.
    pub planned: &'a [PlannedRun],
    /// Figures that the user defines, but that are no number in some run.
    pub undefined: BTreeSet<String>,
}

impl Report<'_> {
    /// Every figure that some run has.
    pub fn figure_names(&self) -> BTreeSet<&str> {
        self.records.iter().flat_map(|record| record.figures.keys().map(String::as_str)).collect()
    }

    /// Plots of something that no run has: the line of each, and what is wrong. `who` begins the message: "no run measures".
    pub fn unmeasured(&self, who: &str) -> Vec<(usize, String)> {
        let succeeded = || self.records.iter().filter(|record| record.succeeded());
        let Some(first) = succeeded().next() else { return Vec::new() };
        let counters = figures::counters(&self.store.run(&first.id));
        let figures = self.figure_names();
        let mut wrong = Vec::new();
        let measures: Vec<&str> = figures.iter().filter_map(|name| name.strip_suffix(".count")).collect();
        for plot in &self.experiment.plots {
            let (name, known): (&str, Vec<&str>) = match &plot.kind {
                PlotKind::Figure { y, .. } => (y, figures.iter().copied().collect()),
                PlotKind::Time { y, .. } => {
                    (y, counters.keys().map(String::as_str).chain(measures.iter().copied()).collect())
                }
                PlotKind::Key { measure }
                | PlotKind::Distribution { measure }
                | PlotKind::Histogram { measure, .. } => (measure, measures.clone()),
            };
            if !known.contains(&name) && figures.contains(name) {
                wrong.push((
                    plot.line,
                    format!("`{name}` is one figure for each run, and this plot needs samples or a counter"),
                ));
            } else if !known.contains(&name) && !self.undefined.contains(name) {
                let near = most_similar(name, known.iter().copied());
                let hint = near.map(|near| format!("; did you mean `{near}`?")).unwrap_or_default();
                let known = if known.is_empty() { "nothing".to_owned() } else { known.join(", ") };
                wrong.push((plot.line, format!("{who} `{name}`{hint} (there is {known})")));
            }
        }
        wrong
    }

    /// Factors with several levels.
    pub fn varied(&self) -> Vec<&str> {
        let factors = self.experiment.factors.iter().filter(|factor| factor.levels.len() > 1);
        factors.map(|factor| factor.name.as_str()).collect()
    }

    /// Figures that the plots show; without plots, the mean of each measure and the counters.
    pub fn shown_figures(&self) -> Vec<&str> {
        let mut shown: Vec<&str> = Vec::new();
        for plot in &self.experiment.plots {
            let name = match &plot.kind {
                PlotKind::Figure { y, .. } => y,
                PlotKind::Key { measure }
                | PlotKind::Distribution { measure }
                | PlotKind::Histogram { measure, .. } => measure,
                PlotKind::Time { .. } => continue,
            };
            if !shown.contains(&name.as_str()) {
                shown.push(name);
            }
        }
        if shown.is_empty() {
            shown = self.figure_names().into_iter().filter(|name| !name.contains('.')).collect();
        }
        shown
    }

    /// A row for each combination: its levels, its runs, and the figures that the plots show.
    pub fn table(&self) -> Rows {
        let (varied, shown) = (self.varied(), self.shown_figures());
        let mut heading: Vec<String> = varied.iter().map(|name| (*name).to_owned()).collect();
        heading.extend(["runs", "failed"].map(str::to_owned));
        heading.extend(shown.iter().map(|name| (*name).to_owned()));
        let mut rows = vec![heading];
        let mut seen = BTreeSet::new();
        for run in self.planned {
            let levels: Vec<&str> = varied.iter().map(|name| run.levels[*name].as_str()).collect();
            if !seen.insert(levels.clone()) {
                continue;
            }
            let same = |record: &&RunRecord| {
                varied.iter().zip(&levels).all(|(name, level)| record.levels[*name] == *level)
            };
            let records: Vec<&RunRecord> = self.records.iter().filter(same).collect();
            let good: Vec<&&RunRecord> = records.iter().filter(|record| record.succeeded()).collect();
            let mut row: Vec<String> = levels.iter().map(|level| (*level).to_owned()).collect();
            row.push(good.len().to_string());
            row.push((records.len() - good.len()).to_string());
            row.extend(shown.iter().map(|name| {
                let values: Vec<f64> =
                    good.iter().filter_map(|record| record.figures.get(*name).copied()).collect();
                Estimate::of(&values).map_or("-".to_owned(), |estimate| estimate.to_string())
            }));
            rows.push(row);
        }
        rows
    }

    /// A row for each value of a reference with the own one. The difference is marked if it is too large.
    pub fn comparison(&self, plot: &Plot, compared: &[Compared]) -> Rows {
        let [panel, line] = [&plot.panels, &plot.by].map(|factor| factor.clone().unwrap_or_default());
        let x = match &plot.kind {
            PlotKind::Figure { x, .. } => x,
            PlotKind::Time { .. } => "seconds",
            PlotKind::Key { .. } => "key",
            PlotKind::Distribution { measure } | PlotKind::Histogram { measure, .. } => measure,
        };
        let row = |one: &Compared| {
            let own = one.own.map_or("-".to_owned(), number);
            let far = if one.is_near { "" } else { " !" };
            [one.panel.clone(), one.line.clone(), one.x.clone(), number(one.reference), own + far]
        };
        let heading = [panel.clone(), line.clone(), x.to_owned(), "reference".to_owned(), "here".to_owned()];
        let has = [!panel.is_empty(), !line.is_empty(), true, true, true];
        let kept =
            |cells: [String; 5]| cells.into_iter().zip(has).filter_map(|(cell, has)| has.then_some(cell));
        std::iter::once(heading).chain(compared.iter().map(row)).map(|cells| kept(cells).collect()).collect()
    }

    /// Name of a plot in messages.
    pub fn name_of(&self, at: usize) -> String {
        let title = self.experiment.plots[at].title.as_ref().map(|title| format!(", {title}"));
        format!("plot {}{}", at + 1, title.unwrap_or_default())
    }

    /// Writes plots with their data, `runs.csv` and the page. Returns the page's file, and the comparisons of each plot
    /// with its references.
    pub fn write(&self) -> Result<(PathBuf, Vec<Vec<Compared>>), Failure> {
        let folder = self.store.folder();
        let (mut pictures, mut comparisons) = (Vec::new(), Vec::new());
        for (at, plot) in self.experiment.plots.iter().enumerate() {
            let (chart, compared) = self.picture(plot)?;
            let svg = chart.svg();
            self.store.write(&folder.join(format!("plot-{}.svg", at + 1)), svg.as_bytes())?;
            self.store.write(&folder.join(format!("plot-{}.pdf", at + 1)), &chart.pdf())?;
            self.store.write(&folder.join(format!("plot-{}.csv", at + 1)), &chart.csv())?;
            pictures.push(svg);
            comparisons.push(compared);
        }
        self.store.write(&folder.join("runs.csv"), &self.runs_csv())?;
        tables::write_all(self.store, &self.records)?;
        let page = folder.join("report.html");
        self.store.write(&page, self.page(&pictures, &comparisons).as_bytes())?;
        Ok((page, comparisons))
    }

    /// A row for each run: levels, seed, status, hashes, seconds, figures.
    fn runs_csv(&self) -> Vec<u8> {
        let factors = self.experiment.names();
        let figures = self.figure_names();
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(columns(&factors, &figures)).expect("writing into memory does not fail");
        for record in &self.records {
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
            ];
            let levels = factors.iter().map(|name| record.levels[*name].clone());
            let values =
                figures.iter().map(|name| record.figures.get(*name).map(f64::to_string).unwrap_or_default());
            writer
                .write_record(own.into_iter().chain(levels).chain(values))
                .expect("writing into memory does not fail");
        }
        writer.into_inner().expect("writing into memory does not fail")
    }

    /// Plots that show a figure of the engine while the program measures something of the same name.
    pub fn ambiguous(&self) -> Vec<(usize, String)> {
        let names = self.figure_names();
        let ambiguous = self.experiment.plots.iter().filter_map(|plot| {
            let PlotKind::Figure { y, .. } = &plot.kind else { return None };
            let is_both =
                figures::OF_ENGINE.contains(&y.as_str()) && names.contains(format!("{y}.count").as_str());
            let message = format!("`{y}` is the figure of the engine; that of the program is `{y}.mean`");
            is_both.then_some((plot.line, message))
        });
        ambiguous.collect()
    }

    /// The rows of the table in HTML.
    pub fn table_rows(&self) -> String {
        rows_in_html(&self.table())
    }

    fn page(&self, pictures: &[String], comparisons: &[Vec<Compared>]) -> String {
        let name = self.experiment.title.clone().unwrap_or_else(|| self.store.name());
        let mut page = format!(
            "<!DOCTYPE html>\n<html lang=\"en\"><meta charset=\"utf-8\"><title>{}</title>\n{STYLE}\n<h1>{}</h1>\n",
            escape(&name),
            escape(&name)
        );
        let failed: Vec<&RunRecord> = self.records.iter().filter(|record| !record.succeeded()).collect();
        // Writing into memory does not fail.
        let _ = writeln!(
            page,
            "<p>{} of {} runs, {} failed. Means over the seeds with their 95 % confidence intervals.</p>",
            self.records.len(),
            self.planned.len(),
            failed.len()
        );
        for (at, picture) in pictures.iter().enumerate() {
            let _ = writeln!(page, "<figure>{picture}</figure>");
            if !comparisons[at].is_empty() {
                let rows = self.comparison(&self.experiment.plots[at], &comparisons[at]);
                let _ = writeln!(page, "<table>\n{}</table>", rows_in_html(&rows));
            }
        }
        let _ = write!(page, "<table>\n{}", self.table_rows());
        page += "</table>\n<h2>What ran</h2>\n<dl>\n";
        let versions: BTreeSet<&str> = self.records.iter().map(|record| record.version.as_str()).collect();
        let programs: BTreeSet<&str> = self.records.iter().map(|record| record.program.as_str()).collect();
        let seconds: f64 = self.records.iter().map(|record| record.real_seconds).sum();
        for (term, text) in [
            (
                "program",
                self.experiment.apps().into_iter().map(shipped::describe).collect::<Vec<_>>().join(", "),
            ),
            (
                "SHA-256 of the program and the files that it requires",
                programs.into_iter().collect::<Vec<_>>().join(", "),
            ),
            ("splay", versions.into_iter().collect::<Vec<_>>().join(", ")),
            ("machine", machine()),
            ("time of all runs", format!("{} s", number(seconds))),
        ] {
            let _ = writeln!(page, "<dt>{term}</dt><dd>{}</dd>", escape(&text));
        }
        page += "</dl>\n";
        for (title, records) in [("Failed runs", failed), ("All runs", self.records.iter().collect())] {
            if records.is_empty() {
                continue;
            }
            let _ = writeln!(page, "<details><summary>{title}: {} commands</summary><pre>", records.len());
            for record in records {
                let reason =
                    record.reason.as_ref().map(|reason| format!("   # {reason}")).unwrap_or_default();
                let _ = writeln!(page, "{}{}", escape(&quoted(&record.command)), escape(&reason));
            }
            page += "</pre></details>\n";
        }
        page
    }
}

/// Columns of `runs.csv` before the factors.
pub const FIXED_COLUMNS: [&str; 8] =
    ["id", "seed", "status", "reason", "program", "recording", "real_seconds", "results"];

/// Names of all columns of `runs.csv`. No two are the same: pandas would rename one, and other readers lose it. A factor keeps
/// its name before a figure, whose name gets `.mean`.
pub fn columns(factors: &[&str], figures: &BTreeSet<&str>) -> Vec<String> {
    let mut columns = FIXED_COLUMNS.map(str::to_owned).to_vec();
    let names = factors.iter().map(|name| (name, ".level")).chain(figures.iter().map(|name| (name, ".mean")));
    for (name, ending) in names {
        let mut name = (*name).to_owned();
        // DuckDB does not distinguish letters by their case.
        while columns.iter().any(|column| column.eq_ignore_ascii_case(&name)) {
            name += ending;
        }
        columns.push(name);
    }
    columns
}

const STYLE: &str = "<style>
body { font: 16px/1.5 sans-serif; color: #222; max-width: 60rem; margin: 2rem auto; padding: 0 1rem }
figure { margin: 1.5rem 0 } svg { max-width: 100%; height: auto }
table { border-collapse: collapse } th, td { padding: .25rem .75rem; text-align: right; border-bottom: 1px solid #ddd }
dt { color: #666 } dd { margin: 0 0 .5rem; overflow-wrap: anywhere } pre { overflow-x: auto }
</style>";

/// Words as a shell takes them.
pub fn quoted(words: &[String]) -> String {
    let plain = |word: &str| {
        !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_=./:,%+@".contains(c))
    };
    let quote =
        |word: &String| if plain(word) { word.clone() } else { format!("'{}'", word.replace('\'', r"'\''")) };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}

/// Processor and system of this machine.
fn machine() -> String {
    let processors = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": ").map(|(_, name)| name));
    let cores = splay_engines::pool::cores();
    let system = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    format!("{}, {cores} cores, Linux {}", model.unwrap_or("unknown processor"), system.trim())
}

/// Rows of a table in HTML.
fn rows_in_html(rows: &Rows) -> String {
    let row = |(at, row): (usize, &Vec<String>)| {
        let cell = if at == 0 { "th" } else { "td" };
        let cells: String = row.iter().map(|text| format!("<{cell}>{}</{cell}>", escape(text))).collect();
        format!("<tr>{cells}</tr>\n")
    };
    rows.iter().enumerate().map(row).collect()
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
        assert_eq!(columns[8..15], names);
        let different: BTreeSet<String> = columns.iter().map(|column| column.to_lowercase()).collect();
        assert_eq!(different.len(), columns.len());
    }
}
