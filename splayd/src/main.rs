//! The SPLAY daemon: joins a controller and hosts its jobs' instances on one machine.
//!
//! The tokio runtime is single-threaded, because the kernel kills a jobd when the thread that spawned it
//! exits. Clock probes and blocking file work run on other threads, which must never spawn a jobd.

mod check;
mod clock;
mod config;
mod confine;
mod confinement_probe;
mod daemon;
mod facts;
mod file_cache;
mod gateway;
mod host;
mod identity;
mod jobd;
mod jobd_process;
mod machine;
mod names;
mod pipe;
mod ports;
mod session;
mod spool;
mod status;
mod unstored;
mod user;

use std::io::{self, IsTerminal as _, Write as _};
use std::num::NonZeroU32;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use splay_lualib as _;
use splay_protocol::join::{JoinToken, JoinTokenError};
use splay_runtime::memory::Allocator;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

use crate::check::{CheckReport, Workload};
use crate::config::{Config, ConfigError, ConfigOptions};
use crate::daemon::DaemonError;
use crate::facts::{KernelFolders, MachineFacts};

/// Without it, a jobd that is refused memory would abort, which counts as a crash of its program.
#[global_allocator]
static ALLOCATOR: Allocator<std::alloc::System> = Allocator(std::alloc::System);

/// The configuration file, an option or the join token is wrong.
const STATUS_CONFIGURATION: u8 = 3;
/// The controller refuses this splayd, and another attempt would not help.
const STATUS_REFUSED: u8 = 4;

/// Host SPLAY application instances on one machine.
///
/// A splayd joins a controller once, using a token from that controller, and then hosts instances of the jobs
/// that users submit. To run an application on just this machine, use `splay run`.
///
/// Exit status: 0 success, 1 failure, 2 usage error, 3 invalid configuration or join token, 4 the controller
/// rejected this splayd.
#[derive(Debug, Parser)]
#[command(name = "splayd", version, arg_required_else_help = true)]
#[command(after_help = "Examples:\n  splayd check\n  splayd join splay-join:v1:...\n  splayd run")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check whether this machine can host instances as configured
    ///
    /// Exit status: 0 if the machine meets every requirement (advice may still be printed), 1 if not, 3 if
    /// the configuration is invalid.
    #[command(after_help = "Examples:\n  splayd check\n  splayd check --instances 5000 --json")]
    Check {
        /// Check for N concurrent instances (default: as configured)
        #[arg(long, value_name = "N")]
        instances: Option<NonZeroU32>,
        /// Print the results as a single JSON object
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        options: ConfigOptions,
    },
    /// Join a controller
    ///
    /// Creates this splayd's key, presents it to the controller along with the token, and saves the
    /// controller's details in the data folder. After that, `splayd run` doesn't need a token.
    #[command(after_help = "Examples:\n  splayd join splay-join:v1:eyJ1cmwi...\n  \
                            splayd join --data-directory ./data @token")]
    Join {
        /// The join token printed by the controller, or @FILE to read it from a file
        token: String,
        #[command(flatten)]
        options: ConfigOptions,
    },
    /// Host instances until stopped by a signal
    ///
    /// Runs in the foreground and logs to standard error. Set SPLAY_LOG to control logging (`debug`,
    /// `splayd=trace` ...). On SIGTERM, splayd stops its jobs, notifies the controller and exits. A second
    /// SIGTERM makes it exit immediately.
    #[command(after_help = "Examples:\n  splayd run\n  splayd run --config ./splayd.toml\n  \
                            splayd run --join splay-join:v1:eyJ1cmwi... --max-instances 500")]
    Run {
        /// Join with this token first, unless already joined to its controller; @FILE reads the token from a
        /// file
        #[arg(long, value_name = "TOKEN")]
        join: Option<String>,
        /// Join as a new splayd on every start, as a pod does. When it exits, the controller forgets it and
        /// the token can be used again
        #[arg(long, requires = "join")]
        ephemeral: bool,
        #[command(flatten)]
        options: ConfigOptions,
    },
    /// Host the instances of one job; splayd starts this process
    #[command(hide = true)]
    Jobd {
        /// Job identifier, for lists of processes
        job: String,
    },
    /// Look up names for jobd, which starts this process
    #[command(hide = true)]
    Names,
    /// Try what jobd may do; for tests
    #[command(hide = true)]
    ConfineProbe { folder: std::path::PathBuf, port: u16 },
}

fn main() -> ExitCode {
    splay_runtime::registry::ship_modules(splay_runtime::registry::bundled_module);
    splay_files::private::mask_new_files();
    match Arguments::parse().command {
        Command::Check { instances, json, options } => exit_code(check(instances, json, &options)),
        Command::Join { token, options } => exit_code(join(&token, &options)),
        Command::Run { join, ephemeral, options } => exit_code(run(join.as_deref(), ephemeral, &options)),
        Command::Jobd { .. } => {
            init_logging();
            splay_services::init();
            jobd::main()
        }
        Command::Names => exit_code(names::main().map(|()| ExitCode::SUCCESS).map_err(Into::into)),
        Command::ConfineProbe { folder, port } => {
            exit_code(confinement_probe::main(&folder, port).map(|()| ExitCode::SUCCESS).map_err(Into::into))
        }
    }
}

/// Prints the error on one line and chooses the exit status.
fn exit_code(outcome: anyhow::Result<ExitCode>) -> ExitCode {
    let error = match outcome {
        Ok(code) => return code,
        Err(error) => error,
    };
    let _ = writeln!(io::stderr(), "splayd: {error:#}");
    if error.is::<ConfigError>() || error.is::<JoinTokenError>() {
        return STATUS_CONFIGURATION.into();
    }
    match error.downcast_ref() {
        Some(DaemonError::Session(error)) if error.is_final() => STATUS_REFUSED.into(),
        _ => ExitCode::FAILURE,
    }
}

fn init_logging() {
    let chosen = std::env::var("SPLAY_LOG").ok();
    let filter = chosen.as_deref().unwrap_or("info").parse::<Targets>();
    let lines =
        tracing_subscriber::fmt::layer().with_writer(io::stderr).with_ansi(io::stderr().is_terminal());
    let default = Targets::new().with_default(LevelFilter::INFO);
    tracing_subscriber::registry().with(lines).with(filter.as_ref().unwrap_or(&default).clone()).init();
    if let Err(error) = filter {
        tracing::warn!("SPLAY_LOG is not understood, so the level is info: {error}");
    }
}

/// The runtime needs a single thread: the kernel kills a jobd when the thread that started it ends.
fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

fn check(instances: Option<NonZeroU32>, json: bool, options: &ConfigOptions) -> anyhow::Result<ExitCode> {
    let config = Config::load(options)?;
    let configured = NonZeroU32::new(config.max_instances).unwrap_or(NonZeroU32::MIN);
    let workload = Workload { instances: instances.unwrap_or(configured) };
    let report = CheckReport::new(
        MachineFacts::gather(&KernelFolders::default()),
        workload,
        confine::degraded(&config),
    );
    let mut out = io::stdout().lock();
    if json {
        serde_json::to_writer_pretty(&mut out, &report)?;
        writeln!(out)?;
    } else {
        write!(out, "{report}")?;
    }
    Ok(if report.fit { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Reads a join token from the argument or from a file. Every user of the machine can see command
/// lines, so a file is safer.
fn read_token(text: &str) -> anyhow::Result<JoinToken> {
    Ok(match text.strip_prefix('@') {
        Some(path) => {
            let context = || format!("join token `{path}`");
            let bytes = std::fs::read(path).with_context(context)?;
            splay_import::text::decode(&bytes).map_err(anyhow::Error::msg).with_context(context)?.parse()?
        }
        None => text.parse()?,
    })
}

fn join(token: &str, options: &ConfigOptions) -> anyhow::Result<ExitCode> {
    init_logging();
    let token = read_token(token)?;
    let config = Config::load(options)?;
    let url = token.url.clone();
    let splayd = runtime()?.block_on(daemon::join(&config, token))?;
    writeln!(io::stdout(), "Joined {url} as {splayd}.")?;
    Ok(ExitCode::SUCCESS)
}

fn run(token: Option<&str>, is_ephemeral: bool, options: &ConfigOptions) -> anyhow::Result<ExitCode> {
    init_logging();
    let token = token.map(read_token).transpose()?;
    let config = Config::load(options)?;
    splay_drivers::real::raise_descriptor_limit();
    let runtime = runtime()?;
    let outcome = runtime.block_on(daemon::run(config, token, is_ephemeral));
    runtime.shutdown_background();
    outcome?;
    Ok(ExitCode::SUCCESS)
}
