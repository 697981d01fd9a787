//! The testbed that a sweep starts with `--on`, and its recovery from mishaps.
//!
//! Every job has to measure the same machines, so the sweep can't continue without one of them. When a machine is lost, the runner
//! stops the jobs in progress, and a new testbed replaces the whole old one as soon as all machines can reach each other again.
//! The affected jobs are then repeated, except those that have found a violation, which a second attempt might miss.

use std::path::Path;
use std::time::{Duration, Instant};

use splay_common::failure::{Failure, print_status};
use splay_machines::{NetworkArgs, RECONNECT_TIMEOUT, Target};
use splay_report::checks::{CheckState, Checks};
use splay_reporters::results::read_json;

use crate::check::{CommandLine, TemporaryTestbed};

/// A job that is disturbed more often than this is probably the cause, for example by overloading its machines.
const MAX_REPEATS: usize = 3;

/// The pause between attempts to reconnect doubles from the first of these times to the second.
const PAUSES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub struct OwnTestbed {
    cli: &'static dyn CommandLine,
    target: Target,
    network: NetworkArgs,
    seats: u32,
    running: Option<Box<dyn TemporaryTestbed>>,
    /// Why the testbed has to be replaced before the next job.
    loss: Option<String>,
}

impl OwnTestbed {
    pub fn start(
        cli: &'static dyn CommandLine,
        target: &Target,
        network: &NetworkArgs,
        seats: u32,
        is_interrupted: &dyn Fn() -> bool,
    ) -> Result<OwnTestbed, Failure> {
        let running = Some(cli.start_testbed(target, network, seats, is_interrupted)?);
        Ok(OwnTestbed { cli, target: target.clone(), network: network.clone(), seats, running, loss: None })
    }

    pub fn variables(&self) -> Vec<(&'static str, String)> {
        self.running.iter().flat_map(|testbed| testbed.variables()).collect()
    }

    pub fn is_broken(&self) -> bool {
        self.loss.is_some()
    }

    /// Looks for lost machines.
    pub fn check(&mut self) -> Result<(), Failure> {
        if let (Some(testbed), None) = (&mut self.running, &self.loss) {
            self.loss = testbed.find_loss()?;
        }
        Ok(())
    }

    /// Replaces a broken testbed.
    pub fn restart(&mut self, is_interrupted: &dyn Fn() -> bool) -> Result<(), Failure> {
        print_status(&format!("warning: {}; reconnecting", self.loss.take().unwrap_or_default()));
        // The old testbed has to release its ports and its allocation first.
        self.running = None;
        let start = || self.cli.start_testbed(&self.target, &self.network, self.seats, is_interrupted);
        self.running = Some(await_machines(start, is_interrupted)?);
        print_status("reconnected to all machines");
        Ok(())
    }

    /// Decides whether to repeat a job that has finished with these results, and has been repeated `repeats` times already.
    pub fn reason_to_repeat(&mut self, results: &Path, repeats: usize) -> Result<Option<String>, Failure> {
        let summary = read_json(&results.join("summary.json"));
        let checks: Option<Checks> = serde_json::from_value(summary["checks"].clone()).ok();
        if checks.is_some_and(|checks| checks.in_state(CheckState::Violated).next().is_some()) {
            return Ok(None);
        }
        self.check()?;
        if repeats >= MAX_REPEATS {
            let give_up = |loss| {
                Failure::Testbed(format!(
                    "{loss}; giving up after {repeats} retries of one run; run the same command to resume"
                ))
            };
            return self.loss.as_ref().map_or(Ok(None), |loss| Err(give_up(loss)));
        }
        let rows = |key: &str| summary[key].as_array().into_iter().flatten();
        // Losing the controller only matters if it has spoiled the run, for example by delaying churn.
        let controller = rows("flaws").next().map(|_| "the controller");
        let outage = rows("outages").find_map(|outage| {
            Some(format!(
                "{} couldn't reach {}",
                outage["machine"].as_str()?,
                outage["peer"].as_str().or(controller)?
            ))
        });
        let has_lost = rows("per_instance").any(|row| row["ending"]["reason"] == "lost");
        let reason =
            self.loss.clone().or(outage).or(has_lost.then(|| "a machine lost its instances".to_owned()));
        if repeats > 0 {
            // The problem persists, and a new testbed waits until the network works.
            self.loss.clone_from(&reason);
        }
        Ok(reason)
    }
}

/// Calls `connect` until the machines are available, or the sweep has waited long enough.
pub fn await_machines<T>(
    connect: impl Fn() -> Result<T, Failure>,
    is_interrupted: &dyn Fn() -> bool,
) -> Result<T, Failure> {
    let (begun, mut pause) = (Instant::now(), PAUSES.0);
    let minutes = RECONNECT_TIMEOUT.as_secs() / 60;
    loop {
        let why = match connect() {
            Err(Failure::Testbed(why)) => why,
            outcome => return outcome,
        };
        if begun.elapsed() > RECONNECT_TIMEOUT {
            return Err(Failure::Testbed(format!(
                "gave up after {minutes} minutes, but you can resume with the same command: {why}"
            )));
        }
        if pause == PAUSES.0 {
            print_status(&format!("retrying for up to {minutes} minutes: {why}"));
        }
        let paused = Instant::now();
        while paused.elapsed() < pause {
            if is_interrupted() {
                return Err(Failure::Interrupted);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        pause = PAUSES.1.min(2 * pause);
    }
}
