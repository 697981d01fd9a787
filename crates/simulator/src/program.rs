//! Runs a single program in virtual time, on a simulated network of its own.

use std::io;
use std::time::Duration;

use splay_model::seed::Seed;
use splay_runtime::host::{EndReason, InstanceConfig};
use splay_runtime::standalone::{ProgramOutput, run_program_over};

use crate::{NetworkConfig, VirtualDriver};

/// Runs a program until it ends or `limit` has passed. Returns why it ended (`None`: the time limit) and the virtual time.
pub fn simulate_program(
    config: InstanceConfig,
    seed: Seed,
    limit: Duration,
    output: ProgramOutput<'_>,
) -> io::Result<(Option<EndReason>, Duration)> {
    run_program_over(Box::new(VirtualDriver::new(seed, &NetworkConfig::default())), config, limit, output)
}
