//! The messages between a command and its agents. Both are the same build, so the format has no version.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::path::{Component, Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::detached_plan::{Launch, Plan};
use crate::providers::peers::Credentials;

/// The standard error of a task, in its folder.
pub const ERRORS: &str = "errors";
/// The list of the files that a task has read, in its folder.
pub const OPENED_FILES: &str = "opened-files.json";

/// The exit status of an agent whose command has vanished.
pub const STATUS_ORPHANED: u8 = 3;

/// Most bytes of a file or a connection in one message.
pub const PART_BYTES: usize = 48 << 10;

/// Number of a process that an agent starts.
pub type TaskId = u64;

/// The folder of a task within the agent's.
pub fn task_folder(agent_folder: &Path, task: TaskId) -> PathBuf {
    agent_folder.join(format!("task-{task}"))
}

/// The last lines of a process's errors, as one line.
pub fn last_lines(errors: &[u8]) -> String {
    let text = String::from_utf8_lossy(errors);
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    lines[lines.len().saturating_sub(2)..].join("; ").replace(char::is_control, " ")
}

/// The first message of an agent.
#[derive(Debug, Serialize, Deserialize)]
pub struct Hello {
    pub folder: PathBuf,
    pub cores: usize,
    /// The bytes that a new process can get.
    pub memory: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Order {
    /// Start `splay` in the mirror of the user's working folder. Without `returned`, it serves requests.
    Start {
        task: TaskId,
        working_folder: OsString,
        arguments: Vec<OsString>,
        returned: Option<ReturnedFiles>,
    },
    Request(TaskId, String),
    Stop(TaskId),
    /// A file for the mirror.
    File(FilePart),
    /// A folder for the mirror.
    Folder(OsString),
    /// The answer to [`Report::NeedsFile`], after the file.
    Located {
        path: OsString,
        is_mirrored: bool,
    },
    /// Return the files that programs have written into the mirror, as the results of this task.
    ReturnWritten(TaskId),
    /// Choose an address and ports, and answer probes with `nonce`.
    Listen {
        network: Option<String>,
        seats: u32,
        nonce: u64,
    },
    /// Try these addresses, which must answer with these nonces.
    Probe(Vec<(SocketAddr, u64)>),
    StartSplayd {
        task: TaskId,
        config: String,
        token: String,
    },
    Tunnel(Segment),
    /// Answer with [`Report::CaughtUp`], which shows that all earlier orders have arrived.
    CatchUp,
    /// Let the first machine log in at one of these ports, even after this agent has ended.
    AdmitPeer {
        ports: (u16, u16),
        credentials: Credentials,
    },
    /// Start a detached command, whose files are in the mirror.
    Detach(Box<Plan>),
    End,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Report {
    Line(TaskId, String),
    File(TaskId, FilePart),
    /// The last report of a task, with the status as `wait` gives it.
    Exited {
        task: TaskId,
        status: i32,
        errors: String,
    },
    /// A program uses this path.
    NeedsFile(OsString),
    /// A program starts this shell command.
    NeedsShell(String),
    Listening(Listening),
    CaughtUp,
    /// The answer to [`Order::AdmitPeer`].
    Admitting {
        port: u16,
        is_killed_at_logout: bool,
    },
    Detached(Launch),
    /// The probes that have failed: the index of the address, and the reason.
    Probed(Vec<(usize, String)>),
    Tunnel(Segment),
}

/// The files and folders of a task's folder that come back, beside [`ERRORS`] and [`OPENED_FILES`].
#[derive(Debug, Serialize, Deserialize)]
pub struct ReturnedFiles {
    pub results: OsString,
    /// Names in `results` that come back only after a failure.
    pub only_if_failed: Vec<String>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Listening {
    /// Probes go here. The ports of instances follow.
    pub address: SocketAddr,
    pub last_port: u16,
    /// A port of the loopback address that leads to the controller.
    pub tunnel_port: u16,
}

/// An event of a numbered connection to the controller.
#[derive(Debug, Serialize, Deserialize)]
pub enum Segment {
    Opened(u64),
    Data(u64, Bytes),
    Closed(u64),
}

#[derive(Debug)]
pub struct Bytes(pub Vec<u8>);

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        STANDARD.decode(<&str>::deserialize(deserializer)?).map(Bytes).map_err(serde::de::Error::custom)
    }
}

/// The next bytes of a file.
#[derive(Debug, Serialize, Deserialize)]
pub struct FilePart {
    name: OsString,
    data: Bytes,
}

impl FilePart {
    /// Sends the file at `path` under a relative name.
    pub fn send_all(path: &Path, name: &Path, send: impl Fn(FilePart)) -> io::Result<()> {
        let file = File::open(path)?;
        loop {
            let mut data = Vec::with_capacity(PART_BYTES);
            let length = (&file).take(PART_BYTES as u64).read_to_end(&mut data)?;
            send(FilePart { name: name.into(), data: Bytes(data) });
            if length < PART_BYTES {
                return Ok(());
            }
        }
    }

    /// Appends the bytes to their file below a folder, and returns the path of that file.
    pub fn store(&self, folder: &Path) -> io::Result<PathBuf> {
        if !Path::new(&self.name).components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(io::Error::other(format!("`{}` leads out of the folder", self.name.display())));
        }
        let path = folder.join(&self.name);
        fs::create_dir_all(path.parent().unwrap_or(folder))?;
        File::options().create(true).append(true).open(&path)?.write_all(&self.data.0)?;
        Ok(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_arrives_whole_and_within_the_folder() {
        let folder = tempfile::tempdir().unwrap();
        let source = folder.path().join("source");
        for length in [0, PART_BYTES, 2 * PART_BYTES + 1] {
            let (bytes, name) =
                ((0..length).map(|at| (at % 251) as u8).collect::<Vec<_>>(), format!("a/{length}"));
            fs::write(&source, &bytes).unwrap();
            let transmit = |part| {
                let part: FilePart = serde_json::from_slice(&serde_json::to_vec(&part).unwrap()).unwrap();
                part.store(folder.path()).unwrap();
            };
            FilePart::send_all(&source, name.as_ref(), transmit).unwrap();
            assert_eq!(fs::read(folder.path().join(name)).unwrap(), bytes);
        }
        for name in [Path::new("../source"), &source] {
            assert!(
                FilePart { name: name.into(), data: Bytes(vec![1]) }.store(&folder.path().join("a")).is_err()
            );
        }
    }
}
