//! Reads and compiles the file of a program, and explains characters that are no Lua.

use std::path::{Path, PathBuf};

use splay_files::code;

use super::libraries::ChunkKind;
use crate::program::{Program, ProgramError};
use crate::vm::instance::compile_as;

impl Program {
    /// Reads and compiles a file.
    pub fn load(path: &Path) -> Result<Program, ProgramError> {
        Program::load_as(path, &path.to_string_lossy())
    }

    /// Reads and compiles a file. `name` appears in messages.
    pub fn load_as(path: &Path, name: &str) -> Result<Program, ProgramError> {
        let source =
            code::load(path, None).map_err(|source| ProgramError::Read { path: path.to_owned(), source })?;
        let mut directory = path.parent().map(Path::to_owned);
        if directory.as_deref() == Some(Path::new("")) {
            directory = Some(PathBuf::from("."));
        }
        Self::from_source(name, &source, directory)
    }

    /// Compiles a program given as text. `name` appears in messages.
    pub fn from_source(
        name: &str,
        source: &[u8],
        directory: Option<PathBuf>,
    ) -> Result<Program, ProgramError> {
        if is_utf16(source) {
            let message = format!("{name}:1: the file is in UTF-16: save it as UTF-8");
            return Err(ProgramError::Syntax { message });
        }
        let prepared = splay_compat::prepare(source);
        let bytecode = compile_as(ChunkKind::Program, &format!("@{name}"), &prepared).map_err(|message| {
            let message = match unwanted_character(&message, source) {
                Some(hint) => format!("{message} ({hint})"),
                None => message,
            };
            ProgramError::Syntax { message }
        })?;
        let precompiled = prepared.first() == Some(&crate::vm::BYTECODE);
        let requires = crate::requires::required(source).names;
        let text = if precompiled { Vec::new() } else { prepared.into_owned() };
        Ok(Program { name: name.to_owned(), directory, bytecode, text, precompiled, requires })
    }
}

/// Whether a source has a byte order mark of UTF-16, or every second byte is 0.
fn is_utf16(source: &[u8]) -> bool {
    source.starts_with(&[0xff, 0xfe])
        || source.starts_with(&[0xfe, 0xff])
        || matches!(source, [a, b, c, d, ..] if [*a, *c] == [0, 0] && *b != 0 && *d != 0 || [*b, *d] == [0, 0] && *a != 0 && *c != 0)
}

/// Characters that web pages and word processors put in place of others. Lua takes them for parts of names.
const UNWANTED: [(char, &str); 11] = [
    ('\u{a0}', "a no-break space"),
    ('\u{202f}', "a no-break space"),
    ('\u{2009}', "a thin space"),
    ('\u{200b}', "an invisible space"),
    ('\u{feff}', "an invisible space"),
    ('\u{2018}', "a typographic quote"),
    ('\u{2019}', "a typographic quote"),
    ('\u{201c}', "a typographic quote"),
    ('\u{201d}', "a typographic quote"),
    ('\u{2013}', "a dash instead of a minus"),
    ('\u{2212}', "a dash instead of a minus"),
];

/// Names such a character in the line of a syntax error, outside of strings and comments.
fn unwanted_character(message: &str, source: &[u8]) -> Option<String> {
    let line = message.split(':').find_map(|part| part.parse::<usize>().ok())?;
    let text =
        String::from_utf8_lossy(source.split(|&byte| byte == b'\n').nth(line.checked_sub(1)?)?).into_owned();
    let mut quote = None;
    for (column, (at, c)) in text.char_indices().enumerate() {
        match quote {
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None if c == '"' || c == '\'' => quote = Some(c),
            None if text[at..].starts_with("--") => return None,
            None => {
                if let Some((_, what)) = UNWANTED.iter().find(|(unwanted, _)| *unwanted == c) {
                    return Some(format!("line {line} has {what} in column {}", column + 1));
                }
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_characters_are_named() {
        let error = |source: &[u8]| Program::from_source("a.lua", source, None).unwrap_err().to_string();
        let pasted = error("local x = 1\nreturn\u{a0}\"\u{a0}\" .. x".as_bytes());
        assert!(pasted.ends_with("(line 2 has a no-break space in column 7)"), "{pasted}");
        assert!(
            error("print(\u{201c}hello there\u{201d})".as_bytes())
                .contains("a typographic quote in column 7")
        );
        assert!(!error("print('\u{a0}' -- \u{a0}".as_bytes()).contains("no-break"));
        // Each character of a long line is looked at once.
        let long = format!("return {{{}}} }}", "1, ".repeat(300_000));
        assert!(error(long.as_bytes()).contains("near '}'"));
        let wide: Vec<u8> = "print(1)".encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(error(&wide), "a.lua:1: the file is in UTF-16: save it as UTF-8");
    }
}
