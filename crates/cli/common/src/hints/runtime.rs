//! Explains errors that a running program raises, from the message and the source line.

use std::sync::LazyLock;

use splay_model::similarity::most_similar;
use splay_reference::catalogue::{catalogue, entries, full_name};
use splay_runtime::vm::suggest_library;

use super::python;

/// Full names of all library functions: `events.wait`, `job.nodes` ...
static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| {
    let catalogue = catalogue();
    let functions = entries(&catalogue).filter(|(_, entry)| entry.class().is_none());
    functions.map(|(module, entry)| full_name(module, entry)).collect()
});

const ITERATE: &str = "loop over a list with `for _, x in ipairs(list) do`, or over a dict with `for key, value in pairs(t) do`";
const COUNT: &str = "to count from 1 to n, write `for i = 1, n do`";
const MISSING_ENTRY: &str = "lists start at 1, and a missing element or key reads as nil";
const UNASSIGNED: &str = "check the spelling, and that it's assigned before this line runs";

/// Hints that follow from a part of the message alone. The first match wins.
const BY_MESSAGE: &[(&str, &str)] = &[
    (
        "not available in the sandbox",
        "testbeds and `--sandbox` remove the functions that reach outside an instance; remove the call, or skip it when the function is nil",
    ),
    (
        "attempt to yield across metamethod/C-call boundary",
        "the main chunk cannot wait; put this into `events.run(function() ... end)`",
    ),
    (
        "attempt to yield across C-call boundary",
        "nothing can wait inside `table.sort`, `string.gsub` and others that call a function from C",
    ),
    (
        "attempt to compare boolean with",
        "comparisons can't be chained, so write `a < x and x < b`; to negate one, write `not (a < b)`",
    ),
    ("attempt to compare string with number", "convert the string with `tonumber`"),
    ("attempt to compare number with string", "convert the string with `tonumber`"),
    (
        "attempt to compare two table values",
        "tables have no order, so compare one of their fields: `table.sort(list, function(a, b) return a.key < b.key end)`",
    ),
    ("attempt to compare userdata with number", "to get a node value's number, use `node.position`"),
    ("attempt to compare number with userdata", "to get a node value's number, use `node.position`"),
    (
        "attempt to compare table with number",
        "use `#list` for the length of a list, or `misc.size(t)` for a dict or set",
    ),
    (
        "attempt to compare number with table",
        "use `#list` for the length of a list, or `misc.size(t)` for a dict or set",
    ),
    (
        "attempt to compare nil with",
        "one side is a variable, field or argument that hasn't been given a value",
    ),
    (
        "attempt to compare number with nil",
        "one side is a variable, field or argument that hasn't been given a value",
    ),
    (
        "#2 to 'remove' (number expected",
        "`table.remove` takes an index, not a value; to delete a key, write `t[key] = nil`",
    ),
    (
        "#2 to 'insert' (number expected",
        "`table.insert` is for lists; to add a key to a dict, write `t[key] = value`",
    ),
    ("table index is nil", "the key is a variable, field or argument that hasn't been given a value"),
    (
        "'for' limit must be a number",
        "the limit is nil or a table; to loop over a list's indices, write `for i = 1, #list do`",
    ),
    ("to 'ipairs' (table expected, got number)", COUNT),
    ("to 'pairs' (table expected, got number)", COUNT),
    (
        "to 'ipairs' (table expected, got string)",
        "loop over a string's characters with `for c in text:gmatch(\".\") do`",
    ),
    ("to 'max' (number expected, got table)", "spread the list into arguments: `math.max(unpack(list))`"),
    ("to 'min' (number expected, got table)", "spread the list into arguments: `math.min(unpack(list))`"),
    (
        "in table for 'concat'",
        "`table.concat` only joins strings and numbers; `require(\"splay.utils\").print_r(t)` prints any table",
    ),
    ("to 'every' (number expected, got function)", "the period comes first: `messages.every(seconds, f)`"),
    (
        "function expected",
        "pass the function itself, without calling it, or wrap the code in `function() ... end`",
    ),
    ("expected, got function)", "a function needs `()` after its name to be called"),
    (
        "(number expected, got nil)",
        "a missing key or argument reads as nil; supply a default, as in `t[key] or 0`",
    ),
    (
        "(node expected, got nil)",
        "the list is empty, or the index isn't between 1 and `#nodes`; to wrap around from the last node, use `i % #nodes + 1`",
    ),
    ("(node expected, got number)", "pass a node rather than its position: `messages.nodes()[position]`"),
    ("to 'send' (node expected", "the receiver comes first: `messages.send(node, kind, ...)`"),
    (
        "to 'send' (a node needs",
        "`messages.send` takes one node; to send to a list of nodes, use `messages.broadcast`, or pick one of them with `list[1]`",
    ),
    (
        "to 'broadcast' (table expected",
        "the receivers come first: `messages.broadcast(messages.nodes(), kind, ...)`",
    ),
    ("(kind expected", "name the message's kind after the receiver: `messages.send(node, \"ping\", ...)`"),
    (
        "attempt to call field 'on' (a table value)",
        "define a handler with `function messages.on.KIND(from, ...) ... end`",
    ),
];

/// Returns a hint for an error that was raised in this source line.
pub fn runtime_hint(message: &str, line: &str) -> Option<String> {
    if let Some(hint) =
        wrong_separator(message, line).or_else(|| python::triple_quotes(line).map(str::to_owned))
    {
        return Some(hint);
    }
    if let Some((_, hint)) = BY_MESSAGE.iter().find(|(part, _)| message.contains(part)) {
        return Some((*hint).to_owned());
    }
    let attempt = Attempt::parse(message)?;
    attempt.unknown_name(line).or_else(|| attempt.wrong_type(line).map(str::to_owned))
}

/// A message such as `attempt to call field 'slep' (a nil value)` or `attempt to call a table value`.
struct Attempt<'a> {
    /// The first word of the action: `call`, `index`, `concatenate`, `perform` (arithmetic) or `get` (length).
    action: &'a str,
    /// `global`, `local`, `upvalue`, `field` or `method`, and the name. Both are empty for a temporary value.
    variable: (&'a str, &'a str),
    value_type: &'a str,
}

impl<'a> Attempt<'a> {
    fn parse(message: &'a str) -> Option<Attempt<'a>> {
        let (_, text) = message.split_once("attempt to ")?;
        let (text, _) = text.rsplit_once(" value")?;
        let variable = text
            .split_once(" '")
            .and_then(|(before, after)| Some((before.rsplit(' ').next()?, after.split('\'').next()?)));
        Some(Attempt {
            action: text.split(' ').next()?,
            variable: variable.unwrap_or_default(),
            value_type: text.rsplit(' ').next()?,
        })
    }

    fn unknown_name(&self, line: &str) -> Option<String> {
        match (self.value_type, self.variable) {
            ("nil", ("global", name)) => global(name).or_else(|| python::global(name).map(str::to_owned)),
            ("nil", ("field" | "method", name)) => {
                let is_method = self.action == "call" || ["length", "len", "size"].contains(&name);
                field(line, name).or_else(|| python::method(name).filter(|_| is_method).map(str::to_owned))
            }
            _ => None,
        }
    }

    fn wrong_type(&self, line: &str) -> Option<&'static str> {
        let is_loop = line.contains("for ") && line.contains(" in ");
        let is_entry = matches!(self.variable.1, "" | "?");
        Some(match (self.action, self.value_type) {
            ("index", _) if self.variable.1 == "self" => {
                "call a method with a colon, so that it gets `self`: `object:method()`"
            }
            ("call", "table") if is_loop => ITERATE,
            ("call", "number") if is_loop => COUNT,
            ("call", "table") => {
                "a table can't be called; index it with `t[key]`, or create objects with a function that returns a table"
            }
            ("call", "number" | "string") => {
                "this isn't a function; leave out the `()`, or check whether a variable hides the function"
            }
            ("perform", "string") if line.contains("\" %") || line.contains("' %") => {
                "format a string with `string.format(\"%d\", n)`"
            }
            ("perform", "string") if line.contains("\" *") || line.contains("' *") => {
                "repeat a string with `string.rep(text, n)`"
            }
            ("perform", "string") => "join strings with `..`; `+` only adds numbers",
            ("perform", "table") if line.contains("} *") => {
                "to fill a list, write `for i = 1, n do list[i] = value end`"
            }
            ("perform", "table") => {
                "arithmetic doesn't work on tables; `misc.merge(a, b)` joins two lists, and `#list` is a list's length"
            }
            ("perform", "boolean") => "booleans aren't numbers; write `(condition and 1 or 0)`",
            ("perform", "userdata") => {
                "to get a node value's number, use `node.position`; a handler's first parameter is the sender"
            }
            ("perform", "nil") if is_entry => {
                "lists start at 1, and a missing element or key reads as nil; supply a default with `(t[key] or 0)`"
            }
            ("concatenate", "table") => {
                "`..` only joins strings and numbers; print a table with `require(\"splay.utils\").print_r(t)`"
            }
            ("concatenate", "boolean") => {
                "`..` only joins strings and numbers; convert the value with `tostring`"
            }
            ("concatenate", "nil") if !is_entry => {
                "check the spelling, and that it has been assigned; if it's allowed to be nil, convert it with `tostring`"
            }
            (_, "function") => "a function needs `()` after its name to be called",
            (_, "nil") if is_entry => MISSING_ENTRY,
            (_, "nil") if self.variable.0 == "method" => {
                "check the spelling; an object only finds its class's methods if you set `Class.__index = Class`"
            }
            (_, "nil") if self.variable.0 == "field" => UNASSIGNED,
            ("call", "nil") if self.variable.0 == "global" => {
                "check the spelling, and that the function is defined above the code that calls it"
            }
            (_, "nil") if self.variable.0 == "global" => UNASSIGNED,
            _ => return None,
        })
    }
}

/// Recognises a colon in a call to a module's function, and a dot in a call to a string's method.
fn wrong_separator(message: &str, line: &str) -> Option<String> {
    let quoted = |start: &str, end: &str| Some(message.split_once(start)?.1.split_once(end)?.0);
    // Only the functions that are written in C know that they were called as methods.
    let after_colon =
        || quoted("bad argument #1 to '", "'").filter(|name| line.contains(&format!(":{name}")));
    if let Some(name) = quoted("calling '", "' on bad self").or_else(after_colon) {
        let owner = owner_of(line, name)?;
        let function = format!("{owner}.{name}");
        return NAMES
            .contains(&function)
            .then(|| format!("call a module's function with a dot: `{function}(...)`"));
    }
    let name = quoted("bad argument #1 to '", "' (string expected, got no value)")?;
    let owner = owner_of(line, name).filter(|owner| *owner != "string")?;
    Some(format!("call a string's method with a colon: `{owner}:{name}()`"))
}

/// The name in front of `.name` or `:name` in a line.
fn owner_of<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.match_indices(name).find_map(|(at, _)| {
        let before = line[..at].strip_suffix(['.', ':'])?;
        before.rsplit(|c: char| !c.is_alphanumeric() && c != '_').next().filter(|owner| !owner.is_empty())
    })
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
    let table = owner_of(line, name)?;
    let known = NAMES.iter().filter_map(|full| full.strip_prefix(table)?.strip_prefix('.'));
    Some(format!("did you mean `{table}.{}`?", most_similar(name, known)?))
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
            ("attempt to call field 'slep' (a nil value)", "mine.slep(1)", "check the spelling"),
        ] {
            let found = runtime_hint(message, line).unwrap_or_default();
            assert!(found.contains(expected), "{message}: {found}");
        }
        for (message, line) in
            [("attempt to index local 'é' (a nil value)", "é.x = 1"), ("no", "events.slep()")]
        {
            assert_eq!(runtime_hint(message, line), None, "{message}");
        }
    }
}
