//! Breaks plots and tables down by site.
//!
//! A factor selects whole runs, whereas a site is a part of a run. To treat both alike, this file divides each run's record into
//! one record per site, with the metrics of that site's nodes, and adds `site` to the experiment as a factor. The rest of the
//! report then works as usual: a point at `site = Tokyo` is a mean over the Tokyo records of all seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_common::failure::Failure;

use super::Report;
use super::mistakes::ONLY_OF_WHOLE_RUNS;
use crate::file::Experiment;
use crate::file::design::Combination;
use crate::file::level::Levels;
use crate::file::metric::{ENGINE, LIVE, Metric, Metrics, Source, split_group};
use crate::file::plot::{Plot, PlotKind};
use crate::file::statistic::Statistic;
use crate::file::table_spec::TableSpec;
use crate::metrics::parts::{self, INSTANCE_COUNTS, Instance};
use crate::metrics::propagation::Propagation;
use crate::metrics::row::RunRecord;
use crate::metrics::{self, Series};
use crate::report::evaluation::further_statistics;
use crate::store::plan::PlannedRun;

/// Most sites that a message lists.
const MAX_LISTED: usize = 12;

/// What a plot or table asks to see by site.
pub struct SiteRequest<'a> {
    /// The names under which it refers to the site.
    factors: BTreeSet<&'a str>,
    only: &'a Combination,
    /// The metrics or measures that it shows.
    names: Vec<&'a str>,
    warm_up: Duration,
    plot: Option<&'a Plot>,
}

impl<'a> SiteRequest<'a> {
    /// `None`: the plot doesn't mention sites.
    pub fn of_plot(experiment: &Experiment, plot: &'a Plot) -> Option<SiteRequest<'a>> {
        Some(SiteRequest {
            factors: site_names(experiment, plot.factors(), &plot.only)?,
            only: &plot.only,
            names: plot.measured(),
            warm_up: plot.warm_up.unwrap_or(experiment.warm_up),
            plot: Some(plot),
        })
    }

    pub fn of_table(experiment: &Experiment, table: &'a TableSpec) -> Option<SiteRequest<'a>> {
        let shown = table.rows.iter().chain(&table.across).map(String::as_str).collect();
        Some(SiteRequest {
            factors: site_names(experiment, shown, &table.only)?,
            only: &table.only,
            names: table.columns.iter().map(String::as_str).collect(),
            warm_up: table.warm_up.unwrap_or(experiment.warm_up),
            plot: None,
        })
    }

    /// Whether `only` admits a run, whatever its sites.
    fn selects(&self, levels: &Combination) -> bool {
        self.only
            .iter()
            .all(|(name, level)| self.factors.contains(name.as_str()) || levels.get(name) == Some(level))
    }

    /// The site that `only` names.
    fn only_site(&self) -> Option<&'a str> {
        self.factors.iter().find_map(|name| self.only.get(*name)).map(String::as_str)
    }

    fn levels_at(&self, levels: &Combination, site: &str) -> Combination {
        let of_site = self.factors.iter().map(|name| ((*name).to_owned(), site.to_owned()));
        levels.clone().into_iter().chain(of_site).collect()
    }

    /// Whether a site's record has anything to show. In a CDF over nodes, having no samples is a result too.
    fn has_value(&self, record: &RunRecord, measures: &BTreeSet<&str>) -> bool {
        let has_value = |name: &&str| match Series::named(name, measures) {
            Some(Series::Samples(measure, statistic)) if !statistic.counts() => {
                record.figures.contains_key(&Statistic::Median.name(measure))
            }
            _ => record.figures.contains_key(*name),
        };
        self.plot.is_some_and(|plot| plot.audience.is_some()) || self.names.iter().any(has_value)
    }
}

fn site_names<'a>(
    experiment: &Experiment,
    shown: Vec<&'a str>,
    only: &'a Combination,
) -> Option<BTreeSet<&'a str>> {
    let all = shown.into_iter().chain(only.keys().map(String::as_str));
    let names: BTreeSet<&str> = all.filter(|name| experiment.design.is_site(name)).collect();
    (!names.is_empty()).then_some(names)
}

/// An experiment in which the site is a factor.
pub struct BySite {
    experiment: Experiment,
    planned: Vec<PlannedRun>,
    records: Vec<RunRecord>,
    /// Names the sites that are left out.
    pub note: Option<String>,
}

impl BySite {
    pub fn report<'a>(&'a self, whole: &Report<'a>) -> Report<'a> {
        let BySite { experiment, planned, records, .. } = self;
        Report { experiment, planned, records: records.clone(), ..whole.clone() }
    }
}

impl Report<'_> {
    /// Divides the runs that a plot or table shows, which have its warm-up. Sites with nothing to show, such as those without clients, are left out.
    pub(super) fn by_site(&self, request: &SiteRequest<'_>) -> Result<BySite, Failure> {
        let measures = metrics::measures_in(&self.metric_names());
        let mut records = Vec::new();
        let mut sites_of: BTreeMap<&Combination, BTreeSet<String>> = BTreeMap::new();
        for run in self.records.iter().filter(|run| run.succeeded() && request.selects(&run.levels)) {
            let own = self.divide(run, request, &measures)?;
            sites_of
                .entry(&run.levels)
                .or_default()
                .extend(own.iter().filter_map(|record| record.site.clone()));
            records.extend(own);
        }
        let with_values = records.iter().filter(|record| request.has_value(record, &measures));
        let shown: BTreeSet<String> = with_values.filter_map(|record| record.site.clone()).collect();
        let left_out: BTreeSet<&str> =
            sites_of.values().flatten().filter(|site| !shown.contains(*site)).map(String::as_str).collect();
        let note = (!left_out.is_empty() && !shown.is_empty()).then(|| {
            format!(
                "no run has `{}` at {}, so the plot omits {}",
                request.names.join("` or `"),
                listed(&left_out),
                if left_out.len() == 1 { "that site" } else { "those sites" }
            )
        });
        records.retain(|record| record.site.as_ref().is_some_and(|site| shown.contains(site)));

        // A failed run is missing from each of the sites that it would have had.
        for run in self.records.iter().filter(|run| !run.succeeded() && request.selects(&run.levels)) {
            for site in sites_of.get(&run.levels).unwrap_or(&shown).intersection(&shown) {
                let (levels, site) = (request.levels_at(&run.levels, site), Some(site.clone()));
                records.push(RunRecord { levels, site, figures: Metrics::new(), ..run.clone() });
            }
        }

        let (mut planned, mut seen) = (Vec::new(), BTreeSet::new());
        for run in self.planned.iter().filter(|run| request.selects(&run.levels) && seen.insert(&run.levels))
        {
            // Each topology has its own sites. Until one of its runs has succeeded, it may have any.
            for site in sites_of.get(&run.levels).unwrap_or(&shown).intersection(&shown) {
                planned.push(PlannedRun { levels: request.levels_at(&run.levels, site), ..run.clone() });
            }
        }
        let mut experiment = self.experiment.clone();
        for name in &request.factors {
            experiment.design.add_factor(name, Levels::of_names(shown.iter().map(String::as_str)).sorted());
        }
        Ok(BySite { experiment, planned, records, note })
    }

    /// A record for each site of a run. `names` are the measures of all runs: each has a count, even if that is 0.
    fn divide(
        &self,
        run: &RunRecord,
        request: &SiteRequest<'_>,
        names: &BTreeSet<&str>,
    ) -> Result<Vec<RunRecord>, Failure> {
        let folder = self.store.run(&run.id);
        let is_wanted = |site: &str| request.only_site().is_none_or(|only| only == site);
        let samples = self.samples_of(run)?;
        let measures = samples.divided(request.warm_up, true);
        let mut of_engine = engine_metrics(&parts::instances(&folder)?, &run.figures);
        if !request.warm_up.is_zero() && !run.counts_warm_up() {
            // A node only has totals, which include the warm-up.
            for metrics in of_engine.values_mut() {
                metrics.clear();
            }
        }
        let sites: BTreeSet<String> = measures
            .keys()
            .flatten()
            .chain(of_engine.keys())
            .filter(|site| is_wanted(site))
            .cloned()
            .collect();
        let named: Vec<&Metric> = self
            .experiment
            .metrics
            .iter()
            .filter(|metric| request.names.contains(&metric.name.as_str()))
            .collect();
        let mut derived = BTreeSet::new();
        for metric in &named {
            if let Source::Spread { measure, .. } = &metric.source {
                derived.insert(measure.as_str());
            }
        }
        let mut propagation = None;
        if !derived.is_empty() {
            propagation = Some(Propagation::read(&folder, run, &samples.all, self.experiment.reach_within)?);
        }
        let duration = run.figures.get_key_value(&format!("{ENGINE}duration"));
        let template = RunRecord { figures: Metrics::new(), ..run.clone() };
        let mut records = Vec::new();
        for site in sites {
            let mut measures = measures.get(&Some(site.clone())).cloned().unwrap_or_default();
            for &name in &derived {
                let samples =
                    propagation.as_ref().and_then(|run| run.evaluated(name, Some(&site), request.warm_up));
                measures.extend(samples.map(|samples| (name.to_owned(), samples.into())));
            }
            let mut of_engine = of_engine.remove(&site).unwrap_or_default();
            of_engine.extend(duration.map(|(name, seconds)| (name.clone(), *seconds)));
            let mut figures = metrics::with_statistics(&of_engine, &measures, request.warm_up);
            for (name, value) in further_statistics(&measures, &named) {
                figures.entry(name).or_insert(value);
            }
            for name in names.iter().filter(|name| !measures.contains_key(**name)) {
                metrics::add_statistics(&mut figures, name, &[], request.warm_up);
            }
            let levels = request.levels_at(&run.levels, &site);
            records.push(RunRecord { levels, figures, site: Some(site), ..template.clone() });
        }
        Ok(records)
    }

    /// The mistake of a plot or table whose runs lack the sites that it names, or whose metrics can't be broken down. The report has
    /// its warm-up.
    pub(super) fn mistake_with_sites(&self, request: &SiteRequest<'_>) -> Result<Option<String>, Failure> {
        let measures = metrics::measures_in(&self.metric_names());
        let is_over_time = request.plot.is_some_and(|plot| matches!(plot.kind, PlotKind::Time { .. }));
        let mut counters = Vec::new();
        for name in &request.names {
            if matches!(Series::named(name, &measures), Some(Series::Samples(..))) {
                continue;
            }
            let counter = split_group(name.strip_prefix(ENGINE).unwrap_or(name)).1;
            if is_over_time {
                return Ok(Some(format!(
                    "`{name}` over time isn't counted by site; use x = \"site\" for its total"
                )));
            }
            if counter == "duration" {
                continue;
            }
            if !INSTANCE_COUNTS.contains(&counter) && counter != LIVE {
                return Ok(Some(format!(
                    "`{name}` isn't counted by site; measures are, and so are messages, bytes, wire_bytes, calls and live"
                )));
            }
            if !request.warm_up.is_zero() && !self.records.iter().all(RunRecord::counts_warm_up) {
                return Ok(Some(format!("`{name}` by site {ONLY_OF_WHOLE_RUNS}")));
            }
            counters.push(name);
        }
        let runs = self.records.iter().filter(|run| run.succeeded() && request.selects(&run.levels));
        let (mut sites, mut counted) = (BTreeSet::new(), BTreeSet::new());
        for run in runs.clone() {
            let folder = self.store.run(&run.id);
            let instances = parts::instances(&folder)?;
            let live = run.figures.get(&format!("{ENGINE}{LIVE}")).map_or(0, |live| *live as usize);
            if instances.len() < live || instances.iter().all(|node| node.site.is_none()) {
                // Very large runs don't list all instances.
                sites.extend(self.samples_of(run)?.all.labels.iter().filter_map(|label| label.site.clone()));
            }
            for (site, metrics) in engine_metrics(&instances, &run.figures) {
                sites.insert(site);
                counted.extend(metrics.into_keys());
            }
        }
        let sites: BTreeSet<&str> = sites.iter().map(String::as_str).collect();
        let is_missing =
            |name: &&&&str| !counted.contains(&format!("{ENGINE}{}", name.trim_start_matches(ENGINE)));
        Ok(match (request.only_site(), counters.iter().find(is_missing)) {
            _ if runs.count() == 0 => None,
            _ if sites.is_empty() => {
                Some("no run has sites: set `topology`, and run the experiment again".to_owned())
            }
            (Some(site), _) if !sites.contains(site) => Some(format!(
                "`only` selects nothing: no run has the site `{site}` (their sites: {})",
                listed(&sites)
            )),
            (_, Some(name)) => {
                Some(format!("no run has counted `{name}` by site, which needs at most 100,000 instances"))
            }
            _ => None,
        })
    }
}

fn listed(sites: &BTreeSet<&str>) -> String {
    let names: Vec<&str> = sites.iter().copied().take(MAX_LISTED).collect();
    let more = if sites.len() > MAX_LISTED {
        format!(" and {} more", sites.len() - MAX_LISTED)
    } else {
        String::new()
    };
    names.join(", ") + &more
}

/// The engine's metrics for the nodes of each site, and for each group within it. They're missing unless the rows add up to the
/// whole run: very large runs don't list all instances.
fn engine_metrics(instances: &[Instance], of_run: &Metrics) -> BTreeMap<String, Metrics> {
    let all_live: Option<f64> = instances.iter().map(|instance| instance.live).sum();
    let is_whole = all_live
        .zip(of_run.get(&format!("{ENGINE}{LIVE}")))
        .is_some_and(|(sum, live)| (sum - live).abs() <= 1e-9 * live);
    let mut members: BTreeMap<(&str, String), Vec<&Instance>> = BTreeMap::new();
    for instance in instances {
        let Some(site) = &instance.site else { continue };
        let of_group = (!instance.group.is_empty()).then(|| format!("{ENGINE}{}/", instance.group));
        for prefix in of_group.into_iter().chain([ENGINE.to_owned()]) {
            members.entry((site.as_str(), prefix)).or_default().push(instance);
        }
    }
    let mut sites: BTreeMap<String, Metrics> = BTreeMap::new();
    for ((site, prefix), members) in members {
        let metrics = sites.entry(site.to_owned()).or_default();
        if !is_whole {
            continue;
        }
        let live: f64 = members.iter().filter_map(|instance| instance.live).sum();
        metrics.insert(format!("{prefix}{LIVE}"), live);
        if live > 0.0 {
            for (at, name) in INSTANCE_COUNTS.iter().enumerate() {
                let sum: Option<f64> = members.iter().map(|instance| instance.counts[at]).sum();
                metrics.extend(sum.map(|sum| (format!("{prefix}{name}"), sum / live)));
            }
        }
    }
    sites
}
