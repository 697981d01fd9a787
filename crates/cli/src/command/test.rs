//! `splay test`: finds test files, runs each one in virtual time or over real sockets, and reports failures
//! with their place and the command that repeats them.

use std::fmt::Write as _;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use splay_common::failure::{Failure, STATUS_INTERRUPTED};
use splay_common::shell::shell_line;
use splay_common::shipped::{argument_of, program_on_disk};
use splay_engines::report::source_errors::ProgramSources;
use splay_model::seed::Seed;
use splay_runtime::host::{EndReason, InstanceConfig, InstanceMode};
use splay_runtime::program::Program;
use splay_runtime::standalone::{ProgramOutput, run_program};
use splay_simulator::simulate_program;

use crate::command::search;

const EXAMPLES: &str = "\
Examples:
  splay new ring                 create an application with a test
  splay test                     run every *_test.lua under this folder
  splay test ring_test.lua       run one file
  splay test . --filter greet    run only tests whose names contain `greet`
  splay test --seed 7            use the same random numbers each time
  splay test --real              use real sockets and real time

A test file is an application that ends with test.run():

  local test = require \"splay.test\"
  local describe, it, expect = test.describe, test.it, test.expect
  describe(\"addition\", function()
    it(\"adds\", function() expect(1 + 1).equal(2) end)
  end)
  test.run()

It can `require` modules from its own folder, and the global `job` is nil. In virtual time, sleeping
is instant, and the same seed always produces the same run.

Exit status: 0 all tests passed, 1 a test failed or none were found; 2 usage error, 3 file missing
or unreadable, 4 invalid Lua, 130 interrupted.";

const SUFFIX: &str = "_test.lua";

/// Longest virtual time of a file. Each test has a limit of its own; this one is for code outside of tests.
const MAX_VIRTUAL_TIME: Duration = Duration::from_secs(24 * 3600);

/// Run an application's tests, written with `splay.test`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct TestArgs {
    /// Test files, or folders containing *_test.lua files [default: the current folder].
    #[arg(value_name = "FILES", value_parser = program_on_disk())]
    files: Vec<PathBuf>,
    /// Run only the tests whose full name ("group: test") contains this text.
    #[arg(long, value_name = "TEXT")]
    filter: Option<String>,
    /// Seed math.random and the simulated network [default: random, printed with each failure].
    #[arg(long, value_name = "NUMBER")]
    seed: Option<u64>,
    /// Use real sockets and real time.
    #[arg(long)]
    real: bool,
    /// Show each test and all program output.
    #[arg(short, long)]
    verbose: bool,
}

/// Runs the files in order.
pub fn execute(args: TestArgs) -> Result<ExitCode, Failure> {
    let files = search::find(&args.files, SUFFIX)?;
    if let Some(other) = files.iter().find(|file| file.is_file() && !is_test_file(file)) {
        return Err(Failure::Usage(explain_other_file(other)));
    }
    if files.is_empty() {
        return Err(Failure::NotFound(format!("no file named *{SUFFIX} in this folder or its subfolders")));
    }
    // 32 random bits are enough to differ, and short enough to retype.
    let seed = Seed::new(args.seed.unwrap_or_else(|| rand::random::<u32>().into()));
    let (mut passed, mut failed) = (0, 0);
    for file in &files {
        let outcome = run(file, &args, seed)?;
        passed += outcome.passed;
        failed += outcome.failed();
        print_text(&outcome.summary(file, &args, seed))?;
        if outcome.interrupted {
            return Ok(ExitCode::from(STATUS_INTERRUPTED));
        }
    }
    print_text(&format!("{passed} passed, {failed} failed\n"))?;
    if let (0, 0, Some(text)) = (passed, failed, &args.filter) {
        return Err(Failure::NotFound(format!("no test has `{text}` in its name")));
    }
    Ok(ExitCode::from(u8::from(failed > 0)))
}

fn is_test_file(file: &Path) -> bool {
    file.to_string_lossy().ends_with(SUFFIX)
}

/// Explains why a file is not a test file.
fn explain_other_file(file: &Path) -> String {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let beside = file.with_file_name(format!("{stem}{SUFFIX}"));
    let hint = if beside.is_file() {
        format!("did you mean {}?", beside.display())
    } else {
        format!("`splay run {}` runs an application", argument_of(file))
    };
    format!("{} is not a test: test file names end in {SUFFIX}; {hint}", argument_of(file))
}

fn print_text(text: &str) -> Result<(), Failure> {
    io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)
}

#[derive(Debug, PartialEq, Eq)]
struct FailedTest {
    name: String,
    text: String,
}

/// Result of a test file.
#[derive(Debug, Default)]
struct FileResult {
    passed: usize,
    failures: Vec<FailedTest>,
    /// Why the file ended before all of its tests had run.
    broken: Option<String>,
    /// Output besides the test results, and errors of threads.
    output: Vec<String>,
    /// The file has reported its totals.
    complete: bool,
    interrupted: bool,
    took: Duration,
}

impl FileResult {
    /// Parses a line of output.
    fn parse_line(&mut self, line: &str) {
        let number = self.passed + self.failures.len() + 1;
        if self.complete {
            self.output.push(line.to_owned());
        } else if line.strip_prefix(&format!("ok {number} - ")).is_some() {
            self.passed += 1;
        } else if let Some(name) = line.strip_prefix(&format!("not ok {number} - ")) {
            self.failures.push(FailedTest { name: name.to_owned(), text: String::new() });
        } else if let (Some(text), Some(failed)) = (line.strip_prefix("    "), self.failures.last_mut()) {
            writeln!(failed.text, "{text}").expect("to a string");
        } else if line == format!("{} passed, {} failed", self.passed, self.failures.len()) {
            self.complete = true;
        } else {
            self.output.push(line.to_owned());
        }
    }

    /// Records why the file ended.
    fn end(&mut self, reason: Option<EndReason>) {
        self.interrupted = reason == Some(EndReason::Stopped);
        self.broken = match reason {
            Some(EndReason::Exit(_)) if self.complete => None,
            Some(EndReason::Exit(status)) => {
                Some(format!("ended with os.exit({status}) before all tests had run"))
            }
            Some(EndReason::Finished) => Some("ran no tests: does it end with test.run()?".to_owned()),
            Some(EndReason::Error(message)) => Some(message),
            Some(EndReason::Memory) => Some("not enough memory".to_owned()),
            Some(EndReason::Stopped | EndReason::Lost) => Some("interrupted".to_owned()),
            None => {
                Some(format!("still waiting after {} h of virtual time", MAX_VIRTUAL_TIME.as_secs() / 3600))
            }
        };
    }

    fn failed(&self) -> usize {
        self.failures.len() + usize::from(self.broken.is_some())
    }

    /// Formats the result of the file.
    fn summary(&self, file: &Path, args: &TestArgs, seed: Seed) -> String {
        let failed = self.failed();
        let word = if failed == 0 { "ok  " } else { "FAIL" };
        let kind = if args.real { "s" } else { "s of virtual time" };
        let mut text = format!(
            "{word} {}: {} passed, {failed} failed ({:.1} {kind})\n",
            file.display(),
            self.passed,
            self.took.as_secs_f64(),
        );
        if failed == 0 {
            return text;
        }
        for FailedTest { name, text: message } in &self.failures {
            write!(text, "  {name}\n{}", indented(message)).expect("to a string");
        }
        if let Some(broken) = &self.broken {
            // An error in the file begins with its line; any other needs the file's name.
            let begins = broken.starts_with(&*file.to_string_lossy());
            let place = if begins { String::new() } else { format!("{}: ", file.display()) };
            text.push_str(&indented(&format!("{place}{broken}")));
        }
        if !self.output.is_empty() && !args.verbose {
            write!(text, "  output\n{}", indented(&self.output.join("\n"))).expect("to a string");
        }
        writeln!(text, "  again: {}", repeat_command(file, args, seed)).expect("to a string");
        text
    }
}

fn indented(text: &str) -> String {
    text.lines().map(|line| format!("    {line}\n")).collect()
}

/// The command that repeats one file. It keeps the filter: with another selection, a test would draw other
/// random numbers.
fn repeat_command(file: &Path, args: &TestArgs, seed: Seed) -> String {
    let mut words = vec!["splay".to_owned(), "test".to_owned(), file.to_string_lossy().into_owned()];
    if let Some(text) = &args.filter {
        words.extend(["--filter".to_owned(), text.clone()]);
    }
    words.extend(["--seed".to_owned(), seed.to_string()]);
    if args.real {
        words.push("--real".to_owned());
    }
    shell_line(&words)
}

fn run(file: &Path, args: &TestArgs, seed: Seed) -> Result<FileResult, Failure> {
    let arguments = args.filter.iter().flat_map(|text| ["--filter".to_owned(), text.clone()]).collect();
    let program = Program::load(file)?;
    let sources = ProgramSources::of(&program);
    let config = InstanceConfig {
        program: Arc::new(program),
        arguments,
        job: None,
        mode: InstanceMode::Hosted,
        jit: true,
        compact: false,
        seed: Some(seed.number),
        max_memory_bytes: None,
    };
    let outcome = std::cell::RefCell::new(FileResult::default());
    let verbose = |line: &str| {
        if args.verbose {
            // If output is closed, writing the summary reports it.
            let _ = print_text(&format!("{line}\n"));
        }
    };
    let mut line = |_, bytes: &[u8]| {
        let line = String::from_utf8_lossy(bytes);
        verbose(&line);
        outcome.borrow_mut().parse_line(&line);
    };
    let mut thread_died = |error: &str| {
        let text = format!("a thread died: {}", sources.annotate(error));
        verbose(&text);
        outcome.borrow_mut().output.push(text);
    };
    let output = ProgramOutput { line: &mut line, thread_died: &mut thread_died };
    let (reason, took) = if args.real {
        let begin = Instant::now();
        let reason = run_program(config, output).map_err(Failure::Worker)?;
        (Some(reason), begin.elapsed())
    } else {
        simulate_program(config, seed, MAX_VIRTUAL_TIME, output).map_err(Failure::Worker)?
    };
    let mut outcome = outcome.into_inner();
    outcome.took = took;
    outcome.end(reason.map(|reason| match reason {
        EndReason::Error(message) => EndReason::Error(sources.annotate(&message)),
        other => other,
    }));
    for failed in &mut outcome.failures {
        failed.text = format!("{}\n", sources.annotate(&failed.text).trim_end());
    }
    Ok(outcome)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(lines: &[&str], reason: EndReason) -> FileResult {
        let mut outcome = FileResult::default();
        lines.iter().for_each(|line| outcome.parse_line(line));
        outcome.end(Some(reason));
        outcome
    }

    #[test]
    fn results_are_told_from_other_output() {
        let lines =
            ["hello", "ok 9 - not a result", "ok 1 - a", "not ok 2 - b", "    x_test.lua:3: expected nil"];
        let outcome = parsed(&[&lines[..], &["1 passed, 1 failed"]].concat(), EndReason::Exit(1));
        assert_eq!((outcome.passed, outcome.failed()), (1, 1));
        let text = "x_test.lua:3: expected nil\n".to_owned();
        assert_eq!(outcome.failures, [FailedTest { name: "b".to_owned(), text }]);
        assert_eq!(outcome.output, ["hello", "ok 9 - not a result"]);
        assert_eq!(outcome.broken, None);
    }

    #[test]
    fn a_file_that_ends_early_has_failed() {
        let outcome = parsed(&["ok 1 - a"], EndReason::Exit(0));
        assert_eq!((outcome.passed, outcome.failed()), (1, 1));
        assert!(outcome.broken.unwrap().contains("os.exit(0) before"));
        assert_eq!(parsed(&[], EndReason::Finished).failed(), 1);
    }
}
