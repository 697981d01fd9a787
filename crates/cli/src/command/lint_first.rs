//! Lints a program before a command runs it, and warns about the mistakes that are certain. The command then carries on exactly as it
//! would have without the warnings.
//!
//! The linter runs in a forked process, so that a slow check can be abandoned, and the files that it reads
//! don't count as the run's inputs. The runs that make up a sweep, a hunt or an experiment skip this step.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;

use clap::ArgMatches;
use clap::parser::ValueSource;
use splay_common::failure::{Failure, print_status};
use splay_common::shipped;
use splay_lint::FindingKind;
use splay_reporters::warnings::warn;
use splay_runtime::fork::compute_in_copy;
use splay_runtime::vm::can_be_replaced;

use super::check::{Library, Purpose, details, with_deep_stack};

/// More warnings than this would bury the program's output.
const MAX_WARNINGS: usize = 5;

/// Linting normally takes a few hundredths of a second. After this time, the program runs without it.
const TIME_LIMIT_SECONDS: u32 = 5;

/// A finding's first line, and the lines below it.
type Warning = (String, String);

/// A program that requires one of these expects other nodes.
const PEER_LIBRARIES: [&str; 4] = ["splay.messages", "splay.rpc", "splay.urpc", "splay.layer"];

/// What the command line says about how a program will run.
#[derive(Debug, Default)]
pub struct Extent {
    /// A testbed can have modules that this machine doesn't, such as those named with `--native`.
    is_submitted: bool,
    has_default_size: bool,
}

/// Says which files have the name of a library that can't be replaced.
fn ignored_modules(library: &Library) -> Vec<String> {
    let Some((program, _)) = library.sources.first() else { return Vec::new() };
    let requires =
        library.sources.iter().filter_map(|(_, source)| source.facts()).flat_map(|facts| &facts.requires);
    let names: BTreeSet<&String> = requires.map(|(name, _)| name).collect();
    let ignored =
        names.into_iter().filter(|name| !can_be_replaced(name) && splay_lint::hides_library(program, name));
    ignored
        .map(|name| {
            format!(
                "{}.lua is ignored, because `{name}` is always SPLAY's own; rename the file to use it",
                name.replace('.', "/")
            )
        })
        .collect()
}

impl Extent {
    /// For a program that may run on other machines.
    pub fn of_experiment() -> Extent {
        Extent { is_submitted: true, ..Extent::default() }
    }

    pub fn of(command_line: &ArgMatches) -> Extent {
        let options = match command_line.subcommand() {
            Some(("run" | "sim", options)) => options,
            other => {
                return Extent { is_submitted: matches!(other, Some(("submit", _))), ..Extent::default() };
            }
        };
        let is_given = |id: &str| options.value_source(id) == Some(ValueSource::CommandLine);
        Extent {
            is_submitted: false,
            has_default_size: !["size", "groups", "churn"].into_iter().any(is_given),
        }
    }

    fn notes(&self, library: &Library) -> Vec<String> {
        let files = library.sources.iter().filter_map(|(_, source)| source.facts());
        let has_peers =
            files.flat_map(|facts| &facts.requires).any(|(name, _)| PEER_LIBRARIES.contains(&name.as_str()));
        let size = (self.has_default_size && has_peers)
            .then(|| "running a single instance, which has no peers; set the number with -n".to_owned());
        size.into_iter().chain(ignored_modules(library)).collect()
    }
}

pub fn warn_of_mistakes(program: &Path, extent: &Extent) {
    // A pipe can only be read once, and the tests already lint the bundled applications.
    if !program.is_file() || shipped::path_in_apps(program).is_some() {
        return;
    }
    let lint = || {
        let found = with_deep_stack(|| {
            let library = Library::load(&[program.to_owned()], Purpose::BeforeRun)?;
            Ok((find_mistakes(&library, extent)?, extent.notes(&library)))
        });
        serde_json::to_vec(&found.unwrap_or_default()).expect("plain data always has a JSON form")
    };
    // A copy of the process can be stopped if it takes too long, and the files that it reads don't count as inputs of the run.
    // SAFETY: the linter shares no data with any other thread.
    let answer = unsafe { compute_in_copy(TIME_LIMIT_SECONDS, lint) }.unwrap_or_default();
    let (warnings, notes): (Vec<Warning>, Vec<String>) = serde_json::from_slice(&answer).unwrap_or_default();
    notes.iter().for_each(|note| print_status(&format!("note: {note}")));
    for (headline, details) in warnings.iter().take(MAX_WARNINGS) {
        warn(headline);
        // A closed standard error can't report its own failure.
        let _ = io::stderr().write_all(details.as_bytes());
    }
    if warnings.len() > MAX_WARNINGS {
        print_status(&format!(
            "and {} more; `splay check {}` lists them all",
            warnings.len() - MAX_WARNINGS,
            program.display()
        ));
    }
}

fn find_mistakes(library: &Library, extent: &Extent) -> Result<Vec<Warning>, Failure> {
    // The run reports syntax errors itself.
    if library.sources.iter().any(|(_, source)| source.facts().is_none()) {
        return Ok(Vec::new());
    }
    let (mut warnings, mut seen) = (Vec::new(), BTreeSet::new());
    for ((path, source), checked) in library.sources.iter().zip(library.check()?) {
        for finding in checked.findings {
            let is_wanted =
                finding.is_certain && !(extent.is_submitted && finding.code == FindingKind::UnknownModule);
            if !is_wanted || !seen.insert(finding.message.clone()) {
                continue;
            }
            let headline = format!(
                "{}:{}: {} [{}]",
                path.display(),
                finding.at.line,
                finding.message,
                finding.code.name()
            );
            warnings.push((headline, details(source, &finding)));
        }
    }
    Ok(warnings)
}
