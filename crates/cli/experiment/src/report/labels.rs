//! Applies the `labels` of a plot to its chart. The chart's data keep their names, so only the pictures change.

use std::collections::{BTreeMap, BTreeSet};

use splay_chart::{Chart, Source};
use splay_model::similarity::most_similar;
use splay_reporters::results::ReadError;

use super::Report;
use crate::file::plot::{Plot, PlotKind};
use crate::metrics::parts;

impl Plot {
    /// The text that the picture shows for a name.
    pub fn label<'a>(&'a self, name: &'a str) -> &'a str {
        self.labels.get(name).map_or(name, String::as_str)
    }

    /// The text for a name that consists of several, such as `raft, latency.p99`. The whole name can have a label too.
    fn joined_label(&self, parts: &[&str]) -> String {
        let of_parts = || {
            let labels: Vec<&str> =
                parts.iter().map(|part| self.label(part)).filter(|label| !label.is_empty()).collect();
            labels.join(", ")
        };
        self.labels.get(&parts.join(", ")).cloned().unwrap_or_else(of_parts)
    }

    /// The names that tell its lines apart: those in `y` or `cdf`.
    fn line_measures(&self) -> Vec<&str> {
        let mut names = self.measured();
        names.split_off(usize::from(self.has_measured_x()))
    }
}

impl Report<'_> {
    pub(super) fn with_labels(&self, plot: &Plot, mut chart: Chart) -> Result<Chart, ReadError> {
        if plot.labels.is_empty() {
            return Ok(chart);
        }
        let (lines, mut labels) = (self.line_labels(plot), plot.labels.clone());
        for panel in &chart.panels {
            for line in panel.lines.iter().filter(|line| line.source != Source::Measured) {
                let followed = line.follows.map(|at| panel.lines[at].name.as_str()).unwrap_or_default();
                for reference in &plot.references {
                    let own = plot.labels.get(&reference.name).cloned().unwrap_or_else(|| reference.label());
                    if line.name == reference.label() {
                        labels.insert(line.name.clone(), own);
                    } else if line.name == format!("{} {followed}", reference.label()) {
                        let followed = lines.get(followed).map_or(followed, String::as_str);
                        labels.insert(line.name.clone(), format!("{own} {followed}"));
                    }
                }
            }
        }
        for warning in self.label_warnings(plot, &lines)? {
            self.remark(&format!("{}:{}: `labels`: {warning}", self.experiment.path.display(), plot.line));
        }
        labels.extend(lines);
        chart.labels = labels;
        chart.legend = plot.joined_label(&Vec::from_iter(plot.by.iter().map(String::as_str)));
        chart.panel_factor = plot.label(&chart.panel_factor).to_owned();
        Ok(chart)
    }

    /// The legend's text for each measured line, by the line's name.
    fn line_labels(&self, plot: &Plot) -> BTreeMap<String, String> {
        let (measures, mut labels) = (plot.line_measures(), BTreeMap::new());
        for run in self.planned {
            let Some(levels) = plot
                .by
                .iter()
                .map(|factor| run.levels.get(factor).map(String::as_str))
                .collect::<Option<Vec<_>>>()
            else {
                continue;
            };
            for measure in &measures {
                let mut parts = levels.clone();
                parts.extend((measures.len() > 1).then_some(*measure));
                // A plot's only line has no name.
                let label = if parts.is_empty() {
                    plot.labels.get(*measure).cloned().unwrap_or_default()
                } else {
                    plot.joined_label(&parts)
                };
                labels.insert(parts.join(", "), label);
            }
        }
        labels
    }

    fn label_warnings(
        &self,
        plot: &Plot,
        lines: &BTreeMap<String, String>,
    ) -> Result<Vec<String>, ReadError> {
        let mut known: BTreeSet<String> = lines.keys().cloned().chain([plot.by.join(", ")]).collect();
        known.extend(plot.line_measures().into_iter().chain(plot.factors()).map(str::to_owned));
        known.extend(plot.references.iter().map(|reference| reference.name.clone()));
        for factor in plot.factors() {
            known.extend(self.experiment.levels(factor).iter().map(ToString::to_string));
        }
        if matches!(plot.kind, PlotKind::Time { .. }) {
            for record in &self.records {
                known.extend(
                    parts::fault_times(&self.store.run(&record.id))?
                        .iter()
                        .map(|fault| fault.name().to_owned()),
                );
            }
        }
        let mut warnings = Vec::new();
        for name in plot.labels.keys().filter(|name| !known.contains(*name)) {
            let hint = most_similar(name, known.iter().map(String::as_str))
                .map(|near| format!("; did you mean `{near}`?"));
            warnings.push(format!("the plot has no `{name}`{}", hint.unwrap_or_default()));
        }
        let mut seen = BTreeSet::new();
        if let Some(label) = lines.values().find(|label| !seen.insert(*label)) {
            warnings.push(format!("several lines are called \"{label}\""));
        }
        Ok(warnings)
    }
}
