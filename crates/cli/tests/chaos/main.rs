//! Kills processes of a testbed and cuts its networks: no output may be lost or occur twice. Runs five
//! rounds; the long test runs fifty, `SPLAY_CHAOS_ROUNDS=N` another number, `SPLAY_CHAOS_SEED=S`
//! repeats a failed one.

#![allow(clippy::print_stderr)]

#[path = "../support/mod.rs"]
mod support;

mod audit;
mod native;
mod netns;
mod partition;
mod proxy;
mod replacement;
mod rounds;
mod testbed;

use rounds::{Round, SEATS, SPLAYDS};
use testbed::{Plan, Testbed};

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is `{text}`, not a number")))
}

#[test]
#[ignore = "full tier: runs in real time"]
fn nothing_is_lost_whatever_is_killed() {
    play(5);
}

fn play(rounds: u64) {
    let rounds = number("SPLAY_CHAOS_ROUNDS").unwrap_or(rounds);
    let seeds = match number("SPLAY_CHAOS_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..rounds,
    };
    // One testbed for all rounds, so that leftovers of a round show in the next.
    let mut testbed = Testbed::start(&Plan::here(SPLAYDS, SEATS));
    for seed in seeds {
        Round::of(seed).play(&mut testbed);
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn nothing_is_lost_in_fifty_rounds() {
        play(50);
    }
}
