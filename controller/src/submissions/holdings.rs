//! Counts a user's submissions, and chooses the deleted jobs whose remains make room for a new one. Pure.

use std::collections::{HashMap, HashSet};

use crate::store::KeptJob;

/// The submissions of one user, and a new one.
pub struct Holdings<'a> {
    /// Oldest first.
    jobs: &'a [KeptJob],
    /// The jobs that keep each file. A file counts once.
    keepers: HashMap<&'a str, HashSet<&'a str>>,
    /// Size of the earlier submissions.
    pub bytes: u64,
    /// Size of what the new one adds.
    pub new_bytes: u64,
}

impl<'a> Holdings<'a> {
    pub fn new(jobs: &'a [KeptJob], new: &'a KeptJob) -> Holdings<'a> {
        let mut keepers: HashMap<&str, HashSet<&str>> = HashMap::new();
        let mut add = |job: &'a KeptJob| {
            let mut bytes = job.record_bytes;
            for file in &job.files {
                let keepers = keepers.entry(&file.sha256).or_default();
                bytes += if keepers.is_empty() { file.bytes } else { 0 };
                keepers.insert(&job.job);
            }
            bytes
        };
        let bytes = jobs.iter().map(&mut add).sum();
        let new_bytes = add(new);
        Holdings { jobs, keepers, bytes, new_bytes }
    }

    /// Returns the jobs to forget so that all submissions fit into `quota`, and the size of the earlier ones then. Only
    /// jobs that somebody has deleted can go. `None`: they don't suffice.
    pub fn make_room(mut self, quota: u64) -> Option<(Vec<&'a str>, u64)> {
        let most = quota.checked_sub(self.new_bytes)?;
        let (jobs, mut forgotten) = (self.jobs, Vec::new());
        for job in jobs {
            if job.deleted && self.bytes > most {
                self.forget(job);
                forgotten.push(job.job.as_str());
            }
        }
        (self.bytes <= most).then_some((forgotten, self.bytes))
    }

    fn forget(&mut self, job: &KeptJob) {
        self.bytes -= job.record_bytes;
        for file in &job.files {
            let keepers = self.keepers.get_mut(file.sha256.as_str()).expect("`new` has added each file");
            if keepers.remove(job.job.as_str()) && keepers.is_empty() {
                self.bytes = self.bytes.saturating_sub(file.bytes);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::KeptFile;

    /// A job with a record of 10 bytes, a program of 5 and an input of 100.
    fn job(name: &str, input: &str, deleted: bool) -> KeptJob {
        let program = KeptFile { sha256: format!("{name}.lua"), bytes: 5, program: true };
        let input = KeptFile { sha256: input.to_owned(), bytes: 100, program: false };
        KeptJob { job: name.to_owned(), record_bytes: 10, deleted, files: vec![program, input] }
    }

    #[test]
    fn only_deleted_jobs_make_room_oldest_first() {
        let jobs = [job("kept", "a", false), job("older", "b", true), job("newer", "c", true)];
        let new = job("new", "d", false);
        let make_room = |quota| Holdings::new(&jobs, &new).make_room(quota);
        assert_eq!(make_room(460), Some((vec![], 345)));
        assert_eq!(make_room(459), Some((vec!["older"], 230)));
        assert_eq!(make_room(230), Some((vec!["older", "newer"], 115)));
        assert_eq!((make_room(229), make_room(0)), (None, None));
    }

    #[test]
    fn a_file_counts_once_and_stays_for_the_new_job() {
        let (jobs, new) = ([job("one", "a", true), job("two", "a", true)], job("new", "a", false));
        let holdings = Holdings::new(&jobs, &new);
        assert_eq!((holdings.bytes, holdings.new_bytes), (130, 15));
        assert_eq!(holdings.make_room(115).map(|(_, left)| left), Some(100));
    }
}
