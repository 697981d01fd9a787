//! The testbed that a sweep starts with `--on`, and its recovery from mishaps.
//!
//! Every job has to measure the same machines, so the sweep can't continue without one of them. When a machine is lost, the runner
//! stops the jobs in progress, and a new testbed replaces the whole old one as soon as all machines can reach each other again.
//! [`crate::run::blame`] decides which of the affected jobs are repeated.
//!
//! Replacing everything reuses the checks that run at startup, and no job inherits state from before the
//! outage.

use std::time::{Duration, Instant};

use splay_common::failure::{Failure, print_status};
use splay_machines::{NetworkArgs, RECONNECT_TIMEOUT, Target};
use splay_model::departure::{Cause, Departure};
use splay_reporters::warnings::tell;

use crate::run::check::{CommandLine, TemporaryTestbed};

/// The pause between attempts to reconnect doubles from the first of these times to the second.
const PAUSES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub struct OwnTestbed {
    cli: &'static dyn CommandLine,
    target: Target,
    network: NetworkArgs,
    seats: u32,
    /// The number of machines.
    pub size: usize,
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
        let testbed = cli.start_testbed(target, network, seats, is_interrupted)?;
        let (size, running) = (testbed.size(), Some(testbed));
        Ok(OwnTestbed {
            cli,
            target: target.clone(),
            network: network.clone(),
            seats,
            size,
            running,
            loss: None,
        })
    }

    pub fn variables(&self) -> Vec<(&'static str, String)> {
        self.running.iter().flat_map(|testbed| testbed.variables()).collect()
    }

    pub fn is_broken(&self) -> bool {
        self.loss.is_some()
    }

    /// Looks for lost machines, and returns why the testbed is broken.
    pub fn find_loss(&mut self) -> Result<Option<&str>, Failure> {
        if let (Some(testbed), None) = (&mut self.running, &self.loss) {
            self.loss = testbed.find_loss()?;
        }
        Ok(self.loss.as_deref())
    }

    /// Replaces a broken testbed.
    pub fn restart(&mut self, is_interrupted: &dyn Fn() -> bool) -> Result<(), Failure> {
        tell(&Departure::warning(
            Cause::Machine,
            format!("{}; reconnecting", self.loss.take().unwrap_or_default()),
        ));
        // The old testbed has to release its ports and its allocation first.
        self.running = None;
        let start = || self.cli.start_testbed(&self.target, &self.network, self.seats, is_interrupted);
        self.running = Some(await_machines(start, is_interrupted)?);
        print_status("reconnected to all machines");
        Ok(())
    }

    /// Has the testbed replaced before the next job.
    pub fn give_up(&mut self, why: &str) {
        self.loss.get_or_insert_with(|| why.to_owned());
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
