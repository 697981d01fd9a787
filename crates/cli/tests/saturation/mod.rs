//! Busy links and busy CPUs, and what a run says about its own limits.

mod bursts;
mod laws;
mod limits;
mod server;
mod textbook;
mod varying;

use crate::support::{Outcome, Workspace, succeeds};

/// The numbers in each line that the program has printed.
fn printed(outcome: &Outcome) -> Vec<Vec<f64>> {
    let numbers = |line: &str| line.split_whitespace().map(|word| word.parse().expect(line)).collect();
    outcome.lines().into_iter().map(numbers).collect()
}
