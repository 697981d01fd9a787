//! Serves the page of a recorded run, which can then ask about every instance at every moment, and branch off other runs.
//!
//! Each answer comes from the run itself, repeated up to that moment. The server listens on loopback alone. It runs code,
//! so its address has a secret, and it refuses requests of other pages. It ends with the last page.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Query, Request, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, HOST, ORIGIN};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use futures_util::stream::unfold;
use serde::{Deserialize, Serialize};
use splay_runtime::host::EvaluationOutcome;
use splay_runtime::program::Program;
use splay_runtime::vm::Instance;
use splay_runtime::worker::StateWatcher;
use splay_simulator::recording::Recorder;
use splay_viewer::{PageData, PageHead, document, look_plan};

use super::evaluate::evaluate;
use super::inspect;
use super::repeat::{StartedRun, repeat_run};
use crate::failure::{Failure, print_status};
use crate::report::options::Options;
use crate::shipped::without_folder;
use crate::sim::options;
use crate::temporary::TemporaryFolder;

/// The server ends when no page has been open for this time: a page that is loaded again is away for a moment.
const CLOSING_TIME: Duration = Duration::from_secs(4);

/// Interval of the signs of life to a page, which show the server that it is gone.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// Name of the temporary file with the faults of a run.
const SCRIPT: &str = "branch.faults";

/// A run that the page shows: the recorded one, or one that branches off.
#[derive(Clone)]
struct ServedRun {
    title: Option<String>,
    options: Options,
    faults: String,
    data: PageData,
}

struct Site {
    program: Arc<Program>,
    /// The recorded run, and its branches.
    runs: Mutex<Vec<ServedRun>>,
    /// Values of the header `Host` that lead here.
    hosts: [String; 2],
    open_pages: AtomicUsize,
    /// One simulation at a time.
    simulating: tokio::sync::Mutex<()>,
}

/// Serves the page until it is closed, or until Ctrl-C.
pub fn serve(options: Options, program: Arc<Program>, data: PageData) -> Result<(), Failure> {
    let faults = options.page_head()?.faults;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    runtime.map_err(Failure::system("start the server"))?.block_on(async {
        let listener = tokio::net::TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).await;
        let listener = listener.map_err(Failure::system("listen on loopback"))?;
        let port = listener.local_addr().map_err(Failure::system("listen on loopback"))?.port();
        let secret = hex::encode(rand::random::<[u8; 16]>());
        let site = Arc::new(Site {
            program,
            runs: Mutex::new(vec![ServedRun { title: None, options, faults, data }]),
            hosts: [format!("127.0.0.1:{port}"), format!("localhost:{port}")],
            open_pages: AtomicUsize::new(0),
            simulating: tokio::sync::Mutex::default(),
        });
        let own = Router::new()
            .route("/", get(page))
            .route("/live", get(live))
            .route("/ask", post(ask))
            .route("/watch", post(watch))
            .route("/branch", post(branch))
            .layer(from_fn_with_state(site.clone(), refuse_strangers))
            .with_state(site.clone());
        let routes = Router::new().nest(&format!("/{secret}/"), own);
        print_status(&format!(
            "http://127.0.0.1:{port}/{secret}/ shows the run, until the page is closed or Ctrl-C"
        ));
        let until_closed = async move {
            tokio::select! {
                _ = tokio::signal::ctrl_c() => {}
                () = all_closed(&site) => {}
            }
        };
        tokio::select! {
            served = async { axum::serve(listener, routes).await } => served.map_err(Failure::system("serve the trace viewer")),
            () = until_closed => Ok(()),
        }
    })
}

/// Waits until pages were open and all of them have been closed.
async fn all_closed(site: &Site) {
    let mut closed_for = None::<Duration>;
    loop {
        tokio::time::sleep(HEARTBEAT / 2).await;
        closed_for = match (site.open_pages.load(Ordering::Relaxed), closed_for) {
            (0, None) => None,
            (0, Some(time)) if time >= CLOSING_TIME => return,
            (0, Some(time)) => Some(time + HEARTBEAT / 2),
            _ => Some(Duration::ZERO),
        };
    }
}

/// Refuses requests that another page sends, or that reach this address under a foreign name.
async fn refuse_strangers(State(site): State<Arc<Site>>, request: Request, next: Next) -> Response {
    let headers = request.headers();
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let knows_host = text(HOST).is_some_and(|host| site.hosts.iter().any(|own| own == host));
    let is_own = match (headers.contains_key(ORIGIN), text(ORIGIN)) {
        (false, _) => true,
        (true, origin) => site.hosts.iter().any(|own| origin == Some(&format!("http://{own}"))),
    };
    if knows_host && is_own { next.run(request).await } else { StatusCode::FORBIDDEN.into_response() }
}

#[derive(Deserialize)]
struct Shown {
    branch: Option<usize>,
}

async fn page(State(site): State<Arc<Site>>, Query(shown): Query<Shown>) -> Html<String> {
    let runs = site.runs.lock().unwrap_or_else(PoisonError::into_inner);
    let mut all = vec![&runs[0].data];
    all.extend(
        shown.branch.filter(|&branch| branch > 0).and_then(|branch| runs.get(branch)).map(|run| &run.data),
    );
    let branches: Vec<_> = runs.iter().filter_map(|run| run.title.as_deref()).collect();
    Html(document::served_page(&runs[0].options.name, &all, &branches))
}

/// Sends a byte each second for as long as the page is open.
async fn live(State(site): State<Arc<Site>>) -> impl IntoResponse {
    struct OpenPage(Arc<Site>);
    impl Drop for OpenPage {
        fn drop(&mut self) {
            self.0.open_pages.fetch_sub(1, Ordering::Relaxed);
        }
    }
    site.open_pages.fetch_add(1, Ordering::Relaxed);
    let beats = unfold(OpenPage(site), |open| async {
        tokio::time::sleep(HEARTBEAT).await;
        Some((Ok::<_, Infallible>(Bytes::from_static(b".")), open))
    });
    ([(CONTENT_TYPE, "text/plain")], Body::from_stream(beats))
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

#[derive(Serialize)]
struct Answer {
    instance: u32,
    text: String,
}

/// An error as text, for the page.
type Refused = (StatusCode, String);

fn refuse(reason: impl ToString) -> Refused {
    let reason = without_folder(reason.to_string());
    // Messages about a fault script begin with its path.
    let script = reason.find(SCRIPT).map_or(0, |at| at + SCRIPT.len() + 1);
    (StatusCode::BAD_REQUEST, reason[script.min(reason.len())..].to_owned())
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
fn with_faults(run: &ServedRun) -> Result<(Options, TemporaryFolder), Failure> {
    let folder = TemporaryFolder::create("faults")?;
    let path = folder.path().join(SCRIPT);
    std::fs::write(&path, &run.faults).map_err(|source| Failure::Write { path: path.clone(), source })?;
    let faults = (!run.faults.is_empty()).then_some(path);
    Ok((Options { faults, ..run.options.clone() }, folder))
}

async fn ask(
    State(site): State<Arc<Site>>,
    Json(question): Json<Question>,
) -> Result<Json<Vec<Answer>>, Refused> {
    let run = site.run(question.branch)?;
    let answer = move |program: &Arc<Program>| {
        let (options, _folder) = with_faults(&run)?;
        let mut started = StartedRun::new(&options, program, Recorder::new())?;
        started.run_to(Duration::from_micros(question.at))?;
        let simulation = &mut started.simulation;
        let instances = question.instances.iter().zip(1..);
        let answer = |(&instance, number)| {
            let code = question.code.trim();
            let text = match code.strip_prefix(':') {
                Some(command) => inspected(simulation, instance, command.trim()),
                None => evaluated(simulation, instance, number, code),
            };
            Answer { instance, text: without_folder(text) }
        };
        Ok(instances.map(answer).collect())
    };
    site.simulate(answer).await.map(Json)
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
    fn read(&mut self, instance: &Instance) -> Vec<u8> {
        instance.value_of(&self.code).into_bytes()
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
async fn watch(
    State(site): State<Arc<Site>>,
    Json(question): Json<Question>,
) -> Result<Json<Vec<(u64, String)>>, Refused> {
    let run = site.run(question.branch)?;
    let Some(&instance) = question.instances.first() else { return Err(refuse("no instance is named")) };
    let watched = move |program: &Arc<Program>| {
        let (options, _folder) = with_faults(&run)?;
        let mut started = StartedRun::new(&options, program, Recorder::new())?;
        let (values, received) = channel();
        let watcher = Box::new(ExpressionWatcher { code: question.code, values });
        let plan = look_plan(&started.simulation, true);
        started.simulation.worker().watch_states(watcher, Some(instance), plan);
        started.run_to(options.time_limit.unwrap_or(Duration::MAX))?;
        started.simulation.stop();
        let mut values = received
            .try_iter()
            .collect::<io::Result<Vec<_>>>()
            .map_err(Failure::system("read the states of instances"))?;
        values.dedup_by(|later, earlier| later.1 == earlier.1);
        Ok(values)
    };
    site.simulate(watched).await.map(Json)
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
async fn branch(State(site): State<Arc<Site>>, Json(change): Json<Change>) -> Result<Json<usize>, Refused> {
    let mut run = site.run(change.branch)?;
    let number = site.runs.lock().unwrap_or_else(PoisonError::into_inner).len();
    if !run.faults.is_empty() && !run.faults.ends_with('\n') {
        run.faults.push('\n');
    }
    run.faults.push_str(change.faults.trim());
    run.faults.push('\n');
    run.title = Some(change.title);
    let made = move |program: &Arc<Program>| {
        let (mut options, _folder) = with_faults(&run)?;
        let file = format!("{}-branch-{number}.faults", options.name);
        // The command names the file that the page offers to save.
        options.command_line = options::words(&Options { faults: Some(file.into()), ..options.clone() });
        let faults = run.faults.clone();
        let head = PageHead { title: run.title.as_deref(), faults, served: true, ..options.page_head()? };
        run.data = repeat_run(&options, &head, program, Recorder::new())?.data;
        run.options = options;
        Ok(run)
    };
    let run = site.simulate(made).await?;
    let mut runs = site.runs.lock().unwrap_or_else(PoisonError::into_inner);
    runs.push(run);
    Ok(Json(runs.len() - 1))
}
