//! Decides which process executes which run. Each process has a folder of its own, with a mark that it touches at intervals,
//! and claims a run before it begins. Host names and process numbers do not tell processes apart, because containers share
//! them. Locks of files do not hold on every NFS, but exclusive creation does.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use crossbeam_channel::{RecvTimeoutError, Sender};
use rustix::fs::{Timespec, Timestamps, UTIME_NOW, futimens};
use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};
use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;

/// Interval at which a process touches its mark.
const TOUCH_INTERVAL: Duration = Duration::from_secs(10);

/// Age of a mark whose process counts as dead. Attributes on NFS can be old by a few seconds.
const STALE_AGE: Duration = Duration::from_secs(60);

/// Age at which the folder of a dead process on another machine is removed. A process that was only paused continues there.
const ABANDONED_AGE: Duration = Duration::from_secs(24 * 3600);

/// File in the folder of a process that says whose it is.
const MARK: &str = "owner.json";

/// The folder of this process within the experiment's, and its claims. Removed when dropped.
#[derive(Debug)]
pub struct Session {
    under_way: PathBuf,
    claims: PathBuf,
    /// Random: the name of the folder.
    token: String,
    owner: Owner,
    held: Mutex<BTreeSet<String>>,
    heartbeat: Option<(Sender<()>, JoinHandle<()>)>,
}

/// A process as others can check it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Owner {
    host: String,
    process: u32,
    /// Start of the process, in ticks since the machine's.
    started: u64,
    /// Identity of the machine's start.
    boot: String,
    /// Where the number of the process holds: each container has numbers of its own.
    namespace: String,
}

/// The answer to a claim.
#[derive(Debug, PartialEq, Eq)]
pub enum Claim {
    /// The run is this process's.
    Own {
        /// Processes that died while they executed the run.
        deaths: u32,
    },
    /// Another process executes it.
    Held(String),
}

impl Owner {
    fn own() -> Owner {
        let process = std::process::id();
        let text = |path: &str| fs::read_to_string(path).unwrap_or_default().trim().to_owned();
        let namespace = fs::read_link("/proc/self/ns/pid").unwrap_or_default();
        Owner {
            host: text("/proc/sys/kernel/hostname"),
            process,
            started: start_of(process).unwrap_or_default(),
            boot: text("/proc/sys/kernel/random/boot_id"),
            namespace: namespace.to_string_lossy().into_owned(),
        }
    }

    /// Whether the process has certainly ended. Only processes of the same machine and container can tell.
    fn has_ended(&self, own: &Owner) -> bool {
        if self.boot != own.boot || self.namespace != own.namespace {
            return false;
        }
        let pid = i32::try_from(self.process).ok().and_then(Pid::from_raw);
        let is_gone = pid.is_none_or(|pid| test_kill_process(pid) == Err(Errno::SRCH));
        // Other users' processes can be hidden, so a start that cannot be read proves nothing.
        is_gone || start_of(self.process).is_some_and(|started| started != self.started)
    }
}

/// Start of a process in ticks since that of the machine; the greatest number if the process only waits to be reaped.
fn start_of(process: u32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // The name before the last bracket can hold anything.
    let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
    if fields[0] == "Z" { Some(u64::MAX) } else { fields.get(19)?.parse().ok() }
}

/// Sets the time of a file to that of its server, and returns it.
fn touch(mark: &Path) -> io::Result<SystemTime> {
    let file = OpenOptions::new().write(true).open(mark)?;
    let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    futimens(&file, &Timestamps { last_access: now, last_modification: now })?;
    file.metadata()?.modified()
}

impl Session {
    /// Begins the session of this process in the folder of an experiment, and removes those of dead processes.
    pub fn begin(folder: &Path) -> Result<Session, Failure> {
        let (under_way, claims) = (folder.join("under-way"), folder.join("claims"));
        let token = format!("{:016x}", rand::random::<u64>());
        let own = under_way.join(&token);
        let failed = |source| Failure::Write { path: own.clone(), source };
        fs::create_dir_all(&under_way).map_err(failed)?;
        fs::create_dir_all(&claims).map_err(failed)?;
        fs::create_dir(&own).map_err(failed)?;
        let owner = Owner::own();
        let text = serde_json::to_vec(&owner).expect("plain data always has a JSON form");
        let mark = own.join(MARK);
        fs::write(&mark, text).map_err(failed)?;
        let (stop, stopped) = crossbeam_channel::bounded::<()>(0);
        let beat = move || {
            while stopped.recv_timeout(TOUCH_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // A full disk or a lost server may be there again at the next turn.
                let _ = touch(&mark);
            }
        };
        let heartbeat = std::thread::Builder::new()
            .name("heartbeat".to_owned())
            .spawn(beat)
            .map_err(Failure::system("start a thread"))?;
        let held = Mutex::default();
        let session = Session { under_way, claims, token, owner, held, heartbeat: Some((stop, heartbeat)) };
        session.clean();
        Ok(session)
    }

    /// The folder of this process.
    pub fn folder(&self) -> PathBuf {
        self.under_way.join(&self.token)
    }

    /// Tells this process from the others.
    pub fn token(&self) -> &str {
        &self.token
    }

    /// Whether a token is that of another process, which is alive.
    pub fn is_other_living(&self, token: &str) -> bool {
        token != self.token && self.living(token).is_some()
    }

    /// Describes another process that is at work in the experiment's folder.
    pub fn other_process(&self) -> Option<String> {
        let tokens = fs::read_dir(&self.under_way)
            .ok()?
            .flatten()
            .map(|entry| entry.file_name().to_string_lossy().into_owned());
        tokens.filter(|token| *token != self.token).find_map(|token| self.living(&token))
    }

    /// Claims a run.
    pub fn claim(&self, run: &str) -> Result<Claim, Failure> {
        let path = self.claims.join(run);
        let failed = |source| Failure::Write { path: path.clone(), source };
        let mut deaths = 0;
        loop {
            match OpenOptions::new().write(true).create_new(true).open(&path) {
                Ok(mut file) => {
                    write!(file, "{} {deaths}", self.token).map_err(failed)?;
                    self.held().insert(run.to_owned());
                    return Ok(Claim::Own { deaths });
                }
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(failed(error)),
            }
            let text = match fs::read_to_string(&path) {
                Ok(text) => text,
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(failed(error)),
            };
            let (token, earlier) = text.split_once(' ').unwrap_or_default();
            let earlier: u32 = earlier.parse().unwrap_or_default();
            if token == self.token {
                return Ok(Claim::Own { deaths: earlier });
            }
            let holder = if token.is_empty() {
                // Its owner is just writing it, or died before it could.
                let is_new = self.age(&path).is_some_and(|age| age < STALE_AGE);
                is_new.then(|| "another process".to_owned())
            } else {
                self.living(token)
            };
            if let Some(holder) = holder {
                return Ok(Claim::Held(holder));
            }
            deaths = earlier + 1;
            // Two processes may come here at once, and one removes the other's claim. Then both execute the run, each in a
            // folder of its own, and the first whole one counts.
            let _ = fs::remove_file(&path);
        }
    }

    /// Gives up the claim on a run, which has ended or was interrupted.
    pub fn release(&self, run: &str) {
        if self.held().remove(run) {
            // A claim that stays belongs to a session that ends.
            let _ = fs::remove_file(self.claims.join(run));
        }
    }

    fn held(&self) -> std::sync::MutexGuard<'_, BTreeSet<String>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Time since a file was changed, by the clock of its server.
    fn age(&self, path: &Path) -> Option<Duration> {
        // Opening makes NFS ask the server for the time of the file.
        let changed =
            File::open(path).and_then(|file| file.metadata()).and_then(|data| data.modified()).ok()?;
        let now = touch(&self.folder().join(MARK)).unwrap_or_else(|_| SystemTime::now());
        Some(now.duration_since(changed).unwrap_or_default())
    }

    /// Describes the process of a session that is alive.
    fn living(&self, token: &str) -> Option<String> {
        let folder = self.under_way.join(token);
        let mark = folder.join(MARK);
        let age = self.age(&mark).or_else(|| self.age(&folder))?;
        let mut text = String::new();
        // Without a readable mark, its age alone decides.
        let _ = File::open(mark).and_then(|mut file| file.read_to_string(&mut text));
        let owner: Option<Owner> = serde_json::from_str(&text).ok();
        let has_ended = owner.as_ref().is_some_and(|owner| owner.has_ended(&self.owner));
        (age < STALE_AGE && !has_ended).then(|| match owner {
            Some(owner) => format!("process {} on {}", owner.process, owner.host),
            None => "another process".to_owned(),
        })
    }

    /// Removes what dead processes left.
    fn clean(&self) {
        for entry in fs::read_dir(&self.under_way).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name == self.token {
                continue;
            }
            let owner = fs::read(entry.path().join(MARK)).ok();
            let owner: Option<Owner> = owner.and_then(|text| serde_json::from_slice(&text).ok());
            let is_over = match owner {
                Some(owner) if owner.has_ended(&self.owner) => true,
                _ => self
                    .age(&entry.path().join(MARK))
                    .or_else(|| self.age(&entry.path()))
                    .is_none_or(|age| age > ABANDONED_AGE),
            };
            if is_over {
                // One that stays is tried again next time.
                let _ = fs::remove_dir_all(entry.path());
            }
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if let Some((stop, heartbeat)) = self.heartbeat.take() {
            drop(stop);
            // It cannot panic.
            let _ = heartbeat.join();
        }
        let held = std::mem::take(&mut *self.held());
        // What stays is taken for that of a dead process.
        held.iter().for_each(|run| drop(fs::remove_file(self.claims.join(run))));
        let _ = fs::remove_dir_all(self.folder());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Another process of the experiment, which died `ago` without a word.
    fn dead(folder: &Path, token: &str, owner: &Owner, ago: Duration) {
        let session = folder.join("under-way").join(token);
        fs::create_dir_all(&session).unwrap();
        fs::write(session.join(MARK), serde_json::to_vec(owner).unwrap()).unwrap();
        let mark = File::options().write(true).open(session.join(MARK)).unwrap();
        mark.set_modified(SystemTime::now() - ago).unwrap();
    }

    #[test]
    fn one_process_has_a_run() {
        let folder = tempfile::tempdir().unwrap();
        let [one, two] = [(); 2].map(|()| Session::begin(folder.path()).unwrap());
        assert_eq!(one.claim("a").unwrap(), Claim::Own { deaths: 0 });
        // Same host name, same process number: only the folder differs.
        assert!(matches!(two.claim("a").unwrap(), Claim::Held(who) if who.starts_with("process ")));
        assert_eq!(two.claim("b").unwrap(), Claim::Own { deaths: 0 });
        two.release("a");
        assert!(matches!(two.claim("a").unwrap(), Claim::Held(_)), "only its owner releases a claim");
        one.release("a");
        assert_eq!(two.claim("a").unwrap(), Claim::Own { deaths: 0 });
        drop((one, two));
        for left in ["under-way", "claims"] {
            assert_eq!(fs::read_dir(folder.path().join(left)).unwrap().count(), 0, "{left}");
        }
    }

    #[test]
    fn a_dead_process_loses_its_runs() {
        let folder = tempfile::tempdir().unwrap();
        let session = Session::begin(folder.path()).unwrap();
        let here = Owner { started: 1, ..Owner::own() };
        let elsewhere = Owner { boot: "another".into(), ..Owner::own() };
        dead(folder.path(), "here", &here, Duration::ZERO);
        dead(folder.path(), "silent", &elsewhere, STALE_AGE * 2);
        dead(folder.path(), "living", &elsewhere, STALE_AGE / 2);
        for (run, text) in [("a", "here 0"), ("b", "silent 1"), ("c", "living 0"), ("d", "")] {
            fs::write(session.claims.join(run), text).unwrap();
        }
        assert_eq!(session.claim("a").unwrap(), Claim::Own { deaths: 1 });
        assert_eq!(session.claim("b").unwrap(), Claim::Own { deaths: 2 });
        assert!(matches!(session.claim("c").unwrap(), Claim::Held(_)));
        assert!(matches!(session.claim("d").unwrap(), Claim::Held(_)));
        // A process that was only paused finds its folder again.
        session.clean();
        let left = |token: &str| folder.path().join("under-way").join(token).exists();
        assert_eq!([left("here"), left("silent"), left("living")], [false, true, true]);
    }
}
