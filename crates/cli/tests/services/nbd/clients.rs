//! Programs that use NBD, and a server for them.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::support::{Outcome, Running, Workspace, eventually};

/// The interpreter that finds Python modules of Debian packages.
const PYTHON: &str = "/usr/bin/python3";

/// Search path with Debian's programs for administrators.
fn path() -> String {
    format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_default())
}

/// Creates the command of a client, with a time limit of one minute.
pub fn client(program: &str) -> Command {
    let mut command = Command::new("timeout");
    command.args(["60", program]).env("PATH", path()).stdin(Stdio::null());
    command
}

fn found(there: bool, what: &str, package: &str) -> bool {
    splay_testing::needs(&format!("{what} (package {package})"), there)
}

/// Whether a program is installed; in CI it must be.
pub fn has(program: &str, package: &str) -> bool {
    let there =
        Command::new("sh").args(["-c", &format!("command -v {program}")]).env("PATH", path()).output();
    found(there.is_ok_and(|output| output.status.success()), program, package)
}

/// Python, if it has libnbd.
pub fn python() -> Option<&'static str> {
    let there = Command::new(PYTHON).args(["-c", "import nbd"]).output();
    found(there.is_ok_and(|output| output.status.success()), "nbd for Python", "python3-libnbd")
        .then_some(PYTHON)
}

/// Runs a command that must succeed, and returns its output.
#[track_caller]
pub fn succeed(command: &mut Command) -> String {
    let outcome = Outcome::from(command.output().expect("it runs"));
    assert_eq!(outcome.status, Some(0), "{command:?}\n{outcome:#?}");
    outcome.out
}

/// `splay nbd` on a Unix socket.
pub struct Served {
    pub workspace: Workspace,
    running: Running,
}

impl Served {
    pub fn new(words: &[&str]) -> Served {
        let workspace = Workspace::new();
        let running = workspace.start(&[&["nbd", "-U", "socket"], words].concat());
        let served = Served { workspace, running };
        eventually("it listens", || std::os::unix::net::UnixStream::connect(served.socket()).is_ok());
        served
    }

    pub fn socket(&self) -> PathBuf {
        self.workspace.path().join("socket")
    }

    pub fn uri(&self) -> String {
        format!("nbd+unix:///?socket={}", self.socket().display())
    }

    /// Stops the server and checks its exit status and that it logged nothing.
    #[track_caller]
    pub fn ended(self, status: i32) {
        self.running.signal(Signal::INT);
        let outcome = self.running.wait().ended(status);
        assert_eq!(outcome.err, "", "{outcome:#?}");
        assert!(!self.workspace.path().join("socket").exists(), "the socket is left");
    }
}
