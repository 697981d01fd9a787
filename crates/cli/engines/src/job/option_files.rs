//! Reads a job's options from the header of its program and from a TOML file. Each key is parsed as if it were its flag.

mod header;
mod table;

use std::error::Error as _;
use std::path::Path;

use clap::ArgAction;
use splay_common::failure::Failure;
use splay_model::script::is_script_text;
use splay_model::similarity::most_similar;
use splay_model::topology::Generator;
use splay_reporters::warnings;

use super::flags::{SubmissionFlags, flag, flag_words};
use super::options::JobOptions;
use super::options::values::{CONTINENTS, switch, whole};
use crate::input::header::OLD_KEYS;
use crate::input::options::Options;

/// Keys of the original SPLAY that have no effect, and the reason.
const OBSOLETE: &[(&str, &str)] = &[
    ("bits", "programs are sent as source"),
    ("endianness", "programs are sent as source"),
    ("die_free", "churn decides whether a seat is kept"),
    ("keep_files", "files that an instance writes to results/ are kept"),
    ("multifile", "modules next to the program are sent with it"),
    ("network_send_speed", "splayds don't report their speed; use max_load or send_bytes_per_second"),
    ("network_receive_speed", "splayds don't report their speed; use max_load or receive_bytes_per_second"),
    ("scheduler", "the `churn` key determines the schedule"),
];

/// A value in a file. Numbers and Booleans keep their spelling.
enum Value {
    /// The rest of a header's line, which can have several items.
    Words(String),
    Text(String),
    List(Vec<String>),
}

/// All keys, under today's names.
pub fn keys() -> Vec<&'static str> {
    JobOptions::default().settings().into_iter().map(|(id, _)| id).collect()
}

/// A file whose keys override the options that have been read so far.
pub(super) struct OptionFile<'a> {
    pub path: &'a Path,
    pub options: &'a mut JobOptions,
}

impl OptionFile<'_> {
    fn error(&self, line: usize, message: impl Into<String>) -> Failure {
        Failure::Options { path: self.path.to_owned(), line, message: message.into() }
    }

    fn set(&mut self, line: usize, key: &str, value: Value) -> Result<(), Failure> {
        if let Some((_, why)) = OBSOLETE.iter().find(|(name, _)| *name == key) {
            warnings::note(&format!("{}:{line}: `{key}` has no effect: {why}", self.path.display()));
            return Ok(());
        }
        let id = find_key(key).map_err(|message| self.error(line, message))?;
        let mut later =
            parse(key, id, value).map_err(|problem| self.error(line, format!("`{key}`: {problem}")))?;
        resolve_paths(&mut later, self.path);
        self.options.take(id, &later);
        Ok(())
    }
}

fn find_key(key: &str) -> Result<&'static str, String> {
    let name = match OLD_KEYS.iter().find(|(old, _)| *old == key) {
        Some((_, name)) => name,
        // A file can also be a submission from the API, which has these fields.
        None if key == "udp_drop_per_million" => "udp_drop_ratio",
        None if key == "slice_milliseconds" => "slice",
        None => key,
    };
    keys().into_iter().find(|id| *id == name).ok_or_else(|| {
        let known = keys().into_iter().chain(OLD_KEYS.iter().map(|(old, _)| *old));
        let hint =
            most_similar(key, known).map_or(String::new(), |like| format!(" (did you mean `{like}`?)"));
        format!("unknown key `{key}`{hint}")
    })
}

/// Returns options in which only this one is set. `key` is its name as the user wrote it.
fn parse(key: &str, id: &str, value: Value) -> Result<JobOptions, String> {
    let action = flag(id).get_action();
    let mut texts = match (value, matches!(action, ArgAction::Append)) {
        (Value::List(items), true) => items,
        (Value::List(_), false) => return Err("takes one value, not a list".to_owned()),
        (Value::Words(text), true) => split_items(id, &text),
        (Value::Words(text) | Value::Text(text), false)
            if text.is_empty() && !["name", "description"].contains(&id) =>
        {
            return Err("has no value".to_owned());
        }
        (Value::Words(text) | Value::Text(text), _) => vec![text],
    };
    for text in &mut texts {
        *text = in_form_of_flag(key, text)?;
    }
    let words = if action.takes_values() || switch(&texts[0])? {
        flag_words(id, &texts)
    } else {
        match id {
            "private" => flag_words("public", &texts),
            "public" => flag_words("private", &texts),
            _ => Vec::new(),
        }
    };
    match SubmissionFlags::try_from(words) {
        Ok(flags) => Ok(flags.options),
        Err(error) => Err(error.source().map_or_else(|| error.kind().to_string(), ToString::to_string)),
    }
}

/// Arguments and variables can contain commas and bars, so only blanks separate them.
fn split_items(id: &str, text: &str) -> Vec<String> {
    match id {
        "arguments" | "environment" => text.split_whitespace().map(str::to_owned).collect(),
        _ => text.split([' ', '\t', ',', '|']).filter(|item| !item.is_empty()).map(str::to_owned).collect(),
    }
}

/// Converts the values of the keys that are written differently from their flags.
fn in_form_of_flag(key: &str, text: &str) -> Result<String, String> {
    match key {
        "localization" => {
            let continent = CONTINENTS.iter().find(|(code, _)| code.eq_ignore_ascii_case(text));
            Ok(continent.map_or(text, |(_, name)| name).to_owned())
        }
        "slice_milliseconds" => Ok(format!("{}ms", whole::<u32>(text)?)),
        "udp_drop_per_million" => match whole::<u32>(text)? {
            count @ ..=1_000_000 => Ok((f64::from(count) / 1e6).to_string()),
            _ => Err("must be at most 1000000".to_owned()),
        },
        _ => Ok(text.to_owned()),
    }
}

/// A relative path in a file starts at the folder of that file. The same keys also take scripts and topologies as text.
fn resolve_paths(options: &mut JobOptions, file: &Path) {
    let folder = file.parent().unwrap_or(Path::new(""));
    let resolve = |value: &mut String| *value = folder.join(&value).to_string_lossy().into_owned();
    for script in [&mut options.churn, &mut options.faults].into_iter().flatten() {
        if !is_script_text(script) {
            resolve(script);
        }
    }
    if let Some(topology) = &mut options.topology
        && !topology.contains('\n')
        && !Generator::is_named(topology)
    {
        resolve(topology);
    }
}

/// Reads one file, and returns its submission or its error without the file's name.
#[cfg(test)]
fn submission_of(
    read: impl FnOnce(&mut OptionFile<'_>) -> Result<(), Failure>,
) -> Result<splay_protocol::submission::Submission, String> {
    let mut options = JobOptions::default();
    read(&mut OptionFile { path: Path::new(""), options: &mut options })
        .map_err(|error| error.to_string()[1..].to_owned())?;
    let mut submission = Default::default();
    options.apply(&mut submission)?;
    Ok(submission)
}
