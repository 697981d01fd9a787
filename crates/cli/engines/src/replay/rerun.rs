//! Repeats a recorded run and compares it with the recording.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use splay_common::failure::{Failure, print_status};
use splay_common::temporary::TemporaryFolder;
use splay_runtime::host::Event;
use splay_runtime::program::Program;
use splay_simulator::Simulation;
use splay_simulator::recording::difference::Difference;
use splay_simulator::recording::{EntryKind, Reader, Recorder};
use splay_simulator::simulation::Progress;

use super::restore::restore;
use super::{ReplayArgs, other_release};
use crate::sim::folders::InstanceFolders;
use crate::sim::recording::Header;
use crate::sim::spec::SimSpec;
use crate::sim::{options, recording};
use crate::spec::RELEASE;

/// Simulation steps between two comparisons.
const STEPS_PER_COMPARISON: u32 = 64;

/// Everything that is needed to repeat a recorded run, on any OS thread.
pub(super) struct Setup {
    /// An absolute path.
    recording: PathBuf,
    spec: SimSpec,
    program: Arc<Program>,
}

impl Setup {
    /// The caller keeps the returned folders for as long as it replays.
    pub(super) fn open(args: &ReplayArgs) -> Result<(Setup, Header, Vec<TemporaryFolder>), Failure> {
        let unreadable = |source| Failure::Recording { path: args.file.clone(), source };
        let mut folders = Vec::new();
        let mut recording = args.file.clone();
        if !recording.is_file() {
            // A pipe can be read only once, and the spec is at its end.
            folders.push(TemporaryFolder::create("recording")?);
            recording = folders[0].path().join("piped.rec");
            File::open(&args.file)
                .and_then(|mut pipe| io::copy(&mut pipe, &mut File::create(&recording)?))
                .map_err(unreadable)?;
        }
        let (_, header) = recording::open(&recording)?;
        let recording = recording.canonicalize().map_err(unreadable)?;
        // SAFETY: a replay starts its threads only after this.
        let spec = unsafe { restore(&recording, &header, args.saved) }?;
        if header.version != RELEASE {
            print_status(&format!("it was recorded by release {}", header.version));
        } else if recording::build() != header.build {
            print_status("it was recorded by another build of splay");
        }
        let program =
            spec.load_program().map_err(|failure| other_release::attribute(&header.version, failure))?;
        // A recording without its files has only a hash of the main one.
        if spec.files.is_none() && recording::fingerprint(&program) != header.application {
            print_status(&format!("{} has changed since it was recorded", spec.common.app.display()));
        }
        Ok((Setup { recording, spec, program: Arc::new(program) }, header, folders))
    }

    /// The spec and the program of the recorded run.
    pub(super) fn run(&self) -> (SimSpec, Arc<Program>) {
        (self.spec.clone(), self.program.clone())
    }

    /// The entries of the recording, to compare another run with.
    pub(super) fn reader(&self) -> Result<Reader, Failure> {
        Ok(recording::open(&self.recording)?.0)
    }

    pub(super) fn limit(&self) -> Duration {
        self.spec.common.deadline()
    }

    /// Creates the simulation at its start.
    pub(super) fn begin(
        &self,
        sink: impl FnMut(Event) + 'static,
    ) -> Result<(Simulation, InstanceFolders), Failure> {
        let files = InstanceFolders::temporary("replay")?;
        let configure = || {
            let (network, scenario) = (options::network(&self.spec)?, options::scenario(&self.spec)?);
            options::configuration(&self.spec, &scenario, self.program.clone(), network, &files)
        };
        let config = configure().map_err(|failure| other_release::attribute(&self.spec.version, failure))?;
        let mut simulation = Simulation::new(config, Recorder::checking(self.reader()?), sink)?;
        simulation.worker().keep_interpreter();
        Ok((simulation, files))
    }
}

/// Runs a simulation up to a time, to the first difference from the recording, or until the user interrupts it.
pub(super) fn run_to(simulation: &mut Simulation, until: Duration) -> Result<(), Failure> {
    let mut progress = Progress::Going;
    let halt = simulation.worker().halt();
    while progress == Progress::Going
        && simulation.now() < until
        && !simulation.differs()
        && !halt.is_requested()
    {
        progress = simulation.steps(until, STEPS_PER_COMPARISON).map_err(Failure::Worker)?;
    }
    Ok(())
}

/// Whether the difference is only that the user stopped the recorded run.
pub(super) fn stopped_early(difference: &Difference) -> bool {
    let stopped = |entry: &splay_simulator::recording::Entry| {
        entry.kind == EntryKind::Ended as u8 && entry.bytes == b"stopped"
    };
    difference.earlier.as_ref().is_some_and(stopped)
}
