//! Repeats a simulation for its page: up to its end, or up to a moment at which instances are asked.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_report::event::{Event, StopCause};
use splay_reporters::RunSink;
use splay_reporters::run_state::RunState;
use splay_runtime::program::Program;
use splay_simulator::recording::Recorder;
use splay_simulator::simulation::Progress;
use splay_simulator::{EPOCH, Simulation};
use splay_viewer::{PageData, PageHead, ViewerRecorder, watch};

use crate::report::source_errors::ProgramSources;
use crate::sim::compare::describe_difference;
use crate::sim::folders::InstanceFolders;
use crate::sim::options::{configuration, network, scenario};
use crate::sim::spec::SimSpec;

/// Simulation steps between two readings of the reports.
const STEPS: u32 = 64;

/// A run that has been repeated.
pub struct RepeatedRun {
    pub data: PageData,
    /// Describes the first difference from the recording with which it was compared.
    pub difference: Option<String>,
}

/// A simulation at its start, with a folder for the files of its instances.
pub struct StartedRun {
    pub simulation: Simulation,
    reports: Rc<RefCell<VecDeque<Event>>>,
    _files: InstanceFolders,
}

impl StartedRun {
    pub fn new(spec: &SimSpec, program: &Arc<Program>, recorder: Recorder) -> Result<StartedRun, Failure> {
        let files = InstanceFolders::temporary("page")?;
        let config = configuration(spec, &scenario(spec)?, program.clone(), network(spec)?, &files)?;
        let reports = Rc::new(RefCell::new(VecDeque::new()));
        let added = reports.clone();
        let simulation =
            Simulation::new(config, recorder, move |report| added.borrow_mut().push_back(report))?;
        Ok(StartedRun { simulation, reports, _files: files })
    }

    /// Advances the run to a time. Returns whether it can continue.
    pub fn run_to(&mut self, until: Duration) -> Result<bool, Failure> {
        let mut progress = Progress::Going;
        while progress == Progress::Going && self.simulation.now() < until {
            progress = self.simulation.steps(until, STEPS).map_err(Failure::Worker)?;
        }
        self.reports.borrow_mut().clear();
        Ok(progress == Progress::Going)
    }

    /// Takes the events since the last call, in the order of their times.
    fn take_events(&mut self, sources: &ProgramSources) -> Vec<Event> {
        let scenario = self.simulation.take_scenario_reports().into_iter().map(Event::from);
        let reports = self
            .reports
            .take()
            .into_iter()
            .map(|report| sources.annotate_report(report).for_reporters(EPOCH));
        let mut events: Vec<Event> = scenario.chain(reports).collect();
        events.sort_by_key(|event| event.at);
        events
    }
}

/// Runs a simulation to its end, or to the first violated check, and returns the data of its page.
pub fn repeat_run(
    spec: &SimSpec,
    head: &PageHead<'_>,
    program: &Arc<Program>,
    mut recorder: Recorder,
) -> Result<RepeatedRun, Failure> {
    let page = ViewerRecorder::new(head);
    recorder.set_observer(page.observer());
    let mut run = StartedRun::new(spec, program, recorder)?;
    watch(&mut run.simulation, Some(&page));
    let sources = ProgramSources::of(program);
    let mut sink = RunSink::new(RunState::of(&head.run), spec.common.check_time);
    sink.add(page.events());
    let limit = spec.common.deadline();
    let mut progress = Progress::Going;
    while progress == Progress::Going && run.simulation.now() < limit && sink.wanted_stop().is_none() {
        progress = run.simulation.steps(limit, STEPS).map_err(Failure::Worker)?;
        for event in run.take_events(&sources) {
            sink.publish(&event);
        }
    }
    let end = run.simulation.now();
    if run.simulation.live() > 0 {
        sink.stop(sink.wanted_stop().unwrap_or(StopCause::TimeLimit), end);
    }
    run.simulation.stop();
    for event in run.take_events(&sources) {
        sink.publish(&event);
    }
    sink.finish()?;
    let data = page.data(head, &run.simulation, end);
    let recorder = run.simulation.recorder();
    let recorder = recorder.borrow();
    let difference =
        recorder.difference().map(|difference| describe_difference(difference, ["recorded", "now"]));
    Ok(RepeatedRun { data, difference })
}
