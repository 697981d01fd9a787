//! Reads a Jepsen history, checks it at every level, and writes it out again.

use splay_history::jepsen::{self, ReadOptions};
use splay_history::{Budget, Level, check_at, reads_after_writes};

pub fn feed(bytes: &[u8]) {
    let Ok(file) = jepsen::read(&String::from_utf8_lossy(bytes), &ReadOptions::default()) else { return };
    let history = file.history;
    assert_eq!(file.lines.len() as u64, history.events());
    reads_after_writes(&history);
    for level in Level::ALL.into_iter().filter(|level| level.accepts(history.model()).is_ok()) {
        check_at(&history, level, Budget { steps: 10_000 });
    }
    let mut written = Vec::new();
    jepsen::write(&history, Level::default(), &[], &mut written).expect("to a vector");
}
