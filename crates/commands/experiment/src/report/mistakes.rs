//! Finds the names in plots and tables that no run measures. Only finished runs can show them.

use std::collections::BTreeSet;

use splay_model::similarity::most_similar;

use super::Report;
use super::sites::SiteRequest;
use crate::metrics::{self, CPU_SECONDS, Series, UTILIZATION, is_processor_metric};
use crate::plot::{Plot, PlotKind};
use crate::propagation::Reach;
use crate::statistic::Statistic;
use crate::{counted, traffic};

const NEEDS_TRAFFIC: &str =
    "needs traffic.csv, which the stored runs lack; `splay experiment run` measures them again";

impl Report<'_> {
    /// Plots and tables of something that no run has: the line of each, and what is wrong. `who` begins the message: "no run measures".
    pub fn unmeasured(&self, who: &str) -> Vec<(usize, String)> {
        let Some(first) = self.records.iter().find(|record| record.succeeded()) else { return Vec::new() };
        let counters = metrics::counters(&self.store.run(&first.id));
        let mut counters: Vec<&str> = counters.keys().map(String::as_str).collect();
        if traffic::is_counted(&self.store.run(&first.id)) {
            let of_engine = self.metric_names().into_iter().filter_map(metrics::without_prefix);
            counters.extend(of_engine.filter(|name| {
                traffic::is_traffic(name) && !matches!(*name, "messages" | "bytes")
                    || crate::drops::is_drops(name)
            }));
        }
        let plots = self.experiment.plots.iter().flat_map(Plot::parts);
        let of_plots =
            plots.filter_map(|plot| Some((plot.line, self.check_plot(&plot, &counters, who).err()?)));
        let of_tables = self.experiment.tables.iter().filter_map(|table| {
            Some((table.line, table.columns.iter().find_map(|name| self.check_metric(name, who).err())?))
        });
        let of_sites = SiteRequest::all(self.experiment)
            .filter_map(|request| Some((request.line, self.check_sites(&request).err()?)));
        of_plots.chain(of_tables).chain(of_sites).collect()
    }

    fn check_plot(&self, plot: &Plot, counters: &[&str], who: &str) -> Result<(), String> {
        let warm_up = plot.warm_up.unwrap_or(self.experiment.warm_up);
        let outlasts = |figures| metrics::seconds_after(figures, warm_up) > 0.0;
        if !warm_up.is_zero() && !self.records.iter().any(|record| outlasts(&record.figures)) {
            return Err(format!(
                "`warm_up` leaves nothing to measure: no run lasts longer than {} s",
                warm_up.as_secs_f64()
            ));
        }
        let names = self.metric_names();
        let measures = metrics::measures_in(&names);
        let (name, counters) = match &plot.kind {
            PlotKind::Metric { .. } | PlotKind::Versus { .. } => {
                // Another warm-up can leave samples where that of the file leaves none.
                let is_of_measure = |name: &str| {
                    warm_up < self.experiment.warm_up
                        && matches!(Series::named(name, &measures), Some(Series::Samples(..)))
                };
                let mut metrics = plot.metrics().into_iter().filter(|name| !is_of_measure(name));
                return metrics.try_for_each(|name| self.check_metric(name, who));
            }
            PlotKind::Time { y, .. } => (y.as_str(), counters),
            PlotKind::Key { measure }
            | PlotKind::Distribution { measure }
            | PlotKind::Histogram { measure, .. } => (measure.as_str(), &[][..]),
        };
        // Over nodes, a group without any sample is a result if other nodes have some.
        let is_unreached_group = plot.audience.is_some()
            && metrics::group_of(name, &names).is_some()
            && measures.contains(traffic::split_group(name).1);
        match (&plot.kind, Series::named(name, &measures)) {
            _ if measures.contains(name) || is_unreached_group => Ok(()),
            (PlotKind::Time { .. } | PlotKind::Key { .. }, Some(Series::Samples(..))) => Ok(()),
            (PlotKind::Time { .. }, Some(Series::Counter(counter) | Series::Traffic(counter)))
                if counters.contains(&counter) =>
            {
                Ok(())
            }
            (PlotKind::Time { .. }, _) if self.is_uncounted(name) => self.check_metric(name, who),
            (PlotKind::Time { .. }, Some(Series::Traffic(_))) if names.contains(name) => {
                Err(format!("`{name}` over time {NEEDS_TRAFFIC}"))
            }
            _ if names.contains(name) || self.undefined.contains(name) => Err(format!(
                "`{name}` is a metric with one value for each run, and this plot needs samples or a counter"
            )),
            _ => Err(unknown(who, name, &counters.iter().copied().chain(measures).collect::<Vec<_>>())),
        }
    }

    /// Whether a name is one of the engine's counts, but no run has counted it.
    fn is_uncounted(&self, name: &str) -> bool {
        let name = name.trim_start_matches(metrics::ENGINE);
        (traffic::is_traffic(name) || crate::drops::is_drops(name))
            && !self.records.iter().any(|record| record.has_counted(name))
    }

    /// Checks that some run has a metric.
    pub fn check_metric(&self, name: &str, who: &str) -> Result<(), String> {
        let names = self.metric_names();
        if names.contains(name) || self.undefined.contains(name) {
            return Ok(());
        }
        if self.is_uncounted(name) {
            return Err(format!(
                "{who} `{name}`: {}",
                counted::why_not(name.trim_start_matches(metrics::ENGINE))
            ));
        }
        if let (Some(group), rest) = traffic::split_group(name)
            && traffic::is_traffic(name)
            && names.contains(rest)
            && names.contains(format!("{group}/bytes").as_str())
        {
            return Err(format!("`{name}` {NEEDS_TRAFFIC}"));
        }
        let bare = name.trim_start_matches(metrics::ENGINE);
        if is_processor_metric(bare) && (!bare.contains('/') || metrics::group_of(bare, &names).is_some()) {
            return Err(format!("{who} `{name}`, which needs live nodes and at most 100,000 instances"));
        }
        let measure = Statistic::split(name).map_or(name, |(measure, _)| measure);
        let is_empty = metrics::measures_in(&names).contains(measure) && !names.contains(measure);
        if is_empty && Reach::split(measure).is_some() {
            return Err(format!(
                "{who} `{measure}`: no message was published after `warm_up` with `reach_within` to spare"
            ));
        }
        if is_empty && !self.experiment.warm_up.is_zero() {
            return Err(format!("{who} `{measure}` after the warm-up"));
        }
        let is_listed = |known: &&str| {
            let is_of_group = |group: &str| names.contains(format!("{group}/live").as_str());
            (name.starts_with(metrics::ENGINE) || metrics::without_prefix(known).is_none())
                && (name.contains('/') || !traffic::split_group(known).0.is_some_and(is_of_group))
        };
        let mut known: BTreeSet<&str> = names.iter().copied().filter(is_listed).collect();
        known.extend([CPU_SECONDS, UTILIZATION]);
        Err(unknown(who, name, &Vec::from_iter(known)))
    }
}

/// Explains how to write the number in a name such as `delay.above20ms` or `arrival.reach0.95`.
fn number_hint(name: &str) -> Option<String> {
    let before_number = |word: &str| {
        let (measure, rest) = name.rsplit_once(word)?;
        rest.starts_with(|first: char| first.is_ascii_digit()).then_some(measure)
    };
    for word in [".above", ".below"] {
        if let Some(measure) = before_number(word).filter(|_| Statistic::split(name).is_none()) {
            return Some(format!(
                "write a threshold as a plain number in the samples' unit, as in `{measure}{word}0.02` for 20 ms if they're seconds"
            ));
        }
    }
    let measure = before_number(".reach").filter(|_| Reach::measure_in(name).is_none())?;
    Some(format!("`reach` takes a percentage from 1 to 100, as in `{measure}.reach95` for 95%"))
}

fn unknown(who: &str, name: &str, known: &[&str]) -> String {
    if let Some(hint) = number_hint(name) {
        return format!("{who} `{name}`; {hint}");
    }
    match most_similar(name, known.iter().copied()) {
        Some(near) => format!("{who} `{name}`; did you mean `{near}`?"),
        None if known.is_empty() => format!("{who} `{name}`, or anything else"),
        None => format!("{who} `{name}` (available: {})", known.join(", ")),
    }
}
