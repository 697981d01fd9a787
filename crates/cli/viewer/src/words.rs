//! The words with which a program customizes its trace viewer: `view.words`, or a JSON file beside the program.
//!
//! Without `status`, the first field with two to four values stands for it. The status that nodes have for
//! the longest time is grey, and the rarest one has the strongest colour. The statuses `down`, `crashed` and
//! `dead` look like a crash.
//!
//! A fault of several nodes has the viewer's own sentence. The command names each field of the words that no
//! node has had, and each status or kind that is neither in the program nor in the run. After a mistake in
//! `view.words`, the command names it and the viewer uses its own words.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// The file of words beside a program cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum WordsError {
    #[error("read `{path}`: {source}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("{path}:{line}: {message}")]
    Invalid { path: PathBuf, line: usize, message: String },
}

/// Keys of `story` that need not occur in a program.
const EVENTS: [&str; 4] = ["start", "crash", "restart", "pause"];

/// See docs/tasks/debugging.md.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table of words")]
pub struct Words {
    title: Option<String>,
    start: Option<String>,
    looks: BTreeMap<String, Style>,
    names: BTreeMap<String, String>,
    story: BTreeMap<String, String>,
    messages: Vec<MessageWords>,
    quiet: Vec<String>,
    layout: Option<Layout>,
    caption: Option<String>,
    blocks: Option<String>,
    sure: Option<String>,
    timer: Option<String>,
    patience: Option<Seconds>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Style {
    Rest,
    Wants,
    Has,
    Away,
    Down,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Layout {
    Circle,
    Graph,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(expecting = "a row of a pattern, a label and an optional style")]
struct MessageWords(String, String, #[serde(default)] Option<Style>);

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(try_from = "f64")]
struct Seconds(f64);

impl TryFrom<f64> for Seconds {
    type Error = &'static str;

    fn try_from(seconds: f64) -> Result<Seconds, Self::Error> {
        if seconds > 0.0 { Ok(Seconds(seconds)) } else { Err("expected seconds above 0") }
    }
}

impl Words {
    /// The file in which a program can have its words.
    pub fn path_beside(program: &Path) -> PathBuf {
        program.with_extension("").join("words.json")
    }

    /// Reads the file beside a program, if there is one: `raft/words.json` beside `raft.lua`.
    pub fn beside(program: &Path) -> Result<Option<Words>, WordsError> {
        let path = Words::path_beside(program);
        let text = match read_text(&path) {
            Ok(text) => text,
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            Err(source) => return Err(WordsError::Read { path, source }),
        };
        Words::parse(&text).map(Some).map_err(|(line, message)| WordsError::Invalid { path, line, message })
    }

    /// The fields of states that the words name, also in their sentences.
    pub fn fields(&self) -> impl Iterator<Item = &str> {
        let in_sentences = self.story.values().flat_map(|sentence| sentence.split('{').skip(1));
        let in_sentences =
            in_sentences.filter_map(|rest| Some(rest.split_once('}')?.0)).filter(|name| *name != "n");
        let named =
            [&self.caption, &self.blocks, &self.sure, &self.timer].into_iter().filter_map(Option::as_deref);
        named.chain(in_sentences).collect::<BTreeSet<_>>().into_iter()
    }

    /// The names of statuses, events and messages that occur in none of these texts. They are probably misspelt.
    pub fn unknown_names<'a>(&self, texts: impl Iterator<Item = &'a str>) -> BTreeSet<&str> {
        let known: BTreeSet<&str> = texts.flat_map(names_in).chain(EVENTS).collect();
        let kinds =
            self.messages.iter().filter_map(|MessageWords(pattern, ..)| pattern.split(['(', ' ']).next());
        let keys = self.looks.keys().chain(self.names.keys()).chain(self.story.keys()).chain(&self.quiet);
        let named = keys.map(String::as_str).chain(kinds.filter(|kind| !kind.contains('*')));
        named.flat_map(names_in).filter(|name| !known.contains(name)).collect()
    }

    /// The error has its line, and names the key.
    fn parse(text: &str) -> Result<Words, (usize, String)> {
        let json: Json = serde_json::from_str(text).map_err(|error| (error.line(), error.to_string()))?;
        // Only the reader of the text knows lines, and it also finds a key that stands twice.
        let in_text = serde_json::from_str::<Words>(text);
        let line = in_text.as_ref().err().map_or(1, serde_json::Error::line);
        Words::from_table(json).map_err(|message| (line, message))?;
        in_text.map_err(|error| (line, error.to_string()))
    }

    /// Reads the table of a program. The error names the key.
    pub fn from_table(table: Json) -> Result<Words, String> {
        let Json::Object(mut fields) = table else {
            return Err("expected keys with their values, such as \"title\": \"Raft\"".to_owned());
        };
        // An empty table of Lua is a list as well as a dictionary.
        let is_empty =
            |value: &Json| *value == Json::Array(Vec::new()) || *value == Json::Object(Default::default());
        fields.retain(|_, value| !is_empty(value));
        for (key, value) in &fields {
            let alone = Json::Object([(key.clone(), value.clone())].into_iter().collect());
            Words::deserialize(alone).map_err(|error| format!("`{key}`: {error}"))?;
        }
        Words::deserialize(Json::Object(fields)).map_err(|error| error.to_string())
    }
}

/// The texts of a program, and of the modules beside it that it requires.
pub fn sources(program: &Path) -> Vec<String> {
    let (mut open, mut seen, mut texts) = (vec![program.to_owned()], BTreeSet::new(), Vec::new());
    while let Some(path) = open.pop() {
        let Ok(text) = read_text(&path) else { continue };
        let modules = text.split("require").skip(1).filter_map(|rest| rest.split(['"', '\'']).nth(1));
        let paths = modules.map(|module| program.with_file_name(module.replace('.', "/") + ".lua"));
        open.extend(paths.filter(|path| seen.insert(path.clone())));
        texts.push(text);
    }
    texts
}

fn read_text(path: &Path) -> std::io::Result<String> {
    let text = splay_import::text::decode(&splay_files::snapshot::read_within(
        path,
        splay_files::SizeLimit::SETTINGS,
    )?);
    text.map_err(|problem| std::io::Error::new(ErrorKind::InvalidData, problem))
}

fn names_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_have_their_line_and_key() {
        for (text, line, message) in [
            ("{\n\"messages\": {\"a(*\": \"b\"}}", 2, "`messages`: invalid type: map, expected a sequence"),
            (
                "{\"messages\": [\n\n[\"a(*\"]]}",
                3,
                "`messages`: invalid length 1, expected a row of a pattern",
            ),
            (
                "{\"looks\": {\n\"up\": \"blue\"}}",
                2,
                "`looks`: unknown variant `blue`, expected one of `rest`",
            ),
            ("{\n\"titel\": \"a\"}", 2, "`titel`: unknown field"),
            ("{\"patience\": 0}", 1, "`patience`: expected seconds above 0"),
            ("{\"title\": \"a\",\n\"title\": \"b\"}", 2, "duplicate field `title`"),
            ("{\"title\": \"a\",\n}", 2, "trailing comma"),
            ("[]", 1, "expected keys"),
        ] {
            let error = Words::parse(text).unwrap_err();
            assert!(error.0 == line && error.1.starts_with(message), "{text}: {error:?}");
        }
    }

    #[test]
    fn the_words_of_all_applications_are_valid() {
        let folders = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../apps")).unwrap();
        let words = folders.filter_map(|entry| Words::beside(&entry.unwrap().path()).unwrap());
        assert!(words.count() > 20);
    }
}
