//! Generates tests from the examples: one file per module for `splay test`. Each file begins with
//! `examples.lua`, which compares the stated results.

use std::fmt::Write as _;

use crate::annotations::{Entry, Example, Module};
use crate::catalogue::{GLOBALS, Named, full_name, variable};
use crate::generate::{File, class_example};

const HARNESS: &str = include_str!("examples.lua");

/// Modules without examples have no file.
pub fn examples(catalogue: &[Named]) -> Vec<File> {
    let mut names = String::from("local names = {\n");
    for (name, _) in catalogue.iter().filter(|(name, module)| *name != GLOBALS && !module.entries.is_empty())
    {
        // If two modules have the same variable, the longer name wins: `splay.json`, not `json`.
        writeln!(names, "  [{:?}] = {name:?},", variable(name)).expect("to a string");
    }
    names.push_str("}\n");
    let file = |name: &str, ending: &str, tests: String| -> Option<File> {
        let text = format!("{names}names[{:?}] = {name:?}\n{HARNESS}\n{tests}\ntest.run()\n", variable(name));
        (!tests.is_empty()).then(|| File { path: format!("{name}{ending}_test.lua"), text })
    };
    let files = |(name, module): &Named| {
        [file(name, "", tests(name, module)), file(name, "_values", tests_with_node_values(name, module))]
    };
    catalogue.iter().flat_map(files).flatten().collect()
}

/// A call of the harness, or nothing if the example does not run. `more` are further arguments.
fn call(title: &str, begin: Option<&Example>, example: &Example, more: &str) -> String {
    if begin.into_iter().chain([example]).any(|example| example.not_run.is_some()) {
        return String::new();
    }
    let begin = begin.map_or("nil".to_owned(), |begin| quoted(&begin.lines));
    format!("example({title:?}, {begin}, {}{more})\n", quoted(&example.lines))
}

/// The first example of each function that takes nodes, with node values in their place.
fn tests_with_node_values(name: &str, module: &Module) -> String {
    let test = |entry: &Entry| {
        let (example, more) = (entry.about.examples.first()?, node_parameters(entry)?);
        Some(call(&full_name(name, entry), class_example(module, entry), example, &more))
    };
    module.entries.iter().filter(|entry| entry.same_as.is_none()).filter_map(test).collect()
}

fn tests(name: &str, module: &Module) -> String {
    let mut text = String::new();
    let mut add =
        |title: &str, begin: Option<&Example>, example: &Example| text += &call(title, begin, example, "");
    for example in &module.about.examples {
        add(name, None, example);
    }
    for kind in &module.types {
        for example in &kind.about.examples {
            add(kind.classes.first().map_or(name, |class| &class.name), None, example);
        }
    }
    let own = |entry: &&Entry| entry.same_as.is_none();
    for entry in module.entries.iter().filter(own) {
        for example in &entry.about.examples {
            add(&full_name(name, entry), class_example(module, entry), example);
        }
    }
    text
}

/// Further arguments of `example` for a function that takes nodes: its name, and the numbers of these parameters.
fn node_parameters(entry: &Entry) -> Option<String> {
    let is_node = |kind: &str| kind.contains("splay.Node") && !kind.contains("fun(");
    let numbers = (1..).zip(&entry.params).filter(|(_, parameter)| is_node(&parameter.kind));
    let numbers: Vec<String> = numbers.map(|(number, _)| format!("[{number}] = true")).collect();
    let name = entry.name.rsplit([':', '.']).next()?;
    (!numbers.is_empty()).then(|| format!(", {name:?}, {{ {} }}", numbers.join(", ")))
}

/// Quotes lines as a Lua string.
fn quoted(lines: &[String]) -> String {
    let text = lines.join("\n");
    let level = (0..).map(|n| "=".repeat(n)).find(|level| !text.contains(&format!("]{level}]")));
    let level = level.expect("some level is not in the text");
    format!("[{level}[\n{text}]{level}]")
}
