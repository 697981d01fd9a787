//! Keeps the limit on open files out of a simulation's results.
//!
//! Each file that a simulated instance has open takes a descriptor of this process, so thousands of nodes can
//! run out together where no real node would. A program that handled the error would carry on with other
//! numbers. The command therefore raises its soft limit when it starts, and a simulation that reaches even
//! the hard limit ends at once.
//!
//! Instances also leave a few descriptors unused, just below 1,024. A shell command inherits all open files
//! and needs some more, and `select`, which the prompt's line editor calls, accepts no higher numbers.

use std::ffi::{c_char, c_int};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::sync::LazyLock;

use libc::FILE;
use rustix::process::{Resource, getrlimit};
use splay_common::failure::{STATUS_MACHINE, print_status};
use splay_drivers::system::descriptors::original_limit;
use splay_runtime::vm::Ctx;

/// Enough for a shell with a long pipeline.
const SPARE_DESCRIPTORS: c_int = 32;

static SPARE: LazyLock<Range<c_int>> = LazyLock::new(|| {
    let end = limit().min(libc::FD_SETSIZE as u64) as c_int;
    end - SPARE_DESCRIPTORS..end
});

fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// The user's own limit, for a program's shell command. `None`: the command keeps this process's limit, because the open files that it
/// inherits would take up too much of the user's.
pub fn limit_for_shell() -> Option<u64> {
    let limit = original_limit()?;
    let lowest_free = rustix::io::fcntl_dupfd_cloexec(io::stderr(), 0).ok()?.as_raw_fd();
    ((lowest_free as u64) < limit / 2).then_some(limit)
}

/// Takes the result of `open`, and returns the descriptor to use instead.
///
/// # Safety
/// Nothing else uses the descriptor yet.
pub unsafe fn place_descriptor(descriptor: c_int) -> c_int {
    if descriptor < 0 {
        check_failure();
        return descriptor;
    }
    let Some(copy) = copy_if_spare(descriptor) else { return descriptor };
    // SAFETY: as promised by the caller.
    unsafe { libc::close(descriptor) };
    copy
}

/// Takes the result of `fopen`, and returns the stream to use instead.
///
/// # Safety
/// The stream is null, or has just been opened with this mode.
pub unsafe fn place_stream(stream: *mut FILE, mode: *const c_char) -> *mut FILE {
    if stream.is_null() {
        check_failure();
        return stream;
    }
    // SAFETY: as promised by the caller. The copy is open in the same mode.
    unsafe {
        let Some(copy) = copy_if_spare(libc::fileno(stream)) else { return stream };
        libc::fclose(stream);
        libc::fdopen(copy, mode)
    }
}

/// If an instance has received a spare descriptor, returns a duplicate with a higher number.
fn copy_if_spare(descriptor: c_int) -> Option<c_int> {
    if !Ctx::with_running(|_| SPARE.contains(&descriptor))? {
        return None;
    }
    // SAFETY: these requests take numbers, and change no open descriptor.
    let copy = unsafe {
        let closes_on_exec = libc::fcntl(descriptor, libc::F_GETFD) & libc::FD_CLOEXEC != 0;
        let request = if closes_on_exec { libc::F_DUPFD_CLOEXEC } else { libc::F_DUPFD };
        libc::fcntl(descriptor, request, SPARE.end)
    };
    if copy < 0 {
        end_simulation(libc::EMFILE);
        return None;
    }
    Some(copy)
}

/// Call this when a function of the C library has just failed to open something.
pub fn check_failure() {
    if let Some(code @ (libc::EMFILE | libc::ENFILE)) = io::Error::last_os_error().raw_os_error() {
        end_simulation(code);
    }
}

/// Ends the process if a simulated instance is running. On real sockets, the shortage is real too.
fn end_simulation(code: c_int) {
    if Ctx::with_running(|cx| cx.driver().is_virtual()) != Some(true) {
        return;
    }
    let (shortage, remedy) = if code == libc::ENFILE {
        ("this machine allows".to_owned(), "`sysctl fs.file-max`")
    } else {
        (format!("the limit of {} descriptors allows", limit()), "`ulimit -Hn` as root")
    };
    print_status(&format!(
        "the simulated instances have more files open than {shortage}: close files sooner, simulate fewer \
         instances, or raise the limit with {remedy}"
    ));
    // SAFETY: ends the process at once. This may be a fork, whose exit handlers belong to its parent.
    unsafe { libc::_exit(STATUS_MACHINE.into()) }
}
