//! Generates documents from the annotations of the libraries: Markdown pages, stubs for editors, and the
//! examples as tests. Pure: the caller writes the files.

mod examples;
mod markdown;
mod stubs;

pub use examples::examples;
pub use markdown::{pages, sections};
pub use stubs::stubs;

use crate::annotations::{Entry, Example, Module};
use crate::catalogue::SHARED_TABLES;

/// A generated file.
#[derive(Debug)]
pub struct File {
    /// Relative path with `/` between folders.
    pub path: String,
    pub text: String,
}

/// The example of an entry's class, which the entry's own example continues.
fn class_example<'a>(module: &'a Module, entry: &Entry) -> Option<&'a Example> {
    let class = entry.class()?;
    let kind = module.types.iter().find(|kind| kind.variable.as_deref() == Some(class))?;
    kind.about.examples.first()
}

/// The module whose table this module shares.
fn same_as(module: &str) -> Option<&'static str> {
    SHARED_TABLES.iter().find(|(name, _)| *name == module).map(|(_, other)| *other)
}

/// Formats a call: `wait(event, timeout?)`.
pub fn signature(name: &str, entry: &Entry) -> String {
    let Some(parameters) = &entry.parameters else { return name.to_owned() };
    let optional = |name: &String| entry.params.iter().any(|param| param.name == format!("{name}?"));
    let shown: Vec<String> = parameters
        .iter()
        .map(|name| if optional(name) { format!("{name}?") } else { name.clone() })
        .collect();
    format!("{name}({})", shown.join(", "))
}

#[cfg(test)]
mod tests;
