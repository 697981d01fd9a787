//! The warnings and notes of a run, for its summary.

use std::sync::{Mutex, PoisonError};

use splay_overlay_svg::svg::shortened;
use splay_report::status::print_status;

/// A program can cause any number of warnings, and summary.json should stay readable.
const MAX_WARNINGS: usize = 100;
const MAX_CHARACTERS: usize = 1_000;

/// Distinct texts, in the order in which they first came.
#[derive(Debug, Clone, Default)]
pub struct Warnings(Vec<String>);

impl Warnings {
    pub fn add(&mut self, text: &str) {
        if self.0.len() < MAX_WARNINGS {
            let text = shortened(text, MAX_CHARACTERS);
            if !self.0.contains(&text) {
                self.0.push(text);
            }
        }
    }

    pub fn texts(&self) -> &[String] {
        &self.0
    }
}

/// Most of the command's own warnings arise while it reads its input, before there is a sink. A process writes the summary of
/// at most one run, and a run that is forked from a common prefix inherits them.
static OF_COMMAND: Mutex<Warnings> = Mutex::new(Warnings(Vec::new()));

/// Prints `splay: warning: TEXT`, and keeps the text for the run's summary.
pub fn warn(text: &str) {
    tell("warning: ", text);
}

/// Prints `splay: note: TEXT`, and keeps the text for the run's summary.
pub fn note(text: &str) {
    tell("note: ", text);
}

/// Prints `splay: TEXT`, and keeps the text for the run's summary.
pub fn remark(text: &str) {
    tell("", text);
}

fn tell(label: &str, text: &str) {
    print_status(&format!("{label}{text}"));
    OF_COMMAND.lock().unwrap_or_else(PoisonError::into_inner).add(text);
}

/// What the functions above have printed so far.
pub(crate) fn of_command() -> Warnings {
    OF_COMMAND.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_distinct_and_bounded() {
        let mut warnings = Warnings::default();
        warnings.add(&"long ".repeat(1_000));
        for number in 0..1_000 {
            warnings.add(&(number / 2).to_string());
        }
        let texts = warnings.texts();
        assert_eq!(texts.len(), MAX_WARNINGS);
        assert_eq!(texts[1..4], ["0", "1", "2"]);
        assert!(texts[0].chars().count() <= MAX_CHARACTERS);
    }
}
