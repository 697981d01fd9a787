//! The tables of means: the summary of all combinations, and those that the file describes for a paper.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_chart::number;
use splay_common::failure::Failure;
use splay_reporters::measures::OF_SUCCESSES;

use super::Report;
use super::headings::Heading;
use super::sites::SiteRequest;
use crate::file::decimal::product;
use crate::file::design::Combination;
use crate::file::plot::PlotKind;
use crate::file::table_spec::TableSpec;
use crate::metrics;
use crate::metrics::interval::{Cell, Estimate};
use crate::metrics::row::RunRecord;
use crate::report::table::{Format, MISSING, Table};

/// A column is scaled if all of its means are at least this large, or if all are below [`SMALL`]. The numbers between them have no
/// long runs of zeros.
const LARGE: f64 = 1e6;
const SMALL: f64 = 1e-3;

/// A table before it is formatted.
struct Means {
    factors: Vec<Heading>,
    /// Headers of the numbers of runs.
    counts: &'static [&'static str],
    /// Headings of the levels that each have a column for every metric; none without `across`.
    groups: Vec<String>,
    metrics: Vec<Heading>,
    rows: Vec<Row>,
}

/// The way in which a table writes a mean.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Notation {
    /// `0.0236 ± 0.0025`, for a paper.
    Rounded,
    /// `0.02363 ± 0.002543`.
    Detailed,
    /// Three columns with all digits.
    Apart,
}

struct Row {
    levels: Vec<String>,
    /// The first is the n of all means that show none of their own.
    counts: Vec<usize>,
    /// By group, then by metric.
    means: Vec<Cell>,
}

/// Runs by their levels of some factors.
type Cells<'a> = BTreeMap<Vec<&'a str>, Vec<&'a RunRecord>>;

fn levels_of<'a>(levels: &'a Combination, factors: &[&str]) -> Vec<&'a str> {
    factors.iter().map(|factor| levels[*factor].as_str()).collect()
}

fn cells<'a>(records: impl Iterator<Item = &'a RunRecord>, factors: &[&str]) -> Cells<'a> {
    let mut cells = Cells::new();
    for record in records {
        cells.entry(levels_of(&record.levels, factors)).or_default().push(record);
    }
    cells
}

fn mean(cells: &Cells<'_>, levels: &[&str], metric: &str, pooled: Option<&str>) -> Cell {
    cells.get(levels).map_or(Cell::Empty, |runs| Cell::of(pooled, runs, metric))
}

/// What follows a metric's name if its means leave out unsuccessful requests. Scripts rely on the names in CSV.
fn ending(cells: &Cells<'_>, metric: &str, format: Format) -> &'static str {
    let mut runs = cells.values().flatten().filter(|run| run.succeeded());
    if !format.is_csv() && runs.any(|run| run.has_mean_of_successes(metric)) { OF_SUCCESSES } else { "" }
}

impl Report<'_> {
    /// A row for each combination: its levels, its runs, and the metrics that the plots show, under the names of `runs.csv`.
    pub fn summary(&self, format: Format) -> Result<Table, Failure> {
        let (experiment, factors) = (self.experiment, self.varied());
        let all = cells(self.records.iter(), &factors);
        let mut seen = BTreeSet::new();
        let planned = self.planned.iter().map(|run| levels_of(&run.levels, &factors));
        let combinations: Vec<Vec<&str>> = planned.filter(|levels| seen.insert(levels.clone())).collect();
        let row = |levels: &Vec<&str>| {
            let runs = all.get(levels).map_or(&[][..], Vec::as_slice);
            let succeeded = runs.iter().filter(|record| record.succeeded()).count();
            let levels = levels.iter().map(|level| (*level).to_owned()).collect();
            Row { levels, counts: vec![succeeded, runs.len() - succeeded], means: Vec::new() }
        };
        let mut rows: Vec<Row> = combinations.iter().map(row).collect();
        let (mut metrics, mut columns) = (Vec::new(), Vec::new());
        for (warm_up, names) in self.metrics_by_warm_up() {
            let report = self.after(Some(warm_up))?;
            let mut note = String::new();
            if warm_up != experiment.warm_up {
                note = format!(" after {} s", number(warm_up.as_secs_f64()));
            }
            let runs = &cells(report.records.iter(), &factors);
            for name in names {
                metrics.push(Heading::plain(&format!("{name}{}{note}", ending(runs, name, format))));
                columns.push(name);
                for (row, levels) in rows.iter_mut().zip(&combinations) {
                    row.means.push(mean(runs, levels, name, experiment.design.repetitions.as_deref()));
                }
            }
        }
        let factors = factors.iter().map(|name| Heading::plain(name)).collect();
        let notation = match format {
            Format::Text | Format::Csv => Notation::Detailed,
            Format::Markdown | Format::Latex => Notation::Rounded,
            Format::Tidy => Notation::Apart,
        };
        let mut means = Means { factors, counts: &["runs", "failed"], groups: Vec::new(), metrics, rows };
        self.add_prefixes(&mut means, &columns, format, notation);
        Ok(means.table(notation))
    }

    /// Scales the columns whose numbers would be hard to read. CSV is for scripts, and keeps the numbers as they are.
    fn add_prefixes(&self, means: &mut Means, columns: &[&str], format: Format, notation: Notation) {
        if format.is_csv() {
            return;
        }
        let names = self.metric_names();
        for (at, (heading, name)) in means.metrics.iter_mut().zip(columns).enumerate() {
            let cells = means.rows.iter().flat_map(|row| row.means.iter().skip(at).step_by(columns.len()));
            let sizes = cells
                .filter_map(Cell::estimate)
                .map(|cell| cell.mean.abs())
                .filter(|size| *size > 0.0 && size.is_finite());
            let (Some(smallest), Some(largest)) = (sizes.clone().reduce(f64::min), sizes.reduce(f64::max))
            else {
                continue;
            };
            let is_large = smallest * heading.times >= LARGE;
            let is_small = largest < SMALL && notation == Notation::Rounded;
            if is_large || format != Format::Text {
                heading.add_prefix(metrics::unit_of(name, &names), smallest);
            }
            // A factor that the user has chosen stays.
            if heading.times == 1.0 && is_large {
                heading.add_power(smallest);
            } else if heading.times == 1.0 && is_small {
                heading.add_power(largest);
            }
        }
    }

    /// The metrics of the summary, with the warm-up after which the plots show them.
    fn metrics_by_warm_up(&self) -> BTreeMap<Duration, Vec<&str>> {
        let mut metrics: BTreeMap<Duration, Vec<&str>> = BTreeMap::new();
        let of_file = self.experiment.warm_up;
        for name in self.shown_metrics() {
            let plots =
                self.experiment.plots.iter().filter(|plot| !matches!(plot.kind, PlotKind::Time { .. }));
            let showing = plots.filter(|plot| plot.measured().contains(&name));
            let mut warm_ups: BTreeSet<Duration> =
                showing.map(|plot| plot.warm_up.unwrap_or(of_file)).collect();
            if warm_ups.is_empty() {
                warm_ups.insert(of_file);
            }
            for warm_up in warm_ups {
                metrics.entry(warm_up).or_default().push(name);
            }
        }
        metrics
    }

    /// A table that the file describes.
    pub fn paper_table(&self, spec: &TableSpec, format: Format) -> Result<Table, Failure> {
        let whole = self.after(spec.warm_up)?;
        Ok(match SiteRequest::of_table(self.experiment, spec) {
            Some(request) => whole.by_site(&request)?.report(&whole).table_of(spec, format),
            None => whole.table_of(spec, format),
        })
    }

    /// The report has the table's warm-up.
    fn table_of(&self, spec: &TableSpec, format: Format) -> Table {
        let is_selected = |levels: &Combination| spec.only.iter().all(|(name, level)| levels[name] == *level);
        let [down, across] = [&spec.rows[..], spec.across.as_slice()]
            .map(|names| Vec::from_iter(names.iter().map(String::as_str)));
        let runs =
            cells(self.records.iter().filter(|run| is_selected(&run.levels)), &[&down[..], &across].concat());
        let planned: Vec<&Combination> =
            self.planned.iter().map(|run| &run.levels).filter(|levels| is_selected(levels)).collect();
        let groups = self.in_order_of_axes(&planned, &across);
        let pooled = self.experiment.design.pooled(&[&down[..], &across].concat(), &spec.only);
        let row = |levels: Vec<&str>| {
            let of_group = |group: &Vec<&str>| {
                let cell = [&levels[..], group].concat();
                spec.columns.iter().map(|metric| mean(&runs, &cell, metric, pooled)).collect::<Vec<_>>()
            };
            let means: Vec<Cell> = groups.iter().flat_map(of_group).collect();
            let with_value = |cell: &Cell| match cell {
                Cell::Incomplete(shortfall) => shortfall.with_value(),
                Cell::Mean(_) | Cell::Empty => 0,
            };
            let of_means = means.iter().filter_map(Cell::estimate).map(|mean| mean.n).max();
            let most_runs = of_means.or(means.iter().map(with_value).max()).unwrap_or(0);
            Row { levels: levels.into_iter().map(str::to_owned).collect(), counts: vec![most_runs], means }
        };
        let of_factor = |name: &&str| {
            // The label of a metric is not that of a factor with its name.
            let own = spec.labels.get(*name).filter(|_| !spec.columns.iter().any(|metric| metric == name));
            Heading::of(name, own, "")
        };
        let of_metric = |name: &String| Heading::of(name, spec.labels.get(name), ending(&runs, name, format));
        let above = across.first().map(of_factor);
        let mut means = Means {
            factors: down.iter().map(of_factor).collect(),
            // CSV has an n for each mean.
            counts: if format.is_csv() { &[] } else { &["n"] },
            groups: above
                .iter()
                .flat_map(|factor| groups.iter().map(|group| factor.level_above(group[0])))
                .collect(),
            metrics: spec.columns.iter().map(of_metric).collect(),
            rows: self.in_order_of_axes(&planned, &down).into_iter().map(row).collect(),
        };
        let notation = if format.is_csv() { Notation::Apart } else { Notation::Rounded };
        self.add_prefixes(
            &mut means,
            &Vec::from_iter(spec.columns.iter().map(String::as_str)),
            format,
            notation,
        );
        means.table(notation)
    }

    /// The different levels of these factors: quantities ascending, names in the order of the file.
    fn in_order_of_axes<'a>(&self, planned: &[&'a Combination], factors: &[&str]) -> Vec<Vec<&'a str>> {
        let of_factor = |factor: &&str| {
            let levels = self.experiment.levels(factor).clone();
            if levels.unit().is_some() { levels.sorted() } else { levels }
        };
        let axes: Vec<_> = factors.iter().map(of_factor).collect();
        let different: BTreeSet<Vec<&str>> =
            planned.iter().map(|levels| levels_of(levels, factors)).collect();
        let mut ordered = Vec::from_iter(different);
        ordered.sort_by_cached_key(|levels| {
            Vec::from_iter(axes.iter().zip(levels).map(|(axis, level)| axis.index(level)))
        });
        ordered
    }

    /// The names and contents of the files of the tables for a paper.
    pub fn table_files(&self) -> Result<Vec<(String, String)>, Failure> {
        let mut files = Vec::new();
        for spec in &self.experiment.tables {
            for (format, ending) in [(Format::Latex, "tex"), (Format::Csv, "csv")] {
                files.push((
                    format!("table-{}.{ending}", spec.name),
                    self.paper_table(spec, format)?.print(format),
                ));
            }
        }
        Ok(files)
    }
}

impl Means {
    fn table(&self, notation: Notation) -> Table {
        let factors = self.factors.iter().map(|factor| factor.text.clone());
        let mut header: Vec<String> = factors.collect();
        for count in self.counts {
            let mut name = (*count).to_owned();
            while header.iter().any(|earlier| earlier.eq_ignore_ascii_case(&name)) {
                name += "_";
            }
            header.push(name);
        }
        let metrics = || self.metrics.iter().map(|metric| metric.text.clone());
        let mut groups = vec![(String::new(), header.len())];
        match (&self.groups[..], &self.metrics[..]) {
            // CSV with all digits gets its unique names below.
            ([], _) if notation == Notation::Apart => header.extend(metrics()),
            ([], _) => {
                let mut taken: BTreeSet<String> =
                    header.iter().map(|name| name.to_ascii_lowercase()).collect();
                for mut name in metrics() {
                    while !taken.insert(name.to_ascii_lowercase()) {
                        name += ".mean";
                    }
                    header.push(name);
                }
            }
            // The heading of a single metric stands above all levels.
            (levels, [metric]) => {
                groups.push((metric.text.clone(), levels.len()));
                header.extend(levels.iter().cloned());
            }
            (levels, _) => {
                groups.extend(levels.iter().map(|level| (level.clone(), self.metrics.len())));
                header.extend(levels.iter().flat_map(|_| metrics()));
            }
        }
        groups.retain(|(_, span)| *span > 0 && !self.groups.is_empty());
        let mut table = Table { groups, rows: vec![header] };
        if notation == Notation::Apart {
            let names = table.with_one_header().remove(0);
            table = Table::from(vec![csv_header(
                names,
                self.factors.len() + self.counts.len(),
                self.has_lacks(),
            )]);
        }
        let has_lacks = self.has_lacks();
        table.rows.extend(self.rows.iter().map(|row| self.cells(row, notation, has_lacks)));
        table
    }

    fn has_lacks(&self) -> bool {
        self.rows.iter().flat_map(|row| &row.means).any(|cell| matches!(cell, Cell::Incomplete(_)))
    }

    fn cells(&self, row: &Row, notation: Notation, has_lacks: bool) -> Vec<String> {
        let levels = self.factors.iter().zip(&row.levels).map(|(factor, level)| factor.level(level));
        let counts = row.counts.iter().take(self.counts.len()).map(usize::to_string);
        let mut cells: Vec<String> = levels.chain(counts).collect();
        for (cell, Heading { times, .. }) in row.means.iter().zip(self.metrics.iter().cycle()) {
            let scaled = cell.estimate().map(|one| Estimate {
                mean: product(one.mean, *times),
                margin: one.margin.map(|margin| margin * times),
                ..one
            });
            let shortfall = if let Cell::Incomplete(shortfall) = cell { Some(shortfall) } else { None };
            let text = |mean: Estimate| {
                if notation == Notation::Detailed { mean.in_detail() } else { mean.to_string() }
            };
            match (notation, scaled) {
                (Notation::Apart, None) => {
                    let n = shortfall.map_or(0, |shortfall| shortfall.with_value());
                    cells.extend([String::new(), String::new(), n.to_string()]);
                }
                (Notation::Apart, Some(Estimate { mean, margin, n, .. })) => {
                    let margin = margin.map(|margin| margin.to_string()).unwrap_or_default();
                    cells.extend([mean.to_string(), margin, n.to_string()]);
                }
                (_, None) => cells.push(shortfall.map_or(MISSING.to_owned(), ToString::to_string)),
                (_, Some(mean)) if mean.n == row.counts[0] => cells.push(text(mean)),
                (_, Some(mean)) => cells.push(format!("{} (n = {})", text(mean), mean.n)),
            }
            if notation == Notation::Apart && has_lacks {
                cells.push(shortfall.map(ToString::to_string).unwrap_or_default());
            }
        }
        cells
    }
}

/// Gives each mean, from the column `first_mean` on, more columns for its margin, its n and perhaps what it lacks. No two names are
/// the same.
fn csv_header(names: Vec<String>, first_mean: usize, has_lacks: bool) -> Vec<String> {
    let (mut header, mut taken) = (Vec::new(), BTreeSet::new());
    for (at, mut name) in names.into_iter().enumerate() {
        let is_mean = at >= first_mean;
        let endings =
            &["", ".margin", ".n", ".lacks"][..if is_mean { 3 + usize::from(has_lacks) } else { 1 }];
        while endings.iter().any(|ending| taken.contains(&format!("{name}{ending}").to_ascii_lowercase())) {
            name += if is_mean { ".mean" } else { "_" };
        }
        for column in endings.iter().map(|ending| format!("{name}{ending}")) {
            taken.insert(column.to_ascii_lowercase());
            header.push(column);
        }
    }
    header
}
