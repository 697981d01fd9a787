//! Repeats a recorded run and compares it with the recording.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use splay_common::failure::{Failure, print_status};
use splay_runtime::host::Report;
use splay_runtime::program::Program;
use splay_simulator::Simulation;
use splay_simulator::recording::difference::Difference;
use splay_simulator::recording::{EntryKind, Reader, Recorder};
use splay_simulator::simulation::Progress;

use crate::report::options::Options;
use crate::sim::args::SimArgs;
use crate::sim::folders::InstanceFolders;
use crate::sim::recording::Header;
use crate::sim::{options, recording, release};

/// Simulation steps between two comparisons.
const STEPS_PER_COMPARISON: u32 = 64;

/// Everything that is needed to repeat a recorded run, on any OS thread.
pub(super) struct Setup {
    /// An absolute path.
    recording: PathBuf,
    /// A pipe can be opened only once.
    first_reader: Option<Reader>,
    options: Options,
    program: Arc<Program>,
    /// Virtual time at which the recorded run was stopped.
    limit: Duration,
}

impl Setup {
    #[allow(clippy::disallowed_methods)] // nothing else is done in this process, and no thread runs yet
    pub(super) fn open(file: &Path) -> Result<(Setup, Header), Failure> {
        let (first_reader, header) = recording::open(file)?;
        let recording = std::path::absolute(file).map_err(Failure::Input)?;
        let broken = |text: &str| Failure::Recording {
            path: file.to_owned(),
            source: io::Error::new(io::ErrorKind::InvalidData, text.to_owned()),
        };
        // Messages use the relative path of the application, and it may read files beside it.
        if let Some(folder) = &header.working_directory
            && let Err(source) = std::env::set_current_dir(folder)
        {
            return Err(Failure::Folder { path: folder.clone(), source });
        }
        let mut words = header.command_line.get(2..).unwrap_or_default().to_vec();
        let has_earlier_model = release::has_earlier_model(&header.version);
        // A schedule has ideal connections anyway, and refuses the option.
        if has_earlier_model
            && !words.iter().take_while(|word| *word != "--").any(|word| word == "--schedule")
        {
            words.insert(0, release::EARLIER_TCP.to_owned());
        }
        let mut sim =
            SimArgs::from_words(&words).map_err(|_| broken("its command line is not one of splay sim"))?;
        sim.world.seeding.chosen = Some(header.seed.seeding);
        let program = Arc::new(Program::load(&sim.world.app)?);
        if !release::has_earlier_bytecode(&header.version)
            && recording::fingerprint(&program) != header.application
        {
            print_status(&format!("{} has changed since it was recorded", sim.world.app.display()));
        }
        if has_earlier_model {
            print_status(&format!(
                "it was recorded by release {}, so it runs with --tcp ideal",
                header.version
            ));
        } else if recording::build() != header.build {
            print_status("it was recorded by another build of splay");
        }
        let (options, limit) = (Options::simulated(&sim)?, sim.time_limit);
        Ok((Setup { recording, first_reader: Some(first_reader), options, program, limit }, header))
    }

    /// The options and the program of the recorded run.
    pub(super) fn run(&self) -> (Options, Arc<Program>) {
        (self.options.clone(), self.program.clone())
    }

    /// The entries of the recording, to compare another run with.
    pub(super) fn reader(&mut self) -> Result<Reader, Failure> {
        self.first_reader.take().map_or_else(|| Ok(recording::open(&self.recording)?.0), Ok)
    }

    pub(super) fn limit(&self) -> Duration {
        self.limit
    }

    /// Creates the simulation at its start.
    pub(super) fn begin(
        &mut self,
        sink: impl FnMut(Report) + 'static,
    ) -> Result<(Simulation, InstanceFolders), Failure> {
        let files = InstanceFolders::temporary("replay")?;
        let network = options::network(&self.options)?;
        let scenario = options::scenario(&self.options)?;
        let config = options::configuration(&self.options, &scenario, self.program.clone(), network, &files)?;
        let simulation = Simulation::new(config, Recorder::checking(self.reader()?), sink)?;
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
