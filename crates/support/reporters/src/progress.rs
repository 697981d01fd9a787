//! The progress line of `splay run`: instances up, exited and failed, and log lines per second.

use std::io::IsTerminal;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use splay_report::event::Event;

use crate::reporter::{Reporter, ReporterError};
use crate::run_state::RunState;

/// Log lines are averaged over this time.
const RATE_WINDOW: Duration = Duration::from_secs(1);

/// Creates a progress line on standard error; `None`: that is no terminal.
pub fn bar() -> Option<ProgressBar> {
    if !std::io::stderr().is_terminal() {
        return None;
    }
    let style = ProgressStyle::with_template("{spinner} {elapsed} {msg}").expect("well-formed template");
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr()).with_style(style);
    Some(bar.with_message("starting"))
}

pub struct Progress {
    bar: ProgressBar,
    window: (Duration, u64),
    rate: u64,
}

impl Progress {
    pub fn new(bar: ProgressBar) -> Progress {
        Progress { bar, window: (Duration::ZERO, 0), rate: 0 }
    }
}

impl Reporter for Progress {
    fn on_event(&mut self, _event: &Event) -> Result<(), ReporterError> {
        Ok(())
    }

    fn tick(&mut self, now: Duration, run_state: &RunState) -> Result<(), ReporterError> {
        let (since, lines) = self.window;
        let passed = now.saturating_sub(since);
        if passed >= RATE_WINDOW {
            self.rate = ((run_state.lines() - lines) as f64 / passed.as_secs_f64()).round() as u64;
            self.window = (now, run_state.lines());
        }
        self.bar.set_message(line(run_state, self.rate));
        self.bar.tick();
        Ok(())
    }

    fn finish(&mut self, _run_state: &RunState) -> Result<(), ReporterError> {
        self.bar.finish_and_clear();
        Ok(())
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

fn line(run_state: &RunState, rate: u64) -> String {
    let stopping = run_state.cause().map_or(String::new(), |cause| format!(", stopping: {cause}"));
    let (up, exited, failed) = (run_state.up(), run_state.exited(), run_state.failed());
    format!("{up} up, {exited} exited, {failed} failed, {rate} log lines/s{stopping}")
}
