//! Ports that running commands of this user have reserved. A command finds free ports some time before it
//! binds them; a reservation keeps other commands from taking them in between.
//!
//! A reservation is a locked file `FIRST-LAST` in a folder of the user. The lock ends with the process. A
//! file without a lock is a leftover, which the next reader removes.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::ops::RangeInclusive;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use splay_common::failure::{Failure, ReservedPorts};

/// Lock file that serializes access to the reservations.
const LOCK_FILE: &str = "gate";

/// The holder of the lock binds up to some thousand ports.
const LOCK_TIMEOUT: Duration = Duration::from_secs(20);

/// Reserved ports; released when dropped.
#[derive(Debug)]
pub struct Reservation {
    /// `None`: the folder is not usable, so other commands do not see the reservation.
    file: Option<(PathBuf, File)>,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        // Remove the file before its lock ends, so that another command cannot lock it in between.
        self.file.as_ref().map(|(path, _)| fs::remove_file(path));
    }
}

/// All reservations. No other command can reserve ports while this value exists.
#[derive(Debug)]
pub struct Reservations {
    /// Folder and lock file; `None`: the folder is not usable.
    folder: Option<(PathBuf, File)>,
    reserved: Vec<ReservedPorts>,
}

impl Reservations {
    /// Reads the reservations of this user.
    pub fn open() -> Reservations {
        Reservations::of(&reservations_folder())
    }

    /// Reads the reservations in a folder and creates it if it is missing. An unusable folder counts as
    /// empty.
    fn of(folder: &Path) -> Reservations {
        match Reservations::read(folder) {
            Ok(reservations) => reservations,
            Err(error) => {
                tracing::debug!(%error, folder = %folder.display(), "ports cannot be reserved");
                Reservations { folder: None, reserved: Vec::new() }
            }
        }
    }

    fn read(folder: &Path) -> io::Result<Reservations> {
        create_private_folder(folder)?;
        let lock = lock_with_timeout(&folder.join(LOCK_FILE))?;
        let mut reserved = Vec::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let Some(ports) = entry.file_name().to_str().and_then(parse_range) else { continue };
            let mut file = match File::open(entry.path()) {
                Ok(file) => file,
                // Its process has just ended.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            match file.try_lock() {
                Ok(()) => drop(fs::remove_file(entry.path())),
                Err(TryLockError::WouldBlock) => {
                    let mut holder = String::new();
                    file.read_to_string(&mut holder)?;
                    reserved.push(ReservedPorts { ports, holder });
                }
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
        Ok(Reservations { folder: Some((folder.to_owned(), lock)), reserved })
    }

    /// The reservation that contains one of these ports.
    pub fn holder(&self, ports: &RangeInclusive<u16>) -> Option<&ReservedPorts> {
        self.reserved
            .iter()
            .find(|reserved| reserved.ports.start() <= ports.end() && ports.start() <= reserved.ports.end())
    }

    /// Reserves ports that are free.
    pub fn take(self, ports: &RangeInclusive<u16>, command: &str) -> Result<Reservation, Failure> {
        let Some((folder, _gate)) = self.folder else { return Ok(Reservation { file: None }) };
        let path = folder.join(format!("{}-{}", ports.start(), ports.end()));
        let write = || {
            let mut file = private_file(&path)?;
            file.try_lock().map_err(io::Error::from)?;
            write!(file, "{command} (process {})", std::process::id())?;
            Ok(file)
        };
        let file = write().map_err(|source| Failure::Write { path: path.clone(), source })?;
        Ok(Reservation { file: Some((path, file)) })
    }
}

/// Parses `20000-20004`.
fn parse_range(name: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = name.split_once('-')?;
    Some(first.parse().ok()?..=last.parse().ok()?)
}

/// A folder of the user that lasts until the machine restarts. Each network namespace has its own, because
/// containers can share folders and still have separate ports.
fn reservations_folder() -> PathBuf {
    let user = rustix::process::getuid().as_raw();
    let network = network_namespace();
    match splay_common::xdg::runtime_folder() {
        Some(folder) => folder.join(format!("splay-ports-{network}")),
        None => std::env::temp_dir().join(format!("splay-ports-{user}-{network}")),
    }
}

/// Number of this process's network namespace; 0 without `/proc`.
fn network_namespace() -> u64 {
    let link = fs::read_link("/proc/self/ns/net").unwrap_or_default();
    let digits = |text: &str| text.strip_prefix("net:[")?.strip_suffix(']')?.parse().ok();
    link.to_str().and_then(digits).unwrap_or(0)
}

/// Creates the folder if it is missing, and checks that only this user can write to it.
fn create_private_folder(folder: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    let about = fs::symlink_metadata(folder)?;
    let ours =
        about.is_dir() && about.uid() == rustix::process::getuid().as_raw() && about.mode() & 0o022 == 0;
    if ours { Ok(()) } else { Err(io::Error::other("the folder belongs to another user")) }
}

fn private_file(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).create(true).truncate(true).mode(0o600).open(path)
}

fn lock_with_timeout(path: &Path) -> io::Result<File> {
    let file = private_file(path)?;
    let give_up = Instant::now() + LOCK_TIMEOUT;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if Instant::now() < give_up => {
                std::thread::sleep(Duration::from_millis(5));
            }
            Err(error) => return Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reservation_is_visible_until_it_is_dropped() {
        let folder = tempfile::tempdir().unwrap();
        let place = folder.path().join("ports");
        let kept = Reservations::of(&place).take(&(20_000..=20_004), "splay run").unwrap();
        let seen = Reservations::of(&place);
        let reserved = seen.holder(&(20_004..=20_010)).unwrap();
        assert_eq!(reserved.ports, 20_000..=20_004);
        assert_eq!(reserved.holder, format!("splay run (process {})", std::process::id()));
        assert_eq!((seen.holder(&(20_005..=20_010)), seen.holder(&(1..=19_999))), (None, None));
        drop((seen, kept));
        assert_eq!(Reservations::of(&place).holder(&(1..=u16::MAX)), None);
        assert_eq!(fs::read_dir(&place).unwrap().count(), 1, "only the lock file");
    }

    #[test]
    fn each_network_has_its_own_folder() {
        let inode = fs::metadata("/proc/self/ns/net").unwrap().ino();
        assert_eq!(network_namespace(), inode);
        assert!(reservations_folder().to_str().unwrap().ends_with(&format!("-{inode}")));
    }

    #[test]
    fn reservations_of_ended_processes_are_removed() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("20000-20004"), "splay run (process 1)").unwrap();
        assert_eq!(Reservations::of(folder.path()).holder(&(20_000..=20_000)), None);
        assert!(!folder.path().join("20000-20004").exists());
    }

    #[test]
    fn a_place_of_others_is_not_used() {
        use std::os::unix::fs::PermissionsExt;
        let folder = tempfile::tempdir().unwrap();
        fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o777)).unwrap();
        let reservation = Reservations::of(folder.path()).take(&(1..=2), "splay run").unwrap();
        assert!(reservation.file.is_none() && fs::read_dir(folder.path()).unwrap().count() == 0);
    }
}
