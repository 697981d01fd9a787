//! Copies of this process. In a copy, a simulation can go another way, or be looked at without being changed.

pub mod descriptors;
mod isolation;

use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, WaitOptions, waitpid};

/// The kernel counts a thread for a moment after its end. On a busy machine that moment can be long.
const THREAD_END_TIMEOUT: Duration = Duration::from_secs(2);

const THREAD_END_POLL_INTERVAL: Duration = Duration::from_micros(50);

/// Proof that the process has one OS thread, so that no lock is held in a copy of it.
#[derive(Debug)]
pub struct SingleThread(());

/// Calls a function that may [`fork`], and that starts no thread. Fails if the process has another thread.
pub fn with_single_thread<T>(body: impl FnOnce(&SingleThread) -> io::Result<T>) -> io::Result<T> {
    // A thread that has outlasted one wait, such as that of a C module, is not waited for again.
    static HAS_LASTING_THREAD: AtomicBool = AtomicBool::new(false);
    let begun = Instant::now();
    while count_threads()? > 1 {
        if HAS_LASTING_THREAD.load(Ordering::Relaxed) || begun.elapsed() > THREAD_END_TIMEOUT {
            HAS_LASTING_THREAD.store(true, Ordering::Relaxed);
            return Err(io::Error::other("a process with several threads cannot fork"));
        }
        std::thread::sleep(THREAD_END_POLL_INTERVAL);
    }
    body(&SingleThread(()))
}

fn count_threads() -> io::Result<u64> {
    // A folder has two links, and one for each folder in it.
    Ok(std::fs::metadata("/proc/self/task")?.nlink().saturating_sub(2))
}

/// Forks this process. Returns `None` in the new one, which shares all [open files](descriptors).
pub fn fork(_: &SingleThread) -> io::Result<Option<Pid>> {
    // SAFETY: there is no other thread.
    unsafe { fork_unchecked() }
}

/// # Safety
/// The copy has only the calling thread. It must use nothing that another thread may have locked or half changed.
unsafe fn fork_unchecked() -> io::Result<Option<Pid>> {
    // SAFETY: as promised by the caller.
    let number = unsafe { libc::fork() };
    if number < 0 { Err(io::Error::last_os_error()) } else { Ok(Pid::from_raw(number)) }
}

/// Ends a copy of this process at once: what it has in memory belongs to the original.
pub fn leave(status: i32) -> ! {
    // SAFETY: nothing follows.
    unsafe { libc::_exit(status) }
}

/// Computes bytes in a copy of this process, which is killed after `seconds`. The copy can read files, but change none.
///
/// # Safety
/// Other threads may run. `compute` must use no data that they change without a lock. If it needs a lock that one of them
/// holds, it waits until it is killed.
pub unsafe fn compute_in_copy(seconds: u32, compute: impl FnOnce() -> Vec<u8>) -> io::Result<Vec<u8>> {
    isolation::prepare();
    let (mut reader, mut writer) = io::pipe()?;
    // SAFETY: as promised by the caller.
    let Some(copy) = (unsafe { fork_unchecked() })? else {
        restart_time_limit(seconds);
        drop(reader);
        let result = isolation::isolate(&SingleThread(()), writer.as_raw_fd())
            .and_then(|()| catch_unwind(AssertUnwindSafe(compute)).map_err(|_| io::Error::other("a panic")));
        let has_failed = result.is_err();
        let answer = result.unwrap_or_else(|error| error.to_string().into_bytes());
        leave((writer.write_all(&answer).is_err() || has_failed).into())
    };
    drop(writer);
    let mut answer = Vec::new();
    reader.read_to_end(&mut answer)?;
    match waitpid(Some(copy), WaitOptions::empty())?.and_then(|(_, status)| status.exit_status()) {
        Some(0) => Ok(answer),
        Some(_) => Err(io::Error::other(String::from_utf8_lossy(&answer))),
        None => Err(io::Error::other(format!("no result within {seconds} s"))),
    }
}

/// Gives the running [copy](compute_in_copy) this much time from now on.
pub fn restart_time_limit(seconds: u32) {
    // SAFETY: only sets a timer.
    unsafe { libc::alarm(seconds) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_thread_prevents_a_fork() {
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let thread = std::thread::spawn(move || ended.recv());
        let refused = with_single_thread(|_| Ok(())).unwrap_err();
        assert_eq!(refused.to_string(), "a process with several threads cannot fork");
        drop(end);
        thread.join().unwrap().unwrap_err();
    }
}
