//! Finds the result files of a job that the controller does not have whole. Pure.

use splay_model::quantity::size_text;
use splay_protocol::api::{JobEvent, JobEventKind, MissingResults, ResultFile};
pub use splay_report::status::STATUS_MISSING_RESULTS;

/// The missing result files of a job.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Missing {
    /// A line for each file whose name is known, with the position of its instance.
    pub lines: Vec<(u32, String)>,
    /// Number of further files.
    pub unnamed: u64,
    /// True if there may be more: an older controller has left out files.
    pub uncertain: bool,
    /// Splayds that may have had further files.
    pub interrupted_splayds: Vec<String>,
    /// The controller has removed all files, and no longer knows their names.
    pub is_removed: bool,
}

pub fn is_whole(file: &ResultFile) -> bool {
    file.received_bytes >= file.bytes
}

impl Missing {
    /// `listed` are the job's result files. `left_out` and `history` are those of the job.
    pub fn find(listed: &[ResultFile], left_out: Option<&MissingResults>, history: &[JobEvent]) -> Missing {
        let mut missing = Missing::default();
        for file in listed.iter().filter(|file| !is_whole(file)) {
            let why = format!("{} of {} have arrived", size_text(file.received_bytes), size_text(file.bytes));
            missing.add(file.position, &file.path, &why);
        }
        for file in left_out.iter().flat_map(|left_out| &left_out.files) {
            missing.add(file.position, &file.path, &file.why);
        }
        // Older controllers count the cut files among those that are left out.
        let count = left_out.map_or_else(|| count_in_history(history), |left_out| left_out.count);
        missing.unnamed = count.saturating_sub(missing.count());
        missing.uncertain = left_out.is_none() && count > 0;
        missing.interrupted_splayds =
            left_out.iter().flat_map(|left_out| &left_out.interrupted_splayds).cloned().collect();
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
        let at_least = if self.uncertain { "at least " } else { "" };
        match self.count() {
            1 => format!("{at_least}1 result file is missing"),
            count => format!("{at_least}{count} result files are missing"),
        }
    }
}

/// The least number of files that are left out. Controllers up to release 0.2.0 have only notes, about the first, the tenth,
/// the hundredth file and so on.
fn count_in_history(history: &[JobEvent]) -> u64 {
    let is_note = |event: &&JobEvent| matches!(&event.what, JobEventKind::Note { text } if text.starts_with("result file `"));
    let notes = history.iter().filter(is_note).count() as u32;
    notes.checked_sub(1).map_or(0, |power| 10_u64.saturating_pow(power))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_changes_sides_between_two_requests_counts_as_missing() {
        let look = |count| Missing::find(&[], Some(&MissingResults { count, ..Default::default() }), &[]);
        for (before, after, expected) in [(1, 0, 1), (0, 1, 1), (2, 1, 2), (0, 0, 0)] {
            assert_eq!(look(before).or_worse(look(after)).count(), expected);
        }
    }

    #[test]
    fn an_older_controller_has_cut_files_and_notes() {
        let file =
            |position, received_bytes| ResultFile { position, path: "a".into(), bytes: 9, received_bytes };
        let text = "result file `a` of instance 2 is not stored: the controller's disk is full".to_owned();
        let note = JobEvent { number: 1, at: 0.0, what: JobEventKind::Note { text } };
        let listed = [file(1, 9), file(2, 4)];
        assert_eq!(Missing::find(&listed[..1], None, &[]), Missing::default());
        let lines = vec![(2, "instance 2: `a` is missing: 4 B of 9 B have arrived".to_owned())];
        assert_eq!(
            Missing::find(&listed, None, &[note.clone(), note]),
            Missing { lines, unnamed: 9, uncertain: true, ..Missing::default() }
        );
    }
}
