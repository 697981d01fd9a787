//! The runs that a plot shows, divided into panels and lines, and their samples.

use std::cell::RefCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use splay_common::failure::Failure;

use super::Report;
use super::x_axis::XAxis;
use crate::file::design::Combination;
use crate::file::level::{Level, Levels};
use crate::file::metric::{Reach, seconds_after};
use crate::file::plot::{Plot, PlotKind, PlotStyle};
use crate::metrics::propagation::Propagation;
use crate::metrics::row::RunRecord;
use crate::metrics::samples::Sample;
use crate::metrics::{self, Series};

/// The data of a plot.
pub struct View<'a> {
    pub report: &'a Report<'a>,
    pub plot: &'a Plot,
    pub warm_up: Duration,
    /// The levels of the runs that the plot asks for, finished or not.
    pub planned: BTreeSet<&'a Combination>,
    /// The runs among them that have succeeded.
    pub records: Vec<&'a RunRecord>,
    failed: Vec<&'a RunRecord>,
    /// The meaning of `y` over time and over keys. `None`: no run has it.
    pub series: Option<Series<'a>>,
    pub x_axis: XAxis,
    /// The factor whose levels are the repetitions behind each mean. `None`: the seeds are.
    pub pooled: Option<&'a str>,
    /// By run and measure. Each site asks for its own samples, and not every run stays in the report's cache.
    by_site: RefCell<BTreeMap<(String, String), SamplesBySite>>,
}

/// The samples of the whole run are at the site `None`.
type SamplesBySite = BTreeMap<Option<String>, Rc<[Sample]>>;

/// The level of a factor; empty for a plot without that factor.
pub fn level_in<'a>(levels: &'a Combination, factor: &Option<String>) -> &'a str {
    factor.as_ref().map_or("", |name| &levels[name])
}

impl<'a> View<'a> {
    /// The report has the plot's warm-up.
    pub fn new(report: &'a Report<'a>, plot: &'a Plot) -> Result<View<'a>, Failure> {
        let is_selected = |levels: &Combination| plot.only.iter().all(|(name, level)| levels[name] == *level);
        let selected = report.records.iter().filter(|run| is_selected(&run.levels));
        let (records, failed) = selected.partition(|run| run.succeeded());
        let mut view = View {
            report,
            plot,
            warm_up: report.warm_up,
            planned: report
                .planned
                .iter()
                .map(|run| &run.levels)
                .filter(|levels| is_selected(levels))
                .collect(),
            records,
            failed,
            series: Series::named(plot.columns()[1], &metrics::measures_in(&report.metric_names())),
            x_axis: XAxis::of_values(&plot.x),
            pooled: report.experiment.design.pooled(&plot.factors(), &plot.only),
            by_site: RefCell::default(),
        };
        match &plot.kind {
            PlotKind::Metric { x, .. } => view.x_axis = view.axis_of_factor(x),
            PlotKind::Key { .. } => view.x_axis = XAxis::of_levels(&view.keys()?, |_| true, &plot.x),
            PlotKind::Time { .. } if plot.against.is_some() => {}
            PlotKind::Time { .. } => view.x_axis = XAxis::of_time(&plot.x),
            PlotKind::Versus { .. } | PlotKind::Distribution { .. } | PlotKind::Histogram { .. } => {}
        }
        Ok(view)
    }

    pub fn axis_of_factor(&self, factor: &str) -> XAxis {
        let planned: BTreeSet<&str> = self.planned.iter().map(|levels| levels[factor].as_str()).collect();
        let is_planned = |level: &Level| planned.contains(level.text());
        let levels = self.report.experiment.levels(factor);
        match self.plot.style {
            Some(PlotStyle::Box | PlotStyle::HeatMap) => XAxis::of_categories(levels, is_planned),
            _ => XAxis::of_levels(levels, is_planned, &self.plot.x),
        }
    }

    /// The keys of the samples of all runs.
    fn keys(&self) -> Result<Levels, Failure> {
        let Some(Series::Samples(measure, statistic)) = self.series else { return Ok(Levels::default()) };
        let mut keys = BTreeSet::new();
        for record in &self.records {
            let samples = self.samples(record, measure)?;
            keys.extend(
                samples.iter().filter(|sample| sample.counts_for(statistic)).map(|sample| sample.key.clone()),
            );
        }
        Ok(Levels::parse(&keys.iter().map(|key| &**key).collect::<Vec<_>>()).sorted())
    }

    /// The names of the panels of the planned runs, in the order of the file.
    pub fn planned_panels(&self) -> Vec<&'a str> {
        let Some(name) = &self.plot.panels else { return vec![""] };
        let is_planned = |level: &&str| self.planned.iter().any(|levels| levels[name] == *level);
        self.report.experiment.levels(name).iter().map(Level::text).filter(is_planned).collect()
    }

    /// The same for the lines of a panel.
    pub fn planned_lines(&self, panel: &str) -> Vec<String> {
        if self.plot.by.is_empty() {
            return vec![String::new()];
        }
        let ranks = |levels: &Combination| -> Vec<_> {
            let rank = |name: &String| self.report.experiment.levels(name).index(&levels[name]);
            self.plot.by.iter().map(rank).collect()
        };
        let own = self.planned.iter().filter(|levels| level_in(levels, &self.plot.panels) == panel);
        let lines: BTreeSet<_> = own.map(|levels| (ranks(levels), self.plot.line_of(levels))).collect();
        lines.into_iter().map(|(_, name)| name).collect()
    }

    /// The runs of each line of a panel, including those that failed.
    pub fn records_by_line(&self, panel: &str) -> BTreeMap<String, Vec<&'a RunRecord>> {
        let mut lines: BTreeMap<String, Vec<&RunRecord>> = BTreeMap::new();
        for record in self.records.iter().chain(&self.failed) {
            if level_in(&record.levels, &self.plot.panels) == panel {
                lines.entry(self.plot.line_of(&record.levels)).or_default().push(record);
            }
        }
        lines
    }

    /// The samples of a measure in a run, after the warm-up.
    pub fn samples(&self, record: &RunRecord, measure: &str) -> Result<Rc<[Sample]>, Failure> {
        if record.site.is_none() {
            return Ok(self
                .samples_after(record, measure, self.warm_up, false)?
                .remove(&None)
                .unwrap_or_default());
        }
        let key = (record.id.clone(), measure.to_owned());
        let mut by_site = self.by_site.borrow_mut();
        let of_run = match by_site.entry(key) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(self.samples_after(record, measure, self.warm_up, true)?),
        };
        Ok(of_run.get(&record.site).cloned().unwrap_or_default())
    }

    /// The same for each site or else for the whole run, even if the record is that of a site.
    pub fn samples_after(
        &self,
        record: &RunRecord,
        measure: &str,
        warm_up: Duration,
        by_site: bool,
    ) -> Result<SamplesBySite, Failure> {
        let samples = self.report.samples_of(record)?;
        if Reach::split(measure).is_some() {
            let (folder, within) = (self.report.store.run(&record.id), self.report.experiment.reach_within);
            let propagation = Propagation::read(&folder, record, &samples.all, within)?;
            if propagation.is_derived(measure) {
                let sites =
                    if by_site { propagation.sites().into_iter().map(Some).collect() } else { vec![None] };
                let of_site = |site: Option<&str>| {
                    Some((site.map(str::to_owned), propagation.evaluated(measure, site, warm_up)?.into()))
                };
                return Ok(sites.into_iter().filter_map(of_site).collect());
            }
        }
        let all = samples.divided(warm_up, by_site);
        Ok(all
            .iter()
            .filter_map(|(site, measures)| Some((site.clone(), measures.get(measure)?.clone())))
            .collect())
    }

    /// The seconds of the longest run.
    pub fn longest_duration(&self) -> f64 {
        self.records.iter().map(|record| duration_of(record)).fold(0.0, f64::max)
    }
}

pub fn duration_of(record: &RunRecord) -> f64 {
    seconds_after(&record.figures, Duration::ZERO)
}
