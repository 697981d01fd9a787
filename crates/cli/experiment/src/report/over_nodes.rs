//! The line of a CDF over nodes: finds the nodes of each run, and pools what reached them.

use std::collections::BTreeSet;
use std::time::Duration;

use splay_chart::{Point, number};
use splay_common::failure::Failure;

use super::points;
use super::reach::{Expected, Reach};
use super::view::View;
use crate::file::audience::Audience;
use crate::file::decimal::ROUNDING_ERROR;
use crate::file::engine::Engine;
use crate::file::metric::{ENGINE, LIVE};
use crate::metrics;
use crate::metrics::parts::{self, Instance};
use crate::metrics::row::RunRecord;
use crate::metrics::samples::Sample;

impl View<'_> {
    /// The points of a line, before the axes scale them. Runs without any sample count too.
    pub fn over_nodes(
        &self,
        records: &[&RunRecord],
        measure: &str,
        audience: &Audience,
    ) -> Result<Vec<Point>, Failure> {
        let (path, line) = (&self.report.experiment.path, self.plot.line);
        let group = metrics::group_of(measure, &self.report.metric_names());
        let (mut values, mut total, mut runs) = (Vec::new(), 0, 0);
        let (mut lost, mut with_churn, mut one_short) = (Vec::new(), Vec::new(), Vec::new());
        for record in records {
            let failure = |why: String| {
                let message = format!("`{measure}` in {}: {why}", self.name_of(record));
                Failure::Options { path: path.clone(), line, message }
            };
            let instances = parts::instances(&self.report.store.run(&record.id))?;
            let expected = expected(record, &instances, group, audience).map_err(failure)?;
            let Reach { values: own, total: possible, lost_messages } =
                expected.reach(self.after_warm_up(record, measure)?).map_err(failure)?;
            if audience.includes_publisher
                && group.is_none()
                && record.site.is_none()
                && own.len() + expected.messages == possible
            {
                one_short.push(format!(
                    "`{measure}` lacks one node per message in {}; if publishers record nothing, use over = \"receivers\"",
                    self.name_of(record)
                ));
            }
            values.extend(own);
            total += possible;
            runs += usize::from(possible > 0);
            if lost_messages > 0 && record.site.is_none() {
                let (messages, run) = (expected.messages, self.name_of(record));
                lost.push(format!(
                    "no node recorded `{measure}` for {lost_messages} of the {messages} messages in {run}"
                ));
            }
            let (live, nodes) = (mean_live(record, group), expected.starts.len());
            // Real instances take a moment to start.
            let late_starts = if record.engine == Engine::Sim { ROUNDING_ERROR } else { 0.1 };
            if live > 0.0 && live < (1.0 - late_starts) * nodes as f64 {
                with_churn.push(format!(
                    "`{measure}` is a fraction of all {nodes} nodes that ever started in {}, although on average only {} were live",
                    self.name_of(record),
                    number(live)
                ));
            }
        }
        for remarks in [lost, with_churn, one_short] {
            let Some(first) = remarks.first() else { continue };
            let others = if remarks.len() > 1 {
                format!("; {} runs of this line are affected", remarks.len())
            } else {
                String::new()
            };
            self.report.remark(&format!("{}:{line}: {first}{others}", path.display()));
        }
        let points = points::distribution(values, total, self.plot.is_tail);
        Ok(points.into_iter().map(|point| Point { n: Some(runs), ..point }).collect())
    }

    /// Returns the samples of the messages that reached no node during the warm-up. If a message were cut in two, its first
    /// receivers would count as missed.
    fn after_warm_up(&self, record: &RunRecord, measure: &str) -> Result<Vec<Sample>, Failure> {
        // The first receivers can be at other sites.
        let samples =
            self.samples_after(record, measure, Duration::ZERO, false)?.remove(&None).unwrap_or_default();
        let early = samples.iter().filter(|sample| !sample.is_after(self.warm_up));
        let begun: BTreeSet<&str> = early.map(|sample| &*sample.key).collect();
        let own = if record.site.is_some() { self.samples(record, measure)? } else { samples.clone() };
        Ok(own.iter().filter(|sample| !begun.contains(&*sample.key)).cloned().collect())
    }

    /// A run as messages name it: `the run with seed 3, loss 5%`.
    fn name_of(&self, record: &RunRecord) -> String {
        let levels = self.report.varied().into_iter().map(|name| format!(", {name} {}", record.levels[name]));
        format!("the run with seed {}{}", record.seed, levels.collect::<String>())
    }
}

fn expected(
    record: &RunRecord,
    instances: &[Instance],
    group: Option<&str>,
    audience: &Audience,
) -> Result<Expected, String> {
    if (instances.len() as f64) < mean_live(record, None).floor() {
        return Err(
            "its nodes can't be counted, because runs list them only up to 100,000 instances".to_owned()
        );
    }
    let here = instances.iter().filter(|one| record.site.is_none() || one.site == record.site);
    let counted = here.filter(|one| one.starts > 0 && group.is_none_or(|name| one.group == name));
    Ok(Expected {
        starts: counted.map(|one| (one.number, one.starts)).collect(),
        messages: audience.messages(&record.levels)?,
        includes_publisher: audience.includes_publisher,
    })
}

/// The mean number of live nodes in a run, or in one of its groups.
fn mean_live(record: &RunRecord, group: Option<&str>) -> f64 {
    let prefix = group.map(|name| format!("{name}/")).unwrap_or_default();
    record.figures.get(&format!("{ENGINE}{prefix}{LIVE}")).copied().unwrap_or(0.0)
}
