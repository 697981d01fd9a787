//! Tests networks of unequal peers: access links, NAT, latencies per pair, and large messages.

mod access;
mod links;
mod nat;

use crate::support::{Outcome, Workspace};

/// Runs `splay sim app.lua` with the options in `line`, and then with `words`, which may contain spaces.
fn simulate(workspace: &Workspace, line: &str, words: &[&str]) -> Outcome {
    let line = ["sim", "app.lua"].into_iter().chain(line.split_whitespace());
    Outcome::of(workspace.splay(&line.chain(words.iter().copied()).collect::<Vec<_>>()))
}

fn numbers(outcome: &Outcome) -> Vec<f64> {
    outcome.lines().iter().map(|line| line.parse().expect(line)).collect()
}
