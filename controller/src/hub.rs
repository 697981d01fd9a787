//! The task that owns the state. It applies events from sessions and users, stores the changes in
//! one transaction, and only then sends messages. It never waits for a session: if a session's
//! queue is full, the session is closed. On a full disk it reads no reports, and still answers users.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use splay_protocol::api::JobEvent;
use splay_protocol::session::{LogBatch, Refused, RefusedCode, Settings, ToSplayd, Welcome};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::clock::{follow_system_clock, now_us};
use crate::disk::DiskWatch;
use crate::result_files::{ResultStorage, leave_out_result, store_result_part};
use crate::state::{Action, Event, FileRequest, Micros, Rejected, SharedNodeList, State};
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
    /// Files to send.
    Files(FileRequest),
    /// Asks whether the splayd is still there. Its answer completes the channel.
    Ask(oneshot::Sender<()>),
    /// Last message of the session.
    Close(RefusedCode, String),
}

/// Queue length of a session. A splayd that does not read for this long is disconnected.
pub const SESSION_QUEUE: usize = 1 << 16;

/// Length of the queues to the task. Senders wait when one is full.
const INPUT_QUEUE: usize = 1024;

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

/// Input from the controller's own tasks and its users.
enum Request {
    Event(Box<Event>, ApplyReply),
    Query(StateQuery),
    Settings(Settings),
}

/// Input from the sessions of splayds.
enum HubInput {
    Event(Box<Event>, Option<ApplyReply>),
    Open {
        event: Box<Event>,
        splayd: String,
        queue: mpsc::Sender<SessionMessage>,
        answer: oneshot::Sender<Result<u64, Rejected>>,
    },
    Closed(String, u64),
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
    requests: mpsc::Sender<Request>,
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
    requests: mpsc::Receiver<Request>,
    /// Answers to requests, which wait for the commit.
    answers: Vec<(ApplyReply, Result<(), Rejected>)>,
    /// They wait for it too: the store must have the lines and results of a job that a user sees as ended.
    queries: Vec<StateQuery>,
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
        let (inputs, received) = mpsc::channel(INPUT_QUEUE);
        let (requests, requested) = mpsc::channel(INPUT_QUEUE);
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
            requests: requested,
            answers: Vec::new(),
            queries: Vec::new(),
            stop,
        };
        let task = tokio::spawn(task_state.run(received));
        (Hub { inputs, requests, feed }, task)
    }

    /// Applies an event and waits until its effects are stored. On a full disk the result is [`Rejected::Delayed`].
    pub async fn apply(&self, event: Event) -> Result<Result<(), Rejected>, HubStopped> {
        let (answer, answered) = oneshot::channel();
        self.requests.send(Request::Event(Box::new(event), answer)).await.map_err(|_| HubStopped)?;
        answered.await.map_err(|_| HubStopped)
    }

    /// Sends an event of a splayd without waiting. `answer` receives the result.
    pub async fn send_event(&self, event: Event, answer: Option<ApplyReply>) -> Result<(), HubStopped> {
        self.inputs.send(HubInput::Event(Box::new(event), answer)).await.map_err(|_| HubStopped)
    }

    /// Calls `look` with the current state. Its changes are in the store, unless the disk is full.
    pub async fn query<T: Send + 'static>(
        &self,
        look: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<T, HubStopped> {
        let (answer, answered) = oneshot::channel();
        let query: StateQuery = Box::new(move |state| {
            let _ = answer.send(look(state));
        });
        self.requests.send(Request::Query(query)).await.map_err(|_| HubStopped)?;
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
        self.requests.send(Request::Settings(settings)).await.map_err(|_| HubStopped)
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
            tokio::select! {
                biased;
                _ = async { stop.wait_for(|stop| *stop).await.is_ok() } => break,
                () = tokio::time::sleep_until(self.disks.next_look()) => {
                    let room = self.disks.look(&self.store).await;
                    let _ = self.state.apply(now_us(), Event::DiskRoom(room));
                    if self.state.is_idle(now_us()) {
                        follow_system_clock();
                    }
                }
                input = inputs.recv() => match input {
                    Some(input) => self.handle_input(input, &mut answers).await?,
                    None => break,
                },
                Some(request) = self.requests.recv() => self.handle_request(request).await?,
                () = tick => {}
            }
            for _ in 1..MAX_BATCH_EVENTS {
                let Ok(input) = inputs.try_recv() else { break };
                self.handle_input(input, &mut answers).await?;
            }
            for _ in 0..INPUT_QUEUE {
                let Ok(request) = self.requests.try_recv() else { break };
                self.handle_request(request).await?;
            }
            let _ = self.state.apply(now_us(), Event::Tick);
            self.store_and_act().await?;
            self.queries.drain(..).for_each(|query| query(&self.state));
            for (answer, result) in answers.into_iter().chain(self.answers.drain(..)) {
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

    async fn handle_request(&mut self, request: Request) -> Result<(), StoreError> {
        match request {
            Request::Event(event, answer) => {
                let result = self.apply(*event).await?;
                self.answers.push((answer, result));
            }
            Request::Query(query) => self.queries.push(query),
            Request::Settings(settings) => {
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

    async fn apply(&mut self, event: Event) -> Result<Result<(), Rejected>, StoreError> {
        let now = now_us();
        self.load_ended_job(now, &event).await?;
        Ok(self.state.apply(now, event))
    }

    async fn handle_input(
        &mut self,
        input: HubInput,
        answers: &mut Vec<(ApplyReply, Result<(), Rejected>)>,
    ) -> Result<(), StoreError> {
        let now = now_us();
        match input {
            HubInput::Event(event, answer) => {
                let result = self.apply(*event).await?;
                if let Some(answer) = answer {
                    answers.push((answer, result));
                }
            }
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
                    usage: 1,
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
        }
        Ok(())
    }

    /// Loads an ended job from the store if an event refers to it.
    async fn load_ended_job(&mut self, now: Micros, event: &Event) -> Result<(), StoreError> {
        let id = match event {
            Event::Report(_, report) => report.job(),
            Event::Remove { job, .. } | Event::Fetched(job, _) | Event::Judged(job, _) => job,
            Event::ForgetJob(job) => {
                // A late report must not bring the job back before its rows are removed.
                self.unknown_jobs.insert(job.clone());
                return Ok(());
            }
            _ => return Ok(()),
        };
        if self.state.jobs().contains_key(id) || self.unknown_jobs.contains(id) {
            return Ok(());
        }
        match self.store.job(id).await? {
            Some(job) => self.state.restore_job(now, job),
            None => drop(self.unknown_jobs.insert(id.to_owned())),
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
                Action::ReturnUse(token) => commit.returned_uses.push(token.clone()),
                Action::Views(job, views) => commit.views.push((job.clone(), views.clone())),
                Action::Finished(job) => {
                    commit.finished.retain(|known| known.summary.id != job.summary.id);
                    commit.finished.push((**job).clone());
                }
                Action::RemoveJobData(job) => commit.removed.push(job.clone()),
                Action::ForgetJob(job) => commit.forgotten.push(job.clone()),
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
        if self.unknown_jobs.len() >= MAX_UNKNOWN_JOBS {
            self.unknown_jobs.clear();
        }
        let mut acknowledged: HashMap<String, u64> = HashMap::new();
        for action in actions {
            match action {
                Action::Send(splayd, message) => self.send(&splayd, SessionMessage::Message(message)),
                Action::SendNodes(splayd, head, positions) => {
                    self.send(&splayd, SessionMessage::Nodes(head, positions))
                }
                Action::SendEncoded(splayd, bytes) => self.send(&splayd, SessionMessage::Encoded(bytes)),
                Action::SendFiles(splayd, request) => self.send(&splayd, SessionMessage::Files(request)),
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
                | Action::LeaveOutResult { .. }
                | Action::ForgetJob(_)
                | Action::Counters(..)
                | Action::ReturnUse(_)
                | Action::Views(..)
                | Action::Finished(_)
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
        let mut all = self.state.take_actions();
        // The actions that one causes come before the next one, which may be about the same file.
        let mut pending: Vec<usize> = (0..all.len()).rev().collect();
        while let Some(index) = pending.pop() {
            let events = match &all[index] {
                Action::Result(part) => store_result_part(&self.results, &self.store, part, commit).await?,
                Action::LeaveOutResult { job, file, named } => {
                    leave_out_result(&self.results, &self.store, (job, file, *named), commit).await?
                }
                _ => continue,
            };
            for event in events {
                let _ = self.apply(event).await?;
            }
            let known = all.len();
            all.extend(self.state.take_actions());
            pending.extend((known..all.len()).rev());
        }
        Ok(all)
    }

    /// Stores a commit. On a full disk it waits for room: the splayds keep their reports, and nothing is lost.
    async fn commit(&mut self, commit: &Commit) -> Result<(), StoreError> {
        let mut attempts = 0_u64;
        loop {
            match self.store.commit(commit).await {
                Err(error) if error.is_full() && !*self.stop.borrow() => {
                    attempts += 1;
                    self.disks.data.drop_ballast();
                    if attempts == 1 {
                        // Before a checkpoint, which could use up the space of the ballast.
                        continue;
                    }
                    self.store.shrink_write_ahead_log().await;
                    match attempts {
                        2 => continue,
                        3 => tracing::error!("the controller waits for space on its disk: {error}"),
                        _ => {}
                    }
                    self.answer_without_store().await?;
                }
                result => return result,
            }
        }
    }

    /// Answers requests during a pause between two attempts to commit. Their changes go into the next commit.
    async fn answer_without_store(&mut self) -> Result<(), StoreError> {
        let end = Instant::now() + FULL_DISK_PAUSE;
        loop {
            for (answer, result) in self.answers.drain(..) {
                let _ = answer.send(result.and(Err(Rejected::Delayed)));
            }
            self.queries.drain(..).for_each(|query| query(&self.state));
            if Instant::now() >= end {
                return Ok(());
            }
            tokio::select! {
                Some(request) = self.requests.recv() => self.handle_request(request).await?,
                () = tokio::time::sleep_until(end) => {}
            }
        }
    }

    fn send(&mut self, splayd: &str, message: SessionMessage) {
        let Some(session) = self.sessions.get(splayd) else { return };
        if let Err(error) = session.queue.try_send(message) {
            // A closed queue belongs to a session that has just ended. A full one ends its session when it is dropped.
            if let TrySendError::Full(_) = error {
                tracing::warn!(splayd, "session closed: its queue of {SESSION_QUEUE} messages is full");
            }
            self.sessions.remove(splayd);
            let _ = self.state.apply(now_us(), Event::Disconnected(splayd.to_owned()));
        }
    }
}

/// Builds the last message of a session.
pub fn refused_message(code: RefusedCode, reason: impl Into<String>) -> ToSplayd {
    ToSplayd::Refused(Refused { code, reason: reason.into() })
}

#[cfg(test)]
mod tests;
