//! Chooses what a user's ended jobs give up, so that a new submission fits into the user's quota. Pure.

use std::collections::{HashMap, HashSet};

use crate::store::{KeptFile, KeptJob};

/// A loss of an ended job. The cheapest one for the user comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// Its files other than the program.
    Inputs,
    /// Everything that is left of a job whose logs and results were removed.
    Record,
    /// All of its files.
    Program,
}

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

    /// Returns the losses after which all submissions fit into `quota`, and the size of the earlier ones then. `None`: no
    /// losses suffice. The `active` jobs lose nothing.
    pub fn evict(mut self, quota: u64, active: &HashSet<String>) -> Option<(Vec<(&'a str, Loss)>, u64)> {
        let most = quota.checked_sub(self.new_bytes)?;
        let (jobs, mut losses) = (self.jobs, Vec::new());
        for loss in [Loss::Inputs, Loss::Record, Loss::Program] {
            for job in jobs.iter().filter(|job| !active.contains(&job.job)) {
                if self.bytes > most && self.lose(job, loss) {
                    losses.push((job.job.as_str(), loss));
                }
            }
        }
        (self.bytes <= most).then_some((losses, self.bytes))
    }

    /// Returns false if the job has nothing to lose of this kind.
    fn lose(&mut self, job: &KeptJob, loss: Loss) -> bool {
        let mut lost = loss == Loss::Record;
        if lost {
            if !job.deleted {
                return false;
            }
            self.bytes -= job.record_bytes;
        }
        let goes = |file: &&KeptFile| loss != Loss::Inputs || !file.program;
        for file in job.files.iter().filter(goes) {
            let keepers = self.keepers.get_mut(file.sha256.as_str()).expect("`new` has added each file");
            if keepers.remove(job.job.as_str()) {
                lost = true;
                self.bytes = self.bytes.saturating_sub(if keepers.is_empty() { file.bytes } else { 0 });
            }
        }
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A job with a record of 10 bytes, a program of 5 and an input of 100.
    fn job(name: &str, input: &str, deleted: bool) -> KeptJob {
        let program = KeptFile { sha256: format!("{name}.lua"), bytes: 5, program: true };
        let input = KeptFile { sha256: input.to_owned(), bytes: 100, program: false };
        KeptJob { job: name.to_owned(), record_bytes: 10, deleted, files: vec![program, input] }
    }

    #[test]
    fn inputs_go_first_then_deleted_jobs_then_programs() {
        let jobs = [job("old", "a", false), job("deleted", "b", true), job("running", "c", false)];
        let (new, active) = (job("new", "d", false), HashSet::from(["running".to_owned()]));
        let evict = |quota| Holdings::new(&jobs, &new).evict(quota, &active);
        let all = [
            ("old", Loss::Inputs),
            ("deleted", Loss::Inputs),
            ("deleted", Loss::Record),
            ("old", Loss::Program),
        ];
        for (quota, losses, left) in
            [(460, 0, 345), (459, 1, 245), (359, 2, 145), (259, 3, 130), (244, 4, 125)]
        {
            assert_eq!(evict(quota), Some((all[..losses].to_vec(), left)), "{quota}");
        }
        assert_eq!((evict(239), evict(0)), (None, None));
    }

    #[test]
    fn a_file_counts_once_and_stays_for_the_new_job() {
        let (jobs, new) = ([job("one", "a", false), job("two", "a", false)], job("new", "a", false));
        let holdings = Holdings::new(&jobs, &new);
        assert_eq!((holdings.bytes, holdings.new_bytes), (130, 15));
        assert_eq!(holdings.evict(135, &HashSet::new()).map(|(_, left)| left), Some(120));
    }
}
