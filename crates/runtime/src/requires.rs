//! Reads the calls of `require` in a source, for what must be decided before the program runs: the files that a job takes along,
//! and the libraries to load early. What a run has loaded is recorded by [`splay_files::code`].

/// The uses of `require` in a source.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Requires {
    /// Modules with a literal name: `require "a.b"`, `require("a.b")`.
    pub names: Vec<String>,
    /// Whether there is any other use, as in `require(p.protocol)`.
    pub has_computed: bool,
}

/// Finds the uses of `require`. Comments and strings are skipped.
pub fn required(source: &[u8]) -> Requires {
    let text = String::from_utf8_lossy(source);
    let (mut names, mut uses) = (Vec::new(), 0);
    let mut rest: &str = &text;
    // Whether the last word was `require`.
    let mut asked = false;
    while let Some(c) = rest.chars().next() {
        if rest.starts_with("--") {
            rest = &rest[2..];
            rest = match long(rest) {
                Some((_, after)) => after,
                None => rest.find('\n').map_or("", |end| &rest[end..]),
            };
        } else if let Some((inside, after)) = if c == '[' { long(rest) } else { None } {
            if std::mem::take(&mut asked) {
                names.push(inside.to_owned());
            }
            rest = after;
        } else if c == '"' || c == '\'' {
            let (inside, after) = quoted(rest, c);
            if std::mem::take(&mut asked) {
                names.push(inside.to_owned());
            }
            rest = after;
        } else if c.is_alphanumeric() || c == '_' {
            let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
            asked = &rest[..end] == "require";
            uses += usize::from(asked);
            rest = &rest[end..];
        } else {
            asked &= c.is_whitespace() || c == '(';
            rest = &rest[c.len_utf8()..];
        }
    }
    let plain = |name: &String| {
        let letter = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
        !name.is_empty() && name.chars().all(letter) && name.split('.').all(|part| !part.is_empty())
    };
    names.retain(plain);
    Requires { has_computed: uses > names.len(), names }
}

/// Where LuaRocks installs a project's Lua modules, relative to the program's folder.
pub const ROCKS_FOLDER: &str = "lua_modules/share/lua/5.1";

/// Where it installs the project's C modules.
pub const C_ROCKS_FOLDER: &str = "lua_modules/lib/lua/5.1";

/// The files in which `require` looks for a module, relative to the program's folder.
pub fn module_files(module: &str) -> [String; 4] {
    let path = module.replace('.', "/");
    [
        format!("{path}.lua"),
        format!("{path}/init.lua"),
        format!("{ROCKS_FOLDER}/{path}.lua"),
        format!("{ROCKS_FOLDER}/{path}/init.lua"),
    ]
}

/// Whether a module has a call such as `layer.new("NAME", ...)`.
pub fn defines_layer(source: &[u8], name: &str) -> bool {
    let has_name = |arguments: &str| {
        let rest = arguments.trim_start_matches(['(', ' ', '\n']).strip_prefix(['"', '\'']);
        rest.and_then(|rest| rest.strip_prefix(name)).is_some_and(|rest| rest.starts_with(['"', '\'']))
    };
    String::from_utf8_lossy(source).split(".new").skip(1).any(has_name)
}

/// Splits a text that begins with a long bracket into the content of the bracket and the rest.
fn long(text: &str) -> Option<(&str, &str)> {
    let rest = text.strip_prefix('[')?;
    let level = rest.len() - rest.trim_start_matches('=').len();
    let rest = rest[level..].strip_prefix('[')?;
    let close = format!("]{}]", "=".repeat(level));
    let end = rest.find(&close);
    Some(end.map_or((rest, ""), |end| (&rest[..end], &rest[end + close.len()..])))
}

/// Splits a text that begins with a quoted string into the content of the string and the rest.
fn quoted(text: &str, quote: char) -> (&str, &str) {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '\n' => return (&text[1..at], &text[at..]),
            _ if c == quote => return (&text[1..at], &text[at + 1..]),
            _ => {}
        }
    }
    (&text[1..], "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requirements_are_found() {
        let source = b"require 'a' local x = require(\"b.c\")\n-- require 'd'\n--[[ require 'e' ]]\n\
                       print('require \"f\"') require [[g]] require('h' .. i) require(j) \"k\" s.required 'l'\n\
                       require \"../m\"\n";
        assert_eq!(required(source).names, ["a", "b.c", "g", "h"]);
        assert!(required(source).has_computed);
        assert!(!required(b"require 'a' -- require(b)").has_computed);
    }
}
