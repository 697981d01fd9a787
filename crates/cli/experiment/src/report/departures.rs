//! Gathers the departures of an experiment's runs for its terminal and its report, because nobody sees a
//! run's own output.

use std::collections::{BTreeMap, BTreeSet};

use splay_model::departure::{Cause, Departure, DepartureKind, Severity};
use splay_reporters::warnings::{self, is_prominent};

use crate::file::Experiment;
use crate::file::metric::{MISSED, Source};
use crate::metrics::row::RunRecord;

/// The label of a stored text that may be a note or a warning.
const NEUTRAL_LABEL: &str = "remark";

impl RunRecord {
    /// The cell of `run.warnings`.
    pub fn warnings_text(&self) -> String {
        let doubts = self.departures.iter().filter(|departure| {
            departure.severity == Severity::Warning && departure.kind != DepartureKind::FailedRequests
        });
        let mut texts: Vec<String> = doubts.map(Departure::to_string).collect();
        texts.extend(self.warnings.iter().map(|text| format!("{NEUTRAL_LABEL}: {text}")));
        texts.join("; ")
    }
}

/// The runs' prominent departures, their machines' troubles, and the texts without a severity.
pub fn of_runs(records: &[RunRecord]) -> Vec<String> {
    let mut found = lines(records, |record| {
        let mut all = record.departures.clone();
        // The tables and plots account for failed requests themselves.
        all.retain(|departure| is_prominent(departure) && departure.kind != DepartureKind::FailedRequests);
        for text in &record.troubles {
            all.push(Departure::warning(Cause::Machine, text));
        }
        all
    });
    let remarks = |record: &RunRecord| {
        (
            record.id.clone(),
            record.warnings.iter().map(|text| Departure::note(Cause::Unknown, text)).collect(),
        )
    };
    found.extend(warnings::of_runs_labelled(records.iter().map(remarks), "run", |_| NEUTRAL_LABEL));
    found
}

/// The name of a layer's setting that no run has read, among those that were given it.
pub fn unread_setting(records: &[RunRecord]) -> Option<&str> {
    let mut is_read: BTreeMap<&str, bool> = BTreeMap::new();
    for record in records {
        let notes = record.departures.iter().filter(|note| note.kind == DepartureKind::UnreadSetting);
        let unread: BTreeSet<&str> =
            notes.filter_map(|note| note.asked.as_deref()?.split('=').next()).collect();
        let arguments = record.command.iter().skip_while(|word| *word != "--");
        for (name, _) in arguments.filter_map(|argument| argument.split_once('=')) {
            *is_read.entry(name).or_default() |= !unread.contains(name);
        }
    }
    is_read.into_iter().find(|(_, is_read)| !is_read).map(|(name, _)| name)
}

/// The remaining notes.
pub fn minor_notes(records: &[RunRecord]) -> Vec<String> {
    let is_minor = |note: &&Departure| !is_prominent(note) && note.kind != DepartureKind::UnreadSetting;
    lines(records, |record| record.departures.iter().filter(is_minor).cloned().collect())
}

fn lines(records: &[RunRecord], chosen: impl Fn(&RunRecord) -> Vec<Departure>) -> Vec<String> {
    warnings::of_runs(records.iter().map(|record| (record.id.clone(), chosen(record))), "run")
}

/// Says how many messages never reached the share of the nodes that a plot or table asks about.
pub fn missed_messages(experiment: &Experiment, records: &[RunRecord]) -> Vec<Departure> {
    let mut notes = Vec::new();
    let derived = experiment.metrics.iter().filter_map(|metric| match &metric.source {
        Source::Spread { measure, .. } => Some(measure),
        _ => None,
    });
    for measure in BTreeSet::from_iter(derived) {
        let [missed, all]: [f64; 2] = [MISSED, ".count"].map(|ending| {
            records.iter().filter_map(|record| record.figures.get(&format!("{measure}{ending}"))).sum()
        });
        if missed > 0.0 {
            let share = measure.rsplit(".reach").next().unwrap_or_default();
            notes.push(Departure::note(Cause::Program, format!(
                "{missed} of {all} messages never reached {share}% of the nodes, so their time is infinite; \
                 `{measure}{MISSED}` counts them"
            )));
        }
    }
    notes
}
