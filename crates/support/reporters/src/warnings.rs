//! Collects the [departures](Departure) of a run for its summary, and sums up those of many runs.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use splay_model::departure::{Cause, Departure, DepartureKind, Severity};
use splay_overlay_svg::svg::shortened;
use splay_report::status::print_status;

/// A program can cause any number of departures, and summary.json should stay readable. Each severity is
/// counted by itself, so that notes can't crowd out a warning, nor warnings a flaw.
const MAX_OF_SEVERITY: usize = 100;
const MAX_CHARACTERS: usize = 1_000;

/// Distinct departures, in the order in which they first came.
#[derive(Debug, Clone, Default)]
pub struct Departures(Vec<Departure>);

impl Departures {
    pub fn add(&mut self, departure: &Departure) {
        if self.of(departure.severity).count() < MAX_OF_SEVERITY && !self.contains(departure) {
            self.0.push(abridged(departure));
        }
    }

    pub fn contains(&self, departure: &Departure) -> bool {
        self.0.contains(&abridged(departure))
    }

    pub fn all(&self) -> &[Departure] {
        &self.0
    }

    pub fn of(&self, severity: Severity) -> impl Iterator<Item = &Departure> {
        self.0.iter().filter(move |departure| departure.severity == severity)
    }

    pub fn texts(&self, severity: Severity) -> Vec<String> {
        self.of(severity).map(Departure::to_string).collect()
    }

    pub fn has_flaw(&self) -> bool {
        self.of(Severity::Flaw).next().is_some()
    }
}

fn abridged(departure: &Departure) -> Departure {
    Departure {
        asked: departure.asked.as_deref().map(|asked| shortened(asked, MAX_CHARACTERS)),
        happened: shortened(&departure.happened, MAX_CHARACTERS),
        ..departure.clone()
    }
}

/// Most of the command's own departures arise while it reads its input, before there is a sink. A process
/// writes the summary of at most one run, and a run that is forked from a common prefix inherits them.
static OF_COMMAND: Mutex<Departures> = Mutex::new(Departures(Vec::new()));

/// Prints a note or a warning, and keeps it for the run's summary. A flaw changes the exit status, so it has
/// to go to [`crate::RunSink::depart`] instead.
pub fn tell(departure: &Departure) {
    assert!(departure.severity != Severity::Flaw, "a flaw needs the run's sink: {departure}");
    print_status(&departure.labelled());
    keep(departure);
}

/// [Tells](tell) a warning about the command's options or input files.
pub fn warn(text: &str) {
    tell(&Departure::warning(Cause::Request, text));
}

/// Like [`warn`], for code that a command may run many times, such as for each run of an experiment.
pub fn warn_once(text: &str) {
    if !of_command().contains(&Departure::warning(Cause::Request, text)) {
        warn(text);
    }
}

/// [Tells](tell) a note about them.
pub fn note(text: &str) {
    tell(&Departure::note(Cause::Request, text));
}

/// Like [`note`], but prints no label.
pub fn remark(text: &str) {
    print_status(text);
    keep(&Departure::note(Cause::Request, text));
}

fn keep(departure: &Departure) {
    OF_COMMAND.lock().unwrap_or_else(PoisonError::into_inner).add(departure);
}

/// What the functions above have printed so far.
pub fn of_command() -> Departures {
    OF_COMMAND.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Whether a command with many runs prints a departure of theirs. The other notes say how files were read.
pub fn is_prominent(departure: &Departure) -> bool {
    departure.severity > Severity::Note
        || matches!(
            departure.kind,
            DepartureKind::Targets
                | DepartureKind::Release
                | DepartureKind::SameRandomNumbers
                | DepartureKind::DroppedMessages
        )
}

/// Describes the departures of many runs, each of which has a name. Runs that depart from the same request
/// share a line. Warnings come before notes, and frequent ones first.
pub fn of_runs(runs: impl Iterator<Item = (String, Vec<Departure>)>, noun: &str) -> Vec<String> {
    of_runs_labelled(runs, noun, |severity| if severity == Severity::Note { "note" } else { "warning" })
}

/// The same, with another word for each severity.
pub fn of_runs_labelled(
    runs: impl Iterator<Item = (String, Vec<Departure>)>,
    noun: &str,
    label_of: fn(Severity) -> &'static str,
) -> Vec<String> {
    let mut groups: BTreeMap<(Severity, DepartureKind, String), Vec<(String, Departure)>> = BTreeMap::new();
    for (name, departures) in runs {
        for departure in departures {
            let subject = match departure.kind {
                // The text has counts, which differ from run to run.
                DepartureKind::DroppedMessages if departure.asked.is_none() => String::new(),
                _ => departure.asked.as_ref().unwrap_or(&departure.happened).clone(),
            };
            let group = groups.entry((departure.severity, departure.kind, subject)).or_default();
            if group.last().is_none_or(|(last, _)| *last != name) {
                group.push((name.clone(), departure));
            }
        }
    }
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|((severity, ..), group)| Reverse((*severity, group.len())));
    let mut lines = Vec::new();
    for ((severity, ..), group) in groups {
        let label = label_of(severity);
        let (name, first) = &group[0];
        lines.push(if group.len() == 1 {
            format!("{label} in {noun} {name}: {first}")
        } else if group.iter().all(|(_, other)| other.happened == first.happened) {
            format!("{label} in {} {noun}s: {first}", group.len())
        } else {
            format!("{label} in {} {noun}s, such as {name}: {first}", group.len())
        });
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn departures_are_distinct_and_bounded_but_keep_a_late_flaw() {
        let mut departures = Departures::default();
        departures.add(&Departure::warning(Cause::Program, "long ".repeat(1_000)));
        for number in 0..1_000 {
            departures.add(&Departure::warning(Cause::Program, (number / 2).to_string()));
        }
        let texts = departures.texts(Severity::Warning);
        assert_eq!(texts.len(), MAX_OF_SEVERITY);
        assert_eq!(texts[1..4], ["0", "1", "2"]);
        assert!(texts[0].chars().count() <= MAX_CHARACTERS);
        assert!(!departures.has_flaw());
        departures.add(&Departure::flaw(Cause::Machine, "stalled"));
        assert!(departures.has_flaw());
    }
}
