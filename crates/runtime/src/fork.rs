//! Copies of this process. In a copy, a simulation can go another way, or be looked at without being changed.

use std::io::{self, Read, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

use rustix::process::{Pid, WaitOptions, waitpid};

/// Forks this process. Returns `None` in the new one, which has only the calling thread.
pub fn fork() -> io::Result<Option<Pid>> {
    // SAFETY: the copy shares no memory. Callers have no other thread, or take none of its locks.
    let number = unsafe { libc::fork() };
    if number < 0 { Err(io::Error::last_os_error()) } else { Ok(Pid::from_raw(number)) }
}

/// Ends a copy of this process at once: what it has in memory belongs to the original.
pub fn leave(status: i32) -> ! {
    // SAFETY: nothing follows.
    unsafe { libc::_exit(status) }
}

/// Computes bytes in a copy of this process, which is killed after so many seconds.
pub fn compute_in_copy(seconds: u32, compute: impl FnOnce() -> Vec<u8>) -> io::Result<Vec<u8>> {
    let (mut reader, mut writer) = io::pipe()?;
    let Some(copy) = fork()? else {
        // SAFETY: only sets a timer.
        unsafe { libc::alarm(seconds) };
        let written =
            catch_unwind(AssertUnwindSafe(compute)).is_ok_and(|bytes| writer.write_all(&bytes).is_ok());
        leave((!written).into())
    };
    drop(writer);
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes)?;
    match waitpid(Some(copy), WaitOptions::empty())? {
        Some((_, status)) if status.exit_status() == Some(0) => Ok(bytes),
        _ => Err(io::Error::other(format!("no result within {seconds} s"))),
    }
}
