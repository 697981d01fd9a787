//! The events of a run for its page: faults, violations, errors and lines of output.

use serde::Serialize;
use splay_model::faults::Fault;

use splay_report::EndReason;
use splay_report::event::{Event, EventKind};
use splay_reporters::check_results::Violation;

/// Further events of one kind are only counted.
const MAX_LINES: usize = 5_000;
const MAX_ERRORS: usize = 200;
const MAX_FAULTS: usize = 2_000;

/// Longer texts are cut.
const MAX_LINE_CHARS: usize = 500;
const MAX_ERROR_CHARS: usize = 4_000;

/// A fault of many nodes lists them all.
const MAX_FAULT_CHARS: usize = 120;

/// See `Note` in `data.js`.
#[derive(Debug, Serialize)]
struct Note {
    at: u64,
    node: Option<u32>,
    text: String,
}

/// See `Fault` in `data.js`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FaultPeriod {
    from: u64,
    to: Option<u64>,
    kind: &'static str,
    text: String,
    is_of_nodes: bool,
    count: usize,
    nodes: Vec<u32>,
    twins: Vec<(u32, u32)>,
}

#[derive(Debug, Default, Serialize)]
pub struct Events {
    lines: Vec<Note>,
    errors: Vec<Note>,
    violations: Vec<Note>,
    #[serde(skip)]
    faults: Vec<(u64, Option<u64>, Fault)>,
    /// Numbers of all lines, errors and faults.
    #[serde(skip)]
    counts: [usize; 3],
}

fn cut(text: &str, chars: usize) -> String {
    text.char_indices().nth(chars).map_or(text.to_owned(), |(at, _)| format!("{}…", &text[..at]))
}

fn violation_text(name: &str, message: &str) -> String {
    cut(&format!("{name}: {message}"), MAX_ERROR_CHARS)
}

/// Counts an item, and keeps it if it is among the first.
fn keep<T>(list: &mut Vec<T>, count: &mut usize, most: usize, item: impl FnOnce() -> T) {
    *count += 1;
    list.extend((*count <= most).then(item));
}

impl Events {
    pub fn add(&mut self, event: &Event) {
        let at = event.at.as_micros() as u64;
        let note = |node: &u32, text: &str, chars| Note { at, node: Some(*node), text: cut(text, chars) };
        let [lines, errors, faults] = &mut self.counts;
        match &event.what {
            EventKind::Output { instance, line, .. } => {
                let line = || note(instance, &String::from_utf8_lossy(line), MAX_LINE_CHARS);
                keep(&mut self.lines, lines, MAX_LINES, line);
            }
            EventKind::ThreadDied { instance, error, .. }
            | EventKind::Ended { instance, ending: EndReason::Error(error), .. } => {
                keep(&mut self.errors, errors, MAX_ERRORS, || note(instance, error, MAX_ERROR_CHARS));
            }
            // Each instance reports a global check.
            EventKind::Violated { instance, name, message } => {
                let text = violation_text(name, message);
                if self.violations.len() < MAX_ERRORS
                    && self.violations.iter().all(|other| other.text != text)
                {
                    self.violations.push(Note { at, node: *instance, text });
                }
            }
            EventKind::Fault { parsed: Some(parsed), over: false, .. } => {
                let period = || (at, parsed.is_momentary().then_some(at), Fault::clone(parsed));
                keep(&mut self.faults, faults, MAX_FAULTS, period);
            }
            EventKind::Fault { parsed: Some(parsed), over: true, .. } => {
                let open = self.faults.iter_mut().find(|(_, to, fault)| to.is_none() && *fault == **parsed);
                open.into_iter().for_each(|(_, to, _)| *to = Some(at));
            }
            _ => {}
        }
    }

    /// A history is judged at the end of the run, but it was violated when the last of its conflicting operations ended.
    pub fn backdate(&mut self, violations: &[Violation]) {
        for Violation { name, message, operations, .. } in violations {
            let Some(end) = operations.iter().map(|operation| operation.ended).max() else { continue };
            let text = violation_text(name, message);
            if let Some(note) = self.violations.iter_mut().find(|note| note.text == text) {
                note.at = end.as_micros() as u64;
            }
        }
        self.violations.sort_by_key(|note| note.at);
    }

    pub fn is_violated(&self) -> bool {
        !self.violations.is_empty()
    }

    pub fn fault_kinds(&self) -> impl Iterator<Item = &str> {
        self.faults.iter().map(|(.., fault)| fault.name())
    }

    /// The faults, each with those of its nodes that the page shows.
    pub fn faults(&self, nodes: u32, is_shown: impl Fn(u32) -> bool) -> Vec<FaultPeriod> {
        let period = |(from, to, fault): &(u64, Option<u64>, Fault)| {
            let affected = fault.affected(nodes);
            FaultPeriod {
                from: *from,
                to: *to,
                kind: fault.name(),
                text: cut(&fault.to_string(), MAX_FAULT_CHARS),
                is_of_nodes: fault.is_of_nodes(),
                count: affected.len(),
                nodes: affected.into_iter().filter(|&node| is_shown(node)).collect(),
                twins: fault.twin_pairs(nodes),
            }
        };
        self.faults.iter().map(period).collect()
    }

    /// Phrases for the events that the page leaves out.
    pub fn omissions(&self) -> impl Iterator<Item = String> {
        let limits = [(MAX_LINES, "lines of output"), (MAX_ERRORS, "errors"), (MAX_FAULTS, "faults")];
        let cut = self.counts.into_iter().zip(limits).filter(|(count, (most, _))| count > most);
        cut.map(|(count, (most, what))| format!("the first {most} of {count} {what}"))
    }
}
