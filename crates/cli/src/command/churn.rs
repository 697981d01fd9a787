//! `splay churn`: checks, expands, draws and converts churn files. [`splay_model::churn`] defines their
//! meaning.

use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use splay_common::failure::{Failure, print_status};
use splay_common::shell::shell_line;
use splay_engines::input::churn::{ExpandedChurn, Origin, SettingsArgs, load, read_text, warn};
use splay_files::SizeLimit;
use splay_import::churn::availability::{AvailabilityMeasurement, TraceSelection, TraceSelectionError};
use splay_model::churn::{ChurnSchedule, ChurnStatistics, ChurnTrace};
use splay_model::quantity::{counted, duration, positive_duration};
use splay_model::script::seconds_text;
use splay_model::seed::Seed;

use super::table_options::UptimeArgs;
use super::{churn_plot, churn_table};

const EXAMPLES: &str = "\
Examples:
  echo 'from 0s to 5m join 20 churn 50%' > day.churn
  splay churn check day.churn                         validate and summarize it
  splay churn expand day.churn --seed 7 -o day.trace  write each node's start and stop times
  splay churn stats day.churn                         print population, sessions and availability
  splay churn plot day.churn -o day.svg               plot the population over time
  printf 'node,start,end\\na,0,600\\nb,60,300\\n' > up.csv
  splay churn convert up.csv --speed 10               convert measured uptimes, ten times as fast

A churn file is either a trace or a script. A trace has one line per node, with alternating start
and stop times in seconds (`g` marks a graceful stop, which allows a little time for `job.on_stop`):
  0 100 120 200
  50 75.5g
A script has one rule per line (see docs/reference/faults.md for the full list):
  at 30s join 10
  from 5m to 10m join 50% churn 20% per 1m
  at 15m leave 5 gracefully
  from 16m to 20m sessions weibull(shape 0.5, median 2m) downtimes exponential(mean 5m)
  at 20m stop
Fault rules for `splay sim --faults` use the same language:
  from 60s to 90s partition {1..5} from rest

Exit status:
  0  success
  2  usage error
  3  the file is missing or unreadable
  4  the file is invalid (the error shows the line)
  6  the output cannot be written";

/// Check, expand, convert and plot churn files.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, arg_required_else_help = true)]
pub struct ChurnArgs {
    #[command(subcommand)]
    command: ChurnCommand,
}

#[derive(Debug, Subcommand)]
enum ChurnCommand {
    Check(CheckArgs),
    Expand(ExpandArgs),
    Stats(StatsArgs),
    Plot(PlotArgs),
    Convert(Box<ConvertArgs>),
}

/// Check a trace or script and summarize it.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  echo 'from 0s to 5m join 20' | splay churn check - --ordered")]
struct CheckArgs {
    /// Trace or script (`-`: standard input).
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Print the script's rules in execution order, with churn rules listed separately and times in seconds.
    #[arg(long)]
    ordered: bool,
    #[command(flatten)]
    settings: SettingsArgs,
}

/// Expand a script into a trace.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  echo 'from 0s to 5m join 20' | splay churn expand - --seed 7 -o day.trace"
)]
struct ExpandArgs {
    /// Script (`-`: standard input).
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Write the trace to this file [default: standard output].
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    #[command(flatten)]
    settings: SettingsArgs,
}

/// Print population, sessions, downtimes and availability.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  echo 'from 0s to 5m join 20' | splay churn stats - --interval 1m")]
struct StatsArgs {
    /// Trace or script (`-`: standard input).
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    span: SpanArgs,
    #[command(flatten)]
    settings: SettingsArgs,
}

/// Plot the population over time as SVG.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  echo 'from 0s to 5m join 20' | splay churn plot - -o day.svg --interval 1m"
)]
struct PlotArgs {
    /// Trace or script (`-`: standard input).
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Write the SVG to this file [default: standard output].
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Title of the plot [default: the file's name].
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,
    #[command(flatten)]
    span: SpanArgs,
    #[command(flatten)]
    settings: SettingsArgs,
}

/// Convert uptime measurements from real machines into a trace.
///
/// Each row contains either a node, a time and `up` or `down`, or a node, a start and an end. A header row
/// can name other columns. If the layout is unrecognized or ambiguous, use the options to name the columns.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  echo a,0,600 | splay churn convert - --from 1m --for 5m --speed 10")]
struct ConvertArgs {
    /// Measurements (`-`: standard input).
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Pick this many random nodes that are up during the window [default: all].
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    nodes: Option<u32>,
    /// Seed for picking the nodes.
    #[arg(long, value_name = "S", default_value_t = 1)]
    seed: u64,
    /// Start of the window, relative to the first observation.
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "0s")]
    from: Duration,
    /// Length of the window [default: up to the last observation].
    #[arg(long = "for", value_name = "TIME", value_parser = positive_duration)]
    length: Option<Duration>,
    /// Speed up time by this factor, such as 2, 5 or 10.
    #[arg(long, value_name = "FACTOR", default_value_t = 1.0)]
    speed: f64,
    /// Write the trace to this file [default: standard output].
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    #[command(flatten)]
    table: UptimeArgs,
}

#[derive(Debug, Args)]
struct SpanArgs {
    /// Count joins and leaves per interval of this length [default: a round number].
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    interval: Option<Duration>,
    /// Compute statistics up to this time [default: the last event].
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    until: Option<Duration>,
}

/// More intervals in a table or chart are probably a typing error.
const MAX_INTERVALS: u128 = 100_000;

impl SpanArgs {
    fn statistics(&self, trace: &ChurnTrace) -> Result<ChurnStatistics, Failure> {
        let until = self.until.unwrap_or_else(|| trace.end());
        if self.interval.is_some_and(|length| until.as_micros() / length.as_micros().max(1) > MAX_INTERVALS) {
            return Err(Failure::Usage(format!(
                "--interval is too short: it divides {}s into more than {MAX_INTERVALS} intervals",
                seconds_text(until)
            )));
        }
        Ok(ChurnStatistics::of(trace, Some(until), self.interval))
    }
}

pub fn execute(args: ChurnArgs) -> Result<ExitCode, Failure> {
    match args.command {
        ChurnCommand::Check(args) => check(&args),
        ChurnCommand::Expand(args) => expand(&args),
        ChurnCommand::Stats(args) => stats(&args),
        ChurnCommand::Plot(args) => plot(&args),
        ChurnCommand::Convert(args) => convert(&args),
    }?;
    Ok(ExitCode::SUCCESS)
}

fn load_with_warnings(file: &Path, settings: &SettingsArgs) -> Result<ExpandedChurn, Failure> {
    let churn = load(file, settings)?;
    warn(file, &churn.warnings);
    Ok(churn)
}

fn write_output(output: Option<&Path>, text: &str) -> Result<(), Failure> {
    match output {
        Some(path) => {
            std::fs::write(path, text).map_err(|source| Failure::Write { path: path.to_owned(), source })
        }
        None => io::stdout().write_all(text.as_bytes()).map_err(Failure::Output),
    }
}

fn check(args: &CheckArgs) -> Result<(), Failure> {
    let ExpandedChurn { trace, origin, rules, .. } = load_with_warnings(&args.file, &args.settings)?;
    let models = churn_table::session_models(&rules);
    let text = match origin {
        Origin::Script { ordered, seed, .. } if args.ordered => format!("seed {seed}\n{ordered}"),
        Origin::Script { rules, seed, .. } => {
            let rules = if rules == 1 { "1 rule".to_owned() } else { format!("{rules} rules") };
            format!("script of {rules}, seed {seed}: {}\n{models}", summarize(&trace))
        }
        Origin::Trace => format!("trace: {}\n", summarize(&trace)),
    };
    write_output(None, &text)
}

/// Summarizes a trace in a line.
fn summarize(trace: &ChurnTrace) -> String {
    let stats = ChurnStatistics::of(trace, None, Some(trace.end().max(Duration::from_secs(1))));
    format!(
        "{}, population {} to {}, {}, {}, last event at {}s",
        if stats.nodes == 1 { "1 node".to_owned() } else { format!("{} nodes", stats.nodes) },
        stats.population.min,
        stats.population.max,
        counted(stats.joins, "join"),
        counted(stats.leaves, "leave"),
        seconds_text(ChurnSchedule::of(trace).end())
    )
}

fn expand(args: &ExpandArgs) -> Result<(), Failure> {
    let ExpandedChurn { trace, origin, .. } = load_with_warnings(&args.file, &args.settings)?;
    let mut text = String::new();
    if let Origin::Script { seed, .. } = origin {
        let mut words = ["splay", "churn", "expand"].map(str::to_owned).to_vec();
        words.extend([args.file.display().to_string(), "--seed".to_owned(), seed.to_string()]);
        words.extend(settings_options(&args.settings));
        // A newline in a file's name would end the comment.
        text = format!("# {}\n", shell_line(&words).replace(['\n', '\r'], " "));
    }
    text.push_str(&trace.to_string());
    write_output(args.output.as_deref(), &text)
}

/// The options that change the meaning of a script, without the seed.
fn settings_options(settings: &SettingsArgs) -> Vec<String> {
    let flags = [
        ("--latest-wins", settings.latest_wins),
        ("--repair", settings.repair),
        ("--ignore-empty", settings.ignore_empty),
        ("--allow-creation", settings.allow_creation),
    ];
    let times = [("--min-offline", settings.min_offline), ("--min-online", settings.min_online)];
    let mut words: Vec<String> =
        flags.iter().filter(|(_, given)| *given).map(|(name, _)| (*name).to_owned()).collect();
    words.extend(settings.instances.map(|nodes| format!("--instances={nodes}")));
    words.extend(settings.groups.iter().map(|group| format!("--groups={group}")));
    for (name, time) in times {
        words.extend(time.into_iter().flat_map(|time| [name.to_owned(), format!("{}s", seconds_text(time))]));
    }
    words
}

fn stats(args: &StatsArgs) -> Result<(), Failure> {
    let ExpandedChurn { trace, rules, .. } = load_with_warnings(&args.file, &args.settings)?;
    let (stats, models) = (args.span.statistics(&trace)?, churn_table::session_models(&rules));
    let text = if args.json {
        serde_json::to_string_pretty(&stats).expect("plain data always has a JSON form") + "\n"
    } else if models.is_empty() {
        churn_table::table(&stats)
    } else {
        let caveat = "The trace's start and end cut off long sessions, so the ones below are shorter.";
        format!("{models}\n{caveat}\n{}", churn_table::table(&stats))
    };
    write_output(None, &text)
}

fn plot(args: &PlotArgs) -> Result<(), Failure> {
    let ExpandedChurn { trace, .. } = load_with_warnings(&args.file, &args.settings)?;
    let stats = args.span.statistics(&trace)?;
    let name = args.file.file_name().map_or("churn".into(), |name| name.to_string_lossy());
    let title = args.title.as_deref().unwrap_or(&name);
    write_output(args.output.as_deref(), &churn_plot::plot(title, &trace, &stats))
}

fn convert(args: &ConvertArgs) -> Result<(), Failure> {
    let text = read_text(&args.file, SizeLimit::MEASUREMENTS)?;
    let measurement =
        AvailabilityMeasurement::parse(&text, &args.file.to_string_lossy(), &args.table.clone().into())
            .map_err(|error| Failure::Source { path: args.file.clone(), error })?;
    let selection = TraceSelection {
        nodes: args.nodes,
        seed: Seed::new(args.seed),
        from: args.from,
        length: args.length,
        speed: args.speed,
    };
    let trace = measurement.trace(&selection).map_err(|error| match error {
        TraceSelectionError::Speed(_) => Failure::Usage(format!("--speed: {error}")),
        _ => Failure::Usage(format!("{}: {error}", args.file.display())),
    });
    let written = trace.and_then(|trace| write_converted(args, &trace));
    // After a long trace the note stays on the screen. It also explains an empty window.
    if args.output.is_some() || !is_stderr_captured_with_stdout() {
        print_status(&format!("{}: {}", args.file.display(), measurement.note()));
    }
    written
}

/// Writes a trace, unless no command could read it again.
fn write_converted(args: &ConvertArgs, trace: &ChurnTrace) -> Result<(), Failure> {
    let text = trace.to_string();
    if trace.nodes() > ChurnTrace::MAX_NODES || SizeLimit::SCRIPT.check(text.len() as u64).is_err() {
        return Err(Failure::Usage(format!(
            "a trace may have at most {} nodes and {} MiB; select a part with --nodes or --length",
            ChurnTrace::MAX_NODES,
            SizeLimit::SCRIPT.mebibytes
        )));
    }
    write_output(args.output.as_deref(), &text)
}

/// Whether both streams go into one file or pipe, where a note would become a line of the trace.
fn is_stderr_captured_with_stdout() -> bool {
    let identity = |stream| rustix::fs::fstat(stream).ok().map(|file| (file.st_dev, file.st_ino));
    let (out, err) = (io::stdout(), io::stderr());
    !err.is_terminal() && identity(out.as_fd()) == identity(err.as_fd())
}
