//! Static checks of an application. Input: sources, and what the runtime offers; output: findings. `splay
//! check` reads the files and prints. Checks skip code that they can't follow. A check that recognizes a common
//! mistake by its shape, without proving it, marks its finding as [`Severity::Suspicious`].

#![forbid(unsafe_code)]

mod arguments;
mod blocking;
mod calls;
mod checks;
mod clocks;
mod conditions;
mod copies;
mod facts;
mod globals;
mod holes;
mod host;
mod keys;
mod kinds;
mod lists;
mod loops;
mod lower;
mod names;
mod nodes;
mod operators;
mod options;
mod ordering;
mod printing;
mod results;
mod runtime;
mod scheduling;
mod shadows;
mod sharing;
mod slips;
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
    /// The code resembles a common mistake, but correct programs can look the same.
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
    Syntax "syntax" Error "what the runtime cannot compile";
    UndefinedGlobal "undefined-global" Warning "a global that is read and never assigned";
    AccidentalGlobal "accidental-global" Note "a global that only a function assigns: a `local` forgotten";
    MisspeltGlobal "misspelt-global" Warning "an assignment to a misspelt variable, which creates a new global";
    SharedGlobal "shared-global" Suspicious "a forgotten `local` that lets overlapping calls overwrite a value";
    UnknownModule "unknown-module" Warning "a module that `require` does not find";
    UnknownMember "unknown-member" Warning "a name that a library does not have";
    NilHole "nil-hole" Warning "`#` of a table with holes";
    Blocks "blocks" Warning "a call that stops all threads and instances";
    BusyLoop "busy-loop" Warning "a loop that waits without letting other threads run";
    TornUpdate "torn-update" Warning "a value read before a wait and written after it";
    StaleIndex "stale-index" Warning "`t[#t + 1] = table.remove(t)`: the index is from before";
    NoEventsRun "no-events-run" Warning "threads, handlers or servers in a program without `events.run`";
    WaitOutside "wait-outside" Warning "`events.sleep` and the like in the main chunk, outside of all threads";
    UnknownRemote "unknown-remote" Warning "a remote call of a function that no file defines or serves";
    UnknownKind "unknown-kind" Warning "a message of a kind that no file has a handler for";
    UnknownEvent "unknown-event" Warning "`events.wait` for an event that nothing fires";
    AfterEventsRun "after-events-run" Warning "code below `events.run` that runs too late, or never";
    NodeValue "node-value" Warning "node values mixed up with node tables or positions";
    AlwaysTrue "always-true" Warning "a number, string, table or function used as a condition";
    NeverEqual "never-equal" Warning "a comparison of values that can't be equal";
    ListIndex "list-index" Warning "an index that is 0, negative or a fraction";
    NotAList "not-a-list" Warning "`#`, `ipairs` and the like on a dict or set";
    WrongKey "wrong-key" Warning "a lookup with a key that the table can't contain";
    UnknownField "unknown-field" Warning "a field that is read and never set";
    ForLoop "for-loop" Warning "a loop that doesn't visit the elements that it seems to";
    Arguments "arguments" Warning "arguments that don't fit the function or the handler";
    CallResult "call-result" Warning "a result that doesn't exist, or one that is thrown away";
    Shadowed "shadowed" Suspicious "a `local` that hides the variable that it should assign";
    Precedence "precedence" Warning "missing parentheses, as in `count or 0 + 1`";
    Fraction "fraction" Suspicious "a majority that isn't rounded, as in `n / 2 + 1`";
    StringOrder "string-order" Suspicious "numbers that are compared or sorted as strings";
    Clock "clock" Suspicious "`os.clock` or `os.time` where `misc.time` is needed";
    Output "output" Warning "`print` of a table's address, or of unfilled placeholders";
    BitOperator "bit-operator" Warning "`<<`, `&` and the like, which compute with 32 bits";
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub at: Position,
    pub code: FindingKind,
    pub level: Severity,
    /// Whether no correct program could get it. Some warnings aren't certain, but scripts rely on `splay check` failing for them.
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
        let level = code.level();
        let is_certain =
            level <= Severity::Warning && !matches!(code, FindingKind::Blocks | FindingKind::TornUpdate);
        Finding { at, code, level, is_certain, message, hint }
    }

    fn suspicious(self) -> Finding {
        self.certain_if(false)
    }

    fn certain_if(self, is_certain: bool) -> Finding {
        if is_certain { self } else { Finding { level: Severity::Suspicious, is_certain: false, ..self } }
    }
}

/// A parsed source.
#[derive(Debug)]
pub struct Source {
    /// The text. Each byte that is no UTF-8 is replaced by one character.
    pub text: String,
    parsed: Result<Parsed, Finding>,
}

#[derive(Debug)]
struct Parsed {
    /// `None`: the runtime accepts the source, but the parser does not.
    tree: Option<(Chunk, Names)>,
    facts: Facts,
    bit_operators: Vec<Finding>,
}

impl Source {
    /// Parses a source. `name` is its path, and appears in no message.
    pub fn read(name: &str, bytes: &[u8]) -> Source {
        let text = text_of(bytes);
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
                let (plain, bit_operators) = operators::replace(&plain);
                let tree = lower::read(&plain, name.as_ref()).map(|chunk| {
                    let names = Names::of(&chunk);
                    (chunk, names)
                });
                let mut facts =
                    tree.as_ref().map_or_else(Facts::default, |(chunk, names)| Facts::of(chunk, names));
                if nbdkit {
                    // Globals of Lua 5.3 are unknown here.
                    facts.dynamic = true;
                    facts.members.clear();
                }
                Ok(Parsed { tree, facts, bit_operators })
            }
        };
        Source { text, parsed }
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

    /// The first place that is at odds with a run's time limit or arguments, and a note about it.
    pub fn conflict_with(
        &self,
        limit_seconds: Option<f64>,
        arguments: &[String],
    ) -> Option<(Position, String)> {
        let (chunk, names) = self.parsed.as_ref().ok()?.tree.as_ref()?;
        options::first_conflict(chunk, names, limit_seconds, arguments)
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
    pub fn check(&self, program: &Surroundings<'_>, runtime: &RuntimeNames) -> Vec<Finding> {
        let parsed = match &self.parsed {
            Ok(parsed) => parsed,
            Err(finding) => return vec![finding.clone()],
        };
        let Some((chunk, names)) = &parsed.tree else { return Vec::new() };
        let view = View::new(chunk, names, &parsed.facts, program, runtime);
        let mut findings = parsed.bit_operators.clone();
        for check in [
            globals::check,
            holes::check,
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
            sharing::check,
            printing::check,
            slips::check,
            checks::check,
            clocks::check,
            copies::check,
            ordering::check,
        ] {
            check(&view, &mut findings);
        }
        let lines: Vec<&str> = self.text.lines().collect();
        findings.retain(|finding| !allowed(&lines, finding));
        // Where several checks object to the same place, keep the most serious finding.
        findings.sort_by_key(|finding| (finding.at, finding.level, finding.code));
        findings.dedup_by_key(|finding| finding.at);
        findings
    }
}

/// Decodes text so that lines and columns match the bytes as a terminal shows them.
fn text_of(bytes: &[u8]) -> String {
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    if (bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]))
        && let Ok(text) = splay_import::text::decode(bytes.to_vec())
    {
        return text;
    }
    let mut text = String::with_capacity(bytes.len());
    for piece in bytes.utf8_chunks() {
        text.push_str(piece.valid());
        text.extend(piece.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
    }
    text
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
fn allowed(lines: &[&str], finding: &Finding) -> bool {
    let line = |number: usize| number.checked_sub(1).and_then(|index| lines.get(index)).copied();
    let allows = |line: &str| {
        let list = line
            .split_once("--")
            .and_then(|(_, comment)| comment.split_once("splay: allow("))
            .and_then(|(_, rest)| rest.split_once(')'));
        list.is_some_and(|(codes, _)| codes.split(',').any(|code| code.trim() == finding.code.name()))
    };
    let own = line(finding.at.line).is_some_and(allows);
    let before = finding.at.line.checked_sub(1).and_then(line);
    own || before.is_some_and(|line| line.trim_start().starts_with("--") && allows(line))
}
