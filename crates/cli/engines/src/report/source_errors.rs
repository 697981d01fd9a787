//! Extends errors of a program with the source lines that caused them, and removes internal functions of the
//! runtime from their tracebacks.

use std::cell::RefCell;
use std::collections::HashMap;
use std::path::{Component, Path, PathBuf};

use splay_common::excerpt::excerpt;
use splay_common::hints::{runtime_hint, syntax_hint};
use splay_common::snapshot;
use splay_report::{EndReason, Event, EventKind};
use splay_runtime::program::Program;
use splay_runtime::registry::sources;
use splay_runtime::vm::error_names;

/// Separates the message of an error from its traceback.
const TRACEBACK: &str = "stack traceback:";

/// The source files of a program.
#[derive(Debug, Default, Clone)]
pub struct ProgramSources {
    name: String,
    directory: Option<PathBuf>,
    /// Lines of each requested file; `None`: it does not exist.
    lines: RefCell<HashMap<PathBuf, Option<Vec<String>>>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Position<'a> {
    file: &'a str,
    line: usize,
}

impl ProgramSources {
    pub fn of(program: &Program) -> ProgramSources {
        ProgramSources {
            name: program.name.clone(),
            directory: program.directory.clone(),
            lines: RefCell::default(),
        }
    }

    /// Adds source lines to the error in a report, if it has one.
    pub fn annotate_report(&self, mut report: Event) -> Event {
        if let EventKind::ThreadDied { error, .. }
        | EventKind::Ended { ending: EndReason::Error(error), .. } = &mut report.what
        {
            *error = self.annotate(error);
        }
        if let EventKind::ThreadDied { message, .. } = &mut report.what {
            *message = error_names::with_paths(message);
        }
        report
    }

    /// Adds source lines to an error: first the line that the message names, or else the innermost line of
    /// the program; then the line that raised the error, if that is another one (`error(text, 2)`). An error
    /// outside of the program's files stays unchanged.
    pub fn annotate(&self, error: &str) -> String {
        let error = &error_names::with_paths(error);
        let (message, frames) = error.split_once(TRACEBACK).unwrap_or((error, ""));
        let message = message.trim_end();
        let named = message.lines().find_map(|line| self.position_in(line));
        let own: Vec<&str> = frames.lines().filter(|frame| self.position_of(frame).is_some()).collect();
        let raised = own.first().and_then(|frame| self.position_of(frame));
        let mut text = message.to_owned();
        match (&named, &raised) {
            (Some(named), raised) => {
                self.show(&mut text, "-->", named);
                if let Some(raised) = raised.as_ref().filter(|raised| *raised != named) {
                    self.show(&mut text, "raised at", raised);
                }
            }
            (None, Some(raised)) => self.show(&mut text, "-->", raised),
            (None, None) => return error.to_owned(),
        }
        if let Some(hint) = named.or(raised).and_then(|position| self.hint(message, &position)) {
            text.push_str(&format!("\n  hint: {hint}"));
        }
        if !own.is_empty() {
            text.push_str(&format!("\n{TRACEBACK}"));
            own.iter().for_each(|frame| text.push_str(&format!("\n{frame}")));
        }
        text
    }

    fn hint(&self, message: &str, position: &Position<'_>) -> Option<String> {
        if !message.contains("error loading module") {
            return runtime_hint(message, &self.line(position)?);
        }
        let source = self.lines.borrow().get(&self.path(position.file)?)?.as_ref()?.join("\n");
        syntax_hint(message, &source, position.line)
    }

    fn show(&self, text: &mut String, how: &str, position: &Position<'_>) {
        let Some(line) = self.line(position) else { return };
        text.push_str(&format!("\n {how} {}:{}\n", position.file, position.line));
        text.push_str(excerpt(position.line, &line, None).trim_end());
    }

    /// The first position in a message that lies in a file of the program.
    fn position_in<'a>(&self, line: &'a str) -> Option<Position<'a>> {
        numbered(line).find_map(|(before, number)| {
            // A path may contain spaces, and so may the text before it.
            let starts = before.char_indices().filter(|(_, c)| c.is_whitespace() || "('\"`".contains(*c));
            let starts = std::iter::once(0).chain(starts.map(|(at, c)| at + c.len_utf8()));
            starts
                .map(|start| Position { file: &before[start..], line: number })
                .find(|position| self.line(position).is_some())
        })
    }

    /// The position of a line in a traceback: `\tfile:line: in function 'f'`.
    fn position_of<'a>(&self, frame: &'a str) -> Option<Position<'a>> {
        let frame = frame.trim_start();
        let (file, line) = numbered(frame).next()?;
        let position = Position { file, line };
        self.line(&position).map(|_| position)
    }

    /// The source line at a position.
    fn line(&self, position: &Position<'_>) -> Option<String> {
        let path = self.path(position.file)?;
        let mut files = self.lines.borrow_mut();
        let lines = files.entry(path).or_insert_with_key(|path| {
            let bytes = snapshot::read(path).ok()?;
            Some(splay_import::text::decode_lossy(&bytes).lines().map(str::to_owned).collect())
        });
        lines.as_ref()?.get(position.line.checked_sub(1)?).cloned()
    }

    /// The file of a chunk's name in an error. Embedded libraries have none.
    fn path(&self, name: &str) -> Option<PathBuf> {
        if name == self.name {
            return Some(PathBuf::from(name));
        }
        if let Some(end) = name.strip_prefix("...") {
            // Lua shortens a long name to its end.
            if self.name.ends_with(end) {
                return Some(PathBuf::from(&self.name));
            }
            let directory = self.directory.as_ref()?;
            let mut inner = end.match_indices('/').map(|(slash, _)| directory.join(&end[slash + 1..]));
            return inner.find(|path| self.is_own(path));
        }
        let embedded = || sources().iter().any(|(library, _)| name == library.replace('.', "/") + ".lua");
        (self.is_own(Path::new(name)) && !embedded()).then(|| PathBuf::from(name))
    }

    /// Whether this is a Lua file in the program's folder. An error may name any file, and others must not be
    /// shown.
    fn is_own(&self, path: &Path) -> bool {
        let inside = self.directory.as_ref().and_then(|directory| path.strip_prefix(directory).ok());
        inside.is_some_and(|inner| inner.components().all(|part| matches!(part, Component::Normal(_))))
            && path.extension().is_some_and(|extension| extension == "lua")
            && snapshot::is_file(path)
    }
}

/// Finds numbers between colons; returns the text before each number, and the number.
fn numbered(text: &str) -> impl Iterator<Item = (&str, usize)> {
    text.match_indices(':').filter_map(move |(colon, _)| {
        let rest = &text[colon + 1..];
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let number = rest[..digits].parse().ok()?;
        rest[digits..].starts_with(':').then_some((&text[..colon], number))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows an error of a program with four lines and a module.
    fn shown(error: &str) -> String {
        splay_services::init();
        let folder = tempfile::tempdir().unwrap();
        let app = folder.path().join("app.lua");
        std::fs::write(&app, "local lib = require 'lib'\nlib.f()\n\tcheck(nil)\nerror('x', 2)\n").unwrap();
        std::fs::write(folder.path().join("lib.lua"), "return {}\nlib line\n").unwrap();
        let program = Program::load(&app).unwrap_or_else(|_| Program {
            name: app.to_string_lossy().into_owned(),
            directory: Some(folder.path().to_owned()),
            bytecode: Vec::new(),
            text: Vec::new(),
            precompiled: false,
            requires: Vec::new(),
        });
        let place = folder.path().display().to_string();
        let annotated = ProgramSources::of(&program).annotate(&error.replace("HERE", &place));
        annotated.replace(&place, "HERE")
    }

    #[test]
    fn the_line_that_the_message_names() {
        let error = "[splay.events] E: thread: 0x1 DIE (error: HERE/app.lua:3: bad)\nstack traceback:\n\
                     \t[C]: in function 'error'\n\tHERE/app.lua:3: in function <HERE/app.lua:1>";
        assert_eq!(
            shown(error),
            "[splay.events] E: thread: 0x1 DIE (error: HERE/app.lua:3: bad)\n --> HERE/app.lua:3\n   |\n \
             3 |   check(nil)\n   |\nstack traceback:\n\tHERE/app.lua:3: in function <HERE/app.lua:1>"
        );
    }

    #[test]
    fn a_caller_is_blamed_and_who_blames_it() {
        let error = "HERE/app.lua:3: bad\nstack traceback:\n\t[C]: in function 'error'\n\
                     \tHERE/app.lua:4: in function 'check'\n\tHERE/app.lua:3: in main chunk";
        let annotated = shown(error);
        let caller = annotated.find("--> HERE/app.lua:3\n   |\n 3 |   check(nil)\n").expect(&annotated);
        let raised =
            annotated.find("raised at HERE/app.lua:4\n   |\n 4 | error('x', 2)\n").expect(&annotated);
        assert!(caller < raised, "{annotated}");
    }

    #[test]
    fn an_error_inside_a_library_points_to_who_called_it() {
        let error = "splay/misc.lua:90: attempt to index local 'sep' (a number value)\nstack traceback:\n\
                     \tsplay/misc.lua:90: in function 'misc.split'\n\tHERE/app.lua:2: in main chunk";
        assert_eq!(
            shown(error),
            "splay/misc.lua:90: attempt to index local 'sep' (a number value)\n --> HERE/app.lua:2\n   |\n \
             2 | lib.f()\n   |\nstack traceback:\n\tHERE/app.lua:2: in main chunk"
        );
    }

    #[test]
    fn long_names_are_found_by_their_end() {
        assert!(shown("...e/app.lua:2: bad").contains(" 2 | lib.f()\n"), "{}", shown("...e/app.lua:2: bad"));
        assert!(shown("...some/where/lib.lua:2: bad").contains(" 2 | lib line\n"));
        let inside = "error loading module 'lib' from file './lib.lua':\n\tHERE/lib.lua:2: '=' expected";
        assert!(shown(inside).contains(" --> HERE/lib.lua:2\n   |\n 2 | lib line\n"), "{}", shown(inside));
    }

    #[test]
    fn errors_outside_of_the_program_stay_unchanged() {
        let outside = tempfile::Builder::new().suffix(".lua").tempfile().unwrap();
        std::fs::write(&outside, "secret\n").unwrap();
        let outside = format!("{}:1: x", outside.path().display());
        assert_eq!(shown(&outside), outside);
        for error in ["nil", "splay/events.lua:1: x\nstack traceback:\n\tsplay/events.lua:1: in f", "a:3: b"]
        {
            assert_eq!(shown(error), error);
        }
    }
}
