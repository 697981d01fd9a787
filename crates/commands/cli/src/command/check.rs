//! `splay check`: reads the files, passes them to [`splay_lint`] and prints the findings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anstyle::{AnsiColor, Style};
use clap::Args;
use serde::Serialize;
use splay_common::excerpt::{excerpt, on_one_line};
use splay_common::failure::{Failure, print_status};
use splay_common::shipped::{self, program};
use splay_lint::{
    FactIndex, Finding, FindingKind, OWN_MODULE, RuntimeNames, RuntimeQuery, Severity, Source, is_library,
    query_runtime,
};
use splay_runtime::program::ProgramError;
use splay_runtime::vm::suggest_library;
use splay_services::Scripts;

use crate::command::search;

const EXAMPLES: &str = "\
Examples:
  splay new ring
  splay check ring.lua     check one application
  splay check              check every .lua file under this folder
  splay check . --json     print one JSON object per warning

Each warning has a file, line, column and name. To suppress one, add `-- splay: allow(name)` to the
same line, or put that comment on its own line just above. Findings marked `suspicious` may be intended,
so they don't affect the exit status.
";

/// Find mistakes in an application without running it.
///
/// Each file is checked together with the modules it requires from its own folder. Library names are resolved
/// as they would be in a running instance.
#[derive(Debug, Args)]
#[command(after_long_help = after_long_help(), after_help = format!("{EXAMPLES}{STATUSES}"))]
pub struct CheckArgs {
    /// Lua files, or folders containing them [default: the current folder].
    #[arg(value_name = "FILES", value_parser = program())]
    files: Vec<PathBuf>,
    /// Print one JSON object per line: file, line, column, code, level, message, hint, source.
    #[arg(long)]
    json: bool,
}

const STATUSES: &str = "\nExit status: 0 no problems, 1 problems found, or no files to check; 2 usage error,\n\
                        3 a file is missing or unreadable, 6 output can't be written.";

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
    with_deep_stack(|| check_all(&args))
}

pub(super) fn with_deep_stack<T: Send>(work: impl Fn() -> Result<T, Failure> + Sync) -> Result<T, Failure> {
    std::thread::scope(|scope| {
        let start = |bytes: usize| std::thread::Builder::new().stack_size(bytes).spawn_scoped(scope, &work);
        let mut reader = start(STACK_BYTES[0]);
        for bytes in &STACK_BYTES[1..] {
            reader = reader.or_else(|_| start(*bytes));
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
        return Err(Failure::NotFound("no file named *.lua here or below".to_owned()));
    }
    let library = Library::load(&files)?;
    let numbers: Vec<usize> = files.iter().map(|file| library.numbers[file]).collect();
    let found = library.check(&numbers)?;
    let colour = !args.json
        && io::stdout().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let (mut count, mut concerned, mut has_failed) = (0, 0, false);
    for ((file, number), findings) in files.iter().zip(numbers).zip(found) {
        let source = &library.sources[number].1;
        if !source.followed() {
            print_status(&format!(
                "{}: only its syntax was checked, because it uses an extension of LuaJIT's that the linter can't parse",
                file.display()
            ));
        }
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
        let text = match count {
            0 => format!("{}: nothing found\n", counted(files.len(), "file")),
            _ => format!(
                "{} in {} of {}\n",
                counted(count, "finding"),
                concerned,
                counted(files.len(), "file")
            ),
        };
        io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    }
    Ok(ExitCode::from(u8::from(has_failed)))
}

fn counted(count: usize, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

/// Parsed files, and which of them require which.
#[derive(Debug, Default)]
pub(super) struct Library {
    pub sources: Vec<(PathBuf, Source)>,
    numbers: BTreeMap<PathBuf, usize>,
    /// By file: the files that it requires.
    requires: Vec<Vec<usize>>,
}

/// Files that the same kind of instance runs: one instance answers the questions of all.
type InstanceKind = (Option<*const Scripts>, BTreeSet<String>, PathBuf);

impl Library {
    /// Reads files and, recursively, the modules of their folders that they require.
    pub fn load(files: &[PathBuf]) -> Result<Library, Failure> {
        let mut library = Library::default();
        let mut required = Vec::new();
        let mut left: Vec<PathBuf> = files.iter().rev().cloned().collect();
        while let Some(path) = left.pop() {
            if library.numbers.contains_key(&path) {
                continue;
            }
            let bytes = std::fs::read(&path)
                .map_err(|source| Failure::Program(ProgramError::Read { path: path.clone(), source }))?;
            let mut source = Source::read(&path.to_string_lossy(), &bytes);
            let (modules, has_others) = required_files(&path, &source);
            if has_others {
                source.assume_unknown_module();
            }
            required.push(modules);
            left.extend(required.last().into_iter().flatten().cloned());
            library.numbers.insert(path.clone(), library.sources.len());
            library.sources.push((path, source));
        }
        for files in required {
            library.requires.push(files.iter().map(|path| library.numbers[path]).collect());
        }
        Ok(library)
    }

    /// Checks the files with these numbers.
    pub fn check(&self, files: &[usize]) -> Result<Vec<Vec<Finding>>, Failure> {
        let index = FactIndex::of(self.sources.iter().map(|(_, source)| source.facts()), &self.requires);
        let mut programs = Vec::new();
        let mut queries: BTreeMap<InstanceKind, RuntimeQuery> = BTreeMap::new();
        for &file in files {
            let program = index.program(file);
            let (path, source) = &self.sources[file];
            let mut query = source.query();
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
        let checked = files.iter().zip(&programs);
        Ok(checked
            .map(|(&file, (program, kind))| self.sources[file].1.check(program, &answers[kind]))
            .collect())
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
fn required_files(path: &Path, source: &Source) -> (Vec<PathBuf>, bool) {
    let folder = path.parent().unwrap_or(Path::new(""));
    let (mut files, mut has_others) = (Vec::new(), false);
    for (name, _) in source.facts().map_or(&[][..], |facts| &facts.requires) {
        let inner = name.trim_start_matches(OWN_MODULE).replace('.', "/");
        if is_library(name) || inner.is_empty() || inner.starts_with('/') {
            continue;
        }
        let places = [folder.join(format!("{inner}.lua")), folder.join(&inner).join("init.lua")];
        // The file can itself be a module in a folder of the program.
        let above =
            folder.parent().filter(|_| name.contains('.')).map(|above| above.join(format!("{inner}.lua")));
        match places.into_iter().chain(above).find(|place| place.is_file()) {
            Some(file) => files.push(file),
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
    let line = source.text.lines().nth(at.line - 1).unwrap_or("");
    let mut text = excerpt(at.line, line, Some(at.column));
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
    let line = source.text.lines().nth(finding.at.line - 1).unwrap_or("");
    let record = Record {
        file: file.to_string_lossy(),
        line: finding.at.line,
        column: finding.at.column,
        level: finding.level,
        code: finding.code.name(),
        message: &finding.message,
        hint: finding.hint.as_deref(),
        source: on_one_line(line),
    };
    let mut text = serde_json::to_string(&record).expect("plain data always has a JSON form");
    text.push('\n');
    text
}
