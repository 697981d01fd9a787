//! The folder of a testbed that this command starts, and the private files in it.
//!
//! A temporary folder has to go even after `kill -9` of this process, so a shell script waits for the end and removes it. The
//! folder of `splay up` may have the only copy of a job's results, though. So the script first asks the controller's database
//! whether anything is unfetched, and then moves the folder to the user's state folder, which survives a reboot.

use std::ffi::OsString;
use std::fs::{DirBuilder, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use splay_common::failure::Failure;
use splay_common::shell::shell_line;
use splay_machines::installed_program;

/// Its arguments are the folder and, if it may have to stay, the controller's program, the folder's new place, and a message
/// each for the new place and the old one. A database that can't be read may have unfetched data too.
const CLEANUP: &str = r#"
# Without a line, the command was killed, and its programs can write to the folder for a moment.
read -r _ || sleep 2
if [ $# = 0 ] || [ ! -e "$0/controller/controller.db" ] ||
  { unfetched=$("$1" unfetched --data "$0/controller") && [ -z "$unfetched" ]; }; then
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
        let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
        let path = made.and_then(|()| path.canonicalize()).map_err(unwritten(path))?;
        if path.to_str().is_none() {
            return Err(Failure::Usage(format!("{}: a testbed needs a path in UTF-8", path.display())));
        }
        Ok(Folder { path, is_scratch: false, cleanup: None })
    }

    /// A temporary folder that goes when it's dropped.
    pub fn scratch() -> Result<Folder, Failure> {
        let mut folder = Folder::temporary()?;
        folder.is_scratch = true;
        folder.start_cleanup(&[], Stdio::null())?;
        Ok(folder)
    }

    /// A temporary folder that only goes if it has nothing to lose.
    pub fn until_fetched() -> Result<Folder, Failure> {
        let controller = installed_program("splay-controller")?;
        let mut folder = Folder::temporary()?;
        let name = folder.path.file_name().expect("a temporary folder has a name");
        let place = splay_common::xdg::state_folder().map(|state| state.join("splay/testbeds").join(name));
        let place = place.unwrap_or_default();
        let [moved, left] = [&place, &folder.path].map(|path| {
            let path = path.display().to_string();
            format!(
                "splay: some logs or results haven't been fetched, so the testbed is kept in {path}\n\
                 splay: to get them with `splay logs` and `splay results`, start it again: splay up --data {}",
                shell_line(std::slice::from_ref(&path))
            )
        });
        folder
            .start_cleanup(&[controller.into(), place.into(), moved.into(), left.into()], Stdio::inherit())?;
        Ok(folder)
    }

    fn temporary() -> Result<Folder, Failure> {
        let made =
            tempfile::Builder::new().prefix("splay-up-").permissions(Permissions::from_mode(0o700)).tempdir();
        Folder::named(&made.map_err(unwritten(&std::env::temp_dir()))?.keep())
    }

    fn start_cleanup(&mut self, arguments: &[OsString], messages: Stdio) -> Result<(), Failure> {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", CLEANUP]).arg(&self.path).args(arguments).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(messages);
        self.cleanup = Some(command.spawn().map_err(Failure::system("start sh"))?);
        Ok(())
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

/// Opens a file for appending. Only its owner can read it, even if an earlier testbed has left it open to others.
pub fn append_privately(path: &Path) -> io::Result<File> {
    let file = File::options().create(true).append(true).mode(0o600).open(path)?;
    file.set_permissions(Permissions::from_mode(0o600))?;
    Ok(file)
}

/// Replaces a file by one that only its owner can read.
pub fn write_privately(path: &Path, text: &str) -> Result<(), Failure> {
    // Somebody may still have the earlier file open.
    let _ = std::fs::remove_file(path);
    let file = File::options().create_new(true).write(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(unwritten(path))
}

/// Creates a folder that only its owner can enter, or closes one that exists.
pub fn create_privately(path: &Path) -> Result<(), Failure> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.and_then(|()| std::fs::set_permissions(path, Permissions::from_mode(0o700))).map_err(unwritten(path))
}
