//! Reads a job's options from the header of its program and from a TOML file. Each key is parsed as if it were its flag.

mod header;
mod table;

use std::error::Error as _;
use std::path::Path;
use std::sync::LazyLock;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgAction};
use splay_common::failure::Failure;
use splay_model::script::is_script_text;
use splay_model::similarity::most_similar;
use splay_model::topology::Generator;
use splay_reporters::warnings;

use super::flags::{SubmissionFlags, flag, flag_words, ids};
use super::options::JobOptions;
use super::options::values::{CONTINENTS, switch};
use crate::input::header::OLD_KEYS;
use crate::input::numbers::whole;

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

/// The fields whose keys have the names of the API instead.
const RENAMED: &[(&str, &str)] = &[
    ("size", "instances"),
    ("time_limit", "max_time"),
    ("grace", "grace_time"),
    ("listed_arguments", "arguments"),
];

/// All keys, under today's names, with their flags.
pub fn keys() -> &'static [(&'static str, &'static Arg)] {
    static KEYS: LazyLock<Vec<(&str, &Arg)>> = LazyLock::new(|| {
        let key = |id| RENAMED.iter().find(|(field, _)| *field == id).map_or(id, |(_, key)| *key);
        ids(&SubmissionFlags::default().values.job).map(|id| (key(id), flag(id))).collect()
    });
    &KEYS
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
        // Later, an error would name a flag instead of this line.
        later
            .real
            .links
            .clone()
            .resolve_for_sockets()
            .map_err(|failure| self.error(line, failure.to_string()))?;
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
    keys().iter().find(|(key, _)| *key == name).map(|(_, flag)| flag.get_id().as_str()).ok_or_else(|| {
        let known = keys().iter().map(|(key, _)| *key).chain(OLD_KEYS.iter().map(|(old, _)| *old));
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
        Ok(flags) => Ok(flags.values.job),
        Err(error) => Err(problem_of(&error)),
    }
}

/// What is wrong with a value, without the name of its flag.
fn problem_of(error: &clap::Error) -> String {
    match (error.kind(), error.get(ContextKind::InvalidValue), error.get(ContextKind::ValidValue)) {
        (ErrorKind::InvalidValue, Some(text), Some(choices)) => format!("`{text}` is not one of {choices}"),
        (kind, ..) => error.source().map_or_else(|| kind.to_string(), ToString::to_string),
    }
}

/// Arguments and variables can contain commas and bars, so only blanks separate them.
fn split_items(id: &str, text: &str) -> Vec<String> {
    match id {
        "listed_arguments" | "environment" => text.split_whitespace().map(str::to_owned).collect(),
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
    for script in [&mut options.common.churn, &mut options.common.faults].into_iter().flatten() {
        if !is_script_text(&script.to_string_lossy()) {
            *script = folder.join(&script);
        }
    }
    if let Some(topology) = &mut options.real.links.topology
        && !topology.contains('\n')
        && !Generator::is_named(topology)
    {
        *topology = folder.join(&topology).to_string_lossy().into_owned();
    }
}

/// Reads one file, and returns its submission or its error without the file's name.
#[cfg(test)]
fn submission_of(
    read: impl FnOnce(&mut OptionFile<'_>) -> Result<(), Failure>,
) -> Result<splay_protocol::submission::Submission, String> {
    let task = super::task::JobTask { app: "x.lua".into(), ..Default::default() };
    let mut options = task.flags.values.job.clone();
    read(&mut OptionFile { path: Path::new(""), options: &mut options })
        .map_err(|error| error.to_string()[1..].to_owned())?;
    let request = super::request::JobRequest::new(&task, options, Default::default());
    request.map(|request| request.submission).map_err(|error| error.to_string())
}
