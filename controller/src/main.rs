//! The command line of the controller.

#![forbid(unsafe_code)]

mod node_lists;

use std::io::{self, BufRead as _, IsTerminal as _, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::{Parser, Subcommand, ValueEnum};
use splay_controller::api;
use splay_controller::clock::now_us;
use splay_controller::config::{Config, ConfigError};
use splay_controller::secrets::{hash_password, random_password};
use splay_controller::store::{Store, UserRow};
use splay_controller::{backup, server, tls};
use splay_model::quantity::size_text;
use splay_protocol::api::{NewJoinToken, Role, User};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

/// Deploy SPLAY jobs on many machines.
///
/// `serve` runs the controller. The other commands work on its data folder, even while it's running.
///
/// Exit codes: 0 success, 1 failure, 2 usage error, 3 invalid configuration.
#[derive(Debug, Parser)]
#[command(name = "splay-controller", version, arg_required_else_help = true)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the controller, which accepts splayds and users and runs jobs
    ///
    /// On first start, it creates a certificate and an administrator, `admin`, whose password is printed only
    /// once; `splay-controller user passwd admin` sets another. SIGTERM or Ctrl-C shuts it down gracefully: jobs
    /// keep running, and the controller resumes them when it restarts. SIGHUP renews the certificate.
    #[command(
        after_help = "Examples:\n  splay-controller serve\n  splay-controller serve --data /var/lib/splay --url https://splay.example.org:8443\n  splay-controller serve --config controller.toml --database postgres://splay@localhost/splay"
    )]
    Serve {
        /// URL to advertise in join tokens and in the controller's own certificate [default: from --listen]
        #[arg(long, value_name = "URL")]
        url: Option<String>,
        #[command(flatten)]
        options: CommonOptions,
    },
    /// Manage the join tokens that splayds need to enrol
    #[command(subcommand)]
    Token(TokenCommand),
    /// Manage users
    #[command(subcommand)]
    User(UserCommand),
    /// Back up the controller's data to an archive, even while it's running
    #[command(
        after_help = "Examples:\n  splay-controller backup /backup/splay.tar\n  splay-controller backup --data /var/lib/splay --without-results splay.tar"
    )]
    Backup {
        /// Archive to write
        file: PathBuf,
        /// Leave out the jobs' result files
        #[arg(long)]
        without_results: bool,
        #[command(flatten)]
        options: CommonOptions,
    },
    /// Restore a backup into an empty data folder
    #[command(after_help = "Examples:\n  splay-controller restore --data /var/lib/splay /backup/splay.tar")]
    Restore {
        /// Archive written by `backup`
        file: PathBuf,
        #[command(flatten)]
        options: CommonOptions,
    },
    /// Print the job table each instance of a job receives, one JSON object per line
    ///
    /// The lists depend only on the options: the same seed produces the same lists everywhere, so this shows
    /// what instances receive from `splay run` with the same options.
    #[command(
        after_help = "Examples:\n  splay-controller lists -n 5\n  splay-controller lists -n 100 --list-type random --list-size 10 --seed 7"
    )]
    Lists(node_lists::NodeListOptions),
    /// Print the jobs whose logs or results nobody has fetched; `splay up` asks before it removes its folder
    #[command(hide = true)]
    Unfetched(CommonOptions),
}

#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// Create a join token and print it
    #[command(
        after_help = "Examples:\n  splay-controller token create\n  splay-controller token create --uses 40 --expires 2d --url https://controller.example:8443"
    )]
    Create {
        /// Allow N splayds to enrol with the token
        #[arg(long, default_value = "1", value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
        uses: u32,
        /// How long the token is valid: seconds, or a number followed by s, m, h or d
        #[arg(long, default_value = "7d", value_name = "TIME", value_parser = parse_duration)]
        expires: f64,
        /// Controller URL that splayds should connect to (default: the URL it last started with)
        #[arg(long, value_name = "URL")]
        url: Option<String>,
        #[command(flatten)]
        options: CommonOptions,
    },
}

#[derive(Debug, Subcommand)]
enum UserCommand {
    /// Add a user, reading the password from standard input or generating and printing one
    #[command(
        after_help = "Examples:\n  splay-controller user add ann --role user\n  echo secret-words | splay-controller user add bot --role read-only --password-stdin"
    )]
    Add {
        /// User name
        name: String,
        /// The user's role
        #[arg(long, value_enum, default_value = "user")]
        role: RoleName,
        /// Read the password from standard input
        #[arg(long)]
        password_stdin: bool,
        #[command(flatten)]
        options: CommonOptions,
    },
    /// Set a new password, and revoke all of the user's sessions and tokens
    #[command(after_help = "Examples:\n  splay-controller user passwd admin")]
    Passwd {
        /// User name
        name: String,
        /// Read the password from standard input
        #[arg(long)]
        password_stdin: bool,
        #[command(flatten)]
        options: CommonOptions,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum RoleName {
    Admin,
    User,
    ReadOnly,
}

/// Options that several commands share.
#[derive(Debug, clap::Args)]
struct CommonOptions {
    /// Read this TOML configuration file; command-line options override it
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Keep the database, the results and the certificate in this folder
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Use the PostgreSQL database at this URL (default: a file in the data folder)
    #[arg(long, value_name = "URL")]
    database: Option<String>,
    /// Listen on this address and port (serve)
    #[arg(long, value_name = "ADDR")]
    listen: Option<SocketAddr>,
    /// Keep result files in this folder, shared by all controllers that use the database (serve)
    #[arg(long, value_name = "DIR")]
    results: Option<PathBuf>,
    /// URL to advertise to other controllers that use the database (serve)
    #[arg(long, value_name = "URL")]
    internal_url: Option<String>,
    /// Certificate chain to present, in PEM format (serve)
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// The certificate's private key, in PEM format (serve)
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
}

impl CommonOptions {
    fn config(&self) -> Result<Config, ConfigError> {
        let mut config = self.config.as_deref().map(Config::load).transpose()?.unwrap_or_default();
        if let Some(data) = &self.data {
            config.data.clone_from(data);
        }
        if self.database.is_some() {
            config.database.clone_from(&self.database);
        }
        if self.results.is_some() {
            config.results.clone_from(&self.results);
        }
        if self.internal_url.is_some() {
            config.internal_url.clone_from(&self.internal_url);
        }
        config.listen = self.listen.unwrap_or(config.listen);
        if self.cert.is_some() {
            (config.cert, config.key) = (self.cert.clone(), self.key.clone());
        }
        config.check()?;
        Ok(config)
    }
}

fn parse_duration(text: &str) -> Result<f64, String> {
    let seconds = splay_model::quantity::duration(text)?.as_secs_f64();
    if (1.0..=366.0 * 86400.0).contains(&seconds) {
        Ok(seconds)
    } else {
        Err("1 s to a year is expected".to_owned())
    }
}

fn main() -> ExitCode {
    // Every file that the controller writes holds secrets or a user's data, wherever the configuration puts it.
    splay_files::private::mask_new_files();
    let result = match Arguments::parse().command {
        Command::Serve { url, options } => serve(&options, url),
        Command::Token(TokenCommand::Create { uses, expires, url, options }) => {
            create_token(&options, uses, expires, url)
        }
        Command::User(UserCommand::Add { name, role, password_stdin, options }) => {
            add_user(&options, name, role, password_stdin)
        }
        Command::User(UserCommand::Passwd { name, password_stdin, options }) => {
            set_password(&options, &name, password_stdin)
        }
        Command::Backup { file, without_results, options } => back_up(&options, &file, !without_results),
        Command::Restore { file, options } => restore(&options, &file),
        Command::Unfetched(options) => print_unfetched(&options),
        Command::Lists(arguments) => node_lists::print_node_lists(&arguments),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        // The reader has closed the output, for example `head`.
        Err(error) if node_lists::is_broken_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr(), "splay-controller: {error:#}");
            ExitCode::from(if error.is::<ConfigError>() { 3 } else { 1 })
        }
    }
}

fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build().context("start the runtime")
}

fn init_logging() {
    let chosen = std::env::var("RUST_LOG").ok();
    let filter = chosen.as_deref().unwrap_or("info").parse::<Targets>();
    let lines =
        tracing_subscriber::fmt::layer().with_writer(io::stderr).with_ansi(io::stderr().is_terminal());
    let default = Targets::new().with_default(LevelFilter::INFO);
    tracing_subscriber::registry().with(lines).with(filter.as_ref().unwrap_or(&default).clone()).init();
    if let Err(error) = filter {
        tracing::warn!("RUST_LOG is not understood, so the level is info: {error}");
    }
}

fn serve(options: &CommonOptions, url: Option<String>) -> anyhow::Result<()> {
    init_logging();
    let mut config = options.config()?;
    config.url = url.or(config.url);
    config.check()?;
    server::raise_descriptor_limit();
    let runtime = runtime()?;
    let certificate = runtime.block_on(async {
        let mut term = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
        // The start can wait for the database.
        let running = tokio::select! {
            running = server::start(config) => running?,
            _ = term.recv() => return Ok(()),
        };
        // Scripts that wait for the first line also find the second.
        let mut out = io::BufWriter::new(io::stdout().lock());
        let role = if running.is_standby { "; another controller leads" } else { "" };
        let fingerprint = hex::encode(running.fingerprint);
        writeln!(
            out,
            "listening on {}, reached at {}, sha256 {fingerprint}{role}",
            running.address, running.url
        )?;
        if let Some(password) = &running.first_password {
            writeln!(out, "user admin, password {password} (shown this once)")?;
        }
        out.flush()?;
        drop(out);
        let stop = async move {
            tokio::select! {
                _ = term.recv() => {}
                _ = tokio::signal::ctrl_c() => {}
            }
        };
        running.run_until(stop).await?;
        Ok(())
    });
    // Does not wait for blocking tasks whose result nobody needs.
    runtime.shutdown_background();
    certificate
}

async fn open(config: &Config) -> anyhow::Result<Store> {
    if config.database.is_none() && !config.data.join("controller.db").exists() {
        bail!("{}: no controller has been started with this data folder", config.data.display());
    }
    Ok(Store::open(&config.database_url()).await?)
}

fn create_token(options: &CommonOptions, uses: u32, expires: f64, url: Option<String>) -> anyhow::Result<()> {
    let config = options.config()?;
    let known = || std::fs::read_to_string(config.data.join("url")).ok();
    let url = url.or_else(|| config.url.clone()).or_else(known);
    let url = url.context("--url is needed: no controller has been started with this data folder")?;
    let new = NewJoinToken { uses, expires_in: expires, url: Some(url.trim().to_owned()) };
    api::check_join_token(&new).map_err(anyhow::Error::msg)?;
    let fingerprint = tls::token_fingerprint(&config)?;
    let generated = runtime()?.block_on(async {
        let store = open(&config).await?;
        Ok::<_, anyhow::Error>(api::make_join_token(&store, &new, url.trim(), &fingerprint).await?)
    })?;
    writeln!(io::stdout(), "{}", generated.join)?;
    Ok(())
}

fn back_up(options: &CommonOptions, file: &Path, with_results: bool) -> anyhow::Result<()> {
    runtime()?.block_on(backup::back_up(&options.config()?, file, with_results))?;
    let bytes = std::fs::metadata(file)?.len();
    Ok(writeln!(io::stdout(), "{}: {}", file.display(), size_text(bytes))?)
}

fn restore(options: &CommonOptions, file: &Path) -> anyhow::Result<()> {
    let config = options.config()?;
    let (splayds, jobs) = runtime()?.block_on(backup::restore(&config, file))?;
    Ok(writeln!(io::stdout(), "{}: {splayds} splayds, {jobs} present jobs", config.data.display())?)
}

fn print_unfetched(options: &CommonOptions) -> anyhow::Result<()> {
    let config = options.config()?;
    for job in runtime()?.block_on(async { anyhow::Ok(open(&config).await?.unfetched_jobs().await?) })? {
        writeln!(io::stdout(), "{job}")?;
    }
    Ok(())
}

/// Returns a password, and true if it was generated.
fn password(from_input: bool) -> anyhow::Result<(String, bool)> {
    if !from_input {
        return Ok((random_password(), true));
    }
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line).context("read the password")?;
    let password = line.trim_end_matches(['\r', '\n']).to_owned();
    api::check_password(&password).map_err(anyhow::Error::msg)?;
    Ok((password, false))
}

fn add_user(options: &CommonOptions, name: String, role: RoleName, from_input: bool) -> anyhow::Result<()> {
    let config = options.config()?;
    api::check_name(&name).map_err(anyhow::Error::msg)?;
    let role = match role {
        RoleName::Admin => Role::Admin,
        RoleName::User => Role::User,
        RoleName::ReadOnly => Role::ReadOnly,
    };
    let (password, generated) = password(from_input)?;
    let user = User {
        name: name.clone(),
        role,
        created_at: now_us() as f64 / 1e6,
        max_seats: None,
        max_seat_hours: None,
    };
    let row = UserRow { user, password: hash_password(&password) };
    if !runtime()?.block_on(async { anyhow::Ok(open(&config).await?.add_user(&row).await?) })? {
        bail!("there is a user `{name}` already");
    }
    if generated {
        writeln!(io::stdout(), "{password}")?;
    }
    Ok(())
}

fn set_password(options: &CommonOptions, name: &str, from_input: bool) -> anyhow::Result<()> {
    let config = options.config()?;
    let (password, generated) = password(from_input)?;
    runtime()?.block_on(async {
        let store = open(&config).await?;
        // A controller only stores its first administrator after it has printed the password.
        if name == "admin"
            && let Some((admin, _)) = server::first_admin(&store).await?
        {
            store.add_user(&admin).await?;
        }
        if store.user(name).await?.is_none() {
            bail!("there is no user `{name}`");
        }
        Ok(store.change_user(name, None, Some(hash_password(&password))).await?)
    })?;
    if generated {
        writeln!(io::stdout(), "{password}")?;
    }
    Ok(())
}
