//! Counts errors and lines that repeat: the first one is printed in full, the others are counted. Pure: texts and
//! times in, lines out.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use splay_report::InstanceNumber;

/// Number of different errors that are remembered; bounds the memory. Later ones are always printed.
const MAX_ERRORS: usize = 256;

/// Number of recent lines that are compared: more than instances write between two equal ones.
const MAX_RECENT_LINES: usize = 4096;

/// Time until the first count of a text is printed. It doubles with each count.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);

/// Repetitions of a text since the last count was printed.
#[derive(Debug)]
struct RepeatCounter {
    times: u64,
    instances: BTreeSet<InstanceNumber>,
    interval: Duration,
    /// Time at which the count is printed, once it is known.
    due: Option<Duration>,
}

impl RepeatCounter {
    fn new() -> RepeatCounter {
        RepeatCounter { times: 0, instances: BTreeSet::new(), interval: FIRST_INTERVAL, due: None }
    }

    fn count(&mut self, instance: InstanceNumber) {
        self.times += 1;
        self.instances.insert(instance);
    }

    /// Returns the line with the count, if it is due.
    fn due(&mut self, now: Duration, text: &str) -> Option<String> {
        let due = self.times > 0 && now >= *self.due.get_or_insert(now + self.interval);
        due.then(|| self.format(text))
    }

    fn format(&mut self, text: &str) -> String {
        let times = if self.times == 1 { "once".to_owned() } else { format!("{} times", self.times) };
        let instances = super::summary::instances(self.instances.len() as u32);
        (self.times, self.interval, self.due) = (0, self.interval * 2, None);
        self.instances.clear();
        format!("{times} more, in {instances}: {text}")
    }
}

/// Printed errors, and how often each came since.
#[derive(Debug, Default)]
pub struct Repeats {
    known: HashMap<String, RepeatCounter>,
}

impl Repeats {
    /// Whether an error is new. Counts it otherwise.
    pub fn is_new(&mut self, instance: InstanceNumber, error: &str) -> bool {
        if let Some(counter) = self.known.get_mut(error) {
            counter.count(instance);
            return false;
        }
        if self.known.len() < MAX_ERRORS {
            self.known.insert(error.to_owned(), RepeatCounter::new());
        }
        true
    }

    /// Returns the lines with the counts that are due.
    pub fn due(&mut self, now: Duration) -> Vec<String> {
        let mut lines: Vec<String> =
            self.known.iter_mut().filter_map(|(error, counter)| counter.due(now, error)).collect();
        lines.sort();
        lines
    }
}

/// Lines that several instances write. A line that only one instance repeats is printed each time.
#[derive(Debug, Default)]
pub struct SharedLines {
    known: HashMap<String, Line>,
    /// Lines of a single instance, the oldest first. New lines replace the oldest.
    single: VecDeque<String>,
}

#[derive(Debug)]
struct Line {
    first: InstanceNumber,
    /// Set once another instance has written it.
    shared: Option<RepeatCounter>,
}

impl SharedLines {
    /// Whether to print a line. Counts it otherwise.
    pub fn is_new(&mut self, instance: InstanceNumber, text: &str) -> bool {
        if let Some(line) = self.known.get_mut(text) {
            if line.shared.is_none() && line.first == instance {
                return true;
            }
            line.shared.get_or_insert_with(RepeatCounter::new).count(instance);
            return false;
        }
        if self.single.len() >= MAX_RECENT_LINES
            && let Some(oldest) = self.single.pop_front()
            && self.known.get(&oldest).is_some_and(|line| line.shared.is_none())
        {
            self.known.remove(&oldest);
        }
        // Bounds the number of shared lines too.
        if self.known.len() < 2 * MAX_RECENT_LINES {
            self.known.insert(text.to_owned(), Line { first: instance, shared: None });
            self.single.push_back(text.to_owned());
        }
        true
    }

    /// Returns the lines with the counts that are due.
    pub fn due(&mut self, now: Duration) -> Vec<String> {
        self.format_counts(|counter, text| counter.due(now, text))
    }

    /// Returns the lines with all counts that were not printed yet.
    pub fn remaining(&mut self) -> Vec<String> {
        self.format_counts(|counter, text| (counter.times > 0).then(|| counter.format(text)))
    }

    fn format_counts(&mut self, format: impl Fn(&mut RepeatCounter, &str) -> Option<String>) -> Vec<String> {
        let shared = self
            .known
            .iter_mut()
            .filter_map(|(text, line)| line.shared.as_mut().map(|counter| (text, counter)));
        let mut lines: Vec<String> = shared.filter_map(|(text, counter)| format(counter, text)).collect();
        lines.sort();
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_is_shown_and_the_others_are_counted() {
        let mut repeats = Repeats::default();
        let second = Duration::from_secs;
        assert!(repeats.is_new(1, "a.lua:1: no") && repeats.is_new(1, "a.lua:2: no"));
        assert!((2..=9).all(|instance| !repeats.is_new(instance, "a.lua:1: no")));
        assert!(!repeats.is_new(2, "a.lua:1: no"));
        assert!(repeats.due(second(5)).is_empty());
        assert_eq!(repeats.due(second(6)), ["9 times more, in 8 instances: a.lua:1: no"]);
        assert!(!repeats.is_new(1, "a.lua:1: no"));
        assert!(repeats.due(second(7)).is_empty() && repeats.due(second(8)).is_empty());
        assert_eq!(repeats.due(second(9)), ["once more, in 1 instance: a.lua:1: no"]);
        assert!(repeats.due(second(99)).is_empty());
    }

    #[test]
    fn its_memory_is_bounded() {
        let mut repeats = Repeats::default();
        assert!((0..1000).all(|number| repeats.is_new(1, &number.to_string())));
        assert!(repeats.is_new(2, "999") && !repeats.is_new(2, "0"));
        assert_eq!(repeats.known.len(), MAX_ERRORS);
    }

    #[test]
    fn lines_are_counted_once_a_second_instance_writes_them() {
        let mut lines = SharedLines::default();
        assert!((0..5).all(|_| lines.is_new(1, "tick")));
        assert!((2..=9).all(|instance| !lines.is_new(instance, "tick")) && !lines.is_new(1, "tick"));
        assert!(lines.is_new(2, "tock"));
        assert!(lines.due(Duration::ZERO).is_empty());
        assert_eq!(lines.due(FIRST_INTERVAL), ["9 times more, in 9 instances: tick"]);
        assert!(lines.remaining().is_empty() && !lines.is_new(3, "tick"));
        assert_eq!(lines.remaining(), ["once more, in 1 instance: tick"]);
    }

    #[test]
    fn new_lines_take_the_place_of_old_ones() {
        let mut lines = SharedLines::default();
        assert!(lines.is_new(1, "ready") && !lines.is_new(2, "ready"));
        assert!((0..5 * MAX_RECENT_LINES).all(|number| lines.is_new(1, &number.to_string())));
        assert!(lines.is_new(1, "done") && !lines.is_new(2, "done") && !lines.is_new(3, "ready"));
        assert!(lines.is_new(2, "0") && lines.known.len() <= 2 * MAX_RECENT_LINES);
    }
}
