//! A process of a local testbed. Its output goes to a file, it ends with this process, and it is restarted if
//! it ends by itself.

use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, set_parent_process_death_signal};
use splay_common::failure::Failure;
use splay_files::private;

use super::folder::write_privately;

/// A process that ends sooner after its start may do so every time.
const MIN_UPTIME: Duration = Duration::from_secs(2);
/// Restarts of a process that ends soon after each start.
const MAX_SHORT_LIVES: u32 = 3;

#[derive(Debug)]
pub struct Process {
    /// Name in messages.
    pub name: String,
    program: PathBuf,
    /// The arguments of the next start.
    pub arguments: Vec<String>,
    output: PathBuf,
    child: Child,
    started: Instant,
    short_lives: u32,
}

impl Process {
    /// Starts a process and appends its output to `output`.
    pub fn start(
        name: &str,
        program: &Path,
        arguments: Vec<String>,
        output: &Path,
    ) -> Result<Process, Failure> {
        let child = spawn(program, &arguments, output)
            .map_err(|error| Failure::Testbed(format!("cannot start {}: {error}", program.display())))?;
        let process = Process {
            name: name.to_owned(),
            program: program.to_owned(),
            arguments,
            output: output.to_owned(),
            child,
            started: Instant::now(),
            short_lives: 0,
        };
        process.write_pid();
        Ok(process)
    }

    /// Writes the process's number to a file, for scripts that send signals.
    fn write_pid(&self) {
        // Only such scripts need the file.
        let _ = write_privately(&self.output.with_extension("pid"), &format!("{}\n", self.child.id()));
    }

    /// The exit status; `None`: the process runs.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Whether to restart the process, which has ended. Call it once for each end.
    pub fn may_restart(&mut self) -> bool {
        self.short_lives = if self.started.elapsed() > MIN_UPTIME { 0 } else { self.short_lives + 1 };
        self.short_lives < MAX_SHORT_LIVES
    }

    pub fn restart(&mut self) -> Result<(), Failure> {
        self.child = spawn(&self.program, &self.arguments, &self.output)
            .map_err(|error| Failure::Testbed(format!("cannot start {}: {error}", self.program.display())))?;
        self.started = Instant::now();
        self.write_pid();
        Ok(())
    }

    /// Sends SIGTERM.
    pub fn terminate(&mut self) {
        if self.exit_status().is_none() {
            let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        }
    }

    /// Waits for the end of the process until `latest`, then kills it.
    pub fn wait(&mut self, latest: Instant) {
        while self.exit_status().is_none() {
            if Instant::now() >= latest {
                let _ = self.child.kill();
                let _ = self.child.wait();
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// The last lines of its output.
    pub fn last_output(&self) -> String {
        let text = tail(&self.output).unwrap_or_default();
        // The controller prints its first password.
        let shown = |line: &&str| !line.trim().is_empty() && !line.contains("password");
        let lines: Vec<&str> = text.lines().filter(shown).collect();
        let last = &lines[lines.len().saturating_sub(3)..];
        if last.is_empty() {
            format!("it wrote nothing; see {}", self.output.display())
        } else {
            format!("{} (more in {})", last.join(" | "), self.output.display())
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub fn status_text(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt as _;
    match (status.signal(), status.code()) {
        (Some(signal), _) => format!("was killed by signal {signal}"),
        (_, Some(code)) => format!("exited with status {code}"),
        _ => "ended".to_owned(),
    }
}

fn tail(path: &Path) -> io::Result<String> {
    let mut file = std::fs::File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(2000)))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn spawn(program: &Path, arguments: &[String], output: &Path) -> io::Result<Child> {
    let out = private::append(output)?;
    let err = out.try_clone()?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(out).stderr(err);
    // Ctrl-C reaches only this process, which stops the others in order.
    command.process_group(0);
    let parent = rustix::process::getpid();
    let prepare = move || {
        private::mask_new_files();
        set_parent_process_death_signal(Some(Signal::KILL))?;
        // The parent may have ended before the call.
        if rustix::process::getppid() == Some(parent) {
            Ok(())
        } else {
            Err(io::ErrorKind::BrokenPipe.into())
        }
    };
    // SAFETY: between fork and exec it makes three system calls and allocates nothing.
    unsafe { command.pre_exec(prepare) };
    command.spawn()
}
