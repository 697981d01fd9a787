//! The task that owns the state. It applies events from sessions and users, stores the changes in
//! one transaction, and only then sends messages. It never waits for a session: if a session's
//! queue is full, the session is closed.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use splay_protocol::api::JobEvent;
use splay_protocol::session::{LogBatch, Refused, RefusedCode, Settings, ToSplayd, Welcome};
use tokio::sync::{broadcast, mpsc, oneshot, watch};

use crate::clock::now_us;
use crate::disk::DiskWatch;
use crate::result_files::{ResultStorage, store_result_part};
use crate::state::{Action, Event, Micros, Rejected, SharedNodeList, State};
use crate::store::{Commit, Store, StoreError};

/// Message in the queue of a session.
#[derive(Debug)]
pub enum SessionMessage {
    /// A message that is encoded when it is sent.
    Message(Box<ToSplayd>),
    /// Node list of a job. It is encoded when it is sent, so that a long list is in memory only
    /// once.
    Nodes(Arc<SharedNodeList>, Vec<(u32, u32)>),
    /// A message that several splayds share.
    Encoded(Arc<[u8]>),
    /// Digests of files to send.
    Files(Vec<String>),
    /// Asks whether the splayd is still there. Its answer completes the channel.
    Ask(oneshot::Sender<()>),
    /// Last message of the session.
    Close(RefusedCode, String),
}

/// Queue length of a session. A splayd that does not read for this long is disconnected. When many splayds restart
/// at once, each gets a message for each start and end of the others' instances.
pub const SESSION_QUEUE: usize = 1 << 16;

/// Most events in one transaction.
const MAX_BATCH_EVENTS: usize = 2000;

/// Message to subscribers.
#[derive(Debug, Clone)]
pub enum JobFeed {
    /// An event of a job.
    Event(Arc<str>, JobEvent),
    /// Log lines: job, arrival, compressed block.
    Logs(Arc<str>, u64, Arc<[u8]>),
}

type StateQuery = Box<dyn FnOnce(&State) + Send>;
type ApplyReply = oneshot::Sender<Result<(), Rejected>>;

enum HubInput {
    Event(Box<Event>, Option<ApplyReply>),
    Query(StateQuery),
    Open {
        event: Box<Event>,
        splayd: String,
        queue: mpsc::Sender<SessionMessage>,
        answer: oneshot::Sender<Result<u64, Rejected>>,
    },
    Closed(String, u64),
    Settings(Settings),
    Session(String, oneshot::Sender<Option<OpenSession>>),
}

/// The open session of a splayd.
#[derive(Debug, Clone)]
pub struct OpenSession {
    number: u64,
    pub queue: mpsc::Sender<SessionMessage>,
    /// Process of the splayd.
    pub incarnation: String,
    /// Address from which it has connected.
    pub peer: String,
}

/// Sends requests to the task. Cheap to clone.
#[derive(Clone)]
pub struct Hub {
    inputs: mpsc::Sender<HubInput>,
    feed: broadcast::Sender<JobFeed>,
}

/// The task has ended, because the controller stops.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the controller is stopping")]
pub struct HubStopped;

/// State of the task.
struct HubTask {
    state: State,
    store: Store,
    sessions: HashMap<String, OpenSession>,
    next_session: u64,
    settings: Settings,
    results: ResultStorage,
    disks: DiskWatch,
    feed: broadcast::Sender<JobFeed>,
    /// Number of the last block of log lines, in the order in which they are stored.
    last_arrival: u64,
    /// Jobs that splayds have reported about and that do not exist.
    unknown_jobs: HashSet<String>,
    stop: watch::Receiver<bool>,
}

/// Pause between two attempts to store a change on a full disk.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(1);

/// When the set reaches this size, it is emptied.
const MAX_UNKNOWN_JOBS: usize = 1000;

impl Hub {
    /// Starts the task. It ends when `stop` is true, or with an error of the store.
    pub fn start(
        state: State,
        store: Store,
        settings: Settings,
        results: ResultStorage,
        disks: DiskWatch,
        stop: watch::Receiver<bool>,
    ) -> (Hub, tokio::task::JoinHandle<Result<(), StoreError>>) {
        let (inputs, received) = mpsc::channel(1024);
        let (feed, _) = broadcast::channel(4096);
        let sessions = HashMap::new();
        let task_state = HubTask {
            state,
            store,
            sessions,
            next_session: 0,
            settings,
            results,
            disks,
            feed: feed.clone(),
            last_arrival: 0,
            unknown_jobs: HashSet::new(),
            stop,
        };
        let task = tokio::spawn(task_state.run(received));
        (Hub { inputs, feed }, task)
    }

    /// Applies an event and waits until its effects are stored.
    pub async fn apply(&self, event: Event) -> Result<Result<(), Rejected>, HubStopped> {
        let (answer, answered) = oneshot::channel();
        self.inputs.send(HubInput::Event(Box::new(event), Some(answer))).await.map_err(|_| HubStopped)?;
        answered.await.map_err(|_| HubStopped)
    }

    /// Sends an event without waiting. `answer` receives the result.
    pub async fn send_event(&self, event: Event, answer: Option<ApplyReply>) -> Result<(), HubStopped> {
        self.inputs.send(HubInput::Event(Box::new(event), answer)).await.map_err(|_| HubStopped)
    }

    /// Calls `look` with the current state.
    pub async fn query<T: Send + 'static>(
        &self,
        look: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<T, HubStopped> {
        let (answer, answered) = oneshot::channel();
        let query: StateQuery = Box::new(move |state| {
            let _ = answer.send(look(state));
        });
        self.inputs.send(HubInput::Query(query)).await.map_err(|_| HubStopped)?;
        answered.await.map_err(|_| HubStopped)
    }

    /// Opens the session of an authenticated splayd. Returns the session's number. The first
    /// message in the queue is `Welcome`.
    pub async fn open_session(
        &self,
        splayd: String,
        event: Event,
        queue: mpsc::Sender<SessionMessage>,
    ) -> Result<Result<u64, Rejected>, HubStopped> {
        let (answer, answered) = oneshot::channel();
        let open = HubInput::Open { event: Box::new(event), splayd, queue, answer };
        self.inputs.send(open).await.map_err(|_| HubStopped)?;
        answered.await.map_err(|_| HubStopped)
    }

    /// Returns the open session of a splayd, if it has one.
    pub async fn session(&self, splayd: String) -> Result<Option<OpenSession>, HubStopped> {
        let (answer, answered) = oneshot::channel();
        self.inputs.send(HubInput::Session(splayd, answer)).await.map_err(|_| HubStopped)?;
        answered.await.map_err(|_| HubStopped)
    }

    /// Reports the end of a session.
    pub async fn session_closed(&self, splayd: String, number: u64) {
        let _ = self.inputs.send(HubInput::Closed(splayd, number)).await;
    }

    /// Sends new settings to all splayds.
    pub async fn set_settings(&self, settings: Settings) -> Result<(), HubStopped> {
        self.inputs.send(HubInput::Settings(settings)).await.map_err(|_| HubStopped)
    }

    /// Subscribes to events and log lines.
    pub fn subscribe(&self) -> broadcast::Receiver<JobFeed> {
        self.feed.subscribe()
    }
}

impl HubTask {
    async fn run(mut self, mut inputs: mpsc::Receiver<HubInput>) -> Result<(), StoreError> {
        let mut stop = self.stop.clone();
        self.last_arrival = self.store.last_arrival().await?;
        loop {
            let wait =
                self.state.next_deadline().map(|at| Duration::from_micros(at.saturating_sub(now_us())));
            let tick = async {
                match wait {
                    Some(wait) => tokio::time::sleep(wait).await,
                    None => std::future::pending().await,
                }
            };
            let mut answers = Vec::new();
            let first = tokio::select! {
                biased;
                _ = async { stop.wait_for(|stop| *stop).await.is_ok() } => break,
                () = tokio::time::sleep_until(self.disks.next_look()) => {
                    Some(HubInput::Event(Box::new(Event::DiskRoom(self.disks.look(&self.store).await)), None))
                }
                input = inputs.recv() => match input {
                    Some(input) => Some(input),
                    None => break,
                },
                () = tick => None,
            };
            if let Some(input) = first {
                self.handle_input(input, &mut answers).await?;
            }
            for _ in 1..MAX_BATCH_EVENTS {
                match inputs.try_recv() {
                    Ok(input) => self.handle_input(input, &mut answers).await?,
                    Err(_) => break,
                }
            }
            let _ = self.state.apply(now_us(), Event::Tick);
            self.store_and_act().await?;
            for (answer, result) in answers {
                let _ = answer.send(result);
            }
        }
        for session in self.sessions.values() {
            let _ = session
                .queue
                .try_send(SessionMessage::Close(RefusedCode::Busy, "the controller is stopping".into()));
        }
        Ok(())
    }

    async fn handle_input(
        &mut self,
        input: HubInput,
        answers: &mut Vec<(ApplyReply, Result<(), Rejected>)>,
    ) -> Result<(), StoreError> {
        let now = now_us();
        match input {
            HubInput::Event(event, answer) => {
                self.load_ended_job(now, &event).await?;
                let result = self.state.apply(now, *event);
                if let Some(answer) = answer {
                    answers.push((answer, result));
                }
            }
            HubInput::Query(query) => query(&self.state),
            HubInput::Open { event, splayd, queue, answer } => {
                self.next_session += 1;
                let number = self.next_session;
                let (incarnation, peer) = match &*event {
                    Event::Connected { incarnation, peer, .. } => (incarnation.clone(), peer.clone()),
                    _ => Default::default(),
                };
                let opened = OpenSession { number, queue, incarnation, peer };
                let old = self.sessions.insert(splayd.clone(), opened);
                if let Some(old) = old {
                    let reason = "another session of this splayd was opened".to_owned();
                    let _ = old.queue.try_send(SessionMessage::Close(RefusedCode::Replaced, reason));
                }
                // The welcome must be the first message, before messages that the event causes.
                let before = self.state.splayds().get(&splayd).map_or(0, |splayd| splayd.sequence);
                let welcome = Welcome {
                    splayd: splayd.clone(),
                    acknowledged: before,
                    time_us: now,
                    settings: self.settings.clone(),
                    counters: 1,
                    views: 1,
                };
                self.send(&splayd, SessionMessage::Message(Box::new(ToSplayd::Welcome(welcome))));
                let result = self.state.apply(now, *event);
                if result.is_err() {
                    self.sessions.remove(&splayd);
                }
                let _ = answer.send(result.map(|()| number));
            }
            HubInput::Closed(splayd, number) => {
                if self.sessions.get(&splayd).is_some_and(|session| session.number == number) {
                    self.sessions.remove(&splayd);
                    let _ = self.state.apply(now, Event::Disconnected(splayd));
                }
            }
            HubInput::Session(splayd, answer) => {
                let _ = answer.send(self.sessions.get(&splayd).cloned());
            }
            HubInput::Settings(settings) => {
                self.settings = settings;
                let all: Vec<String> = self.sessions.keys().cloned().collect();
                for splayd in all {
                    self.send(
                        &splayd,
                        SessionMessage::Message(Box::new(ToSplayd::Settings(self.settings.clone()))),
                    );
                }
            }
        }
        Ok(())
    }

    /// Loads an ended job from the store if an event refers to it.
    async fn load_ended_job(&mut self, now: Micros, event: &Event) -> Result<(), StoreError> {
        let id = match event {
            Event::Report(_, report) => report.job(),
            Event::Remove { job, .. } | Event::RemoveLogs(job) => job,
            _ => return Ok(()),
        };
        if self.state.jobs().contains_key(id) || self.unknown_jobs.contains(id) {
            return Ok(());
        }
        match self.store.job(id).await? {
            Some(job) => self.state.restore_job(now, job),
            None => {
                if self.unknown_jobs.len() >= MAX_UNKNOWN_JOBS {
                    self.unknown_jobs.clear();
                }
                self.unknown_jobs.insert(id.to_owned());
            }
        }
        Ok(())
    }

    /// Stores the changes, then executes the actions.
    async fn store_and_act(&mut self) -> Result<(), StoreError> {
        let mut commit = Commit::default();
        let actions = self.prepare_actions(&mut commit).await?;
        commit.changes = self.state.take_changes();
        let mut arrival = self.last_arrival;
        for action in &actions {
            match action {
                Action::Event(job, event) => commit.events.push((job.clone(), event.clone())),
                Action::Logs(splayd, sequence, batch) => {
                    self.last_arrival += 1;
                    commit.logs.push((splayd.clone(), *sequence, self.last_arrival, batch.clone()))
                }
                Action::Counters(job, rows) => commit.counters.push((job.clone(), rows.clone())),
                Action::Views(job, views) => commit.views.push((job.clone(), views.clone())),
                Action::Finished(job) => {
                    commit.finished.retain(|known| known.summary.id != job.summary.id);
                    commit.finished.push((**job).clone());
                }
                Action::RemoveJobData(job) => commit.removed.push(job.clone()),
                Action::RemoveLogs(job) => commit.removed_logs.push(job.clone()),
                Action::Availability(splayd, at, state) => {
                    commit.availability.retain(|known| (&known.0, known.1) != (splayd, *at));
                    commit.availability.push((splayd.clone(), *at, *state));
                }
                _ => {}
            }
        }
        if !commit.is_empty() {
            self.commit(&commit).await?;
        }
        let mut acknowledged: HashMap<String, u64> = HashMap::new();
        for action in actions {
            match action {
                Action::Send(splayd, message) => self.send(&splayd, SessionMessage::Message(message)),
                Action::SendNodes(splayd, head, positions) => {
                    self.send(&splayd, SessionMessage::Nodes(head, positions))
                }
                Action::SendEncoded(splayd, bytes) => self.send(&splayd, SessionMessage::Encoded(bytes)),
                Action::SendFiles(splayd, digests) => self.send(&splayd, SessionMessage::Files(digests)),
                Action::Close(splayd, code, reason) => {
                    self.send(&splayd, SessionMessage::Close(code, reason))
                }
                Action::Ack(splayd, sequence) => drop(acknowledged.insert(splayd, sequence)),
                Action::Event(job, event) => drop(self.feed.send(JobFeed::Event(job.into(), event))),
                Action::Logs(_, _, LogBatch { job, data, .. }) => {
                    arrival += 1;
                    if self.feed.receiver_count() > 0 {
                        let data = data.into_vec().into();
                        let _ = self.feed.send(JobFeed::Logs(job.into(), arrival, data));
                    }
                }
                Action::Result(_)
                | Action::Counters(..)
                | Action::Views(..)
                | Action::Finished(_)
                | Action::MakeLogRoom(_)
                | Action::RemoveLogs(_)
                | Action::Availability(..) => {}
                Action::RemoveJobData(job) => self.results.remove(&job).await,
            }
        }
        for (splayd, sequence) in acknowledged {
            let ack = ToSplayd::Ack(splay_protocol::session::Ack { sequence });
            self.send(&splayd, SessionMessage::Message(Box::new(ack)));
        }
        Ok(())
    }

    /// Executes the actions whose outcome the state must know before its changes are stored. Returns all actions.
    async fn prepare_actions(&mut self, commit: &mut Commit) -> Result<Vec<Action>, StoreError> {
        let mut all = Vec::new();
        loop {
            let actions = self.state.take_actions();
            if actions.is_empty() {
                return Ok(all);
            }
            for action in &actions {
                let event = match action {
                    Action::Result(part) => {
                        store_result_part(&self.results, &self.store, part, commit).await?
                    }
                    Action::MakeLogRoom(job) => Some(Event::RemoveLogs(job.clone())),
                    _ => None,
                };
                let Some(event) = event else { continue };
                let now = now_us();
                self.load_ended_job(now, &event).await?;
                if let (Action::MakeLogRoom(job), Err(_)) = (action, self.state.apply(now, event)) {
                    // The record of the job cannot be read.
                    commit.removed_logs.push(job.clone());
                }
            }
            all.extend(actions);
        }
    }

    /// Stores a commit. On a full disk it waits for room: the splayds keep their reports, and nothing is lost.
    async fn commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        let mut told = false;
        loop {
            match self.store.commit(commit).await {
                Err(error) if error.is_full() && !*self.stop.borrow() => {
                    if !std::mem::replace(&mut told, true) {
                        tracing::error!("the controller waits for space on its disk: {error}");
                    }
                    self.store.shrink_write_ahead_log().await;
                    tokio::time::sleep(FULL_DISK_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    fn send(&mut self, splayd: &str, message: SessionMessage) {
        let Some(session) = self.sessions.get(splayd) else { return };
        if session.queue.try_send(message).is_err() {
            // The splayd does not read, or is gone. Its session task ends when its queue is
            // dropped.
            tracing::warn!(splayd, "session closed: its queue of {SESSION_QUEUE} messages is full");
            self.sessions.remove(splayd);
            let _ = self.state.apply(now_us(), Event::Disconnected(splayd.to_owned()));
        }
    }
}

/// Builds the last message of a session.
pub fn refused_message(code: RefusedCode, reason: impl Into<String>) -> ToSplayd {
    ToSplayd::Refused(Refused { code, reason: reason.into() })
}
