//! Hints on errors whose message by Lua does not name the cause. Pure: an error and its source line in, a
//! hint out.

use std::sync::LazyLock;

use splay_model::similarity::most_similar;
use splay_runtime::vm::suggest_library;

use splay_reference::catalogue::{catalogue, entries, full_name};

/// Full names of all library functions: `events.wait`, `job.nodes` ...
static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| {
    let catalogue = catalogue();
    let functions = entries(&catalogue).filter(|(_, entry)| entry.class().is_none());
    functions.map(|(module, entry)| full_name(module, entry)).collect()
});

/// Returns a hint on an error in this source line.
pub fn hint(message: &str, line: &str) -> Option<String> {
    if message.contains("attempt to yield across metamethod/C-call boundary") {
        return Some("the main chunk cannot wait; put this into `events.run(function() ... end)`".to_owned());
    }
    if message.contains("attempt to yield across C-call boundary") {
        let text =
            "nothing can wait inside `table.sort`, `string.gsub` and others that call a function from C";
        return Some(text.to_owned());
    }
    let (what, name) = nil(message)?;
    match what {
        "global" => global(name),
        "field" | "method" => field(line, name),
        _ => None,
    }
}

/// Splits `attempt to call field 'slep' (a nil value)` into `field` and `slep`.
fn nil(message: &str) -> Option<(&str, &str)> {
    let (before, _) = message.split_once("' (a nil value)")?;
    let (before, name) = before.rsplit_once(" '")?;
    Some((before.rsplit(' ').next()?, name))
}

fn global(name: &str) -> Option<String> {
    if ["events", "log", "misc", "socket"].contains(&name) {
        return Some("put `require \"splay.base\"` at the top of the file".to_owned());
    }
    let library = suggest_library(name).filter(|library| *library == format!("splay.{name}"))?;
    Some(format!("put `local {name} = require \"{library}\"` at the top of the file"))
}

/// Suggests the existing name of a misspelt field.
fn field(line: &str, name: &str) -> Option<String> {
    let part_of_name = |c: char| c.is_alphanumeric() || c == '_';
    line.match_indices(name).find_map(|(at, _)| {
        let before = line[..at].strip_suffix(['.', ':'])?;
        let start = before.rfind(|c| !part_of_name(c)).map_or(0, |at| at + 1);
        let table = before.get(start..).filter(|table| !table.is_empty())?;
        let known = NAMES.iter().filter_map(|full| full.strip_prefix(table)?.strip_prefix('.'));
        let meant = most_similar(name, known)?;
        Some(format!("did you mean `{table}.{meant}`?"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beginners_are_told_what_is_meant() {
        for (message, line, expected) in [
            ("a.lua:1: attempt to call field 'slep' (a nil value)", "  events.slep(1)", "`events.sleep`?"),
            ("a.lua:1: attempt to index field 'node' (a nil value)", "print(job.node[1])", "`job.nodes`?"),
            (
                "a.lua:1: attempt to index global 'misc' (a nil value)",
                "misc.size(t)",
                "`require \"splay.base\"`",
            ),
            ("attempt to index global 'urpc' (a nil value)", "", "`local urpc = require \"splay.urpc\"`"),
            ("attempt to yield across C-call boundary", "table.sort(t, f)", "inside `table.sort`"),
            ("a.lua:1: attempt to yield across metamethod/C-call boundary", "events.sleep(1)", "events.run("),
        ] {
            let found = hint(message, line).unwrap_or_default();
            assert!(found.contains(expected), "{message}: {found}");
        }
        for (message, line) in [
            ("attempt to call global 'main' (a nil value)", "events.run(main())"),
            ("attempt to call field 'slep' (a nil value)", "mine.slep(1)"),
            ("attempt to index local 'é' (a nil value)", "é.x = 1"),
            ("no", "events.slep()"),
        ] {
            assert_eq!(hint(message, line), None, "{message}");
        }
    }
}
