//! The folder of a testbed that this command starts, and the private files in it.
//!
//! A temporary folder has to go even after `kill -9` of this process, so a shell script waits for the end and removes it. The
//! folder of `splay up` may have the only copy of a job's results, though. So the script first asks the controller's database
//! whether anything is unfetched, and then moves the folder to the user's state folder, which survives a reboot. The folder of
//! `--on` has a [`DISPOSABLE_FILE`] instead, which a run deletes if it can't save its results.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use splay_common::failure::Failure;
use splay_common::shell::shell_line;
use splay_files::private;
use splay_machines::installed_program;

use crate::testbed::fetched::DISPOSABLE_FILE;

/// Its arguments are the folder, the controller's program if it should be asked, the folder's new place, and a message
/// each for the new place and the old one. A database that can't be read may have unfetched data too.
const CLEANUP: &str = r#"
# Without a line, the command was killed, and its programs can write to the folder for a moment.
read -r _ || sleep 2
if [ -e "$0/disposable" ] || [ ! -e "$0/controller/controller.db" ] ||
  { [ -n "$1" ] && unfetched=$("$1" unfetched --data "$0/controller") && [ -z "$unfetched" ]; }; then
  exec rm -rf -- "$0"
fi
umask 077
rm -f -- "$0"/controller/ballast*
message=$4
if [ -n "$2" ] && mkdir -p -- "${2%/*}" && mkdir -- "$2"; then
  if cp -al -- "$0/." "$2" 2>/dev/null || cp -a -- "$0/." "$2"; then
    message=$3
    rm -rf -- "$0"
  else
    rm -rf -- "$2"
  fi
fi
printf '%s\n' "$message" >&2
"#;

#[derive(Debug)]
pub struct Folder {
    pub path: PathBuf,
    /// Only the command's own jobs run here, and it fetches their results.
    pub is_scratch: bool,
    /// Runs [`CLEANUP`] when its input closes.
    cleanup: Option<Child>,
}

impl Folder {
    /// The user's own folder, which stays. If it exists, it keeps its permissions.
    pub fn named(path: &Path) -> Result<Folder, Failure> {
        let made = private::create_folder(path);
        let path = made.and_then(|()| path.canonicalize()).map_err(unwritten(path))?;
        if path.to_str().is_none() {
            return Err(Failure::Usage(format!("{}: a testbed needs a path in UTF-8", path.display())));
        }
        Ok(Folder { path, is_scratch: false, cleanup: None })
    }

    /// A temporary folder that goes when it's dropped, unless a run has failed to save its results.
    pub fn scratch() -> Result<Folder, Failure> {
        let mut folder = Folder::temporary(Path::new(""))?;
        folder.is_scratch = true;
        write_privately(&folder.path.join(DISPOSABLE_FILE), "")?;
        Ok(folder)
    }

    /// A temporary folder that only goes if it has nothing to lose.
    pub fn until_fetched() -> Result<Folder, Failure> {
        Folder::temporary(&installed_program("splay-controller")?)
    }

    /// `controller` is the program that looks for unfetched data, or empty.
    fn temporary(controller: &Path) -> Result<Folder, Failure> {
        let parent = std::env::temp_dir();
        let made = private::temporary_folder(&parent, "splay-up-").map_err(unwritten(&parent))?;
        let mut folder = Folder::named(&made.keep())?;
        let name = folder.path.file_name().expect("a temporary folder has a name");
        let place = splay_common::xdg::state_folder().map(|state| state.join("splay/testbeds").join(name));
        let place = place.unwrap_or_default();
        let messages = [&place, &folder.path].map(|path| {
            let path = path.display().to_string();
            let quoted = shell_line(std::slice::from_ref(&path));
            format!(
                "splay: some logs or results haven't been fetched, so the testbed is kept in {path}\n\
                 splay: to get them with `splay logs` and `splay results`, start it again: splay up --data {quoted}\n\
                 splay: to remove it: rm -r {quoted}"
            )
        });
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", CLEANUP])
            .args([folder.path.as_path(), controller, place.as_path()])
            .args(messages);
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null());
        folder.cleanup = Some(command.spawn().map_err(Failure::system("start sh"))?);
        Ok(folder)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        if let Some(cleanup) = &mut self.cleanup {
            let _ = writeln!(cleanup.stdin.take().expect("it is a pipe"));
            let _ = cleanup.wait();
        }
    }
}

fn unwritten(path: &Path) -> impl Fn(io::Error) -> Failure {
    |source| Failure::Write { path: path.to_owned(), source }
}

/// Replaces a file by one that only its owner can read.
pub fn write_privately(path: &Path, text: &str) -> Result<(), Failure> {
    // Somebody may still have the earlier file open.
    let _ = std::fs::remove_file(path);
    let file = private::options().create_new(true).write(true).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(unwritten(path))
}
