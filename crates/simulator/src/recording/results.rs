//! Results of a run: samples, and what `math.random` gave. They are no data between an instance and its world, so they have a
//! hash of their own, and recordings without them keep theirs. In a file a result is an entry that takes no time: its bytes
//! begin with its time (nanoseconds, 8 bytes, the least first).

use xxhash_rust::xxh3::Xxh3;

use super::{CHUNK_BYTES, Entry, EntryHead, EntryKind};
use crate::time::Time;

/// Results that are not written yet, and the hash of all.
#[derive(Default)]
pub(super) struct Results {
    hash: Xxh3,
    chunk: Vec<u8>,
}

impl Results {
    pub(super) fn add(&mut self, at: Time, kind: EntryKind, instance: u32, parts: &[&[u8]]) {
        let bytes: usize = parts.iter().map(|part| part.len()).sum();
        let mut head = EntryHead::default();
        for number in [0, kind as u64, instance.into(), (size_of::<Time>() + bytes) as u64] {
            head.number(number);
        }
        self.chunk.extend_from_slice(head.bytes());
        self.chunk.extend_from_slice(&at.to_le_bytes());
        parts.iter().for_each(|part| self.chunk.extend_from_slice(part));
    }

    pub(super) fn is_long(&self) -> bool {
        self.chunk.len() >= CHUNK_BYTES
    }

    /// Hashes the results and takes them out.
    pub(super) fn take(&mut self) -> Vec<u8> {
        self.hash.update(&self.chunk);
        std::mem::take(&mut self.chunk)
    }

    /// Gives back the memory of [`Results::take`].
    pub(super) fn reuse(&mut self, mut chunk: Vec<u8>) {
        chunk.clear();
        self.chunk = chunk;
    }

    pub(super) fn hash(&self) -> u128 {
        let mut hash = self.hash.clone();
        hash.update(&self.chunk);
        hash.digest128()
    }
}

/// Takes the time of a result out of its bytes.
pub(super) fn with_own_time(mut entry: Entry) -> Entry {
    if entry.is_result()
        && let Some((time, rest)) = entry.bytes.split_first_chunk()
    {
        entry.at = Time::from_le_bytes(*time);
        entry.bytes = rest.to_vec();
    }
    entry
}

#[cfg(test)]
mod tests {
    use super::super::Recorder;
    use super::super::tests::{Shared, read};
    use super::*;

    #[test]
    fn results_have_a_hash_of_their_own() {
        let run = |values: &[f64]| {
            let file = Shared::default();
            let mut recorder = Recorder::to(Box::new(file.clone()), b"{}").unwrap();
            recorder.record(5, EntryKind::Output, 1, &[b"\x01", b"hi"]);
            for value in values {
                recorder.record_result(7, EntryKind::Sample, 2, &[&value.to_le_bytes(), b"hops\0key"]);
            }
            recorder.record(9, EntryKind::Ended, 1, &[]);
            recorder.finish().unwrap();
            (recorder.hash(), recorder.results_hash(), read(&file.0.take()).unwrap().0)
        };
        let [none, one, other, many] = [&[][..], &[1.0], &[2.0], &[1.0; 5000]].map(run);
        assert!(
            [&one, &other, &many].iter().all(|run| run.0 == none.0),
            "the hash of the entries is the same"
        );
        assert_ne!(one.1, other.1);
        assert_ne!(none.1, one.1);
        let times = |run: &[Entry]| run.iter().map(|entry| entry.at).collect::<Vec<_>>();
        assert_eq!((times(&none.2), times(&one.2)), (vec![5, 9], vec![5, 9, 7]));
        assert_eq!(one.2[2].bytes, [&1_f64.to_le_bytes()[..], b"hops\0key"].concat());
        let entries: Vec<_> = many.2.into_iter().filter(|entry| !entry.is_result()).collect();
        assert_eq!(entries, none.2);
    }
}
