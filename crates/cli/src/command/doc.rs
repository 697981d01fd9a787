//! `splay doc`: shows the documentation of the embedded libraries. This file finds names and formats entries;
//! [`splay_reference::catalogue`] has the content.

mod faults;
mod layers;

use std::fmt::Write as _;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde_json::json;
use splay_common::failure::Failure;
use splay_reference::annotations::{Class, Entry, Example, Module, Text, Value};
use splay_reference::catalogue::{GLOBALS, Named, catalogue, entries, full_name, is_called};
use splay_reference::generate::{File, examples, pages, sections, signature, stubs};
use strsim::osa_distance;

use crate::testbed::table::two_columns;

const EXAMPLES: &str = "\
Examples:
  splay doc                   list all modules
  splay doc events            list a module's functions (also `splay.events`)
  splay doc events.wait       show a function's documentation
  splay doc Tcp:receive       look up a socket method
  splay doc job.nodes         look up a global
  splay doc random_pick       find a function in any module
  splay doc raft              show a bundled layer's functions and settings
  splay doc faults            explain the language of --faults and --churn
  splay doc partition         look up a kind of fault
  splay doc --stubs .splay    write stubs for a Lua language server, as `splay new` does
  splay doc --json            print everything as JSON

Exit status: 0 success, 1 name not found, 2 usage error, 6 a file can't be written.";

/// Show the documentation for a library module or function.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct DocArgs {
    /// Module, function, method, global or fault to look up; omit it to list all modules.
    #[arg(value_name = "NAME", conflicts_with_all = ["json", "stubs", "markdown", "examples"])]
    name: Option<String>,
    /// Print the documentation for all modules as JSON.
    #[arg(long, conflicts_with_all = ["stubs", "markdown", "examples"])]
    json: bool,
    /// Write editor stubs to this folder, replacing any existing files.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["markdown", "examples"])]
    stubs: Option<PathBuf>,
    /// Write the reference as Markdown into this folder.
    #[arg(long, value_name = "DIR", hide = true, conflicts_with = "examples")]
    markdown: Option<PathBuf>,
    /// Write the examples as tests into this folder.
    #[arg(long, value_name = "DIR", hide = true)]
    examples: Option<PathBuf>,
}

const SUGGESTIONS: usize = 5;

/// When several modules have a function with the same name, these come first, followed by SPLAY's other modules.
const CORE_MODULES: [&str; 5] = ["splay.check", "splay.events", "splay.messages", "splay.misc", "splay.rpc"];

pub fn execute(args: DocArgs) -> Result<ExitCode, Failure> {
    let catalogue = catalogue();
    if let Some(folder) = &args.stubs {
        write_stubs(folder)?;
    } else if let Some(folder) = &args.markdown {
        write(folder, pages(&catalogue))?;
    } else if let Some(folder) = &args.examples {
        write(folder, examples(&catalogue))?;
    } else {
        let text = match &args.name {
            None if args.json => format!("{:#}\n", as_json(&catalogue)),
            None => listing(&catalogue),
            Some(name) => describe(&catalogue, name).ok_or_else(|| unknown(&catalogue, name))?,
        };
        io::stdout().write_all(text.as_bytes()).map_err(Failure::Output)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Whether `splay doc NAME` finds anything.
pub fn has_entry(name: &str) -> bool {
    describe(&catalogue(), name).is_some()
}

fn describe(catalogue: &[Named], name: &str) -> Option<String> {
    match (format_matches(catalogue, name), faults::describe(name)) {
        (Some(text), Some(_)) => {
            Some(format!("{text}\nFor `{name}` in a fault script, see `splay doc faults`.\n"))
        }
        (Some(text), None) | (None, Some(text)) => Some(text),
        (None, None) => format_matches(&layers::catalogue(), name),
    }
}

/// Writes the stubs for editors. Creates the folder if it is missing.
pub fn write_stubs(folder: &Path) -> Result<(), Failure> {
    write(folder, stubs(&catalogue()).into_iter().chain(layers::stubs()).collect())
}

fn write(folder: &Path, files: Vec<File>) -> Result<(), Failure> {
    for file in files {
        let path = folder.join(&file.path);
        let parent = path.parent().unwrap_or(folder);
        fs::create_dir_all(parent)
            .map_err(|source| Failure::Write { path: parent.to_owned(), source })
            .and_then(|()| {
                fs::write(&path, &file.text).map_err(|source| Failure::Write { path: path.clone(), source })
            })?;
    }
    Ok(())
}

fn as_json(catalogue: &[Named]) -> serde_json::Value {
    let value = |value: &Value| json!({ "name": value.name, "type": value.kind, "text": value.text });
    let values = |all: &[Value]| all.iter().map(value).collect::<Vec<_>>();
    let example = |example: &Example| json!({ "code": example.lines.join("\n"), "not_run": example.not_run });
    let about = |text: &Text| {
        json!({
            "text": text.prose.join("\n"), "errors": text.errors,
            "examples": text.examples.iter().map(example).collect::<Vec<_>>(),
        })
    };
    let modules = catalogue.iter().map(|(name, module)| {
        let entry = |entry: &Entry| {
            json!({
                "name": entry.name, "about": about(&entry.about), "function": entry.is_function(),
                "parameters": entry.parameters, "params": values(&entry.params),
                "returns": values(&entry.returns), "waits": entry.waits, "same_as": entry.same_as,
                "type": entry.kind,
            })
        };
        let class = |class: &Class| json!({ "name": class.name, "fields": values(&class.fields) });
        let types = module.types.iter().map(|kind| {
            let classes: Vec<_> = kind.classes.iter().map(class).collect();
            json!({ "about": about(&kind.about), "classes": classes, "variable": kind.variable })
        });
        json!({
            "name": name, "about": about(&module.about), "types": types.collect::<Vec<_>>(),
            "entries": module.entries.iter().map(entry).collect::<Vec<_>>(),
        })
    });
    json!({ "modules": modules.collect::<Vec<_>>() })
}

fn listing(catalogue: &[Named]) -> String {
    let mut text = String::new();
    for (title, modules) in sections(catalogue) {
        let rows = modules.iter().map(|(name, module)| ((*name).to_owned(), module.about.summary()));
        writeln!(text, "{title}:\n{}", two_columns("  ", rows)).expect("to a string");
    }
    text.push_str("Look up a module or function by name, as in `splay doc events.wait`.\nFor fault and churn scripts, see `splay doc faults`.\n");
    text
}

/// Formats all that has this name: a module, or entries of several modules.
fn format_matches(catalogue: &[Named], name: &str) -> Option<String> {
    let module = catalogue.iter().filter(|(module, _)| is_called(module, name));
    let mut texts: Vec<String> = module.map(|(name, module)| module_text(name, module)).collect();
    if texts.is_empty() {
        let is_meant = |module: &str, entry: &Entry| {
            entry.name == name
                || name
                    .strip_suffix(entry.name.as_str())
                    .and_then(|rest| rest.strip_suffix('.'))
                    .is_some_and(|rest| is_called(module, rest))
                || full_name(module, entry) == name
        };
        // Globals come first, because they need no `require`.
        let (globals, mut modules): (Vec<_>, Vec<_>) =
            catalogue.iter().partition(|(name, _)| *name == GLOBALS);
        modules.sort_by_key(|(name, _)| (!CORE_MODULES.contains(name), !name.starts_with("splay.")));
        let entries = |of: &[&Named]| -> Vec<String> {
            let of_module = |(name, module): &&Named| {
                let meant = module.entries.iter().filter(|entry| is_meant(name, entry));
                meant.map(|entry| entry_text(name, module, entry)).collect::<Vec<_>>()
            };
            of.iter().flat_map(of_module).collect()
        };
        let mut others = entries(&modules);
        if others.is_empty() {
            others = fields(catalogue, name);
        }
        texts = entries(&globals);
        texts.extend(others);
        let named = catalogue
            .iter()
            .flat_map(|(_, module)| classes(module))
            .filter(|class| class.name == name && !class.fields.is_empty());
        texts.extend(named.map(|class| class_text(class).trim_start().to_owned()));
    }
    (!texts.is_empty()).then(|| texts.join("\n"))
}

/// Formats fields of objects with this name: `log.debug`, `log:debug`, `splay.queue.insert`, `insert`.
fn fields(catalogue: &[Named], name: &str) -> Vec<String> {
    let (of, last) = name.rsplit_once([':', '.']).unwrap_or(("", name));
    let mut texts = Vec::new();
    for (module_name, module) in catalogue {
        for kind in &module.types {
            for class in kind
                .classes
                .iter()
                .filter(|class| of.is_empty() || class.name == of || is_called(module_name, of))
            {
                let field = class.fields.iter().find(|field| field.name.trim_end_matches('?') == last);
                texts.extend(field.map(|field| {
                    let mut text = format!("{}.{}   (objects of {module_name})\n\n", class.name, field.name);
                    prose(&mut text, std::slice::from_ref(&field.text));
                    let value = Value { kind: field.kind.clone(), ..Value::default() };
                    write!(text, "\nType\n{}", two_columns("  ", [row(&value)])).expect("to a string");
                    append_details(&mut text, &kind.about);
                    text
                }));
            }
        }
    }
    texts
}

fn module_text(name: &str, module: &Module) -> String {
    let mut text = format!("{name}\n\n");
    prose(&mut text, &module.about.prose);
    append_details(&mut text, &module.about);
    if !module.entries.is_empty() {
        text.push('\n');
        text.push_str(&two_columns(
            "  ",
            module.entries.iter().map(|entry| (signature(&entry.name, entry), entry.summary())),
        ));
    }
    // A type without descriptions of its fields is internal.
    let described = |class: &&Class| class.fields.iter().any(|field| !field.text.is_empty());
    text.extend(classes(module).filter(described).map(class_text));
    text
}

fn classes(module: &Module) -> impl Iterator<Item = &Class> {
    module.types.iter().flat_map(|kind| &kind.classes)
}

fn class_text(class: &Class) -> String {
    format!("\nFields of {}\n{}", class.name, two_columns("  ", class.fields.iter().map(row)))
}

fn entry_text(name: &str, module: &Module, entry: &Entry) -> String {
    let shown = signature(&entry.name, entry);
    let mut text = match entry.class() {
        _ if name == GLOBALS => format!("{shown}   (global)\n\n"),
        Some(_) => format!("{shown}   (objects of {name})\n\n"),
        None => format!("{name}.{shown}\n\n"),
    };
    if let Some(other) = &entry.same_as {
        writeln!(text, "  An alias for `{other}`.").expect("to a string");
    }
    prose(&mut text, &entry.about.prose);
    if entry.waits {
        text.push_str("  This function may wait, letting other threads run.\n");
    }
    let fields: Vec<&Entry> = module
        .entries
        .iter()
        .filter(|other| other.name.strip_prefix(&entry.name).is_some_and(|rest| rest.starts_with('.')))
        .collect();
    if !fields.is_empty() {
        let rows = fields.iter().map(|field| (signature(&field.name, field), field.summary()));
        write!(text, "\nFields\n{}", two_columns("  ", rows)).expect("to a string");
    }
    let kind = entry.kind.iter().filter(|_| !entry.is_function());
    let kind: Vec<Value> = kind.map(|kind| Value { kind: kind.clone(), ..Value::default() }).collect();
    for (title, values) in [("Type", &kind), ("Parameters", &entry.params), ("Returns", &entry.returns)] {
        if !values.is_empty() {
            write!(text, "\n{title}\n{}", two_columns("  ", values.iter().map(row))).expect("to a string");
        }
    }
    let is_parameter = |class: &&Class| {
        !class.fields.is_empty()
            && entry.params.iter().any(|parameter| parameter.kind.trim_end_matches('?') == class.name)
    };
    text.extend(classes(module).filter(is_parameter).map(class_text));
    append_details(&mut text, &entry.about);
    text
}

/// Appends errors and examples.
fn append_details(text: &mut String, about: &Text) {
    if let Some(errors) = &about.errors {
        // The Markdown pages link to a table of all error texts.
        let errors = errors.replace("; see [errors](../errors.md)", "");
        write!(text, "\nErrors\n  {errors}\n").expect("to a string");
    }
    for example in &about.examples {
        let reason = example.not_run.iter().map(|reason| format!(" ({reason})"));
        writeln!(text, "\nExample{}", reason.collect::<String>()).expect("to a string");
        prose(text, &example.lines);
    }
}

fn row(value: &Value) -> (String, String) {
    let left = [value.name.as_str(), value.kind.as_str()].map(str::trim);
    let left = left.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ");
    (left, value.text.clone())
}

/// Appends lines unchanged.
fn prose(text: &mut String, lines: &[String]) {
    for line in lines {
        text.push_str(format!("  {line}").trim_end());
        text.push('\n');
    }
}

fn unknown(catalogue: &[Named], name: &str) -> Failure {
    let near = similar_names(catalogue, name);
    let hint = if splay_common::shipped::find(name).is_some() {
        format!("it's a bundled application, which `splay apps {name}` describes")
    } else if near.is_empty() {
        "`splay doc` lists the modules".to_owned()
    } else {
        format!("similar names: {}", near.join(", "))
    };
    Failure::NotFound(format!("no entry for `{name}`; {hint}"))
}

/// Names like this one, the most_similar first.
fn similar_names(catalogue: &[Named], name: &str) -> Vec<String> {
    let short = |module: &'static str| module.strip_prefix("splay.").unwrap_or(module);
    let bare = name.strip_prefix("splay.").unwrap_or(name).to_lowercase();
    let modules = catalogue.iter().map(|(module, _)| short(module).to_owned());
    let full = entries(catalogue).map(|(module, entry)| {
        if entry.name.contains(':') || module == GLOBALS {
            entry.name.clone()
        } else {
            format!("{}.{}", short(module), entry.name)
        }
    });
    let mut found: Vec<(usize, String)> = modules
        .chain(full)
        .filter_map(|candidate| {
            // Compare the last part alone too: `wiat` is similar to `events.wait`.
            let last = candidate.rsplit(['.', ':']).next().unwrap_or(&candidate);
            let whole = osa_distance(&bare, &candidate.to_lowercase());
            let least = whole.min(osa_distance(&bare, &last.to_lowercase()));
            (least <= (bare.chars().count() / 3).max(1)).then_some((least, candidate))
        })
        .collect();
    found.sort();
    found.dedup();
    found.into_iter().map(|(_, candidate)| candidate).take(SUGGESTIONS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_entry_is_found_by_its_full_name_and_says_something() {
        let catalogue = catalogue();
        assert!(entries(&catalogue).count() > 150, "{}", entries(&catalogue).count());
        for (module, entry) in entries(&catalogue) {
            let text = format_matches(&catalogue, &format!("{module}.{}", entry.name)).expect("found");
            assert!(text.lines().count() > 2, "{module}: {text}");
        }
    }
}
