//! Runs one simulation with the reporters of `splay run`.

use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use splay_common::failure::{Failure, STATUS_INTERRUPTED, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::shell::shell_line;
use splay_model::departure::{Cause, Departure};
use splay_model::quantity::duration_text;
use splay_report::Engine;
use splay_report::event::StopCause;
use splay_reporters::perfetto::Perfetto;
use splay_runtime::profile::{start_profiler, take_profile};
use splay_simulator::Simulation;
use splay_simulator::model::{DelaySource, ModelConfig};
use splay_simulator::observer::Observer;
use splay_simulator::recording::{Entry, Recorder};
use splay_simulator::simulation::{Progress, nodes};
use splay_viewer::{ViewerRecorder, watch, write_page};

use super::capture::Capture;
use super::folders::{FILES, InstanceFolders};
use super::listing::{format_event, notable_entries};
use super::memory::{self, MemoryForecast};
use super::prefix::ForkedRun;
use super::run_reporter::{RunReporter, append_to, lock};
use super::saved_failure::SavedFailure;
use super::spec::{DEFAULT_TIME_LIMIT, SimSpec};
use super::task::{PageFile, SimTask};
use super::{options, recording};
use crate::held_appends::{self, Process};
use crate::report::appended;
use crate::report::draw::draw;
use crate::report::profile;
use crate::report::run_folder::RunFolder;
use crate::report::source_errors::ProgramSources;
use crate::spec::sandbox::rehearsed_limits;

/// Greatest number of entries of the recording that are printed after a violation.
const PRINTED_ENTRIES: usize = 20;

/// Number of last entries from which they are chosen.
const TAIL_ENTRIES: usize = 4096;

/// Nobody knows whether such a program was about to measure something, and its rates would cover a time that nobody chose.
const CUT_OFF: &str =
    "the program was still running after the default limit of 1 h; set the run's length with --for";

/// Name of a run's page in its results.
const PAGE_FILE: &str = "page.html";

/// Simulation steps between two readings of the real clock.
pub(super) const STEPS_PER_CLOCK_READING: u32 = 64;

/// Makes a run from its start, or from its common prefix with others.
pub fn run(task: &SimTask, forked: Option<ForkedRun>) -> Result<ExitCode, Failure> {
    let spec = &task.spec;
    let saved_failure = SavedFailure::open(spec)?;
    let program = Arc::new(spec.load_program()?);
    if spec.common.churn.is_none() {
        memory::check_least(spec.instances)?;
    }
    let network = options::network(spec)?;
    let scenario = options::scenario(spec)?;
    scenario.warn();
    let mut head = task.page.as_ref().map(|_| spec.page_head()).transpose()?;
    if let Some(head) = &mut head {
        head.period = super::page_period(task.page_from, task.page_to)?;
    }
    let (mut recorder, recording) = match &task.record {
        Some(path) => {
            let (recorder, file) = recording::create(path, spec, &program, task.page.is_some())?;
            (recorder, Some(file))
        }
        None => (Recorder::new(), None),
    };
    let capture = task.pcap.as_deref().map(Capture::create).transpose()?;
    if let Some(capture) = &capture {
        recorder.set_observer(Capture::observer(capture));
    }
    let page = head.as_ref().map(|head| (ViewerRecorder::new(head), head));
    if let Some((page, _)) = &page {
        recorder.set_observer(observe_both(page.observer(), capture.as_ref().map(Capture::observer)));
    }
    if task.output.profile {
        start_profiler().map_err(Failure::system("start the profiler"))?;
    }
    let mut folder = RunFolder::create(&task.results, spec, scenario.churn.as_ref())?;
    if let Some(ModelConfig { base: DelaySource::Topology(topology), sites, .. }) = &network.model {
        folder.record_sites(topology, sites, spec)?;
    }
    let results = &folder.results;
    if !spec.common.sandbox {
        held_appends::start(&task.results, Process::Simulation);
    }
    let mut sink = folder.sink(&task.results, &task.output, spec)?;
    let plan = scenario.plan_or_empty(spec.instances, spec.seed())?;
    sink.set_audit(scenario.audit(plan.clone(), Engine::Simulator, spec.common.deadline()));
    if let Some(limits) = rehearsed_limits(&spec.common, &program)? {
        sink.limit_logs(limits.max_log_bytes);
    }
    if let Some(path) = &task.trace {
        sink.add(Perfetto::create(path, &nodes(spec.instances, spec.engine.port.number))?);
    }
    if let Some((page, _)) = &page {
        sink.add(page.events());
    }
    let reporter = RunReporter::new(spec, results, ProgramSources::of(&program), sink)?;
    let reporter = Arc::new(Mutex::new(reporter));
    let interrupt = listen(&reporter)?;
    let (_files, mut simulation) = match forked {
        Some(forked) => forked.adopt(plan, results.folder(), &mut lock(&reporter))?,
        None => {
            let files = InstanceFolders::within(results.folder())?;
            let config = options::configuration(spec, &scenario, program, network, &files)?;
            let reports = lock(&reporter).reports();
            (files, Simulation::new(config, recorder, append_to(&reports))?)
        }
    };
    simulation.worker().totals().discards_views.set(page.is_none() && !spec.stores_views());
    interrupt.set_halt(simulation.worker().halt());
    let halt = simulation.worker().halt();
    splay_runtime::memory::record_shortages_in(results.folder());
    crate::memory_guard::watch(move || halt.request())?;
    if task.output.profile {
        simulation.worker().keep_interpreter();
    }
    if task.trace.is_some() {
        simulation.worker().trace_calls();
    }
    if let Some((page, _)) = &page {
        watch(&mut simulation, Some(page));
    }

    let cause = simulate(&mut simulation, &reporter, &interrupt, spec.common.deadline())?;
    let is_at_default_limit = cause == Some(StopCause::TimeLimit) && spec.has_default_limit;
    if is_at_default_limit && scenario.end() < DEFAULT_TIME_LIMIT && !simulation.is_at_rest() {
        lock(&reporter).depart(Departure::flaw(Cause::Request, CUT_OFF));
    }
    if let Err(problem) = super::port::check_use(&simulation, spec.engine.port.number) {
        lock(&reporter).depart(Departure::flaw(Cause::Request, problem));
    }
    let tail = match cause {
        Some(StopCause::Violated) => simulation.recorder().borrow().tail(TAIL_ENTRIES),
        _ => Vec::new(),
    };
    // After a signal, the instances may have ended already.
    let stopped = |cause: &StopCause| {
        simulation.live() > 0 || matches!(cause, StopCause::Interrupted | StopCause::OutOfMemory)
    };
    if let Some(cause) = cause.filter(stopped) {
        lock(&reporter).stop(cause, simulation.now());
    }
    let mut stopped = 0;
    simulation.stop_each(|simulation| {
        stopped += 1;
        if stopped % STEPS_PER_CLOCK_READING == 0 {
            lock(&reporter).handle_reports(simulation);
        }
    });
    let mut reporter = lock(&reporter);
    reporter.finish(&mut simulation, |reporter| {
        let first = reporter.run_state().check_results().violations().first();
        first.map_or(String::new(), |first| {
            let chosen = notable_entries(&tail, &first.concerned, PRINTED_ENTRIES);
            let checks = reporter.run_state().checks();
            let is_convergence =
                checks.iter().any(|check| check.name == first.name && check.kind.awaits_convergence());
            let is_strict = (spec.common.faults.is_some() || spec.common.churn.is_some())
                && !spec.engine.rules.excuse_deadlines;
            let hint = if is_convergence && is_strict { DEADLINE_HINT } else { "" };
            repeat_message(spec, first.at, &chosen) + hint
        })
    })?;
    // The recording needs the input files as they were before the results are copied over them.
    if let Some(recording) = recording {
        let violation = reporter.run_state().check_results().violations().first().map(|first| {
            recording::RecordedViolation { name: first.name.clone(), message: first.message.clone() }
        });
        recording.finish(&mut simulation, spec, violation)?;
    }
    if !task.is_repetition {
        let mut files = simulation.result_files();
        if task.results.is_of_experiment {
            let tables: Vec<_> = files.extract_if(.., |file| file.is_appended()).collect();
            appended::keep(tables.iter().map(|table| (&*table.name, table.take_appended())), results)?;
        }
        held_appends::check()?;
        for file in files {
            file.save().map_err(|source| Failure::Write { path: file.name, source })?;
        }
        // A single instance looks like an ordinary script, so its user expects the files in the current folder.
        if spec.instances == 1 && simulation.has_state_in_files() {
            let folder = results.folder().join(FILES).join("1");
            print_status(&format!(
                "the files that the instance both read and wrote are in {}",
                folder.display()
            ));
        }
    }
    if let Some(capture) = capture {
        capture.borrow_mut().finish()?;
    }
    if let Some((page, head)) = page {
        let path = match &task.page {
            Some(PageFile::At(path)) => path.clone(),
            _ => results.folder().join(PAGE_FILE),
        };
        let data = page.data(head, &simulation, simulation.now());
        write_page(&path, &spec.name, &data)?;
        data.print_omissions();
        print_status(&format!("trace viewer: {}", path.display()));
    }
    if task.output.profile {
        profile::write(&take_profile(), results)?;
    }
    // All instances have ended. To free their common Lua state takes long, and the process is about to end too.
    std::mem::forget(simulation);
    let (status, drawn) = (reporter.run_state().status(), draw(results.folder(), &spec.common.plot));
    if let (Some(failure), 0) = (saved_failure, status) {
        failure.explain_pass();
    }
    Ok(ExitCode::from(if status == 0 { drawn } else { status }))
}

/// Returns an observer that passes everything to two.
fn observe_both(mut first: Observer, second: Option<Observer>) -> Observer {
    let Some(mut second) = second else { return first };
    Box::new(move |observation| {
        first(observation);
        second(observation);
    })
}

/// Stops the run after a signal. Native code and the end of thousands of instances may delay that: then the
/// results up to this point are written, and the process exits.
fn listen(reporter: &Arc<Mutex<RunReporter>>) -> Result<Interrupt, Failure> {
    let reporter = reporter.clone();
    let conclude = move || {
        // The lock is taken while the results are written.
        if let Ok(mut reporter) = reporter.try_lock()
            && let Some(written) = reporter.write_partial()
        {
            std::process::exit(written.map_or_else(Failure::print, |()| STATUS_INTERRUPTED).into());
        }
    };
    Interrupt::listen(conclude)
}

/// Starts the instances and runs them. Returns why the run was ended, if it did not end by itself.
fn simulate(
    simulation: &mut Simulation,
    reporter: &Mutex<RunReporter>,
    interrupt: &Interrupt,
    limit: Duration,
) -> Result<Option<StopCause>, Failure> {
    let handle_reports = |simulation: &mut Simulation| {
        let cause = lock(reporter).handle_reports(simulation);
        // Apart from a signal, only the guard of the memory halts the worker.
        let shortage = simulation.worker().is_halted().then_some(StopCause::OutOfMemory);
        if interrupt.is_requested() { Some(StopCause::Interrupted) } else { shortage.or(cause) }
    };
    let mut cause = None;
    let mut forecast = MemoryForecast::new(simulation.unstarted());
    while simulation.unstarted() > 0 && cause.is_none() {
        simulation.start_next();
        cause = handle_reports(simulation);
        forecast.update(simulation.unstarted())?;
    }
    // The instances take most of their memory when their main chunks run.
    let mut forecast = MemoryForecast::new(simulation.live() as u32);
    let mut is_starting = true;
    while cause.is_none() {
        if is_starting {
            let waiting = simulation.worker().unbegun() as u32;
            is_starting = waiting > 0;
            lock(reporter).set_started();
            forecast.update(waiting)?;
        }
        let progress = simulation.steps(limit, STEPS_PER_CLOCK_READING).map_err(Failure::Worker)?;
        cause = handle_reports(simulation);
        match progress {
            Progress::Going if simulation.now() >= limit => cause = cause.or(Some(StopCause::TimeLimit)),
            Progress::Going => {}
            Progress::Ended | Progress::Idle => break,
        }
    }
    Ok(cause)
}

const DEADLINE_HINT: &str = "splay: note: faults and churn give the nodes no extra time to converge, unless you add --excuse-deadlines\n";

/// Formats the last entries before a violation, and the command that repeats it.
fn repeat_message(spec: &SimSpec, stopped: Duration, tail: &[&Entry]) -> String {
    let mut text = String::new();
    if !tail.is_empty() {
        text.push_str("splay: last events:\n");
        for entry in tail {
            text.push_str(&format!("{}\n", format_event(entry)));
        }
    }
    let words = spec.command_line_with(&["--record".to_owned(), format!("{}.rec", spec.name)]);
    text.push_str(&format!(
        "splay: violated at {} with seed {}; to see it again: {}; splay replay {}.rec --until {}\n",
        duration_text(stopped),
        spec.seed(),
        shell_line(&words),
        spec.name,
        duration_text(stopped),
    ));
    text
}
