//! `splay logs`: lines that a job's instances wrote.

use std::fs::File;
use std::io::{self, BufRead as _, BufWriter, IsTerminal as _, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Args, ValueEnum};
use crossbeam_channel::unbounded;
use splay_common::failure::{Failure, STATUS_INTERRUPTED, print_status};
use splay_common::interrupt;
use splay_protocol::api::LogLine;
use splay_reporters::instance_set::InstanceSet;

use crate::testbed::checks;
use crate::testbed::client::{Client, path_segment, retry};
use crate::testbed::follow::{self, JobUpdate};
use crate::testbed::lines::LineFormat;
use crate::testbed::times::parse_past_time;
use crate::testbed::{ControllerArgs, STATUSES, coloured, fetch_job, fetched, job_names};

const EXAMPLES: &str = "\
Examples:
  splay logs j3f0c9a1b2d4                         show all output so far
  splay logs j3f0c9a1b2d4 -f --tail 20            show the last 20 lines, then follow the job
  splay logs j3f0c9a1b2d4 --instance 1,3-4        show three instances
  splay logs j3f0c9a1b2d4 --level warning         show warnings and errors
  splay logs j3f0c9a1b2d4 --since 5m --grep ring  search the last five minutes
  splay logs j3f0c9a1b2d4 --json -o log.jsonl     write JSON lines to a file

Each line starts with its instance and the seconds since the job started, by the controller's clock.
";

/// Show the output of a job's instances.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, after_long_help = format!("{EXAMPLES}\n{STATUSES}"))]
pub struct LogsArgs {
    /// The job's ID or the start of it, its name, or `latest` for your last job.
    #[arg(value_name = "JOB")]
    id: String,
    /// Follow the log until the job finishes.
    #[arg(short, long)]
    follow: bool,
    /// Show only these instances, such as 3,7 or 1-5,9.
    #[arg(long, value_name = "LIST")]
    instance: Option<InstanceSet>,
    /// Show only splay.log lines at this level or above, plus uncaught errors.
    #[arg(long, value_name = "LEVEL")]
    level: Option<LogLevel>,
    /// Show only lines of this kind; repeatable.
    #[arg(long, value_name = "KIND", conflicts_with = "level")]
    kind: Vec<LineKind>,
    /// Show only lines after this time: 5m (ago), 18:30:00 or 2026-03-01 18:30.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    since: Option<f64>,
    /// Show only lines up to this time.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    until: Option<f64>,
    /// Show only lines that contain this text.
    #[arg(long, value_name = "TEXT")]
    grep: Option<String>,
    /// Show only the last N stored lines.
    #[arg(long, value_name = "N")]
    tail: Option<u64>,
    /// Show the time of day instead of seconds since the start.
    #[arg(long)]
    clock: bool,
    /// Write to this file.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    #[command(flatten)]
    target: ControllerArgs,
}

/// Levels of `splay.log`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum LogLevel {
    Debug,
    Notice,
    Warning,
    Error,
}

/// Source of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum LineKind {
    /// print, io.write
    Out,
    /// io.stderr, uncaught errors
    Err,
    Debug,
    Notice,
    Warning,
    Error,
    /// The testbed's messages about an instance
    System,
}

impl LogsArgs {
    fn query(&self) -> String {
        let mut query: Vec<String> = Vec::new();
        if let Some(set) = &self.instance {
            let all = (1..=set.last()).filter(|position| set.contains(*position));
            query.extend(all.map(|position| format!("position={position}")));
        }
        let kinds: Vec<&str> = match self.level {
            Some(level) => {
                let levels = ["debug", "notice", "warning", "error"];
                [&levels[level as usize..], &["err"]].concat()
            }
            None => {
                let names = ["out", "err", "debug", "notice", "warning", "error", "system"];
                self.kind.iter().map(|kind| names[*kind as usize]).collect()
            }
        };
        query.extend(kinds.iter().map(|kind| format!("kind={kind}")));
        query.extend(self.since.map(|at| format!("from={at:.6}")));
        query.extend(self.until.map(|at| format!("to={at:.6}")));
        query.extend(self.grep.as_ref().map(|text| format!("text={}", path_segment(text))));
        query.join("&")
    }
}

pub fn execute(mut args: LogsArgs) -> Result<ExitCode, Failure> {
    let client = args.target.client()?;
    args.id = job_names::find(&client, &args.id)?;
    let job = fetch_job(&client, &args.id)?;
    let mut out = Destination::open(args.output.as_ref())?;
    let format = LineFormat {
        width: job.summary.instances.to_string().len(),
        started_at: job.summary.started_at,
        clock: args.clock,
        is_for_terminal: args.output.is_none() && io::stdout().is_terminal(),
        coloured: args.output.is_none() && coloured(),
        json: args.target.json,
    };
    if args.follow {
        follow(client, &args, format, &mut out)
    } else {
        let mut query = args.query();
        if let Some(tail) = args.tail {
            query.push_str(&format!("{}tail={tail}", if query.is_empty() { "" } else { "&" }));
        }
        let path = format!("/jobs/{}/logs?{query}", path_segment(&args.id));
        let stream = client.stream(&path, &[("accept", "application/x-ndjson")])?;
        for line in stream.lines() {
            let cut = |error: io::Error| Failure::Controller {
                url: client.url().to_owned(),
                message: format!("the connection was lost ({error}): not all lines were shown"),
            };
            let line = line.map_err(cut)?;
            if let Ok(line) = serde_json::from_str::<LogLine>(&line) {
                out.write(&format.line(&line))?;
            }
        }
        out.flush()?;
        if query.is_empty() && job.summary.state.is_final() {
            fetched::confirm(&client, &args.id, fetched::LOG);
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn follow(
    client: Client,
    args: &LogsArgs,
    mut format: LineFormat,
    out: &mut Destination,
) -> Result<ExitCode, Failure> {
    let (updates, received) = unbounded();
    let client = Arc::new(client);
    let interrupts = updates.clone();
    interrupt::watch(move || drop(interrupts.send(JobUpdate::Interrupt)))
        .map_err(Failure::system("handle signals"))?;
    follow::lines(client.clone(), args.id.clone(), args.query(), args.tail, updates);
    loop {
        match received.recv().expect("signals keep the channel open") {
            JobUpdate::Line(line) => {
                if format.started_at.is_none() && !format.clock {
                    format.started_at =
                        fetch_job(&client, &args.id).ok().and_then(|job| job.summary.started_at);
                }
                out.write(&format.line(&line))?;
                if received.is_empty() {
                    out.flush()?;
                }
            }
            JobUpdate::ControllerLost(why) => print_status(&format!("{why}; retrying")),
            JobUpdate::ControllerBack => print_status("reconnected to the controller"),
            JobUpdate::LinesEnd => {
                out.flush()?;
                if args.query().is_empty() && args.tail.is_none() {
                    fetched::confirm(&client, &args.id, fetched::LOG);
                }
                let (checks, conditions) =
                    retry(|| checks::fetch(&client, &fetch_job(&client, &args.id)?, None))?;
                for line in checks.lines() {
                    print_status(&line);
                }
                for flaw in conditions.flaws {
                    print_status(&format!("warning: {flaw}"));
                }
                fetched::confirm(&client, &args.id, fetched::CHECKS);
                return Ok(ExitCode::SUCCESS);
            }
            JobUpdate::Failed(failure) | JobUpdate::ReportsFailed(failure) => return Err(failure),
            JobUpdate::Interrupt => {
                out.flush()?;
                return Ok(ExitCode::from(STATUS_INTERRUPTED));
            }
            JobUpdate::Event(_) | JobUpdate::Report(_) | JobUpdate::EventsEnd | JobUpdate::ReportsEnd => {}
        }
    }
}

/// Destination of the lines.
struct Destination {
    writer: BufWriter<Box<dyn Write>>,
    path: Option<PathBuf>,
}

impl Destination {
    fn open(path: Option<&PathBuf>) -> Result<Destination, Failure> {
        let writer: Box<dyn Write> = match path {
            Some(path) => {
                let file = File::create(path);
                Box::new(file.map_err(|source| Failure::Write { path: path.clone(), source })?)
            }
            None => Box::new(io::stdout()),
        };
        Ok(Destination { writer: BufWriter::new(writer), path: path.cloned() })
    }

    fn failed(&self, source: io::Error) -> Failure {
        match &self.path {
            Some(path) => Failure::Write { path: path.clone(), source },
            None => Failure::Output(source),
        }
    }

    fn write(&mut self, text: &str) -> Result<(), Failure> {
        self.writer.write_all(text.as_bytes()).map_err(|error| self.failed(error))
    }

    fn flush(&mut self) -> Result<(), Failure> {
        self.writer.flush().map_err(|error| self.failed(error))
    }
}
