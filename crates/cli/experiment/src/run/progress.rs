//! Shows the progress of an experiment on standard error: one changing line on a terminal, or lines at intervals in a log.

use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use splay_common::failure::print_status;
use splay_reporters::progress;

use crate::run::estimate::short;

/// Time of the first line in a log. Shorter experiments need none.
const FIRST_LINE_AFTER: Duration = Duration::from_secs(3);

/// The intervals between two lines of a log double up to this one.
const MAX_LINE_INTERVAL: Duration = Duration::from_secs(60);

pub enum Progress {
    Hidden,
    Terminal(ProgressBar),
    Log {
        begun: Instant,
        /// Time of the next line, since `begun`.
        due: Duration,
    },
}

impl Progress {
    pub fn new(is_shown: bool) -> Progress {
        if !is_shown {
            return Progress::Hidden;
        }
        progress::bar()
            .map_or(Progress::Log { begun: Instant::now(), due: FIRST_LINE_AFTER }, Progress::Terminal)
    }

    /// Shows the present state, if it is time for that.
    pub fn update(&mut self, describe: impl FnOnce() -> String) {
        match self {
            Progress::Terminal(bar) => {
                bar.set_message(describe());
                bar.tick();
            }
            Progress::Log { begun, due } if begun.elapsed() >= *due => {
                let elapsed = begun.elapsed();
                *due = elapsed + elapsed.min(MAX_LINE_INTERVAL);
                print_status(&format!("after {}: {}", short(elapsed), describe()));
            }
            Progress::Log { .. } | Progress::Hidden => {}
        }
    }

    /// Prints a message that stays.
    pub fn print(&self, message: &str) {
        match self {
            Progress::Terminal(bar) => bar.suspend(|| print_status(message)),
            Progress::Log { .. } | Progress::Hidden => print_status(message),
        }
    }

    pub fn finish(&self) {
        if let Progress::Terminal(bar) = self {
            bar.finish_and_clear();
        }
    }
}
