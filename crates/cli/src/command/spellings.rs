//! Accepts command lines that have an obvious meaning, but that the parser's grammar can't express.
//!
//! They're rewritten before they're parsed, so the help shows one spelling, and no command needs to know about the others:
//!
//! | typed | parsed |
//! |---|---|
//! | `splay experiment x.toml` | `splay experiment run x.toml` |
//! | `splay help faults` | `splay doc faults` |
//! | `--faults A --faults B` | one `--faults` with the rules of both |

use std::ffi::{OsStr, OsString};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use splay_common::failure::Failure;
use splay_engines::input::churn::join_scripts;
use splay_engines::input::task;

use super::doc;

/// Rewrites a command line, whose first word is the program's name.
pub fn normalize(words: &mut Vec<OsString>, definition: &clap::Command) -> Result<(), Failure> {
    task::join_parts(words);
    let [_, name, rest @ ..] = &words[..] else { return Ok(()) };
    let is_topic =
        |word: &str| word != "help" && definition.find_subcommand(word).is_none() && doc::has_entry(word);
    match definition.find_subcommand(name) {
        None if name == "help" && matches!(rest, [topic] if topic.to_str().is_some_and(is_topic)) => {
            words[1] = "doc".into();
        }
        Some(command) if name == "experiment" && lacks_action(command, rest) => words.insert(2, "run".into()),
        Some(command) if command.get_arguments().any(|option| option.get_long() == Some("faults")) => {
            join_faults(words)?;
        }
        _ => {}
    }
    Ok(())
}

/// Whether the words name an experiment, such as `x.toml` or `chord/path-length`, but not what to do with it.
fn lacks_action(experiment: &clap::Command, words: &[OsString]) -> bool {
    let is_action = |word: &OsString| word == "help" || experiment.find_subcommand(word).is_some();
    let is_experiment =
        |word: &OsString| word.as_bytes().ends_with(b".toml") || word.as_bytes().contains(&b'/');
    match words.first() {
        Some(option) if option.as_bytes().starts_with(b"-") => {
            words.iter().any(is_experiment) && !words.iter().any(is_action)
        }
        // Any other word in the action's place is more likely a misspelt action.
        first => first.is_some_and(is_experiment),
    }
}

fn join_faults(words: &mut Vec<OsString>) -> Result<(), Failure> {
    let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
    let (mut places, mut values): (Vec<Range<usize>>, Vec<PathBuf>) = (Vec::new(), Vec::new());
    for (at, word) in words[..end].iter().enumerate() {
        if let Some(value) = word.as_bytes().strip_prefix(b"--faults=") {
            places.push(at..at + 1);
            values.push(OsStr::from_bytes(value).into());
        } else if word == "--faults" {
            match words[..end].get(at + 1) {
                Some(value) if !value.as_bytes().starts_with(b"--") => values.push(value.into()),
                // The parser reports the missing value.
                _ => return Ok(()),
            }
            places.push(at..at + 2);
        }
    }
    if let [first, _, ..] = &places[..] {
        let joined = format!("--faults={}", join_scripts(&values)?);
        for place in places.iter().rev() {
            words.drain(place.clone());
        }
        words.insert(first.start, joined.into());
    }
    Ok(())
}
