//! Log lines for developers of the command, on standard error, if the environment variable SPLAY_LOG asks for them
//! (`SPLAY_LOG=debug`, `SPLAY_LOG=splay_runtime=trace`).

use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

/// Starts the log. Without SPLAY_LOG it costs nothing.
pub fn start() {
    let Ok(chosen) = std::env::var("SPLAY_LOG") else { return };
    let filter = chosen.parse::<Targets>();
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    tracing_subscriber::registry().with(lines).with(filter.as_ref().ok().cloned().unwrap_or_default()).init();
    if let Err(error) = filter {
        tracing::error!("invalid SPLAY_LOG: {error}");
    }
}
