//! The child processes of a command: seeds, runs of an experiment, runners of a hunt. The pool starts them, delivers their
//! lines and exits as events, and stops them. Its user decides which process starts when.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{ChildStdin, ChildStdout, Command, ExitStatus};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use indicatif::ProgressBar;
use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, WaitOptions};
use rustix::process::{getpid, getppid, set_parent_process_death_signal};
use rustix::process::{kill_process, kill_process_group, waitid, waitpid};
use serde::Serialize;

use crate::failure::Failure;
use crate::interrupt::Interrupt;

/// Longest wait for an event. Callers check for signals and update their progress lines in between.
const EVENT_TIMEOUT: Duration = Duration::from_millis(50);

/// Child processes by key. Dropping the pool stops them and waits for their ends.
pub struct Pool<K> {
    children: BTreeMap<K, Child>,
    /// `None` instead of a line: the process has exited.
    sender: Sender<(K, Option<String>)>,
    receiver: Receiver<(K, Option<String>)>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum ChildEvent {
    /// A line of standard output, if that is a pipe.
    Line(String),
    /// The last event of a process.
    Exited(ExitStatus),
}

struct Child {
    process: Pid,
    requests: Option<ChildStdin>,
    is_stopping: bool,
}

impl Child {
    /// A process that serves requests is killed. Others get one SIGTERM, so that they can write their results.
    fn stop(&mut self) {
        if !std::mem::replace(&mut self.is_stopping, true) {
            // These fail only if the process has exited.
            let _ = match self.requests {
                Some(_) => kill_process_group(self.process, Signal::KILL),
                None => kill_process(self.process, Signal::TERM),
            };
        }
    }

    fn wait(&self) -> io::Result<ExitStatus> {
        let exited = retry_on_intr(|| waitpid(Some(self.process), WaitOptions::empty()))?;
        let (_, status) = exited.expect("a blocking wait has a result");
        Ok(ExitStatus::from_raw(status.as_raw()))
    }
}

impl<K> Default for Pool<K> {
    fn default() -> Self {
        let (sender, receiver) = channel();
        Pool { children: BTreeMap::new(), sender, receiver }
    }
}

impl<K: Copy + Ord + Send + 'static> Pool<K> {
    /// Starts a process in a group of its own: Ctrl-C reaches this process alone, which passes it on once.
    pub fn start(&mut self, key: K, mut command: Command) -> Result<(), Failure> {
        let mut child = command.process_group(0).spawn().map_err(Failure::system("start a process"))?;
        self.watch(key, Pid::from_child(&child), child.stdin.take(), child.stdout.take())
    }

    /// Adds a descendant whose parent has exited. This process must be a subreaper.
    pub fn adopt(&mut self, key: K, process: Pid) -> Result<(), Failure> {
        self.watch(key, process, None, None)
    }

    fn watch(
        &mut self,
        key: K,
        process: Pid,
        requests: Option<ChildStdin>,
        output: Option<ChildStdout>,
    ) -> Result<(), Failure> {
        self.children.insert(key, Child { process, requests, is_stopping: false });
        let sender = self.sender.clone();
        // Sending fails only if the pool is gone.
        let forward = move || {
            for line in
                output.into_iter().flat_map(|output| BufReader::new(output).lines().map_while(Result::ok))
            {
                let _ = sender.send((key, Some(line)));
            }
            // Only the pool reaps the process, so that it never signals a number that another process has taken.
            let _ =
                retry_on_intr(|| waitid(WaitId::Pid(process), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT));
            let _ = sender.send((key, None));
        };
        let spawned = std::thread::Builder::new().name("child".to_owned()).spawn(forward);
        spawned.map(drop).map_err(Failure::system("start a thread"))
    }

    /// Writes a request to the standard input of a process. If the process has exited, its event reports that.
    pub fn send(&self, key: K, request: &impl Serialize) {
        if let Some(requests) = self.children.get(&key).and_then(|child| child.requests.as_ref()) {
            let _ = write_line(requests, request);
        }
    }

    /// Asks a process to end. Its exit is an event like any other.
    pub fn stop(&mut self, key: K) {
        self.children.get_mut(&key).into_iter().for_each(Child::stop);
    }

    /// Waits a short time for the next event.
    pub fn next_event(&mut self) -> Result<Option<(K, ChildEvent)>, Failure> {
        let Ok((key, line)) = self.receiver.recv_timeout(EVENT_TIMEOUT) else { return Ok(None) };
        if let Some(line) = line {
            return Ok(Some((key, ChildEvent::Line(line))));
        }
        let child = self.children.remove(&key).expect("a process exits once");
        let status = child.wait().map_err(Failure::system("wait for a process"))?;
        Ok(Some((key, ChildEvent::Exited(status))))
    }
}

impl<K> Drop for Pool<K> {
    fn drop(&mut self) {
        self.children.values_mut().for_each(Child::stop);
        self.children.values().for_each(|child| drop(child.wait()));
    }
}

/// Executes commands, at most `jobs` at a time, and returns their statuses in the same order. After a signal it stops those
/// that run, and starts no others. `progress` is a progress line and its name for the commands.
pub fn execute_all(
    commands: impl ExactSizeIterator<Item = Result<Command, Failure>>,
    jobs: usize,
    interrupt: &Interrupt,
    progress: Option<(&ProgressBar, &str)>,
) -> Result<Vec<ExitStatus>, Failure> {
    let total = commands.len();
    let mut waiting = commands.enumerate();
    let mut pool = Pool::default();
    let mut statuses = BTreeMap::new();
    loop {
        while pool.children.len() < jobs
            && !interrupt.is_requested()
            && let Some((index, command)) = waiting.next()
        {
            pool.start(index, command?)?;
        }
        if pool.children.is_empty() {
            return Ok(statuses.into_values().collect());
        }
        if interrupt.is_requested() {
            pool.children.values_mut().for_each(Child::stop);
        }
        if let Some((index, ChildEvent::Exited(status))) = pool.next_event()? {
            statuses.insert(index, status);
        }
        if let Some((bar, name)) = progress {
            bar.set_message(format!("{} of {total} {name}", statuses.len()));
            bar.tick();
        }
    }
}

/// A command that starts this program again. The process gets SIGTERM when the OS thread that started it ends, so it does not
/// outlive this one, even after `kill -9`.
pub fn own_command() -> Result<Command, Failure> {
    let mut command = splay_drivers::system::descriptors::command(
        std::env::current_exe().map_err(Failure::system("find this program"))?,
    );
    command.env(CHILD_VARIABLE, "1");
    crate::snapshot::share_with(&mut command);
    let parent = getpid();
    // SAFETY: the function only makes system calls.
    unsafe { command.pre_exec(move || end_with_parent(parent)) };
    Ok(command)
}

/// The environment variable that marks a process as part of another command, such as one run of an experiment.
pub const CHILD_VARIABLE: &str = "SPLAY_CHILD";

/// Whether another command started this process. Removes the mark, so that programs and their children don't see it.
///
/// # Safety
/// The process has one thread.
pub unsafe fn take_child_mark() -> bool {
    let is_child = std::env::var_os(CHILD_VARIABLE).is_some();
    // SAFETY: as promised by the caller.
    unsafe { std::env::remove_var(CHILD_VARIABLE) };
    is_child
}

/// Asks for SIGTERM at the end of the parent process. Fails if that has ended already.
pub fn end_with_parent(parent: Pid) -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::TERM))?;
    if getppid() == Some(parent) { Ok(()) } else { Err(Errno::SRCH.into()) }
}

/// Number of cores that this process may use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Writes a request or an answer as one line of JSON.
pub fn write_line(mut to: impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    to.write_all(&line).and_then(|()| to.flush())
}
