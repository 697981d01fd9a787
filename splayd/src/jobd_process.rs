//! A jobd process, seen from splayd: starts it, sends orders, receives messages, and ends it.
//! Splayd gets exactly one event for its end, after all of its messages.

use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::mpsc;

use crate::pipe::{self, FromJobd, ToJobd};

/// Orders that can wait until jobd reads them. The steps of churn for some seconds arrive at once.
const MAX_WAITING_ORDERS: usize = 1 << 18;

/// Lines of jobd's standard error that splayd logs.
const MAX_ERROR_LINES: usize = 200;

/// Characters of a crashed jobd's last message that its user gets, and the time for which splayd waits for that message.
const MAX_MESSAGE_LENGTH: usize = 300;
const MESSAGE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1);

/// Event of a jobd process.
#[derive(Debug)]
pub struct JobdEvent {
    pub job: String,
    /// [`JobdProcess::generation`] of the sender.
    pub generation: u64,
    pub kind: JobdEventKind,
}

/// See [`JobdEvent`].
#[derive(Debug)]
pub enum JobdEventKind {
    Message(FromJobd),
    Exited(JobdExit),
}

#[derive(Debug)]
pub struct JobdExit {
    pub how: String,
    /// The process has caused its own end, for example through an assertion in a C module. `how` then ends with its last message.
    pub is_crash: bool,
}

/// Signals that splayd sends to jobd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Signal {
    Terminate,
    Kill,
}

/// A running jobd. Dropping it kills the process.
#[derive(Debug)]
pub struct JobdProcess {
    /// Number among all jobd processes of this splayd.
    pub generation: u64,
    pub pid: u32,
    orders: Option<mpsc::Sender<ToJobd>>,
    signals: mpsc::Sender<Signal>,
}

impl JobdProcess {
    /// Starts the jobd of a job. The calling thread must live as long as splayd, because the kernel
    /// kills jobd when that thread ends.
    pub fn start(
        job: &str,
        generation: u64,
        events: mpsc::Sender<JobdEvent>,
    ) -> std::io::Result<JobdProcess> {
        let mut child =
            Command::new("/proc/self/exe")
                .arg0("splayd")
                .args(["jobd", job])
                .env_clear()
                .envs(std::env::vars_os().filter(|(name, _)| {
                    name == "RUST_BACKTRACE" || name == splay_model::invariants::VARIABLE
                }))
                .current_dir("/")
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;
        let pid = child.id().unwrap_or_default();
        let (orders, to_write) = mpsc::channel(MAX_WAITING_ORDERS);
        let (signals, to_send) = mpsc::channel(4);
        let stdin = child.stdin.take().expect("it is piped");
        let stdout = child.stdout.take().expect("it is piped");
        let stderr = child.stderr.take().expect("it is piped");
        tokio::spawn(write_orders(stdin, to_write));
        let job = job.to_owned();
        let last_error = tokio::spawn(log_errors(job.clone(), BufReader::new(stderr)));
        tokio::spawn(forward_messages(child, stdout, last_error, to_send, job, generation, events));
        Ok(JobdProcess { generation, pid, orders: Some(orders), signals })
    }

    /// Sends an order. Returns false if jobd does not read.
    pub fn send(&self, order: ToJobd) -> bool {
        self.orders.as_ref().is_some_and(|orders| orders.try_send(order).is_ok())
    }

    /// Closes jobd's standard input. Jobd then sends its last messages and ends.
    pub fn finish(&mut self) {
        self.orders = None;
    }

    pub fn terminate(&self) {
        let _ = self.signals.try_send(Signal::Terminate);
    }

    pub fn kill(&self) {
        let _ = self.signals.try_send(Signal::Kill);
    }
}

async fn write_orders(mut stdin: ChildStdin, mut orders: mpsc::Receiver<ToJobd>) {
    while let Some(order) = orders.recv().await {
        let written = match pipe::encode_frame(&order) {
            Ok(bytes) => stdin.write_all(&bytes).await,
            Err(error) => Err(error),
        };
        if let Err(error) = written {
            tracing::warn!(%error, "an order does not reach jobd");
            return;
        }
    }
}

/// Returns the last line.
async fn log_errors(job: String, mut lines: BufReader<tokio::process::ChildStderr>) -> Option<String> {
    let mut count = 0;
    let mut line = Vec::new();
    let mut last = None;
    loop {
        line.clear();
        // The limit cuts a line without an end.
        match (&mut lines).take(8192).read_until(b'\n', &mut line).await {
            Ok(0) | Err(_) => return last,
            Ok(_) => {}
        }
        let text = String::from_utf8_lossy(&line);
        count += 1;
        if count <= MAX_ERROR_LINES {
            tracing::warn!(job, "jobd: {}", text.trim_end().escape_debug());
        }
        last = Some(text.chars().filter(|letter| !letter.is_control()).take(MAX_MESSAGE_LENGTH).collect());
    }
}

/// Forwards the messages of jobd until the process has ended.
async fn forward_messages(
    mut child: Child,
    mut stdout: ChildStdout,
    last_error: tokio::task::JoinHandle<Option<String>>,
    mut signals: mpsc::Receiver<Signal>,
    job: String,
    generation: u64,
    events: mpsc::Sender<JobdEvent>,
) {
    let report = async |kind: JobdEventKind| {
        let _ = events.send(JobdEvent { job: job.clone(), generation, kind }).await;
    };
    // A signal must not cancel this future: a frame that is read in part would be lost.
    let listen = async {
        loop {
            match read_message(&mut stdout).await {
                Ok(Some(message)) => report(JobdEventKind::Message(message)).await,
                Ok(None) => return None,
                Err(error) => return Some(error.to_string()),
            }
        }
    };
    tokio::pin!(listen);
    let broken = loop {
        tokio::select! {
            broken = &mut listen => break broken,
            Some(signal) = signals.recv() => send_signal(&child, signal),
        }
    };
    if broken.is_some() {
        // Jobd does not follow the protocol.
        let _ = child.start_kill();
    }
    let status = loop {
        tokio::select! {
            status = child.wait() => break status,
            Some(signal) = signals.recv() => send_signal(&child, signal),
            // Its output is closed, but the process still runs.
            () = tokio::time::sleep(std::time::Duration::from_secs(5)) => {
                let _ = child.start_kill();
            }
        }
    };
    let is_crash = status.as_ref().is_ok_and(|status| splay_drivers::system::signals::is_crash(*status));
    let mut how = match (broken, status) {
        (Some(broken), _) => format!("it broke the pipe protocol: {broken}"),
        (None, Ok(status)) => describe(status),
        (None, Err(error)) => error.to_string(),
    };
    if is_crash && let Ok(Ok(Some(message))) = tokio::time::timeout(MESSAGE_TIMEOUT, last_error).await {
        how += &format!(": {message}");
    }
    report(JobdEventKind::Exited(JobdExit { how, is_crash })).await;
}

async fn read_message(stdout: &mut ChildStdout) -> std::io::Result<Option<FromJobd>> {
    let mut header = [0; 4];
    match stdout.read_exact(&mut header).await {
        Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => return Ok(None),
        other => other?,
    };
    let mut body = vec![0; pipe::body_length(header)?];
    match stdout.read_exact(&mut body).await {
        // The process was killed while it wrote.
        Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => return Ok(None),
        other => other?,
    };
    pipe::decode_body(&body).map(Some)
}

/// Sends a signal to a child that was not waited for, so that its identifier cannot belong to
/// another process.
fn send_signal(child: &Child, signal: Signal) {
    let Some(pid) = child.id().and_then(|id| rustix::process::Pid::from_raw(id as i32)) else { return };
    let signal = match signal {
        Signal::Terminate => rustix::process::Signal::TERM,
        Signal::Kill => rustix::process::Signal::KILL,
    };
    let _ = rustix::process::kill_process(pid, signal);
}

fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("killed by signal {signal}"),
        (None, None) => status.to_string(),
    }
}
