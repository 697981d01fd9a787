//! Finds the result files of a job that the controller does not have whole. Pure.

use splay_model::quantity::size_text;
use splay_protocol::api::{MissingResults, ResultFile};
pub use splay_report::status::STATUS_MISSING_RESULTS;

/// The missing result files of a job.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Missing {
    /// A line for each file whose name is known, with the position of its instance.
    pub lines: Vec<(u32, String)>,
    /// Number of further files.
    pub unnamed: u64,
    /// Splayds that may have had further files.
    pub interrupted_splayds: Vec<String>,
    /// The controller has removed all files, and no longer knows their names.
    pub is_removed: bool,
}

pub fn is_whole(file: &ResultFile) -> bool {
    file.received_bytes >= file.bytes
}

impl Missing {
    /// `listed` are the job's result files.
    pub fn find(listed: &[ResultFile], left_out: &MissingResults) -> Missing {
        let mut missing = Missing::default();
        for file in listed.iter().filter(|file| !is_whole(file)) {
            let why = format!("{} of {} have arrived", size_text(file.received_bytes), size_text(file.bytes));
            missing.add(file.position, &file.path, &why);
        }
        for file in &left_out.files {
            missing.add(file.position, &file.path, &file.why);
        }
        missing.unnamed = left_out.count.saturating_sub(missing.count());
        missing.interrupted_splayds = left_out.interrupted_splayds.iter().cloned().collect();
        missing
    }

    /// Of two looks at a job, keeps the one that misses more.
    pub fn or_worse(self, later: Missing) -> Missing {
        if later.is_empty() || later.count() < self.count() { self } else { later }
    }

    pub fn add(&mut self, position: u32, path: &str, why: &str) {
        self.lines.push((position, format!("instance {position}: `{path}` is missing: {why}")));
    }

    pub fn count(&self) -> u64 {
        self.lines.len() as u64 + self.unnamed
    }

    pub fn is_empty(&self) -> bool {
        self.count() == 0 && self.interrupted_splayds.is_empty() && !self.is_removed
    }

    /// Says why there may have been further files.
    pub fn interruption(&self) -> Option<String> {
        if self.is_removed {
            return Some(
                "the job's results have been removed, by the controller's retention or by `splay delete`"
                    .to_owned(),
            );
        }
        let names = self.interrupted_splayds.join(", ");
        (!names.is_empty()).then(|| {
            format!("{names} failed or fell silent during the job, or reported too late: log lines and result files from there may be missing")
        })
    }

    /// Formats the number of files: `3 result files are missing`.
    pub fn summary(&self) -> String {
        match self.count() {
            1 => "1 result file is missing".to_owned(),
            count => format!("{count} result files are missing"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_changes_sides_between_two_requests_counts_as_missing() {
        let look = |count| Missing::find(&[], &MissingResults { count, ..Default::default() });
        for (before, after, expected) in [(1, 0, 1), (0, 1, 1), (2, 1, 2), (0, 0, 0)] {
            assert_eq!(look(before).or_worse(look(after)).count(), expected);
        }
    }

    #[test]
    fn a_file_that_was_cut_short_is_missing() {
        let file =
            |position, received_bytes| ResultFile { position, path: "a".into(), bytes: 9, received_bytes };
        let listed = [file(1, 9), file(2, 4)];
        assert_eq!(Missing::find(&listed[..1], &MissingResults::default()), Missing::default());
        let lines = vec![(2, "instance 2: `a` is missing: 4 B of 9 B have arrived".to_owned())];
        assert_eq!(
            Missing::find(&listed, &MissingResults::default()),
            Missing { lines, ..Missing::default() }
        );
    }
}
