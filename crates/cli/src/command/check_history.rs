//! `splay check FILE.json` and `splay check FILE.edn`: checks a history in Jepsen's format.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use splay_common::failure::{Failure, STATUS_UNDECIDED};
use splay_files::SizeLimit;
use splay_history::jepsen::{self, HistoryFile, MAX_FILE_BYTES, ReadOptions, Remark};
use splay_history::{Level, Model, Operation, Tally, Verdict, check_at};
use splay_model::quantity::positive_duration;
use splay_report::checks::{Check, CheckKind, CheckState, Gap};
use splay_report::evidence::Evidence;
use splay_reporters::check_results::budget;
use splay_reporters::histories::{Strength, call_and_result, describe_violation};
use splay_reporters::warnings;

const DEFAULT_CHECK_TIME: Duration = Duration::from_secs(10);

/// As for a hunt that has checked too little.
const STATUS_NOTHING_CHECKED: u8 = 5;

#[derive(Debug, Args)]
#[command(next_help_heading = "Histories")]
pub struct HistoryOptions {
    /// The consistency level, such as causal or snapshot-isolation [default: the one that SPLAY recorded in the file, or
    /// linearizable].
    #[arg(long, value_name = "LEVEL", value_parser = Level::named)]
    level: Option<Level>,
    /// register, map, set, queue, append or registers [default: inferred from the operations].
    #[arg(long, value_name = "MODEL", value_parser = model)]
    model: Option<Model>,
    /// What the object or each key starts with, such as 0 for a register or '[1 2]' for a set, queue or list [default: nil].
    #[arg(long, value_name = "VALUE")]
    initial: Option<String>,
    /// Time limit for searching each history [default: 10s].
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    check_time: Option<Duration>,
}

fn model(name: &str) -> Result<Model, &'static str> {
    Model::named(name).ok_or("expected register, map, set, queue, append or registers")
}

impl HistoryOptions {
    /// Whether the command is about histories rather than Lua files.
    pub fn apply_to(&self, files: &[PathBuf]) -> Result<bool, Failure> {
        let has_extension = |file: &PathBuf, names: &[&str]| {
            file.extension().is_some_and(|own| names.iter().any(|name| own.eq_ignore_ascii_case(name)))
        };
        let has_option = self.level.is_some()
            || self.model.is_some()
            || self.initial.is_some()
            || self.check_time.is_some();
        if !has_option && !files.iter().any(|file| has_extension(file, &["json", "jsonl", "ndjson", "edn"])) {
            return Ok(false);
        }
        if files.is_empty() || files.iter().any(|file| has_extension(file, &["lua"])) {
            return Err(Failure::Usage("pass either Lua files, or histories and their options".to_owned()));
        }
        Ok(true)
    }
}

pub fn execute(files: &[PathBuf], options: &HistoryOptions, json: bool) -> Result<ExitCode, Failure> {
    let mut statuses = Vec::new();
    for path in files {
        let check = judge(path, options)?;
        let text = if json {
            serde_json::to_string(&check).expect("plain data has a JSON form")
        } else {
            format!("{}: {}", check.name, check.outcome())
        };
        writeln!(io::stdout(), "{text}").map_err(Failure::Output)?;
        statuses.extend(match (check.state, check.gap) {
            (CheckState::Held, _) => None,
            (CheckState::Violated, _) => Some(1),
            (_, Some(Gap::TooLong)) => Some(STATUS_UNDECIDED),
            _ => Some(STATUS_NOTHING_CHECKED),
        });
    }
    Ok(ExitCode::from(statuses.into_iter().min().unwrap_or(0)))
}

fn read(path: &Path, options: &HistoryOptions) -> Result<HistoryFile, Failure> {
    let limit = SizeLimit { kind: "a history", mebibytes: MAX_FILE_BYTES >> 20 };
    let bytes = limit.read(path).map_err(|source| match source.kind() {
        io::ErrorKind::FileTooLarge => {
            Failure::History { place: path.display().to_string(), problem: source.to_string() }
        }
        _ => Failure::Read { path: path.to_owned(), source },
    })?;
    let text = splay_import::text::decode(&bytes)
        .map_err(|problem| Failure::History { place: path.display().to_string(), problem })?;
    jepsen::read(&text, &ReadOptions { model: options.model, initial: options.initial.clone() }).map_err(
        |error| Failure::History {
            place: format!("{}:{}", path.display(), error.line),
            problem: error.problem,
        },
    )
}

fn judge(path: &Path, options: &HistoryOptions) -> Result<Check, Failure> {
    let HistoryFile { history, level, lines, processes, has_invocations, remark } = read(path, options)?;
    let (name, level) = (path.display().to_string(), options.level.or(level).unwrap_or_default());
    level.accepts(history.model()).map_err(|error| Failure::Usage(format!("{name}: {error}")))?;
    match remark {
        Some(Remark::Note(text)) => warnings::note(&format!("{name}: {text}")),
        Some(Remark::Warning(text)) => warnings::warn(&format!("{name}: {text}")),
        None => {}
    }
    let format = |operation: &Operation| {
        let place = match lines[operation.called as usize - 1] {
            0 => String::new(),
            line => format!(", on line {line}"),
        };
        format!("[{}] {}{place}", processes[operation.client as usize], call_and_result(operation))
    };
    Ok(match check_at(&history, level, budget(options.check_time.unwrap_or(DEFAULT_CHECK_TIME))) {
        Verdict::Violated(why) => {
            Check::violated(&name, CheckKind::History, &describe_violation(&history, level, &why, format))
        }
        Verdict::Undecided => Check::with_gap(&name, CheckKind::History, Gap::TooLong),
        Verdict::Holds if level == Level::Linearizable && !has_invocations => Check {
            reason: Some(
                "the file has no invocations, so the order in real time is unknown; choose another --level"
                    .to_owned(),
            ),
            ..Check::with_gap(&name, CheckKind::History, Gap::UncertainClocks)
        },
        Verdict::Holds => {
            let tally = Tally::of(&history);
            let (reads, writes, unsuccessful) =
                (Some(tally.reads), Some(tally.writes), Some(tally.unsuccessful));
            let evidence =
                Evidence { runs: 1, reads, writes, unsuccessful, level: Some(level), ..Evidence::default() };
            let strength = Strength::of(&history, level, true);
            let check = match strength.reads_after_writes {
                0 => Check::with_gap(
                    &name,
                    CheckKind::History,
                    if tally.reads == 0 { Gap::NoRead } else { Gap::NoReadOfWrite },
                ),
                _ => Check::held(&name, CheckKind::History),
            };
            strength.qualify(Check { evidence: Some(evidence), ..check })
        }
    })
}
