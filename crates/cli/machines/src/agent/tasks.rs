//! The processes of an agent, each with a folder of its own.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;
use rustix::io::retry_on_intr;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process, set_parent_process_death_signal, waitid,
};
use splay_common::failure::STATUS_INTERRUPTED;
use splay_common::opened_files;
use splay_common::pool::CHILD_VARIABLE;
use splay_common::program_files::files_below;
use splay_files::mirror;

use super::Input;
use crate::link::Outbox;
use crate::messages::{
    ERRORS, FilePart, OPENED_FILES, Report, ReturnedFiles, TaskId, last_lines, task_folder,
};

/// A machine that goes down signals all its processes. The agent waits this long for its own signal before it reports such
/// an exit, which would make the run count as failed.
const SIGNAL_DELAY: Duration = Duration::from_secs(1);

/// Time for a splayd to stop its jobs and remove their control groups.
const SPLAYD_TIMEOUT: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Dropping them kills them.
pub struct Tasks {
    folder: PathBuf,
    splayd: Option<PathBuf>,
    reports: Outbox<Report>,
    inputs: Sender<Input>,
    running: BTreeMap<TaskId, Task>,
}

struct Task {
    child: Child,
    returned: Option<ReturnedFiles>,
}

impl Drop for Task {
    fn drop(&mut self) {
        // They fail only if the process has been reaped.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

impl Tasks {
    pub fn new(
        folder: PathBuf,
        splayd: Option<PathBuf>,
        reports: Outbox<Report>,
        inputs: Sender<Input>,
    ) -> Tasks {
        Tasks { folder, splayd, reports, inputs, running: BTreeMap::new() }
    }

    pub fn start_splay(
        &mut self,
        task: TaskId,
        working_folder: &Path,
        arguments: &[OsString],
        returned: Option<ReturnedFiles>,
    ) -> io::Result<()> {
        let folder = task_folder(&self.folder, task);
        fs::create_dir(&folder)?;
        let mut command = splay_drivers::system::descriptors::command(std::env::current_exe()?);
        command.args(arguments).current_dir(working_folder).env(mirror::VARIABLE, &self.folder);
        command.env(CHILD_VARIABLE, "1");
        if returned.is_some() {
            opened_files::request(&mut command, &folder.join(OPENED_FILES));
            command.stdin(Stdio::null()).stdout(Stdio::null());
        } else {
            command.stdin(Stdio::piped()).stdout(Stdio::piped());
        }
        self.start(task, command, returned)
    }

    pub fn start_splayd(&mut self, task: TaskId, config: &str, token: &str) -> io::Result<()> {
        let folder = task_folder(&self.folder, task);
        fs::create_dir(&folder)?;
        fs::write(folder.join("splayd.toml"), config)?;
        fs::write(folder.join("token"), token)?;
        let mut command = Command::new(self.splayd.as_ref().ok_or(io::ErrorKind::NotFound)?);
        command.args(["run", "--config=splayd.toml", "--join=@token", "--data-directory=data"]);
        command.env("SPLAY_LOG", "error").current_dir(folder).stdin(Stdio::null()).stdout(Stdio::null());
        self.start(task, command, None)
    }

    fn start(
        &mut self,
        task: TaskId,
        mut command: Command,
        returned: Option<ReturnedFiles>,
    ) -> io::Result<()> {
        command
            .env("TMPDIR", &self.folder)
            .stderr(File::create(task_folder(&self.folder, task).join(ERRORS))?);
        // SAFETY: the function only makes a system call.
        unsafe { command.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::KILL))?)) };
        let mut child = command.spawn()?;
        let (process, output) = (Pid::from_child(&child), child.stdout.take());
        let (reports, inputs) = (self.reports.clone(), self.inputs.clone());
        std::thread::spawn(move || {
            for line in
                output.into_iter().flat_map(|output| BufReader::new(output).lines().map_while(Result::ok))
            {
                reports.send(Report::Line(task, line));
            }
            let exit =
                retry_on_intr(|| waitid(WaitId::Pid(process), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT));
            let status = exit.ok().flatten().and_then(|exit| exit.exit_status());
            if status.is_none_or(|status| status == i32::from(STATUS_INTERRUPTED)) {
                std::thread::sleep(SIGNAL_DELAY);
            }
            inputs.send(Input::Exited(task)).is_ok()
        });
        self.running.insert(task, Task { child, returned });
        Ok(())
    }

    /// If the process has exited, its report says so.
    pub fn send(&mut self, task: TaskId, line: &str) {
        if let Some(input) = self.running.get_mut(&task).and_then(|task| task.child.stdin.as_mut()) {
            let _ = writeln!(input, "{line}");
        }
    }

    /// Kills a process, whose files are of no use.
    pub fn kill(&mut self, task: TaskId) {
        if let Some(task) = self.running.get_mut(&task) {
            task.returned = None;
            // It fails only if the process has exited.
            let _ = task.child.kill();
        }
    }

    /// Sends the files and the status of a process that has exited.
    pub fn finish(&mut self, id: TaskId) -> io::Result<()> {
        let mut task = self.running.remove(&id).expect("a process exits once");
        let (status, folder) = (task.child.wait()?, task_folder(&self.folder, id));
        if let Some(ReturnedFiles { results, only_if_failed }) = &task.returned {
            let results = folder.join(results);
            let mut paths = files_below(&results).map_err(io::Error::other)?;
            for name in only_if_failed.iter().filter(|_| status.success()) {
                paths.retain(|path| !path.starts_with(results.join(name)));
            }
            paths.extend([ERRORS, OPENED_FILES].map(|name| folder.join(name)));
            for path in paths.iter().filter(|path| path.is_file()) {
                let name = path.strip_prefix(&folder).expect("it is in the folder");
                FilePart::send_all(path, name, |part| self.reports.send(Report::File(id, part)))?;
            }
        }
        let errors =
            last_lines(&[fs::read(folder.join(ERRORS))?, format!("\n{status}").into_bytes()].concat());
        self.reports.send(Report::Exited { task: id, status: status.into_raw(), errors });
        // A folder that stays is removed with the agent's.
        let _ = fs::remove_dir_all(folder);
        Ok(())
    }

    /// Lets the splayd of a testbed end in order.
    pub fn end_splayd(&mut self) {
        let begun = Instant::now();
        for Task { child, .. } in self.running.values_mut().filter(|_| self.splayd.is_some()) {
            // It fails only if the process has exited.
            let _ = kill_process(Pid::from_child(child), Signal::TERM);
            while matches!(child.try_wait(), Ok(None)) && begun.elapsed() < SPLAYD_TIMEOUT {
                std::thread::sleep(POLL_INTERVAL);
            }
        }
    }
}
