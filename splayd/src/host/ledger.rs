//! File with the running instances of a job. After a crash, the next splayd process reads from it
//! which instances were lost. Each line has the number of the report with the same content, and
//! counts only if that report reached the spool.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate};
use splay_model::message_kind::CountsByKind;
use splay_protocol::session::{Ending, Event, InstanceEnded, JobReady, UsageTotals, WorkerLost};

/// Space for the starts and ends of some thousand instances.
const RESERVED_BYTES: u64 = 64 << 10;

/// Ledger of one job.
#[derive(Debug)]
pub struct Ledger(File);

impl Ledger {
    /// Creates the file in a job's folder.
    pub fn create(folder: &Path) -> io::Result<Ledger> {
        let file = OpenOptions::new().create(true).append(true).open(folder.join("ledger"))?;
        // Lines must also fit on a full disk. Some file systems cannot reserve space.
        let _ = fallocate(&file, FallocateFlags::KEEP_SIZE, 0, RESERVED_BYTES);
        Ok(Ledger(file))
    }

    fn line(&mut self, text: &str) {
        if let Err(error) = self.0.write_all(text.as_bytes()) {
            tracing::error!(%error, "a job's ledger cannot be written");
        }
    }

    /// Records that the job has a jobd.
    pub fn jobd_started(&mut self) {
        self.line("worker\n");
    }

    /// Records that an instance runs. Report `sequence` informs the controller.
    pub fn instance_started(&mut self, position: u32, sequence: u64) {
        self.line(&format!("start {position} {sequence}\n"));
    }

    /// Records that an instance has ended.
    pub fn instance_ended(&mut self, position: u32, sequence: u64) {
        self.line(&format!("end {position} {sequence}\n"));
    }

    /// Records that the job is done.
    pub fn job_done(&mut self, sequence: u64) {
        self.line(&format!("done 0 {sequence}\n"));
    }
}

/// Returns the events to report for a job of an earlier splayd process. Reports below `next`
/// reached the spool.
pub fn lost_events(folder: &Path, job: &str, next: u64) -> io::Result<Vec<Event>> {
    let text = match std::fs::read_to_string(folder.join("ledger")) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(error) => return Err(error),
    };
    let mut had_jobd = false;
    let mut running = BTreeSet::new();
    // A last line without a line end was cut short by the crash.
    for line in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
        if line == "worker" {
            had_jobd = true;
            continue;
        }
        let mut words = line.split(' ');
        let kind = words.next().unwrap_or_default();
        let mut number = || words.next().and_then(|word| word.parse::<u64>().ok());
        let (Some(position), Some(sequence)) = (number(), number()) else { continue };
        let position = position as u32;
        match kind {
            _ if sequence >= next => {}
            "start" => drop(running.insert(position)),
            "end" => drop(running.remove(&position)),
            "done" => return Ok(Vec::new()),
            _ => {}
        }
    }
    if !had_jobd {
        return Ok(Vec::new());
    }
    let how = "splayd was killed";
    let mut events = vec![Event::WorkerLost(WorkerLost { job: job.to_owned(), how: how.to_owned() })];
    events.extend(running.into_iter().map(|position| end_without_usage(job, position, Ending::Lost, how)));
    events.push(Event::Done(JobReady { job: job.to_owned() }));
    Ok(events)
}

/// Empties the ledger of a job whose loss has been reported.
pub fn clear(folder: &Path) -> io::Result<()> {
    File::create(folder.join("ledger")).map(drop)
}

/// End of an instance whose usage is unknown, and which no step has stopped.
pub fn end_without_usage(job: &str, position: u32, ending: Ending, detail: &str) -> Event {
    Event::Ended(InstanceEnded {
        job: job.to_owned(),
        position,
        ending,
        detail: detail.to_owned(),
        usage: UsageTotals::default(),
        messages: CountsByKind::new(),
        step: 0,
        planned_us: 0,
        acted_us: 0,
        own_end: Some(ending.into()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_instances_are_lost() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(lost_events(folder.path(), "j", 100).unwrap(), []);
        let mut ledger = Ledger::create(folder.path()).unwrap();
        assert_eq!(lost_events(folder.path(), "j", 100).unwrap(), [], "nothing ran yet");
        ledger.jobd_started();
        ledger.instance_started(1, 5);
        ledger.instance_started(2, 6);
        ledger.instance_ended(1, 7);
        ledger.instance_started(3, 8);
        ledger.line("end 2");
        let positions = |next| -> Vec<u32> {
            let events = lost_events(folder.path(), "j", next).unwrap();
            assert!(matches!(events.first(), Some(Event::WorkerLost(_))));
            assert!(matches!(events.last(), Some(Event::Done(_))));
            let ended = |event: &Event| match event {
                Event::Ended(ended) => Some(ended.position),
                _ => None,
            };
            events.iter().filter_map(ended).collect()
        };
        assert_eq!(positions(9), [2, 3]);
        assert_eq!(positions(8), [2], "the start of 3 was not reported");
        assert_eq!(positions(7), [1, 2], "nor the end of 1");
        ledger.line("\n");
        ledger.job_done(9);
        assert_eq!(positions(9), [2, 3]);
        assert_eq!(lost_events(folder.path(), "j", 10).unwrap(), []);
    }
}
