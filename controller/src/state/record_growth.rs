//! Bounds the histories and views of all jobs of a user together. Only a submission checks the quota for records, and a long
//! queue of jobs writes them afterwards.

use std::collections::BTreeMap;

/// The records of a user grow by half of the room on the disk, within these bounds.
const MIN_USER_BYTES: u64 = 1 << 20;
const MAX_USER_BYTES: u64 = 4 << 30;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RecordPart {
    History,
    /// The view of the instance at this position.
    View(u32),
}

#[derive(Debug, Default)]
pub(super) struct UserRecords {
    pub(super) bytes: u64,
    pub(super) jobs: BTreeMap<String, BTreeMap<RecordPart, u64>>,
}

/// By user: the sizes of records that no submission has counted.
#[derive(Debug, Default)]
pub(super) struct RecordGrowth(pub(super) BTreeMap<String, UserRecords>);

impl RecordGrowth {
    /// Sets the size of a part of a job's record; false: its owner has no room for that.
    pub(super) fn resize(
        &mut self,
        (owner, job): (&str, &str),
        part: RecordPart,
        bytes: u64,
        disk_room: u64,
    ) -> bool {
        let user = self.0.entry(owner.to_owned()).or_default();
        let size = user.jobs.entry(job.to_owned()).or_default().entry(part).or_default();
        let total = user.bytes - *size + bytes;
        let fits = bytes <= *size || total <= (disk_room / 2).clamp(MIN_USER_BYTES, MAX_USER_BYTES);
        if fits {
            (user.bytes, *size) = (total, bytes);
        }
        fits
    }

    /// Forgets the jobs that a submission of their owner has counted.
    pub(super) fn forget(&mut self, owner: &str, is_counted: impl Fn(&str) -> bool) {
        let Some(user) = self.0.get_mut(owner) else { return };
        let counted = user.jobs.extract_if(.., |job, _| is_counted(job));
        user.bytes -= counted.flat_map(|(_, parts)| parts.into_values()).sum::<u64>();
    }
}
