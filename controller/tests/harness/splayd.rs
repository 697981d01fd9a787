//! A simulated splayd in a task.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_bytes::ByteBuf;
use splay_controller::clock::now_us;
use splay_protocol::log_lines::{LineKind, LogRecord, push_line};
use splay_protocol::session::*;
use tokio::sync::mpsc;

pub use super::identity::{Identity, receive, send_message};

/// Behaviour of all instances of a simulated splayd.
#[derive(Debug, Clone)]
pub struct InstanceBehaviour {
    /// Running time; `None`: until they are stopped.
    pub run: Option<Duration>,
    /// Number of lines that each instance writes.
    pub lines: u32,
    /// Size of the result that each instance leaves; 0: no result.
    pub result_bytes: usize,
}

impl InstanceBehaviour {
    pub fn of(run: Duration) -> InstanceBehaviour {
        InstanceBehaviour { run: Some(run), lines: 3, result_bytes: 0 }
    }

    pub fn forever() -> InstanceBehaviour {
        InstanceBehaviour { run: None, lines: 0, result_bytes: 0 }
    }
}

/// State that a real splayd keeps on disk.
#[derive(Default)]
pub struct SplaydMemory {
    pub enrolled: bool,
    pub sequence: u64,
    pub spool: Vec<Report>,
    pub jobs: BTreeMap<String, Hosted>,
    pub files: BTreeSet<String>,
    /// Names of the orders that it received, for tests to count.
    pub orders: Vec<&'static str>,
    /// Instances that were started, to prove that none starts twice.
    pub started: Vec<(String, u32)>,
    pub refused: Option<Refused>,
    pub incarnation: u32,
    /// True if it does not answer deploy orders.
    pub silent: bool,
    /// True if it never loads a job.
    pub never_loads: bool,
}

pub struct Hosted {
    pub order: JobOrder,
    pub phase: Phase,
    pub positions: Vec<(u32, u32)>,
    pub nodes: Vec<splay_model::Node>,
    /// Lists of live nodes that it received.
    pub live: Vec<LiveNodes>,
    pub running: BTreeSet<u32>,
    pub waiting: BTreeSet<String>,
    pub last_step: u64,
}

#[derive(Clone)]
pub struct FakeSplayd {
    pub memory: Arc<Mutex<SplaydMemory>>,
    life: InstanceBehaviour,
    wake: mpsc::UnboundedSender<RunnerEvent>,
    task: Arc<tokio::task::JoinHandle<()>>,
}

enum RunnerEvent {
    Start(String, u32, u64, u64),
    End(String, u32, Ending, u64, u64),
    /// Closes the connection and reconnects after this time.
    Cut(Duration),
}

impl Drop for FakeSplayd {
    fn drop(&mut self) {
        if Arc::strong_count(&self.task) == 1 {
            self.task.abort();
        }
    }
}

impl FakeSplayd {
    pub fn start(name: &str, seats: u32, join: &str, life: InstanceBehaviour) -> FakeSplayd {
        let identity = Identity::new(name, seats, join);
        let memory = Arc::new(Mutex::new(SplaydMemory::default()));
        let (wake, woken) = mpsc::unbounded_channel();
        let runner = Runner { identity, memory: memory.clone(), life: life.clone(), wake: wake.clone() };
        let task = Arc::new(tokio::spawn(runner.run(woken)));
        FakeSplayd { memory, life, wake, task }
    }

    /// Breaks the connection.
    pub fn cut(&self, away: Duration) {
        // A killed splayd has no connection.
        let _ = self.wake.send(RunnerEvent::Cut(away));
    }

    /// Restarts the process: its instances are lost.
    pub fn crash(&self, away: Duration) {
        let mut memory = self.memory.lock().unwrap();
        memory.jobs.clear();
        memory.incarnation += 1;
        drop(memory);
        self.cut(away);
    }

    /// Stops it permanently.
    pub fn kill(&self) {
        self.task.abort();
    }
}

struct Runner {
    identity: Identity,
    memory: Arc<Mutex<SplaydMemory>>,
    life: InstanceBehaviour,
    wake: mpsc::UnboundedSender<RunnerEvent>,
}

impl Runner {
    async fn run(self, mut woken: mpsc::UnboundedReceiver<RunnerEvent>) {
        loop {
            let away = self.session(&mut woken).await.unwrap_or(Duration::from_millis(100));
            if self
                .memory
                .lock()
                .unwrap()
                .refused
                .as_ref()
                .is_some_and(|refused| refused.code != RefusedCode::Busy)
            {
                return;
            }
            tokio::time::sleep(away).await;
        }
    }

    /// Runs one session. Returns the time until the next one.
    async fn session(&self, woken: &mut mpsc::UnboundedReceiver<RunnerEvent>) -> Option<Duration> {
        let (mut socket, nonce) = self.identity.dial().await?;
        let (hello, enrolled) = {
            let memory = self.memory.lock().unwrap();
            let hosted = |(job, hosted): (&String, &Hosted)| HostedJob {
                job: job.clone(),
                phase: hosted.phase,
                last_step: hosted.last_step,
            };
            let jobs = memory.jobs.iter().map(hosted).collect();
            (self.identity.hello(&nonce, jobs, &memory.incarnation.to_string()), memory.enrolled)
        };
        let first = if enrolled { ToController::Hello(hello) } else { self.identity.enrol(hello) };
        send_message(&mut socket, &first).await?;
        match receive(&mut socket).await? {
            ToSplayd::Welcome(welcome) => {
                let pending = {
                    let mut memory = self.memory.lock().unwrap();
                    memory.enrolled = true;
                    memory.spool.retain(|report| report.sequence > welcome.acknowledged);
                    memory.spool.clone()
                };
                for report in pending {
                    send_message(&mut socket, &ToController::Report(report)).await?;
                }
            }
            ToSplayd::Refused(refused) => {
                self.memory.lock().unwrap().refused = Some(refused);
                return None;
            }
            other => panic!("{other:?}"),
        }
        let status = Status { free_memory_bytes: 1 << 30, memory_bytes: 2 << 30, ..Status::default() };
        send_message(&mut socket, &ToController::Status(status)).await?;
        loop {
            let mut answers = Vec::new();
            tokio::select! {
                message = receive(&mut socket) => self.handle_order(message?, &mut answers),
                inner = woken.recv() => match inner? {
                    RunnerEvent::Cut(away) => return Some(away),
                    RunnerEvent::Start(job, position, planned, step) => self.begin(&job, position, planned, step, &mut answers),
                    RunnerEvent::End(job, position, ending, planned, step) => {
                        self.end(&job, position, ending, planned, step, &mut answers);
                    }
                }
            }
            for answer in answers {
                send_message(&mut socket, &answer).await?;
            }
        }
    }

    fn report(&self, memory: &mut SplaydMemory, event: Event, answers: &mut Vec<ToController>) {
        memory.sequence += 1;
        let report = Report { sequence: memory.sequence, at_us: now_us(), event };
        memory.spool.push(report.clone());
        answers.push(ToController::Report(report));
    }

    fn later(&self, at_us: u64, inner: RunnerEvent) {
        let wake = self.wake.clone();
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_micros(at_us.saturating_sub(now_us()))).await;
            let _ = wake.send(inner);
        });
    }

    fn handle_order(&self, message: ToSplayd, answers: &mut Vec<ToController>) {
        let memory = &mut *self.memory.lock().unwrap();
        match message {
            ToSplayd::Ack(ack) => memory.spool.retain(|report| report.sequence > ack.sequence),
            ToSplayd::Deploy(order) => {
                memory.orders.push("deploy");
                if memory.silent {
                    return;
                }
                let job = order.job.clone();
                let missing: BTreeSet<String> = order
                    .files
                    .iter()
                    .map(|file| file.sha256.clone())
                    .filter(|digest| !memory.files.contains(digest))
                    .collect();
                let hosted = memory.jobs.entry(job.clone()).or_insert(Hosted {
                    order: order.clone(),
                    phase: Phase::Deployed,
                    positions: vec![],
                    nodes: vec![],
                    live: vec![],
                    running: BTreeSet::new(),
                    waiting: BTreeSet::new(),
                    last_step: 0,
                });
                hosted.order = order;
                hosted.waiting = missing.clone();
                if missing.is_empty() {
                    self.deployed(memory, &job, answers)
                } else {
                    answers.push(ToController::NeedFiles(NeedFiles {
                        job,
                        sha256: missing.into_iter().collect(),
                    }))
                }
            }
            ToSplayd::File(part) => {
                // Files of tests have one part.
                memory.files.insert(part.sha256.clone());
                let ready: Vec<String> = memory
                    .jobs
                    .iter_mut()
                    .filter_map(|(job, hosted)| {
                        (hosted.waiting.remove(&part.sha256) && hosted.waiting.is_empty())
                            .then(|| job.clone())
                    })
                    .collect();
                ready.iter().for_each(|job| self.deployed(memory, job, answers));
            }
            ToSplayd::Nodes(nodes) => {
                memory.orders.push("nodes");
                if let Some(hosted) = memory.jobs.get_mut(&nodes.job) {
                    let news = hosted.nodes != nodes.nodes || hosted.positions != nodes.positions;
                    (hosted.nodes, hosted.positions) = (nodes.nodes, nodes.positions);
                    // Before the start, a changed node list causes a reload.
                    if hosted.phase < Phase::Listed || (news && hosted.phase < Phase::Running) {
                        hosted.phase = Phase::Listed;
                    }
                }
            }
            ToSplayd::Live(live) => {
                if let Some(hosted) = memory.jobs.get_mut(&live.job) {
                    hosted.live.push(live);
                }
            }
            ToSplayd::Load(JobRef { job }) => {
                if memory.never_loads {
                    return;
                }
                memory.orders.push("load");
                if let Some(hosted) = memory.jobs.get_mut(&job).filter(|hosted| hosted.phase < Phase::Loaded)
                {
                    hosted.phase = Phase::Loaded;
                    self.report(memory, Event::Ready(JobReady { job }), answers);
                }
            }
            ToSplayd::Start(order) => {
                memory.orders.push("start");
                let Some(hosted) =
                    memory.jobs.get_mut(&order.job).filter(|hosted| hosted.phase < Phase::Running)
                else {
                    return;
                };
                hosted.phase = Phase::Running;
                for (_, position) in hosted.positions.clone() {
                    if order.positions.is_empty() || order.positions.contains(&position) {
                        self.later(
                            order.at_us,
                            RunnerEvent::Start(order.job.clone(), position, order.at_us, 0),
                        );
                    }
                }
            }
            ToSplayd::Agenda(agenda) => {
                memory.orders.push("agenda");
                let Some(hosted) = memory.jobs.get_mut(&agenda.job) else { return };
                for step in
                    agenda.steps.into_iter().filter(|step| step.number > hosted.last_step).collect::<Vec<_>>()
                {
                    hosted.last_step = step.number;
                    let (job, position, at) = (agenda.job.clone(), step.position, step.at_us);
                    let inner = match step.action {
                        Action::Start => RunnerEvent::Start(job, position, at, step.number),
                        _ => RunnerEvent::End(job, position, Ending::Churn, at, step.number),
                    };
                    self.later(at, inner);
                }
            }
            ToSplayd::Stop(order) => {
                memory.orders.push("stop");
                let Some(hosted) =
                    memory.jobs.get_mut(&order.job).filter(|hosted| hosted.phase < Phase::Ended)
                else {
                    return;
                };
                hosted.phase = Phase::Ended;
                for position in std::mem::take(&mut hosted.running) {
                    let ended = ended(&order.job, position, Ending::Stopped, 0, 0);
                    self.report(memory, Event::Ended(ended), answers);
                }
                self.report(memory, Event::Done(JobReady { job: order.job }), answers);
            }
            ToSplayd::Forget(JobRef { job }) => {
                memory.orders.push("forget");
                memory.jobs.remove(&job);
            }
            ToSplayd::Look(JobRef { job }) => {
                let Some(hosted) = memory.jobs.get(&job) else { return };
                let views = hosted.running.iter().map(|&position| view_of(position)).collect();
                self.report(memory, Event::Views(Views { job, views }), answers);
            }
            ToSplayd::MoveSeats(order) => {
                let port = || rand::random_range(22000..32000);
                let moved = order.seats.iter().map(|old| SeatPorts { seat: old.seat, port: port() });
                self.report(
                    memory,
                    Event::Deployed(Deployed { job: order.job, seats: moved.collect() }),
                    answers,
                );
            }
            ToSplayd::Refused(refused) => memory.refused = Some(refused),
            ToSplayd::Settings(_)
            | ToSplayd::ProbeReply(_)
            | ToSplayd::Challenge(_)
            | ToSplayd::Links(_)
            | ToSplayd::Notice(_)
            | ToSplayd::NoRoom(_)
            | ToSplayd::Welcome(_) => {}
        }
    }

    fn deployed(&self, memory: &mut SplaydMemory, job: &str, answers: &mut Vec<ToController>) {
        let port = |seat: &Seat| SeatPorts { seat: seat.seat, port: 22000 + seat.seat as u16 };
        let seats = memory.jobs[job].order.seats.iter().map(port).collect();
        self.report(memory, Event::Deployed(Deployed { job: job.to_owned(), seats }), answers);
    }

    fn begin(&self, job: &str, position: u32, planned_us: u64, step: u64, answers: &mut Vec<ToController>) {
        let memory = &mut *self.memory.lock().unwrap();
        let Some(hosted) = memory.jobs.get_mut(job).filter(|hosted| hosted.phase < Phase::Ended) else {
            return;
        };
        hosted.running.insert(position);
        memory.started.push((job.to_owned(), position));
        let job = job.to_owned();
        self.report(
            memory,
            Event::Started(InstanceStarted { job: job.clone(), position, planned_us, step }),
            answers,
        );
        if let Some(run) = self.life.run {
            self.later(
                now_us() + run.as_micros() as u64,
                RunnerEvent::End(job, position, Ending::Finished, 0, 0),
            );
        }
    }

    fn end(
        &self,
        job: &str,
        position: u32,
        ending: Ending,
        planned_us: u64,
        step: u64,
        answers: &mut Vec<ToController>,
    ) {
        let memory = &mut *self.memory.lock().unwrap();
        let Some(hosted) = memory.jobs.get_mut(job) else { return };
        if !hosted.running.remove(&position) {
            return;
        }
        let last = hosted.running.is_empty() && hosted.order.churn == 0;
        if last {
            hosted.phase = Phase::Ended;
        }
        if self.life.lines > 0 {
            self.report(memory, Event::Logs(batch(job, position, self.life.lines)), answers);
        }
        if self.life.result_bytes > 0 {
            self.results(memory, job, position, answers);
        }
        self.report(memory, Event::Ended(ended(job, position, ending, step, planned_us)), answers);
        if last {
            let row =
                |seconds| CounterRow { seconds, live: 1, messages: 10, cpu_us: 500, ..Default::default() };
            let counters = Counters { job: job.to_owned(), rows: vec![row(1), row(2), row(1 << 30)] };
            self.report(memory, Event::Counters(counters), answers);
            self.report(memory, Event::Done(JobReady { job: job.to_owned() }), answers);
        }
    }

    fn results(&self, memory: &mut SplaydMemory, job: &str, position: u32, answers: &mut Vec<ToController>) {
        let data = vec![b'a' + (position % 26) as u8; self.life.result_bytes];
        for (index, piece) in data.chunks(1000).enumerate() {
            let part = ResultPart {
                job: job.to_owned(),
                position,
                path: "out/data.csv".to_owned(),
                offset: index as u64 * 1000,
                survived: 0,
                total_bytes: data.len() as u64,
                data: ByteBuf::from(piece),
            };
            self.report(memory, Event::Result(part), answers);
        }
    }
}

/// A position on a ring of a hundred, and a link.
fn view_of(position: u32) -> InstanceView {
    let link = serde_json::json!({ "to": { "ip": "127.0.0.1", "port": 22001 } });
    let view = serde_json::json!({ "id": position, "size": 100.0, "links": [link] });
    InstanceView { position, at_us: now_us(), view: ByteBuf::from(view.to_string()) }
}

pub fn batch(job: &str, position: u32, count: u32) -> LogBatch {
    let mut block = Vec::new();
    let now = now_us();
    for number in 1..=count {
        let text = format!("line {number} of {position}");
        let kind = if number == 2 { LineKind::Warning } else { LineKind::Out };
        push_line(
            &mut block,
            LogRecord { at_us: now + u64::from(number), position, number, kind, text: text.as_bytes() },
        );
    }
    let data = zstd::bulk::compress(&block, 1).unwrap();
    LogBatch {
        job: job.to_owned(),
        lines: count,
        first_us: now + 1,
        last_us: now + u64::from(count),
        data: ByteBuf::from(data),
    }
}

fn ended(job: &str, position: u32, ending: Ending, step: u64, planned_us: u64) -> InstanceEnded {
    let usage = UsageTotals { cpu_us: 5, ..UsageTotals::default() };
    InstanceEnded {
        job: job.to_owned(),
        position,
        ending,
        detail: String::new(),
        usage,
        messages: [].into(),
        step,
        planned_us,
        acted_us: 0,
        own_end: None,
    }
}
