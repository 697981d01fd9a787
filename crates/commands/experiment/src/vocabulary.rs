//! Recognizes a metric that no run will ever produce, so that a sweep can stop early.
//!
//! That the first runs lack a measure proves nothing, because it may be rare, and a program may compute its name. But the words of
//! that name have to come from somewhere: from Lua code, a level, or a file that the program reads. Once the program has run with
//! each set of arguments, these sources are known, and a name with a word that none of them contains is a mistake.

use std::collections::BTreeSet;

use splay_common::failure::{Failure, print_status};
use splay_runtime::registry;

use crate::evaluation::program_sources;
use crate::loaded::Loaded;
use crate::report::Report;
use crate::user_metrics;

/// The words that only the names of SPLAY's own metrics and statistics need.
const BUILT_IN: &str = "engine duration live messages bytes wire calls drops cpu seconds utilization \
                        count rate median mean p above below reach reached missed";

/// A larger input would take too long to search, so it might contain any word.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// The runs of letters in a text, in lower case. Lines that are only a Lua comment are skipped.
fn words(text: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(text).to_lowercase();
    let code = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("-- ") && !line.trim_start().starts_with("---"));
    let words = code.flat_map(|line| line.split(|letter: char| !letter.is_alphabetic()));
    words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// Whether each word of a name is known, or consists of two known ones, as in `kind .. "latency"`.
fn can_spell(name: &str, known: &BTreeSet<String>) -> bool {
    // Nearly every program has variables of a single letter, which would excuse a stray letter at either end.
    let is_part = |part: &str| (part.len() > 1 || part == "s") && known.contains(part);
    words(name.as_bytes()).iter().all(|word| {
        known.contains(word)
            || word.char_indices().any(|(at, _)| is_part(&word[..at]) && is_part(&word[at..]))
    })
}

impl Loaded {
    /// Fails if it's certain that no run will produce a metric that the file names.
    pub fn refuse_impossible_metrics(&self) -> Result<(), Failure> {
        let report = self.report()?;
        let mistakes = report.unmeasured("no run measures");
        if mistakes.is_empty() {
            return Ok(());
        }
        let Some(known) = self.vocabulary(&report)? else { return Ok(()) };
        // The kinds of messages and the causes of drops come from the engine.
        let is_impossible = |name: &str| !can_spell(name.split(':').next().unwrap_or(name), &known);
        for (line, name) in self.experiment.named_metrics_with_lines().filter(|(_, name)| is_impossible(name))
        {
            let is_about_it =
                |(at, message): &&(usize, String)| *at == line && message.contains(&format!("`{name}`"));
            if let Some((_, message)) = mistakes.iter().find(is_about_it) {
                print_status(&format!(
                    "stopping early, because nothing in the program can produce `{name}`; the finished runs are kept"
                ));
                return Err(Failure::Options {
                    path: self.experiment.path.clone(),
                    line,
                    message: message.clone(),
                });
            }
        }
        Ok(())
    }

    /// All words from which the runs can make a name. `None`: they aren't known, or not yet.
    fn vocabulary(&self, report: &Report<'_>) -> Result<Option<BTreeSet<String>>, Failure> {
        let mut known = BTreeSet::from_iter(words(BUILT_IN.as_bytes()));
        known.extend(report.metric_names().into_iter().flat_map(|name| words(name.as_bytes())));
        let (mut tried, mut files) = (BTreeSet::new(), BTreeSet::new());
        for (run, record) in self.finished().filter(|(_, record)| record.succeeded()) {
            tried.insert((&run.app, &run.arguments));
            files.extend(record.read_files.existing(&run.app));
            if let Some(figures) = self.experiment.metrics_file(&run.app) {
                files.extend(user_metrics::read_files(&self.store, &record).existing(&figures));
                files.insert(figures);
            }
            let variables = record.variables.keys().filter_map(std::env::var_os);
            known.extend(variables.flat_map(|value| words(value.as_encoded_bytes())));
        }
        let mut texts = BTreeSet::new();
        for run in &self.planned {
            if !tried.contains(&(&run.app, &run.arguments)) {
                return Ok(None);
            }
            texts.extend(
                run.levels.values().chain(&run.arguments).chain(run.spellings.iter().map(|(_, word)| word)),
            );
        }
        known.extend(texts.into_iter().flat_map(|text| words(text.as_bytes())));
        // A script can call the program's functions, and a topology names its sites.
        files.extend(self.inputs.iter().map(|input| self.store.folder().join(&input.name)));
        for file in files {
            let is_small = std::fs::metadata(&file).is_ok_and(|data| data.len() <= MAX_FILE_BYTES);
            let Some(Ok(text)) = is_small.then(|| std::fs::read(&file)) else { return Ok(None) };
            known.extend(words(&text));
        }
        for source in program_sources(&self.store, &self.planned, &report.records, true)? {
            known.extend(words(&source));
        }
        for (name, source) in registry::sources() {
            let is_used = words(name.trim_end_matches(".lua").as_bytes())
                .last()
                .is_some_and(|last| known.contains(last));
            if is_used
                && String::from_utf8_lossy(source).contains("require \"splay.measure\"")
                && !name.contains("measure")
            {
                known.extend(words(source));
            }
        }
        // Another program can print anything.
        Ok((!known.contains("popen")).then_some(known))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_needs_words_from_the_code() {
        let code = b"-- Measures the delay.\nfor i, kind in ipairs { 'get', 'Put' } do measure(kind .. 'latency_' .. i, x) end";
        let known = BTreeSet::from_iter(words(code));
        for name in ["getlatency_1", "put.latency", "latency7"] {
            assert!(can_spell(name, &known), "{name}");
        }
        for name in ["delay", "get.latncy", "latencyx"] {
            assert!(!can_spell(name, &known), "{name}");
        }
    }
}
