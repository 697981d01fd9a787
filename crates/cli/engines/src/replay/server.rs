//! Serves the page of a recorded run, which can then ask about every instance at every moment, and branch off other runs.
//!
//! Each answer comes from the run itself, repeated up to that moment. [`http`] carries the questions and answers.

mod http;

use std::io;
use std::ops::RangeInclusive;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_common::shipped::without_folder;
use splay_common::temporary::TemporaryFolder;
use splay_runtime::fork::{compute_in_copy, restart_time_limit};
use splay_runtime::host::EvaluationOutcome;
use splay_runtime::program::Program;
use splay_runtime::vm::Instance;
use splay_runtime::worker::{LookPlan, Reading, StateWatcher};
use splay_simulator::message_log::Request;
use splay_simulator::recording::Recorder;
use splay_viewer::{PageData, PageHead, document, look_plan};

use super::evaluate::evaluate;
use super::inspect;
use super::repeat::{StartedRun, repeat_run};
use crate::sim::spec::SimSpec;

/// Name of the temporary file with the faults of a run.
const SCRIPT: &str = "branch.faults";

/// A question to one instance may take this long, as may `:until` at the prompt.
const QUESTION_SECONDS: u32 = 5;

/// Watching one instance is cheap, so a larger run gets as many snapshots as one of this size.
const WATCHED_LIKE: u32 = 1_000;

/// A run that the page shows: the recorded one, or one that branches off.
#[derive(Clone)]
struct ServedRun {
    title: Option<String>,
    spec: SimSpec,
    faults: String,
    data: Arc<PageData>,
}

struct Site {
    program: Arc<Program>,
    /// The recorded run, and its branches.
    runs: Mutex<Vec<ServedRun>>,
    /// The period of `--from` and `--to`, which applies to the branches too.
    period: Option<RangeInclusive<Duration>>,
    /// One simulation at a time.
    simulating: tokio::sync::Mutex<()>,
}

/// Serves the page until it is closed, or until Ctrl-C.
pub fn serve(
    spec: SimSpec,
    program: Arc<Program>,
    data: PageData,
    period: Option<RangeInclusive<Duration>>,
) -> Result<(), Failure> {
    let faults = spec.page_head()?.faults;
    let runs = Mutex::new(vec![ServedRun { title: None, spec, faults, data: Arc::new(data) }]);
    let site = Site { program, runs, period, simulating: tokio::sync::Mutex::default() };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let served = runtime.map_err(Failure::system("start the server"))?.block_on(http::serve(site));
    served.map_err(Failure::system("serve the trace viewer"))
}

fn page(site: &Site, branch: Option<usize>) -> String {
    let runs = site.runs.lock().unwrap_or_else(PoisonError::into_inner);
    let mut all = vec![&*runs[0].data];
    all.extend(branch.filter(|&branch| branch > 0).and_then(|branch| runs.get(branch)).map(|run| &*run.data));
    let branches: Vec<_> = runs.iter().filter_map(|run| run.title.as_deref()).collect();
    document::served_page(&runs[0].spec.name, &all, &branches)
}

#[derive(Deserialize)]
struct Question {
    /// The run: 0 is the recorded one.
    branch: usize,
    /// Virtual time in microseconds.
    #[serde(default)]
    at: u64,
    /// An expression, a chunk, or a command such as `:threads`.
    code: String,
    instances: Vec<u32>,
}

#[derive(Serialize, Deserialize)]
struct Answer {
    instance: u32,
    text: String,
}

/// An error as text, for the page.
type Refused = String;

fn refuse(reason: impl ToString) -> Refused {
    let reason = without_folder(reason.to_string());
    // Messages about a fault script begin with its path.
    let script = reason.find(SCRIPT).map_or(0, |at| at + SCRIPT.len() + 1);
    reason[script.min(reason.len())..].to_owned()
}

impl Site {
    fn run(&self, number: usize) -> Result<ServedRun, Refused> {
        let runs = self.runs.lock().unwrap_or_else(PoisonError::into_inner);
        runs.get(number).cloned().ok_or_else(|| refuse(format!("there is no run {number}")))
    }

    /// Calls a function on an OS thread of its own: a simulation stays on one.
    async fn simulate<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Arc<Program>) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Refused> {
        let _alone = self.simulating.lock().await;
        let program = self.program.clone();
        let done = tokio::task::spawn_blocking(move || work(&program)).await;
        done.map_err(refuse)?.map_err(refuse)
    }
}

/// The options of a run whose faults are in a temporary file.
fn with_faults(run: &ServedRun) -> Result<(SimSpec, TemporaryFolder), Failure> {
    let folder = TemporaryFolder::create("faults")?;
    let path = folder.path().join(SCRIPT);
    std::fs::write(&path, &run.faults).map_err(|source| Failure::Write { path: path.clone(), source })?;
    let faults = (!run.faults.is_empty()).then_some(path);
    let mut spec = run.spec.clone();
    spec.common.faults = faults;
    Ok((spec, folder))
}

async fn ask(site: &Site, question: Question) -> Result<Vec<Answer>, Refused> {
    let run = site.run(question.branch)?;
    let answer = move |program: &Arc<Program>| {
        let (spec, _folder) = with_faults(&run)?;
        let mut started = StartedRun::new(&spec, program, Recorder::new())?;
        started.run_to(Duration::from_micros(question.at))?;
        let simulation = &mut started.simulation;
        let instances = question.instances.iter().zip(1..);
        let answer = |(&instance, number)| {
            restart_time_limit(QUESTION_SECONDS);
            let code = question.code.trim();
            let text = match code.strip_prefix(':') {
                Some(command) => inspected(simulation, instance, command.trim()),
                None => evaluated(simulation, instance, number, code),
            };
            Answer { instance, text: without_folder(text) }
        };
        // Only the end of its process stops every kind of endless loop.
        let answer_all =
            || serde_json::to_vec(&instances.map(answer).collect::<Vec<_>>()).expect("plain data");
        // SAFETY: the simulation belongs to this thread.
        let answers = unsafe { compute_in_copy(QUESTION_SECONDS, answer_all) };
        let answers = answers.map_err(Failure::system("answer the question"))?;
        Ok(serde_json::from_slice(&answers).expect("the copy has written them"))
    };
    site.simulate(answer).await
}

fn inspected(simulation: &mut splay_simulator::Simulation, instance: u32, command: &str) -> String {
    let lines = match command {
        "threads" => inspect::threads(simulation, instance),
        "timers" => inspect::timers(simulation, instance),
        "exposed" => Some(inspect::exposed(simulation, instance)),
        "sockets" => Some(inspect::sockets(simulation, instance)),
        "flight" => Some(inspect::flight(simulation, Some(instance))),
        _ => Some(vec![
            "the trace viewer supports :threads, :timers, :exposed, :sockets and :flight".to_owned(),
        ]),
    };
    lines.map_or("it is down".to_owned(), |lines| lines.join("\n"))
}

fn evaluated(simulation: &mut splay_simulator::Simulation, instance: u32, number: u64, code: &str) -> String {
    let mut lines = Vec::new();
    let print = |_, line: Vec<u8>| lines.push(String::from_utf8_lossy(&line).into_owned());
    match evaluate(simulation, instance, number, code, print) {
        EvaluationOutcome::Values(values) => lines.extend(values),
        EvaluationOutcome::Error(error) => lines.push(error),
        EvaluationOutcome::Cancelled | EvaluationOutcome::Ended => lines.push("it is down".to_owned()),
    }
    lines.join("\n")
}

struct ExpressionWatcher {
    code: String,
    values: Sender<io::Result<(u64, String)>>,
}

// The receiver of the values outlives the run.
impl StateWatcher for ExpressionWatcher {
    fn read(&mut self, _: u32, instance: &Instance) -> Reading {
        let state = instance.value_of(&self.code).into_bytes();
        Reading { source_bytes: state.len(), state }
    }

    fn receive(&mut self, at: Duration, _: u32, value: &[u8]) {
        let _ = self
            .values
            .send(Ok((at.as_micros() as u64, without_folder(String::from_utf8_lossy(value).into()))));
    }

    fn fail(&mut self, error: io::Error) {
        let _ = self.values.send(Err(error));
    }
}

/// Returns the values of an expression over the whole run: the time of each change in microseconds, and the value.
async fn watch(site: &Site, question: Question) -> Result<Vec<(u64, String)>, Refused> {
    let run = site.run(question.branch)?;
    let Some(&instance) = question.instances.first() else { return Err(refuse("no instance is named")) };
    let watched = move |program: &Arc<Program>| {
        let (spec, _folder) = with_faults(&run)?;
        let mut started = StartedRun::new(&spec, program, Recorder::new())?;
        let (values, received) = channel();
        let watcher = Box::new(ExpressionWatcher { code: question.code, values });
        let plan = LookPlan {
            seconds: QUESTION_SECONDS,
            ..look_plan(started.simulation.instances().min(WATCHED_LIKE), true)
        };
        started.simulation.worker().watch_states(watcher, Some(instance), plan);
        started.run_to(spec.common.deadline())?;
        started.simulation.stop();
        let mut values = received
            .try_iter()
            .collect::<io::Result<Vec<_>>>()
            .map_err(Failure::system("read the states of instances"))?;
        values.dedup_by(|later, earlier| later.1 == earlier.1);
        Ok(values)
    };
    site.simulate(watched).await
}

#[derive(Deserialize)]
struct Lack {
    branch: usize,
    request: Request,
}

/// Returns messages that a page lacks, as JSON. They come from the log of the run, so nothing is simulated.
async fn messages(site: &Site, lack: Lack) -> Result<String, Refused> {
    let chains = site.run(lack.branch)?.data.messages.clone();
    let find = move || serde_json::to_string(&chains.response(&lack.request)).expect("plain data");
    Ok(without_folder(tokio::task::spawn_blocking(find).await.map_err(refuse)?))
}

#[derive(Deserialize)]
struct Change {
    /// The run from which the new one branches off.
    branch: usize,
    /// Lines of a fault script.
    faults: String,
    title: String,
}

/// Makes a run with more faults. Returns its number.
async fn branch(site: &Site, change: Change) -> Result<usize, Refused> {
    let mut run = site.run(change.branch)?;
    let number = site.runs.lock().unwrap_or_else(PoisonError::into_inner).len();
    if !run.faults.is_empty() && !run.faults.ends_with('\n') {
        run.faults.push('\n');
    }
    run.faults.push_str(change.faults.trim());
    run.faults.push('\n');
    run.title = Some(change.title);
    let period = site.period.clone();
    let made = move |program: &Arc<Program>| {
        let (spec, _folder) = with_faults(&run)?;
        // The command names the file that the page offers to save.
        let mut offered = spec.clone();
        offered.common.faults = Some(format!("{}-branch-{number}.faults", spec.name).into());
        let faults = run.faults.clone();
        let head =
            PageHead { title: run.title.as_deref(), faults, served: true, period, ..offered.page_head()? };
        run.data = Arc::new(repeat_run(&spec, &head, program, Recorder::new())?.data);
        run.spec = spec;
        Ok(run)
    };
    let run = site.simulate(made).await?;
    let mut runs = site.runs.lock().unwrap_or_else(PoisonError::into_inner);
    runs.push(run);
    Ok(runs.len() - 1)
}
