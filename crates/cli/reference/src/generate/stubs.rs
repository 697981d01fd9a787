//! Generates stubs for editors: one file per module with LuaLS annotations. Editors cannot use the sources
//! instead: some functions are native, and others are looked up by name at run time.

use splay_runtime::registry::annotations;

use crate::annotations::{Entry, Module, Type};
use crate::catalogue::{GLOBALS, NATIVE, Named};
use crate::generate::{File, same_as};

/// First line of each generated file.
const FIRST_LINE: &str = "-- Made by `splay doc --stubs` from the libraries' comments: changes are lost.";

/// Returns stubs of modules in `library/`, and the annotations that are written by hand.
pub fn stubs(catalogue: &[Named]) -> Vec<File> {
    let made = catalogue.iter().filter(|(name, _)| *name != GLOBALS).map(|(name, module)| File {
        path: format!("library/{}.lua", name.replace('.', "/")),
        text: stub(name, module),
    });
    let native = NATIVE
        .iter()
        .map(|(name, _)| File { path: format!("{name}.lua"), text: annotations(name).to_owned() });
    native.chain(made).collect()
}

fn stub(name: &str, module: &Module) -> String {
    let mut text = format!("---@meta {name}\n{FIRST_LINE}\n\n");
    if let Some(other) = same_as(name) {
        let value = match name.strip_prefix(other).filter(|_| module.entries.is_empty()) {
            // `crypto.evp` is a field of `crypto`; `cjson.safe` has the same type as `cjson`.
            Some(field) if other == "crypto" => format!("require(\"{other}\"){field}"),
            _ => format!("require(\"{other}\")"),
        };
        return format!("{text}return {value}\n");
    }
    // Annotations written by hand have a file of their own.
    let by_hand = |kind: &Type| {
        NATIVE
            .iter()
            .any(|(name, _)| kind.source.iter().all(|line| annotations(name).contains(line.as_str())))
    };
    let mut classes: Vec<&str> = vec!["M"];
    // If an object has the name of its module, the module's table gets no name.
    let declares = |line: &String| {
        [format!("---@class {name}"), format!("---@alias {name}")].iter().any(|declared| {
            line.strip_prefix(declared).is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', ':']))
        })
    };
    let taken = module
        .types
        .iter()
        .any(|kind| kind.variable.as_deref() != Some("M") && kind.source.iter().any(declares));
    let mut own = if taken { Vec::new() } else { vec![format!("---@class {name}")] };
    // A class that is a field of the module is declared with this field.
    let of_field = |kind: &Type| module.entries.iter().any(|entry| entry.source == kind.source);
    for kind in module.types.iter().filter(|kind| !by_hand(kind) && !of_field(kind)) {
        let Some(variable) = kind.variable.as_deref() else {
            text.push_str(&format!("{}\n\n", kind.source.join("\n")));
            continue;
        };
        if variable == "M" {
            // Another source of the module may use another variable for the table.
            if kind.source.iter().any(declares) && own.len() <= kind.source.len() {
                own.clone_from(&kind.source);
            }
        } else {
            classes.push(variable);
            text.push_str(&format!("{}\nlocal {variable} = {{}}\n\n", kind.source.join("\n")));
        }
    }
    own.push("local M = {}\n\n".to_owned());
    text.push_str(&own.join("\n"));
    let mut tables: Vec<&str> = Vec::new();
    for entry in &module.entries {
        let table = entry.class().unwrap_or("M");
        if !classes.contains(&table) {
            continue;
        }
        if let Some((inner, _)) = entry.name.split_once('.').filter(|(inner, _)| !tables.contains(inner)) {
            let described = module.entries.iter().any(|entry| entry.name == inner);
            if !described {
                text.push_str(&format!("M.{inner} = {{}}\n\n"));
            }
            tables.push(inner);
        }
        text.push_str(&declared(entry));
        text.push('\n');
    }
    text.push_str("return M\n");
    text
}

/// The comment of an entry and the line that it describes.
fn declared(entry: &Entry) -> String {
    let path = |name: &str| if name.contains(':') { name.to_owned() } else { format!("M.{name}") };
    if let Some(other) = &entry.same_as {
        let field = |name: &str| path(name).replace(':', ".");
        return format!("{} = {}\n", field(&entry.name), field(other));
    }
    let comment = entry.source.join("\n");
    let line = match (&entry.parameters, &entry.literal, &entry.kind) {
        (Some(parameters), ..) => format!("function {}({}) end", path(&entry.name), parameters.join(", ")),
        (None, Some(literal), None) => format!("M.{} = {literal}", entry.name),
        (None, None, Some(_)) if comment.contains("---@class") => format!("M.{} = {{}}", entry.name),
        (None, None, None) => format!("M.{} = {{}}", entry.name),
        (None, _, Some(_)) => format!("M.{} = nil", entry.name),
    };
    format!("{comment}\n{line}\n")
}
