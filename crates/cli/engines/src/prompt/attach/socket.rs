//! The Unix socket of a run. It is in the run's results folder; if its path would be too long, it is in a
//! temporary folder, and the file `attach.path` in the results names it. Only the user can access it.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use splay_common::failure::Failure;
use splay_common::xdg;

const SOCKET: &str = "attach.sock";

/// File with the path of a socket outside of the results folder.
const POINTER: &str = "attach.path";

/// The system's limit for the path of a socket (`sun_path`), without the final zero byte.
const MAX_PATH_BYTES: usize = 107;

/// The socket of this process's run; removed when dropped.
#[derive(Debug)]
pub struct RunSocket {
    socket: PathBuf,
    /// Removed in this order after the socket.
    pointer: Option<PathBuf>,
    folder: Option<PathBuf>,
}

impl RunSocket {
    /// Creates the socket of a run and listens on it.
    pub fn listen(results: &Path) -> Result<(RunSocket, UnixListener), Failure> {
        let results = fs::canonicalize(results)
            .map_err(|source| Failure::Write { path: results.to_owned(), source })?;
        let near = results.join(SOCKET);
        let run_socket = if near.as_os_str().len() <= MAX_PATH_BYTES {
            RunSocket { socket: near, pointer: None, folder: None }
        } else {
            RunSocket::in_temporary_folder(&results)?
        };
        match bind_private(&run_socket.socket) {
            Ok(listener) => Ok((run_socket, listener)),
            Err(source) => Err(Failure::Write { path: run_socket.socket.clone(), source }),
        }
    }

    fn in_temporary_folder(results: &Path) -> Result<RunSocket, Failure> {
        let root = xdg::runtime_folder().unwrap_or_else(std::env::temp_dir);
        let made = splay_files::private::temporary_folder(&root, "splay-");
        let folder = made.map_err(|source| Failure::Write { path: root, source })?.keep();
        let (socket, pointer) = (folder.join(SOCKET), results.join(POINTER));
        let run_socket = RunSocket { socket, pointer: Some(pointer.clone()), folder: Some(folder) };
        fs::write(&pointer, run_socket.socket.as_os_str().as_bytes())
            .map_err(|source| Failure::Write { path: pointer, source })?;
        Ok(run_socket)
    }
}

impl Drop for RunSocket {
    fn drop(&mut self) {
        // Files that remain do no harm: no process listens there.
        let _ = fs::remove_file(&self.socket);
        let _ = self.pointer.as_ref().map(fs::remove_file);
        let _ = self.folder.as_ref().map(fs::remove_dir);
    }
}

/// Binds the socket in a private folder and moves it out once its own permissions are set.
fn bind_private(socket: &Path) -> io::Result<UnixListener> {
    let folder = socket.with_file_name(".attach");
    DirBuilder::new().mode(0o700).create(&folder)?;
    let inside = folder.join("s");
    let bound = UnixListener::bind(&inside).and_then(|listener| {
        fs::set_permissions(&inside, Permissions::from_mode(0o600))?;
        fs::rename(&inside, socket)?;
        Ok(listener)
    });
    let _ = fs::remove_file(&inside);
    fs::remove_dir(&folder)?;
    bound
}

/// The path of a run's socket; `None`: the run has ended, or has no socket.
fn socket_of(run: &Path) -> Option<PathBuf> {
    let near = run.join(SOCKET);
    if near.exists() {
        return fs::canonicalize(near).ok();
    }
    let text = fs::read(run.join(POINTER)).ok()?;
    Some(PathBuf::from(OsStr::from_bytes(&text)))
}

/// Finds a run by its folder or by the name of its application. Without `wanted`, finds the latest run with a
/// socket.
pub fn find_run(runs: &Path, wanted: Option<&Path>) -> Result<PathBuf, Failure> {
    let Some(wanted) = wanted else { return latest_run(runs) };
    let stem = wanted.file_stem().map(|stem| runs.join(stem));
    let named = runs.join(wanted);
    let candidates = [Some(wanted), Some(named.as_path()), stem.as_deref()];
    let is_run = |path: &Path| path.join("options.json").is_file();
    for candidate in candidates.into_iter().flatten() {
        for run in [candidate.to_owned(), candidate.join("latest")] {
            if is_run(&run) {
                return Ok(run);
            }
        }
    }
    let message = format!(
        "no run `{}`: neither a results folder nor an application in {}",
        wanted.display(),
        runs.display()
    );
    Err(Failure::Unreachable(message))
}

fn latest_run(runs: &Path) -> Result<PathBuf, Failure> {
    let apps = fs::read_dir(runs)
        .map_err(|source| Failure::Folder { path: runs.to_owned(), source })?
        .flatten()
        .map(|app| app.path().join("latest"));
    let open = apps.filter_map(|run| {
        let made = fs::metadata(socket_of(&run)?).and_then(|about| about.modified()).ok()?;
        Some((made, run))
    });
    open.max().map(|(_, run)| run).ok_or_else(|| {
        Failure::Unreachable(format!(
            "there is no run to attach to in {}: start one with `splay run --attach`",
            runs.display()
        ))
    })
}

pub fn connect(run: &Path) -> Result<UnixStream, Failure> {
    let shown = run.display();
    let Some(socket) = socket_of(run) else {
        return Err(Failure::Unreachable(format!(
            "cannot attach to {shown}: it has finished, or was started without --attach"
        )));
    };
    UnixStream::connect(&socket).map_err(|error| {
        Failure::Unreachable(match error.kind() {
            io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound => format!("{shown} has finished"),
            _ => format!("cannot attach to {shown}: {error}"),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn socket_is_the_users_alone_and_goes_with_the_run() {
        let folder = tempfile::tempdir().unwrap();
        let (run_socket, _listener) = RunSocket::listen(folder.path()).unwrap();
        let socket = folder.path().join(SOCKET);
        assert_eq!(mode(&socket), 0o600);
        connect(folder.path()).unwrap();
        drop(run_socket);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
        assert_eq!(connect(folder.path()).unwrap_err().status(), 3);
    }

    #[test]
    fn long_paths_point_in_temporary_folder() {
        let folder = tempfile::tempdir().unwrap();
        let deep = folder.path().join("x".repeat(120));
        fs::create_dir(&deep).unwrap();
        let (run_socket, _listener) = RunSocket::listen(&deep).unwrap();
        let socket = socket_of(&deep).unwrap();
        assert!(socket.as_os_str().len() <= MAX_PATH_BYTES, "{socket:?}");
        assert_eq!((mode(&socket), mode(socket.parent().unwrap())), (0o600, 0o700));
        connect(&deep).unwrap();
        drop(run_socket);
        assert!(!socket.parent().unwrap().exists() && fs::read_dir(&deep).unwrap().count() == 0);
    }

    #[test]
    fn runs_are_found_by_folder_and_by_application() {
        let root = tempfile::tempdir().unwrap();
        let run = root.path().join("ring/one");
        fs::create_dir_all(&run).unwrap();
        fs::write(run.join("options.json"), "{}").unwrap();
        std::os::unix::fs::symlink("one", root.path().join("ring/latest")).unwrap();
        let latest = root.path().join("ring/latest");
        for wanted in ["ring", "ring.lua", "apps/ring.lua"] {
            assert_eq!(find_run(root.path(), Some(Path::new(wanted))).unwrap(), latest, "{wanted}");
        }
        assert_eq!(find_run(Path::new("nowhere"), Some(&run)).unwrap(), run);
        assert!(find_run(root.path(), Some(Path::new("other"))).is_err());
        let nothing = find_run(root.path(), None).unwrap_err().to_string();
        assert!(nothing.contains("splay run --attach"), "{nothing}");
        let (_run_socket, _listener) = RunSocket::listen(&run).unwrap();
        assert_eq!(find_run(root.path(), None).unwrap(), latest);
    }
}
