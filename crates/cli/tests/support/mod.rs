//! A temporary folder with programs, and the `splay` command in it.

#![allow(dead_code)]

pub mod certificates;
pub mod experiment;
pub mod terminal;
pub mod testbed;

use std::cell::Cell;
use std::fs::File;
use std::net::{TcpListener, UdpSocket};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Output, Stdio};
use std::time::{Duration, Instant};

use assert_cmd::Command;
use tempfile::TempDir;

/// A temporary folder of a test.
pub struct Workspace {
    folder: TempDir,
}

impl Workspace {
    pub fn new() -> Workspace {
        Workspace { folder: tempfile::tempdir().expect("a temporary folder") }
    }

    /// Creates a folder with one program, `app.lua`.
    pub fn with(source: &str) -> Workspace {
        let workspace = Workspace::new();
        workspace.write("app.lua", source);
        workspace
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    pub fn write(&self, name: &str, contents: &str) {
        std::fs::write(self.path().join(name), contents).expect("the temporary folder is writable");
    }

    pub fn read(&self, name: &str) -> String {
        let path = self.path().join(name);
        std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    }

    /// A results file of the last run of `app.lua`.
    pub fn result(&self, name: &str) -> String {
        self.read(&format!("runs/app/latest/{name}"))
    }

    pub fn summary(&self) -> serde_json::Value {
        serde_json::from_str(&self.result("summary.json")).expect("JSON")
    }

    /// The command `splay WORDS` in this folder.
    pub fn splay(&self, words: &[&str]) -> Command {
        let mut command = Command::cargo_bin("splay").expect("built by cargo");
        command.current_dir(self.path()).args(words);
        // Only a command that hangs takes this long, even at the low priority of the long tier.
        command.timeout(Duration::from_secs(200));
        command
    }

    /// Runs `splay run app.lua -n INSTANCES WORDS` on free ports.
    pub fn run(&self, instances: u16, words: &[&str]) -> Outcome {
        let first = free_ports(instances).to_string();
        let count = instances.to_string();
        let mut all = vec!["run", "app.lua", "-n", &count, "--first-port", &first];
        all.extend(words);
        Outcome::of(self.splay(&all))
    }

    /// Runs `splay lua WORDS` with this standard input.
    pub fn lua(&self, words: &[&str], input: &str) -> Outcome {
        let mut command = self.splay(&["lua"]);
        command.args(words).write_stdin(input);
        Outcome::of(command)
    }

    /// Starts a command in the background.
    pub fn start(&self, words: &[&str]) -> Running {
        Running::new(self.background(words).spawn().expect("built by cargo"))
    }

    /// The command that [`Workspace::start`] spawns.
    pub fn background(&self, words: &[&str]) -> std::process::Command {
        let mut command = std::process::Command::new(assert_cmd::cargo::cargo_bin("splay"));
        // It would ignore hang-ups if the tests run under `nohup`.
        // SAFETY: `signal` may be called between `fork` and `exec`.
        unsafe {
            command.pre_exec(|| {
                libc::signal(libc::SIGHUP, libc::SIG_DFL);
                Ok(())
            });
        }
        command
            .current_dir(self.path())
            .args(words)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    pub fn folder_of_results(&self) -> PathBuf {
        self.path().join("runs/app/latest")
    }
}

/// Runs `splay LINE`, whose words have blanks between them.
pub fn splay(workspace: &Workspace, line: &str) -> Outcome {
    splay_with(workspace, line, &[])
}

/// The same, followed by words that may contain blanks.
pub fn splay_with(workspace: &Workspace, line: &str, more: &[&str]) -> Outcome {
    Outcome::of(workspace.splay(&Vec::from_iter(line.split_whitespace().chain(more.iter().copied()))))
}

/// Like [`splay`], for a command that must succeed.
#[track_caller]
pub fn succeeds(workspace: &Workspace, line: &str) -> Outcome {
    splay(workspace, line).ended(0)
}

/// Output and exit status of a command.
#[derive(Debug)]
pub struct Outcome {
    pub status: Option<i32>,
    pub out: String,
    pub err: String,
}

impl Outcome {
    pub fn of(mut command: Command) -> Outcome {
        command.output().expect("the command runs").into()
    }

    #[track_caller]
    pub fn ended(self, status: i32) -> Outcome {
        assert_eq!(self.status, Some(status), "{self:#?}");
        self
    }

    /// Lines of the output without their prefix `[ 1]    0.003 `.
    pub fn lines(&self) -> Vec<&str> {
        self.out.lines().map(|line| without_prefix(line).1).collect()
    }
}

/// Splits a line `[ 1]    0.003 text` into instance and text.
#[track_caller]
pub fn without_prefix(line: &str) -> (u32, &str) {
    let (instance, rest) = line.strip_prefix('[').and_then(|line| line.split_once(']')).expect(line);
    let (time, text) = rest.trim_start().split_once(' ').expect(line);
    time.parse::<f64>().expect(line);
    (instance.trim().parse().expect(line), text)
}

impl From<Output> for Outcome {
    fn from(output: Output) -> Self {
        Outcome {
            status: output.status.code(),
            out: String::from_utf8_lossy(&output.stdout).into_owned(),
            err: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

/// A command in the background.
pub struct Running {
    pub child: Child,
    guard: KillOnDrop,
}

/// Ends the command of a failed test, which would keep its ports from the tests that follow.
struct KillOnDrop(rustix::process::Pid);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = rustix::process::kill_process(self.0, rustix::process::Signal::KILL);
    }
}

impl Running {
    pub fn new(child: Child) -> Running {
        let guard = KillOnDrop(rustix::process::Pid::from_child(&child));
        Running { child, guard }
    }

    pub fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, signal).expect("it runs");
    }

    pub fn wait(self) -> Outcome {
        let Running { child, guard } = self;
        let (sender, ended) = std::sync::mpsc::channel();
        std::thread::spawn(move || sender.send(child.wait_with_output()));
        let output =
            ended.recv_timeout(Duration::from_secs(200)).expect("the command ends").expect("its output");
        // Another process may have its number by now.
        std::mem::forget(guard);
        output.into()
    }
}

/// Waits until a condition holds.
#[track_caller]
pub fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let give_up = Instant::now() + Duration::from_secs(30);
    while !holds() {
        assert!(Instant::now() < give_up, "never happened: {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// The first of `count` consecutive free ports. Tests run concurrently in several threads and processes, so each thread
/// has a range of its own, below the ports that commands search.
pub fn free_ports(count: u16) -> u16 {
    thread_local! {
        static NEXT: Cell<u16> = const { Cell::new(0) };
        static RANGE: (u16, File) = range_of_ports();
    }
    let base = RANGE.with(|(base, _locked)| *base);
    loop {
        let offset = if NEXT.get() + count > PORTS_PER_THREAD { 0 } else { NEXT.get() };
        NEXT.set(offset + count);
        let first = base + offset;
        let free = |port| {
            TcpListener::bind(("127.0.0.1", port)).is_ok() && UdpSocket::bind(("127.0.0.1", port)).is_ok()
        };
        if (first..first + count).all(free) {
            return first;
        }
    }
}

const PORTS_PER_THREAD: u16 = 200;

/// Reserves a range of ports until the file is closed.
fn range_of_ports() -> (u16, File) {
    let user = rustix::process::getuid().as_raw();
    let folder = std::env::temp_dir().join(format!("splay-test-ports-{user}"));
    std::fs::create_dir_all(&folder).expect("temporary folders can be made");
    let mut ranges = (10_000..20_000).step_by(PORTS_PER_THREAD.into());
    let locked = ranges.find_map(|base| {
        let file = File::create(folder.join(base.to_string())).expect("a file of ours");
        file.try_lock().is_ok().then_some((base, file))
    });
    locked.expect("fewer than fifty tests at a time")
}

/// True if `unshare` can give a process its own mounts and process identifiers, as a container has them.
pub fn has_namespaces() -> bool {
    let words = ["--map-root-user", "--pid", "--fork", "--mount-proc", "true"];
    std::process::Command::new("unshare").args(words).output().is_ok_and(|output| output.status.success())
}

/// Whether a program that a test needs is installed. If it is not, the test is skipped.
#[allow(clippy::disallowed_methods)]
pub fn is_installed(program: &str) -> bool {
    let found = std::process::Command::new("sh").args(["-c", &format!("command -v {program}")]).output();
    splay_testing::needs(program, found.is_ok_and(|output| output.status.success()))
}

/// The Python of `scripts/tools/python`, or the system's if it has these modules. Without one, the test is skipped.
pub fn python_with(modules: &str) -> Option<String> {
    let has_modules = |python: &String| {
        let imported = std::process::Command::new(python).args(["-c", &format!("import {modules}")]).output();
        imported.is_ok_and(|output| output.status.success())
    };
    let found =
        std::env::var("SPLAY_TABLES_PYTHON").ok().or_else(|| Some("python3".to_owned()).filter(has_modules));
    splay_testing::needs(&format!("Python with {modules}"), found.is_some()).then_some(found?)
}
