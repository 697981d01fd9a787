//! Remembers that this machine had no room for something that a program wrote.
//!
//! Many programs ignore the result of a write, or tolerate the error, and their measurements then depend on the free space of
//! whichever disk they got. Lua's files are C streams, which can also fail when the garbage collector closes them. So the linker
//! puts [hooks](crate::hook_stream_writes) in front of the C library's functions. Injected disk faults never reach these.
//!
//! A stream also writes out its buffer when it seeks, changes its buffering or turns to reading. Lua calls `ferror` after every
//! read, so one hook covers all the functions that read.

use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use libc::FILE;
use splay_model::departure::{Cause, Departure, DepartureKind};

static FIRST_REASON: OnceLock<&'static str> = OnceLock::new();
static IS_REPORTED: AtomicBool = AtomicBool::new(false);

/// Notes that a job was refused a write because it may only take [a part](crate::disk_share) of the free space.
pub fn note_share_used_up() {
    FIRST_REASON.get_or_init(|| "the job has used up its part of the free space");
}

/// Notes the error of the call that has just failed, if it means that there's no room.
pub fn note_last_error() {
    let reason = match io::Error::last_os_error().raw_os_error() {
        Some(libc::ENOSPC) => "there's no space left",
        Some(libc::EDQUOT) => "the user's quota is used up",
        _ => return,
    };
    FIRST_REASON.get_or_init(|| reason);
}

/// Whether a stream leads to a file on a disk. A program may write to /dev/full on purpose.
///
/// # Safety
/// `stream` is open, or null for all streams.
pub unsafe fn is_on_disk(stream: *mut FILE) -> bool {
    // SAFETY: as promised by the caller. `fstat` fills the whole struct, and the caller's `errno` is put back.
    unsafe {
        let error = *libc::__errno_location();
        let mut status: libc::stat = std::mem::zeroed();
        let is_file = stream.is_null()
            || libc::fstat(libc::fileno(stream), &raw mut status) == 0
                && status.st_mode & libc::S_IFMT == libc::S_IFREG;
        *libc::__errno_location() = error;
        is_file
    }
}

/// Returns the first refusal, once. `machine` is this machine's name, if the run has several.
pub fn take_departure(machine: Option<&str>) -> Option<Departure> {
    let reason = FIRST_REASON.get()?;
    if IS_REPORTED.swap(true, Ordering::Relaxed) {
        return None;
    }
    let disk = machine.map_or("the disk".to_owned(), |machine| format!("the disk of {machine}"));
    let text = format!("{disk} refused some of the program's writes: {reason}");
    let departure = Departure::flaw(Cause::Machine, text).of_kind(DepartureKind::RefusedWrites);
    Some(Departure { machine: machine.map(str::to_owned), ..departure })
}

/// Defines the hooks in a program that is linked with `--wrap=NAME` for each of them.
#[macro_export]
macro_rules! hook_stream_writes {
    () => {
        const _: () = {
            use std::ffi::{c_int, c_void};

            use libc::FILE;
            use $crate::system::refused_writes::{is_on_disk, note_last_error};

            unsafe extern "C" {
                fn __real_fwrite(data: *const c_void, size: usize, count: usize, stream: *mut FILE) -> usize;
                fn __real_fflush(stream: *mut FILE) -> c_int;
                fn __real_fclose(stream: *mut FILE) -> c_int;
                fn __real_fputc(byte: c_int, stream: *mut FILE) -> c_int;
                fn __real_fseeko64(stream: *mut FILE, offset: i64, whence: c_int) -> c_int;
                fn __real_setvbuf(stream: *mut FILE, buffer: *mut c_void, mode: c_int, size: usize) -> c_int;
                fn __real_ferror(stream: *mut FILE) -> c_int;
            }

            /// Passes on the status of a call on an open stream, which is 0 unless it has failed.
            unsafe fn noted(status: c_int, stream: *mut FILE) -> c_int {
                // SAFETY: the stream is open.
                if status != 0 && unsafe { is_on_disk(stream) } {
                    note_last_error();
                }
                status
            }

            // Compiled Lua code writes single characters in this way.
            #[unsafe(no_mangle)]
            unsafe extern "C" fn __wrap_fputc(byte: c_int, stream: *mut FILE) -> c_int {
                // SAFETY: the arguments are those of `fputc`.
                unsafe {
                    let written = __real_fputc(byte, stream);
                    if written == libc::EOF { noted(written, stream) } else { written }
                }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn __wrap_fseeko64(stream: *mut FILE, offset: i64, whence: c_int) -> c_int {
                // SAFETY: the arguments are those of `fseeko64`.
                unsafe { noted(__real_fseeko64(stream, offset, whence), stream) }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn __wrap_setvbuf(
                stream: *mut FILE,
                buffer: *mut c_void,
                mode: c_int,
                size: usize,
            ) -> c_int {
                // SAFETY: the arguments are those of `setvbuf`.
                unsafe { noted(__real_setvbuf(stream, buffer, mode, size), stream) }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn __wrap_ferror(stream: *mut FILE) -> c_int {
                // SAFETY: the argument is that of `ferror`.
                unsafe { noted(__real_ferror(stream), stream) }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn __wrap_fwrite(
                data: *const c_void,
                size: usize,
                count: usize,
                stream: *mut FILE,
            ) -> usize {
                // SAFETY: the arguments are those of `fwrite`.
                unsafe {
                    let written = __real_fwrite(data, size, count, stream);
                    if written < count && size > 0 && is_on_disk(stream) {
                        note_last_error();
                    }
                    written
                }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn __wrap_fflush(stream: *mut FILE) -> c_int {
                // SAFETY: the argument is that of `fflush`.
                unsafe { noted(__real_fflush(stream), stream) }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn __wrap_fclose(stream: *mut FILE) -> c_int {
                // SAFETY: the argument is that of `fclose`, which frees the stream even if it fails.
                unsafe {
                    let was_on_disk = is_on_disk(stream);
                    let status = __real_fclose(stream);
                    if status != 0 && was_on_disk {
                        note_last_error();
                    }
                    status
                }
            }
        };
    };
}
