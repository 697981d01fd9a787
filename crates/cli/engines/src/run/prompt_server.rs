//! The run's side of `splay attach`: executes requests of attached prompts. A prompt that does not read is
//! disconnected: no worker and no other part of the run waits for one.

use std::collections::{BTreeMap, HashMap};
use std::io::{BufReader, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender};
use splay_common::failure::Failure;
use splay_runtime::host::{
    EvaluationNumber, EvaluationOutcome, EvaluationReport, InstanceNumber, OutputStream,
};

use super::engine::{EvaluationStopper, Prompts};
use crate::prompt::attach::socket::RunSocket;
use crate::prompt::attach::wire::{self, PromptRequest, RunMessage, VERSION};

const MAX_CLIENTS: usize = 32;

/// Limit for unread messages of a prompt: more than a person reads, little memory for a machine.
const MAX_WAITING_BYTES: usize = 32 << 20;

/// Time that prompts have to read their last messages when the run ends.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(300);

/// A cancelled evaluation is watched for this long, because it may begin to compute only then.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);

/// A cancelled evaluation is interrupted after computing for this long without a pause.
const INTERRUPT_AFTER: Duration = Duration::from_millis(50);

/// Evaluations in flight, by the prompt's number: the run's number, and the handle that interrupts them.
type Evaluations = Mutex<HashMap<u64, (EvaluationNumber, EvaluationStopper)>>;

pub struct PromptServer {
    shared: Arc<Shared>,
    _run_socket: RunSocket,
}

struct Shared {
    prompts: Prompts,
    app: String,
    instances: u32,
    last_evaluation: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    next: u64,
    clients: BTreeMap<u64, Client>,
    /// Why instances ended.
    ended: BTreeMap<InstanceNumber, String>,
}

struct Client {
    instance: InstanceNumber,
    outbox: Outbox,
}

/// Messages that wait to be read by a prompt.
#[derive(Clone)]
struct Outbox {
    lines: Sender<Vec<u8>>,
    waiting_bytes: Arc<AtomicUsize>,
    socket: Arc<UnixStream>,
}

impl Outbox {
    fn push(&self, tell: &RunMessage) {
        let line = wire::encode(tell);
        if self.waiting_bytes.fetch_add(line.len(), Ordering::Relaxed) + line.len() > MAX_WAITING_BYTES {
            let _ = self.socket.shutdown(Shutdown::Both);
        } else {
            let _ = self.lines.send(line);
        }
    }

    /// Sends waiting messages until the outbox is closed or the prompt disconnects.
    fn send_lines(lines: &Receiver<Vec<u8>>, waiting_bytes: &AtomicUsize, socket: &UnixStream) {
        for line in lines {
            if (&*socket).write_all(&line).is_err() {
                break;
            }
            waiting_bytes.fetch_sub(line.len(), Ordering::Relaxed);
        }
        let _ = socket.shutdown(Shutdown::Both);
    }
}

impl PromptServer {
    /// Listens in the results folder of a run.
    pub fn start(
        results: &Path,
        prompts: Prompts,
        app: &str,
        instances: u32,
    ) -> Result<PromptServer, Failure> {
        let (run_socket, listener) = RunSocket::listen(results)?;
        let shared = Arc::new(Shared {
            prompts,
            app: app.to_owned(),
            instances,
            last_evaluation: AtomicU64::new(0),
            state: Mutex::default(),
        });
        let listening = shared.clone();
        spawn("attach", move || listening.accept(&listener)).map_err(Failure::system("start a thread"))?;
        Ok(PromptServer { shared, _run_socket: run_socket })
    }

    /// Tells the prompts of an instance that it ended.
    pub fn instance_ended(&self, instance: InstanceNumber, reason: &str) {
        let mut state = self.shared.state();
        state.ended.insert(instance, reason.to_owned());
        for client in state.clients.values().filter(|client| client.instance == instance) {
            client.outbox.push(&RunMessage::Ended { reason: reason.to_owned() });
        }
    }

    /// Waits up to [`FLUSH_TIMEOUT`] until prompts have read their last messages.
    pub fn flush(&self) {
        let deadline = Instant::now() + FLUSH_TIMEOUT;
        let busy = || {
            let state = self.shared.state();
            state.clients.values().any(|client| client.outbox.waiting_bytes.load(Ordering::Relaxed) > 0)
        };
        while busy() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
    std::thread::Builder::new().name(name.to_owned()).spawn(body).map(drop)
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn accept(self: Arc<Self>, listener: &UnixListener) {
        for stream in listener.incoming() {
            let Ok(stream) = stream else {
                // Probably out of file descriptors: instances need them more.
                std::thread::sleep(Duration::from_millis(100));
                continue;
            };
            let shared = self.clone();
            if let Err(error) = spawn("prompt", move || shared.serve(stream)) {
                tracing::warn!(%error, "a prompt cannot be served");
            }
        }
    }

    /// Serves a prompt until it disconnects, then cancels its evaluations.
    fn serve(&self, stream: UnixStream) {
        let socket = Arc::new(stream);
        let mut from = BufReader::new(&*socket);
        let Ok(Some(PromptRequest::Hello { version, instance })) = wire::read_message(&mut from) else {
            return;
        };
        let (number, outbox) = match self.admit(version, instance, &socket) {
            Ok(admitted) => admitted,
            Err(reason) => return drop((&*socket).write_all(&wire::encode(&RunMessage::Refused { reason }))),
        };
        let evaluations: Arc<Evaluations> = Arc::default();
        while let Ok(Some(ask)) = wire::read_message(&mut from) {
            match ask {
                PromptRequest::Hello { .. } => break,
                PromptRequest::Evaluate { id, code } => {
                    self.evaluate(instance, id, code, &outbox, &evaluations)
                }
                PromptRequest::Cancel { id } => {
                    self.cancel(instance, id, &evaluations);
                }
                PromptRequest::Complete { id, line } => {
                    let completion = self.prompts.complete(instance, &line);
                    let (start, candidates) = (completion.start, completion.candidates);
                    outbox.push(&RunMessage::Completed { id, start, candidates });
                }
            }
        }
        self.state().clients.remove(&number);
        let left: Vec<u64> = locked(&evaluations).keys().copied().collect();
        left.into_iter().for_each(|id| self.cancel(instance, id, &evaluations));
    }

    /// Cancels an evaluation, and interrupts it if it computes without a pause.
    fn cancel(&self, instance: InstanceNumber, id: u64, evaluations: &Evaluations) {
        let Some((evaluation, stopper)) = locked(evaluations).get(&id).cloned() else { return };
        self.prompts.cancel(instance, evaluation);
        let deadline = Instant::now() + CANCEL_TIMEOUT;
        while locked(evaluations).contains_key(&id) && Instant::now() < deadline {
            std::thread::sleep(INTERRUPT_AFTER);
            stopper.stop(evaluation, INTERRUPT_AFTER);
        }
    }

    /// Accepts a prompt, or returns why not.
    fn admit(
        &self,
        version: u32,
        instance: InstanceNumber,
        socket: &Arc<UnixStream>,
    ) -> Result<(u64, Outbox), String> {
        if version != VERSION {
            return Err("the run was started by a different version of splay".to_owned());
        }
        if !(1..=self.instances).contains(&instance) {
            return Err(format!(
                "no instance {instance}: {} has instances 1 to {}",
                self.app, self.instances
            ));
        }
        let mut state = self.state();
        if let Some(reason) = state.ended.get(&instance) {
            return Err(format!("instance {instance} has ended: {reason}"));
        }
        if state.clients.len() >= MAX_CLIENTS {
            return Err(format!("{MAX_CLIENTS} prompts are already attached"));
        }
        let (lines, received) = crossbeam_channel::unbounded();
        let waiting_bytes = Arc::new(AtomicUsize::new(0));
        let outbox = Outbox { lines, waiting_bytes: waiting_bytes.clone(), socket: socket.clone() };
        let to = socket.clone();
        spawn("prompt-out", move || Outbox::send_lines(&received, &waiting_bytes, &to))
            .map_err(|error| error.to_string())?;
        let number = state.next;
        state.next += 1;
        outbox.push(&RunMessage::Welcome { app: self.app.clone(), instances: self.instances });
        state.clients.insert(number, Client { instance, outbox: outbox.clone() });
        Ok((number, outbox))
    }

    fn evaluate(
        &self,
        instance: InstanceNumber,
        id: u64,
        code: String,
        outbox: &Outbox,
        evaluations: &Arc<Evaluations>,
    ) {
        let evaluation = self.last_evaluation.fetch_add(1, Ordering::Relaxed);
        let stopper = EvaluationStopper::default();
        locked(evaluations).insert(id, (evaluation, stopper.clone()));
        let (outbox, evaluations) = (outbox.clone(), evaluations.clone());
        self.prompts.evaluate(instance, evaluation, code, stopper, move |report| {
            let tell = match report {
                EvaluationReport::Output { stream, line } => {
                    let line = String::from_utf8_lossy(&line).into_owned();
                    RunMessage::Output { id, error: stream == OutputStream::Err, line }
                }
                EvaluationReport::Over(outcome) => {
                    locked(&evaluations).remove(&id);
                    match outcome {
                        EvaluationOutcome::Values(values) => RunMessage::Values { id, values },
                        EvaluationOutcome::Error(message) => RunMessage::Error { id, message },
                        EvaluationOutcome::Cancelled => RunMessage::Cancelled { id },
                        EvaluationOutcome::Ended => RunMessage::Over { id },
                    }
                }
            };
            outbox.push(&tell);
        });
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
