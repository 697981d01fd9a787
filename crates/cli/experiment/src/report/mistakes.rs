//! Finds the names in plots and tables that no run measures. Only finished runs can show them.

use std::collections::BTreeSet;

use splay_common::failure::Failure;
use splay_model::similarity::most_similar;

use super::Report;
use super::sites::SiteRequest;
use crate::file::metric::{
    CPU_SECONDS, ENGINE, EngineMetric, Reach, UTILIZATION, names_engine_metric, seconds_after, split_group,
};
use crate::file::plot::{Plot, PlotKind};
use crate::file::statistic::Statistic;
use crate::metrics::samples;
use crate::metrics::{self, Series};
use crate::metrics::{counted, traffic};

pub const ONLY_OF_WHOLE_RUNS: &str = "is only counted for the whole run, so it can't leave out the warm-up; to include that, set \
                                      `warm_up = 0` in its plot or table";

const NEEDS_TRAFFIC: &str =
    "needs traffic.csv, which the stored runs lack; `splay experiment run` measures them again";

impl Report<'_> {
    /// Plots and tables of something that no run has: the line of each, and what is wrong. `who` begins the message: "no run measures".
    pub fn unmeasured(&self, who: &str) -> Result<Vec<(usize, String)>, Failure> {
        let mut mistakes = Vec::new();
        let Some(first) = self.records.iter().find(|record| record.succeeded()) else { return Ok(mistakes) };
        let counters = samples::counters(&self.store.run(&first.id))?;
        let mut counters: Vec<&str> = counters.keys().map(String::as_str).collect();
        if traffic::is_counted(&self.store.run(&first.id)) {
            let of_engine = self.metric_names().into_iter().filter_map(metrics::without_prefix);
            counters.extend(
                of_engine.filter(|name| is_sent_or_dropped(name) && !matches!(*name, "messages" | "bytes")),
            );
        }
        for plot in &self.experiment.plots {
            let report = self.after(plot.warm_up)?;
            let mut found = Vec::from_iter(report.check_warm_up().err());
            found.extend(
                plot.measured()
                    .into_iter()
                    .filter_map(|name| report.check_plot(plot, name, &counters, who).err()),
            );
            if let Some(request) = SiteRequest::of_plot(self.experiment, plot) {
                found.extend(report.mistake_with_sites(&request)?);
            }
            mistakes.extend(found.into_iter().map(|mistake| (plot.line, mistake)));
        }
        for table in &self.experiment.tables {
            let report = self.after(table.warm_up)?;
            let mut found = Vec::from_iter(report.check_warm_up().err());
            found.extend(table.columns.iter().find_map(|name| report.check_metric(name, who).err()));
            if let Some(request) = SiteRequest::of_table(self.experiment, table) {
                found.extend(report.mistake_with_sites(&request)?);
            }
            mistakes.extend(found.into_iter().map(|mistake| (table.line, mistake)));
        }
        Ok(mistakes)
    }

    fn check_warm_up(&self) -> Result<(), String> {
        let outlasts = |figures| seconds_after(figures, self.warm_up) > 0.0;
        if !self.warm_up.is_zero() && !self.records.iter().any(|record| outlasts(&record.figures)) {
            return Err(format!(
                "`warm_up` leaves nothing to measure: no run lasts longer than {} s",
                self.warm_up.as_secs_f64()
            ));
        }
        Ok(())
    }

    fn check_plot(&self, plot: &Plot, name: &str, counters: &[&str], who: &str) -> Result<(), String> {
        let names = self.metric_names();
        let measures = metrics::measures_in(&names);
        let counters = match &plot.kind {
            PlotKind::Metric { .. } | PlotKind::Versus { .. } => return self.check_metric(name, who),
            PlotKind::Time { .. } => counters,
            PlotKind::Key { .. } | PlotKind::Distribution { .. } | PlotKind::Histogram { .. } => &[],
        };
        // Over nodes, a group without any sample is a result if other nodes have some.
        let is_unreached_group = plot.audience.is_some()
            && metrics::group_of(name, &names).is_some()
            && measures.contains(split_group(name).1);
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
        let name = name.trim_start_matches(ENGINE);
        is_sent_or_dropped(name) && !self.records.iter().any(|record| record.has_counted(name))
    }

    /// Checks that some run has a metric.
    pub fn check_metric(&self, name: &str, who: &str) -> Result<(), String> {
        let names = self.metric_names();
        if names.contains(name) || self.undefined.contains(name) {
            return Ok(());
        }
        let prefixed = format!("{ENGINE}{}", name.trim_start_matches(ENGINE));
        if !self.warm_up.is_zero()
            && self.records.iter().any(|run| run.whole_run.metrics.contains_key(&prefixed))
        {
            return Err(format!("`{name}` {ONLY_OF_WHOLE_RUNS}"));
        }
        if self.is_uncounted(name) {
            return Err(format!("{who} `{name}`: {}", counted::why_not(name.trim_start_matches(ENGINE))));
        }
        if let (Some(group), rest) = split_group(name)
            && names_engine_metric(name, EngineMetric::is_traffic)
            && names.contains(rest)
            && names.contains(format!("{group}/bytes").as_str())
        {
            return Err(format!("`{name}` {NEEDS_TRAFFIC}"));
        }
        let bare = name.trim_start_matches(ENGINE);
        if names_engine_metric(bare, EngineMetric::is_of_processor)
            && (!bare.contains('/') || metrics::group_of(bare, &names).is_some())
        {
            return Err(format!("{who} `{name}`, which needs live nodes and at most 100,000 instances"));
        }
        let measure = Statistic::split(name).map_or(name, |(measure, _)| measure);
        let is_empty = metrics::measures_in(&names).contains(measure) && !names.contains(measure);
        if is_empty && Reach::split(measure).is_some() {
            return Err(format!(
                "{who} `{measure}`: no message was published after `warm_up`, and early enough to judge; `reach_within` \
                 sets the time that a message may take"
            ));
        }
        if is_empty && !self.warm_up.is_zero() {
            return Err(format!("{who} `{measure}` after the warm-up"));
        }
        let is_listed = |known: &&str| {
            let is_of_group = |group: &str| names.contains(format!("{group}/live").as_str());
            (name.starts_with(ENGINE) || metrics::without_prefix(known).is_none())
                && (name.contains('/') || !split_group(known).0.is_some_and(is_of_group))
        };
        let mut known: BTreeSet<&str> = names.iter().copied().filter(is_listed).collect();
        known.extend([CPU_SECONDS, UTILIZATION]);
        let mut message = unknown(who, name, &Vec::from_iter(known));
        if let Some((measure, Statistic::Count | Statistic::Rate)) = Statistic::split(name) {
            let separator = if message.ends_with('?') { " If not," } else { ";" };
            message += &format!("{separator} measures = [\"{measure}\"] makes its count 0");
        }
        Err(message)
    }
}

fn is_sent_or_dropped(name: &str) -> bool {
    names_engine_metric(name, |metric| metric.is_traffic() || metric.is_drops())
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
