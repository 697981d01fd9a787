//! Lua code of the command line (`-e`) that runs before a program.

use splay_common::failure::Failure;
use splay_runtime::program::Program;

/// Prepends code to the first line of a program, so that its line numbers stay the same.
pub fn prepend_code(code: &[String], source: Vec<u8>) -> Result<Vec<u8>, Failure> {
    if code.is_empty() {
        return Ok(source);
    }
    let code = code.join("\n");
    // A syntax error in the code names the command line, not the program.
    Program::from_source("(command line)", code.as_bytes(), None)?;
    let mut whole = format!("assert(loadstring({}, \"=(command line)\"))() ", quoted(&code)).into_bytes();
    // Lua skips a `#!` line only at the start of a file.
    let rest = match source.first() {
        Some(b'#') => &source[source.iter().position(|&byte| byte == b'\n').unwrap_or(source.len())..],
        _ => &source[..],
    };
    whole.extend_from_slice(rest);
    Ok(whole)
}

/// Quotes text as a Lua string on one line.
fn quoted(text: &str) -> String {
    let mut lua = String::from("\"");
    for byte in text.bytes() {
        match byte {
            b' '..=b'~' if byte != b'"' && byte != b'\\' => lua.push(char::from(byte)),
            _ => lua.push_str(&format!("\\{byte:03}")),
        }
    }
    lua.push('"');
    lua
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_before_a_file_keep_its_line_numbers() {
        let source =
            prepend_code(&["x = \"1\"".into(), "y = 2".into()], b"#!/bin/lua\nprint(x)\n".to_vec()).unwrap();
        let expected =
            "assert(loadstring(\"x = \\0341\\034\\010y = 2\", \"=(command line)\"))() \nprint(x)\n";
        assert_eq!(String::from_utf8(source).unwrap(), expected);
        assert_eq!(prepend_code(&[], b"#!/bin/lua\n".to_vec()).unwrap(), b"#!/bin/lua\n");
    }
}
