//! `splay check`: reads the files, passes them to [`splay_lint`] and prints the findings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anstyle::{AnsiColor, Style};
use clap::Args;
use rustix::process::{Resource, getrlimit};
use serde::Serialize;
use splay_common::excerpt::{excerpt, on_one_line};
use splay_common::failure::{Failure, print_status};
use splay_common::shipped::{self, program_on_disk};
use splay_files::SizeLimit;
use splay_lint::{
    FactIndex, Finding, FindingKind, Findings, OWN_MODULE, RuntimeNames, RuntimeQuery, Severity, Source,
    is_library, query_runtime,
};
use splay_model::quantity::counted;
use splay_runtime::program::ProgramError;
use splay_runtime::vm::suggest_library;
use splay_services::Scripts;

use crate::command::check_history::{self, HistoryOptions};
use crate::command::search;

const EXAMPLES: &str = "\
Examples:
  splay new ring
  splay check ring.lua     check one application
  splay check              check every .lua file under this folder
  splay check . --json     print one JSON object per warning
  splay check history.edn --level snapshot-isolation

Each warning has a file, line, column and name. To suppress one, add `-- splay: allow(name)` to the
same line, or put that comment on its own line just above. Findings marked `suspicious` may be
intended, so they don't affect the exit status.
";

/// Find mistakes in a program or in a recorded history.
///
/// Each file is checked together with the modules it requires from its own folder. Library names are resolved
/// as they would be in a running instance.
///
/// A .json or .edn file is a history in Jepsen's format, of at most 256 MiB and with at most 128 levels of nesting.
#[derive(Debug, Args)]
#[command(after_long_help = after_long_help(), after_help = format!("{EXAMPLES}{STATUSES}"))]
pub struct CheckArgs {
    /// Lua files, folders containing them, or histories [default: the current folder].
    #[arg(value_name = "FILES", value_parser = program_on_disk())]
    files: Vec<PathBuf>,
    /// Print one JSON object per line: file, line, column, code, level, message, hint, source. For a history, print its
    /// state, as in `checks` in summary.json.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    histories: HistoryOptions,
}

const STATUSES: &str = "\nExit status: 0 no problems, 1 problems found, or no files to check; 2 usage error,\n\
                        3 a file is missing or unreadable, 4 a history is malformed, 5 none of its reads could have seen\n\
                        a write, 6 output can't be written, 15 a history needs more --check-time.";

fn after_long_help() -> String {
    let mut text = EXAMPLES.to_owned();
    text.push_str("\nFindings:\n");
    for code in FindingKind::ALL {
        writeln!(text, "  {:<17} {}", code.name(), code.about()).expect("to a string");
    }
    text + STATUSES
}

/// Stack of the thread that parses: the parser recurses into long sums and deep tables. Under a limit of address space it
/// has to do with less.
const STACK_BYTES: [usize; 4] = [512 << 20, 128 << 20, 32 << 20, 8 << 20];

pub fn execute(args: CheckArgs) -> Result<ExitCode, Failure> {
    if args.histories.apply_to(&args.files)? {
        return check_history::execute(&args.files, &args.histories, args.json);
    }
    with_deep_stack(|| check_all(&args))
}

pub(super) fn with_deep_stack<T: Send>(work: impl Fn() -> Result<T, Failure> + Sync) -> Result<T, Failure> {
    // A stack that just fits would leave nothing for the linter's data.
    let limits =
        [Resource::As, Resource::Data].into_iter().filter_map(|resource| getrlimit(resource).current);
    let room = limits.min().map_or(usize::MAX, |bytes| bytes as usize / 4);
    std::thread::scope(|scope| {
        let start = |bytes: usize| std::thread::Builder::new().stack_size(bytes).spawn_scoped(scope, &work);
        let mut reader = start(STACK_BYTES[0].min(room));
        for bytes in &STACK_BYTES[1..] {
            reader = reader.or_else(|_| start(room.min(*bytes)));
        }
        match reader.map_err(Failure::system("start a thread"))?.join() {
            Ok(outcome) => outcome,
            Err(panic) => std::panic::resume_unwind(panic),
        }
    })
}

fn check_all(args: &CheckArgs) -> Result<ExitCode, Failure> {
    let files = search::find(&args.files, ".lua")?;
    if files.is_empty() {
        return Err(Failure::NotFound("no file named *.lua in this folder or its subfolders".to_owned()));
    }
    let library = Library::load(&files, Purpose::Check)?;
    let colour = !args.json
        && io::stdout().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let (mut count, mut concerned, mut has_failed) = (0, 0, false);
    let mut incomplete = 0;
    for ((file, source), CheckedFile { findings, omissions }) in library.sources.iter().zip(library.check()?)
    {
        omissions.iter().for_each(|omission| print_status(omission));
        incomplete += usize::from(!omissions.is_empty());
        count += findings.len();
        has_failed |= findings.iter().any(|finding| finding.level != Severity::Suspicious);
        concerned += usize::from(!findings.is_empty());
        let mut text = String::new();
        for finding in &findings {
            if args.json {
                text.push_str(&json(file, source, finding))
            } else {
                text.push_str(&format_finding(file, source, finding, colour))
            }
        }
        io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    }
    if !args.json {
        let files = counted(library.sources.len(), "file");
        let findings = format!("{} in {concerned} of {files}", counted(count, "finding"));
        let partly = format!("{} could only be partly checked", counted(incomplete, "file"));
        let text = match (count, incomplete) {
            (0, 0) => format!("{files}: nothing found\n"),
            (0, _) => format!("{files}: no findings, but {partly}\n"),
            (_, 0) => format!("{findings}\n"),
            _ => format!("{findings}; {partly}\n"),
        };
        io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    }
    Ok(ExitCode::from(u8::from(has_failed)))
}

/// Why files are linted. The analysis takes about half a second and 200 MB for each MiB, so the purpose decides what is worth it.
#[derive(Debug, Clone, Copy)]
pub(super) enum Purpose {
    Check,
    /// The run reports syntax errors itself.
    BeforeRun,
}

/// Larger files are generated data, such as a matrix of latencies.
const MAX_CHECKED_BYTES: usize = 2 << 20;
const MAX_BYTES_BEFORE_RUN: usize = 256 << 10;

/// Parsed files, and which of them require which.
#[derive(Debug, Default)]
pub(super) struct Library {
    pub sources: Vec<(PathBuf, Source)>,
    /// By file: the names of the modules that it requires, and that are among the sources.
    found_modules: Vec<BTreeSet<String>>,
    /// By file: the files that it requires.
    requires: Vec<Vec<usize>>,
    /// The files that are too large to analyse.
    large: BTreeSet<usize>,
}

pub(super) struct CheckedFile {
    pub findings: Vec<Finding>,
    /// A line about each thing that the linter couldn't check.
    omissions: Vec<String>,
}

/// A program that defines its globals at run time can have hundreds that the linter can't verify.
const MAX_UNVERIFIED_PER_FILE: usize = 5;

/// Files that the same kind of instance runs: one instance answers the questions of all.
type InstanceKind = (Option<*const Scripts>, BTreeSet<String>, PathBuf);

impl Library {
    /// Reads files and, recursively, the modules of their folders that they require.
    pub fn load(files: &[PathBuf], purpose: Purpose) -> Result<Library, Failure> {
        let mut library = Library::default();
        let (mut required, mut numbers) = (Vec::new(), BTreeMap::new());
        let identity = |path: &PathBuf| path.canonicalize().unwrap_or_else(|_| path.clone());
        // Each file comes with the program that requires it. Programs are above their modules' folders, so they go first.
        let mut left: Vec<(PathBuf, &Path)> =
            files.iter().rev().map(|file| (file.clone(), &**file)).collect();
        left.sort_by_key(|(file, _)| std::cmp::Reverse(file.components().count()));
        while let Some((path, program)) = left.pop() {
            if numbers.contains_key(&identity(&path)) {
                continue;
            }
            let bytes = SizeLimit::LUA
                .read(&path)
                .map_err(|source| Failure::Program(ProgramError::Read { path: path.clone(), source }))?;
            let name = path.to_string_lossy();
            let mut source = match purpose {
                Purpose::BeforeRun if bytes.len() > MAX_BYTES_BEFORE_RUN => Source::unread(),
                Purpose::Check if bytes.len() > MAX_CHECKED_BYTES => {
                    library.large.insert(library.sources.len());
                    Source::read_syntax(&name, &bytes)
                }
                _ => Source::read(&name, &bytes),
            };
            let (modules, has_others) = required_files(&path, program, &source);
            if has_others {
                source.assume_unknown_module();
            }
            left.extend(modules.values().rev().map(|module| (module.clone(), program)));
            library.found_modules.push(modules.keys().cloned().collect());
            required.push(modules);
            numbers.insert(identity(&path), library.sources.len());
            library.sources.push((path, source));
        }
        for files in required {
            library.requires.push(files.values().map(|path| numbers[&identity(path)]).collect());
        }
        Ok(library)
    }

    /// Checks each of the sources.
    pub fn check(&self) -> Result<Vec<CheckedFile>, Failure> {
        let index = FactIndex::of(self.sources.iter().map(|(_, source)| source.facts()), &self.requires);
        let mut programs = Vec::new();
        let mut queries: BTreeMap<InstanceKind, RuntimeQuery> = BTreeMap::new();
        for (file, (path, source)) in self.sources.iter().enumerate() {
            let program = index.program(file);
            let mut query = source.query();
            query.others.retain(|name| !self.found_modules[file].contains(name));
            query.libraries.extend(program.libraries().map(str::to_owned));
            let kind = (query.scripts.map(std::ptr::from_ref), query.libraries.clone(), folder(path));
            query.folder = Some(kind.2.clone());
            match queries.get_mut(&kind) {
                Some(all) => all.add(query),
                None => drop(queries.insert(kind.clone(), query)),
            }
            programs.push((program, kind));
        }
        let mut answers: BTreeMap<&InstanceKind, RuntimeNames> = BTreeMap::new();
        for (kind, query) in &queries {
            answers.insert(kind, query_runtime(query)?);
        }
        let mut checked = Vec::new();
        for (file, (program, kind)) in programs.iter().enumerate() {
            let Findings { found, unverified } = self.sources[file].1.check(program, &answers[kind]);
            let cause = program.dynamic_files().min_by_key(|other| *other != file).unwrap_or(file);
            checked.push(CheckedFile { findings: found, omissions: self.omissions(file, cause, unverified) });
        }
        Ok(checked)
    }

    /// Describes what wasn't checked in a file. `cause` is a file that may define the names which seem to be missing.
    fn omissions(&self, file: usize, cause: usize, mut unverified: Vec<Finding>) -> Vec<String> {
        let (path, source) = &self.sources[file];
        let (path, cause) = (path.display(), self.sources[cause].0.display());
        if !source.followed() {
            let reason = if self.large.contains(&file) {
                format!("it has more than {} MiB", MAX_CHECKED_BYTES >> 20)
            } else {
                "it uses an extension of LuaJIT's that the linter can't parse".to_owned()
            };
            return vec![format!("{path}: only its syntax was checked, because {reason}")];
        }
        let mut seen = BTreeSet::new();
        unverified.retain(|finding| seen.insert(finding.message.clone()));
        let describe = |Finding { at, message, .. }: &Finding| {
            format!("{path}:{}: not checked: {message}, unless {cause} changes that at run time", at.line)
        };
        let mut lines: Vec<String> = unverified.iter().take(MAX_UNVERIFIED_PER_FILE).map(describe).collect();
        if unverified.len() > lines.len() {
            lines.push(format!(
                "{path}: {} can't be checked",
                counted(unverified.len() - lines.len(), "more name")
            ));
        }
        lines
    }
}

fn folder(path: &Path) -> PathBuf {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent.to_owned(),
        _ => PathBuf::from("."),
    }
}

/// Paths of the required modules in the program's own folder, and whether it requires any that are neither there nor part of
/// SPLAY.
fn required_files(path: &Path, program: &Path, source: &Source) -> (BTreeMap<String, PathBuf>, bool) {
    let folder = path.parent().unwrap_or(Path::new(""));
    let (mut files, mut has_others) = (BTreeMap::new(), false);
    for (name, _) in source.facts().map_or(&[][..], |facts| &facts.requires) {
        let inner = name.trim_start_matches(OWN_MODULE).replace('.', "/");
        if is_library(name) || inner.is_empty() || inner.starts_with('/') {
            continue;
        }
        // The file can itself be a module in a folder of the program.
        let levels = name.split('.').count() + usize::from(name.contains('.') || folder.ends_with(name));
        let folders = program.parent().into_iter().chain(folder.ancestors().take(levels));
        let mut places = folders
            .flat_map(|folder| [folder.join(format!("{inner}.lua")), folder.join(&inner).join("init.lua")]);
        match places.find(|place| place.is_file()) {
            Some(file) => drop(files.insert(name.clone(), file)),
            None => has_others |= shipped::module(name).is_none() && suggest_library(name).is_none(),
        }
    }
    (files, has_others)
}

/// Formats a finding for people.
fn format_finding(file: &Path, source: &Source, finding: &Finding, colour: bool) -> String {
    let tone = match finding.level {
        Severity::Error => AnsiColor::Red,
        Severity::Warning => AnsiColor::Yellow,
        Severity::Suspicious | Severity::Note => AnsiColor::Cyan,
    };
    let style = if colour { Style::new().fg_color(Some(tone.into())).bold() } else { Style::new() };
    let Finding { at, code, level, message, .. } = finding;
    let headline = format!(
        "{}:{}:{}: {style}{}[{}]{style:#}: {message}\n",
        file.display(),
        at.line,
        at.column,
        level.name(),
        code.name(),
    );
    headline + &details(source, finding)
}

/// The source line of a finding, and its hint.
pub(super) fn details(source: &Source, Finding { at, hint, .. }: &Finding) -> String {
    let mut text = excerpt(at.line, source.line(at.line), Some(at.column));
    if let Some(hint) = hint {
        writeln!(text, "  hint: {hint}").expect("to a string");
    }
    text
}

/// A finding in the output of `--json`.
#[derive(Debug, Serialize)]
struct Record<'a> {
    file: std::borrow::Cow<'a, str>,
    line: usize,
    column: usize,
    level: Severity,
    code: &'a str,
    message: &'a str,
    hint: Option<&'a str>,
    source: String,
}

fn json(file: &Path, source: &Source, finding: &Finding) -> String {
    let record = Record {
        file: file.to_string_lossy(),
        line: finding.at.line,
        column: finding.at.column,
        level: finding.level,
        code: finding.code.name(),
        message: &finding.message,
        hint: finding.hint.as_deref(),
        source: on_one_line(source.line(finding.at.line)),
    };
    let mut text = serde_json::to_string(&record).expect("plain data always has a JSON form");
    text.push('\n');
    text
}
