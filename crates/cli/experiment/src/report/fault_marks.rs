//! The faults that a plot over time marks.
//!
//! A panel shows many runs, and each has its own faults. Faults of the same name that start at about the same time become one
//! mark, whichever nodes they hit. If only some lines have it, the mark names their levels: `crash (storm)`.

use std::collections::BTreeSet;

use splay_chart::Event;
use splay_reporters::results::ReadError;

use super::view::{View, level_in};
use crate::file::decimal::product;
use crate::file::plot::PlotKind;
use crate::metrics::faults::FaultTime;
use crate::metrics::parts;
use crate::metrics::row::RunRecord;

/// Faults this close together, as a fraction of the longest run, would be drawn on top of each other. Real runs apply the same
/// fault at slightly different times.
const SAME_TIME: f64 = 0.005;

struct Mark<'a> {
    name: String,
    start: f64,
    end: Option<f64>,
    runs: Vec<&'a RunRecord>,
}

impl<'a> View<'a> {
    pub fn fault_marks(&self, panel: &str) -> Result<Vec<Event>, ReadError> {
        if !matches!(self.plot.kind, PlotKind::Time { .. }) || self.plot.against.is_some() {
            return Ok(Vec::new());
        }
        let runs =
            self.records.iter().copied().filter(|run| level_in(&run.levels, &self.plot.panels) == panel);
        let runs: Vec<&RunRecord> = runs.collect();
        let mut events = Vec::new();
        for mark in self.marks(&runs)? {
            let name = self.plot.label(&mark.name);
            // An empty label hides the mark.
            if name.is_empty() {
                continue;
            }
            let levels = self.distinguishing_levels(&mark, &runs).join(", ");
            events.push(Event {
                name: if levels.is_empty() { name.to_owned() } else { format!("{name} ({levels})") },
                x: product(mark.start, self.plot.x.times),
                until: mark.end.map(|end| product(end, self.plot.x.times)),
            });
        }
        Ok(events)
    }

    fn marks(&self, runs: &[&'a RunRecord]) -> Result<Vec<Mark<'a>>, ReadError> {
        let mut all: Vec<(FaultTime, &RunRecord)> = Vec::new();
        for &run in runs {
            all.extend(
                parts::fault_times(&self.report.store.run(&run.id))?.into_iter().map(|fault| (fault, run)),
            );
        }
        all.sort_by(|one, other| one.0.start.total_cmp(&other.0.start));
        let slack = SAME_TIME * self.longest_duration();
        let mut marks: Vec<Mark<'a>> = Vec::new();
        for (fault, run) in all {
            // A fault that holds throughout is a condition of the run, not an event in it.
            if fault.start <= slack && fault.end.is_none() {
                continue;
            }
            let name = fault.name();
            let ends_together = |mark: &Mark<'_>| match (mark.end, fault.end) {
                (Some(one), Some(other)) => (one - other).abs() <= slack,
                (one, other) => one == other,
            };
            let mut recent = marks.iter_mut().rev().take_while(|mark| fault.start - mark.start <= slack);
            match recent.find(|mark| mark.name == name && ends_together(mark)) {
                Some(mark) => mark.runs.push(run),
                None => marks.push(Mark {
                    name: name.to_owned(),
                    start: fault.start,
                    end: fault.end,
                    runs: vec![run],
                }),
            }
        }
        Ok(marks)
    }

    /// The levels whose lines have a mark, for each factor in `by` with a level that doesn't.
    fn distinguishing_levels(&self, mark: &Mark<'a>, all: &[&'a RunRecord]) -> Vec<&'a str> {
        let mut names = Vec::new();
        for factor in &self.plot.by {
            let levels_of = |runs: &[&'a RunRecord]| -> BTreeSet<&'a str> {
                runs.iter().map(|&run| run.levels[factor].as_str()).collect()
            };
            let own = levels_of(&mark.runs);
            if own != levels_of(all) {
                names.extend(own.into_iter().map(|level| self.plot.label(level)));
            }
        }
        names
    }
}
