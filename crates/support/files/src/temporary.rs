//! A temporary folder that disappears with its process, even if a hangup or another signal ends it.
//!
//! Commands handle signals only while they have results to save, and some leave hangups alone on purpose. So this module takes each
//! signal that would end the process, removes the folder, and then lets the signal take effect. A handler may not allocate or lock,
//! which is why the removal uses bare system calls.

use std::ffi::{CStr, CString, c_int};
use std::fs::DirBuilder;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::OnceLock;

use rustix::fs::{AtFlags, CWD, Mode, OFlags, RawDir, openat, unlinkat};
use rustix::io::Errno;

/// Child processes can add files while the folder is being emptied.
const REMOVAL_ATTEMPTS: u32 = 5;

/// The process that has created the folder, and its path. Forks of that process must leave the folder alone.
static FOLDER: OnceLock<(u32, CString)> = OnceLock::new();

/// Creates this process's folder, which only this user can read.
pub(crate) fn create_folder() -> io::Result<PathBuf> {
    let name = format!("splay-files-{}-{:08x}", std::process::id(), rand::random::<u32>());
    let folder = std::path::absolute(std::env::temp_dir().join(name))?;
    let path = CString::new(folder.as_os_str().as_bytes())?;
    FOLDER.set((std::process::id(), path)).expect("a process has one store");
    // SAFETY: the functions live as long as the process, and `end_by_signal` only makes system calls. Destructors wouldn't do,
    // because interrupted commands call `exit`.
    unsafe {
        libc::atexit(remove_folder);
        for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTERM] {
            if handler_of(signal) == libc::SIG_DFL {
                let mut action: libc::sigaction = std::mem::zeroed();
                action.sa_sigaction = own_handler();
                action.sa_flags = libc::SA_NODEFER;
                libc::sigaction(signal, &raw const action, std::ptr::null_mut());
            }
        }
    }
    DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
    Ok(folder)
}

fn own_handler() -> libc::sighandler_t {
    end_by_signal as *const () as libc::sighandler_t
}

fn handler_of(signal: c_int) -> libc::sighandler_t {
    // SAFETY: zeros are a valid action, and the call only reads the present one into it.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal, std::ptr::null(), &raw mut action);
        action.sa_sigaction
    }
}

extern "C" fn end_by_signal(signal: c_int) {
    // When a command installs its own handler, `signal_hook` keeps calling the earlier one.
    if handler_of(signal) != own_handler() {
        return;
    }
    remove_folder();
    // SAFETY: a handler may call all three.
    unsafe {
        libc::signal(signal, libc::SIG_DFL);
        libc::raise(signal);
        // The first process of a container survives that.
        libc::_exit(128 + signal);
    }
}

extern "C" fn remove_folder() {
    if let Some((owner, folder)) = FOLDER.get()
        && *owner == std::process::id()
    {
        for _ in 0..REMOVAL_ATTEMPTS {
            if remove(CWD, folder) != Err(Errno::NOTEMPTY) {
                return;
            }
        }
    }
}

/// Removes a file, or a folder with everything in it. It never follows a symbolic link.
fn remove(parent: BorrowedFd<'_>, name: &CStr) -> Result<(), Errno> {
    match unlinkat(parent, name, AtFlags::empty()) {
        Err(Errno::ISDIR | Errno::PERM) => {}
        outcome => return outcome,
    }
    let folder = openat(parent, name, OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?;
    let mut buffer = [MaybeUninit::uninit(); 1024];
    let mut entries = RawDir::new(&folder, &mut buffer);
    while let Some(Ok(entry)) = entries.next() {
        if ![c".", c".."].contains(&entry.file_name()) {
            // Whatever remains makes the folder's own removal fail.
            let _ = remove(folder.as_fd(), entry.file_name());
        }
    }
    unlinkat(parent, name, AtFlags::REMOVEDIR)
}
