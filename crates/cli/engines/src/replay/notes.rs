//! Makes the notes of a recording by repeating its run. They cost many times the run itself, so `--record` leaves them out.

use std::io;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_common::temporary::TemporaryFolder;
use splay_simulator::recording::difference::between;
use splay_simulator::recording::{Entry, Reader};
use splay_viewer::watch;

use super::repeat::StartedRun;
use super::rerun::Setup;
use super::{ReplayArgs, stopped_early};
use crate::sim::compare::describe_difference;
use crate::sim::recording;

/// Returns the entries of a recording with notes. Fails if the run does not repeat.
pub(super) fn with_notes(args: &ReplayArgs) -> Result<Reader, Failure> {
    let file = &args.file;
    let unreadable = |source| Failure::Recording { path: file.to_owned(), source };
    let last_time = |last: u64, entry: io::Result<Entry>| entry.map(|entry| last.max(entry.at));
    let end = Duration::from_nanos(recording::open(file)?.0.try_fold(0, last_time).map_err(unreadable)?);
    let (setup, _, _folders) = Setup::open(args)?;
    let ((spec, program), folder) = (setup.run(), TemporaryFolder::create("notes")?);
    let path = folder.path().join("notes.rec");
    let mut run = StartedRun::new(&spec, &program, recording::create(&path, &spec, &program, true)?.0)?;
    watch(&mut run.simulation, None);
    // The instances may still have run at the time of the last entry.
    run.run_to(setup.limit().min(end + Duration::from_nanos(1)))?;
    run.simulation.stop();
    run.simulation.finish().map_err(|source| Failure::Write { path: path.clone(), source })?;
    let is_event = |entry: &io::Result<Entry>| !entry.as_ref().is_ok_and(Entry::is_result);
    let (recorded, repeated) = (setup.reader()?, recording::open(&path)?.0);
    match between(recorded.filter(is_event), repeated.filter(is_event)).map_err(unreadable)?.1 {
        Some(difference) if !stopped_early(&difference) => {
            Err(Failure::Usage(describe_difference(&difference, ["recorded", "now"])))
        }
        _ => Ok(recording::open(&path)?.0),
    }
}
