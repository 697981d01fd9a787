//! histories/NAME.json: each history in Jepsen's format, for other checkers and for `splay check`. Knossos only checks
//! one register at a time, so each key of a linearizable map also gets a file, histories/NAME/KEY.json.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::{self, Write};
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use splay_history::jepsen::{self, KeyHistory};
use splay_report::event::Event;

use crate::reporter::{Reporter, ReporterError};
use crate::results::Results;
use crate::run_state::RunState;
use crate::warnings;

pub const HISTORIES: &str = "histories";

/// For all of a run's histories together, which is enough for about 250,000 small operations.
const MAX_BYTES: usize = 64 << 20;

/// Every run of an experiment pays for these files, and a cluster's file system often limits their number.
const MAX_KEY_FILES: usize = 1_000;

/// Leaves room for a number and the extension in a file name of 255 bytes.
const MAX_NAME_BYTES: usize = 200;

pub struct HistoryFiles(pub Results);

/// A buffer that refuses to grow beyond a limit.
struct Bounded {
    bytes: Vec<u8>,
    limit: usize,
}

impl Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.bytes.len() + bytes.len() > self.limit {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Whatever could mean something in a path.
const ESCAPED_IN_NAMES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b' ');

/// `number` keeps shortened names apart.
fn file_stem(history: &str, number: usize) -> String {
    let mut name = utf8_percent_encode(history, ESCAPED_IN_NAMES).to_string();
    if name.is_empty() || name.len() > MAX_NAME_BYTES {
        name.truncate(MAX_NAME_BYTES);
        write!(name, "~{number}").expect("to a string");
    }
    name
}

impl Reporter for HistoryFiles {
    fn on_event(&mut self, _event: &Event) -> Result<(), ReporterError> {
        Ok(())
    }

    fn finish(&mut self, run_state: &RunState) -> Result<(), ReporterError> {
        let mut limit = MAX_BYTES;
        for (number, (name, recorded)) in (1..).zip(run_state.check_results().complete_histories()) {
            // A history that can't be assembled has been reported as a violation.
            let Ok((history, times)) = recorded.as_timed() else { continue };
            let mut file = Bounded { bytes: Vec::new(), limit };
            if jepsen::write(&history, recorded.level, &times, &mut file).is_err() {
                let mebibytes = MAX_BYTES >> 20;
                warnings::note(&format!(
                    "the history `{name}` wasn't saved, because a run's histories are limited to {mebibytes} MiB"
                ));
                continue;
            }
            limit -= file.bytes.len();
            let stem = file_stem(name, number);
            self.0.write_below(HISTORIES, &format!("{stem}.json"), &file.bytes)?;
            let keys = jepsen::keys(&history, recorded.level);
            if keys.len() > MAX_KEY_FILES {
                warnings::note(&format!(
                    "the history `{name}` has more than {MAX_KEY_FILES} keys, so they weren't saved as separate files"
                ));
                continue;
            }
            self.write_keys(&stem, &keys, &times)?;
        }
        Ok(())
    }
}

impl HistoryFiles {
    /// Together, these files are about as large as the whole map's, so they need no limit of their own.
    fn write_keys(
        &self,
        folder: &str,
        keys: &[KeyHistory<'_>],
        times: &[Duration],
    ) -> Result<(), ReporterError> {
        let mut stems = BTreeSet::new();
        for (number, key) in (1..).zip(keys) {
            let mut stem = file_stem(&key.name, number);
            // Different keys can look the same, like `true` and "true", and some file systems ignore case.
            if !stems.insert(stem.to_lowercase()) {
                write!(stem, "~{number}").expect("to a string");
            }
            let mut bytes = Vec::new();
            key.write(times, &mut bytes).expect("to a vector");
            self.0.write_below(HISTORIES, &format!("{folder}/{stem}.json"), &bytes)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_inside_its_folder() {
        assert_eq!(["my store", "../x", ""].map(|name| file_stem(name, 3)), ["my store", "%2E%2E%2Fx", "~3"]);
        assert_eq!(file_stem(&"é".repeat(500), 12).len(), MAX_NAME_BYTES + "~12".len());
    }
}
