//! Finds mistakes in an application without running it. The input is the sources and the names that the runtime offers; `splay check`
//! reads the files and prints the findings.
//!
//! A false warning teaches people to ignore the true ones, so a lint only reports what follows from the source. It stays silent
//! about code that merely resembles a mistake, and about values that it can't follow.

#![forbid(unsafe_code)]

mod arguments;
mod blocking;
mod calls;
mod checks;
mod conditions;
mod facts;
mod globals;
mod host;
mod keys;
mod kinds;
mod lists;
mod loops;
mod lower;
mod names;
mod nodes;
mod operators;
mod results;
mod runtime;
mod scheduling;
mod shadows;
mod surroundings;
mod tree;
mod types;
mod versions;
mod view;
mod waits;

#[cfg(test)]
use splay_lualib as _;

use std::borrow::Cow;

use splay_common::hints::syntax_hint;
use splay_runtime::program::{Program, ProgramError};

pub use self::facts::Facts;
pub use self::runtime::{OWN_MODULE, RuntimeNames, RuntimeQuery, hides_library, is_library, query_runtime};
pub use self::surroundings::{FactIndex, Surroundings};
pub use self::tree::Position;

use self::names::Names;
use self::tree::Chunk;
use self::view::View;

/// From the most serious to the least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The program does not run.
    Error,
    /// The program will fail or lose data.
    Warning,
    /// The code has no effect, but may be harmless.
    Suspicious,
    /// The code may be intended.
    Note,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Severity::Error => "error",
            Severity::Warning => "warning",
            Severity::Note => "note",
            Severity::Suspicious => "suspicious",
        }
    }
}

macro_rules! codes {
    ($($variant:ident $name:literal $level:ident $about:literal;)*) => {
        /// The kind of a finding.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FindingKind { $(#[doc = $about] $variant,)* }

        impl FindingKind {
            pub const ALL: &[FindingKind] = &[$(FindingKind::$variant),*];

            /// The name in the output and in `-- splay: allow(name)`.
            pub fn name(self) -> &'static str {
                match self { $(FindingKind::$variant => $name),* }
            }

            fn level(self) -> Severity {
                match self { $(FindingKind::$variant => Severity::$level),* }
            }

            /// A short description.
            pub fn about(self) -> &'static str {
                match self { $(FindingKind::$variant => $about),* }
            }
        }
    };
}

codes! {
    Syntax "syntax" Error "code that doesn't compile";
    UndefinedGlobal "undefined-global" Warning "a global that is read but never assigned";
    AccidentalGlobal "accidental-global" Note "a global that is only assigned in functions: a missing `local`";
    MisspeltGlobal "misspelt-global" Warning "an assignment above the `local` that it was meant for";
    UnknownModule "unknown-module" Warning "a module that `require` does not find";
    UnknownMember "unknown-member" Warning "a name that a library does not have";
    Blocks "blocks" Warning "a shell's `sleep`, which blocks every instance on the worker";
    BusyLoop "busy-loop" Warning "a loop that waits without letting other threads run";
    TornUpdate "torn-update" Warning "a value read before a wait and written after it";
    StaleIndex "stale-index" Warning "`t[#t + 1] = table.remove(t)`: the index is computed too early";
    NoEventsRun "no-events-run" Warning "threads, handlers or servers in a program without `events.run`";
    WaitOutside "wait-outside" Warning "`events.sleep` and the like in the main chunk, outside of all threads";
    UnknownRemote "unknown-remote" Warning "a remote call to a function that no file defines or serves";
    UnknownKind "unknown-kind" Warning "a message of a kind that no file has a handler for";
    UnknownEvent "unknown-event" Warning "`events.wait` with a number of seconds instead of an event";
    AfterEventsRun "after-events-run" Warning "code below `events.run` that runs too late, or never";
    NodeValue "node-value" Warning "node values mixed up with node tables or positions";
    AlwaysTrue "always-true" Warning "a literal, a length or an uncalled function used as a condition";
    NeverEqual "never-equal" Warning "a comparison of values that can't be equal";
    ListIndex "list-index" Warning "a list index that is 0 or negative";
    NotAList "not-a-list" Warning "`#`, `ipairs` and the like on a dict or set";
    WrongKey "wrong-key" Warning "a lookup with a key that the table can't contain";
    UnknownField "unknown-field" Warning "a field that is read but never set";
    ForLoop "for-loop" Warning "a loop that can't run, or a useless assignment to its variable";
    Arguments "arguments" Warning "arguments that don't fit the function";
    CallResult "call-result" Warning "a result that doesn't exist, or one that is thrown away";
    Shadowed "shadowed" Suspicious "an unused `local` that hides another variable";
    Precedence "precedence" Warning "missing parentheses, as in `count or 0 + 1`";
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub at: Position,
    pub code: FindingKind,
    pub level: Severity,
    /// Whether it's worth printing before a run. A race, for example, is only a mistake if a second thread gets there.
    pub is_certain: bool,
    pub message: String,
    /// How to correct it.
    pub hint: Option<String>,
}

impl Finding {
    fn new(at: Position, code: FindingKind, message: impl Into<String>, hint: impl Into<String>) -> Finding {
        Finding::with_optional_hint(at, code, message.into(), Some(hint.into()))
    }

    fn with_optional_hint(at: Position, code: FindingKind, message: String, hint: Option<String>) -> Finding {
        let message = splay_model::long_lines::abridged(&message).into_owned();
        let level = code.level();
        let is_certain = level <= Severity::Warning && code != FindingKind::TornUpdate;
        Finding { at, code, level, is_certain, message, hint }
    }

    fn suspicious(self) -> Finding {
        Finding { level: Severity::Suspicious, is_certain: false, ..self }
    }
}

/// The result of checking one source.
#[derive(Debug, Default)]
pub struct Findings {
    pub found: Vec<Finding>,
    /// Missing definitions that may not be mistakes, because the program runs code that the linter can't see.
    pub unverified: Vec<Finding>,
}

/// A parsed source.
#[derive(Debug)]
pub struct Source {
    /// The text. Each byte that is no UTF-8 is replaced by one character.
    text: String,
    line_starts: Vec<usize>,
    parsed: Result<Parsed, Finding>,
}

#[derive(Debug)]
struct Parsed {
    /// `None`: the runtime accepts the source, but the parser does not.
    tree: Option<(Chunk, Names)>,
    facts: Facts,
}

impl Source {
    /// Parses a source. `name` is its path, and appears in no message.
    pub fn read(name: &str, bytes: &[u8]) -> Source {
        let text = splay_import::text::decode_lossy(bytes).into_owned();
        let nbdkit = host::is_nbdkit(&text);
        let plain = if nbdkit { host::as_lua51(&text) } else { Cow::Borrowed(&*text) };
        let program = if nbdkit {
            Program::from_source(name, plain.as_bytes(), None)
        } else {
            Program::from_source(name, bytes, None)
        };
        let parsed = match program {
            Err(ProgramError::Syntax { message }) => Err(syntax(&message, &text)),
            Err(other) => Err(syntax(&other.to_string(), &text)),
            Ok(_) => {
                let plain = operators::replace(&plain);
                let tree = lower::read(&plain, name.as_ref()).map(|chunk| {
                    let names = Names::of(&chunk);
                    (chunk, names)
                });
                let mut facts =
                    tree.as_ref().map_or_else(Facts::default, |(chunk, names)| Facts::of(chunk, names));
                facts.dynamic |= tree.is_none();
                if nbdkit {
                    // Globals of Lua 5.3 are unknown here.
                    facts.dynamic = true;
                    facts.members.clear();
                }
                Ok(Parsed { tree, facts })
            }
        };
        Source::new(text, parsed)
    }

    /// A source that isn't analysed, because that takes 200 times its size in memory. It may define any global.
    pub fn unread() -> Source {
        let facts = Facts { dynamic: true, ..Facts::default() };
        Source::new(String::new(), Ok(Parsed { tree: None, facts }))
    }

    /// Like [`Source::unread`], unless the source has a syntax error.
    pub fn read_syntax(name: &str, bytes: &[u8]) -> Source {
        match Program::from_source(name, bytes, None) {
            Ok(_) => Source::unread(),
            // Without a tree, this costs little.
            Err(_) => Source::read(name, bytes),
        }
    }

    fn new(text: String, parsed: Result<Parsed, Finding>) -> Source {
        let line_starts = [0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        Source { text, line_starts, parsed }
    }

    /// A line, counted from 1. It's empty if there is none.
    pub fn line(&self, number: usize) -> &str {
        let start = number.checked_sub(1).and_then(|index| self.line_starts.get(index));
        start.and_then(|start| self.text[*start..].lines().next()).unwrap_or("")
    }

    /// Whether more than the syntax was checked.
    pub fn followed(&self) -> bool {
        self.parsed.as_ref().map_or(true, |parsed| parsed.tree.is_some())
    }

    /// Notes that the source requires a module that we can't read, which may define any global.
    pub fn assume_unknown_module(&mut self) {
        if let Ok(parsed) = &mut self.parsed {
            parsed.facts.dynamic = true;
        }
    }

    /// The names that the source uses; `None` after a syntax error.
    pub fn facts(&self) -> Option<&Facts> {
        self.parsed.as_ref().ok().map(|parsed| &parsed.facts)
    }

    /// The questions to the runtime that the checks need answered.
    pub fn query(&self) -> RuntimeQuery {
        let mut query = RuntimeQuery::default();
        if let Some(facts) = self.facts() {
            query.scripts = host::scripts_of(facts);
            for (name, _) in &facts.requires {
                let kind = if is_library(name) { &mut query.libraries } else { &mut query.others };
                kind.insert(name.clone());
            }
            query.members =
                facts.members.iter().map(|(module, name, _)| (module.clone(), name.clone())).collect();
        }
        query
    }

    /// Runs all checks. `program` has this file, those that it requires and those that require it.
    pub fn check(&self, program: &Surroundings<'_>, runtime: &RuntimeNames) -> Findings {
        let parsed = match &self.parsed {
            Ok(parsed) => parsed,
            Err(finding) => return Findings { found: vec![finding.clone()], ..Findings::default() },
        };
        let Some((chunk, names)) = &parsed.tree else { return Findings::default() };
        let view = View::new(chunk, names, &parsed.facts, program, runtime);
        let mut findings = Vec::new();
        for check in [
            globals::check,
            blocking::check,
            waits::check,
            calls::check,
            kinds::check,
            scheduling::check,
            nodes::check,
            conditions::check,
            lists::check,
            keys::check,
            loops::check,
            arguments::check,
            results::check,
            shadows::check,
            checks::check,
        ] {
            check(&view, &mut findings);
        }
        findings.retain(|finding| !allowed(self, finding));
        // Where several checks object to the same place, keep the most serious finding.
        findings.sort_by_key(|finding| (finding.at, finding.level, finding.code));
        findings.dedup_by_key(|finding| finding.at);
        let (unverified, found) = findings.into_iter().partition(|finding| {
            use FindingKind::{NoEventsRun, UndefinedGlobal, UnknownKind, UnknownRemote};
            program.is_dynamic()
                && matches!(finding.code, NoEventsRun | UndefinedGlobal | UnknownKind | UnknownRemote)
        });
        Findings { found, unverified }
    }
}

/// Converts a syntax error. LuaJIT reports the line and the text near the error, but no column; it is known
/// if the text occurs once in the line.
fn syntax(message: &str, text: &str) -> Finding {
    let position = message.match_indices(':').find_map(|(colon, _)| {
        let rest = &message[colon + 1..];
        let (number, what) = rest.split_once(": ")?;
        Some((number.parse::<usize>().ok()?, what.to_owned()))
    });
    let (line, what) = position.unwrap_or((1, message.to_owned()));
    let source = text.lines().nth(line.saturating_sub(1)).unwrap_or("");
    let near = what.rsplit_once(" near '").and_then(|(_, rest)| rest.strip_suffix('\''));
    let found = near
        .and_then(|near| only_place(source, near))
        .unwrap_or_else(|| source.len() - source.trim_start().len());
    let column = source[..found].chars().count() + 1;
    let hint = syntax_hint(&what, text, line);
    Finding::with_optional_hint(Position { line, column }, FindingKind::Syntax, what, hint)
}

fn only_place(line: &str, text: &str) -> Option<usize> {
    let mut places = line.match_indices(text).map(|(at, _)| at);
    places.next().filter(|_| places.next().is_none())
}

/// Whether a comment at the end of the line, or alone on the line before, allows the finding.
fn allowed(source: &Source, finding: &Finding) -> bool {
    let allows = |line: &str| {
        let list = line
            .split_once("--")
            .and_then(|(_, comment)| comment.split_once("splay: allow("))
            .and_then(|(_, rest)| rest.split_once(')'));
        list.is_some_and(|(codes, _)| codes.split(',').any(|code| code.trim() == finding.code.name()))
    };
    let before = source.line(finding.at.line.saturating_sub(1));
    allows(source.line(finding.at.line)) || before.trim_start().starts_with("--") && allows(before)
}
