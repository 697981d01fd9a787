//! The client side of `splay attach`: a session in an instance of another process's run.

use std::io::{BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender};
use splay_common::failure::Failure;
use splay_runtime::host::{Completion, EvaluationOutcome, InstanceNumber, OutputStream};

use super::socket;
use super::wire::{self, PromptRequest, RunMessage, VERSION};
use crate::prompt::{EVENT_QUEUE_LENGTH, Session, SessionEvent};

/// A user who pressed Tab waits at most this long.
const COMPLETION_TIMEOUT: Duration = Duration::from_millis(800);

/// A connection to an instance.
pub struct RemoteSession {
    stream: Mutex<UnixStream>,
    last: AtomicU64,
    completed: Receiver<(u64, Completion)>,
}

/// The run's answer to the first request.
#[derive(Debug)]
pub struct RunInfo {
    pub app: String,
    pub instances: u32,
}

impl RemoteSession {
    /// Attaches to an instance of a run. The receiver gets the events of the session.
    pub fn attach(
        run: &Path,
        instance: InstanceNumber,
    ) -> Result<(RemoteSession, Receiver<SessionEvent>, RunInfo), Failure> {
        let failed = |error: std::io::Error| {
            Failure::Unreachable(format!("{} is not responding: {error}", run.display()))
        };
        let stream = socket::connect(run)?;
        let mut from = BufReader::new(stream.try_clone().map_err(failed)?);
        (&stream)
            .write_all(&wire::encode(&PromptRequest::Hello { version: VERSION, instance }))
            .map_err(failed)?;
        let welcome = match wire::read_message(&mut from).map_err(failed)? {
            Some(RunMessage::Welcome { app, instances }) => RunInfo { app, instances },
            Some(RunMessage::Refused { reason }) => return Err(Failure::Unreachable(reason)),
            _ => return Err(Failure::Unreachable(format!("{} has finished", run.display()))),
        };
        let (sender, events) = crossbeam_channel::bounded(EVENT_QUEUE_LENGTH);
        let (completions, completed) = crossbeam_channel::unbounded();
        let body = move || forward_events(from, instance, &sender, &completions);
        std::thread::Builder::new()
            .name("listener".to_owned())
            .spawn(body)
            .map_err(Failure::system("start a thread"))?;
        let remote = RemoteSession { stream: Mutex::new(stream), last: AtomicU64::new(0), completed };
        Ok((remote, events, welcome))
    }

    fn send(&self, ask: &PromptRequest) {
        let mut stream = self.stream.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        // The listener notices a closed connection.
        let _ = stream.write_all(&wire::encode(ask));
    }

    fn next(&self) -> u64 {
        self.last.fetch_add(1, Ordering::Relaxed) + 1
    }
}

/// Forwards messages of the run until the run or the instance ends.
fn forward_events(
    mut from: BufReader<UnixStream>,
    instance: InstanceNumber,
    sender: &Sender<SessionEvent>,
    completions: &Sender<(u64, Completion)>,
) {
    let mut last_message = "the run has finished".to_owned();
    while let Ok(Some(tell)) = wire::read_message(&mut from) {
        let one = match tell {
            RunMessage::Output { error, line, .. } => {
                let stream = if error { OutputStream::Err } else { OutputStream::Out };
                SessionEvent::Line { stream, line: line.into_bytes() }
            }
            RunMessage::Values { values, .. } => SessionEvent::Over(EvaluationOutcome::Values(values)),
            RunMessage::Error { message, .. } => SessionEvent::Over(EvaluationOutcome::Error(message)),
            RunMessage::Cancelled { .. } => SessionEvent::Over(EvaluationOutcome::Cancelled),
            RunMessage::Over { .. } => SessionEvent::Over(EvaluationOutcome::Ended),
            RunMessage::Completed { id, start, candidates } => {
                let _ = completions.send((id, Completion { start, candidates }));
                continue;
            }
            RunMessage::Ended { reason } => {
                last_message = format!("instance {instance} has ended: {reason}");
                break;
            }
            RunMessage::Welcome { .. } | RunMessage::Refused { .. } => break,
        };
        if sender.send(one).is_err() {
            return;
        }
    }
    let _ = sender.send(SessionEvent::Gone { message: last_message, status: 0 });
}

impl Session for RemoteSession {
    fn evaluate(&self, code: String) {
        let id = self.next();
        self.send(&PromptRequest::Evaluate { id, code });
    }

    fn cancel(&self) {
        // Completions use the same counter, but none is requested during an evaluation.
        self.send(&PromptRequest::Cancel { id: self.last.load(Ordering::Relaxed) });
    }

    fn complete(&self, line: &str) -> Completion {
        let id = self.next();
        self.send(&PromptRequest::Complete { id, line: line.to_owned() });
        let deadline = Instant::now() + COMPLETION_TIMEOUT;
        // Skip answers to earlier requests.
        while let Ok((answered, completion)) = self.completed.recv_deadline(deadline) {
            if answered == id {
                return completion;
            }
        }
        Completion::default()
    }
}
