//! `--task`, the hidden option with which a command gives a child process its work. The value is JSON, so the child doesn't
//! have to interpret any flag again.

use std::ffi::OsString;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

const OPTION: &str = "--task";

/// Linux limits each argument to 128 KiB, so a longer task comes in several parts.
const MAX_PART_BYTES: usize = 100_000;

/// The arguments with which a `splay` command executes a task.
pub fn arguments(command: &str, app: &Path, task: &impl Serialize) -> Vec<OsString> {
    let json = serde_json::to_string(task).expect("plain data always has a JSON form");
    let mut words = vec![command.into(), app.into()];
    let mut rest = json.as_str();
    while !rest.is_empty() {
        let part;
        (part, rest) = rest.split_at(rest.floor_char_boundary(MAX_PART_BYTES));
        words.extend([OPTION.into(), part.into()]);
    }
    words
}

/// Joins the parts of a task in a command line, which consists of the program's name and [`arguments`].
pub fn join_parts(words: &mut Vec<OsString>) {
    while let [_, _, _, first, json, second, part, ..] = &mut words[..]
        && first == OPTION
        && second == OPTION
    {
        json.push(part);
        words.drain(5..7);
    }
}

/// Parses the value of `--task`.
pub fn parse<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text)
}
