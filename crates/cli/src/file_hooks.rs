//! Stands in for the functions of the C library that use a file or an environment variable by its name, and passes the name to
//! [`splay_files`]. LuaJIT, the runtime, C modules and `ffi` all call these
//! functions. `build.rs` gives each hook the names of the functions that it replaces.
//!
//! The hooks record what a run reads, and redirect paths to the snapshot, or with `--on` to the mirror.
//! Wrapping Lua's functions instead would miss C modules. The hooks need a dynamically linked C library.

use std::borrow::Cow;
use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_void};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::{LazyLock, Once};

use libc::{AT_FDCWD, FILE, mode_t};
use splay_drivers::system::refused_writes;
use splay_engines::held_appends;
use splay_files::{Use, shell, snapshot, uses};
use splay_reporters::warnings::warn;
use splay_runtime::c_modules;
use splay_runtime::host::InstanceMode;
use splay_runtime::vm::Ctx;

use crate::descriptors::{check_failure, limit_for_shell, place_descriptor, place_stream};

splay_drivers::hook_stream_writes!();

/// Calls the C library's own function of a name.
macro_rules! call_original {
    ($name:literal, $signature:ty, $($argument:expr),*) => {{
        static ORIGINAL: LazyLock<$signature> = LazyLock::new(|| {
            // SAFETY: the C library has a function of this name and signature.
            unsafe { std::mem::transmute::<*mut c_void, $signature>(libc::dlsym(libc::RTLD_NEXT, $name.as_ptr())) }
        });
        ORIGINAL($($argument),*)
    }};
}

/// # Safety
/// `text` is null or a C string that outlives the result.
unsafe fn bytes<'a>(text: *const c_char) -> &'a [u8] {
    // SAFETY: as promised by the caller.
    if text.is_null() { b"" } else { unsafe { CStr::from_ptr(text) }.to_bytes() }
}

/// The name with which a hook calls the C library.
enum Name {
    Given(*const c_char),
    Replaced(CString),
}

impl Name {
    fn as_ptr(&self) -> *const c_char {
        match self {
            Name::Given(name) => *name,
            Name::Replaced(name) => name.as_ptr(),
        }
    }
}

/// Notes the use of a file, and returns its name on this machine.
///
/// # Safety
/// `name` is null or a C string that outlives the result.
unsafe fn note(name: *const c_char, file_use: Use) -> Name {
    // SAFETY: as promised by the caller.
    unsafe {
        note_and_redirect(name, file_use, |path| match held_appends::redirect(path, file_use) {
            Some(copy) => copy.into(),
            None => snapshot::redirect(path, file_use),
        })
    }
}

/// # Safety
/// As for [`note`].
unsafe fn note_and_redirect(
    name: *const c_char,
    file_use: Use,
    redirect: impl FnOnce(&Path) -> Cow<'_, Path>,
) -> Name {
    // SAFETY: as promised by the caller.
    let path = Path::new(OsStr::from_bytes(unsafe { bytes(name) }));
    if path.as_os_str().is_empty() {
        return Name::Given(name);
    }
    let place = redirect(path);
    uses::note(path, file_use);
    match place {
        Cow::Borrowed(_) => Name::Given(name),
        Cow::Owned(path) => {
            Name::Replaced(CString::new(path.as_os_str().as_bytes()).expect("its parts are C strings"))
        }
    }
}

/// Notes a shell command, and points it to the files that a simulated instance has written.
///
/// # Safety
/// `command` is null or a C string that outlives the result.
unsafe fn note_command(command: *const c_char) -> Name {
    // SAFETY: as promised by the caller.
    let text = unsafe { bytes(command) };
    held_appends::prepare_command(text);
    shell::begin_command(text);
    let adapted = Ctx::with_running(|cx| cx.disk()?.own_folder.as_ref()?.adapt_command(text));
    let Some(adapted) = adapted.flatten().filter(|_| !command.is_null()) else { return Name::Given(command) };
    if let Some(file) = adapted.stale {
        static ONCE: Once = Once::new();
        ONCE.call_once(|| {
            warn(&format!(
                "a shell command sees {} as it was before the run, unless the command names that file",
                file.display()
            ))
        });
    }
    Name::Replaced(CString::new(adapted.text).expect("its parts are C strings"))
}

/// Makes a shell command restore the user's limit on open files. The C library offers no way to do that before the shell starts.
///
/// # Safety
/// `command` is null or a C string.
unsafe fn with_original_limit(command: Name) -> Name {
    if command.as_ptr().is_null() {
        return command;
    }
    let Some(limit) = limit_for_shell() else { return command };
    // SAFETY: as promised by the caller.
    let text = [format!("ulimit -Sn {limit}; ").as_bytes(), unsafe { bytes(command.as_ptr()) }].concat();
    Name::Replaced(CString::new(text).expect("its parts are C strings"))
}

/// Notes that a shell command has exited, and leaves its `errno` for the caller.
fn end_command() {
    // SAFETY: each thread has its own `errno`.
    unsafe {
        let errno = *libc::__errno_location();
        shell::end_command();
        *libc::__errno_location() = errno;
    }
}

fn use_of_mode(mode: &[u8]) -> Use {
    match (mode.first(), mode.contains(&b'+')) {
        (Some(b'w'), _) | (Some(b'a'), false) => Use::Write,
        (_, true) => Use::Update,
        (_, false) => Use::Read,
    }
}

fn use_of_flags(flags: c_int) -> Use {
    match flags & libc::O_ACCMODE {
        libc::O_RDONLY => Use::Read,
        libc::O_RDWR if flags & libc::O_TRUNC == 0 => Use::Update,
        _ => Use::Write,
    }
}

/// Linux passes the optional `mode` as it passes a third argument. The kernel ignores it unless the call creates a file.
#[unsafe(no_mangle)]
unsafe extern "C" fn splay_open(name: *const c_char, flags: c_int, mode: mode_t) -> c_int {
    // SAFETY: the arguments are those of `open`.
    unsafe { splay_openat(AT_FDCWD, name, flags, mode) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_openat(folder: c_int, name: *const c_char, flags: c_int, mode: mode_t) -> c_int {
    // SAFETY: the arguments are those of `openat`.
    unsafe {
        let name = if folder == AT_FDCWD || bytes(name).starts_with(b"/") {
            note(name, use_of_flags(flags))
        } else {
            if flags & libc::O_DIRECTORY == 0
                && let Ok(folder) = std::fs::read_link(format!("/proc/self/fd/{folder}"))
            {
                let (path, file_use) = (folder.join(OsStr::from_bytes(bytes(name))), use_of_flags(flags));
                if file_use != Use::Read {
                    snapshot::note_write(&path);
                }
                uses::note(&path, file_use);
            }
            Name::Given(name)
        };
        place_descriptor(libc::syscall(libc::SYS_openat, folder, name.as_ptr(), flags, mode) as c_int)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_opendir(name: *const c_char) -> *mut libc::DIR {
    // SAFETY: the argument is that of `opendir`.
    unsafe {
        uses::note_listing(Path::new(OsStr::from_bytes(bytes(name))));
        call_original!(c"opendir", unsafe extern "C" fn(*const c_char) -> *mut libc::DIR, name)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_fopen(name: *const c_char, mode: *const c_char) -> *mut FILE {
    // SAFETY: the arguments are those of `fopen`.
    unsafe {
        let (path, file_use) = (Path::new(OsStr::from_bytes(bytes(name))), use_of_mode(bytes(mode)));
        let appends = bytes(mode).starts_with(b"a");
        let copy = match file_use {
            _ if appends => held_appends::append(path, file_use == Use::Update),
            Use::Write => held_appends::create(path),
            _ => None,
        };
        let name = match &copy {
            Some(copy) => note_and_redirect(name, file_use, |_| copy.clone().into()),
            None if appends => note_and_redirect(name, file_use, |path| snapshot::redirect(path, file_use)),
            None => note(name, file_use),
        };
        let stream = call_original!(
            c"fopen64",
            unsafe extern "C" fn(*const c_char, *const c_char) -> *mut FILE,
            name.as_ptr(),
            mode
        );
        if stream.is_null() {
            refused_writes::note_last_error();
        }
        let stream = place_stream(stream, mode);
        if copy.is_some() && !stream.is_null() {
            held_appends::note_opened(path, libc::fileno(stream));
        }
        stream
    }
}

/// Gets the calls of this program, which include LuaJIT's `file:seek`.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_ftello64(stream: *mut FILE) -> i64 {
    unsafe extern "C" {
        fn __real_ftello64(stream: *mut FILE) -> i64;
    }
    // SAFETY: the argument is that of `ftello64`.
    unsafe {
        held_appends::note_position(libc::fileno(stream));
        __real_ftello64(stream)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_tmpfile() -> *mut FILE {
    // SAFETY: `tmpfile` opens its file in this mode.
    unsafe {
        place_stream(call_original!(c"tmpfile64", unsafe extern "C" fn() -> *mut FILE,), c"w+".as_ptr())
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_rename(old: *const c_char, new: *const c_char) -> c_int {
    // SAFETY: the arguments are those of `rename`.
    unsafe {
        // `os.rename(name, name)` is Lua's usual test for a file.
        let new_use = if bytes(old) == bytes(new) { Use::Update } else { Use::Write };
        let (old, new) = (note(old, Use::Update), note(new, new_use));
        libc::renameat(AT_FDCWD, old.as_ptr(), AT_FDCWD, new.as_ptr())
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_unlink(name: *const c_char) -> c_int {
    // SAFETY: the argument is that of `unlink`.
    unsafe {
        let name = note(name, Use::Write);
        libc::unlinkat(AT_FDCWD, name.as_ptr(), 0)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_remove(name: *const c_char) -> c_int {
    // SAFETY: the argument is that of `remove`.
    unsafe {
        let name = note(name, Use::Write);
        call_original!(c"remove", unsafe extern "C" fn(*const c_char) -> c_int, name.as_ptr())
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_system(command: *const c_char) -> c_int {
    // SAFETY: the argument is that of `system`.
    unsafe {
        let prepared = with_original_limit(note_command(command));
        let command = prepared.as_ptr();
        let status = call_original!(c"system", unsafe extern "C" fn(*const c_char) -> c_int, command);
        end_command();
        status
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_popen(command: *const c_char, mode: *const c_char) -> *mut FILE {
    // SAFETY: the arguments are those of `popen`.
    unsafe {
        let prepared = with_original_limit(note_command(command));
        let command = prepared.as_ptr();
        let pipe = call_original!(
            c"popen",
            unsafe extern "C" fn(*const c_char, *const c_char) -> *mut FILE,
            command,
            mode
        );
        if pipe.is_null() {
            check_failure();
            end_command();
        }
        pipe
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_pclose(pipe: *mut FILE) -> c_int {
    // The command may only start its work now that its input ends.
    held_appends::prepare_command(b"");
    // SAFETY: the argument is that of `pclose`.
    let status = unsafe { call_original!(c"pclose", unsafe extern "C" fn(*mut FILE) -> c_int, pipe) };
    end_command();
    status
}

/// Gets only the calls of this program: `dlopen` searches the folders of its caller, so libraries must call it directly.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_dlopen(name: *const c_char, flags: c_int) -> *mut c_void {
    // SAFETY: the arguments are those of `dlopen`.
    unsafe {
        let for_instance = |cx: &Ctx| {
            let is_path = matches!(cx.mode(), InstanceMode::Hosted) && bytes(name).contains(&b'/');
            is_path.then(|| c_modules::load(cx, CStr::from_ptr(name), flags, open_library))
        };
        Ctx::with_running(for_instance).flatten().unwrap_or_else(|| open_library(name, flags))
    }
}

unsafe extern "C" fn open_library(name: *const c_char, flags: c_int) -> *mut c_void {
    // SAFETY: the arguments are those of `dlopen`.
    unsafe {
        // Any other name is that of a system library.
        let name = if bytes(name).contains(&b'/') {
            note_and_redirect(name, Use::Read, snapshot::redirect_library)
        } else {
            Name::Given(name)
        };
        call_original!(
            c"dlopen",
            unsafe extern "C" fn(*const c_char, c_int) -> *mut c_void,
            name.as_ptr(),
            flags
        )
    }
}

/// Gets the calls of this program, which include LuaJIT's `os.getenv`. It must not allocate outside of instances, because the
/// allocator reads variables while it starts.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_getenv(name: *const c_char) -> *const c_char {
    unsafe extern "C" {
        fn __real_getenv(name: *const c_char) -> *const c_char;
    }
    // SAFETY: the argument is that of `getenv`, which returns null or a C string.
    unsafe {
        let value = __real_getenv(name);
        uses::note_variable(bytes(name), (!value.is_null()).then(|| bytes(value)));
        value
    }
}
